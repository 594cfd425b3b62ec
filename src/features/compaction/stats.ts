// What a node reports about each of its replicas of a compacted log.
import type { OverdueErasure } from '../../node/cluster/inspector.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { CompactionDescription } from '../../wire/operations/compaction.ts';

/** Only the leader knows `failure`. `overdueNodes` includes this node if it has not deleted its own files in time. */
export interface CompactionStats extends Omit<CompactionDescription, 'enabled'> {
  readonly log: string;
  /** The folders and logs of this node that may have erased values, and that erasure has not reached. */
  readonly otherCopies: readonly string[];
  /** The log's settings. Without a retention time nothing is compacted, and a size limit is ignored. */
  readonly retainMs: number;
  readonly retainBytes: number;
  /** Why a topic's min.compaction.lag.ms does not apply in full, if it does not. */
  readonly unmetLag?: 'inactive' | 'shortened' | undefined;
}

export function overdueErasuresIn(
  logs: readonly { readonly log: string; readonly overdueNodes: readonly string[] }[],
): OverdueErasure[] {
  return logs.flatMap(({ log, overdueNodes }) =>
    overdueNodes.length === 0 ? [] : { log, nodes: overdueNodes },
  );
}

/** What compaction asks about the records that waited in a log's schedule log. */
export interface ScheduledCopies {
  /** Returns the name of the schedule log if this node leads it, and has not erased its finished records in time. */
  lateScheduleLogOf(target: LogReplica): string | null;
}
