// Reads by key and conditional appends on one node, beside JetStream and PostgreSQL. All three sync before they
// acknowledge, and hold the same records. Each comparison runs with the systems' Node.js libraries, and again
// with minimal clients. The files are in the page cache, so a "file read" is a system call and not a seek. Linux only.
//
//   node bench/keys.mjs [--keys 1000000] [--case latest,history,...] [--nats PATH] [--postgres PATH]
import { cpuMicroseconds } from './support/processes.mjs';
import { DataSet, HISTORY_LENGTH } from './support/keys/data.mjs';
import { JetStream } from './support/keys/jetstream.mjs';
import { Postgres } from './support/keys/postgres.mjs';
import { Sidelog } from './support/keys/sidelog.mjs';
import { begin, CLIENT_KINDS, inTurns, report, rounded } from './support/rounds.mjs';

/** The cases that append come after those that depend on the number of keys. */
const CASES = {
  latest: () => readCase('the latest record', '2.3', 1, (client) => client.readLatest(data.randomKey())),
  history: () =>
    readCase(
      '20 scattered records of a frequently read key',
      '26, and 3 times the rate of JetStream',
      HISTORY_LENGTH,
      (client) => client.readHistory(data.randomHistoryKey()),
    ),
  memory: memoryCase,
  restart: restartCase,
  build: buildCase,
  writers: writersCase,
  single: singleCase,
  bulk: bulkCase,
};
const EVENTS_PER_ENTITY = 10;

const options = begin('keys', Object.keys(CASES), ['nats', 'postgres'], { keys: 1_000_000 });
const { values, wanted, processes, rounds, runMs } = options;
const data = new DataSet(Number(values.keys));
let entityCount = 0;

const sidelog = await Sidelog.start(processes);
const systems = [sidelog];
if (values.nats !== undefined) systems.push(await JetStream.start(processes, values.nats));
if (values.postgres !== undefined) systems.push(await Postgres.start(processes, values.postgres));
console.log(`loading ${data.keyCount.toLocaleString('en')} keys`);
for (const system of systems) {
  const beganMs = performance.now();
  await system.load(data);
  printRow(system.label, (performance.now() - beganMs) / 1000, 's');
}
for (const [name, run] of Object.entries(CASES)) if (wanted.includes(name)) await run();
for (const system of systems) await system.end();

function printRow(label, value, unit) {
  console.log(`  ${label.padEnd(36)}${rounded(value).padStart(10)} ${unit}`);
}

/** Calls `compare` for each kind of client, with its title and a `{ label, client }` for each system. */
async function forEachKindOfClient(compare) {
  for (const [kind, title] of Object.entries(CLIENT_KINDS)) {
    const sides = systems.map(({ label, clients }) => ({ label, client: clients[kind] }));
    await compare(title, sides);
  }
}

/** Runs `concurrency` loops for one round. `createStep` returns the function that one loop repeats. */
async function measure(concurrency, createStep) {
  const beganMs = performance.now();
  const latencies = [];
  const loop = async () => {
    const step = createStep();
    for (let nowMs = beganMs; nowMs < beganMs + runMs;) {
      const sentMs = nowMs;
      await step();
      nowMs = performance.now();
      latencies.push(nowMs - sentMs);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, loop));
  const count = latencies.length;
  const rate = (count * 1000) / (performance.now() - beganMs);
  latencies.sort((a, b) => a - b);
  return { count, rate, p50ms: latencies[count >> 1], maxMs: latencies.at(-1) };
}

/** A writer creates an entity, appends nine more events on the condition that it is unchanged, and starts over. */
function entityWriter(client) {
  let [key, position, eventCount] = ['', 0, 0];
  return async () => {
    if (eventCount++ % EVENTS_PER_ENTITY === 0) [key, position] = [`n${entityCount++}`, 0];
    position = await client.appendIf(key, position);
  };
}

async function readCase(title, aim, expectedCount, read) {
  const reader = (side) => async () => {
    const count = await read(side.client);
    if (count !== expectedCount) throw new Error(`${side.label} returned ${count} records`);
  };
  await forEachKindOfClient(async (kind, sides) => {
    const one = await inTurns(sides, { rounds }, (side) => measure(1, () => reader(side)));
    report(`${title}, one reader, ${kind}`, one, 'rate', 'reads/s');
    const many = await inTurns(sides, { rounds }, (side) => measure(16, () => reader(side)));
    report(`${title}, 16 readers, ${kind}`, many, 'rate', 'reads/s');
  });
  const [before, cpuBefore] = [await sidelog.usage(), cpuMicroseconds(sidelog.server)];
  const { count } = await measure(16, () =>
    reader({ label: sidelog.label, client: sidelog.clients.library }),
  );
  printRow('sidelog, CPU time', (cpuMicroseconds(sidelog.server) - cpuBefore) / count, 'µs each');
  printRow(
    'sidelog, file reads',
    ((await sidelog.usage()).reads - before.reads) / count,
    `each (aim: ${aim})`,
  );
}

async function printMemory(system) {
  const { peakMiB, heapMiB } = await system.usage();
  printRow(`${system.label}, resident`, peakMiB, 'MiB');
  if (heapMiB !== undefined) printRow(`${system.label}, heap`, heapMiB, 'MiB');
}

/** PostgreSQL is left out here and in the restart, because it consists of many processes. */
async function memoryCase() {
  console.log('peak memory so far (aim: 140 MiB resident, 64 MiB heap)');
  for (const system of systems.filter(({ usage }) => usage !== undefined)) await printMemory(system);
}

async function restartCase() {
  console.log('first read by key after kill -9 (aim: 1,000 ms)');
  for (const system of systems.filter(({ recover }) => recover !== undefined)) {
    await system.appendIf(`n${entityCount++}`, 0);
    printRow(system.label, await system.recover(data.randomKey()), 'ms');
  }
  printRow('sidelog, until it listens', sidelog.server.readyMs, 'ms');
}

async function buildCase() {
  console.log('full build after the index is deleted (aim: 30 s, 140 MiB resident, 64 MiB heap)');
  printRow('sidelog', (await sidelog.recover(data.randomKey(), { deletesIndex: true })) / 1000, 's');
  await printMemory(sidelog);
}

function writersCase() {
  return forEachKindOfClient(async (kind, sides) => {
    const turns = { rounds, warmRounds: 2 };
    const results = await inTurns(sides, turns, ({ client }) => measure(64, () => entityWriter(client)));
    report(
      `conditional appends, 64 writers, ${kind} (aim: ahead of the others)`,
      results,
      'rate',
      'appends/s',
    );
  });
}

function singleCase() {
  return forEachKindOfClient(async (kind, [ours, ...others]) => {
    const sides = [
      { label: 'sidelog, conditional', createStep: () => entityWriter(ours.client) },
      { label: 'sidelog, plain', createStep: () => () => ours.client.append(`n${entityCount++}`) },
      ...others.map(({ label, client }) => ({ label, createStep: () => entityWriter(client) })),
    ];
    const results = await inTurns(sides, { rounds }, ({ createStep }) => measure(1, createStep));
    report(`one append at a time, median, ${kind} (aim: 1.15 times a plain one)`, results, 'p50ms', 'ms');
  });
}

/** One conditional writer runs beside the bulk appends of both sides, so that its longest wait can be compared. */
async function bulkCase() {
  await sidelog.client.logs.create('plain');
  const sides = [
    { label: 'with a key index', log: 'events' },
    { label: 'without', log: 'plain' },
  ];
  const results = await inTurns(sides, { rounds }, async ({ log }) => {
    const shape = { port: sidelog.server.port, log, runMs };
    const bulk = processes.client('keys/bulk.mjs', shape);
    const { maxMs } = await measure(1, () => entityWriter(sidelog));
    return { ...(await bulk), maxMs };
  });
  report('bulk appends, 100 records per batch (aim: 0.6)', results, 'rate', 'records/s');
  report('the slowest conditional append beside them', results, 'maxMs', 'ms');
}
