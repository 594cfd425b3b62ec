// `client.forwards`: watching and steering the forwards of a node. Targets are set in the node's settings
// only, so a client cannot add one.
import type { Reader } from '../../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import {
  FORWARD_WAIT_MS_MAX,
  ForwardAction,
  forwardControlRequest,
  forwardControlResponse,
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
  /** Records that are not known to be upstream yet. */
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
  /** Why it retries or holds, or else a warning that the upstream lacks records; '' = all is well. */
  readonly lastError: string;
  /** Unix ms; 0 = never. */
  readonly lastErrorAt: number;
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
const READS: readonly ForwardAction[] = [ForwardAction.LIST, ForwardAction.STATUS, ForwardAction.WAIT];
const TOO_OLD = 'this server has no forwards; upgrade it';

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
   * Resolves once the forward has passed all that is in its log now; `dead` and `lost` of the result tell
   * whether some of it has not arrived. Rejects with TIMED_OUT.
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
        leftMs,
      );
      if (answer.isDone) return answer.status;
      until = answer.until;
      if (leftMs <= FORWARD_WAIT_MS_MAX) throw notDone(answer.status, until);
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

  async #ask<T>(action: ForwardAction, forward: string, offset = NONE, waitMs = 0): Promise<T> {
    const answer = { read: (r: Reader): string => forwardControlResponse.read(r).json.toString() };
    const retry = READS.includes(action) ? ('always' as const) : ('certain' as const);
    const timeoutMs = Math.min(waitMs, FORWARD_WAIT_MS_MAX);
    const how = { op: Op.FORWARD_CONTROL, request: forwardControlRequest, answer, retry, extraMs: timeoutMs };
    try {
      return JSON.parse(await exchange(this.#context, how, { action, forward, offset, timeoutMs }));
    } catch (error) {
      if (!(error instanceof ProtocolError) || error.status !== ErrorCode.UNKNOWN_OP) throw error;
      throw new ProtocolError(ErrorCode.UNKNOWN_OP, { message: TOO_OLD });
    }
  }
}

function notDone({ name, state, position, lastError }: ForwardStatus, until: number): LocalError {
  const why = lastError === '' || state === 'sending' ? '' : `: ${lastError}`;
  const message = `forward ${name} has ${until - position} of those records left to send (${state}${why})`;
  return new LocalError(LocalCode.TIMED_OUT, message, 'none');
}
