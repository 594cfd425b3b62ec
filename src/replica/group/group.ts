// The Raft group of one log on this node. It is the only place that knows whether this replica leads, what the log may
// serve, and what is committed; all others ask here. Below it are the core with its loop, the segment log, and the
// journal of terms and votes. Above it is the replica, which hears of its log through the feed.
//
// Two facts are kept elsewhere and copied nowhere: the core knows what may be applied, and the replica's state what is
// applied.
//
// The replica is told in this order: `elected` → `replay` of each uncommitted entry → `leading` → any number of
// `committed` and `confirmed` → `steppedDown` → `lost` → `elected` again; and `apply` while another replica leads.
// Between `steppedDown` and `lost` nothing is answered. The replica is never told anything during a call of its own
// into the group.
//
// Invariants: I2 every start of a sole voter raises the term, which is synced before the first ack (core); I6 what is
// applied is committed and on this disk. Writes are taken only while the core takes proposals, the log takes appends,
// and the replica has seen its whole tail. After a full disk nothing is answered with STORAGE_FULL before the
// truncation of the refused entries is synced.
import { isShortage } from '../../index/disk.ts';
import type { DiskError } from '../../index/disk.ts';
import { kindOf } from '../../raft/codec.ts';
import type { ConfigChange } from '../../raft/config.ts';
import type { ChangeRefusal } from '../../raft/config-change.ts';
import { RaftLoop } from '../../raft/driver/loop.ts';
import type { LoopSink } from '../../raft/driver/ports.ts';
import type { Effects, RoleChange } from '../../raft/effects.ts';
import type { RaftNode } from '../../raft/node.ts';
import type { TransferRefusal } from '../../raft/transfer.ts';
import { MessageKind, NOBODY } from '../../raft/types.ts';
import type { Index, NodeId, ReplicaId, Term } from '../../raft/types.ts';
import { Latch } from '../../segment/gates.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { LogState } from '../../segment/log-options.ts';
import type { LogEvents } from '../../segment/log-options.ts';
import { assert } from '../../wire/assert.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { CatchUpPeer } from '../catch-up/catch-up.ts';
import { OffsiteRepairer } from '../catch-up/offsite-repairer.ts';
import { catchUpPeer } from './catching-up.ts';
import { condition, stopReason } from './condition.ts';
import type { Condition, Office } from './condition.ts';
import { BEHIND_MS, CUT_OFF_MS, Lasting, UNANSWERED_MS } from './contact.ts';
import { RaftFeed, RaftReads } from './feed.ts';
import { noteIdle, noteSleep } from './idle.ts';
import { Lags } from './lags.ts';
import { RaftLogPort } from './log-port.ts';
import { OffsiteGate } from './offsite-gate.ts';
import type { GroupEvents, RaftGroupOptions, WatchedGroup } from './ports.ts';
import { TermStore } from './start.ts';

export class RaftGroup implements LoopSink, LogEvents, WatchedGroup {
  office: Office = 'none';
  /** The term in which the replica leads, or the last one that it was told of. */
  term: Term;
  /** What the log may serve now. */
  condition: Condition;
  /** Voters known to hold all that is committed, for the receipt in an ack. Counted at each commit, not for each ack. */
  copies = 1;
  readonly core: RaftNode;
  readonly offsiteRepairer: OffsiteRepairer | undefined;

  readonly #options: RaftGroupOptions;
  readonly #log: SegmentedLog;
  readonly #port: RaftLogPort;
  readonly #loop: RaftLoop;
  readonly #reads = new RaftReads();
  readonly #feed: RaftFeed;
  readonly #terms: TermStore;
  readonly #catchUp: CatchUpPeer;
  readonly #offsite: OffsiteGate | undefined;
  /** Why this replica cannot make entries durable any more; '' = it can. */
  #stopped: string;
  /** Not 0: the log serves nothing any more, and reads end with this code. */
  #ended: ErrorCode | 0;
  /** The disk was full since this replica led last. */
  #wasFull = false;
  /** A full disk has ended a term in which nothing was written, so the next one is not begun at once. */
  #termWasVain = false;
  /** Highest entry that another node may have been sent before the disk was full. */
  #sentIndex: Index = 0;
  /** −1 while the group sleeps: that time does not count. */
  #lastTickMs = -1;
  #lags = new Lags();
  readonly #apart = new Lasting(CUT_OFF_MS);
  readonly #behind = new Lasting(BEHIND_MS);
  readonly #unanswered = new Lasting(UNANSWERED_MS);
  readonly #settled = new Latch();
  readonly #opened = new Latch();

  private constructor(options: RaftGroupOptions) {
    const { log, transport, defer, journal, logUid, raft, stopped, garbled } = options;
    this.#options = options;
    this.#log = log;
    this.#stopped = stopped;
    this.#ended = garbled ? ErrorCode.LOG_STOPPED : 0;
    this.term = Math.max(raft.hardState.term, log.lastTerm);
    this.#port = new RaftLogPort(log, logUid, options.nowMs, {
      ready: () => {
        this.#loop.logReady();
        this.#goOn();
      },
      // The no-op that begins a term comes before the replica leads in it, and is part of the tail.
      ownEntry: () => {
        if (this.office === 'leading') this.#feed.showOwnEntry();
      },
      damagedAtCut: () => this.#catchUp.wantAll(),
      truncationFailed: (error) => this.#fail(`a truncation could not be made (${error.message})`),
    });
    this.#feed = new RaftFeed(log, this.#port, options.state, (read) => {
      if (!read) return this.#cannotRead();
      this.#goOn();
      this.#wake();
    });
    // With damaged entries the state cannot follow the log, but records can still be read.
    this.#feed.ended = stopped !== '' || garbled;
    this.#terms = new TermStore(journal, logUid, raft);
    this.#loop = new RaftLoop(raft, { log: this.#port, hardState: this.#terms, transport, pace: options.catchUp.pace, sink: this, defer });
    this.core = this.#loop.core;
    this.#catchUp = catchUpPeer(options, this.#loop, this.#port, () => this.#feed.events!.name);
    this.#offsite = options.offsite && new OffsiteGate(options.offsite, this.#reads, {
      stored: (index, term) => this.#loop.logDurable(index, term, log.generation),
      confirmed: (ticket) => this.#feed.events?.confirmed(ticket),
      refusalChanged: () => this.#judge(),
      ended: (reason) => {
        this.#stopped ||= reason;
        this.#fail(reason);
      },
    });
    this.offsiteRepairer = options.offsite && new OffsiteRepairer(options.offsite, options);
    log.events = this;
    options.watch.join(raft.identity.logUid, this);
    this.condition = this.#judged();
  }

  /**
   * Starts the group. When this resolves, a sole voter leads in a new term that is on disk, unless the disk is full.
   * Rejects with DiskError when its term cannot be stored.
   */
  static async open(options: RaftGroupOptions): Promise<RaftGroup> {
    const group = new RaftGroup(options);
    const { core } = group;
    // The core may need the term of any entry for its peers, and it cannot wait for a read.
    if (!core.isAlone) group.#port.knowTerms(options.raft.log.runs, options.raft.log.commitIndex);
    const stored = core.isSoleVoter && group.#stopped === '' ? group.#opened.wait() : null;
    group.#loop.start();
    await stored;
    if (group.#terms.error !== null && !isShortage(group.#terms.error)) throw group.#terms.error;
    return group;
  }

  /** Begins to tell the replica what happens, including what has happened since the start. */
  begin(events: GroupEvents): void {
    this.#feed.events = events;
    this.#judge();
    this.#goOn();
    this.#offsite?.begin();
  }

  /**
   * Stops serving, because the log was deleted, is being closed, or has a state that cannot be trusted. Reads end with
   * `code`.
   */
  end(code: ErrorCode): void {
    this.#ended = code;
    this.#judge();
  }

  /**
   * Hands leadership over if another voter can take it, and stops. The caller closes the log. Resolves when term and
   * vote are on disk or could not be stored, because the next opening of this replica must find them. Never rejects.
   */
  close(): Promise<unknown> {
    if (this.#loop.closed) return this.#whenClosed();
    if (this.office === 'leading' && !this.core.isSoleVoter) this.transferLeadership(NOBODY);
    this.office = 'none';
    this.#feed.ended = true;
    this.#catchUp.close();
    this.#offsite?.close();
    this.offsiteRepairer?.end();
    this.#options.watch.forget(this.#options.raft.identity.logUid);
    this.#loop.close();
    this.#judge();
    this.#wake();
    return this.#whenClosed();
  }

  #whenClosed(): Promise<unknown> {
    return Promise.all([this.#terms.settled, this.#catchUp.released]);
  }

  // What the replica asks

  /** Committed in the group, and on this disk. */
  get commitIndex(): Index {
    return this.core.reportedIndex;
  }

  /**
   * For a leader: the last entry that any replica can have served. Followers may apply an entry before the leader has
   * synced it, and a new leader does not know how much of its log is committed.
   */
  get servableIndex(): Index {
    return this.core.termCommitted ? this.core.commitIndex : this.#log.lastIndex;
  }

  get lastIndex(): Index {
    return this.#log.lastIndex;
  }

  /** Highest ticket for which leadership was confirmed. */
  get confirmedTicket(): number {
    return this.#reads.confirmed;
  }

  get lastTicket(): number {
    return this.#reads.lastTicket;
  }

  /** Why this replica has stopped since it was opened, as after a failed write; '' = it has not. */
  get failure(): string {
    return this.#options.stopped === '' && this.core.serving === 'stopped' ? this.#stopped : '';
  }

  /** It leads, or gets the entries of a leader: it would learn of a commit. */
  get isInTouch(): boolean {
    const { isSoleVoter, leader, serving } = this.core;
    return isSoleVoter || (leader !== NOBODY && serving !== 'lost' && serving !== 'stopped');
  }

  /** It has been out of touch for longer than an election takes. */
  get isCutOff(): boolean {
    return this.#apart.hasLasted && !this.isInTouch;
  }

  /** A read here would wait long for entries that the leader has committed. */
  get isBehind(): boolean {
    return this.#behind.hasLasted && this.core.role === 'follower' && this.#reads.awaitsEntries;
  }

  /** Its oldest records are missing, and another replica may have them. */
  get awaitsLostStart(): boolean {
    return this.offsiteRepairer?.awaitsLostStart ?? (!this.core.isSoleVoter && this.#catchUp.awaitsLostStart);
  }

  /** Entries from here on may still be sent to other replicas, so they are not deleted. */
  get neededFromIndex(): Index {
    const forPeers = Math.min(this.#catchUp.neededFromIndex, this.#lags.neededFromIndex(this.core, this.#lastTickMs));
    return Math.min(forPeers, this.#options.offsite?.neededFromIndex ?? Infinity);
  }

  /**
   * Appends one checked batch in the current term and returns its index. Copies the bytes. `committed` or `lost`
   * follows. Called only while `condition.writes` is 0.
   */
  propose(source: Buffer, start: number, end: number, appendTime: number): Index {
    assert(this.condition.writes === 0, 'only a leader proposes');
    // The log writes it at the end of the turn, or together with others after the write in flight.
    const index = this.#log.append(source, start, end, this.term, appendTime);
    this.#loop.proposed();
    return index;
  }

  /** The replica has proposed, shown or applied the entry that ends the log. */
  sealChanged(): void {
    this.#judge();
  }

  pauseChanged(): void {
    this.#judge();
  }

  /**
   * Takes a ticket for a linearizable read or refusal; 0 when leadership cannot be confirmed here. If it is confirmed
   * at once, `confirmedTicket` includes the ticket already.
   */
  requestRead(): number {
    if (this.#offsite?.holdsAcks === true) return this.#offsite.requestRead();
    // No other replica can know more than a sole voter, and all that it has acked is applied.
    if (this.core.isSoleVoter && !this.#options.votersInDoubt && !this.#reads.undecided) return this.#reads.takeConfirmed();
    const sequence = this.#loop.requestRead();
    return sequence === 0 ? 0 : this.#reads.take(sequence);
  }

  /**
   * Resolves when all proposals are decided: they are committed, or another replica leads. The caller proposes nothing
   * meanwhile and goes on ticking, so that a leader without a majority steps down.
   */
  settled(): Promise<void> {
    this.#log.flush();
    return this.#isSettled ? Promise.resolve() : this.#settled.wait();
  }

  /** Called now and then: tries again what failed on a full disk. */
  retry(): void {
    this.#loop.retry();
    this.#campaignAlone();
  }

  /** Called at ticks with a monotonic time. With `waitingReaders` the leader is asked to announce commits at once. */
  tick(nowMs: number, waitingReaders: boolean): void {
    const { core } = this;
    const elapsedMs = this.#lastTickMs < 0 ? 0 : nowMs - this.#lastTickMs;
    this.#lastTickMs = nowMs;
    this.#offsite?.tick();
    this.offsiteRepairer?.tick(nowMs);
    if (core.isAlone) return;
    core.setWaitingReaders(waitingReaders);
    this.#catchUp.tick(nowMs);
    // A damaged replica does not campaign.
    if (core.serving === 'ready' || core.serving === 'damaged') core.setServing(this.#catchUp.damaged ? 'damaged' : 'ready');
    this.#loop.tick(elapsedMs);
    if (core.asleep) this.#lastTickMs = -1;
    if (this.#feed.readsAgain(nowMs)) this.#goOn();
    this.#keepContact(nowMs);
  }

  #keepContact(nowMs: number): void {
    const { events, ended } = this.#feed;
    // Asked ahead of the first read, while the group is awake anyway.
    if (!ended && events?.needsConfirmation === true && !this.#reads.undecided) this.requestRead();
    if (this.#unanswered.tick(nowMs, !ended && this.core.asleep && this.#reads.undecided)) {
      this.#unanswered.reset();
      // Its answer settles all earlier reads too.
      this.requestRead();
    }
    const isNewlyCutOff = this.#apart.tick(nowMs, !this.isInTouch);
    const isNewlyBehind = this.#behind.tick(nowMs, this.#reads.awaitsEntries);
    if (isNewlyCutOff || isNewlyBehind) events?.contactLost();
  }

  /** The oldest entries of the log were deleted. */
  trimmed(): void {
    this.#options.offsite?.trimmed(this.#log.firstIndex, this.#options.state.logStart);
    if (!this.#loop.closed) this.core.logTrimmed(this.#log.firstIndex);
  }

  /** Stops this replica, because its state and its log disagree. */
  broken(reason: string): void {
    this.#feed.ended = true;
    this.#fail(reason);
  }

  // What the cluster asks

  /** Takes a message of a peer. The buffer is kept until its entries are in the log. */
  receive(message: Buffer): void {
    if (this.#loop.closed) return;
    if (CatchUpPeer.takes(message)) this.#catchUp.receive(message);
    else if (!this.#withholdsVote(message)) this.#loop.receive(message);
  }

  /** A paused replica does not vote, because a candidate that has restarted would not know the pause. */
  #withholdsVote(message: Buffer): boolean {
    const kind = kindOf(message, 0);
    return (kind === MessageKind.PreVote || kind === MessageKind.Vote) && this.#options.isPaused?.() === true;
  }

  /**
   * Returns the index of the new configuration, or why it was refused. `generation` is that of the wish which the change
   * follows; without one it stays as it is. Rejects with DiskError or DamageError.
   */
  async changeConfig(basedOn: Index, change: ConfigChange, generation?: number): Promise<Index | ChangeRefusal> {
    // A replica that was alone may not know the terms of old entries yet, and a new peer may need them.
    if (this.office === 'leading' && this.core.isAlone) await this.#port.loadTerms(this.commitIndex);
    const result = this.office === 'leading' ? this.#loop.input((core) => core.changeConfig(basedOn, change, generation)) : null;
    return result ?? 'not_leader';
  }

  /** `target` NOBODY: the voter with the longest log. Null when the transfer has begun. */
  transferLeadership(target: ReplicaId): TransferRefusal | null {
    return this.office === 'leading' ? this.#loop.input((core) => core.transferLeadership(target)) : 'not_leader';
  }

  /** For the checks that precede a recovery, or the removal of a replica. */
  get repairs(): Pick<CatchUpPeer, 'repairer' | 'hasBorrowedAll'> {
    return this.#catchUp;
  }

  /** Asks the leader for a full copy. */
  wantCopy(): void {
    this.#catchUp.wantAll();
  }

  /** Steps down without waiting for an heir to catch up. */
  resign(): void {
    this.#loop.input((core) => core.resign());
  }

  /** Resolves when the latest term and vote are on disk, or could not be stored. Never rejects. */
  get termSettled(): Promise<unknown> {
    return this.#terms.settled;
  }

  /** Asks for votes now instead of after the election timeout. Voters that hear a leader refuse. */
  campaign(): void {
    this.#loop.campaign();
  }

  /** The connection to this node broke. */
  peerReset(nodeId: NodeId): void {
    this.#loop.input((core) => core.peerReset(nodeId), 'endOfTurn');
  }

  /** The group sleeps, and the digests of this node have not named it for `elapsedMs`. */
  peerSilent(nodeId: NodeId, elapsedMs: number): void {
    this.#loop.input((core) => core.peerSilent(nodeId, elapsedMs), 'endOfTurn');
  }

  // What the log tells

  durable(index: Index, term: Term, generation: number): void {
    if (generation === this.#log.generation) this.#options.offsite?.written(index, term);
    if (this.#offsite?.holdsAcks !== true) this.#loop.logDurable(index, term, generation);
    this.#feed.events?.written();
  }

  failed(error: DiskError): void {
    if (!isShortage(error)) return this.#fail(stopReason(error));
    this.#wasFull = true;
    this.#sentIndex = this.#loop.sentIndex;
    this.#termWasVain = this.core.role === 'leader' && this.#log.lastTerm < this.core.term;
    this.#loop.logCut();
    this.#options.shortage(error);
    this.#opened.release();
    this.#wake();
  }

  /** The truncation after a full disk is synced, so refused entries can never come back. */
  resumed(): void {
    if (this.office === 'leaving') {
      // Entries that were sent to another replica may still be committed, so their outcome is unknown.
      this.#feed.events!.lost(Math.max(this.#sentIndex, this.#log.lastIndex) + 1, ErrorCode.STORAGE_FULL);
      this.#left();
    }
    this.#loop.logReady();
    if (!this.#termWasVain) this.#campaignAlone();
    this.#goOn();
  }

  /** Entries that must be applied or shown to the replica cannot be read. */
  #cannotRead(): void {
    if (this.core.isAlone) return this.#fail('committed entries cannot be read from disk');
    // A replica that cannot read its tail cannot lead.
    if (this.office === 'elected') this.#loop.input((core) => core.transferLeadership(NOBODY));
  }

  #fail(reason: string): void {
    this.#stopFor(reason);
    this.#judge();
    this.#loop.stop();
    if (this.office === 'leaving') this.#left();
    this.#opened.release();
    this.#wake();
  }

  /** Keeps the first reason, and reports it to the operator. */
  #stopFor(reason: string): void {
    if (this.#stopped !== '') return;
    this.#stopped = reason;
    this.#options.report('log stopped', reason, 'error');
  }

  /** A sole voter leads again as soon as it can, without waiting for a timer. */
  #campaignAlone(): void {
    const { isSoleVoter, role } = this.core;
    if (isSoleVoter && role !== 'leader' && this.#stopped === '' && this.#log.acceptsAppends) this.#loop.campaign();
  }

  // What the core decides

  changed(): void {
    if (this.#accepts !== (this.condition.writes === 0)) this.#judge();
    // The loop may have taken no entries when the election was reported or the tail had been read, so this tries again.
    if (this.office === 'elected' && this.#loop.accepts) this.#goOn();
  }

  decided(effects: Effects): void {
    const { reads, readsFailedTo, role, catchUps, idleChanges, awake, fault } = effects;
    if (effects.committedTo >= effects.committedFrom) this.#committed();
    for (const { sequence, index } of reads) this.#reads.settle(sequence, index);
    if (reads.length > 0) this.#goOn();
    if (readsFailedTo > 0) {
      this.#reads.fail(readsFailedTo);
      this.#feed.events?.lost(Infinity, ErrorCode.NOT_LEADER);
    }
    if (role !== null) this.#roleChanged(role);
    if (effects.configChanged) this.copies = this.core.copies;
    for (const wanted of catchUps) this.#catchUp.begin(wanted);
    for (const change of idleChanges) noteIdle(this, this.#options, change);
    if (awake !== null) noteSleep(this, this.#options, !awake);
    if (fault === null) return;
    if (fault === 'committed_entries_differ') return this.#diverged();
    this.#options.report('replica lost', fault);
    this.#fail('this replica has lost entries that it had acknowledged: it must come back under another replica id');
  }

  #diverged(): void {
    const reason =
      'it has committed entries that the leader lacks: a host was probably rolled back to a snapshot. ' +
      'Its files are set aside, and it is made anew';
    this.#options.report('replica differs from the leader', reason, 'error');
    this.#catchUp.wantAll();
    this.end(ErrorCode.NO_LEADER);
    this.#feed.events?.diverged();
  }

  notStored(full: boolean): void {
    const error = this.#terms.error!;
    if (full) {
      this.#wasFull = true;
      this.#options.shortage(error);
    } else {
      this.#stopFor(`its new term could not be stored (${error.code}); check the disk and restart sidelog`);
    }
    this.#judge();
    this.#opened.release();
  }

  #committed(): void {
    this.#log.commitIndex = this.commitIndex;
    this.copies = this.core.copies;
    this.#goOn();
    this.#wake();
  }

  #roleChanged({ role, term }: RoleChange): void {
    const isLeader = role === 'leader';
    if (this.office === 'leading' && !(isLeader && term === this.term)) this.#leave();
    this.#lags = new Lags();
    if (this.office !== 'leading') this.term = term;
    if (this.office === 'none' || this.office === 'elected') this.office = isLeader ? 'elected' : 'none';
    this.#judge();
    this.#goOn();
    if (isLeader) this.#opened.release();
    else this.#options.ledAnew();
    this.#wake();
  }

  // Applying and leading

  /**
   * Applies what is committed, then leads if this replica was elected. Stops where it needs a read, and goes on after
   * it.
   */
  #goOn(): void {
    const feed = this.#feed;
    const { events } = feed;
    if (events === null || feed.ended) return;
    if (this.office === 'leading') {
      feed.commit(this.commitIndex);
    } else {
      if (!feed.apply(this.commitIndex)) return;
      if (this.office === 'elected' && this.#loop.accepts && feed.showTail()) this.#lead(events);
    }
    const { appliedIndex } = this.#options.state;
    this.core.applied(appliedIndex);
    if (!this.#reads.applied(appliedIndex)) return;
    this.#behind.reset();
    events.confirmed(this.#reads.confirmed);
  }

  #lead(events: GroupEvents): void {
    this.office = 'leading';
    this.term = this.core.term;
    this.#wasFull = false;
    this.#judge();
    events.leading();
    this.#options.ledAnew();
  }

  #leave(): void {
    this.office = 'leaving';
    this.#catchUp.resigned();
    this.#judge();
    this.#feed.events!.steppedDown();
    // After a full disk the outcome is known once the truncation is synced.
    if (this.#log.state !== LogState.FULL) this.#left();
  }

  /** Ends the term for the replica: the outcome of entries that are not committed by now is unknown. */
  #left(): void {
    this.office = this.core.role === 'leader' ? 'elected' : 'none';
    this.#feed.events!.lost(this.#options.state.appliedIndex + 1, ErrorCode.LEADERSHIP_LOST);
  }

  #judge(): void {
    this.condition = this.#judged();
  }

  #judged(): Condition {
    const { role, leader, isSoleVoter } = this.core;
    return condition({
      office: this.office,
      accepts: this.#accepts,
      isLedElsewhere: role !== 'leader' && leader !== NOBODY,
      isSoleVoter,
      stopped: this.#stopped,
      wasFull: this.#wasFull,
      stateLags: this.#options.stateLags,
      ended: this.#ended,
      seal: this.#feed.events?.seal ?? 'none',
      isPaused: this.#options.isPaused?.() === true,
      offsiteRefusal: this.#offsite?.refusal ?? '',
    });
  }

  /** Whether writes are taken. */
  get #accepts(): boolean {
    return this.office === 'leading' && this.#loop.accepts && this.core.term === this.term && !this.#offsite?.refusal;
  }

  get #isSettled(): boolean {
    const { office } = this;
    const isDecided = this.#options.state.appliedIndex === this.#log.lastIndex || this.#log.state === LogState.FAILED;
    return (office !== 'leading' && office !== 'elected') || isDecided;
  }

  #wake(): void {
    if (this.#settled.isAwaited && this.#isSettled) this.#settled.release();
  }
}
