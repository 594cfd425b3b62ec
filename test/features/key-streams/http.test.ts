// Streams under a key on the built server: the behavior that the protocol's own test suite does not cover.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { type Headers, head, Raw, send } from '../../http/support.ts';
import { blocksOf, readersFolder, runScript } from '../../support/manual.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, type Server, skipUnlessInstalled } from '../../support/sidecar.ts';

const test = suite('features/key-streams/http');
const JSON_TYPE = { 'content-type': 'application/json' };
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
  await client.logs.create('app', { keyIndex: true });
});
test.after(async () => {
  await client?.close();
  await endAll();
});

const http = (method: string, path: string, body?: string, headers: Headers = {}) =>
  send(`http://${server.address}/v1/stream/${path}`, method, body, {
    'content-type': 'text/plain',
    ...headers,
  });
const statusOf = async (...request: Parameters<typeof http>) => (await http(...request)).status;
const offsetOf = ({ headers }): string => headers.get('stream-next-offset');

test('the commands of the reference print what it says', async () => {
  if (!skipUnlessInstalled('bash', 'curl')) return;
  const script = blocksOf('docs/reference/streams.md', 'sh', 'Streams under a key')[0]!.replaceAll(
    'localhost:8400',
    server.address,
  );
  const { stdout, stderr } = await runScript(script, readersFolder(), { SIDELOG_TO: server.address });
  assert.match(stdout, /Hello, world$/, stdout + stderr);
});

test('invalid requests are refused with advice, and store nothing', async () => {
  const end = offsetOf(await http('PUT', 'app/a', 'x'));
  const cases = [
    [http('DELETE', 'app/'), 400, /must not be empty/],
    [http('PUT', 'app/a%2F..%2Fb'), 400, /segment/],
    [http('PUT', 'app/%FFsidelog/producer/0/p'), 400, /UTF-8/],
    [http('PUT', `app/${'k'.repeat(1025)}`), 400, /at most 1024 bytes/],
    [http('PATCH', 'app/a?dropRead=true'), 405, /GET, HEAD, PUT, POST, DELETE/],
    [http('GET', 'app/a?buffer'), 400, /whole log/],
    [http('DELETE', 'app/a?buffer'), 400, /whole log/],
    [http('DELETE', `app/a?offset=${end}`), 400, /whole stream/],
    [http('GET', 'app/a?offset=0'), 400, /Stream-Next-Offset/],
    [http('GET', `app/a?offset=${end.slice(0, -3)}999`), 400, /no such offset/],
    [http('GET', `app/a?offset=${'f'.repeat(16)}${end.slice(16)}`), 410, /another stream/],
    [http('POST', 'app/a', 'y', { 'Stream-Expected-Offset': '1' }), 400, /Stream-Next-Offset/],
    [http('POST', 'app/a', 'y', { 'Idempotency-Key': 'k' }), 400, /Producer-Id/],
    [http('POST', 'app/a?after=1m', 'y'), 400, /records/],
    [http('POST', 'app/a', 'y'.repeat((1 << 20) - 140)), 413, /max-batch/],
    [http('PUT', 'app/b', '', { 'Stream-Forked-From': '/v1/stream/app/a' }), 501, /forked/],
    [http('PUT', 'default/a'), 409, /--key-index/],
    [http('GET', 'default/a'), 409, /--key-index/],
    [http('GET', 'missing/a'), 404, /log create missing --key-index/],
  ] as const;
  for (const [request, expected, pattern] of cases) {
    const { status, text } = await request;
    assert.is(status, expected, text);
    assert.match(text, pattern, text);
  }
  assert.match(await new Raw(server.port, head('DELETE', '/v1/stream/app/a/..')).last(/segment/), ' 400 ');
  assert.is((await client.fetch('app', { from: 'earliest' })).records.length, 1);
});

test('readers get only the data of their key, and consumers also see the markers', async () => {
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`;
  await http('PUT', 'app/caf%C3%A9%2F1', '', JSON_TYPE);
  for (let number = 0; number < 6; number++) {
    const producer = { 'Producer-Id': `p${number}`, 'Producer-Epoch': '0', 'Producer-Seq': '0' };
    await http('POST', 'app/café/1', `[${number},null]`, { ...JSON_TYPE, ...producer, traceparent });
    await http('PUT', `app/café/1${number}`, 'other');
  }
  assert.equal(
    (await http('GET', 'app/café/1')).json,
    [0, 1, 2, 3, 4, 5].flatMap((number) => [number, null]),
  );
  const { records } = await client.fetchKey('app', 'café/1');
  assert.equal([records.length, records[0]!.value], [13, null]);
  assert.equal(
    records.at(-1)!.headers.map(([name]) => name),
    ['sidelog-stream', 'traceparent'],
  );
});

test('a long stream is read in pages, and only the last one is up to date', async () => {
  await http('PUT', 'app/long');
  for (const letter of 'abcde') await http('POST', 'app/long', letter.repeat(400_000));
  const pages: unknown[] = [];
  for (let offset = '-1'; pages.length < 3;) {
    const page = await http('GET', `app/long?offset=${offset}`);
    pages.push([page.text[0], page.text.length, page.headers.has('stream-up-to-date')]);
    offset = offsetOf(page);
  }
  assert.equal(pages, [
    ['a', 800_000, false],
    ['c', 800_000, false],
    ['e', 400_000, true],
  ]);
});

test('conditions apply to the stream, not to its log', async () => {
  assert.is(await statusOf('PUT', 'app/c', '', { 'If-Match': '*' }), 412);
  const start = offsetOf(await http('PUT', 'app/c', '', { 'If-None-Match': '*' }));
  assert.is(await statusOf('PUT', 'app/c', '', { 'If-None-Match': '*' }), 412);
  const ifMatch = { 'If-Match': (await http('HEAD', 'app/c')).headers.get('etag')! };
  await http('PUT', 'app/neighbor', 'x');
  const racing = await Promise.all([1, 2, 3].map(() => statusOf('POST', 'app/c', 'a', ifMatch)));
  assert.equal(racing.sort(), [204, 412, 412]);
  assert.is(await statusOf('DELETE', 'app/c', undefined, ifMatch), 412);
  const refused = await http('POST', 'app/c', 'b', { 'Stream-Expected-Offset': start });
  assert.is(refused.status, 409);
  assert.is(await statusOf('POST', 'app/c', 'b', { 'Stream-Expected-Offset': offsetOf(refused) }), 204);
  assert.is((await http('GET', 'app/c')).text, 'ab');
});

test('events resume from Last-Event-ID, and end with an error when the stream is deleted', async () => {
  const offset = offsetOf(await http('PUT', 'app/live', 'first'));
  const events = new Raw(
    server.port,
    head('GET', '/v1/stream/app/live?offset=-1&live=sse', `Last-Event-ID: ${offset}`),
  );
  await events.sees(/upToDate/);
  await http('POST', 'app/live', 'second');
  await events.sees(/data:second/);
  await http('DELETE', 'app/live');
  assert.not.match(await events.last(/event: error\ndata:\{"status":404/), 'first');
  await http('PUT', 'app/live', 'third');
  assert.is(await statusOf('GET', `app/live?offset=${offset}`), 410);
});

test('a trim gives 410 with the first kept offset, and a plain record gives 409 until a DELETE', async () => {
  await client.logs.create('short', { keyIndex: true });
  await http('PUT', 'short/a', 'trimmed');
  await http('POST', 'short/a', 'kept');
  await client.logs.trim('short', 1);
  const refused = await http('GET', 'short/a?offset=-1');
  assert.equal(
    [refused.status, (await http('GET', `short/a?offset=${offsetOf(refused)}`)).text],
    [410, 'kept'],
  );
  await client.produce('short', { key: 'a', value: 'plain' });
  const statuses: number[] = [];
  for (const method of ['GET', 'PUT', 'DELETE', 'GET', 'PUT'])
    statuses.push(await statusOf(method, 'short/a'));
  assert.equal(statuses, [409, 409, 204, 404, 201]);
});

test.run();
