// The fields that the dashboard reads from the JSON API's responses.
import type { ForwardStatistics, GroupStatistics } from '../../wire/statistics.ts';
import type { Encoded } from '../value.ts';

export interface Group extends GroupStatistics {
  readonly log: string;
  readonly group: string;
  readonly byKey: boolean;
  readonly leaseMs: number;
  readonly maxAttempts: number;
  readonly delayMs: number;
  readonly maxDelayMs: number;
  readonly deadLog: string;
  readonly paused: boolean;
  readonly maxHeld: number;
  readonly maxHeldPerKey: number;
  readonly fair: boolean;
  readonly lanes: readonly Lane[];
  readonly readAheadPaused: string | null;
  readonly rateLimit: number;
  readonly ratePerMs: number;
  readonly timeoutMs: number;
  readonly resultsMs: number;
  readonly isolation: boolean;
  readonly labels: Readonly<Record<string, string>>;
  readonly blocked: string | null;
  readonly workers: readonly {
    readonly name: string;
    readonly identity: string;
    readonly held: number;
    readonly silentMs: number;
  }[];
}

export interface Job {
  readonly offset: number;
  readonly state: 'not-reached' | 'waiting' | 'held' | 'delayed' | 'dying' | 'dead' | 'finished';
  readonly attempts: number;
  readonly leftMs: number;
  readonly blocks: number;
  readonly worker: string | null;
  readonly heldSince: number | null;
  readonly diedAt: number | null;
  readonly letterOffset: number | null;
  readonly reason: string | null;
  readonly error: string;
}

export interface JobStatus extends Job {
  readonly outcome: 'done' | 'dead' | 'canceled' | 'discarded' | 'lost' | 'unknown' | null;
  readonly resultState: 'present' | 'empty' | 'missing' | 'forbidden' | null;
  readonly resultError: string | null;
  readonly claimedAt: number | null;
  readonly settledAt: number | null;
  readonly snoozeReason?: string;
  readonly resultBase64?: string;
  /** The source text of the response's field `result`. */
  readonly resultJson?: string | undefined;
}

export interface JobKey {
  readonly key: string | null;
  readonly keyBase64?: string;
  readonly keyTruncated?: boolean;
}

export interface Lane extends JobKey {
  readonly waiting: number;
  readonly running: number;
}

export type FoundJob = Job & JobKey;

export interface SearchPage {
  readonly jobs: readonly FoundJob[];
  readonly scanned: number;
  readonly next: string | null;
}

export interface SummaryPage {
  readonly count: number;
  readonly causes: readonly { readonly cause: string; readonly count: number }[];
  readonly selection: string | null;
  readonly next: string | null;
}

export interface BulkResult {
  readonly changed: number;
  readonly skipped: number;
  /** The selection of the jobs that the request did not reach. */
  readonly rest: string | null;
  readonly blocked: string | null;
}

export interface Content {
  readonly key?: Encoded;
  readonly headers?: readonly (readonly [string, Encoded])[];
  readonly value: Encoded | null;
}

export interface RecordList {
  readonly records: readonly (Content & { readonly offset: number; readonly appendTime: number })[];
  readonly nextOffset: number;
  readonly logStart: number;
  readonly committedEnd: number;
  readonly upToDate: boolean;
}

export interface ScheduledPage {
  readonly pending: number;
  readonly blocked: string | null;
  readonly records: readonly (Content & { readonly id: number; readonly due: number })[];
  readonly cursor: string | null;
}

export interface JobPage {
  readonly jobs: readonly Job[];
  readonly next: number | null;
}

export interface Forward extends ForwardStatistics {
  readonly name: string;
  readonly log: string;
  readonly target: string;
  readonly deadLetterLog: string;
  readonly state: string;
  readonly lastError: string;
}

export interface Letter {
  readonly letter: number;
  readonly offset: number;
  readonly deadAt: number;
  readonly reason: string;
  readonly status: string;
  readonly answer: string;
  readonly isQueued: boolean;
}

export interface LetterPage {
  readonly letters: readonly Letter[];
  readonly next: number | null;
}
