// How a forward reaches its target: names, addresses, slow links and proxies, all of them on loopback.
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { UpstreamTimeout } from '../../../../src/outbound/timeout.ts';
import { connectToAny, lookUp, retryingResolver } from '../../../../src/outbound/dial.ts';
import { type HttpTarget, NodeHttpUpstream } from '../../../../src/features/forwards/targets/http.ts';
import { CONNECTION_AGE_MS_MAX } from '../../../../src/outbound/http-connections.ts';
import { proxyVariableFor } from '../../../../src/outbound/proxy.ts';
import { SidelogClientUpstream } from '../../../../src/features/forwards/targets/sidelog.ts';
import { AUTHORITY, Pki, SERVER } from '../../../support/authority.ts';
import { serve } from '../../../support/in-process.ts';
import { endAll, freePort, hasProgram, skipUnless, until } from '../../../support/sidecar.ts';
import { Receiver } from './support.ts';
import { closeOpened, delivery, faultOf, opened, record, setUp, upstreamTo } from './upstreams.ts';

const test = suite('features/forwards/http/connections');

test.after.each(closeOpened);
test.after(endAll);

const ONE = delivery(record('v'));
const hasMoreLoopback = () => skipUnless(process.platform === 'linux', 'it needs 127.0.0.2');

function upstreamWith(url: string, more: Partial<HttpTarget>): NodeHttpUpstream {
  const credentials = () => ({ headers: {}, signingKeys: [], secrets: [] });
  const plain = { timeoutMs: 30_000, join: null, contentType: null, credentials, tls: () => ({}) };
  const upstream = new NodeHttpUpstream({ url: new URL(url), ...plain, ...more });
  opened.push(upstream);
  return upstream;
}

async function listening(server): Promise<number> {
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  opened.push(server);
  return server.address().port;
}

/** Two servers at one port of two addresses, and a name for them. */
async function twoAddresses() {
  const first = await Receiver.start();
  const { port } = new URL(first.url);
  const second = await Receiver.start(null, '127.0.0.2', Number(port));
  opened.push(first, second);
  return { first, second, url: `http://ingest.test:${port}` };
}

test('after a failure no connection is used again, and the next address has its turn', async () => {
  if (!hasMoreLoopback()) return;
  const { first, second, url } = await twoAddresses();
  let addresses = ['127.0.0.1'];
  const upstream = upstreamWith(url, { lookUp: async () => addresses });
  await Promise.all([ONE, ONE].map((one) => upstream.send(one)));
  first.refuseWith(400);
  await upstream.send(ONE);
  await upstream.send(ONE);
  assert.is(new Set(first.requests.map(({ socket }) => socket)).size, 2, 'a bad record is no failure');
  first.refuseWith(503);
  addresses = ['127.0.0.1', '127.0.0.2'];
  const statuses = [];
  for (let i = 0; i < 4; i++) statuses.push((await upstream.send(ONE)).status);
  assert.equal(statuses, [503, 503, 200, 200]);
  assert.is(second.requests[0].headers.host, new URL(url).host);
  await until(() => first.requests.every(({ socket }) => socket.destroyed));
});

test('a name that has moved is followed although the old address still answers', async () => {
  if (!hasMoreLoopback()) return;
  const { first, second, url } = await twoAddresses();
  let [address, nowMs] = ['127.0.0.1', 0];
  const upstream = upstreamWith(url, { lookUp: async () => [address], clockMs: () => nowMs });
  await upstream.send(ONE);
  address = '127.0.0.2';
  for (nowMs of [CONNECTION_AGE_MS_MAX - 1, CONNECTION_AGE_MS_MAX]) await upstream.send(ONE);
  assert.equal([first.requests.length, second.requests.length], [2, 1]);
});

/** Listens with a queue that is full, so that a handshake is repeated until a line comes on stdin. */
const SLOW_LISTENER = `
const server = require('net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => {
  require('fs').writeSync(1, String(server.address().port));
  require('fs').readSync(0, Buffer.alloc(1));
});`;

test('a slow handshake goes on while other addresses are tried and fail', async () => {
  if (!hasMoreLoopback()) return;
  const child = spawn(process.execPath, ['-e', SLOW_LISTENER]);
  opened.push({ close: () => child.kill('SIGKILL') });
  const port = Number((await once(child.stdout, 'data'))[0]);
  const fillers = [0, 1].map(() => connect(port, '127.0.0.1').on('error', () => undefined));
  await Promise.all(fillers.map((filler) => once(filler, 'connect')));
  const connecting = connectToAny(['127.0.0.1', '127.0.0.2'], port, new AbortController().signal);
  const other = await Receiver.start(null, '127.0.0.3', port);
  opened.push(other);
  const faster = await connectToAny(['127.0.0.1', '127.0.0.3'], port, new AbortController().signal);
  child.stdin.write('\n');
  const slower = await connecting;
  assert.equal([faster.remoteAddress, slower.remoteAddress], ['127.0.0.3', '127.0.0.1']);
  for (const socket of [...fillers, faster, slower]) socket.destroy();
});

test('a name server that takes seconds to answer is waited for', async () => {
  const server = createSocket('udp4').unref();
  opened.push(server);
  const timers: NodeJS.Timeout[] = [];
  server.on('message', (query, { port }) => {
    const questionEnd = query.indexOf(0, 12) + 5;
    const isA = query.readUInt16BE(questionEnd - 4) === 1;
    const head = Buffer.from([query[0], query[1], 0x81, 0x80, 0, 1, 0, Number(isA), 0, 0, 0, 0]);
    const answer = Buffer.from(isA ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 9, 0, 4, 127, 0, 0, 9] : []);
    const whole = Buffer.concat([head, query.subarray(12, questionEnd), answer]);
    timers.push(setTimeout(() => server.send(whole, port, '127.0.0.1'), 4200));
  });
  await once(server.bind(0, '127.0.0.1'), 'listening');
  const ours = () => {
    const resolver = retryingResolver();
    resolver.setServers([`127.0.0.1:${server.address().port}`]);
    return resolver;
  };
  const found = await lookUp('ingest.test.', ours).finally(() => timers.forEach(clearTimeout));
  assert.equal(found, ['127.0.0.9']);
});

test('the timeout counts time without progress', async () => {
  const timeoutMs = 1500;
  const size = 48 << 20;
  const slow = createServer((request, response) => {
    let left = size / 8;
    request.on('data', (chunk) => {
      left -= chunk.length;
      if (left > 0) return;
      left += size / 8;
      request.pause();
      setTimeout(() => request.resume(), timeoutMs / 5);
    });
    request.on('end', () => response.end());
  });
  const url = `http://127.0.0.1:${await listening(slow)}`;
  const large = { ...delivery({ ...record(''), value: Buffer.alloc(size) }), key: 'k' };
  assert.is((await upstreamWith(url, { timeoutMs }).send(large)).status, 200);
  const { receiver, upstream } = await setUp('', { timeout: '500ms' });
  receiver.answer = (_request, response) => {
    const chatter = setInterval(() => response.writeProcessing(), 50);
    response.on('close', () => clearInterval(chatter));
  };
  assert.instance(await upstream.send(ONE).catch((error) => error), UpstreamTimeout);
});

test('a connection that never comes about ends at the timeout or at once, and counts as nothing sent', async () => {
  const silent = `https://127.0.0.1:${await listening(createTcpServer((socket) => socket.on('error', () => undefined)))}`;
  const hung = { timeoutMs: 100, lookUp: () => new Promise<never>(() => undefined) };
  for (const upstream of [upstreamWith(silent, { timeoutMs: 100 }), upstreamWith(silent, hung)]) {
    const error = await upstream.send(ONE).catch((thrown) => thrown);
    assert.equal([error.message, error instanceof UpstreamTimeout], ['no connection within 100ms', false]);
  }
  const patient = upstreamWith(silent, {});
  const fault = faultOf(patient.send(ONE));
  patient.close();
  assert.match(await fault, 'shutting down');
});

/** A proxy that wants the password `p@ssw0rd`, and takes every name for 127.0.0.1. */
async function startProxy() {
  const asked: string[] = [];
  const login = `Basic ${Buffer.from('me:p@ssw0rd').toString('base64')}`;
  const server = createServer((request, response) => {
    asked.push(`${request.method} ${request.url}`);
    response.writeHead(request.headers['proxy-authorization'] === login ? 502 : 407).end(`for ${login}`);
  });
  server.on('connect', ({ url, headers }, socket) => {
    asked.push(`CONNECT ${url}`);
    socket.on('error', () => undefined);
    if (headers['proxy-authorization'] !== login) return socket.end('HTTP/1.1 407 Who\r\n\r\n');
    const onward = connect(Number(url.split(':')[1]), '127.0.0.1').on('error', () => undefined);
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    socket.pipe(onward).pipe(socket);
  });
  const host = `127.0.0.1:${await listening(server)}`;
  return { asked, host, url: `http://me:p%40ssw0rd@${host}` };
}

test('TLS goes through a tunnel to the target itself, whose name may end with a dot', async () => {
  if (!skipUnless(hasProgram('openssl'), 'it needs openssl')) return;
  const pki = new Pki();
  pki.issue('ca', 'ca', AUTHORITY);
  pki.issue('server', 'ca', `${SERVER},DNS:vendor.test`);
  const [cert, key] = ['server.pem', 'server.key'].map((file) => readFileSync(pki.path(file)));
  const [receiver, proxy] = await Promise.all([Receiver.start({ cert, key }), startProxy()]);
  opened.push(receiver);
  const { port } = new URL(receiver.url);
  const to = (name, setting, environment = {}) =>
    upstreamTo(`https://${name}:${port}`, { tlsCa: pki.path('ca.pem'), proxy: setting }, environment);
  const upstream = to('vendor.test.', 'env', { HTTPS_PROXY: proxy.url });
  for (const _ of [1, 2]) assert.is((await upstream.send(ONE)).status, 200);
  assert.equal(proxy.asked, [`CONNECT vendor.test.:${port}`]);
  const [{ socket, headers }] = receiver.requests;
  assert.equal([socket.servername, headers['proxy-authorization']], ['vendor.test', undefined]);
  assert.match(await faultOf(to('other.test', proxy.url).send(ONE)), 'tlsServername');
  const refused = await faultOf(to('vendor.test', `http://me:wr0ngpw@${proxy.host}`).send(ONE));
  assert.match(refused, new RegExp(`407: check the user.*through the proxy ${proxy.host}$`));
  assert.not.match(refused, 'wr0ngpw');
});

test('plain HTTP is handed to a proxy with its whole URL, and the password stays hidden', async () => {
  const proxy = await startProxy();
  const upstream = upstreamTo('http://vendor.test/in?a=1', { proxy: proxy.url, allowPlaintext: true });
  const { status, text } = await upstream.send(ONE);
  assert.equal([proxy.asked, status], [['POST http://vendor.test/in?a=1'], 502]);
  assert.match(text, /^for Basic .{0,8}\[hidden\]/);
});

test('the variables of a proxy are not obeyed unasked, and a failed connection says so', async () => {
  if (!hasMoreLoopback()) return;
  const proxy = await startProxy();
  // It reaches this host, and is no address of loopback to the rules.
  const address = `0.0.0.0:${await freePort()}`;
  const environment = { https_proxy: proxy.url };
  const direct = await faultOf(upstreamTo(`https://${address}`, {}, environment).send(ONE));
  assert.match(direct, /ECONNREFUSED.*; https_proxy is set, but .* proxy is set to env$/);
  assert.match(
    await faultOf(upstreamTo(`sidelog://${address}`, {}, environment).identify()),
    'https_proxy is set',
  );
  assert.equal(proxy.asked, []);
  const wrong = { HTTPS_PROXY: 'socks5://me:pw@127.0.0.1:1' };
  assert.throws(
    () => upstreamTo(`https://${address}`, { proxy: 'env' }, wrong),
    /: HTTPS_PROXY is not accepted/,
  );
});

test('another sidelog is reached at a later address, and its name is looked up again after a while', async () => {
  if (!hasMoreLoopback()) return;
  const { port } = await serve();
  let [lookUps, nowMs] = [0, 0];
  const upstream = new SidelogClientUpstream({
    log: 'default',
    timeoutMs: 30_000,
    connect: () => ({ address: [`hub.test:${port}`] }),
    clockMs: () => nowMs,
    lookUp: async () => {
      lookUps++;
      return ['127.0.0.2', '127.0.0.1'];
    },
  });
  opened.push(upstream);
  const counts = [];
  for (nowMs of [0, CONNECTION_AGE_MS_MAX - 1, CONNECTION_AGE_MS_MAX, CONNECTION_AGE_MS_MAX + 1]) {
    assert.match(await upstream.identify(), /^[0-9a-f]{32}$/);
    counts.push(lookUps);
  }
  assert.equal(counts, [1, 1, 2, 2]);
});

test('another sidelog is not shown the final dot of its name', async () => {
  const names: string[] = [];
  const SNICallback = (name: string, done: (error: Error) => void): void => {
    names.push(name);
    done(new Error('that is all'));
  };
  const address = [`hub.test.:${await listening(createTlsServer({ SNICallback }))}`];
  const target = { log: 'a', timeoutMs: 30_000, lookUp: async () => ['127.0.0.1'] };
  const upstream = new SidelogClientUpstream({ ...target, connect: () => ({ address, tls: true }) });
  opened.push(upstream);
  assert.match(await faultOf(upstream.identify()), 'no connection to the upstream');
  assert.equal(names, ['hub.test']);
});

test('NO_PROXY takes domains, ports, addresses and ranges', () => {
  const isDirect = (host: string, NO_PROXY: string) =>
    proxyVariableFor('https', { host, port: 443 }, { HTTPS_PROXY: 'p:1', NO_PROXY }) === null;
  const direct = [
    ['a.example', '*'],
    ['localhost', ''],
    ['a.example.', 'b, EXAMPLE'],
    ['a.example', '.example'],
    ['a.example', '*.example:443'],
    ['10.1.2.3', '10.0.0.0/8'],
    ['fd00::1', '[fd00::1]:443'],
    ['fd00::1', 'fd00::/8'],
  ];
  const proxied = [
    ['a.example', ''],
    ['anexample', 'example'],
    ['a.example', 'a.example:80'],
    ['10.1.2.3', '2.3,11.0.0.0/8,10.0.0.0/99'],
  ];
  for (const [host, list] of direct) assert.ok(isDirect(host, list), `${host} ${list}`);
  for (const [host, list] of proxied) assert.not.ok(isDirect(host, list), `${host} ${list}`);
});

test.run();
