// Lists, status, cancellation and dead letters in groups that skip jobs.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../../src/client/client.ts';
import { serve } from '../../../support/in-process.ts';
import { endAll } from '../../../support/sidecar.ts';
import { errorOf, job, offsetsOf, Queue } from './support.ts';

const test = suite('features/groups/search/skipped');
let server = null;
let client = null;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
});
test.after(async () => {
  await client.close();
  await endAll();
});

for (const limit of [{ maxHeldPerKey: 1 }, { byKey: true }]) {
  const settings = { fair: true, ...limit };
  const name = JSON.stringify(settings);

  /** Job 0 is running, 1 to 3 are skipped, and 4 is dead. */
  async function withSkipped() {
    const queue = await Queue.create(
      client,
      ['a', 'a', 'a', 'a', 'b'].map((key) => job(key)),
      settings,
    );
    const [{ token }] = await queue.claim();
    assert.equal(await queue.fail(1), [4]);
    return { queue, finishFirst: () => client.settle(queue.log, 'mail', { token }) };
  }

  test(`${name}: skipped jobs are listed and described as waiting, and can be canceled`, async () => {
    const { queue, finishFirst } = await withSkipped();
    const page = await queue.call('listJobs', { state: 'waiting', limit: 2 });
    assert.equal([offsetsOf(page.jobs), page.next], [[1, 2], 3]);
    assert.equal(await queue.offsets({ key: 'a', limit: 1 }), [0, 1, 2, 3]);
    const { state, outcome } = await queue.call('describeJob', 2);
    assert.equal([state, outcome], ['waiting', null]);
    assert.match((await errorOf(queue.call('retryJob', 2))).message, 'is waiting');
    const waited = queue.call('waitForJob', 2, { maxWaitMs: 20_000 });
    await queue.call('cancelJob', 2);
    assert.is((await waited).outcome, 'canceled');
    const found = await queue.call('findJobs', { state: 'waiting', limit: 1 });
    assert.is((await queue.call('cancelJobs', found)).changed, 1);
    await finishFirst();
    assert.equal(await queue.work(1), [3]);
    assert.equal(await queue.offsets(), [4]);
  });

  test(`${name}: a purge counts and cancels skipped jobs`, async () => {
    const { queue } = await withSkipped();
    assert.is((await queue.call('purge')).canceled, 4);
    assert.is((await queue.call('describeJob', 2)).outcome, 'canceled');
  });

  test(`${name}: jobs that died out of offset order are found, and keep their key when retried`, async () => {
    const { queue, finishFirst } = await withSkipped();
    await finishFirst();
    await queue.fail(3, (offset) => `error ${offset}`);
    assert.equal(offsetsOf((await queue.call('listJobs', { state: 'dead' })).jobs), [4, 1, 2, 3]);
    assert.is((await queue.call('describeJob', 2)).error, 'error 2');
    await queue.call('discardJob', 2);
    assert.is((await queue.call('retryJobs', await queue.call('findJobs', { key: 'a' }))).changed, 2);
    assert.equal(
      (await queue.claim(10)).map(({ record }) => record.offset),
      [1],
    );
    assert.is((await queue.call('retryDead')).retried, 1);
    assert.equal(await queue.work(1), [4]);
    const outcomes = [2, 3, 4].map(async (offset) => (await queue.call('describeJob', offset)).outcome);
    assert.equal(await Promise.all(outcomes), ['discarded', null, 'done']);
  });
}

test.run();
