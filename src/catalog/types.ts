// What the catalog holds: the nodes of the cluster and its logs, with the replicas that each log should have. Plain data
// that is never changed in place, so whoever remembers an object sees by `!==` that there is a newer one.
//
// `members` are the replicas that are *wished* for a log. Which ones count is said by the log's own configuration
// (raft/config.ts); its leader changes that towards the wish, and reports who votes.
import type { LogFigures, LogSettings } from '../replica/settings.ts';

/** 32 hex digits, as all ids here. */
export type Id = string;

/** A forwarder has no replica of any log but `$cluster`, and no vote there. */
export type NodeRole = 'server' | 'forwarder';

/**
 * `leaving`: it wants to go, and its replicas are being moved to other nodes. `replaced`: so are those of a node that was
 * dead for long; it is a member again as soon as it is back. `removed`: it is no member any more and stays here only
 * until no log names it.
 */
export type NodeStanding = 'member' | 'leaving' | 'replaced' | 'removed';

export interface CatalogNode {
  readonly nodeId: Id;
  /** Unique, except that a removed node may have the name of the one that took its place. */
  readonly name: string;
  /** `host:port` for peers and clients. */
  readonly address: string;
  /** Copies of a log are spread over zones. "" = none given. */
  readonly zone: string;
  /** Of its build, for people. */
  readonly version: string;
  /** The highest `activeVersion` that its build understands. */
  readonly activeVersionMax: number;
  readonly role: NodeRole;
  /** How many replicas its limit of open files allows, because all with peers may be open at once; missing = any number. */
  readonly replicasMax?: number | undefined;
  readonly standing: NodeStanding;
  /** Index of the catalog entry in which it last spoke for itself. */
  readonly generation: number;
  /** Missing unless the node has ever run with `--kafka-brokers cluster`. */
  readonly broker?: CatalogBroker;
}

export interface CatalogBroker {
  readonly id: number;
  /** `host:port` for Kafka's clients, or null while the node runs without that setting. */
  readonly address: string | null;
}

/** What a node says of itself. */
export type NodeFacts = Omit<CatalogNode, 'standing' | 'generation' | 'broker'>;

/** A wished replica of a log. */
export interface Member {
  /** From 1; never given to another replica of the same log. */
  readonly replicaId: number;
  readonly nodeId: Id;
  readonly votes: boolean;
}

/** A replica that is wished no more. It is listed until its files are gone. */
export interface FormerMember {
  readonly replicaId: number;
  readonly nodeId: Id;
  /** Of the first wish without it. Its files may go when a committed configuration of at least that lacks it. */
  readonly generation: number;
}

/**
 * `founding`: no record was acked yet. `live`: in use. `deleting`: its leader is to write the last entry, the seal.
 * `deleted`: in the trash. `gone`: nobody can get it back; it is listed until every holder's files are gone.
 */
export type LogPhase = 'founding' | 'live' | 'deleting' | 'deleted' | 'gone';

export interface Deletion {
  readonly deletedMs: number;
  /** How long the trash keeps it, in milliseconds. */
  readonly keepMs: number;
  /** As they were at the end; null when nobody could say. */
  readonly figures: LogFigures | null;
  /** Replicas that hold the seal, and so everything that was acked. Empty: deleted by force, its end is uncertain. */
  readonly sealedBy: readonly number[];
  /** The log that is being restored, or was restored, from this one. */
  readonly restoredAs: Id | null;
  /** `recoverLog` has ended it. Its replicas are set aside, and never removed. */
  readonly isRecovered?: true;
}

/** What the leader of a log said of its committed configuration. The truth may be one change ahead. */
export interface Configured {
  /** Index of the configuration entry in that log; 0 = the one that it was founded with. */
  readonly index: number;
  /** Replica ids of those that vote. */
  readonly voters: readonly number[];
}

export interface CatalogLog {
  readonly uid: Id;
  readonly name: string;
  readonly createdMs: number;
  readonly settings: LogSettings;
  readonly phase: LogPhase;
  /** Index of the catalog entry that changed `members` last. */
  readonly generation: number;
  /** Ascending by replica id, one per node, at least one with a vote (except in the trash). */
  readonly members: readonly Member[];
  readonly nextReplicaId: number;
  readonly former: readonly FormerMember[];
  readonly configured: Configured;
  /** The leader may follow this wish even where a majority of the voters is not alive afterwards. */
  readonly isForced: boolean;
  /** The uid with which it was first asked for. It differs from `uid` when the founding was begun anew. */
  readonly askedAs: Id;
  /** How often the founding was begun anew. */
  readonly attempt: number;
  /** The replica in the trash from which it is restored; null for other logs. */
  readonly source: { readonly uid: Id; readonly replicaId: number } | null;
  readonly deletion: Deletion | null;
}

/** What this build understands at most, and what a new cluster begins with. */
export const ACTIVE_VERSION_MAX = 10;
/** The newest version of the previous release. Older data is raised to it before any log is opened. */
export const ACTIVE_VERSION_MIN = 9;
/** From this version on, a log has five replicas by default if there are five servers. Release 0.10 would delete two. */
export const FIVE_REPLICAS_VERSION = 10;

/** The name of the catalog's own log. No client can use it, because names that begin with `$` are the server's. */
export const CLUSTER_LOG = '$cluster';

/** True while the name of the log is taken. */
export function holdsName({ phase }: CatalogLog): boolean {
  return phase === 'founding' || phase === 'live' || phase === 'deleting';
}

/** May get replicas of logs. */
export function takesReplicas(node: CatalogNode | undefined): node is CatalogNode {
  return node !== undefined && node.role === 'server' && node.standing === 'member';
}
