// One replica of one Raft group: the only part of the core that others call.
//
// Call any number of inputs, then `flush()` once per turn, and carry out what it returns, in the order that effects.ts
// states. The core never waits, reads a clock or does I/O; the same inputs give the same effects. An `Effects` object
// stays valid until the next flush. The rules of Raft are in the files that this one calls.
import { assert } from '../wire/assert.ts';
import { advanceCommit, report } from './commit.ts';
import { memberOf } from './config.ts';
import type { ConfigChange, ConfigEntry } from './config.ts';
import { changeConfig, isCaughtUp } from './config-change.ts';
import type { ChangeRefusal } from './config-change.ts';
import { Effects } from './effects.ts';
import { campaign, canCampaign, countOwnVote, startElection } from './election.ts';
import { acknowledge, cutTail } from './follower.ts';
import { isAlive } from './liveness.ts';
import type { Progress, ProgressState } from './progress.ts';
import { flushReads, requestRead } from './reads.ts';
import { receive } from './receive.ts';
import { catchUpDone, catchUpFailed, isBacklog, replicateToAll } from './replicate.ts';
import { releaseHeld } from './send.ts';
import { checkSettings } from './settings.ts';
import { RaftState } from './state.ts';
import type { Counters, RaftOptions } from './state.ts';
import { peerReset, peerSilent, tick } from './tick.ts';
import { beginTransfer } from './transfer.ts';
import type { TransferRefusal } from './transfer.ts';
import { appendOwn, becomeFollower, hardStateChanged, restartElectionTimer, stepDown } from './transitions.ts';
import { NOBODY } from './types.ts';
import type { Index, Message, NodeId, ReplicaId, Role, Serving, Term } from './types.ts';

export class RaftNode {
  readonly #s: RaftState;
  #spare = new Effects();

  constructor(options: RaftOptions) {
    checkSettings(options.settings);
    const s = new RaftState(options);
    this.#s = s;
    // The log may have a higher term than the hard state, because both are written at the same time. This replica has
    // not voted in that term, or the vote would be on disk.
    if (s.log.lastTerm > s.term) {
      s.term = s.log.lastTerm;
      s.vote = NOBODY;
      hardStateChanged(s);
    } else if (options.hardState.inDoubt === true) {
      hardStateChanged(s);
    }
    restartElectionTimer(s);
    report(s);
    // A sole voter leads at once, without a timer; each start raises the term.
    if (s.isSoleVoter && canCampaign(s)) startElection(s, false);
  }

  /** `elapsedMs`: real time since the last tick, or since the start. */
  tick(elapsedMs: number): void {
    tick(this.#s, elapsedMs);
  }

  receive(message: Message): void {
    receive(this.#s, message);
  }

  /**
   * Appends `count` entries of the current term and returns the first one's index, or 0 when this
   * replica takes no proposals now. Before the flush the driver puts the bytes into its write queue.
   */
  propose(count: number): Index {
    if (!this.takesProposals) return 0;
    return appendOwn(this.#s, count);
  }

  /** The hard state with this sequence, or a later one, is on disk. */
  hardStatePersisted(sequence: number): void {
    const s = this.#s;
    assert(sequence <= s.hardSequence, 'only a hard state that was given out can be on disk');
    if (sequence <= s.hardDurableSequence) return;
    s.hardDurableSequence = sequence;
    releaseHeld(s);
    countOwnVote(s);
  }

  /**
   * Everything up to (index, term) of this generation is on disk. False when those entries are no longer in the log;
   * the entries that have their indexes now need a sync of their own.
   */
  persisted(index: Index, term: Term, generation: number): boolean {
    const s = this.#s;
    if (!s.log.persisted(index, term, generation)) {
      s.counters.staleCompletions++;
      return false;
    }
    if (s.role === 'leader') advanceCommit(s);
    else acknowledge(s);
    report(s);
    return true;
  }

  /** The state machine has applied up to `index`. */
  applied(index: Index): void {
    const s = this.#s;
    assert(index <= s.reportedIndex, 'I6: only what is committed and durable is applied');
    assert(index >= s.appliedIndex, 'I6: applying goes forward');
    s.appliedIndex = index;
  }

  /**
   * Asks for a linearizable read. Returns its sequence for `reads` and `readsFailedTo`, or 0 when no leader is known.
   */
  requestRead(): number {
    return requestRead(this.#s);
  }

  /** While local readers wait for commits, acks ask the leader to announce these at once. */
  setWaitingReaders(waiting: boolean): void {
    this.#s.wantsCommit = waiting;
  }

  /** Returns the index of the new configuration, or why it was refused (config-change.ts). */
  changeConfig(basedOn: Index, change: ConfigChange, generation = this.config.config.generation): Index | ChangeRefusal {
    return changeConfig(this.#s, basedOn, change, generation);
  }

  /**
   * Hands leadership to `target`, or with NOBODY to the voter with the longest log. Null when begun; a role change ends
   * it.
   */
  transferLeadership(target: ReplicaId): TransferRefusal | null {
    return beginTransfer(this.#s, target);
  }

  /** Campaigns now, as if the election timer had run out. */
  campaign(): void {
    if (this.#s.role !== 'leader') campaign(this.#s);
  }

  /** A leader steps down and asks the voter with the longest log to campaign. */
  resign(): void {
    if (this.#s.role === 'leader') stepDown(this.#s, true);
  }

  /**
   * The driver had to drop the tail after `afterIndex` because the disk is full, and has synced the rest. Completions
   * of earlier writes are void. The effects will name this truncation, which is done already.
   */
  tailCut(afterIndex: Index): void {
    cutTail(this.#s, afterIndex);
  }

  /** Entries before `firstIndex` are compacted away. */
  logTrimmed(firstIndex: Index): void {
    const s = this.#s;
    assert(firstIndex - 1 <= s.reportedIndex, 'I6: only what is committed is compacted away');
    s.log.trimBefore(firstIndex);
  }

  /** The follower has installed what `catchUps` asked for, up to `index`. */
  catchUpDone(replicaId: ReplicaId, index: Index): void {
    const peer = this.#s.peer(replicaId);
    if (peer) catchUpDone(this.#s, peer, index);
  }

  catchUpFailed(replicaId: ReplicaId): void {
    const peer = this.#s.peer(replicaId);
    if (peer) catchUpFailed(peer);
  }

  /** The connection to this node broke; see tick.ts. */
  peerReset(nodeId: NodeId): void {
    peerReset(this.#s, nodeId);
  }

  /** The digest of this node has not named this group for `elapsedMs`; see tick.ts. */
  peerSilent(nodeId: NodeId, elapsedMs: number): void {
    peerSilent(this.#s, nodeId, elapsedMs);
  }

  /** Changes what this replica may do, after a failed fsync, or when damage was found or repaired. */
  setServing(serving: Serving): void {
    const s = this.#s;
    if (s.serving === 'lost') return;
    if (serving === 'stopped' || serving === 'lost') {
      if (s.role === 'leader') stepDown(s, true);
      else if (s.role !== 'follower') becomeFollower(s, s.term, NOBODY, '');
    }
    s.serving = serving;
  }

  /** Ends the turn: adds the messages to be sent, and returns all effects of the turn. */
  flush(): Effects {
    const s = this.#s;
    flushReads(s);
    if (s.role === 'leader') replicateToAll(s);
    this.#reportChanges();
    const { out } = s;
    this.#spare.reset();
    s.out = this.#spare;
    this.#spare = out;
    return out;
  }

  #reportChanges(): void {
    const s = this.#s;
    const told = s.toldRole;
    if (told.role !== s.role || told.term !== s.term || told.leader !== s.leader) {
      s.toldRole = { role: s.role, term: s.term, leader: s.leader, leaderNode: s.leaderNode };
      s.out.role = s.toldRole;
    }
    const { index } = s.log.configs.latest;
    const committed = index <= s.commitIndex;
    if (index !== s.toldConfigIndex || committed !== s.toldConfigCommitted) {
      s.toldConfigIndex = index;
      s.toldConfigCommitted = committed;
      s.out.configChanged = true;
    }
    if (s.asleep !== s.toldAsleep) {
      s.toldAsleep = s.asleep;
      s.out.awake = !s.asleep;
    }
  }

  get role(): Role {
    return this.#s.role;
  }
  get term(): Term {
    return this.#s.term;
  }
  get vote(): ReplicaId {
    return this.#s.vote;
  }
  get leader(): ReplicaId {
    return this.#s.leader;
  }
  get leaderNode(): NodeId {
    return this.#s.leaderNode;
  }
  get serving(): Serving {
    return this.#s.serving;
  }
  get firstIndex(): Index {
    return this.#s.log.baseIndex + 1;
  }
  get lastIndex(): Index {
    return this.#s.log.lastIndex;
  }
  get lastTerm(): Term {
    return this.#s.log.lastTerm;
  }
  get durableIndex(): Index {
    return this.#s.log.durableIndex;
  }
  get generation(): number {
    return this.#s.log.generation;
  }
  /** Committed in the group. Up to `reportedIndex` it is on this disk, too. */
  get commitIndex(): Index {
    return this.#s.commitIndex;
  }
  get reportedIndex(): Index {
    return this.#s.reportedIndex;
  }
  get appliedIndex(): Index {
    return this.#s.appliedIndex;
  }
  /** Not 0: this committed entry is not the leader's (follower.ts). */
  get divergedIndex(): Index {
    return this.#s.divergedIndex;
  }
  get asleep(): boolean {
    return this.#s.asleep;
  }
  /** Whether it sleeps under a leader, and has all there is. */
  get followsAsleep(): boolean {
    const s = this.#s;
    return s.asleep && s.role === 'follower' && s.leader !== NOBODY && s.serving === 'ready' && s.appliedIndex === s.log.lastIndex;
  }

  /** Whether the entries up to `index` are a backlog of that peer which no commit waits for. */
  isBacklog(replicaId: ReplicaId, index: Index): boolean {
    return isBacklog(this.#s, replicaId, index);
  }

  get counters(): Readonly<Counters> {
    return this.#s.counters;
  }
  /** The configuration that counts, with the index of its entry. */
  get config(): ConfigEntry {
    return this.#s.log.configs.latest;
  }
  /** The newest configuration that is committed; a later one may be gone with the leader that wrote it. */
  get committedConfig(): ConfigEntry {
    return this.#s.log.configs.notYetSuperseded(this.#s.commitIndex)[0] ?? this.config;
  }
  /** Whether that names this replica. A new one gets there only once it has applied all entries from before it was added. */
  get isListed(): boolean {
    const { index, config } = this.committedConfig;
    // No entry stands before that of the founders.
    return index <= Math.max(1, this.#s.appliedIndex) && memberOf(config, this.#s.identity.replicaId) !== null;
  }
  get configCommitted(): boolean {
    return this.#s.log.configs.latest.index <= this.#s.commitIndex;
  }
  get configHistory(): readonly ConfigEntry[] {
    return this.#s.log.configs.all();
  }
  /** It needs nobody to lead or to commit; there may be learners. */
  get isSoleVoter(): boolean {
    return this.#s.isSoleVoter;
  }
  /** It is the whole group; one that waits to be added to a group is not. */
  get isAlone(): boolean {
    return this.#s.isSoleVoter && this.#s.config.learners.length === 0;
  }
  get takesProposals(): boolean {
    const s = this.#s;
    return s.role === 'leader' && s.transferTarget === NOBODY;
  }
  /** Leader: an entry of its own term is committed, so that reads and changes may begin. */
  get termCommitted(): boolean {
    const s = this.#s;
    return s.role === 'leader' && s.commitIndex >= s.termStartIndex;
  }
  termAt(index: Index): Term {
    return this.#s.log.termAt(index);
  }
  /** What the leader knows of its peers, for status pages and the reconciler. */
  get peers(): readonly PeerStatus[] {
    return this.#s.peers.map((peer) => peerStatus(this.#s, peer));
  }
  /** Voters that have synced what is committed, for the receipt in an ack. */
  get copies(): number {
    return countCopies(this.#s);
  }
}

export interface PeerStatus {
  readonly replicaId: ReplicaId;
  readonly nodeId: NodeId;
  readonly voter: boolean;
  readonly state: ProgressState;
  readonly match: Index;
  readonly next: Index;
  readonly alive: boolean;
  readonly idle: boolean;
  /** It may be promoted (thesis §4.2.1). */
  readonly caughtUp: boolean;
  readonly inflightCount: number;
  readonly inflightSize: number;
}

function peerStatus(s: RaftState, peer: Progress): PeerStatus {
  return {
    replicaId: peer.member.replicaId,
    nodeId: peer.member.nodeId,
    voter: peer.voter,
    state: peer.state,
    match: peer.match,
    next: peer.next,
    alive: isAlive(s, peer),
    idle: peer.idle,
    caughtUp: isCaughtUp(s, peer),
    inflightCount: peer.inflight.count,
    inflightSize: peer.inflight.size,
  };
}

/** Voters known to have on disk everything that is committed. */
function countCopies(s: RaftState): number {
  let copies = s.isVoter && s.log.durableIndex >= s.commitIndex ? 1 : 0;
  for (const peer of s.peers) if (peer.voter && peer.match >= s.commitIndex) copies++;
  return copies;
}
