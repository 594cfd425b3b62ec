// What a status request costs, and what it reports across restarts, on a simulated node.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DeadLetters } from '../../../src/features/groups/dead-letters/dead-letters.ts';
import { JobOutcome } from '../../../src/wire/groups/job-outcomes.ts';
import { jobStatusRequest, jobStatusResponse } from '../../../src/wire/groups/job-status.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Op } from '../../../src/wire/ops.ts';
import { DEAD, DONE, numbered, ok, Worker, withGroup } from './support.ts';

const test = suite('groups/outcomes');

async function statusOf({ client, names }: Worker, offset: number) {
  const request = { ...names, offset, letterOffset: NONE, waitMs: 0 };
  return ok(await client.call(Op.JOB_STATUS, jobStatusRequest, request, jobStatusResponse));
}

test('the status of a job reads at most two chunks of a long dead-letter log, also after a restart', async () => {
  const { world, worker: first } = await withGroup({}, ['done']);
  await first.settle(await first.claim(), DONE);
  for (let round = 0; round < 20; round++) {
    await first.produce(...numbered(20, 'x'.repeat(20_000)));
    await first.settle(await first.claim(20), DEAD);
  }
  assert.is((await first.show()).dead, 400);
  const worker = await Worker.of(await world.restart());
  const { read } = DeadLetters.prototype;
  let reads = 0;
  DeadLetters.prototype.read = function (...parameters) {
    reads++;
    return read.apply(this, parameters);
  };
  try {
    assert.equal([(await statusOf(worker, 0)).outcome, reads], [JobOutcome.DONE, 0]);
    const { outcome, job } = await statusOf(worker, 390);
    assert.equal([outcome, job.letterOffset, reads], [JobOutcome.DEAD, 389, 2]);
  } finally {
    DeadLetters.prototype.read = read;
  }
});

test.run();
