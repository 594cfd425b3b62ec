// Removes entries of a log: Truncator the newest ones, Trimmer the oldest segments.
//
// A truncation changes the tail and the list at once, and the disk when the write in flight has ended (performCut, run
// by the flusher). Only if the new end lies in a segment that is not open does it wait for the disk before anything
// changes.
// Invariant: the tail, the list and the flusher learn of a truncation in one turn, or not at all.
import type { Disk } from '../index/disk.ts';
import { ENTRIES_PER_BLOCK } from '../index/offset-index.ts';
import { DamageError } from './damage.ts';
import type { Flusher } from './flusher.ts';
import type { SyncGate } from './gates.ts';
import { removeSegment } from './handles.ts';
import type { HandleCache } from './handles.ts';
import type { LogEnd } from './head.ts';
import { replaceIndex } from './index-build.ts';
import type { SegmentList } from './list.ts';
import { ColdError } from './lookup.ts';
import type { Lookup } from './lookup.ts';
import { SegmentState } from './segment.ts';
import type { Segment } from './segment.ts';
import { clearSuccessorFlag } from './successor-flag.ts';
import type { Tail } from './tail.ts';

export class Truncator {
  readonly #list: SegmentList;
  readonly #tail: Tail;
  readonly #lookup: Lookup;
  readonly #flusher: Flusher;
  #loading: Promise<void> | null = null;

  constructor(list: SegmentList, tail: Tail, lookup: Lookup, flusher: Flusher) {
    this.#list = list;
    this.#tail = tail;
    this.#lookup = lookup;
    this.#flusher = flusher;
  }

  /** The new end is being read from disk; the log has not changed yet. */
  get loading(): boolean {
    return this.#loading !== null;
  }

  /** Resolves when nothing is being read for a truncation, whether or not that worked. */
  async whenLoaded(): Promise<void> {
    while (this.#loading !== null) await this.#loading.catch(() => {});
  }

  /** Removes the entries from `fromIndex` on, which the log has. Rejects with DiskError or DamageError. */
  truncate(fromIndex: number): Promise<void> {
    try {
      return this.#cutTo(this.#lookup.endBefore(fromIndex));
    } catch (error) {
      if (error instanceof DamageError) return Promise.reject(error);
      if (!(error instanceof ColdError)) throw error;
      return this.#truncateCold(fromIndex, error);
    }
  }

  #cutTo(end: LogEnd): Promise<void> {
    const removed = this.#list.truncate(end.index + 1);
    const target = this.#list.last;
    this.#tail.truncate(target, end);
    return this.#flusher.cut(end, target, removed);
  }

  async #truncateCold(fromIndex: number, cold: ColdError): Promise<void> {
    let cut: Promise<void> | null = null;
    this.#loading = cold.load();
    try {
      while (cut === null) {
        await this.#loading;
        // Meanwhile a full disk may have truncated the log further.
        if (fromIndex > this.#tail.lastIndex) return;
        try {
          cut = this.#cutTo(this.#lookup.endBefore(fromIndex));
        } catch (error) {
          if (!(error instanceof ColdError)) throw error;
          this.#loading = error.load();
        }
      }
    } finally {
      this.#loading = null;
    }
    await cut;
  }
}

/** A truncation that waits for the write in flight. */
export interface PendingCut {
  /** The log's new end, in `target`. */
  end: LogEnd;
  target: Segment;
  /** Segments above it, newest first; planned ones have no file to remove. */
  readonly removed: Segment[];
  /** Truncate even if the file seems short enough: a failed write may have left bytes behind the end. */
  force: boolean;
}

export interface CutTools {
  readonly disk: Disk;
  readonly list: SegmentList;
  readonly handles: HandleCache;
  readonly syncGate: SyncGate;
  readonly yieldTurn: () => Promise<void>;
  /** 512 bytes for mark slots. */
  readonly scratch: Buffer;
  /** Called when a segment's lower marks are synced. They void its copies in the write journal. */
  readonly onMarksSynced: (segment: Segment) => void;
}

/**
 * Truncates the files, synced: removes the newest segments first, then writes the mark of the last remaining one, then
 * truncates that file. It runs between two writes of the log, never during one. Rejects with DiskError.
 * Invariant: a crash at any moment leaves the log as it was, or a prefix of it that reaches at least to the cut; nothing
 * below the cut is changed.
 */
export async function performCut(cut: PendingCut, commitIndex: number, tools: CutTools): Promise<void> {
  for (const segment of cut.removed) {
    if (segment.state === SegmentState.PLANNED) continue;
    const previous = [...cut.removed, ...tools.list.segments].find(
      ({ state, end }) => state === SegmentState.SEALED && end.index + 1 === segment.firstIndex,
    );
    if (previous !== undefined) await clearSuccessorFlag(tools, previous);
    // An opening that is in progress may write an index, whose name the next segment can have too.
    await tools.handles.reclaim(segment);
    await removeSegment(tools.disk, segment);
    await segment.dropFiles();
  }
  const { target, end } = cut;
  if (target.state === SegmentState.PLANNED) return;
  if (target.end.position <= end.position && !cut.force) return;
  const work = shrink(target, end, commitIndex, tools);
  target.busy = work.then(() => {}, () => {});
  try {
    await work;
  } finally {
    target.busy = null;
  }
}

async function shrink(segment: Segment, end: LogEnd, commitIndex: number, tools: CutTools): Promise<void> {
  if (segment.state === SegmentState.ACTIVE) {
    await cutFile(segment, end, commitIndex, tools);
    await cutIndex(segment, tools);
    return;
  }
  await tools.handles.reclaim(segment);
  segment.file = await tools.disk.open(segment.path, 'write');
  try {
    await cutFile(segment, end, commitIndex, tools);
    await newIndex(segment, tools);
  } catch (error) {
    // The log fails now, but can still be read.
    await segment.dropFiles();
    throw error;
  }
  segment.state = SegmentState.ACTIVE;
}

async function cutFile(segment: Segment, end: LogEnd, commitIndex: number, tools: CutTools): Promise<void> {
  const { syncGate, scratch } = tools;
  const file = segment.file!;
  // The remaining bytes may be unsynced (interval, memory), and must be synced before a mark names them.
  await syncGate.run(() => file.sync());
  segment.end.set(end);
  segment.synced.set(end);
  segment.hasSuccessor = false;
  segment.forgetAfter(end.index);
  segment.leaveJournal();
  // Both slots are written: if only one were and got damaged, the other, with the old higher end, would count.
  segment.writeBothMarks(scratch, commitIndex);
  await syncGate.run(() => file.sync());
  tools.onMarksSynced(segment);
  await file.truncate(end.position);
  segment.zeroedTo = 0;
  await syncGate.run(() => file.sync());
}

async function cutIndex(segment: Segment, tools: CutTools): Promise<void> {
  const { index } = segment;
  // There is no index yet, or an earlier attempt stopped here.
  if (index === null) return newIndex(segment, tools);
  if (segment.count > 0 && index.count < ENTRIES_PER_BLOCK) {
    index.truncate(segment.count);
    return;
  }
  // An index without entries would keep the time of a removed batch as its base. And full blocks may be on disk with
  // seals that still fit the removed batches. So the whole file is replaced.
  await segment.dropIndex();
  await newIndex(segment, tools);
}

/** Builds a new index file in place of the old one. The folder is synced when the next segment gets its name. */
async function newIndex(segment: Segment, tools: CutTools): Promise<void> {
  if (segment.count === 0) return;
  const { disk, yieldTurn } = tools;
  await replaceIndex(segment, { disk, yieldTurn, blocks: tools.handles.blocks });
}

/**
 * Deletes the oldest segments: lookups stop finding them at once, and their files are removed after the last read.
 * Invariant: files are removed oldest first, each durably before the next, so that a crash never leaves a gap.
 */
export class Trimmer {
  readonly #disk: Disk;
  readonly #list: SegmentList;
  readonly #handles: HandleCache;
  /** Removed from the list, but still on disk. */
  readonly #leaving: Segment[] = [];
  #work: Promise<number> = Promise.resolve(0);

  constructor(disk: Disk, list: SegmentList, handles: HandleCache) {
    this.#disk = disk;
    this.#list = list;
    this.#handles = handles;
  }

  /**
   * Removes the sealed segments below `offset` and `keepFromIndex`. Resolves with the bytes freed. After a failure the
   * next call tries again. Rejects with DiskError.
   */
  trim(offset: number, keepFromIndex: number): Promise<number> {
    const segments = this.#list.trimmable(offset, keepFromIndex);
    this.#list.trim(segments.length);
    this.#leaving.push(...segments);
    this.#work = this.#work.catch(() => 0).then(() => this.#remove());
    return this.#work;
  }

  /** Resolves when nothing is being removed, whether or not that worked. */
  async whenIdle(): Promise<void> {
    await this.#work.catch(() => 0);
  }

  async #remove(): Promise<number> {
    let bytes = 0;
    for (let segment = this.#leaving[0]; segment !== undefined; segment = this.#leaving[0]) {
      await segment.whenUnpinned();
      await this.#handles.drop(segment);
      await removeSegment(this.#disk, segment);
      bytes += segment.end.position;
      this.#leaving.shift();
    }
    return bytes;
  }
}
