// Tasks whose job records or checkpoints are deleted.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readAll } from '../../../support/clients.ts';
import { serve } from '../../../support/sidecar.ts';
import {
  admin,
  DAY_MS,
  describeGroup,
  eventually,
  JOURNAL,
  QUEUE,
  retryDead,
  testEachLanguage,
  untilEmptied,
} from './app.ts';

const test = suite('client/tasks/faults/retention');

async function startWithDeadJob(apps, options) {
  const server = await serve();
  const app = await apps.start(server, options);
  app.begin('work');
  const job = await apps.runUntil(app, 'dead', 'after charge');
  job.resume('dead');
  await eventually(async () => (await describeGroup(server)).dead === 1);
  return { server, app, job };
}

/** The job is retried twice, because the mark of the first retry could hide the missing checkpoints. */
async function checkStaysDead(apps, server, app, { id, order }) {
  for (const deaths of [2, 3]) {
    assert.is((await retryDead(server)).retried, 1);
    await eventually(async () => {
      assert.is(apps.valuesAt(order, 'in charge').length, 1, 'the stored step ran again');
      return (await describeGroup(server)).dead === deaths;
    });
  }
  assert.match(await app.failure('result', { id }), /checkpoints/);
}

testEachLanguage(test, 'ids, checkpoints and output outlast drop-read and retry-dead', async (apps) => {
  const { server, app, job } = await startWithDeadJob(apps);
  const delayed = { order: 'delayed', id: await app.enqueue('delayed', { afterMs: 1 }) };
  await eventually(async () => (await describeGroup(server)).done === 1);
  await untilEmptied(server, QUEUE);
  await apps.checkDone(app, delayed);
  await app.kill();
  await retryDead(server);
  const other = await apps.start(server, { language: apps.otherLanguage });
  await other.drain();
  await apps.checkDone(other, job);
  assert.equal(apps.valuesAt(job.order, 'start'), [job.id, job.id]);
});

testEachLanguage(test, 'a job stays dead after an operator has shortened the retention', async (apps) => {
  const { server, app, job } = await startWithDeadJob(apps);
  await admin(server, (client) => client.logs.alter(JOURNAL, { retainMs: 1000 }));
  await untilEmptied(server, JOURNAL);
  await checkStaysDead(apps, server, app, job);
});

testEachLanguage(test, 'an expired job stays dead after a release has raised the retention', async (apps) => {
  const { server, app, job } = await startWithDeadJob(apps);
  await app.kill();
  await admin(server, (client) => client.logs.alter(JOURNAL, { retainMs: 1000 }));
  await untilEmptied(server, JOURNAL);
  const next = await apps.start(server, { checkpointsMs: DAY_MS });
  await next.drain();
  next.begin('work');
  await checkStaysDead(apps, server, next, job);
  await apps.checkDone(next, { order: 'new', id: await next.enqueue('new') });
});

testEachLanguage(test, 'a partial trim fails the job and its readers, but not later jobs', async (apps) => {
  const { server, app, job } = await startWithDeadJob(apps);
  await admin(server, async (client) => {
    const first = (await readAll(client, JOURNAL)).find(({ value }) => String(value) === '"start"');
    await client.logs.trim(JOURNAL, first.offset + 1);
  });
  assert.match(await app.failure('output', { id: job.id }), /OFFSET_OUT_OF_RANGE/);
  await checkStaysDead(apps, server, app, job);
  await apps.checkDone(app, { order: 'new', id: await app.enqueue('new') });
});

testEachLanguage(test, 'a worker recreates a journal log that was deleted during a step', async (apps) => {
  const server = await serve();
  const app = await apps.start(server);
  app.begin('work');
  const job = await apps.runUntil(app, 'first', 'in charge');
  await admin(server, (client) => client.logs.delete(JOURNAL));
  job.resume();
  await apps.checkDone(app, job);
  assert.is((await admin(server, (client) => client.logs.describe(JOURNAL))).retainMs, 30 * DAY_MS);
});

testEachLanguage(test, 'a recreated queue does not reuse ids, checkpoints or output', async (apps) => {
  const server = await serve();
  const app = await apps.start(server);
  const old = { order: 'old', id: await app.enqueue('old') };
  await app.drain();
  await apps.checkDone(app, old);
  await admin(server, (client) => client.logs.delete(QUEUE));
  const job = { order: 'new', id: await app.enqueue('new') };
  assert.is(await app.call('isKnown', { id: old.id }), false);
  assert.is(await app.call('cancel', { id: old.id }), false);
  await app.drain();
  await apps.checkDone(app, job);
  assert.not.equal(apps.valuesAt('new', 'in charge'), apps.valuesAt('old', 'in charge'));
  assert.is((await admin(server, (client) => client.logs.settings(QUEUE))).dropRead, true);
});

test.run();
