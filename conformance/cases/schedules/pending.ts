// docs/protocol/schedules.md: listing, canceling and running pending records.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { buildBatch, encodeRecord, type RecordInput } from '../../wire/batch.ts';
import { tlv, u64 } from '../../wire/codec.ts';
import { CRITICAL, type InputOf, NONE, type ResponseOf } from '../../wire/layouts.ts';
import { beforeTimer, expectFields } from '../observe.ts';
import { HOUR_MS } from '../worker.ts';
import { after, HAS_MORE, Scheduler } from './scheduler.ts';

const define = area('schedules', 'schedules');
const ID_TLV = CRITICAL | 8;

type Row = ResponseOf<'LIST_SCHEDULED'>['records'][number];

/** Reads all pages, which must have these ids. A server may end any page early. */
async function expectPages(
  t: Context,
  scheduler: Scheduler,
  max_records: number,
  ids: bigint[],
): Promise<Row[]> {
  const rows: Row[] = [];
  while (rows.length < ids.length) {
    const page = await scheduler.page({
      max_records,
      after_due: rows.at(-1)?.due ?? 0n,
      after_id: rows.at(-1)?.id ?? 0n,
    });
    const { length } = page.records;
    t.ok(length >= 1 && length <= max_records, `1 to ${max_records} records on a page`, length);
    t.equal(
      page.records.map(({ id }) => id),
      ids.slice(rows.length, rows.length + length),
      'the ids of a page',
    );
    rows.push(...page.records);
    t.equalFlags(
      { hasMore: HAS_MORE },
      page.flags,
      rows.length < ids.length ? HAS_MORE : 0,
      'the flags of a page',
    );
    expectFields(
      t,
      page,
      { pending: BigInt(ids.length), next_due: rows[0]!.due, late_ms: 0n, blocked: '' },
      'a page',
    );
  }
  return rows;
}

const changes = define(
  'cancel-and-run',
  'A canceled record is never appended, and a record that is run is appended only once.',
  'SCHED-2 SCHED-12 SCHED-13 SCHED-14 SCHED-29',
  {
    slow: true,
    kills: [
      'srv:cancel-not-stored',
      'srv:run-not-stored',
      'srv:scheduled-id-counts-twice',
      'answer:CANCEL_SCHEDULED.count',
      'answer:RUN_SCHEDULED.outcomes',
    ],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const { client, log } = scheduler;
    const { first_id: id } = await scheduler.add(after(HOUR_MS, 'canceled', 'run', 'twice', 'pending'));
    await (await Scheduler.begin(t)).cancel([id], ['notPending']);
    await scheduler.cancel([id + 9n, id], ['notPending', 'ok']);
    await scheduler.run([id, id + 1n], ['notPending', 'ok']);
    await scheduler.cancel([id, id + 1n], ['notPending', 'notPending']);
    await scheduler.expectLog(['run']);
    await scheduler.run([id + 1n], ['notPending']);
    const twice = await client.ok('RUN_SCHEDULED', { log, ids: [id + 2n, id + 2n] });
    t.equal(twice.count, 1n, 'count for an id that is named twice');
    const expectAppended = await beforeTimer(t, 1000 + t.ms(500), async (delayMs) => {
      const scheduler = await Scheduler.begin(t);
      const soon = await scheduler.add(after(delayMs, 'canceled', 'early', 'due'));
      await scheduler.cancel([soon.first_id]);
      await scheduler.run([soon.first_id + 1n]);
      return () => scheduler.expectLog(['early', 'due'], delayMs);
    });
    await expectAppended();
    await scheduler.expectLog(['run', 'twice']);
    await scheduler.expectPending(1n);
  },
);

const lists = define(
  'list',
  'Pages have the pending records in order, with the statistics of the whole log.',
  'SCHED-15 SCHED-16 SCHED-31 SCHED-32',
  {
    modes: true,
    kills: [
      'srv:cancel-not-stored',
      'srv:scheduled-cursor-by-id',
      'answer:LIST_SCHEDULED.flags',
      'answer:LIST_SCHEDULED.records',
      'answer:LIST_SCHEDULED.next_due',
      'answer:LIST_SCHEDULED.log_uid',
      'drop-tlv:LIST_SCHEDULED.8',
    ],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const later = await scheduler.add(after(2 * HOUR_MS, 'd'));
    const records: RecordInput[] = [
      { value: 'a', key: 'k', headers: [['h', 'x']], time: 7n },
      { value: null },
      { value: 'c' },
    ];
    const {
      first_id: id,
      due,
      log_uid,
    } = await scheduler.add({ ...after(HOUR_MS), batch: buildBatch({ records }) });
    for (const size of [1, 2, 1000]) {
      const rows = await expectPages(t, scheduler, size, [id, id + 1n, id + 2n, later.first_id]);
      t.equal(
        rows.map((row) => row.due),
        [due, due, due, later.due],
        'the due times',
      );
      t.equal(
        rows.map((row) => row.record),
        [...records, { value: 'd' }].map(encodeRecord),
        'the records',
      );
    }
    expectFields(
      t,
      await scheduler.page(),
      { pending: 4n, next_due: due, records: [], log_uid },
      'the statistics',
    );
    const idsOf = async (request: InputOf<'LIST_SCHEDULED'>): Promise<bigint[]> =>
      (await scheduler.page(request)).records.map((row) => row.id);
    const byId = { max_records: 9, ext: [tlv(ID_TLV, u64(id + 1n))] };
    t.equal(await idsOf(byId), [id + 1n], 'the page for one id');
    await scheduler.cancel([id + 1n]);
    t.equal(await idsOf(byId), [], 'the page for a canceled id');
    t.equal(
      await idsOf({ max_records: 1, after_due: due, after_id: id + 1n }),
      [id + 2n],
      'the page after a canceled id',
    );
    await scheduler.cancel([id, id + 2n]);
    await expectPages(t, scheduler, 9, [later.first_id]);
    await scheduler.cancelAll(1n);
    const empty = { flags: 0, pending: 0n, next_due: NONE, late_ms: 0n, records: [] };
    expectFields(t, await scheduler.page({ max_records: 9 }), empty, 'an empty list');
  },
);

const many = define(
  'many',
  'A request can name 1,000 ids, and ALL cancels more than that, in its own log only.',
  'SCHED-15 SCHED-16 SCHED-21',
  { kills: ['srv:cancel-all-stops-early'] },
  async (t) => {
    const [scheduler, other] = [await Scheduler.begin(t), await Scheduler.begin(t)];
    await other.add(after(HOUR_MS, 'other'));
    await scheduler.cancelAll(0n);
    const texts = Array.from({ length: 2100 }, () => 'x');
    const { first_id } = await scheduler.add(after(HOUR_MS, ...texts));
    const ids = texts.map((_, i) => first_id + BigInt(i));
    await expectPages(t, scheduler, 1000, ids);
    await scheduler.cancel(ids.slice(0, 1000));
    await scheduler.cancelAll(1100n);
    const next = await scheduler.add(after(0, 'next'));
    t.ok(next.first_id > ids.at(-1)!, 'an id above the canceled ones', next.first_id);
    await scheduler.expectLog(['next']);
    await scheduler.expectPending(0n);
    await other.expectPending(1n);
  },
);

export const pendingCases = [changes, lists, many];
