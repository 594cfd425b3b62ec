// What the server tells the page, as the events of /events (http/live.ts). It is no interface for other programs: page and
// server are built together.
import type { BucketStatus } from '../features/bucket/status.ts';
import type { PushStatus } from '../features/push/status.ts';
import type { ScheduleSummary } from '../wire/schedules/described-schedules.ts';
import type { FORWARD_STATISTICS, GROUP_STATISTICS, MirrorStatus, Monitored } from '../wire/statistics.ts';

/** Observations since the start: how many, their sum in milliseconds, and how many took more than 100 ms. */
export type Timing = readonly [count: number, sumMs: number, slow: number];

export interface NodeSnapshot {
  readonly node: string;
  readonly address: string;
  readonly state: string;
  readonly role: string;
  /** Of users' logs, so that the column adds up to `logCount`. */
  readonly leads: number;
  /** Null = it was not heard. */
  readonly freeBytes: number | null;
  readonly problem?: string;
  readonly remedy?: string;
  readonly note?: string;
}

export interface LogSnapshot {
  readonly name: string;
  /** What people are told in place of the name, if the log is the server's own. */
  readonly purpose?: string | undefined;
  /** '' = none. */
  readonly leader: string;
  readonly copies: number;
  readonly copiesWished: number;
  readonly problem?: string;
  readonly remedy?: string;
  readonly note?: string;
  /** Only the head of a partitioned topic has these two. */
  readonly partitions?: number;
  readonly offlinePartitions?: readonly number[];
  /** Only a partition that its topic counts has these two. */
  readonly topic?: string;
  readonly partition?: number;
  /** Missing while neither this node nor a leader knows them. */
  readonly figures?:
    | { readonly logStart: number; readonly committedEnd: number; readonly bytes: number }
    | undefined;
}

/** Also in /status, so its fields stay. */
export interface ForwardView extends Omit<Monitored<typeof FORWARD_STATISTICS>, 'behind' | 'oldestAgeMs'> {
  readonly name: string;
  readonly log: string;
  readonly target: string;
  /** The name of the target log, if it is known to be compacted. */
  readonly compactedTarget?: string | undefined;
  readonly deadLetterLog: string;
  readonly state: string;
  /** The log's next offset when these figures were taken. */
  readonly end: number;
  /** Null = unknown, which is not the same as none. */
  readonly behind: number | null;
  readonly oldestAgeMs: number | null;
  /** The refusals in a row are so many that its settings are the likely cause. */
  readonly isRefused: boolean;
  readonly lastError: string;
}

/** Also in /status, so its fields stay. */
export interface GroupView extends Omit<Monitored<typeof GROUP_STATISTICS>, 'oldestAgeMs'> {
  readonly log: string;
  readonly group: string;
  readonly deadLetterLog: string;
  /** The log's next offset when these figures were taken. */
  readonly end: number;
  /** This and the next two add up to `backlog`. */
  readonly waiting: number;
  readonly inWork: number;
  /** They wait for their next attempt, or for their dead letter. */
  readonly failed: number;
  /** The part of `failed` whose dead letters are being written. */
  readonly dying: number;
  readonly oldestAgeMs: number | null;
  readonly paused: boolean;
  /** `unattendedMs` is longer than the restart of a worker takes. */
  readonly isUnattended: boolean;
  /** Why it hands out no more records; '' = it does. */
  readonly blockedReason: string;
  /** The log's leader does not answer, and these figures are old. */
  readonly isStale?: boolean;
}

export interface ScheduleView extends ScheduleSummary {
  readonly log: string;
  /** The log's leader does not respond, so these values are old or unknown. */
  readonly isStale?: boolean;
}

/** The crons of one log. The fields after `count` describe the cron that is due first. */
export interface CronSummary {
  readonly log: string;
  readonly count: number;
  readonly next: string;
  readonly nextDue: number;
  readonly lateMs: number;
  readonly blocked: string | null;
  /** The log's leader does not respond, so these values are old or unknown. */
  readonly isStale?: boolean;
}

/** Also in /status, so its fields stay. */
export interface CompactionView {
  readonly log: string;
  /** When the leader counted the next three fields, in Unix milliseconds. All four are null before the first count. */
  readonly countedMs: number | null;
  readonly liveKeys: number | null;
  readonly liveBytes: number | null;
  readonly garbageBytes: number | null;
  /** The records that compaction has deleted because they had no key. */
  readonly keylessExpired: number;
  /** The records without a key that it will delete. */
  readonly keylessRetained?: number;
  /** The folders and logs of this node that may have erased values, and that erasure has not reached. */
  readonly otherCopies?: readonly string[];
  /** The nodes that may still have erased values after the deadline. */
  readonly overdueNodes: readonly string[];
  /** Why compaction cannot continue, or ''. Only the leader knows it. */
  readonly failure: string;
  readonly retainMs: number;
  readonly retainBytes: number;
  /** Why a topic's min.compaction.lag.ms does not apply in full, if it does not. */
  readonly unmetLag?: 'inactive' | 'shortened';
  /** The log's leader does not respond, so these values are old. */
  readonly isStale?: boolean;
}

/** A named position below the start of its log. */
export interface OvertakenPosition {
  readonly log: string;
  readonly position: string;
  readonly offset: number;
  readonly logStart: number;
  /** The records from `offset` to `logStart`, which were deleted unread. */
  readonly lost: number;
  /** Whether the log is compacted, so that the lost records may include tombstones. */
  readonly compact: boolean;
  /** Set for a Kafka group that can read on, but may have missed an expired tombstone. `lost` is then 1. */
  readonly mayHaveMissedDeletions?: true;
}

/** An entry in the list of problems, or in the list of notes. */
export interface Finding {
  /** The name of a node or a log, or a queue or a forward to link to. */
  readonly subject:
    | string
    | { readonly log: string; readonly group: string }
    | { readonly log: string; readonly forward: string };
  readonly message: string;
  readonly isNote?: boolean;
}

/** The rows that the reports supply for the whole cluster. */
export interface ReportRows {
  readonly forwards: readonly ForwardView[];
  readonly groups: readonly GroupView[];
  /** Of the logs that have scheduled records. */
  readonly schedules: readonly ScheduleView[];
  readonly crons: readonly CronSummary[];
  readonly compactedLogs: readonly CompactionView[];
}

/** The records of a partition in which a consumer has no position. */
export interface UnreadView {
  readonly log: string;
  readonly position: string;
  readonly unread: number;
  /** If it is false, `unread` is an upper bound. */
  readonly isStartKnown: boolean;
}

export interface Snapshot extends ReportRows {
  readonly unread?: readonly UnreadView[];
  readonly status: {
    readonly node: string;
    readonly version: string;
    readonly uptimeSeconds: number;
    readonly notReady: string | null;
    readonly notes?: readonly string[] | undefined;
    readonly storageReason: string;
    readonly diskProblem?: string | undefined;
    readonly pauseProblem?: string | undefined;
    readonly bucket?: BucketStatus | null | undefined;
    readonly pushes: readonly PushStatus[];
    readonly mirrors: readonly MirrorStatus[];
    readonly clockSuspect: boolean;
    readonly timeMs?: number | undefined;
    readonly stopped: readonly { readonly log: string; readonly reason: string }[];
    readonly senders: readonly {
      readonly log: string;
      readonly origin: string;
      readonly identity: string;
      readonly silentMs: number;
    }[];
    readonly senderCounts: readonly { readonly log: string; readonly count: number }[];
    readonly overtakenPositions?: readonly OvertakenPosition[] | undefined;
    readonly softPositions?:
      | readonly { readonly log: string; readonly position: string; readonly offset: number; readonly lag: number }[]
      | undefined;
    readonly readers: readonly {
      readonly log: string;
      readonly position: string;
      readonly offset: number;
      readonly lag: number;
    }[];
  };
  /** The verdict of the cluster; missing on a single node. */
  readonly isWell?: boolean | undefined;
  readonly catalogLeader: string | undefined;
  readonly nodes: readonly NodeSnapshot[];
  /** Those with a problem first; `logCount` says how many users have in all, without the server's own. */
  readonly logs: readonly LogSnapshot[];
  readonly logCount: number;
  /** The warnings that the server derives from the other fields. */
  readonly findings?: readonly Finding[];
  readonly fsync: Timing;
  readonly loop: Timing;
}

/** The beginning of a key, a value or a header. */
export interface Preview {
  /** In hex if the bytes are binary. */
  readonly text: string;
  readonly isBinary: boolean;
  readonly isCut: boolean;
  /** Of the whole, in bytes. */
  readonly size: number;
}

export interface RecordView {
  readonly offset: number;
  readonly appendTime: number;
  readonly key: Preview | null;
  readonly value: Preview | null;
  /** Present if compaction appended this record. */
  readonly copy?: true;
  /** The first few of `headerCount`. */
  readonly headers: readonly (readonly [name: string, value: Preview])[];
  readonly headerCount: number;
  /** Of key, headers and value. */
  readonly size: number;
}

export const PAGE_LENGTH = 20;
/** Newer records that are shown above one that was looked for. */
export const CONTEXT_LENGTH = 3;

/** The answer to `?log=NAME`: its newest records, those `&before=OFFSET`, or those around `&time=MS`. */
export interface RecordPage {
  readonly logUid: string;
  readonly logStart: number;
  readonly committedEnd: number;
  readonly bytes: number;
  /** The page covers the offsets from `start` up to, but not including, `end`. */
  readonly start: number;
  readonly end: number;
  /** Newest first. */
  readonly records: readonly RecordView[];
  /** The first offset at or after the time that was asked for. */
  readonly found?: number | undefined;
  /** Why some records of the page are missing; '' = none is. */
  readonly fault: string;
}

/** `page` is a string where the records cannot be shown, and says why. */
/** The records of a log, or why they cannot be shown. */
export interface RecordsEvent {
  readonly page: RecordPage | string;
  /** Another token might be allowed to see them. */
  readonly needsToken?: boolean;
}

export type PageEvent = Snapshot | RecordsEvent;
