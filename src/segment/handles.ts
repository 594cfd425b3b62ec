// Segment files: the cache of open ones, and how they are made and removed. Each step is safe if a crash
// follows it.
//
//   make     temporary file with head (and first batches) → sync → rename → sync directory
//   remove   index → segment → sync directory, one segment at a time
//
// Invariants: a file with a segment's name has a whole head; a segment is removed only after every newer one
// (truncation) or every older one (trim) is durably gone, so that the rest never has a gap.
import type { BlockCache } from '../index/block-cache.ts';
import { DiskError, recreateFile, unlinkIfThere } from '../index/disk.ts';
import type { Disk, DiskFile } from '../index/disk.ts';
import type { OffsetIndex } from '../index/offset-index.ts';
import { assert } from '../wire/assert.ts';
import { encodeHead, SEGMENT_HEAD_SIZE, TEMPORARY_SUFFIX } from './head.ts';
import { buildAroundGaps, buildIndex, openStoredIndex } from './index-build.ts';
import type { BuildOptions } from './index-build.ts';
import { SegmentState } from './segment.ts';
import type { Segment } from './segment.ts';

/** Sealed segments that may be open at once; each has two descriptors and its mapped index. */
const HANDLES_DEFAULT = 128;
/** The same while descriptors are scarce; it is still more than are read at once. */
export const HANDLES_CROWDED = 16;

/** How many sealed segments may be open on a node whose descriptors are enough for so many open logs. */
export function handlesBeside(openLogs: number): number {
  return openLogs < HANDLES_CROWDED ? 1 : HANDLES_DEFAULT;
}

export interface HandleCacheOptions {
  readonly disk: Disk;
  readonly yieldTurn: () => Promise<void>;
  /** Sealed segments that may be open at once, over all logs that share the cache. */
  readonly limit?: number;
  readonly blocks?: BlockCache;
}

/**
 * The open files of sealed segments; the least recently used are closed first. A node with a thousand logs may have more
 * segments than file descriptors. Active segments are not in here: their log owns them.
 * Invariant: whoever uses a segment's files has pinned it, so the cache never closes a file during a read.
 */
export class HandleCache {
  /** The cache for the index blocks of all segments, including active ones. */
  readonly blocks: BlockCache | null;
  readonly #disk: Disk;
  readonly #yieldTurn: () => Promise<void>;
  readonly #limit: number;
  /** In order of use, the oldest first. */
  readonly #open = new Set<Segment>();
  readonly #opening = new Map<Segment, Promise<void>>();

  constructor(options: HandleCacheOptions) {
    this.blocks = options.blocks ?? null;
    this.#disk = options.disk;
    this.#yieldTurn = options.yieldTurn;
    this.#limit = options.limit ?? HANDLES_DEFAULT;
  }

  /**
   * Null when `segment`, which the caller has pinned, is open; else a promise, after which the caller asks again.
   * Rejects with DiskError.
   */
  open(segment: Segment): Promise<void> | null {
    assert(segment.pinned, 'files are opened for somebody who has them pinned');
    if (segment.busy !== null) return segment.busy;
    if (this.#open.has(segment)) {
      this.#open.delete(segment);
      this.#open.add(segment);
      return null;
    }
    // The active segment is open as long as its log is.
    if (segment.file !== null) return null;
    if (segment.state !== SegmentState.SEALED) return Promise.reject(new DiskError('EBADF', 'open', segment.path));
    let opening = this.#opening.get(segment);
    if (opening === undefined) {
      opening = this.#openFiles(segment).finally(() => this.#opening.delete(segment));
      this.#opening.set(segment, opening);
    }
    return opening;
  }

  /** Takes over the open files of a segment that was just sealed. */
  adopt(segment: Segment): void {
    assert(segment.state === SegmentState.SEALED && segment.file !== null, 'only open sealed segments are cached');
    this.#open.add(segment);
    this.shrink();
  }

  /** Closes files above the limit. Call it now and then, because descriptors may have become scarce. */
  shrink(): void {
    const limit = this.#disk.crowded ? Math.min(this.#limit, HANDLES_CROWDED) : this.#limit;
    while (this.#open.size > limit) {
      const [oldest] = this.#open;
      void this.drop(oldest!);
    }
  }

  /** Closes the segment's files after the last unpin. */
  async drop(segment: Segment): Promise<void> {
    if (this.#open.delete(segment)) await segment.dropFiles();
  }

  /** Closes the files of a segment that its log is about to change. The caller has set `busy`, or unlisted it. */
  async reclaim(segment: Segment): Promise<void> {
    await this.#opening.get(segment)?.catch(() => {});
    await this.drop(segment);
  }

  async #openFiles(segment: Segment): Promise<void> {
    const file = await this.#disk.open(segment.path, 'read');
    try {
      const index = await this.#openIndex(segment, file);
      segment.file = file;
      segment.index = index;
    } catch (error) {
      await file.close().catch(() => {});
      throw error;
    }
    this.adopt(segment);
  }

  async #openIndex(segment: Segment, file: DiskFile): Promise<OffsetIndex> {
    if (!segment.indexDamaged) {
      const index = await openStoredIndex(this.#disk, segment);
      segment.indexBuilt = false;
      if (index !== null) {
        index.cache = this.blocks;
        return index;
      }
    }
    const build: BuildOptions = {
      disk: this.#disk,
      segment,
      file,
      final: segment.end,
      visit: null,
      header: null,
      lost: null,
      damaged: (range) => segment.noteDamage(range),
      yieldTurn: this.#yieldTurn,
      blocks: this.blocks,
    };
    const guided = segment.indexDamaged ? await buildAroundGaps(build) : null;
    const index = guided ?? (await buildIndex(build));
    segment.indexDamaged = false;
    segment.indexBuilt = true;
    if (guided === null) await this.#keep(segment, index);
    return index;
  }

  /** Seals a rebuilt index, and syncs the folder so that the old one cannot return. If that fails, a later opening builds it again. */
  async #keep(segment: Segment, index: OffsetIndex): Promise<void> {
    try {
      await index.seal();
      await this.#disk.syncDirectory(segment.directory);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
    }
  }
}

/** The file that the next segment is made in; at most one per log. */
const NEXT_NAME = `next.seg${TEMPORARY_SUFFIX}`;

/** A segment file that has no name of its own yet. */
export interface UnnamedFile {
  readonly path: string;
  readonly file: DiskFile;
}

/** Opens an empty temporary file for a segment of the log in `directory`. Rejects with DiskError. */
export async function createUnnamed(disk: Disk, directory: string): Promise<UnnamedFile> {
  const path = `${directory}/${NEXT_NAME}`;
  return { path, file: await recreateFile(disk, path) };
}

/** Writes the head, unsynced. Rejects with DiskError. */
export async function writeHead(unnamed: UnnamedFile, segment: Segment, logUid: Buffer): Promise<void> {
  const { firstIndex, firstOffset, termBefore, appendTimeBefore } = segment;
  const head = encodeHead({ logUid, firstIndex, firstOffset, termBefore, appendTimeBefore });
  await unnamed.file.write(head, 0, SEGMENT_HEAD_SIZE, 0);
}

/** Gives the synced file its name, durably. Rejects with DiskError. */
export async function giveName(disk: Disk, unnamed: UnnamedFile, segment: Segment): Promise<void> {
  await disk.rename(unnamed.path, segment.path);
  await disk.syncDirectory(segment.directory);
}

/** Closes and removes a file that got no name. Errors are ignored: start-up removes it too. */
export async function discardUnnamed(disk: Disk, unnamed: UnnamedFile): Promise<void> {
  await unnamed.file.close().catch(() => {});
  await disk.unlink(unnamed.path).catch(() => {});
}

/** Removes a segment's files, durably. Open files stay readable. Rejects with DiskError. */
export async function removeSegment(disk: Disk, segment: Segment): Promise<void> {
  await unlinkIfThere(disk, segment.indexPath);
  await unlinkIfThere(disk, segment.path);
  await disk.syncDirectory(segment.directory);
}
