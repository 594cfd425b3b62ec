// `client.forwards`: watching and steering the forwards of a node. Targets are set in the node's settings
// only, so a client cannot add one.
import type { Reader } from '../../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import {
  FORWARD_WAIT_MS_MAX,
  ForwardAction,
  forwardControlRequest,
  forwardControlResponse,
  LETTERS_LISTED_MAX,
  LETTERS_NAMED_MAX,
  whyNotDone,
} from '../../wire/forward-control.ts';
import { NONE } from '../../wire/limits.ts';
import { Op } from '../../wire/ops.ts';
import { refused } from '../../wire/record.ts';
import { type ClientContext, exchange } from '../call.ts';
import { LocalCode, LocalError } from '../errors.ts';
import { type Checks, checkName, checkOptions, whole, yesOrNo } from '../options.ts';

export interface ForwardStatus {
  readonly name: string;
  readonly log: string;
  /** Without anything that may be secret; '' if the forward has left the settings. */
  readonly target: string;
  readonly deadLetterLog: string;
  /** `held`: nothing is sent until somebody acts, and `lastError` says how. */
  readonly state: 'starting' | 'idle' | 'sending' | 'retrying' | 'held' | 'unconfigured' | 'unknown';
  /** The node that leads the log, and so sends; '' = unknown. */
  readonly leader: string;
  /** The next offset to send. */
  readonly position: number;
  /** The log's next offset. */
  readonly end: number;
  /** Records that are not known to be upstream yet. NaN in the state `unknown`, as is the age. */
  readonly behind: number;
  /** The age of the oldest of them; 0 if there is none. */
  readonly oldestAgeMs: number;
  /** Records since the forward began: delivered, dead-lettered, deleted unsent, and dropped by hand. */
  readonly sent: number;
  readonly dead: number;
  readonly lost: number;
  readonly discarded: number;
  /** Failed tries since this leader took over. */
  readonly failures: number;
  /** Why it retries or holds, or else a warning; '' = all is well. The upstream's words take consume. */
  readonly lastError: string;
  /** Unix ms; 0 = never. */
  readonly lastErrorAt: number;
  /** Of `dead`, those that were neither sent again with success nor discarded. */
  readonly deadWaiting: number;
  /** Dead letters that are queued to be sent again, at most. */
  readonly resending: number;
  /** Dead letters that the upstream has accepted. */
  readonly resent: number;
  /** Records that were refused since the last accepted one. Ten point at the forward's settings. */
  readonly refusalsInARow: number;
}

export interface ForwardDeadLetter {
  /** Its offset in the dead-letter log, by which it is named. */
  readonly letter: number;
  /** Of its record in the forwarded log. */
  readonly offset: number;
  /** Unix ms. */
  readonly deadAt: number;
  /** `refused`, `partly accepted`, `unsendable` or `skipped`. */
  readonly reason: string;
  /** The upstream's status and words; '' = none. */
  readonly status: string;
  readonly answer: string;
  /** It is about to be sent again. */
  readonly isQueued: boolean;
  /** Bytes of its value, and their start as text. */
  readonly size: number;
  readonly preview: string;
}

export interface ForwardDeadLetterPage {
  readonly letters: ForwardDeadLetter[];
  /** The `from` of the next page; null = there is none. A page may be empty and still have a next. */
  readonly next: number | null;
}

export interface ForwardDeadLetterOptions {
  /** The first letter to look at. */
  from?: number | undefined;
  /** At most 100, the default. */
  limit?: number | undefined;
}

export interface ForwardRetryOptions {
  /** Only these, also if they were partly accepted. Default: all others that wait. */
  letters?: readonly number[] | undefined;
  /** Only the oldest so many. */
  limit?: number | undefined;
}

export interface ForwardLetterResult extends ForwardStatus {
  /** How many this call has queued or discarded. */
  readonly letters: number;
  /** Without a record, of another forward, newer than a restored log, or named and no longer waiting. */
  readonly skipped: number;
  /** Left out, because they were not named. */
  readonly partlyAccepted: number;
}

export interface ForwardWaitOptions {
  /** Default: no limit. */
  timeoutMs?: number | undefined;
}

export interface ForwardSkipOptions {
  /** Skip only if this is the next record to send; else POSITION_MISMATCH. */
  offset?: number | undefined;
  /** Write no dead letter. */
  discard?: boolean | undefined;
}

const WAIT: Checks<ForwardWaitOptions> = { timeoutMs: whole() };
const SKIP: Checks<ForwardSkipOptions> = { offset: whole(), discard: yesOrNo };
const PAGE: Checks<ForwardDeadLetterOptions> = { from: whole(), limit: whole(1, LETTERS_LISTED_MAX) };
const RETRY: Checks<ForwardRetryOptions> = { letters: checkLetters, limit: whole(1) };
const { LIST, STATUS, LIST_DEAD } = ForwardAction;
const READS: readonly ForwardAction[] = [LIST, STATUS, ForwardAction.WAIT, LIST_DEAD];
const TOO_OLD = 'this server has no forwards; upgrade it';
const TOO_OLD_FOR_LETTERS = "this server cannot list, retry or discard a forward's dead letters; upgrade it";

/** Every method but `list` rejects with POSITION_NOT_FOUND if there is no forward of that name. */
export class Forwards {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** By name: the forwards of the logs that this client may see. */
  list(): Promise<ForwardStatus[]> {
    return this.#ask(ForwardAction.LIST, '');
  }

  async status(name: string): Promise<ForwardStatus> {
    return this.#ask(ForwardAction.STATUS, checkName('name', name));
  }

  /**
   * Resolves once the forward has passed all that is in its log now, and the dead letters that are queued;
   * `deadWaiting` and `lost` of the result tell whether some of it has not arrived. Rejects with TIMED_OUT.
   */
  async wait(name: string, options?: ForwardWaitOptions): Promise<ForwardStatus> {
    checkName('name', name);
    const { timeoutMs = Number.POSITIVE_INFINITY } = checkOptions('options', options, WAIT);
    const endMs = performance.now() + timeoutMs;
    for (let until = NONE; ; ) {
      const leftMs = Math.max(0, Math.ceil(endMs - performance.now()));
      const answer = await this.#ask<{ isDone: boolean; until: number; status: ForwardStatus }>(
        ForwardAction.WAIT,
        name,
        until,
        { waitMs: leftMs },
      );
      if (answer.isDone) return answer.status;
      until = answer.until;
      if (leftMs <= FORWARD_WAIT_MS_MAX) {
        throw new LocalError(LocalCode.TIMED_OUT, whyNotDone(answer.status, until), 'none');
      }
    }
  }

  /** Gives up the next record, which goes to the dead-letter log. Needs admin on the log. */
  async skip(name: string, options?: ForwardSkipOptions): Promise<ForwardStatus & { skipped: number }> {
    const { offset = NONE, discard = false } = checkOptions('options', options, SKIP);
    const action = discard ? ForwardAction.DISCARD : ForwardAction.SKIP;
    const answer = await this.#ask<{ offset: number; status: ForwardStatus }>(
      action,
      checkName('name', name),
      offset,
    );
    return { ...answer.status, skipped: answer.offset };
  }

  /** Goes on under a new origin, after a forward holds because two logs share one identity. Needs admin. */
  async newOrigin(name: string): Promise<ForwardStatus> {
    return this.#ask(ForwardAction.NEW_ORIGIN, checkName('name', name));
  }

  /** Records that the position passes are never sent; moving it back sends records again. Needs admin. */
  async move(name: string, to: number | 'earliest' | 'next'): Promise<ForwardStatus> {
    checkName('name', name);
    if (to === 'earliest') return this.#ask(ForwardAction.MOVE_TO_EARLIEST, name);
    if (to === 'next') return this.#ask(ForwardAction.MOVE_TO_NEXT, name);
    if (!Number.isSafeInteger(to) || to < 0) throw refused('to', to, "an offset, 'earliest' or 'next'");
    return this.#ask(ForwardAction.MOVE_TO_OFFSET, name, to);
  }

  /** Deletes the position of a forward that has left the settings. Its backlog may then go. Needs admin. */
  async forget(name: string): Promise<void> {
    await this.#ask(ForwardAction.FORGET, checkName('name', name));
  }

  /** A page of the dead letters that wait, oldest first. Needs consume on the log and its dead-letter log. */
  async deadLetters(name: string, options?: ForwardDeadLetterOptions): Promise<ForwardDeadLetterPage> {
    const { from = 0, limit } = checkOptions('options', options, PAGE);
    return this.#ask(LIST_DEAD, checkName('name', name), from, { limit });
  }

  /** Queues dead letters to be sent once more, with the idempotency keys that they had. Needs admin. */
  async retryDead(name: string, options?: ForwardRetryOptions): Promise<ForwardLetterResult> {
    const { letters, limit } = checkOptions('options', options, RETRY);
    return this.#ask(ForwardAction.RETRY_DEAD, checkName('name', name), NONE, { letters, limit });
  }

  /** These dead letters no longer wait, and can never be retried. They stay in their log. Needs admin. */
  async discardDead(name: string, letters: readonly number[] | 'all'): Promise<ForwardLetterResult> {
    checkName('name', name);
    if (letters === 'all') return this.#ask(ForwardAction.DISCARD_ALL_DEAD, name);
    checkLetters('letters', letters);
    return this.#ask(ForwardAction.DISCARD_DEAD, name, NONE, { letters });
  }

  async #ask<T>(
    action: ForwardAction,
    forward: string,
    offset = NONE,
    { waitMs = 0, letters, limit }: ForwardRetryOptions & { waitMs?: number } = {},
  ): Promise<T> {
    const answer = { read: (r: Reader): string => forwardControlResponse.read(r).json.toString() };
    const retry = READS.includes(action) ? ('always' as const) : ('certain' as const);
    const timeoutMs = Math.min(waitMs, FORWARD_WAIT_MS_MAX);
    const how = { op: Op.FORWARD_CONTROL, request: forwardControlRequest, answer, retry, extraMs: timeoutMs };
    const request = { action, forward, offset, timeoutMs, letters: letters && [...letters], limit };
    try {
      return JSON.parse(await exchange(this.#context, how, request), revive);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const isUnknownAction = error.status === ErrorCode.INVALID_ARGUMENT && error.detail.field === 'action';
      if (error.status !== ErrorCode.UNKNOWN_OP && !isUnknownAction) throw error;
      throw new ProtocolError(ErrorCode.UNKNOWN_OP, {
        message: isUnknownAction ? TOO_OLD_FOR_LETTERS : TOO_OLD,
      });
    }
  }
}

function checkLetters(field: string, value: unknown): void {
  const isList = Array.isArray(value) && value.length <= LETTERS_NAMED_MAX;
  if (isList && value.every((letter) => Number.isSafeInteger(letter) && letter >= 0)) return;
  throw refused(field, value, `an array of at most ${LETTERS_NAMED_MAX} offsets of the dead-letter log`);
}

/** Completes each status: a server of release 0.3 has fewer fields, and JSON has no NaN. */
function revive(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || !('state' in value)) return value;
  const status = value as ForwardStatus;
  const { deadWaiting = status.dead, resending = 0, resent = 0, refusalsInARow = 0 } = status;
  const lag = status.state === 'unknown' && { behind: Number.NaN, oldestAgeMs: Number.NaN };
  return { ...status, deadWaiting, resending, resent, refusalsInARow, ...lag };
}
