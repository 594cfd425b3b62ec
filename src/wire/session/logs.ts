// The typed service: access to logs for in-process callers such as the HTTP API. serve/caller.ts implements
// it.
//
// Every call is made on behalf of one identity. Permissions, quotas, forwarding to the leader and
// read-your-writes are handled below this interface, as for the binary protocol. Calls reject with
// ProtocolError.
import type { GroupChanges } from '../groups/group-settings.ts';
import type { AppendEachOnceResponse, KeyedBatch } from '../idempotency.ts';
import type { CreateLogRequest, LogInfo } from '../messages.ts';
import type { Operation } from '../operation.ts';
import type { ListedPosition } from '../operations/position-list.ts';
import { Durability, type From } from '../ops.ts';
import type { TopicRole } from '../partitions.ts';
import type { AppendOriginRequest, AppendOriginResponse } from '../forwards/origin.ts';
import type { SenderPage } from '../forwards/senders.ts';
import type {
  AppendStreamResponse,
  BufferRules,
  KafkaRange,
  StreamNote,
  StreamProperties,
} from '../streams/stream.ts';
import type { Identity } from './ports.ts';

export interface LogService {
  /** The caller must call `end` on the result. Until then it counts as one connection of the identity. */
  open(identity: Identity): Logs;
}

/**
 * Identifies a log by name. If `logUid` is set, a different log of that name is rejected with LOG_CHANGED.
 */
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
  /** The term of the record before `nextOffset`. It is 0 or absent if it is unknown. */
  readonly lastTerm?: number | undefined;
  /** The total size of the log's segments. */
  readonly bytes: number;
  readonly rules: BufferRules;
  readonly idempotencyWindowMs: number;
  readonly keyIndex: boolean;
  readonly compact: boolean;
  readonly kafkaRange?: KafkaRange | undefined;
  /** Only a mirror has it. It is true before the mirror's first contact, and while it loads a table. */
  readonly mirrorLoading?: boolean | undefined;
  /** True if the log accepts no more records. */
  readonly closed: boolean;
}

/** The settings of a new log. As in CREATE_LOG, 0 selects the default. */
export type NewSettings = Omit<CreateLogRequest, 'log' | 'restoreUid'>;

/** The settings of a log that the server creates for a caller that specified none. */
export const DEFAULT_SETTINGS: NewSettings = {
  durability: Durability.FSYNC,
  replication: 0,
  intervalMs: 0,
  retainBytes: 0,
  retainMs: 0,
  segmentBytes: 0,
  compressions: 0,
};

/** Omitted settings are unchanged. */
export interface SettingsChange {
  readonly retainBytes?: number | undefined;
  readonly retainMs?: number | undefined;
  readonly compressions?: number | undefined;
  readonly replication?: NewSettings['replication'] | undefined;
  readonly budgetBytes?: number | undefined;
  readonly dropRead?: boolean | undefined;
  readonly idempotencyWindowMs?: number | undefined;
  readonly keyIndex?: boolean | undefined;
  /** False is refused for a compacted log, and changes nothing for any other. */
  readonly compact?: boolean | undefined;
}

/** A log of a partitioned topic also has the fields of its TopicRole. */
export interface ListedLog {
  readonly log: string;
  readonly logUid: Buffer;
  /** The creation time in Unix ms. */
  readonly created: number;
}

export interface Append {
  /**
   * One batch, which also carries the append's metadata (`note`). If it is empty, only the metadata is
   * stored. The caller must not modify the buffer.
   */
  readonly batch: Buffer;
  readonly note: StreamNote;
  /** NONE matches any offset. */
  readonly expectedOffset: number;
  /** The term of the record before `expectedOffset`. The append fails if a rollback has replaced that record. */
  readonly expectedTerm?: number | undefined;
}

export type OriginAppend = Omit<AppendOriginRequest, 'log' | 'logUid'>;

export interface ReadStart {
  readonly from: From;
  /** The offset or time, if `from` needs one. */
  readonly value?: number;
  readonly positionName?: string;
  /** The term of the record before the start. The read fails with LOG_CHANGED if a rollback has replaced it. */
  readonly prevTerm?: number | undefined;
}

export interface ReadLimits {
  /** The maximum total size of the batches. The first batch may exceed it. */
  readonly maxBytes: number;
  /** How long to wait at the end of the log for a record. */
  readonly waitMs: number;
  /** If the read does not wait and reaches the end of a replicated log, the leader must confirm that end. */
  readonly current?: true | undefined;
}

export interface ReadResult {
  /** The first batch may begin before this offset. */
  readonly startOffset: number;
  /** The term of the record before `startOffset`. It is 0 or absent if it is unknown. */
  readonly prevTerm?: number | undefined;
  readonly logStart: number;
  readonly committedEnd: number;
  readonly kafkaRange?: KafkaRange | undefined;
  /** True if the log accepts no more records. */
  readonly closed: boolean;
  /** Each buffer is a run of complete batches, and is not a copy. */
  readonly batches: readonly Buffer[];
  /**
   * True if the leader has confirmed `committedEnd`. Otherwise there may be later records that this node
   * lacks.
   */
  readonly isConfirmed: boolean;
  /**
   * True for a stream under a key. Its batches are not adjacent in the log, each must be sent completely, and
   * records without a value are not part of its data.
   */
  readonly isSparse?: boolean;
}

/** Omitted settings get their defaults. The default start is that of `defaultStartTlv`, or the earliest record. */
export type NewGroup = GroupChanges & {
  readonly byKey?: boolean | undefined;
  readonly from?: Exclude<From, typeof From.POSITION> | undefined;
  /** The offset or time, if `from` needs one. */
  readonly value?: number | undefined;
};

export interface Logs {
  /**
   * Returns this node's view of a log, which may be stale. The log's identity and content type are safe to
   * use for an append or a read, because those operations check them against the log itself.
   */
  state(ref: LogRef): Promise<LogState>;
  /** A synchronous `state` for a log that this node leads and knows. If it returns null, call `state`. */
  stateAtHand(ref: LogRef): LogState | null;
  /**
   * Like `state`, but reflects everything that any node acknowledged before the call. Use it before refusing
   * a request definitively.
   */
  confirmedState(ref: LogRef): Promise<LogState>;
  /** Returns the log's settings, leader and replicas. */
  describe(ref: LogRef): Promise<LogInfo>;
  /** Lists up to `limit` logs that the identity may see and whose names sort after `after`. */
  list(prefix: string, after: string, limit: number): ListedLog[];
  /** Returns null unless this node knows the log as a head or a partition. It checks no permission. */
  topicRoleOf(log: string): TopicRole | null;
  /** Returns the CREATOR_CONFIG of a log that this node knows, or null. It checks no permission. */
  creatorOf(ref: LogRef): string | null;
  /**
   * Returns whether a closed log has this group, without opening the log. Returns null if the log's leader has
   * to be asked. The caller must have found the log with `list`, which checks the permission.
   */
  closedLogHasGroup(log: string, group: string): Promise<boolean | null>;
  /** Resolves with the log_uid. */
  create(log: string, settings: NewSettings): Promise<Buffer>;
  alter(ref: LogRef, change: SettingsChange): Promise<void>;
  delete(ref: LogRef): Promise<void>;

  /**
   * Returns true if the identity may append to the log. Callers use it before they do work to prepare an
   * append.
   */
  mayAppend(log: string): boolean;
  /** Charges `size` bytes to the quota, for an op that is not charged by itself. Otherwise returns why it must wait. */
  takeQuota(size: number): { readonly retryAfterMs: number; readonly message: string } | null;
  /** Rejects as `append` would without the permission. Call it after `mayAppend` returns false. */
  refuseAppend(log: string): Promise<void>;
  /** Resolves once the entry is committed, or the log has refused it: see `outcome`. */
  append(ref: LogRef, append: Append): Promise<AppendStreamResponse>;
  /**
   * Appends, in order, the batches whose idempotency keys are new (wire/idempotency.ts). A refusal applies to
   * all batches: see `outcome`. After an error with an unknown outcome, the first few batches may have been
   * stored.
   */
  appendOnce(
    ref: LogRef,
    batches: KeyedBatch[],
    expectedOffset?: number,
    expectedTerm?: number,
  ): Promise<AppendEachOnceResponse>;
  /** Appends and moves an origin's cursor in one step (wire/forwards/origin.ts). */
  appendOrigin(ref: LogRef, append: OriginAppend): Promise<AppendOriginResponse>;
  /** Lists the senders whose origins sort after `after`. */
  senders(ref: LogRef, after: string): Promise<SenderPage>;
  forgetSender(ref: LogRef, origin: string): Promise<void>;
  /** A node that cannot reach the leader serves the records that it has, and fails a read at their end. */
  read(ref: LogRef, start: ReadStart, limits: ReadLimits): Promise<ReadResult>;

  /** Omits soft positions unless `withSoft` is set. */
  positions(ref: LogRef, options?: { readonly withSoft?: true }): Promise<ListedPosition[]>;
  position(ref: LogRef, name: string): Promise<number>;
  /**
   * An `offset` of NONE deletes the position. An `expected` of NONE matches any value. A missing position
   * compares as 0. `prevTerm` is the term of the record before `offset`, as in a read.
   */
  putPosition(ref: LogRef, name: string, offset: number, expected: number, prevTerm?: number): Promise<void>;

  /**
   * Sends a declared op (wire/operations/) and decodes its response. A lease that CLAIM takes this way ends only
   * when it expires. After `end`, the jobs of a CLAIM that has not been answered yet are released.
   */
  invoke<Fields, Response>(
    operation: Operation<Fields, Response>,
    fields: NoInfer<Fields>,
  ): Promise<Response>;
  /** Like `invoke`, for an op whose response is followed by runs of batches. They are not copied. */
  invokeWithBatches<Fields, Response>(
    operation: Operation<Fields, Response>,
    fields: NoInfer<Fields>,
  ): Promise<[Response, readonly Buffer[]]>;

  /** Makes current and future reads return without waiting, because the node is shutting down. */
  goAway(): void;
  readonly draining: boolean;
  /** Makes pending and future calls reject with CANCELED. A write may still take effect. */
  end(): void;
}
