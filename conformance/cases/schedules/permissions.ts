// docs/protocol/schedules.md: who may send each request, and whose records it may change.
import { area } from '../../engine/case.ts';
import { asRole } from '../featured.ts';
import { ANY_ROLE, expectPermitted } from '../permitted.ts';
import { HOUR_MS } from '../worker.ts';
import { Cron, LEAP_DAY, WITH_RECORDS } from './cron.ts';
import { after, CANCEL_ALL, keyed, replacing, RESPONSE_FLAGS, Scheduler } from './scheduler.ts';

const records = area('schedules', 'schedules')(
  'permissions',
  'Each op requires its permission, and a producer can change only its own records.',
  'SCHED-19 SCHED-30 SCHED-32',
  { needs: ['roles'], kills: ['srv:scheduled-any-owner', 'srv:cancel-all-by-producer'] },
  async (t) => {
    const owner = await Scheduler.begin(t);
    const { log } = owner;
    await expectPermitted(t, 'SCHEDULE', { log, ...after(HOUR_MS, 'a') }, ['producer']);
    await expectPermitted(t, 'LIST_SCHEDULED', { log }, ANY_ROLE);
    await expectPermitted(t, 'LIST_SCHEDULED', { log, max_records: 1 }, ['consumer']);
    await expectPermitted(t, 'CANCEL_SCHEDULED', { log, flags: CANCEL_ALL }, ['admin']);
    for (const op of ['CANCEL_SCHEDULED', 'RUN_SCHEDULED'] as const)
      await expectPermitted(t, op, { log, ids: [1n] }, ['producer', 'admin']);
    const producer = new Scheduler(t, await asRole(t, 'producer'), log);
    const foreign = await owner.add(after(HOUR_MS, 'foreign'));
    const { first_id: id } = await producer.add(after(HOUR_MS, 'canceled', 'run'));
    const [first] = (await owner.page({ max_records: 1 })).records;
    const [second] = (
      await owner.page({ max_records: 1, after_due: foreign.due, after_id: foreign.first_id })
    ).records;
    t.ok(first?.scheduled_by !== second?.scheduled_by, 'two identities in scheduled_by', first?.scheduled_by);
    await producer.cancel([foreign.first_id, id], ['notYours', 'ok']);
    await producer.run([foreign.first_id, id + 1n], ['notYours', 'ok']);
    await new Scheduler(t, await asRole(t, 'admin'), log).cancel([foreign.first_id]);
    await owner.expectLog(['run']);
  },
);

const keys = area('schedule-ids', 'schedule-ids')(
  'permissions',
  'A producer can cancel and replace only its own keys.',
  'SCHED-19 SCHED-30',
  { needs: ['roles'], kills: ['srv:schedule-key-any-owner'] },
  async (t) => {
    const owner = await Scheduler.begin(t);
    const { log } = owner;
    await expectPermitted(t, 'DESCRIBE_SCHEDULED', { log }, ANY_ROLE);
    await expectPermitted(t, 'CANCEL_SCHEDULED_KEY', { log, idempotency_key: Buffer.from('k') }, [
      'producer',
      'admin',
    ]);
    const producer = new Scheduler(t, await asRole(t, 'producer'), log);
    const request = replacing(keyed(after(HOUR_MS, 'a')));
    await producer.add(request);
    await producer.cancelKey('k', 1n);
    await producer.add(request);
    for (const scheduler of [producer, owner]) await scheduler.add(request, RESPONSE_FLAGS.replaced);
    await producer.expectRefusal(request, 'FORBIDDEN');
    await producer.cancelKey('k', 0n, 'notYours');
    await owner.cancelKey('k', 1n);
  },
);

const crons = area('cron', 'cron')(
  'permissions',
  'Setting and running a cron requires both admin and produce, and reading its record requires consume.',
  'SCHED-19',
  { needs: ['roles'], kills: ['srv:cron-without-produce'] },
  async (t) => {
    const cron = await Cron.begin(t);
    await cron.set(LEAP_DAY);
    await expectPermitted(t, 'SET_CRON', cron.request(LEAP_DAY), []);
    await expectPermitted(t, 'RUN_CRON', cron.named, []);
    await expectPermitted(t, 'LIST_CRONS', cron.named, ANY_ROLE);
    await expectPermitted(t, 'LIST_CRONS', { ...cron.named, flags: WITH_RECORDS }, ['consumer']);
    await expectPermitted(t, 'DELETE_CRON', cron.named, ['admin']);
  },
);

export const schedulePermissionCases = [records, keys, crons];
