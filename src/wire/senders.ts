// SENDERS, a private op (docs/protocol.md §15): who last moved each origin cursor of a log, and when.
import { answer, layout, list, name, oneOf, str, struct, u8, u64, u64OrNone, type Values } from './layout.ts';
import { NONE } from './limits.ts';
import { logUidTlv } from './messages.ts';

export interface Sender {
  /** What the sender calls its stream of records. A forward's is `LOG_UID/FORWARD`. */
  readonly origin: string;
  /** The name by which the server knew the client that sent last: that of its certificate or token. */
  readonly identity: string;
  /** When it sent last, in Unix ms by the clock of the log's leader. It may be up to 10 s too early. */
  readonly lastSeen: number;
  /** The time since then. */
  readonly silentMs: number;
  /** The origin's cursor; null if the log has forgotten it. */
  readonly cursor: number | null;
}

export interface SenderPage {
  /** By origin. */
  readonly senders: Sender[];
  /** `after` of the next page; null on the last. */
  readonly next: string | null;
}

export const SenderAction = {
  /** A page of those whose origins sort after `origin`. */
  LIST: 1,
  /** The answer has the sender of `origin`, if it was on the list. */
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
