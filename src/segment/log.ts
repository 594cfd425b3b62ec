// One log on disk. Appends go to the tail in memory and are written behind it in groups; reads come from the tail
// or, verified, from the segments. This class is the interface of the folder: it joins Tail, Flusher, Lookup,
// Reader and recovery, and checks the state of the log.
//
// Invariants: I7, I8, I9, I11 (docs/architecture.md); durableIndex ≤ lastIndex; commitIndex is only a hint for the
// mark, except that no entry at or below it is ever truncated.
import type { DiskError } from '../index/disk.ts';
import { TermTable } from '../index/terms.ts';
import { assert } from '../wire/assert.ts';
import { DamageError, type DamageRange, type IndexRange, isWithin } from './damage.ts';
import type { LogParts } from './direct-reader.ts';
import { Flusher } from './flusher.ts';
import { createUnnamed, discardUnnamed, giveName, HandleCache, writeHead } from './handles.ts';
import { SegmentList } from './list.ts';
import type { SegmentSummary } from './list.ts';
import { BEGINNING, LogState } from './log-options.ts';
import type { LogEvents, LogOptions, LogStart } from './log-options.ts';
import { ColdError, Lookup } from './lookup.ts';
import type { DamageSpan } from './lookup.ts';
import { Reader } from './reader.ts';
import type { StoredRange } from './reader.ts';
import { recoverLog } from './recovery/recovery.ts';
import type { RecoveredLog } from './recovery/recovery.ts';
import { MissingSegments } from './recovery/missing-segments.ts';
import { isRepairable, RangeRepairs } from './recovery/range-repair.ts';
import type { SpanEntries } from './recovery/range-repair.ts';
import { Scrubber } from './recovery/scrubber.ts';
import type { ScrubCursor, ScrubResult } from './recovery/scrubber.ts';
import type { BatchVisitor } from './scan.ts';
import { Segment, SegmentState } from './segment.ts';
import { lastUnflagged, setSuccessorFlag } from './successor-flag.ts';
import { SlabPool, Tail } from './tail.ts';
import type { BatchRange } from './tail.ts';
import { Trimmer, Truncator } from './truncate.ts';

/** Bytes that `check` reads at once. */
const CHECK_SIZE = 1024 * 1024;

export class SegmentedLog {
  /** Bytes of an unsynced group that were truncated at opening. */
  readonly recoveredCutBytes: number;
  /** Entries whose loss an operator has accepted. Reads of them fail, but they need no repair and no report. */
  acceptedRanges: readonly IndexRange[] = [];
  readonly #options: LogOptions;
  readonly #handles: HandleCache;
  readonly #list: SegmentList;
  readonly #tail: Tail;
  readonly #flusher: Flusher;
  readonly #lookup: Lookup;
  readonly #reader: Reader;
  readonly #scrubber: Scrubber;
  readonly #truncator: Truncator;
  readonly #trimmer: Trimmer;
  readonly #damage: DamageRange[];
  #flushScheduled = false;
  readonly #flushTask: () => void;
  #lastSyncMs = 0;
  #flagging: 'due' | 'running' | 'finished' = 'due';

  private constructor(options: LogOptions, handles: HandleCache, recovered: RecoveredLog, terms: TermTable) {
    this.#options = options;
    this.#handles = handles;
    this.#list = new SegmentList(options.directory, recovered.segments);
    const newest = this.#list.last;
    this.#tail = new Tail(newest, recovered.end, terms, options.maxSegmentAgeMs, {
      cacheBytes: options.cacheBytes,
      pool: options.slabs ?? new SlabPool(),
      segmentBytes: options.segmentBytes,
      plan: (end) => this.#list.plan(end),
    });
    const parts = { options, tail: this.#tail, list: this.#list, handles, yieldTurn: options.yieldTurn ?? nextMicrotask };
    this.#flusher = new Flusher(parts, newest, recovered.end, recovered.commitIndex);
    if (recovered.endUnknown) this.#flusher.state = LogState.READ_ONLY;
    if (recovered.endsInBadBlock === true) this.#tail.completeSegment();
    this.#lookup = new Lookup(this.#list, this.#tail, handles, this.#flusher);
    this.#reader = new Reader(this.#list, this.#tail, handles, this.#lookup);
    this.#scrubber = new Scrubber({
      options, handles, list: this.#list, reader: this.#reader, flusher: this.#flusher, headDamage: recovered.damage,
    });
    this.#truncator = new Truncator(this.#list, this.#tail, this.#lookup, this.#flusher);
    this.#trimmer = new Trimmer(options.disk, this.#list, handles);
    this.#damage = recovered.damage;
    this.recoveredCutBytes = recovered.cutBytes;
    this.#flushTask = () => {
      this.#flushScheduled = false;
      this.#flusher.flush();
    };
  }

  /** Makes the first segment in an existing folder, durably, and opens the log. Rejects with DiskError. */
  static async create(options: LogOptions, start: LogStart = BEGINNING): Promise<SegmentedLog> {
    const { disk, directory, logUid } = options;
    const segment = new Segment(directory, start);
    const unnamed = await createUnnamed(disk, directory);
    try {
      await writeHead(unnamed, segment, logUid);
      await options.syncGate.run(() => unnamed.file.sync());
      await giveName(disk, unnamed, segment);
    } catch (error) {
      await discardUnnamed(disk, unnamed);
      throw error;
    }
    await unnamed.file.close();
    // All of it was just written and synced, so there is nothing to recover.
    segment.file = await disk.open(segment.path, 'write');
    segment.state = SegmentState.ACTIVE;
    const end = segment.end.copy();
    const made = { segments: [segment], end, commitIndex: 0, damage: [], endUnknown: false, cutBytes: 0 };
    return new SegmentedLog(options, handlesOf(options), made, new TermTable());
  }

  /**
   * Opens the log and recovers its end. `visit` sees the header of every batch with an index above
   * `visitFromIndex`, in order, and the whole of control batches; damaged ones are left out (see `damage`).
   * Rejects with DiskError, and with DamageError when not even the log's segments can be recognized.
   */
  static async open(options: LogOptions, visit: BatchVisitor, visitFromIndex: number): Promise<SegmentedLog> {
    const yieldTurn = options.yieldTurn ?? nextMicrotask;
    const handles = handlesOf(options);
    const terms = new TermTable();
    const recovered = await recoverLog({ options, handles, yieldTurn, visit, visitFrom: visitFromIndex, terms });
    return new SegmentedLog(options, handles, recovered, terms);
  }

  /** Receives what became durable and what failed. Set it once, right after opening. */
  get events(): LogEvents | null {
    return this.#flusher.events;
  }

  set events(events: LogEvents | null) {
    this.#flusher.events = events;
  }

  /** The folder of the segment files. */
  get directory(): string {
    return this.#options.directory;
  }

  /** For DirectReader and RangeRepairs only. */
  get parts(): LogParts {
    return { list: this.#list, tail: this.#tail, lookup: this.#lookup };
  }

  /** Only OPEN accepts appends. */
  get state(): LogState {
    return this.#flusher.state;
  }

  get isEndUnknown(): boolean {
    return this.state === LogState.READ_ONLY;
  }

  /** The end is unknown because at least one file after the last segment is missing. */
  get lacksNewestSegment(): boolean {
    return this.isEndUnknown && this.#list.last.hasSuccessor;
  }

  /** Why `state` is FAILED. */
  get failure(): DiskError | null {
    return this.#flusher.error;
  }

  /** Where the log begins. */
  get start(): LogStart {
    return this.#list.first;
  }

  /** Index of the oldest entry that is kept; lastIndex + 1 when there is none. */
  get firstIndex(): number {
    return this.#list.first.firstIndex;
  }

  /** Offset of the oldest record that is kept. */
  get firstOffset(): number {
    return this.#list.first.firstOffset;
  }

  /** append_time of the entry before `firstIndex`, Unix ms; 0 when there was none, or it is unknown. */
  get appendTimeBefore(): number {
    return this.#list.first.appendTimeBefore;
  }

  /** 0 when the log is empty and was never trimmed. */
  get lastIndex(): number {
    return this.#tail.lastIndex;
  }

  get lastTerm(): number {
    return this.#tail.lastTerm;
  }

  /** Offset that the next record gets. */
  get nextOffset(): number {
    return this.#tail.nextOffset;
  }

  /** append_time of the last entry, Unix ms; the next one must not be earlier. */
  get lastAppendTime(): number {
    return this.#tail.lastAppendTime;
  }

  /** Every entry up to here is as durable as the log promises. */
  get durableIndex(): number {
    return this.#flusher.durableIndex;
  }

  /** Raised by every truncation; see LogEvents.durable. */
  get generation(): number {
    return this.#flusher.generation;
  }

  /** Bytes of all segments, heads included, written or not; index files are not counted. */
  get sizeBytes(): number {
    return this.#list.bytes(this.#tail.position);
  }

  /** Bytes appended but not yet written, for back-pressure. */
  get unwrittenBytes(): number {
    return this.#tail.unwrittenBytes;
  }

  /** Bytes of memory that the tail holds. */
  get cachedBytes(): number {
    return this.#tail.memoryBytes;
  }

  /** The oldest index that readCached can serve. */
  get cachedFromIndex(): number {
    return this.#tail.firstIndex;
  }

  /** Segments that this process has begun since it opened the log. */
  get rolledCount(): number {
    return this.#flusher.rolledCount;
  }

  /** Bytes of the entries written since the log was opened, as a leader or as a follower. */
  get writtenBytes(): number {
    return this.#flusher.writtenBytes;
  }

  /** Known to be committed. After opening it is the value of the mark, or less. */
  get commitIndex(): number {
    return this.#flusher.commitIndex;
  }

  /** A hint for the next mark. It never goes down, and no entry up to it can be truncated. */
  set commitIndex(index: number) {
    if (index > this.#flusher.commitIndex) this.#flusher.commitIndex = index;
  }

  /** All damage that opening, reads and scrubs have found, except within `acceptedRanges`. */
  get damage(): DamageRange[] {
    return this.#unaccepted([...this.#damage, ...this.#list.segments.flatMap((segment) => segment.damage)]);
  }

  #unaccepted(damage: readonly DamageRange[]): DamageRange[] {
    return damage.filter((range) => !isWithin(this.acceptedRanges, range));
  }

  /** The segments for retention, oldest first. */
  segmentSummaries(): SegmentSummary[] {
    return this.#list.summaries(this.#tail.end());
  }

  /** The next entry begins a new segment, so that the newest one can be trimmed like any other. */
  completeSegment(): void {
    this.#tail.completeSegment();
  }

  /** The same before each batch from a leader for which `beginsSegment` holds. */
  breakSegmentsAt(beginsSegment: (source: Buffer, at: number) => boolean): void {
    this.#tail.beginsSegment = beginsSegment;
  }

  /** Segments are complete at `bytes` from now on, if that is less than the options say. */
  limitSegments(bytes: number): void {
    this.#tail.limitSegments(bytes);
  }

  /** Milliseconds of append time after which a segment is complete. */
  setMaxSegmentAge(ms: number): void {
    this.#tail.setMaxSegmentAge(ms);
  }

  /**
   * Copies one checked batch into the tail, stamps it with the next index and offset, and returns its
   * index. Synchronous, without allocation. Writing begins at the end of the turn at the latest.
   * `appendTime` in Unix ms, at least `lastAppendTime`.
   */
  append(source: Buffer, start: number, end: number, term: number, appendTime: number): number {
    assert(this.#flusher.state === LogState.OPEN && !this.#truncator.loading, 'the log takes no appends now');
    const index = this.#tail.append(source, start, end, term, appendTime);
    if (!this.#flushScheduled && this.#flusher.idle) this.#scheduleFlush();
    return index;
  }

  /** Copies checked batches that their leader stamped, and that continue this log. */
  appendStamped(source: Buffer, start: number, end: number): void {
    assert(this.#flusher.state === LogState.OPEN && !this.#truncator.loading, 'the log takes no appends now');
    this.#tail.appendStamped(source, start, end);
    if (!this.#flushScheduled && this.#flusher.idle) this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    this.#flushScheduled = true;
    this.#options.defer(this.#flushTask);
  }

  /** Starts writing queued batches. During a write it does nothing: the next write takes them. */
  flush(): void {
    this.#flusher.flush();
  }

  /** Resolves when nothing is queued or being written, or the log has failed. */
  whenIdle(): Promise<void> {
    return this.#flusher.whenIdle();
  }

  /** Resolves when all entries written by now are synced, whatever the durability, or the log is not OPEN. */
  sync(): Promise<void> {
    return this.#flusher.sync();
  }

  /** Batches wait for the tick that syncs them. */
  get awaitsInterval(): boolean {
    return this.#options.durability.mode === 'interval' && (this.unwrittenBytes > 0 || this.#flusher.hasUnsynced);
  }

  /** Call it now and then with any monotonic time: for durability `interval`, and to retry after a full disk. */
  tick(nowMs: number): void {
    this.#flusher.retry(nowMs);
    if (this.#flagging === 'due' && this.#options.flagsSuccessors?.() === true) void this.#flagEarlierRoll();
    const { durability } = this.#options;
    if (durability.mode !== 'interval' || nowMs - this.#lastSyncMs < durability.ms) return;
    this.#lastSyncMs = nowMs;
    this.#flusher.requestSync();
  }

  /** Sets one successor flag that an earlier version, a crash or a download has left out. */
  async #flagEarlierRoll(): Promise<void> {
    this.#flagging = lastUnflagged(this.#list.segments) === null || this.isEndUnknown ? 'finished' : 'running';
    if (this.#flagging === 'finished') return;
    await this.#flusher.betweenWrites(async () => {
      const segment = this.state === LogState.OPEN ? lastUnflagged(this.#list.segments) : null;
      if (segment?.state === SegmentState.SEALED) await setSuccessorFlag(this.#options, segment);
    });
    this.#flagging = 'due';
  }

  /**
   * Removes the entries from `fromIndex` on, which must not be committed. When this returns, the log has its new end,
   * and appends may follow at once (except after a truncation deep into sealed segments: see `acceptsAppends`). Resolves
   * when the files agree, synced. Rejects with DiskError, and with DamageError when the first of these entries is
   * damaged: then nothing was changed.
   */
  truncateSuffix(fromIndex: number): Promise<void> {
    assert(this.acceptsAppends, 'the log is not open for truncation');
    assert(fromIndex > this.commitIndex, 'what is committed is never truncated');
    assert(fromIndex >= this.firstIndex, 'what is trimmed cannot be truncated');
    if (fromIndex > this.lastIndex) return Promise.resolve();
    return this.#truncator.truncate(fromIndex);
  }

  /** False while the log is not OPEN, or while a truncation still reads from disk. */
  get acceptsAppends(): boolean {
    return this.#flusher.state === LogState.OPEN && !this.#truncator.loading;
  }

  /**
   * Removes whole segments whose records all lie below `offset` and whose entries lie below `keepFromIndex`. Lookups
   * stop finding them at once. Their files are deleted after the last read in them; then this resolves with the bytes
   * freed. Rejects with DiskError; a later call tries again.
   */
  trimPrefix(offset: number, keepFromIndex: number): Promise<number> {
    const work = this.#trimmer.trim(offset, Math.min(keepFromIndex, this.durableIndex + 1));
    this.#tail.terms.trim(this.firstIndex);
    return work;
  }

  /** base_offset of the entry `index`; nextOffset for lastIndex + 1. Throws ColdError. */
  offsetAtIndex(index: number): number {
    return this.#lookup.offsetAtIndex(index);
  }

  /** The last entry whose base_offset is at most `offset`. Throws ColdError. */
  indexOfOffset(offset: number): number {
    return this.#lookup.indexOfOffset(offset);
  }

  /** The first entry with append_time ≥ `ms`; lastIndex + 1 when there is none. Throws ColdError. */
  firstIndexAtTime(ms: number): number {
    return this.#lookup.firstIndexAtTime(ms);
  }

  /** Term of the entry `index` (firstIndex − 1 … lastIndex). Throws ColdError. */
  termAt(index: number): number {
    return this.#lookup.termAt(index);
  }

  /** Whether the record `offset` is in a missing file or in known damage, even if its loss was accepted. */
  isLost(offset: number): boolean {
    return this.#lookup.isLost(offset);
  }

  /** Bytes of the entries `from … to`; see Lookup. */
  bytesBetween(from: number, to: number): number {
    return this.#lookup.bytesBetween(from, to);
  }

  /** Answers a question that may throw ColdError: opens the files it needs and asks again. Rejects with DiskError and DamageError. */
  async ask<T>(question: () => T): Promise<T> {
    for (;;) {
      try {
        return question();
      } catch (error) {
        if (!(error instanceof ColdError)) throw error;
        await error.load();
      }
    }
  }

  /**
   * Batches from `index` on out of memory, as views: at most `maxBytes` but at least one, none above
   * `limitIndex` (none at all when `index` is above it). Null when `index` is no longer in memory.
   */
  readCached(index: number, maxBytes: number, limitIndex: number): BatchRange | null {
    return this.#tail.read(index, maxBytes, limitIndex);
  }

  /**
   * The same for a caller that is done with the views before it returns. Their memory can then be used again; left to the
   * garbage collector, it took a third of a replica's time.
   */
  borrowCached(index: number, maxBytes: number, limitIndex: number): BatchRange | null {
    return this.#tail.read(index, maxBytes, limitIndex, 'borrowed');
  }

  /**
   * The same from disk, with every batch checked. It may return less than asked: up to the end of a segment, or up to
   * damage. Rejects with DamageError when the first batch is damaged, TrimmedError, DiskError.
   */
  read(index: number, maxBytes: number, limitIndex: number): Promise<StoredRange> {
    return this.#reader.read(index, maxBytes, limitIndex);
  }

  /** Like `read`, but from the file even if the batches are in memory. */
  async readStored(index: number, maxBytes: number, limitIndex: number): Promise<StoredRange> {
    for (;;) {
      const range = await this.#reader.readStored(index, maxBytes, limitIndex);
      if (range !== null) return range;
    }
  }

  /**
   * Reads and checks all entries up to `lastIndex`, which is durable: from the files, also where they are in memory. False
   * when `goesOn` has ended it. Rejects with DamageError and DiskError.
   */
  async check(lastIndex: number, goesOn: () => boolean, fromIndex = 0): Promise<boolean> {
    for (let next = fromIndex; (next = Math.max(next, this.firstIndex)) <= lastIndex; ) {
      if (!goesOn()) return false;
      const found = await this.#reader.readStored(next, CHECK_SIZE, lastIndex).catch((error: unknown) => {
        if (error instanceof DamageError && isWithin(this.acceptedRanges, error)) return error;
        throw error;
      });
      if (found !== null) next = found.lastIndex + 1;
    }
    return true;
  }

  /** Whether `range`, one of `damage`, can be repaired with a copy of its bytes. */
  canRepair(range: DamageRange): boolean {
    return this.#list.segments.some((segment) => isRepairable(segment, range));
  }

  /** The term of the first entry of `range` if its header is intact, or else null. Rejects with DiskError. */
  firstTermOf(range: DamageRange): Promise<number | null> {
    return this.#repairs.firstTermOf(range);
  }

  /** The term of the last entry of `range` if the head of the next segment has it, or else null. */
  lastTermOf({ lastIndex }: DamageRange): number | null {
    return this.#list.segments.find(({ firstIndex }) => firstIndex === lastIndex + 1)?.termBefore || null;
  }

  get missingSegments(): MissingSegments {
    return new MissingSegments(this.#options, this.parts);
  }

  get #repairs(): RangeRepairs {
    return new RangeRepairs(this.#options.disk, this);
  }

  /** The entries that a repair of `range` must write; null when it cannot be repaired. Rejects with DiskError. */
  spanToRepair(range: DamageRange): Promise<DamageSpan | null> {
    return this.#repairs.spanOf(range);
  }

  /** See RangeRepairs. Rejects with DiskError. */
  hasBytes(span: DamageSpan, position: number, bytes: Buffer): Promise<boolean> {
    return this.#repairs.hasBytes(span, position, bytes);
  }

  /** Whether `repair` would write anything. Rejects with DiskError. */
  wouldRepair(span: DamageSpan, entries: SpanEntries): Promise<boolean> {
    return this.#repairs.wouldWrite(span, entries);
  }

  /**
   * Writes entries of a damaged span again; false when they do not fit or change nothing. Nothing else may use the log
   * meanwhile; close and open it afterwards. Rejects with DiskError.
   */
  async repair(span: DamageSpan, entries: SpanEntries): Promise<boolean> {
    await this.whenIdle();
    return this.#repairs.write(span, entries);
  }

  /** Checks about `budgetBytes` of the files from `cursor` on, and moves it. Rewrites damaged heads. Rejects with DiskError. */
  async scrub(cursor: ScrubCursor, budgetBytes: number): Promise<ScrubResult> {
    const result = await this.#scrubber.step(cursor, budgetBytes);
    return { ...result, found: this.#unaccepted(result.found) };
  }

  /** Writes and syncs queued batches, unless the log has failed, and closes its files. */
  async close(): Promise<void> {
    await this.#truncator.whenLoaded();
    await this.#scrubber.stop();
    await this.#flusher.whenIdle();
    this.#flusher.requestSync();
    await this.#flusher.whenIdle();
    if (this.state !== LogState.FAILED) this.#flusher.state = LogState.CLOSED;
    this.#tail.close();
    await this.#flusher.close();
    await this.#trimmer.whenIdle();
    for (const segment of this.#list.segments) {
      await (segment.state === SegmentState.SEALED ? this.#handles.drop(segment) : segment.dropFiles());
    }
  }
}

function handlesOf({ handles, disk, yieldTurn = nextMicrotask }: LogOptions): HandleCache {
  return handles ?? new HandleCache({ disk, yieldTurn });
}

function nextMicrotask(): Promise<void> {
  return Promise.resolve();
}
