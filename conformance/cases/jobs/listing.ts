// docs/protocol/jobs.md: LIST_JOBS and DESCRIBE_JOB.
import { area } from '../../engine/case.ts';
import { str, tlv } from '../../wire/codec.ts';
import { NONE } from '../../wire/layouts.ts';
import { JOB_ACTION, JOB_STATE } from '../../wire/names.ts';
import { logUid } from '../help.ts';
import { expectFields, expectTime, serverClock } from '../observe.ts';
import { playFeatureRows } from '../vectors.ts';
import { ACTION, BY_KEY, HOUR_MS, Worker } from '../worker.ts';
import { Operator } from './operator.ts';

const define = area('job', 'jobs');
const WORKER_NAME_TLV = 16;

const refusals = define(
  'refusals',
  'Invalid requests, unknown logs and unknown groups are refused by every op.',
  'JOB-1',
  { kills: ['accept:INVALID_ARGUMENT', 'tlv:field', 'status:GROUP_NOT_FOUND', 'strip:log_uid'] },
  async (t) => {
    const { client, named } = await Worker.begin(t, ['a']);
    const request = { ...named, group: 'other', state: JOB_STATE.held, action: JOB_ACTION.run };
    const ops = [
      'INSPECT_GROUPS',
      'LIST_JOBS',
      'DESCRIBE_JOB',
      'ALTER_GROUP',
      'PURGE_GROUP',
      'CHANGE_JOB',
      'DISCARD_DEAD',
    ] as const;
    for (const op of [...ops, 'DEFINE_GROUP'] as const) {
      await client.refused(op, { ...request, log: t.name() } as never, 'LOG_NOT_FOUND');
      await client.refused(op, { ...request, ext: [logUid(Buffer.alloc(16, 1))] } as never, 'LOG_CHANGED');
    }
    for (const op of ops) await client.refused(op, request as never, 'GROUP_NOT_FOUND');
    await playFeatureRows(t, client, 'jobs');
  },
);

const looks = define(
  'looks',
  'Each job reports its state, and the pages of a list have each job of a state once.',
  'JOB-10 JOB-11',
  {
    kills: [
      'answer:DESCRIBE_JOB.state',
      'answer:DESCRIBE_JOB.error',
      'answer:LIST_JOBS.jobs',
      'srv:job-list-skips-cursor',
      'accept:OFFSET_OUT_OF_RANGE',
    ],
  },
  async (t) => {
    const operator = await Operator.withDead(t, ['a', 'b']);
    await operator.produce(...'cdefg');
    const [done, failed, reclaimed, , released] = await operator.gets([2, 3, 4, 5, 6]);
    await operator.settles(done!, ACTION.done);
    await operator.trySettle(failed!, ACTION.again, 'it failed', BigInt(HOUR_MS));
    await operator.settles(reclaimed!, ACTION.release);
    await operator.getsOne(4, 1);
    await operator.settles(released!, ACTION.release);
    await operator.expectJob(2, 'finished');
    expectFields(t, await operator.expectJob(0, 'dead'), { attempts: 1, error: 'it failed' }, 'a dead job');
    expectFields(
      t,
      await operator.expectJob(3, 'delayed'),
      { attempts: 1, error: 'it failed' },
      'a delayed job',
    );
    expectFields(t, await operator.expectJob(5, 'held'), { attempts: 1, error: '' }, 'a held job');
    await operator.expectJob(6, 'waiting');
    for (const limit of [1, 0]) {
      await operator.expectListed('dead', [1, 0], { limit });
      await operator.expectListed('held', [4, 5], { limit });
      await operator.expectListed('delayed', [3], { limit });
      await operator.expectListed('waiting', [6], { limit });
      await operator.expectListed('dying', [], { limit });
    }
    await operator.client.refused('DESCRIBE_JOB', { ...operator.named, offset: 7n }, 'OFFSET_OUT_OF_RANGE');
    await operator.produce('h');
    t.equal(
      (await operator.expectJob(7, ['waiting', 'notReached'])).attempts,
      0,
      'the attempts of a new job',
    );
  },
);

const fields = define(
  'fields',
  'A job reports its worker, times, blocked jobs, last error and dead letter.',
  'JOB-11 JOB-17',
  {
    kills: [
      'answer:DESCRIBE_JOB.worker',
      'answer:DESCRIBE_JOB.blocks',
      'answer:DESCRIBE_JOB.letter_offset',
      'answer-zero:DESCRIBE_JOB.left_ms',
      'answer-zero:DESCRIBE_JOB.reason',
      'srv:job-time-is-now',
    ],
  },
  async (t) => {
    const operator = await Operator.begin(t, ['other', 'k:a', 'k:b', 'k:c', 'last'], { flags: BY_KEY });
    const clock = await serverClock(t, operator.client);
    const start = await clock();
    const expectJob = async (state: 'held' | 'delayed' | 'dead', listed: number[], expected: object) => {
      const described = await operator.expectJob(1, state);
      const rows = await operator.expectListed(state, listed);
      const [now, ahead] = [await clock(), BigInt(state === 'delayed' ? HOUR_MS : 0)];
      for (const job of [described, rows[listed.indexOf(1)]!]) {
        expectFields(t, job, expected, `a ${state} job`);
        // A server may add jitter to a delay.
        if (job.time !== 0n)
          expectTime(t, job.time, start + ahead, now + 2n * ahead, `the time of a ${state} job`);
        if (state === 'dead') t.ok(job.reason !== '', 'a reason for a dead job', 'none');
        else
          t.ok(
            job.left_ms > HOUR_MS / 2 && job.left_ms <= 2 * HOUR_MS,
            `left_ms of about an hour for a ${state} job`,
            job.left_ms,
          );
      }
    };
    const [, job] = await operator.gets([0, 1, 4], { ext: [tlv(WORKER_NAME_TLV, str('web-1'))] });
    await expectJob('held', [0, 1, 4], {
      attempts: 1,
      worker: 'web-1',
      blocks: 2,
      letter_offset: NONE,
      reason: '',
    });
    await operator.trySettle(job!, ACTION.again, 'first', BigInt(HOUR_MS));
    await expectJob('delayed', [1], { attempts: 1, blocks: 2, error: 'first' });
    await operator.change(1, 'run');
    await operator.deadLetter(await operator.getsOne(1, 2), 'second');
    await expectJob('dead', [1], { attempts: 2, letter_offset: 0n, error: 'second' });
  },
);

const lastError = define(
  'last-error',
  'An empty error replaces the error of an earlier attempt, in a delayed and in a dead job.',
  'JOB-11 GROUP-51',
  { kills: ['srv:group-empty-error-ignored'] },
  async (t) => {
    const operator = await Operator.begin(t, ['a', 'b']);
    for (const job of await operator.gets([0, 1])) await operator.fails(job, 0);
    const [delayed, dead] = await operator.getsInAnyOrder([0, 1]);
    await operator.trySettle(delayed!, ACTION.again, '', BigInt(HOUR_MS));
    await operator.deadLetter(dead!, '');
    for (const [offset, state] of (['delayed', 'dead'] as const).entries()) {
      const jobs = [
        await operator.expectJob(offset, state),
        ...(await operator.expectListed(state, [offset])),
      ];
      for (const { error } of jobs) t.equal(error, '', `the error of the ${state} job`);
    }
    t.equal((await operator.describe()).open[0]?.error, '', 'the error of the open job');
  },
);

const hints = define(
  'hints',
  "A letter_offset of another job, or beyond the log's end, does not change the result.",
  'JOB-12 JOB-17',
  { kills: ['srv:job-trusts-hint'] },
  async (t) => {
    const operator = await Operator.withDead(t, ['a', 'b']);
    for (const hint of [0n, 1n, 99n])
      t.equal((await operator.expectJob(0, 'dead', hint)).letter_offset, 1n, 'letter_offset');
    await operator.change(0, 'discard', 0n);
    await operator.expectJob(0, 'finished', 1n);
    await operator.expectListed('dead', [1]);
  },
);

const pages = define(
  'pages',
  'A page respects its limit, and a cursor stays valid when the listed jobs change state.',
  'JOB-10 JOB-18',
  { kills: ['request-zero:LIST_JOBS.limit', 'srv:job-list-no-default-limit'] },
  async (t) => {
    const operator = await Operator.withDead(t, ['a', 'b', 'c']);
    const held = Array.from({ length: 120 }, (_, i) => i + 3);
    await operator.produce(...held.map(String));
    const [firstHeld] = await operator.gets(held, { max_records: held.length });
    for (const limit of [0, 7, 1000]) await operator.expectListed('held', held, { limit });
    for (const [state, offsets] of [
      ['held', held],
      ['dead', [2, 1, 0]],
    ] as const) {
      const { next } = await operator.client.ok('LIST_JOBS', {
        ...operator.named,
        state: JOB_STATE[state],
        limit: 1,
      });
      await (state === 'held' ? operator.settles(firstHeld!, ACTION.done) : operator.change(2, 'discard'));
      await operator.expectListed(state, offsets.slice(1), { from: next });
    }
  },
);

export const listingCases = [refusals, looks, fields, lastError, hints, pages];
