// docs/protocol/jobs.md: CHANGE_JOB, DISCARD_DEAD and PURGE_GROUP.
import { area } from '../../engine/case.ts';
import { CLAIM_FLAGS, JOB_ACTION, SETTLE_ACTION } from '../../wire/names.ts';
import { committedEnd } from '../help.ts';
import { expectFields } from '../observe.ts';
import { storedRecords } from '../stored-records.ts';
import { ACTION, BY_KEY, HOUR_MS, OUTCOME } from '../worker.ts';
import { Operator } from './operator.ts';

const define = area('job', 'jobs');

const runAndCancel = define(
  'run-and-cancel',
  'RUN ends a delay. A canceled job is not delivered, and blocks its key while it is held.',
  'JOB-12',
  { kills: ['swallow:CHANGE_JOB', 'accept:WRONG_STATE', 'srv:job-run-needs-delay'] },
  async (t) => {
    const operator = await Operator.begin(t, ['k:a', 'k:b', 'k:c'], { flags: BY_KEY, delay_ms: HOUR_MS });
    await operator.change(1, 'cancel');
    await operator.expectJob(1, 'finished');
    await operator.expectWrongState(1, 'run', 'cancel', 'retry', 'discard');
    await operator.change(2, 'run');
    await operator.expectWrongState(2, 'retry', 'discard');
    await operator.settles(await operator.getsOne(0, 1), ACTION.again);
    await operator.expectWrongState(0, 'retry', 'discard');
    await operator.change(0, 'run');
    const held = await operator.getsOne(0, 2);
    await operator.expectWrongState(0, 'run', 'retry', 'discard');
    await operator.change(0, 'cancel');
    await operator.gets([]);
    await operator.trySettle(held, ACTION.release);
    await operator.settles(await operator.getsOne(2, 1), ACTION.done);
    for (const offset of [0, 2]) await operator.expectWrongState(offset, 'run', 'cancel', 'retry', 'discard');
    const future = { ...operator.named, offset: 3n, action: JOB_ACTION.cancel };
    await operator.client.refused('CHANGE_JOB', future, ['OFFSET_OUT_OF_RANGE', 'WRONG_STATE']);
    await operator.produce('new');
    await operator.gets([3]);
    await (await operator.sibling('other')).gets([0, 1, 2, 3]);
  },
);

const cancelHeld = define(
  'cancel-held',
  'A canceled job is not delivered again after its attempt fails, snoozes or expires.',
  'JOB-12',
  { slow: true, kills: ['srv:job-cancel-spares-held'] },
  async (t) => {
    const operator = await Operator.begin(t, ['a:1', 'b:1', 'c:1', 'a:2', 'b:2', 'c:2'], {
      flags: BY_KEY,
      delay_ms: 1,
    });
    const [failed, snoozed] = await operator.gets([0, 1], { max_records: 2 });
    await operator.gets([2], { lease_ms: 500 });
    for (const offset of [2, 1, 0]) await operator.change(offset, 'cancel');
    await operator.gets([5], { wait_ms: 500 + t.ms(4000) });
    await operator.trySettle(failed!, ACTION.again);
    await operator.gets([3]);
    await operator.trySettle(snoozed!, SETTLE_ACTION.snooze);
    await operator.gets([4]);
    for (const offset of [0, 1, 2]) await operator.expectJob(offset, 'finished');
  },
);

const wakes = define(
  'actions-wake-claims',
  'A waiting CLAIM gets the job that RUN, CANCEL or RETRY has made available.',
  'JOB-12 GROUP-13',
  { kills: ['swallow:CHANGE_JOB'] },
  async (t) => {
    const operator = await Operator.begin(t, ['k:a', 'k:b'], { flags: BY_KEY, delay_ms: HOUR_MS });
    const { client, named } = await operator.colleague();
    const claimAfter = async (action: keyof typeof JOB_ACTION, offset: number, expected: bigint) => {
      const id = client.request('CLAIM', { ...named, wait_ms: 600_000 });
      await client.barrier();
      await operator.change(offset, action);
      const [job] = (await client.okAnswer('CLAIM', id)).fields.records;
      t.equal(job?.offset, expected, `the job that is claimed after ${action.toUpperCase()}`);
      return job!;
    };
    await operator.settles(await operator.getsOne(0, 1), ACTION.again);
    await operator.settles(await claimAfter('run', 0, 0n), ACTION.again);
    await operator.deadLetter(await claimAfter('cancel', 0, 1n));
    await claimAfter('retry', 1, 1n);
  },
);

const letters = define(
  'letters',
  'A dead letter is retried or discarded only once, and its job can die again.',
  'JOB-10 JOB-12 JOB-13',
  { kills: ['swallow:CHANGE_JOB', 'srv:job-handled-letter-waits'] },
  async (t) => {
    const operator = await Operator.withDead(t, ['a', 'k:b', 'c']);
    const { client, named } = operator;
    await client.ok('TRIM', { log: named.log, offset: 3n });
    await operator.expectWrongState(1, 'run', 'cancel');
    await operator.change(1, 'retry');
    await operator.expectWrongState(1, 'retry', 'discard');
    const job = await operator.getsOne(1, 1);
    t.equalFlags(CLAIM_FLAGS, job.flags, CLAIM_FLAGS.retried, 'the flags of a retried job');
    t.ok(job.record.toString().endsWith('k:b'), 'the value of the retried job', job.record);
    await operator.deadLetter(job, 'again');
    await operator.expectListed('dead', [2, 0, 1]);
    expectFields(
      t,
      await operator.expectJob(1, 'dead'),
      { letter_offset: 3n, error: 'again' },
      'a job that died twice',
    );
    await operator.change(1, 'retry');
    await operator.settles(await operator.getsOne(1, 1), ACTION.done);
    await operator.change(0, 'discard');
    for (const offset of [0, 1]) await operator.expectWrongState(offset, 'retry', 'discard');
    t.equal(await operator.handleAllDead('RETRY_DEAD'), 1, 'retried');
    await operator.gets([2]);
    await operator.inspects({ dead: 4n, dead_waiting: 0n, discarded: 1n, retried: 3n });
    t.equal((await storedRecords(client, operator.deadLog)).length, 4, 'the records of the dead-letter log');
    t.equal(await committedEnd(client, named.log), 3n, 'committed_end of the log');
  },
);

const discard = define(
  'discard-dead',
  'DISCARD_DEAD respects its limit, counts only dead jobs, and leaves the dead letters in their log.',
  'JOB-13 JOB-19',
  {
    kills: [
      'request-zero:DISCARD_DEAD.max_records',
      'answer:DISCARD_DEAD.discarded',
      'answer-zero:DISCARD_DEAD.left',
    ],
  },
  async (t) => {
    const operator = await Operator.withDead(t, [...'abcde']);
    const { client, named } = operator;
    await operator.change(1, 'retry');
    const { discarded, left } = await client.ok('DISCARD_DEAD', { ...named, max_records: 2 });
    t.ok(discarded <= 2, 'at most 2 discarded jobs', discarded);
    t.ok(left >= 2n && left <= 5 - discarded, 'the remaining dead letters in left', left);
    await operator.inspects({ discarded: BigInt(discarded), dead_waiting: BigInt(4 - discarded) });
    t.equal(discarded + (await operator.handleAllDead('DISCARD_DEAD')), 4, 'the discarded jobs');
    t.equal(await operator.handleAllDead('RETRY_DEAD'), 0, 'retried');
    await operator.expectWrongState(0, 'retry');
    await operator.expectListed('dead', []);
    await operator.deadLetter(await operator.getsOne(1, 1));
    await operator.expectListed('dead', [1]);
    t.equal((await storedRecords(client, operator.deadLog)).length, 6, 'the records of the dead-letter log');
  },
);

const discardOrder = define(
  'discard-order',
  'DISCARD_DEAD starts with the oldest dead letter.',
  'JOB-20',
  { kills: ['srv:job-discards-lowest-offset'] },
  async (t) => {
    const operator = await Operator.withDead(t, ['a', 'b']);
    await operator.client.ok('DISCARD_DEAD', { ...operator.named, max_records: 1 });
    await operator.expectListed('dead', [0]);
  },
);

const purge = define(
  'purge',
  'A purge cancels held, delayed, retried and unread jobs, and leaves dead jobs, the log and other groups.',
  'JOB-14',
  { kills: ['srv:purge-spares-unread', 'srv:purge-spares-delayed', 'answer:PURGE_GROUP.canceled'] },
  async (t) => {
    const operator = await Operator.withDead(t, ['dead', 'retried']);
    const { client, named } = operator;
    const sibling = await operator.sibling('other');
    await operator.produce('held', 'delayed', 'done');
    const [held, delayed, done] = await operator.gets([2, 3, 4]);
    await operator.settles(delayed!, ACTION.again, OUTCOME.ok, BigInt(HOUR_MS));
    await operator.settles(done!, ACTION.done);
    await operator.produce('unread', 'canceled');
    await operator.change(6, 'cancel');
    await operator.change(1, 'retry');
    t.equal((await client.ok('PURGE_GROUP', named)).canceled, 4n, 'canceled');
    await operator.trySettle(held!, ACTION.release);
    for (const offset of [1, 2, 3, 5]) await operator.expectJob(offset, 'finished');
    t.equal((await client.ok('PURGE_GROUP', named)).canceled, 0n, 'canceled by a second purge');
    await operator.inspects({ dead_waiting: 1n, canceled: 5n, done: 1n, backlog: 0n });
    await operator.produce('new');
    await operator.gets([7]);
    await operator.expectListed('dead', [0]);
    await sibling.gets([0, 1, 2, 3, 4, 5, 6, 7]);
  },
);

const purgeCanceled = define(
  'purge-canceled',
  'A purge does not count a held job that CANCEL or an earlier purge has canceled.',
  'JOB-14',
  { kills: ['srv:purge-counts-canceled'] },
  async (t) => {
    const operator = await Operator.begin(t, ['canceled', 'held', 'unread']);
    const { client, named } = operator;
    await operator.gets([0, 1], { max_records: 2 });
    await operator.change(0, 'cancel');
    t.equal((await client.ok('PURGE_GROUP', named)).canceled, 2n, 'canceled by the first purge');
    t.equal((await client.ok('PURGE_GROUP', named)).canceled, 0n, 'canceled by a second purge');
  },
);

export const actionCases = [
  runAndCancel,
  cancelHeld,
  wakes,
  letters,
  discard,
  discardOrder,
  purge,
  purgeCanceled,
];
