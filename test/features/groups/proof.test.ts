// Three workers in two languages share the jobs of a cluster of real processes, while workers and leaders are
// killed and paused. proof/history.ts then judges what the workers have noted.
//
// At full size: JOBS=100000 node test/run.mjs features/groups/proof
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import { TestCluster } from '../../support/cluster.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import {
  endAll,
  hasProgram,
  skipUnless,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';
import { readClaims, violationsOf } from './proof/history.ts';
import { runWorker } from './proof/worker.ts';

const test = suite('features/groups/proof');
test.after(endAll);

const JOBS = Number(process.env.JOBS ?? 2_000);
const KEYS = 200;
const JOBS_PER_KILLER = 25_000;
const JOBS_PER_FAULT = 4_000;
const SETTINGS = { byKey: true, leaseMs: 500, maxAttempts: 7, delayMs: 10, maxDelayMs: 100 };
const PATIENCE_MS = 120_000;
const LOG_SHOWN_SIZE = 3_000;

/** A worker that is started again whenever it is killed. */
class Supervised {
  lives = 0;
  /** What it said when it ended by itself. */
  failures = [];
  #isStopped = false;

  constructor(name, program, addresses, folder) {
    const start = () => {
      this.child = spawnSidelog([addresses.join(), join(folder, `${name}.${this.lives++}`)], { program });
      let said = '';
      this.child.stderr.on('data', (chunk) => (said += chunk));
      this.child.once('close', (code) => {
        if (code !== null) this.failures.push(`${name} exited with ${code}: ${said}`);
        else if (!this.#isStopped) start();
      });
    };
    start();
  }

  stop() {
    this.#isStopped = true;
    this.child.kill('SIGKILL');
  }
}

function startWorkers({ nodes }, folder) {
  const node = [process.execPath, process.argv[1], 'worker'];
  const programs = { node1: node, node2: node, python: ['python3', 'test/features/groups/proof/worker.py'] };
  return Object.entries(programs).map(([name, program], i) => {
    const addresses = [...nodes.slice(i), ...nodes.slice(0, i)].map(({ address }) => address);
    return new Supervised(name, program, addresses, folder);
  });
}

function faultsOf(cluster, workers, prng) {
  const othersLead = (old) =>
    cluster.leaderOf(
      'jobs',
      cluster.running.filter((node) => node !== old),
    );
  return [
    async () => prng.pick(workers).child.kill('SIGKILL'),
    async () => {
      const leader = await cluster.leaderOf('jobs');
      await leader.end('SIGKILL');
      await othersLead(leader);
      await leader.start();
    },
    async () => {
      const { child } = prng.pick(workers);
      child.kill('SIGSTOP');
      await sleep(2 * SETTINGS.leaseMs);
      child.kill('SIGCONT');
    },
    async () => {
      const leader = await cluster.leaderOf('jobs');
      leader.server.child.kill('SIGSTOP');
      await othersLead(leader);
      leader.server.child.kill('SIGCONT');
    },
  ];
}

function planJobs(prng) {
  return Array.from({ length: JOBS }, (_, offset) => {
    const kills = offset % JOBS_PER_KILLER === 100;
    const usual = prng.chance(0.01) ? 'fails once' : 'works';
    return { key: `k${prng.next(KEYS)}`, value: kills ? 'kills' : usual, kills };
  });
}

/** Appends the jobs in slices, and strikes while each slice is being worked. Resolves with the final figures. */
async function workUnderFaults(client, jobs, faults) {
  const describe = () => client.groups.describe('jobs', 'g');
  const producer = client.producer('jobs', { name: 'proof' });
  const rounds = Math.max(faults.length, Math.ceil(JOBS / JOBS_PER_FAULT));
  const size = Math.ceil(JOBS / rounds);
  for (let round = 0; round < rounds; round++) {
    for (const { key, value } of jobs.slice(round * size, (round + 1) * size))
      producer.append({ key, value });
    await producer.flush();
    await until(async () => (await describe()).done >= (round + 0.05) * size, PATIENCE_MS);
    await faults[round % faults.length]();
  }
  await until(async () => (await describe()).backlog === 0, PATIENCE_MS);
  return { ...(await describe()), rounds };
}

test('every job is done, by key in order, and one that kills its workers dies alone', async (context) => {
  if (!skipUnless(process.platform === 'linux' && hasProgram('python3'), 'it needs Linux and python3'))
    return;
  const prng = new Prng(testSeed('features/groups/proof'));
  const cluster = await TestCluster.start(3);
  const client = await connect(cluster.nodes.map(({ address }) => address));
  await client.logs.create('jobs', { replication: 3 });
  await cluster.voters('jobs', 3);
  await client.groups.create('jobs', 'g', SETTINGS);
  const folder = temporaryFolder();
  const jobs = planJobs(prng);
  const workers = startWorkers(cluster, folder);
  try {
    const figures = await workUnderFaults(client, jobs, faultsOf(cluster, workers, prng));
    const letters = (await client.fetch('jobs.g.dead', { linearizable: true })).records;
    const dead = letters.map(({ headers }) => Number(splitDeadHeaders(headers).facts.offset));
    const claims = readClaims(folder);
    context.history = { claims, jobs, dead, leaseMs: SETTINGS.leaseMs };
    assert.equal(violationsOf(context.history).slice(0, 5), []);
    assert.equal([figures.done, figures.dead, figures.lost], [JOBS - dead.length, dead.length, 0]);
    for (const { name, server } of cluster.nodes)
      assert.is(server.child.exitCode, null, `${name} has crashed`);
    const shares = {};
    for (const { worker } of claims) shares[worker] = (shares[worker] ?? 0) + 1;
    assert.equal(Object.keys(shares).sort(), ['node1', 'node2', 'python']);
    const { rounds: faults, redeliveries, expiredLeases } = figures;
    const starts = workers.map(({ lives }) => lives);
    console.log(
      `\n# ${JSON.stringify({ jobs: JOBS, faults, dead, redeliveries, expiredLeases, shares, starts })}`,
    );
  } catch (error) {
    for (const { name, log } of cluster.nodes)
      console.log(`\n${name} said last:\n${log.slice(-LOG_SHOWN_SIZE)}`);
    throw error;
  } finally {
    for (const worker of workers) worker.stop();
    await client.close();
    assert.equal(
      workers.flatMap(({ failures }) => failures),
      [],
    );
  }
});

test('the checker sees each rule broken', ({ history }) => {
  if (!skipUnless(history !== undefined, 'there is no history')) return;
  const { claims, dead } = history;
  const last = claims.findLast(({ action, outcome }) => action === 'done' && outcome === 'ok');
  const again = {
    offset: last.offset,
    fence: claims.at(-1).fence + 1,
    attempt: last.attempt + 1,
    at: Infinity,
  };
  const unacked = claims.map((claim) => (claim === last ? { ...claim, outcome: undefined } : claim));
  const broken = {
    'handed out after its done': { claims: [...claims, again] },
    'two valid claims': { claims: [...unacked, { ...again, at: last.renewedAt }] },
    'left without being done': { claims: claims.filter(({ offset }) => offset !== last.offset) },
    'attempts went down': { claims: [...unacked, { ...again, attempt: last.attempt }] },
    'worked out of order': { claims: claims.map((claim) => ({ ...claim, workedAt: -claim.workedAt })) },
    '1 dead letters of': { dead: [...dead, last.offset] },
  };
  for (const [rule, change] of Object.entries(broken)) {
    const found = violationsOf({ ...history, ...change });
    assert.ok(
      found.some((sentence) => sentence.startsWith(rule)),
      rule,
    );
  }
});

// The workers in TypeScript run this same file, which the runner has bundled.
if (process.argv[2] === 'worker') await runWorker(process.argv[3], process.argv[4]);
else test.run();
