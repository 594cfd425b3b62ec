// What a node reports about each of its replicas of a compacted log.
import type { CompactionDescription } from '../../wire/operations/compaction.ts';

/** Only the leader knows `failure`. `overdueNodes` includes this node if it has not deleted its own files in time. */
export interface CompactionStats extends Omit<CompactionDescription, 'enabled'> {
  readonly log: string;
  /** The log's settings. Without a retention time nothing is compacted, and a size limit is ignored. */
  readonly retainMs: number;
  readonly retainBytes: number;
}
