// 300 tenants share a fair group on three real nodes. The leader is killed, the log is trimmed, and the cluster is
// restored from a backup that was taken under load.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../../src/client/client.ts';
import { TestCluster } from '../../../support/cluster.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { endAll, run, temporaryFolder, until } from '../../../support/sidecar.ts';

const test = suite('features/groups/lanes/tenants');
const clients = [];

async function closeClients() {
  await Promise.allSettled(clients.splice(0).map((client) => client.close({ timeoutMs: 0 })));
}

test.after(async () => {
  await closeClients();
  await endAll();
});

const NAMES = ['jobs', 'mail'] as const;
const LIMIT = 3;
const WAIT_MS = 120_000;
/** Five tenants' imports fill the start of the log, and ten jobs of each of the 300 tenants follow. */
const IMPORTED = 2_000;
const JOBS = Array.from({ length: IMPORTED + 3_000 }, (_, offset) => ({
  key: `tenant-${offset < IMPORTED ? Math.floor(offset / 400) : offset % 300}`,
  value: `${offset}`,
}));
const CANCELED = [1_199, 1_599, 1_999];
const alwaysFails = (offset) => offset % 101 === 50;

/** The handlers of all workers, and what they have seen. */
class Handlers {
  /** The result of each successful attempt, in the order in which the attempts ended. */
  successes = [];
  mostRunning = 0;
  started = 0;
  /** Handlers beyond this count wait, so that every fault meets running and skipped jobs. */
  allowed = 0;
  errors = [];
  #running = new Set();
  #prng = new Prng(testSeed('features/groups/lanes/tenants'));
  #stopping = null;

  async start({ addresses }) {
    this.#stopping = new AbortController();
    const { signal } = this.#stopping;
    for (const i of addresses.keys()) {
      const address = [...addresses.slice(i), ...addresses.slice(0, i)];
      const client = await connect({ address, requestTimeoutMs: WAIT_MS });
      clients.push(client);
      const options = { parallel: 20, signal, shutdownTimeoutMs: 0, onError() {} };
      client
        .work(...NAMES, (record, job) => this.#handle(record, job), options)
        .catch((error) => signal.aborted || this.errors.push(error));
    }
  }

  async stop() {
    this.#stopping.abort();
    await closeClients();
    await until(() => this.#running.size === 0, WAIT_MS);
  }

  /** Lets further jobs run, and resolves when half of them have started. */
  advance(count) {
    this.allowed = this.started + count;
    return until(() => this.started >= this.allowed - count / 2, WAIT_MS);
  }

  async #handle({ key, offset, value }, { signal, attempt }) {
    const job = { key: `${key}`, signal };
    const number = this.started++;
    this.#running.add(job);
    // A job whose signal is aborted may have lost its lease, and no longer counts.
    const ofKey = [...this.#running].filter((other) => other.key === job.key && !other.signal.aborted);
    this.mostRunning = Math.max(this.mostRunning, ofKey.length);
    do await sleep(this.#prng.between(1, 10));
    while (number >= this.allowed && !signal.aborted);
    this.#running.delete(job);
    if (alwaysFails(offset) || (attempt === 1 && offset % 17 === 0)) throw new Error('the job failed');
    const result = `${value}/${number}`;
    this.successes.push({ offset, result });
    return result;
  }
}

async function sidelog(...args) {
  const { code, stderr } = await run(args);
  assert.is(code, 0, stderr);
}

async function killLeader(cluster, handlers) {
  const leader = await cluster.leaderOf('jobs');
  await handlers.advance(400);
  await leader.end('SIGKILL');
  await leader.start();
}

async function backUpAndRestore(cluster, handlers) {
  const backup = join(temporaryFolder(), 'backup');
  await handlers.advance(400);
  await sidelog('backup', backup, '--data-dir', (await cluster.leaderOf('jobs')).dataDir);
  const successesInBackup = handlers.successes.length;
  await handlers.advance(400);
  await cluster.stopAll('SIGKILL');
  await handlers.stop();
  // The restored group must run the later jobs again.
  handlers.successes.length = successesInBackup;
  for (const node of cluster.nodes) node.wipe();
  await sidelog('restore', backup, '--data-dir', cluster.nodes[0].dataDir);
  for (const node of cluster.nodes) await node.start();
  for (const log of ['jobs', 'jobs.mail.dead', 'jobs.mail.results']) await cluster.voters(log, 3);
  await handlers.start(cluster);
}

/** Checks the status of every job, and returns the number of jobs with each outcome. */
async function checkStatuses(client, { successes }, logStart) {
  const counts = { done: 0, dead: 0, canceled: 0, lost: 0 };
  const offsets = JOBS.keys();
  const check = async () => {
    for (const offset of offsets) {
      const { outcome, result, resultError } = await client.groups.describeJob(...NAMES, offset);
      const hasCause = {
        done: successes.some((one) => one.offset === offset && one.result === result),
        dead: alwaysFails(offset),
        canceled: CANCELED.includes(offset),
        lost: offset < logStart,
      };
      assert.ok(hasCause[outcome], `job ${offset} is ${outcome}, with the result ${result ?? resultError}`);
      counts[outcome]++;
    }
  };
  await Promise.all(Array.from({ length: 50 }, check));
  return counts;
}

test('every job ends with a true status, and no tenant exceeds its limit', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.nodes[0].ask(async (client) => {
    await client.logs.create('jobs', { replication: 3 });
    const retries = { leaseMs: 5_000, maxAttempts: 8, delayMs: 1, maxDelayMs: 10, isolation: false };
    await client.groups.create(...NAMES, {
      fair: true,
      maxHeldPerKey: LIMIT,
      resultsMs: 3_600_000,
      ...retries,
    });
    for (let at = 0; at < JOBS.length; at += 250) await client.produce('jobs', JOBS.slice(at, at + 250));
  });
  const handlers = new Handlers();
  await handlers.start(cluster);
  await handlers.advance(600);
  const hasOvertaken = handlers.successes.some(({ offset }) => offset >= IMPORTED);
  assert.ok(hasOvertaken, 'the small tenants waited for the imports');
  for (const offset of CANCELED) await clients[0].groups.cancelJob(...NAMES, offset);
  await clients[0].logs.trim('jobs', 250);
  await killLeader(cluster, handlers);
  await backUpAndRestore(cluster, handlers);
  const [client] = clients;
  await handlers.advance(400);
  const logStart = await client.logs.trim('jobs', 750);
  await killLeader(cluster, handlers);
  await killLeader(cluster, handlers);

  handlers.allowed = Infinity;
  const group = await until(
    () => client.groups.describe(...NAMES).then((now) => now.backlog === 0 && now),
    WAIT_MS,
  );
  const { done, dead, canceled, lost } = await checkStatuses(client, handlers, logStart);
  console.log(`\n# ${JSON.stringify({ done, dead, canceled, lost, attempts: handlers.started })}`);
  assert.equal([done, canceled, dead + lost], [group.done, CANCELED.length, group.dead + group.lost]);
  assert.ok(dead > 0 && lost > 0);
  assert.is(handlers.mostRunning, LIMIT);
  assert.equal(handlers.errors, []);
  await handlers.stop();
});

test.run();
