// FORWARD_CONTROL, a private op (docs/protocol.md §15): what `sidelog forward` and `client.forwards` ask.
// The answer's tail is JSON, with the fields that /v1/forwards has over HTTP.
import { answerWithTail, checked, layout, listOf, str, tlv, u8, u32, u64, u64OrNone } from './layout.ts';
import type { Values } from './layout.ts';

export const ForwardAction = {
  LIST: 1,
  STATUS: 2,
  /** Until the position reaches `offset` (NONE = the log's end now), for `timeoutMs` at most. */
  WAIT: 3,
  /** The next record, if it has `offset` (NONE = any). */
  SKIP: 4,
  /** The same without a dead letter. */
  DISCARD: 5,
  NEW_ORIGIN: 6,
  MOVE_TO_OFFSET: 7,
  MOVE_TO_EARLIEST: 8,
  MOVE_TO_NEXT: 9,
  FORGET: 10,
  /** From the letter `offset` on, at most `limit`. */
  LIST_DEAD: 11,
  /** The `letters`; without them all. Of those the oldest `limit`. */
  RETRY_DEAD: 12,
  DISCARD_DEAD: 13,
  DISCARD_ALL_DEAD: 14,
} as const;
export type ForwardAction = (typeof ForwardAction)[keyof typeof ForwardAction];

/** A longer wait is made of several. */
export const FORWARD_WAIT_MS_MAX = 2000;

/** Dead letters that one request names, and that one page has. */
export const LETTERS_NAMED_MAX = 1000;
export const LETTERS_LISTED_MAX = 100;

const letters = checked(listOf(u64), ({ length }) =>
  length <= LETTERS_NAMED_MAX ? null : { limit: LETTERS_NAMED_MAX },
);

/** `forward` is '' for LIST. A server that does not know the TLVs refuses their actions. */
export const forwardControlRequest = layout(
  { action: u8, forward: str, offset: u64OrNone, timeoutMs: u32 },
  { letters: tlv(1, false, letters), limit: tlv(2, false, u64) },
);
export type ForwardControlRequest = Values<typeof forwardControlRequest>;

export const forwardControlResponse = answerWithTail({}, {}, 'json');

/**
 * The position that FORGET deletes, from the answer to LIST: a name may have been given to a forward of
 * another log since. The server and the command line's question must mean the same one. Only a forward
 * that is in the settings of neither the asked node nor the leader has no target.
 */
export function orphanOf<T extends { readonly name: string; readonly target: string }>(
  listed: readonly T[],
  forward: string,
): T | undefined {
  return listed.find(({ name, target }) => name === forward && target === '');
}

/** What a wait that has timed out was still waiting for. */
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
