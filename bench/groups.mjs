// Workers that share a log, like with like and in one run: one node beside XREADGROUP and XACK of Redis, and
// three beside JetStream's pull consumer with explicit acks. Then what a claim costs the server as the open
// records and the backlog grow. That reads /proc, so it needs Linux.
//
//   node bench/groups.mjs --redis PATH --nats PATH [--case one,three,cost]
import { createRequire } from 'node:module';
import { startNode } from './support/nodes.mjs';
import { cpuMicroseconds, PRODUCE, product } from './support/processes.mjs';
import { begin, inTurns, report, warmUp } from './support/rounds.mjs';
import { clusters, singleNodes } from './support/systems.mjs';

const { connect } = createRequire(import.meta.url)(product);
const CASES = {
  one: () => compare('one', singleNodes),
  three: () => compare('three', clusters),
  cost: costCase,
};
const JOBS = 100_000;
const HOUR_MS = 3_600_000;

const { values, wanted, processes, rounds, runMs } = begin('groups', Object.keys(CASES), ['redis', 'nats']);
for (const name of wanted) await CASES[name]();

async function compare(layout, start) {
  const systems = await start(processes, values);
  const jobs = values.quick ? JOBS / 10 : JOBS;
  const run = async (system, options) => {
    const { kind, task = options.task } = system;
    const where = { kind, ports: await system.ports() };
    const sample = await processes.client('queues/client.mjs', {
      ...where,
      jobs,
      runMs,
      ...options,
      task,
    });
    system.afterTurn?.();
    return sample;
  };
  for (const system of systems) await run(system, { task: 'fill' });
  for (const system of systems) await run(system, { task: 'drain', ...warmUp(jobs / JOBS) });
  const sides = [...systems, { ...systems[0], label: 'sidelog, through client.work()', task: 'work' }];
  for (const limit of [100, 1]) {
    const drain = (side) => run(side, { task: 'drain', limit });
    const results = await inTurns(sides, { rounds, warmRounds: values.quick ? 0 : 2 }, drain);
    report(`${layout}: three workers that claim ${limit} at a time`, results, 'rps', 'jobs/s');
  }
  const wakes = await inTurns(systems, { rounds }, (system) => run(system, { task: 'wake' }));
  report(`${layout}: from an append to a waiting worker, median`, wakes, 'p50ms', 'ms');
  await Promise.all(systems.map((system) => system.end()));
}

/** A fixed number of single claims on each of several logs of one server. */
async function costCase() {
  const node = await startNode(processes);
  const admin = await connect(node.address);
  const jobs = values.quick ? 300 : 2000;
  const warmRounds = 2;
  const needed = jobs * (rounds + warmRounds);
  const sides = [
    { label: '10 open records', open: 10, backlog: needed },
    { label: '4,000 open records', open: 4000, backlog: needed },
    { label: '4,000 open that wait for one key', open: 4000, backlog: needed, byKey: true },
    { label: '10 open, a backlog of a million', open: 10, backlog: 1_000_000 },
  ].map((side, index) => ({ ...side, log: `cost-${index}` }));
  for (const side of sides) await prepare(admin, node, side);
  const results = await inTurns(sides, { rounds, warmRounds }, async ({ log }) => {
    const options = { kind: 'sidelog', ports: [node.port], log, group: 'g', limit: 1, jobs, runMs: HOUR_MS };
    const before = cpuMicroseconds(node);
    const { done } = await processes.client('queues/client.mjs', { ...options, task: 'drain' });
    return { cpuUs: (cpuMicroseconds(node) - before) / done };
  });
  report("cost: the server's processor time for one claim and its settlement", results, 'cpuUs', 'µs');
  await admin.close();
  await node.end();
}

/** Makes a log whose first `open` records stay open: `admin` holds them, or by key the first of them. */
async function prepare(admin, { port }, { log, open, backlog, byKey = false }) {
  await admin.logs.create(log);
  await admin.groups.create(log, 'g', { byKey, leaseMs: HOUR_MS });
  await admin.produce(
    log,
    Array.from({ length: open }, () => ({ key: 'stuck', value: 'held' })),
  );
  for (let held = 0; held < (byKey ? 1 : open);) {
    held += (await admin.claim(log, 'g', { limit: 1000, maxWaitMs: 1000 })).length;
  }
  const total = Math.ceil(backlog / PRODUCE.B1.count);
  await processes.client('load.mjs', { ...PRODUCE.B1, total, port, log, hello: true, warmMs: 0, runMs: 0 });
}
