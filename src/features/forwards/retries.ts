// Backoff after a forward's failures, and the reporting of those failures in status and in the server's log.
import type { LogReplica } from '../../replica/replica.ts';
import { printable } from '../../text/printable.ts';
import { exponentialDelayMs, withJitter } from '../../wire/backoff.ts';

const PAUSE_MS_MIN = 200;
export const PAUSE_MS_MAX = 30_000;
/** Clients that wait for a forward can cut its backoff short at most once in this interval. */
const CUT_EVERY_MS = 5_000;
/** A wrong `Retry-After` must not stop a forward for days. */
export const RETRY_AFTER_MS_MAX = 3_600_000;
const MESSAGE_LENGTH_MAX = 600;
/**
 * The minimum interval between log lines for the same failure. The next constant applies to different
 * failures.
 */
const SAME_LINE_EVERY_MS = 300_000;
const ANY_LINE_EVERY_MS = 1_000;
const RETRY_REMEDY = 'none if the cause passes; "sidelog forward list" shows the backlog';

/**
 * `held` means that retrying will not help until an operator intervenes. `cloned` is like `held`, and is
 * fixed by a new origin.
 */
type FailureKind = 'retrying' | 'held' | 'cloned';

export interface Failure {
  readonly kind: FailureKind;
  readonly message: string;
  /** The upstream's response text. It may quote a record, so it is kept separate from the message. */
  readonly quote?: string;
  /** What to do if the failure persists. */
  readonly advice?: string;
  /** From `Retry-After`. */
  readonly pauseMsMin?: number;
}

export class ForwardError extends Error implements Failure {
  override name = 'ForwardError';
  readonly kind: FailureKind;

  constructor(kind: FailureKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

/**
 * Returns the delay after `failures` consecutive failures: exponential backoff, reduced by up to half as
 * jitter.
 */
export function pauseMs(failures: number, random: () => number, limitMs = PAUSE_MS_MAX): number {
  return withJitter(exponentialDelayMs(PAUSE_MS_MIN, limitMs, failures - 1), random());
}

export function oneLine(text: string): string {
  return printable(text.replace(/\s+/g, ' ').trim().slice(0, MESSAGE_LENGTH_MAX));
}

/**
 * Formats a failure as one printable line. If it includes the quote, it may be shown only in the server's log
 * and to identities that may read the records.
 */
export function describeFailure({ message, quote = '', advice = '' }: Omit<Failure, 'kind'>): string {
  const what = quote === '' ? oneLine(message) : `${oneLine(message)}: ${oneLine(quote)}`;
  return advice === '' ? what : `${what.replace(/\.$/, '')}. ${advice}`;
}

/** The failures of one forward under one leader. */
export class FailureLog {
  count = 0;
  lastMessage = '';
  /** The time of the last failure, in Unix ms. */
  lastAtMs = 0;
  /** The warning that status shows while there is no failure, or '' for none. */
  warning = '';
  /** The target lacks the records that were sent before this offset; 0 = none. */
  missingBefore = 0;
  readonly #replica: LogReplica;
  readonly #forward: string;
  #logged = { message: '', atMs: -Infinity };
  #owesRecovery = false;

  constructor(replica: LogReplica, forward: string) {
    this.#replica = replica;
    this.#forward = forward;
  }

  note({ kind, message: cause, quote = '', advice = '' }: Failure): void {
    const { clock, logEvent } = this.#replica.context;
    this.count++;
    this.lastMessage = describeFailure({ message: cause, quote });
    this.lastAtMs = clock.nowMs();
    const atMs = clock.monotonicMs();
    const message = this.lastMessage + advice;
    const quietMs = message === this.#logged.message ? SAME_LINE_EVERY_MS : ANY_LINE_EVERY_MS;
    if (atMs - this.#logged.atMs < quietMs) return;
    this.#logged = { message, atMs };
    this.#owesRecovery = true;
    const effect = 'records wait in the log, which accepts more while it has room';
    const fields = { forward: this.#forward, log: this.#replica.name, reason: this.lastMessage, effect };
    if (kind === 'retrying') {
      const remedy = advice === '' ? RETRY_REMEDY : `none if the cause passes. ${advice}`;
      logEvent('warn', 'forward is retrying', { ...fields, remedy });
    } else {
      logEvent('error', 'forward is held', {
        ...fields,
        remedy: advice || 'fix the cause; the forward then resumes',
      });
    }
  }

  /** Reports a problem that needs attention but does not stop the forward. */
  warn(event: string, reason: string, remedy: string): void {
    const warning = `${reason}. ${remedy}`;
    if (warning === this.warning) return;
    const { context, name: log } = this.#replica;
    this.warning = warning;
    this.lastAtMs = context.clock.nowMs();
    context.logEvent('warn', event, { forward: this.#forward, log, reason, remedy });
  }

  dropWarning(): void {
    this.warning = '';
    this.missingBefore = 0;
  }

  recovered(): void {
    if (!this.#owesRecovery) return;
    this.#owesRecovery = false;
    this.#logged.message = '';
    const { context, name: log } = this.#replica;
    context.logEvent('info', 'forward works again', { forward: this.#forward, log });
  }
}

/** The backoff between attempts at one kind of work. Times are monotonic. */
export class Backoff {
  /** The failure of the last attempt, or null if it succeeded. */
  failure: Failure | null = null;
  readonly #log: FailureLog;
  readonly #clockMs: () => number;
  readonly #random: () => number;
  #failures = 0;
  #ownUntilMs = 0;
  #askedUntilMs = 0;
  #cutAtMs = -Infinity;

  constructor(log: FailureLog, clockMs: () => number, random: () => number) {
    this.#log = log;
    this.#clockMs = clockMs;
    this.#random = random;
  }

  get untilMs(): number {
    return Math.max(this.#ownUntilMs, this.#askedUntilMs);
  }

  /** The end of the pause that the upstream has asked for. */
  get askedUntilMs(): number {
    return this.#askedUntilMs;
  }

  get isPausing(): boolean {
    return this.#clockMs() < this.untilMs;
  }

  failed(failure: Failure): void {
    const nowMs = this.#clockMs();
    // Parallel requests fail together, and count as one attempt.
    if (nowMs >= this.#ownUntilMs) this.#ownUntilMs = nowMs + pauseMs(++this.#failures, this.#random);
    this.pause(failure.pauseMsMin ?? 0);
    this.failure = failure;
    this.#log.note(failure);
  }

  /** Starts a pause that the upstream has asked for. */
  pause(askedMs: number): void {
    this.#askedUntilMs = Math.max(
      this.#askedUntilMs,
      this.#clockMs() + Math.min(askedMs, RETRY_AFTER_MS_MAX),
    );
  }

  /** Clears the failure. A pause that has already started is not shortened. */
  succeeded(): void {
    if (this.failure !== null) this.#log.recovered();
    this.failure = null;
    this.#failures = 0;
  }

  /**
   * Ends the current pause but keeps the failure count. Does nothing if the upstream requested the pause.
   * Returns whether the pause was ended.
   */
  cutShort(): boolean {
    const nowMs = this.#clockMs();
    const isOwnPause = nowMs < this.#ownUntilMs && nowMs >= this.#askedUntilMs;
    if (!isOwnPause || nowMs - this.#cutAtMs < CUT_EVERY_MS) return false;
    this.#cutAtMs = nowMs;
    this.#ownUntilMs = 0;
    return true;
  }

  /** Resets the backoff, but still honors a pause that the upstream requested. */
  hurry(): void {
    this.#failures = 0;
    this.#ownUntilMs = 0;
  }

  /** Clears the failure and all pauses, because an operator may have fixed the cause. */
  reset(): void {
    this.hurry();
    this.#askedUntilMs = 0;
    this.failure = null;
  }
}
