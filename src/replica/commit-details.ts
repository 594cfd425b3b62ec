// What a position keeps besides its offset if a Kafka client has committed it, from active version 8 on. Entries and
// snapshots share this encoding:
//
//   u8 has_details, then with 1:  u64 committed  u64 unused_since | NONE  str metadata
//                   or with 2:  the same, and u64 safe_tombstone_start (from active version 9)
//
// From active version 10, has_details also has the bit 4 if the group is resumed.
import type { Reader, Writer } from '../wire/bytes.ts';
import { str, struct, u64, u64OrNone, type Values } from '../wire/layout.ts';

/** The limit on one commit's metadata, which is Kafka's default, and on the sum for one log. */
export const METADATA_SIZE_MAX = 4096;
export const LOG_METADATA_SIZE_MAX = 1024 * 1024;
/** The encoded size of details without their metadata. */
const DETAILS_FIXED_SIZE = 8 + 8 + 2;
const WITH_TOMBSTONE_START = 2;
const RESUMED = 4;

const detailsCodec = struct({
  /** Unix milliseconds. */
  committedMs: u64,
  /** The clock's `stampMs` when a leader found the group without members, or NONE (kafka/leader/retention.ts). */
  unusedSinceMs: u64OrNone,
  metadata: str,
});
export interface CommitDetails extends Readonly<Values<typeof detailsCodec>> {
  /** In an ordered log, the group has missed no tombstone below this offset (modules/kafka/missed-records.ts). */
  readonly safeTombstoneStart?: number;
  /** The group has continued from a stored offset, so it has run more than once. */
  readonly isResumed?: true;
}

export function metadataSizeOf(details: CommitDetails | undefined): number {
  return details === undefined ? 0 : Buffer.byteLength(details.metadata);
}

/** The encoded size, including `has_details`. */
export function detailsSizeOf(details: CommitDetails | undefined): number {
  if (details === undefined) return 1;
  return (
    1 + DETAILS_FIXED_SIZE + metadataSizeOf(details) + (details.safeTombstoneStart === undefined ? 0 : 8)
  );
}

export function writeDetails(w: Writer, details: CommitDetails | undefined): void {
  const safeTombstoneStart = details?.safeTombstoneStart;
  const format = safeTombstoneStart === undefined ? Number(details !== undefined) : WITH_TOMBSTONE_START;
  w.u8(details?.isResumed ? format | RESUMED : format);
  if (details !== undefined) detailsCodec.write(w, details);
  if (safeTombstoneStart !== undefined) w.u64(safeTombstoneStart);
}

/** Returns the position or update with the details that follow it, if it has any. */
export function readWithDetails<T extends object>(r: Reader, position: T): T & { details?: CommitDetails } {
  const format = r.u8('has_details');
  if (format === 0) return position;
  const fixed = detailsCodec.read(r);
  const details: CommitDetails = (format & RESUMED) === 0 ? fixed : { ...fixed, isResumed: true };
  if ((format & WITH_TOMBSTONE_START) === 0) return { ...position, details };
  return { ...position, details: { ...details, safeTombstoneStart: r.u64('safe_tombstone_start') } };
}
