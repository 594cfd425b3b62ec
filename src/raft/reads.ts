// Linearizable reads without writing to the log (ReadIndex, thesis §6.4), and the heartbeats that confirm them.
//
// 1. The leader waits until it has committed an entry of its own term, because before that it may not know the newest
// commit. 2. It notes its commit index. 3. A round of heartbeats confirms that there is no newer leader. 4. The reads
// are answered once that index is applied. Reads that arrive during a round share the next one; a follower asks the
// leader for an index. The time since a leader last heard a majority never answers a read, because clocks and pauses
// can mislead it.
//
// Reads get ascending sequences and end in that order, so one number (`readSettled`) says which are open.
//
// A heartbeat also carries the commit index and the offer to sleep (liveness.ts). To the core it is one message per
// peer; the driver packs the heartbeats of all groups to one node into one frame.
import { assert } from '../wire/assert.ts';
import { hasEverything, heard, isQuiet, markIdle, wakeUp } from './liveness.ts';
import type { Progress } from './progress.ts';
import { reachedByMajority } from './quorum.ts';
import { envelope, send } from './send.ts';
import type { RaftState } from './state.ts';
import { MessageKind, NOBODY } from './types.ts';
import type { HeartbeatAck, Index, ReadReply, ReadRequest } from './types.ts';

/** Asks for a linearizable read. Returns its sequence, or 0 when no leader is known. */
export function requestRead(s: RaftState): number {
  if (s.serving === 'stopped' || s.serving === 'lost' || s.divergedIndex > 0) return 0;
  if (s.role !== 'leader' && s.leader === NOBODY) return 0;
  // A sleeping leader must be ticked again, so that it repeats a lost heartbeat of the round.
  if (s.role === 'leader') wakeUp(s);
  return ++s.readSequence;
}

/** At the flush: starts one round, or asks the leader once, for all reads that came in. */
export function flushReads(s: RaftState): void {
  // The voter that an open round waits for may have been removed, and then no ack comes to close the round.
  if (s.role === 'leader') closeRoundIfConfirmed(s);
  if (s.role === 'leader') startRound(s);
  else if (s.readSequence > Math.max(s.readAsked, s.readSettled)) askLeader(s);
}

function startRound(s: RaftState): void {
  if (s.roundOpen || !readsWait(s)) return;
  // Thesis §6.4 step 1; a new leader's commit index may lag behind what its predecessor committed.
  if (s.commitIndex < s.termStartIndex) return;
  s.roundOpen = true;
  s.roundNumber++;
  s.roundIndex = s.commitIndex;
  s.roundReads = s.readSequence;
  for (const peer of s.peers) {
    peer.readInRound = peer.readWaiting;
    peer.readWaiting = 0;
    if (peer.voter) sendHeartbeat(s, peer);
  }
  closeRoundIfConfirmed(s);
}

function readsWait(s: RaftState): boolean {
  if (s.readSequence > s.readSettled) return true;
  for (const peer of s.peers) if (peer.readWaiting > 0) return true;
  return false;
}

/** Step 3: ends the round once a majority, this leader included, has answered it. */
function closeRoundIfConfirmed(s: RaftState): void {
  if (!s.roundOpen) return;
  const { voters } = s.config;
  for (let i = 0; i < voters.length; i++) {
    const { replicaId } = voters[i]!;
    const own = replicaId === s.identity.replicaId;
    s.scratch[i] = own ? s.roundNumber : (s.peer(replicaId)?.readAcked ?? 0);
  }
  if (reachedByMajority(s.scratch, voters.length) < s.roundNumber) return;
  s.roundOpen = false;
  settleReads(s, s.roundReads, s.roundIndex);
  for (const peer of s.peers) {
    if (peer.readInRound === 0) continue;
    const to = envelope(s, peer.member.replicaId, peer.member.nodeId);
    const reply = { sequence: peer.readInRound, incarnation: peer.readIncarnation, index: s.roundIndex };
    send(s, { ...to, kind: MessageKind.ReadReply, ...reply });
    peer.readInRound = 0;
  }
}

/** Follower, on a heartbeat: repeats its question, because that or the answer may be lost. */
export function askAgain(s: RaftState): void {
  if (s.readAsked <= s.readSettled) return;
  // Not at once: this heartbeat may belong to the round that will answer the question.
  if (s.clockMs - s.readAskedAtMs >= s.settings.heartbeatMs) askLeader(s);
}

/** Follower: asks the leader for an index for all its open reads. */
function askLeader(s: RaftState): void {
  if (s.leader === NOBODY || s.role !== 'follower') return;
  s.readAsked = s.readSequence;
  s.readAskedAtMs = s.clockMs;
  const to = envelope(s, s.leader, s.leaderNode);
  const { incarnation } = s;
  send(s, { ...to, kind: MessageKind.ReadRequest, sequence: s.readSequence, incarnation });
}

export function handleReadRequest(s: RaftState, message: ReadRequest): void {
  const peer = s.role === 'leader' ? s.peer(message.from) : null;
  // A replica that is no member gets no answer; its driver gives up after its own deadline.
  if (peer === null) return;
  wakeUp(s);
  if (message.incarnation !== peer.readIncarnation) {
    // A restarted process counts from 1 again, and the reads of the one before have ended.
    if (message.incarnation < peer.readIncarnation) return;
    peer.readIncarnation = message.incarnation;
    peer.readInRound = peer.readWaiting = 0;
  }
  peer.readWaiting = Math.max(peer.readWaiting, message.sequence);
}

export function handleReadReply(s: RaftState, message: ReadReply): void {
  if (message.from !== s.leader || s.role !== 'follower') return;
  // A reply to the process before this one would answer a new read with an old index.
  if (message.incarnation !== s.incarnation) return;
  if (message.sequence > s.readSequence) {
    s.counters.droppedMalformed++;
    return;
  }
  settleReads(s, message.sequence, message.index);
}

/** All own reads up to `sequence` may be answered once `index` is applied. */
function settleReads(s: RaftState, sequence: number, index: Index): void {
  assert(sequence <= s.readSequence, 'only reads that were asked for are answered');
  if (sequence <= s.readSettled) return;
  s.readSettled = sequence;
  s.out.reads.push({ sequence, index });
}

/** Ends all open reads as failed, because leadership changed. The callers must ask again. */
export function failReads(s: RaftState): void {
  s.roundOpen = false;
  if (s.readSequence > s.readSettled) {
    s.readSettled = s.readSequence;
    s.out.readsFailedTo = s.readSequence;
  }
}

/** Sends heartbeats to all peers that need one; called once per interval. */
export function heartbeatAll(s: RaftState): void {
  for (const peer of s.peers) {
    if (!peer.idle || (s.roundOpen && peer.readAcked < s.roundNumber)) sendHeartbeat(s, peer);
  }
  s.asleep = isQuiet(s) && !s.roundOpen && s.peers.every((peer) => peer.idle);
}

export function sendHeartbeat(s: RaftState, peer: Progress): void {
  // At most what it acked: only up to there its log is known to agree and to be on its disk.
  const commitIndex = Math.min(s.commitIndex, peer.match);
  const idle = isQuiet(s) && hasEverything(s, peer);
  peer.commitSent = Math.max(peer.commitSent, commitIndex);
  send(s, {
    kind: MessageKind.Heartbeat,
    ...envelope(s, peer.member.replicaId, peer.member.nodeId),
    commitIndex,
    readRound: s.roundNumber,
    idle,
  });
}

export function handleHeartbeatAck(s: RaftState, message: HeartbeatAck): void {
  const peer = s.role === 'leader' ? s.peer(message.from) : null;
  if (peer === null) return;
  heard(s, peer, message);
  if (s.clockMs - peer.exchangedAtMs >= s.settings.heartbeatMs) probeAgain(s, peer);
  if (message.readRound > peer.readAcked) {
    peer.readAcked = message.readRound;
    closeRoundIfConfirmed(s);
  }
  // The ack may answer an older offer, so the leader checks again that nothing is under way.
  if (message.idle && isQuiet(s) && hasEverything(s, peer)) markIdle(s, peer, true);
}

/**
 * The peer answers heartbeats, but no Append was sent or answered for a heartbeat interval, so one may be lost. Another
 * probe, or an empty Append, finds out; it costs little if only the disk there is slow.
 */
function probeAgain(s: RaftState, peer: Progress): void {
  peer.probeSent = false;
  // Also one that has everything: only an ack ends its probe, and until then it neither sleeps nor counts as caught up.
  if (peer.match < s.log.lastIndex || peer.state === 'probe') peer.wantsEmpty = true;
}
