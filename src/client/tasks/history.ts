// Reads what the earlier attempts of a job have stored. docs/reference/tasks.md describes the records.
import { checkpointKeyOf, headerText, outputKeyOf } from '../../wire/task-format.ts';
import type { LogRecord } from '../types.ts';
import { fromJson } from './values.ts';

export type StoredRecord = Pick<LogRecord, 'offset' | 'value' | 'headers'>;

export interface JournalRecord {
  readonly key: string;
  readonly value: string;
  readonly headers?: readonly (readonly [string, string])[];
}

export interface JournalPage {
  readonly records: readonly StoredRecord[];
  readonly nextOffset: number;
  readonly logStart: number;
}

/** The port to the log that stores checkpoints and output. */
export interface JournalStore {
  /** Reads a key linearizably, by default from the log's start. */
  read(key: string, from?: number): Promise<JournalPage>;
  /** Appends atomically. Rejects with the code KEY_CHANGED if a key has a record at its offset or later. */
  append(records: JournalRecord[], unchangedSince: Record<string, number>): Promise<{ nextOffset: number }>;
  /** Returns true if retention may have deleted records that were appended at this time. */
  hasExpired(appendTime: number): Promise<boolean>;
  /** A monotonic clock. */
  nowMs(): number;
}

export interface JournalJob {
  readonly queue: string;
  /** The uid of the queue's log. Fences are comparable only under one uid, because a restore lowers them. */
  readonly logUid: string;
  readonly offset: number;
  readonly appendTime: number;
  /** The key and value of the job's record. */
  readonly key?: Buffer | null;
  readonly value?: Buffer | null;
  /** Replaces the offset and append time in the idempotency keys of a delayed job. */
  readonly nonce?: string | null;
  readonly fence: number;
  readonly signal?: AbortSignal | undefined;
}

export type Checkpoint =
  | { readonly seq: number; readonly fence: number; readonly logUid: string }
  | { readonly seq: number; readonly step: string; readonly value?: unknown };

interface StoredStep {
  readonly value: unknown;
  /** The JSON texts that the step emitted in the attempt that stored it. */
  readonly output: string[];
  readonly outputKey: string;
  readonly markOffset: number;
  readonly offset: number;
}

export interface History {
  readonly steps: ReadonlyMap<string, StoredStep>;
  /** False if a checkpoint may have been deleted. */
  readonly isComplete: boolean;
  /** True if a later attempt has marked the job. */
  readonly isSuperseded: boolean;
  readonly nextSeq: number;
  readonly nextOffset: number;
}

export async function readHistory(store: JournalStore, job: JournalJob): Promise<History> {
  const { records, nextOffset, logStart } = await store.read(checkpointKeyOf(job.offset, job.appendTime));
  const steps = new Map<string, StoredStep>();
  let mark = { outputKey: '', markOffset: 0 };
  let isSuperseded = false;
  let nextSeq = 0;
  for (const { offset, value } of records) {
    const checkpoint = fromJson(value) as Checkpoint;
    nextSeq = checkpoint.seq + 1;
    if ('step' in checkpoint) {
      steps.set(checkpoint.step, { value: checkpoint.value, output: [], offset, ...mark });
    } else {
      isSuperseded ||= checkpoint.logUid === job.logUid && checkpoint.fence > job.fence;
      mark = { outputKey: outputKeyOf(checkpoint.logUid, job.offset), markOffset: offset };
    }
  }
  // The skipped number records the gap. Otherwise this attempt's mark would look like a complete history.
  if (records.length === 0 && logStart > 0 && (await store.hasExpired(job.appendTime))) nextSeq = 1;
  const isComplete = nextSeq === records.length && (await addOutput(store, steps, records[0]?.offset ?? 0));
  return { steps, isComplete, isSuperseded, nextSeq, nextOffset };
}

/** Returns false if the log has been trimmed past `firstOffset` since the checkpoints were read. */
async function addOutput(
  store: JournalStore,
  steps: History['steps'],
  firstOffset: number,
): Promise<boolean> {
  for (const key of new Set(Array.from(steps.values(), (step) => step.outputKey))) {
    const { records, logStart } = await store.read(key);
    if (logStart > firstOffset) return false;
    for (const { offset, value, headers } of records) {
      for (const name of JSON.parse(headerText(headers, 'steps') ?? '[]') as string[]) {
        const step = steps.get(name);
        if (step && offset > step.markOffset && offset < step.offset) step.output.push(String(value));
      }
    }
  }
  return true;
}
