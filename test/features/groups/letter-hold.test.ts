// A retry only points at its dead letter. Retention must keep that letter, and any other removal must be reported.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { DEAD, ok, replicaOf, textOf, Worker, withGroup } from './support.ts';

const test = suite('groups: dead letters that are being retried');

const DEAD_LOG = 'jobs.mail.dead';

/** The dead letter is the only copy of the record `a`, and its retry is pending. */
async function withRetry() {
  const { world, worker } = await withGroup({}, ['a']);
  await worker.settle(await worker.claim(), DEAD);
  ok(await worker.client.trim('jobs', 1));
  ok(await worker.retryDead());
  return { world, worker };
}

test('drop-read keeps the dead letter until its retry has finished', async () => {
  const { world } = await withRetry();
  const logs = world.service.open(SERVER_IDENTITY);
  const changes = [
    logs.alter({ log: DEAD_LOG }, { dropRead: true }),
    logs.putPosition({ log: DEAD_LOG }, 'audit', 1, -1),
  ];
  await world.advance(10_000);
  await Promise.all(changes);
  const restarted = await world.restart();
  const worker = await Worker.of(restarted);
  const retried = await worker.claim();
  assert.equal(retried.map(textOf), ['a']);
  await restarted.advance(2_000);
  await worker.settle(retried);
  await restarted.advance(20_000);
  assert.is(replicaOf(restarted, DEAD_LOG).logStart, 1);
});

for (const [what, remove] of [
  ['trim', (client) => client.trim(DEAD_LOG, 1)],
  ['deletion', (client) => client.deleteLog(DEAD_LOG)],
]) {
  test(`after a ${what} of the dead-letter log, the retry is counted and logged as lost`, async () => {
    const { world, worker } = await withRetry();
    ok(await remove(worker.client));
    const restarted = await world.restart();
    const back = await Worker.of(restarted);
    assert.equal(await back.claim(), []);
    await restarted.advance(3_000);
    const { backlog, lost } = await back.show();
    assert.equal([backlog, lost], [0, 1]);
    assert.is(restarted.events.filter(({ event }) => event === 'group lost records').length, 1);
  });
}

test.run();
