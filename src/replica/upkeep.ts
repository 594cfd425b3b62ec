// The background work of one open log: snapshots of its state, retention, and deleting the files that a trim left.
// Ticks and the replica start it, and one job on disk runs at a time. Limits of age are in node/time/ages.ts.
//
// Invariant: entries are deleted only below the older of two synced snapshots, so one damaged file never costs the
// producers, the positions or the fence. A trim that needs them makes both: the second is of a later entry, a NOOP if
// no other comes. The newest snapshot also contains the trim. Otherwise a replica that starts with it would take
// trimmed records for lost ones. A follower cannot append that NOOP, so it asks the leader for one.
import { DiskError, isShortage } from '../index/disk.ts';
import { messageOf } from '../segment/damage.ts';
import { SEGMENT_HEAD_SIZE } from '../segment/head.ts';
import type { SegmentSummary } from '../segment/list.ts';
import { LogState } from '../segment/log-options.ts';
import { ErrorCode } from '../wire/errors.ts';
import { Durability } from '../wire/ops.ts';
import { isScheduleLog } from '../wire/schedules/schedule-log.ts';
import { BUDGET_SEGMENTS, droppableOffset, isAtBudget, needsSpace, passedOffset } from './budget.ts';
import type { ReplicaContext } from './context.ts';
import { ControlType } from './control.ts';
import { reportDamage } from './catch-up/damage-reports.ts';
import { COMPACTED_SEGMENT_BYTES_MAX, COMPACTION, compactionOf } from './modules/compaction/compaction.ts';
import { ORIGINS } from './modules/forwards/origins.ts';
import { orderOf } from './modules/kafka/record-order.ts';
import type { LogReplica } from './replica.ts';
import { isSegmentBreak, isTrimToEnd } from './segment-break.ts';
import { SNAPSHOTS_KEPT } from './snapshot-store.ts';
import type { SnapshotStore } from './snapshot-store.ts';
import { batchBorder } from './writes.ts';

/** At a new segment, a snapshot is written if this many times its size was appended since the last one. */
const SNAPSHOT_WORTH = 8;

/** A drop-read log is empty all the time. It gives up its newest segment from this size on; a new one takes a quarter of it. */
const NEWEST_BYTES_MIN = 256 * 1024;
/** A log that is being written to gives it up only when it is this part (1/8) of a full segment. */
const NEWEST_SHARE = 8;
/** Any other log also gives it up regardless of its size, to erase the records, but at most this often. */
const ERASE_EVERY_MS = 10_000;

/** A follower waits this long for an entry before it asks for one. The wait doubles while none arrives. */
const NOOP_WAIT_MS_MIN = 1_000;
const NOOP_WAIT_MS_MAX = 600_000;

/** How often retention looks at a log. */
const RETENTION_EVERY_MS = 5_000;

/** How often it checks whether work on disk is due; after a trim it checks at once. */
const WORK_EVERY_MS = 1_000;

export class LogUpkeep {
  readonly replica: LogReplica;
  readonly snapshots: SnapshotStore;
  readonly #context: ReplicaContext;
  #job: Promise<void> | null = null;
  /** Why the last job failed, so that the same reason is reported once; '' = it did not fail. */
  #failure = '';
  #retentionAtMs = 0;
  #workAtMs = 0;
  #rolledSeen = 0;
  /** `writtenBytes` of the log at the last snapshot. */
  #snapshotBytes = 0;
  /** `appendedBytes` of the replica at the last look. */
  #bytesSeen = -1;
  /** The earliest monotonic time at which a small segment of a busy log may be given up. */
  #eraseAtMs = 0;
  /** A follower's wait for the entry after `index`. */
  #noopWait = { index: -1, sinceMs: 0, durationMs: 0 };
  #closing = false;
  /** What the server's log last said of the budget. */
  #saidAtBudget = false;
  /** The log's start that was last reported, and the offset to which retention last asked to trim. */
  #startSaid: number;
  #retainedTo = 0;
  #trimCause: 'retention' | 'drop-read' = 'retention';

  constructor(context: ReplicaContext, replica: LogReplica, snapshots: SnapshotStore) {
    this.#context = context;
    this.replica = replica;
    this.snapshots = snapshots;
    // How much was appended since the loaded snapshot is not known, so the next one is due at the next new segment.
    this.#snapshotBytes = -Infinity;
    this.#startSaid = replica.logStart;
    replica.onTrimmed = () => {
      this.#sayTrim();
      // At once, before the client that trimmed appends again.
      this.#completeNewest(false);
      this.#start();
    };
    replica.log.breakSegmentsAt((source, at) => isTrimToEnd(source, at) && this.#mayBreakBeforeTrim());
    this.#fitSegments();
    if (isScheduleLog(replica.name)) replica.log.breakSegmentsAt(isSegmentBreak);
    context.ages.cut(replica.descriptor.uid, replica.log.nextOffset);
  }

  /** Nothing is under way on disk. */
  get idle(): boolean {
    return this.#job === null;
  }

  tick(monotonicMs: number): void {
    const replica = this.replica;
    if (replica.condition.reads !== 0 || this.#closing) return;
    if (monotonicMs >= this.#retentionAtMs) {
      this.#retentionAtMs = monotonicMs + RETENTION_EVERY_MS;
      this.#retain();
      this.#dropRead();
    }
    this.#keepBudget();
    if (monotonicMs < this.#workAtMs) return;
    this.#workAtMs = monotonicMs + WORK_EVERY_MS;
    this.replica.group.retry();
    this.#sayBudget();
    this.#reportDamage();
    const isQuiet = replica.appendedBytes === this.#bytesSeen;
    this.#bytesSeen = replica.appendedBytes;
    // The next entry begins the new segment, and no other may come.
    if (this.#completeNewest(isQuiet)) this.#needEntry();
    this.#start();
  }

  /**
   * A follower usually learns that a trim is committed only with the next entry, which would then share a segment with
   * the trimmed records. It therefore starts the new segment when it receives the trim.
   */
  #mayBreakBeforeTrim(): boolean {
    const nowMs = this.#context.clock.monotonicMs();
    if (this.replica.state.stream.rules.dropRead || nowMs < this.#eraseAtMs) return false;
    this.#eraseAtMs = nowMs + ERASE_EVERY_MS;
    return true;
  }

  #reportDamage(): void {
    reportDamage(this.#context, this.replica.descriptor.name, this.replica.log.damage);
  }

  #needEntry(): void {
    if (this.replica.condition.writes === 0) this.replica.propose({ type: ControlType.NOOP });
    else this.#requestNoop();
  }

  /**
   * The leader appends only the entries that its own files need. A follower that applied several of them at once, or
   * was down, needs more. It asks only while it stores trimmed records, so the requests end.
   */
  #requestNoop(): void {
    const { condition, log, logStart, name, state, uid } = this.replica;
    if (condition.writes !== ErrorCode.NOT_LEADER || log.firstOffset >= logStart) return;
    // A compaction pass appends the entries that its followers need.
    if (state.modules.has(COMPACTION)) return;
    const nowMs = this.#context.clock.monotonicMs();
    const { index, sinceMs, durationMs } = this.#noopWait;
    if (index !== log.lastIndex) {
      this.#noopWait = { index: log.lastIndex, sinceMs: nowMs, durationMs: NOOP_WAIT_MS_MIN };
    } else if (nowMs - sinceMs >= durationMs) {
      this.#noopWait = { index, sinceMs: nowMs, durationMs: Math.min(2 * durationMs, NOOP_WAIT_MS_MAX) };
      this.#context.requestNoop?.(name, uid);
    }
  }

  /**
   * When the log keeps no record, lets the next entry begin a new segment, so that the newest one can be deleted, too.
   * Returns whether it did. A log that is emptied all the time goes on in its segment for a while.
   */
  #completeNewest(isQuiet: boolean): boolean {
    const { descriptor, log, logStart, state } = this.replica;
    if (log.nextOffset !== logStart || !log.acceptsAppends) return false;
    const newest = log.segmentSummaries().at(-1)!;
    const erases = newest.firstOffset < logStart && !state.stream.rules.dropRead;
    // Deleting a segment takes two snapshots, which can be large because of idempotency keys.
    const bytesMin = Math.max(NEWEST_BYTES_MIN, needsSpace(this.replica) ? 0 : this.snapshots.newestBytes);
    if (!erases && (newest.bytes < bytesMin || (newest.firstOffset === logStart && !isAtBudget(this.replica)))) return false;
    const isLarge = newest.bytes * NEWEST_SHARE >= descriptor.settings.segmentBytes;
    const nowMs = this.#context.clock.monotonicMs();
    if (!isQuiet && !isLarge && !this.#context.space.full && !(erases && nowMs >= this.#eraseAtMs)) return false;
    this.#eraseAtMs = nowMs + ERASE_EVERY_MS;
    log.completeSegment();
    return true;
  }

  /** Proposes the trim that the log's settings ask for. */
  #retain(): void {
    const { descriptor, log, condition } = this.replica;
    const { retainBytes, retainMs } = descriptor.settings;
    if (retainBytes === 0 && retainMs === 0) return this.#expireLetters();
    this.#noteAge();
    if (condition.writes !== 0) return;
    const { ages, clock } = this.#context;
    const byAge = retainMs === 0 ? 0 : ages.expired(descriptor.uid, clock.passedMs(), retainMs);
    this.#trimTo(Math.max(byAge, trimOffsetByBytes(log.segmentSummaries(), retainBytes)), 'retention');
  }

  /** Trims a dead-letter log that has no retention of its own, but never past one of its readers. */
  #expireLetters(): void {
    const { condition, overlay, state, logStart } = this.replica;
    if (condition.writes !== 0 || !state.modules.has(ORIGINS)) return;
    const { expiredEnd } = state.modules.of(ORIGINS);
    if (expiredEnd <= logStart || this.#context.awaitsPosition?.(this.replica) === true) return;
    const offset = Math.min(expiredEnd, overlay.positions.lowest, state.modules.lowestOffset, overlay.modules.lowestOffset);
    if (offset > logStart) this.#trimTo(batchBorder(this.replica, offset), 'retention');
  }

  #dropRead(): void {
    if (this.replica.condition.writes !== 0) return;
    const passed = passedOffset(this.replica);
    if (passed > this.replica.logStart) this.#trimTo(Math.min(passed, droppableOffset(this.replica)), 'drop-read');
  }

  /** From half of the budget on, room is made at every tick, so that producers with good readers are not refused. */
  #keepBudget(): void {
    const { log, state: { stream: { rules: { budgetBytes } } } } = this.replica;
    this.#fitSegments();
    if (budgetBytes === 0 || log.sizeBytes * 2 < budgetBytes) return;
    this.#dropRead();
    if (this.#failure === '') this.#start();
  }

  #fitSegments(): void {
    const { log, state } = this.replica;
    const byBudget = Math.ceil(state.stream.rules.budgetBytes / BUDGET_SEGMENTS) || Infinity;
    if (state.modules.has(COMPACTION)) log.breakSegmentsAt(isSegmentBreak);
    log.limitSegments(state.modules.has(COMPACTION) ? Math.min(byBudget, COMPACTED_SEGMENT_BYTES_MAX) : byBudget);
  }

  #sayBudget(): void {
    const isAt = isAtBudget(this.replica);
    if (isAt === this.#saidAtBudget) return;
    this.#saidAtBudget = isAt;
    this.#context.logEvent(isAt ? 'warn' : 'info', isAt ? 'budget used up' : 'budget has room again', { log: this.replica.descriptor.name });
  }

  #trimTo(wanted: number, cause: 'retention' | 'drop-read'): void {
    const { descriptor, logStart, committedEnd, overlay: { modules } } = this.replica;
    // Only a pass trims a compacted log, after it has copied the current values.
    if (modules.has(COMPACTION)) return;
    // Damage may have destroyed the module's state.
    if (descriptor.isCompacted === true) return;
    // Dead letters that are being retried must stay.
    const offset = modules.has(ORIGINS) ? Math.min(wanted, modules.of(ORIGINS).heldFrom(this.#context.clock)) : wanted;
    if (offset <= logStart || offset > committedEnd) return;
    this.#retainedTo = offset;
    this.#trimCause = cause;
    this.replica.writes.trimByRetention(offset);
  }

  /** Notes the end of the log for its age limit; on every replica, because each may become the leader. */
  #noteAge(): void {
    const { descriptor, log, state, committedEnd } = this.replica;
    // A compacted log keeps expired records. Notes about them would make the node open the log again and again.
    const logStart = Math.max(state.logStart, compactionOf(state.modules)?.expiredEnd ?? 0);
    const { uid, settings: { retainMs } } = descriptor;
    const { ages, clock } = this.#context;
    if (retainMs === 0) return;
    if (ages.takeNewLimit(uid)) {
      for (const { nextOffset, lastAppendTimeMs } of log.segmentSummaries()) {
        ages.note(uid, logStart, Math.min(nextOffset, committedEnd), clock.passedAt(lastAppendTimeMs), retainMs);
      }
    }
    ages.note(uid, logStart, committedEnd, clock.passedMsMax(), retainMs);
  }

  #sayTrim(): void {
    const { descriptor, logStart } = this.replica;
    const records = logStart - this.#startSaid;
    this.#startSaid = logStart;
    const otherCause = this.replica.state.modules.has(COMPACTION) ? 'compaction' : 'request';
    const cause = logStart === this.#retainedTo ? this.#trimCause : otherCause;
    this.#context.logEvent('info', 'log trimmed', { log: descriptor.name, logStart, records, cause });
  }

  /** Starts the work on disk that is due, unless a job is under way. */
  #start(): void {
    if (this.#job !== null || this.#closing || !this.#isDue()) return;
    // An upload that needs the whole log also needs one of its present snapshots, which new ones would replace.
    if (this.#context.offsite !== undefined && this.replica.group.neededFromIndex <= this.replica.log.firstIndex) return;
    this.#job = this.#work().then(
      () => {
        this.#job = null;
        this.#failure = '';
      },
      (error: unknown) => {
        this.#job = null;
        if (!(error instanceof DiskError)) throw error;
        const reason = messageOf(error);
        if (reason !== this.#failure) this.#context.logEvent('warn', 'log upkeep failed', { log: this.replica.descriptor.name, reason });
        this.#failure = reason;
        // The next new segment or trim tries again.
        this.#rolledSeen = this.replica.log.rolledCount;
      },
    );
  }

  #isDue(): boolean {
    return this.#snapshotIsDue() || this.#lastTrimmableIndex() > 0;
  }

  /** Replaces snapshots that are corrupt or unreadable with new ones from memory. */
  replaceSnapshots(indexes: readonly number[]): void {
    this.snapshots.noteDamaged(indexes);
    this.#start();
  }

  /** A state that has skipped damaged entries must not replace a snapshot. */
  #canReplaceSnapshot(): boolean {
    const { condition, log, state: { appliedIndex } } = this.replica;
    const isExact = condition.stateReads === 0 && log.state === LogState.OPEN && appliedIndex <= log.lastIndex;
    return isExact && this.snapshots.isWanted(appliedIndex);
  }

  #snapshotIsDue(): boolean {
    const { log } = this.replica;
    if (this.snapshots.lacksOne && this.#canReplaceSnapshot()) return true;
    if (log.rolledCount === this.#rolledSeen) return false;
    return log.writtenBytes - this.#snapshotBytes >= SNAPSHOT_WORTH * this.snapshots.newestBytes;
  }

  /** The last index that lies in a segment of which no record is kept; 0 when there is none. */
  #lastTrimmableIndex(): number {
    const { log, logStart, state } = this.replica;
    // Control entries alone can use up a budget, or have the keys of expired tombstones.
    const hasManifests = (orderOf(state.modules)?.bounds?.manifestIndex ?? 0) >= log.firstIndex;
    // A retention time also starts new segments for elections and positions, and no trim follows in an empty log.
    const expiresAll = log.nextOffset === logStart && this.replica.descriptor.settings.retainMs > 0;
    if (log.firstOffset >= logStart && state.stream.rules.budgetBytes === 0 && !hasManifests && !expiresAll) return 0;
    const segments = log.segmentSummaries();
    let last = 0;
    for (let i = 0; i + 1 < segments.length && segments[i]!.nextOffset <= logStart; i++) {
      if (segments[i + 1]!.firstIndex > this.#neededByBlocks()) break;
      last = segments[i + 1]!.firstIndex - 1;
    }
    return last;
  }

  #neededByBlocks(): number {
    return orderOf(this.replica.state.modules)?.neededIndex ?? Infinity;
  }

  async #work(): Promise<void> {
    if (this.#snapshotIsDue()) await this.snapshot();
    if (this.snapshots.lacksOne) this.#proposeNoop();
    const last = this.#lastTrimmableIndex();
    if (last === 0) return;
    for (let i = 0; i < SNAPSHOTS_KEPT && this.snapshots.safeIndex < last; i++) {
      if (this.replica.state.appliedIndex > this.snapshots.newestIndex) await this.snapshot();
    }
    if (this.snapshots.safeIndex < last) this.#proposeNoop();
    const { descriptor, log, logStart } = this.replica;
    if (this.snapshots.newestStart < logStart) await this.snapshot();
    // The entry that moved the log's start must be durable before the records below it are deleted.
    if (descriptor.settings.durability !== Durability.FSYNC) await log.sync();
    if (log.state !== LogState.OPEN) return;
    const before = log.segmentSummaries().length;
    const trimming = log.trimPrefix(logStart, Math.min(this.snapshots.safeIndex + 1, this.replica.group.neededFromIndex, this.#neededByBlocks()));
    const trimmedCount = before - log.segmentSummaries().length;
    this.replica.group.trimmed();
    await trimming;
    this.#context.counters.segmentsTrimmed += trimmedCount;
  }

  /** Proposes an entry, so that there is a second index to make a snapshot of. The tick after its commit goes on. */
  #proposeNoop(): void {
    const { condition, log, overlay } = this.replica;
    const lastIndex = condition.writes === 0 ? overlay.lastIndex : log.lastIndex;
    if (lastIndex <= this.snapshots.newestIndex) this.#needEntry();
  }

  /** Writes a snapshot of the applied state, after syncing the entries that it covers. Rejects with DiskError. */
  async snapshot(): Promise<void> {
    const { descriptor, log, state } = this.replica;
    this.#rolledSeen = log.rolledCount;
    this.#snapshotBytes = log.writtenBytes;
    if (!this.snapshots.isWanted(state.appliedIndex)) return;
    if (descriptor.settings.durability !== Durability.FSYNC) {
      await log.sync();
      // On a full disk the log is being truncated and has synced nothing.
      if (log.state === LogState.FULL) return;
    }
    if (log.state === LogState.FAILED) return;
    // This state has skipped damaged entries, which may be readable at the next startup.
    if (this.replica.condition.stateReads === ErrorCode.LOG_STOPPED) return;
    await this.snapshots.write(state);
    this.#context.counters.snapshotsWritten++;
  }

  /**
   * Deletes what is trimmed and makes a snapshot of now, for a replica that has to catch up; null when the log is being
   * closed. Rejects with DiskError.
   */
  async freshSnapshot(): Promise<{ path: string; index: number } | null> {
    this.#start();
    while (this.#job !== null) await this.#job;
    if (this.#closing) return null;
    const job = this.snapshot();
    const ended = (): void => void (this.#job = null);
    this.#job = job.then(ended, ended);
    await job;
    return { path: this.snapshots.newestPath, index: this.snapshots.newestIndex };
  }

  /** Ends the work under way and writes the last snapshot, if it is wanted. Rejects with DiskError. */
  async finish(wantsSnapshot = true): Promise<void> {
    this.#closing = true;
    this.#reportDamage();
    if (this.replica.derived !== null) await this.replica.derived.close();
    while (this.#job !== null) await this.#job;
    this.#noteAge();
    if (!wantsSnapshot) return;
    if (this.replica.condition.writes !== 0 && !this.replica.group.core.followsAsleep) return;
    try {
      await this.snapshot();
    } catch (error) {
      // The snapshot only saves time at the next opening; a log can be closed and deleted without it.
      if (!isShortage(error)) throw error;
      this.#context.logEvent('warn', 'no room for a snapshot', { log: this.replica.descriptor.name, reason: messageOf(error) });
    }
  }

  /** Goes on after `finish`, because the log stays open after all. */
  resume(): void {
    this.#closing = false;
  }
}

/**
 * The offset up to which the size limit trims a log: whole segments go, at least `retainBytes` remain, and the newest
 * segment always stays. −1 when nothing may go; `retainBytes` 0 keeps all.
 */
export function trimOffsetByBytes(segments: readonly SegmentSummary[], retainBytes: number): number {
  if (retainBytes === 0) return -1;
  let total = 0;
  for (const segment of segments) total += segment.bytes - SEGMENT_HEAD_SIZE;
  let trimOffset = -1;
  for (let i = 0; i < segments.length - 1; i++) {
    const segment = segments[i]!;
    const bytes = segment.bytes - SEGMENT_HEAD_SIZE;
    if (total - bytes < retainBytes) break;
    total -= bytes;
    trimOffset = segment.nextOffset;
  }
  return trimOffset;
}
