// Compacted logs on one node: the bootstrap of a reader beside JetStream with one message per subject, and what a
// pass costs. A log is loaded under a long retention time, which is then shortened, so that all of it expires at
// once. The bootstrap runs with each system's Node.js library, and again with minimal clients. Linux only.
//
//   node bench/compaction.mjs [--keys 100000] [--updates 10000000] [--case bootstrap,scale,appends] [--nats PATH]
import { readdirSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicroseconds, product, residentMiB } from './support/processes.mjs';
import { LatestMessages } from './support/compaction/jetstream.mjs';
import { readTable } from './support/compaction/minimal-sidelog.mjs';
import { forEachConcurrently, VALUE } from './support/keys/data.mjs';
import { startNode } from './support/nodes.mjs';
import { begin, CLIENT_KINDS, inTurns, report, rounded } from './support/rounds.mjs';

const { connect } = createRequire(import.meta.url)(product);

const CASES = { bootstrap: bootstrapCase, scale: scaleCase, appends: appendsCase };
const MIB = 1024 * 1024;
const DAY_MS = 86_400_000;
const BATCH_RECORDS = 100;
const WRITERS = 64;

const sizes = { keys: 100_000, updates: 10_000_000 };
const { values, wanted, processes, rounds } = begin('compaction', Object.keys(CASES), ['nats'], sizes);
const keyCount = Number(values.keys);
const keyOf = (number) => `customer-${number}`;
const randomKey = (count) => keyOf(Math.floor(Math.random() * count));

for (const [name, run] of Object.entries(CASES)) if (wanted.includes(name)) await run();

function printRow(label, value, unit) {
  console.log(`  ${label.padEnd(36)}${rounded(value).padStart(10)} ${unit}`);
}

/** Yields batches of keys. Each key is written once, and the remaining updates go to random keys. */
function* updates(keys, count) {
  for (let first = 0; first < count; first += BATCH_RECORDS) {
    const length = Math.min(BATCH_RECORDS, count - first);
    yield Array.from({ length }, (_, i) => (first + i < keys ? keyOf(first + i) : randomKey(keys)));
  }
}

async function withNode(flags, work) {
  const node = await startNode(processes, { flags });
  const client = await connect(node.address);
  await work(client, node);
  await client.close();
  await node.end();
}

/** Resolves with the end of the log. */
async function load(client, log, keys, count) {
  await client.logs.create(log, { compact: true, retainMs: DAY_MS });
  await forEachConcurrently(updates(keys, count), 64, (batch) =>
    client.produce(
      log,
      batch.map((key) => ({ key, value: VALUE })),
    ),
  );
  return count;
}

/** Lets every record expire, and resolves once the records below `end` are trimmed. */
async function compact(client, log, end, onPoll = () => {}) {
  await client.logs.alter(log, { retainMs: 1_000 });
  for (let logStart = 0; logStart < end; await delay(100)) {
    ({ logStart } = await client.logs.describe(log));
    onPoll(logStart);
  }
  await client.logs.alter(log, { retainMs: DAY_MS });
}

async function bootstrap(client, log) {
  const table = new Map();
  for await (const event of client.readTable(log)) {
    if (event.type === 'caughtUp') break;
    if (event.type === 'record') table.set(event.record.key.toString(), event.record.value);
  }
  return table.size;
}

async function timeBootstrap(read) {
  const beganMs = performance.now();
  const size = await read();
  if (size !== keyCount) throw new Error(`the reader got ${size} of ${keyCount} keys`);
  return { ms: performance.now() - beganMs };
}

/** `jetStream` may be null. */
async function compareBootstraps(title, client, node, jetStream) {
  const { logStart, committedEnd } = await client.logs.describe('table');
  const { tableStart = 0 } = await client.logs.compaction('table');
  const start = Math.max(logStart, tableStart);
  const sidelog = {
    label: 'sidelog',
    library: () => bootstrap(client, 'table'),
    minimal: () => readTable(node.port, 'table', start, committedEnd),
  };
  const sides = [sidelog];
  if (jetStream !== null) {
    sides.push({
      label: jetStream.label,
      library: () => jetStream.readWithLibrary(keyCount),
      minimal: () => jetStream.readWithMinimalClient(keyCount),
    });
  }
  for (const [kind, kindTitle] of Object.entries(CLIENT_KINDS)) {
    const results = await inTurns(sides, { rounds }, (side) => timeBootstrap(side[kind]));
    report(`${title}, ${kindTitle}`, results, 'ms', 'ms');
  }
}

function logBytesOf({ data }) {
  const folder = join(data, 'logs');
  const files = readdirSync(folder, { recursive: true }).map((path) =>
    statSync(join(folder, path), { throwIfNoEntry: false }),
  );
  return files.reduce((sum, file) => sum + (file?.isFile() ? file.size : 0), 0);
}

async function bootstrapCase() {
  const count = Number(values.updates);
  await withNode([], async (client, node) => {
    const beganMs = performance.now();
    await load(client, 'table', keyCount, count);
    const loadMs = performance.now() - beganMs;
    // The leader looks for work about once a second.
    await whenIdle(node, 2_500);
    const { committedEnd: end } = await client.logs.describe('table');
    const { tableStart = 0 } = await client.logs.compaction('table');
    console.log(`${count} updates of ${keyCount} keys, none of which has expired`);
    printRow('rate of the updates', (count * 1000) / loadMs, 'records/s');
    printRow('CPU time of the server', cpuMicroseconds(node) / 1000, 'ms');
    printRow('records read per key (aim: 10)', (end - tableStart) / keyCount, '');
    printRow('copies (aim: 20%)', (100 * (end - count)) / count, '% of the updates');
    const jetStream = values.nats === undefined ? null : await LatestMessages.start(processes, values.nats);
    await jetStream?.load(updates(keyCount, count));
    await compareBootstraps("bootstrap (aim: six times JetStream's time)", client, node, jetStream);
    await compact(client, 'table', end);
    await compareBootstraps('the same after expiry (aim: as fast as JetStream)', client, node, jetStream);
    await jetStream?.end();
    // The node deletes trimmed segments and their index files within a few ticks.
    await delay(3_000);
    const liveMiB = (await client.logs.compaction('table')).liveBytes / MIB;
    console.log(`disk after the pass, with indexes (aim: ${rounded(3 * liveMiB + 32)} MiB)`);
    printRow('live records', liveMiB, 'MiB');
    printRow('files', logBytesOf(node) / MIB, 'MiB');
  });
}

/** Each key has three records on average. The first pass only warms the server up. */
async function scaleCase() {
  await withNode(['--memory-budget', '256MiB'], async (client, node) => {
    const cpuMs = [];
    for (const [number, keys] of [keyCount, keyCount, 10 * keyCount].entries()) {
      const log = `table-${number}`;
      const end = await load(client, log, keys, 3 * keys);
      await whenIdle(node);
      const before = cpuMicroseconds(node);
      await compact(client, log, end);
      await whenIdle(node);
      cpuMs.push((cpuMicroseconds(node) - before) / 1000);
    }
    console.log('CPU time of a pass, with a budget of 256 MiB (aim: 12 times for ten times the records)');
    printRow(`${keyCount} keys`, cpuMs[1], 'ms');
    printRow(`${10 * keyCount} keys`, cpuMs[2], `ms, or ${rounded(cpuMs[2] / cpuMs[1])} times`);
    printRow('peak memory (aim: 256 MiB)', residentMiB(node, 'VmHWM'), 'MiB');
  });
}

/** Waits until the server has finished its background work, such as merges of the key index. */
async function whenIdle(node, pauseMs = 300) {
  for (let before = -Infinity; cpuMicroseconds(node) - before > (pauseMs * 1000) / 15; await delay(pauseMs)) {
    before = cpuMicroseconds(node);
  }
}

/** The writers update random keys of the log that is being compacted, one record per append. */
async function appendsCase() {
  const keys = 10 * keyCount;
  await withNode([], async (client, node) => {
    const end = await load(client, 'table', keys, 3 * keys);
    await whenIdle(node);
    let [appends, isRunning] = [0, true];
    const writers = Array.from({ length: WRITERS }, async () => {
      for (; isRunning; appends++) await client.produce('table', { key: randomKey(keys), value: VALUE });
    });
    const sample = () => ({ ms: performance.now(), appends });
    const rateOf = (first, last) => ((last.appends - first.appends) * 1000) / (last.ms - first.ms);
    const usualRate = async () => {
      await delay(2_000);
      const first = sample();
      await delay(4_000);
      return rateOf(first, sample());
    };
    const before = await usualRate();
    const polls = [];
    await compact(client, 'table', end, (logStart) => polls.push({ ...sample(), logStart }));
    const usual = (before + (await usualRate())) / 2;
    isRunning = false;
    await Promise.all(writers);
    const copying = polls.filter(({ logStart }) => logStart > 0);
    const seconds = polls.slice(10).map((poll, i) => rateOf(polls[i], poll));
    console.log(
      `appends of ${WRITERS} writers during a pass over ${keys} keys (aim: 0.7 of their usual rate)`,
    );
    printRow('usual rate', usual, 'appends/s');
    printRow('while the pass copies and trims', rateOf(copying[0], copying.at(-1)) / usual, 'of it');
    printRow('the slowest second', Math.min(...seconds) / usual, 'of it');
    printRow('from the change to the last trim', (polls.at(-1).ms - polls[0].ms) / 1000, 's');
  });
}
