// What each replica of a compacted log does on its own: it checks that its files with erased values are deleted in
// time, and keeps the log's statistics, which stay available while the log is closed.
import type { NodeContext } from '../../node/context.ts';
import { type Compaction, compactionOf } from '../../replica/modules/compaction/compaction.ts';
import { COMPACTION_TAIL, type Tail } from '../../replica/modules/compaction/compaction-tail.ts';
import { type Bounds, kafkaRangeOf, orderOf } from '../../replica/modules/kafka/record-order.ts';
import { currentOf } from '../../replica/modules/whole-state.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { isPurgeDue, withExpiry } from './order/tombstones.ts';
import { erasureDeadlineMs, isPassDue } from './policy.ts';
import { setAsideCopies } from './set-aside-copies.ts';
import type { CompactionStats } from './stats.ts';
import { InheritedAges } from './tail/inherited-ages.ts';
import { awaitsExpiry, tailAfterTrims } from './tail/policy.ts';
import { unmetLagOf } from './trim-delay.ts';

/** A replica that has just caught up needs this long to delete its trimmed segments. */
const DELETION_MS = 15_000;
const LIST_SET_ASIDE_EVERY_MS = 10_000;
/** Checkpoints wipe the write journal well within this time, unless it has stopped. */
const JOURNAL_COPY_MS_MAX = 60_000;

/** What the node's other components know about the log. */
export interface OutsideFacts {
  /** The failure of the leader's task, or ''. */
  readonly failure: string;
  /** True if the leader's task has not read all committed records. */
  readonly isScanBehind: boolean;
  /** The schedule log, if it has kept delivered or canceled records for too long. Otherwise null. */
  readonly lateScheduleLog: string | null;
}

export class ReplicaWatch {
  /** Null before the first `update`. */
  stats: CompactionStats | null = null;
  readonly ages: InheritedAges;
  readonly #context: NodeContext;
  #hasWork = true;
  /** The log's retention time while an erasure waits for records to expire, and otherwise 0. */
  #awaitedRetainMs = 0;
  /** The oldest erasure for which this replica still has a segment, and the time at which that is overdue. */
  #pending: { readonly tombstoneEnd: number; readonly deadlineMs: number } | null = null;
  /** The last known state of an ordered log, whose tombstones expire while it is closed. */
  #ordered: { readonly bounds: Bounds; readonly state: Compaction; readonly end: number } | null = null;
  #hasErased = false;
  #wasOverdue = false;
  #setAside: readonly string[] = [];
  #listed: { readonly directory: string; readonly atMs: number } | null = null;

  constructor(context: NodeContext) {
    this.#context = context;
    this.ages = new InheritedAges(context);
  }

  /** Whether the log must be open, because its leader has unfinished work. */
  hasWork(): boolean {
    if (this.#hasWork || this.#hasDueTombstones()) return true;
    if (this.#hasErased && this.#context.offsite?.keepsErasedValues) return true;
    return this.#awaitedRetainMs > 0 && this.ages.isStoreDue(this.#awaitedRetainMs);
  }

  update(replica: LogReplica, facts: OutsideFacts): CompactionStats {
    const state = compactionOf(replica.state.modules)!;
    const tail = tailAfterTrims(currentOf(replica.state.modules, COMPACTION_TAIL), state);
    const { countedMs, liveKeys, liveBytes, garbageBytes, keylessExpired } = state;
    const counts = { countedMs, liveKeys, liveBytes, garbageBytes, keylessExpired };
    const { retainMs, retainBytes } = replica.descriptor.settings;
    this.ages.observe(replica);
    this.#hasErased = state.tombstoneEnd > 0;
    if (this.#hasErased) this.#context.offsite?.noteErasure();
    const otherCopies = this.#otherCopies(replica, facts);
    const keepsFiles = this.#keepsFilesTooLong(replica, state);
    const isOverdue = keepsFiles || otherCopies.length > 0 || this.#waitsTooLong(replica, state, tail);
    const own = isOverdue ? [this.#context.nodeName] : [];
    const isNews = isOverdue && !this.#wasOverdue && state.overdueNodes.length === 0;
    if (isNews) this.#context.logEvent('warn', 'erasure is overdue', { log: replica.name, nodes: own[0]! });
    this.#wasOverdue = isOverdue;
    this.stats = {
      log: replica.name,
      ...counts,
      keylessRetained: tail.keyless - keylessExpired,
      tableStart: Math.max(tail.tableStart, replica.logStart),
      overdueNodes: [...new Set([...state.overdueNodes, ...own])].sort(),
      otherCopies,
      failure: facts.failure,
      retainMs,
      retainBytes,
      unmetLag: unmetLagOf(replica),
    };
    const keepsErasedFiles = this.#pending !== null && state.sharedEnd === 0;
    const needsPass = state.trimEnd > replica.logStart || isPassDue(state, false);
    this.#hasWork = needsPass || keepsErasedFiles || facts.isScanBehind || otherCopies.length > 0;
    this.#awaitedRetainMs = awaitsExpiry(tail, state) ? state.retainMs : 0;
    const bounds = orderOf(replica.state.modules)?.bounds;
    this.#ordered = bounds ? { bounds, state, end: kafkaRangeOf(replica.state)!.nextOffset } : null;
    return this.stats;
  }

  #hasDueTombstones(): boolean {
    if (this.#ordered === null) return false;
    const { bounds, state, end } = this.#ordered;
    const { clock, space } = this.#context;
    return withExpiry(bounds, state, end, clock) !== bounds || isPurgeDue(bounds, state, clock, space.full);
  }

  /** This deadline follows append times, and not the ages that decide the expiry: a false alert deletes nothing. */
  #waitsTooLong(replica: LogReplica, state: Compaction, { tombstones }: Tail): boolean {
    // Once a tombstone has expired, the leader follows its erasure (erasure-watch.ts).
    const oldest = tombstones.find(({ end }) => end > state.expiredEnd);
    if (oldest === undefined) return false;
    return this.#context.clock.nowMs() > erasureDeadlineMs(state, oldest.firstMs, replica);
  }

  #keepsFilesTooLong(replica: LogReplica, state: Compaction): boolean {
    const { log, context } = replica;
    const { tombstoneEnd, tombstoneMs } = state;
    const nowMs = context.clock.nowMs();
    if (this.#pending !== null && log.firstOffset >= this.#pending.tombstoneEnd) this.#pending = null;
    if (log.firstOffset >= tombstoneEnd) return false;
    // The segment's age normally ends it, but append times may not advance after a wrong clock was corrected.
    if (log.segmentSummaries().at(-1)!.firstOffset < tombstoneEnd) log.completeSegment();
    const deadlineMs = Math.max(erasureDeadlineMs(state, tombstoneMs, replica), nowMs + DELETION_MS);
    this.#pending ??= { tombstoneEnd, deadlineMs };
    return nowMs > this.#pending.deadlineMs;
  }

  /** Such copies matter once a pass has erased something in the log itself. */
  #otherCopies(replica: LogReplica, { lateScheduleLog }: OutsideFacts): string[] {
    if (!this.#hasErased) return [];
    this.#listSetAside(replica);
    const copies = [...this.#setAside];
    if (lateScheduleLog !== null) copies.push(lateScheduleLog);
    if (this.#context.writeJournal.oldestCopyMs > JOURNAL_COPY_MS_MAX) copies.push('the write journal');
    if (this.#context.offsite?.keepsErasedValues) copies.push('old versions in the bucket');
    return copies;
  }

  /** A replica is set aside only at startup, or when another directory replaces it. */
  #listSetAside({ name, log: { directory } }: LogReplica): void {
    const { clock, disk } = this.#context;
    const atMs = clock.monotonicMs();
    const mayBeDeleted = this.#setAside.length > 0 && atMs - this.#listed!.atMs >= LIST_SET_ASIDE_EVERY_MS;
    if (this.#listed?.directory === directory && !mayBeDeleted) return;
    this.#listed = { directory, atMs };
    void setAsideCopies(disk, name).then((folders) => {
      this.#setAside = folders;
    });
  }
}
