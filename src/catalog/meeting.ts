// Decides what happens when a member calls the address of an unreachable node and gets a response. This is
// how a divergent history is detected: a wiped or restored node at a member's address, or a member that was
// removed. The code is pure; node/cluster/standing.ts makes the calls and acts on the result.
//
// Invariant: such a call never stops a healthy cluster. A node that is not the only voter is retired only if
// its own cluster has removed it, or if an operator has declared that cluster lost (`sidelog recover
// --accept-loss`).
import type { Catalog } from './catalog.ts';
import type { Id } from './types.ts';

/**
 * The request that checks which node now runs at an unreachable member's address, to detect a split brain. It
 * is sent only after both sides have authenticated as members would.
 */
export interface Call {
  readonly kind: 'call';
  readonly clusterId: Id;
  /** The caller's own address. */
  readonly address: string;
  /** True if the caller's catalog has a leader other than the called node. */
  readonly hasLeader: boolean;
  /**
   * The node that the caller expects at this address. `start` is the id of that node's latest startup that
   * the caller has seen.
   */
  readonly expected: {
    readonly nodeId: Id;
    readonly name: string;
    readonly address: string;
    readonly start?: string | undefined;
  };
}

/** The response to a `Call`. A build that does not support calls responds with `clusterId` only. */
export interface CallAnswer {
  readonly kind: 'member';
  readonly clusterId: Id;
  /** True if the expected node ran here and was recovered into a new cluster. */
  readonly isRecovered?: boolean;
  /** The caller's status in the called node's catalog. Set only if both nodes belong to the same cluster. */
  readonly entry?: CatalogEntry | undefined;
}

interface CatalogEntry {
  /**
   * A removed node becomes `unknown` once no log refers to it. A node that this catalog has not yet learned
   * of is also `unknown`.
   */
  readonly standing: 'member' | 'removed' | 'unknown';
  /** The applied index of the called node's catalog. */
  readonly index: number;
  /** The ids of the called node's most recent startups. */
  readonly starts: readonly string[];
}

/** What the called node knows about itself. */
export interface Called {
  readonly clusterId: Id;
  readonly nodeId: Id;
  readonly name: string;
  readonly address: string;
  readonly starts: readonly string[];
  /** The ids that this node had before each `sidelog recover`. */
  readonly formerNodeIds: readonly Id[];
  readonly isOnlyVoter: boolean;
}

/**
 * The outcome of a call:
 * - `same-history`: nothing is wrong with the called node;
 * - `recovered`: the caller must retire;
 * - `give-way`: the called node must retire;
 * - `suspend-writes`: the called node would have to retire as soon as the caller's cluster elects a leader;
 * - `report`: the histories have diverged, and only an operator can choose between them.
 */
type Meeting = 'same-history' | 'recovered' | 'give-way' | 'suspend-writes' | 'report';

export function judgeCall({ clusterId, hasLeader, expected }: Call, self: Called): Meeting {
  if (self.formerNodeIds.includes(expected.nodeId)) return 'recovered';
  // A volume that was rolled back to a snapshot has the right ids, but no record of the startups after the
  // snapshot.
  const isSetBack = expected.nodeId === self.nodeId && !knowsStart(self.starts, expected.start);
  if (clusterId === self.clusterId && !isSetBack) return 'same-history';
  const isMeant = expected.name === self.name && expected.address === self.address;
  if (self.isOnlyVoter && !hasLeader && isMeant) return 'suspend-writes';
  return self.isOnlyVoter && hasLeader && isMeant ? 'give-way' : 'report';
}

export function standingIn(catalog: Catalog, nodeId: Id): CatalogEntry['standing'] {
  const standing = catalog.nodes.get(nodeId)?.standing;
  if (standing === undefined) return 'unknown';
  return standing === 'removed' ? 'removed' : 'member';
}

/**
 * Whether the response proves that the caller was removed. `joinedIndex` is the index of a committed catalog
 * entry that lists the caller, or null if the caller knows of none.
 */
export function provesRemoval(call: Call, answer: CallAnswer, joinedIndex: number | null): boolean {
  const { entry } = answer;
  if (answer.clusterId !== call.clusterId || entry === undefined) return false;
  // A node that was rolled back has a divergent catalog, whose indexes cannot be compared with the caller's.
  if (!knowsStart(entry.starts, call.expected.start)) return false;
  if (entry.standing !== 'unknown') return entry.standing === 'removed';
  return !call.hasLeader && joinedIndex !== null && entry.index >= joinedIndex;
}

function knowsStart(starts: readonly string[], start: string | undefined): boolean {
  return start === undefined || starts.includes(start);
}
