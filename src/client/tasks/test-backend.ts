// The test mode: keeps jobs in memory, and runs them on demand with the same runner and journal as a worker.
import { randomBytes } from 'node:crypto';
import { RESULT_STATE_NAMES, valueOfResult } from '../../wire/groups/described-status.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { outputKeyOf } from '../../wire/groups/task-format.ts';
import { failureText } from '../groups/error-text.ts';
import { JobError } from '../groups/job-error.ts';
import type { LeaseControl } from '../groups/leases.ts';
import { encodeResult } from '../groups/results.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import { sleep, waitAtMost } from '../groups/timeout.ts';
import type { WaitForJobOptions, WorkOptions } from '../groups/types.ts';
import { performance } from '../timers.ts';
import { type Backend, hasEnded, NO_RESULTS, type QueueDefinition, type TaskRecord } from './backend.ts';
import { asBytes, MemoryStore } from './memory-store.ts';
import { OutputDecoder } from './output.ts';
import { permanentId, runJob } from './runner.ts';
import type { EnqueuedJob, EnqueueOptions, OutputEvent, TaskStatus, TestJob } from './types.ts';
import { fromJson, LOST_HEADER } from './values.ts';

const MAX_ATTEMPTS_DEFAULT = 10;
const POLL_MS = 5;
/** Ends a test whose jobs enqueue each other endlessly. */
const FOLLOW_UP_JOBS_MAX = 10_000;

/** A cancel aborts the signal directly, and the test mode has no timeouts. */
const TEST_LEASE: LeaseControl = {
  check: async () => undefined,
  watch: () => undefined,
  waitFor: (work, maxMs) => waitAtMost(work, maxMs),
};

interface Entry {
  readonly offset: number;
  readonly appendTime: number;
  readonly record: TaskRecord;
  readonly options: EnqueueOptions;
  readonly canceled: AbortController;
  readonly status: { -readonly [Key in keyof TaskStatus]: TaskStatus[Key] };
}

export class TestBackend implements Backend {
  readonly #queue: QueueDefinition;
  readonly #logUid = randomBytes(16).toString('hex');
  readonly #store = new MemoryStore();
  readonly #entries = new Map<string, Entry>();
  readonly #byIdempotencyKey = new Map<string | undefined, Entry>();
  #fence = 0;
  /** Set when the test mode has ended, so that no wait outlives its test. */
  isClosed = false;

  constructor(queue: QueueDefinition) {
    this.#queue = queue;
  }

  jobs(): TestJob[] {
    return Array.from(this.#entries.values(), ({ offset, record, options, status }) => {
      const { task, [LOST_HEADER]: _lost, ...headers } = Object.fromEntries(record.headers);
      const decoder = new OutputDecoder();
      const records = this.#store.recordsOf(outputKeyOf(this.#logUid, offset));
      const output: unknown[] = [];
      for (const event of records.flatMap((stored) => [...decoder.decode(stored)])) {
        if (event.type === 'value') output.push(event.value);
        else output.length = 0;
      }
      const { afterMs = null, at = null } = options;
      return {
        ...status,
        task: task!,
        input: fromJson(record.value),
        key: record.key,
        headers,
        afterMs,
        at,
        output,
      };
    });
  }

  async run(id?: string): Promise<void> {
    if (id !== undefined && !this.#entries.has(id)) throw new TypeError(`the test queue has no job ${id}`);
    const sizeMax = this.#entries.size + FOLLOW_UP_JOBS_MAX;
    for (const entry of id === undefined ? this.#entries.values() : [this.#entries.get(id)!]) {
      if (entry.offset >= sizeMax)
        throw new RangeError(
          `the jobs have enqueued over ${FOLLOW_UP_JOBS_MAX} more jobs; use run(id) to run one`,
        );
      if (!hasEnded(entry.status.state) && entry.status.state !== 'running') await this.#attempt(entry);
    }
  }

  async enqueue(record: TaskRecord, options: EnqueueOptions): Promise<EnqueuedJob> {
    const { afterMs, at, idempotencyKey } = options;
    const first = this.#byIdempotencyKey.get(idempotencyKey);
    if (first !== undefined) {
      const content = ({ value, key, headers }: TaskRecord): string =>
        JSON.stringify([value, key, headers[0]]);
      if (content(first.record) !== content(record))
        throw new ProtocolError(ErrorCode.IDEMPOTENCY_KEY_REUSED);
      return { id: first.status.id, duplicate: true };
    }
    const offset = this.#entries.size;
    const appendTime = Date.now();
    const id = permanentId(this.#logUid, offset);
    const dueAt = afterMs === undefined ? (at?.valueOf() ?? null) : appendTime + afterMs;
    const state = dueAt === null ? 'waiting' : 'scheduled';
    const status: TaskStatus = { id, state, attempts: 0, error: null, dueAt, resultError: null };
    const entry = { offset, appendTime, record, options, status, canceled: new AbortController() };
    this.#entries.set(id, entry);
    if (idempotencyKey !== undefined) this.#byIdempotencyKey.set(idempotencyKey, entry);
    return { id, duplicate: false };
  }

  async status(id: string, { maxWaitMs = Infinity, signal }: WaitForJobOptions): Promise<TaskStatus | null> {
    const status = this.#entries.get(id)?.status;
    if (status === undefined) return null;
    const untilMs = performance.now() + maxWaitMs;
    while (!hasEnded(status.state) && performance.now() < untilMs) await this.#pause(signal);
    if (status.state !== 'done' || this.#queue.settings.resultsMs) return { ...status };
    const { result: _result, ...rest } = status;
    return { ...rest, resultError: NO_RESULTS };
  }

  async cancel(id: string): Promise<boolean> {
    const entry = this.#entries.get(id);
    if (entry === undefined || hasEnded(entry.status.state)) return false;
    entry.status.state = 'canceled';
    entry.canceled.abort();
    return true;
  }

  async *output(id: string, signal: AbortSignal): AsyncGenerator<OutputEvent> {
    const entry = this.#entries.get(id);
    const decoder = new OutputDecoder();
    for (let next = 0; entry !== undefined;) {
      const record = this.#store.recordsOf(outputKeyOf(this.#logUid, entry.offset))[next];
      if (record !== undefined) {
        next += 1;
        yield* decoder.decode(record);
      } else if (hasEnded(entry.status.state)) break;
      else await this.#pause(signal);
    }
    yield decoder.end(entry?.status ?? null);
  }

  async setup(): Promise<void> {}

  work({ untilEmpty, signal }: WorkOptions & { signal: AbortSignal }): Promise<void> {
    return untilEmpty ? this.run() : new Promise((resolve) => whenAborted(signal, resolve));
  }

  async #pause(signal: AbortSignal | undefined): Promise<void> {
    if (this.isClosed || signal?.aborted) throw new ProtocolError(ErrorCode.CANCELED);
    await sleep(POLL_MS, signal);
  }

  async #attempt({ offset, appendTime, record, status, canceled: { signal } }: Entry): Promise<void> {
    const { maxAttempts = MAX_ATTEMPTS_DEFAULT } = this.#queue.settings;
    const source = { logUid: this.#logUid, openStore: () => this.#store, leaseOf: () => TEST_LEASE };
    const claim = {
      log: this.#queue.name,
      attempt: ++status.attempts,
      maxAttempts,
      fence: ++this.#fence,
      signal,
    };
    status.state = 'running';
    status.dueAt = null;
    try {
      const value = await runJob(this.#queue, source, { ...asBytes(record), offset, appendTime }, claim);
      if (signal.aborted) return;
      const encoded = encodeResult(value, () => status.id);
      status.state = 'done';
      status.error = null;
      status.result = valueOfResult(encoded);
      if (RESULT_STATE_NAMES[encoded.resultKind] === 'missing')
        status.resultError = encoded.result.toString();
    } catch (error) {
      if (signal.aborted) return;
      const action = error instanceof JobError ? error.action : 'again';
      if (action === 'snooze' || action === 'release') status.attempts -= 1;
      else status.error = failureText(error);
      status.state = action === 'dead' || status.attempts >= maxAttempts ? 'dead' : 'retrying';
      throw error;
    }
  }
}
