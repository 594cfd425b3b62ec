// The Node client of bench/apps.mjs. It reads one JSON request per line, and prints the rates as one JSON line.
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { product } from '../processes.mjs';
import { sidelogClient } from '../busy-logs/clients.mjs';

const require = createRequire(join(process.argv[2], 'package.json'));
const JOB = { text: 'x'.repeat(90) };
const VALUE = 'x'.repeat(100);
/** The reply to XADD is a bulk string, which has exactly one dollar sign. */
const REPLY_START = '$'.charCodeAt(0);
const LIBRARIES = {
  sidelog,
  tasks,
  bullmq,
  produce,
  ioredis,
  'minimal-sidelog': minimalSidelog,
  'minimal-redis': minimalRedis,
};
const createdLogs = new Set();

for await (const line of createInterface(process.stdin)) {
  const request = JSON.parse(line);
  console.log(JSON.stringify(await LIBRARIES[request.library](request)));
}

async function rate(count, run) {
  const startMs = performance.now();
  await run();
  return (count * 1000) / (performance.now() - startMs);
}

/** Calls `send` `jobs` times, from `concurrency` writers that each wait for their previous call. */
function sendRate({ jobs, concurrency }, send) {
  let left = jobs;
  const write = async (_, writer) => {
    while (left-- > 0) await send(writer);
  };
  return rate(jobs, () => Promise.all(Array.from({ length: concurrency }, write)));
}

async function sidelog(request) {
  const { port, queue, jobs, concurrency } = request;
  const client = await require(product).connect(`127.0.0.1:${port}`);
  await client.logs.create(queue);
  await client.groups.create(queue, 'workers');
  const enqueue = await sendRate(request, () => client.produce(queue, [{ value: JSON.stringify(JOB) }]));
  const stop = new AbortController();
  let left = jobs;
  const handler = async (job) => {
    JSON.parse(job.value);
    if (--left === 0) stop.abort();
  };
  const options = { parallel: concurrency, signal: stop.signal };
  const work = await rate(jobs, () => client.work(queue, 'workers', handler, options));
  await client.close();
  return { enqueue, work };
}

async function tasks(request) {
  const { port, jobs, concurrency, steps = 0 } = request;
  const { Queue } = require(product);
  const queue = new Queue(request.queue, { connection: `127.0.0.1:${port}` });
  const stop = new AbortController();
  let left = jobs;
  const task = queue.task('job', async (_input, job) => {
    for (let step = 0; step < steps; step++) await job.step(`step${step}`, () => step);
    if (--left === 0) stop.abort();
  });
  await queue.setup();
  const enqueue = await sendRate(request, () => task.enqueue(JOB));
  const work = await rate(jobs, () => queue.work({ parallel: concurrency, signal: stop.signal }));
  await queue.close();
  return { enqueue, work };
}

async function bullmq(request) {
  const { Queue, Worker } = require('bullmq');
  const { port, jobs, concurrency } = request;
  const connection = { host: '127.0.0.1', port };
  const queue = new Queue(request.queue, { connection });
  await queue.waitUntilReady();
  const enqueue = await sendRate(request, () => queue.add('job', JOB, { removeOnComplete: true }));
  const worker = new Worker(request.queue, async () => {}, { connection, concurrency, autorun: false });
  await worker.waitUntilReady();
  let left = jobs;
  const drain = (resolve, reject) => {
    worker.on('completed', () => {
      if (--left === 0) resolve();
    });
    worker.run().catch(reject);
  };
  const work = await rate(jobs, () => new Promise(drain));
  await Promise.all([worker.close(), queue.close()]);
  return { enqueue, work };
}

function logNames(count) {
  return Array.from({ length: count }, (_, index) => `log${index}`);
}

async function createMissing(client, logs) {
  const missing = logs.filter((log) => !createdLogs.has(log));
  await Promise.all(missing.map((log) => client.logs.create(log)));
  for (const log of missing) createdLogs.add(log);
}

async function produce(request) {
  const client = await require(product).connect(`127.0.0.1:${request.port}`);
  const logs = logNames(request.logs);
  await createMissing(client, logs);
  const send = (writer) => client.produce(logs[writer % logs.length], [{ value: VALUE }]);
  const append = await sendRate(request, send);
  await client.close();
  return { append };
}

/** Automatic pipelining writes the commands of one tick together, as the other clients do. */
async function ioredis(request) {
  const { Redis } = require('ioredis');
  const client = new Redis({ host: '127.0.0.1', port: request.port, enableAutoPipelining: true });
  await once(client, 'ready');
  const logs = logNames(request.logs);
  const append = await sendRate(request, (writer) =>
    client.xadd(logs[writer % logs.length], '*', 'v', VALUE),
  );
  client.disconnect();
  return { append };
}

/** Both minimal clients write the requests of one tick together, and have no timeouts or retries. */
async function minimalSidelog(request) {
  const logs = logNames(request.logs);
  const admin = await require(product).connect(`127.0.0.1:${request.port}`);
  await createMissing(admin, logs);
  await admin.close();
  const client = await sidelogClient(request.port);
  const send = (writer) =>
    new Promise((resolve, reject) => {
      client.append(logs[writer % logs.length], (error) =>
        error === null ? resolve() : reject(new Error(error)),
      );
    });
  const append = await sendRate(request, send);
  client.close();
  return { append };
}

async function minimalRedis(request) {
  const socket = connect({ host: '127.0.0.1', port: request.port, noDelay: true });
  await once(socket, 'connect');
  const logs = logNames(request.logs);
  const waiting = [];
  socket.on('data', (chunk) => {
    if (chunk.includes(' ')) throw new Error(`Redis returned an error: ${chunk}`);
    for (const byte of chunk) if (byte === REPLY_START) waiting.shift()();
  });
  const send = (writer) =>
    new Promise((resolve) => {
      waiting.push(resolve);
      socket.cork();
      socket.write(`XADD ${logs[writer % logs.length]} * v ${VALUE}\r\n`);
      process.nextTick(() => socket.uncork());
    });
  const append = await sendRate(request, send);
  socket.destroy();
  return { append };
}
