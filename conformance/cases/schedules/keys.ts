// docs/protocol/schedules.md: the idempotency keys of SCHEDULE.
import { area } from '../../engine/case.ts';
import { batchOf, buildBatch, type RecordInput } from '../../wire/batch.ts';
import { featured } from '../featured.ts';
import { poll } from '../observe.ts';
import { HOUR_MS } from '../worker.ts';
import { after, dueAt, fingerprinted, HOUR, keyed, RESPONSE_FLAGS, REUSED, Scheduler } from './scheduler.ts';

const define = area('schedules', 'schedules');
const WINDOW_MS = 1000;

const keys = define(
  'keys',
  'A repeat gets the first response before and after the append, and a different request is refused.',
  'SCHED-7 SCHED-8',
  {
    modes: true,
    kills: [
      'accept:IDEMPOTENCY_KEY_REUSED',
      'srv:schedule-key-leaves',
      'srv:schedule-key-ignores-flags',
      'srv:schedule-key-ignores-time',
    ],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const request = keyed(after(HOUR_MS, 'a', 'b'));
    const first = await scheduler.add(request);
    const withRecord = (record: RecordInput): Buffer =>
      buildBatch({ records: [{ value: 'a' }, { value: 'b', ...record }] });
    const batches = [
      batchOf('a'),
      withRecord({ value: 'c' }),
      withRecord({ key: 'k' }),
      withRecord({ headers: [['h', 'x']] }),
    ];
    const expectKnown = async (): Promise<void> => {
      for (const change of [{ flags: 0 }, { time: HOUR + 1n }, ...batches.map((batch) => ({ batch }))]) {
        await scheduler.expectRefusal({ ...request, ...change }, REUSED);
      }
      await new Scheduler(t, await featured(t), scheduler.log).expectDuplicate(request, first);
    };
    await expectKnown();
    await scheduler.run([first.first_id, first.first_id + 1n]);
    await scheduler.waitForRecords(2);
    await scheduler.expectPending(0n);
    await scheduler.client.ok('TRIM', { log: scheduler.log, offset: 2n });
    await expectKnown();
    await scheduler.expectPending(0n);
  },
);

const concurrent = define(
  'concurrent-keys',
  'Concurrent repeats store one record, even if their time is in the past.',
  'SCHED-7',
  { kills: ['drop-tlv:SCHEDULE.6'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const other = new Scheduler(t, await featured(t), scheduler.log);
    const request = keyed(dueAt(5n, 'once'));
    const responses = await Promise.all([scheduler, other].map((one) => one.send(request)));
    t.equal(responses.filter(({ flags }) => flags === 0).length, 1, 'responses without DUPLICATE');
    await scheduler.add(after(20, 'next'));
    await scheduler.expectLog(['once', 'next']);
    for (const response of responses) await scheduler.expectDuplicate(request, response);
  },
);

const fingerprint = define(
  'fingerprint',
  'A supplied fingerprint replaces the flags, time and records in the comparison.',
  'SCHED-25',
  { kills: ['drop-tlv:SCHEDULE.8'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const request = keyed(after(HOUR_MS, 'a'));
    const first = await scheduler.add(fingerprinted(request, 1));
    await scheduler.expectDuplicate(fingerprinted(keyed(dueAt(first.due + 1n, 'b', 'c')), 1), first);
    await scheduler.expectRefusal(fingerprinted(request, 2), REUSED);
    await scheduler.expectPending(1n);
  },
);

const encoding = define(
  'default-fingerprint',
  'The client time distinguishes two requests, and compression does not.',
  'SCHED-26',
  { kills: ['srv:schedule-key-compares-batch', 'accept:IDEMPOTENCY_KEY_REUSED'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const request = (time: bigint, compression: 0 | 1) =>
      keyed({ ...after(HOUR_MS), batch: buildBatch({ records: [{ time }], compression }) });
    const first = await scheduler.add(request(7n, 0));
    await scheduler.expectDuplicate(request(7n, 1), first);
    await scheduler.expectRefusal(request(8n, 0), REUSED);
  },
);

const scope = define(
  'key-scope',
  'A key is compared in full, and is shared with neither other logs nor APPEND_ONCE.',
  'SCHED-27',
  { kills: ['srv:schedule-key-as-text', 'srv:schedule-keys-global'] },
  async (t) => {
    const [scheduler, other] = [await Scheduler.begin(t), await Scheduler.begin(t)];
    const { client, log } = scheduler;
    for (const lastByte of [0xfe, 0xff, 0x41, 0x61]) {
      const request = keyed(after(HOUR_MS, 'a'), Buffer.alloc(256).fill(lastByte, 255));
      await scheduler.add(request);
      await other.add(request);
    }
    if (!t.has('idempotency')) return;
    const append = (key: string) =>
      client.ok('APPEND_ONCE', { log, idempotency_key: Buffer.from(key), batch: batchOf(key) });
    await append('first');
    for (const key of ['first', 'second']) await scheduler.add(keyed(after(HOUR_MS, 'b'), key));
    await append('second');
    await scheduler.expectLog(['first', 'second']);
  },
);

const window = define(
  'key-window',
  "A key's window starts only when the last record of its request stops being pending.",
  'SCHED-7',
  {
    slow: true,
    needs: ['feature:idempotency'],
    kills: ['srv:schedule-key-leaves', 'srv:schedule-key-of-first-record'],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    await scheduler.client.ok('SET_KEY_WINDOW', { log: scheduler.log, window_ms: BigInt(WINDOW_MS) });
    const request = keyed(after(HOUR_MS, 'a', 'b'));
    const first = await scheduler.add(request);
    await scheduler.run([first.first_id]);
    await scheduler.expectPending(1n);
    await t.pause(WINDOW_MS + 500);
    await scheduler.expectDuplicate(request, first);
    const startMs = performance.now();
    await scheduler.run([first.first_id + 1n]);
    await scheduler.expectPending(0n);
    const { flags } = await scheduler.send(request);
    if (performance.now() - startMs < WINDOW_MS) {
      t.equalFlags(RESPONSE_FLAGS, flags, RESPONSE_FLAGS.duplicate, 'the flags within the window');
    }
  },
);

const expiry = define(
  'key-expiry',
  'The key of an appended record is free after the window.',
  'SCHED-28',
  { slow: true, needs: ['feature:idempotency'], kills: ['srv:schedule-ignores-window'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    await scheduler.client.ok('SET_KEY_WINDOW', { log: scheduler.log, window_ms: BigInt(WINDOW_MS) });
    const request = keyed(after(0, 'a'));
    await scheduler.add(request);
    await poll(
      t,
      'a response without DUPLICATE',
      () => scheduler.send(request),
      ({ flags }) => flags === 0,
      WINDOW_MS,
    );
    await scheduler.expectLog(['a', 'a']);
  },
);

export const scheduleKeyCases = [keys, concurrent, fingerprint, encoding, scope, window, expiry];
