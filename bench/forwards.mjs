// Forwards: how fast a backlog drains to another sidelog and to an HTTP endpoint, the memory that a backlog
// takes, and what an idle forward costs. A backlog grows while the upstream is stopped with SIGSTOP.
// It reads /proc, so it needs Linux.
//
//   node bench/forwards.mjs [--case sidelog,http,memory,idle]
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startNode } from './support/nodes.mjs';
import { cpuMicroseconds, here, PRODUCE, product, residentMiB } from './support/processes.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';

const { connect } = createRequire(import.meta.url)(product);
const CASES = { sidelog: sidelogCase, http: httpCase, memory: memoryCase, idle: idleCase };
const VALUE_SIZE = 100;
const LOOK_MS = 10;
/** A forward that has moved nothing for this long is stuck. */
const PATIENCE_MS = 60_000;

const { values, wanted, processes, rounds, runMs } = begin('forwards', Object.keys(CASES));
const scale = values.quick ? 0.1 : 1;
for (const name of wanted) await CASES[name]();

/** The flags of a forward of the log `name`, with a budget that no backlog here reaches. */
function forward(name, url, ...options) {
  const settings = ['budget=8GiB', 'timeout=10m', ...options];
  return [
    '--forward',
    `${name}=${url}`,
    ...settings.flatMap((one) => ['--forward-option', `${name}.${one}`]),
  ];
}

/** Resolves with records a second. */
async function produce({ port }, log, shape, records) {
  const options = { ...shape, total: records / shape.count, port, log, hello: true, warmMs: 0, runMs: 0 };
  return (await processes.client('load.mjs', options)).rps * shape.count;
}

async function whileStopped({ child }, work) {
  child.kill('SIGSTOP');
  const result = await work();
  child.kill('SIGCONT');
  return result;
}

/** Resolves with records a second, once `count` tells of `end` records. */
async function drainRate(count, start, end) {
  const beganMs = performance.now();
  let [arrived, movedMs] = [start, beganMs];
  while (arrived < end) {
    await delay(LOOK_MS);
    const now = await count();
    if (now > arrived) [arrived, movedMs] = [now, performance.now()];
    if (performance.now() - movedMs > PATIENCE_MS) throw new Error(`the forward is stuck at ${arrived}`);
  }
  return ((end - start) * 1000) / (performance.now() - beganMs);
}

/** A second sidelog, with the log `edge` as the target. */
async function startHub() {
  const node = await startNode(processes);
  const client = await connect(node.address);
  await client.logs.create('edge');
  return {
    ...node,
    flags: forward('out', `sidelog://${node.address}/edge`),
    count: async () => (await client.logs.describe('edge')).committedEnd,
    end: () => client.close().then(node.end),
  };
}

/** An edge whose forward has delivered a first record, so that it is set up and connected. */
async function startEdge(hub) {
  const edge = await startNode(processes, { flags: hub.flags });
  const start = await hub.count();
  await fetch(`http://${edge.address}/v1/spool/out/`, { method: 'POST', body: 'first' });
  await drainRate(hub.count, start, start + 1);
  return edge;
}

async function sidelogCase() {
  const hub = await startHub();
  const edge = await startEdge(hub);
  const drain = async (shape, records) => {
    const start = await hub.count();
    await whileStopped(hub, () => produce(edge, 'out', shape, records));
    return drainRate(hub.count, start, start + records);
  };
  const records = 1_000_000 * scale;
  const sides = [
    { label: 'batched produce to the same hub', run: () => produce(hub, 'default', PRODUCE.B1, records) },
    { label: 'a backlog in batches of 100', run: () => drain(PRODUCE.B1, records) },
    { label: 'a backlog of single appends', run: () => drain(PRODUCE.P3, records / 4) },
  ];
  const results = await inTurns(sides, { rounds }, async ({ run }) => ({ rps: await run() }));
  report('sidelog: 100-byte records to another node', results, 'rps', 'records/s');
  await edge.end();
  await hub.end();
}

async function httpCase() {
  const sink = await processes.serve([join(here, 'support', 'sink.mjs')]);
  const url = `http://127.0.0.1:${sink.port}`;
  const edge = await startNode(processes, {
    flags: [
      ...forward('joined', url, 'join=concat'),
      ...forward('parallel', url, 'parallel=64'),
      ...forward('plain', url),
    ],
  });
  const count = async () => Number(await (await fetch(url)).text()) / VALUE_SIZE;
  const spoolThenDrain = async (log, requests) => {
    const head = `POST /v1/spool/${log}/v1/logs HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/plain`;
    const request = `${head}\r\nContent-Length: ${VALUE_SIZE}\r\n\r\n${'v'.repeat(VALUE_SIZE)}`;
    const load = { port: edge.port, request, connections: 64, runMs: PATIENCE_MS, answersMax: requests };
    const start = await count();
    const before = await endOf(edge, log);
    const { answers, ms } = await whileStopped(sink, () => processes.client('http-load.mjs', load));
    // Requests that were under way when the client ended count too.
    const end = start + (await endOf(edge, log)) - before;
    const rps = await drainRate(count, start, end);
    await drainRate(count, start, start + (await endOf(edge, log)) - before);
    return { rps, intake: (answers * 1000) / ms };
  };
  const sides = [
    { label: 'drain, 100 records a request', log: 'joined', requests: 20_000 },
    { label: 'drain, 64 requests in parallel', log: 'parallel', requests: 10_000 },
    { label: 'drain, one request at a time', log: 'plain', requests: 1000 },
  ];
  const drains = await inTurns(sides, { rounds }, ({ log, requests }) =>
    spoolThenDrain(log, requests * scale),
  );
  const samples = drains[0].samples.map(({ intake }) => ({ rps: intake }));
  const intake = { label: 'the spool takes in, 64 connections', samples };
  report('http: 100-byte requests through the spool', [intake, ...drains], 'rps', 'records/s');
  await edge.end();
  await processes.stop(sink);
}

async function endOf({ address }, log) {
  const client = await connect(address);
  const { committedEnd } = await client.logs.describe(log);
  await client.close();
  return committedEnd;
}

async function memoryCase() {
  console.log('memory: the most that the edge has held, while a backlog grew and then drained');
  for (const megabytes of [100 * scale, 1000 * scale]) {
    const hub = await startHub();
    const edge = await startEdge(hub);
    const records = (megabytes * 1e6) / VALUE_SIZE;
    await whileStopped(hub, () => produce(edge, 'out', PRODUCE.B1, records));
    const filledMiB = residentMiB(edge, 'VmHWM');
    const rps = await drainRate(hub.count, 1, 1 + records);
    const drainedMiB = residentMiB(edge, 'VmHWM');
    const memory = `${rounded(filledMiB)} MiB when it was full, ${rounded(drainedMiB)} MiB at the end`;
    console.log(`  ${megabytes} MB: ${memory}; drained at ${rounded(rps)} records/s`);
    await edge.end();
    await hub.end();
  }
}

/** Both nodes have the same log, and are watched at the same time. */
async function idleCase() {
  const hub = await startHub();
  const edge = await startEdge(hub);
  const plain = await startNode(processes);
  await fetch(`http://${plain.address}/v1/logs/out`, { method: 'PUT' });
  await fetch(`http://${plain.address}/v1/logs/out/records`, { method: 'POST', body: '"first"' });
  const results = [
    { label: 'with an idle forward', node: edge, samples: [] },
    { label: 'without one', node: plain, samples: [] },
  ];
  const watchMs = 3 * runMs;
  await delay(watchMs);
  for (let round = 0; round < rounds; round++) {
    const before = results.map(({ node }) => cpuMicroseconds(node));
    await delay(watchMs);
    for (const [index, { node, samples }] of results.entries()) {
      samples.push({ percent: (cpuMicroseconds(node) - before[index]) / (10 * watchMs) });
    }
  }
  report('idle: processor time', results, 'percent', '% of a core');
  await Promise.all([edge.end(), plain.end()]);
  await hub.end();
}
