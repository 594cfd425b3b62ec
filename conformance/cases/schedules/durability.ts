// docs/protocol/schedules.md: what survives a crash and a leader change.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { buildBatch, encodeRecord } from '../../wire/batch.ts';
import { committedEnd } from '../help.ts';
import { clusterCase } from '../nodes.ts';
import { expectFields, poll } from '../observe.ts';
import { acrossFailover, acrossRestart, KILL_HOOKS, type Scenario } from '../recovery.ts';
import { storedRecords } from '../stored-records.ts';
import { HOUR_MS } from '../worker.ts';
import { Cron, CRON_FLAGS, EVERY_SECOND, LEAP_DAY, WITH_RECORDS } from './cron.ts';
import { after, keyed, replacing, RESPONSE_FLAGS, REUSED, Scheduler } from './scheduler.ts';

async function recordsSurvive(t: Context, { client, log, crash }: Scenario): Promise<void> {
  const before = new Scheduler(t, client, log);
  const appendedRequest = keyed(after(0, 'appended'), 'appended');
  const appended = await before.send(appendedRequest);
  await before.expectLog(['appended']);
  const content = { value: 'pending', key: 'k', headers: [['h', 'x']], time: 7n } as const;
  const request = keyed({ ...after(HOUR_MS), batch: buildBatch({ records: [content, { value: 'run' }] }) });
  const pending = await before.add(request);
  const texts = Array.from({ length: 200 }, (_, i) => `${1000 + i}`);
  const requestIds = texts.map((text, i) => client.request('SCHEDULE', { log, ...after(5 * i, text) }));
  for (const id of requestIds) await client.okAnswer('SCHEDULE', id);
  const canceled = await before.add(after(HOUR_MS, 'canceled'));
  await before.cancel([canceled.first_id]);
  await before.run([pending.first_id + 1n]);

  const scheduler = new Scheduler(t, await crash(), log);
  // The records must be appended without any further request about schedules.
  await scheduler.waitForRecords(texts.length + 2, 1000 + t.ms(10_000));
  await scheduler.expectPending(1n);
  const stored = await storedRecords(scheduler.client, log);
  t.equal(
    stored.map(({ value }) => `${value}`).sort(),
    [...texts, 'appended', 'run'],
    'the records of the log',
  );
  const { records } = await scheduler.page({ max_records: 9 });
  t.equal(
    records.map(({ id, due, record }) => [id, due, record]),
    [[pending.first_id, pending.due, encodeRecord(content)]],
    'the id, due time and content of the pending record',
  );
  await scheduler.expectDuplicate(request, pending);
  await scheduler.expectDuplicate(appendedRequest, appended);
  await scheduler.expectRefusal(keyed(after(0, 'different')), REUSED);
  const next = await scheduler.add(after(HOUR_MS, 'next'));
  t.ok(next.first_id > canceled.first_id, `an id above ${canceled.first_id}`, next.first_id);
}

async function idsSurvive(t: Context, { client, log, crash }: Scenario): Promise<void> {
  const before = new Scheduler(t, client, log);
  const appended = await before.send(keyed(after(0, 'a', 'b'), 'appended'));
  await before.expectLog(['a', 'b']);
  const purged = await before.add(after(HOUR_MS, 'purged'));
  await before.expectPending(1n);
  await before.cancelAll(1n);
  const request = keyed(after(HOUR_MS, 'canceled'), 'canceled');
  const canceled = await before.add(request);
  await before.cancelKey('canceled', 1n);
  const old = await before.add(keyed(after(HOUR_MS, 'old')));
  const replacement = keyed(after(HOUR_MS, 'x', 'y'));
  const pending = await before.add(replacing(replacement), RESPONSE_FLAGS.replaced);

  const scheduler = new Scheduler(t, await crash(), log);
  await scheduler.expectState(appended.first_id + 1n, 'appended', 1n);
  for (const { first_id } of [purged, canceled, old]) await scheduler.expectState(first_id, 'canceled');
  await scheduler.expectState(pending.first_id, 'pending');
  await scheduler.expectDuplicate(request, canceled, RESPONSE_FLAGS.canceled);
  t.equal((await scheduler.send(replacement)).first_id, pending.first_id, 'first_id of a repeat');
  await scheduler.expectRefusal(replacing(keyed(after(0, 'x'), 'appended')), 'WRONG_STATE');
  await scheduler.cancelKey('k', 2n);
  await scheduler.expectPending(0n);
}

async function cronsSurvive(t: Context, { client, log, crash }: Scenario): Promise<void> {
  const before = new Cron(t, client, log);
  const { next_due } = await before.set(EVERY_SECOND);
  const skip_while = t.has('groups') ? 'g' : '';
  if (skip_while !== '') await client.ok('CREATE_GROUP', { log, group: skip_while });
  const rare = new Cron(t, client, log, 'rare');
  await rare.set({ ...LEAP_DAY, record: encodeRecord({}) });
  await before.set({ ...LEAP_DAY, name: 'deleted' });
  await before.nextTick();
  await rare.set({ ...LEAP_DAY, zone: 'Asia/Kolkata', skip_while }, CRON_FLAGS.changed);
  await rare.run();
  const described = await rare.describe({ flags: WITH_RECORDS });
  await client.ok('DELETE_CRON', { log, name: 'deleted' });

  const cron = new Cron(t, await crash(2100), log);
  // The runs must resume without any further request about crons.
  const end = await committedEnd(cron.client, log);
  await poll(
    t,
    'a run after the crash',
    () => committedEnd(cron.client, log),
    (now) => now > end,
    1000,
  );
  const { missed } = await cron.expectAccounted(next_due);
  if (t.target.endpoints.length === 1) t.ok(missed > 0n, 'missed due times after a downtime of 2 s', missed);
  expectFields(
    t,
    await new Cron(t, cron.client, log, 'rare').describe({ flags: WITH_RECORDS }),
    described,
    'a cron after the crash',
  );
  await cron.client.refused('LIST_CRONS', { log, name: 'deleted' }, 'CRON_NOT_FOUND');
}

export const scheduleDurabilityCases = [
  area('schedules', 'schedules')(
    'killed',
    'After a crash, each record is appended once, and cancels, keys and ids are intact.',
    'SCHED-1 SCHED-2 SCHED-7 SCHED-12 SCHED-13 SCHED-21',
    {
      exclusive: true,
      needs: KILL_HOOKS,
      kills: ['srv:schedule-key-lost-at-load', 'srv:cancel-lost-at-load'],
    },
    acrossRestart(recordsSurvive),
  ),
  area('schedule-ids', 'schedule-ids')(
    'killed',
    'After a crash, ids keep their states, and keys can still cancel their records.',
    'SCHEDID-4 SCHEDID-5 SCHEDID-8 SCHEDID-12',
    {
      exclusive: true,
      needs: KILL_HOOKS,
      kills: ['srv:scheduled-ids-in-memory', 'srv:replace-lost-at-load'],
    },
    acrossRestart(idsSurvive),
  ),
  area('cron', 'cron')(
    'killed',
    'After a crash, crons are intact, and each due time has one record or is counted as missed.',
    'CRON-3 CRON-4 CRON-9 CRON-21',
    { exclusive: true, needs: KILL_HOOKS, kills: ['srv:cron-timer-in-memory'] },
    acrossRestart(cronsSurvive),
  ),
  clusterCase(
    'schedules',
    'Records that a follower accepted are appended once after a leader change.',
    'SCHED-1 SCHED-20 SCHED-21',
    { exclusive: true, needs: ['feature:schedules', ...KILL_HOOKS], kills: ['swallow:SCHEDULE'] },
    acrossFailover(recordsSurvive),
  ),
  clusterCase(
    'schedule-ids',
    'Ids and keys keep their states after a leader change.',
    'SCHEDID-12 SCHED-20',
    {
      exclusive: true,
      needs: ['feature:schedule-ids', ...KILL_HOOKS],
      kills: ['srv:scheduled-ids-in-memory'],
    },
    acrossFailover(idsSurvive),
  ),
  clusterCase(
    'cron',
    'A new leader continues the crons, and handles each due time once.',
    'CRON-3 CRON-21 SCHED-20',
    { exclusive: true, needs: ['feature:cron', ...KILL_HOOKS], kills: ['srv:cron-timer-in-memory'] },
    acrossFailover(cronsSurvive),
  ),
];
