// Everything that happens because time went by, or because the connection to a node broke or fell silent.
//
// The driver says how much real time has passed. A pause of this process is no silence of the others: their messages
// may wait unread, or the whole host stood still. So a late tick counts as one for starting an election, and as two for
// a leader that must step down. If there is a newer leader, its term ends this one.
import { assert } from '../wire/assert.ts';
import { campaign, canCampaign } from './election.ts';
import { hasQuorum, markIdle, stir, wakeUp } from './liveness.ts';
import type { Progress } from './progress.ts';
import { heartbeatAll } from './reads.ts';
import { peerUnreachable } from './replicate.ts';
import type { RaftState } from './state.ts';
import { tickTransfer } from './transfer.ts';
import { becomeFollower, restartElectionTimer, stepDown } from './transitions.ts';
import { NOBODY } from './types.ts';
import type { NodeId } from './types.ts';

/** Slow syncs extend an election to at most this multiple of the longest timeout. */
const SLOW_ELECTION_FACTOR = 3;

export function tick(s: RaftState, elapsedMs: number): void {
  assert(elapsedMs >= 0, 'time does not run backwards');
  s.clockMs += elapsedMs;
  // While the group sleeps, the digest between the nodes replaces all timers (liveness.ts).
  if (s.asleep || s.serving === 'lost') return;
  if (s.role === 'leader') tickLeader(s, elapsedMs);
  else tickElection(s, elapsedMs);
}

function tickLeader(s: RaftState, elapsedMs: number): void {
  const pausedMs = elapsedMs - 2 * s.settings.tickMs;
  if (pausedMs > 0) for (const peer of s.peers) peer.heardAtMs += pausedMs;
  if (!hasQuorum(s)) {
    stepDown(s, false);
    return;
  }
  tickTransfer(s, elapsedMs);
  s.heartbeatElapsedMs += elapsedMs;
  if (s.heartbeatElapsedMs < s.settings.heartbeatMs) return;
  s.heartbeatElapsedMs = 0;
  heartbeatAll(s);
}

function tickElection(s: RaftState, elapsedMs: number): void {
  const countedMs = Math.min(elapsedMs, s.settings.tickMs);
  // A vote, or the request for one, still waits for the disk. A campaign that began now would depose the winner. The
  // other voters must sync too, so this election gets as much extra time as the local sync takes.
  if (s.leader === NOBODY && !s.hardStateDurable) {
    s.electionTimeoutMs = Math.min(s.electionTimeoutMs + countedMs, SLOW_ELECTION_FACTOR * s.settings.electionMaxMs);
    return;
  }
  s.electionElapsedMs += countedMs;
  if (s.electionElapsedMs < s.electionTimeoutMs) return;
  // The leader is not heard any more. This holds for replicas that may not campaign, too.
  if (s.role === 'follower') becomeFollower(s, s.term, NOBODY, '');
  if (canCampaign(s)) campaign(s);
  else restartElectionTimer(s);
}

/**
 * The connection ended, so the process there has probably died (after kill −9 the system mostly sends FIN). Messages
 * under way are lost. If the leader was there, this replica campaigns after one or two heartbeat intervals instead of a
 * whole election timeout. If only the connection broke, that does no harm: replicas that hear the leader refuse the
 * PreVote.
 */
export function peerReset(s: RaftState, nodeId: NodeId): void {
  const peer = peerOn(s, nodeId);
  if (peer !== null) {
    markIdle(s, peer, false);
    wakeUp(s);
    peerUnreachable(peer);
  }
  if (s.role !== 'follower' || s.leader === NOBODY || s.leaderNode !== nodeId) return;
  becomeFollower(s, s.term, NOBODY, '');
  const { heartbeatMs } = s.settings;
  const soon = s.electionElapsedMs + heartbeatMs + s.random(heartbeatMs);
  s.electionTimeoutMs = Math.min(s.electionTimeoutMs, soon);
}

/**
 * The digest of that node no longer names this group, or has not come for `elapsedMs`. The leader sends heartbeats
 * again; a follower counts the silence towards its election timeout.
 */
export function peerSilent(s: RaftState, nodeId: NodeId, elapsedMs: number): void {
  const peer = peerOn(s, nodeId);
  if (peer !== null && peer.idle) {
    markIdle(s, peer, false);
    wakeUp(s);
    peer.heardAtMs = s.clockMs - elapsedMs;
  }
  if (s.role !== 'follower' || !s.asleep || s.leaderNode !== nodeId) return;
  stir(s);
  // At most the shortest timeout: the random rest still keeps campaigns apart.
  s.electionElapsedMs = Math.min(elapsedMs, s.settings.electionMinMs);
}

function peerOn(s: RaftState, nodeId: NodeId): Progress | null {
  for (const peer of s.peers) if (peer.member.nodeId === nodeId) return peer;
  return null;
}
