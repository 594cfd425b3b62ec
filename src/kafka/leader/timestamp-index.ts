// The highest timestamp in each chunk of a log, in memory. Producers choose the timestamps, so they have no order, and
// only a read of all earlier records proves that a record is the first one at or after a time. A search extends the
// index as far as it has to read, and later searches read only the chunk that has their result.
//
// Invariant: a chunk's timestamp is at least that of each record in its range. Trims and compaction only remove
// records, so they need not update the index. A search lowers a timestamp that it finds outdated.
import { NONE } from '../../wire/limits.ts';

export const CHUNK_SIZE = 1024 * 1024;
/** Neighboring chunks are merged above this count, which limits an index to about 2 MB. */
const CHUNKS_MAX = 32_768;

export interface Stamped {
  readonly offset: number;
  readonly timestamp: number;
}

export const NO_RECORD: Stamped = { offset: NONE, timestamp: NONE };

export interface Scan {
  /** The offset at which the scan has stopped, and the size of the records that it has read. */
  readonly end: number;
  readonly size: number;
  /** The first record with the highest timestamp, and the first one with at least the wanted timestamp. */
  readonly highest: Stamped;
  readonly match: Stamped;
}

/** The log, as one search sees it. */
export interface TimestampSource {
  readonly start: number;
  readonly end: number;
  readonly sizeBytes: number;
  /** Reads about CHUNK_SIZE of the records in [start, end), and passes at least one offset. */
  scan(start: number, end: number, wanted: number): Promise<Scan>;
  /** Called before each read. @throws to end the search */
  checkDeadline(): void;
}

interface Chunk {
  readonly start: number;
  readonly end: number;
  readonly size: number;
  timestamp: number;
}

export class TimestampIndex {
  readonly #chunksMax: number;
  #chunks: Chunk[] = [];
  /** Concurrent searches share this read. */
  #extension: Promise<void> | null = null;

  constructor(chunksMax = CHUNKS_MAX) {
    this.#chunksMax = chunksMax;
  }

  /** Resolves with the first record that has at least this timestamp. */
  async findFirst(source: TimestampSource, wanted: number): Promise<Stamped> {
    this.#dropBefore(source.start);
    for (;;) {
      const chunk = this.#chunks.find(({ timestamp }) => timestamp >= wanted);
      if (chunk === undefined && this.#end >= source.end) return NO_RECORD;
      if (chunk === undefined) {
        await this.extend(source, wanted);
        continue;
      }
      const match = await reread(source, chunk, wanted);
      if (match !== NO_RECORD) return match;
    }
  }

  /** Resolves with the first record that has the highest timestamp. */
  async findHighest(source: TimestampSource): Promise<Stamped> {
    this.#dropBefore(source.start);
    await this.extend(source, Infinity);
    for (;;) {
      const bound = this.#chunks.reduce((most, { timestamp }) => Math.max(most, timestamp), NONE);
      if (bound === NONE) return NO_RECORD;
      const chunk = this.#chunks.find(({ timestamp }) => timestamp === bound)!;
      const match = await reread(source, chunk, bound);
      if (match !== NO_RECORD) return match;
    }
  }

  /** Adds chunks up to the source's end, or until the last one has at least this timestamp. */
  async extend(source: TimestampSource, wanted: number): Promise<void> {
    while (this.#end < source.end && (this.#chunks.at(-1)?.timestamp ?? NONE) < wanted) {
      source.checkDeadline();
      this.#extension ??= this.#readNext(source).finally(() => {
        this.#extension = null;
      });
      await this.#extension;
    }
  }

  get #end(): number {
    return this.#chunks.at(-1)?.end ?? 0;
  }

  async #readNext(source: TimestampSource): Promise<void> {
    const start = this.#end;
    const { end, size, highest } = await source.scan(start, Infinity, Infinity);
    const chunk = { start, end, size, timestamp: highest.timestamp };
    const sizeMax = Math.max(1.25 * CHUNK_SIZE, (2 * source.sizeBytes) / this.#chunksMax);
    const isSmall = (this.#chunks.at(-1)?.size ?? Infinity) + size <= sizeMax;
    this.#chunks.push(isSmall ? merged(this.#chunks.pop()!, chunk) : chunk);
    if (this.#chunks.length <= this.#chunksMax) return;
    this.#chunks = this.#chunks.flatMap((one, i, all) => (i % 2 === 0 ? merged(one, all[i + 1] ?? one) : []));
  }

  #dropBefore(offset: number): void {
    // The last chunk has the index's end.
    const count = this.#chunks.findIndex(({ end }, i, all) => end > offset || i === all.length - 1);
    this.#chunks.splice(0, count);
  }
}

function merged(first: Chunk, last: Chunk): Chunk {
  const timestamp = Math.max(first.timestamp, last.timestamp);
  return { start: first.start, end: last.end, size: first.size + last.size, timestamp };
}

/** Looks for the wanted timestamp, and corrects the chunk if it has none. */
async function reread(source: TimestampSource, chunk: Chunk, wanted: number): Promise<Stamped> {
  let timestamp = NONE;
  for (let offset = chunk.start; offset < chunk.end;) {
    source.checkDeadline();
    const scan = await source.scan(offset, chunk.end, wanted);
    if (scan.match !== NO_RECORD) return scan.match;
    timestamp = Math.max(timestamp, scan.highest.timestamp);
    offset = scan.end;
  }
  chunk.timestamp = timestamp;
  return NO_RECORD;
}
