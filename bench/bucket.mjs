// A node with a bucket, against MinIO behind a proxy that adds 100 ms to each write: how long an append takes,
// how many go through, what `disk` costs, what an idle node sends, how fast a start downloads, how much the
// bucket holds, the memory during an outage, and the downtime of a rolling deploy. It reads /proc, so it needs
// Linux, and the stores of .ci/long.
//
//   node bench/bucket.mjs [--quick] [--case latency,rate,disk,idle,restore,away,deploy,takeover]
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { buildSync } from 'esbuild';
import { startNode } from './support/nodes.mjs';
import { here, PRODUCE, product, residentMiB } from './support/processes.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';

const { connect } = createRequire(import.meta.url)(product);
const CASES = { latency, rate, disk, idle, restore, away, deploy, takeover };
const WRITE_MS = 100;
const MIB = 1024 * 1024;
const DOWNLOADS_AT_ONCE = 6;

const { values, wanted, processes, rounds, runMs } = begin('bucket', Object.keys(CASES));
const { startRealStore, openStore } = await loadTypeScript();
const minio = await startRealStore('minio');
const proxy = await startProxy(minio.env.AWS_ENDPOINT_URL);
// The servers inherit them.
Object.assign(process.env, minio.env, { AWS_ENDPOINT_URL: proxy.url });
let prefixes = 0;
for (const name of wanted) await CASES[name]();
await minio.close();
process.exit(0);

async function loadTypeScript() {
  const outfile = join(here, '..', 'build', 'bench-bucket.mjs');
  const contents = `export { startRealStore } from '../test/support/real-stores.ts';
    export { openStore } from '../src/features/bucket/stores/s3/open.ts';`;
  buildSync({
    stdin: { contents, resolveDir: here },
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
  });
  return import(outfile);
}

/** It keeps the Host header, which is signed. */
async function startProxy(target) {
  const state = { writeMs: WRITE_MS, isAway: false, requests: 0 };
  const server = createServer(async (incoming, response) => {
    state.requests++;
    if (state.isAway) return response.destroy();
    if (incoming.method === 'PUT') await delay(state.writeMs);
    const { method, headers, url } = incoming;
    const outgoing = request(target + url, { method, headers }, (answer) => {
      answer.pipe(response.writeHead(answer.statusCode, answer.headers));
    });
    incoming.pipe(outgoing.on('error', () => response.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return Object.assign(state, { url: `http://127.0.0.1:${server.address().port}` });
}

/** With `ack` null it has no bucket. */
async function start(ack, { url = minio.url(`bench-${++prefixes}`), flags = [] } = {}) {
  const own = ack === null ? [] : ['--bucket', url, '--bucket-ack', ack];
  return { ...(await startNode(processes, { flags: [...own, '--shutdown-grace', '60s', ...flags] })), url };
}

async function produce({ port }, shape, more = {}) {
  const options = { ...shape, port, log: 'default', hello: true, warmMs: 500, runMs: 3 * runMs, ...more };
  return { records: (await processes.client('load.mjs', options)).rps * shape.count };
}

async function timed(work) {
  const beganMs = performance.now();
  await work();
  return performance.now() - beganMs;
}

async function latency() {
  const node = await start('bucket');
  const client = await connect(node.address);
  const store = openStore(minio.url('plain'), process.env);
  let keys = 0;
  const sides = [
    { label: 'a lone append', call: () => client.produce('default', { value: 'x'.repeat(100) }) },
    { label: 'one PUT', call: () => store.create(`${++keys}`, Buffer.alloc(500)) },
  ];
  const results = await inTurns(sides, { rounds: 4 * rounds }, async ({ call }) => ({
    ms: await timed(call),
  }));
  report('latency', results, 'ms', 'ms');
  await client.close();
  await node.end();
}

async function rate() {
  const node = await start('bucket');
  const sides = [
    { label: '8 x 1,024 single records in flight', shape: PRODUCE.P3 },
    { label: '256 batches of 100 in flight', shape: { ...PRODUCE.B1, window: 256 } },
  ];
  const results = await inTurns(sides, { rounds }, ({ shape }) => produce(node, shape));
  report('appends that wait for the bucket', results, 'records', 'records/s');
  await node.end();
}

async function disk() {
  const sides = [
    { label: '--bucket-ack disk', ack: 'disk' },
    { label: 'no bucket', ack: null },
  ];
  const results = await inTurns(sides, { rounds, warmRounds: 0 }, async ({ ack }) => {
    const node = await start(ack);
    const result = await produce(node, PRODUCE.P2);
    await node.end();
    return result;
  });
  report(
    'appends that wait for the disk (MinIO and the proxy share the cores)',
    results,
    'records',
    'records/s',
  );
}

async function idle() {
  const node = await start('bucket');
  await produce(node, PRODUCE.P1, { total: 3, warmMs: 0, runMs: 0 });
  const { requests } = proxy;
  await delay(5 * runMs);
  console.log(`an idle node: ${proxy.requests - requests} requests in ${(5 * runMs) / 1000} s`);
  await node.end();
}

/** Without the proxy's delay, which only makes the filling slow. */
async function restore() {
  const mebibytes = values.quick ? 64 : 1024;
  proxy.writeMs = 0;
  const first = await start('disk');
  await produce(first, PRODUCE.P4, { total: (mebibytes * MIB) / PRODUCE.P4.valueSize, warmMs: 0, runMs: 0 });
  await first.end();
  proxy.writeMs = WRITE_MS;
  process.env.AWS_ENDPOINT_URL = minio.env.AWS_ENDPOINT_URL;
  const store = openStore(first.url, minio.env);
  const runs = await store.list('runs/');
  const inRuns = runs.reduce((sum, { size }) => sum + size, 0) / MIB;
  const download = async () => {
    for (let run = runs.pop(); run !== undefined; run = runs.pop()) await store.get(run.key);
  };
  const plainMs = await timed(() => Promise.all(Array.from({ length: DOWNLOADS_AT_ONCE }, download)));
  let node;
  const startMs = await timed(async () => {
    node = await start('bucket', { url: first.url });
  });
  const sides = [
    { label: 'a start on an empty disk', samples: [{ rate: (1000 * mebibytes) / startMs }] },
    { label: 'a plain download into memory', samples: [{ rate: (1000 * inRuns) / plainMs }] },
  ];
  report(`${mebibytes} MiB`, sides, 'rate', 'MiB/s');
  console.log(
    `  its runs, which stay when the packs are deleted: ${rounded(inRuns / mebibytes)} times the values`,
  );
  await node.end();
  process.env.AWS_ENDPOINT_URL = proxy.url;
}

/** A good rollout, and then a failed one whose new instance shuts down cleanly. */
async function deploy() {
  const mebibytes = values.quick ? 64 : 1024;
  proxy.writeMs = 0;
  const old = await start('bucket');
  const shape = { ...PRODUCE.P4, window: 512 };
  await produce(old, shape, { total: (mebibytes * MIB) / shape.valueSize, warmMs: 0, runMs: 0 });
  proxy.writeMs = WRITE_MS;
  const client = startAppending();
  await client.acknowledgedBy(old);
  const next = await start('bucket', { url: old.url });
  await client.acknowledgedBy(next);
  await old.end();
  const good = client.takeMaxima();

  const failing = await start('bucket', { url: old.url });
  await client.acknowledgedBy(failing);
  // A real rollout lasts long enough for the old instance to become a standby.
  await delay(3_000);
  client.takeMaxima();
  await Promise.all([failing.end(), client.acknowledgedBy(next)]);
  const failed = client.takeMaxima();
  client.stop();
  const describe = ({ gapMs, requestMs }) =>
    `no append was acknowledged for ${rounded(gapMs)} ms; the slowest request took ${rounded(requestMs)} ms`;
  console.log(`a rolling deploy with ${mebibytes} MiB: ${describe(good)}`);
  console.log(`a failed rollout with ${mebibytes} MiB: ${describe(failed)}`);
  await next.end();
}

/** Measures a deploy beside a busy owner, and a rollout whose app sends one request and dies. */
async function takeover() {
  proxy.writeMs = 150;
  const old = await start('bucket');
  const clients = Array.from({ length: 4 }, startAppending);
  await Promise.all(clients.map((client) => client.acknowledgedBy(old)));
  const startedMs = performance.now();
  const next = await start('bucket', { url: old.url });
  const readyMs = performance.now();
  console.log(
    `a new owner after ${rounded((readyMs - startedMs) / 1000)} s, including its startup (aim: 15 s)`,
  );
  await (await fetch(`http://${next.address}/v1/logs`)).arrayBuffer();
  await clients[0].acknowledgedBy(old);
  console.log(
    `a failed rollout healed after ${rounded((performance.now() - readyMs) / 1000)} s (aim: 120 s)`,
  );
  for (const client of clients) client.stop();
  await next.end();
  await old.end();
  proxy.writeMs = WRITE_MS;
}

/** Sends one append at a time to each node, without retries. `acknowledgedBy` adds a node if it is new. */
function startAppending() {
  const waiters = new Map();
  let [maxima, acknowledgedMs, isStopped] = [{ gapMs: 0, requestMs: 0 }, null, false];
  const append = async ({ address }) => {
    const options = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"value":"x"}',
    };
    const response = await fetch(`http://${address}/v1/logs/default/records`, options);
    await response.arrayBuffer();
    return response.ok;
  };
  const loop = async (node) => {
    while (!isStopped) {
      const beganMs = performance.now();
      const isAcknowledged = await append(node).catch(() => false);
      const nowMs = performance.now();
      maxima.requestMs = Math.max(maxima.requestMs, nowMs - beganMs);
      if (isAcknowledged) {
        maxima.gapMs = Math.max(maxima.gapMs, nowMs - (acknowledgedMs ?? nowMs));
        acknowledgedMs = nowMs;
        waiters.get(node)();
      }
      await delay(20);
    }
  };
  return {
    acknowledgedBy: (node) =>
      new Promise((resolve) => {
        const isNew = !waiters.has(node);
        waiters.set(node, resolve);
        if (isNew) void loop(node);
      }),
    takeMaxima() {
      const taken = maxima;
      maxima = { gapMs: 0, requestMs: 0 };
      return taken;
    },
    stop() {
      isStopped = true;
    },
  };
}

async function away() {
  const node = await start('disk');
  proxy.isAway = true;
  const [steps, mebibytes] = [[], values.quick ? 16 : 128];
  for (let step = 1; step <= 4; step++) {
    await produce(node, PRODUCE.P4, { total: (mebibytes * MIB) / PRODUCE.P4.valueSize, warmMs: 0, runMs: 0 });
    steps.push(`${rounded(residentMiB(node))} MiB at ${step * mebibytes}`);
  }
  console.log(`memory while the bucket is away, by MiB unshipped: ${steps.join(', ')}`);
  proxy.isAway = false;
  await node.end();
}
