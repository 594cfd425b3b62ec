// The types of the Raft core: identities, messages, and the description of a log. Plain data only.
//
// A message about entries names a range and the terms in it. The driver attaches the bytes of the range (`body`), and
// the core never looks at them. Indexes of entries, terms and replica ids start at 1; 0 = none.
import type { TermRun } from '../index/terms.ts';
import { assert } from '../wire/assert.ts';
import { readU32, unpooled } from '../wire/bytes.ts';
import type { ConfigEntry } from './config.ts';

export type Index = number;
export type Term = number;
/** Unique within a group for ever: an id is not used again after a removal. */
export type ReplicaId = number;
export type NodeId = string;

/** No replica: nobody was voted for, no leader is known. */
export const NOBODY = 0;
/** What `termAt` says about an index the log does not hold (compacted away, or not written yet). */
export const UNKNOWN_TERM = -1;

/** Who this replica is. Messages that name anything else are dropped and counted. */
export interface Identity {
  readonly clusterId: string;
  readonly logUid: string;
  readonly nodeId: NodeId;
  readonly replicaId: ReplicaId;
}

/** What must be on disk before any promise leaves (Raft §5.2). `sequence` counts its changes. */
export interface HardState {
  readonly term: Term;
  readonly vote: ReplicaId;
  readonly sequence: number;
}

/** A log as found on disk at the start, or as an installed snapshot made it. All of it is durable. */
export interface LogDescription {
  /** First index that can be read; `firstIndex − 1` has the term `baseTerm` (0 at the very start). */
  readonly firstIndex: Index;
  readonly baseTerm: Term;
  readonly lastIndex: Index;
  /** Ascending; may begin above `firstIndex`: the `LogView` port knows older terms. */
  readonly runs: readonly TermRun[];
  /** Known to be committed: from the durable mark or the snapshot; at most `lastIndex`. */
  readonly commitIndex: Index;
  /** The state machine (a snapshot) already holds everything up to here: base ≤ this ≤ commit. */
  readonly appliedIndex: Index;
  /** A replay of the entries up to here does not produce the state, so followers must get them with a snapshot. */
  readonly replayStart?: Index;
  /** Ascending: the newest configuration at or below `firstIndex − 1`, and every one after it. */
  readonly configs: readonly ConfigEntry[];
}

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

/**
 * What this replica may do. `damaged`: it votes and acks, but campaigns only as the sole voter. `stopped` (after a
 * failed fsync): it makes no more promises. `lost`: it does not know its past promises, so it takes no part.
 */
export type Serving = 'ready' | 'damaged' | 'stopped' | 'lost';

/** Append only: the numbers go over the wire. */
export const MessageKind = {
  PreVote: 1,
  PreVoteReply: 2,
  Vote: 3,
  VoteReply: 4,
  Append: 5,
  AppendAck: 6,
  AppendReject: 7,
  Heartbeat: 8,
  HeartbeatAck: 9,
  TimeoutNow: 10,
  ReadRequest: 11,
  ReadReply: 12,
  HigherTerm: 13,
} as const;
export type MessageKind = (typeof MessageKind)[keyof typeof MessageKind];

/** On every message. `term` is the sender's current term. */
export interface Envelope {
  readonly clusterId: string;
  readonly logUid: string;
  readonly from: ReplicaId;
  readonly fromNode: NodeId;
  readonly to: ReplicaId;
  readonly toNode: NodeId;
  readonly term: Term;
}

/** `forTerm` is the term asked about: term + 1 in a PreVote (thesis §9.6), the own term in a Vote. */
export interface VoteFields {
  readonly forTerm: Term;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** Set by leadership transfer: the voter skips the "I still hear a leader" rule (thesis §4.2.3). */
  readonly transfer: boolean;
}
export interface PreVote extends Envelope, VoteFields {
  readonly kind: typeof MessageKind.PreVote;
}
export interface Vote extends Envelope, VoteFields {
  readonly kind: typeof MessageKind.Vote;
}
export interface PreVoteReply extends Envelope {
  readonly kind: typeof MessageKind.PreVoteReply;
  readonly forTerm: Term;
  readonly granted: boolean;
}
export interface VoteReply extends Envelope {
  readonly kind: typeof MessageKind.VoteReply;
  readonly forTerm: Term;
  readonly granted: boolean;
}

/**
 * Entries `fromIndex … toIndex` (none when `toIndex = fromIndex − 1`), right behind the entry
 * (prevIndex, prevTerm). `configs` are all configuration entries in the range; the receiving driver
 * takes them from the bytes it has verified, since a configuration counts as soon as it is in the log.
 */
export interface Append extends Envelope {
  readonly kind: typeof MessageKind.Append;
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  readonly fromIndex: Index;
  readonly toIndex: Index;
  readonly runs: readonly TermRun[];
  readonly configs: readonly ConfigEntry[];
  readonly commitIndex: Index;
  /** The bytes of the range, put here by the driver on both sides; opaque to the core. */
  body: unknown;
}

/** "My log agrees with yours up to `match`, and that is on my disk." */
export interface AppendAck extends Envelope {
  readonly kind: typeof MessageKind.AppendAck;
  readonly match: Index;
  readonly commitIndex: Index;
  readonly wantsCommit: boolean;
}

/** (prevIndex, prevTerm) is not here; the hint is where agreement may begin (Raft §5.3, end). */
export interface AppendReject extends Envelope {
  readonly kind: typeof MessageKind.AppendReject;
  readonly prevIndex: Index;
  readonly hintIndex: Index;
  readonly hintTerm: Term;
}

/**
 * `commitIndex` is at most what the receiver acked in this term. `readRound` is echoed by the ack
 * and confirms leadership for reads (thesis §6.4). `idle` offers sleep, and takes it.
 */
export interface Heartbeat extends Envelope {
  readonly kind: typeof MessageKind.Heartbeat;
  readonly commitIndex: Index;
  readonly readRound: number;
  readonly idle: boolean;
}
export interface HeartbeatAck extends Envelope {
  readonly kind: typeof MessageKind.HeartbeatAck;
  readonly commitIndex: Index;
  readonly readRound: number;
  readonly idle: boolean;
  readonly wantsCommit: boolean;
}

/** Thesis §3.10: campaign now, without waiting and without asking first. */
export interface TimeoutNow extends Envelope {
  readonly kind: typeof MessageKind.TimeoutNow;
}

/** The reads up to `sequence` of this start of a follower want an index (thesis §6.4). */
export interface ReadRequest extends Envelope {
  readonly kind: typeof MessageKind.ReadRequest;
  readonly sequence: number;
  readonly incarnation: number;
}
export interface ReadReply extends Envelope {
  readonly kind: typeof MessageKind.ReadReply;
  readonly sequence: number;
  readonly incarnation: number;
  readonly index: Index;
}

/** The answer to a leader of an older term: without it a replica with a higher term stays stuck. */
export interface HigherTerm extends Envelope {
  readonly kind: typeof MessageKind.HigherTerm;
}

export type Message =
  | PreVote
  | PreVoteReply
  | Vote
  | VoteReply
  | Append
  | AppendAck
  | AppendReject
  | Heartbeat
  | HeartbeatAck
  | TimeoutNow
  | ReadRequest
  | ReadReply
  | HigherTerm;

// Ids of clusters, logs and nodes are 16 bytes on disk and on the wire, and 32 hexadecimal digits in the core, which
// only compares them.

export const ID_SIZE = 16;

/** Converted ids are kept, in both directions: every message carries four, and most messages are of few groups. */
const KNOWN_MAX = 4096;
const bytesById = new Map<string, Buffer>();
/** An id and its 32-bit words. */
interface KnownId {
  readonly word0: number;
  readonly word1: number;
  readonly word2: number;
  readonly word3: number;
  readonly id: string;
}
const recent = new Array<KnownId | undefined>(KNOWN_MAX);

/** The bytes are shared: they must not be changed. */
export function bytesOfId(id: string): Buffer {
  const known = bytesById.get(id);
  if (known !== undefined) return known;
  const bytes = unpooled(Buffer.from(id, 'hex'));
  assert(bytes.length === ID_SIZE && id.length === 2 * ID_SIZE, 'an id is 32 hexadecimal digits');
  if (bytesById.size >= KNOWN_MAX) bytesById.clear();
  bytesById.set(id, bytes);
  return bytes;
}

export function idOfBytes(bytes: Buffer): string {
  assert(bytes.length === ID_SIZE, 'an id has 16 bytes');
  return idAt(bytes, 0);
}

/** The id at buffer[at]. */
export function idAt(buffer: Buffer, at: number): string {
  const word0 = readU32(buffer, at);
  const word1 = readU32(buffer, at + 4);
  const word2 = readU32(buffer, at + 8);
  const word3 = readU32(buffer, at + 12);
  const place = (word0 ^ word1 ^ word2 ^ word3) & (KNOWN_MAX - 1);
  const known = recent[place];
  if (known !== undefined && known.word0 === word0 && known.word1 === word1 && known.word2 === word2 && known.word3 === word3) return known.id;
  const id = buffer.toString('hex', at, at + ID_SIZE);
  recent[place] = { word0, word1, word2, word3, id };
  return id;
}
