// Decides what a debounced request does with the waiting record of its key (docs/internals/schedules.md).
//
// Invariant: no clock decides that a call is dropped. If a resent request may be older than the waiting record, both
// records are appended.
import { readU32 } from '../../wire/bytes.ts';
import { contentOf } from '../../wire/groups/groups.ts';
import { headerText } from '../../wire/groups/task-format.ts';
import { digestOf } from '../../wire/idempotency.ts';
import { NONE } from '../../wire/limits.ts';
import type { DebounceFields } from '../../wire/schedules/schedules.ts';
import type { Debounce, DebouncedRecord } from './core/debounces.ts';
import type { ScheduleIndex } from './core/schedule-index.ts';
import { hashOfDigest } from './finished-keys.ts';

export interface DebouncedCall extends DebounceFields {
  readonly delayMs: number;
  /** One record, encoded as in a batch. */
  readonly record: Buffer;
  /** When the request was first sent, on the leader's monotonic clock. */
  readonly calledAtMs: number;
}

export type DebouncePlan =
  /** A later call of the same caller is waiting, so nothing is stored. */
  | { readonly kind: 'obsolete'; readonly id: number; readonly due: number }
  /** Without `debounce`, the record leaves the key to the waiting one. */
  | {
      readonly kind: 'store';
      readonly delayMs: number;
      readonly replaced: number[];
      readonly debounce?: Debounce;
    };

export function planDebounce(book: ScheduleIndex, call: DebouncedCall, nowMs: number): DebouncePlan {
  const { caller, sequence, maxWaitMs, ageMs } = call;
  const key = hashOf(call);
  const waiting = waitingRecordOf(book, key, nowMs);
  if (waiting !== null) {
    const isSameCaller = caller !== 0 && caller === waiting.caller;
    if (isSameCaller && sequence < waiting.sequence)
      return { kind: 'obsolete', id: waiting.id, due: waiting.due };
    if (!isSameCaller && ageMs > 0 && call.calledAtMs < waiting.calledAtMs)
      return { kind: 'store', delayMs: Math.max(0, call.delayMs - ageMs), replaced: [] };
  }
  const firstAt = Math.min(nowMs, waiting?.firstAt ?? nowMs);
  const leftMs = maxWaitMs === NONE ? Infinity : Math.max(0, maxWaitMs - (nowMs - firstAt));
  return {
    kind: 'store',
    delayMs: Math.min(call.delayMs, leftMs),
    replaced: waiting === null ? [] : [waiting.id],
    debounce: { ...key, firstAt, caller, sequence },
  };
}

/** A record that is due stays as it is, even if a full target keeps it waiting. */
function waitingRecordOf(
  { debounces, table }: ScheduleIndex,
  { hash, check }: Pick<Debounce, 'hash' | 'check'>,
  nowMs: number,
): (DebouncedRecord & { readonly due: number }) | null {
  const found = debounces.find(hash);
  if (found?.check !== check) return null;
  const due = table.dues[table.findWaiting(found.id)]!;
  return due > nowMs ? { ...found, due } : null;
}

/** A debounce key belongs to one task and one record key. */
function hashOf({ key, record }: DebouncedCall): Pick<Debounce, 'hash' | 'check'> {
  const content = contentOf(record);
  const scope = [headerText(content?.headers ?? [], 'task'), content?.key?.toString('hex') ?? null];
  const digest = digestOf(JSON.stringify(scope), key);
  return { hash: hashOfDigest(digest), check: readU32(digest, 8) };
}
