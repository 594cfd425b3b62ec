// The records of a schedule log, which are called entries here to tell them from the records that they hold.
// Each is the value of a record without key and headers (docs/storage-format.md):
//
//   u8 1  u64 first_id  u32 count  u64 due  str by  u64 key_hash  [u32 fingerprint  u32 key_count]  records
//   u8 2  u64 first_number  u64 check  u64 entered  list u64 ids
//   u8 3  list u64 ids
//   u8 4  u64 delay_ms or NONE  u64 replaced_id  u32 replaced_count, and then the fields of kind 1
//   u8 5  u64 hash  u32 check  u64 first_at  u64 caller  u64 sequence, and then the fields of kind 4
import { recordEnd } from '../../../replica/records/unpack.ts';
import { FieldError, tryOr } from '../../../wire/errors.ts';
import { Reader, Writer } from '../../../wire/bytes.ts';
import { type Field, listOf, struct, u32, u64, type Values, variants } from '../../../wire/layout.ts';
import { BATCH_HEADER_SIZE, NONE, RECORD_FIXED_SIZE } from '../../../wire/limits.ts';
import type { Debounce } from './debounces.ts';
import type { RequestKey } from './keys.ts';

export const EntryKind = { SCHEDULED: 1, RELEASED: 2, CANCELED: 3 } as const;
/** The stored kind of a ScheduledEntry that has `delayMs` or `replaces`. */
const SCHEDULED_V4 = 4;
/** The stored kind of a ScheduledEntry that has `debounce`. */
const DEBOUNCED = 5;

/** The maximum ids per entry, so that an entry fits the smallest batch limit of any replica. */
export const IDS_MAX = 4_096;

/** Several entries share a batch up to this size. */
export const BATCH_BYTES_MAX = 32 * 1024;
/** How far an entry may exceed --max-batch. Frames have FRAME_OVERHEAD_SIZE to spare. */
export const ENTRY_EXTRA_SIZE = 4_096;
/** Where the value of a record without key and headers begins. */
export const VALUE_START = 4 + RECORD_FIXED_SIZE;
/** The disk space that an entry uses in addition to its own bytes. */
export const ENTRY_OVERHEAD_SIZE = BATCH_HEADER_SIZE + VALUE_START;

/** Records with consecutive ids. A later entry with the same ids is a copy that replaces the earlier one. */
export interface ScheduledEntry {
  readonly kind: typeof EntryKind.SCHEDULED;
  readonly firstId: number;
  readonly count: number;
  readonly due: number;
  /** The name of the identity that scheduled the records. */
  readonly by: string;
  /** The idempotency key, which belongs to the last record. */
  readonly key: RequestKey | null;
  /** The records, encoded as in a batch. They are the last field of the entry. */
  readonly records: Buffer;
  /** The length of a delay that was requested during an unconfirmed clock jump. */
  readonly delayMs?: number | undefined;
  /** The ids that this entry cancels. */
  readonly replaces?: Pick<RequestKey, 'firstId' | 'count'> | undefined;
  /** Only an entry with one record can have a debounce key. */
  readonly debounce?: Debounce | undefined;
}

const debounceFields = struct({ hash: u64, check: u32, firstAt: u64, caller: u64, sequence: u64 });

const ids: Field<readonly number[]> = listOf(u64);

/** Releases `ids` for delivery, numbered consecutively from `firstNumber`. */
const released = struct({
  firstNumber: u64,
  /** The running hash of all ids that were released before. */
  check: u64,
  /** Records numbered below this were known to be in the target when the entry was written. */
  entered: u64,
  ids,
});
const idsEntry = variants('kind', { [EntryKind.RELEASED]: released, [EntryKind.CANCELED]: struct({ ids }) });

export type Entry = ScheduledEntry | Values<typeof idsEntry>;
export type ReleasedEntry = Extract<Entry, { kind: typeof EntryKind.RELEASED }>;

export function encodeEntry(entry: Entry): Buffer {
  const w = new Writer(
    entry.kind === EntryKind.SCHEDULED ? 128 + entry.records.length : 32 + 8 * entry.ids.length,
  );
  if (entry.kind === EntryKind.SCHEDULED) {
    writeScheduledKind(w, entry);
    writeScheduled(w, entry);
  } else {
    idsEntry.write(w, entry);
  }
  return w.view();
}

function writeScheduledKind(w: Writer, { kind, delayMs, replaces, debounce }: ScheduledEntry): void {
  const isPlain = delayMs === undefined && replaces === undefined && debounce === undefined;
  w.u8(isPlain ? kind : debounce === undefined ? SCHEDULED_V4 : DEBOUNCED);
  if (isPlain) return;
  if (debounce !== undefined) debounceFields.write(w, debounce);
  w.u64(delayMs ?? NONE);
  w.u64(replaces?.firstId ?? 0);
  w.u32(replaces?.count ?? 0);
}

function writeScheduled(w: Writer, { firstId, count, due, by, key, records }: ScheduledEntry): void {
  w.u64(firstId);
  w.u32(count);
  w.u64(due);
  w.str(by);
  w.u64(key?.hash ?? 0);
  if (key !== null) {
    w.u32(key.fingerprint);
    w.u32(key.count);
  }
  w.raw(records);
}

/** The `records` of the result is a view of `buffer`. @throws FieldError */
export function decodeEntry(buffer: Buffer, start: number, end: number): Entry {
  const r = new Reader(buffer, start, end);
  const kind = r.u8('kind');
  switch (kind) {
    case EntryKind.SCHEDULED:
      return readScheduled(r);
    case SCHEDULED_V4:
      return readScheduledV4(r);
    case DEBOUNCED:
      return { debounce: debounceFields.read(r), ...readScheduledV4(r) };
    default:
      return idsEntry.read(r.reset(buffer, start, end));
  }
}

/** Checks an entry from another server, before the index relies on its lengths. */
export function isValidEntry(bytes: Buffer): boolean {
  const entry = tryOr(() => decodeEntry(bytes, 0, bytes.length), null, FieldError);
  if (entry?.kind !== EntryKind.SCHEDULED) return entry !== null;
  const { records } = entry;
  let [start, count] = [0, 0];
  for (; start + 4 <= records.length; count++) start = recordEnd(records, start);
  return count > 0 && count === entry.count && start === records.length;
}

function readScheduledV4(r: Reader): ScheduledEntry {
  const delayMs = r.u64OrNone('delay_ms');
  const replaces = { firstId: r.u64('replaced_id'), count: r.u32('replaced_count') };
  return {
    ...readScheduled(r),
    delayMs: delayMs === NONE ? undefined : delayMs,
    replaces: replaces.count === 0 ? undefined : replaces,
  };
}

function readScheduled(r: Reader): ScheduledEntry {
  const firstId = r.u64('first_id');
  const count = r.u32('count');
  const due = r.u64('due');
  const by = r.str('by');
  const hash = r.u64('key_hash');
  let key: RequestKey | null = null;
  if (hash !== 0) {
    const fingerprint = r.u32('fingerprint');
    const keyCount = r.u32('key_count');
    key = { hash, fingerprint, firstId: firstId + count - keyCount, count: keyCount, due };
  }
  return { kind: EntryKind.SCHEDULED, firstId, count, due, by, key, records: r.rest() };
}
