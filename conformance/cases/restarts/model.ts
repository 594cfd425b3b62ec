// What a log must contain, according to the responses that the server has sent.
import type { LogEntry } from '../../wire/layouts.ts';

export interface StoredBatch {
  /** The batch as the client sent it. */
  readonly bytes: Buffer;
  readonly baseOffset: bigint;
  readonly nextOffset: bigint;
  readonly appendTime: bigint;
  readonly term: bigint;
  /** Null until the batch has been read, because an ack has no index. */
  index: bigint | null;
}

export interface ProducerModel {
  readonly id: bigint;
  readonly window: number;
  epoch: number;
  /** The first seq of the current epoch. */
  firstSeq: number;
  /** The batches of all epochs, by seq. */
  readonly batches: StoredBatch[];
}

export interface PositionModel {
  readonly offset: bigint;
  /** Null until the position has been listed. */
  updated: bigint | null;
}

export const SETTINGS = [
  'log_uid',
  'created',
  'durability',
  'replication',
  'interval_ms',
  'retain_bytes',
  'retain_ms',
  'segment_bytes',
  'compressions',
] as const;

export class LogModel {
  settings: Pick<LogEntry, (typeof SETTINGS)[number]>;
  /** Includes the trimmed batches. */
  readonly batches: StoredBatch[] = [];
  readonly producers = new Map<string, ProducerModel>();
  readonly positions = new Map<string, PositionModel>();
  start = 0n;
  fence = 0n;
  /** The highest term that the server has reported. */
  term: bigint;
  /** The value of `term` before the last restart. */
  staleTerm = 0n;

  constructor(entry: LogEntry) {
    this.settings = entry;
    this.term = entry.term;
  }

  get end(): bigint {
    return this.batches.at(-1)?.nextOffset ?? 0n;
  }

  /** The batches from log_start on. */
  get kept(): StoredBatch[] {
    return this.batches.filter(({ baseOffset }) => baseOffset >= this.start);
  }

  /** The log_start after a TRIM to this offset (SL-LOG-36). */
  startAfterTrim(offset: bigint): bigint {
    return this.kept.findLast(({ nextOffset }) => nextOffset <= offset)?.nextOffset ?? this.start;
  }

  /** The response to FIND_OFFSET (SL-READ-31). */
  offsetAt(time: bigint): bigint {
    return this.kept.find(({ appendTime }) => appendTime >= time)?.baseOffset ?? this.end;
  }

  accepts(compression: number): boolean {
    return (this.settings.compressions & (1 << compression)) !== 0;
  }
}

export function sizeOf(batches: readonly StoredBatch[]): number {
  return batches.reduce((sum, { bytes }) => sum + bytes.length, 0);
}
