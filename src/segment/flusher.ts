// The one writer of a log. It takes the queued batches as a group, writes and syncs them, writes the mark and
// reports them durable; then the next group. Truncations, the syncs of durability `interval` and the cut after
// a full disk run in the same loop, one at a time, so that no two of them meet. So do the syncs for a checkpoint of the
// write journal. The batches that queue up during one sync are the next group. A small group may first wait for the
// writers that the last sync has acknowledged.
//
// Invariants: durable(index) is reported only after the write, the sync, the naming of the file and the mark, or
// after the sync of its copy in the write journal; a failed sync or write is never repeated;
// durableIndex ≤ lastIndex; a report carries the generation in which its group was taken.
import { DiskError, isShortage } from '../index/disk.ts';
import type { OffsetIndex } from '../index/offset-index.ts';
import { appendTime, baseOffset, batchCount, batchTerm } from '../wire/batch.ts';
import { Latch } from './gates.ts';
import type { HandleCache } from './handles.ts';
import { LogEnd, SEGMENT_HEAD_SIZE } from './head.ts';
import { replaceIndex } from './index-build.ts';
import type { SegmentList } from './list.ts';
import { LogState } from './log-options.ts';
import type { GatheringPort, LogEvents, LogOptions } from './log-options.ts';
import { SegmentState } from './segment.ts';
import type { Segment } from './segment.ts';
import { SegmentWriter } from './segment-writer.ts';
import type { Slab, Tail } from './tail.ts';
import { performCut } from './truncate.ts';
import type { PendingCut } from './truncate.ts';
import { JournalMember } from './write-journal/member.ts';

export interface FlusherParts {
  readonly options: LogOptions;
  readonly tail: Tail;
  readonly list: SegmentList;
  readonly handles: HandleCache;
  readonly yieldTurn: () => Promise<void>;
}

const RETRY_EVERY_MS = 1_000;
/** The writers of a larger group gain more from working during its sync. */
const GATHER_SIZE_MAX = 16 * 1024;

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class Flusher {
  events: LogEvents | null = null;
  state: LogState = LogState.OPEN;
  /** Why `state` is FAILED. */
  error: DiskError | null = null;
  /** Raised by every truncation. */
  generation = 0;
  /** Bytes of the groups written since the log was opened. */
  writtenBytes = 0;
  /** Known to be committed; the mark carries it as a hint. */
  commitIndex: number;
  readonly #parts: FlusherParts;
  readonly #writer: SegmentWriter;
  readonly #member: JournalMember | null;
  readonly #group = new WriteGroup();
  /** The end of the entries reported durable. */
  readonly #durable: LogEnd;
  #running = false;
  #cut: PendingCut | null = null;
  #cutWaiters: Waiter[] = [];
  /** Readers that wait for the active segment's index to be rebuilt. */
  readonly #indexWaiters: Waiter[] = [];
  /** The queue of `betweenWrites`. */
  readonly #tasks: Array<{ run(): Promise<void>; skip(): void }> = [];
  #retriedMs = -Infinity;
  /** The marks for a checkpoint found no space, and wait for `retry`. */
  #isSettleDelayed = false;
  readonly #becameIdle = new Latch();
  #syncWanted = false;
  /** The next group has waited for more writers. */
  #hasGathered = false;
  readonly #synced = new Latch();

  /** Continues after `durable`, in `newest`, the newest segment that has a file. */
  constructor(parts: FlusherParts, newest: Segment, durable: LogEnd, commitIndex: number) {
    this.#parts = parts;
    const { writeJournal } = parts.options;
    this.#member = writeJournal === undefined ? null : new JournalMember(writeJournal, () => this.flush());
    this.#writer = new SegmentWriter(parts, newest, this.#member);
    this.#durable = durable.copy();
    this.commitIndex = commitIndex;
  }

  get durableIndex(): number {
    return this.#durable.index;
  }

  get rolledCount(): number {
    return this.#writer.rolledCount;
  }

  /** Whether no write is in progress. */
  get idle(): boolean {
    return !this.#running;
  }

  /** Starts writing queued batches, unless it is running or must not write. */
  flush(): void {
    if (this.#running || this.state !== LogState.OPEN) return;
    const mustSync = this.#syncWanted || this.#mustSettle;
    if (this.#parts.tail.unwrittenBytes === 0 && this.#cut === null && !mustSync) return;
    void this.#run();
  }

  get #mustSettle(): boolean {
    return this.#member?.mustSettle === true && !this.#isSettleDelayed;
  }

  /**
   * Retries, once a second, a truncation or the marks for a checkpoint, which failed because the host lacked something.
   * `nowMs` is any monotonic time.
   */
  retry(nowMs: number): void {
    if (this.#cut === null && !this.#isSettleDelayed) return;
    if (this.#running || nowMs - this.#retriedMs < RETRY_EVERY_MS) return;
    this.#retriedMs = nowMs;
    this.#isSettleDelayed = false;
    if (this.state === LogState.OPEN || this.state === LogState.FULL) void this.#run();
  }

  get hasUnsynced(): boolean {
    return this.#writer.unsynced;
  }

  /** Asks the loop for a sync of written batches (durability `interval`, and on close). */
  requestSync(): void {
    this.#syncWanted ||= this.#writer.unsynced;
    this.flush();
  }

  /** Resolves when all batches written by now are synced, or the log is not OPEN. */
  sync(): Promise<void> {
    if (!this.#writer.unsynced || this.state !== LogState.OPEN) return Promise.resolve();
    const synced = this.#synced.wait();
    this.requestSync();
    return synced;
  }

  /** Resolves when nothing is queued or being written, or the log has failed. */
  whenIdle(): Promise<void> {
    this.flush();
    return this.#running ? this.#becameIdle.wait() : Promise.resolve();
  }

  /**
   * Truncates the files, after the tail and the list were truncated. The generation is a new one at once, and durable
   * is at most the cut. Resolves when the files agree, synced.
   */
  cut(end: LogEnd, target: Segment, removed: Segment[], force = false): Promise<void> {
    if (this.state === LogState.FAILED) return Promise.reject(this.error!);
    this.generation++;
    if (end.index < this.#durable.index) this.#durable.set(end);
    const cut = { end, target, removed, force };
    this.#cut = this.#cut === null ? cut : bothCuts(this.#cut, cut);
    return new Promise((resolve, reject) => {
      this.#cutWaiters.push({ resolve, reject });
      this.flush();
    });
  }

  /** Rebuilds the active segment's index between two writes, if it is still damaged by then. Rejects with DiskError. */
  rebuildIndex(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#indexWaiters.push({ resolve, reject });
      if (!this.#running) void this.#run();
    });
  }

  /**
   * Runs `task` while no write or truncation changes the files. Resolves with null instead if the log is closed, or if
   * a truncation waits for a shortage to end.
   */
  betweenWrites<T>(task: () => Promise<T>): Promise<T | null> {
    if (this.state === LogState.CLOSED || (this.#cut !== null && !this.#running)) return Promise.resolve(null);
    return new Promise((resolve, reject) => {
      this.#tasks.push({ run: () => task().then(resolve, reject), skip: () => resolve(null) });
      if (!this.#running) void this.#run();
    });
  }

  /** Stops all writing for good. A write in flight ends and reports nothing. */
  fail(error: DiskError): void {
    if (this.state === LogState.FAILED || this.state === LogState.CLOSED) return;
    // After ENOSPC or EDQUOT callers wait for `resumed`, which never comes after a failed sync or cut.
    const final = isShortage(error) ? new DiskError('EIO', 'write', error.path, { cause: error }) : error;
    this.state = LogState.FAILED;
    this.error = final;
    this.#cut = null;
    this.#member?.abandon();
    for (const { reject } of this.#cutWaiters.splice(0)) reject(final);
    this.events?.failed(final);
  }

  /** Waits for work in the background. The caller has waited for `whenIdle`. */
  async close(): Promise<void> {
    // A checkpoint may have started the loop since.
    if (this.#running) await this.#becameIdle.wait();
    return this.#writer.close(this.error !== null || this.#cut !== null, this.commitIndex);
  }

  async #run(): Promise<void> {
    this.#running = true;
    let gathered: Promise<void> | null;
    try {
      while (this.state === LogState.OPEN || this.state === LogState.FULL) {
        if (this.#cut !== null) {
          if (!(await this.#performCut())) break;
        }
        // Before the next group, because under constant load there is always one.
        else if (this.#syncWanted) await this.#syncNewest();
        else if (this.#mustSettle) await this.#settleCopies(this.#member!);
        else if (this.#indexWaiters.length > 0) await this.#rebuildIndex();
        else if (this.#tasks.length > 0) await this.#tasks.shift()!.run();
        else if ((gathered = this.#gather()) !== null) await gathered;
        else if (this.#group.take(this.#parts.tail, this.generation)) await this.#writeGroup();
        else break;
      }
      while (this.#tasks.length > 0 && this.#cut === null) await this.#tasks.shift()!.run();
      // A log that can no longer be written is still read.
      while (this.#indexWaiters.length > 0 && this.#cut === null) await this.#rebuildIndex();
    } catch (error) {
      // A bug of sidelog, not an error of the disk: nothing more is written, and the error must be seen.
      this.state = LogState.FAILED;
      throw error;
    } finally {
      this.#running = false;
      while (this.#tasks.length > 0) this.#tasks.pop()!.skip();
      // An unfinished truncation prevents a rebuild, and replaces the index itself.
      while (this.#indexWaiters.length > 0) this.#indexWaiters.pop()!.reject(new DiskError('EIO', 'read', this.#writer.newest.indexPath));
      // FAILED, or FULL until there is room: then no sync comes soon.
      if (this.state !== LogState.OPEN) this.#synced.release();
      this.#becameIdle.release();
    }
  }

  /** Returns null unless the queued batches should wait for more. A group waits at most once. */
  #gather(): Promise<void> | null {
    const bytes = this.#parts.tail.unwrittenBytes;
    const gathered = bytes === 0 || this.#hasGathered ? null : (this.#gatheringOf(bytes)?.wait() ?? null);
    this.#hasGathered = gathered !== null;
    return gathered;
  }

  /** A member of the write journal leaves the wait to the journal, whose sync it shares. */
  #gatheringOf(bytes: number): GatheringPort | undefined {
    const { gathering, durability } = this.#parts.options;
    return bytes <= GATHER_SIZE_MAX && durability.mode === 'fsync' && !this.#member?.segment ? gathering : undefined;
  }

  async #writeGroup(): Promise<void> {
    const group = this.#group;
    const gathering = this.#gatheringOf(group.bytes);
    const beganMs = gathering?.nowMs() ?? 0;
    try {
      await this.#writer.write(group, this.commitIndex);
    } catch (error) {
      group.clear();
      this.#writeFailed(error);
      return;
    }
    gathering?.noteSync(beganMs);
    // All state is updated before the report, because its receiver may append, truncate or close.
    const { generation } = group;
    const { index, term } = group.end;
    const { tail } = this.#parts;
    this.writtenBytes += group.bytes;
    group.noteWritten(tail);
    if (generation !== this.generation) tail.recount();
    const reached = this.#cut !== null && this.#cut.end.index < index ? this.#cut.end : group.end;
    if (reached.index > this.#durable.index) this.#durable.set(reached);
    group.clear();
    if (this.state !== LogState.FAILED) this.events?.durable(index, term, generation);
    // Only now: a follower applies the group during the report, and would read one larger than the cache back from disk.
    tail.evict(this.#durable.index);
  }

  #writeFailed(error: unknown): void {
    if (!(error instanceof DiskError)) throw error;
    // A failed sync or naming leaves an unknown state on disk. That is final, whatever the code.
    if (isShortage(error) && !this.#writer.inDoubt) this.#diskFull(error);
    else this.fail(error);
  }

  /** Truncates the log to its durable end. It accepts no appends until that is synced. */
  #diskFull(error: DiskError): void {
    const { tail, list } = this.#parts;
    const end = this.#durable.copy();
    const removed = list.truncate(end.index + 1);
    const target = list.last;
    if (target.firstIndex > end.index) end.position = SEGMENT_HEAD_SIZE;
    tail.truncate(target, end);
    this.state = LogState.FULL;
    this.cut(end, target, removed, true).catch(() => {});
    this.events?.failed(error);
  }

  /** False when the host lacked something: `retry` tries again. */
  async #performCut(): Promise<boolean> {
    const cut = this.#cut!;
    const waiters = this.#cutWaiters;
    this.#cut = null;
    this.#cutWaiters = [];
    const { options, handles, list, yieldTurn } = this.#parts;
    const { disk, syncGate } = options;
    const { scratch } = this.#writer;
    const isMember = (segment: Segment): boolean => segment === this.#member?.segment;
    const onMarksSynced = (segment: Segment): void => {
      if (isMember(segment)) this.#member!.noteSettled(true);
    };
    try {
      // A power cut can bring back a removed file after the journal is gone.
      if (cut.removed.some(isMember)) await this.#writer.settleCopies(this.commitIndex, false);
      await performCut(cut, this.commitIndex, { disk, list, handles, syncGate, yieldTurn, scratch, onMarksSynced });
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      // Every step of a truncation can be repeated, except a failed sync.
      if (isShortage(error) && !error.call.startsWith('sync') && this.state !== LogState.FAILED) {
        cut.force = true;
        this.#cut = this.#cut === null ? cut : bothCuts(cut, this.#cut);
        this.#cutWaiters.unshift(...waiters);
        return false;
      }
      this.fail(error);
      for (const { reject } of waiters) reject(error);
      return true;
    }
    this.#writer.newest = list.segments.findLast((segment) => segment.state !== SegmentState.PLANNED)!;
    for (const { resolve } of waiters) resolve();
    // The truncation made earlier reports obsolete, so the durable end is reported again.
    this.events?.durable(this.#durable.index, this.#durable.term, this.generation);
    if (this.state !== LogState.FULL || this.#cut !== null) return true;
    this.state = LogState.OPEN;
    this.events?.resumed?.();
    return true;
  }

  async #rebuildIndex(): Promise<void> {
    const { options, handles, yieldTurn } = this.#parts;
    const segment = this.#writer.newest;
    try {
      if (this.state === LogState.CLOSED) throw new DiskError('EBADF', 'read', segment.indexPath);
      if (segment.state === SegmentState.ACTIVE && segment.indexDamaged) {
        await replaceIndex(segment, { disk: options.disk, yieldTurn, blocks: handles.blocks });
      } else if (this.state === LogState.FAILED) {
        // A failed truncation may have left another segment active, and its readers must not retry forever.
        throw this.error!;
      }
      for (const { resolve } of this.#indexWaiters.splice(0)) resolve();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      for (const { reject } of this.#indexWaiters.splice(0)) reject(error);
    }
  }

  async #syncNewest(): Promise<void> {
    this.#syncWanted = false;
    try {
      await this.#writer.syncNewest(this.commitIndex);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.fail(error);
    }
    this.#synced.release();
  }

  async #settleCopies(member: JournalMember): Promise<void> {
    try {
      await this.#writer.settleCopies(this.commitIndex, member.mayStay);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (isShortage(error) && !this.#writer.inDoubt) this.#isSettleDelayed = true;
      else this.fail(error);
    }
  }
}

/** Joins two truncations. The lower end counts, and of two equal ones the older: later appends have not reached a file. */
function bothCuts(older: PendingCut, newer: PendingCut): PendingCut {
  const { end, target } = newer.end.index < older.end.index ? newer : older;
  return { end, target, removed: [...older.removed, ...newer.removed], force: older.force || newer.force };
}

/** Bytes after which a group ends, so that the acks of a long queue do not all wait for its end. */
const GROUP_SIZE_MAX = 8 * 1024 * 1024;

/** Bytes [from, to) and batches [fromCount, toCount) of a slab. */
interface GroupPart {
  readonly slab: Slab;
  readonly from: number;
  readonly to: number;
  readonly fromCount: number;
  readonly toCount: number;
}

/**
 * The queued batches of one segment that one write and one sync cover. A log has one such object and reuses it.
 * Invariant: its parts are contiguous in the file and in index. A truncation may cut the slabs, but not the bytes that the
 * group refers to.
 */
export class WriteGroup {
  segment: Segment | null = null;
  generation = 0;
  batchCount = 0;
  bytes = 0;
  /** After its last batch. */
  readonly end = new LogEnd(0, 0, 0, 0, 0);
  parts: GroupPart[] = [];

  /** Takes the queued batches of the oldest segment that has any; false when nothing is queued. */
  take(tail: Tail, generation: number): boolean {
    this.clear();
    const all = tail.slabs;
    let first = all.length;
    while (first > 0 && all[first - 1]!.written < all[first - 1]!.length) first--;
    if (first === all.length) return false;
    this.segment = all[first]!.segment;
    this.generation = generation;
    for (let i = first; i < all.length && all[i]!.segment === this.segment && this.bytes < GROUP_SIZE_MAX; i++) {
      this.#add(all[i]!);
    }
    const { slab } = this.parts[this.parts.length - 1]!;
    const at = slab.starts[slab.count - 1]!;
    this.end.position = slab.filePosition + slab.length;
    this.end.index = slab.endIndex - 1;
    this.end.term = batchTerm(slab.buffer, at);
    this.end.nextOffset = baseOffset(slab.buffer, at) + batchCount(slab.buffer, at);
    this.end.appendTime = appendTime(slab.buffer, at);
    return true;
  }

  #add(slab: Slab): void {
    this.parts.push({ slab, from: slab.written, to: slab.length, fromCount: slab.writtenCount, toCount: slab.count });
    this.bytes += slab.length - slab.written;
    this.batchCount += slab.count - slab.writtenCount;
  }

  /** Writes its index entries. The index must have room. */
  writeIndex(index: OffsetIndex): void {
    for (const { slab: { buffer, starts, filePosition }, fromCount, toCount } of this.parts) {
      for (let k = fromCount; k < toCount; k++) {
        const at = starts[k]!;
        index.append(filePosition + at, baseOffset(buffer, at), appendTime(buffer, at));
      }
    }
  }

  /** Marks the group as written in its slabs. */
  noteWritten(tail: Tail): void {
    for (const { slab, to, toCount } of this.parts) {
      slab.written = Math.min(to, slab.length);
      slab.writtenCount = Math.min(toCount, slab.count);
    }
    tail.unwrittenBytes -= this.bytes;
  }

  /** Drops the slabs. */
  clear(): void {
    this.segment = null;
    this.batchCount = 0;
    this.bytes = 0;
    this.parts = [];
  }
}
