// docs/protocol/schedules.md: the runs of crons.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { encodeRecord } from '../../wire/batch.ts';
import { NONE } from '../../wire/layouts.ts';
import { JOB_ACTION } from '../../wire/names.ts';
import { committedEnd, produce } from '../help.ts';
import { expectFields, expectTime, poll, serverClock } from '../observe.ts';
import { storedRecords } from '../stored-records.ts';
import { ACTION, OUTCOME, Worker } from '../worker.ts';
import { Cron, CRON_FLAGS, EVERY_SECOND, LEAP_DAY, SECOND } from './cron.ts';
import { HOUR } from './scheduler.ts';

const define = area('cron', 'cron');

async function withGroup(t: Context): Promise<{ cron: Cron; worker: Worker }> {
  const worker = await Worker.begin(t, []);
  return { worker, cron: new Cron(t, worker.client, worker.named.log) };
}

/** Reads the server's clock in another log, because a server can give an early run its due time as append time. */
async function expectNextRunNotEarly(t: Context, cron: Cron): Promise<void> {
  const readClock = await serverClock(t, cron.client);
  const { last_due } = await cron.nextTick();
  expectTime(t, await readClock(), last_due, last_due + HOUR, "the server's time after a run");
}

const onTime = define(
  'on-time',
  "Each cron's record is appended at its due times, until the cron is replaced or deleted.",
  'CRON-1 CRON-2 CRON-3 CRON-9 CRON-20',
  {
    slow: true,
    kills: [
      'srv:cron-early',
      'srv:cron-loses-headers',
      'srv:cron-missed-zero',
      'srv:cron-change-resets',
      'swallow:DELETE_CRON',
    ],
  },
  async (t) => {
    const cron = await Cron.begin(t);
    const { client, named } = cron;
    const other = new Cron(t, client, named.log, 'other');
    await cron.set(LEAP_DAY);
    const first = await cron.set(EVERY_SECOND, CRON_FLAGS.changed);
    const otherFirst = await other.set(EVERY_SECOND);
    await cron.set(EVERY_SECOND, 0);
    const waiting = client.request('FETCH', {
      log: named.log,
      min_bytes: 1,
      max_bytes: 1 << 20,
      max_wait_ms: 600_000,
    });
    await client.okAnswer('FETCH', waiting, 1000 + t.ms(3000));
    await expectNextRunNotEarly(t, other);
    await cron.expectAccounted(first.next_due);
    await other.expectAccounted(otherFirst.next_due);
    await client.ok('DELETE_CRON', other.named);
    const { runs, last_offset, last_due } = await cron.set(LEAP_DAY, CRON_FLAGS.changed);
    t.equal(Number(runs), (await cron.records()).length, 'runs after a change of the schedule');
    const records = await storedRecords(client, named.log);
    t.equal(
      cron.expectRun(records[Number(last_offset)], 'scheduled').due,
      last_due,
      'the due time at last_offset',
    );
    await t.pause(1200);
    t.equal(Number(await committedEnd(client, named.log)), records.length, 'the number of runs');
    expectFields(t, await other.set(LEAP_DAY), { runs: 0n, last_offset: NONE }, 'a recreated cron');
  },
);

const manual = define(
  'manual',
  'A manual run is due now, and changes neither the schedule nor the counters.',
  'CRON-2 CRON-8 CRON-23',
  { kills: ['answer:RUN_CRON.offset', 'srv:cron-manual-counts'] },
  async (t) => {
    const cron = await Cron.begin(t);
    const { client, named } = cron;
    const { next_due } = await cron.set(LEAP_DAY);
    for (const offset of [1n, 3n]) {
      const { append_time } = await produce(client, named.log, 'plain');
      t.equal(await cron.run(), offset, 'the offset of RUN_CRON');
      const record = (await storedRecords(client, named.log))[Number(offset)];
      const { due } = cron.expectRun(record, 'manual');
      expectTime(t, due, append_time, record!.appendTime, 'the due time of a manual run');
      expectFields(
        t,
        await cron.describe(),
        { next_due, last_due: due, last_offset: offset, runs: 0n, missed: 0n, skipped: 0n },
        'the cron',
      );
    }
    await cron.set({ ...LEAP_DAY, record: encodeRecord({ value: null }) }, CRON_FLAGS.changed);
    await cron.run();
    const last = (await cron.records()).at(-1);
    t.equal([last?.key, last?.value], [null, null], 'the key and value after a change of the record');
  },
);

const fence = define(
  'fence',
  'Scheduled and manual runs are appended to a fenced log.',
  'CRON-16',
  { slow: true, needs: ['feature:conditional'], kills: ['srv:cron-obeys-fence'] },
  async (t) => {
    const cron = await Cron.begin(t);
    await cron.client.ok('FENCE', { log: cron.named.log, token: 5n });
    const { next_due } = await cron.set(EVERY_SECOND);
    await cron.nextTick();
    await cron.expectAccounted(next_due);
    await cron.run();
  },
);

const skips = define(
  'skips',
  'Runs are skipped while the last one is waiting, held or delayed, but a manual run is not.',
  'CRON-3 CRON-5 CRON-8',
  { slow: true, needs: ['feature:groups'], kills: ['srv:cron-never-skips', 'srv:cron-ignores-delayed'] },
  async (t) => {
    const { cron, worker } = await withGroup(t);
    const first = await cron.set({ ...EVERY_SECOND, skip_while: worker.named.group });
    const expectSkipped = async (state: string): Promise<void> => {
      const now = await cron.nextTick();
      const skipped = (now.next_due - first.next_due) / SECOND - now.missed - 1n;
      expectFields(
        t,
        now,
        { runs: 1n, last_offset: 0n, last_due, skipped },
        `a cron whose last run is ${state}`,
      );
      t.ok(skipped > 0n, 'a skipped run', skipped);
    };
    const { last_due } = await cron.nextTick();
    await expectSkipped('waiting');
    const job = await worker.getsOne(0, 1);
    await expectSkipped('held');
    await worker.settles(job, ACTION.again, OUTCOME.ok, HOUR);
    await expectSkipped('delayed');
    t.equal(await cron.run(), 1n, 'the offset of a manual run');
  },
);

const resumes = define(
  'resumes',
  'Runs resume once the last one is done, dead or canceled, regardless of other jobs and groups.',
  'CRON-15',
  { slow: true, needs: ['feature:groups'], kills: ['srv:cron-waits-for-backlog'] },
  async (t) => {
    const { cron, worker } = await withGroup(t);
    await worker.sibling('idle');
    await worker.produce('unrelated');
    await worker.getsOne(0, 1);
    await cron.set({ ...EVERY_SECOND, skip_while: worker.named.group });
    const expectRuns = (count: bigint) =>
      poll(
        t,
        `${count} runs`,
        () => cron.describe(),
        ({ runs }) => runs === count,
        1000,
      );
    await expectRuns(1n);
    await cron.nextTick();
    await worker.settles(await worker.getsOne(1, 1), ACTION.done);
    await expectRuns(2n);
    await worker.settles(await worker.getsOne(2, 1), ACTION.dead);
    await expectRuns(3n);
    if (!t.has('jobs')) return;
    await worker.client.ok('CHANGE_JOB', { ...worker.named, offset: 3n, action: JOB_ACTION.cancel });
    await expectRuns(4n);
  },
);

const overlap = define(
  'overlap',
  'Runs are skipped while an earlier run is unfinished, even if the last one is done.',
  'CRON-14',
  { slow: true, needs: ['feature:groups'], kills: ['srv:cron-tracks-last-run'] },
  async (t) => {
    const { cron, worker } = await withGroup(t);
    const skip_while = worker.named.group;
    await cron.set({ ...LEAP_DAY, skip_while });
    await cron.run();
    await cron.run();
    await worker.settles((await worker.gets([0, 1]))[1]!, ACTION.done);
    await cron.set({ ...EVERY_SECOND, skip_while }, CRON_FLAGS.changed);
    t.equal((await cron.nextTick()).runs, 0n, 'runs');
  },
);

export const cronRunCases = [onTime, manual, fence, skips, resumes, overlap];
