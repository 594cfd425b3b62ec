// One log on this node: takes PRODUCEs, judges them against the state and the uncommitted tail, proposes them to the
// group, and answers when the group reports the commit. All that happens to a PRODUCE between the session and the group
// is here, without a promise, closure, object or string per request. Other writes are in writes.ts, snapshots and
// retention in upkeep.ts, opening in open.ts.
//
// Invariants: I6, I12, I13. The PRODUCEs of a connection are answered in the order in which they came, refused ones
// too, because all answers pass through one ring.
import { unpooled } from '../wire/bytes.ts';
import { DamageError, isWithin, rangeWith } from '../segment/damage.ts';
import type { SegmentedLog } from '../segment/log.ts';
import { LogState } from '../segment/log-options.ts';
import { TrimmedError } from '../segment/reader.ts';
import { assert } from '../wire/assert.ts';
import { batchCount, batchSize, buildControlBatch, checkClientBatch, isControl } from '../wire/batch.ts';
import { ErrorCode } from '../wire/errors.ts';
import type { ErrorOptions } from '../wire/errors.ts';
import { BATCH_RECORDS_MAX, ID_SIZE } from '../wire/limits.ts';
import { Op, PRODUCE_DUPLICATE } from '../wire/ops.ts';
import { servedNameOf } from '../wire/partitions.ts';
import type { ProduceView } from '../wire/produce-view.ts';
import type { Session } from '../wire/session/ports.ts';
import { LogCommands } from './commands.ts';
import type { ReplicaContext } from './context.ts';
import { encodeControl, StateError } from './control.ts';
import type { Control } from './control.ts';
import { reportDamage } from './catch-up/damage-reports.ts';
import type { Condition, Seal } from './group/condition.ts';
import type { RaftGroup } from './group/group.ts';
import type { GroupEvents } from './group/ports.ts';
import { judgeProduce, Judgment, Verdict } from './judge.ts';
import { ModuleWrites } from './modules/writes.ts';
import { Overlay } from './overlay.ts';
import { acceptedGapError } from './records/accepted-gaps.ts';
import { PendingRing } from './pending.ts';
import type { PendingVisitor } from './pending.ts';
import { LogReaders } from './read.ts';
import { AWAITS_BUCKET, mayBecomeReadable, STILL_TRYING } from './read-errors.ts';
import type { LogDescriptor, LogFigures } from './settings.ts';
import type { ReplicaState } from './state.ts';
import { admitsBatch } from './tombstone-room.ts';
import { answerWrite, expireWrite, LogWrites, PendingKind } from './writes.ts';
import { activeFence } from './modules/lifted-fence.ts';
import { KEYLESS_REFUSAL, lacksRequiredKey } from './modules/compaction/keyless.ts';
import { keyStatsOf } from './idempotency.ts';

/**
 * The PRODUCEs of one connection to this log. Their deadlines never go down, so that none expires before an earlier
 * one.
 */
export interface ProduceLane {
  lastDeadlineMs: number;
  deadline(nowMs: number, timeoutMs: number): number;
}

/** What clients of this node were told by a leader elsewhere. They must see it here, even if this replica lags. */
export interface Seen {
  /** The highest next_offset of an ack. */
  end: number;
  /**
   * The replica has all else: what was acked before the node started or had this replica, and writes that
   * append no records.
   */
  isConfirmed?: boolean;
}

/** An index that a feature derives from the log's entries. */
export interface DerivedIndex {
  /** Entries were appended or committed. The call must not change the log. */
  logChanged(): void;
  /** True if memory alone proves that no retained record has this key. */
  lacksKey?(key: Buffer): boolean;
  /** Called before the log's files are closed, replaced or moved. Never rejects. */
  close(): Promise<void>;
}

export class LogReplica implements GroupEvents, PendingVisitor<Session> {
  readonly context: ReplicaContext;
  readonly uid: Buffer;
  readonly log: SegmentedLog;
  readonly group: RaftGroup;
  readonly state: ReplicaState;
  readonly overlay: Overlay;
  readonly readers = new LogReaders();
  seen: Seen = { end: 0 };
  readonly pending = new PendingRing<Session>();
  readonly verdict = new Verdict();
  readonly writes: LogWrites;
  readonly commands: LogCommands;
  readonly modules: ModuleWrites;
  descriptor: LogDescriptor;
  /** Called when the start of the log has moved, so that files may be deleted. */
  onTrimmed: (() => void) | null = null;
  derived: DerivedIndex | null = null;

  /** Grows with each write and read. */
  activity = 0;
  /** Batch bytes appended since it was opened. */
  appendedBytes = 0;

  readonly #limits: { maxBatch: number; compressions: number };
  readonly #bytes = new CommittedBytes();
  /** Counted in the node's memory gate. */
  #unwrittenBytes = 0;
  #pins = 0;
  /** Tickets up to this one were taken before the last write that this replica may lack. */
  #staleTicket = 0;
  /** The PRODUCE whose latency is being measured: its index (0 = none) and when it came. */
  #sampleIndex = 0;
  #sampleMs = 0;
  /** The appends that the sample stands for: its own, and those accepted before it was committed. */
  #sampleAppends = 0;
  /** The last sender without a token that the fence refused, for the status. The time is monotonic. */
  fencedSender: { readonly identity: string; readonly atMs: number } | null = null;

  constructor(context: ReplicaContext, descriptor: LogDescriptor, log: SegmentedLog, group: RaftGroup, state: ReplicaState) {
    this.context = context;
    this.descriptor = descriptor;
    this.uid = unpooled(Buffer.from(descriptor.uid, 'hex'));
    this.log = log;
    this.group = group;
    this.state = state;
    this.overlay = new Overlay(state, () => context.isNamedByMirror?.(this.descriptor) === true);
    this.#limits = { maxBatch: context.maxBatchBytes, compressions: descriptor.settings.compressions };
    this.#bytes.reset(state.appliedIndex);
    this.writes = new LogWrites(this);
    this.commands = new LogCommands(this);
    this.modules = new ModuleWrites(this);
  }

  get name(): string {
    return servedNameOf(this.descriptor);
  }

  /** What it may serve now. */
  get condition(): Condition {
    return this.group.condition;
  }

  /** The applied commit: what readers may see. */
  get commitIndex(): number {
    return this.state.appliedIndex;
  }

  get committedEnd(): number {
    return this.state.nextOffset;
  }

  get logStart(): number {
    return this.state.logStart;
  }

  get needsConfirmation(): boolean {
    return this.seen.isConfirmed !== true && !this.group.core.isSoleVoter;
  }

  /** It may lack something that this node has acked, so a read has to ask the leader first. */
  get mayLackAcked(): boolean {
    return this.needsConfirmation || this.seen.end > this.committedEnd;
  }

  /** The log may have gone on without it, so its end is no final answer. */
  get isUnconfirmed(): boolean {
    return this.needsConfirmation || !this.group.isInTouch;
  }

  /** A write through this node is acked before this replica has it. */
  ackedAhead(): void {
    this.seen.isConfirmed = false;
    this.#staleTicket = this.group.lastTicket;
  }

  /** Whether a last entry ends this log: it was deleted. */
  get seal(): Seal {
    return this.state.isSealed ? 'committed' : this.overlay.isSealed ? 'proposed' : 'none';
  }

  get figures(): LogFigures {
    const { logStart, committedEnd, state, log, group } = this;
    return { logStart, committedEnd, fence: activeFence(state.fence, state), bytes: log.sizeBytes, term: group.term };
  }

  /** Data bytes committed since it was opened. */
  get committedBytes(): number {
    return this.#bytes.committed;
  }

  /** Some change is accepted and not applied yet, or some request waits for that. */
  get isWriting(): boolean {
    return this.pending.length > 0 || this.writes.stagedCount > 0 || this.modules.isBusy || this.overlay.tailLength > 0;
  }

  /** Whether the log may be closed: no request waits, nothing is under way, and no peer needs it. */
  get idle(): boolean {
    const { core, offsiteRepairer } = this.group;
    if (offsiteRepairer?.isBusy === true) return false;
    return (core.isAlone || core.followsAsleep) && !this.isWriting && this.readers.count === 0 && this.#pins === 0;
  }

  /** Takes the settings that ALTER_LOG changed. */
  alter(descriptor: LogDescriptor): void {
    this.descriptor = descriptor;
    this.#limits.compressions = descriptor.settings.compressions;
    if (descriptor.settings.isGrown) this.readers.judgeAgain();
  }

  /** Keeps the log open while its files are in use. */
  pin(): void {
    this.#pins++;
  }

  unpin(): void {
    this.#pins--;
  }

  // Writing

  /** Takes a PRODUCE that is parsed and authorized. The batch is buffer[view.batchStart, view.batchEnd). */
  produce(session: Session, lane: ProduceLane, id: number, view: ProduceView, buffer: Buffer): void {
    const { context, overlay, pending, verdict } = this;
    // Only requests in flight may push its deadline back, and there are none.
    if (pending.length === 0) lane.lastDeadlineMs = 0;
    const deadlineMs = lane.deadline(context.clock.monotonicMs(), view.timeoutMs);
    if (view.hasUid && !this.hasUid(buffer, view.uidStart)) return this.#refuseUid(session, id, deadlineMs);
    const start = view.batchStart;
    const end = view.batchEnd;
    const fault = this.faultOf(buffer, start, end);
    if (fault !== 0) return this.keepPlace(session, id, deadlineMs, fault, this.faultDetail(fault, buffer, start), null);
    const refusal = this.group.condition.writes;
    if (refusal !== 0) return this.keepPlace(session, id, deadlineMs, refusal, 0, null);

    const size = end - start;
    const hasRoom = admitsBatch(this, buffer, start, size);
    const code = judgeProduce(overlay, verdict, buffer, start, view.fence, view.expectedOffset, hasRoom);
    const uid = view.hasUid ? null : this.uid;
    if (code !== Judgment.ACCEPT) {
      if (code === Judgment.DUPLICATE) this.#duplicate(session, id, deadlineMs, uid);
      else this.refuse(session, id, Op.PRODUCE, deadlineMs, code);
      return;
    }
    if (lacksRequiredKey(this.state, buffer, start)) {
      return this.keepPlace(session, id, deadlineMs, ErrorCode.INVALID_ARGUMENT, 0, KEYLESS_REFUSAL.field);
    }
    const appendTime = this.nextAppendTime;
    const baseOffset = overlay.nextOffset;
    const index = this.appendRecords(buffer, start, end, appendTime);
    const slot = pending.push(session, id, PendingKind.PRODUCE, deadlineMs, index, 0);
    pending.values[slot] = baseOffset;
    pending.nexts[slot] = overlay.nextOffset;
    pending.attributes[slot] = appendTime;
    pending.extras[slot] = uid;
  }

  /** Appends and counts an admitted batch of records, whichever interface it came from. */
  appendRecords(buffer: Buffer, start: number, end: number, appendTime: number): number {
    const { counters, clock } = this.context;
    const index = this.append(buffer, start, end, appendTime, end - start);
    counters.recordsProduced += batchCount(buffer, start);
    counters.produceBytesIn += end - start;
    if (this.#sampleIndex === 0) {
      this.#sampleIndex = index;
      this.#sampleMs = clock.monotonicMs();
      this.#sampleAppends = 0;
    }
    this.#sampleAppends += 1;
    return index;
  }

  /** Gives a judged batch its index. `dataBytes` is 0 for a control batch. */
  append(buffer: Buffer, start: number, end: number, appendTime: number, dataBytes: number): number {
    const { context, group, modules } = this;
    if (modules.hasStaged) modules.flush(appendTime);
    if (modules.onRecords !== null && dataBytes > 0) modules.onRecords();
    const index = group.propose(buffer, start, end, appendTime);
    this.overlay.propose(index, group.term, appendTime, buffer, start);
    this.#bytes.push(dataBytes);
    const size = end - start;
    this.appendedBytes += size;
    this.activity++;
    this.#unwrittenBytes += size;
    context.space.accepted(size);
    context.memory.add(size);
    this.derived?.logChanged();
    return index;
  }

  /** What an entry that is appended now gets. */
  get nextAppendTime(): number {
    return Math.max(this.log.lastAppendTime, this.context.clock.appendTimeMs());
  }

  /** 0, or why the log takes no such batch. */
  faultOf(buffer: Buffer, start: number, end: number): ErrorCode | 0 {
    return checkClientBatch(buffer, start, end, this.#limits);
  }

  /** Proposes a control entry. */
  propose(control: Control): number {
    const batch = buildControlBatch(encodeControl(control));
    return this.append(batch, 0, batch.length, this.nextAppendTime, 0);
  }

  /** The share of its limit of idempotency keys that the log uses. */
  get idempotencyShare(): number {
    const stats = keyStatsOf(this);
    return stats === null ? 0 : stats.keys / stats.limit;
  }

  /** Whether the log_uid at source[at] is this log's. */
  hasUid(source: Buffer, at: number): boolean {
    for (let i = 0; i < ID_SIZE; i++) if (source[at + i] !== this.uid[i]) return false;
    return true;
  }

  // Answers that keep their place

  /** Refuses a PRODUCE for a reason that is not in the log. The answer waits only for the answers before it. */
  keepPlace(session: Session, id: number, deadlineMs: number, code: number, detail: number, field: string | null): void {
    const { pending } = this;
    const slot = pending.push(session, id, PendingKind.PLAIN_REFUSAL, deadlineMs, 0, 0);
    pending.codes[slot] = code;
    pending.values[slot] = detail;
    pending.attributes[slot] = Op.PRODUCE;
    pending.extras[slot] = field;
    this.releaseReady();
  }

  /** Another log may have this name by now: only who still leads this one can say that it has not. */
  #refuseUid(session: Session, id: number, deadlineMs: number): void {
    const { group: { condition: { writes } }, verdict } = this;
    if (writes !== 0 && writes !== ErrorCode.LOG_STOPPED) return this.keepPlace(session, id, deadlineMs, writes, 0, null);
    verdict.waitIndex = 0;
    verdict.confirm = writes === 0;
    this.refuse(session, id, Op.PRODUCE, deadlineMs, ErrorCode.LOG_CHANGED);
  }

  /** Refuses a request because of the state, as `verdict` says. The refusal is a linearizable read (I13). */
  refuse(session: Session, id: number, op: Op, deadlineMs: number, code: number): void {
    const { pending, verdict } = this;
    const ticket = verdict.confirm ? this.group.requestRead() : 0;
    const slot = pending.push(session, id, PendingKind.REFUSAL, deadlineMs, verdict.waitIndex, ticket);
    pending.codes[slot] = code;
    pending.values[slot] = verdict.detail;
    pending.attributes[slot] = op;
    this.releaseReady();
  }

  #duplicate(session: Session, id: number, deadlineMs: number, uid: Buffer | null): void {
    const { pending, verdict } = this;
    const ticket = verdict.confirm ? this.group.requestRead() : 0;
    const slot = pending.push(session, id, PendingKind.DUPLICATE, deadlineMs, verdict.waitIndex, ticket);
    pending.codes[slot] = PRODUCE_DUPLICATE;
    pending.values[slot] = verdict.baseOffset;
    pending.nexts[slot] = verdict.nextOffset;
    pending.attributes[slot] = verdict.appendTime;
    pending.extras[slot] = uid;
    this.releaseReady();
  }

  faultDetail(code: number, buffer: Buffer, start: number): number {
    if (code === ErrorCode.UNSUPPORTED_COMPRESSION) return this.#limits.compressions;
    if (code !== ErrorCode.BATCH_TOO_LARGE) return 0;
    return batchCount(buffer, start) > BATCH_RECORDS_MAX ? BATCH_RECORDS_MAX : this.#limits.maxBatch;
  }

  /** Sends the answers that need not wait any more. */
  releaseReady(): void {
    this.pending.release(this.commitIndex, this.group.confirmedTicket, this);
    this.modules.release();
  }

  released(ring: PendingRing<Session>, slot: number): void {
    const { group } = this;
    if (ring.kind(slot) !== PendingKind.PRODUCE && ring.kind(slot) !== PendingKind.DUPLICATE) {
      return answerWrite(this, ring, slot);
    }
    const session = ring.session(slot);
    const failure = ring.failure(slot);
    if (failure !== 0) return answerWrite(this, ring, slot);
    session.produceAck(
      ring.id(slot), ring.values[slot]!, ring.nexts[slot]!, ring.attributes[slot]!, group.term,
      this.descriptor.settings.durability, group.copies, ring.codes[slot]!, ring.extras[slot] as Buffer | null,
    );
  }

  expired(ring: PendingRing<Session>, slot: number): void {
    expireWrite(this, ring, slot);
  }

  // Events of the group

  elected(): void {
    this.overlay.begin();
    this.#bytes.reset(this.state.appliedIndex);
  }

  replay(buffer: Buffer, at: number): void {
    this.overlay.replay(buffer, at);
    this.#bytes.push(dataSize(buffer, at));
  }

  leading(): void {
    assert(this.overlay.lastIndex === this.group.lastIndex, 'a leader has seen its whole tail');
    this.modules.leading();
  }

  apply(buffer: Buffer, start: number, end: number): void {
    assert(this.group.office !== 'leading', 'a leader applies what it has noted');
    const { nextOffset, logStart, isSealed, stream: { closed } } = this.state;
    try {
      for (let at = start; at < end; at += batchSize(buffer, at)) {
        this.state.apply(buffer, at);
        this.#bytes.push(dataSize(buffer, at));
        this.#bytes.commit(this.state.appliedIndex);
      }
    } catch (error) {
      return this.#broken(error);
    }
    if (this.state.isSealed !== isSealed) this.group.sealChanged();
    this.#tellReaders(nextOffset, logStart, closed);
  }

  committed(index: number): void {
    const { nextOffset, logStart, isSealed, stream: { closed } } = this.state;
    try {
      this.overlay.advance(index);
    } catch (error) {
      return this.#broken(error);
    }
    this.#bytes.commit(index);
    this.#countWritten();
    if (this.#sampleIndex !== 0 && index >= this.#sampleIndex) this.#takeSample();
    if (this.state.isSealed !== isSealed) this.writes.sealed();
    this.releaseReady();
    this.#tellReaders(nextOffset, logStart, closed);
  }

  written(): void {
    if (this.#unwrittenBytes > 0) this.#countWritten();
  }

  #tellReaders(endBefore: number, startBefore: number, wasClosed: boolean): void {
    const { nextOffset, logStart, stream } = this.state;
    this.derived?.logChanged();
    if (nextOffset !== endBefore) this.readers.committed(this.#bytes.committed);
    if (logStart === startBefore && stream.closed === wasClosed) return;
    this.readers.judgeAgain();
    if (logStart !== startBefore) this.onTrimmed?.();
  }

  diverged(): void {
    this.seen.end = 0;
    this.ackedAhead();
    this.readers.end(ErrorCode.NO_LEADER);
  }

  contactLost(): void {
    this.readers.judgeAgain();
  }

  confirmed(ticket: number): void {
    if (ticket > this.#staleTicket) this.seen.isConfirmed = true;
    this.releaseReady();
    this.readers.confirmed(ticket);
  }

  steppedDown(): void {
    this.writes.dropStaged();
    this.modules.dropStaged();
    this.overlay.end();
    this.#bytes.reset(this.state.appliedIndex);
    this.#sampleIndex = 0;
  }

  lost(fromIndex: number, code: ErrorCode): void {
    this.#countWritten();
    this.pending.fail(fromIndex, this.group.confirmedTicket, code);
    // Where only reads have failed, the seal may still be committed.
    if (fromIndex !== Infinity) this.writes.sealLost(code);
    this.commands.lost(fromIndex, code);
    this.modules.lost(fromIndex, code);
    this.releaseReady();
    this.readers.unconfirmed(this.group.confirmedTicket);
  }

  /** Stops counting the accepted bytes that are not on disk yet against the limit that pauses clients. */
  releaseUnwritten(): void {
    this.context.memory.remove(this.#unwrittenBytes);
    this.#unwrittenBytes = 0;
  }

  /** Ends all requests that wait here, because the log was deleted or is being closed. */
  end(writeCode: ErrorCode, readCode: ErrorCode): void {
    this.releaseUnwritten();
    this.writes.dropStaged();
    this.commands.lost(0, writeCode);
    this.group.end(readCode);
    this.writes.sealLost(writeCode);
    this.pending.failAll(writeCode, this);
    this.modules.end(writeCode);
    this.readers.end(readCode);
  }

  /** Stops the log: a committed entry does not fit the state, so no later answer could be trusted. */
  #broken(error: unknown): void {
    if (!(error instanceof StateError)) throw error;
    this.end(ErrorCode.LEADERSHIP_LOST, ErrorCode.LOG_STOPPED);
    this.group.broken(`the log and its state disagree: ${error.message}`);
  }

  // Counting

  #countWritten(): void {
    const { state } = this.log;
    // A failed log writes nothing more, so the bytes it holds must not count against the other logs.
    const left = state === LogState.OPEN || state === LogState.FULL ? this.log.unwrittenBytes : 0;
    if (left >= this.#unwrittenBytes) return;
    this.context.memory.remove(this.#unwrittenBytes - left);
    this.#unwrittenBytes = left;
  }

  #takeSample(): void {
    const elapsed = this.context.clock.monotonicMs() - this.#sampleMs;
    this.context.counters.produceLatency.observe(elapsed, this.#sampleAppends);
    this.#sampleIndex = 0;
  }

  countRead(bytes: number): void {
    this.activity++;
    this.context.counters.readBytesOut += bytes;
  }

  countError(code: number): void {
    this.context.counters.error(code);
  }

  /** How a read that failed is answered. */
  readFailure(error: unknown): { code: ErrorCode; options: ErrorOptions } {
    // The files of a log that was deleted or closed during the read may have moved, which is no damage.
    if (this.condition.reads !== 0) return { code: this.condition.reads, options: {} };
    // The records were trimmed while the read waited for the disk. The answer is that to a read after the trim.
    if (error instanceof TrimmedError) return { code: ErrorCode.OFFSET_OUT_OF_RANGE, options: {} };
    if (error instanceof DamageError) {
      // At most the committed end, because readers do not know of records after it.
      const committedEnd = error.lastOffset < error.firstOffset ? this.committedEnd : Math.min(error.lastOffset + 1, this.committedEnd);
      const range = { logStart: error.firstOffset, committedEnd };
      if (isWithin(this.log.acceptedRanges, error)) {
        return { code: ErrorCode.DATA_LOSS, options: acceptedGapError(range.logStart, committedEnd) };
      }
      reportDamage(this.context, this.descriptor.name, [rangeWith(this.log.damage, error.firstIndex) ?? error]);
      // Other replicas have them, and DATA_LOSS would tell a reader to go on without.
      const message = `offsets ${range.logStart} to ${committedEnd - 1} are damaged on this node, which asks another one for them`;
      if (!this.group.core.isSoleVoter) return { code: ErrorCode.OVERLOADED, options: { retryAfterMs: 500, message } };
      if (this.group.offsiteRepairer?.willRepair(error) === true) {
        return { code: ErrorCode.OVERLOADED, options: { retryAfterMs: 500, message: AWAITS_BUCKET } };
      }
      if (mayBecomeReadable(this, error)) return { code: ErrorCode.INTERNAL, options: { message: STILL_TRYING } };
      return { code: ErrorCode.DATA_LOSS, options: { range, message: 'these records are damaged on disk: "sidelog verify" says where, with the server stopped' } };
    }
    const message = error instanceof Error ? error.message : String(error);
    this.context.logEvent('error', 'read failed', { log: this.descriptor.name, reason: message });
    return { code: ErrorCode.INTERNAL, options: { message: 'the records could not be read from disk' } };
  }
}

/** Bytes that a batch counts for readers. */
function dataSize(buffer: Buffer, at: number): number {
  return isControl(buffer, at) ? 0 : batchSize(buffer, at);
}

const CAPACITY_START = 64;

/**
 * Bytes of data up to each uncommitted entry, so that a FETCH that waits for 1 MiB is woken once and not at every
 * commit. A ring of numbers addressed by index, with one store per entry.
 *
 * Invariant: slot i & mask holds the total up to entry i for every i in (base, last].
 */
export class CommittedBytes {
  /** Data bytes committed since the log was opened. */
  committed = 0;
  #total = 0;
  #base = 0;
  #last = 0;
  #mask = CAPACITY_START - 1;
  #totals = new Float64Array(CAPACITY_START);

  /** Begins again after entry `index`, with nothing uncommitted. */
  reset(index: number): void {
    this.#base = index;
    this.#last = index;
    this.#total = this.committed;
  }

  /** Entry last + 1 holds `dataBytes` of data, 0 when it is a control batch. */
  push(dataBytes: number): void {
    if (this.#last - this.#base > this.#mask) this.#grow();
    this.#last += 1;
    this.#total += dataBytes;
    this.#totals[this.#last & this.#mask] = this.#total;
  }

  /** Entries up to `index` are committed. */
  commit(index: number): void {
    if (index === this.#base) return;
    this.committed = this.#totals[index & this.#mask]!;
    this.#base = index;
  }

  #grow(): void {
    const from = this.#totals;
    const fromMask = this.#mask;
    this.#mask = (fromMask + 1) * 2 - 1;
    this.#totals = new Float64Array(this.#mask + 1);
    for (let i = this.#base + 1; i <= this.#last; i++) this.#totals[i & this.#mask] = from[i & fromMask]!;
  }
}
