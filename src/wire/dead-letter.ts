// The form of a dead letter: the record as it was, with headers before its own that say where it came from
// and why it was given up. Forwards and groups write the same form.
import { BatchBuilder } from './batch.ts';
import { BATCH_SIZE_MAX } from './limits.ts';
import type { RecordInput } from './record.ts';

/** Every header that a dead letter adds begins with it. */
export const DEAD_HEADER_PREFIX = 'dead-';

/** Characters of a value of `details`; the rest is cut off. */
const DETAIL_LENGTH_MAX = 1024;

/** By so much a letter may exceed --max-batch. Frames have FRAME_OVERHEAD_SIZE to spare. */
const LETTER_EXTRA_SIZE = 4_096;

/** With this check a source binds a log that may hold the letters of other sources. */
export const SHARING_CHECK = Buffer.from('shared');

/** Of a batch with one letter. */
export function letterSizeMax(batchSizeMax: number): number {
  return Math.min(batchSizeMax + LETTER_EXTRA_SIZE, BATCH_SIZE_MAX);
}

export interface DeadLetterSource {
  readonly log: string;
  readonly kind: 'forward' | 'group';
  /** Of the forward or group. */
  readonly name: string;
  /** Its dead-letter log may hold the letters of other logs too. Needs active version 3. */
  readonly isShared?: boolean;
}

export interface DeadLetter {
  readonly offset: number;
  /** Null when it is gone or cannot be read. The letter is then a stub, and counts as lost. */
  readonly record: RecordInput | null;
  /** Further headers, without the prefix: `reason`, `attempts`, `status`, `answer` and the like. */
  readonly details: Readonly<Record<string, string>>;
}

/**
 * The headers are `dead-log`, `dead-forward` or `dead-group`, `dead-offset`, the details, and last
 * `dead-record`: `whole`, or `lost` for a stub. Those after it are the record's own.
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

/** A dead letter's headers, split into what was added (without the prefix) and the record's own. */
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

/** Bytes of a batch with this record alone; Infinity when no batch can hold it. */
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
