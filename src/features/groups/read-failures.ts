// Tracks whether a group can read its records, for its claims, its status and the server's log.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { Leader } from './leader.ts';

/** The delay before a failed read is retried. */
export const READ_AGAIN_MS = 2_000;
/** A failure that is not repeated within this time no longer counts. Its job may have been canceled. */
const FAILURE_SHOWN_MS = 3 * READ_AGAIN_MS;
const WARN_EVERY_MS = 60_000;

export class ReadFailures {
  readonly #leader: Leader;
  readonly #group: string;
  #last: { readonly offset: number; readonly message: string; readonly atMs: number } | null = null;
  #warnAtMs = 0;
  #hasWarned = false;

  constructor(leader: Leader, group: string) {
    this.#leader = leader;
    this.#group = group;
  }

  /** The reason for a recent read failure, or '' if there was none. */
  get reason(): string {
    const last = this.#last;
    return last !== null && this.#leader.nowMs - last.atMs < FAILURE_SHOWN_MS ? last.message : '';
  }

  /** The error for a claim that got no records, or null. It is retriable, so that workers keep running. */
  get refusal(): ProtocolError | null {
    if (this.reason === '') return null;
    const job = `job ${this.#last!.offset} of ${this.#leader.replica.name}`;
    const message = `${job} cannot be read (${this.reason}): check the server's log, and claim again`;
    return new ProtocolError(ErrorCode.OVERLOADED, {
      message,
      reason: 'unreadable',
      retryAfterMs: READ_AGAIN_MS,
    });
  }

  /** A single failure is not logged, because an election of the dead-letter log can cause it. */
  failed(offset: number, message: string): void {
    const { context, replica, nowMs, leads } = this.#leader;
    const isRepeated = this.#last !== null;
    this.#last = { offset, message, atMs: nowMs };
    if (!isRepeated || !leads || nowMs < this.#warnAtMs) return;
    this.#warnAtMs = nowMs + WARN_EVERY_MS;
    this.#hasWarned = true;
    context.logEvent('warn', 'group cannot read records', {
      log: replica.name,
      group: this.#group,
      offset,
      reason: message,
      effect: 'writes continue; these jobs wait and use no attempts, and claims that get no other job fail',
      remedy: 'check the disk and "sidelog status"; the server keeps retrying the read',
    });
  }

  succeeded(offset: number): void {
    if (this.#last?.offset !== offset) return;
    const { context, replica } = this.#leader;
    if (this.#hasWarned)
      context.logEvent('info', 'group reads recovered', { log: replica.name, group: this.#group });
    this.#last = null;
    this.#hasWarned = false;
  }
}
