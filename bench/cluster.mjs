// Three sidecars on this host as one cluster, beside a bare replicated loop: a leader and two followers that write and
// sync, and an ack once two of three have. Both in turn, in one run; the ratio is what travels. Then what a change of
// leader costs the writer of a record every 2 ms, when the leader is killed and when each node is restarted in turn;
// whether short stalls cause elections, how fast a wiped node comes back, and what idle logs cost.
// `hung`, `cut` and `overload` are in support/partial-failures.mjs.
//
//   npm run bench:cluster -- [--quick] [--case P1,P2,…,failover,restart,…] [--node PATH] [--dir DIR]
//
// With --against OTHER/dist/sidelog.cjs, a cluster of that build takes turns in `failover` and `restart`.
import { randomBytes } from 'node:crypto';
import { createRequire } from 'node:module';
import { cpus, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { readOptions } from '../test/support/run-options.mjs';
import { Cluster } from './support/nodes.mjs';
import { cutPath, hungDisk, overloadedHost } from './support/partial-failures.mjs';
import { here, median, PRODUCE, Processes, product } from './support/processes.mjs';

const CASES = [...Object.keys(PRODUCE), 'C1', 'E1', 'failover', 'restart', 'stalls', 'wiped', 'idle', 'hung', 'cut', 'overload'];
const values = readOptions({
  name: 'bench:cluster',
  usage: `usage: npm run bench:cluster -- [--quick] [--rounds N] [--case ${CASES.join(',')}]
       [--node PATH] [--dir DIR] [--against BUILD]`,
  options: {
    quick: { type: 'boolean', default: false },
    case: { type: 'string', default: CASES.join(',') },
    node: { type: 'string', default: process.execPath },
    dir: { type: 'string', default: tmpdir() },
    rounds: { type: 'string', default: '5' },
    against: { type: 'string' },
  },
  isValid: (given) => given.rounds >= 1 && given.case.split(',').every((name) => CASES.includes(name)),
});

const { connect } = createRequire(import.meta.url)(product);
const rounds = values.quick ? 1 : Number(values.rounds);
const runMs = values.quick ? 1000 : 2000;
/** Before the rounds that count, for all sides alike: under a new load V8 compiles for some seconds, on the same cores. */
const warmRounds = values.quick ? 0 : Math.min(rounds, 4);
const PACE_MS = 2;

const processes = new Processes(values.node, values.dir);
console.log(`${cpus()[0].model.trim()}, ${cpus().length} cores, Node ${process.version}, three nodes, fsync on`);
const wanted = values.case.split(',');
const cluster = await Cluster.start(processes);
let other = null;
const admin = await connect(cluster.addresses);
for (const name of wanted.filter((one) => one in PRODUCE)) await produceCase(name, PRODUCE[name]);
const others = { C1: consumeCase, E1: latencyCase, failover: failoverCase, restart: restartCase, stalls: stallsCase, wiped: wipedCase, idle: idleCase, hung: hungCase, cut: cutCase, overload: overloadCase };
for (const name of wanted.filter((one) => one in others)) await others[name]();
process.exit(0);

async function produceCase(name, shape) {
  const bare = (...args) => processes.serve([join(here, 'support', 'bare.mjs'), ...args]);
  const followers = [await bare('follow', processes.folder('f1')), await bare('follow', processes.folder('f2'))];
  const leader = await bare('produce', processes.folder('f0'), ...followers.map(({ port }) => String(port)));
  const samples = { sidelog: [], bare: [] };
  for (let round = -warmRounds; round < rounds; round++) {
    const port = cluster.port(await cluster.settled());
    const load = { ...shape, warmMs: 300, runMs, log: 'default' };
    samples.bare.push(await processes.client('load.mjs', { ...load, port: leader.port, hello: false }));
    samples.sidelog.push(await processes.client('load.mjs', { ...load, port, hello: true }));
  }
  await processes.stop(leader, ...followers);
  await admin.logs.trim('default', (await admin.logs.describe('default')).committedEnd);
  const by = name === 'P1' ? 'p50ms' : 'rps';
  const cold = samples.sidelog.slice(0, 1);
  for (const side of Object.values(samples)) side.splice(0, warmRounds);
  const ratio = (side) => {
    const ratios = samples.sidelog.map((sample, i) => ({ ratio: sample[by] / side[i][by] })).sort((a, b) => a.ratio - b.ratio);
    return `${by} ratio ${median(ratios, 'ratio').toFixed(2)} (${ratios[0].ratio.toFixed(2)} to ${ratios.at(-1).ratio.toFixed(2)})`;
  };
  const show = (side) => `${median(side, 'rps').toLocaleString('en')}/s p50 ${median(side, 'p50ms')} ms`;
  console.log(`${name.padEnd(9)} sidelog ${show(samples.sidelog)} | bare ${show(samples.bare)} | ${ratio(samples.bare)}`);
  console.log(`          in its first round ${show(cold)}`);
}

/** Makes a log of so many batches. Resolves with its leader. */
async function filled(log, shape, total) {
  await admin.logs.create(log);
  await processes.client('load.mjs', { ...shape, total, log, warmMs: 0, runMs: 0, hello: true, port: cluster.port(await cluster.settled(log)) });
  return cluster.settled(log);
}

async function sampled(script, options) {
  const samples = [];
  for (let round = 0; round < rounds; round++) samples.push(await processes.client(script, options));
  return samples;
}

async function consumeCase() {
  const records = values.quick ? 100_000 : 1_000_000;
  const leader = await filled('read', PRODUCE.P2, records);
  const rate = async (node) => median(await sampled('consume.mjs', { records, log: 'read', hello: true, port: cluster.port(node) }), 'rps').toLocaleString('en');
  console.log(`C1        from a follower ${await rate(leader + 1)} records/s | from the leader ${await rate(leader)}`);
  await admin.logs.delete('read');
}

async function latencyCase() {
  const samples = await sampled('latency.mjs', { log: 'default', records: runMs, port: cluster.port((await cluster.settled()) + 1) });
  console.log(`E1        end to end through a follower, 1,000 records/s: p50 ${median(samples, 'p50ms')} ms, p99 ${median(samples, 'p99ms')} ms`);
}

/** Counts the stalls after which the log has another term. */
async function stallsCase() {
  const term = async () => (await admin.logs.describe('default')).term;
  for (const [who, step, ms] of [['the leader', 0, 300], ['a follower', 1, 1000]]) {
    let elections = 0;
    const stalls = async () => {
      for (let i = 0; i < 2 * rounds; i++) {
        const [leader, before] = [await cluster.settled(), await term()];
        await cluster.stall((leader + step) % 3, ms);
        await delay(1000 + Math.random() * 100);
        if ((await term()) !== before) elections++;
      }
    };
    await stalls();
    await longestGap(cluster.addresses, stalls);
    console.log(`stalls    ${who} stands still for ${ms} ms, with and without records: ${elections} elections in ${4 * rounds} stalls`);
  }
}

/** From the start of an emptied node until it has a log of 16 KiB records again, while another log is written at half of P2. */
async function wipedCase() {
  const total = values.quick ? 8_192 : 65_536;
  const source = await filled('large', PRODUCE.P4, total);
  const leader = await cluster.settled();
  const load = (more) => processes.client('load.mjs', { ...PRODUCE.P2, warmMs: 300, runMs, log: 'default', hello: true, port: cluster.port(leader), ...more });
  const rate = Math.round((await load({})).rps / 2);
  const victim = [0, 1, 2].find((node) => node !== leader && node !== source);
  await cluster.wipe(victim);
  // Its name is free once the others know that it is dead.
  while ((await cluster.status()).logs.every(({ replicas }) => replicas.every(({ isAlive }) => isAlive))) await delay(100);
  const beganMs = performance.now();
  const megabytes = (total * PRODUCE.P4.valueSize) / 1e6;
  const writing = load({ rate, runMs: (megabytes / 80) * 1000 });
  await cluster.begin(victim);
  await cluster.settled();
  const seconds = (performance.now() - beganMs) / 1000;
  console.log(`wiped     back at ${Math.round(megabytes / seconds)} MB/s; the leader took ${Math.round(((await writing).rps / rate) * 100)} % of ${rate.toLocaleString('en')}/s`);
  await admin.logs.delete('large');
}

/** Minute by minute: in the first six V8 still compiles what runs only a few times a second, and gives memory back. */
async function idleCase() {
  for (let i = 0; i < 20; i++) await Promise.all(Array.from({ length: 10 }, (_, k) => admin.logs.create(`idle-${i}-${k}`)));
  await cluster.settled();
  const [times, seconds] = values.quick ? [1, 5] : [8, 60];
  await delay(10_000);
  for (let round = 1; round <= times; round++) {
    const before = cluster.cpuSeconds;
    await delay(seconds * 1000);
    const shares = cluster.cpuSeconds.map((used, i) => (((used - before[i]) / seconds) * 100).toFixed(1));
    console.log(`idle      200 logs, until second ${round * seconds}: ${shares.join(', ')} % of a core`);
  }
}

/** The cluster of this build, and that of --against, each with the gaps that it has had. */
async function bothBuilds() {
  if (values.against !== undefined) other ??= await Cluster.start(processes, { build: values.against });
  const sides = [{ nodes: cluster, label: '', gaps: [] }];
  return other === null ? sides : [...sides, { nodes: other, label: ` (${values.against})`, gaps: [] }];
}

/** Kills the leader while records come in through another node. */
async function failoverCase() {
  const sides = await bothBuilds();
  for (let i = 0; i < 2 * rounds; i++) {
    for (const { nodes, gaps } of sides) {
      const leader = await nodes.settled();
      const others = nodes.addresses.filter((_, node) => node !== leader);
      gaps.push(await longestGap(others, () => nodes.kill(leader)));
      await nodes.begin(leader);
    }
  }
  for (const { label, gaps } of sides) say('failover', `the leader is killed${label}`, gaps);
}

/** Restarts each node in turn while records come in. */
async function restartCase() {
  const sides = await bothBuilds();
  for (let i = 0; i < 3 * Math.ceil(rounds / 2); i++) {
    for (const { nodes, gaps } of sides) {
      await nodes.settled();
      gaps.push(await longestGap(nodes.addresses, async () => {
        await nodes.stop(i % 3);
        await nodes.begin(i % 3);
        await nodes.settled();
      }));
    }
  }
  for (const { label, gaps } of sides) say('restart', `each node is restarted in turn${label}`, gaps);
}

async function hungCase() {
  say('hung', "the leader's syncs hang", await hungDisk(processes, rounds));
}

async function cutCase() {
  const pauses = await cutPath(processes, values.quick ? 1 : 3 * Math.ceil(rounds / 3));
  if (typeof pauses === 'string') console.log(`cut       skipped: ${pauses}`);
  else say('cut', 'the path to the leader is cut', pauses);
}

async function overloadCase() {
  const seconds = values.quick ? 10 : 600;
  const { moves, acks, hogs } = await overloadedHost(processes, seconds);
  console.log(`overload  ${seconds} s beside ${hogs} busy processes: ${acks.toLocaleString('en')} acks, and ${moves} leads moved because of a disk or a path`);
}

function say(name, what, gaps) {
  const sorted = gaps.map((ms) => Math.round(ms)).sort((a, b) => a - b);
  console.log(`${name.padEnd(9)} ${what}: the longest time without an ack was ${sorted[Math.floor(sorted.length / 2)]} ms (median), ${sorted.at(-1)} ms (worst of ${sorted.length})`);
}

/** The longest time between two acks of a named producer, in milliseconds. Fails when a record was lost or doubled. */
async function longestGap(address, disturb) {
  const client = await connect({ address });
  const name = `gap-${randomBytes(4).toString('hex')}`;
  const producer = await client.producer('default', { name });
  let lastMs = performance.now();
  let gapMs = 0;
  let isOver = false;
  const acks = [];
  const note = () => {
    const nowMs = performance.now();
    gapMs = Math.max(gapMs, nowMs - lastMs);
    lastMs = nowMs;
  };
  const writing = (async () => {
    while (!isOver) {
      acks.push(producer.send({ value: `${name} ${acks.length}` }).then(note));
      await delay(PACE_MS);
    }
  })();
  await delay(500);
  await disturb();
  await delay(1000);
  isOver = true;
  await writing;
  await Promise.all(acks);
  await producer.close();
  await client.close();
  return gapMs;
}
