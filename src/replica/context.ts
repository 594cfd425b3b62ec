// What a node gives to all of its logs: ports to the outside, and resources that are limited for the whole node.
import type { Disk, DiskError } from '../index/disk.ts';
import type { Transport } from '../raft/driver/ports.ts';
import type { RaftSettings } from '../raft/settings.ts';
import type { SyncGate } from '../segment/gates.ts';
import type { HandleCache } from '../segment/handles.ts';
import type { MemoryGate } from '../segment/memory-gate.ts';
import type { RaftStateJournal } from '../segment/raft-state/journal.ts';
import type { GatheringPort } from '../segment/log-options.ts';
import type { SlabPool } from '../segment/tail.ts';
import type { WriteJournal } from '../segment/write-journal/journal.ts';
import type { CatchUpPace } from './catch-up/pace.ts';
import type { CommandMachine } from './commands.ts';
import type { Counters } from './counters.ts';
import type { IdleWatch } from './group/ports.ts';
import type { Offsite } from './offsite.ts';
import type { RecordBudget } from './records/cache.ts';
import type { LogReplica } from './replica.ts';
import type { LogDescriptor } from './settings.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogEvent = (level: LogLevel, event: string, fields?: Record<string, string | number | boolean>) => void;

/** The identity of this node in its groups, and how they reach their peers. */
export interface RaftContext {
  /** 32 hex digits each. */
  readonly clusterId: string;
  readonly nodeId: string;
  /**
   * Grows with each call, also over restarts, so that a replica that was opened again does not take an old answer for a
   * new one.
   */
  readonly nextIncarnation: () => number;
  readonly settings: RaftSettings;
  readonly transport: Transport;
  /** Over the groups that are idle. */
  readonly watch: IdleWatch;
}

/** What needs room on the disk, in the order in which it is refused. */
export const RoomFor = { RECORDS: 0, SMALL_STATE: 1, MAINTENANCE: 2 } as const;
export type RoomFor = (typeof RoomFor)[keyof typeof RoomFor];

/** Room on the disk (node/disk/space.ts). */
export interface Room {
  /** A batch may be refused for want of room. */
  readonly full: boolean;
  /** The disk will soon refuse records, or does so already, and deleting records would help. */
  readonly isLow?: boolean;
  /** Why `full` is true, in words; '' when it is not. */
  readonly reason: string;
  admits(purpose: RoomFor, bytes: number): boolean;
  /** Counts bytes that were given an index. */
  accepted(bytes: number): void;
  /** A write failed for want of something. */
  exhausted(shortage: DiskError): void;
}

/** Time (node/time/clock.ts). Milliseconds; `passed…` since the data directory was made. */
export interface ReplicaClock {
  nowMs(): number;
  /** Ahead of `nowMs` for ten minutes after a downtime or a sleep. */
  appendTimeMs(): number;
  /** Like `nowMs`, but includes a forward jump that is not confirmed yet. */
  latestMs(): number;
  monotonicMs(): number;
  passedMs(): number;
  /** An upper bound of the true `passedMs`. */
  passedMsMax(): number;
  /** The latest `passedMs` at which a record with this append time can have been written. */
  passedAt(appendTimeMs: number): number;
  /** The stamp for something that expires by `ageMs`. It is never earlier than `nowMs`. */
  stampMs(): number;
  /** The time that has certainly passed since `stampMs` returned this stamp. */
  ageMs(stampMs: number): number;
  /** How far `nowMs` has stepped ahead since this stamp without time passing. */
  steppedSinceMs(stampMs: number): number;
}

/** How old the records of each log are (node/time/ages.ts). Times are `passedMs`. */
export interface RecordAges {
  /** True once after a log got a new limit. */
  takeNewLimit(uid: string): boolean;
  note(uid: string, start: number, end: number, atMs: number, retainMs: number): void;
  /** The offset below which records are older than `retainMs`. */
  expired(uid: string, nowMs: number, retainMs: number): number;
  cut(uid: string, end: number): void;
}

export interface MirrorReadiness {
  /** Why the mirror does not have everything, or ''. */
  readonly lacks: string;
  /** Whether an operator must act. */
  readonly isHeld: boolean;
}

export interface ReplicaContext {
  readonly raft: RaftContext;
  readonly nodeName: string;
  /** Largest batch, header included. */
  readonly maxBatchBytes: number;
  /** Bytes of tail cache per log. */
  readonly cacheBytes: number;
  readonly disk: Disk;
  readonly journal: RaftStateJournal;
  readonly clock: ReplicaClock;
  /** Of the records of each log. */
  readonly ages: RecordAges;
  readonly space: Room;
  readonly memory: MemoryGate;
  readonly catchUpPace: CatchUpPace;
  readonly counters: Counters;
  readonly slabs: SlabPool;
  /** For the unpacked records that groups, forwards and schedules keep. */
  readonly recordBudget: RecordBudget;
  /** Open files of sealed segments. */
  readonly handles: HandleCache;
  /** At most pool − 2 syncs at once. */
  readonly syncGate: SyncGate;
  readonly gathering?: GatheringPort | undefined;
  /** Lets the small writes of many logs share one sync. */
  readonly writeJournal?: WriteJournal;
  /** Whether the active version permits the flag of segment/successor-flag.ts. */
  readonly flagsSuccessors?: () => boolean;
  /** Whether the active version permits an INIT_PRODUCER entry that names the evicted producer. */
  readonly namesEvictedProducers?: () => boolean;
  /** The number of idempotency keys at which a log that this node leads refuses new ones. */
  readonly idempotencyKeysMax?: number;
  /** The uids of the logs that refuse writes, because a recovery is replacing them. */
  readonly pausedLogs?: Set<string>;
  /** Disk reads at once, over all connections. */
  readonly readGate: SyncGate;
  /** Runs a task at the end of this turn, before answers are written. */
  readonly defer: (task: () => void) => void;
  /** Resolves in a later turn: long work is cut by it. */
  readonly yieldTurn: () => Promise<void>;
  /** Unpredictable bytes. */
  readonly randomBytes: (size: number) => Buffer;
  readonly logEvent: LogEvent;
  /** The state machine that a log has besides its records, empty; null = it has none. */
  readonly machineOf: (descriptor: LogDescriptor) => CommandMachine | null;
  /** Called when a log has another leader, or this node takes writes for it. */
  readonly ledAnew: () => void;
  /** Asks the leader of a follower's log to append a no-op. The service sets it. */
  requestNoop?: (log: string, logUid: Buffer) => void;
  /** Where all logs are copied to, on a node that has a bucket. */
  readonly offsite?: Offsite | undefined;
  /** Whether a reader of this log is known to come, and has no position yet. Drop-read waits for it. */
  awaitsPosition?: (replica: LogReplica) => boolean;
  /** Whether a forward in this node's settings reads or writes the log. */
  isUsedByForward?: (log: string) => boolean;
  /** Whether a forward in this node's settings delivers to Kafka. */
  forwardsToKafka?: boolean;
  /** Resolves with the forwards that read a log, as its leader knows them. Rejects with ProtocolError. */
  forwardsOf?: (log: string) => Promise<readonly string[]>;
  /** Whether a mirror in this node's settings names the log or its topic. */
  isNamedByMirror?: (log: Pick<LogDescriptor, 'name' | 'settings'>) => boolean;
  /** What the log's mirror in this node's settings knows: its source's URL, and why it may lack records, or ''. */
  describeMirror?: (replica: LogReplica) => { readonly source: string; readonly trouble: string } | null;
  /** Creates a cron of a promoted log's description. Rejects with ProtocolError. */
  createDescribedCron?: (replica: LogReplica, name: string) => Promise<void>;
  /** Waits briefly for the log's mirror to have what its source had at `sinceMs`. Null if the settings name no mirror. */
  awaitMirror?: (replica: LogReplica, sinceMs: number) => Promise<MirrorReadiness | null>;
  /** Called when a replica becomes the leader, before it appends any entry. */
  onLeading?: (replica: LogReplica) => void;
  /** The notes that features add to this node's part of the cluster's status. */
  featureNotes?: () => readonly string[];
}
