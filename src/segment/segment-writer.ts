// Writes one group into the newest segment, or into a new one: bytes, index entries, sync, mark; and for a new one the
// steps that end the old segment. It has no queue and no events, and its caller does one thing at a time.
//
// Invariant: when `write` has resolved, the group is as durable as the log promises, and the mark says so or names the
// write journal. When it has rejected, `inDoubt` tells whether a later start may still find the group.
import { DiskError, unlinkIfThere, WRITE_NOW_SIZE_MAX } from '../index/disk.ts';
import type { DiskFile } from '../index/disk.ts';
import { OffsetIndex } from '../index/offset-index.ts';
import { assert } from '../wire/assert.ts';
import { ignoreError } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import type { FlusherParts, WriteGroup } from './flusher.ts';
import { allOrThrow } from './gates.ts';
import { createUnnamed, discardUnnamed, giveName, writeHead } from './handles.ts';
import type { UnnamedFile } from './handles.ts';
import { MARK_SLOT_SIZE, SEGMENT_HEAD_SIZE } from './head.ts';
import { SegmentState } from './segment.ts';
import type { Segment } from './segment.ts';
import { setSuccessorFlag } from './successor-flag.ts';
import type { JournalMember } from './write-journal/member.ts';

/** Index entries to make room for in advance, beyond those of two groups like the last. */
const ENTRIES_AHEAD = 2048;

export class SegmentWriter {
  /** The newest segment that has a file. */
  newest: Segment;
  rolledCount = 0;
  /** A sync or the naming of a file failed, so the state on disk is unknown. */
  inDoubt = false;
  /** Memory for mark slots. */
  readonly scratch = Buffer.alloc(MARK_SLOT_SIZE);
  readonly #parts: FlusherParts;
  /** Null on a node without a write journal. */
  readonly #member: JournalMember | null;
  #prepared: Promise<UnnamedFile | null> | null = null;
  /** Entries written since the log was opened. A log that is only read gets a single one, for its new term. */
  #entries = 0;
  #sealing: Promise<void> = Promise.resolve();

  constructor(parts: FlusherParts, newest: Segment, member: JournalMember | null) {
    this.#parts = parts;
    this.#member = member;
    this.newest = newest;
  }

  /** Whether the newest file holds written bytes that no sync has covered. */
  get unsynced(): boolean {
    return this.newest.synced.index < this.newest.end.index;
  }

  /** Rejects with DiskError. */
  async write(group: WriteGroup, commitIndex: number): Promise<void> {
    const segment = group.segment!;
    if (segment.state === SegmentState.PLANNED) return this.#writeFirst(segment, group, commitIndex);
    assert(segment === this.newest, 'groups go to the newest segment');
    const { options } = this.#parts;
    const copied = options.durability.mode === 'fsync' ? this.#writeWithCopy(segment, group, commitIndex) : null;
    if (copied === null) {
      await this.#writeParts(segment, group);
      segment.end.set(group.end);
      if (options.durability.mode === 'fsync') {
        const isJoining = this.#tryJoinJournal(segment, group, commitIndex);
        await this.#syncAndMark(segment, commitIndex);
        if (isJoining) this.#member!.noteJoined();
      }
    } else if (!(await copied)) await this.#syncAndMark(segment, commitIndex);
    if (this.#entries > 1 && segment.end.position > options.segmentBytes / 2) this.#prepare();
  }

  /**
   * Writes a group to its segment and to the write journal, without waiting. Returns whether the copy became durable,
   * or null if nothing was written because the group must take the ordinary path. Throws DiskError.
   */
  #writeWithCopy(segment: Segment, group: WriteGroup, commitIndex: number): Promise<boolean> | null {
    const { file, index } = segment;
    if (this.#member?.accepts(segment, group) !== true || index === null) return null;
    const growing = index.ensureRoom(group.batchCount);
    if (growing !== null) {
      // The ordinary path asks for room again, and handles an error.
      growing.catch(() => {});
      return null;
    }
    for (const { slab, from, to } of group.parts) {
      file!.writeNow(slab.buffer, from, to - from, slab.filePosition + from);
    }
    this.#entries += group.batchCount;
    group.writeIndex(index);
    index.ensureRoom(2 * group.batchCount + ENTRIES_AHEAD)?.catch(() => {});
    segment.end.set(group.end);
    return this.#member.copy(group, commitIndex);
  }

  /** The sync of `group` also stores the new marks, so joining costs no sync. Throws DiskError. */
  #tryJoinJournal(segment: Segment, group: WriteGroup, commitIndex: number): boolean {
    const tag = this.#member?.tryJoin(segment, group) ?? null;
    if (tag === null) return false;
    segment.tag = tag;
    segment.writeBothMarks(this.scratch, commitIndex);
    return true;
  }

  /**
   * Makes the copies in the write journal unnecessary: syncs the segment, and then its mark. Without the second sync,
   * later corruption of those batches would pass for a torn write. Rejects with DiskError.
   */
  async settleCopies(commitIndex: number, mayStay: boolean): Promise<void> {
    const segment = this.#member?.segment ?? null;
    if (segment === null) return;
    if (segment.synced.index < segment.end.index) await this.#sync(segment.file!);
    segment.synced.set(segment.end);
    if (!mayStay) segment.leaveJournal();
    segment.writeBothMarks(this.scratch, commitIndex);
    await this.#sync(segment.file!);
    this.#member!.noteSettled(segment.tag.member === 0);
  }

  /** Rejects with DiskError. */
  async syncNewest(commitIndex: number): Promise<void> {
    if (this.unsynced) await this.#syncAndMark(this.newest, commitIndex);
  }

  /**
   * Waits for work in the background, and truncates the zeros behind the end. Not if writing has `failed`: the mark may
   * then name more than a truncation left in memory, and the next start decides.
   */
  async close(failed: boolean, commitIndex: number): Promise<void> {
    await this.#sealing;
    if (!failed && !this.inDoubt) await this.settleCopies(commitIndex, false).catch(() => {});
    this.#member?.abandon();
    if (!failed) await this.#storeCommit(commitIndex).catch(() => {});
    if (!failed && this.newest.file !== null) await cutZeros(this.newest).catch(() => {});
    const prepared = await this.#takePrepared();
    if (prepared !== null) await discardUnnamed(this.#parts.options.disk, prepared);
  }

  /** The last entries are committed after their mark was written. The next start must know that they are. */
  async #storeCommit(commitIndex: number): Promise<void> {
    // A log that has written nothing may be one that must not be changed.
    if (this.#entries > 0 && this.newest.file !== null) this.newest.rewriteMark(this.scratch, commitIndex);
  }

  /**
   * Writes the group's bytes, its index entries and the zeros behind it, all at once: on a busy node each wait for the
   * thread pool costs a whole turn.
   */
  async #writeParts(segment: Segment, group: WriteGroup): Promise<void> {
    const file = segment.file!;
    if (segment.index === null) {
      segment.index = this.#createIndex(segment);
      segment.index.cache = this.#parts.handles.blocks;
      segment.indexBuilt = true;
    }
    const index = segment.index;
    const { durability, segmentBytes } = this.#parts.options;
    const isSynced = durability.mode === 'fsync';
    const writes: Promise<void>[] = [];
    try {
      for (const { slab, from, to } of group.parts) {
        // With a sync after each group the kernel has few dirty pages, so it does not block a small write.
        if (isSynced && to - from <= WRITE_NOW_SIZE_MAX) file.writeNow(slab.buffer, from, to - from, slab.filePosition + from);
        else writes.push(file.write(slab.buffer, from, to - from, slab.filePosition + from));
      }
      this.#entries += group.batchCount;
      // Zeros for the next groups, if more seem to come.
      if (this.#entries > 1 && isSynced && group.end.position > segment.zeroedTo) writes.push(zeroAhead(segment, group.end.position, group.bytes, segmentBytes));
      const room = index.ensureRoom(group.batchCount);
      if (room === null) group.writeIndex(index);
      else writes.push(room.then(() => group.writeIndex(index)));
    } catch (error) {
      writes.push(Promise.reject(error));
    }
    if (writes.length > 0) await allOrThrow(writes);
    // In advance, so that the next group finds room.
    index.ensureRoom(2 * group.batchCount + ENTRIES_AHEAD)?.catch(() => {});
  }

  #createIndex(segment: Segment): OffsetIndex {
    const { indexPath, firstIndex, firstOffset, firstMs } = segment;
    assert(firstMs !== NONE, 'a segment with a batch has a first time');
    return OffsetIndex.deferred(this.#parts.options.disk, indexPath, firstIndex, firstOffset, firstMs);
  }

  async #sync(file: DiskFile): Promise<void> {
    const { syncGate } = this.#parts.options;
    const turn = syncGate.enter();
    if (turn !== null) await turn;
    try {
      await file.sync();
    } catch (error) {
      this.inDoubt = true;
      throw error;
    } finally {
      syncGate.leave();
    }
  }

  /** Nothing else writes to the file meanwhile, so a sync covers all of it. */
  async #syncAndMark(segment: Segment, commitIndex: number): Promise<void> {
    await this.#sync(segment.file!);
    segment.synced.set(segment.end);
    // The mark is not synced: the next sync stores it. After kill -9 it is exact, after a power cut it may lack this
    // group.
    segment.writeMark(this.scratch, commitIndex);
  }

  /** Writes a group into a new file, and ends the segment before. */
  async #writeFirst(segment: Segment, group: WriteGroup, commitIndex: number): Promise<void> {
    const { disk, logUid, directory } = this.#parts.options;
    const unnamed = (await this.#takePrepared()) ?? (await createUnnamed(disk, directory));
    segment.file = unnamed.file;
    try {
      await writeHead(unnamed, segment, logUid);
      await this.#writeParts(segment, group);
      // The segment before must be complete on disk before this one gets its name, because recovery relies on it.
      await allOrThrow([this.#settle(this.newest, commitIndex), this.#sync(unnamed.file)]);
    } catch (error) {
      await this.#undoFirst(segment, unnamed);
      throw error;
    }
    try {
      await giveName(disk, unnamed, segment);
    } catch (error) {
      this.inDoubt = true;
      throw error;
    }
    const before = this.newest;
    this.newest = segment;
    this.rolledCount++;
    segment.state = SegmentState.ACTIVE;
    segment.end.set(group.end);
    segment.synced.set(group.end);
    segment.writeMark(this.scratch, commitIndex);
    if (this.#parts.options.flagsSuccessors?.() === true) {
      // After a truncation at a segment boundary, the previous segment is no longer open for writing.
      if (before.state === SegmentState.SEALED) await setSuccessorFlag(this.#parts.options, before);
      else this.#flagSuccessor(before, commitIndex);
    }
    if (before.state === SegmentState.ACTIVE) this.#seal(before);
  }

  /** Writes the flag at once, and syncs it in the background. If either fails, a later opening sets the flag. */
  #flagSuccessor(segment: Segment, commitIndex: number): void {
    const file = segment.file!;
    segment.hasSuccessor = true;
    try {
      segment.writeMark(this.scratch, commitIndex);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return;
    }
    segment.pin();
    this.#sealing = this.#sealing
      .then(() => this.#parts.options.syncGate.run(() => file.sync()))
      .catch(ignoreError(DiskError, undefined))
      .finally(() => segment.unpin());
  }

  /** After a failure the segment is only planned again. */
  async #undoFirst(segment: Segment, unnamed: UnnamedFile): Promise<void> {
    const { disk } = this.#parts.options;
    segment.file = null;
    segment.zeroedTo = 0;
    await segment.dropIndex();
    await discardUnnamed(disk, unnamed);
    await unlinkIfThere(disk, segment.indexPath).catch(() => {});
  }

  /** Makes a segment's data and its final mark durable. */
  async #settle(segment: Segment, commitIndex: number): Promise<void> {
    if (segment.state === SegmentState.SEALED) return;
    if (segment === this.#member?.segment) await this.settleCopies(commitIndex, false);
    if (segment.markedIndex < segment.end.index) await this.#syncAndMark(segment, commitIndex);
    // Before the folder is synced for the next segment, so that no index file of an earlier run outlives that.
    await segment.index?.store();
    await cutZeros(segment);
    await this.#sync(segment.file!);
  }

  /** Seals the index in the background. If that fails, the index is built again at a later opening. */
  #seal(segment: Segment): void {
    segment.state = SegmentState.SEALED;
    const index = segment.index!;
    index.retain();
    this.#sealing = this.#sealing.then(() => index.seal()).catch(() => {}).finally(() => index.release());
    this.#parts.handles.adopt(segment);
  }

  /** Opens the next segment's file in advance. */
  #prepare(): void {
    const { disk, directory } = this.#parts.options;
    if (disk.crowded) return;
    this.#prepared ??= createUnnamed(disk, directory).catch(() => null);
  }

  #takePrepared(): Promise<UnnamedFile | null> {
    const prepared = this.#prepared ?? Promise.resolve(null);
    this.#prepared = null;
    return prepared;
  }
}

// Zeros are written ahead of a segment's end, so that the sync of a small group only has to write data: a sync that
// makes the file longer also waits for the file system's journal. Measured on ext4, 46 KB groups: 0.23 ms per
// group instead of 0.40; 200 bytes: 0.22 instead of 0.28. Recovery ignores them: zeros are no batch, and
// bytes behind the end are truncated.
//
// Invariant: only the newest file of a log has zeros behind its end. They are truncated before the next segment gets
// a name, and when the log is closed.

/** Larger groups are limited by the disk's bandwidth, and zeros would only cost time. */
const GROUP_SIZE_MAX = 256 * 1024;
/** Least and most bytes of zeros at once. A small log gets few. */
const AHEAD_SIZE_MIN = 16 * 1024;
const AHEAD_SIZE_MAX = 256 * 1024;

const zeros = Buffer.alloc(AHEAD_SIZE_MAX);

/**
 * Writes zeros, unsynced, behind a group of `groupBytes` that ends at `end`, in a file that will have
 * `segmentBytes`. Rejects with DiskError. ENOSPC here counts as a full disk, because the reserve is far larger.
 */
async function zeroAhead(segment: Segment, end: number, groupBytes: number, segmentBytes: number): Promise<void> {
  if (groupBytes > GROUP_SIZE_MAX || end >= segmentBytes) return;
  const size = Math.min(AHEAD_SIZE_MAX, Math.max(AHEAD_SIZE_MIN, end - SEGMENT_HEAD_SIZE));
  segment.zeroedTo = end + size;
  await segment.file!.write(zeros, 0, size, end);
}

/** Truncates the zeros, unsynced. Rejects with DiskError. */
async function cutZeros(segment: Segment): Promise<void> {
  if (segment.zeroedTo <= segment.end.position) return;
  await segment.file!.truncate(segment.end.position);
  segment.zeroedTo = 0;
}

const CHUNK_SIZE = 256 * 1024;

/**
 * Writes the existing bytes [from, to) of a file again, unsynced, so that the next sync really stores them. After a failed
 * fsync the kernel may treat pages as clean that never reached the disk. A new process reads them, its fsync succeeds
 * without writing them, and a power cut removes them. Rejects with DiskError.
 */
export async function storeAgain(file: DiskFile, from: number, to: number, yieldTurn: () => Promise<void>): Promise<void> {
  if (from >= to) return;
  const bytes = Buffer.allocUnsafe(Math.min(CHUNK_SIZE, to - from));
  for (let at = from; at < to; at += bytes.length) {
    const length = Math.min(bytes.length, to - at);
    const read = await file.read(bytes, 0, length, at);
    assert(read === length, 'what is stored again was there a moment ago');
    await file.write(bytes, 0, length, at);
    await yieldTurn();
  }
}
