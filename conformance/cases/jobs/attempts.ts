// docs/protocol/jobs.md: the TLV `completion` of feature bit 11.
import { area } from '../../engine/case.ts';
import { ALL_FEATURE_BITS, FEATURE_BITS } from '../../wire/layouts.ts';
import { expectTime, serverClock } from '../observe.ts';
import { headerOf, storedRecords } from '../stored-records.ts';
import { ACTION, OUTCOME } from '../worker.ts';
import { Operator, tlvValue } from './operator.ts';

const define = area('attempts', 'attempts', ['feature:outcomes']);
export const COMPLETION_TLV = 16;
const COMPLETION_SIZE = 18;
/** This exceeds the tolerance for times, so that the steps of a job can be told apart. */
const STEP_MS = 400;

const completion = define(
  'completion',
  'A done job reports the number and the times of the attempt that succeeded.',
  'OUTCOME-13 OUTCOME-15',
  {
    slow: true,
    kills: [
      'srv:completion-first-attempt',
      'srv:completion-claimed-at-end',
      'srv:completion-wrong-header',
      'answer-zero:JOB_STATUS.attempts',
      'answer-zero:JOB_STATUS.ext',
    ],
  },
  async (t) => {
    const operator = await Operator.begin(t, ['completed', 'settled']);
    const clock = await serverClock(t, operator.client);
    await operator.keepResults();
    const [failed, released] = await operator.gets([0, 1]);
    await operator.settles(failed!, ACTION.again, OUTCOME.ok, 0n);
    await t.pause(STEP_MS);
    const claimFrom = await clock();
    const completed = await operator.getsOne(0, 2);
    await operator.settles(released!, ACTION.release);
    const settled = await operator.getsOne(1, 1);
    const claimTo = await clock();
    await t.pause(STEP_MS);
    const settleFrom = await clock();
    await operator.extends(completed, OUTCOME.ok);
    await operator.complete(completed, 'result');
    await operator.settles(settled, ACTION.done);
    const settleTo = await clock();
    await t.pause(STEP_MS);
    const stored = await storedRecords(operator.client, operator.resultsLog);
    for (const { offset, attempt } of [completed, settled]) {
      const status = await operator.expectOutcome(Number(offset), 'done');
      const value = tlvValue(status, COMPLETION_TLV) ?? Buffer.alloc(0);
      t.equal(value.length, COMPLETION_SIZE, 'the size of the TLV completion');
      const [claimedAt, settledAt] = [value.readBigUInt64BE(2), value.readBigUInt64BE(10)];
      t.equal(
        [value.readUInt16BE(), status.attempts],
        [attempt, attempt],
        'attempts in completion and in the job',
      );
      if (claimedAt !== 0n) expectTime(t, claimedAt, claimFrom, claimTo, 'claimed_at');
      if (settledAt !== 0n) expectTime(t, settledAt, settleFrom, settleTo, 'settled_at');
      const record = stored.findLast(({ key }) => `${key}` === `${offset}`);
      const headers = {
        'result-attempts': attempt,
        'result-claimed-at': claimedAt,
        'result-settled-at': settledAt,
      };
      for (const [name, expected] of Object.entries(headers))
        t.equal(record && headerOf(record, name), `${expected}`, name);
    }
  },
);

const absent = define(
  'no-completion',
  'The TLV is absent for a job that is not done, and on a connection without bit 11.',
  'OUTCOME-14',
  { kills: ['always-active:attempts', 'srv:completion-for-any-job'] },
  async (t) => {
    const operator = await Operator.begin(t, ['done', 'dead', 'held']);
    await operator.keepResults();
    const [done, dead] = await operator.gets([0, 1, 2]);
    await operator.complete(done!, 'result');
    await operator.deadLetter(dead!);
    t.equal(
      tlvValue(await operator.expectOutcome(1, 'dead'), COMPLETION_TLV),
      null,
      'completion of a dead job',
    );
    t.equal(
      tlvValue(await operator.expectOutcome(2, 'none'), COMPLETION_TLV),
      null,
      'completion of a held job',
    );
    const older = await t.ready({ hello: { minor: 1, features: ALL_FEATURE_BITS & ~FEATURE_BITS.attempts } });
    const status = await new Operator(t, older, operator.named.log).expectResult(0, 'bytes', 'result');
    t.equal(tlvValue(status, COMPLETION_TLV), null, 'completion without bit 11');
  },
);

export const completionCases = [completion, absent];
