// docs/protocol/schedules.md: accepting scheduled records, and appending them.
import { area } from '../../engine/case.ts';
import {
  BATCH_HEADER_SIZE,
  batchOf,
  buildBatch,
  editBatch,
  encodeRecord,
  type RecordInput,
} from '../../wire/batch.ts';
import { logUid } from '../help.ts';
import { beforeTimer, expectFields, expectTime, serverClock } from '../observe.ts';
import { playFeatureRows } from '../vectors.ts';
import { HOUR_MS } from '../worker.ts';
import { after, dueAt, fenced, HOUR, keyed, REUSED, Scheduler, UNSYNCED_LOG } from './scheduler.ts';

const define = area('schedules', 'schedules');
const AHEAD_MS_MAX = 3653 * 24 * HOUR_MS;

const inTime = define(
  'in-time',
  'Records are appended unchanged at their due time, and wake a waiting reader.',
  'SCHED-2 SCHED-3',
  {
    slow: true,
    kills: [
      'srv:scheduled-early',
      'srv:scheduled-delay-rounded-down',
      'srv:scheduled-loses-client-time',
      'swallow:SCHEDULE',
      'answer:SCHEDULE.count',
    ],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const { client, log } = scheduler;
    const records: RecordInput[] = [
      {
        value: 'v',
        key: 'k',
        headers: [
          ['h', 'x'],
          ['h', ''],
        ],
        time: 7n,
      },
      { value: null },
      { value: '' },
    ];
    // This delay overflows a 32-bit timer, and the next request must move the timer forward.
    await scheduler.add(after(2 ** 32 + 1, 'far'));
    const startMs = performance.now();
    const { count, due } = await scheduler.add({ ...after(2900), batch: buildBatch({ records }) });
    t.equal(count, 3, 'count');
    const waiting = client.request('FETCH', { log, min_bytes: 1, max_bytes: 1 << 20, max_wait_ms: 600_000 });
    await client.okAnswer('FETCH', waiting, 2900 + t.ms(3000));
    const tookMs = performance.now() - startMs;
    // The server's clock counts whole milliseconds.
    t.ok(tookMs > 2890, 'no record for 2.9 s', tookMs);
    const stored = await scheduler.waitForRecords(3);
    expectTime(t, stored[0]!.appendTime, due, due + HOUR, 'the append time');
    t.equal(
      stored.map(({ encoded }) => encoded),
      records.map(encodeRecord),
      'the encoded records',
    );
    await scheduler.expectPending(1n);
  },
);

const order = define(
  'order',
  'Records are appended by due time and then by id, and a past time means the present.',
  'SCHED-4 SCHED-5 SCHED-21',
  {
    slow: true,
    kills: [
      'srv:scheduled-newest-first',
      'srv:scheduled-keeps-past-time',
      'answer:SCHEDULE.due',
      'answer-zero:SCHEDULE.first_id',
    ],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const clock = await serverClock(t, scheduler.client);
    const start = await clock();
    const past = await scheduler.add(dueAt(5n, 'past'));
    await scheduler.expectLog(['past']);
    const delayed = await scheduler.add(after(HOUR_MS, 'delayed'));
    const now = await clock();
    expectTime(t, past.due, start, now, 'the due time for a past time');
    expectTime(t, delayed.due, start + HOUR, now + HOUR, 'the due time for AFTER');
    t.ok(delayed.first_id > past.first_id, 'an id above that of the appended record', delayed.first_id);
    const expectOrder = await beforeTimer(t, 1000 + t.ms(500), async (delayMs) => {
      const scheduler = await Scheduler.begin(t);
      const soon = (await clock()) + BigInt(delayMs);
      t.equal((await scheduler.add(dueAt(soon + 1n, 'last'))).due, soon + 1n, 'due');
      const first = await scheduler.add(dueAt(soon, 'z', 'b'));
      const second = await scheduler.add(dueAt(soon, 'a'));
      t.ok(
        second.first_id > first.first_id + 1n,
        'an id above those of the previous request',
        second.first_id,
      );
      return () => scheduler.expectLog(['z', 'b', 'a', 'last'], delayMs);
    });
    await expectOrder();
  },
);

const batches = define(
  'batches',
  'A compressed batch is accepted, and producer fields neither fence nor deduplicate.',
  'SCHED-2 SCHED-22',
  { kills: ['srv:schedule-checks-producer', 'answer:SCHEDULE.log_uid'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const { client, log } = scheduler;
    const { log_uid } = await client.ok('DESCRIBE_LOG', { log });
    const producer = { id: 77n, epoch: 3, seq: 9n };
    for (const compression of [0, 0, 1] as const) {
      const batch = buildBatch({ records: [{ value: 'a' }, { value: 'b' }], producer, compression });
      expectFields(
        t,
        await scheduler.add({ batch, ext: [logUid(log_uid)] }),
        { count: 2, log_uid },
        'SCHEDULE',
      );
    }
    await scheduler.expectLog([...'ababab']);
  },
);

const burst = define(
  'burst',
  'Records that are due together are all appended, even if they exceed one batch.',
  'SCHED-2 SCHED-4',
  { slow: true, kills: ['srv:scheduled-newest-first'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const texts = Array.from({ length: 2400 }, (_, i) => String(i).padEnd(500));
    const { due } = await scheduler.add(after(1000, 'first'));
    for (let i = 0; i < texts.length; i += 100) await scheduler.add(dueAt(due, ...texts.slice(i, i + 100)));
    await scheduler.expectLog(['first', ...texts], 1000);
  },
);

const fences = define(
  'fences',
  'A fence refuses new records, but neither accepted records nor repeated requests.',
  'SCHED-6 SCHED-11 SCHED-24',
  {
    slow: true,
    needs: ['feature:conditional'],
    kills: ['accept:FENCED', 'srv:scheduled-obeys-fence', 'srv:schedule-fence-before-key'],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const { client, log } = scheduler;
    const request = keyed(after(HOUR_MS, 'run'));
    const first = await scheduler.add(request);
    await scheduler.add(after(500, 'due'));
    await scheduler.expectRefusal(fenced(after(0, 'x'), 5n), 'FENCED');
    await client.ok('FENCE', { log, token: 5n });
    const next = keyed(after(0, 'new'), 'next');
    for (const stale of [next, fenced(next, 4n), fenced(next, 6n), after(AHEAD_MS_MAX + HOUR_MS, 'x')]) {
      await client.refused('SCHEDULE', { log, ...stale }, 'FENCED', { fence: 5n });
    }
    await scheduler.expectDuplicate(request, first);
    await scheduler.expectRefusal(keyed(after(0, 'other')), REUSED);
    await scheduler.expectLog(['due'], 500);
    await scheduler.run([first.first_id]);
    await scheduler.expectLog(['due', 'run']);
    await scheduler.add(fenced(next, 5n));
    await scheduler.expectLog(['due', 'run', 'new']);
  },
);

const refusals = define(
  'refusals',
  'An invalid time, key, batch or log is refused, and the request stores nothing.',
  'SCHED-9 SCHED-10 SCHED-18 SCHED-24',
  {
    kills: [
      'srv:schedule-any-time',
      'srv:schedule-any-durability',
      'accept:CORRUPT_BATCH',
      'accept:UNSUPPORTED_COMPRESSION',
      'strip:log_uid',
      'tlv:field',
    ],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t, { compressions: 1 });
    const { due } = await scheduler.add(after(AHEAD_MS_MAX, 'far'));
    await scheduler.add(dueAt(due - HOUR, 'far'));
    await scheduler.expectRefusal(keyed(after(AHEAD_MS_MAX + 1, 'x')), 'INVALID_ARGUMENT', 'time');
    await scheduler.expectRefusal(keyed(dueAt(due + HOUR, 'x')), 'INVALID_ARGUMENT', 'time');
    for (const size of [0, 257])
      await scheduler.expectRefusal(keyed(after(0, 'x'), Buffer.alloc(size)), 'INVALID_ARGUMENT');
    const corrupt = batchOf('x');
    corrupt[corrupt.length - 1]! ^= 1;
    await scheduler.expectRefusal({ log: t.name(), batch: corrupt }, 'LOG_NOT_FOUND');
    await scheduler.expectRefusal({ batch: corrupt, ext: [logUid(Buffer.alloc(16, 1))] }, 'LOG_CHANGED');
    await scheduler.expectRefusal(keyed({ batch: corrupt }), 'CORRUPT_BATCH');
    await scheduler.expectRefusal(
      { batch: batchOf('x'.repeat(scheduler.client.hello.max_batch)) },
      'BATCH_TOO_LARGE',
    );
    await scheduler.expectRefusal(
      { batch: buildBatch({ records: [{}], compression: 1 }) },
      'UNSUPPORTED_COMPRESSION',
    );
    for (const settings of [UNSYNCED_LOG, { durability: 3 }]) {
      const unsynced = await Scheduler.begin(t, settings);
      await unsynced.expectRefusal(after(0, 'x'), 'INVALID_ARGUMENT', 'log');
    }
    await scheduler.add(keyed(after(0, 'valid')));
    await scheduler.expectRefusal(keyed({ batch: corrupt }), 'CORRUPT_BATCH');
    await scheduler.expectLog(['valid']);
    await scheduler.expectPending(2n);
    await playFeatureRows(t, scheduler.client, 'schedules');
  },
);

const decompression = define(
  'decompression',
  'A batch that cannot be decompressed, or that is too large afterward, is refused.',
  'SCHED-24',
  { kills: ['accept:CORRUPT_BATCH', 'accept:BATCH_TOO_LARGE'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const compressed = (size: number): Buffer =>
      buildBatch({ records: [{ value: Buffer.alloc(size) }], compression: 1 });
    const batch = editBatch(compressed(100), (copy) => copy.fill(0xff, BATCH_HEADER_SIZE + 4));
    await scheduler.expectRefusal({ batch }, 'CORRUPT_BATCH');
    await scheduler.expectRefusal({ batch: compressed(scheduler.client.hello.max_batch) }, 'BATCH_TOO_LARGE');
    await scheduler.expectPending(0n);
  },
);

const deleted = define(
  'deleted',
  'A new log has neither the pending records nor the keys of a deleted log of its name.',
  'SCHED-17 SCHED-27',
  { slow: true, kills: ['srv:schedule-outlives-log'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const { client, log } = scheduler;
    const { first_id: id } = await scheduler.add(keyed(after(HOUR_MS, 'old')));
    await scheduler.add(after(500, 'old'));
    await client.ok('DELETE_LOG', { log });
    await client.ok('CREATE_LOG', { log, durability: 1 });
    t.equal((await scheduler.page()).pending, 0n, 'pending');
    await scheduler.run([id], ['notPending']);
    await scheduler.add(keyed(after(500, 'new')));
    await scheduler.expectLog(['new'], 500);
  },
);

export const scheduledRecordCases = [inTime, order, batches, burst, fences, refusals, decompression, deleted];
