// Reads what the earlier attempts of a job have stored. docs/reference/tasks.md describes the records.
import { U16_MAX } from '../../wire/limits.ts';
import { checkpointKeyOf, headerText, outputKeyOf } from '../../wire/groups/task-format.ts';
import type { LeaseControl } from '../groups/leases.ts';
import type { LogRecord } from '../types.ts';
import type { Loss } from './lost-fields.ts';

/** The size of the first page of output whose steps have no count. */
const UNCOUNTED_PAGE_SIZE = 64;

export type StoredRecord = Pick<LogRecord, 'offset' | 'value' | 'headers'>;

export interface JournalRecord {
  readonly key: string;
  readonly value: string;
  readonly headers?: readonly (readonly [string, string])[];
}

export interface OutputValue {
  readonly json: string;
  /** Describes what JSON has removed, if anything. */
  readonly lost: string | null;
}

export interface JournalPage {
  readonly records: readonly StoredRecord[];
  readonly nextOffset: number;
  readonly logStart: number;
}

/** The port to the log that stores checkpoints and output. */
export interface JournalStore {
  /** Reads a key linearizably, by default from the log's start. With `maxRecords`, returns only one page. */
  read(key: string, from?: number, maxRecords?: number): Promise<JournalPage>;
  /** Returns a key's newest record, if any. Unlike `read`, it never creates the log. */
  readLast(key: string): Promise<StoredRecord | null>;
  /** Appends atomically. Rejects with the code KEY_CHANGED if a key has a record at its offset or later. */
  append(records: JournalRecord[], unchangedSince: Record<string, number>): Promise<{ nextOffset: number }>;
  /** Returns true if retention may have deleted records that were appended at this time. */
  hasExpired(appendTime: number): Promise<boolean>;
  /** A monotonic clock. */
  nowMs(): number;
}

export interface JournalJob {
  readonly queue: string;
  readonly task: string;
  /** The uid of the queue's log. Fences are comparable only under one uid, because a restore can lower them. */
  readonly logUid: string;
  readonly offset: number;
  readonly appendTime: number;
  /** The key and value of the job's record. */
  readonly key?: Buffer | null;
  readonly value?: Buffer | null;
  /** Replaces the offset and append time in the idempotency keys of a delayed job. */
  readonly nonce?: string | null;
  readonly fence: number;
  readonly signal: AbortSignal;
  readonly lease: LeaseControl;
  /** Emits only the first warning with each `topic`. */
  warnOnce(message: string, topic: string): void;
}

export interface StepCheckpoint {
  readonly seq: number;
  readonly step: string;
  readonly value?: unknown;
  readonly lost?: readonly Loss[];
  /** The number of output values that name the step. Release 0.6 writes neither this nor the next fields. */
  readonly emitted?: number;
  /** An offset at or before the first of those values. */
  readonly from?: number;
  readonly nested?: boolean;
  /** True if the output consisted exactly of the values of all stored top-level steps. */
  readonly outputComplete?: boolean;
}

export interface StoredError {
  readonly name: string;
  readonly message: string;
  readonly fields?: Readonly<Record<string, unknown>>;
}

interface MarkCheckpoint {
  readonly seq: number;
  readonly fence: number;
  readonly logUid: string;
}

/** It repeats the attempt's mark, because release 0.10 reads every record without `step` as a mark. */
interface FailureCheckpoint extends MarkCheckpoint {
  readonly failed: string;
  /** Null voids the stored failure. */
  readonly error: StoredError | null;
}

export type Checkpoint = MarkCheckpoint | StepCheckpoint | FailureCheckpoint;

/** An earlier attempt, with the steps that it stored. */
export interface Mark {
  readonly offset: number;
  readonly outputKey: string;
  readonly steps: StoredStep[];
}

export interface StoredStep {
  readonly name: string;
  /** The JSON text of the step's record. */
  readonly record: string;
  readonly offset: number;
  readonly mark: Mark;
  /** Null if the record has no count. */
  readonly emitted: number | null;
  readonly from: number;
  readonly isNested: boolean;
}

export interface History {
  readonly steps: ReadonlyMap<string, StoredStep>;
  /** The caught failures, by the name of their step. */
  readonly failures: ReadonlyMap<string, StoredError>;
  /** False if a checkpoint may have been deleted. */
  readonly isComplete: boolean;
  /** True if a later attempt has marked the job. */
  readonly isSuperseded: boolean;
  /** The offset of the last step's record, if the job's current output key was complete at that point. */
  readonly outputCompleteAt: number | null;
  readonly nextSeq: number;
  readonly nextOffset: number;
}

export async function readHistory(store: JournalStore, job: JournalJob): Promise<History> {
  const { records, nextOffset, logStart } = await store.read(checkpointKeyOf(job.offset, job.appendTime));
  const outputKey = outputKeyOf(job.logUid, job.offset);
  const steps = new Map<string, StoredStep>();
  const failures = new Map<string, StoredError>();
  let mark: Mark = { offset: 0, outputKey: '', steps: [] };
  let outputCompleteAt: number | null = null;
  let isSuperseded = false;
  let nextSeq = 0;
  for (const { offset, value } of records) {
    const record = String(value);
    const checkpoint = JSON.parse(record) as Checkpoint;
    nextSeq = checkpoint.seq + 1;
    if ('step' in checkpoint) {
      const { step: name, emitted = null, from = mark.offset, nested: isNested = false } = checkpoint;
      const step = { name, record, offset, mark, emitted, from, isNested };
      steps.set(name, step);
      failures.delete(name);
      mark.steps.push(step);
      outputCompleteAt = checkpoint.outputComplete && mark.outputKey === outputKey ? offset : null;
    } else if ('failed' in checkpoint) {
      if (checkpoint.error === null) failures.delete(checkpoint.failed);
      else failures.set(checkpoint.failed, checkpoint.error);
    } else {
      isSuperseded ||= checkpoint.logUid === job.logUid && checkpoint.fence > job.fence;
      mark = { offset, outputKey: outputKeyOf(checkpoint.logUid, job.offset), steps: [] };
    }
  }
  // The skipped number records the gap. Otherwise this attempt's mark would look like a complete history.
  if (records.length === 0 && logStart > 0 && (await store.hasExpired(job.appendTime))) nextSeq = 1;
  const isComplete = nextSeq === records.length;
  if (!isComplete) outputCompleteAt = null;
  return { steps, failures, isComplete, isSuperseded, outputCompleteAt, nextSeq, nextOffset };
}

/**
 * Returns the values that each step of one attempt emitted. The pages start small and end at the last of these
 * values, so the cost does not depend on the output of other attempts. A trim makes the read fail.
 */
export async function readStepOutput(store: JournalStore, mark: Mark): Promise<Map<string, OutputValue[]>> {
  const steps = mark.steps.filter(({ emitted }) => emitted !== 0);
  const ends = new Map(steps.map(({ name, offset }) => [name, offset]));
  const output = new Map(steps.map(({ name }) => [name, [] as OutputValue[]]));
  let from = steps.reduce((lowest, step) => Math.min(lowest, step.from), Infinity);
  let unread = steps.reduce((sum, { emitted }) => sum + (emitted ?? Infinity), 0);
  // The extra record is the reset that may precede the first value.
  let pageSize = unread === Infinity ? UNCOUNTED_PAGE_SIZE : unread + 1;
  while (unread > 0 && from < steps.at(-1)!.offset) {
    const page = await store.read(mark.outputKey, from, Math.min(pageSize, U16_MAX));
    for (const { offset, value, headers } of page.records) {
      for (const name of JSON.parse(headerText(headers, 'steps') ?? '[]') as string[]) {
        if (offset >= (ends.get(name) ?? 0)) continue;
        output.get(name)!.push({ json: String(value), lost: headerText(headers, 'lost') });
        unread -= 1;
      }
    }
    from = page.nextOffset;
    if (page.records.length === pageSize) pageSize *= 2;
  }
  return output;
}
