// docs/protocol/schedules.md: records and runs that are due while their log has reached its budget.
import { randomBytes } from 'node:crypto';
import { area } from '../../engine/case.ts';
import type { Client } from '../../net/client.ts';
import { buildBatch, encodeRecord } from '../../wire/batch.ts';
import { beforeTimer, expectFields, expectTime, poll, serverClock } from '../observe.ts';
import { Cron, CRON_FLAGS, EVERY_SECOND, LEAP_DAY, SECOND } from './cron.ts';
import { after, dueAt, Scheduler } from './scheduler.ts';

export const BUDGET_BYTES = 1n << 20n;
const FILLER_COUNT = 18;

/** Appends more than BUDGET_BYTES. The bytes are random, so that the server cannot compress them. */
export async function fill(client: Client, log: string): Promise<void> {
  for (let i = 0; i < FILLER_COUNT; i++) {
    await client.ok('PRODUCE', { log, batch: buildBatch({ records: [{ value: randomBytes(60_000) }] }) });
  }
}

const records = area('schedules', 'schedules')(
  'full',
  'Due records stay pending while the log is full, and are appended in order afterward.',
  'SCHED-4 SCHED-23 SCHED-32',
  {
    slow: true,
    needs: ['feature:budget'],
    kills: [
      'srv:scheduled-ignores-budget',
      'answer-zero:LIST_SCHEDULED.late_ms',
      'answer-zero:LIST_SCHEDULED.blocked',
    ],
  },
  async (t) => {
    const { scheduler, delayMs, due } = await beforeTimer(t, 1000 + t.ms(1500), async (delayMs) => {
      const scheduler = await Scheduler.begin(t);
      const { client, log } = scheduler;
      await fill(client, log);
      const second = await scheduler.add(after(delayMs, 'second'));
      const { due } = await scheduler.add(dueAt(second.due - 1n, 'first'));
      await client.ok('SET_BUDGET', { log, budget_bytes: BUDGET_BYTES });
      return { scheduler, delayMs, due };
    });
    const { client, log } = scheduler;
    const clock = await serverClock(t, client);
    const page = await poll(
      t,
      'late_ms above 300, and a reason in blocked',
      () => scheduler.page(),
      ({ late_ms, blocked }) => late_ms > 300n && blocked !== '',
      delayMs + 300,
    );
    expectFields(t, page, { pending: 2n, next_due: due }, 'a full log');
    expectTime(t, page.late_ms, 0n, (await clock()) - due, 'late_ms');
    await client.ok('SET_BUDGET', { log, budget_bytes: 0n });
    const appended = (await scheduler.waitForRecords(FILLER_COUNT + 2, 1000)).slice(FILLER_COUNT);
    t.equal(
      appended.map(({ value }) => `${value}`),
      ['first', 'second'],
      'the late records',
    );
    await scheduler.expectPending(0n);
    expectFields(t, await scheduler.page(), { late_ms: 0n, blocked: '' }, 'a log that has room');
  },
);

const runs = area('cron', 'cron')(
  'full',
  'Runs wait while the log is full, and one record then stands for all overdue times.',
  'CRON-4 CRON-6 CRON-17 CRON-20 CRON-23',
  {
    slow: true,
    needs: ['feature:budget'],
    kills: [
      'srv:cron-ignores-budget',
      'srv:cron-missed-not-counted',
      'srv:cron-earliest-overdue',
      'srv:cron-change-drops-overdue',
      'srv:cron-always-replans',
      'accept:STORAGE_FULL',
    ],
  },
  async (t) => {
    const cron = await Cron.begin(t);
    const {
      client,
      named: { log },
    } = cron;
    const other = new Cron(t, client, log, 'other');
    await fill(client, log);
    await other.set(EVERY_SECOND);
    const first = await cron.set(EVERY_SECOND);
    await client.ok('SET_BUDGET', { log, budget_bytes: BUDGET_BYTES });
    await client.refused('RUN_CRON', cron.named, 'STORAGE_FULL');
    await poll(
      t,
      'late_ms above 1,000, and a reason in blocked',
      () => cron.describe(),
      ({ late_ms, blocked }) => late_ms > SECOND && blocked !== '',
      2000,
    );
    const { next_due, missed } = await other.describe();
    const sameSchedule = await other.set({ ...EVERY_SECOND, record: encodeRecord({}) }, CRON_FLAGS.changed);
    expectFields(t, sameSchedule, { next_due, missed }, 'an overdue cron with a new record');
    const replaced = await other.set(LEAP_DAY, CRON_FLAGS.changed);
    t.ok(replaced.missed >= missed + 2n, 'the overdue times of the old schedule in missed', replaced.missed);
    await client.ok('SET_BUDGET', { log, budget_bytes: 0n });
    await cron.nextTick();
    const resumed = await cron.expectAccounted(first.next_due);
    t.ok(resumed.missed > 0n, 'missed due times', resumed.missed);
    t.equal(resumed.blocked, '', 'blocked');
  },
);

export const fullLogCases = [records, runs];
