// What a leader does with the idempotency keys of its log (modules/keys.ts): it finds them, adds them, and
// decides which have left the window. All of it acts on the leader's view, so the replica must take writes.
//
// Invariant: a key goes only when its window has surely passed, or to make room at the limit, which is counted.
import { batchCount } from '../wire/batch.ts';
import { IDEMPOTENCY_KEYS_MAX, KEY_WINDOW_MS_DEFAULT } from '../wire/idempotency.ts';
import { RoomFor } from './context.ts';
import type { FirstAnswer, StoredKey } from './modules/key-rows.ts';
import { rowOf } from './modules/key-rows.ts';
import type { KeyChange, KeyTable } from './modules/keys.ts';
import { KEYS } from './modules/keys.ts';
import type { LogReplica } from './replica.ts';

/** Room on disk for the entry of one change. */
export const KEY_ENTRY_SIZE = 256;
/** Fewer keys than this are not worth an entry that only frees their memory. */
const SWEPT_KEYS_MIN = 1_000;
const NO_ROW = Buffer.alloc(0);

export type KeyOfRequest = Pick<StoredKey, 'digest' | 'fingerprint'>;

/** Null if the log has no such key within its window. */
export function findKey(replica: LogReplica, digest: Buffer): StoredKey | null {
  const table = replica.modules.view(KEYS);
  const found = table.rows.find(digest);
  return found === null || ageMsOf(replica, found.storedAt) >= table.windowMs ? null : found;
}

/** Appends a checked batch and its key, which take effect together or not at all. */
export function appendWithKey(replica: LogReplica, key: KeyOfRequest, batch: Buffer): FirstAnswer {
  const { overlay, nextAppendTime: time } = replica;
  const answer = { first: overlay.nextOffset, count: batchCount(batch, 0), time };
  replica.modules.appendWith(KEYS, adding(replica, key, answer), batch);
  return answer;
}

/** Stages a key without records. Its window begins now. */
export function stageKey(replica: LogReplica, key: KeyOfRequest, answer: FirstAnswer): void {
  replica.modules.stage(KEYS, adding(replica, key, answer));
}

/** Keys that have left the old window do not come back with a longer one. */
export function stageKeyWindow(replica: LogReplica, windowMs: number): void {
  const dropped = countExpired(replica, replica.modules.view(KEYS));
  replica.modules.stage(KEYS, { dropped, windowMs, row: NO_ROW });
}

/** As committed; on any replica. */
export function keyWindowOf({ state: { modules } }: LogReplica): number {
  return modules.has(KEYS) ? modules.of(KEYS).windowMs : KEY_WINDOW_MS_DEFAULT;
}

/** The committed keys, and for how long they hold at their present rate; null if the log has none. */
export function keyStatsOf(replica: LogReplica): { keys: number; heldMs: number } | null {
  if (!replica.state.modules.has(KEYS)) return null;
  const { rows, windowMs } = replica.state.modules.of(KEYS);
  const isFull = rows.size >= IDEMPOTENCY_KEYS_MAX;
  const oldestMs = isFull ? Math.max(0, ageMsOf(replica, rows.storedAt(0))) : windowMs;
  return { keys: rows.size, heldMs: Math.min(windowMs, oldestMs) };
}

/** Frees the memory of a log to which no keys come any more, once half of them have expired. On any replica. */
export function sweepKeys(replica: LogReplica): void {
  if (replica.condition.writes !== 0) return;
  const { rows, windowMs } = replica.modules.view(KEYS);
  if (rows.size < SWEPT_KEYS_MIN || ageMsOf(replica, rows.storedAt(rows.size >> 1)) < windowMs) return;
  const dropped = countExpired(replica, replica.modules.view(KEYS));
  if (dropped === 0 || !replica.context.space.admits(RoomFor.SMALL_STATE, KEY_ENTRY_SIZE)) return;
  replica.modules.stage(KEYS, { dropped, windowMs: 0, row: NO_ROW });
}

function adding(replica: LogReplica, key: KeyOfRequest, answer: FirstAnswer): KeyChange {
  const table = replica.modules.view(KEYS);
  const expired = countExpired(replica, table);
  const evicted = Math.max(0, table.rows.size - expired + 1 - IDEMPOTENCY_KEYS_MAX);
  replica.context.counters.keysEvicted += evicted;
  const { digest, fingerprint } = key;
  const { first, count, time } = answer;
  const row = rowOf({ digest, fingerprint, storedAt: replica.context.clock.nowMs(), first, count, time });
  return { dropped: expired + evicted, windowMs: 0, row };
}

function countExpired(replica: LogReplica, { rows, windowMs }: KeyTable): number {
  let count = 0;
  while (count < rows.size && ageMsOf(replica, rows.storedAt(count)) >= windowMs) count++;
  return count;
}

/** By the cautious clock: when the time of day catches up after a downtime, new keys do not get old by it. */
function ageMsOf({ context: { clock } }: LogReplica, storedAt: number): number {
  return clock.passedMs() - clock.passedAt(storedAt);
}
