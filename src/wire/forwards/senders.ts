// SENDERS, a private op (docs/protocol.md §15): who last moved each origin cursor of a log, and when.
import {
  answer,
  layout,
  list,
  name,
  oneOf,
  str,
  struct,
  u8,
  u64,
  u64OrNone,
  type Values,
} from '../layout.ts';
import { NONE } from '../limits.ts';
import { logUidTlv } from '../messages.ts';

/** A forward or other client that appends to a log with an origin cursor. */
export interface Sender {
  /** The sender's name for its stream of records. A forward uses `LOG_UID/FORWARD`. */
  readonly origin: string;
  /** The identity of the client that sent last, from its certificate or token. */
  readonly identity: string;
  /** The time of the last send, in Unix ms on the leader's clock. It may be up to 10 s too early. */
  readonly lastSeen: number;
  /** The time since `lastSeen`. */
  readonly silentMs: number;
  /** The origin's cursor; null if the log has forgotten it. */
  readonly cursor: number | null;
}

export interface SenderPage {
  /** The senders, sorted by origin. */
  readonly senders: Sender[];
  /** The `after` of the next page, or null on the last page. */
  readonly next: string | null;
}

export const SenderAction = {
  /** Lists a page of the senders whose origins sort after `origin`. */
  LIST: 1,
  /** Removes the sender of `origin` from the list. The response contains that sender if it was listed. */
  FORGET: 2,
} as const;

export const sendersRequest = layout(
  { log: name, action: oneOf(SenderAction.LIST, SenderAction.FORGET), origin: str },
  { logUid: logUidTlv },
);
export type SendersRequest = Values<typeof sendersRequest>;

export const sendersResponse = answer({
  senders: list(struct({ origin: str, identity: str, lastSeen: u64, silentMs: u64, cursor: u64OrNone })),
  hasMore: u8,
});
export type SendersResponse = Values<typeof sendersResponse>;

export function pageOf({ senders, hasMore }: SendersResponse): SenderPage {
  return {
    senders: senders.map((one) => ({ ...one, cursor: one.cursor === NONE ? null : one.cursor })),
    next: hasMore === 0 ? null : (senders.at(-1)?.origin ?? null),
  };
}
