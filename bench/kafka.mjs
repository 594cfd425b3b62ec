// Kafka's protocol on one node, beside an Apache Kafka broker that syncs every batch and one with the default
// settings, which does not sync. The client is franz-go. Linux only; it needs Go, Java, and the jars that
// `.ci/long kafka-broker` fetches.
//
//   node bench/kafka.mjs [--records 500000] [--rate 2000] [--baseline OLD.cjs]
//     [--case one,many,spread,small,snappy,plain,read,latency,topics,budget,create]
//
// `--baseline` adds another build of sidelog. The case `budget` compares sidelog with and without a memory budget.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { startBroker } from '../test/external/kafka/broker.mjs';
import { cpuMicroseconds, here, residentMiB } from './support/processes.mjs';
import { journalCounts } from './support/journal-metrics.mjs';
import { Cluster, startNode } from './support/nodes.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';

/** The options of Kafka's own start script. */
const JVM_OPTIONS = [
  '-Xms1G',
  '-Xmx1G',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
];
/** The JVM compiles during these rounds. */
const WARM_ROUNDS = 2;
const LATENCY_SECONDS = 3;
const BUDGET_MIB = 256;
const BUDGET_TOPICS = 256;
/** With many topics, a measured turn of sidelog is long enough to include a checkpoint of its write journal. */
const TOPICS_SECONDS = { sidelog: 11, other: 3 };

const CASES = {
  one: { title: 'One record at a time', flags: ['-mode', 'await'] },
  many: { title: '64 awaited sends', flags: ['-mode', 'await', '-senders', 64] },
  spread: {
    title: '128 awaited sends over 24 partitions',
    flags: ['-mode', 'await', '-senders', 128, '-partitions', 24],
  },
  small: { title: 'Bulk in 16 KiB batches', flags: ['-mode', 'write', '-batch-bytes', 16_384] },
  snappy: { title: 'Bulk with snappy', flags: ['-mode', 'write', '-snappy'] },
  plain: { title: 'Bulk, uncompressed', flags: ['-mode', 'write'] },
  read: { title: 'Bulk read', flags: ['-mode', 'read'] },
  latency: {
    title: 'Latency at a fixed rate',
    flags: ['-mode', 'paced', '-duration', `${LATENCY_SECONDS}s`],
  },
  topics: {
    title: '128 awaited sends to 128 topics',
    flags: ['-mode', 'await', '-senders', 128, '-topics', 128],
  },
};

const sizes = { records: 500_000, rate: 2000 };
const caseNames = [...Object.keys(CASES), 'budget', 'create'];
const { values, wanted, processes, rounds } = begin('kafka', caseNames, ['baseline'], sizes);
const warmRounds = values.quick ? 0 : WARM_ROUNDS;
const program = join(processes.folder('programs'), 'load');
execFileSync('go', ['build', '-o', program], { cwd: join(here, 'support/kafka'), stdio: 'inherit' });

let topicCount = 0;
if (wanted.includes('budget')) await runBudget();
const sides = wanted.some((name) => name !== 'budget') ? await startSides() : [];
for (const name of Object.keys(CASES))
  if (wanted.includes(name)) await (name === 'topics' ? runTopics() : runCase(name, sides));
if (wanted.includes('create')) await runCreation();
if (sides.length > 0) await reportMemoryAndStop(sides);

async function startSides() {
  return [
    await startSidelog('sidelog'),
    await timed('Kafka, flush.messages=1', () => startKafka({ 'log.flush.interval.messages': 1 })),
    await timed('Kafka, default (no sync)', () => startKafka({})),
    ...(values.baseline ? [await startSidelog('sidelog, baseline', { build: values.baseline })] : []),
  ];
}

async function reportMemoryAndStop(servers) {
  console.log('Peak resident memory');
  for (const server of servers)
    console.log(`  ${server.label.padEnd(36)}${rounded(residentMiB(server, 'VmHWM')).padStart(10)} MiB`);
  await Promise.all(servers.map((server) => server.end()));
}

function startSidelog(label, { flags = [], build } = {}) {
  return timed(label, () => startNode(processes, { flags: ['--kafka', ...flags], build }));
}

/** Kafka's time includes formatting its data directory. */
async function timed(label, start) {
  const beganMs = performance.now();
  const side = { label, ...(await start()) };
  const seconds = rounded((performance.now() - beganMs) / 1000);
  console.log(`${label}: first start in ${seconds} s, with ${rounded(residentMiB(side))} MiB resident`);
  return side;
}

async function startKafka(properties) {
  const folder = processes.newFolder();
  const { address, pid, stop } = await startBroker({ folder, properties, jvmOptions: JVM_OPTIONS });
  return { address, child: { pid }, end: stop };
}

async function runCase(name, servers) {
  const { title, flags } = CASES[name];
  if (name === 'read') for (const side of servers) await runLoad(side, 'read', CASES.plain.flags);
  const measure = (side) => runLoad(side, name === 'read' ? 'read' : `topic-${topicCount++}`, flags);
  const results = await inTurns(servers, { rounds, warmRounds }, measure);
  if (name === 'latency') {
    report(`${title} of ${values.rate} records/s, median`, results, 'p50Ms', 'ms');
    report(`${title}, p99`, results, 'p99Ms', 'ms');
  } else {
    report(title, results, 'rate', 'records/s');
    report(`${title}, CPU time of the server`, results, 'cpu', 'µs per record');
  }
}

/**
 * The servers first write to many topics. Their heap then leaves less of the budget for garbage, and a full
 * collection takes longer. A new server with one topic would hide that cost.
 */
async function runBudget() {
  const flags = ['--memory-budget', `${BUDGET_MIB}MiB`];
  const servers = [
    await startSidelog(`sidelog, budget of ${BUDGET_MIB} MiB`, { flags }),
    await startSidelog('sidelog, no budget'),
  ];
  if (values.baseline)
    servers.push(
      await startSidelog(`baseline, budget of ${BUDGET_MIB} MiB`, { flags, build: values.baseline }),
    );
  for (const server of servers)
    await runLoad(server, 'many', ['-mode', 'await', '-senders', BUDGET_TOPICS, '-topics', BUDGET_TOPICS]);
  await runCase('plain', servers);
  await reportMemoryAndStop(servers);
}

/** All rounds use the same topics, and leave out the broker that does not sync. */
async function runTopics() {
  const { title, flags } = CASES.topics;
  const synced = sides.slice(0, 2);
  const run = (side, seconds) =>
    runLoad(side, 'many', [...flags, '-duration', `${values.quick ? 1 : seconds}s`]);
  await inTurns(synced, { rounds: 0, warmRounds }, (side) => run(side, TOPICS_SECONDS.other));
  const before = await journalCounts([sides[0].address]);
  const measure = (side) => run(side, side === sides[0] ? TOPICS_SECONDS.sidelog : TOPICS_SECONDS.other);
  const results = await inTurns(synced, { rounds, warmRounds: 0 }, measure);
  const after = await journalCounts([sides[0].address]);
  const [frames, groups, checkpoints] = ['frames', 'groups', 'checkpoints'].map(
    (name) => after[name] - before[name],
  );
  report(title, results, 'rate', 'records/s');
  report(`${title}, CPU time of the server`, results, 'cpu', 'µs per record');
  console.log(
    `The write journal had ${groups} write groups in ${frames} frames, and ${checkpoints} checkpoints.`,
  );
}

async function runCreation() {
  const cluster = await Cluster.start(processes, { flags: ['--kafka'] });
  const three = { label: 'sidelog, three nodes', address: cluster.addresses[0], child: null };
  const measure = (side) => runLoad(side, `topic-${topicCount++}`, ['-mode', 'create']);
  const results = await inTurns([three, ...sides], { rounds, warmRounds: 0 }, measure);
  report("Creating Connect's 31 partitions", results, 'seconds', 's');
  await cluster.end();
}

async function runLoad(side, topic, flags) {
  const common = [
    '-address',
    side.address,
    '-topic',
    topic,
    '-records',
    values.records,
    '-rate',
    values.rate,
  ];
  const child = spawn(program, [...common, ...flags].map(String), { stdio: ['ignore', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  const cpuNow = () => (side.child === null ? 0 : cpuMicroseconds(side));
  let startCpu = 0;
  let sample = null;
  for await (const line of createInterface(child.stdout)) {
    if (line === '') startCpu = cpuNow();
    else sample = { ...JSON.parse(line), cpu: cpuNow() - startCpu };
  }
  await closed;
  if (sample === null) throw new Error(`the load on ${side.label} failed`);
  // The next server must not pay for this one's dirty pages.
  execFileSync('sync');
  return { ...sample, rate: sample.records / sample.seconds, cpu: sample.cpu / sample.records };
}
