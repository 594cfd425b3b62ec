// What a follower does with the messages of its leader (Raft §5.3), and when it acknowledges entries (I3).
//
// receive.ts has checked the sender and the term. A follower acks entries once they are on its disk *and* known to
// agree with this leader's log; what an earlier leader sent may not agree. `cutTail` drops a tail that found no room on
// disk.
import { assert } from '../wire/assert.ts';
import { followCommit, report } from './commit.ts';
import { canCampaign, startElection } from './election.ts';
import { isQuiet, wakeUp } from './liveness.ts';
import { askAgain, failReads } from './reads.ts';
import { answer, envelope, send } from './send.ts';
import type { RaftState } from './state.ts';
import { becomeFollower, stepDown } from './transitions.ts';
import { MessageKind, NOBODY, UNKNOWN_TERM } from './types.ts';
import type { Append, Heartbeat, Index, TimeoutNow } from './types.ts';

export function handleAppend(s: RaftState, message: Append): void {
  s.electionElapsedMs = 0;
  // A stopped replica cannot sync anything, so it does not answer, and the leader counts without it.
  if (s.serving === 'stopped') return;
  compareCommitted(s, message);
  if (s.divergedIndex > 0) return;
  if (!agreesAt(s, message.prevIndex, message.prevTerm)) {
    reject(s, message);
    return;
  }
  const conflict = firstNew(s, message);
  if (conflict <= message.toIndex) takeEntries(s, message, conflict);
  // The log now agrees with the leader's up to the end of this message.
  if (message.toIndex > s.verifiedIndex) s.verifiedIndex = message.toIndex;
  followCommit(s, message.commitIndex);
  const isProbe = message.toIndex < message.fromIndex;
  // New entries are acked when they are on disk (`acknowledge`), the rest at once.
  if (isProbe || message.toIndex <= s.log.durableIndex) sendAck(s);
}

/**
 * Every leader has what is committed here, unless a majority has forgotten it, as hosts do that are rolled back
 * to a snapshot. Logs that differ at one index differ at all later ones (I4), so one comparison is enough.
 */
function compareCommitted(s: RaftState, message: Append): void {
  // The terms of damaged entries are guessed.
  if (message.prevIndex > s.commitIndex || s.serving !== 'ready') return;
  const index = Math.min(message.toIndex, s.commitIndex);
  const theirs = message.runs.findLast(({ fromIndex }) => fromIndex <= index)?.term ?? message.prevTerm;
  const ours = s.log.terms.rememberedAt(index);
  if (ours === UNKNOWN_TERM || ours === theirs) return;
  s.divergedIndex = index;
  s.serving = 'damaged';
  s.out.fault = 'committed_entries_differ';
  failReads(s);
  wakeUp(s);
}

/** Raft §5.3, the consistency check. What is committed here agrees with every leader. */
function agreesAt(s: RaftState, prevIndex: Index, prevTerm: number): boolean {
  return prevIndex <= s.commitIndex || s.log.termAt(prevIndex) === prevTerm;
}

/** The first entry of the range that is missing here or has another term; after the range if none. */
function firstNew(s: RaftState, message: Append): Index {
  const { fromIndex, toIndex, runs } = message;
  let at = Math.max(fromIndex, s.commitIndex + 1);
  for (let i = 0; i < runs.length && at <= toIndex; i++) {
    const runTo = i + 1 < runs.length ? runs[i + 1]!.fromIndex - 1 : toIndex;
    if (at > runTo) continue;
    const term = runs[i]!.term;
    if (s.log.termAt(at) !== term) return at;
    // Terms never go down within a log, so the entries of this term end where a higher one begins.
    at = s.log.terms.lastWithTermAtMost(Math.min(runTo, s.log.lastIndex), term) + 1;
    if (at <= runTo) return at;
  }
  return at;
}

/** Raft §5.3: the leader's entries replace what conflicts with them, and all that follows. */
function takeEntries(s: RaftState, message: Append, from: Index): void {
  const { log, out } = s;
  wakeUp(s);
  if (from <= log.lastIndex) {
    assert(from > s.commitIndex, 'I4: a committed entry never conflicts with a leader');
    assert(from > s.verifiedIndex, 'I4: a leader does not contradict itself');
    log.truncateAfter(from - 1);
    out.log.push({ kind: 'truncate', afterIndex: from - 1, generation: log.generation });
  }
  log.appendRange(from, message.toIndex, message.runs, message.configs);
  out.log.push({
    kind: 'append',
    source: 'leader',
    from,
    to: message.toIndex,
    term: log.lastTerm,
    generation: log.generation,
    config: null,
    message,
  });
}

/**
 * Raft §5.3, end: tells the leader the last index at which the logs may agree. Entries after `hintIndex` have a higher
 * term here than the leader's entry at prevIndex, and terms never go down, so they cannot agree.
 */
function reject(s: RaftState, message: Append): void {
  const top = Math.min(message.prevIndex - 1, s.log.lastIndex);
  const hintIndex = s.log.terms.lastWithTermAtMost(top, message.prevTerm);
  const hintTerm = s.log.termAt(hintIndex);
  send(s, {
    kind: MessageKind.AppendReject,
    ...answer(s, message),
    prevIndex: message.prevIndex,
    hintIndex,
    hintTerm,
  });
}

/** Entries became durable: tells the leader of this term, if one is known. */
export function acknowledge(s: RaftState): void {
  if (s.serving === 'stopped' || s.divergedIndex > 0) return;
  if (s.role === 'follower' && s.leader !== NOBODY) sendAck(s);
}

function sendAck(s: RaftState): void {
  const { clusterId, logUid, from, fromNode, to, toNode, term } = envelope(s, s.leader, s.leaderNode);
  send(s, {
    kind: MessageKind.AppendAck,
    clusterId, logUid, from, fromNode, to, toNode, term,
    match: Math.min(s.log.durableIndex, s.verifiedIndex),
    commitIndex: s.commitIndex,
    wantsCommit: s.wantsCommit,
  });
}

export function handleHeartbeat(s: RaftState, message: Heartbeat): void {
  s.electionElapsedMs = 0;
  if (s.serving === 'stopped') return;
  if (message.commitIndex > s.log.lastIndex) {
    // This replica has acked entries that it does not have. It may have lost votes, too, so it must not vote again
    // under this identity.
    s.serving = 'lost';
    s.out.fault = 'acked_entries_missing';
    return;
  }
  // The leader's heartbeat names at most what this replica acked in this term, so the logs agree up to there.
  if (message.commitIndex > s.verifiedIndex) s.verifiedIndex = message.commitIndex;
  followCommit(s, message.commitIndex);
  const idle = message.idle && isQuiet(s) && message.commitIndex === s.commitIndex;
  if (idle) s.asleep = true;
  else wakeUp(s);
  askAgain(s);
  send(s, {
    kind: MessageKind.HeartbeatAck,
    ...answer(s, message),
    commitIndex: s.commitIndex,
    readRound: message.readRound,
    idle,
    wantsCommit: s.wantsCommit,
  });
}

/** Thesis §3.10: the leader asks this replica to take over, so it campaigns without a PreVote. */
export function handleTimeoutNow(s: RaftState, message: TimeoutNow): void {
  if (s.role !== 'follower' || !canCampaign(s)) return;
  // Only the leader may hand over; a late message of another would cause a needless election.
  if (s.leaderOfTerm !== NOBODY && s.leaderOfTerm !== message.from) return;
  startElection(s, true);
}

/**
 * The disk had no room for the unsynced tail, and the driver has dropped it, as a crash would have. A leader must not
 * go on in this term, because it has already sent other entries for those indexes (I4). It may lead in a later term.
 */
export function cutTail(s: RaftState, afterIndex: Index): void {
  assert(afterIndex >= s.log.durableIndex, 'I3: what is on disk may have been acked and stays');
  assert(afterIndex <= s.log.lastIndex, 'a cut shortens the log');
  if (s.role === 'leader') stepDown(s, true);
  else if (s.role !== 'follower') becomeFollower(s, s.term, NOBODY, '');
  s.log.truncateAfter(afterIndex);
  s.log.durableIndex = afterIndex;
  // Others may hold those entries and have committed them. None was applied here, because only durable entries are.
  s.commitIndex = Math.min(s.commitIndex, afterIndex);
  s.verifiedIndex = Math.min(s.verifiedIndex, afterIndex);
  s.out.log.push({ kind: 'truncate', afterIndex, generation: s.log.generation });
  report(s);
  acknowledge(s);
}
