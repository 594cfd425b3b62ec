// Shares one connection among any number of callers that wait for jobs. A server allows 256 long polls on a
// connection, and claims and fetches need them too, so the waits beyond LONG_POLLS_MAX use short polls.
// They do not queue for a long poll, because the jobs ahead of them may never finish.
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { JobOutcome } from '../../wire/groups/job-outcomes.ts';
import type { JobStatusResponse } from '../../wire/groups/job-status.ts';
import type { Link } from '../connection/link.ts';
import { clearTimeout, performance, setTimeout } from '../timers.ts';
import { RequestLimiter } from './request-limiter.ts';

const LONG_POLLS_MAX = 128;
/** The limit applies to each log, so that a log without a leader does not delay the waits on other logs. */
const SHORT_POLLS_MAX = 32;
const INTERVAL_MS_MIN = 25;
const INTERVAL_MS_MAX = 1_000;
/** The interval grows beyond INTERVAL_MS_MAX to keep the polls of old waits below this rate. */
const POLLS_PER_MS = 2;

export interface Wait {
  readonly log: string;
  readonly startedMs: number;
  readonly untilMs: number;
  readonly signal: AbortSignal | undefined;
  /** Sends JOB_STATUS. */
  send(waitMs: number): Promise<JobStatusResponse>;
}

export class JobWaits {
  readonly shortPolls: RequestLimiter = new RequestLimiter(SHORT_POLLS_MAX);
  readonly #link: Link;
  /** The functions that wake the sleeping waits, in the order in which those fell asleep. */
  readonly #sleepers = new Set<() => void>();
  #longPolls = 0;
  #shortPollers = 0;

  constructor(link: Link) {
    this.#link = link;
  }

  /** Returns the job's status. The caller repeats the call while the job is unfinished. */
  async poll(wait: Wait, waitMs: number): Promise<JobStatusResponse> {
    if (this.#longPolls < LONG_POLLS_MAX) {
      this.#longPolls += 1;
      try {
        return await wait.send(waitMs);
      } catch (error) {
        if (!hasCode(error, ErrorCode.TOO_MANY_INFLIGHT)) throw error;
      } finally {
        this.#longPolls -= 1;
      }
    }
    this.#shortPollers += 1;
    return this.#shortPoll(wait).finally(() => (this.#shortPollers -= 1));
  }

  /** Called when a wait has ended, so that a sleeping wait takes over its long poll. */
  ended(): void {
    if (this.#sleepers.size > 0 && this.#longPolls < LONG_POLLS_MAX) this.#sleepers.values().next().value!();
  }

  async #shortPoll({ log, startedMs, untilMs, signal, send }: Wait): Promise<JobStatusResponse> {
    const request = (): Promise<JobStatusResponse> => this.shortPolls.run(log, signal, () => send(0));
    const status = await request();
    const nowMs = performance.now();
    if (status.outcome !== JobOutcome.NONE || nowMs >= untilMs) return status;
    const longestMs = Math.max(INTERVAL_MS_MAX, this.#shortPollers / POLLS_PER_MS);
    const intervalMs = Math.min(Math.max((nowMs - startedMs) / 2, INTERVAL_MS_MIN), longestMs);
    await this.#sleep(Math.min(intervalMs, untilMs - nowMs), signal);
    if (signal?.aborted) throw new ProtocolError(ErrorCode.CANCELED);
    // At its deadline the caller does not poll again, so it must not get the status from before the sleep.
    return performance.now() >= untilMs ? request() : status;
  }

  #sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
    if (signal?.aborted || this.#link.isClosed) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#sleepers.delete(wake);
        this.#link.remove(listener);
        signal?.removeEventListener('abort', wake);
        resolve();
      };
      const timer = setTimeout(wake, Math.ceil(ms));
      const listener = { linkReady: () => undefined, linkFailed: wake };
      this.#sleepers.add(wake);
      this.#link.add(listener);
      signal?.addEventListener('abort', wake);
    });
  }
}
