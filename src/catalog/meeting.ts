// What follows when a member calls the address of a node that it does not hear, and somebody answers there. This is
// how a second history is found: a wiped or restored node at a member's address, or a member that was removed.
// Pure; node/cluster/standing.ts makes the calls and acts on the result.
//
// Invariant: no meeting stops a healthy cluster. A node with other voters goes only when its own cluster has
// removed it, or when a person has declared that cluster gone (`sidelog recover --accept-loss`).
import type { Catalog } from './catalog.ts';
import type { Id } from './types.ts';

/** Sent once both sides have given every proof that is asked of a member. */
export interface Call {
  readonly kind: 'call';
  readonly clusterId: Id;
  /** Where the caller is reached. */
  readonly address: string;
  /** The caller's catalog has a leader, which is not the node that is called. */
  readonly hasLeader: boolean;
  /** Whom the caller expects, with the id of the last start that it has seen of that node. */
  readonly expected: {
    readonly nodeId: Id;
    readonly name: string;
    readonly address: string;
    readonly start?: string | undefined;
  };
}

/** A build that does not know calls answers with `clusterId` alone. */
export interface CallAnswer {
  readonly kind: 'member';
  readonly clusterId: Id;
  /** The expected node was here, and was recovered into a new cluster. */
  readonly isRecovered?: boolean;
  /** What the catalog of the called node says of a caller of its own cluster. */
  readonly entry?: CatalogEntry | undefined;
}

export interface CatalogEntry {
  /** A removed node is `unknown` once no log names it. So is one that this catalog has not heard of yet. */
  readonly standing: 'member' | 'removed' | 'unknown';
  /** How far that catalog is applied. */
  readonly index: number;
  /** Ids of the last starts of the node that says so. */
  readonly starts: readonly string[];
}

/** What a called node knows of itself. */
export interface Called {
  readonly clusterId: Id;
  readonly nodeId: Id;
  readonly name: string;
  readonly address: string;
  readonly starts: readonly string[];
  /** Its ids before each `sidelog recover`. */
  readonly formerNodeIds: readonly Id[];
  readonly isOnlyVoter: boolean;
}

/**
 * - `same-history`: nothing is wrong with the called node;
 * - `recovered`: the caller has to give way;
 * - `give-way`: the called node has to;
 * - `report`: there are two histories, and only a person can choose.
 */
export type Meeting = 'same-history' | 'recovered' | 'give-way' | 'report';

export function judgeCall({ clusterId, hasLeader, expected }: Call, self: Called): Meeting {
  if (self.formerNodeIds.includes(expected.nodeId)) return 'recovered';
  // A volume that was set back to a snapshot has the right ids, but not the starts that came after it.
  const isSetBack = expected.nodeId === self.nodeId && !knowsStart(self.starts, expected.start);
  if (clusterId === self.clusterId && !isSetBack) return 'same-history';
  const isMeant = expected.name === self.name && expected.address === self.address;
  return self.isOnlyVoter && hasLeader && isMeant ? 'give-way' : 'report';
}

export function standingIn(catalog: Catalog, nodeId: Id): CatalogEntry['standing'] {
  const standing = catalog.nodes.get(nodeId)?.standing;
  if (standing === undefined) return 'unknown';
  return standing === 'removed' ? 'removed' : 'member';
}

/**
 * Whether an answer proves that the caller was removed. `joinedIndex` is that of a committed catalog entry which
 * lists the caller; null = it knows none.
 */
export function provesRemoval(call: Call, answer: CallAnswer, joinedIndex: number | null): boolean {
  const { entry } = answer;
  if (answer.clusterId !== call.clusterId || entry === undefined) return false;
  // A node that was set back has a catalog of its own making, whose indexes mean nothing here.
  if (!knowsStart(entry.starts, call.expected.start)) return false;
  if (entry.standing !== 'unknown') return entry.standing === 'removed';
  return !call.hasLeader && joinedIndex !== null && entry.index >= joinedIndex;
}

function knowsStart(starts: readonly string[], start: string | undefined): boolean {
  return start === undefined || starts.includes(start);
}
