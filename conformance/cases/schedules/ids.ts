// docs/protocol/schedules.md: DESCRIBE_SCHEDULED, CANCEL_SCHEDULED_KEY, and the flags of feature bit 8.
import { area } from '../../engine/case.ts';
import { produce } from '../help.ts';
import { beforeTimer, poll } from '../observe.ts';
import { playFeatureRows } from '../vectors.ts';
import { HOUR_MS } from '../worker.ts';
import {
  acceptingCanceled,
  after,
  CANCEL_ALL,
  dueAt,
  fenced,
  HOUR,
  keyed,
  replacing,
  RESPONSE_FLAGS,
  REUSED,
  Scheduler,
} from './scheduler.ts';

const define = area('schedule-ids', 'schedule-ids');
const { canceled: CANCELED, replaced: REPLACED } = RESPONSE_FLAGS;

const states = define(
  'states',
  'An id is pending, and then resolves to its own offset or to CANCELED.',
  'SCHEDID-1 SCHEDID-2 SCHEDID-3 SCHEDID-12',
  {
    modes: true,
    kills: [
      'answer:DESCRIBE_SCHEDULED.state',
      'answer:DESCRIBE_SCHEDULED.offset',
      'srv:canceled-id-unknown',
      'srv:trimmed-id-unknown',
    ],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const { client, log } = scheduler;
    await scheduler.expectState(5n, 'unknown');
    await produce(client, log, 'plain');
    const { first_id: dueId } = await scheduler.add(after(0, 'x', 'y'));
    await scheduler.expectLog(['plain', 'x', 'y']);
    const { first_id: id } = await scheduler.add(after(HOUR_MS, 'a', 'b', 'c'));
    await scheduler.cancel([id + 1n]);
    await scheduler.run([id + 2n]);
    await scheduler.expectLog(['plain', 'x', 'y', 'c']);
    await scheduler.expectState(id, 'pending');
    await scheduler.expectPending(1n);
    await scheduler.cancel([dueId, id + 3n], ['notPending', 'notPending']);
    await scheduler.cancelAll(1n);
    await client.ok('TRIM', { log, offset: 3n });
    await scheduler.expectState(dueId, 'appended', 1n);
    await scheduler.expectState(dueId + 1n, 'appended', 2n);
    await scheduler.expectState(id, 'canceled');
    await scheduler.expectState(id + 1n, 'canceled');
    await scheduler.expectState(id + 2n, 'appended', 3n);
    await scheduler.expectState(id + 3n, 'unknown');
    await client.ok('DELETE_LOG', { log });
    await client.ok('CREATE_LOG', { log, durability: 1 });
    await scheduler.expectState(dueId, 'unknown');
    await playFeatureRows(t, client, 'schedule-ids');
  },
);

const cancel = define(
  'cancel-by-key',
  "A key cancels its request's pending records, and a repeat reports whether the last one was canceled.",
  'SCHEDID-4 SCHEDID-8',
  { modes: true, kills: ['srv:cancel-not-stored', 'srv:cancel-key-counts-one', 'srv:repeat-hides-cancel'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const request = keyed(after(HOUR_MS, 'a', 'b', 'c', 'd'));
    const first = await scheduler.add(request);
    const otherRequest = keyed(after(HOUR_MS, 'x', 'y'), 'kk');
    const other = await scheduler.add(otherRequest);
    await scheduler.cancelKey('unknown', 0n, 'notPending');
    await scheduler.cancel([first.first_id]);
    await scheduler.run([first.first_id + 1n]);
    await scheduler.expectLog(['b']);
    await scheduler.expectDuplicate(request, first);
    await scheduler.cancelKey('k', 2n);
    await scheduler.cancelKey('k', 0n, 'notPending');
    await scheduler.expectState(first.first_id + 1n, 'appended', 0n);
    await scheduler.expectState(first.first_id + 3n, 'canceled');
    await scheduler.expectDuplicate(request, first, CANCELED);
    await scheduler.expectRefusal(keyed(after(0, 'different')), REUSED);
    await scheduler.cancel([other.first_id + 1n]);
    await scheduler.expectDuplicate(otherRequest, other, CANCELED);
    await scheduler.expectPending(1n);
  },
);

const replace = define(
  'replace',
  'REPLACE moves a key to new records, and reports whether it canceled any.',
  'SCHEDID-2 SCHEDID-5 SCHEDID-10',
  {
    slow: true,
    kills: ['srv:replace-keeps-old', 'srv:replace-always-flagged', 'srv:replace-in-fingerprint'],
  },
  async (t) => {
    const request = keyed(after(HOUR_MS, 'new'));
    const { scheduler, delayMs, old, second } = await beforeTimer(t, 1000 + t.ms(500), async (delayMs) => {
      const scheduler = await Scheduler.begin(t);
      const old = await scheduler.add(replacing(keyed(after(delayMs, 'a', 'b'))));
      return { scheduler, delayMs, old, second: await scheduler.add(replacing(request), REPLACED) };
    });
    for (const id of [old.first_id, old.first_id + 1n]) await scheduler.expectState(id, 'canceled');
    const third = await scheduler.add(replacing(request), REPLACED);
    t.ok(third.first_id > second.first_id, 'a new id for an identical REPLACE', third.first_id);
    t.ok(third.due > old.due + HOUR / 2n, 'the due time of the new request', third.due);
    const repeat = await scheduler.send(request);
    // The repeat may include the first response's REPLACED.
    t.equalFlags(
      RESPONSE_FLAGS,
      repeat.flags & ~REPLACED,
      RESPONSE_FLAGS.duplicate,
      'the flags of a repeat without REPLACE',
    );
    t.equal(repeat.first_id, third.first_id, 'first_id of that repeat');
    await scheduler.cancelKey('k', 1n);
    await scheduler.add(replacing(keyed(dueAt(old.due, 'last'))));
    await scheduler.expectLog(['last'], delayMs);
    await scheduler.expectPending(0n);
  },
);

const refusedReplace = define(
  'refused-replace',
  'A refused REPLACE leaves the old records pending.',
  'SCHEDID-5 SCHEDID-6 SCHEDID-7',
  { kills: ['srv:replace-cancels-first', 'srv:replace-after-partial-append', 'accept:INVALID_ARGUMENT'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    await scheduler.expectRefusal(replacing(after(0, 'x')), 'INVALID_ARGUMENT', 'flags');
    const original = keyed(after(HOUR_MS, 'a', 'b'));
    const first = await scheduler.add(original);
    const request = replacing(keyed(after(0, 'new')));
    await scheduler.expectRefusal({ ...request, time: 100_000n * HOUR }, 'INVALID_ARGUMENT', 'time');
    await scheduler.expectRefusal(fenced(request, 9n), 'FENCED');
    await scheduler.expectRefusal({ ...request, batch: request.batch!.subarray(0, -1) }, 'CORRUPT_BATCH');
    await scheduler.expectRefusal({ ...original, time: 0n }, REUSED);
    for (const count of [1, 2]) {
      await scheduler.run([first.first_id + BigInt(count - 1)]);
      await scheduler.expectLog(['a', 'b'].slice(0, count));
      await scheduler.expectRefusal(request, 'WRONG_STATE');
      await scheduler.expectDuplicate(original, first);
    }
  },
);

const fencedLog = define(
  'fenced-log',
  'On a fenced log, REPLACE cancels nothing without the token, and the ops that cancel need no token.',
  'SCHEDID-4 SCHEDID-5 SCHED-11',
  { needs: ['feature:conditional'], kills: ['srv:fenced-replace-cancels'] },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    const original = keyed(after(HOUR_MS, 'a'));
    const first = await scheduler.add(original);
    await scheduler.client.ok('FENCE', { log: scheduler.log, token: 5n });
    const request = replacing(keyed(after(HOUR_MS, 'b', 'c')));
    for (const stale of [request, fenced(request, 4n), fenced(request, 6n)])
      await scheduler.expectRefusal(stale, 'FENCED');
    await scheduler.expectState(first.first_id, 'pending');
    await scheduler.expectDuplicate(original, first);
    await scheduler.cancel([(await scheduler.add(fenced(request, 5n), REPLACED)).first_id]);
    await scheduler.cancelKey('k', 1n);
  },
);

const afterWindow = define(
  'after-window',
  'After the window, ids are remembered, and a canceled key blocks only an identical future request.',
  'SCHEDID-9 SCHEDID-11 SCHEDID-12',
  {
    slow: true,
    needs: ['feature:idempotency'],
    kills: [
      'srv:canceled-key-expires',
      'srv:canceled-key-blocks-all',
      'drop-tlv:SCHEDULE.9',
      'accept:IDEMPOTENCY_KEY_REUSED',
    ],
  },
  async (t) => {
    const scheduler = await Scheduler.begin(t);
    await scheduler.client.ok('SET_KEY_WINDOW', { log: scheduler.log, window_ms: 1000n });
    const appended = await scheduler.add(after(0, 'appended'));
    const delayed = keyed(after(HOUR_MS, 'a'), 'delayed');
    const { due } = await scheduler.add(delayed);
    const fixed = keyed(dueAt(due, 'b'));
    const first = await scheduler.add(fixed);
    for (const key of ['time', 'records']) await scheduler.add(keyed(dueAt(due, 'b'), key));
    await scheduler.expectLog(['appended']);
    const passed = keyed(dueAt(due - HOUR + 1000n, 'c'), 'passed');
    await scheduler.add(passed);
    await scheduler.client.ok('CANCEL_SCHEDULED', { log: scheduler.log, flags: CANCEL_ALL });
    for (const request of [delayed, passed]) {
      await poll(
        t,
        'a response without DUPLICATE after the window',
        () => scheduler.send(request),
        ({ flags }) => flags === 0,
        1000,
      );
    }
    await scheduler.expectRefusal(fixed, REUSED);
    await scheduler.expectRefusal(acceptingCanceled(fixed, 0), REUSED);
    await scheduler.expectDuplicate(acceptingCanceled(fixed), first, CANCELED);
    await scheduler.add(keyed(dueAt(due + 1n, 'b'), 'time'));
    await scheduler.add(keyed(dueAt(due, 'other'), 'records'));
    await scheduler.add(replacing(fixed));
    await scheduler.expectPending(4n);
    await scheduler.expectState(appended.first_id, 'appended', 0n);
    await scheduler.expectState(first.first_id, 'canceled');
  },
);

export const scheduleIdCases = [states, cancel, replace, refusedReplace, fencedLog, afterWindow];
