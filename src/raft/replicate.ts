// What a leader sends to each follower, and what it does with the answers (Raft §5.3, thesis §10.2.1).
//
// Appends are made once per turn, at the flush, so that all proposals of a turn share them. They are pipelined up to a
// bound in bytes and count; a reject makes the follower a `probe` again.
import { advanceCommit } from './commit.ts';
import { heard, isAlive } from './liveness.ts';
import type { Progress } from './progress.ts';
import { majority } from './quorum.ts';
import { sendHeartbeat } from './reads.ts';
import { envelope, send } from './send.ts';
import type { RaftState } from './state.ts';
import { transferIfReady } from './transfer.ts';
import { MessageKind } from './types.ts';
import type { AppendAck, AppendReject, Index, ReplicaId } from './types.ts';

/** Sends every follower the entries that it lacks, as far as its window allows. */
export function replicateToAll(s: RaftState): void {
  for (const peer of s.peers) {
    while (sendAppend(s, peer));
    // A follower with waiting readers learns of commits at once, the others with the next Append or heartbeat.
    if (peer.wantsCommit && Math.min(s.commitIndex, peer.match) > peer.commitSent) sendHeartbeat(s, peer);
  }
}

/** Sends one Append if there is a reason and room; true when there may be more to send. */
function sendAppend(s: RaftState, peer: Progress): boolean {
  const probing = peer.state === 'probe';
  if (peer.state === 'snapshot' || (probing && peer.probeSent)) return false;
  const { sendableIndex } = s.log;
  const hasEntries = peer.next <= sendableIndex && !peer.inflight.full;
  if (!hasEntries && !peer.wantsEmpty) return false;
  const prevIndex = peer.next - 1;
  if (prevIndex < s.log.prevIndexMin) {
    beginCatchUp(s, peer);
    return false;
  }
  const fromIndex = peer.next;
  const sizeMax = probing ? s.settings.probeSizeMax : s.settings.appendSizeMax;
  const toIndex = hasEntries ? lastWithin(s, fromIndex, sendableIndex, sizeMax) : prevIndex;
  const { clusterId, logUid, from, fromNode, to, toNode, term } = envelope(s, peer.member.replicaId, peer.member.nodeId);
  send(s, {
    kind: MessageKind.Append,
    clusterId, logUid, from, fromNode, to, toNode, term,
    prevIndex,
    prevTerm: s.log.termAt(prevIndex),
    fromIndex,
    toIndex,
    runs: s.log.terms.runsWithin(fromIndex, toIndex),
    configs: s.log.configs.within(fromIndex, toIndex),
    commitIndex: s.commitIndex,
    body: null,
  });
  peer.wantsEmpty = false;
  peer.exchangedAtMs = s.clockMs;
  peer.commitSent = Math.max(peer.commitSent, Math.min(s.commitIndex, toIndex));
  if (probing) {
    peer.probeSent = true;
    return false;
  }
  if (!hasEntries) return false;
  peer.inflight.add(toIndex, s.log.view.sizeOf(fromIndex, toIndex));
  peer.next = toIndex + 1;
  return true;
}

/**
 * Whether entries up to `index` may go to a peer slowly: it missed them while it was away, and the others commit without it.
 * Later entries are no backlog, so it catches up even with a log that grows faster than the pace.
 */
export function isBacklog(s: RaftState, replicaId: ReplicaId, index: Index): boolean {
  const peer = s.role === 'leader' ? s.peer(replicaId) : null;
  if (peer?.state !== 'replicate' || index > peer.backlogTo) return false;
  const others = s.peers.filter((one) => one.voter && one.state === 'replicate' && one.match >= one.backlogTo && isAlive(s, one));
  return others.length + (s.isVoter ? 1 : 0) >= majority(s.config.voters.length);
}

/** The last entry up to `to` such that `from …` fits `sizeMax`; at least `from` itself. */
function lastWithin(s: RaftState, from: Index, to: Index, sizeMax: number): Index {
  const { view } = s.log;
  if (view.sizeOf(from, to) <= sizeMax) return to;
  let low = from;
  let high = to - 1;
  while (low < high) {
    const middle = low + Math.ceil((high - low) / 2);
    if (view.sizeOf(from, middle) <= sizeMax) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** Raft §7: the next entry is compacted away or cannot be replayed, so the follower needs a snapshot. */
function beginCatchUp(s: RaftState, peer: Progress): void {
  // A catch-up keeps files from being deleted, so it begins only when the follower is alive.
  if (!isAlive(s, peer)) return;
  peer.becomeSnapshot();
  s.out.catchUps.push({ replicaId: peer.member.replicaId, nodeId: peer.member.nodeId, match: peer.match });
}

export function handleAppendAck(s: RaftState, message: AppendAck): void {
  const peer = s.role === 'leader' ? s.peer(message.from) : null;
  if (peer === null) return;
  if (message.match > s.log.lastIndex) {
    // An ack for entries that do not exist must not commit anything.
    s.counters.droppedMalformed++;
    return;
  }
  heard(s, peer, message);
  peer.exchangedAtMs = s.clockMs;
  const advanced = peer.advance(message.match);
  if (peer.state === 'probe') {
    peer.backlogTo = s.commitIndex;
    peer.becomeReplicate();
  }
  // It has caught up far enough: the next entries are still here.
  if (peer.state === 'snapshot' && peer.match >= s.log.prevIndexMin) peer.becomeReplicate();
  if (!advanced) return;
  peer.closeRound(s.log.lastIndex, s.clockMs, s.settings.electionMinMs);
  advanceCommit(s);
  // The commit may have removed this leader.
  if (s.isLeader) transferIfReady(s);
}

/**
 * Raft §5.3, end: the follower names an index and term at which the logs may agree. Entries of a higher term up to that
 * index cannot agree, so one round skips whole terms.
 */
export function handleAppendReject(s: RaftState, message: AppendReject): void {
  const peer = s.role === 'leader' ? s.peer(message.from) : null;
  if (peer === null) return;
  peer.heardAtMs = peer.exchangedAtMs = s.clockMs;
  if (message.prevIndex <= peer.match) return;
  if (peer.state === 'replicate') {
    // An Append was lost: everything after `match` is sent again.
    peer.becomeProbe(peer.match + 1);
    return;
  }
  // Only the answer to the newest probe counts; the network may repeat older ones.
  if (peer.state !== 'probe' || message.prevIndex !== peer.next - 1) return;
  const hint = Math.min(message.hintIndex, message.prevIndex - 1, s.log.lastIndex);
  // Terms below the base are unknown here. The next `sendAppend` finds that the follower needs a snapshot.
  const agreed = hint <= s.log.baseIndex ? hint : s.log.terms.lastWithTermAtMost(hint, message.hintTerm);
  peer.becomeProbe(Math.max(agreed, peer.match) + 1);
}

/** Input: the follower has installed a snapshot and entries up to `index`. */
export function catchUpDone(s: RaftState, peer: Progress, index: Index): void {
  if (peer.state !== 'snapshot') return;
  // This is not an ack: the next Append finds out what its log holds.
  peer.becomeProbe(Math.max(Math.min(index, s.log.lastIndex), peer.match) + 1);
}

/** Input: the catch-up failed; the next probe starts another if it is still needed. */
export function catchUpFailed(peer: Progress): void {
  if (peer.state === 'snapshot') peer.becomeProbe(peer.match + 1);
}

/** Input: the connection ended, and the Appends under way are lost. */
export function peerUnreachable(peer: Progress): void {
  if (peer.state === 'replicate') peer.becomeProbe(peer.match + 1);
  else if (peer.state === 'probe') peer.probeSent = false;
}
