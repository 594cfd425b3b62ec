// The handler of a push's worker. It sends one job, and reports the outcome to the breaker, the concurrency limit
// and the counters.
//
// Invariant: a job is done only after a complete 2xx response, and a job that was not sent uses no attempt.
import { LocalCode } from '../../client/errors.ts';
import { JobError } from '../../client/groups/job-error.ts';
import { resultOfBody } from '../../client/groups/results.ts';
import type { Job } from '../../client/groups/types.ts';
import type { LogRecord } from '../../client/types.ts';
import { UpstreamTimeout } from '../../outbound/timeout.ts';
import { saltAt } from '../../wire/groups/id-salt.ts';
import { CONNECT_MS_MAX } from './breaker.ts';
import type { GatedRequests, Gates } from './claims.ts';
import { type EndedRequest, mayReportCrash, type Overload } from './concurrency.ts';
import { TOGETHER_MS } from './crash-suspects.ts';
import { type Endpoint, NotSent, type PushResponse } from './endpoint.ts';
import { NO_KEY } from './failing-keys.ts';
import type { FailedAttempt } from './failure-log.ts';
import { jobErrorOf, overloadOf, summaryOf } from './response.ts';
import type { PushResult } from './status.ts';

/** The time that a request may take if the group has no timeout. */
const TIMEOUT_MS_DEFAULT = 600_000;
const RESULTS = { again: 'failed', snooze: 'snoozed', dead: 'dead', release: 'released' } as const;

interface SenderEvents {
  failed(failure: FailedAttempt): void;
  /** Called when a backoff may have begun or ended. */
  changed(): void;
}

interface Delivery extends EndedRequest {
  readonly keyHash: number;
  readonly job: Job;
  readonly requests: GatedRequests;
}

export class Sender {
  readonly results: Record<PushResult, number> = { done: 0, failed: 0, snoozed: 0, dead: 0, released: 0 };
  openRequests = 0;
  /** The error of the last request, with and without the response body. Null if the request succeeded. */
  lastFailure: { readonly message: string; readonly summary: string } | null = null;
  readonly #endpoint: Endpoint;
  readonly #gates: Gates;
  readonly #events: SenderEvents;
  /** The requests that broke within the last TOGETHER_MS. */
  readonly #broken = new Set<{ readonly delivery: Delivery; readonly atMs: number }>();

  constructor(endpoint: Endpoint, gates: Gates, events: SenderEvents) {
    this.#endpoint = endpoint;
    this.#gates = gates;
    this.#events = events;
  }

  /** Resolves with the job's result if the job is done. Otherwise it throws the JobError that settles the job. */
  async send(record: LogRecord, job: Job, requests: GatedRequests): Promise<unknown> {
    if (this.#gates.isPaused()) throw this.#released('the application is stopping');
    const { log, group, keepsResults } = requests;
    const { attempt, maxAttempts } = job;
    const timeoutMs = requests.timeoutMs || TIMEOUT_MS_DEFAULT;
    // The job must be released before the group's timeout, which would use up the attempt.
    const connectMs = Math.min(CONNECT_MS_MAX, Math.floor(timeoutMs / 2));
    const { keyHash, wasInterrupted } = requests.factsOf(job.fence);
    const idSalt = saltAt(requests.idSalt, record.offset);
    const startedMs = performance.now();
    const openBefore = this.openRequests++;
    const response = await this.#endpoint
      .post({ log, group, record, idSalt, attempt, maxAttempts }, { connectMs, timeoutMs, keepsResults, job })
      .catch((error: Error) => error);
    this.openRequests--;
    const isConcurrent = openBefore > 0 || this.openRequests > 0;
    const delivery = {
      offset: record.offset,
      keyHash,
      wasInterrupted,
      startedMs,
      timeoutMs,
      isConcurrent,
      job,
      requests,
    };
    if (response instanceof Error) throw await this.#withoutResponse(delivery, response);
    this.#gates.breaker.responded();
    const failure = jobErrorOf(response);
    if (failure !== null) throw await this.#rejected(delivery, response, failure);
    this.results.done++;
    this.lastFailure = null;
    this.#handled(delivery, true);
    if (!keepsResults) return undefined;
    this.#gates.memory.noteResult(response.body.length);
    return resultOfBody(response.contentType, response.body);
  }

  async #withoutResponse(delivery: Delivery, error: Error): Promise<JobError> {
    const { signal } = delivery.job;
    if (error instanceof NotSent) {
      if (!signal.aborted) this.#gates.breaker.trip(error);
      return this.#released(error.message);
    }
    const isTimeout = error instanceof UpstreamTimeout || signal.reason?.code === LocalCode.TIMED_OUT;
    if (!isTimeout && this.#gates.isPaused()) {
      // `sidelog run` has stopped the application, which is not the job's fault.
      return this.#counted(delivery, new JobError(error.message, { action: 'snooze', delayMs: 0 }));
    }
    const failure = this.#counted(delivery, new JobError((signal.reason ?? error).message));
    if (isTimeout) await this.#overloaded(delivery, 'timeout');
    else if (!signal.aborted) await this.#broke(delivery);
    return failure;
  }

  async #rejected(delivery: Delivery, response: PushResponse, failure: JobError): Promise<JobError> {
    this.#counted(delivery, failure, summaryOf(response));
    const overload = overloadOf(response);
    if (overload === null) {
      this.#handled(delivery, false);
      return failure;
    }
    // A proxy responds with 502 or 503 when its own connection to the application breaks.
    await Promise.all([
      this.#overloaded(delivery, overload),
      mayReportCrash(overload) && this.#broke(delivery),
    ]);
    return failure;
  }

  /** Marks the jobs of requests that were open together and broke together. Waits for further ones to break. */
  async #broke(delivery: Delivery): Promise<void> {
    for (const other of this.#broken) {
      if (other.atMs < delivery.startedMs) continue;
      for (const { offset, requests, job } of [delivery, other.delivery]) {
        requests.markInterrupted(job.fence);
        this.#gates.concurrency.suspects.brokeWithOthers(offset);
      }
    }
    if (this.openRequests === 0) return;
    const entry = { delivery, atMs: performance.now() };
    this.#broken.add(entry);
    // After a stall, timers fire before sockets are read, so wait one more turn of the event loop.
    await new Promise<void>((resolve) => setTimeout(() => setImmediate(resolve), TOGETHER_MS));
    this.#broken.delete(entry);
  }

  #handled(delivery: Delivery, isSuccess: boolean): void {
    const { concurrency } = this.#gates;
    const { isBackingOff } = concurrency;
    concurrency.handled(delivery, isSuccess, performance.now());
    if (isBackingOff) this.#events.changed();
  }

  async #overloaded(delivery: Delivery, kind: Overload): Promise<void> {
    const { concurrency } = this.#gates;
    const { job, requests } = delivery;
    const nowMs = performance.now();
    const hasKey = delivery.keyHash !== NO_KEY;
    const isFair = hasKey && (await requests.fairness.isFair(nowMs));
    if (hasKey && !isFair) concurrency.keys.byHash.clear();
    const wasProbe = concurrency.overloaded(
      isFair ? delivery : { ...delivery, keyHash: NO_KEY },
      kind,
      nowMs,
    );
    // A probe is expected to fail, so it must not cost a job its last attempt.
    if (wasProbe && job.attempt >= job.maxAttempts) requests.markInterrupted(job.fence);
    this.#events.changed();
  }

  #released(reason: string): JobError {
    this.results.released++;
    return new JobError(reason, { action: 'release' });
  }

  #counted({ offset, job }: Delivery, error: JobError, summary = error.message): JobError {
    const { action, message } = error;
    this.results[RESULTS[action]]++;
    this.lastFailure = { message, summary };
    // A request that was aborted by a shutdown or a cancellation is not a failure of the application.
    const isAborted = job.signal.aborted && job.signal.reason.code !== LocalCode.TIMED_OUT;
    if (action !== 'snooze' && !isAborted)
      this.#events.failed({ offset, attempt: job.attempt, reason: summary });
    return error;
  }
}
