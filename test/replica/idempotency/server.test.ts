// Idempotency keys on the built server, by every way in: HTTP, streams, the spool, the client and the command.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client } from '../../../src/client/client.ts';
import { connect } from '../../../src/client/client.ts';
import { proxyTo } from '../../support/proxy.ts';
import { send } from '../../http/support.ts';
import { blocksOf, readersFolder, runScript } from '../../support/manual.ts';
import type { Server } from '../../support/sidecar.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll } from '../../support/sidecar.ts';

const test = suite('replica/idempotency/server');
const GUIDE = 'docs/guides/exactly-once.md';
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
  for (const log of ['http', 'stream', 'spool', 'client', 'command']) await client.logs.create(log);
});
test.after(async () => {
  await client?.close();
  await endAll();
});

const traced = (digit: string) => ({ traceparent: `00-${digit.repeat(32)}-${digit.repeat(16)}-01` });
const endOf = async (log: string): Promise<number> => (await client.logs.describe(log)).committedEnd;

async function post(path: string, key: string, body: unknown, headers = {}, to = server) {
  const answer = await send(`http://${to.address}/v1/${path}`, 'POST', body, {
    'Idempotency-Key': key,
    ...headers,
  });
  return {
    ...answer,
    said: `${answer.status} ${answer.headers.get('idempotency-status') ?? answer.json.code}`,
  };
}

test('the program and the commands of the guide do what it says', async () => {
  const folder = readersFolder();
  const [program] = blocksOf(GUIDE, 'js');
  writeFileSync(join(folder, 'app.mjs'), program!.replace('127.0.0.1:8400', server.address));
  const blocks = [blocksOf(GUIDE, 'sh')[0], ...blocksOf(GUIDE, 'sh', 'Idempotency keys')];
  const commands = blocks.join('').replace('localhost:8400', server.address);
  const { code, stdout, stderr } = await runScript(`node app.mjs\n${commands}`, folder, {
    SIDELOG_TO: server.address,
  });
  assert.is(code, 0, stderr);
  assert.equal(stdout.split('\n').slice(0, 3), program!.match(/(?<=; +\/\/ ).*/g));
  assert.match(stdout, /"firstOffset":1,.*"duplicate":false.*"firstOffset":1,.*"duplicate":true.*: stored/s);
  assert.is((await send(`http://${server.address}/v1/logs/default`)).json.idempotencyWindowMs, 86_400_000);
});

test('a repeat over HTTP gets the first answer, with another trace, in quotes, or from the client', async () => {
  const path = 'logs/http/records';
  const body = [{ value: 'a' }, { value: 'b' }];
  const first = await post(path, 'k', body, traced('1'));
  await client.produce('http', { value: 'between' });
  const again = await post(path, '"k"', body, traced('2'));
  assert.equal([first.said, again.said], ['200 stored', '200 duplicate']);
  assert.equal(again.json, { ...first.json, duplicate: true });
  assert.ok((await client.produce('http', body, { idempotencyKey: 'k' })).duplicate);
  assert.is((await post(path, 'k', { value: 'c' })).said, '422 IDEMPOTENCY_KEY_REUSED');
  assert.is((await post(`${path}?expectedOffset=0`, 'late', body)).said, '409 OFFSET_MISMATCH');
  const long = await Promise.all([1, 2].map(() => post(path, 'x'.repeat(2000), body)));
  assert.equal(long.map(({ said }) => said).sort(), ['200 duplicate', '200 stored']);
  const producer = { 'Producer-Id': 'p', 'Producer-Epoch': '0', 'Producer-Seq': '0' };
  assert.is((await post(path, 'k', body, producer)).said, '200 ignored');
  assert.is(await endOf('http'), 7);
  const metrics = await (await fetch(`http://${server.address}/metrics`)).text();
  assert.match(metrics, 'sidelog_idempotency_keys{log="http"} 2');
  assert.match(metrics, 'sidelog_idempotency_window_seconds{log="http"} 600');
});

test('a stream and the spool store a repeated request once', async () => {
  const [first, again] = [await post('stream/stream', 'k', 'a'), await post('stream/stream', 'k', 'a')];
  assert.equal([first.said, again.said, await endOf('stream')], ['204 stored', '204 duplicate', 1]);
  assert.is(again.headers.get('stream-next-offset'), first.headers.get('stream-next-offset'));
  const said = [
    await post('spool/spool/charges', 'k', 'amount=40', { 'webhook-id': '1' }),
    await post('spool/spool/charges', 'k', 'amount=40', { 'webhook-id': '2' }),
    await post('spool/spool/charges', 'k', 'amount=41'),
    await post('spool/spool/charges?test=1', 'k', 'amount=40'),
    await post('spool/spool/refunds', 'k', 'amount=40'),
  ].map((answer) => answer.said.replace('IDEMPOTENCY_KEY_', ''));
  assert.equal(said, ['200 stored', '200 duplicate', '422 REUSED', '422 REUSED', '200 stored']);
  assert.is(await endOf('spool'), 2);
});

test('the client sends a request with a key again when its answer was lost', async () => {
  const proxy = await proxyTo(server.address);
  const behind = await connect(proxy.address);
  proxy.onResponse = (_, { upstream }) => {
    proxy.onResponse = null;
    upstream.destroy();
  };
  const { baseOffset, duplicate } = await behind.produce('client', { value: 'a' }, { idempotencyKey: 'k' });
  assert.equal([baseOffset, duplicate, await endOf('client')], [0, true, 1]);
  const refusal = await behind
    .produce('client', { value: 'a' }, { idempotencyKey: '' })
    .catch((error) => error);
  assert.instance(refusal, RangeError);
  await behind.close();
  proxy.close();
});

test('the command stores all of its input or none, and refuses what does not go with a key', async () => {
  const produce = (input: string, ...args: string[]) =>
    run(['produce', 'command', '--to', server.address, '--idempotency-key', 'k', ...args], { input });
  const [long, mixed] = await Promise.all([produce('x\n'.repeat(70_000)), produce('a\n', '--producer', 'p')]);
  assert.equal([long.code, mixed.code, await endOf('command')], [1, 2, 0]);
  assert.match(long.stderr, /^sidelog: line \d+: .*nothing was stored.*--resume\n$/);
  assert.match((await produce('a\nb\n')).stdout, '"records":2,"firstOffset":0,"lastOffset":1');
  assert.match((await produce('a\nc\n')).stderr, 'IDEMPOTENCY_KEY_REUSED');
});

test.run();
