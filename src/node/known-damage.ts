// What is known to be damaged in a replica, for the status of its node and for the cluster.
import type { ReplicaFault } from '../catalog/status.ts';
import { lostBelow } from '../replica/read.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { DamageRange } from '../segment/damage.ts';

/** Damaged stretches that are told of one replica. */
const RANGES_MAX = 16;

export type Finding = Omit<ReplicaFault, 'uid' | 'replicaId'>;

/** Damage that has been found in an open replica, and records that it lacks at its start. */
export function damageIn(replica: LogReplica): Finding | null {
  const { log, logStart, group } = replica;
  // Also in records that were trimmed: a segment is copied whole, so it is in the way until its file goes.
  const { damage } = log;
  const ranges = damage.slice(0, RANGES_MAX).map(indexesOf);
  const details = damage.slice(0, 1).map(offsetsOf);
  const readable = lostBelow(replica);
  if (readable > logStart) {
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
