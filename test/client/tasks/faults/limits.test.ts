// Tasks under disk budgets, the memory budget and minimal permissions.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serve, temporaryFolder } from '../../../support/sidecar.ts';
import { admin, describeGroup, eventually, JOURNAL, QUEUE, testEachLanguage } from './app.ts';

const test = suite('client/tasks/faults/limits');
const MIB = 1024 * 1024;
const padding = 'x'.repeat(200_000);

const metricsOf = async ({ address }) => (await fetch(`http://${address}/metrics`)).text();

function untilRefusedTwice(server) {
  return eventually(async () => Number(/code="STORAGE_FULL"} (\d+)/.exec(await metricsOf(server))?.[1]) >= 2);
}

function serveWithoutAdmin(dataDir) {
  const policy = join(temporaryFolder(), 'policy.csv');
  writeFileSync(policy, `p, local, ${QUEUE}*, produce\np, local, ${QUEUE}*, consume\n`);
  return serve({ dataDir, args: ['--policy', policy] });
}

testEachLanguage(test, 'enqueueing to a full queue waits until workers have made room', async (apps) => {
  const server = await serve();
  const app = await apps.start(server);
  const jobs = [];
  for (let order = 0; order < 6; order++) jobs.push({ order, id: await app.enqueue(order, { padding }) });
  await admin(server, (client) => client.logs.alter(QUEUE, { budgetBytes: MIB }));
  const enqueued = app.begin('enqueue', { input: { order: 'later' } });
  await untilRefusedTwice(server);
  app.begin('work');
  jobs.push({ order: 'later', id: await enqueued() });
  for (const job of jobs) await apps.checkDone(app, job);
  assert.is((await describeGroup(server)).nextOffset, jobs.length);
});

testEachLanguage(test, 'a step does not return while the journal log is full', async (apps) => {
  const server = await serve();
  const app = await apps.start(server);
  app.begin('work');
  const job = await apps.runUntil(app, 'first', 'in mail');
  await admin(server, async (client) => {
    for (let i = 0; i < 6; i++) await client.produce(JOURNAL, { value: padding });
    await client.logs.alter(JOURNAL, { budgetBytes: MIB });
    job.resume();
    await untilRefusedTwice(server);
    assert.equal(apps.valuesAt(job.order, 'after mail'), []);
    await client.logs.alter(JOURNAL, { budgetBytes: 0 });
  });
  await apps.checkDone(app, job);
});

testEachLanguage(test, 'large checkpoints are replayed under the smallest memory budget', async (apps) => {
  const server = await serve({ args: ['--memory-budget', '128MiB'] });
  const app = await apps.start(server);
  const orders = Array.from({ length: 100 }, (_, order) => order);
  app.begin('work', { parallel: orders.length });
  const jobs = await Promise.all(
    orders.map((order) => apps.runUntil(app, order, 'after charge', { padding })),
  );
  for (const job of jobs) job.resume('again');
  await Promise.all(jobs.map((job) => apps.checkDone(app, job)));
  assert.match(await metricsOf(server), /^sidelog_memory_evicted_bytes_total [1-9]/m);
});

testEachLanguage(test, 'produce and consume suffice for an existing queue', async (apps) => {
  const first = await serve();
  const deploy = await apps.start(first);
  await deploy.drain();
  await deploy.kill();
  await first.end();
  const server = await serveWithoutAdmin(first.dataDir);
  const app = await apps.start(server, { maxAttempts: 7, checkpointsMs: 3_600_000, crons: ['nightly'] });
  app.begin('work');
  const job = await apps.runUntil(app, 'delayed', 'after charge', { afterMs: 1 });
  job.resume('again');
  await apps.checkDone(app, job);
  await eventually(() => /admin/.test(app.stderr));
  assert.is((await describeGroup(server)).maxAttempts, 50);
});

testEachLanguage(test, 'creating a queue without admin fails and names the permission', async (apps) => {
  const server = await serveWithoutAdmin();
  const app = await apps.start(server);
  assert.match(await app.failure('enqueue', { input: { order: 1 } }), /admin/);
  assert.match(await app.failure('work'), /admin/);
  assert.equal(await admin(server, (client) => client.logs.list({ prefix: QUEUE })), []);
});

test.run();
