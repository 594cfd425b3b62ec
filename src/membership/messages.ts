// What members say to each other. A packet is a sequence of messages, each with its kind and size in front, so that a
// version passes over what it does not know:
//
//   PING    1  u32 seq  id16 target  id16 source                    are you there?
//   HELP    2  u32 seq  id16 target  id16 source  str address       probe it for me (SWIM's ping-req)
//   ACK     3  u32 seq
//   NACK    4  u32 seq                                              the helper is there, the target did not answer it
//   RUMOUR  5  u8 state  id16 from  id16 node  u64 incarnation  str name  str address
//   SYNC    6                                                       tell me all that you know; here is what I know
//   ALL     7                                                       here it is
//
// Invariant: what does not follow the layout is answered by null as a whole, never by half of it.
import { readU16, Reader, Writer } from '../wire/bytes.ts';
import { FieldError, ProtocolError } from '../wire/errors.ts';
import { NodeState } from '../wire/ops.ts';
import type { Rumour } from './member.ts';

/** Append only: the place of a kind, from 1, is its number. */
const LAYOUTS = {
  ping: ['seq', 'target', 'source'],
  help: ['seq', 'target', 'source', 'address'],
  ack: ['seq'],
  nack: ['seq'],
  rumour: ['state', 'from', 'nodeId', 'incarnation', 'name', 'address'],
  sync: [],
  all: [],
} as const;
type Kind = keyof typeof LAYOUTS;
const KINDS = Object.keys(LAYOUTS) as Kind[];
/** Fields that are no ids. */
const TYPES: Readonly<Record<string, 'u8' | 'u32' | 'u64' | 'str'>> = { seq: 'u32', state: 'u8', incarnation: 'u64', name: 'str', address: 'str' };
/** u8 kind, u16 size of what follows. */
const HEAD_SIZE = 3;
/** Bytes of a text in a rumour. With the longest ones a packet still has room for an answer and two rumours. */
const TEXT_SIZE_MAX = 260;

export type Message =
  | { readonly kind: 'ping'; readonly seq: number; readonly target: string; readonly source: string }
  | { readonly kind: 'help'; readonly seq: number; readonly target: string; readonly source: string; readonly address: string }
  | { readonly kind: 'ack' | 'nack'; readonly seq: number }
  | { readonly kind: 'rumour'; readonly rumour: Rumour }
  | { readonly kind: 'sync' | 'all' };

export function encodeMessage(message: Message): Buffer {
  const { kind } = message;
  const values = (kind === 'rumour' ? { ...message.rumour, ...message.rumour.member } : message) as unknown as Record<string, never>;
  const w = new Writer(128);
  w.u8(KINDS.indexOf(kind) + 1);
  w.u16(0);
  for (const field of LAYOUTS[kind]) {
    const type = TYPES[field];
    if (type === undefined) w.id16(Buffer.from(values[field]!, 'hex'));
    else w[type](values[field]!);
  }
  w.patchU16(1, w.length - HEAD_SIZE);
  return w.copy();
}

/** The messages of a packet; null when it is none. */
export function decodePacket(packet: Buffer): Message[] | null {
  const messages: Message[] = [];
  const r = new Reader();
  try {
    for (let at = 0; at < packet.length; at = r.end) {
      if (packet.length - at < HEAD_SIZE) return null;
      const end = at + HEAD_SIZE + readU16(packet, at + 1);
      if (end > packet.length) return null;
      const kind = KINDS[packet[at]! - 1];
      r.reset(packet, at + HEAD_SIZE, end);
      if (kind !== undefined) messages.push(readMessage(r, kind));
    }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return null;
  }
  return messages;
}

/** A newer version may say more behind what is read here. */
function readMessage(r: Reader, kind: Kind): Message {
  const values: Record<string, unknown> = { kind };
  for (const field of LAYOUTS[kind]) {
    const type = TYPES[field];
    const value = type === undefined ? r.id16(field).toString('hex') : r[type](field);
    if (!isValid(field, value)) throw new FieldError(field);
    values[field] = value;
  }
  if (kind !== 'rumour') return values as unknown as Message;
  const { state, from, nodeId, incarnation, name, address } = values;
  return { kind, rumour: { state, from, member: { nodeId, incarnation, name, address } } as Rumour };
}

/** Whether others would take a rumour with this address. One bad field costs them the whole packet. */
export function isValidAddress(address: string): boolean {
  return isValid('address', address);
}

/** A node's name as a rumour can carry it. */
export function plainName(name: string): string {
  return name.replace(/[^\x21-\x7e]/g, '?').slice(0, TEXT_SIZE_MAX);
}

/** Texts are shown on terminals and handed to commands, so they must be harmless there. An address is `HOST:PORT`. */
function isValid(field: string, value: string | number): boolean {
  if (field === 'state') return (value as number) >= NodeState.ALIVE && (value as number) <= NodeState.LEFT;
  // A refutation counts on from an incarnation, and must still fit its field.
  if (typeof value === 'number') return value < 2 ** 52;
  if (value.length > TEXT_SIZE_MAX || !/^[\x21-\x7e]*$/.test(value)) return false;
  const port = Number(/^(?:\[[^\]]+\]|[^:[\]]+):(\d{1,5})$/.exec(value)?.[1]);
  return field !== 'address' || (port > 0 && port < 65_536);
}
