// Logs over HTTP as a user meets them: the built server, and requests as curl and browsers send them.
import { request as httpRequest } from 'node:http';
import { connect } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect as connectClient } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';

const test = suite('http/streams');
let server: Server;
let client: Client;
let base = '';

test.before(async () => {
  server = await serve({ args: ['--http-origin', 'https://app.example', '--max-batch', '64KiB'] });
  base = `http://${server.address}/v1/stream`;
  client = await connectClient(server.address);
});
test.after(async () => {
  await client.close();
  await endAll();
});

const post = (log: string, body: string | Uint8Array<ArrayBuffer>, headers: Record<string, string> = {}): Promise<Response> =>
  fetch(`${base}/${log}`, { method: 'POST', body, headers });

const create = (log: string): Promise<unknown> => client.logs.create(log);

/** fetch sends no Host and no Origin of ours. */
function ask(path: string, headers: Record<string, string>, method = 'GET'): Promise<{ status: number; headers: Record<string, unknown> }> {
  return new Promise((done, fail) => {
    const request = httpRequest({ host: '127.0.0.1', port: server.port, path, method, agent: false, headers }, (response) => {
      response.resume();
      response.on('end', () => done({ status: response.statusCode!, headers: response.headers }));
    });
    request.on('error', fail);
    request.end();
  });
}

test('what curl appends comes back as a line each, and other clients read it', async () => {
  const first = await post('default', 'hello', { 'Content-Type': 'application/x-www-form-urlencoded' });
  assert.is(first.status, 204);
  assert.is((await post('default', '{"a":[1,\n2]}', { 'Content-Type': 'application/json' })).status, 204);
  const all = await fetch(`${base}/default?offset=-1`);
  assert.is(all.headers.get('content-type'), 'text/plain; charset=utf-8');
  assert.is(all.headers.get('stream-up-to-date'), 'true');
  assert.is(await all.text(), 'hello\n{"a":[1,\n2]}\n');
  const { stdout } = await run(['consume', 'default', '--to', server.address]);
  assert.is(stdout, 'hello\n{"a":[1,\n2]}\n');
  const rest = await fetch(`${base}/default?offset=${first.headers.get('stream-next-offset')}`);
  assert.is(await rest.text(), '{"a":[1,\n2]}\n');
});

test('what other clients append is read over HTTP, compressed or not', async () => {
  await create('lines');
  for (const compression of ['none', 'gzip']) {
    const { code, stderr } = await run(['produce', 'lines', '--to', server.address, '--compression', compression], { input: 'one\n\ntwo\n' });
    assert.is(code, 0, stderr);
  }
  assert.is(await (await fetch(`${base}/lines`)).text(), 'one\n\ntwo\none\n\ntwo\n');
  assert.is(await (await fetch(`${base}/lines?offset=4`)).text(), '\ntwo\n');
});

test('a long answer comes in parts, and a value is never cut', async () => {
  await create('long');
  const value = new Uint8Array(60_000).fill(97);
  for (let i = 0; i < 20; i++) assert.is((await post('long', value)).status, 204);
  let offset = '-1';
  let count = 0;
  for (let parts = 1; ; parts++) {
    const response = await fetch(`${base}/long?offset=${offset}`);
    const text = await response.text();
    assert.is(text.length % 60_001, 0);
    count += text.length / 60_001;
    assert.ok(response.headers.get('stream-next-offset')! > offset);
    offset = response.headers.get('stream-next-offset')!;
    if (response.headers.get('stream-up-to-date') === null) continue;
    assert.ok(parts > 1);
    break;
  }
  assert.is(count, 20);
});

test('an offset of a deleted log is noticed when its name is used again', async () => {
  await create('again');
  const offset = (await post('again', 'old')).headers.get('stream-next-offset');
  assert.is((await fetch(`${base}/again`, { method: 'DELETE' })).status, 204);
  assert.is((await fetch(`${base}/again`)).status, 404);
  await create('again');
  await post('again', 'new');
  const response = await fetch(`${base}/again?offset=${offset}`);
  assert.is(response.status, 410);
  assert.match(await response.text(), /earlier log/);
});

test('a long-poll is answered by the next record', async () => {
  await create('poll');
  const waiting = fetch(`${base}/poll?offset=0&live=long-poll`);
  await post('poll', 'there');
  const response = await waiting;
  assert.is(response.status, 200);
  assert.is(await response.text(), 'there\n');
  assert.match(response.headers.get('stream-cursor')!, /^\d+$/);
});

test('events carry every byte, whatever the value holds, and say where the reader is', async () => {
  await create('events');
  await post('events', ' spaces\r\nevent: control\n\n');
  const controller = new AbortController();
  const response = await fetch(`${base}/events?offset=-1&live=sse`, { signal: controller.signal });
  let text = '';
  for await (const part of response.body!) {
    text += Buffer.from(part).toString();
    if (text.includes('upToDate')) break;
  }
  controller.abort();
  const [data, control] = text.split('\n\n');
  assert.match(data, /^event: data\ndata:  spaces\ndata:event: control\ndata:\ndata:\ndata:\nid: \w+$/);
  assert.match(control, /^event: control\ndata:\{"streamNextOffset":"[0-9a-f]{16}_0{15}1_\d+","streamCursor":"\d+","upToDate":true\}\nid: \w+$/);
});

const put = (log: string, headers: Record<string, string>, body?: string): Promise<Response> => fetch(`${base}/${log}`, { method: 'PUT', headers, ...(body === undefined ? {} : { body }) });
const JSON_TYPE = { 'Content-Type': 'application/json' };

test('a stream of JSON takes an array apart and keeps every digit', async () => {
  const made = await put('json', { ...JSON_TYPE, 'Stream-TTL': '3600' });
  assert.is(made.status, 201);
  assert.is(made.headers.get('location'), `${base}/json`);
  assert.is((await put('json', { ...JSON_TYPE, 'Stream-TTL': '3600' })).status, 200);
  assert.is((await put('json', JSON_TYPE)).status, 409);
  const array = '[ 9007199254740993 , {"a":"],[\\\\\\"", "b":[1.0, 2e400]},[[]], "\\u00e9é" ]\n';
  assert.is((await post('json', array, JSON_TYPE)).status, 204);
  assert.is((await post('json', ' {"x" : 0.10} ', JSON_TYPE)).status, 204);
  const text = '[9007199254740993,{"a":"],[\\\\\\"", "b":[1.0, 2e400]},[[]],"\\u00e9é",{"x" : 0.10}]';
  assert.is(await (await fetch(`${base}/json`)).text(), text);
  assert.is(JSON.parse(text).length, 5);
  // Other clients append what they like, and the answer is an array all the same.
  await run(['produce', 'json', '--to', server.address], { input: 'no "json"\n7\n' });
  assert.is(await (await fetch(`${base}/json?offset=5`)).text(), '["no \\"json\\"",7]');
  for (const body of ['[1,]', '{', '[]', '\ufeff1', new Uint8Array([0x22, 0xff, 0x22])]) assert.is((await post('json', body, JSON_TYPE)).status, 400);
  assert.is((await post('json', '1', { 'Content-Type': 'text/plain' })).status, 409);
  assert.is((await post('json', `[${'1,'.repeat(65_535)}1]`, JSON_TYPE)).status, 413);
  const { headers } = await fetch(`${base}/json`, { method: 'HEAD' });
  assert.equal([headers.get('content-type'), headers.get('stream-ttl')], ['application/json', '3600']);
});

test('a closed log takes no more records from anybody', async () => {
  await put('closed', { 'Content-Type': 'text/plain' }, 'first');
  const waiting = fetch(`${base}/closed?offset=1&live=long-poll`);
  const last = await post('closed', ' last', { 'Stream-Closed': 'true', 'Content-Type': 'text/plain', 'Stream-Expected-Offset': '1' });
  assert.is(last.status, 204);
  const read = await waiting;
  assert.equal([await read.text(), read.headers.get('stream-closed')], [' last', 'true']);
  const refused = await post('closed', 'more', { 'Content-Type': 'text/plain' });
  assert.equal([refused.status, refused.headers.get('stream-next-offset')], [409, last.headers.get('stream-next-offset')]);
  const { code, stderr } = await run(['produce', 'closed', '--to', server.address], { input: 'more\n' });
  assert.is.not(code, 0);
  assert.match(stderr, /closed for good/);
  assert.is(await (await fetch(`${base}/closed`)).text(), 'first last');
});

test('a mistake is answered with what to do', async () => {
  const cases: [Promise<Response>, number, RegExp][] = [
    [post('nowhere', 'x'), 404, /log create/],
    [post('default', ''), 400, /empty body/],
    [post('default', new Uint8Array(70_000)), 413, /--max-batch/],
    [post('a%2Fb', 'x'), 400, /A-Z a-z.*slash/],
    [post('a/b', 'x'), 404, /log create a --key-index.*A-Z a-z.*slash/],
    [fetch(`${base}/default?offset=x`), 400, /Stream-Next-Offset/],
    [fetch(`${base}/default?offset=1&offset=2`), 400, /one offset/],
    [fetch(`${base}/default?offset=99`), 400, /ends at/],
    [fetch(`${base}/default?live=sse`), 400, /needs an offset/],
    [fetch(`${base}/default?live=no&offset=-1`), 400, /long-poll or sse/],
    [fetch(`${base}/default`, { method: 'PURGE' }), 405, /accepts/],
    [put('forked', { 'Stream-Forked-From': '/v1/stream/default' }), 501, /forked/],
    [put('default', JSON_TYPE), 409, /has records and no content type/],
    [put('bad', { 'Content-Type': 'json' }), 400, /like application/],
    [put('bad', { 'Stream-Expires-At': 'tomorrow' }), 400, /2030/],
    [post('default', 'x', { 'Producer-Id': 'a' }), 400, /Producer-Seq/],
    [post('default', 'x', { 'Producer-Id': 'a', 'Producer-Epoch': '0', 'Producer-Seq': '3' }), 409, /Producer-Seq 0/],
    [post('default', 'x', { 'Stream-Expected-Offset': '0' }), 409, /does not end/],
  ];
  for (const [asked, status, message] of cases) {
    const response = await asked;
    const text = await response.text();
    assert.is(response.status, status, text);
    assert.match(text, message);
    assert.is(text.trim().split('\n').length, 1);
  }
});

test('pages of other origins are refused unless they are listed', async () => {
  const path = '/v1/stream/default';
  const Host = `localhost:${server.port}`;
  assert.is((await ask(path, { Host, Origin: 'https://evil.example' })).status, 403);
  assert.is((await ask(path, { Host, Origin: 'https://evil.example' }, 'OPTIONS')).status, 403);
  assert.is((await ask(path, { Host: 'evil.example' })).status, 421);
  const listed = await ask(path, { Host, Origin: 'https://app.example' });
  assert.is(listed.status, 200);
  assert.is(listed.headers['access-control-allow-origin'], 'https://app.example');
  const preflight = await ask(path, { Host, Origin: 'https://app.example' }, 'OPTIONS');
  assert.is(preflight.status, 204);
  assert.match(String(preflight.headers['access-control-allow-headers']), /if-none-match/i);
  assert.is((await ask('/status', { Host, Origin: 'https://app.example' })).status, 403);
});

test('a request that was cut short appends nothing', async () => {
  await create('cut');
  const socket = connect(server.port, '127.0.0.1');
  await new Promise((done) => socket.once('connect', done));
  socket.write(`POST /v1/stream/cut HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\nhalf`);
  socket.end();
  socket.resume();
  await new Promise((done) => socket.once('close', done));
  assert.is(await (await fetch(`${base}/cut`)).text(), '');
});

test('a server that stops answers who waits, and ends', async () => {
  const other = await serve();
  const url = `http://${other.address}/v1/stream/default`;
  const waiting = fetch(`${url}?offset=-1&live=long-poll`);
  // Its request was read before the answer to this one, which comes over another connection, was made.
  await fetch(url);
  await fetch(url);
  const ended = other.end();
  assert.is((await waiting).status, 204);
  assert.is(await ended, 0);
});

test('a traceparent goes into each record, and makes no request fail or count twice', async () => {
  const traceparent = `00-${'4b'.repeat(16)}-${'f0'.repeat(8)}-01`;
  const headers = { 'content-type': 'application/json', traceparent };
  const producer = { ...headers, 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': '0' };
  await fetch(`${base}/traced`, { method: 'PUT', headers, body: '0' });
  assert.is((await post('traced', '[1,2]', producer)).status, 200);
  assert.is((await post('traced', '[1,2]', { ...producer, traceparent: traceparent.replace('f0', 'aa') })).status, 204);
  await post('traced', '3', { ...headers, traceparent: traceparent.replaceAll('4b', '00') });
  assert.is((await post('traced', JSON.stringify(Array(2000).fill(4)), headers)).status, 204);
  const { records, committedEnd } = await client.fetch('traced', { from: 'earliest' });
  assert.is(committedEnd, 2004);
  assert.equal(records.slice(0, 5).map((record) => new Map(record.headers).get('traceparent')?.toString()), [traceparent, traceparent, traceparent, undefined, undefined]);
});

test.run();
