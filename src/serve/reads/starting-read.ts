// The start of a FETCH or SUBSCRIBE: may it be served here and now, and from which record on? Both are judged by the same
// steps, and again after each wait: the log's condition, confirmed leadership, `after`, start, range, prev_term
// (docs/protocol.md §10). The rules about a single log are in replica/read.ts.
//
// Invariants: a read is in exactly one place at a time (judged now, waiting at the log, postponed at the client,
// reading, done), and keeps its log open until it is done. It gets on even if only one sealed segment may be open: it
// uses a segment as soon as that is opened, and does not repeat the steps that needed another.
import { COMPACTION } from '../../replica/modules/compaction/compaction.ts';
import { isBeyondEnd, judgeStart, readErrorOptions, specOf, startOf } from '../../replica/read.ts';
import type { LogWait, ReadSpec } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ColdError } from '../../segment/lookup.ts';
import { TrimmedError } from '../../segment/reader.ts';
import type { Writer } from '../../wire/bytes.ts';
import { ErrorCode } from '../../wire/errors.ts';
import type { ErrorOptions } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { FetchRequest, SubscribeRequest } from '../../wire/messages.ts';
import { From, Op } from '../../wire/ops.ts';
import { forbiddenSource } from '../permissions/sources.ts';
import type { Client, StoredReader } from '../client.ts';
import { NOT_QUEUED } from '../tasks.ts';
import type { Waiting } from '../tasks.ts';

export abstract class StartingRead implements LogWait, StoredReader, Waiting {
  readonly id: number;
  readonly client: Client;
  readonly replica: LogReplica;
  bucket = NOT_QUEUED;
  /** `replica.committedBytes` at which a waiting one is judged again. */
  wakeBytes = 0;
  /** Ticket of the confirmation of leadership that it needs: 0 = none, NONE = nobody could be asked yet. */
  ticket: number;
  done = false;
  reading = false;

  /** The uid to answer with: null when the request carried it. */
  protected readonly uid: Buffer | null;
  /** The next record to be served; NONE until the start is found. */
  protected offset = NONE;
  /** It is answered with what there is, because its wait is over or the connection is ending. */
  protected final = false;
  readonly #spec: ReadSpec;
  readonly #wantsCurrent: boolean;
  /** The log's first index when its start was last looked for. */
  #firstIndex = 0;
  /** It asks for a confirmation only because its start seems to lie after the end (I13). */
  #isBeyond = false;
  /** It asks only because the replica may lack what this node has acked. Cut off, it serves what there is. */
  #isCautious = false;
  #waiting = false;
  #isPostponed = false;
  /** `offset` is a committed record that was found by its time. */
  #isTimeFound = false;
  /** The offset for which prev_term was found right; NONE = none. */
  #termJudgedAt = NONE;

  constructor(client: Client, replica: LogReplica, id: number, request: FetchRequest | SubscribeRequest, isLinearizable: boolean) {
    this.client = client;
    this.replica = replica;
    this.id = id;
    this.uid = request.logUid === undefined ? replica.uid : null;
    this.#spec = specOf(request);
    const lacksAcked = replica.seen.end > replica.committedEnd;
    this.#wantsCurrent = 'current' in request && request.current === true && request.maxWaitMs === 0;
    const mustAsk = isLinearizable || request.from === From.POSITION || client.session.isForwarded || lacksAcked;
    this.#isCautious = !mustAsk && replica.needsConfirmation;
    this.ticket = mustAsk || this.#isCautious ? NONE : 0;
  }

  abstract readonly deadlineMs: number;
  /** The op of its answer. */
  protected abstract readonly op: Op;
  /** Serves the records from `offset` on, or waits for them. It may throw ColdError. */
  protected abstract serve(): void;
  /** Writes its request as it stands now. */
  protected abstract writeRequest(w: Writer): void;

  /** Answers without waiting any more, because the client has closed its sending side. */
  hurry(): void {
    this.final = true;
  }

  /** Forgets it without an answer. */
  drop(): void {
    this.stopWaiting();
    this.done = true;
    this.client.fetches.delete(this.id);
  }

  /** Judges the read; then serves it, waits, or refuses it. */
  advance(): void {
    if (this.done || this.reading) return;
    this.stopWaiting();
    const { condition, committedEnd, group } = this.replica;
    const refusal = this.#spec.from === From.POSITION ? condition.stateReads : condition.reads;
    if (refusal !== 0) return this.fail(refusal);
    if (this.#isCautious && group.isCutOff) this.ticket = 0;
    if (this.ticket === NONE) this.ticket = group.requestRead() || NONE;
    // The service keeps the reads of a full replica here if the others are no majority.
    const mayLeave = this.isUnconfirmed && group.isBehind && this.client.wouldPass(this.op, this.replica);
    if (mayLeave) return this.#leaveToLeader();
    // The client may have the offset from a leader that this node does not hear now.
    if (this.ticket === NONE && this.#isBeyond) return this.#awaitRecords();
    if (this.isUnconfirmed) return this.wait(Infinity);
    if (this.#spec.after > committedEnd) return this.#awaitRecords();
    try {
      this.#start();
    } catch (error) {
      if (!(error instanceof ColdError)) throw error;
      // The place of the records is in a segment whose files are closed.
      // It goes on first: behind other reads it would find them closed again.
      this.client.readStored(this, error.load, () => this.postpone(true));
    }
  }

  #leaveToLeader(): void {
    this.drop();
    this.client.askAgain(this.id, this.op, (w) => this.writeRequest(w));
  }

  /** Goes on once a leader has confirmed what this replica has. */
  protected askLeader(): void {
    this.#isCautious = false;
    this.ticket = NONE;
    this.advance();
  }

  /** True if the leader must confirm this replica's state before a response may say where the log ends. */
  protected get mustConfirmEnd(): boolean {
    return this.#wantsCurrent && this.ticket === 0 && !this.replica.group.core.isSoleVoter;
  }

  #start(): void {
    const { replica } = this;
    this.#firstIndex = replica.log.firstIndex;
    const isKept = this.#isTimeFound && this.offset >= replica.logStart;
    const offset = isKept ? this.offset : startOf(replica, this.#spec, this.offset);
    if (offset === NONE) return this.fail(ErrorCode.POSITION_NOT_FOUND);
    this.offset = offset;
    this.#isTimeFound = this.#spec.from === From.TIME && offset < replica.committedEnd;
    const code = judgeStart(replica, offset, offset === this.#termJudgedAt ? NONE : this.#spec.prevTerm);
    if (isBeyondEnd(replica, offset, code) && this.ticket === 0) {
      this.#isBeyond = true;
      return this.askLeader();
    }
    // DATA_LOSS would tell a reader to go on without them.
    if (code === ErrorCode.DATA_LOSS && replica.group.awaitsLostStart) {
      const message = 'the oldest records are missing on this node, which asks another one for them';
      return this.fail(ErrorCode.OVERLOADED, { retryAfterMs: 500, message });
    }
    if (code !== 0 && !(code === ErrorCode.DATA_LOSS && this.skipsLostStart)) return this.fail(code);
    this.#termJudgedAt = offset;
    this.serve();
  }

  /** Whether the read passes over the lost records before the oldest segment. */
  protected get skipsLostStart(): boolean {
    return false;
  }

  protected get isUnconfirmed(): boolean {
    return this.ticket === NONE || this.ticket > this.replica.group.confirmedTicket;
  }

  /** It waits for a leader's word, not for records. */
  protected get awaitsLeader(): boolean {
    const hasNobodyToAsk = this.#isBeyond && this.ticket === NONE;
    return this.isUnconfirmed && !hasNobodyToAsk;
  }

  #awaitRecords(): void {
    if (this.final) return this.fail(ErrorCode.BEHIND);
    this.wait(1);
  }

  /** Waits until `bytes` more were committed (Infinity: for a confirmation), or the deadline. */
  protected wait(bytes: number): void {
    // The log may have ended during a read from disk, and would not wake this request.
    if (this.replica.condition.reads !== 0) return this.fail(this.replica.condition.reads);
    if (this.replica.group.isCutOff) return this.fail(ErrorCode.NO_LEADER);
    this.#waiting = true;
    // After a wait everything is judged again (SL-READ-11).
    this.#isTimeFound = false;
    this.#termJudgedAt = NONE;
    this.wakeBytes = this.replica.committedBytes + bytes;
    this.replica.readers.addWait(this);
    this.client.deadlines.add(this);
  }

  /** Waits until the connection takes output. With `isBegun` it goes on before all others. */
  protected postpone(isBegun = false): void {
    this.#isPostponed = true;
    this.replica.pin();
    this.client.postpone(this, isBegun);
  }

  protected stopWaiting(): void {
    if (this.#isPostponed) this.replica.unpin();
    this.#isPostponed = false;
    if (!this.#waiting) return;
    this.#waiting = false;
    this.replica.readers.removeWait(this);
    this.client.deadlines.remove(this);
  }

  get waiting(): boolean {
    return this.#waiting;
  }

  /** The deadline passed, or the connection is ending: answers with what there is. */
  expire(): void {
    this.final = true;
    if (!this.isUnconfirmed) return this.advance();
    if (this.#isBeyond) return this.fail(ErrorCode.BEHIND);
    failUnconfirmed(this, this.replica);
  }

  readFailed(error: unknown): void {
    const { condition, log, logStart } = this.replica;
    const isTrimmed = this.offset === NONE ? log.firstIndex !== this.#firstIndex : this.offset < logStart;
    // If the records were trimmed during the read, or the log was deleted, the next judgment says so.
    if (isTrimmed || condition.reads !== 0) return this.advance();
    // Only control entries before the next record were trimmed.
    if (error instanceof TrimmedError && this.offset >= log.firstOffset) return this.advance();
    const { code, options } = this.replica.readFailure(error);
    this.fail(code, options);
  }

  /** Fails the read and returns false if the log has received dead letters that the client may not read. */
  protected checkSources(): boolean {
    const { identity } = this.client.session;
    const source = forbiddenSource(this.client.policy, identity, this.replica, this.offset);
    if (source === undefined) return true;
    const message = `${this.replica.name} holds dead letters of ${source}, which "${identity.name}" has no permission to read`;
    this.fail(ErrorCode.FORBIDDEN, { field: 'log', message });
    return false;
  }

  /** Ends it with an error. */
  fail(code: ErrorCode, options: ErrorOptions = {}): void {
    if (this.done) return;
    const advice = code === ErrorCode.OFFSET_OUT_OF_RANGE ? overtakenAdvice(this.replica, this.offset) : {};
    this.drop();
    this.client.fail(this.id, this.op, code, { ...readErrorOptions(this.replica, code), ...advice, ...options });
  }
}

/** The error's range alone would suggest continuing at the log's start, which in a compacted log keeps deleted keys. */
function overtakenAdvice({ logStart, state }: LogReplica, offset: number): ErrorOptions {
  if (offset >= logStart || !state.modules.has(COMPACTION)) return {};
  const problem = `compaction has deleted the records before offset ${logStart}, which may include tombstones`;
  return { message: `${problem}: clear the reader's state, and load the table again` };
}

/** Leadership was not confirmed in time. */
export function failUnconfirmed(read: LogWait, { condition }: LogReplica): void {
  if (read.ticket === NONE) read.fail(ErrorCode.NO_LEADER, { message: condition.message });
  else read.fail(ErrorCode.TIMEOUT, condition.writes === ErrorCode.OVERLOADED ? { message: condition.message } : {});
}
