// A by-key group that release 0.5 has left with running, retrying and 10,000 waiting jobs, before and after the
// upgrade to active version 5.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { App, cleanUp, pushing } from '../features/push/app.ts';
import { Sqs } from '../http/sqs/support.ts';
import { serve } from '../support/sidecar.ts';
import { current, testEachRelease, withClient } from './release.ts';
import { upgrade } from './versions.ts';

const test = suite('releases/fair');
test.after.each(cleanUp);

const NAMES = ['orders', 'ship'] as const;
const HOUR_MS = 3_600_000;
/** 100 tenants have more waiting jobs than the release looks past. */
const IMPORTS = Array.from({ length: 10_500 }, (_, i) => ({ key: `tenant-${i % 100}`, value: '' }));
const LATE = { key: 'late', value: '' };

/** Claims over HTTP, so that the leases do not end with a connection. */
async function claimAll(address) {
  const response = await fetch(`http://${address}/v1/logs/orders/groups/ship/claim?limit=1000`, {
    method: 'POST',
  });
  assert.is(response.status, 200);
  return (await response.json()).records;
}

/** Job 0 waits for its retry. Returns the first job of each other tenant, which is running. */
async function leaveJobs(client, address) {
  await client.logs.create('orders');
  await client.groups.create(...NAMES, { byKey: true, leaseMs: HOUR_MS });
  await client.produce('orders', [...IMPORTS, LATE]);
  const [failed, ...running] = await claimAll(address);
  assert.is(running.length, 99);
  await client.settle(...NAMES, { token: failed.token, action: 'again', delayMs: HOUR_MS });
  return running;
}

async function checkRefused({ client, server, statusWhen }) {
  for (const settings of [{ fair: true }, { maxHeldPerKey: 2 }]) {
    for (const request of [
      () => client.groups.alter(...NAMES, settings),
      () => client.groups.create('orders', 'new', settings),
    ]) {
      const error = await request().then(assert.unreachable, (refusal) => refusal);
      assert.is(error.name, 'UNSUPPORTED_FEATURE', error.message);
      assert.match(error.message, 'sidelog upgrade finalize');
    }
  }
  const queue = { QueueName: 'q', Attributes: { SidelogFair: 'true' } };
  const refusal = await new Sqs(server.address).refused('CreateQueue', queue, 'UnsupportedOperation');
  assert.match(refusal, 'sidelog upgrade finalize');
  assert.match((await statusWhen(({ state }) => state === 'blocked')).lastError, 'sidelog upgrade finalize');
  await client.groups.alter(...NAMES, { fair: false, maxHeldPerKey: 0 });
}

/** Finishes all jobs. Each must be the first unfinished job of its tenant. */
async function drainInOrder(client, address, running) {
  const done = new Set();
  await client.groups.runJob(...NAMES, 0);
  for (let jobs = running, round = 0; jobs.length > 0; jobs = await claimAll(address), round++) {
    for (const { offset } of jobs) {
      const isNext = offset < 100 || offset === IMPORTS.length || done.has(offset - 100);
      assert.ok(isNext && !done.has(offset), `job ${offset} is out of order`);
    }
    const outcomes = await client.settle(
      ...NAMES,
      jobs.map(({ token }) => ({ token })),
    );
    assert.equal([...new Set(outcomes)], ['ok']);
    for (const { offset } of jobs) done.add(offset);
    if (round === 50) await client.groups.alter(...NAMES, { fair: true });
  }
  assert.is(done.size, IMPORTS.length + 1);
  assert.is((await client.groups.describe(...NAMES)).backlog, 0);
}

async function upgradeByKeyGroup(release) {
  const old = await serve({ program: release.program });
  const { dataDir } = old;
  const running = await withClient(release, old.address, (client) => leaveJobs(client, old.address));
  await old.end();

  const { url } = await App.start();
  const trial = await pushing(url, ['fair=true'], [], dataDir);
  await checkRefused(trial);
  assert.equal(await claimAll(trial.server.address), []);
  await trial.server.end();
  const rolledBack = await serve({ dataDir, program: release.program });
  assert.equal(await claimAll(rolledBack.address), []);
  await rolledBack.end();

  const { server, statusWhen } = await pushing(url, ['fair=true'], [], dataDir);
  assert.is((await upgrade(server.address, '--yes')).code, 0);
  await statusWhen(({ state }) => state === 'active');
  const late = await claimAll(server.address);
  assert.equal(
    late.map(({ key }) => key),
    [LATE.key],
  );
  await server.end('SIGKILL');
  const { address } = await serve({ dataDir });
  await withClient(current, address, (client) => drainInOrder(client, address, [...running, ...late]));
}

testEachRelease(
  test,
  'a by-key group refuses fairness until the upgrade, and keeps its order after it',
  upgradeByKeyGroup,
  ({ activeVersion }) => activeVersion === 4,
);

test.run();
