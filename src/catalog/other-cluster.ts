// Decides what the only member of a cluster does when an address of its `--join` leads to another cluster. The code is
// pure; wiring/rejoin/watch.ts asks the addresses and acts on the result.
//
// Invariant: two sole members never both give up their clusters for each other's.
import type { Id } from './types.ts';

export interface SoleMember {
  readonly clusterId: Id;
  /** No client has stored anything in it. */
  readonly isEmpty: boolean;
  /** Its clusters before each `sidelog recover`, or null if an earlier release did not record them. */
  readonly formerClusterIds: readonly Id[] | null;
}

export interface OtherCluster {
  readonly clusterId: Id;
  /** It has one member, which is empty and has `--join`. */
  readonly mayYield: boolean;
}

export type JoinVerdict = 'ignore' | 'join' | 'refuse-writes';

export function judgeOtherCluster(self: SoleMember, other: OtherCluster): JoinVerdict {
  // An operator has declared a former cluster lost, and its members retire when they reach this node.
  const mayBeFormer = self.formerClusterIds?.includes(other.clusterId) ?? true;
  if (other.clusterId === self.clusterId || mayBeFormer) return 'ignore';
  const otherYields = other.mayYield && other.clusterId > self.clusterId;
  return self.isEmpty && !otherYields ? 'join' : 'refuse-writes';
}

/** Tells the operator why writes are refused, and what to do. */
export function explainOtherCluster(address: string, { clusterId, mayYield }: OtherCluster): string {
  const problem = `this node is alone in its cluster, but --join leads to cluster ${clusterId} at ${address}`;
  if (mayYield) return `${problem}. That node is empty, and joins this one if its own --join names this node`;
  return (
    `${problem}, which would never get this node's records, so it accepts no writes. To join that cluster, copy the ` +
    'records that you need with "sidelog consume LOG --json", and start this node with an empty --data-dir. ' +
    'To keep this node separate, restart it without that address'
  );
}
