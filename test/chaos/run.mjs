// Three real nodes, each on a host of its own where that is permitted, while they are killed, stopped, paused and cut off, their
// packets are late or lost, single paths break, their syncs hang, the disk of n2 is full and that of n3 (a test build) is slow.
// Named producers write all the time, each through a node of its own, and read back what was acked. At the end each node
// must have every acked record, once, in order.
//
//   npm run chaos -- [--minutes M] [--seed S] [--logs N] [--keep] [--operator]
//
// --logs adds that many busy logs, and fails unless every node uses its write journal and a restart replays one.
// Every kind of fault occurs at least once, even if that takes longer than M minutes.
// The seed decides about faults, not about time: a second run is another one. Ends with `N passed, N failed` (faults).
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { cpSync, createWriteStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { hasReplayed, journalMetric, untilJournalCounts } from '../crash/busy-logs.mjs';
import { BUILT as product, launch, whenReady } from '../support/launcher.mjs';
import { readOptions } from '../support/run-options.mjs';
import { BusyProducers } from './busy-logs.mjs';
import { buildSlowServer, fill, mountSmall, unmount } from './disks.mjs';
import { Network, whyNoNetwork } from './hosts.mjs';

const values = readOptions({
  name: 'chaos',
  usage: 'usage: npm run chaos -- [--minutes M] [--seed S] [--logs N] [--keep] [--operator]',
  options: {
    minutes: { type: 'string', default: '5' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    logs: { type: 'string', default: '0' },
    keep: { type: 'boolean', default: false },
    operator: { type: 'boolean', default: false },
  },
  isValid: ({ minutes, seed, logs, operator }) =>
    Number(minutes) > 0 && /^[0-9]+$/.test(seed) && /^[0-9]+$/.test(logs) && !(operator && Number(logs) > 0),
});

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130));
if (values.operator) {
  console.log(`chaos with an operator: ${values.minutes} minutes, seed ${values.seed}`);
  const { runOperator } = await import('./operator.mjs');
  process.exit(await runOperator(values, generator(Number(values.seed))));
}

const NODES = [1, 2, 3];
const SMALL_NODE = 2;
const SLOW_NODE = 3;
const LOG = 'chaos';
/** Once a fault is over, each writer gets an ack within this time. */
const RECOVER_MS = 20_000;
/** A node may start on the slow disk, or on a lossy network. */
const READY_MS = 300_000;
const hungSyncs = fileURLToPath(new URL('../support/hung-syncs.cjs', import.meta.url));
const { connect } = createRequire(import.meta.url)(product);
const random = generator(Number(values.seed));
const between = (low, high) => low + Math.floor(random() * (high - low));
const home = mkdtempSync(join(tmpdir(), 'sidelog-chaos-'));
const reason = whyNoNetwork();
const network = reason === '' ? new Network(NODES.length) : null;
const host = (number) => network?.address(number) ?? '127.0.0.1';
const port = (number) => (network === null ? 18_400 + number : 8400);
const addresses = NODES.map((number) => `${host(number)}:${port(number)}`);
const nodes = new Map();
const totals = { passed: 0, failed: 0 };
const slowServer = buildSlowServer(join(home, 'slow.cjs'));
const slowSwitch = join(home, 'slow');
const small = join(home, 'small');
const noWire = reason || network.whyNoWire();
const busyLogCount = Number(values.logs);
const busyProducers = busyLogCount > 0 ? new BusyProducers(busyLogCount) : null;
const noSmall = mountSmall(small, 256 + 4 * Math.ceil(Number(values.minutes)) + 2 * busyLogCount);

/**
 * `begin` returns what ends the fault; `whyNot` says why it cannot be had here; `only` is the one node that can have it.
 * A fault with `isPartial` strikes the leader, and lasts until every ready node accepts appends.
 */
const FAULTS = [
  { name: 'kill', begin: (number) => end(number, 'SIGKILL') },
  { name: 'restart', begin: (number) => end(number, 'SIGTERM') },
  { name: 'pause', begin: pause },
  { name: 'isolate', whyNot: reason, begin: (number) => network.cut(number, ['in', 'out']) },
  { name: 'deafen', whyNot: reason, begin: (number) => network.cut(number, ['in']) },
  { name: 'silence', whyNot: reason, begin: (number) => network.cut(number, ['out']) },
  { name: 'lose 10 % of the packets of', whyNot: noWire, begin: (number) => network.spoil(number, { lossPercent: 10 }) },
  { name: 'add 200 ms to the packets of', whyNot: noWire, begin: (number) => network.spoil(number, { delayMs: 200 }) },
  { name: 'fill the disk of', whyNot: noSmall, only: SMALL_NODE, begin: () => fill(small) },
  { name: 'slow down the disk of', only: SLOW_NODE, begin: slowDown },
  { name: 'hang the syncs of', isPartial: true, begin: hang },
  { name: 'cut one path, in one direction, at', whyNot: reason, isPartial: true, begin: cutOneWay },
];
// The node is n1, because no disk error stops its journal.
if (busyProducers !== null) FAULTS.push({ name: 'kill, while it uses its journal,', only: 1, begin: killJournaling });
/** No fault comes again before all others have come. */
const due = [];

process.on('exit', () => {
  for (const node of nodes.values()) node.kill('SIGKILL');
  const isKept = values.keep || totals.failed > 0;
  try {
    if (isKept) cpSync(small, home, { recursive: true });
  } finally {
    if (noSmall === '') unmount(small);
  }
  if (!isKept) rmSync(home, { recursive: true, force: true });
});
console.log(`chaos: ${values.minutes} minutes, seed ${values.seed}`);
for (const { name, whyNot } of FAULTS) if (whyNot) console.log(`skip ${name} a node: ${whyNot}`);

const certs = join(home, 'certs');
for (const number of NODES) {
  const made = number === 1 ? ['init', '--name', 'n1'] : ['issue', 'server', `n${number}`];
  execFileSync(process.execPath, [product, 'certs', ...made, '--dir', certs, '--host', host(number)], { stdio: 'ignore' });
}
const tls = { ca: readFileSync(join(certs, 'ca.pem')), cert: readFileSync(join(certs, 'client.pem')), key: readFileSync(join(certs, 'client-key.pem')) };

await Promise.all(NODES.map(start));
await using(addresses, (client) => client.logs.create(LOG, { segmentBytes: 1024 * 1024 }));
const writers = NODES.map((number) => new Writer(number));
await Promise.all(writers.map((writer) => writer.start()));
await busyProducers?.start(await connect({ address: addresses, tls }));
for (const number of busyProducers === null ? [] : NODES) {
  await judge(`n${number} uses its write journal`, () => untilJournaling(number));
}

const endMs = performance.now() + Number(values.minutes) * 60_000;
const kinds = FAULTS.filter(({ whyNot }) => !whyNot).length;
for (let done = 0; done < kinds || performance.now() < endMs; done++) await disturb();
await Promise.all(writers.map((writer) => writer.stop()));
for (const number of NODES) await judge(`n${number} has every acked record, once, in order`, () => checkHistory(number));
if (busyProducers !== null) await checkBusyLogs();
console.log(`${writers.reduce((sum, { acked }) => sum + acked.length, 0)} records were acked`);
console.log(`${totals.passed} passed, ${totals.failed} failed`);
process.exit(totals.failed === 0 ? 0 : 1);

// Nodes

async function start(number) {
  const command = [
    process.execPath, '--require', hungSyncs, number === SLOW_NODE ? slowServer : product, 'serve', '--node-name', `n${number}`, '--listen', addresses[number - 1],
    '--data-dir', dataDirectory(number),
    '--tls-dir', number === 1 ? certs : join(certs, `n${number}`), '--join', addresses.join(), '--bootstrap-expect', '3',
    ...(busyProducers === null ? [] : ['--http-open']),
  ];
  const [program, ...args] = network?.on(number, command) ?? command;
  const node = launch(program, args, { stdio: ['ignore', 'pipe', 'pipe'], env: { ...process.env, SIDELOG_SLOW: slowSwitch } });
  nodes.set(number, node);
  node.stderr.pipe(createWriteStream(join(home, `n${number}.log`), { flags: 'a' }));
  return whenReady(node, READY_MS).catch((error) => {
    throw new Error(`n${number}: ${error.message}; see ${home}/n${number}.log`);
  });
}

function dataDirectory(number) {
  return join(number === SMALL_NODE ? small : home, `n${number}`);
}

async function end(number, signal) {
  const node = nodes.get(number);
  const ended = new Promise((resolve) => node.once('exit', resolve));
  if (node.kill(signal)) await ended;
  return () => start(number);
}

// Faults

async function disturb() {
  if (due.length === 0) due.push(...FAULTS.filter(({ whyNot }) => !whyNot));
  const [{ name, begin, isPartial, only: number = between(1, 4) }] = due.splice(between(0, due.length), 1);
  const seconds = between(1, 8);
  // Faults drive the lead away from a node, and they do most harm to a leader.
  const leads = (random() < 0.5 || isPartial) && await using(addresses, (client) => client.logs.transferLeader(LOG, `n${number}`)).then(() => true, () => false);
  await judge(`${name} n${number}${leads ? ', the leader,' : ''} for ${seconds} s`, async () => {
    for (const writer of writers) writer.slowestMs = 0;
    const undo = await begin(number);
    try {
      if (isPartial) await Promise.all(NODES.map(acceptsOrIsUnready));
      await delay(seconds * 1000);
    } finally {
      await undo();
    }
    const sinceMs = performance.now();
    await Promise.all(writers.map((writer) => writer.ackAfter(sinceMs, RECOVER_MS)));
    await busyProducers?.untilAllProgress(RECOVER_MS);
    for (const [other, node] of nodes) if ((node.exitCode ?? node.signalCode) !== null) throw new Error(`n${other} has ended; see ${home}/n${other}.log`);
    // A client stays with the node that it has fled to, and soon all would use the same one.
    for (const writer of writers) await writer.stop().then(writer.start);
    return `; slowest acks ${writers.map(({ slowestMs }) => Math.round(slowestMs)).join(', ')} ms`;
  });
  await delay(between(0, 2000));
}

function untilJournaling(number) {
  return untilJournalCounts(addresses[number - 1], 'write_groups_total', 2 * busyLogCount);
}

async function killJournaling(number) {
  await untilJournaling(number);
  await end(number, 'SIGKILL');
  return async () => {
    const { output } = await start(number);
    // The log has its own pipe, and may arrive after the ready line.
    await fetch(`http://${addresses[number - 1]}/livez`);
    if (!hasReplayed(output.stderr)) throw new Error(`n${number} did not replay its write journal`);
  };
}

function pause(number) {
  nodes.get(number).kill('SIGSTOP');
  return () => nodes.get(number).kill('SIGCONT');
}

function slowDown() {
  writeFileSync(slowSwitch, '');
  return () => rmSync(slowSwitch);
}

function hang(number) {
  const path = `${dataDirectory(number)}.hang`;
  writeFileSync(path, '');
  return () => rmSync(path);
}

function cutOneWay(number) {
  const other = ((number + between(0, 2)) % 3) + 1;
  return network.cutPaths([random() < 0.5 ? [number, other] : [other, number]]);
}

/** Unlike the writers, it cannot move to another node. */
async function acceptsOrIsUnready(number) {
  const address = addresses[number - 1];
  const untilMs = performance.now() + RECOVER_MS;
  while ((await fetch(`http://${address}/readyz`)).ok) {
    const append = (client) => client.produce(LOG, { value: `probe ${randomUUID()}` }, { timeoutMs: 1000 });
    if (await using([address], append).then(() => true, () => false)) return;
    if (performance.now() > untilMs) throw new Error(`n${number} is ready, but accepts no appends`);
    await delay(100);
  }
}

async function judge(what, work) {
  try {
    const note = await work();
    totals.passed++;
    console.log(`ok   ${what}${note ?? ''}`);
  } catch (error) {
    totals.failed++;
    console.log(`FAIL ${what}: ${error.message}`);
  }
}

// What is written, and what must be there

function Writer(number) {
  this.name = `writer-${number}`;
  this.acked = [];
  this.lastAckMs = 0;
  /** The longest wait for an ack since the last fault began. */
  this.slowestMs = 0;
  this.isOver = false;
  this.sent = 0;
  /** What was read wrongly. */
  this.faults = [];
  const own = [...addresses.slice(number - 1), ...addresses.slice(0, number - 1)];

  this.start = async () => {
    this.client = await connect({ address: own, tls });
    this.producer = this.client.producer(LOG, { name: this.name, deliveryTimeoutMs: Infinity });
    this.isOver = false;
    this.running = this.run();
  };

  this.run = async () => {
    while (!this.isOver) {
      const i = this.sent++;
      const value = `${this.name} ${i}`;
      const sentMs = performance.now();
      void this.producer.send({ value }).then(({ offset }) => {
        this.acked.push({ value, offset });
        this.lastAckMs = performance.now();
        this.slowestMs = Math.max(this.slowestMs, this.lastAckMs - sentMs);
        if (i % 50 === 0) return this.readBack(value, offset);
      }).catch((error) => this.faults.push(`${value}: ${error.message}`));
      await delay(5);
    }
  };

  /** An app sees at its own node what it was acked there. */
  this.readBack = async (value, offset) => {
    if (offset < 0) return;
    const answer = await this.client.fetch(LOG, { from: { offset } }).catch(() => null);
    if (answer !== null && String(answer.records[0]?.value) !== value) this.faults.push(`${value} was acked at ${offset}, and then not read there`);
  };

  this.ackAfter = async (sinceMs, withinMs) => {
    while (this.lastAckMs <= sinceMs) {
      if (performance.now() - sinceMs > withinMs) throw new Error(`${this.name} gets no acks`);
      await delay(20);
    }
    if (this.faults.length > 0) throw new Error(this.faults.splice(0).join('; '));
  };

  this.stop = async () => {
    this.isOver = true;
    await this.running;
    await this.producer.close();
    await this.client.close();
  };
}

async function readLog(client, log) {
  const records = [];
  for (let offset = 0; ; ) {
    const answer = await client.fetch(log, { from: { offset }, linearizable: true, maxBytes: 4 * 1024 * 1024 });
    records.push(...answer.records.map((record) => ({ value: String(record.value), offset: record.offset })));
    if (answer.nextOffset >= answer.committedEnd) return records;
    offset = answer.nextOffset;
  }
}

async function checkBusyLogs() {
  await judge('the producers of the busy logs finish', () => busyProducers.stop());
  for (const [index, address] of addresses.entries()) {
    await judge(`n${index + 1} has every acked record of the busy logs, once, in order`, async () => {
      await using([address], (client) => busyProducers.check((log) => readLog(client, log)));
      return `; ${await journalMetric(address, 'write_groups_total')} write groups journaled since its last start`;
    });
  }
  console.log(`${busyProducers.ackedCount} records were acked in ${busyLogCount} busy logs`);
}

async function checkHistory(number) {
  const found = await using([addresses[number - 1]], (client) => readLog(client, LOG));
  const byValue = new Map(found.map(({ value, offset }) => [value, offset]));
  if (byValue.size !== found.length) throw new Error(`${found.length - byValue.size} records are there twice`);
  for (const { name, acked } of writers) {
    for (const { value, offset } of acked) if (offset >= 0 && byValue.get(value) !== offset) throw new Error(`${value} was acked at ${offset}, and is at ${byValue.get(value)}`);
    const order = found.filter(({ value }) => value.startsWith(`${name} `)).map(({ value }) => Number(value.split(' ')[1]));
    const wrong = order.findIndex((count, i) => count !== i);
    if (wrong >= 0) throw new Error(`of ${name} record ${order[wrong]} comes where ${wrong} should be`);
  }
}

async function using(address, use) {
  const client = await connect({ address, tls });
  try {
    return await use(client);
  } finally {
    await client.close();
  }
}

/** Mulberry32. */
function generator(seed) {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = Math.imul(state ^ (state >>> 15), state | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 4_294_967_296;
  };
}
