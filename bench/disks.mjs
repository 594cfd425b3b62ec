// Small appends and single jobs beside Redis with `appendfsync always`, on three disks. Both systems get a minimal client.
//
//   local   the disk of --dir
//   cloud   the same disk, with 1 ms added to each sync
//   volume  a model of a cloud volume, with ext4's journal and 1 ms per device write; it needs root
//
//   node bench/disks.mjs --redis PATH [--case local,cloud,volume]
import { redisClient, sidelogClient } from './support/busy-logs/clients.mjs';
import { MeteredProcesses } from './support/busy-logs/metered-processes.mjs';
import { enterNamespaces } from './support/loop-disk.mjs';
import { median, Processes } from './support/processes.mjs';
import * as redisQueue from './support/queues/redis.mjs';
import * as sidelogQueue from './support/queues/sidelog.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';
import { fileSystemOf, mountSlowVolume } from './support/slow-volume.mjs';
import { singleNodes } from './support/systems.mjs';

const DISKS = ['local', 'cloud', 'volume'];
const KINDS = {
  sidelog: { connect: sidelogClient, openQueue: sidelogQueue.openQueue, log: 'default' },
  redis: { connect: redisClient, openQueue: redisQueue.openQueue, log: redisQueue.STREAM },
};
const LOADS = {
  'one writer, median latency': [(system, ms) => write(system, ms, 1), 'ms', 'ms'],
  '1,000 random arrivals per second, median latency': [(system, ms) => arrive(system, ms, 1000), 'ms', 'ms'],
  'three writers': [(system, ms) => write(system, ms, 3), 'rate', 'per second'],
  'three workers, one job per claim': [(system, ms) => work(system, ms, 3), 'rate', 'per second'],
};
/** V8 needs about this many appends and claims to compile the server. */
const WARM_UP_COUNT = 12_000;
const BACKLOG = 30_000;

const { values, wanted, processes, rounds, runMs } = begin('disks', DISKS, ['redis']);
if (wanted.includes('volume')) await enterNamespaces('disks');

for (const disk of wanted) {
  const directory = disk === 'volume' ? await mountSlowVolume(values.dir) : values.dir;
  const onDisk = disk === 'volume' ? new Processes(process.execPath, directory) : processes;
  const systems = await singleNodes(disk === 'cloud' ? new MeteredProcesses(onDisk, true) : onDisk, values);
  for (const system of systems) await prepare(system);
  for (const [name, [measure, key, unit]] of Object.entries(LOADS)) {
    const results = await inTurns(systems, { rounds }, (system) => measure(system, runMs / 2));
    report(`${disk} (${fileSystemOf(directory)}): ${name}`, results, key, unit);
  }
  for (const { sockets } of systems) for (const socket of sockets) socket.close();
}
process.exit();

async function prepare(system) {
  const ports = await system.ports();
  const { connect, openQueue } = KINDS[system.kind];
  system.sockets = await Promise.all(Array.from({ length: 8 }, () => connect(Number(ports[0]))));
  system.queue = await openQueue({ ports: ports.map(Number), group: 'workers' });
  await system.queue.createGroup(false);
  Object.assign(system, { workers: [], backlog: 0 });
  if (system.kind !== 'sidelog' || values.quick) return;
  for (let left = WARM_UP_COUNT; left > 0;) left -= (await write(system, 300, 8)).count;
  for (let left = WARM_UP_COUNT; left > 0;) left -= (await work(system, 300, 16)).count;
}

function append(system, socket) {
  const startMs = performance.now();
  system.backlog++;
  return new Promise((resolve, reject) => {
    socket.append(KINDS[system.kind].log, (error) =>
      error === null ? resolve({ ms: performance.now() - startMs }) : reject(error),
    );
  });
}

/** Runs each step repeatedly until the time is over. A step resolves with its latency. */
async function repeat(ms, steps) {
  const startMs = performance.now();
  const samples = [];
  const loop = async (step) => {
    while (performance.now() < startMs + ms) samples.push(await step());
  };
  await Promise.all(steps.map(loop));
  const count = samples.length;
  return { count, rate: (1000 * count) / (performance.now() - startMs), ms: median(samples, 'ms') };
}

/** Each writer has its own connection, and waits for each response. */
function write(system, ms, writers) {
  return repeat(
    ms,
    system.sockets.slice(0, writers).map((socket) => () => append(system, socket)),
  );
}

/** The appends arrive at random times on random connections, and do not wait for each other. */
async function arrive(system, ms, perSecond) {
  const napCell = new Int32Array(new SharedArrayBuffer(4));
  const appends = [];
  const endMs = performance.now() + ms;
  for (let atMs = endMs - ms; atMs < endMs; atMs += (Math.log(1 / (1 - Math.random())) * 1000) / perSecond) {
    // Timers are too coarse for these intervals.
    while (performance.now() < atMs)
      await new Promise((resolve) => setImmediate(resolve, Atomics.wait(napCell, 0, 0, 0.02)));
    appends.push(append(system, system.sockets[Math.floor(Math.random() * system.sockets.length)]));
  }
  return { ms: median(await Promise.all(appends), 'ms') };
}

/** Each worker sends the settlement of its job together with its next claim, and waits for both. */
async function work(system, ms, workerCount) {
  const missing = Math.max(0, BACKLOG - system.backlog);
  await Promise.all(Array.from({ length: missing }, () => append(system, system.sockets[0])));
  while (system.workers.length < workerCount) system.workers.push(system.queue.worker());
  const workers = system.workers.slice(0, workerCount);
  const claimed = await Promise.all(workers.map((worker) => worker.claim(1)));
  const stepOf = (worker, index) => async () => {
    [, claimed[index]] = await Promise.all([worker.settle(claimed[index]), worker.claim(1)]);
    return { ms: 0 };
  };
  const result = await repeat(ms, workers.map(stepOf));
  await Promise.all(workers.map((worker, index) => worker.settle(claimed[index])));
  system.backlog -= result.count + workerCount;
  return result;
}
