// The reason of a snooze is replicated state.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GROUPS, GroupTable } from '../../../src/replica/modules/groups/groups.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { ERROR_SIZE_MAX, Settle } from '../../../src/wire/groups/groups.ts';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import { Operator } from './operator.ts';
import { AGAIN, ok, replicaOf, Worker, withGroup } from './support.ts';

const test = suite('groups/snooze-reason');

const snooze = async (worker, error) =>
  worker.settle(await worker.claim(), Settle.SNOOZE, { delayMs: 60_000, error });
const tableOf = (world) => replicaOf(world, 'jobs').state.modules.of(GROUPS);

async function statusOf({ client, names }) {
  const request = { ...names, offset: 0, letterOffset: NONE, waitMs: 0 };
  return ok(await client.call(JOB_STATUS.op, JOB_STATUS.request, request, JOB_STATUS.response));
}

test('a reason survives a restart, keeps the last error, and ends with the next claim', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  await worker.settle(await worker.claim(), AGAIN, { delayMs: 0, error: 'declined' });
  await snooze(worker, 'approval');
  const restarted = await world.restart();
  const next = await Worker.of(restarted);
  const { job, snoozeReason } = await statusOf(next);
  assert.equal([job.error, snoozeReason], ['declined', 'approval']);
  await new Operator(restarted).do('changeJob', { offset: 0 }, JobAction.RUN);
  await next.claim();
  assert.is((await statusOf(next)).snoozeReason, undefined);
});

for (const fair of [false, true]) {
  test(`a snapshot has the reason, which is bounded and goes with its job (fair: ${fair})`, async () => {
    const { world, worker } = await withGroup({}, ['a']);
    const operator = new Operator(world);
    await operator.do('alter', { fair });
    await snooze(worker, 'x'.repeat(5_000));
    const w = new Writer();
    tableOf(world).write(w);
    const copy = new GroupTable();
    copy.read(new Reader(w.copy()));
    const { length } = copy.get('mail').snoozeReasonOf(0);
    assert.ok(length > 500 && length <= ERROR_SIZE_MAX);
    assert.is(copy.longErrorsLength, length);
    await operator.do('changeJob', { offset: 0 }, JobAction.CANCEL);
    assert.equal([tableOf(world).longErrorsLength, tableOf(world).get('mail').hasSnoozeReasons], [0, false]);
  });
}

test.run();
