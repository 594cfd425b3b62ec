// Idempotency keys (docs/protocol/idempotency.md). A log remembers the key of an append for a limited time,
// so a repeated request stores nothing and gets the original response.
import { createHash, hash } from 'node:crypto';
import { ErrorCode, ProtocolError } from './errors.ts';
import type { Field, Values } from './layout.ts';
import {
  answer,
  bytes,
  bytesUpTo,
  checked,
  id16,
  layout,
  layoutWithTail,
  list,
  name,
  struct,
  tlv,
  u8,
  u64,
  u64OrNone,
} from './layout.ts';
import { BATCH_HEADER_SIZE } from './limits.ts';
import { logUidTlv } from './messages.ts';
import { expectedTermTlv, lastTermTlv } from './streams/stream.ts';

export const IDEMPOTENCY_KEY_SIZE_MAX = 256;
/** The default and the range of `--max-idempotency-keys`. A snapshot must have room for the maximum. */
export const IDEMPOTENCY_KEYS_DEFAULT = 1_000_000;
export const IDEMPOTENCY_KEYS_MIN = 100_000;
export const IDEMPOTENCY_KEYS_MAX = 3_000_000;
export const KEY_WINDOW_MS_DEFAULT = 600_000;
export const KEY_WINDOW_MS_MIN = 1_000;
export const KEY_WINDOW_MS_MAX = 30 * 24 * 3_600_000;
export const DIGEST_SIZE = 16;
/** Copying a larger part would cost more than a Hash object. */
const JOINED_SIZE_MAX = 2048;

/**
 * The fingerprint for senders that deduplicate by key alone. A request with different content then also
 * counts as a repeat.
 */
export const ANY_REQUEST: Buffer = Buffer.alloc(DIGEST_SIZE);

/** Returns the truncated SHA-256 of the concatenated parts. A log stores keys in this form. */
export function digestOf(...parts: readonly (Uint8Array | string)[]): Buffer {
  const text = sha256Of(parts);
  const digest = Buffer.alloc(DIGEST_SIZE);
  for (let i = 0; i < DIGEST_SIZE; i++) digest[i] = text.charCodeAt(i);
  return digest;
}

/** Returns Latin-1. A Hash object, and a Buffer from native code, each cost more than hashing a few hundred bytes. */
function sha256Of(parts: readonly (Uint8Array | string)[]): string {
  if (parts.length === 1) return hash('sha256', parts[0]!, 'binary');
  if (parts.some(({ length }) => length > JOINED_SIZE_MAX))
    return parts.reduce((stream, part) => stream.update(part), createHash('sha256')).digest('binary');
  const bytes = Buffer.concat(parts.map((part) => (typeof part === 'string' ? Buffer.from(part) : part)));
  return hash('sha256', bytes, 'binary');
}

/**
 * Returns the default fingerprint, which distinguishes a repeat from a different request with the same key. A
 * sender may supply its own.
 */
export function fingerprintOf(batch: Buffer): Buffer {
  return digestOf(batch.subarray(BATCH_HEADER_SIZE));
}

export function keyReused(): ProtocolError {
  return new ProtocolError(ErrorCode.IDEMPOTENCY_KEY_REUSED);
}

export const idempotencyKeyField: Field<Buffer> = checked(bytesUpTo(IDEMPOTENCY_KEY_SIZE_MAX), (key) =>
  key.length > 0 ? null : { message: 'an idempotency key must not be empty' },
);

/** The response is the same as for PRODUCE. */
export const appendOnceRequest = layoutWithTail(
  { log: name, idempotencyKey: idempotencyKeyField, expectedOffset: u64OrNone, fence: u64 },
  { logUid: logUidTlv, fingerprint: tlv(4, true, id16) },
  'batch',
);

const windowField: Field<number> = checked(u64, (ms) => {
  if (ms >= KEY_WINDOW_MS_MIN && ms <= KEY_WINDOW_MS_MAX) return null;
  const message = 'the window of idempotency keys is from 1 second to 30 days';
  return { message, limit: ms > KEY_WINDOW_MS_MAX ? KEY_WINDOW_MS_MAX : undefined };
});

/** The response is empty. */
export const setKeyWindowRequest = layout({ log: name, windowMs: windowField }, { logUid: logUidTlv });

// APPEND_EACH_ONCE, a private op for the typed service: appends several batches, each with its own key.

const keyedBatch = struct({ idempotencyKey: idempotencyKeyField, fingerprint: id16, batch: bytes });
export type KeyedBatch = Values<typeof keyedBatch>;

export const appendEachOnceRequest = layout(
  { log: name, expectedOffset: u64OrNone, batches: list(keyedBatch) },
  { logUid: logUidTlv, expectedTerm: expectedTermTlv },
);

/** For a duplicate, the offsets and time are those of the original request. */
const keyedReceipt = struct({ duplicate: u8, baseOffset: u64, nextOffset: u64, appendTime: u64 });
export type KeyedReceipt = Values<typeof keyedReceipt>;

/**
 * `outcome` is defined in stream.ts. APPENDED comes with one receipt per batch, and a refusal with no
 * receipts. `lastTerm` belongs to the end of the last receipt, or to `nextOffset` if there is none.
 */
export const appendEachOnceResponse = answer(
  { outcome: u8, closed: u8, nextOffset: u64, logUid: id16, receipts: list(keyedReceipt) },
  { lastTerm: lastTermTlv },
);
export type AppendEachOnceResponse = Values<typeof appendEachOnceResponse>;
