// Holds the records of a round, and encodes them as Kafka's batches.
import { Bytes } from '../../../kafka-wire/copy.ts';
import { timestampOf } from '../../../kafka-wire/null-headers.ts';
import { type EncodedHeaders, encodeHeaders, RecordWriter } from '../../../kafka-wire/record-writer.ts';
import type { Chunk, StoredRecord } from '../../../replica/records/chunk.ts';
import { type LogRecords, READ_AHEAD_SIZE } from '../../../replica/records/log-records.ts';
import { UnreadableError } from '../../../replica/records/unpack.ts';
import { assert } from '../../../wire/assert.ts';
import { APPEND_TIME_HEADER, NODE_HEADER } from '../../../wire/forwards/stamps.ts';
import { NONE } from '../../../wire/limits.ts';
import { RecordReader } from '../../../wire/record.ts';
import type { OutgoingBatch } from './client.ts';
import { ORIGINAL_TIME_HEADER, type TimeRules, timeToSend } from './times.ts';

/** Kafka's encoding of a record is rarely more than this much larger than the stored one. */
const RECORD_GROWTH_SIZE = 8;
/** The size of a number in a header, with the lengths of that header. */
const NUMBER_SIZE = 16;

/** What the forward changes in the records of one attempt. */
export interface Encoding {
  readonly rules: TimeRules;
  readonly nowMs: number;
  /** The node's name if the forward stamps its records. */
  readonly stamp: string | null;
}

/** Returns what a stored batch must keep of its first encoding, so that Kafka accepts its retries too. */
export function attemptOf({ nowMs, rules }: Encoding): { openedAt: number; aheadMsMax: number } {
  return { openedAt: nowMs, aheadMsMax: rules.aheadMsMax === Infinity ? NONE : rules.aheadMsMax };
}

export interface EncodedRecords extends Omit<OutgoingBatch, 'partition' | 'sequence'> {
  /** The number of records whose timestamp was replaced. */
  readonly retimed: number;
}

/** Consecutive committed records in memory. `seek` selects the record that `reader` and `timeMs` describe. */
export class RecordRange {
  readonly start: number;
  readonly end: number;
  readonly reader = new RecordReader();
  timeMs = 0;
  readonly #chunks: readonly Chunk[];
  #index = 0;
  #record: StoredRecord | null = null;

  constructor(start: number, end: number, chunks: readonly Chunk[]) {
    this.start = start;
    this.end = end;
    this.#chunks = chunks;
  }

  /** Returns why the record cannot be read, or '' if it can. This is fastest for rising offsets. */
  seek(offset: number): string {
    assert(offset >= this.start && offset < this.end, 'the record is in the range');
    if (offset < this.#chunks[this.#index]!.first) this.#index = 0;
    while (offset >= this.#chunks[this.#index]!.end) this.#index++;
    const record = this.#chunks[this.#index]!.at(offset);
    if (record.fault !== '') return record.fault;
    this.#record = record;
    this.reader.reset(record.body, record.start, record.end).next();
    this.timeMs = timestampOf(this.reader, record.appendTime);
    return '';
  }

  /** Estimates the size of the selected record in a batch. */
  encodedSize({ rules, nowMs, stamp }: Encoding): number {
    const { start, end } = this.#record!;
    const isRetimed = timeToSend(this.timeMs, rules, nowMs) !== this.timeMs;
    const stampSize =
      stamp === null ? 0 : NODE_HEADER.length + stamp.length + APPEND_TIME_HEADER.length + 2 * NUMBER_SIZE;
    return (
      end -
      start +
      RECORD_GROWTH_SIZE +
      stampSize +
      (isRetimed ? ORIGINAL_TIME_HEADER.length + NUMBER_SIZE : 0)
    );
  }

  encode(
    offsets: readonly number[],
    expectedSize: number,
    { rules, nowMs, stamp }: Encoding,
  ): EncodedRecords {
    const writer = new RecordWriter(expectedSize);
    const { reader } = this;
    let source: Bytes | null = null;
    let retimed = 0;
    // Consecutive records often share their times, and therefore their added headers.
    let added = { originalMs: -1, appendMs: -1, headers: addedHeaders(-1, null, -1) };
    for (const offset of offsets) {
      const fault = this.seek(offset);
      assert(fault === '', 'a batch has only readable records');
      const timeMs = timeToSend(this.timeMs, rules, nowMs);
      const originalMs = timeMs === this.timeMs ? -1 : this.timeMs;
      const appendMs = stamp === null ? -1 : this.#record!.appendTime;
      if (originalMs >= 0) retimed++;
      if (added.originalMs !== originalMs || added.appendMs !== appendMs)
        added = { originalMs, appendMs, headers: addedHeaders(originalMs, stamp, appendMs) };
      if (source === null || source.buffer !== reader.buffer) source = new Bytes(reader.buffer);
      writer.write(reader, source, timeMs, added.headers);
    }
    const { count, baseTimestamp, maxTimestamp, batch: bytes } = writer;
    return { count, baseTimestamp, maxTimestamp, bytes, retimed };
  }
}

function addedHeaders(originalMs: number, stamp: string | null, appendMs: number): EncodedHeaders | null {
  const headers: [string, string][] = [];
  if (originalMs >= 0) headers.push([ORIGINAL_TIME_HEADER, String(originalMs)]);
  if (stamp !== null) headers.push([NODE_HEADER, stamp], [APPEND_TIME_HEADER, String(appendMs)]);
  return headers.length === 0 ? null : encodeHeaders(headers);
}

/**
 * Reads the records from `start` to `end`, which must be committed. The range ends earlier after `sizeMax` bytes, or
 * before unreadable records. Rejects with UnreadableError if the first record is unreadable, or with ProtocolError.
 */
export async function readRange(
  log: LogRecords,
  start: number,
  end: number,
  sizeMax: number,
): Promise<RecordRange> {
  const chunks: Chunk[] = [];
  let next = start;
  for (let size = 0; next < end && (next === start || size < sizeMax);) {
    const chunk = await log.loadChunk(next, READ_AHEAD_SIZE);
    if (chunk.fault !== '' && next === start) throw new UnreadableError(chunk.end, chunk.fault);
    if (chunk.fault !== '') break;
    chunks.push(chunk);
    size += (chunk.bytes * (chunk.end - next)) / (chunk.end - chunk.first);
    next = chunk.end;
  }
  return new RecordRange(start, Math.min(end, next), chunks);
}
