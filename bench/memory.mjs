// Measures the server's resident memory under the loads that strain its memory budget, and exits 1 if a case
// exceeds its target. The budget is set with --memory-budget, so no container is needed. The benchmark reads
// /proc, so it needs Linux. The case `bucket` also needs the stores that .ci/long installs.
//
// A budget sets the target for the memory that it limits. Other memory depends on the version of Node and on the C
// allocator, so its target is a ratio to release 0.8, which runs the same case first.
//
// --size scales the amount of data; at 1 the cases write about 7 GB. --minutes is the length of each mixed load.
// --baseline runs every case on another build first, and adds that build's memory and the ratio to each line.
import { existsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { buildSync } from 'esbuild';
import { CACHE } from '../.ci/cache.mjs';
import { buildRelease, RELEASES } from '../test/releases/builds.mjs';
import { readOptions } from '../test/support/run-options.mjs';
import { cpuMicroseconds, freeAddress, here, Processes, product, residentMiB } from './support/processes.mjs';
import * as loads from './support/memory-loads.mjs';
import * as readers from './support/memory-readers.mjs';
import { startNode } from './support/nodes.mjs';

const MIB = 1024 * 1024;
/** The highest acceptable peak for each budget, in MiB. */
const TARGET_MIB = { 128: 120, 256: 230 };
/** Without a budget, the timing of V8's collections moves one build's result by up to 15%. */
const UNLIMITED_TARGET = { ratio: 1.2 };
/** Each stalled follower holds its own response of 1 MiB, which the budget does not limit. */
const STALLED_FOLLOWERS_TARGET = { ratio: 1.05 };
const REFERENCE = RELEASES.find(({ version }) => version === '0.8.0');
const CASES = {
  idle: () => withBaseline(idle),
  logs: () => peak('1,000 written logs', 256, (node) => loads.writeLogs(node, 1000, scaled(1024 * MIB))),
  reads,
  keys: () => withBaseline(keys),
  bucket,
  busy: () => peak('30 busy logs', 128, (node) => loads.busyLogs(node, 30, scaled(512 * MIB))),
  large: () => peak('500 KB records', 128, (node) => loads.largeRecords(node, scaled(1024 * MIB))),
  sse: () => peak('100 KB for 1,000 SSE readers', 256, (node) => loads.oneEventForMany(node, 1000, 100_000)),
  together: () => forEachKindOfReader(together),
  stalled: () => forEachKindOfReader(stalled),
  push: () => push('pushed jobs of 900 KB', { count: scaled(256), jobSize: 900_000, resultSize: 0 }),
  'push-results': () =>
    push('pushed results of 250 KB', { count: scaled(768), jobSize: 10, resultSize: 250_000 }),
  'mixed-256': () => mixed(256, 200),
  'mixed-128': () => mixed(128, 30),
};

const values = readOptions({
  name: 'memory',
  usage:
    `usage: node bench/memory.mjs [--case ${Object.keys(CASES)}] [--size FACTOR] [--minutes N] ` +
    '[--node PATH] [--build PATH] [--baseline PATH] [--dir DIR]',
  options: {
    case: { type: 'string', default: Object.keys(CASES).join() },
    size: { type: 'string', default: '1' },
    minutes: { type: 'string', default: '1' },
    node: { type: 'string', default: process.execPath },
    build: { type: 'string', default: product },
    baseline: { type: 'string' },
    dir: { type: 'string', default: tmpdir() },
  },
  isValid: (given) =>
    given.size > 0 && given.minutes > 0 && given.case.split(',').every((name) => name in CASES),
});
if (values.case.split(',').includes('bucket') && !existsSync(join(CACHE, 'stores', 'bin', 'minio'))) {
  console.error('memory: the case bucket needs MinIO. Install it, or name the other cases with --case:');
  console.error("  bash -c '. .ci/fetch/common.sh && fetch_stores'");
  process.exit(2);
}
const processes = new Processes(values.node, values.dir);
let hasMissed = false;
let isBaselineRun = false;
/** The baseline's memory for each label. */
const baselineMiB = new Map();
for (const name of values.case.split(',')) {
  for (isBaselineRun of values.baseline === undefined ? [false] : [true, false]) await CASES[name]();
}
process.exit(hasMissed ? 1 : 0);

/** Runs `measure` on release 0.8 first, unless --baseline names another build. */
async function withBaseline(measure) {
  if (values.baseline !== undefined) return measure();
  for (isBaselineRun of [true, false]) await measure();
}

function baselineBuild() {
  return values.baseline ?? join(buildRelease(REFERENCE.commit), 'dist', 'sidelog.cjs');
}

function scaled(amount) {
  return Math.ceil(amount * values.size);
}

/** `budgetMiB` is null for a server without a limit. */
async function start(budgetMiB, { flags = [], data } = {}) {
  const budget = budgetMiB === null ? [] : ['--memory-budget', `${budgetMiB}MiB`];
  const common = ['--max-logs', '2000', '--shutdown-grace', '5m'];
  const build = isBaselineRun ? baselineBuild() : values.build;
  return startNode(processes, { flags: [...budget, ...common, ...flags], data, build });
}

/** `target` is a size in MiB, or has the highest `ratio` to the baseline. */
function report(label, mebibytes, target, note) {
  if (isBaselineRun) {
    baselineMiB.set(label, mebibytes);
    return;
  }
  const baseline = baselineMiB.get(label);
  const targetMiB = target.ratio === undefined ? target : Math.round(target.ratio * baseline);
  const isMet = mebibytes < targetMiB;
  hasMissed ||= !isMet;
  const figure = `${mebibytes.toFixed(0).padStart(4)} MiB`;
  const ratio =
    baseline === undefined ? '' : `  ${(mebibytes / baseline).toFixed(2)} of ${baseline.toFixed(0)} MiB`;
  console.log(`${label.padEnd(62)}${figure}  ${isMet ? 'under' : 'OVER '} ${targetMiB}${ratio}  (${note})`);
}

function reportPeak(label, budgetMiB, node, seconds) {
  const title = `peak with ${budgetMiB} MiB: ${label}`;
  report(title, residentMiB(node, 'VmHWM'), TARGET_MIB[budgetMiB], `${seconds.toFixed(1)} s`);
}

async function peak(label, budgetMiB, load, options) {
  const node = await start(budgetMiB, options);
  const beganMs = performance.now();
  await load(node);
  reportPeak(label, budgetMiB, node, (performance.now() - beganMs) / 1000);
  await node.end();
}

async function idle() {
  const node = await start(null);
  const startMiB = residentMiB(node);
  await loads.fillAndEmptyQueues(node, 100, scaled(5_000_000));
  await delay(60_000);
  const note = `${startMiB.toFixed(0)} at startup, peak ${residentMiB(node, 'VmHWM').toFixed(0)}`;
  report('no limit: 100 queues, a minute after they were emptied', residentMiB(node), UNLIMITED_TARGET, note);
  await node.end();
}

async function reads() {
  const total = scaled(10_000_000);
  await peak(`scattered reads of ${total.toLocaleString('en')} appends`, 256, async (node) => {
    const shape = { connections: 1, window: 4096, count: 1, valueSize: 20 };
    const run = { port: node.port, log: 'default', hello: true, total, warmMs: 0, runMs: 0 };
    await processes.client('load.mjs', { ...shape, ...run });
    await loads.scatteredReads(node, 'default', total, scaled(20_000));
  });
}

async function keys() {
  const node = await start(null);
  const count = scaled(1_000_000);
  await loads.writeAndReadKeys(node, count, scaled(50_000));
  const note = `${residentMiB(node).toFixed(0)} at the end`;
  const label = `peak without a limit: ${count.toLocaleString('en')} keys`;
  report(label, residentMiB(node, 'VmHWM'), UNLIMITED_TARGET, note);
  await node.end();
}

async function forEachKindOfReader(measure) {
  for (const [name, kind] of Object.entries(readers.KINDS)) await measure(name, kind);
}

/** Stores the data and restarts the server, so that its caches are empty and its peak is that of the readers. */
async function startForReaders(kind, size) {
  const folder = processes.newFolder();
  const [secrets, socketPath] = [join(folder, 'links.txt'), join(folder, 'socket')];
  const linkAddress = await freeAddress();
  writeFileSync(secrets, `${readers.LINK_SECRET} readers*\n`);
  const flags = ['--link-listen', linkAddress, '--link-secret-file', secrets, '--unix-socket', socketPath];
  const first = await start(256, { flags });
  const jobId = await readers.storeData(first, kind, size);
  await processes.stop(first);
  const node = await start(256, { flags, data: first.data });
  return { jobId, node: { ...node, socketPath, linkPort: Number(linkAddress.split(':')[1]) } };
}

async function together(name, kind) {
  const [count, size] = [scaled(300), 900_000];
  const { node, jobId } = await startForReaders(kind, size);
  const beganMs = performance.now();
  const disconnect = await readers.arriveTogether(node, kind, { count, size, jobId });
  reportPeak(`${count} together, ${name}`, 256, node, (performance.now() - beganMs) / 1000);
  await disconnect();
  await node.end();
}

function stalled(name, kind) {
  if (name !== 'followers of a key') return measureStalled(name, kind, TARGET_MIB[256]);
  return withBaseline(() => measureStalled(name, kind, STALLED_FOLLOWERS_TARGET));
}

async function measureStalled(name, kind, target) {
  const count = scaled(100);
  const { node, jobId } = await startForReaders(kind, 8_000_000);
  const disconnect = await readers.stall(node, kind, { count, jobId });
  await untilIdle(node);
  const peakMiB = residentMiB(node, 'VmHWM');
  const beganMs = performance.now();
  await node.end();
  const note = `shutdown in ${((performance.now() - beganMs) / 1000).toFixed(1)} s`;
  report(`peak with 256 MiB: ${count} stalled, ${name}`, peakMiB, target, note);
  await disconnect();
}

/** Resolves when the server has used less than a tenth of a core for half a second. */
async function untilIdle(node) {
  for (let usedUs = Infinity; usedUs > 50_000;) {
    const beforeUs = cpuMicroseconds(node);
    await delay(500);
    usedUs = cpuMicroseconds(node) - beforeUs;
  }
}

async function push(label, jobs) {
  const url = new URL(`http://${await freeAddress()}`);
  const flags = ['--push', `jobs/app=${url}`, '--push-option', 'jobs/app.parallel=256'];
  await peak(`${jobs.count} ${label}`, 256, (node) => loads.pushedBacklog(node, url, jobs), { flags });
}

async function bucket() {
  const store = await startStore();
  // The servers inherit the endpoint and the credentials.
  Object.assign(process.env, store.env);
  const bytes = scaled(1024 * MIB);
  const size = `${Math.round(bytes / MIB)} MiB`;
  const flags = ['--bucket', store.url('memory'), '--bucket-ack', 'disk'];
  await peak(`filling a bucket with ${size}`, 256, (node) => loads.largeRecords(node, bytes), { flags });
  for (const budgetMiB of [256, 128]) {
    const node = await start(budgetMiB, { flags });
    reportPeak(`startup from a bucket with ${size}`, budgetMiB, node, node.readyMs / 1000);
    await node.end();
  }
  await store.close();
}

async function startStore() {
  const outfile = join(here, '..', 'build', 'bench-memory.mjs');
  const entryPoints = [join(here, '..', 'test', 'support', 'real-stores.ts')];
  buildSync({ entryPoints, outfile, bundle: true, format: 'esm', platform: 'node' });
  return (await import(outfile)).startRealStore('minio');
}

function mixed(budgetMiB, logCount) {
  const label = `${values.minutes} min of mixed load on ${logCount} logs`;
  return peak(label, budgetMiB, (node) => loads.mixed(node, logCount, values.minutes * 60_000));
}
