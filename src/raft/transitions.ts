// How a replica changes its role and its term, and how a leader appends entries of its own. No other file assigns role
// or term after the start.
//
//                    times out            majority would vote        majority voted
//   follower ───────────────► preCandidate ───────────► candidate ───────────► leader
//      ▲                          │                        │                      │
//      └──────────────────────────┴────────────────────────┴──────────────────────┘
//            higher term, a leader of this term, lost quorum, stopped serving, removed
//
// Raft §5.1, §5.2; PreVote: thesis §9.6. Invariants: I1 (one leader per term), I2 (terms only rise).
import { assert } from '../wire/assert.ts';
import type { Configuration } from './config.ts';
import { longestVoter, markIdle, rebuildPeers, stir, wakeUp } from './liveness.ts';
import { failReads } from './reads.ts';
import { envelope, send } from './send.ts';
import type { RaftState } from './state.ts';
import { jumpedTerm } from './term-jump.ts';
import { MessageKind, NOBODY } from './types.ts';
import type { Index, NodeId, ReplicaId, Term } from './types.ts';

/** Raft §5.2: a new random timeout each time keeps split votes rare. */
export function restartElectionTimer(s: RaftState): void {
  const { electionMinMs, electionMaxMs } = s.settings;
  s.electionElapsedMs = 0;
  s.electionTimeoutMs = electionMinMs + s.random(electionMaxMs - electionMinMs);
}

/** Enters a higher term without a vote. */
function raiseTerm(s: RaftState, term: Term): void {
  assert(term > s.term, 'I2: terms never go down on a replica');
  s.term = term;
  s.vote = NOBODY;
  s.leaderOfTerm = NOBODY;
  // Only committed entries are known to agree with the log of a leader of the new term.
  s.verifiedIndex = s.commitIndex;
  hardStateChanged(s);
}

/** Raft §5.2: one vote per term, first come first served. */
export function castVote(s: RaftState, candidate: ReplicaId): void {
  if (s.vote === candidate) return;
  assert(s.vote === NOBODY, 'I1: one vote per term');
  s.vote = candidate;
  hardStateChanged(s);
}

export function hardStateChanged(s: RaftState): void {
  s.hardSequence++;
  s.out.hardState = s.hardState();
}

/** `leader` NOBODY: none is known (yet) in `term`. */
export function becomeFollower(s: RaftState, term: Term, leader: ReplicaId, leaderNode: NodeId): void {
  const newTerm = term > s.term;
  if (newTerm) raiseTerm(s, term);
  if (newTerm || s.role !== 'follower' || s.leader !== leader) {
    failReads(s);
    wakeUp(s);
  }
  if (s.role !== 'follower') {
    s.role = 'follower';
    forgetLeadership(s);
    // A follower keeps its timer through a mere change of term: only a leader or a vote given
    // restarts it (Raft §5.2), or rejected candidates could keep everybody from campaigning.
    restartElectionTimer(s);
  }
  // `peerReset` may have shortened the timeout because the last leader seemed gone; that must not hold for a new one.
  if (leader !== NOBODY && s.leader !== leader) restartElectionTimer(s);
  s.leader = leader;
  s.leaderNode = leaderNode;
  if (leader !== NOBODY) {
    assert(s.leaderOfTerm === NOBODY || s.leaderOfTerm === leader, 'I1: at most one leader per term');
    s.leaderOfTerm = leader;
  }
}

/** Thesis §9.6: a pre-candidate asks whether it could win an election, and keeps its term and vote. */
export function becomePreCandidate(s: RaftState): void {
  assert(s.role !== 'leader', 'a leader does not campaign');
  leaveForCampaign(s);
  s.role = 'preCandidate';
}

/** Raft §5.2: to begin an election a follower increments its term and votes for itself. */
export function becomeCandidate(s: RaftState, isTransfer: boolean): void {
  assert(s.role !== 'leader', 'a leader does not campaign');
  assert(s.mayBeNeeded, 'only voters campaign');
  leaveForCampaign(s);
  const jumps = s.jumpsTerm && s.isSoleVoter;
  if (jumps) s.jumpsTerm = false;
  raiseTerm(s, jumps ? jumpedTerm(s.term, s.random) : s.term + 1);
  castVote(s, s.identity.replicaId);
  s.role = 'candidate';
  s.campaignIsTransfer = isTransfer;
}

/** Raft §5.2, §8: takes over, and begins the term with an entry of its own. */
export function becomeLeader(s: RaftState): void {
  assert(s.role === 'candidate', 'a leader was a candidate');
  assert(s.hardStateDurable, 'I3: the own vote counts only when it is on disk');
  assert(s.vote === s.identity.replicaId, 'I1: a leader voted for itself');
  assert(s.leaderOfTerm === NOBODY, 'I1: at most one leader per term');
  s.role = 'leader';
  s.leader = s.leaderOfTerm = s.identity.replicaId;
  s.leaderNode = s.identity.nodeId;
  forgetVotes(s);
  s.verifiedIndex = s.log.lastIndex;
  s.heartbeatElapsedMs = 0;
  rebuildPeers(s);
  // Raft §8: a leader must commit an entry of its term to learn what is committed; the no-op does.
  s.termStartIndex = appendControl(s, null);
}

function leaveForCampaign(s: RaftState): void {
  failReads(s);
  wakeUp(s);
  forgetVotes(s);
  s.leader = NOBODY;
  s.leaderNode = '';
  restartElectionTimer(s);
}

function forgetLeadership(s: RaftState): void {
  for (const peer of s.peers) markIdle(s, peer, false);
  s.peers = [];
  s.termStartIndex = 0;
  s.transferTarget = NOBODY;
  forgetVotes(s);
}

function forgetVotes(s: RaftState): void {
  s.granted.length = 0;
  s.refused.length = 0;
  s.campaignIsTransfer = false;
}

/**
 * A leader steps down within its term. With `handOver` it asks the voter with the longest log to campaign at once
 * (thesis §3.10), so that nobody waits for a timeout; not after a lost quorum, because there may be a newer leader by
 * now. Its log stays as it is, and the next leader decides about entries that are not committed.
 */
export function stepDown(s: RaftState, handOver: boolean): void {
  assert(s.role === 'leader', 'only a leader steps down');
  const heir = handOver ? longestVoter(s) : null;
  if (heir) {
    const to = envelope(s, heir.member.replicaId, heir.member.nodeId);
    send(s, { ...to, kind: MessageKind.TimeoutNow });
  }
  becomeFollower(s, s.term, NOBODY, '');
}

/** Appends `count` entries of the current term, whose bytes the driver has, and returns the first one's index. */
export function appendOwn(s: RaftState, count: number): Index {
  assert(s.role === 'leader', 'only a leader appends entries of its own');
  assert(count >= 1, 'an append adds entries');
  stir(s);
  const from = s.log.appendOwn(count, s.term);
  s.verifiedIndex = s.log.lastIndex;
  return from;
}

/** Appends a configuration, or without one the no-op of a new term, and returns its index. */
export function appendControl(s: RaftState, config: Configuration | null): Index {
  const index = appendOwn(s, 1);
  const source = config === null ? 'noop' : 'config';
  s.out.log.push({ kind: 'append', source, from: index, to: index, term: s.term, generation: s.log.generation, config, message: null });
  return index;
}
