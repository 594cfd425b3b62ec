// A Raft message of every kind.
import { encodeMessage } from '../../../src/raft/codec.ts';
import { MessageKind } from '../../../src/raft/types.ts';
import type { Message } from '../../../src/raft/types.ts';

export const BIG = Number.MAX_SAFE_INTEGER;
export const envelope = { clusterId: '01'.repeat(16), logUid: '02'.repeat(16), from: 3, fromNode: '04'.repeat(16), to: 5, toNode: '06'.repeat(16), term: 7 };
const append = {
  ...envelope, kind: MessageKind.Append, prevIndex: 10, prevTerm: 3, fromIndex: 11, toIndex: 13, commitIndex: 9, configs: [],
  runs: [{ fromIndex: 11, term: 3 }, { fromIndex: 13, term: 7 }],
};

export const ALL: Message[] = [
  { ...envelope, kind: MessageKind.PreVote, forTerm: 8, lastIndex: BIG, lastTerm: 6, transfer: false },
  { ...envelope, kind: MessageKind.PreVoteReply, forTerm: 8, granted: true },
  { ...envelope, kind: MessageKind.Vote, forTerm: 7, lastIndex: 12, lastTerm: 6, transfer: true },
  { ...envelope, kind: MessageKind.VoteReply, forTerm: 7, granted: false },
  { ...append, body: Buffer.from('the bytes of three entries') },
  { ...append, runs: [], toIndex: 10, body: Buffer.alloc(0) },
  { ...envelope, kind: MessageKind.AppendAck, match: 13, commitIndex: 11, wantsCommit: true },
  { ...envelope, kind: MessageKind.AppendReject, prevIndex: 10, hintIndex: 4, hintTerm: 2 },
  { ...envelope, kind: MessageKind.Heartbeat, commitIndex: 12, readRound: 99, idle: true },
  { ...envelope, kind: MessageKind.HeartbeatAck, commitIndex: 12, readRound: 99, idle: false, wantsCommit: true },
  { ...envelope, kind: MessageKind.TimeoutNow },
  { ...envelope, kind: MessageKind.ReadRequest, sequence: 4, incarnation: BIG },
  { ...envelope, kind: MessageKind.ReadReply, sequence: 4, incarnation: 2, index: 77 },
  { ...envelope, kind: MessageKind.HigherTerm },
];

export function encoded(message: Message): Buffer {
  return encodeMessage(message, message.kind === MessageKind.Append ? [message.body as Buffer] : []);
}
