// The test mode: keeps jobs in memory, and runs them on demand with the same runner and journal as a worker.
import { randomBytes } from 'node:crypto';
import { RESULT_STATE_NAMES, valueOfResult } from '../../wire/groups/described-status.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { outputKeyOf } from '../../wire/groups/task-format.ts';
import { LocalCode, LocalError } from '../errors.ts';
import { failureText } from '../groups/error-text.ts';
import { JobError } from '../groups/job-error.ts';
import { type LeaseControl, timeoutText } from '../groups/leases.ts';
import { encodeResult } from '../groups/results.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import { graceMsOf, isFinalError, sleep, waitAtMost, withTimeout } from '../groups/timeout.ts';
import type { WaitForJobOptions, WorkOptions } from '../groups/types.ts';
import { performance } from '../timers.ts';
import {
  type Backend,
  hasEnded,
  NO_RESULTS,
  type QueueDefinition,
  type Submission,
  type TaskRecord,
} from './backend.ts';
import { asBytes, MemoryStore } from './memory-store.ts';
import { OutputDecoder } from './output.ts';
import { permanentId, runDeadHook, runJob } from './runner.ts';
import type { EnqueuedJob, OutputEvent, TaskStatus, TestJob } from './types.ts';
import { fromJson, LOST_HEADER } from './values.ts';

const MAX_ATTEMPTS_DEFAULT = 10;
const POLL_MS = 5;
/** Ends a test whose jobs enqueue each other endlessly. */
const FOLLOW_UP_JOBS_MAX = 10_000;

/** A cancel and a task's timeout abort the signal directly. */
const TEST_LEASE: LeaseControl = {
  check: async () => undefined,
  watch: () => undefined,
  waitFor: (work, maxMs) => waitAtMost(work, maxMs),
};

interface Entry {
  readonly offset: number;
  readonly appendTime: number;
  readonly record: TaskRecord;
  readonly options: Submission;
  /** True from the job's death until its hook `onDead` has succeeded. */
  isUnreported?: boolean;
  readonly canceled: AbortController;
  readonly status: { -readonly [Key in keyof TaskStatus]: TaskStatus[Key] };
}

export class TestBackend implements Backend {
  readonly #queue: QueueDefinition;
  readonly #logUid = randomBytes(16).toString('hex');
  readonly #store = new MemoryStore();
  readonly #entries = new Map<string, Entry>();
  readonly #byIdempotencyKey = new Map<string | undefined, Entry>();
  readonly #byDebounceKey = new Map<string, Entry>();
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
      try {
        if (!hasEnded(entry.status.state) && entry.status.state !== 'running') await this.#attempt(entry);
      } finally {
        if (entry.isUnreported) await this.#reportDeath(entry);
      }
    }
  }

  async enqueue(record: TaskRecord, options: Submission): Promise<EnqueuedJob> {
    const { afterMs, at, idempotencyKey, debounce } = options;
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
    if (debounce !== undefined)
      this.#debounce(JSON.stringify([record.headers[0], record.key, debounce.key]), entry);
    return { id, duplicate: false };
  }

  /** No time passes in the test mode, so a burst lasts until its job runs. */
  #debounce(key: string, entry: Entry): void {
    const earlier = this.#byDebounceKey.get(key);
    if (earlier?.status.state === 'scheduled') earlier.status.state = 'canceled';
    this.#byDebounceKey.set(key, entry);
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

  async #reportDeath(entry: Entry): Promise<void> {
    const { record, status } = entry;
    const death = { id: status.id, error: status.error ?? '', attempts: status.attempts, diedAt: Date.now() };
    // The hook may call `run` itself.
    entry.isUnreported = false;
    await runDeadHook(this.#queue, record.headers[0]![1], asBytes(record), death).catch((error: unknown) => {
      entry.isUnreported = true;
      throw error;
    });
  }

  async #attempt(entry: Entry): Promise<void> {
    const { offset, appendTime, record, status } = entry;
    const { signal } = entry.canceled;
    const limits = this.#queue.tasks.get(record.headers[0]![1])?.limits;
    const maxAttempts = Math.min(
      this.#queue.settings.maxAttempts ?? MAX_ATTEMPTS_DEFAULT,
      limits?.maxAttempts ?? Infinity,
    );
    const source = { logUid: this.#logUid, openStore: () => this.#store, leaseOf: () => TEST_LEASE };
    const claim = {
      log: this.#queue.name,
      attempt: ++status.attempts,
      maxAttempts,
      fence: ++this.#fence,
    };
    status.state = 'running';
    status.dueAt = null;
    try {
      const value = await withTaskTimeout(limits?.timeoutMs ?? Infinity, signal, (signal) =>
        runJob(this.#queue, source, { ...asBytes(record), offset, appendTime }, { ...claim, signal }),
      );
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
      entry.isUnreported = status.state === 'dead';
      throw error;
    }
  }
}

/** As in a worker, the signal is aborted at the timeout, and a handler that ignores it is abandoned later. */
async function withTaskTimeout(
  afterMs: number,
  canceled: AbortSignal,
  run: (signal: AbortSignal) => Promise<unknown>,
): Promise<unknown> {
  if (afterMs === Infinity) return run(canceled);
  const timeout = new AbortController();
  const expire = (): Error => {
    timeout.abort(new LocalError(LocalCode.TIMED_OUT, timeoutText('task', afterMs), 'none'));
    return timeout.signal.reason;
  };
  const work = run(AbortSignal.any([canceled, timeout.signal]));
  return withTimeout(work, { afterMs, graceMs: graceMsOf(afterMs), expire }).catch((error) => {
    throw timeout.signal.aborted && !isFinalError(error) ? timeout.signal.reason : error;
  });
}
