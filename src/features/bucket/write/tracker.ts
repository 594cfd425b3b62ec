// Tracks the log changes that the node reports, and the callers that are waiting for the bucket. The tracker
// sends no requests: the shipper captures a consistent cut from it, and reports back once that cut is in the
// bucket.
//
// Invariant: every log that differs from the bucket is either dirty or in the cut that is being uploaded, unless
// its end is unknown or it has an unshipped gap. The bucket's copy of such a log never changes, except that it can be
// deleted.
import type {
  LocalEntries,
  Offsite,
  OffsiteCopy,
  OffsiteLog,
  OffsiteWatcher,
} from '../../../replica/offsite.ts';
import type { LogDescriptor } from '../../../replica/settings.ts';
import { assert } from '../../../wire/assert.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { needsErasure } from '../compaction/base-plan.ts';
import { isDeleted } from '../ledger.ts';
import { hasUnknownEnd, type LocalLog } from '../local/inventory.ts';
import { LogReadError, LogReader } from '../local/log-reader.ts';
import { canStartAfter, type UnshippedGap } from '../local/unshipped-gap.ts';
import type { BucketOptions, BucketPorts } from '../ports.ts';
import { BucketCopy } from '../repair/bucket-copy.ts';
import { repairDeletedLog } from '../repair/undelete.ts';
import type { Traffic } from '../requests.ts';

const UNREACHABLE_MESSAGE =
  'the bucket has not stored the last writes yet, and acks wait for it; the server log says why';

/** A log as of one instant. */
export interface CapturedLog extends LocalLog {
  readonly term: number;
  readonly log: TrackedLog;
}

/** A consistent cut: the state of all changed logs, captured at one instant. */
export interface ConsistentCut {
  readonly logs: readonly CapturedLog[];
  /** The uids that were dirty at capture. A uid that is missing from `logs` is treated as removed. */
  readonly uids: ReadonlySet<string>;
  /** The callers that were waiting in `confirm` at capture. */
  readonly waiters: Waiters | null;
}

interface Waiters {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: ProtocolError) => void;
}

/** Protects log files from trimming and from the trash's expiry. Maps each uid to the first entry that is needed. */
export type Hold = Map<string, number>;

export class Tracker implements Offsite {
  readonly holdsAcks: boolean;
  /** Called when there is something new to ship or to confirm. */
  onWork: () => void = () => {};
  /** Called when `hasErased` becomes true. */
  onErasure: () => void = () => {};
  /** Whether a tombstone has ever erased a value on this node, as far as it knows. */
  hasErased = false;
  keepsErasedValues = false;
  /**
   * The time since which the bucket has held entries that were trimmed or deleted locally, or null if it
   * holds none.
   */
  garbageSinceMs: number | null = null;
  /** Includes the logs in the trash. */
  readonly logs = new Map<string, TrackedLog>();
  readonly holds = new Set<Hold>();
  readonly #ports: BucketPorts;
  readonly #traffic: Traffic;
  readonly #unreachableAfterMs: number;
  /** The uids of the logs that uploads omit, each with whether the bucket may lack its acknowledged records. */
  readonly #withheld = new Map<string, boolean>();
  /** The gaps of withheld logs, by uid. The other withheld logs have unknown ends. */
  readonly #gaps = new Map<string, UnshippedGap>();
  #dirty = new Set<string>();
  #waiters: Waiters | null = null;
  /**
   * When the oldest pending change or `confirm` call arrived. `#underWay.sinceMs` is the same for the cut
   * that is being uploaded.
   */
  #waitingSinceMs: number | null = null;
  #underWay: { readonly cut: ConsistentCut; readonly sinceMs: number | null } | null = null;
  #endReason: string | null = null;

  constructor(ports: BucketPorts, { ack, intervalMs, limits }: BucketOptions, traffic: Traffic) {
    this.holdsAcks = ack === 'bucket';
    this.#ports = ports;
    this.#traffic = traffic;
    this.#unreachableAfterMs = limits.unreachableAfterMs + intervalMs;
  }

  dateMs(): number | null {
    return this.#ports.store.dateMs();
  }

  readCopy(): OffsiteCopy {
    return new BucketCopy(this.#traffic, this.#ports.disk);
  }

  repairDeleted(descriptor: LogDescriptor, yieldTurn: () => Promise<void>): Promise<void> {
    return repairDeletedLog({ ...this.#ports, yieldTurn }, descriptor, this.readCopy());
  }

  /** Registers the logs that are on disk at startup. */
  add(logs: readonly LocalLog[]): void {
    for (const { descriptor } of logs.filter(hasUnknownEnd)) this.#withheld.set(descriptor.uid, true);
    for (const { descriptor, firstIndex, endIndex, replayStart = 0, lacksStart = false } of logs) {
      Object.assign(this.#track(descriptor), { firstIndex, endIndex, replayStart, lacksStart });
      this.markDirty(descriptor.uid);
    }
  }

  /** Leaves a log out of uploads until its gap is trimmed. Returns false if the log is already trimmed or deleted. */
  withhold(gap: UnshippedGap): boolean {
    assert(!this.holdsAcks, 'a log whose acks wait for the bucket is not served with an unshipped gap');
    const { uid } = gap;
    const log = this.logs.get(uid);
    if (log === undefined || isDeleted(log) || canStartAfter(gap, log.firstIndex, log.logStart)) return false;
    this.#gaps.set(uid, gap);
    this.#withheld.set(uid, true);
    this.#dirty.delete(uid);
    return true;
  }

  /** Resumes the uploads of a log if a trim has removed its gap. */
  resumeIfTrimmed({ descriptor: { uid }, firstIndex, logStart, isEndUnknown }: TrackedLog): void {
    const gap = this.#gaps.get(uid);
    if (gap === undefined || !canStartAfter(gap, firstIndex, logStart)) return;
    this.#gaps.delete(uid);
    if (!isEndUnknown) this.#withheld.delete(uid);
    this.markDirty(uid);
  }

  get gaps(): UnshippedGap[] {
    return [...this.#gaps.values()];
  }

  /** Whether some log is left out of uploads, because its end is unknown or it has an unshipped gap. */
  get withholdsLogs(): boolean {
    return this.#withheld.size > 0;
  }

  /** Whether the bucket may lack acknowledged records of such a log. */
  get withholdsAcked(): boolean {
    return [...this.#withheld.values()].includes(true);
  }

  get isDirty(): boolean {
    return this.#dirty.size > 0;
  }

  get isAwaited(): boolean {
    return this.#waiters !== null;
  }

  /** The uids of logs whose last changes the bucket may lack. */
  get unshipped(): string[] {
    return [...new Set([...(this.#underWay?.cut.uids ?? []), ...this.#dirty, ...this.#withheld.keys()])];
  }

  /** How long the oldest pending change or `confirm` call has waited for the bucket. */
  get lagMs(): number {
    const sinceMs = this.#underWay?.sinceMs ?? this.#waitingSinceMs;
    return sinceMs === null ? 0 : this.#ports.clock.monotonicMs() - sinceMs;
  }

  get isUnreachable(): boolean {
    return this.lagMs >= this.#unreachableAfterMs;
  }

  get hasEnded(): boolean {
    return this.#endReason !== null;
  }

  get refusal(): string {
    return this.#endReason ?? (this.holdsAcks && this.isUnreachable ? UNREACHABLE_MESSAGE : '');
  }

  changed(uid: string, descriptor: LogDescriptor | null): void {
    const log = this.logs.get(uid);
    const goesToTrash = descriptor !== null && isDeleted({ descriptor });
    if (descriptor === null || (goesToTrash && (log === undefined || this.#withheld.has(uid)))) {
      this.logs.delete(uid);
      this.#withheld.delete(uid);
      this.#gaps.delete(uid);
      this.noteGarbage();
    } else if (log === undefined) {
      this.#track(descriptor);
    } else {
      log.descriptor = descriptor;
      // Only a base has the age of a deleted log.
      if (goesToTrash) this.noteGarbage();
    }
    this.markDirty(uid);
  }

  purged(uid: string): void {
    if (this.#isInTrash(uid)) this.changed(uid, null);
  }

  noteErasure(): void {
    if (this.hasErased) return;
    this.hasErased = true;
    this.onErasure();
  }

  /** Whether the error comes from the files of a log in the trash. */
  isAboutTrash(error: unknown): error is LogReadError {
    return error instanceof LogReadError && this.#isInTrash(error.uid);
  }

  /** Whether the error comes from the files of a log that can no longer be undeleted. No later cut has that log. */
  isAboutRemovedLog(error: unknown): boolean {
    return error instanceof LogReadError && !this.logs.has(error.uid);
  }

  /** Removes an unreadable deleted log from the bucket, so that it does not hold up the other logs. */
  dropFromTrash({ uid, message }: LogReadError): void {
    const log = this.logs.get(uid)!.descriptor.name;
    this.#ports.logEvent('warn', 'deleted log is not kept in the bucket', { log, uid, reason: message });
    this.purged(uid);
  }

  confirm(): Promise<void> {
    if (this.hasEnded) return Promise.reject(this.#endError());
    this.#waiters ??= newWaiters();
    this.#noteWork();
    return this.#waiters.promise;
  }

  async open(uid: string, entries: LocalEntries): Promise<OffsiteLog> {
    const log = this.logs.get(uid)!;
    // A read error may have ended or begun since the startup.
    if (entries.isEndUnknown) {
      this.#withheld.set(uid, this.#withheld.get(uid) ?? !this.holdsAcks);
      this.#dirty.delete(uid);
    } else if (!this.#gaps.has(uid) && this.#withheld.delete(uid)) this.markDirty(uid);
    log.opened(entries);
    // An undeleted log replaces its copy in the trash in one cut, so that the bucket always has one of them.
    if (log.descriptor.formerUid !== undefined) this.purged(log.descriptor.formerUid);
    // Everything on disk counts as committed once the log is open, so it must be in the bucket first.
    if (this.holdsAcks && log.storedIndex < entries.durableIndex) await this.confirm();
    return log;
  }

  markDirty(uid: string): void {
    if (this.#withheld.has(uid)) return;
    this.#dirty.add(uid);
    this.#noteWork();
  }

  /** Garbage that `mayBeOld` is removed by a base immediately. */
  noteGarbage(mayBeOld = false): void {
    this.garbageSinceMs = mayBeOld ? -Infinity : (this.garbageSinceMs ?? this.#ports.clock.monotonicMs());
    this.onWork();
  }

  /**
   * Returns the first entry of a log that must not be trimmed. Holds are ignored while requests fail, so that
   * an unreachable bucket cannot fill the disk.
   */
  neededFromIndex(uid: string): number {
    if (this.#traffic.lastError !== null) return Infinity;
    return Math.min(...[...this.holds].map((hold) => hold.get(uid) ?? Infinity));
  }

  /** Captures every log that is not withheld, whether or not it is dirty. */
  captureAll(): CapturedLog[] {
    return [...this.logs].flatMap(([uid, log]) => (this.#withheld.has(uid) ? [] : (log.capture() ?? [])));
  }

  /** Captures all pending changes as a consistent cut. The caller must then call `shipped` or `giveBack`. */
  capture(): ConsistentCut {
    assert(this.#underWay === null, 'one cut is uploaded at a time');
    const uids = this.#dirty;
    const logs = [...uids].flatMap((uid) => this.logs.get(uid)?.capture() ?? []);
    const cut = { logs, uids, waiters: this.#waiters };
    this.#underWay = { cut, sinceMs: this.#waitingSinceMs };
    this.#dirty = new Set();
    this.#waiters = this.#waitingSinceMs = null;
    return cut;
  }

  /** Reports that the cut is in the bucket, and that this node still owned the bucket after the capture. */
  shipped(cut: ConsistentCut): void {
    assert(cut === this.#underWay?.cut, 'the stored cut is the one that was captured last');
    const { logs, waiters } = cut;
    this.#underWay = null;
    for (const { log, endIndex, term } of logs) log.stored(endIndex, term);
    waiters?.resolve();
  }

  /** Reports that the cut was abandoned. Its changes and waiters move to the next cut. */
  giveBack(cut: ConsistentCut): void {
    assert(cut === this.#underWay?.cut, 'the abandoned cut is the one that was captured last');
    const { uids, waiters } = cut;
    // A log's end may have become unknown since the capture.
    for (const uid of uids) if (!this.#withheld.has(uid)) this.#dirty.add(uid);
    this.#waitingSinceMs = this.#underWay.sinceMs ?? this.#waitingSinceMs;
    this.#underWay = null;
    if (waiters !== null) this.confirm().then(waiters.resolve, waiters.reject);
  }

  /**
   * Stops the tracker permanently: rejects all waiters, and tells each log's watcher that nothing more will
   * be stored.
   */
  end(reason: string): void {
    if (this.hasEnded) return;
    this.#endReason = reason;
    for (const waiters of [this.#underWay?.cut.waiters, this.#waiters]) waiters?.reject(this.#endError());
    for (const log of this.logs.values()) log.watcher?.ended();
  }

  #isInTrash(uid: string): boolean {
    const log = this.logs.get(uid);
    return log !== undefined && isDeleted(log);
  }

  #track(descriptor: LogDescriptor): TrackedLog {
    const log = new TrackedLog(this, descriptor, new LogReader(this.#ports.disk, descriptor.uid));
    this.logs.set(descriptor.uid, log);
    return log;
  }

  #noteWork(): void {
    this.#waitingSinceMs ??= this.#ports.clock.monotonicMs();
    this.onWork();
  }

  /** The error for waiting writes. Their outcome is unknown, because they may already be in the bucket. */
  #endError(): ProtocolError {
    return new ProtocolError(ErrorCode.LEADERSHIP_LOST, { message: this.#endReason! });
  }
}

class TrackedLog implements OffsiteLog {
  readonly offsite: Tracker;
  /** The log's reader, positioned at the end of the last cut. */
  readonly reader: LogReader;
  descriptor: LogDescriptor;
  firstIndex = 1;
  lacksStart = false;
  /** The log's first offset as of the last call of `trimmed`. */
  logStart = 0;
  /** Null for a new log before it is opened. */
  endIndex: number | null = null;
  replayStart = 0;
  storedIndex = 0;
  watcher: OffsiteWatcher | null = null;
  /**
   * The terms of `endIndex` and, below, of `storedIndex`. Both are 0 until the first write after the log is
   * opened.
   */
  #term = 0;
  #storedTerm = 0;
  #entries: LocalEntries | null = null;
  #wasTrimmed = false;

  constructor(tracker: Tracker, descriptor: LogDescriptor, reader: LogReader) {
    this.offsite = tracker;
    this.descriptor = descriptor;
    this.reader = reader;
    reader.followsDeletion = true;
  }

  get neededFromIndex(): number {
    return this.offsite.neededFromIndex(this.descriptor.uid);
  }

  get isEndUnknown(): boolean {
    return this.#entries?.isEndUnknown === true;
  }

  opened(entries: LocalEntries): void {
    this.#entries = entries;
    this.#term = this.#storedTerm = 0;
    // Files that have vanished are not trimmed: the bucket must keep their entries for the repair.
    if (this.endIndex === null || entries.firstIndex < this.firstIndex) this.firstIndex = entries.firstIndex;
    if (entries.durableIndex !== this.endIndex) this.written(entries.durableIndex, 0);
  }

  watch(watcher: OffsiteWatcher): void {
    this.watcher = watcher;
    if (this.offsite.hasEnded) watcher.ended();
    else this.#report();
  }

  close(): void {
    this.watcher = null;
    // Keep `#entries` while it may have unsynced entries, but no longer, because it holds a cache.
    const entries = this.#entries;
    void entries?.sync().then(() => {
      if (this.#entries === entries) this.#entries = null;
    });
  }

  written(index: number, term: number): void {
    this.endIndex = index;
    this.#term = term;
    this.offsite.markDirty(this.descriptor.uid);
  }

  trimmed(firstIndex: number, logStart: number): void {
    if (firstIndex === this.firstIndex && !this.lacksStart) return;
    this.firstIndex = firstIndex;
    this.logStart = logStart;
    this.lacksStart = false;
    this.offsite.resumeIfTrimmed(this);
    // The first trim may repeat that of a predecessor. Nodes that die early would otherwise never erase the bucket.
    this.offsite.noteGarbage(!this.#wasTrimmed && needsErasure(this.descriptor));
    this.#wasTrimmed = true;
  }

  capture(): CapturedLog | null {
    const { descriptor, firstIndex, endIndex, replayStart } = this;
    // No repair runs in the trash.
    const lacksStart = this.lacksStart && !isDeleted(this);
    return endIndex === null
      ? null
      : { descriptor, firstIndex, endIndex, replayStart, lacksStart, term: this.#term, log: this };
  }

  /** Syncs a log that acks before fsync, so that the bucket never gets ahead of the disk. */
  async sync(): Promise<void> {
    await this.#entries?.sync();
  }

  stored(index: number, term: number): void {
    this.storedIndex = index;
    this.#storedTerm = term;
    this.#report();
  }

  #report(): void {
    if (this.offsite.holdsAcks && this.#storedTerm > 0)
      this.watcher?.stored(this.storedIndex, this.#storedTerm);
  }
}

function newWaiters(): Waiters {
  let [resolve, reject]: [Waiters['resolve'], Waiters['reject']] = [() => {}, () => {}];
  const promise = new Promise<void>((...settle) => {
    [resolve, reject] = settle;
  });
  return { promise, resolve, reject };
}
