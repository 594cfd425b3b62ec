// What the spool keeps, answers and tells on real servers: an edge, and a hub that sends on to an endpoint.
import { randomBytes } from 'node:crypto';
import { cpSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../../src/client/client.ts';
import { SpoolWatch } from '../../../../src/http/forwards/spool-watch.ts';
import { HttpError } from '../../../../src/http/http-error.ts';
import { serve } from '../../../support/in-process.ts';
import { endAll, type Server, temporaryFolder, until } from '../../../support/sidecar.ts';
import { ask, drained, fileWith, Receiver, recordsOf } from './support.ts';

const test = suite('features/forwards/http/spool-settings');

const GITHUB = { 'x-github-event': 'push', 'x-hub-signature-256': 'sha256=0a1b', 'x-gitlab-token': 't' };
const LARGE = randomBytes(1_150_000);
let receiver: Receiver;
let edge: Server;
let hub: Server;

function start(nodeName: string, forward: object, dataDir?: string): Promise<Server> {
  return serve({
    dataDir,
    args: ['--config', fileWith(JSON.stringify({ nodeName, logFormat: 'json', forward }))],
  });
}

test.before(async () => {
  receiver = await Receiver.start();
  const kept = { keepHeaders: ['X-Gitlab-*'], allowPut: true };
  hub = await start('hub', {
    chain: { url: `${receiver.url}/chain`, ...kept, stamp: true },
    copy: { url: `${receiver.url}/copy`, log: 'chain' },
  });
  edge = await start('box1', {
    plain: `${receiver.url}/plain`,
    whole: { url: `${receiver.url}/whole`, headersFile: fileWith('X-Tenant: fixed') },
    joined: { url: `${receiver.url}/joined`, join: 'array' },
    kept: { url: `${receiver.url}/kept`, ...kept, spoolStatus: 204, join: 'array' },
    chain: { url: `sidelog://${hub.address}`, ...kept, stamp: true },
  });
});
test.after(endAll);

async function arrived(server: Server, name: string) {
  await drained(server, name);
  return receiver.requests.filter(({ url }) => url.startsWith(`/${name}`));
}

const linesOf = (event: string) =>
  edge.output.stderr
    .split('\n')
    .filter((line) => line.includes(`"${event}"`))
    .map((line) => JSON.parse(line));

test('a request that the app repeats arrives once with its key', async () => {
  for (const _ of [1, 2]) await ask(edge, 'POST', '/v1/spool/plain', 'v', { 'idempotency-key': 'order-17' });
  const requests = await arrived(edge, 'plain');
  assert.equal(
    requests.map(({ headers }) => headers['idempotency-key']),
    ['order-17'],
  );
});

test("a spooled request keeps its headers, except credentials and a proxy's, and another record does not", async () => {
  const kept = `x-github-event x-hub-signature-256 x-scope-orgid stripe-signature x-event-key paypal-auth-algo
    x-honeycomb-dataset user-agent x-shopify-hmac-sha256 webhook-signature x-author`.split(/\s+/);
  const omitted =
    `x-api-key dd-api-key x-honeycomb-team x-gitlab-token signoz-ingestion-key uptrace-dsn x-auth-user
    x-forwarded-user x-real-ip remote-user x-ms-client-principal-id x-userinfo referer x_tenant x-hop accept-encoding`.split(
      /\s+/,
    );
  const headers = Object.fromEntries([...kept, ...omitted].map((name) => [name, 'v']));
  const others = { 'x-tenant': 'chosen', 'x-upstream': 'Bearer abc', connection: 'keep-alive, X-Hop' };
  await ask(edge, 'PUT', '/v1/logs/whole/positions/test', '{"offset":0}');
  await ask(edge, 'POST', '/v1/spool/whole', 'v', { ...headers, ...others });
  const client = await connect(edge.address);
  await client.produce('whole', { value: 'v', headers: [['x-github-event', 'v']] });
  await client.close();
  const [spooled, produced] = await arrived(edge, 'whole');
  assert.equal(
    Object.keys(headers).filter((name) => spooled.headers[name] === 'v'),
    kept,
  );
  assert.equal([spooled.headers['x-tenant'], spooled.headers['x-upstream']], ['fixed', undefined]);
  assert.is(produced.headers['x-github-event'], undefined);
  const [stored] = await recordsOf(edge, 'whole');
  assert.not.ok(stored.headers.some(([name]) => [...omitted, 'x-upstream'].includes(name)));
});

test('request ids do not prevent joining, and a large body arrives alone, as it came', async () => {
  const large = JSON.stringify('span '.repeat(300_000));
  // The requests wait in the log while the first one is in flight.
  const { answer } = receiver;
  const held = new Promise((resolve) => (receiver.answer = (_request, response) => resolve(response)));
  await ask(edge, 'POST', '/v1/spool/joined', '0');
  const response = await held;
  receiver.answer = answer;
  for (const [at, body] of ['1', '2', large, '4'].entries()) {
    const headers = { 'x-request-id': `r${at}`, 'content-md5': `m${at}`, 'x-scope-orgid': 'a' };
    assert.is((await ask(edge, 'POST', '/v1/spool/joined', body, headers)).status, 200);
  }
  response.end();
  const [, ...requests] = await arrived(edge, 'joined');
  assert.ok(requests.map(({ body }) => String(body)).join(' ') === `[1,2] [${large}] [4]`);
  const names = ['x-request-id', 'content-md5', 'x-scope-orgid', 'content-encoding'];
  assert.equal(
    requests.map(({ headers }) => names.map((name) => headers[name]).join()),
    [',,a,', 'r2,,a,', 'r3,,a,'],
  );
});

test('with its settings the spool answers 204, and keeps named headers and a PUT', async () => {
  const headers = { ...GITHUB, authorization: 'Basic eDp5', cookie: 'c' };
  const answer = await ask(edge, 'PUT', '/v1/spool/kept/doc/1', '{"a":1}', headers);
  assert.equal([answer.status, answer.text, answer.headers['content-type']], [204, '', undefined]);
  await ask(edge, 'POST', '/v1/spool/kept', '2', { 'spool-method': 'PUT' });
  const [put, post] = await arrived(edge, 'kept');
  assert.equal([put.method, put.url, String(put.body)], ['PUT', '/kept/doc/1', '{"a":1}']);
  assert.equal([post.method, String(post.body)], ['POST', '[2]']);
  assert.equal({ ...put.headers, ...GITHUB }, put.headers);
  assert.not.ok('authorization' in put.headers || 'cookie' in put.headers);
});

test('each hop stamps a record, also one that was compressed, and leaves the rest of it alone', async () => {
  // A reader that has not read yet keeps the records in both buffers.
  for (const node of [edge, hub]) await ask(node, 'PUT', '/v1/logs/chain/positions/test', '{"offset":0}');
  await ask(edge, 'POST', '/v1/spool/chain/a', 'v', GITHUB);
  const client = await connect(edge.address);
  const producer = client.producer('chain', { compression: 'gzip' });
  producer.append({ key: 'k', value: 'x'.repeat(40_000), clientTime: 7 });
  await client.close();
  await drained(edge, 'chain');
  const [first, second] = await arrived(hub, 'chain');
  assert.equal([first.headers['sidelog-node'], first.headers['x-github-event']], ['box1, hub', 'push']);
  const [atEdge, atHub] = await Promise.all([edge, hub].map((node) => recordsOf(node, 'chain')));
  const times = [atEdge, atHub].map(([{ appendTime }]) => new Date(appendTime).getTime());
  assert.is(first.headers['sidelog-append-time'], times.join(', '));
  assert.equal([atHub[1].key, atHub[1].clientTime], ['k', atEdge[1].clientTime]);
  assert.equal([second.headers['sidelog-node'], second.body.length], ['box1, hub', 40_000]);
  const [copied] = await arrived(hub, 'copy');
  assert.not.ok('sidelog-node' in copied.headers || 'x-gitlab-token' in copied.headers);
  assert.is(copied.headers['x-github-event'], 'push');
});

test("a node with another name and stamps goes on at the hub's cursor, and tells of a record that no longer fits", async () => {
  const url = `sidelog://${hub.address}`;
  let box = await start('box2', { late: url });
  for (const value of ['a', 'b']) await ask(box, 'POST', '/v1/spool/late', value);
  await box.end();
  // The copy has the records, and does not know that they were sent.
  const copy = temporaryFolder();
  cpSync(box.dataDir, copy, { recursive: true });
  await ask(hub, 'PUT', '/v1/logs/late', '{}');
  box = await start('box2', { late: { url, stamp: true } }, box.dataDir);
  await drained(box, 'late');
  await box.end();
  box = await start('box3', { late: { url, stamp: true } }, copy);
  const encoded = { 'content-encoding': 'br' };
  const [, largest] = /at most (\d+) bytes/.exec(
    (await ask(box, 'POST', '/v1/spool/late', LARGE, encoded)).text,
  )!;
  for (const value of [LARGE.subarray(0, Number(largest)), 'c']) {
    assert.is((await ask(box, 'POST', '/v1/spool/late', value, { 'content-type': 'a/b' })).status, 200);
  }
  assert.is((await drained(box, 'late')).dead, 1);
  const stored = (await recordsOf(hub, 'late')).map(({ value, headers }) => `${value} ${headers.at(-2)[1]}`);
  assert.equal(stored, ['a box2', 'b box2', 'c box3']);
  assert.match(box.output.stderr, /"level":"warn".*dead/);
});

test('what the spool refuses is counted and logged', async () => {
  for (const _ of [1, 2]) assert.is((await ask(edge, 'POST', '/v1/spool/plain', LARGE)).status, 413);
  assert.match((await ask(edge, 'PUT', '/v1/spool/plain', 'v')).text, 'allowPut');
  await ask(edge, 'POST', '/v1/spool/plain', 'v', { host: 'other.example' });
  for (const log of ['a', 'b']) await ask(edge, 'POST', `/v1/spool/${log}`, 'v');
  await ask(edge, 'GET', '/v1/logs/none');
  const { text } = await ask(edge, 'GET', '/metrics');
  assert.equal(text.match(/(?<=^sidelog_spool_refused_requests_total).*/gm), [
    '{log="plain",status="413"} 2',
    '{log="plain",status="409"} 1',
    '{log="plain",status="421"} 1',
    '{log="",status="404"} 2',
  ]);
  await until(() => linesOf('spool refused a request').length >= 4);
  const told = linesOf('spool refused a request');
  assert.equal(
    told.map(({ status }) => status),
    [413, 409, 421, 404],
  );
  assert.match(told[0].reason, '--max-batch');
});

test('a flood of names gives a line a minute and one series', () => {
  const events: string[] = [];
  let nowMs = 0;
  const watch = new SpoolWatch([], { log: (_level, event) => events.push(event) }, () => nowMs);
  for (; nowMs <= 120_000; nowMs += 100) watch.refused(`/v1/spool/log${nowMs}`, new HttpError(404, 'no'));
  assert.is(events.splice(0).length, 3);
  assert.equal(
    watch.refusals.map(({ log, status, count }) => [log, status, count]),
    [['', 404, 1201]],
  );
});

test.run();
