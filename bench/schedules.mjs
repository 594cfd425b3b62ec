// Scheduled records: how punctual they are, how fast many that are due together enter, what a million pending
// ones cost, and that a log without any costs what it did in another build. It also measures the
// punctuality and the idle cost of crons. It reads /proc, so it needs Linux.
//
//   node bench/schedules.mjs [--case punctual,together,million,leader,unused,cron,idle-crons]
//                            [--against OTHER/dist/sidelog.cjs]
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { wakeUpsOf } from './support/builds/footprint.mjs';
import { Cluster, startNode } from './support/nodes.mjs';
import { cpuMicroseconds, PRODUCE, product, residentMiB } from './support/processes.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';

const { connect, buildBatch } = createRequire(import.meta.url)(product);
const CASES = {
  punctual: punctualCase,
  together: togetherCase,
  million: millionCase,
  leader: leaderCase,
  unused: unusedCase,
  cron: cronCase,
  'idle-crons': idleCronsCase,
};
const LOG = 'default';
const VALUE = Buffer.alloc(100, 'x');
const DAY_MS = 86_400_000;
const IN_FLIGHT = 64;
/** Of the million. Each request has a due time of its own. */
const RECORDS_PER_REQUEST = 20;
/** Room for those that are measured. */
const SPARE_RECORDS = 1_000;

const { values, wanted, processes, rounds, runMs } = begin('schedules', Object.keys(CASES), ['against']);
const scale = values.quick ? 0.1 : 1;
const MILLION = 1_000_000 * scale - SPARE_RECORDS;
for (const name of wanted) await CASES[name]();

function batchOf(count) {
  return buildBatch(Array.from({ length: count }, () => ({ value: VALUE })));
}

/** Calls `send` so many times, with IN_FLIGHT calls under way. */
async function sendAll(count, send) {
  let sent = 0;
  const lane = async () => {
    while (sent < count) await send(sent++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, lane));
}

function fill(client) {
  const batch = batchOf(RECORDS_PER_REQUEST);
  return sendAll(MILLION / RECORDS_PER_REQUEST, (i) => {
    const afterMs = DAY_MS + ((i * 7919) % 100_000) * 1000;
    return client.schedules.addBatch(LOG, batch, { afterMs, idempotencyKey: `key-${i}` });
  });
}

/** Resolves when the log has a record at this offset. */
async function arrival(client, offset) {
  for (let end = 0; end <= offset;) {
    const from = { offset: Math.min(offset, (await client.logs.describe(LOG)).committedEnd) };
    end = (await client.fetch(LOG, { from, maxBytes: 1, maxWaitMs: 1000 })).committedEnd;
  }
}

/** The milliseconds from each `send` until a reader has its record. */
async function delays(client, count, send) {
  let { committedEnd: offset } = await client.logs.describe(LOG);
  const times = [];
  for (let i = 0; i < count; i++, offset++) {
    const read = client.fetch(LOG, { from: { offset }, maxWaitMs: 30_000 });
    const sinceMs = await send(i);
    await read;
    times.push(performance.timeOrigin + performance.now() - sinceMs);
  }
  times.sort((a, b) => a - b);
  return { median: times[count >> 1], most: times.at(-1) };
}

async function withNode(options, work) {
  const node = await startNode(processes, options);
  const client = await connect(node.address);
  const result = await work(client, node);
  await client.close();
  await node.end();
  return result;
}

function punctualCase() {
  return withNode({}, async (client) => {
    const send = async (i) => (await client.schedule(LOG, { value: VALUE }, { afterMs: 20 + (i % 60) })).due;
    const { median, most } = await delays(client, 100 * scale, send);
    console.log(
      `from its due time until a reader has it: ${rounded(median)} ms, at most ${rounded(most)} ms`,
    );
  });
}

function togetherCase() {
  const [records, { count }] = [100_000 * scale, PRODUCE.B1];
  const batch = batchOf(count);
  return withNode({}, async (client) => {
    // Scheduling them takes about as long as appending them.
    let leadMs = 0;
    const appended = async () => {
      const beganMs = Date.now();
      await sendAll(records / count, () => client.produceBatch(LOG, batch));
      leadMs = 1000 + 8 * (Date.now() - beganMs);
      return beganMs;
    };
    const scheduled = async () => {
      const at = Date.now() + leadMs;
      await sendAll(records / count, () => client.schedules.addBatch(LOG, batch, { at }));
      if (Date.now() > at) throw new Error('the records were due before all were scheduled');
      return at;
    };
    await appended();
    const sides = [
      { label: 'due together', start: scheduled },
      { label: `appended in batches of ${count}`, start: appended },
    ];
    const results = await inTurns(sides, { rounds }, async ({ start }) => {
      const { committedEnd } = await client.logs.describe(LOG);
      const beganMs = await start();
      await arrival(client, committedEnd + records - 1);
      return { rate: (records * 1000) / (Date.now() - beganMs) };
    });
    report(`${rounded(records)} records enter their log`, results, 'rate', 'records/s');
  });
}

/** Both nodes have a heap of 64 MiB, so the run fails if that is too little. */
async function millionCase() {
  const before = process.env.NODE_OPTIONS ?? '';
  process.env.NODE_OPTIONS = `${before} --max-old-space-size=64`;
  await withNode({}, (full, node) =>
    withNode({}, async (empty, other) => {
      await fill(full);
      const sides = [
        { label: `with ${rounded(MILLION)} pending`, client: full },
        { label: 'with none', client: empty },
      ];
      const results = await inTurns(sides, { rounds }, ({ client }) =>
        delays(client, 100, async () => {
          const beganMs = performance.timeOrigin + performance.now();
          await client.schedule(LOG, { value: VALUE }, { afterMs: 0 });
          return beganMs;
        }),
      );
      report('a record that is due now, until a reader has it', results, 'median', 'ms');
      const [withAll, withNone] = [node, other].map((one) => rounded(residentMiB(one)));
      console.log(`  resident memory with a heap of 64 MiB: ${withAll} MiB, and ${withNone} MiB with none`);
    }),
  );
  process.env.NODE_OPTIONS = before;
}

async function leaderCase() {
  const cluster = await Cluster.start(processes);
  let client = await connect(cluster.addresses);
  await fill(client);
  const { logs } = await cluster.status();
  const leader = await cluster.settled(logs.find(({ name }) => name.startsWith('$schedule.')).name);
  await client.close();
  client = await connect(cluster.addresses[(leader + 1) % 3]);
  await client.schedule(LOG, { value: VALUE }, { afterMs: 100 });
  const killedMs = performance.now();
  await cluster.kill(leader);
  await arrival(client, 0);
  const seconds = rounded((performance.now() - killedMs) / 1000);
  console.log(
    `with ${rounded(MILLION)} pending, from the kill of their leader to the next release: ${seconds} s`,
  );
  await client.close();
  await cluster.begin(leader);
  await cluster.end();
}

/** The node is idle between the runs, so each one has to wake it. */
function cronCase() {
  return withNode({}, async (client) => {
    const everyMs = 2000;
    const { nextDue } = await client.cron.set(LOG, 'tick', { value: VALUE }, { everyMs });
    const { median, most } = await delays(client, 50 * scale, async (i) => nextDue + i * everyMs);
    console.log(
      `from a cron's due time until a reader has the run: ${rounded(median)} ms, at most ${rounded(most)} ms`,
    );
  });
}

function idleCronsCase() {
  const idleMs = values.quick ? 10_000 : 30_000;
  return withNode({}, (client, withCrons) =>
    withNode({}, async (other, without) => {
      await sendAll(1000, (i) =>
        client.cron.set(LOG, `cron-${i}`, { value: VALUE }, { expression: '@yearly' }),
      );
      await other.produce(LOG, { value: VALUE });
      // V8 collects the garbage of the startup once the process has been idle for a while.
      await sleep(35_000);
      const sides = Object.entries({ 'with 1,000 crons': withCrons, 'without crons': without });
      const before = sides.map(([, node]) => [cpuMicroseconds(node), wakeUpsOf(node)]);
      await sleep(idleMs);
      const perSecond = (count) => rounded((count * 1000) / idleMs);
      for (const [i, [label, node]] of sides.entries()) {
        const cpu = `${perSecond(cpuMicroseconds(node) - before[i][0])} µs of CPU time`;
        const wakeUps = `${perSecond(wakeUpsOf(node) - before[i][1])} wake-ups`;
        console.log(`an idle node ${label}: ${cpu} and ${wakeUps} per second`);
      }
    }),
  );
}

async function unusedCase() {
  if (values.against === undefined) return console.log('a log without schedules: skipped without --against');
  const start = async (label, build) => {
    const flags = ['--data-dir', processes.newFolder(), '--listen', '127.0.0.1:0', '--log-level', 'error'];
    return { label, ...(await processes.serve([build, 'serve', ...flags])) };
  };
  const sides = [await start('this build', product), await start('the other build', values.against)];
  const results = await inTurns(sides, { rounds }, async (side) => {
    const [total, before] = [50_000 * scale, cpuMicroseconds(side)];
    const options = { ...PRODUCE.P2, total, port: side.port, log: LOG, hello: true, warmMs: 0, runMs };
    await processes.client('load.mjs', options);
    return { microseconds: (cpuMicroseconds(side) - before) / total };
  });
  report('processor time of an append to a log without schedules', results, 'microseconds', 'µs');
  await processes.stop(...sides);
}
