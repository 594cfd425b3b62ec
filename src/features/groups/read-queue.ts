// Runs operator requests that read a group's records one at a time, which bounds their memory.
import type { GroupRows } from '../../replica/modules/groups/group-rows.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { Leader } from './leader.ts';

/** A request stops reading after this time, so that it responds before its deadline. */
const SCAN_MS_MAX = 10_000;

export class ReadQueue {
  readonly #leader: Leader;
  readonly #group: GroupRows;
  readonly #timeoutMessage: string;
  #lastRequest: Promise<unknown> = Promise.resolve();

  /** `timeoutMessage` is the error message for a request whose time ends while it is still queued. */
  constructor(leader: Leader, group: GroupRows, timeoutMessage: string) {
    this.#leader = leader;
    this.#group = group;
    this.#timeoutMessage = timeoutMessage;
  }

  run<T>(work: (untilMs: number) => Promise<T>): Promise<T> {
    const leader = this.#leader;
    const untilMs = leader.nowMs + SCAN_MS_MAX;
    leader.replica.pin();
    const result = this.#lastRequest
      .then(() => {
        if (leader.nowMs < untilMs) return work(untilMs);
        throw new ProtocolError(ErrorCode.OVERLOADED, { message: this.#timeoutMessage });
      })
      .catch((error: unknown) => {
        // Losing leadership cancels requests to the dead-letter log. Report that cause, not the cancellation.
        if (!(error instanceof ProtocolError)) throw error;
        if (!leader.leads) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
        throw leader.has(this.#group) ? error : new ProtocolError(ErrorCode.GROUP_NOT_FOUND);
      })
      .finally(() => leader.replica.unpin());
    this.#lastRequest = result.catch(() => {});
    return result;
  }
}
