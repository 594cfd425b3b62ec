// The leader's operations on a log's idempotency keys (modules/keys.ts): finding, adding and expiring them.
// They act on the leader's view, so the replica must be accepting writes.
//
// Invariant: a key is dropped only when its window has certainly passed. A full table refuses new keys.
import { batchCount } from '../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { IDEMPOTENCY_KEYS_DEFAULT, KEY_WINDOW_MS_DEFAULT } from '../wire/idempotency.ts';
import { RoomFor } from './context.ts';
import type { FirstAnswer, StoredKey } from './modules/idempotency/key-rows.ts';
import { rowOf } from './modules/idempotency/key-rows.ts';
import type { KeyChange, KeyTable } from './modules/idempotency/keys.ts';
import { KEYS } from './modules/idempotency/keys.ts';
import type { LogReplica } from './replica.ts';

/** The disk space needed for the entry of one change. */
export const KEY_ENTRY_SIZE = 256;
/** Fewer keys than this are not worth an entry that only frees their memory. */
const SWEPT_KEYS_MIN = 1_000;
/** A refused client retries soon, because an administrator can make room before the oldest key expires. */
const RETRY_AFTER_MS = 1_000;
const NO_ROW = Buffer.alloc(0);

export type KeyOfRequest = Pick<StoredKey, 'digest' | 'fingerprint'>;

/** Null if the log has no such key within its window. */
export function findKey(replica: LogReplica, digest: Buffer): StoredKey | null {
  const table = replica.modules.view(KEYS);
  const found = table.rows.find(digest);
  return found === null || ageMsOf(replica, found.storedAt) >= table.windowMs ? null : found;
}

/**
 * Throws unless the table has room for `count` more keys. `log` is the name that clients use.
 * @throws ProtocolError OVERLOADED
 */
export function requireRoomForKeys(replica: LogReplica, count: number, log = replica.name): void {
  const table = replica.modules.view(KEYS);
  const limit = keyLimitOf(replica);
  const excess = table.rows.size + count - limit;
  if (excess <= 0 || countExpired(replica, table) >= excess) return;
  replica.context.counters.keysRefused += count;
  const message =
    `${log} remembers ${limit} idempotency keys, and accepts new ones only as old ones expire: retry later, ` +
    `shorten the window with "sidelog log alter ${log} --idempotency-window TIME", or raise --max-idempotency-keys`;
  throw new ProtocolError(ErrorCode.OVERLOADED, { message, limit, retryAfterMs: RETRY_AFTER_MS });
}

/** Appends a validated batch and its key atomically. */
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

/** Changes the window. Keys that expired under the old window are not revived by a longer one. */
export function stageKeyWindow(replica: LogReplica, windowMs: number): void {
  const dropped = countExpired(replica, replica.modules.view(KEYS));
  replica.modules.stage(KEYS, { dropped, windowMs, row: NO_ROW });
}

/** Returns the committed window. Works on any replica. */
export function keyWindowOf({ state: { modules } }: LogReplica): number {
  return modules.has(KEYS) ? modules.of(KEYS).windowMs : KEY_WINDOW_MS_DEFAULT;
}

/** Returns the number of committed keys, their limit and their window, or null if the log has never had any. */
export function keyStatsOf(replica: LogReplica): { keys: number; limit: number; windowMs: number } | null {
  if (!replica.state.modules.has(KEYS)) return null;
  const { rows, windowMs } = replica.state.modules.of(KEYS);
  return { keys: rows.size, limit: keyLimitOf(replica), windowMs };
}

function keyLimitOf({ context }: LogReplica): number {
  return context.idempotencyKeysMax ?? IDEMPOTENCY_KEYS_DEFAULT;
}

/**
 * Frees the memory of a log that receives no more keys, once half of them have expired. Safe to call on any
 * replica.
 */
export function sweepKeys(replica: LogReplica): void {
  if (replica.condition.writes !== 0) return;
  const { rows, windowMs } = replica.modules.view(KEYS);
  if (rows.size < SWEPT_KEYS_MIN || ageMsOf(replica, rows.storedAt(rows.size >> 1)) < windowMs) return;
  const dropped = countExpired(replica, replica.modules.view(KEYS));
  if (dropped === 0 || !replica.context.space.admits(RoomFor.SMALL_STATE, KEY_ENTRY_SIZE)) return;
  replica.modules.stage(KEYS, { dropped, windowMs: 0, row: NO_ROW });
}

function adding(replica: LogReplica, key: KeyOfRequest, answer: FirstAnswer): KeyChange {
  const dropped = countExpired(replica, replica.modules.view(KEYS));
  const { digest, fingerprint } = key;
  const { first, count, time } = answer;
  const row = rowOf({ digest, fingerprint, storedAt: replica.context.clock.stampMs(), first, count, time });
  return { dropped, windowMs: 0, row };
}

function countExpired(replica: LogReplica, { rows, windowMs }: KeyTable): number {
  let count = 0;
  while (count < rows.size && ageMsOf(replica, rows.storedAt(count)) >= windowMs) count++;
  return count;
}

/** Uses the conservative clock, so that new keys do not age when the wall clock catches up after downtime. */
function ageMsOf({ context: { clock } }: LogReplica, storedAt: number): number {
  return clock.ageMs(storedAt);
}
