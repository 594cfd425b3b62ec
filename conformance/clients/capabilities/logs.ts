// The checks for logs, records and keys.
import { assertFields, assertStored, type Checks, HOUR_MS } from './session.ts';

const SETTINGS = {
  retain_ms: HOUR_MS,
  retain_bytes: 2 ** 33,
  budget_bytes: 2 ** 34,
  drop_read: true,
  key_index: true,
  idempotency_window_ms: 5_000,
};
const CLEARED = { retain_ms: 0, retain_bytes: 0, budget_bytes: 0, drop_read: false, key_index: false };

export const LOG_CHECKS: Checks = {
  async 'Create, alter and describe a log'(t) {
    await t.call('ensure_log', { settings: SETTINGS });
    await assertStored(t.admin.logs.settings(t.log), SETTINGS);
    await t.call('ensure_log', { settings: { budget_bytes: 2 ** 35 } });
    await t.call('describe_log', {}, { settings: { ...SETTINGS, budget_bytes: 2 ** 35 } });
    await t.call('alter_log', { settings: CLEARED });
    await assertStored(t.admin.logs.settings(t.log), { ...SETTINGS, ...CLEARED });
  },

  async 'List and delete logs'(t) {
    await t.admin.logs.create(t.log);
    await t.call('list_logs', { prefix: t.log }, { names: [t.log] });
    await t.call('delete_log');
    await t.call('list_logs', { prefix: t.log }, { names: [] });
  },

  async 'Trim a log'(t) {
    await t.createJobs(['a', 'b']);
    await t.admin.produce(t.log, { value: 'c' });
    await t.call('trim_log', { offset: 2 });
    await t.call('describe_log', {}, { log_start: 2, committed_end: 3 });
  },

  async 'Append, with or without an idempotency key'(t) {
    await t.admin.logs.create(t.log);
    await t.call('enqueue', { value: 'a' });
    await t.call('enqueue', { value: 'b', idempotency_key: 'k' }, { offset: 1, duplicate: false });
    await t.call('enqueue', { value: 'b', idempotency_key: 'k' }, { offset: 1, duplicate: true });
    await t.refuses('enqueue', { value: 'c', idempotency_key: 'k' }, 'IDEMPOTENCY_KEY_REUSED');
    await t.call('read', { from: 0 }, { records: [{ value: 'a' }, { value: 'b' }] });
  },

  async 'Read records and their append times'(t) {
    await t.admin.logs.create(t.log);
    const record = { value: 'a', key: 'k', headers: [['shop', 'north']] } as const;
    const { appendTime } = await t.admin.produce(t.log, record);
    await t.call('read', { from: 0 }, { records: [{ ...record, append_time: appendTime }] });
  },

  async 'Read a key, also from the earliest kept record'(t) {
    await t.admin.logs.create(t.log, { keyIndex: true });
    const records = [];
    for (const value of ['a', 'b', 'c']) {
      const { baseOffset, appendTime } = await t.admin.produce(t.log, { key: 'k', value });
      records.push({ offset: baseOffset, value, append_time: appendTime });
    }
    await t.admin.produce(t.log, { key: 'other', value: 'd' });
    await t.call('read_key', { key: 'k' }, { records, next_offset: 4 });
    await t.admin.logs.trim(t.log, 1);
    await t.refuses('read_key', { key: 'k' }, 'OFFSET_OUT_OF_RANGE');
    await t.call('read_key', { key: 'k', from: 'earliest' }, { records: records.slice(1) });
    await t.call('read_key', { key: 'k', from: 2 }, { records: records.slice(2) });
    await t.call('read_key', { key: 'k', last: true }, { records: records.slice(2) });
    await t.call('read_key', { key: 'none', last: true, from: 'earliest' }, { records: [] });
  },

  async 'Follow a key'(t) {
    await t.admin.logs.create(t.log, { keyIndex: true });
    const append = (key: string, value: string): Promise<unknown> => t.admin.produce(t.log, { key, value });
    await append('k', 'a');
    const following = t.start('follow_key', { key: 'k', count: 3 });
    await t.call('describe_log');
    await append('other', 'x');
    await append('k', 'b');
    await append('k', 'c');
    const records = [{ value: 'a' }, { value: 'b' }, { value: 'c' }];
    assertFields(await t.response(following), { error: null, records }, 'follow_key');
    await t.admin.logs.trim(t.log, 1);
    await t.refuses('follow_key', { key: 'k', count: 1 }, 'OFFSET_OUT_OF_RANGE');
    await t.call('follow_key', { key: 'k', from: 'earliest', count: 2 }, { records: records.slice(1) });
    await t.call('follow_key', { key: 'k', from: 3, count: 1 }, { records: records.slice(2) });
    // The moment at which the follower finds the log's end is unknown, so records arrive until it has one.
    let isWaiting = true;
    const latest = t.response(t.start('follow_key', { key: 'k', from: 'latest', count: 1 })).finally(() => {
      isWaiting = false;
    });
    while (isWaiting) await Promise.race([append('k', 'new'), latest]);
    assertFields(await latest, { records: [{ value: 'new' }] }, 'follow_key');
  },

  async 'Append if a key is unchanged'(t) {
    await t.admin.logs.create(t.log, { keyIndex: true });
    await t.call('append_if', { key: 'k', value: 'a', unchanged_since: 0 });
    await t.refuses('append_if', { key: 'k', value: 'b', unchanged_since: 0 }, 'KEY_CHANGED');
    await t.call('append_if', { key: 'k', value: 'b', unchanged_since: 1 }, { offset: 1 });
  },
};
