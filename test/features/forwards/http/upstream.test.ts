// The HTTP upstream against real servers on loopback: what it sends, and what it does with any answer.
import { createHook } from 'node:async_hooks';
import { readFileSync, writeFileSync } from 'node:fs';
import { gunzipSync, gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { UNSENDABLE } from '../../../../src/features/forwards/upstream.ts';
import { CLIENT, AUTHORITY, Pki, SERVER } from '../../../support/authority.ts';
import { hasProgram, skipUnless, until } from '../../../support/sidecar.ts';
import { answerWithoutEnd, fileWith, Receiver } from './support.ts';
import { closeOpened, delivery, faultOf, opened, record, setUp, upstreamTo } from './upstreams.ts';

const test = suite('features/forwards/http/upstream');

test.after.each(closeOpened);

test("a record's path stays below the target's, and its query cannot change the target's", async () => {
  const { receiver, upstream } = await setUp('/base/?tenant=1');
  const dots = [
    '..',
    '%2e%2E',
    '%252e.',
    '..;x',
    '.. ',
    '%c0%ae%c0%ae',
    '%u002e%u002e',
    '．．',
    '..%2f',
    '..\\a',
  ];
  const others = ['a', '@other/', '/a\\..\\b', '/a%5c..', '/a?b', '/a\r\nHost: b', '/a%00', '/%2525252525'];
  for (const path of [...dots.map((segment) => `/a/${segment}/b`), ...others]) {
    assert.is((await upstream.send(delivery(record('', { 'http-path': path })))).status, UNSENDABLE, path);
  }
  assert.is(receiver.requests.length, 0);
  const sent = [
    [{}, '/base/?tenant=1'],
    [{ 'http-path': '/%E0%A4%AE/%E1%BA%A1' }, '/base/%E0%A4%AE/%E1%BA%A1?tenant=1'],
    [{ 'http-path': '//v1/a..b/ü x' }, '/base/v1/a..b/%C3%BC%20x?tenant=1'],
    [{ 'HTTP-Query': 'x=1\r\n#&%54enant=2&y;tenant=3' }, '/base/?tenant=1&x=1%0D%0A%23'],
  ];
  for (const [headers, url] of sent) {
    await upstream.send(delivery(record('', headers)));
    assert.is(receiver.requests.at(-1).url, url);
  }
  assert.is(new Set(receiver.requests.map(({ socket }) => socket)).size, 1, 'one connection for all');
});

test('only known headers are sent on, and each value stays one text', async () => {
  const { receiver, upstream } = await setUp();
  const own = {
    authorization: 'x',
    cookie: 'x',
    host: 'x',
    'webhook-signature': 'x',
    'ce-a\n': 'x',
    traceparent: 'x',
  };
  await upstream.send(delivery(record('v', { ...own, 'Ce-Id': '1\r\nX-Admin: 1', 'content-type': 'a/b' })));
  const { headers } = receiver.requests[0];
  assert.equal([headers['ce-id'], headers['content-type']], ['1%0D%0AX-Admin: 1', 'a/b']);
  assert.not.ok(Object.values(headers).includes('x') || 'x-admin' in headers);
  for (const wrong of [{ 'content-type': 'a\nb' }, { 'ce-id': 'x'.repeat(9000) }]) {
    assert.is((await upstream.send(delivery(record('v', wrong)))).status, UNSENDABLE);
  }
});

test('the idempotency key is the same for a retry, and for nothing else', async () => {
  const { receiver, upstream } = await setUp('', { join: 'lines' });
  const first = delivery(record('v'));
  const others = [
    { ...first, forward: 'b' },
    { ...first, logUid: 'cd'.repeat(16) },
    delivery(record('w')),
    delivery(record('v', {}, 1)),
    delivery({ ...record('v'), appendTime: 6 }),
    delivery(record('v'), record('', {}, 1)),
  ];
  for (const one of [first, first, ...others]) await upstream.send(one);
  const keys = receiver.requests.map(({ headers }) => headers['idempotency-key']);
  assert.equal([keys[1], receiver.requests[0].headers['webhook-id']], [keys[0], keys[0]]);
  assert.is(new Set(keys).size, 1 + others.length);
});

test('records are joined as lines, as an array, or in a row, and gzip stays one member', async () => {
  const json = { 'content-type': 'application/json' };
  const packed = { 'content-encoding': 'gzip' };
  const cases = [
    ['lines', [record('{\n"a":1}', json), record('2', json)], '{ "a":1}\n2\n', 'application/x-ndjson'],
    ['array', [record('{"a":1}'), record('[2]')], '[{"a":1},[2]]', 'application/json'],
    ['array', [record('1')], '[1]', 'application/json'],
  ];
  for (const [join, records, body, type] of cases) {
    const { receiver, upstream } = await setUp('', { join });
    await upstream.send(delivery(...records));
    const [got] = receiver.requests;
    assert.equal([String(got.body), got.headers['content-type']], [body, type]);
  }
  const { receiver, upstream } = await setUp('', { join: 'concat' });
  await upstream.send(delivery(record(gzipSync('ab'), packed), record(gzipSync('c'), packed)));
  const { body } = receiver.requests[0];
  assert.equal([String(gunzipSync(body)), body.readUInt32LE(body.length - 4)], ['abc', 3]);
  const large = record(gzipSync(Buffer.alloc(9 << 20)), packed);
  assert.is((await upstream.send(delivery(large, large))).status, UNSENDABLE);
  assert.is(
    (await upstreamTo(receiver.url, { join: 'array' }).send(delivery(record('1,2')))).status,
    UNSENDABLE,
  );
  const asLines = upstreamTo(receiver.url, { join: 'lines' });
  assert.ok(asLines.joinsWith(record('', json))(record('', { ...json, other: '1' })));
  for (const other of [
    {},
    { ...json, 'http-path': '/a' },
    { ...json, ...packed },
    { ...json, 'ce-id': '1' },
  ]) {
    assert.not.ok(asLines.joinsWith(record('', json))(record('', other)));
  }
});

test('whatever a server does, a request ends, and a status that has come counts', async () => {
  const { receiver, upstream } = await setUp('', { timeout: '300ms' });
  const patient = upstreamTo(receiver.url);
  const send = (answer, through = patient) => {
    receiver.answer = answer;
    return through.send(delivery(record('v')));
  };
  assert.match(await faultOf(send(() => undefined, upstream)), 'no answer within 300ms');
  assert.match(await faultOf(send(({ socket }) => socket.resetAndDestroy())), 'closed without an answer');
  assert.match(await faultOf(send(({ socket }) => socket.end('SSH-2.0\r\n'))), 'not HTTP');
  assert.match(await faultOf(send(({ socket }) => socket.end('HTTP/1.1 000 x\r\n\r\n'))), 'not HTTP');
  const upgrade = 'HTTP/1.1 101 x\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n';
  assert.match(await faultOf(send(({ socket }) => socket.write(upgrade))), 'closed without an answer');
  assert.is((await send((_, response) => answerWithoutEnd(response, 200))).status, 200);
  assert.is((await send((_, response) => answerWithoutEnd(response, 500))).text, 'x'.repeat(1024));
  assert.is((await send((_, response) => response.writeHead(202).write('and then nothing'))).status, 202);
  await until(() => receiver.requests.every(({ socket }) => socket.destroyed));
  const before = receiver.requests.length;
  const moved = await send((_, response) => response.writeHead(307, { location: '/elsewhere' }).end());
  assert.equal([moved.status, receiver.requests.length], [307, before + 1]);
  const inSeconds = { 'retry-after': '7' };
  const asDate = { date: 'Sat, 01 Jan 2000 00:00:00 GMT', 'retry-after': 'Sat, 01 Jan 2000 00:00:07 GMT' };
  for (const headers of [inSeconds, asDate]) {
    assert.is((await send((_, response) => response.writeHead(429, headers).end())).retryAfterMs, 7000);
  }
  const hanging = faultOf(send(() => patient.close()));
  assert.match(await hanging, 'shutting down');
});

test('a secret that a server echoes is hidden, also escaped, encoded or cut short', async () => {
  const receiver = await Receiver.start();
  opened.push(receiver);
  const secrets = ['k/9+Zq"7wXv1PmT4', 'pa55/word', 'T0KEN1npath', 'qu3ryKey'];
  const url = `${receiver.url.replace('//', '//user1:pa55%2Fword@')}/hook/T0KEN1npath?key=qu3ryKey`;
  const upstream = upstreamTo(url, { headersFile: fileWith(`X-Key: ${secrets[0]}`) });
  const base64 = (text) => Buffer.from(text).toString('base64');
  const spellings = [
    String,
    JSON.stringify,
    encodeURIComponent,
    base64,
    (text) => text.slice(0, 7).toUpperCase(),
  ];
  for (const spell of spellings) {
    receiver.refuseWith(401, `wrong\x1b\n${secrets.map((secret) => spell(secret)).join(' ')}`);
    const { text } = await upstream.send(delivery(record('v')));
    assert.is(text.replaceAll('"', ''), 'wrong [hidden] [hidden] [hidden] [hidden]');
  }
  const { authorization } = receiver.requests[0].headers;
  assert.is(authorization, `Basic ${base64('user1:pa55/word')}`);
  receiver.refuseWith(401, authorization);
  assert.is((await upstream.send(delivery(record('v')))).text, 'Basic [hidden]');
});

test('a bulk response that is cut off before it reports its errors is not a delivery', async () => {
  const { receiver, upstream } = await setUp('/_bulk');
  const sendCutOff = (start) => {
    receiver.answer = (_, response) => response.write(start, () => response.destroy());
    return upstream.send(delivery(record('v')));
  };
  assert.match(await faultOf(sendCutOff('{"took":3,')), 'the response was cut off');
  assert.is((await sendCutOff('{"errors":false,')).status, 200);
  assert.is((await sendCutOff('{"errors":true,')).isPartial, true);
});

test("the words of the target's path are hidden only where a response quotes the path", async () => {
  const { receiver, upstream } = await setUp('/new-invoices');
  receiver.refuseWith(400, 'invalid invoice at /new-invoices');
  assert.is((await upstream.send(delivery(record('v')))).text, 'invalid invoice at /[hidden]');
});

test('a changed token is used without a restart, and nothing is sent while its file is wrong', async () => {
  const tokenFile = fileWith('first');
  const { receiver, upstream } = await setUp('', { tokenFile });
  const send = () => faultOf(upstream.send(delivery(record('v'))));
  writeFileSync(tokenFile, '');
  await until(async () => (await send()).includes('it is empty'));
  writeFileSync(tokenFile, 'second\n');
  await send();
  assert.is(receiver.requests.at(-1).headers.authorization, 'Bearer second');
});

test('a name is looked up without the thread pool', async () => {
  const { receiver } = await setUp();
  const upstream = upstreamTo(receiver.url.replace('127.0.0.1', 'localhost'));
  const kinds = new Set();
  const hook = createHook({ init: (_id, kind) => kinds.add(kind) }).enable();
  assert.is((await upstream.send(delivery(record('v')))).status, 200);
  hook.disable();
  assert.equal([kinds.has('TCPCONNECTWRAP'), kinds.has('GETADDRINFOREQWRAP')], [true, false]);
});

test('over TLS the server is verified, and is shown the certificate of the forward', async () => {
  if (!skipUnless(hasProgram('openssl'), 'it needs openssl')) return;
  const pki = new Pki();
  pki.issue('ca', 'ca', AUTHORITY);
  pki.issue('server', 'ca', `${SERVER},DNS:localhost`);
  pki.issue('edge', 'ca', CLIENT);
  const [ca, cert, key] = ['ca.pem', 'server.pem', 'server.key'].map((file) => readFileSync(pki.path(file)));
  const receiver = await Receiver.start({ ca, cert, key, requestCert: true });
  opened.push(receiver);
  const send = (options, url = receiver.url) => upstreamTo(url, options).send(delivery(record('v')));
  const tls = { tlsCa: pki.path('ca.pem'), tlsCert: pki.path('edge.pem'), tlsKey: pki.path('edge.key') };
  assert.match(await faultOf(send({})), "set the forward's tlsCa");
  assert.match(await faultOf(send({ ...tls, tlsServername: 'other.example' })), 'tlsServername');
  assert.is(receiver.requests.length, 0);
  assert.is((await send(tls)).status, 200);
  assert.is((await send(tls, receiver.url.replace('127.0.0.1', 'localhost'))).status, 200);
  assert.is(receiver.requests[0].socket.getPeerCertificate().subject.CN, 'edge');
  assert.throws(() => send({ ...tls, tlsKey: pki.path('server.key') }), /not the key of the certificate/);
});

test('a request that hangs can be aborted', async () => {
  const { receiver, upstream } = await setUp();
  receiver.answer = () => {};
  const hanging = delivery(record('a'));
  const fault = faultOf(upstream.send(hanging));
  await until(() => receiver.requests.length > 0);
  upstream.abort(hanging);
  assert.match(await fault, 'canceled');
});

test.run();
