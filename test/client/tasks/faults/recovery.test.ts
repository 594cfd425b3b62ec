// Tasks that are in progress when a worker freezes, or when the server is replaced.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster, transferLeader } from '../../../support/cluster.ts';
import { S3Mock } from '../../../support/s3-mock.ts';
import { freeAddress, run, serve, temporaryFolder } from '../../../support/sidecar.ts';
import { admin, describeGroup, eventually, JOURNAL, QUEUE, testEachLanguage } from './app.ts';
import { loseResponse } from './lose-response.ts';

const test = suite('client/tasks/faults/recovery');
const POINTS = ['start', 'in charge', 'after charge', 'in mail', 'after mail'];
/** A read, the mark, four emits and two steps. */
const REQUESTS_PER_JOB = 8;

/** Pauses one job at each point of the handler, and follows its output from `reading`. */
async function pauseEverywhere(apps, worker, reading = worker) {
  worker.begin('work', { parallel: 2 * POINTS.length });
  const jobs = await Promise.all(POINTS.map((point) => apps.runUntil(worker, `paused ${point}`, point)));
  return jobs.map((job) => ({ ...job, reader: reading.begin('output', { id: job.id }) }));
}

async function command(...args) {
  const { code, stderr } = await run(args);
  assert.is(code, 0, stderr);
}

testEachLanguage(
  test,
  'a frozen worker that resumes runs no stored step and adds no output',
  async (apps) => {
    const server = await serve();
    const frozen = await apps.start(server, { leaseMs: 2000 });
    const successor = await apps.start(server, { language: apps.otherLanguage });
    const jobs = await pauseEverywhere(apps, frozen, successor);
    frozen.child.kill('SIGSTOP');
    await eventually(async () => (await describeGroup(server)).held === 0);
    await successor.drain(POINTS.length);
    for (const job of jobs) await apps.checkDone(successor, job);
    for (const job of jobs) job.resume();
    frozen.child.kill('SIGCONT');
    for (const job of jobs) {
      await eventually(
        () => apps.valuesAt(job.order, 'exit').length === apps.valuesAt(job.order, 'start').length,
      );
      await apps.checkDone(frozen, job);
    }
  },
);

testEachLanguage(
  test,
  'a step that ignores a refused emit is not stored with partial output',
  async (apps) => {
    const app = await apps.start(await serve(), { timeoutMs: 1500 });
    app.begin('work');
    await apps.checkDone(app, { order: 'slow', id: await app.enqueue('slow', { timesOut: true }) });
  },
);

testEachLanguage(test, 'a lost response duplicates no checkpoint and no output', async (apps) => {
  const proxy = await loseResponse(await serve(), 0, () => {});
  const app = await apps.start(proxy);
  app.begin('work');
  for (let count = 0; count < REQUESTS_PER_JOB; count++) {
    const job = await apps.runUntil(app, count, 'start');
    proxy.loseAfter(count);
    job.resume();
    await eventually(proxy.hasLost);
    await apps.checkDone(app, job);
  }
});

testEachLanguage(test, 'a delayed job that a restore repeats has the same step keys', async (apps) => {
  const [backup, dataDir] = ['backup', 'restored'].map((name) => join(temporaryFolder(), name));
  const runDelayed = async (server, language) => {
    await admin(server, async (client) => {
      for (const { id } of (await client.schedules.list(QUEUE)).records)
        await client.schedules.run(QUEUE, id);
    });
    await eventually(async () => (await describeGroup(server)).backlog === 2);
    await (await apps.start(server, { language })).drain();
    return apps.valuesAt('same', 'in charge').slice(-2).sort();
  };
  const server = await serve();
  const app = await apps.start(server);
  for (let count = 0; count < 2; count++) await app.enqueue('same', { afterMs: 3_600_000 });
  await command('backup', backup, '--data-dir', server.dataDir);
  const keys = await runDelayed(server, apps.language);
  assert.is(new Set(keys).size, 2);
  await command('restore', backup, '--data-dir', dataDir);
  assert.equal(await runDelayed(await serve({ dataDir }), apps.otherLanguage), keys);
  assert.is(apps.valuesAt('same', 'in charge').length, 4);
});

testEachLanguage(test, 'a restore keeps checkpoints, and rejects the ids of reused offsets', async (apps) => {
  const [backup, dataDir] = ['backup', 'restored'].map((name) => join(temporaryFolder(), name));
  const server = await serve({ listen: await freeAddress() });
  // The restored server waits for the lease of the running job to expire.
  const app = await apps.start(server, { leaseMs: 10_000 });
  app.begin('work', { parallel: 4 });
  const kept = await apps.runUntil(app, 'kept', 'after charge');
  await command('backup', backup, '--data-dir', server.dataDir);
  const lost = await apps.runUntil(app, 'lost', 'in charge');
  const lostDelayed = await app.enqueue('lost delayed', { afterMs: 3_600_000 });
  const staleReader = app.begin('output', { id: lost.id });
  await server.end('SIGKILL');
  await command('restore', backup, '--data-dir', dataDir);
  await serve({ dataDir, listen: server.address });
  kept.resume('again');
  lost.resume();

  const reused = await apps.runUntil(app, 'reused', 'after charge');
  await app.enqueue('new delayed', { afterMs: 3_600_000 });
  for (const id of [lost.id, lostDelayed]) {
    assert.is(await app.call('isKnown', { id }), false);
    assert.is(await app.call('cancel', { id }), false);
  }
  reused.resume();
  await apps.checkDone(app, reused);
  await app.failure('result', { id: lost.id });
  const staleOutput = await staleReader().catch((error) => [error.message]);
  assert.not.match(staleOutput.join(), apps.checkSteps('reused')[0]);
  const id = await eventually(() => apps.valuesAt('kept', 'start').find((seen) => seen !== kept.id));
  await apps.checkDone(app, { order: 'kept', id });
});

testEachLanguage(test, 'ids, checkpoints and readers survive a bucket takeover', async (apps) => {
  const store = await S3Mock.start();
  try {
    const args = ['--bucket', store.url('tasks'), '--bucket-interval', '10ms'];
    const options = { args, env: store.env, listen: await freeAddress() };
    const server = await serve(options);
    const app = await apps.start(server);
    const jobs = await pauseEverywhere(apps, app);
    await server.end('SIGKILL');
    for (const job of jobs) job.resume(job.order.includes('after') ? 'again' : 'continue');
    await serve(options);
    for (const job of jobs) await apps.checkDone(app, job);
  } finally {
    store.close();
  }
});

testEachLanguage(test, 'ids, checkpoints and readers survive the loss of the leader', async (apps) => {
  const cluster = await TestCluster.start(3);
  const [leader, survivor] = cluster.nodes;
  const app = await apps.start({ address: cluster.addresses.join() });
  const jobs = await pauseEverywhere(apps, app);
  for (const log of [QUEUE, JOURNAL]) {
    await cluster.voters(log, 3);
    await admin(leader, (client) => transferLeader(client, log, leader.name));
  }
  const orders = Array.from({ length: 20 }, (_, i) => `concurrent ${i}`);
  const receipts = orders.map((order) => app.begin('enqueue', { input: { order } }));
  await leader.end('SIGKILL');
  for (const job of jobs) job.resume(job.order.includes('after') ? 'again' : 'continue');
  for (const [i, order] of orders.entries()) jobs.push({ order, id: await receipts[i]() });
  for (const job of jobs) await apps.checkDone(app, job);
  assert.is((await describeGroup(survivor)).nextOffset, jobs.length);
});

test.run();
