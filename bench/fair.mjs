// Measures fair groups.
//   backlog   how soon another key's job starts behind --backlog jobs of one key, and the server's peak memory
//   rate      the job rate with 1, 300 and 10,000 tenants beside a plain group, at 50 jobs at once. --redis adds
//             BullMQ, and --against adds a plain group on another build.
//
//   node bench/fair.mjs [--redis PATH] [--against OTHER/dist/sidelog.cjs] [--case backlog,rate] [--quick]
import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { cpuMicroseconds, product, residentMiB } from './support/processes.mjs';
import { nodeClient } from './support/apps/install.mjs';
import { startNode } from './support/nodes.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';
import { startRedis } from './support/systems.mjs';

const { connect } = createRequire(import.meta.url)(product);
const VALUE = JSON.stringify({ text: 'x'.repeat(90) });
const PARALLEL = 50;
const BATCH_JOBS = 500;
const PROBES = 20;
/** Each layout returns the tenant of a job: tenants either enqueue at random, or import one after another. */
const LAYOUTS = {
  mixed: (tenants) => Math.floor(Math.random() * tenants),
  imports: (tenants, share) => Math.floor(share * tenants),
};

const sizes = { rounds: 3, jobs: 50_000, backlog: 1_000_000 };
const { values, wanted, processes, rounds } = begin('fair', ['backlog', 'rate'], ['redis', 'against'], sizes);
const scale = values.quick ? 0.1 : 1;

if (wanted.includes('backlog')) await measureBacklog(values.backlog * scale);
if (wanted.includes('rate')) await compareRates(Math.ceil(values.jobs * scale));

async function enqueue(client, log, jobs, keyOf) {
  for (let first = 0; first < jobs; first += BATCH_JOBS) {
    const length = Math.min(BATCH_JOBS, jobs - first);
    await client.produce(
      log,
      Array.from({ length }, (_, at) => ({ key: keyOf(first + at), value: VALUE })),
    );
  }
}

/** Runs 16 handlers of 20 ms. `nextSmall` resolves when a job of the small tenant starts. */
function startWorker(client) {
  const stop = new AbortController();
  let onSmall;
  const handler = async ({ key }) => (String(key) === 'small' ? onSmall() : delay(20));
  const working = client.work('default', 'workers', handler, { parallel: 16, signal: stop.signal });
  return {
    nextSmall: () =>
      new Promise((resolve) => {
        onSmall = resolve;
      }),
    end: () => {
      stop.abort();
      return working;
    },
  };
}

async function measureBacklog(jobs) {
  const flags = ['--memory-budget', '256MiB'];
  let server = await startNode(processes, { flags });
  let client = await connect(server.address);
  const enqueueSmall = () => client.produce('default', { key: 'small', value: VALUE });
  await client.groups.create('default', 'workers', { fair: true });
  await enqueue(client, 'default', jobs, () => 'big');
  while ((await client.groups.describe('default', 'workers')).lanes[0]?.waiting !== jobs) await delay(50);
  let worker = startWorker(client);
  const waits = [];
  for (let left = PROBES; left > 0; left--) {
    await delay(50);
    const startMs = performance.now();
    await Promise.all([worker.nextSmall(), enqueueSmall()]);
    waits.push(performance.now() - startMs);
  }
  await worker.end();
  await enqueueSmall();
  await client.close();
  const peakMiB = residentMiB(server, 'VmHWM');
  await processes.stop(server);

  const restartMs = performance.now();
  server = await startNode(processes, { flags, data: server.data });
  client = await connect(server.address);
  worker = startWorker(client);
  await worker.nextSmall();
  waits.sort((a, b) => a - b);
  console.log(`another key's job behind ${rounded(jobs)} jobs of one key`);
  console.log(
    `  from enqueue to start: median ${rounded(waits[PROBES / 2])} ms, maximum ${rounded(waits.at(-1))} ms`,
  );
  const cpuMs = rounded(cpuMicroseconds(server) / 1000);
  console.log(
    `  from restart to start: ${rounded(performance.now() - restartMs)} ms, ${cpuMs} ms of CPU time`,
  );
  console.log(`  peak memory: ${rounded(Math.max(peakMiB, residentMiB(server, 'VmHWM')))} MiB`);
  await worker.end();
  await client.close();
  await server.end();
}

/** The group is created after the jobs, so that the measurement includes reading ahead. */
async function drain({ server, settings = {}, tenants = 300, layout = 'mixed' }, jobs) {
  const client = await connect(server.address);
  await client.logs.create('jobs');
  await enqueue(client, 'jobs', jobs, (job) => `tenant-${LAYOUTS[layout](tenants, job / jobs)}`);
  const [startMs, cpuBefore] = [performance.now(), cpuMicroseconds(server)];
  await client.groups.create('jobs', 'workers', settings);
  const stop = new AbortController();
  let left = jobs;
  const handler = async (job) => {
    JSON.parse(job.value);
    if (--left === 0) stop.abort();
  };
  await client.work('jobs', 'workers', handler, { parallel: PARALLEL, signal: stop.signal });
  const work = (jobs * 1000) / (performance.now() - startMs);
  const cpu = (cpuMicroseconds(server) - cpuBefore) / jobs;
  for (const log of ['jobs', 'jobs.workers.dead']) await client.logs.delete(log);
  await client.close();
  return { work, cpu };
}

/** The client runs the load twice, and the first run is its warm-up. */
async function drainBullmq({ server }, jobs) {
  const [program, ...args] = nodeClient();
  const port = server.port ?? Number((await server.ports())[0]);
  const request = {
    library: 'bullmq',
    port,
    queue: 'jobs',
    jobs: Math.ceil(jobs / 5),
    concurrency: PARALLEL,
  };
  const running = promisify(execFile)(program, args);
  running.child.stdin.end(`${JSON.stringify(request)}\n`.repeat(2));
  return JSON.parse((await running).stdout.trim().split('\n').at(-1));
}

async function compareRates(jobs) {
  const fair = { server: await startNode(processes), settings: { fair: true } };
  const sides = [
    { label: 'plain', server: fair.server },
    { ...fair, label: 'fair, 1 tenant', tenants: 1 },
  ];
  for (const tenants of [300, 10_000]) {
    for (const layout of Object.keys(LAYOUTS)) {
      sides.push({ ...fair, label: `fair, ${rounded(tenants)} tenants, ${layout}`, tenants, layout });
    }
  }
  if (values.against !== undefined) {
    // The shared server has run more jobs, so only two separate servers are equally warm.
    sides.push({ label: 'plain, own server', server: await startNode(processes) });
    sides.push({
      label: 'plain, other build',
      server: await startNode(processes, { build: values.against }),
    });
  }
  if (values.redis !== undefined) {
    sides.push({ label: 'BullMQ', server: await startRedis(processes, values.redis), run: drainBullmq });
  }
  const results = await inTurns(sides, { rounds }, (side) => (side.run ?? drain)(side, jobs));
  report(`${rounded(jobs)} jobs, ${PARALLEL} at once`, results, 'work', 'per second');
  report(
    "the server's CPU time",
    results.filter(({ samples }) => 'cpu' in samples[0]),
    'cpu',
    'µs per job',
  );
  for (const server of new Set(sides.map((side) => side.server))) await server.end();
}
