// The log that most features of the combined simulation write to or consume. A reader lists its records, and
// an operator trims it. Every acknowledged job must be in the log, and consumers must account for every record.
import { walkBatches } from '../../../src/client/batches.ts';
import type { LogRecord } from '../../../src/client/types.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { trimRequest, trimResponse } from '../../../src/wire/messages.ts';
import { From, Op } from '../../../src/wire/ops.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { demand } from '../core/failure.ts';
import type { Feature, Mix } from './mix.ts';
import type { Span, Timeline } from './timeline.ts';

export const JOBS = 'jobs';
const TRIM = { op: Op.TRIM, request: trimRequest, response: trimResponse, retry: 'certain' } as const;

export interface Job {
  readonly id: string;
  readonly offset: number;
  readonly value: string;
  readonly record: LogRecord;
  /** The read that returned the record. */
  readonly read: Span;
}

/** Includes the value, because offsets are reused after a rollback. */
export function jobId({ offset, value }: { offset: number; value?: Uint8Array | null }): string {
  return `${value}@${offset}`;
}

export class JobLog implements Feature {
  readonly logs = [JOBS];
  readonly replaceableLogs = [JOBS];
  readonly timeline: Timeline;
  readonly #mix: Mix;
  readonly #jobs: Job[] = [];
  readonly #expected: { value: string; ack: Span }[] = [];
  readonly #trims: { offset: number; sentMs: number }[] = [];
  #cursor: { logUid: Buffer; offset: number; sinceMs: number } | null = null;

  constructor(mix: Mix) {
    this.#mix = mix;
    this.timeline = mix.timeline(JOBS);
  }

  /** The jobs that certainly belong to the log's current history, including trimmed ones. */
  get jobs(): Job[] {
    const kept = this.#jobs.filter(({ read }) => this.timeline.isKept(read));
    return [...new Map(kept.map((job) => [job.id, job])).values()];
  }

  /** Pins the log's uid, so that a delayed request cannot change a log that has replaced it. */
  get ref(): { log: string; logUid: Buffer | undefined } {
    return { log: JOBS, logUid: this.#cursor?.logUid };
  }

  /** Requires a record with this value at the end of the run, unless the request is rolled back. */
  expect(value: string, ack: Span): void {
    this.#expected.push({ value, ack });
    this.#mix.stage.counters.recordsAcked++;
  }

  mayBeTrimmed({ offset }: Job): boolean {
    return this.#trims.some((trim) => offset < trim.offset && this.timeline.mayBeKept(trim.sentMs));
  }

  async setUp(): Promise<void> {
    await this.#mix.createLog(JOBS);
    // A forward that creates the log turns drop-read on. This position keeps the records for the reader.
    await this.#mix.retry(async (logs) => {
      const { logStart } = await logs.confirmedState({ log: JOBS });
      await logs.putPosition({ log: JOBS }, 'reader', logStart, NONE);
    });
  }

  start(): void {
    this.#mix.whileFaulty(600, () => this.#read());
    if (this.#mix.prng.chance(0.5)) this.#mix.whileFaulty(20_000, () => this.#trim());
  }

  async finish(): Promise<void> {
    await this.readToEnd();
    const trimmed = this.#jobs.filter((job) => this.mayBeTrimmed(job));
    const values = new Set([...this.jobs, ...trimmed].map(({ value }) => value));
    for (const { value, ack } of this.#expected) {
      const isAccountedFor = values.has(value) || !this.timeline.isKept(ack);
      demand(isAccountedFor, 'job lost', () => `${value} was acknowledged, and is not in the log`);
    }
  }

  async readToEnd(): Promise<void> {
    while (!(await this.#read())) await this.#mix.sleepUpTo(100);
  }

  /** Resolves with true if the read reached the end of the log. */
  async #read(): Promise<boolean> {
    if (this.timeline.hasRollbackSince(this.#cursor?.sinceMs ?? 0)) this.#cursor = null;
    const read = await this.#mix.call((logs) => this.#fetch(logs));
    if (read === null || !this.timeline.isKept(read)) return false;
    const { logUid, records, offset, isAtEnd } = read.value;
    const known = new Map(this.jobs.map((job) => [job.offset, job.id]));
    for (const record of records) {
      const id = jobId(record);
      const earlier = known.get(record.offset) ?? id;
      demand(earlier === id, 'job lost', () => `${id} has replaced ${earlier}`);
      this.#jobs.push({ id, offset: record.offset, value: String(record.value), record, read });
    }
    this.#cursor = { logUid, offset, sinceMs: read.sentMs };
    return isAtEnd;
  }

  async #fetch(logs: Logs) {
    const { logUid, logStart, nextOffset } = await logs.confirmedState({ log: JOBS });
    let offset = Math.max(logStart, this.#cursor?.offset ?? 0);
    const start = { from: From.OFFSET, value: offset };
    const { batches } = await logs.read({ log: JOBS, logUid }, start, { maxBytes: 1 << 19, waitMs: 0 });
    const records: LogRecord[] = [];
    for (const bytes of batches) {
      const walk = walkBatches(Buffer.from(bytes), 0, bytes.length, offset);
      for (const span of walk.spans) records.push(...(await span.records()));
      offset = walk.nextOffset;
    }
    return { logUid, records, offset, isAtEnd: offset >= nextOffset };
  }

  /** Trims only records that the reader has listed. */
  async #trim(): Promise<void> {
    const mix = this.#mix;
    if (this.#cursor === null || this.timeline.hasRollbackSince(this.#cursor.sinceMs)) return;
    const offset = Math.max(0, this.#cursor.offset - mix.prng.pick([0, 5, 30]));
    this.#trims.push({ offset, sentMs: mix.nowMs });
    mix.note('trim', `to ${offset}`);
    await mix.call((logs) => logs.invoke(TRIM, { ...this.ref, offset }));
  }
}
