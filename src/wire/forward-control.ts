// FORWARD_CONTROL, a private op (docs/protocol.md §15): what `sidelog forward` and `client.forwards` ask.
// The answer's tail is JSON, with the fields that /v1/forwards has over HTTP.
import { answerWithTail, layout, str, u8, u32, u64OrNone } from './layout.ts';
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
} as const;
export type ForwardAction = (typeof ForwardAction)[keyof typeof ForwardAction];

/** A longer wait is made of several. */
export const FORWARD_WAIT_MS_MAX = 2000;

/** `forward` is '' for LIST. */
export const forwardControlRequest = layout({ action: u8, forward: str, offset: u64OrNone, timeoutMs: u32 });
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
