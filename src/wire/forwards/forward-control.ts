// FORWARD_CONTROL, the private op (docs/protocol.md §15) behind `sidelog forward` and `client.forwards`. The
// tail of the response is JSON with the same fields as /v1/forwards over HTTP.
import { answerWithTail, checked, layout, listOf, str, tlv, u8, u32, u64, u64OrNone } from '../layout.ts';
import type { Values } from '../layout.ts';

export const ForwardAction = {
  LIST: 1,
  STATUS: 2,
  /** Waits up to `timeoutMs` for the position to reach `offset`. NONE means the current end of the log. */
  WAIT: 3,
  /** Skips the next record if it is at `offset`. NONE matches any offset. */
  SKIP: 4,
  /** Like SKIP, but writes no dead letter. */
  DISCARD: 5,
  NEW_ORIGIN: 6,
  MOVE_TO_OFFSET: 7,
  MOVE_TO_EARLIEST: 8,
  MOVE_TO_NEXT: 9,
  FORGET: 10,
  /** Lists up to `limit` dead letters, starting at `offset` in the dead-letter log. */
  LIST_DEAD: 11,
  /** Retries the dead letters in `letters`, or all if it is absent. `limit` selects only the oldest. */
  RETRY_DEAD: 12,
  DISCARD_DEAD: 13,
  /** Keeps the dead letters of the records from the offset `before` on. */
  DISCARD_ALL_DEAD: 14,
  DISMISS: 15,
} as const;
export type ForwardAction = (typeof ForwardAction)[keyof typeof ForwardAction];

/** The longest wait of one request. A client waits longer by repeating the request. */
export const FORWARD_WAIT_MS_MAX = 2000;

/** The maximum number of dead letters named in one request, and listed in one page. */
export const LETTERS_NAMED_MAX = 1000;
export const LETTERS_LISTED_MAX = 100;

const letters = checked(listOf(u64), ({ length }) =>
  length <= LETTERS_NAMED_MAX ? null : { limit: LETTERS_NAMED_MAX },
);

/** `forward` is '' for LIST. A server that does not know the first two TLVs also rejects the actions that use them. */
export const forwardControlRequest = layout(
  { action: u8, forward: str, offset: u64OrNone, timeoutMs: u32 },
  { letters: tlv(1, false, letters), limit: tlv(2, false, u64), before: tlv(3, true, u64) },
);
export type ForwardControlRequest = Values<typeof forwardControlRequest>;

export const forwardControlResponse = answerWithTail({}, {}, 'json');

/**
 * Finds, in a LIST response, the position that FORGET deletes. The name may since have been reused by a
 * forward of another log, and the server and the CLI's confirmation prompt must pick the same entry. A
 * forward has an empty target only if it is in the settings of neither the queried node nor the leader.
 */
export function orphanOf<T extends { readonly name: string; readonly target: string }>(
  listed: readonly T[],
  forward: string,
): T | undefined {
  return listed.find(({ name, target }) => name === forward && target === '');
}

/** Describes what a timed-out wait was still waiting for. */
export function whyNotDone(
  status: { name: string; state: string; position: number; resending?: number; lastError: string },
  until: number,
): string {
  const { name, state, position, resending = 0, lastError } = status;
  const why = lastError === '' || state === 'sending' ? state : `${state}: ${lastError}`;
  if (position < until)
    return `forward ${name} has ${until - position} of those records left to send (${why})`;
  if (resending > 0) return `forward ${name} has up to ${resending} dead letters left to send again (${why})`;
  return `forward ${name} has sent those records, but its upstream has not confirmed that it still has them (${why})`;
}
