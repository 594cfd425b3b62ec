// The comparisons of libraries that interfaces.mjs lacks: a cold start beside BullMQ, jobs beside arq, RQ and asynq, and
// many logs beside ioredis and a minimal client of each server. Redis runs with `appendfsync always`. Each case runs on
// this disk, and again with 2 ms added to every sync, which needs Linux and a C compiler. The first run installs the
// rivals into the CI cache.
//
//   node bench/apps.mjs --redis PATH [--case NAME,…] [--rounds N]
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { goClient, nodeClient, pythonClient, slowSyncLibrary } from './support/apps/install.mjs';
import { startNode } from './support/nodes.mjs';
import { begin, CLIENT_KINDS, inTurns, report } from './support/rounds.mjs';
import { startRedis } from './support/systems.mjs';

const TYPESCRIPT = { client: nodeClient, libraries: ['sidelog', 'bullmq'] };
const APPENDS = {
  client: nodeClient,
  libraries: ['produce', 'ioredis', 'minimal-sidelog', 'minimal-redis'],
  comparisons: {
    [CLIENT_KINDS.library]: ['produce', 'ioredis'],
    [CLIENT_KINDS.minimal]: ['minimal-sidelog', 'minimal-redis'],
    'our library against a minimal client': ['produce', 'minimal-redis'],
  },
  warmUpJobs: [30_000, 10_000],
};
/** The libraries that connect to sidelog. The others connect to Redis. */
const OURS = new Set(['sidelog', 'tasks', 'produce', 'minimal-sidelog']);
/**
 * `jobs` is the size of a round on this disk and with slow syncs, and `warmUpJobs` is the number of jobs that run
 * concurrently before the rounds. A cold case starts new processes for each round. A case without `comparisons`
 * compares its first library with each of the others.
 */
const CASES = {
  cold: { ...TYPESCRIPT, isCold: true, loads: [{ concurrency: 1, jobs: [1500, 200] }] },
  python: {
    client: pythonClient,
    libraries: ['sidelog', 'arq', 'rq'],
    warmUpJobs: [10_000, 3000],
    loads: [{ concurrency: 50, jobs: [1000, 500] }],
  },
  'python-tasks': {
    client: pythonClient,
    libraries: ['tasks', 'arq'],
    warmUpJobs: [10_000, 3000],
    loads: [{ concurrency: 50, jobs: [2000, 1000] }],
  },
  syncs: { client: nodeClient, countsSyncs: true },
  'python-syncs': { client: pythonClient, countsSyncs: true },
  go: {
    client: goClient,
    libraries: ['sidelog', 'asynq'],
    warmUpJobs: [10_000, 3000],
    loads: [{ concurrency: 50, jobs: [5000, 1000] }],
  },
  logs: {
    ...APPENDS,
    loads: [
      { concurrency: 128, logs: 16, jobs: [40_000, 5000] },
      { concurrency: 128, logs: 128, jobs: [8000, 2500] },
    ],
  },
};
/** The share of a round's jobs that a much slower library gets, so that the run stays short. */
const SHARES = { rq: 0.05, arq: 0.5 };
/** V8 recompiles much of the server when it sees a second connection, a second log or a different load. */
const WARM_ROUNDS = 2;
const DISKS = ['this disk', '2 ms added to each sync'];
const STEP_COUNTS = [0, 1, 2, 10];

const { values, wanted, processes, rounds } = begin('apps', Object.keys(CASES), ['redis'], { rounds: 3 });
let queueCount = 0;

for (const name of wanted) {
  const command = CASES[name].client();
  if (CASES[name].countsSyncs) await reportSyncs(name, command);
  else for (const disk of DISKS.keys()) await runCase(name, command, disk);
}

async function reportSyncs(name, command) {
  const print = (label, count) => console.log(`  ${label.padEnd(36)}${count.toFixed(2).padStart(10)}`);
  console.log(`${name}: syncs to enqueue and run one job, 1 at once`);
  print('plain job', await syncsPerJob({ label: 'sidelog', command }));
  for (const steps of STEP_COUNTS)
    print(`task, steps: ${steps}`, await syncsPerJob({ label: 'tasks', command }, steps));
}

/** Subtracts a short run from a long one, so that the syncs that create a queue do not count. */
async function syncsPerJob(side, steps) {
  const system = await startSystem({ ...side, isOurs: true, disk: 0 });
  const totals = [];
  for (const jobs of [10, 10, 210]) {
    await system.measure({ concurrency: 1, jobs: [jobs], steps });
    const metrics = await (await fetch(`http://127.0.0.1:${system.port}/metrics`)).text();
    totals.push(Number(/^sidelog_fsync_seconds_count\S* (\d+)/m.exec(metrics)[1]));
  }
  await system.end();
  const [short, long] = [totals[1] - totals[0], totals[2] - totals[1]];
  return (long - short) / (200 * system.share);
}

async function runCase(name, command, disk) {
  const { libraries, comparisons, loads, isCold, warmUpJobs } = CASES[name];
  const sides = libraries.map((label) => ({ label, isOurs: OURS.has(label), command, disk }));
  if (!isCold) {
    for (const side of sides) {
      side.system = await startSystem(side);
      // Only V8 needs a long warm-up, and it runs on the rival's side only when the client is Node.
      const usesNode = side.isOurs || command[0] === process.execPath;
      await side.system.measure({ ...loads[0], concurrency: 16, jobs: usesNode ? warmUpJobs : [100, 100] });
    }
  }
  const warmRounds = isCold || values.quick ? 0 : WARM_ROUNDS;
  for (const load of loads) {
    const results = await inTurns(sides, { rounds, warmRounds }, async (side) => {
      const system = side.system ?? (await startSystem(side));
      const sample = await system.measure(load);
      if (isCold) await system.end();
      return sample;
    });
    const logs = load.logs === undefined ? '' : ` on ${load.logs} ${load.logs === 1 ? 'log' : 'logs'}`;
    for (const key of Object.keys(results[0].samples[0])) {
      const title = `${name}, ${load.concurrency} at once${logs}, ${DISKS[disk]}: ${key}`;
      if (comparisons === undefined) report(title, results, key, 'per second');
      for (const [kind, labels] of Object.entries(comparisons ?? {})) {
        const compared = results.filter(({ label }) => labels.includes(label));
        report(`${title}, ${kind}`, compared, key, 'per second');
      }
    }
  }
  for (const side of sides) await side.system?.end();
}

/** Starts the server and the client process of one library. */
async function startSystem({ label, isOurs, command, disk }) {
  const server = await startServer(isOurs, disk);
  const client = spawn(command[0], command.slice(1), { stdio: ['pipe', 'pipe', 'inherit'] });
  const closed = once(client, 'close');
  const lines = createInterface(client.stdout)[Symbol.asyncIterator]();
  const share = (values.quick ? 0.1 : 1) * (SHARES[label] ?? 1);
  const measure = async (load) => {
    const jobs = Math.ceil(load.jobs[disk] * share);
    const request = { ...load, jobs, library: label, port: server.port, queue: `queue${queueCount++}` };
    client.stdin.write(`${JSON.stringify(request)}\n`);
    const { done, value } = await lines.next();
    if (done) throw new Error(`The ${label} client exited before it reported a result.`);
    return JSON.parse(value);
  };
  const end = async () => {
    client.stdin.end();
    await closed;
    await server.end();
  };
  return { measure, end, share, port: server.port };
}

async function startServer(isOurs, disk) {
  if (disk > 0) process.env.LD_PRELOAD = slowSyncLibrary();
  const server = await (isOurs
    ? startNode(processes)
    : startRedis(processes, values.redis ?? 'redis-server'));
  delete process.env.LD_PRELOAD;
  return { port: server.port ?? Number((await server.ports())[0]), end: server.end };
}
