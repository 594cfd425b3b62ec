// What a pass copies and deletes. A pass takes seconds, so one case waits for several logs at the same time.
import type { Context } from '../../engine/context.ts';
import { buildBatch, encodeRecord } from '../../wire/batch.ts';
import { OUTCOME_UNKNOWN, RETRIABLE } from '../../wire/errors.ts';
import { DROP_READ } from '../../wire/names.ts';
import { eventually } from '../appends/checks.ts';
import { featured } from '../featured.ts';
import { UNCOMPRESSED_ONLY } from '../keys/indexed-log.ts';
import { define, LONG_RETENTION_MS, Requests } from './requests.ts';
import { SHORT_RETENTION_MS, Table, type TableRecord, tombstone } from './table.ts';

const GZIP = 1;
const MIB = 1n << 20n;

const SUPERSEDED: readonly TableRecord[] = [
  { key: 'updated', value: 'old' },
  { key: 'deleted', value: 'old' },
  tombstone('recreated'),
];
const COMPRESSED: TableRecord = { key: 'compressed', value: 'z'.repeat(1_000) };
const LIVE: readonly TableRecord[] = [
  { key: 'updated', value: 'new' },
  { key: 'Updated', value: 'another key' },
  { key: 'recreated', value: 'new' },
  { key: '', value: 'the empty key' },
  { key: 'empty value', value: '' },
  { key: 'client time', value: 'v', time: 1_234n },
  {
    key: 'headers',
    value: 'v',
    headers: [
      ['name', '1'],
      ['name', '2'],
    ],
  },
];
const KEYLESS: readonly TableRecord[] = [{ value: 'no key' }, { value: null }];

async function expectStatus(t: Context, { log, requests }: Table): Promise<void> {
  const live = [COMPRESSED, ...LIVE];
  const liveBytes = live.reduce((sum, record) => sum + encodeRecord(record).length, 0);
  const status = await requests.ok('DESCRIBE_COMPACTION', { log });
  t.ok(status.counted_ms > 0n, 'counted_ms is set after a pass', status.counted_ms);
  t.equal(status.live_keys, BigInt(live.length), 'live_keys');
  t.equal(status.live_bytes, BigInt(liveBytes), 'live_bytes');
  t.equal(status.keyless_expired, BigInt(KEYLESS.length), 'keyless_expired');
  t.equal(status.failure, '', 'failure');
}

/** Takes every kind of record through two passes, so that the second pass copies copies. */
async function compactTwice(t: Context): Promise<void> {
  const table = await Table.create(t, { compressions: 3 });
  const { log, requests } = table;
  await table.append([...SUPERSEDED, COMPRESSED], GZIP);
  await requests.ok('ALTER_LOG', { log, compressions: UNCOMPRESSED_ONLY });
  await table.append([...KEYLESS, ...LIVE]);
  await table.append([tombstone('deleted'), tombstone('unknown')]);
  await eventually(t, 'the leader knows that the log no longer accepts gzip', async () => {
    return (await requests.call('SET_KEY_INDEX', { log, enabled: 1 })).status === 'OK';
  });
  await table.compact(SHORT_RETENTION_MS);
  await table.awaitPass(() => table.verify());
  await table.verify();
  await expectStatus(t, table);
  await table.append([tombstone('updated')]);
  await table.awaitPass(() => table.verify());
  await table.verify();
}

/** A reader at the start, a fence and a full budget do not delay a pass. */
async function compactBlockedLog(t: Context): Promise<void> {
  const table = await Table.create(t);
  const { log, requests } = table;
  for (let i = 0; i < 18; i++) await table.append([{ key: `k${i}`, value: 'v'.repeat(60_000) }]);
  await table.append([tombstone('k0')]);
  if (t.has('conditional')) {
    await requests.ok('PUT_POSITION', { log, name: 'stopped', offset: 0n });
    await requests.ok('FENCE', { log, token: 7n });
  }
  if (t.has('budget')) await requests.ok('SET_BUDGET', { log, budget_bytes: MIB, drop_read: DROP_READ.off });
  await table.compact(SHORT_RETENTION_MS);
  await table.awaitPass();
  await table.verify();
}

const passes = define(
  'passes',
  'Passes copy exactly the live records, unchanged and marked, and trim expired tombstones in time.',
  'COMPACT-7 COMPACT-8 COMPACT-9 COMPACT-10 COMPACT-12 COMPACT-14 LOG-43',
  {
    slow: true,
    kills: [
      'srv:copy-unmarked',
      'srv:copy-without-time',
      'srv:copy-overwrites-time',
      'srv:pass-drops-empty-values',
      'srv:pass-drops-compressed',
      'srv:pass-drops-copies',
      'srv:pass-copies-tombstones',
      'srv:pass-ignores-retention',
      'srv:pass-waits-for-positions',
      ...['live_keys', 'live_bytes', 'keyless_expired'].map((field) => `answer:DESCRIBE_COMPACTION.${field}`),
    ],
  },
  async (t) => {
    const unexpired = await Table.create(t);
    await unexpired.append([...SUPERSEDED, tombstone('deleted')]);
    await unexpired.compact(LONG_RETENTION_MS);
    await Promise.all([compactTwice(t), compactBlockedLog(t)]);
    t.equal((await unexpired.verify()).start, 0n, 'log_start of a log whose records have not expired');
  },
);

/** At one update per interval, the keys last longer than a pass may take. */
const KEY_COUNT = 3_000;
const UPDATE_EVERY_MS = 25;

/** Fills a table. The updates change each key only once, so that no later update hides a revived value. */
async function tableWithUpdates(t: Context): Promise<{ table: Table; updates: TableRecord[] }> {
  const table = await Table.create(t);
  const keys = Array.from({ length: KEY_COUNT }, (_, i) => `k${i}`);
  for (let i = 0; i < KEY_COUNT; i += 1_000)
    await table.append(keys.slice(i, i + 1_000).map((key) => ({ key, value: 'old' })));
  await table.append([tombstone('deleted')]);
  return { table, updates: keys.map((key, i) => ({ key, value: i % 2 === 0 ? 'new' : null })) };
}

const concurrentUpdates = define(
  'concurrent-updates',
  'A pass does not revive the old value of a key that is updated or deleted while the pass runs.',
  'COMPACT-7 COMPACT-8',
  { slow: true, kills: ['srv:copy-ignores-updates'] },
  async (t) => {
    const { table, updates } = await tableWithUpdates(t);
    await table.compact(SHORT_RETENTION_MS);
    await table.awaitPass(async () => {
      const update = updates.pop();
      if (update !== undefined) await table.append([update]);
    }, UPDATE_EVERY_MS);
    await table.verify();
  },
);

/** Several updates arrive during each sync, so the log always ends with uncommitted ones. */
const SYNC_MS = 5 * UPDATE_EVERY_MS;
const UNANSWERED_MAX = 32;

/** Appends records without waiting for their responses, over a connection of its own. */
class PipelinedWriter {
  readonly #t: Context;
  readonly #table: Table;
  readonly #requests: Requests;
  readonly #unanswered: { readonly id: number; readonly record: TableRecord }[] = [];

  constructor(t: Context, table: Table, requests: Requests) {
    this.#t = t;
    this.#table = table;
    this.#requests = requests;
  }

  async send(record: TableRecord): Promise<void> {
    const batch = buildBatch({ records: [record] });
    const id = this.#requests.client.request('PRODUCE', { log: this.#table.log, batch });
    if (this.#unanswered.push({ id, record }) > UNANSWERED_MAX) await this.#receive();
  }

  async finish(): Promise<void> {
    while (this.#unanswered.length > 0) await this.#receive();
  }

  /** A record that the server has refused for now is left out of the table. */
  async #receive(): Promise<void> {
    const { id, record } = this.#unanswered.shift()!;
    const answer = await this.#requests.response('PRODUCE', id);
    const errorClass = answer.error?.class ?? 0;
    if ((errorClass & OUTCOME_UNKNOWN) !== 0)
      this.#t.inconclusive(`the outcome of PRODUCE is unknown after ${answer.status}`);
    if ((errorClass & RETRIABLE) === 0)
      this.#table.noteAppended([record], this.#requests.fieldsOf('PRODUCE', answer));
  }
}

const uncommittedUpdates = define(
  'uncommitted-updates',
  'A pass does not copy the old value of a key whose update or tombstone is not committed yet.',
  'COMPACT-8',
  { needs: ['hook:slowsync'], exclusive: true, kills: ['srv:copy-ignores-uncommitted'] },
  async (t) => {
    const { table, updates } = await tableWithUpdates(t);
    const writer = new PipelinedWriter(t, table, new Requests(t, await featured(t)));
    await table.compact(LONG_RETENTION_MS);
    await t.hook('slowsync', { ms: SYNC_MS });
    await table.compact(SHORT_RETENTION_MS);
    await table.awaitPass(async () => {
      const update = updates.pop();
      if (update !== undefined) await writer.send(update);
    }, UPDATE_EVERY_MS);
    await writer.finish();
    await table.verify();
  },
);

export const passCases = [passes, concurrentUpdates, uncommittedUpdates];
