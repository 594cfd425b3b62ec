// A group that 0.3 has left with open, delayed and dead jobs: beside that release, and after the upgrade.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JOBS_VERSION } from '../../src/node/active-version.ts';
import { Sqs } from '../http/sqs/support.ts';
import { TestCluster, transferLeader } from '../support/cluster.ts';
import { endAll, serve, until } from '../support/sidecar.ts';
import { current, hasModules, testEachRelease, untilHealthy, withClient } from './release.ts';
import { activeVersionAt, checkTurnedAway, upgrade } from './versions.ts';

const test = suite('releases/jobs');

test.after.each(endAll);

const NAMES = ['jobs', 'mail'] as const;
const HOUR_MS = 3_600_000;
const WAIT_MS = 60_000;

const lacksJobs = (release) => hasModules(release) && release.activeVersion < JOBS_VERSION;

async function work(client, settlement = {}) {
  const [job] = await client.claim(...NAMES, { maxWaitMs: 10_000 });
  await client.settle(...NAMES, { token: job.token, ...settlement });
  return `${job.record.value} ${job.attempt}`;
}

function untilDead(client, count) {
  return until(async () => (await client.groups.describe(...NAMES)).dead === count, WAIT_MS);
}

/** Offsets 0 to 4 are done, dead, dead, delayed and held. Returns the token of the last. */
async function leaveJobs(client, address) {
  await client.logs.create('jobs');
  await client.groups.create(...NAMES, { byKey: true, leaseMs: HOUR_MS, maxAttempts: 2 });
  const values = ['done', 'dead', 'mended', 'delayed', 'held'];
  await client.produce(
    'jobs',
    values.map((value) => ({ key: value, value })),
  );
  await work(client);
  await work(client, { action: 'dead', error: 'no such user' });
  await work(client, { action: 'dead', error: 'no route' });
  await work(client, { action: 'again', delayMs: HOUR_MS, error: 'busy' });
  await untilDead(client, 2);
  const [{ token }] = await client.claim(...NAMES);
  await detach(address, token);
  return token;
}

/** After an extension over HTTP the lease belongs to no connection, and runs its full time. */
async function detach(address, token) {
  const request = { method: 'POST', body: JSON.stringify({ token }) };
  assert.ok((await fetch(`http://${address}/v1/logs/jobs/groups/mail/extend`, request)).ok);
}

/** A further job fails twice and dies, so that this leader writes each kind of entry that both builds know. */
async function failOnce(client, dead) {
  await client.produce('jobs', { value: 'bad' });
  await work(client, { action: 'again', delayMs: 1, error: 'x'.repeat(2_000) });
  assert.is(await work(client, { action: 'again' }), 'bad 2');
  await untilDead(client, dead);
}

async function checkRefused(...attempts) {
  for (const attempt of attempts) {
    const error = await attempt().then(assert.unreachable, (refusal) => refusal);
    assert.is(error.name, 'UNSUPPORTED_FEATURE', error.message);
    assert.match(error.message, 'sidelog upgrade finalize');
  }
}

const snooze = (client, token) => () => client.settle(...NAMES, { token, action: 'snooze', delayMs: 1 });

/** What somebody does whom an alert has woken. `dead` letters wait before it. */
async function mend(client, token, dead) {
  const { groups } = client;
  const { jobs } = await groups.listJobs(...NAMES, { state: 'dead' });
  assert.equal([jobs.length, jobs[1].offset, jobs[1].error], [dead, 2, 'no route']);
  await groups.alter(...NAMES, { maxAttempts: 5 });
  await groups.retryJob(...NAMES, 2);
  assert.is(await work(client), 'mended 1');
  assert.is((await groups.describeJob(...NAMES, 3)).state, 'delayed');
  await groups.runJob(...NAMES, 3);
  assert.is(await work(client), 'delayed 2');
  await snooze(client, token)();
  assert.is(await work(client), 'held 1');
}

async function checkMended(client, dead) {
  const { done, backlog, deadWaiting, maxAttempts } = await client.groups.describe(...NAMES);
  assert.equal([done, backlog, deadWaiting, maxAttempts], [4, 0, dead - 1, 5]);
  assert.is((await client.groups.retryDead(...NAMES)).retried, dead - 1);
}

async function onOneNode(release) {
  const old = await serve({ program: release.program });
  const { dataDir } = old;
  const token = await withClient(release, old.address, (client) => leaveJobs(client, old.address));
  await old.end();

  const trial = await serve({ dataDir });
  await withClient(current, trial.address, async (client) => {
    await failOnce(client, 3);
    await checkRefused(snooze(client, token));
    const refusal = await client.groups.alter('jobs', 'mistyped', { paused: true }).catch((error) => error);
    assert.is(refusal.name, 'GROUP_NOT_FOUND');
  });
  await trial.end();
  const back = await serve({ dataDir, program: release.program });
  await withClient(release, back.address, (client) => failOnce(client, 4));
  await back.end();

  const server = await serve({ dataDir });
  await withClient(current, server.address, (client) => mend(client, token, 4));
  await server.end();
  await checkTurnedAway(release, dataDir);
  await withClient(current, (await serve({ dataDir })).address, (client) => checkMended(client, 4));
}

async function inCluster(release) {
  const cluster = await TestCluster.start(3, { program: release.program });
  const [first, second, third] = cluster.nodes;

  const token = await withClient(release, first.address, (client) => leaveJobs(client, first.address));
  async function renew(node) {
    await untilHealthy(cluster);
    await node.end();
    node.options = { program: current.program };
    await node.start();
    await untilHealthy(cluster);
  }

  await renew(first);
  await withClient(current, first.address, async (client) => {
    for (const [at, { name }] of [first, second].entries()) {
      await transferLeader(client, 'jobs', name);
      await failOnce(client, 3 + at);
      const { held, delayed, deadWaiting } = await client.groups.describe(...NAMES);
      assert.equal([held, delayed, deadWaiting], [1, 1, 3 + at]);
      await checkRefused(
        snooze(client, token),
        () => client.groups.alter(...NAMES, { paused: true }),
        () => client.groups.retryJob(...NAMES, 2),
      );
    }
  });
  const refusal = await new Sqs(first.address).refused(
    'CreateQueue',
    { QueueName: 'q' },
    'UnsupportedOperation',
  );
  assert.match(refusal, 'sidelog upgrade finalize');
  for (const node of [second, third]) await renew(node);
  await until(
    async () => (await upgrade(first.address, '--yes')).stdout.includes('"upgraded":true'),
    WAIT_MS,
  );
  await until(async () => (await activeVersionAt(third.address)) === current.activeVersion, WAIT_MS);
  await new Sqs(third.address).call('CreateQueue', { QueueName: 'q' });
  await withClient(current, third.address, (client) => mend(client, token, 4));
  await second.end('SIGKILL');
  await withClient(current, first.address, (client) => checkMended(client, 4));
}

testEachRelease(test, 'a single node can go back until a group is changed', onOneNode, lacksJobs);
testEachRelease(
  test,
  'both builds lead a group in turn, and the upgrade keeps its jobs',
  inCluster,
  lacksJobs,
);

test.run();
