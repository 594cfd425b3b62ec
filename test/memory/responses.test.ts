// Many HTTP clients read the same large data at once. The server's peak memory must stay within its budget.
import { existsSync, readFileSync } from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { IDLE_MS } from '../../src/http/deadlines.ts';
import { send } from '../http/support.ts';
import { makeCertificate } from '../support/certificate.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll, serve, skipUnless, until } from '../support/sidecar.ts';

const test = suite('memory/responses');
const BUDGET_MIB = 256;
const READERS = 600;
/** The server runs one TLS handshake at a time, and closes a connection whose handshake takes 5 s (SL-PRE-14). */
const OPENED_AT_ONCE = 4;
const VALUE = 'x'.repeat(250_000);
const RECORDS = Array(3).fill({ key: 'k', value: VALUE });

test.after.each(endAll);

/** Opens the readers' connections in advance, so that their requests arrive together. */
async function readersOf(server, transport) {
  const agent = new transport.Agent({ keepAlive: true, maxFreeSockets: READERS, rejectUnauthorized: false });
  const get = (path) =>
    new Promise((resolve, reject) => {
      transport.get({ host: '127.0.0.1', port: server.port, path, agent }, resolve).on('error', reject);
    });
  const occupy = (count) => times(count, () => get('/livez'));
  const release = (responses) => Promise.all(responses.map((response) => response.toArray()));
  let opened = [];
  let usedMs = performance.now();
  while (opened.length < READERS) {
    opened.push(...(await occupy(OPENED_AT_ONCE)));
    if (performance.now() - usedMs < IDLE_MS / 4) continue;
    // On a slow host, the first connections would reach the server's idle timeout.
    usedMs = performance.now();
    await release(opened);
    opened = await occupy(opened.length);
  }
  await release(opened);
  return get;
}

const times = (length, task) => Promise.all(Array.from({ length }, task));

async function receive(response, sizeMin) {
  assert.is(response.statusCode, 200);
  let size = 0;
  for await (const part of response) {
    size += part.length;
    if (size >= sizeMin) return;
  }
  assert.unreachable(`the response ended after ${size} bytes`);
}

async function retrying(get, path) {
  for (;;) {
    const response = await get(path);
    if (response.statusCode !== 503) return response;
    response.resume();
    await sleep(500);
  }
}

const apiOf =
  ({ address }) =>
  async (method, path, body) =>
    (await send(`http://${address}${path}`, method, body)).json;

function testLoad(name, load, transport = http) {
  test(`${name} stay within the budget, and release their memory`, async () => {
    const certificate = makeCertificate();
    if (!skipUnless(existsSync('/proc/self/status') && certificate !== null, 'needs /proc and openssl'))
      return;
    const tls = ['--tls-cert', certificate.cert, '--tls-key', certificate.key];
    const server = await serve({ args: ['--memory-budget', `${BUDGET_MIB}MiB`, ...tls] });
    const api = apiOf(server);
    await api('PUT', '/v1/logs/board', { keyIndex: true });
    await load(await readersOf(server, transport), api);
    await checkMemory(server);
  });
}

async function checkMemory(server) {
  const peakMib = /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'utf8'))[1] / 1024;
  assert.ok(peakMib <= BUDGET_MIB, `the peak is ${Math.round(peakMib)} MiB`);
  const status = async () => (await fetch(`http://${server.address}/status`)).json();
  await until(async () => (await status()).memory.usedBytes.http === 0, 30_000);
}

async function followEvents(get, api, path = '/v1/stream/board?offset=-1&live=sse') {
  const responses = await times(READERS, () => get(path));
  await api('POST', '/v1/logs/board/records', RECORDS);
  await Promise.all(responses.map((response) => receive(response, 3 * VALUE.length)));
}

const followKey = (get, api) => followEvents(get, api, '/v1/logs/board/records?key=k&live=sse');

/** Readers of the same records share one encoding, so none of them may get a 503. */
const poll = (path) => async (get, api) => {
  const reading = times(READERS, async () => receive(await get(path), 3 * VALUE.length));
  await api('GET', '/v1/logs/board');
  await Promise.all([reading, api('POST', '/v1/logs/board/records', RECORDS)]);
};

testLoad('server-sent events', followEvents);
testLoad('server-sent events over TLS', followEvents, https);
testLoad('followers of one key', followKey);
testLoad('readers that arrive together at a long key', async (get, api) => {
  const records = Array(100).fill({ key: 'k', value: 'x'.repeat(1000) });
  for (let i = 0; i < 5; i++) await api('POST', '/v1/logs/board/records', records);
  const read = async (_, i) => {
    const path = `/v1/logs/board/records?key=k${i % 2 === 0 ? '&live=sse' : ''}`;
    await receive(await retrying(get, path), 500_000);
  };
  await times(READERS, read);
});
testLoad('long polls of one key', async (get, api) => {
  const path = '/v1/logs/board/records?key=k&wait=60s';
  await poll(path)(() => retrying(get, path), api);
});
testLoad('long polls of a stream', poll('/v1/stream/board?offset=-1&live=long-poll'));
testLoad('long polls of records over TLS', poll('/v1/logs/board/records?wait=60s'), https);

testLoad('clients that read by key and ignore the response', async (get, api) => {
  // JSON escapes each of these bytes with six, so a response does not fit the kernel's socket buffers.
  const record = { key: 'k', value: { base64: Buffer.alloc(500_000).toString('base64') } };
  for (let i = 0; i < 2; i++) await api('POST', '/v1/logs/board/records', record);
  const responses = await times(100, () => get('/v1/logs/board/records?key=k'));
  assert.equal([...new Set(responses.map(({ statusCode }) => statusCode))].sort(), [200, 503]);
  for (const response of responses) response.destroy();
});

testLoad('followers of one key that stop reading', async (get, api) => {
  const record = { key: 'k', value: { base64: Buffer.alloc(500_000).toString('base64') } };
  for (let i = 0; i < 4; i++) await api('POST', '/v1/logs/board/records', record);
  const path = '/v1/logs/board/records?key=k&live=sse';
  const stalled = await times(100, () => get(path));
  const paused = await get(path);
  for (const response of stalled) response.destroy();
  await receive(paused, 4 * 6 * 500_000);
});

testLoad("waits for one job's result", async (get, api) => {
  const group = '/v1/logs/board/groups/workers';
  await api('PUT', group, { resultsMs: 600_000 });
  await api('POST', '/v1/logs/board/records', { value: 'job' });
  const waiting = times(READERS, async () =>
    receive(await retrying(get, `${group}/jobs/0?wait=60s`), VALUE.length),
  );
  const [{ token }] = (await api('POST', `${group}/claim?wait=30s`)).records;
  await Promise.all([waiting, api('POST', `${group}/settle`, { token, result: VALUE })]);
});

async function loadWithoutReplica(load) {
  if (!skipUnless(existsSync('/proc/self/status'), 'needs /proc')) return;
  const cluster = await TestCluster.start(3, { args: () => ['--memory-budget', `${BUDGET_MIB}MiB`] });
  const api = apiOf(cluster.nodes[0]);
  await api('PUT', '/v1/logs/board', { replication: 1, keyIndex: true });
  const leader = await cluster.leaderOf('board');
  const other = cluster.nodes.find((node) => node !== leader);
  await load(await readersOf(other.server, http), api);
  for (const { server } of [leader, other]) await checkMemory(server);
}

test('server-sent events from a node without a replica stay within the budget of every node', () =>
  loadWithoutReplica(followEvents));
test('followers of one key on a node without a replica stay within the budget of every node', () =>
  loadWithoutReplica(followKey));

test.run();
