// Origin cursors. A log remembers how far it has received each origin's records, and APPEND_ORIGIN appends a
// batch and moves that cursor in one compare-and-set. A sender that retries or is replaced therefore cannot
// duplicate or skip a record, however it splits its batches.
import {
  answer,
  bytes,
  bytesUpTo,
  checked,
  id16,
  layoutWithTail,
  listOf,
  name,
  str,
  tlv,
  u64,
  u64OrNone,
} from '../layout.ts';
import type { Field, Values } from '../layout.ts';
import { logUidTlv } from '../messages.ts';

/** The maximum number of client origins per log. Above it, the least recently moved origin is evicted. */
export const ORIGINS_MAX = 10_000;
export const ORIGIN_SIZE_MAX = 256;
export const CHECK_SIZE_MAX = 64;

/** The prefix of the server's own origins. Clients cannot use them, and they are never evicted. */
export const SERVER_ORIGIN_PREFIX = '$';

/** A forward resends dead letters under the origin LOG_UID/FORWARD followed by this suffix. */
export const LETTER_ORIGIN_SUFFIX = '/dead-letters';

/** The server origin of a hold on dead letters (features/dead-letters/hold.ts) ends with this. */
export const HOLD_ORIGIN_SUFFIX = '/$hold';
/** The server origin below whose cursor all dead letters have expired (features/dead-letters/expiry.ts) ends with this. */
export const EXPIRED_ORIGIN_SUFFIX = '/$expired';
/** A hold ends this long after its last renewal. */
export const HOLD_MS = 7 * 24 * 3_600_000;

export interface Cursor {
  /** The origin's next position, in its own numbering. */
  readonly next: number;
  /** Opaque bytes by which the sender recognizes what it sent last. The log only stores them. */
  readonly check: Buffer;
}

export function isServerOrigin(origin: string): boolean {
  return origin.startsWith(SERVER_ORIGIN_PREFIX);
}

export function isLetterOrigin(origin: string): boolean {
  return origin.endsWith(LETTER_ORIGIN_SUFFIX) && origin.split('/').length === 3;
}

export function isClientOrigin(origin: string): boolean {
  return origin.length <= ORIGIN_SIZE_MAX && /^[!-~]+$/.test(origin) && !isServerOrigin(origin);
}

/** A server origin contains two names, so it may be twice as long as a client origin. */
const originField: Field<string> = checked(str, (origin) => {
  const sizeMax = isServerOrigin(origin) ? 2 * ORIGIN_SIZE_MAX : ORIGIN_SIZE_MAX;
  if (origin.length <= sizeMax && /^[!-~]+$/.test(origin)) return null;
  const message = `an origin has 1 to ${ORIGIN_SIZE_MAX} visible ASCII characters`;
  return { message, limit: origin.length > sizeMax ? ORIGIN_SIZE_MAX : undefined };
});

/**
 * An `expected` of NONE means that the log has no cursor for this origin. A `next` of NONE only reads the
 * cursor, and `batch` must then be empty. Otherwise an empty `batch` only moves the cursor. The producer
 * fields of the batch are ignored. If the cursor is not `expected`, the request fails with CURSOR_MISMATCH,
 * whose `next_offset` and `check` give the current cursor.
 */
export const appendOriginRequest = layoutWithTail(
  { log: name, origin: originField, expected: u64OrNone, next: u64OrNone, check: bytesUpTo(CHECK_SIZE_MAX) },
  {
    logUid: logUidTlv,
    fence: tlv(4, true, u64),
    /** Private: the dead letters may be messages that their queue has itself received from these logs. */
    inherited: tlv(0x70, false, listOf(name)),
  },
  'batch',
);
export type AppendOriginRequest = Values<typeof appendOriginRequest>;

/** The cursor after the request (NONE = there is none), and the offsets of its records. */
export const appendOriginResponse = answer({
  cursor: u64OrNone,
  check: bytes,
  baseOffset: u64,
  nextOffset: u64,
  logUid: id16,
});
export type AppendOriginResponse = Values<typeof appendOriginResponse>;
