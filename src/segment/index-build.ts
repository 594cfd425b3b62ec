// Builds a segment's OffsetIndex from its batch headers: for the active segment at start-up, and for a sealed one
// whose index is missing or damaged.
//
// Invariant: entry i belongs to index firstIndex + i, also across damage. Entries for lost headers point into the
// damaged stretch, so that a read of them finds the damage and not another batch.
import type { BlockCache } from '../index/block-cache.ts';
import { unlinkIfThere } from '../index/disk.ts';
import type { Disk, DiskFile } from '../index/disk.ts';
import { IndexDamageError, OffsetIndex } from '../index/offset-index.ts';
import { assert } from '../wire/assert.ts';
import { appendTime, baseOffset, BatchFault, checkHeader } from '../wire/batch.ts';
import { BATCH_HEADER_SIZE, NONE, U32_MAX } from '../wire/limits.ts';
import type { DamageRange } from './damage.ts';
import { endBefore, SEGMENT_HEAD_SIZE, TEMPORARY_SUFFIX } from './head.ts';
import type { LogEnd } from './head.ts';
import { WINDOW_SIZE } from './scan.ts';
import type { BatchVisitor } from './scan.ts';
import type { Segment } from './segment.ts';
import { walkDurable } from './walk.ts';

/** Most batches that one read of a scan can hold. */
const ENTRIES_PER_READ = Math.ceil(WINDOW_SIZE / BATCH_HEADER_SIZE) + 1;

export interface BuildOptions {
  readonly disk: Disk;
  readonly segment: Segment;
  readonly file: DiskFile;
  /** State after the last batch to index. */
  readonly final: LogEnd;
  readonly visit: BatchVisitor | null;
  readonly header: BatchVisitor | null;
  /** Called when headers are lost; the log continues after `end`. */
  readonly lost: ((end: LogEnd) => void) | null;
  readonly damaged: (range: DamageRange) => void;
  readonly yieldTurn: () => Promise<void>;
  /** The index needs no file yet, because its segment is the active one. */
  readonly isDeferred?: boolean;
  readonly blocks?: BlockCache | null;
  /** The stored index, which separates several damaged stretches. The new index then gets the temporary `path`. */
  readonly guide?: { readonly places: StoredPlaces; readonly path: string };
}

/** The append_time of the first batch, right behind the head; NONE when its header is bad or missing. */
export function firstBatchMs(bytes: Buffer, size: number): number {
  const holds = checkHeader(bytes, SEGMENT_HEAD_SIZE, size) === BatchFault.OK;
  return holds ? appendTime(bytes, SEGMENT_HEAD_SIZE) : NONE;
}

/** Makes a new index file in place of the old one and fills it. Rejects with DiskError. */
export async function buildIndex(options: BuildOptions): Promise<OffsetIndex> {
  const { disk, segment, final } = options;
  let { firstMs } = segment;
  if (firstMs === NONE) {
    // The first batch is damaged, and with it the base of all times. So it is guessed, with room for later ones.
    firstMs = Math.max(segment.appendTimeBefore, final.appendTime - Math.floor(U32_MAX / 2));
    // A pending truncation drops this index. With a first time, the segment would no longer count as empty.
    if (!segment.wasEmptied) {
      segment.firstMs = firstMs;
      segment.isFirstMsGuessed = true;
    }
  }
  const { indexPath, firstIndex, firstOffset } = segment;
  const make = options.isDeferred === true ? OffsetIndex.deferred : OffsetIndex.create;
  const index = await make(disk, options.guide?.path ?? indexPath, firstIndex, firstOffset, firstMs);
  index.cache = options.blocks ?? null;
  // An index with guesses is never sealed. The next opening may read the first batch, and would use another base.
  if (segment.isFirstMsGuessed) index.appendGuesses(0, SEGMENT_HEAD_SIZE, firstOffset, firstMs);
  try {
    await extendIndex(index, endBefore(segment), options);
  } catch (error) {
    await index.close().catch(() => {});
    throw error;
  }
  return index;
}

/** Adds the entries after `start`, where the index must end. Rejects with DiskError. */
export async function extendIndex(index: OffsetIndex, start: LogEnd, options: BuildOptions): Promise<void> {
  const { segment, file, final, visit, header, damaged, yieldTurn } = options;
  await walkDurable({
    file,
    path: segment.path,
    start,
    final,
    bodies: false,
    controlBodies: visit !== null,
    header: (buffer, at, position) => {
      addEntry(index, buffer, at, position);
      header?.(buffer, at, position);
    },
    visit,
    lost: (from, position, before, end) => {
      options.lost?.(end);
      return addLost(index, from, position, before, end);
    },
    damaged,
    places: options.guide?.places ?? null,
    betweenReads: roomAndTurn(index, yieldTurn),
  });
  assert(index.count === final.index - segment.firstIndex + 1, 'an index has an entry for each batch');
}

/**
 * Builds an index that lasts only while it is open, for a sealed segment that has lost headers. The stored index stays,
 * because only it can locate the intact batches between two gaps. Null if it has located none. Rejects with DiskError.
 */
export async function buildAroundGaps(options: BuildOptions): Promise<OffsetIndex | null> {
  const { disk, segment } = options;
  // A repair may recreate the segment under `<segment>.tmp` at the same time.
  const guide = { places: new StoredPlaces(disk, segment), path: `${segment.path}.index.seg${TEMPORARY_SUFFIX}` };
  try {
    const index = await buildIndex({ ...options, guide, blocks: null });
    if (guide.places.wasUsed) return index;
    await index.close();
    return null;
  } finally {
    await guide.places.close();
    // The next opening of the log removes a file that is left.
    await unlinkIfThere(disk, guide.path).catch(() => {});
  }
}

/**
 * Replaces the index of an active segment, which must not be written meanwhile. Readers use the old index until the
 * new one is complete. Rejects with DiskError, and the old index then stays in use.
 */
export async function replaceIndex(segment: Segment, tools: Pick<BuildOptions, 'disk' | 'yieldTurn' | 'blocks'>): Promise<void> {
  const { file, end: final } = segment;
  if (file === null) return;
  const damaged = (range: DamageRange): void => segment.noteDamage(range);
  segment.pin();
  try {
    const index = await buildIndex({ ...tools, segment, file, final, visit: null, header: null, lost: null, damaged });
    // The log was closed meanwhile.
    if (segment.file !== file) return await index.close();
    // The pin delays the closing, so the indexes are swapped in one turn.
    void segment.dropIndex();
    segment.index = index;
    segment.indexBuilt = true;
    segment.indexDamaged = false;
  } finally {
    segment.unpin();
  }
}

/** The stored index of a sealed segment; null when it is missing, too short, or cannot be used. Rejects with DiskError. */
export async function openStoredIndex(disk: Disk, segment: Segment): Promise<OffsetIndex | null> {
  const { indexPath, firstIndex, firstOffset, firstMs, count } = segment;
  // Without the first batch the base of the times is unknown.
  return firstMs === NONE ? null : OffsetIndex.open(disk, indexPath, firstIndex, firstOffset, firstMs, count);
}

/**
 * Adds the entry of the batch at `at`, which lies at `position` in the file. If the base of the times was guessed, a
 * time may not fit; then the nearest one that fits is stored, until the segment is repaired.
 */
export function addEntry(index: OffsetIndex, buffer: Buffer, at: number, position: number): void {
  const ms = Math.min(Math.max(appendTime(buffer, at), index.firstMs), index.firstMs + U32_MAX);
  index.append(position, baseOffset(buffer, at), ms);
}

/** For `betweenReads` of a scan that fills `index`: makes room for the next read's entries, then yields. */
export function roomAndTurn(index: OffsetIndex, yieldTurn: () => Promise<void>): () => Promise<void> {
  return async () => {
    await index.ensureRoom(ENTRIES_PER_READ);
    await yieldTurn();
  };
}

async function addLost(index: OffsetIndex, from: number, position: number, before: LogEnd, end: LogEnd): Promise<void> {
  const count = end.index - from + 1;
  await index.ensureRoom(count);
  const ms = Math.min(Math.max(index.firstMs, before.appendTime), index.firstMs + U32_MAX);
  index.appendGuesses(count, position, before.nextOffset, ms);
}

/**
 * Where the batches of a sealed segment begin, by its stored index, for a walk that met damage. The index is opened at
 * the first question, so a walk without damage opens no file.
 */
export class StoredPlaces {
  readonly #disk: Disk;
  readonly #segment: Segment;
  /** Null when there is no usable index. */
  #index: OffsetIndex | null = null;
  #opened = false;
  /** Whether it has named a place. */
  wasUsed = false;

  constructor(disk: Disk, segment: Segment) {
    this.#disk = disk;
    this.#segment = segment;
  }

  /** Where the batch `index` begins; NONE if that is unknown. Rejects with DiskError. */
  async placeOf(index: number): Promise<number> {
    if (!this.#opened) await this.#open();
    if (this.#index === null) return NONE;
    try {
      const position = this.#index.positionAt(index - this.#segment.firstIndex);
      this.wasUsed = true;
      return position;
    } catch (error) {
      if (!(error instanceof IndexDamageError)) throw error;
      return NONE;
    }
  }

  async #open(): Promise<void> {
    this.#index = await openStoredIndex(this.#disk, this.#segment);
    this.#opened = true;
  }

  async close(): Promise<void> {
    await this.#index?.close();
  }
}
