// The checks for compacted logs.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { assertStored, type Checks, HOUR_MS, type Session } from './session.ts';

const PASS_TIMEOUT_MS = 60_000;

async function until(isTrue: () => Promise<boolean>): Promise<void> {
  for (const deadline = Date.now() + PASS_TIMEOUT_MS; !(await isTrue()); await sleep(100)) {
    assert.ok(Date.now() < deadline, 'compaction made no progress');
  }
}

/** Lets the log's records expire, and waits until compaction has trimmed them. */
async function compact({ admin, log }: Session): Promise<void> {
  await admin.logs.alter(log, { retainMs: 1_000 });
  await until(async () => (await admin.logs.describe(log)).logStart > 0);
  await admin.logs.alter(log, { retainMs: HOUR_MS });
}

export const COMPACTION_CHECKS: Checks = {
  async 'Compact a log, and describe its compaction'(t) {
    await t.admin.logs.create(t.log, { compressions: ['none'] });
    await t.call('describe_compaction', {}, { enabled: false });
    await t.call('ensure_log', { settings: { compact: true, retain_ms: HOUR_MS } });
    await assertStored(t.admin.logs.settings(t.log), { compact: true, retain_ms: HOUR_MS, key_index: true });
    await t.call('describe_compaction', {}, { enabled: true });
  },

  async 'Write a tombstone, and recognize a copy'(t) {
    await t.admin.logs.create(t.log, { compact: true, retainMs: HOUR_MS });
    await t.call('enqueue', { key: 'erased', value: null });
    await t.call('enqueue', { key: 'empty', value: '' });
    const { records: stored } = await t.admin.fetch(t.log, { from: { offset: 0 } });
    assert.deepEqual(
      stored.map(({ value }) => value?.length),
      [undefined, 0],
    );
    await t.call('read', { from: 0 }, { records: [{ copy: false }, { copy: false }] });

    // One batch expires as a whole, so a single pass deletes everything but the latest value.
    await t.admin.logs.delete(t.log);
    await t.call('forget_log');
    await t.admin.logs.create(t.log, { compact: true, retainMs: HOUR_MS });
    await t.admin.produce(t.log, [
      { key: 'k', value: 'old' },
      { key: 'k', value: 'new' },
      { key: 'erased', value: null },
    ]);
    await compact(t);
    const records = [{ offset: 3, value: 'new', copy: true }];
    await t.call('read', { from: 3 }, { records });
    await t.call('read_key', { key: 'k', from: 'earliest' }, { records });
    await t.call('read_key', { key: 'k', last: true }, { records });
    await t.call('follow_key', { key: 'k', from: 'earliest', count: 1 }, { records });
    await t.call('read_key', { key: 'k' }, { records });
    await t.call('follow_key', { key: 'k', count: 1 }, { records });
    await t.refuses('read_key', { key: 'k', from: 1 }, 'OFFSET_OUT_OF_RANGE');
    await t.refuses('follow_key', { key: 'k', from: 1, count: 1 }, 'OFFSET_OUT_OF_RANGE');
    await t.call('describe_compaction', {}, { live_keys: 1, table_start: 3 });
    await t.refuses('enqueue', { value: 'keyless' }, 'INVALID_ARGUMENT');

    // A log keeps the records without a key that it had before it was compacted.
    await t.admin.logs.delete(t.log);
    await t.call('forget_log');
    await t.admin.logs.create(t.log, { compressions: ['none'] });
    await t.call('enqueue', { value: 'keyless' });
    await t.admin.logs.alter(t.log, { compact: true, retainMs: HOUR_MS });
    await until(async () => (await t.admin.logs.compaction(t.log)).keylessRetained === 1);
    await t.call('describe_compaction', {}, { keyless_retained: 1 });
  },

  async 'Read a log as a table'(t) {
    const { logUid } = await t.admin.logs.create(t.log);
    await t.admin.produce(t.log, [{ key: 'a', value: '1' }, { value: 'keyless' }]);
    await t.admin.produce(t.log, { key: 'a', value: null });
    const { term } = (await t.admin.fetch(t.log, { from: { offset: 0 } })).records[0]!;
    const events = [
      { type: 'reset', checkpoint: `${logUid}:0` },
      { type: 'record', checkpoint: `${logUid}:1:${term}`, key: 'a', value: '1' },
      { type: 'record', checkpoint: `${logUid}:3:${term}`, key: 'a', value: null },
      { type: 'caught_up', checkpoint: `${logUid}:3:${term}` },
    ];
    await t.call('read_table', {}, { events });
    await t.call('read_table', { checkpoint: `${logUid}:1` }, { events: events.slice(2) });
    await t.call('read_table', { checkpoint: `${logUid}:1:${term}` }, { events: events.slice(2) });
    await t.call('read_table', { checkpoint: `${logUid}:3:${term + 1}` }, { events });
    await t.call('read_table', { checkpoint: `${logUid}:4` }, { events });
    await t.admin.logs.trim(t.log, 2);
    await t.refuses('read_table', {}, 'INVALID_ARGUMENT');
  },
};
