// What the group of one log (group.ts) needs from outside, and what it tells its replica and the watch over idle
// groups.
import type { Disk, DiskError } from '../../index/disk.ts';
import type { LoopOptions } from '../../raft/driver/loop.ts';
import type { Transport } from '../../raft/driver/ports.ts';
import type { Index, NodeId, ReplicaId, Term } from '../../raft/types.ts';
import type { RaftStateJournal } from '../../segment/raft-state/journal.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import type { ErrorCode } from '../../wire/errors.ts';
import type { Offer } from '../catch-up/messages.ts';
import type { CatchUpPace } from '../catch-up/pace.ts';
import type { Replacement, Staging } from '../catch-up/staging.ts';
import type { OffsiteLog } from '../offsite.ts';
import type { ReplicaState } from '../state.ts';
import type { Seal } from './condition.ts';

/** What a group tells its replica. The head of group.ts has the order. */
export interface GroupEvents {
  /** What the log says of its own end. After a change the replica calls `RaftGroup.sealChanged`. */
  readonly seal: Seal;
  /** It may lack what clients of this node were told by a leader elsewhere, until a ticket is confirmed. */
  readonly needsConfirmation: boolean;
  /** The group has become `isCutOff` or `isBehind`. */
  contactLost(): void;
  readonly name: string;
  /** Its committed entries are not the leader's. It serves nothing more. */
  diverged(): void;
  /** The stamped batches in buffer[start, end) are committed, and another replica leads. A control batch comes alone. */
  apply(buffer: Buffer, start: number, end: number): void;
  /** This replica was elected. The uncommitted tail of its log follows. */
  elected(): void;
  /** One entry of the tail, in order: the stamped batch at buffer[at], whole. */
  replay(buffer: Buffer, at: number): void;
  /** This replica leads, and writes are taken. All commits were reported before, and the tail was shown. */
  leading(): void;
  /** Every entry up to `index` is committed, and durable on a majority of the voters. */
  committed(index: number): void;
  /** More of what this replica had appended is on its own disk, also when it does not lead any more. */
  written(): void;
  /** Leadership was confirmed after every ticket up to `ticket` was taken (thesis §6.4, ReadIndex). */
  confirmed(ticket: number): void;
  /** Leadership ended. The group's condition says how new requests are answered. */
  steppedDown(): void;
  /**
   * Requests of this term that wait for entries from `fromIndex` on end with `code`: LEADERSHIP_LOST (the outcome is
   * unknown) or STORAGE_FULL (the entries were truncated, and that is synced).
   */
  lost(fromIndex: number, code: ErrorCode): void;
}

/** What a replica needs to catch up by a snapshot, or to let another one do so. */
export interface CatchUpOptions {
  readonly disk: Disk;
  readonly pace: CatchUpPace;
  /** Makes a snapshot of now, on disk; null when the log is being closed. Rejects with DiskError. */
  readonly snapshot: () => Promise<{ readonly path: string; readonly index: Index } | null>;
  /** Begins a new generation of this log's files. Rejects with DiskError. */
  readonly stage: (offer: Offer) => Promise<Staging>;
  /** Closes this replica, replaces its files and opens it again. Never rejects. */
  readonly install: (replacement: Replacement) => Promise<void>;
}

export interface RaftGroupOptions {
  readonly log: SegmentedLog;
  readonly journal: RaftStateJournal;
  readonly logUid: Buffer;
  /** Who this replica is, what its log holds, and what it may do. */
  readonly raft: LoopOptions;
  readonly transport: Transport;
  /** Watches over this group while it is idle. */
  readonly watch: IdleWatch;
  readonly nowMs: () => number;
  readonly defer: (task: () => void) => void;
  /** Why the log takes no records although it can be read; '' = it does take them. */
  readonly stopped: string;
  readonly state: ReplicaState;
  /** The replica's state is not that of its log. It serves nothing until it has caught up from another replica. */
  readonly garbled: boolean;
  /** Acked entries are damaged, so the state may be out of date. */
  readonly stateLags: boolean;
  /** Its log names it as the only voter, but the damaged entries may have named others. */
  readonly votersInDoubt?: boolean;
  /** Told when the log has another leader, or this replica takes writes. */
  readonly ledAnew: () => void;
  /** Told when a write of the log or of the journal failed because something, like room on the disk, is short. */
  readonly shortage: (error: DiskError) => void;
  readonly catchUp: CatchUpOptions;
  readonly isPaused?: () => boolean;
  readonly offsite?: OffsiteLog | undefined;
  /** Reports something that the operator should know: a warning, unless `level` says that it is an error. */
  readonly report: (event: string, reason: string, level?: 'warn' | 'error') => void;
}

/** An idle group between two replicas, as both of their nodes count it. */
export interface IdleGroup {
  /** 32 hex digits. */
  readonly logUid: string;
  readonly leader: ReplicaId;
  readonly follower: ReplicaId;
  readonly term: Term;
  /** Told when the digests do not name it any more. */
  readonly group: { peerSilent(nodeId: NodeId, elapsedMs: number): void };
}

/** An open replica, which is told what happens to the connections of its node. */
export interface WatchedGroup {
  peerSilent(nodeId: NodeId, elapsedMs: number): void;
  peerReset(nodeId: NodeId): void;
}

/** Replaces the heartbeats of all idle groups between two nodes (peers/watch.ts). */
export interface IdleWatch {
  join(logUid: string, group: WatchedGroup): void;
  /** Its replica is closed. */
  forget(logUid: string): void;
  /** A group that this node leads is idle at `nodeId`, or is not any more. */
  idleAt(nodeId: NodeId, idle: IdleGroup): void;
  busyAt(nodeId: NodeId, logUid: string): void;
  /** A group is asleep here under a leader on `nodeId`, or is awake again. */
  asleepUnder(nodeId: NodeId, idle: IdleGroup): void;
  awake(logUid: string): void;
}
