// Queues that are created concurrently, partially, or on an existing log, and rollouts that change them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serve } from '../../../support/sidecar.ts';
import { admin, DAY_MS, describeGroup, eventually, GROUP, JOURNAL, QUEUE, testEachLanguage } from './app.ts';
import { loseResponse } from './lose-response.ts';

const test = suite('client/tasks/faults/creation');
const REQUESTS_MIN = 6;

function checkComplete(server, name) {
  return admin(server, async (client) => {
    const { fair, maxAttempts, labels } = await client.groups.describe(name, GROUP);
    const { dropRead } = await client.logs.settings(name);
    const { keyIndex, retainMs } = await client.logs.settings(`${name}.tasks.steps`);
    assert.equal(
      { name, fair, maxAttempts, labels: Object.keys(labels), dropRead, keyIndex, retainMs },
      {
        name,
        fair: true,
        maxAttempts: 50,
        labels: [],
        dropRead: true,
        keyIndex: true,
        retainMs: 30 * DAY_MS,
      },
    );
  });
}

testEachLanguage(test, 'eight processes create one queue at once', async (apps) => {
  const server = await serve();
  const languages = [...Array(6).fill(apps.language), apps.otherLanguage, apps.otherLanguage];
  const all = await Promise.all(languages.map((language) => apps.start(server, { language })));
  for (const app of all) app.begin('work');
  const ids = await Promise.all(all.map((app, order) => app.enqueue(order)));
  for (const [order, id] of ids.entries()) await apps.checkDone(all[0], { order, id });
  await checkComplete(server, QUEUE);
  assert.equal(all.map(({ stderr }) => stderr).filter(Boolean), []);
});

testEachLanguage(test, 'another process completes a creation that stopped at any request', async (apps) => {
  const server = await serve();
  const [first, second] = await Promise.all([
    apps.start(server),
    apps.start(server, { language: apps.otherLanguage }),
  ]);
  for (let count = 0; ; count++) {
    const name = `stopped-${count}`;
    let release = null;
    const proxy = await loseResponse(server, count, () => new Promise((resolve) => (release = resolve)));
    await first.define({ name, address: proxy.address });
    // The first process stands for one that has crashed, so its call may time out while it is stopped.
    const enqueued = first.enqueue('first');
    await Promise.race([enqueued, proxy.lost]);
    await second.define({ name, address: server.address });
    await second.enqueue('second');
    await checkComplete(server, name);
    release?.();
    await Promise.allSettled([enqueued]);
    if (!proxy.hasLost()) return assert.ok(count >= REQUESTS_MIN);
  }
});

testEachLanguage(test, 'the first enqueue stores one job, whichever response is lost', async (apps) => {
  const server = await serve();
  const app = await apps.start(server);
  for (let count = 0; ; count++) {
    const name = `lost-${count}`;
    const proxy = await loseResponse(server, count, () => {});
    await app.define({ name, address: proxy.address });
    await app.enqueue(name);
    await checkComplete(server, name);
    assert.is((await admin(server, (client) => client.logs.describe(name))).committedEnd, 1);
    if (!proxy.hasLost()) return assert.ok(count >= REQUESTS_MIN);
  }
});

testEachLanguage(test, 'existing logs get no deletion, and the worker warns', async (apps) => {
  const server = await serve();
  await admin(server, async (client) => {
    await client.logs.create(QUEUE);
    await client.logs.ensure(JOURNAL, { keyIndex: true });
    const app = await apps.start(server, { checkpointsMs: DAY_MS });
    const id = await app.enqueue(1);
    await app.drain();
    await apps.checkDone(app, { id, order: 1 });
    for (const log of [QUEUE, JOURNAL]) {
      const { dropRead, retainMs, retainBytes } = await client.logs.settings(log);
      assert.equal([log, dropRead, retainMs, retainBytes], [log, false, 0, 0]);
    }
    await eventually(() => /drop.read/i.test(app.stderr));
  });
});

testEachLanguage(test, 'a worker does not undo the changes of an operator', async (apps) => {
  const server = await serve();
  await (await apps.start(server)).drain();
  await admin(server, async (client) => {
    await client.logs.alter(QUEUE, { dropRead: false });
    await client.logs.alter(JOURNAL, { retainMs: 90 * DAY_MS });
    await client.groups.alter(QUEUE, GROUP, { maxHeld: 3 });
    await (await apps.start(server)).drain();
    assert.is((await client.logs.settings(QUEUE)).dropRead, false);
    assert.is((await client.logs.settings(JOURNAL)).retainMs, 90 * DAY_MS);
    assert.is((await describeGroup(server)).maxHeld, 3);
  });
});

testEachLanguage(test, 'an old worker keeps the tasks and crons of a new release', async (apps) => {
  const server = await serve();
  const next = await apps.start(server, { tasks: ['order', 'refund'], crons: ['added'], maxAttempts: 2 });
  await next.drain();
  const old = await apps.start(server, { crons: ['removed'], maxAttempts: 1 });
  const known = { order: 'known', id: await old.enqueue('known') };
  assert.is((await describeGroup(server)).maxAttempts, 2, 'enqueueing must not change settings');
  const unknown = { order: 'unknown', id: await next.enqueue('unknown') };
  old.begin('work');
  await apps.checkDone(old, known);
  await eventually(async () => (await describeGroup(server)).delayed === 1);
  await old.kill();
  assert.is((await describeGroup(server)).maxAttempts, 1);

  const restarted = await apps.start(server, {
    tasks: ['order', 'refund'],
    crons: ['added'],
    maxAttempts: 2,
  });
  await admin(server, async (client) => {
    // Skips the rest of the snooze. On a slow machine, the snooze may be over already.
    const snoozed = await client.groups.findJobs(QUEUE, GROUP, { state: 'delayed' });
    await client.groups.runJobs(QUEUE, GROUP, snoozed);
    await client.cron.run(QUEUE, 'added');
    await restarted.drain();
    assert.equal(
      (await client.cron.list(QUEUE)).map(({ name }) => name),
      ['added', 'removed'],
    );
  });
  await apps.checkDone(restarted, unknown);
  apps.checkSteps('added');
  assert.is((await describeGroup(server)).maxAttempts, 2);
});

test.run();
