// `client.forwards`: monitors and controls the forwards of a node. Targets are defined only in the node's
// settings, so a client cannot add one.
import type {
  ForwardDeadLetterPage,
  ForwardLetterResult,
  ForwardStatus,
} from '../../wire/forwards/described-forwards.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import {
  FORWARD_WAIT_MS_MAX,
  ForwardAction,
  LETTERS_LISTED_MAX,
  LETTERS_NAMED_MAX,
  whyNotDone,
} from '../../wire/forwards/forward-control.ts';
import { LATER_STATISTICS } from '../../wire/forwards/forward-states.ts';
import { NONE } from '../../wire/limits.ts';
import { explainRefusedBound } from '../../wire/operations/bounds.ts';
import { FORWARD_CONTROL } from '../../wire/operations/forwards.ts';
import { refused } from '../../wire/record.ts';
import type { ClientContext } from '../call.ts';
import { LocalCode, LocalError } from '../errors.ts';
import { invoke } from '../invoke.ts';
import { type Checks, checkName, checkOptions, whole, yesOrNo } from '../options.ts';
import { performance } from '../timers.ts';

/** Selects a page of `forwards.deadLetters`. */
export interface ForwardDeadLetterOptions {
  /** The offset in the dead-letter log at which the page starts. */
  from?: number | undefined;
  /** The page size. The default and maximum is 100. */
  limit?: number | undefined;
}

/** Selects the dead letters that `forwards.retryDead` sends again. */
export interface ForwardRetryOptions {
  /**
   * The dead letters to retry, even if they were partly accepted. Default: all waiting dead letters except
   * partly accepted ones.
   */
  letters?: readonly number[] | undefined;
  /** The maximum number of dead letters to retry, oldest first. */
  limit?: number | undefined;
}

/** The options of `forwards.wait`. */
export interface ForwardWaitOptions {
  /** Default: no limit. */
  timeoutMs?: number | undefined;
}

/** The options of `forwards.skip`. */
export interface ForwardSkipOptions {
  /**
   * Skip only if the next record to send has this offset. Otherwise the call rejects with POSITION_MISMATCH.
   */
  offset?: number | undefined;
  /** Drop the record without writing a dead letter. */
  discard?: boolean | undefined;
}

const WAIT: Checks<ForwardWaitOptions> = { timeoutMs: whole() };
const SKIP: Checks<ForwardSkipOptions> = { offset: whole(), discard: yesOrNo };
const PAGE: Checks<ForwardDeadLetterOptions> = { from: whole(), limit: whole(1, LETTERS_LISTED_MAX) };
const RETRY: Checks<ForwardRetryOptions> = { letters: checkLetters, limit: whole(1) };
const TOO_OLD = 'this server has no forwards; upgrade it';
const TOO_OLD_FOR_LETTERS = "this server cannot list, retry or discard a forward's dead letters; upgrade it";

/** Every method but `list` rejects with POSITION_NOT_FOUND if there is no forward of that name. */
export class Forwards {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** Lists the forwards of the logs that this client may see, sorted by name. */
  list(): Promise<ForwardStatus[]> {
    return this.#ask(ForwardAction.LIST, '');
  }

  /** Returns the state and statistics of one forward. */
  async status(name: string): Promise<ForwardStatus> {
    return this.#ask(ForwardAction.STATUS, checkName('name', name));
  }

  /**
   * Resolves once the forward has processed all records now in its log and all queued dead letters. Check
   * `deadWaiting` and `lost` in the result for records that were not delivered. Rejects with TIMED_OUT on
   * timeout.
   */
  async wait(name: string, options?: ForwardWaitOptions): Promise<ForwardStatus> {
    checkName('name', name);
    const { timeoutMs = Number.POSITIVE_INFINITY } = checkOptions('options', options, WAIT);
    const endMs = performance.now() + timeoutMs;
    for (let until = NONE; ;) {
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

  /** Skips the next record and moves it to the dead-letter log. Requires `admin` on the log. */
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

  /**
   * Resumes under a new origin a forward that is held because two logs share one identity. Requires `admin`.
   */
  async newOrigin(name: string): Promise<ForwardStatus> {
    return this.#ask(ForwardAction.NEW_ORIGIN, checkName('name', name));
  }

  /** Removes the note that the target may lack records. The position does not change. */
  async dismiss(name: string): Promise<ForwardStatus> {
    return this.#ask(ForwardAction.DISMISS, checkName('name', name));
  }

  /**
   * Moves the forward's position. Moving forward skips records permanently, and moving back resends them.
   * Requires `admin`.
   */
  async move(name: string, to: number | 'earliest' | 'next'): Promise<ForwardStatus> {
    checkName('name', name);
    if (to === 'earliest') return this.#ask(ForwardAction.MOVE_TO_EARLIEST, name);
    if (to === 'next') return this.#ask(ForwardAction.MOVE_TO_NEXT, name);
    if (!Number.isSafeInteger(to) || to < 0) throw refused('to', to, "an offset, 'earliest' or 'next'");
    return this.#ask(ForwardAction.MOVE_TO_OFFSET, name, to);
  }

  /**
   * Deletes the position of a forward that was removed from the settings, so that its backlog can be deleted.
   * Requires `admin`.
   */
  async forget(name: string): Promise<void> {
    await this.#ask(ForwardAction.FORGET, checkName('name', name));
  }

  /**
   * Returns a page of waiting dead letters, oldest first. Requires `consume` on the log and its dead-letter
   * log.
   */
  async deadLetters(name: string, options?: ForwardDeadLetterOptions): Promise<ForwardDeadLetterPage> {
    const { from = 0, limit } = checkOptions('options', options, PAGE);
    return this.#ask(ForwardAction.LIST_DEAD, checkName('name', name), from, { limit });
  }

  /** Queues dead letters for resending with their original idempotency keys. Requires `admin`. */
  async retryDead(name: string, options?: ForwardRetryOptions): Promise<ForwardLetterResult> {
    const { letters, limit } = checkOptions('options', options, RETRY);
    return this.#ask(ForwardAction.RETRY_DEAD, checkName('name', name), NONE, { letters, limit });
  }

  /**
   * Discards dead letters. They stay in the dead-letter log but can never be retried. Requires `admin`. With `'all'`,
   * `before` keeps the dead letters of the records from that offset on. Pass the `position` of an earlier status.
   */
  async discardDead(
    name: string,
    letters: readonly number[] | 'all',
    options?: { before?: number | undefined },
  ): Promise<ForwardLetterResult> {
    checkName('name', name);
    const { before } = checkOptions('options', options, { before: whole(0, Number.MAX_SAFE_INTEGER) });
    if (letters === 'all') return this.#ask(ForwardAction.DISCARD_ALL_DEAD, name, NONE, { before });
    checkLetters('letters', letters);
    return this.#ask(ForwardAction.DISCARD_DEAD, name, NONE, { letters });
  }

  async #ask<T>(
    action: ForwardAction,
    forward: string,
    offset = NONE,
    {
      waitMs = 0,
      letters,
      limit,
      before,
    }: ForwardRetryOptions & { waitMs?: number; before?: number | undefined } = {},
  ): Promise<T> {
    const timeoutMs = Math.min(waitMs, FORWARD_WAIT_MS_MAX);
    const options = { timeoutMs: this.#context.requestTimeoutMs + timeoutMs };
    const request = { action, forward, offset, timeoutMs, letters: letters && [...letters], limit, before };
    try {
      const pending = invoke(this.#context, FORWARD_CONTROL, request, options);
      const { json } = await explainRefusedBound('before', before, pending);
      return JSON.parse(json.toString(), revive);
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

/** Restores the unknown figures of a status, because JSON cannot represent NaN. */
function revive(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || !('state' in value)) return value;
  const status = { ...LATER_STATISTICS, ...value } as ForwardStatus;
  return status.state === 'unknown' ? { ...status, behind: Number.NaN, oldestAgeMs: Number.NaN } : status;
}
