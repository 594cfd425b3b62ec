// Summarizes the known damage in a replica, for the node's status and for its report to the cluster.
import type { ReplicaFault } from '../../catalog/status.ts';
import { lostBelow } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { isStartAccepted } from '../../replica/salvage/losses.ts';
import type { DamageRange } from '../../segment/damage.ts';

/** The maximum number of damaged ranges reported for one replica. */
const RANGES_MAX = 16;

export type Finding = Omit<ReplicaFault, 'uid' | 'replicaId'>;

/**
 * Describes the damage found in an open replica, including records missing from the start of its log. Returns
 * null if there is none.
 */
export function damageIn(replica: LogReplica): Finding | null {
  const { log, logStart, group } = replica;
  // Damage in trimmed records counts too: a segment is copied as a whole, so the damage blocks copying until
  // the file is deleted.
  const { damage } = log;
  const ranges = damage.slice(0, RANGES_MAX).map(indexesOf);
  const details = damage.slice(0, 1).map(offsetsOf);
  const readable = lostBelow(replica);
  if (readable > logStart && !isStartAccepted(log, replica.state)) {
    ranges.push([0, log.firstIndex - 1]);
    details.push(`offsets ${logStart} to ${readable - 1} are missing`);
  }
  if (ranges.length === 0 && group.core.serving === 'damaged') {
    ranges.push([0, 0]);
    details.push('it needs a new copy');
  }
  return ranges.length === 0 ? null : { kind: 'damaged', detail: details.join(', '), ranges };
}

function indexesOf({ firstIndex, lastIndex }: DamageRange): [number, number] {
  return [firstIndex, lastIndex < 0 ? Number.MAX_SAFE_INTEGER : Math.max(firstIndex, lastIndex)];
}

function offsetsOf({ firstOffset, lastOffset, file }: DamageRange): string {
  if (lastOffset < firstOffset) return `${file} cannot be read at offset ${firstOffset}`;
  return `offsets ${firstOffset} to ${lastOffset} cannot be read`;
}
