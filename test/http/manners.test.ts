// HTTP as browsers, proxies and log shippers expect it (RFC 9110, and the HTML standard's server-sent
// events).
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';
import { head, Raw, send } from './support.ts';

const test = suite('http/manners');
const TEXT = { 'content-type': 'text/plain' };
const JSON_TYPE = { 'content-type': 'application/json' };
let server: Server;
let base = '';

test.before(async () => {
  server = await serve();
  base = `http://${server.address}/v1/stream`;
});
test.after(endAll);

const events = (log: string, offset: string, ...headers: string[]) =>
  new Raw(server.port, head('GET', `/v1/stream/${log}?offset=${offset}&live=sse`, ...headers));
const lastIdIn = (text: string) => [...text.matchAll(/^id: (.*)$/gm)].at(-1)![1];

test('a reader of events goes on after its last id, whatever the URL says', async () => {
  await send(`${base}/resumed`, 'PUT', 'first', TEXT);
  const before = await events('resumed', '-1').last(/upToDate.*\nid: .*\n\n/);
  assert.match(before, /X-Accel-Buffering: no/);
  assert.match(before, /data:first\nid: \w+_0+1_\d+\n\n/);
  await send(`${base}/resumed`, 'POST', 'second', { ...TEXT, 'stream-closed': 'true' });
  const after = await events('resumed', '-1', `Last-Event-ID: ${lastIdIn(before)}`).last(
    /streamClosed.*\nid: .*\n/,
  );
  assert.match(after, 'data:second');
  assert.not.match(after, 'first');
  assert.match(
    await events('resumed', '-1', `Last-Event-ID: ${lastIdIn(after)}`).last(/\r\n/),
    /^HTTP\/1.1 204/,
  );
});

test('events that cannot be served are refused with a status, or end with an error event', async () => {
  await send(`${base}/trimmed`, 'PUT', 'gone', TEXT);
  await run(['log', 'trim', 'trimmed', 'end', '--to', server.address]);
  assert.match(await events('trimmed', '0').last(/deleted/), /^HTTP\/1.1 410/);
  assert.match(await events('trimmed', '7').last(/ends at/), /^HTTP\/1.1 400/);
  const reader = events('trimmed', 'now');
  await reader.sees(/upToDate/);
  await send(`${base}/trimmed`, 'DELETE');
  assert.match(await reader.last(/\r\n0\r\n\r\n$/), /event: error\ndata:\{"status":404,/);
});

test('gzip is unpacked within the limit, and other encodings are refused', async () => {
  await send(`${base}/packed`, 'PUT', undefined, TEXT);
  const post = async (body: Buffer, encoding = 'gzip') =>
    (await send(`${base}/packed`, 'POST', body, { ...TEXT, 'content-encoding': encoding })).status;
  assert.is(await post(Buffer.concat([gzipSync('hel'), gzipSync('lo')])), 204);
  assert.is(await post(gzipSync(Buffer.alloc(8 << 20))), 413);
  assert.is(await post(gzipSync('cut short').subarray(0, 15)), 400);
  assert.is(await post(Buffer.concat([gzipSync('a'), Buffer.from('\0more')])), 400);
  assert.is(await post(Buffer.from('x'), 'br'), 415);
  assert.is((await send(`${base}/packed`)).text, 'hello');
});

test('a body that is too large is refused before it is sent, or while it is', async () => {
  const asking = head('POST', '/v1/stream/default', 'Content-Length: 5000000', 'Expect: 100-continue');
  assert.match(await new Raw(server.port, asking).last(/max-batch/), /^HTTP\/1.1 413/);
  const sending = new Raw(
    server.port,
    head('POST', '/v1/stream/default', 'Content-Length: 5000000', 'Connection: close'),
  );
  await sending.sees(/max-batch/);
  assert.not.ok(await new Promise((done) => sending.socket.write(Buffer.alloc(5_000_000), done)));
  sending.socket.destroy();
  const small = new Raw(
    server.port,
    head('POST', '/v1/stream/default', 'Content-Length: 1', 'Expect: 100-continue'),
  );
  await small.sees(/100 Continue/);
  small.socket.write('x');
  await small.last(/204 No Content/);
});

test('a PUT that is refused leaves no log', async () => {
  const bodies = [`[${Array(70_000).fill(0)}]`, JSON.stringify(Array(60_000).fill('12345678')), '[1,'];
  for (const [i, body] of bodies.entries()) {
    assert.is((await send(`${base}/refused`, 'PUT', body, JSON_TYPE)).status, [413, 413, 400][i]);
    assert.is((await send(`${base}/refused`)).status, 404);
  }
});

test('conditions hold for reads and changes', async () => {
  const url = `${base}/conditional`;
  const status = async (method: string, headers: Record<string, string>, body?: string) =>
    (await send(url, method, body, { ...TEXT, ...headers })).status;
  assert.is(await status('PUT', { 'if-match': '*' }), 412);
  assert.is(await status('PUT', { 'if-none-match': '*' }, 'a'), 201);
  assert.is(await status('PUT', { 'if-none-match': '*' }), 412);
  const tag = (await send(url)).headers.get('etag')!;
  for (const field of [tag, `W/${tag}`, `"other", ${tag}`, '*']) {
    assert.equal(
      [await status('GET', { 'if-none-match': field }), await status('HEAD', { 'if-none-match': field })],
      [304, 304],
    );
  }
  assert.is(await status('GET', { 'if-match': `W/${tag}` }), 412);
  const racing = await Promise.all([1, 2, 3].map(() => status('POST', { 'if-match': tag }, 'b')));
  assert.equal(racing.sort(), [204, 412, 412]);
  assert.is(await status('DELETE', { 'if-match': tag }), 412);
  assert.is((await send(url)).text, 'ab');
});

test('what producers wrote is served as a document that runs nothing', async () => {
  for (const [name, type] of Object.entries({ html: 'text/html', svg: 'image/svg+xml', xml: 'text/xml' })) {
    await send(`${base}/${name}`, 'PUT', '<script>alert(1)</script>', { 'content-type': type });
    for (const query of ['', '?offset=-1&live=long-poll']) {
      const { headers } = await send(`${base}/${name}${query}`);
      assert.match(headers.get('content-security-policy')!, /^sandbox; default-src 'none'/);
    }
  }
});

test('what is no request of HTTP/1.1 gets a status and a sentence too', async () => {
  const cases: [string, RegExp][] = [
    [head('GET', '/v1/logs', `Cookie: ${'c'.repeat(9000)}`), /^HTTP\/1.1 431 .*more than 8192 bytes/s],
    [head('GET', '/v1/logs', 'no colon'), /^HTTP\/1.1 400 .*check the client/s],
    [head('GET', '/v1/logs', 'Expect: wonders'), /^HTTP\/1.1 417 .*100-continue/s],
    ['GET /v1/logs HTTP/1.1\r\n\r\n', /^HTTP\/1.1 400 .*Host header/s],
    [
      `${head('POST', '/v1/stream/default', 'Transfer-Encoding: gzip, chunked')}0\r\n\r\n`,
      /^HTTP\/1.1 501 .*Content-Encoding/s,
    ],
    [head('GET', 'http://localhost/v1/logs'), /^HTTP\/1.1 200 .*"default"/s],
  ];
  for (const [request, answer] of cases) await new Raw(server.port, request).last(answer);
});

test('401 names its scheme, and a reader whose token is revoked is told at once', async () => {
  const tokens = join(temporaryFolder(), 'tokens.csv');
  const token = /sl_[\w-]+/.exec((await run(['token', 'create', 'app', '--tokens', tokens])).stdout)![0];
  const guarded = await serve({ ownProcess: true, args: ['--tokens', tokens, '--no-local-identity'] });
  const url = `http://${guarded.address}/v1/logs`;
  assert.is((await send(url)).headers.get('www-authenticate'), 'Bearer realm="sidelog"');
  const wrong = await send(url, 'GET', undefined, { authorization: 'Bearer sl_wrong' });
  assert.match(wrong.headers.get('www-authenticate')!, 'invalid_token');
  const reader = new Raw(
    guarded.port,
    head('GET', '/v1/stream/default?offset=now&live=sse', `Authorization: Bearer ${token}`),
  );
  await reader.sees(/upToDate/);
  writeFileSync(tokens, '');
  guarded.child.kill('SIGHUP');
  assert.match(await reader.last(/event: error\n.*\n/), '"status":401');
});

test.run();
