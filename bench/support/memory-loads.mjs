// The client loads of bench/memory.mjs. Each takes a running node, and resolves when its load has ended.
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import { createRequire } from 'node:module';
import { setTimeout as delay } from 'node:timers/promises';
import { DataSet, forEachConcurrently, VALUE } from './keys/data.mjs';
import { product } from './processes.mjs';

const { connect } = createRequire(import.meta.url)(product);
const MIB = 1024 * 1024;
const LARGE = Buffer.alloc(500_000, 'x');

const records = (count, size) => Array(count).fill({ value: LARGE.subarray(0, size) });
const times = (count, task) => Promise.all(Array.from({ length: count }, (_, i) => task(i)));
const randomBelow = (end) => Math.floor(Math.random() * end);

async function withClient({ address }, use) {
  const client = await connect(address);
  await use(client);
  await client.close();
}

/** Runs `task` for each number below `count`, `concurrency` at a time. */
function forEach(count, concurrency, task) {
  let next = 0;
  return times(concurrency, async () => {
    while (next < count) await task(next++);
  });
}

/** Reads `count` records from the start of a log. */
async function follow(client, log, count) {
  for (let offset = 0; offset < count;) {
    ({ nextOffset: offset } = await client.fetch(log, { from: { offset }, maxWaitMs: 1000 }));
  }
}

export function fillAndEmptyQueues(node, queueCount, bytesEach) {
  return withClient(node, (client) =>
    forEach(queueCount, 1, async (i) => {
      const log = `queue-${i}`;
      await client.logs.create(log);
      await client.groups.create(log, 'workers');
      await times(Math.ceil(bytesEach / 500_000), () => client.produce(log, records(10, 50_000)));
      await client.groups.purge(log, 'workers');
    }),
  );
}

export function writeLogs(node, logCount, bytes) {
  return withClient(node, async (client) => {
    await forEach(logCount, 32, (i) => client.logs.create(`log-${i}`));
    await forEach(bytes / 100_000, 64, (i) => client.produce(`log-${i % logCount}`, records(10, 10_000)));
  });
}

/** Each log has its own connection, with four appends in flight and a reader at the end of the log. */
export function busyLogs(node, logCount, bytes) {
  const batchCount = Math.ceil(bytes / logCount / 32_000);
  return times(logCount, (i) =>
    withClient(node, async (client) => {
      const log = `log-${i}`;
      await client.logs.create(log);
      const writing = forEach(batchCount, 4, () => client.produce(log, records(32, 1000)));
      await Promise.all([writing, follow(client, log, 32 * batchCount)]);
    }),
  );
}

/** One log, with 32 appends in flight and a reader. */
export function largeRecords(node, bytes) {
  const count = Math.ceil(bytes / LARGE.length);
  return Promise.all([
    withClient(node, (client) => forEach(count, 32, () => client.produce('default', { value: LARGE }))),
    withClient(node, (client) => follow(client, 'default', count)),
  ]);
}

export function scatteredReads(node, log, recordCount, readCount) {
  return withClient(node, (client) =>
    forEach(readCount, 16, () =>
      client.fetch(log, { from: { offset: randomBelow(recordCount) }, maxBytes: 1000 }),
    ),
  );
}

/** The load of bench/keys.mjs, with a fixed number of reads, so that the machine's speed does not change the work. */
export function writeAndReadKeys(node, keyCount, readCount) {
  const data = new DataSet(keyCount);
  return withClient(node, async (client) => {
    await client.logs.create('keys', { keyIndex: true });
    const recordsOf = (keys) => keys.map((key) => ({ key, value: VALUE }));
    await forEachConcurrently(data.chunks(20), 256, (keys) => client.produce('keys', recordsOf(keys)));
    await forEach(readCount, 16, () => client.fetchKey('keys', data.randomKey(), { last: true }));
    await forEach(readCount, 16, () => client.fetchKey('keys', data.randomHistoryKey()));
  });
}

/** Appends of all sizes, jobs, reads of old records, HTTP and scrapes. Retention bounds the disk usage. */
export function mixed(node, logCount, ms) {
  return withClient(node, async (client) => {
    const retention = { retainBytes: 8 * MIB, segmentBytes: 2 * MIB };
    await forEach(logCount, 16, (i) => client.logs.create(`log-${i}`, retention));
    await client.logs.create('jobs', { retainBytes: 256 * MIB });
    await client.logs.create('large', { retainBytes: 256 * MIB });
    await client.groups.create('jobs', 'workers');
    const anyLog = () => `log-${randomBelow(logCount)}`;
    const tasks = [
      [16, () => client.produce(anyLog(), records(1, 100))],
      [8, () => client.produce(anyLog(), records(32, 1000))],
      [4, () => client.produce('large', { value: LARGE })],
      [2, () => client.fetch(anyLog())],
      [1, () => client.fetch('large')],
      [4, () => runJobs(client)],
      [2, () => useHttp(node, anyLog())],
      [1, () => request(node, '/metrics').then(() => delay(1000))],
    ];
    const untilMs = performance.now() + ms;
    const repeat = async (task) => {
      while (performance.now() < untilMs) await task();
    };
    await Promise.all(tasks.map(([concurrency, task]) => times(concurrency, () => repeat(task))));
  });
}

async function runJobs(client) {
  await client.produce('jobs', randomBelow(10) === 0 ? { value: LARGE } : records(20, 500));
  const claims = await client.claim('jobs', 'workers', { limit: 20 });
  const settlements = claims.map(({ token }) => ({ token }));
  if (settlements.length > 0) await client.settle('jobs', 'workers', settlements);
}

async function useHttp(node, log) {
  const body = JSON.stringify({ value: 'x'.repeat(20_000) });
  const headers = { 'content-type': 'application/json' };
  await request(node, `/v1/logs/${log}/records`, { method: 'POST', headers, body });
  await request(node, `/v1/logs/${log}/records?limit=100`);
}

/** Status 503 is backpressure, and any other error ends the benchmark. */
async function request({ address }, path, options) {
  const response = await fetch(`http://${address}${path}`, options);
  const text = await response.text();
  if (!response.ok && response.status !== 503) throw new Error(`${path}: ${response.status} ${text}`);
}

/** Appends one event to a stream that `readerCount` clients follow with server-sent events. */
export async function oneEventForMany({ address }, readerCount, size) {
  const url = `http://${address}/v1/stream/board`;
  const headers = { 'content-type': 'application/json' };
  await fetch(url, { method: 'PUT', headers });
  const readers = [];
  await forEach(readerCount, 50, async () => {
    const [reader] = await once(get(`${url}?offset=-1&live=sse`), 'response');
    readers.push(reader);
  });
  await fetch(url, { method: 'POST', headers, body: JSON.stringify('x'.repeat(size)) });
  await times(readerCount, async (i) => {
    let received = 0;
    for await (const chunk of readers[i]) {
      received += chunk.length;
      if (received > size) return;
    }
    throw new Error(`a stream ended early, with the status ${readers[i].statusCode}`);
  });
}

/** Enqueues jobs for the push jobs/app, and then starts its handler, which takes 2 s per job. */
export function pushedBacklog(node, appUrl, { count, jobSize, resultSize }) {
  return withClient(node, async (client) => {
    const [value, result] = [Buffer.alloc(jobSize, 'x'), Buffer.alloc(resultSize, 'x')];
    if (resultSize > 0) await client.groups.alter('jobs', 'app', { resultsMs: 3_600_000 });
    await forEach(count, 2, () => client.produce('jobs', { value }));
    const app = createServer((request, response) => {
      request.resume().on('end', () => setTimeout(() => response.end(result), 2000));
    });
    app.listen(appUrl.port, appUrl.hostname);
    while ((await client.groups.describe('jobs', 'app')).backlog > 0) await delay(200);
    app.close();
  });
}
