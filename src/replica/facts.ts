// What one replica can say about its own health, as plain data for the status of its cluster.
import { lostBelow } from './read.ts';
import type { LogReplica } from './replica.ts';

export interface OffsetRange {
  readonly firstOffset: number;
  readonly lastOffset: number;
}

export interface ReplicaFacts {
  /** Known to be damaged or missing. A range without records has `lastOffset` below `firstOffset`. */
  readonly damage: readonly OffsetRange[];
  /** `impossible`: no other voter has what is damaged here. */
  readonly repair: 'none' | 'pending' | 'impossible';
  /** It has committed entries that the leader lacks, and is being made anew. */
  readonly isDiverged: boolean;
  readonly isInTouch: boolean;
  /** Why it takes no entries; '' = it does. */
  readonly stopped: string;
}

const RANGES_MAX = 8;

export function replicaFacts(replica: LogReplica): ReplicaFacts {
  const { group, log, logStart } = replica;
  const damaged = log.damage
    .slice(0, RANGES_MAX)
    .map(({ firstOffset, lastOffset }) => ({ firstOffset, lastOffset }));
  const readable = lostBelow(replica);
  const missing = readable > logStart ? [{ firstOffset: logStart, lastOffset: readable - 1 }] : [];
  const damage = [...missing, ...damaged];
  const canRepair = group.awaitsLostStart || (damaged.length > 0 && !group.core.isSoleVoter);
  const withoutRepair = damage.length > 0 ? 'impossible' : 'none';
  return {
    damage,
    repair: canRepair ? 'pending' : withoutRepair,
    isDiverged: group.core.divergedIndex > 0,
    isInTouch: group.isInTouch,
    stopped: group.stopped,
  };
}
