// Takes every message that comes in: checks that it is for this replica and well formed, compares its term, and hands
// it to the file that handles it.
//
// Raft §5.1: a higher term makes every replica a follower; a lower one is answered, so that its sender learns of the
// higher term. Two exceptions (thesis §4.2.3 and §9.6): a PreVote never changes a term, and a Vote of a higher term
// does not while a leader is heard. A wrong message is the sender's fault: it is counted and dropped, never an
// assertion.
import { assert, unreachable } from '../wire/assert.ts';
import { memberOf } from './config.ts';
import { handlePreVote, handlePreVoteReply, handleVote, handleVoteReply, hearsLeader, refuseOrGrantVote } from './election.ts';
import { handleAppend, handleHeartbeat, handleTimeoutNow } from './follower.ts';
import { markIdle, wakeUp } from './liveness.ts';
import { handleHeartbeatAck, handleReadReply, handleReadRequest } from './reads.ts';
import { handleAppendAck, handleAppendReject } from './replicate.ts';
import { answer, send } from './send.ts';
import type { RaftState } from './state.ts';
import { becomeFollower } from './transitions.ts';
import { MessageKind, NOBODY } from './types.ts';
import type { Append, Message } from './types.ts';

export function receive(s: RaftState, message: Message): void {
  if (!isForMe(s, message)) return;
  if (!isWellFormed(message)) {
    s.counters.droppedMalformed++;
    return;
  }
  switch (message.kind) {
    case MessageKind.PreVote:
      doubted(s, message);
      handlePreVote(s, message);
      return;
    case MessageKind.Vote:
      receiveVote(s, message);
      return;
    case MessageKind.PreVoteReply:
    case MessageKind.VoteReply:
      receiveVoteReply(s, message);
      return;
    default:
      receiveInTerm(s, message);
  }
}

/** Counts a message that names another cluster, group or replica. */
function isForMe(s: RaftState, message: Message): boolean {
  const { identity, counters } = s;
  if (message.clusterId !== identity.clusterId) counters.droppedCluster++;
  else if (message.logUid !== identity.logUid) counters.droppedLog++;
  else if (message.to !== identity.replicaId || message.toNode !== identity.nodeId) counters.droppedReplica++;
  else if (!isPlausibleSender(s, message)) counters.droppedReplica++;
  else if (s.serving === 'lost') counters.droppedLost++;
  else return true;
  return false;
}

/** A sender need not be in the configuration (thesis §4.1), but it must not use the id of a member on another node. */
function isPlausibleSender(s: RaftState, message: Message): boolean {
  if (message.from === s.identity.replicaId || message.from === NOBODY) return false;
  const member = memberOf(s.config, message.from);
  return member === null || member.nodeId === message.fromNode;
}

/** A member that asks for votes does not hear this leader, so it gets heartbeats again instead of the digest. */
function doubted(s: RaftState, message: Message): void {
  const peer = s.role === 'leader' ? s.peer(message.from) : null;
  if (peer === null) return;
  markIdle(s, peer, false);
  wakeUp(s);
}

function receiveVote(s: RaftState, message: Extract<Message, { kind: typeof MessageKind.Vote }>): void {
  doubted(s, message);
  if (message.term > s.term) {
    // Thesis §4.2.3: refused while a leader is heard, unless that leader hands over (§3.10).
    if (hearsLeader(s) && !message.transfer) {
      refuseOrGrantVote(s, message, false);
      return;
    }
    becomeFollower(s, message.term, NOBODY, '');
  }
  handleVote(s, message);
}

/** A reply counts for the term that it names in `forTerm`; a voter that refuses may be in a lower term itself. */
function receiveVoteReply(
  s: RaftState,
  message: Extract<Message, { kind: typeof MessageKind.PreVoteReply | typeof MessageKind.VoteReply }>,
): void {
  if (message.term > s.term) becomeFollower(s, message.term, NOBODY, '');
  else if (message.kind === MessageKind.VoteReply) handleVoteReply(s, message);
  else handlePreVoteReply(s, message);
}

type InTerm = Exclude<
  Message,
  {
    kind:
      | typeof MessageKind.PreVote
      | typeof MessageKind.Vote
      | typeof MessageKind.PreVoteReply
      | typeof MessageKind.VoteReply;
  }
>;

function receiveInTerm(s: RaftState, message: InTerm): void {
  const ofLeader = message.kind === MessageKind.Append || message.kind === MessageKind.Heartbeat;
  if (message.term < s.term) {
    // The leader learns of the higher term and steps down, and there is an election. Without the answer this replica
    // could never follow that leader again.
    if (ofLeader) send(s, { kind: MessageKind.HigherTerm, ...answer(s, message) });
    return;
  }
  if (ofLeader) {
    assert(message.term > s.term || s.role !== 'leader', 'I1: at most one leader per term');
    becomeFollower(s, message.term, message.from, message.fromNode);
  } else if (message.term > s.term) {
    becomeFollower(s, message.term, NOBODY, '');
  }
  dispatch(s, message);
}

function dispatch(s: RaftState, message: InTerm): void {
  switch (message.kind) {
    case MessageKind.Append:
      return handleAppend(s, message);
    case MessageKind.AppendAck:
      return handleAppendAck(s, message);
    case MessageKind.AppendReject:
      return handleAppendReject(s, message);
    case MessageKind.Heartbeat:
      return handleHeartbeat(s, message);
    case MessageKind.HeartbeatAck:
      return handleHeartbeatAck(s, message);
    case MessageKind.TimeoutNow:
      return handleTimeoutNow(s, message);
    case MessageKind.ReadRequest:
      return handleReadRequest(s, message);
    case MessageKind.ReadReply:
      return handleReadReply(s, message);
    case MessageKind.HigherTerm:
      return;
    default:
      return unreachable(message);
  }
}

/** Checks how the fields of a message relate. The codec has checked the range of each. */
export function isWellFormed(message: Message): boolean {
  switch (message.kind) {
    case MessageKind.PreVote:
      return message.forTerm === message.term + 1;
    case MessageKind.Vote:
      return message.forTerm === message.term && message.term > 0;
    case MessageKind.VoteReply:
      return !message.granted || message.forTerm === message.term;
    case MessageKind.Append:
      return isWellFormedAppend(message);
    default:
      return message.term >= 0;
  }
}

function isWellFormedAppend(message: Append): boolean {
  const { prevIndex, prevTerm, fromIndex, toIndex, runs, configs } = message;
  if (message.term < 1 || prevIndex < 0 || fromIndex !== prevIndex + 1 || toIndex < prevIndex) return false;
  if (prevTerm < 0 || prevTerm > message.term) return false;
  if (toIndex === prevIndex) return runs.length === 0 && configs.length === 0;
  if (runs.length === 0 || runs[0]!.fromIndex !== fromIndex) return false;
  let term = prevTerm;
  for (let i = 0; i < runs.length; i++) {
    const run = runs[i]!;
    if (run.term < term || run.term < 1 || run.term > message.term || run.fromIndex > toIndex) return false;
    if (i > 0 && run.fromIndex <= runs[i - 1]!.fromIndex) return false;
    term = run.term;
  }
  for (let i = 0; i < configs.length; i++) {
    const { index } = configs[i]!;
    if (index < fromIndex || index > toIndex) return false;
    if (i > 0 && index <= configs[i - 1]!.index) return false;
  }
  return true;
}
