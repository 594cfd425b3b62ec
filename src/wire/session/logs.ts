// The typed service: logs for callers inside the process, such as the HTTP API. serve/caller.ts
// implements it.
//
// Every call is made for one identity. Permissions, quotas, forwarding to the leader and read-your-writes lie
// below this interface, and are those of the binary protocol. Calls reject with ProtocolError.
import type { GroupChanges, GroupConfig } from '../group-settings.ts';
import type { ClaimResponse, Outcome, RetryDeadResponse, Settlement } from '../groups.ts';
import type { AppendEachOnceResponse, KeyedBatch } from '../idempotency.ts';
import type * as jobs from '../jobs.ts';
import type { CreateLogRequest, LogInfo, PositionInfo } from '../messages.ts';
import { Durability, type From } from '../ops.ts';
import type { AppendOriginRequest, AppendOriginResponse } from '../origin.ts';
import type { SenderPage } from '../senders.ts';
import type { AppendStreamResponse, BufferRules, StreamNote, StreamProperties } from '../stream.ts';
import type { Identity } from './ports.ts';
import type { Schedules } from './schedules.ts';

export interface LogService {
  /** The caller must `end` what it gets. Until then it counts as one connection of that identity. */
  open(identity: Identity): Logs;
}

/** A log by its name. With `logUid`, another log of that name is refused with LOG_CHANGED. */
export interface LogRef {
  readonly log: string;
  readonly logUid?: Buffer | undefined;
}

/** A log's state. `contentType` is empty unless it was created as a stream. */
export interface LogState extends StreamProperties {
  readonly log: string;
  readonly logUid: Buffer;
  readonly logStart: number;
  readonly nextOffset: number;
  /** Of its segments. */
  readonly bytes: number;
  readonly rules: BufferRules;
  readonly idempotencyWindowMs: number;
  /** It takes no more records. */
  readonly closed: boolean;
}

/** As in CREATE_LOG: 0 is the default of each. */
export type NewSettings = Omit<CreateLogRequest, 'log' | 'restoreUid'>;

/** Of a log that the server creates for somebody who has named none. */
export const DEFAULT_SETTINGS: NewSettings = {
  durability: Durability.FSYNC,
  replication: 0,
  intervalMs: 0,
  retainBytes: 0,
  retainMs: 0,
  segmentBytes: 0,
  compressions: 0,
};

/** What is left out stays as it is. */
export interface SettingsChange {
  readonly retainBytes?: number | undefined;
  readonly retainMs?: number | undefined;
  readonly compressions?: number | undefined;
  readonly budgetBytes?: number | undefined;
  readonly dropRead?: boolean | undefined;
  readonly idempotencyWindowMs?: number | undefined;
}

export interface ListedLog {
  readonly log: string;
  readonly logUid: Buffer;
  /** Unix ms. */
  readonly created: number;
}

export interface Append {
  /** One batch, which carries the note; or empty, and then only the note is stored. It must not change. */
  readonly batch: Buffer;
  readonly note: StreamNote;
  /** NONE = any. */
  readonly expectedOffset: number;
}

export type OriginAppend = Omit<AppendOriginRequest, 'log' | 'logUid'>;

export interface ReadStart {
  readonly from: From;
  /** The offset or time, where `from` takes one. */
  readonly value?: number;
  readonly positionName?: string;
}

export interface ReadLimits {
  /** Of batches; the first may exceed it. */
  readonly maxBytes: number;
  /** How long to wait at the end of the log for a record. */
  readonly waitMs: number;
}

export interface ReadResult {
  /** The first batch may begin before this offset. */
  readonly startOffset: number;
  readonly logStart: number;
  readonly committedEnd: number;
  /** The log takes no more records. */
  readonly closed: boolean;
  /** Runs of whole batches, uncopied. */
  readonly batches: readonly Buffer[];
  /** The leader has vouched for `committedEnd`. If not, records may follow that this node lacks. */
  readonly isConfirmed: boolean;
}

/** What is left out gets its default. A group starts at the log's earliest record. */
export type NewGroup = GroupChanges & {
  readonly byKey?: boolean | undefined;
  readonly from?: Exclude<From, typeof From.POSITION> | undefined;
  /** The offset or time, where `from` takes one. */
  readonly value?: number | undefined;
};

/** By default one record, no wait, and the group's lease. */
export interface ClaimLimits {
  readonly maxRecords?: number | undefined;
  readonly maxBytes?: number | undefined;
  readonly waitMs?: number | undefined;
  readonly leaseMs?: number | undefined;
  /** Claims with one name are one worker. Without a name each claim is a worker of its own. */
  readonly workerName?: string | undefined;
}

export interface Extension {
  /** Another length, from now on. 0 ends the attempt as a failed one. */
  readonly leaseMs?: number | undefined;
  readonly workerName?: string | undefined;
}

/** By default the first 100. */
export interface JobQuery {
  readonly state: Exclude<jobs.JobState, typeof jobs.JobState.NOT_REACHED | typeof jobs.JobState.FINISHED>;
  /** The `next` of an earlier answer. */
  readonly from?: number | undefined;
  readonly limit?: number | undefined;
}

export interface JobRef {
  readonly offset: number;
  /** As the list gave it for a dead job, which spares a search. */
  readonly letterOffset?: number | undefined;
}

/**
 * The groups of logs (wire/groups.ts, group-settings.ts, jobs.ts). Leases that are taken here end by time alone,
 * not with `end`. What needs active version 3 rejects with UNSUPPORTED_FEATURE before it, and changes nothing.
 */
export interface Groups {
  /** False if it was there, and these are its first or its present settings. */
  create(ref: LogRef, group: string, settings: NewGroup): Promise<boolean>;
  alter(ref: LogRef, group: string, changes: GroupChanges): Promise<void>;
  delete(ref: LogRef, group: string): Promise<void>;
  /** Moves the group to the end of the log. Resolves with the number of jobs that this cancels. */
  purge(ref: LogRef, group: string): Promise<number>;
  list(ref: LogRef): Promise<jobs.GroupDetails[]>;
  /** With its lowest open records, its workers and its labels. */
  describe(ref: LogRef, group: string): Promise<jobs.GroupDetails>;
  /** Its settings alone, which costs the leader no round to its followers. A deposed leader may answer. */
  config(ref: LogRef, group: string): Promise<GroupConfig & { readonly logUid: Buffer }>;
  /** After `goAway` it stops waiting. After `end` what it has taken is given back. */
  claim(ref: LogRef, group: string, limits: ClaimLimits): Promise<ClaimResponse>;
  settle(ref: LogRef, group: string, settlements: Settlement[]): Promise<Outcome[]>;
  extend(ref: LogRef, group: string, tokens: Buffer[], extension?: Extension): Promise<Outcome[]>;
  /** `maxRecords` 0 = all. */
  retryDead(ref: LogRef, group: string, maxRecords: number): Promise<RetryDeadResponse>;
  discardDead(ref: LogRef, group: string, maxRecords: number): Promise<jobs.DiscardDeadResponse>;
  listJobs(ref: LogRef, group: string, query: JobQuery): Promise<jobs.ListJobsResponse>;
  describeJob(ref: LogRef, group: string, job: JobRef): Promise<jobs.JobInfo>;
  /** Rejects with WRONG_STATE if the job's state does not allow it. */
  changeJob(ref: LogRef, group: string, job: JobRef, action: jobs.JobAction): Promise<void>;
}

export interface Logs {
  /**
   * A log as this node knows it, which may lag. Its identity and content type are good for an append or
   * a read, since these are checked against the log itself.
   */
  state(ref: LogRef): Promise<LogState>;
  /** The same without a promise, where this node leads the log and knows it. Null = ask `state`. */
  stateAtHand(ref: LogRef): LogState | null;
  /** As `state`, with all that was acknowledged before the call, anywhere. A final refusal rests on this. */
  confirmedState(ref: LogRef): Promise<LogState>;
  /** Settings, leader and replicas. */
  describe(ref: LogRef): Promise<LogInfo>;
  /** At most `limit` logs whose names sort after `after`, of those that the identity may see. */
  list(prefix: string, after: string, limit: number): ListedLog[];
  /** Resolves with the log_uid. */
  create(log: string, settings: NewSettings): Promise<Buffer>;
  alter(ref: LogRef, change: SettingsChange): Promise<void>;
  delete(ref: LogRef): Promise<void>;

  /** Whether the identity has the permission. For callers that work before they append. */
  mayAppend(log: string): boolean;
  /** Rejects as `append` does without the permission. Call it when `mayAppend` has said no. */
  refuseAppend(log: string): Promise<void>;
  /** Resolves once the entry is committed, or the log has refused it: see `outcome`. */
  append(ref: LogRef, append: Append): Promise<AppendStreamResponse>;
  /** False before active version 3, when `appendOnce` rejects with UNSUPPORTED_FEATURE. */
  readonly keepsKeys: boolean;
  /**
   * Appends, in their order, those batches whose idempotency keys are new (wire/idempotency.ts). A refusal holds
   * for all of them: see `outcome`. After an error whose outcome is unknown, the first few may be stored.
   */
  appendOnce(ref: LogRef, batches: KeyedBatch[], expectedOffset?: number): Promise<AppendEachOnceResponse>;
  /** Appends and moves an origin's cursor in one step (wire/origin.ts). */
  appendOrigin(ref: LogRef, append: OriginAppend): Promise<AppendOriginResponse>;
  /** Those whose origins sort after `after`. */
  senders(ref: LogRef, after: string): Promise<SenderPage>;
  forgetSender(ref: LogRef, origin: string): Promise<void>;
  /** A node that is out of touch with the leader serves the records that it has, and fails at their end. */
  read(ref: LogRef, start: ReadStart, limits: ReadLimits): Promise<ReadResult>;

  positions(ref: LogRef): Promise<PositionInfo[]>;
  position(ref: LogRef, name: string): Promise<number>;
  /** `offset` NONE deletes it. `expected` NONE = any; a position that does not exist compares as 0. */
  putPosition(ref: LogRef, name: string, offset: number, expected: number): Promise<void>;

  readonly groups: Groups;
  readonly schedules: Schedules;

  /** Reads stop waiting, now and from now on, because the node stops. */
  goAway(): void;
  readonly draining: boolean;
  /** Calls that are open, and later ones, reject with CANCELED. A write may still have its effect. */
  end(): void;
}
