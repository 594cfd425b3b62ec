// Three sidecars on this host as one cluster, beside a bare replicated loop: a leader and two followers that write and
// sync, and an ack once two of three have. Both in turn, in one run; the ratio is what travels. Then what a change of
// leader costs the writer of a record every 2 ms, when the leader is killed and when each node is restarted in turn;
// whether short stalls cause elections, how fast a wiped node comes back, and what idle logs cost.
//
//   npm run bench:cluster -- [--quick] [--case P1,P2,…,failover,restart,…] [--node PATH] [--dir DIR] [--nats PATH]
//
// With the path of a nats-server, three of those take their turns too, with default settings: without fsync.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createServer } from 'node:net';
import { cpus, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { readOptions } from '../test/support/run-options.mjs';
import { here, median, PRODUCE, Processes, product } from './processes.mjs';

const CASES = [...Object.keys(PRODUCE), 'C1', 'E1', 'failover', 'restart', 'stalls', 'wiped', 'idle'];
const values = readOptions({
  name: 'bench:cluster',
  usage: `usage: npm run bench:cluster -- [--quick] [--case ${CASES.join(',')}] [--node PATH] [--dir DIR] [--nats PATH]`,
  options: {
    quick: { type: 'boolean', default: false },
    case: { type: 'string', default: CASES.join(',') },
    node: { type: 'string', default: process.execPath },
    dir: { type: 'string', default: tmpdir() },
    nats: { type: 'string' },
  },
  isValid: (given) => given.case.split(',').every((name) => CASES.includes(name)),
});

const { connect } = createRequire(import.meta.url)(product);
const rounds = values.quick ? 1 : 5;
const runMs = values.quick ? 1000 : 2000;
/** Before the rounds that count, for all sides alike: under a new load V8 compiles for some seconds, on the same cores. */
const warmRounds = values.quick ? 0 : 4;
const PACE_MS = 2;

class Cluster {
  #processes;
  #nodes = [];
  #secret;
  addresses = [];

  static async start(processes) {
    const cluster = new Cluster();
    cluster.#processes = processes;
    cluster.#secret = join(processes.folder('cluster'), 'secret');
    writeFileSync(cluster.#secret, randomBytes(32).toString('hex'));
    cluster.addresses = await Promise.all([0, 1, 2].map(freeAddress));
    await Promise.all([0, 1, 2].map((i) => cluster.begin(i)));
    await cluster.settled();
    return cluster;
  }

  async begin(i) {
    this.#nodes[i] = await this.#processes.serve([
      product, 'serve', '--node-name', `n${i}`, '--data-dir', join(this.#processes.folder('cluster'), `n${i}`), '--listen', this.addresses[i],
      '--log-level', 'error', '--cluster-secret-file', this.#secret, '--join', this.addresses.join(), '--bootstrap-expect', '3',
    ]);
  }

  async stop(i) {
    await this.#processes.stop(this.#nodes[i]);
  }

  async kill(i) {
    const { child } = this.#nodes[i];
    const ended = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await ended;
  }

  async stall(i, ms) {
    this.#nodes[i].child.kill('SIGSTOP');
    await delay(ms);
    this.#nodes[i].child.kill('SIGCONT');
  }

  async wipe(i) {
    await this.kill(i);
    rmSync(join(this.#processes.folder('cluster'), `n${i}`), { recursive: true });
  }

  port(i) {
    return this.#nodes[i % 3].port;
  }

  /** Seconds of a core that each node has used. Linux only. */
  get cpuSeconds() {
    return this.#nodes.map(({ child }) => readFileSync(`/proc/${child.pid}/stat`, 'utf8').split(' ').slice(13, 15).reduce((sum, ticks) => sum + ticks / 100, 0));
  }

  async status() {
    for (const address of this.addresses) {
      const answer = await fetch(`http://${address}/cluster`).then((response) => response.json()).catch(() => null);
      if (answer?.logs !== undefined) return answer;
    }
    throw new Error('no node answers');
  }

  /** Resolves with the leader of a log when all logs have all their copies, none of them behind. */
  async settled(log = 'default') {
    for (;;) {
      const { logs } = await this.status();
      const isWell = logs.every(({ copies, replicas }) => copies === 3 && replicas.every(({ votes, isAlive, behind }) => votes && isAlive && behind !== null && behind < 1000));
      const leader = logs.find(({ name }) => name === log)?.leader;
      if (isWell && leader) return Number(leader[1]);
      await delay(50);
    }
  }
}

async function freeAddress() {
  const server = createServer();
  await new Promise((listening) => server.listen(0, '127.0.0.1', listening));
  const { port } = server.address();
  await new Promise((closed) => server.close(closed));
  return `127.0.0.1:${port}`;
}

const processes = new Processes(values.node, values.dir);
console.log(`${cpus()[0].model.trim()}, ${cpus().length} cores, Node ${process.version}, three nodes, fsync on`);
const wanted = values.case.split(',');
const cluster = await Cluster.start(processes);
const admin = await connect(cluster.addresses);
for (const name of wanted.filter((one) => one in PRODUCE)) await produceCase(name, PRODUCE[name]);
const others = { C1: consumeCase, E1: latencyCase, failover: failoverCase, restart: restartCase, stalls: stallsCase, wiped: wipedCase, idle: idleCase };
for (const name of wanted.filter((one) => one in others)) await others[name]();
process.exit(0);

async function produceCase(name, shape) {
  const bare = (...args) => processes.serve([join(here, 'bare.mjs'), ...args]);
  const followers = [await bare('follow', processes.folder('f1')), await bare('follow', processes.folder('f2'))];
  const leader = await bare('produce', processes.folder('f0'), ...followers.map(({ port }) => String(port)));
  const rivals = values.nats === undefined || shape.count > 1 ? [] : await startJetStream(name);
  const samples = { sidelog: [], bare: [], nats: [] };
  for (let round = -warmRounds; round < rounds; round++) {
    const port = cluster.port(await cluster.settled());
    const load = { ...shape, warmMs: 300, runMs, log: 'default' };
    if (rivals.length > 0) {
      samples.nats.push(await processes.client('jetstream.mjs', { ...load, ports: rivals.map((rival) => rival.port) }));
      // What it has left unsynced must not be in the way of the others.
      await delay(500);
      execFileSync('sync');
    }
    samples.bare.push(await processes.client('load.mjs', { ...load, port: leader.port, hello: false }));
    samples.sidelog.push(await processes.client('load.mjs', { ...load, port, hello: true }));
  }
  await processes.stop(leader, ...followers, ...rivals);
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
  if (rivals.length > 0) console.log(`          JetStream without fsync ${show(samples.nats)} | ${ratio(samples.nats)}`);
}

async function startJetStream(name) {
  const addresses = await Promise.all(Array.from({ length: 6 }, freeAddress));
  const routes = addresses.slice(3).map((address) => `nats://${address}`);
  return routes.map((route, i) => {
    const port = addresses[i].split(':')[1];
    const flags = ['-js', '-sd', processes.folder(`nats-${name}-${i}`), '-n', `n${i}`, '-a', '127.0.0.1', '-p', port];
    return { port, ...processes.start(values.nats, [...flags, '--cluster_name', 'bench', '--cluster', route, '--routes', routes.join()]) };
  });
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

/** Kills the leader while records come in through another node. */
async function failoverCase() {
  const gaps = [];
  for (let i = 0; i < (values.quick ? 2 : 10); i++) {
    const leader = await cluster.settled();
    const others = cluster.addresses.filter((_, node) => node !== leader);
    gaps.push(await longestGap(others, () => cluster.kill(leader)));
    await cluster.begin(leader);
  }
  say('failover', 'the leader is killed', gaps);
}

/** Restarts each node in turn while records come in. */
async function restartCase() {
  const gaps = [];
  for (let i = 0; i < 3; i++) {
    await cluster.settled();
    gaps.push(await longestGap(cluster.addresses, async () => {
      await cluster.stop(i);
      await cluster.begin(i);
      await cluster.settled();
    }));
  }
  say('restart', 'each node is restarted in turn', gaps);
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
  await delay(2000);
  isOver = true;
  await writing;
  await Promise.all(acks);
  await producer.close();
  await client.close();
  return gapMs;
}
