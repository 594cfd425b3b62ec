// HTTP at any node of a cluster: what a node says is true of the log, or it says "not now".
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { endAll, until } from '../support/sidecar.ts';
import { head, Raw, send } from './support.ts';

const test = suite('http/cluster');
const JSON_TYPE = { 'content-type': 'application/json' };
let cluster: TestCluster;
const at = (i: number, path: string) => `http://${cluster.nodes[i % 3]!.address}/v1/${path}`;

test.before(async () => {
  cluster = await TestCluster.start(3);
});
test.after(endAll);

test('equal PUTs at once, at all nodes, all succeed, and one of them creates', async () => {
  const puts = {
    'stream/a': (url: string) => send(url, 'PUT', '[1]', JSON_TYPE),
    'stream/b': (url: string) => send(url, 'PUT', undefined, JSON_TYPE),
    'logs/c': (url: string) => send(url, 'PUT', { contentType: 'text/plain', budgetBytes: 1 << 20 }),
  };
  for (const [path, put] of Object.entries(puts)) {
    const answers = await Promise.all(Array.from({ length: 9 }, (_, i) => put(at(i, path))));
    const said = answers.map(({ text }) => text).join('');
    assert.equal(answers.map(({ status }) => status).sort(), [...Array(8).fill(200), 201], said);
  }
  assert.is((await send(at(0, 'stream/a'))).text, '[1]');
});

test('each node shows what it has acked, and takes a stream that another has just made', async () => {
  await send(at(0, 'stream/turns'), 'PUT', undefined, JSON_TYPE);
  for (let i = 1; i <= 6; i++) {
    assert.is((await send(at(i, 'stream/turns'), 'POST', `[${i},${i}]`, JSON_TYPE)).status, 204);
    assert.is((await send(at(i, 'logs/turns/records'))).json.records.length, 2 * i);
    assert.is((await send(at(i + 1, 'logs/turns/positions/p'), 'PUT', { offset: 2 * i })).status, 200);
    assert.is((await send(at(i + 2, 'logs/turns/positions/p'))).json.offset, 2 * i);
  }
});

test('no node says upToDate while it lacks a record that another has acked', async () => {
  await send(at(0, 'logs/balanced'), 'PUT');
  for (let i = 0; i < 12; i++) {
    const { nextOffset } = (await send(at(i, 'logs/balanced/records'), 'POST', { value: 'x' })).json;
    const from = i % 2 === 0 ? nextOffset : nextOffset - 1;
    const { status, json, text } = await send(at(i + 1, `logs/balanced/records?from=${from}`));
    assert.is(status, 200, text);
    assert.ok(!json.upToDate || json.nextOffset === nextOffset, text);
  }
});

test('a node without its peers serves what it has, and gives no final answer', async () => {
  const { headers } = await send(at(0, 'stream/a'));
  await Promise.all(cluster.nodes.slice(1).map((node) => node.end('SIGKILL')));
  const alone = await until(async () => {
    const read = await send(at(0, 'stream/a'));
    return !read.headers.has('stream-up-to-date') && read;
  }, 30_000);
  assert.equal([alone.status, alone.text], [200, '[1]']);
  const lastId = `Last-Event-ID: ${headers.get('stream-next-offset')}`;
  const browser = new Raw(
    cluster.nodes[0]!.server!.port,
    head('GET', '/v1/stream/a?offset=-1&live=sse', lastId),
  );
  const answers = await Promise.all([
    send(at(0, 'stream/a?offset=1')),
    send(at(0, 'stream/a?offset=1&live=sse')),
    send(at(0, 'stream/a?offset=now')),
    send(at(0, `stream/a?offset=${'0'.repeat(16)}_${'0'.repeat(16)}`)),
    send(at(0, 'stream/a'), 'HEAD'),
    send(at(0, 'stream/a'), 'POST', 'x', { 'content-type': 'text/plain' }),
    send(at(0, 'logs/a/records?from=5')),
  ]);
  assert.equal(
    answers.map(({ status }) => status),
    Array(answers.length).fill(503),
  );
  assert.match(await browser.last(/"status":503/), /^HTTP\/1.1 200/);
});

test.run();
