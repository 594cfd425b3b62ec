// Raft messages as bytes, between the nodes of one cluster. The format is private to this project: a node drops and
// counts a message that its version does not know, and the core sends it again.
//
//    0 u32 size of what follows           so that several messages may travel in one frame
//    4 u8 version 1   5 u8 kind   6 u16 0
//    8 id16 cluster_id   24 id16 log_uid   40 u64 from   48 u64 to   56 id16 from_node   72 id16 to_node
//   88 u64 term
//   96 the kind's fields, in the order of `writeFields`
//
// This file checks the ranges of single fields, not how fields relate (`isWellFormed` in receive.ts) and not the
// entries in the body of an Append (the driver). Invariant: decode(encode(m)) equals m, except for the `configs` of an
// Append, which the driver reads from its body; and reading never goes beyond the frame.
import type { TermRun } from '../index/terms.ts';
import { assert } from '../wire/assert.ts';
import { Reader, readU32, Writer } from '../wire/bytes.ts';
import { bytesOfId, idAt, ID_SIZE, MessageKind } from './types.ts';
import type { Append, Envelope, Message } from './types.ts';

const RAFT_CODEC_VERSION = 1;

/** Bytes before the kind's fields. */
export const RAFT_HEADER_SIZE = 96;

const AT_KIND = 5;
const AT_LOG_UID = 24;

/** Far above what the settings allow one Append to carry; a longer one is refused unread. */
export const RAFT_MESSAGE_SIZE_MAX = 256 * 1024 * 1024;

const NO_BODY: readonly Buffer[] = [];

/** The whole message; `body` are the bytes of an Append's entries, in order. */
export function encodeMessage(message: Message, body: readonly Buffer[] = NO_BODY): Buffer {
  const w = beginMessage(message.kind, message, 64 + sizeOf(body));
  writeFields(w, message, body);
  return endMessage(w);
}

/** Begins a message of any kind and writes its head; about `size` bytes of fields will follow. */
export function beginMessage(kind: number, envelope: Envelope, size: number): Writer {
  const w = new Writer(RAFT_HEADER_SIZE + size);
  w.u32(0);
  w.u8(RAFT_CODEC_VERSION);
  w.u8(kind);
  w.u16(0);
  w.id16(bytesOfId(envelope.clusterId));
  w.id16(bytesOfId(envelope.logUid));
  w.u64(envelope.from);
  w.u64(envelope.to);
  w.id16(bytesOfId(envelope.fromNode));
  w.id16(bytesOfId(envelope.toNode));
  w.u64(envelope.term);
  assert(w.length === RAFT_HEADER_SIZE, 'the head has its size');
  return w;
}

export function endMessage(w: Writer): Buffer {
  w.patchU32(0, w.length - 4);
  return w.view();
}

/** The kind of the message at buffer[at], or 0 when there is none. It may be a kind that the core does not know. */
export function kindOf(buffer: Buffer, at: number): number {
  return buffer.length - at < RAFT_HEADER_SIZE ? 0 : buffer[at + AT_KIND]!;
}

/** Kinds of messages for catching up. `replica/catch-up/messages.ts` has their layouts. */
export const CatchUpKind = { Offer: 64, Want: 65, Part: 66, Done: 67, Ask: 68, Borrow: 69, BorrowNext: 70 } as const;

/**
 * Two nodes talk over two connections. Each keeps its order, but a message on one may overtake a message on the other.
 * ENTRIES carries entries and parts of files; CONTROL carries all small messages, which must not wait behind those.
 */
export const Plane = { CONTROL: 'R', ENTRIES: 'B' } as const;
export type Plane = (typeof Plane)[keyof typeof Plane];

/**
 * The plane of the message at buffer[at] follows from its kind, never from its size.
 *
 * - An Append without entries travels with the full ones. If it overtook them, the follower would reject it, and the
 *   leader would send everything under way again. An Offer that overtook them would start a catch-up for nothing.
 * - Acks and rejects travel with the acks of heartbeats. Each says whether readers wait at the follower, and the last
 *   one counts. And if a heartbeat is answered before older entries are, the entries look lost. They overtake nothing
 *   that matters, because a follower sends no entries.
 */
export function planeOf(buffer: Buffer, at: number): Plane {
  const kind = kindOf(buffer, at);
  const isOfEntries = kind === MessageKind.Append || kind === CatchUpKind.Offer || kind === CatchUpKind.Part;
  return isOfEntries ? Plane.ENTRIES : Plane.CONTROL;
}

/** The group that the message at buffer[at] is for: 32 hexadecimal digits, or '' when there is no message. */
export function logUidOf(buffer: Buffer, at: number): string {
  return buffer.length - at < RAFT_HEADER_SIZE ? '' : idAt(buffer, at + AT_LOG_UID);
}

/** Where the message at buffer[at] ends, or −1 when it is incomplete or has an impossible size. */
export function messageEnd(buffer: Buffer, at: number): number {
  if (buffer.length - at < RAFT_HEADER_SIZE) return -1;
  const size = readU32(buffer, at);
  if (size < RAFT_HEADER_SIZE - 4 || size > RAFT_MESSAGE_SIZE_MAX) return -1;
  return at + 4 + size <= buffer.length ? at + 4 + size : -1;
}

/**
 * Decodes the message that fills buffer[start, end); null when this version does not understand it. The `body` of an
 * Append is a view of the buffer.
 */
export function decodeMessage(buffer: Buffer, start: number, end: number): Message | null {
  return readMessage(buffer, start, end, readFields);
}

/** Reads the head of a message, then its fields with `fields`, which returns null for a kind it does not know. */
export function readMessage<T>(
  buffer: Buffer, start: number, end: number, fields: (r: Reader, kind: number, envelope: Envelope) => T | null,
): T | null {
  if (messageEnd(buffer, start) !== end) return null;
  const r = new Reader(buffer, start + 4, end);
  try {
    if (r.u8('version') !== RAFT_CODEC_VERSION) return null;
    const kind = r.u8('kind');
    if (r.u16('reserved') !== 0) return null;
    const message = fields(r, kind, readEnvelope(r, buffer));
    if (message !== null) r.expectEnd();
    return message;
  } catch {
    // Cut short, or a field out of its range.
    return null;
  }
}

function readEnvelope(r: Reader, buffer: Buffer): Envelope {
  const clusterId = readId(r, buffer, 'cluster_id');
  const logUid = readId(r, buffer, 'log_uid');
  const from = r.u64('from');
  const to = r.u64('to');
  const fromNode = readId(r, buffer, 'from_node');
  const toNode = readId(r, buffer, 'to_node');
  return { clusterId, logUid, from, to, fromNode, toNode, term: r.u64('term') };
}

function readId(r: Reader, buffer: Buffer, field: string): string {
  return idAt(buffer, r.skip(ID_SIZE, field));
}

function writeFields(w: Writer, message: Message, body: readonly Buffer[]): void {
  switch (message.kind) {
    case MessageKind.PreVote:
    case MessageKind.Vote:
      w.u64(message.forTerm);
      w.u64(message.lastIndex);
      w.u64(message.lastTerm);
      w.u8(message.transfer ? 1 : 0);
      return;
    case MessageKind.PreVoteReply:
    case MessageKind.VoteReply:
      w.u64(message.forTerm);
      w.u8(message.granted ? 1 : 0);
      return;
    case MessageKind.Append:
      writeAppend(w, message, body);
      return;
    case MessageKind.AppendAck:
      w.u64(message.match);
      w.u64(message.commitIndex);
      w.u8(message.wantsCommit ? 1 : 0);
      return;
    case MessageKind.AppendReject:
      w.u64(message.prevIndex);
      w.u64(message.hintIndex);
      w.u64(message.hintTerm);
      return;
    default:
      writeSmallFields(w, message);
  }
}

type SmallKind = Extract<
  Message['kind'],
  | typeof MessageKind.Heartbeat
  | typeof MessageKind.HeartbeatAck
  | typeof MessageKind.TimeoutNow
  | typeof MessageKind.ReadRequest
  | typeof MessageKind.ReadReply
  | typeof MessageKind.HigherTerm
>;

function writeSmallFields(w: Writer, message: Extract<Message, { kind: SmallKind }>): void {
  switch (message.kind) {
    case MessageKind.Heartbeat:
      w.u64(message.commitIndex);
      w.u64(message.readRound);
      w.u8(message.idle ? 1 : 0);
      return;
    case MessageKind.HeartbeatAck:
      w.u64(message.commitIndex);
      w.u64(message.readRound);
      w.u8(message.idle ? 1 : 0);
      w.u8(message.wantsCommit ? 1 : 0);
      return;
    case MessageKind.ReadRequest:
      w.u64(message.sequence);
      w.u64(message.incarnation);
      return;
    case MessageKind.ReadReply:
      w.u64(message.sequence);
      w.u64(message.incarnation);
      w.u64(message.index);
      return;
    case MessageKind.TimeoutNow:
    case MessageKind.HigherTerm:
      return;
  }
}

function writeAppend(w: Writer, message: Append, body: readonly Buffer[]): void {
  w.u64(message.prevIndex);
  w.u64(message.prevTerm);
  w.u64(message.toIndex);
  w.u64(message.commitIndex);
  w.u32(message.runs.length);
  for (const run of message.runs) {
    w.u64(run.fromIndex);
    w.u64(run.term);
  }
  w.u32(sizeOf(body));
  for (const buffer of body) w.raw(buffer);
}

function readFields(r: Reader, kind: number, envelope: Envelope): Message | null {
  switch (kind) {
    case MessageKind.PreVote:
    case MessageKind.Vote: {
      const forTerm = r.u64('for_term');
      const lastIndex = r.u64('last_index');
      return { kind, ...envelope, forTerm, lastIndex, lastTerm: r.u64('last_term'), transfer: flag(r) };
    }
    case MessageKind.PreVoteReply:
    case MessageKind.VoteReply:
      return { kind, ...envelope, forTerm: r.u64('for_term'), granted: flag(r) };
    case MessageKind.Append:
      return readAppend(r, envelope);
    case MessageKind.AppendAck: {
      const match = r.u64('match');
      const { clusterId, logUid, from, fromNode, to, toNode, term } = envelope;
      return { kind, clusterId, logUid, from, fromNode, to, toNode, term, match, commitIndex: r.u64('commit_index'), wantsCommit: flag(r) };
    }
    case MessageKind.AppendReject: {
      const prevIndex = r.u64('prev_index');
      const hintIndex = r.u64('hint_index');
      return { kind, ...envelope, prevIndex, hintIndex, hintTerm: r.u64('hint_term') };
    }
    default:
      return readSmallFields(r, kind as SmallKind, envelope);
  }
}

function readSmallFields(r: Reader, kind: SmallKind, envelope: Envelope): Message | null {
  switch (kind) {
    case MessageKind.Heartbeat: {
      const commitIndex = r.u64('commit_index');
      return { kind, ...envelope, commitIndex, readRound: r.u64('read_round'), idle: flag(r) };
    }
    case MessageKind.HeartbeatAck: {
      const commitIndex = r.u64('commit_index');
      const readRound = r.u64('read_round');
      const idle = flag(r);
      return { kind, ...envelope, commitIndex, readRound, idle, wantsCommit: flag(r) };
    }
    case MessageKind.ReadRequest:
      return { kind, ...envelope, sequence: r.u64('sequence'), incarnation: r.u64('incarnation') };
    case MessageKind.ReadReply: {
      const sequence = r.u64('sequence');
      return { kind, ...envelope, sequence, incarnation: r.u64('incarnation'), index: r.u64('index') };
    }
    case MessageKind.TimeoutNow:
    case MessageKind.HigherTerm:
      return { kind, ...envelope };
    default:
      return null;
  }
}

function readAppend(r: Reader, { clusterId, logUid, from, fromNode, to, toNode, term }: Envelope): Append {
  const prevIndex = r.u64('prev_index');
  const prevTerm = r.u64('prev_term');
  const toIndex = r.u64('to_index');
  const commitIndex = r.u64('commit_index');
  const runCount = r.u32('runs');
  const runs: TermRun[] = [];
  // Each run takes 16 bytes of the message, so the loop ends with the message, whatever the count claims.
  for (let i = 0; i < runCount; i++) {
    const fromIndex = r.u64('from_index');
    runs.push({ fromIndex, term: r.u64('term') });
  }
  const body = r.bytes('body');
  return {
    kind: MessageKind.Append, clusterId, logUid, from, fromNode, to, toNode, term,
    prevIndex, prevTerm, fromIndex: prevIndex + 1, toIndex, runs, configs: [], commitIndex, body,
  };
}

function flag(r: Reader): boolean {
  return r.u8('flag') !== 0;
}

export function sizeOf(body: readonly Buffer[]): number {
  let size = 0;
  for (const buffer of body) size += buffer.length;
  return size;
}
