// The list of a node's connections, over HTTP and as a command.
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { Agent, createServer, type IncomingMessage, type RequestOptions, request } from 'node:http';
import { type AddressInfo, connect as connectSocket } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import type { ConnectionList, ConnectionRow } from '../../../src/http/connections/list.ts';
import { HttpDeadlines } from '../../../src/http/deadlines.ts';
import { KafkaClient } from '../../kafka/support/client.ts';
import { API_VERSIONS } from '../../../src/kafka/requests/api-versions.ts';
import { run, serve } from '../../support/in-process.ts';
import {
  endAll,
  type RunResult,
  type Server,
  skipUnless,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../../support/terminal.ts';
import { linkFlags } from '../links/support.ts';

const test = suite('http/connections/list');
const PATH = '/v1/admin/connections';
const POLICY = [
  'p, root, *, admin',
  'p, app, *, produce',
  'p, app, *, consume',
  'p, tenant, acme.*, admin',
  'p, tenant, default, admin',
];

let server: Server;
let folder: string;
const tokens: Record<string, string> = {};
const cleanups: (() => unknown)[] = [];

const bearer = (name: string): { authorization: string } => ({ authorization: `Bearer ${tokens[name]}` });
const get = (query = '', headers: Record<string, string> = bearer('root')): Promise<Response> =>
  fetch(`http://${server.address}${PATH}${query}`, { headers });
const list = async (query = ''): Promise<ConnectionList> => (await get(query)).json();
const rowOf = (client: string): Promise<ConnectionRow> =>
  until(async () => (await list()).connections.find((one) => one.client === client));
const command = (name: string, ...args: string[]): Promise<RunResult> =>
  run(['connections', '--to', server.address, ...args], { env: { SIDELOG_TOKEN: tokens[name]! } });

async function nativeClient(name: string, address = server.address): Promise<Client> {
  const client = await connect({ address, name, token: tokens.app });
  cleanups.push(() => client.close());
  return client;
}

async function kafkaClient(clientId: string): Promise<KafkaClient> {
  const client = await KafkaClient.connect(server.address);
  client.clientId = clientId;
  cleanups.push(() => client.close());
  return client;
}

function keptAlive(): Agent {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  cleanups.push(() => agent.destroy());
  return agent;
}

/** Sends a request, and leaves its connection open. */
async function send(url: string, options: RequestOptions, body = ''): Promise<void> {
  const sent = request(url, { agent: keptAlive(), ...options }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  await once(response.resume(), 'end');
}

test.before(async () => {
  folder = temporaryFolder();
  for (const name of ['root', 'app', 'tenant']) {
    tokens[name] = (await run(['token', 'create', name], { cwd: folder })).stdout.trim();
  }
  writeFileSync(join(folder, 'policy'), `${POLICY.join('\n')}\n`);
  const files = { tokens: 'tokens.csv', policy: 'policy', 'audit-log': 'audit', 'unix-socket': 'socket' };
  const flags = Object.entries(files).flatMap(([flag, file]) => [`--${flag}`, join(folder, file)]);
  server = await serve({
    args: [...flags, ...linkFlags(), '--kafka', '--no-local-identity', '--node-name', 'one'],
  });
});
test.after.each(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
});
test.after(endAll);

test('a native client is listed with its identity and traffic, until it closes', async () => {
  const client = await nativeClient('billing');
  const before = await rowOf('billing');
  assert.equal([before.identity, before.protocol, before.tls], ['app', 'native', false]);
  assert.match(before.address!, /^127\.0\.0\.1:\d+$/);
  await client.produce('default', { value: 'x'.repeat(50_000) });
  for (let i = 0; i < 2; i++) await client.fetch('default', { from: 'earliest' });
  const after = await rowOf('billing');
  const kilobytes = [after.receivedBytes - before.receivedBytes, after.sentBytes - before.sentBytes];
  assert.equal(
    kilobytes.map((bytes) => Math.floor(bytes / 10_000) * 10),
    [50, 100],
  );
  assert.ok(after.ageMs > before.ageMs);
  await client.close();
  await until(async () => (await list('?protocol=native')).total === 0);
});

test('a client of the Unix socket has no address', async () => {
  await nativeClient('neighbor', `unix:${join(folder, 'socket')}`);
  assert.is((await rowOf('neighbor')).address, null);
});

test('a connection has no identity until it has authenticated', async () => {
  const kafka = await kafkaClient('shop');
  await kafka.call(API_VERSIONS, {});
  assert.is((await rowOf('shop')).identity, null);
  await kafka.authenticate(tokens.app!);
  const { identity, protocol, address } = await rowOf('shop');
  assert.equal([identity, protocol, address], ['app', 'kafka', `127.0.0.1:${kafka.socket.localPort}`]);

  const silent = connectSocket(server.port, '127.0.0.1');
  cleanups.push(() => silent.destroy());
  silent.write(Buffer.of(0xfa));
  const isSilent = (one: ConnectionRow): boolean => one.address === `127.0.0.1:${silent.localPort}`;
  const row = await until(async () => (await list()).connections.find(isSilent));
  assert.equal([row.protocol, row.identity, row.client], ['native', null, null]);
});

test('HTTP connections are told apart by their requests, and no credential is shown', async () => {
  const base = `http://${server.address}`;
  const sqs = {
    'x-amz-target': 'AmazonSQS.ListQueues',
    'content-type': 'application/x-amz-json-1.0',
    authorization: `AWS4-HMAC-SHA256 Credential=${tokens.app}/20270101/us-east-1/sqs/aws4_request, Signature=0`,
  };
  await send(`${base}/v1/logs`, { headers: { ...bearer('tenant'), 'user-agent': 'a' } });
  await send(`${base}/v1/stream/default`, { headers: { ...bearer('app'), 'user-agent': 'b' } });
  await send(`${base}/`, { method: 'POST', headers: { ...sqs, 'user-agent': 'c' } }, '{}');
  await send(`${base}/v1/logs`, { headers: { authorization: 'Bearer wrong', 'user-agent': 'd' } });
  await send(`${base}/livez`, { headers: { 'user-agent': 'e' } });
  const rows = await Promise.all([...'abcde'].map(rowOf));
  assert.equal(
    rows.map(({ protocol, identity }) => `${protocol} ${identity}`),
    ['http tenant', 'streams app', 'sqs app', 'http null', 'http null'],
  );
  const text = await (await get()).text();
  for (const token of Object.values(tokens)) assert.not.match(text, token);
});

test('a connection of the link port is listed', async () => {
  const socket = connectSocket(Number(server.ready.linkAddress.split(':')[1]), '127.0.0.1');
  cleanups.push(() => socket.destroy());
  const [row] = await until(async () => {
    const { connections } = await list('?protocol=link');
    return connections.length > 0 && connections;
  });
  assert.equal([row!.address, row!.identity], [`127.0.0.1:${socket.localPort}`, null]);
});

test('an idle HTTP connection keeps a bounded summary of its latest request', async () => {
  const http = createServer((_request, response) => response.end());
  let nowMs = 1000;
  const deadlines = new HttpDeadlines(http, () => nowMs);
  await once(http.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => http.close());
  const base = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  const agent = keptAlive();
  await send(`${base}/livez`, { agent, headers: { 'user-agent': 'first' } });
  deadlines.tick(nowMs);
  await send(`${base}/v1/stream/a`, {
    agent,
    headers: { 'user-agent': 'u'.repeat(3000), authorization: 'a'.repeat(3000) },
  });
  nowMs += 500;
  deadlines.tick(nowMs);
  assert.is(deadlines.isBusy, false);
  const summary = {
    protocol: 'streams',
    userAgent: 'u'.repeat(200),
    authorization: 'a'.repeat(512),
    proxyHeader: null,
  };
  assert.equal(
    deadlines.connections().map(({ ageMs, request }) => ({ ageMs, request })),
    [{ ageMs: 500, request: summary }],
  );
});

test("a client's name is escaped and cut, in JSON and at a terminal", async () => {
  const name = '\x1b[2J\x9b\n\u202e';
  const escaped = '\\u001b[2J\\u009b\\u000a\\u202e';
  await nativeClient(`native${name}`);
  await (await kafkaClient(`kafka${name}`)).authenticate(tokens.app!);
  await (await kafkaClient(`${'k'.repeat(199)}😀${'k'.repeat(3000)}`)).authenticate(tokens.app!);
  await nativeClient('n'.repeat(500));
  await send(`http://${server.address}/livez`, { headers: { 'user-agent': 'http\x9b2J\t.' } });
  const names = [`native${escaped}`, `kafka${escaped}`, `${'k'.repeat(199)}\ufffd`, 'n'.repeat(200)];
  for (const client of [...names, 'http\\u009b2J\\u0009.']) await rowOf(client);
  if (!skipUnless(hasTerminal, 'no terminal')) return;
  const { screen } = await onTerminal(['connections', '--to', server.address, '--token', tokens.root!]);
  assert.match(
    screen,
    /^Node one has \d+ connections\.\n\nADDRESS +IDENTITY +PROTOCOL +AGE +RECEIVED +SENT +CLIENT\n/,
  );
  assert.match(screen, `  kafka${escaped}\n`);
  assert.not.match(screen.replaceAll('\n', ''), /[\p{Cc}\p{Bidi_Control}]/u);
});

test('only an administrator of the whole node gets the list', async () => {
  assert.is((await get('', {})).status, 401);
  assert.is((await get('', { ...bearer('root'), origin: 'http://other.example' })).status, 403);
  for (const name of ['app', 'tenant']) {
    assert.is((await get('?limit=0', bearer(name))).status, 403);
    const { code, stdout, stderr } = await command(name);
    assert.equal([code, stdout], [1, '']);
    assert.match(stderr, 'admin on *');
  }
  await until(() =>
    /"tenant".*GET \/v1\/admin\/connections/.test(readFileSync(join(folder, 'audit'), 'utf8')),
  );
});

test('a limit keeps the connections with the most traffic, and says how many there are', async () => {
  await until(async () => (await list('?protocol=native')).total === 0);
  for (const size of [2000, 9000, 5000]) {
    await (await nativeClient(`sent ${size}`)).produce('default', { value: 'x'.repeat(size) });
  }
  const { code, stdout, stderr } = await command('root', '--protocol', 'native', '--limit', '2');
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  assert.equal(
    [code, ...rows.map(({ node, client }) => `${node}: ${client}`)],
    [0, 'one: sent 9000', 'one: sent 5000'],
  );
  assert.match(stderr, 'only the 2 of 3 connections');
  for (const query of ['limit=0', 'limit=10001', 'protocol=smtp', 'node=two']) {
    assert.is((await get(`?${query}`)).status, 400, query);
  }
  assert.is((await command('root', '--protocol', 'smtp')).code, 2);
});

test('a client with a certificate is listed under its name, as encrypted', async () => {
  const dir = join(temporaryFolder(), 'certs');
  await run(['certs', 'init', '--dir', dir]);
  const { address } = await serve({ args: ['--tls-dir', dir] });
  const client = await connect({ address, name: 'secure', tls: { dir } });
  cleanups.push(() => client.close());
  const { stdout } = await run(['connections', '--to', address, '--tls-dir', dir]);
  const rows: ConnectionRow[] = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  assert.equal(
    rows
      .map(({ protocol, identity, tls, receivedBytes }) => [protocol, identity, tls, receivedBytes > 0])
      .sort(),
    [
      ['http', 'root', true, true],
      ['native', 'root', true, true],
    ],
  );
});

test.run();
