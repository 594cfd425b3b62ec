// Chooses the voter to which a leader passes its lead, by the impairments that the voters' nodes report.
import { takesReplicas } from '../../catalog/types.ts';
import type { Id } from '../../catalog/types.ts';
import type { PeerStatus } from '../../raft/node.ts';
import { NOBODY } from '../../raft/types.ts';
import type { RaftGroup } from '../../replica/group/group.ts';
import { Impairment } from '../impairments.ts';
import type { ClusterParts } from './own-catalog.ts';

/** The impairments, worst first. */
const SEVERITY = [
  Impairment.DISK_STUCK,
  Impairment.PATH_BROKEN,
  Impairment.DISK_SUSPECT,
  Impairment.PATH_SUSPECT,
];

/** A view of the other nodes at one moment. */
export class Heirs {
  /** The impairments of each node that is heard and can lead logs. */
  readonly #candidates = new Map<Id, number>();
  #turn = 0;

  constructor({ peers, own }: ClusterParts) {
    for (const { nodeId, alive, freeBytes } of peers.list()) {
      const canLead = alive && (freeBytes ?? 0) > 0 && takesReplicas(own.catalog.nodes.get(nodeId));
      if (canLead) this.#candidates.set(nodeId, peers.impairmentsOf?.(nodeId) ?? 0);
    }
  }

  /** Returns the best heir for a lead that must move anyway. NOBODY lets Raft choose the longest log. */
  preferred(group: RaftGroup): number {
    const isAnyImpaired = [...this.#candidates.values()].some((impairments) => impairments !== 0);
    return (isAnyImpaired ? this.choose(group, Impairment.DISK_STUCK) : null) ?? NOBODY;
  }

  /**
   * Returns the replica id of the least impaired voter that has caught up and has none of the `excluded`
   * impairments, or null. Successive calls rotate among equal voters.
   */
  choose({ core }: RaftGroup, excluded: number): number | null {
    const eligible = core.peers.filter(({ nodeId, voter, caughtUp }) => {
      const impairments = this.#candidates.get(nodeId);
      return voter && caughtUp && impairments !== undefined && (impairments & excluded) === 0;
    });
    const bestRank = Math.min(...eligible.map((peer) => this.#rank(peer)));
    const best = eligible.filter((peer) => this.#rank(peer) === bestRank);
    return best[this.#turn++ % best.length]?.replicaId ?? null;
  }

  #rank({ nodeId }: PeerStatus): number {
    const impairments = this.#candidates.get(nodeId) ?? 0;
    return SEVERITY.reduce<number>((rank, flag) => 2 * rank + (impairments & flag ? 1 : 0), 0);
  }
}
