// The state of one replica of one group: its fields, and accessors that several files need.
//
// The rules are not here, but in functions that take this object, in the files named after their subject. Nothing
// outside src/raft may touch it; others call RaftNode (node.ts). Invariants: I2 the term never goes down; I6 reported ≤
// commitIndex ≤ lastIndex, and reported ≤ durable.
import { assert } from '../wire/assert.ts';
import { isSoleVoter, isVoter } from './config.ts';
import type { Configuration } from './config.ts';
import { Effects } from './effects.ts';
import type { RoleChange } from './effects.ts';
import { RaftLog } from './log.ts';
import type { LogView, Random } from './log.ts';
import type { Progress } from './progress.ts';
import type { RaftSettings } from './settings.ts';
import { NOBODY } from './types.ts';
import type {
  HardState,
  Identity,
  Index,
  LogDescription,
  Message,
  NodeId,
  ReplicaId,
  Role,
  Serving,
  Term,
} from './types.ts';

/** Messages and completions that were dropped: not for this replica, or too late. */
export interface Counters {
  droppedCluster: number;
  droppedLog: number;
  droppedReplica: number;
  droppedMalformed: number;
  droppedLost: number;
  droppedHeld: number;
  staleCompletions: number;
}

/** A message that must not leave before the hard state with this sequence is on disk. */
export interface Held {
  readonly sequence: number;
  readonly message: Message;
}

export interface RaftOptions {
  readonly identity: Identity;
  readonly settings: RaftSettings;
  readonly random: Random;
  readonly view: LogView;
  /** From the raft-state journal; term 0 when the replica is new. `inDoubt`: it may not be synced. */
  readonly hardState: { readonly term: Term; readonly vote: ReplicaId; readonly inDoubt?: boolean };
  readonly log: LogDescription;
  readonly serving: Serving;
  /** Grows with each start of this node (node.json), so that a reply to an earlier process is recognized. */
  readonly incarnation: number;
  /** Whether its first election as the sole voter skips a random number of terms (term-jump.ts). */
  readonly jumpsTerm?: boolean;
}

export class RaftState {
  readonly identity: Identity;
  readonly settings: RaftSettings;
  readonly random: Random;
  readonly incarnation: number;
  readonly log: RaftLog;
  serving: Serving;

  term: Term;
  vote: ReplicaId;
  /** See `RaftOptions`; false after that election. */
  jumpsTerm: boolean;
  /** Counts changes of (term, vote); the driver names it when one is on disk. */
  hardSequence = 0;
  hardDurableSequence = 0;
  readonly held: Held[] = [];

  role: Role = 'follower';
  /** The leader this replica hears, or NOBODY. */
  leader: ReplicaId = NOBODY;
  leaderNode: NodeId = '';
  /** The leader of `term`, once known. Unlike `leader` it stays until the term changes (I1). */
  leaderOfTerm: ReplicaId = NOBODY;

  /** Known to be committed, by counting (leader) or from the leader. */
  commitIndex: Index;
  /** Reported to the driver, which applies it: committed and on this disk. */
  reportedIndex: Index;
  appliedIndex: Index;
  /** Up to here the log agrees with the leader of `term`; only this may be acked or committed. */
  verifiedIndex: Index;

  /** Not 0: this committed entry is not the leader's. The replica takes no entries until its log is replaced. */
  divergedIndex: Index = 0;

  /** Real time since construction; a leader steps down by it. */
  clockMs = 0;
  /** Time without a leader as elections count it: a late tick counts as one. */
  electionElapsedMs = 0;
  electionTimeoutMs = 0;
  heartbeatElapsedMs = 0;

  /** Candidate: who answered. Its own vote is added once it is on disk. */
  readonly granted: ReplicaId[] = [];
  readonly refused: ReplicaId[] = [];
  campaignIsTransfer = false;

  /** Leader: the other members, ascending by replica id. */
  peers: Progress[] = [];
  /** Leader: index of the no-op that opened the term (§5.4.2: nothing before it commits by counting). */
  termStartIndex: Index = 0;

  /** Leader: the replica that is to lead next; NOBODY when no transfer runs. */
  transferTarget: ReplicaId = NOBODY;
  transferElapsedMs = 0;

  /** Reads: the last sequence given out; up to `readSettled` they were answered or have failed. */
  readSequence = 0;
  readSettled = 0;
  /** Leader: number of the newest heartbeat round for reads, whether it still runs, what it covers. */
  roundNumber = 0;
  roundOpen = false;
  roundIndex: Index = 0;
  roundReads = 0;
  /** Follower: the last sequence the leader was asked about, and when. */
  readAsked = 0;
  readAskedAtMs = 0;

  /** Local readers wait for a commit: acks ask the leader to announce it at once. */
  wantsCommit = false;
  /** The digest between the nodes replaces this group's heartbeats, and the group is not ticked. */
  asleep = false;

  readonly counters: Counters = {
    droppedCluster: 0,
    droppedLog: 0,
    droppedReplica: 0,
    droppedMalformed: 0,
    droppedLost: 0,
    droppedHeld: 0,
    staleCompletions: 0,
  };
  /** Effects of the inputs since the last flush. */
  out = new Effects();
  /** Last told to the driver, to report changes only. */
  toldRole: RoleChange;
  toldConfigIndex: Index = -1;
  toldConfigCommitted = false;
  toldAsleep = false;
  /** Scratch space for quorum arithmetic: no allocation per ack. */
  readonly scratch: number[] = [];

  constructor(options: RaftOptions) {
    const { log, hardState } = options;
    assert(options.identity.replicaId > NOBODY, 'a replica has an id');
    checkLog(log);
    this.identity = options.identity;
    this.settings = options.settings;
    this.random = options.random;
    this.incarnation = options.incarnation;
    this.serving = options.serving;
    this.log = new RaftLog(log, options.view);
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.jumpsTerm = options.jumpsTerm === true;
    this.commitIndex = log.commitIndex;
    this.reportedIndex = this.appliedIndex = log.appliedIndex;
    this.verifiedIndex = this.commitIndex;
    this.toldRole = { role: 'follower', term: -1, leader: NOBODY, leaderNode: '' };
  }

  get config(): Configuration {
    return this.log.configs.latest.config;
  }

  get isVoter(): boolean {
    return isVoter(this.config, this.identity.replicaId);
  }

  /**
   * Thesis §4.2.2, figure 4.6: until the configuration that drops it is committed, a former voter
   * may be the only one whose log is long enough to be elected. Its own vote does not count then.
   */
  get mayBeNeeded(): boolean {
    if (this.isVoter) return true;
    const { configs } = this.log;
    if (configs.latest.index <= this.commitIndex) return false;
    const { replicaId } = this.identity;
    return configs.notYetSuperseded(this.commitIndex).some(({ config }) => isVoter(config, replicaId));
  }

  get isSoleVoter(): boolean {
    return isSoleVoter(this.config, this.identity.replicaId);
  }

  get isLeader(): boolean {
    return this.role === 'leader';
  }

  /** The newest (term, vote) is on disk: promises about it may leave (I3). */
  get hardStateDurable(): boolean {
    return this.hardDurableSequence === this.hardSequence;
  }

  hardState(): HardState {
    return { term: this.term, vote: this.vote, sequence: this.hardSequence };
  }

  peer(replicaId: ReplicaId): Progress | null {
    for (let i = 0; i < this.peers.length; i++) {
      if (this.peers[i]!.member.replicaId === replicaId) return this.peers[i]!;
    }
    return null;
  }
}

/** Asserts what must hold of a log at the start. */
function checkLog(log: LogDescription): void {
  assert(log.appliedIndex >= log.firstIndex - 1, 'the state reaches up to the first entry');
  assert(log.appliedIndex <= log.commitIndex, 'I6: what is applied is committed');
  assert(log.commitIndex <= log.lastIndex, 'I6: what is committed is in the log');
}
