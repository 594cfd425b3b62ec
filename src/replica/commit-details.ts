// What a position keeps besides its offset if a Kafka client has committed it, from active version 8 on. Entries and
// snapshots share this encoding:
//
//   u8 has_details, then with 1:  u64 committed  u64 unused_since | NONE  str metadata
import type { Reader, Writer } from '../wire/bytes.ts';
import { str, struct, u64, u64OrNone, type Values } from '../wire/layout.ts';

/** The limit on one commit's metadata, which is Kafka's default, and on the sum for one log. */
export const METADATA_SIZE_MAX = 4096;
export const LOG_METADATA_SIZE_MAX = 1024 * 1024;
/** The encoded size of details without their metadata. */
export const DETAILS_FIXED_SIZE = 8 + 8 + 2;

const detailsCodec = struct({
  /** Unix milliseconds. */
  committedMs: u64,
  /** The clock's `stampMs` when a leader found the group without members, or NONE (kafka/leader/retention.ts). */
  unusedSinceMs: u64OrNone,
  metadata: str,
});
export type CommitDetails = Readonly<Values<typeof detailsCodec>>;

export function metadataSizeOf(details: CommitDetails | undefined): number {
  return details === undefined ? 0 : Buffer.byteLength(details.metadata);
}

/** The encoded size, including `has_details`. */
export function detailsSizeOf(details: CommitDetails | undefined): number {
  return 1 + (details === undefined ? 0 : DETAILS_FIXED_SIZE + metadataSizeOf(details));
}

export function writeDetails(w: Writer, details: CommitDetails | undefined): void {
  w.u8(Number(details !== undefined));
  if (details !== undefined) detailsCodec.write(w, details);
}

/** Returns the position or update with the details that follow it, if it has any. */
export function readWithDetails<T extends object>(r: Reader, position: T): T & { details?: CommitDetails } {
  if (r.u8('has_details') === 0) return position;
  return { ...position, details: detailsCodec.read(r) };
}
