// The only way a message leaves the core, and the rules for when it may (invariant I3).
//
// Rule 1, for every kind: a message waits until the newest (term, vote) is on disk, because a crash could take back a
// term that is not. Rule 2, for AppendAck: it names only entries that are on disk, because it is the promise that lets
// a leader commit. Held messages of an older term are dropped; the network may lose any message.
//
// Why the others need not wait for the log:
// - Append, Heartbeat, ReadReply: the leader writes in parallel with its followers and counts itself only once its
//   entries are durable (thesis §10.2.1). Its term was durable before it won the election.
// - PreVote, Vote: they name the candidate's unsynced tail. If a crash takes that tail, the term is already on disk
//   (rule 1), so the candidate cannot use the votes for the longer log with the shorter one.
// - PreVoteReply, VoteReply: what they promise is in the hard state. Comparing with an unsynced tail is stricter than
//   comparing with the synced part.
// - AppendReject, HeartbeatAck, HigherTerm, TimeoutNow, ReadRequest: they promise nothing.
import { assert } from '../wire/assert.ts';
import type { RaftState } from './state.ts';
import { MessageKind } from './types.ts';
import type { Envelope, Message, NodeId, ReplicaId } from './types.ts';

/** A disk may stall for hours, while every heartbeat adds a response. The oldest message is dropped first. */
export const HELD_MAX = 64;

/**
 * Spread it after `kind`: on Node 20 an object that begins with a spread and has more fields takes 25 times as long to make.
 * Appends and their acks name each field, because any spread calls into the runtime.
 */
export function envelope(s: RaftState, to: ReplicaId, toNode: NodeId): Envelope {
  return {
    clusterId: s.identity.clusterId,
    logUid: s.identity.logUid,
    from: s.identity.replicaId,
    fromNode: s.identity.nodeId,
    to,
    toNode,
    term: s.term,
  };
}

/** The envelope of an answer to `message`, whose sender need not be a member of the group. */
export function answer(s: RaftState, message: Envelope): Envelope {
  return envelope(s, message.from, message.fromNode);
}

export function send(s: RaftState, message: Message): void {
  assert(message.term === s.term, 'a message carries the current term');
  assert(message.to !== s.identity.replicaId, 'a replica does not write to itself');
  if (message.kind === MessageKind.AppendAck) {
    assert(message.match <= s.log.durableIndex, 'I3: an ack names only what is on disk');
  }
  // A replica that has lost its promises makes no new ones.
  if (s.serving === 'lost') s.counters.droppedHeld++;
  else if (s.hardStateDurable) s.out.messages.push(message);
  else hold(s, message);
}

function hold(s: RaftState, message: Message): void {
  if (s.held.length >= HELD_MAX) {
    s.held.shift();
    s.counters.droppedHeld++;
  }
  s.held.push({ sequence: s.hardSequence, message });
}

/** Sends the messages that waited for the hard state that is now on disk. */
export function releaseHeld(s: RaftState): void {
  let kept = 0;
  for (const held of s.held) {
    if (held.message.term !== s.term || s.serving === 'lost') s.counters.droppedHeld++;
    else if (held.sequence <= s.hardDurableSequence) s.out.messages.push(held.message);
    else s.held[kept++] = held;
  }
  s.held.length = kept;
}
