// What each replica of a compacted log does on its own: it checks that its files with erased values are deleted in
// time, and keeps the log's statistics, which stay available while the log is closed.
import { type Compaction, compactionOf } from '../../replica/modules/compaction.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { erasureDeadlineMs, isPassDue } from './policy.ts';
import type { CompactionStats } from './stats.ts';

/** A replica that has just caught up needs this long to delete its trimmed segments. */
const DELETION_MS = 15_000;

export class ReplicaWatch {
  /** Null before the first `update`. */
  stats: CompactionStats | null = null;
  /** True if the log must be open, because its leader has unfinished work. */
  hasWork = true;
  /** The oldest erasure for which this replica still has a segment, and the time at which that is overdue. */
  #pending: { readonly tombstoneEnd: number; readonly deadlineMs: number } | null = null;

  /** `failure` is that of the leader's task, or ''. */
  update(replica: LogReplica, failure: string): CompactionStats {
    const state = compactionOf(replica.state.modules)!;
    const { countedMs, liveKeys, liveBytes, garbageBytes, keylessExpired } = state;
    const { retainMs, retainBytes } = replica.descriptor.settings;
    const own = this.#isOverdue(replica, state) ? [replica.context.nodeName] : [];
    const overdueNodes = [...new Set([...state.overdueNodes, ...own])].sort();
    const counts = {
      countedMs,
      liveKeys,
      liveBytes,
      garbageBytes,
      keylessExpired,
      tableStart: replica.logStart,
      keylessRetained: 0,
    };
    this.stats = { log: replica.name, ...counts, overdueNodes, failure, retainMs, retainBytes };
    const keepsErasedFiles = this.#pending !== null && state.sharedEnd === 0;
    this.hasWork = state.trimEnd > replica.logStart || isPassDue(state, false) || keepsErasedFiles;
    return this.stats;
  }

  #isOverdue({ log, context }: LogReplica, state: Compaction): boolean {
    const { tombstoneEnd, tombstoneMs } = state;
    const nowMs = context.clock.nowMs();
    if (this.#pending !== null && log.firstOffset >= this.#pending.tombstoneEnd) this.#pending = null;
    if (log.firstOffset >= tombstoneEnd) return false;
    // The segment's age normally ends it, but append times may not advance after a wrong clock was corrected.
    if (log.segmentSummaries().at(-1)!.firstOffset < tombstoneEnd) log.completeSegment();
    const deadlineMs = Math.max(erasureDeadlineMs(state, tombstoneMs, log.sizeBytes), nowMs + DELETION_MS);
    this.#pending ??= { tombstoneEnd, deadlineMs };
    return nowMs > this.#pending.deadlineMs;
  }
}
