// The origin cursor: a log remembers how far it has the records of each origin, and APPEND_ORIGIN moves that
// cursor together with a batch, by compare-and-set. So a sender that retries, or that was replaced, can
// neither double nor skip a record, wherever it cuts its batches.
import {
  answer,
  bytes,
  bytesUpTo,
  checked,
  id16,
  layoutWithTail,
  name,
  str,
  tlv,
  u64,
  u64OrNone,
} from './layout.ts';
import type { Field, Values } from './layout.ts';
import { logUidTlv } from './messages.ts';

/** Origins of clients that a log keeps. Beyond it the one that was moved least recently is forgotten. */
export const ORIGINS_MAX = 10_000;
export const ORIGIN_SIZE_MAX = 256;
export const CHECK_SIZE_MAX = 64;

/** The server's own origins begin with it. Clients cannot name them, and they are never forgotten. */
export const SERVER_ORIGIN_PREFIX = '$';

/** A forward sends dead letters again under the origin LOG_UID/FORWARD with this behind it. */
export const LETTER_ORIGIN_SUFFIX = '/dead-letters';

export interface Cursor {
  /** Where the origin goes on, in its own numbering. */
  readonly next: number;
  /** The sender's proof of what it sent last. The log only stores it. */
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

/** A server's origin holds two names, so it may be twice as long. */
const originField: Field<string> = checked(str, (origin) => {
  const sizeMax = isServerOrigin(origin) ? 2 * ORIGIN_SIZE_MAX : ORIGIN_SIZE_MAX;
  if (origin.length <= sizeMax && /^[!-~]+$/.test(origin)) return null;
  const message = `an origin has 1 to ${ORIGIN_SIZE_MAX} visible ASCII characters`;
  return { message, limit: origin.length > sizeMax ? ORIGIN_SIZE_MAX : undefined };
});

/**
 * `expected` NONE: the log has no cursor of this origin. `next` NONE only asks for the cursor, and `batch`
 * must be empty. An empty `batch` moves the cursor alone. The producer fields of the batch are ignored.
 * A cursor other than `expected` is refused with CURSOR_MISMATCH, whose `next_offset` and `check` tell it.
 */
export const appendOriginRequest = layoutWithTail(
  { log: name, origin: originField, expected: u64OrNone, next: u64OrNone, check: bytesUpTo(CHECK_SIZE_MAX) },
  { logUid: logUidTlv, fence: tlv(4, true, u64) },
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
