// The format of a dead letter: the original record, with headers prepended that say where it came from and
// why it failed. Forwards and groups use the same format.
import { BatchBuilder } from './batch.ts';
import { BATCH_SIZE_MAX } from './limits.ts';
import type { RecordInput } from './record.ts';

/** The prefix of every header that a dead letter adds. */
export const DEAD_HEADER_PREFIX = 'dead-';

export function defaultDeadLetterLog(forward: string): string {
  return `${forward}.dead`;
}

/** The maximum length of a value in `details`, in characters. Longer values are truncated. */
const DETAIL_LENGTH_MAX = 1024;

/** A dead letter may exceed --max-batch by this many bytes. Frames have FRAME_OVERHEAD_SIZE to spare. */
const LETTER_EXTRA_SIZE = 4_096;

/** The cursor `check` with which a source binds a dead-letter log that other sources may share. */
export const SHARING_CHECK = Buffer.from('shared');

/** The maximum size of a batch that contains one dead letter. */
export function letterSizeMax(batchSizeMax: number): number {
  return Math.min(batchSizeMax + LETTER_EXTRA_SIZE, BATCH_SIZE_MAX);
}

export interface DeadLetterSource {
  readonly log: string;
  readonly kind: 'forward' | 'group';
  /** The name of the forward or group. */
  readonly name: string;
  /** True if the dead-letter log may also hold the dead letters of other logs. */
  readonly isShared?: boolean;
}

export interface DeadLetter {
  readonly offset: number;
  /**
   * Null if the record is deleted or unreadable. The dead letter is then a stub, and the record counts as
   * lost.
   */
  readonly record: RecordInput | null;
  /** Further headers, without the prefix: `reason`, `attempts`, `status`, `answer` and the like. */
  readonly details: Readonly<Record<string, string>>;
}

/**
 * Builds a dead letter. The added headers are `dead-log`, `dead-forward` or `dead-group`, `dead-offset`, the
 * details, and finally `dead-record`, which is `whole`, or `lost` for a stub. The record's own headers
 * follow.
 */
export function deadLetterRecord(
  source: DeadLetterSource,
  { offset, record, details }: DeadLetter,
): RecordInput {
  const facts = {
    log: source.log,
    [source.kind]: source.name,
    offset: String(offset),
    ...details,
    record: record === null ? 'lost' : 'whole',
  };
  const added = Object.entries(facts).map(([key, text]): [string, Buffer] => [
    DEAD_HEADER_PREFIX + key,
    Buffer.from(text.slice(0, DETAIL_LENGTH_MAX)),
  ]);
  if (record === null) return { value: null, headers: added };
  return { ...record, headers: [...added, ...(record.headers ?? [])] };
}

/** Splits a dead letter's headers into the added ones (without the prefix) and the record's own. */
export function splitDeadHeaders(headers: readonly (readonly [string, Buffer])[]): {
  readonly facts: Record<string, string>;
  readonly own: (readonly [string, Buffer])[];
} {
  const end = headers.findIndex(([key]) => key === `${DEAD_HEADER_PREFIX}record`) + 1;
  const added = headers
    .slice(0, end)
    .map(([key, value]) => [key.slice(DEAD_HEADER_PREFIX.length), `${value}`]);
  return { facts: Object.fromEntries(added), own: headers.slice(end) };
}

/** Returns the size in bytes of a batch with only this record, or Infinity if no batch can hold it. */
export function sizeAlone(record: RecordInput): number {
  const builder = new BatchBuilder(0);
  try {
    builder.add(record);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return Infinity;
  }
  return builder.size;
}
