// The checks for scheduled records and crons.
import { setTimeout as sleep } from 'node:timers/promises';
import { assertStored, type Checks, GROUP, HOUR_MS } from './session.ts';

export const SCHEDULE_CHECKS: Checks = {
  async 'Schedule or replace a record'(t) {
    await t.admin.logs.create(t.log);
    const at = Math.round(Date.now() / 1_000) * 1_000 + HOUR_MS;
    await t.call('enqueue', { value: 'a', after_ms: HOUR_MS, idempotency_key: 'k' });
    const { id } = await t.call('enqueue', { value: 'b', at, idempotency_key: 'k', replace: true });
    await assertStored(t.admin.schedules.list(t.log), { records: [{ id, due: at }] });
  },

  async 'List, describe and run scheduled records'(t) {
    await t.createJobs(['1']);
    const { firstId: id } = await t.admin.schedule(t.log, { value: 'a' }, { afterMs: HOUR_MS });
    await t.call('list_scheduled', {}, { ids: [id] });
    await t.call('describe_scheduled', { id }, { state: 'pending' });
    await t.call('run_scheduled', { id }, { ok: true });
    for (let i = 0; i < 1_000 && (await t.admin.schedules.status(t.log, id)).state !== 'appended'; i++)
      await sleep(30);
    await t.call('describe_scheduled', { id }, { state: 'appended', offset: 1 });
  },

  async 'Cancel a scheduled record'(t) {
    await t.admin.logs.create(t.log);
    await t.call('enqueue', { value: 'a', after_ms: HOUR_MS, idempotency_key: 'k' });
    const { id } = await t.call('enqueue', { value: 'b', after_ms: HOUR_MS });
    await t.call('cancel_scheduled', { id }, { ok: true });
    await t.call('cancel_scheduled', { idempotency_key: 'k' }, { ok: true });
    await t.call('describe_scheduled', { id }, { state: 'canceled' });
    await t.call('list_scheduled', {}, { ids: [] });
  },

  async 'Set, list, run and delete crons'(t) {
    await t.createJobs(['1']);
    const crons = [
      { name: 'a', expression: '0 9 29 2 *', zone: 'Europe/Berlin', skip_while: GROUP },
      { name: 'b', every_ms: 8_000 * HOUR_MS },
    ];
    for (const cron of crons) await t.call('set_cron', { ...cron, value: 'tick' });
    await assertStored(t.admin.cron.list(t.log), crons);
    await t.call('run_cron', { name: 'b' }, { offset: 1 });
    await t.call('delete_cron', { name: 'a' });
    await t.call('list_crons', {}, { names: ['b'] });
  },
};
