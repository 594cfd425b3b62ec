// The idempotency keys of scheduled records that were delivered or canceled. They are stored on the schedule
// log, in the state module that all appends use, and stay valid for the target's key window. The key of a
// record that was canceled or run early is also kept in a second table until the record's due time.
import { findKey, requireRoomForKeys, stageKey, stageKeyWindow } from '../../replica/idempotency.ts';
import { rowOf, type StoredKey } from '../../replica/modules/idempotency/key-rows.ts';
import { KEYS } from '../../replica/modules/idempotency/keys.ts';
import { CANCELED_KEYS } from '../../replica/modules/schedules/schedule-history.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { readU32, writeU32, writeU64 } from '../../wire/bytes.ts';
import { DIGEST_SIZE, digestOf } from '../../wire/idempotency.ts';
import type { ScheduleRequest } from '../../wire/schedules/schedules.ts';
import { fingerprintOfSchedule } from '../../wire/schedules/schedules.ts';
import type { RequestKey } from './core/keys.ts';

/**
 * Hashes a request and its key, or returns null if it has no key. The hashes are short because a million are
 * kept.
 */
export function identify(
  { idempotencyKey, fingerprint, flags, time }: ScheduleRequest,
  records: Buffer,
): Pick<RequestKey, 'hash' | 'fingerprint'> | null {
  if (idempotencyKey === undefined) return null;
  const request = fingerprint ?? fingerprintOfSchedule({ flags, time }, records);
  return { hash: hashOfKey(idempotencyKey), fingerprint: readU32(digestOf(request), 0) };
}

export function hashOfKey(idempotencyKey: Buffer): number {
  return hashOfDigest(digestOf(idempotencyKey)) || 1;
}

/** Returns 53 bits of the digest's first 8 bytes, which a number holds exactly. */
export function hashOfDigest(digest: Buffer): number {
  return (readU32(digest, 0) & 0x1f_ffff) * 2 ** 32 + readU32(digest, 4);
}

export interface KnownKey extends RequestKey {
  /** True if the last record of the key's request was canceled. */
  readonly isCanceled: boolean;
}

/** The byte of a stored fingerprint that is 1 for a canceled record. */
const AT_CANCELED = 4;
/** These keys have outlasted their window, and one that is due late holds all later ones. So the oldest is evicted. */
const CANCELED_KEYS_MAX = 100_000;

export class FinishedKeys {
  readonly #replica: LogReplica;

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  find(hash: number): KnownKey | null {
    return knownOf(hash, findKey(this.#replica, storedForm(hash)));
  }

  /** Refuses a new request while the table is full. A record that is already scheduled always gets its row. */
  requireRoom(target: string): void {
    requireRoomForKeys(this.#replica, 1, target);
  }

  add(key: KnownKey): void {
    const stored = storedOf(key);
    stageKey(this.#replica, stored, stored);
  }

  /** Finds a key that was passed to `keepUntilDue`, regardless of the window. */
  findKept(hash: number): KnownKey | null {
    return knownOf(hash, this.#replica.modules.view(CANCELED_KEYS).rows.find(storedForm(hash)));
  }

  /** Keeps a key at least until its due time, unless the table overflows. */
  keepUntilDue(key: KnownKey, nowMs: number): void {
    const { modules } = this.#replica;
    const { rows } = modules.view(CANCELED_KEYS);
    let dropped = Math.max(0, rows.size + 1 - CANCELED_KEYS_MAX);
    // Drop the keys whose due time has passed. In this table, `storedAt` holds the due time.
    while (dropped < rows.size && rows.storedAt(dropped) <= nowMs) dropped++;
    const row = rowOf({ ...storedOf(key), storedAt: key.due });
    modules.stage(CANCELED_KEYS, { dropped, windowMs: 0, row });
  }

  setWindow(windowMs: number): void {
    if (this.#replica.modules.view(KEYS).windowMs !== windowMs) stageKeyWindow(this.#replica, windowMs);
  }
}

function storedOf(key: KnownKey): Omit<StoredKey, 'storedAt'> {
  const fingerprint = Buffer.alloc(DIGEST_SIZE);
  writeU32(fingerprint, 0, key.fingerprint);
  fingerprint[AT_CANCELED] = Number(key.isCanceled);
  return { digest: storedForm(key.hash), fingerprint, first: key.firstId, count: key.count, time: key.due };
}

function knownOf(hash: number, stored: StoredKey | null): KnownKey | null {
  if (stored === null) return null;
  const { fingerprint, first: firstId, count, time: due } = stored;
  const isCanceled = fingerprint[AT_CANCELED] === 1;
  return { hash, fingerprint: readU32(fingerprint, 0), firstId, count, due, isCanceled };
}

/** Expands a hash to a digest. The state module indexes keys by their first four bytes. */
function storedForm(hash: number): Buffer {
  const digest = Buffer.alloc(DIGEST_SIZE);
  writeU32(digest, 0, hash >>> 0);
  writeU64(digest, 4, hash);
  return digest;
}
