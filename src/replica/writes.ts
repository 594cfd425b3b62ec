// The writes of a log besides PRODUCE: INIT_PRODUCER, FENCE, TRIM, PUT_POSITION; and the answers to all writes that
// waited in the log's ring, except the acks of PRODUCE (replica.ts). Also the entry that ends a deleted log.
//
// Each write is judged (judge.ts) and becomes a control entry. The position updates of one turn are judged one by one
// and go into one entry at the end of the turn; other answers that rest on them wait for that entry. Invariant: nothing
// is proposed while `condition.writes` is not 0, and every staged update is proposed or answered with an error.
import { assert } from '../wire/assert.ts';
import type { ReplicaId } from '../raft/types.ts';
import { LogState } from '../segment/log-options.ts';
import { CONDITIONAL_PRODUCER } from '../wire/batch.ts';
import { readU64 } from '../wire/bytes.ts';
import type { Writer } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { ErrorOptions } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import { fenceResponse, initProducerResponse, putPositionResponse, trimResponse } from '../wire/messages.ts';
import { Durability, Op } from '../wire/ops.ts';
import { optionsOfField } from '../wire/partitions.ts';
import type { Session } from '../wire/session/ports.ts';
import { appendStreamResponse, noteOf, Outcome } from '../wire/streams/stream.ts';
import type { AlterBufferRequest, AppendStreamRequest } from '../wire/streams/stream.ts';
import { type CommitDetails, metadataSizeOf } from './commit-details.ts';
import { requiredEnd, termBefore } from './read.ts';
import { RoomFor } from './context.ts';
import { ControlType } from './control.ts';
import { judgeFence, judgeInitProducer, judgePutPosition, judgeTrim, Judgment, refusalOptions } from './judge.ts';
import { isCompacted } from './modules/compaction/compaction.ts';
import { COPIED_POSITIONS } from './modules/mirror.ts';
import type { PendingRing } from './pending.ts';
import { indexToRead, lostBelow } from './read.ts';
import type { LogReplica } from './replica.ts';
import { judgeStream } from './streams.ts';
import type { LogFigures } from './settings.ts';
import { admitsBatch } from './tombstone-room.ts';
import { KEYLESS_REFUSAL, lacksRequiredKey } from './modules/compaction/keyless.ts';

const CLOSED_MESSAGE =
  'the log was closed for good: it takes no more records under this log_uid. ' +
  'An administrator reopens it with `sidelog log delete`, then `sidelog log undelete`';

/** Bytes of an entry besides its position updates: batch header, type, flags and count. */
const ENTRY_OVERHEAD_SIZE = 128;

/** Bytes of a name and a few numbers, at most. A small control entry needs this much room on disk. */
const SMALL_ENTRY_SIZE = 512;

const AT_BUDGET = 'the log has used up its budget: let its readers catch up, trim it, or raise the budget with "sidelog log buffer"';
const COMPACTED_AT_BUDGET =
  'the log has used up its budget: lower its retention time, or raise the budget with "sidelog log alter". ' +
  'Until then it accepts a limited number of batches that have only tombstones';

interface StagedPut {
  readonly session: Session;
  readonly id: number;
  readonly deadlineMs: number;
  readonly offset: number;
}

/** A log that ended. */
export interface SealedLog {
  /** They do not change any more. */
  readonly figures: LogFigures;
  /** Replicas that hold everything up to the end: a majority of the voters at least. */
  readonly holders: readonly ReplicaId[];
}

interface SealWaiter {
  resolve(sealed: SealedLog): void;
  reject(error: ProtocolError): void;
}

export class LogWrites {
  readonly #replica: LogReplica;
  #sealWaiters: SealWaiter[] = [];
  #staged: StagedPut[] = [];
  #flushDeferred = false;
  readonly #flush: () => void;

  constructor(replica: LogReplica) {
    this.#replica = replica;
    this.#flush = () => {
      this.#flushDeferred = false;
      this.flushPositions();
    };
  }

  /** Position updates that are judged and not yet proposed. */
  get stagedCount(): number {
    return this.#staged.length;
  }

  initProducer(session: Session, id: number, name: string, uid: Buffer | null, deadlineMs: number): void {
    const replica = this.#replica;
    const { overlay, verdict } = replica;
    if (this.#refusedByGroup(session, id, Op.INIT_PRODUCER)) return;
    const hasRoom = replica.context.space.admits(RoomFor.SMALL_STATE, SMALL_ENTRY_SIZE);
    let producerId = drawProducerId(replica.context.randomBytes);
    let code = judgeInitProducer(overlay, verdict, producerId, hasRoom);
    while (code === Judgment.ID_TAKEN) {
      producerId = drawProducerId(replica.context.randomBytes);
      code = judgeInitProducer(overlay, verdict, producerId, hasRoom);
    }
    if (code !== Judgment.ACCEPT) return replica.refuse(session, id, Op.INIT_PRODUCER, deadlineMs, code);
    const namesEvicted = replica.context.namesEvictedProducers?.() === true;
    const evictedId = namesEvicted ? overlay.producers.preferredEviction(name) : undefined;
    const index = replica.propose({ type: ControlType.INIT_PRODUCER, name, producerId, evictedId });
    const made = overlay.initialized!;
    const { pending } = replica;
    const slot = pending.push(session, id, PendingKind.INIT_PRODUCER, deadlineMs, index, 0);
    pending.values[slot] = made.id;
    pending.nexts[slot] = made.nextSeq;
    pending.attributes[slot] = made.epoch;
    pending.extras[slot] = uid;
  }

  /** Appends what came over HTTP: records, a note, or both in one entry. */
  appendStream(session: Session, id: number, { note: alone, batch, expectedOffset, expectedTerm }: AppendStreamRequest, deadlineMs: number): void {
    const replica = this.#replica;
    const { overlay, context } = replica;
    if (this.#refusedByGroup(session, id, Op.APPEND_STREAM)) return;
    const hasRecords = batch.length > 0;
    const fault = hasRecords ? replica.faultOf(batch, 0, batch.length) : 0;
    if (fault !== 0) return this.#answer(session, id, Op.APPEND_STREAM, fault, replica.faultDetail(fault, batch, 0));
    const note = hasRecords ? noteOf(batch, 0) : alone;
    const producer = note.producer === null ? null : overlay.stream.find(note.producer.id);
    const outcome = judgeStream(overlay.stream, note, overlay, requiredEnd(replica, expectedOffset, expectedTerm));
    if (outcome !== Outcome.APPENDED) {
      const slot = replica.pending.push(session, id, PendingKind.STREAM, deadlineMs, overlay.lastIndex, replica.group.requestRead());
      this.#fillStream(slot, outcome, producer);
      return replica.releaseReady();
    }
    if (hasRecords && lacksRequiredKey(replica.state, batch, 0)) {
      return this.#answer(session, id, Op.APPEND_STREAM, ErrorCode.INVALID_ARGUMENT, 0, KEYLESS_REFUSAL.field);
    }
    const hasRoom = hasRecords ? admitsBatch(replica, batch, 0, batch.length) : context.space.admits(RoomFor.SMALL_STATE, SMALL_ENTRY_SIZE);
    if (!hasRoom) return this.#answer(session, id, Op.APPEND_STREAM, ErrorCode.STORAGE_FULL);
    const index = hasRecords ? replica.appendRecords(batch, 0, batch.length, replica.nextAppendTime) : replica.propose({ type: ControlType.STREAM, note });
    this.#fillStream(replica.pending.push(session, id, PendingKind.STREAM, deadlineMs, index, 0), outcome, note.producer);
  }

  #fillStream(slot: number, outcome: number, producer: { readonly epoch: number; readonly seq: number } | null): void {
    const { pending, overlay } = this.#replica;
    pending.codes[slot] = outcome;
    pending.values[slot] = overlay.nextOffset;
    pending.nexts[slot] = producer?.epoch ?? NONE;
    pending.attributes[slot] = producer?.seq ?? NONE;
    pending.extras[slot] = overlay.stream.closed ? 1 : 0;
  }

  /** Changes the log's rules as a buffer. Like TRIM it asks for no room, because it may be the way to get some. */
  alterBuffer(session: Session, id: number, { budgetBytes, dropRead }: AlterBufferRequest, deadlineMs: number): void {
    const replica = this.#replica;
    if (this.#refusedByGroup(session, id, Op.ALTER_BUFFER)) return;
    const old = replica.overlay.stream.rules;
    const rules = { budgetBytes: budgetBytes === NONE ? old.budgetBytes : budgetBytes, dropRead: dropRead === NONE ? old.dropRead : dropRead !== 0 };
    this.#await(session, id, PendingKind.BUFFER, deadlineMs, replica.propose({ type: ControlType.BUFFER, rules }));
  }

  fence(session: Session, id: number, token: number, uid: Buffer | null, deadlineMs: number): void {
    const replica = this.#replica;
    if (this.#refusedByGroup(session, id, Op.FENCE)) return;
    const code = judgeFence(replica.overlay, replica.verdict, token);
    if (code > 0) return replica.refuse(session, id, Op.FENCE, deadlineMs, code);
    const index = code === Judgment.ACCEPT ? replica.propose({ type: ControlType.FENCE, token }) : 0;
    const slot = this.#await(session, id, PendingKind.FENCE, deadlineMs, index);
    replica.pending.values[slot] = token;
    replica.pending.nexts[slot] = replica.overlay.nextOffset;
    replica.pending.extras[slot] = uid;
    if (index === 0) replica.releaseReady();
  }

  /**
   * TRIM to `offset`, rounded down to a batch border unless `isExact`, at most the commit. Throws ColdError when the
   * border lies in a segment that is not open; then nothing has happened.
   */
  trim(session: Session, id: number, offset: number, deadlineMs: number, isExact = false): void {
    const replica = this.#replica;
    const border = isExact ? Math.min(offset, replica.committedEnd) : batchBorder(replica, offset);
    if (this.#refusedByGroup(session, id, Op.TRIM)) return;
    const code = judgeTrim(replica.overlay, replica.verdict, border);
    const index = code === Judgment.ACCEPT ? replica.propose({ type: ControlType.TRIM, offset: border }) : 0;
    const slot = this.#await(session, id, PendingKind.TRIM, deadlineMs, index);
    replica.pending.values[slot] = replica.overlay.logStart;
    if (index === 0) replica.releaseReady();
  }

  /** Trims without a request to answer. `offset` is a batch border ≤ the committed end. */
  trimByRetention(offset: number): void {
    const replica = this.#replica;
    if (replica.condition.writes !== 0 || offset <= replica.overlay.logStart) return;
    replica.propose({ type: ControlType.TRIM, offset });
  }

  putPosition(session: Session, id: number, name: string, offset: number, expected: number, deadlineMs: number, details?: CommitDetails): void {
    const replica = this.#replica;
    const { overlay, verdict } = replica;
    if (this.#refusedByGroup(session, id, Op.PUT_POSITION)) return;
    // Where it lets records go it is as good as a trim, and a full disk needs it most.
    const makesRoom = overlay.stream.rules.dropRead && (offset === NONE || offset > overlay.positions.get(name));
    const hasRoom = makesRoom || replica.context.space.admits(RoomFor.SMALL_STATE, SMALL_ENTRY_SIZE + metadataSizeOf(details));
    const code = judgePutPosition(overlay, verdict, name, offset, expected, hasRoom);
    if (code !== Judgment.ACCEPT) {
      if (verdict.flushFirst) {
        this.flushPositions();
        verdict.waitIndex = overlay.lastIndex;
      }
      return replica.refuse(session, id, Op.PUT_POSITION, deadlineMs, code);
    }
    if (overlay.isMirror && replica.modules.view(COPIED_POSITIONS).names.has(name))
      replica.modules.stage(COPIED_POSITIONS, { name, isCopied: 0 });
    this.stagePosition(name, offset, details);
    this.#staged.push({ session, id, deadlineMs, offset });
  }

  /** Changes or deletes an existing position without a request to answer. Returns false if the disk has no room. */
  maintainPosition(name: string, offset: number, details?: CommitDetails): boolean {
    const { condition, context, overlay } = this.#replica;
    assert(condition.writes === 0 && overlay.positions.get(name) !== NONE, 'a leader maintains an existing position');
    const hasRoom = context.space.admits(RoomFor.MAINTENANCE, SMALL_ENTRY_SIZE + metadataSizeOf(details));
    if (hasRoom) this.stagePosition(name, offset, details);
    return hasRoom;
  }

  /** The caller must have checked that the replica accepts writes, the limit of positions, and the free space. */
  stagePosition(name: string, offset: number, details?: CommitDetails): void {
    const replica = this.#replica;
    const { overlay } = replica;
    // The entry must stay within the largest batch that replicas take.
    const size = overlay.positions.stagedBytes + ENTRY_OVERHEAD_SIZE + SMALL_ENTRY_SIZE + metadataSizeOf(details);
    if (size > replica.context.maxBatchBytes) this.flushPositions();
    overlay.positions.stage(name, offset, details);
    if (this.#flushDeferred) return;
    this.#flushDeferred = true;
    replica.context.defer(this.#flush);
  }

  /** Proposes the staged position updates as one entry. */
  flushPositions(): void {
    const replica = this.#replica;
    const { pending } = replica;
    if (this.#staged.length === 0 && replica.overlay.positions.stagedCount === 0) return;
    // The group may have stopped taking proposals since they were judged.
    if (replica.condition.writes !== 0) return this.dropStaged();
    const staged = this.#staged;
    this.#staged = [];
    const index = replica.propose({ type: ControlType.POSITIONS, updates: replica.overlay.positions.takeStaged() });
    for (const { session, id, deadlineMs, offset } of staged) {
      const slot = pending.push(session, id, PendingKind.PUT_POSITION, deadlineMs, index, 0);
      pending.values[slot] = offset;
    }
  }

  /** Answers the staged updates with an error, because they cannot be proposed any more. They have no effect. */
  dropStaged(): void {
    const staged = this.#staged;
    this.#staged = [];
    this.#replica.overlay.positions.dropStaged();
    const code = this.#replica.condition.writes || ErrorCode.NOT_LEADER;
    for (const { session, id } of staged) this.#answer(session, id, Op.PUT_POSITION, code);
  }

  /**
   * Ends the log, which was deleted, with a last entry: after it nothing is acked, on any replica, whatever its node
   * knows of the deletion. Resolves when that entry is committed and synced; also for a log that ended before. Rejects
   * with ProtocolError: the code with which writes are refused, or LEADERSHIP_LOST when the next leader decides. Then
   * it is asked again.
   */
  async seal(): Promise<SealedLog> {
    const replica = this.#replica;
    if (replica.seal === 'none') {
      const { writes, message } = replica.condition;
      if (writes !== 0) throw new ProtocolError(writes, { message });
      // What was taken before comes before it.
      this.flushPositions();
      replica.propose({ type: ControlType.SEAL, logUid: replica.uid });
      replica.group.sealChanged();
    }
    const sealed = replica.seal === 'committed' ? this.#sealedLog() : await new Promise<SealedLog>((resolve, reject) => this.#sealWaiters.push({ resolve, reject }));
    if (replica.descriptor.settings.durability !== Durability.FSYNC) await replica.log.sync();
    return sealed;
  }

  /** The last entry is committed. */
  sealed(): void {
    this.#replica.group.sealChanged();
    for (const { resolve } of this.#sealWaiters.splice(0)) resolve(this.#sealedLog());
  }

  /** This replica leads no more, and the last entry was not committed. */
  sealLost(code: ErrorCode): void {
    for (const { reject } of this.#sealWaiters.splice(0)) reject(new ProtocolError(code));
  }

  #sealedLog(): SealedLog {
    const { figures, group, descriptor } = this.#replica;
    const { peers, reportedIndex } = group.core;
    const holders = peers.filter(({ match }) => match >= reportedIndex).map(({ replicaId }) => replicaId);
    return { figures, holders: [descriptor.replicaId, ...holders] };
  }

  /**
   * Answers when the entry `index` is committed. 0 = nothing was appended: the answer rests on the log as it is, and may
   * be ready once the caller has filled the slot.
   */
  #await(session: Session, id: number, kind: PendingKind, deadlineMs: number, index: number): number {
    const { pending, verdict, group } = this.#replica;
    if (index !== 0) return pending.push(session, id, kind, deadlineMs, index, 0);
    return pending.push(session, id, kind, deadlineMs, verdict.waitIndex, verdict.confirm ? group.requestRead() : 0);
  }

  #refusedByGroup(session: Session, id: number, op: Op): boolean {
    const { writes } = this.#replica.condition;
    if (writes === 0) return false;
    this.#answer(session, id, op, writes);
    return true;
  }

  #answer(session: Session, id: number, op: Op, code: ErrorCode, detail = 0, field: string | null = null): void {
    this.#replica.countError(code);
    session.error(id, op, code, writeErrorOptions(this.#replica, code, detail, field));
  }
}

/** The largest batch border ≤ min(offset, committed end); the log's start when it lies below. */
export function batchBorder(replica: LogReplica, offset: number): number {
  if (offset >= replica.committedEnd) return replica.committedEnd;
  // The borders of lost batches are unknown.
  if (offset < lostBelow(replica)) return replica.logStart;
  return replica.log.offsetAtIndex(indexToRead(replica.log, offset));
}

/** Draws 53 random bits, never 0, so that an id is practically unique in the life of a cluster. */
function drawProducerId(randomBytes: (size: number) => Buffer): number {
  for (;;) {
    const bytes = randomBytes(8);
    bytes[0] = 0;
    bytes[1]! &= 0x1f;
    const id = readU64(bytes, 0);
    if (id !== 0 && id < CONDITIONAL_PRODUCER) return id;
  }
}

/**
 * The kinds of requests in the ring, and what the fields of a slot hold for each. `extra` is null where it is not
 * named.
 */
export const PendingKind = {
  /** value: base offset; next: next offset; attribute: append_time; extra: log_uid to send. */
  PRODUCE: 0,
  /** A batch that is in the log already. The same fields, and code: the flags of the answer. */
  DUPLICATE: 1,
  /** Refused because of the log's state. code: error; value: detail; attribute: op. */
  REFUSAL: 2,
  /**
   * Refused for another reason; it only waits for the answers before it. The same fields, and extra: field of the
   * request.
   */
  PLAIN_REFUSAL: 3,
  /** value: producer id; next: next seq; attribute: epoch; extra: log_uid to send. */
  INIT_PRODUCER: 4,
  /** value: token; next: next offset; extra: log_uid to send. */
  FENCE: 5,
  /** value: log start. */
  TRIM: 6,
  /** value: offset or NONE. */
  PUT_POSITION: 7,
  /** code: outcome; value: next offset; next and attribute: the producer's epoch and seq; extra: 1 = the log is closed. */
  STREAM: 8,
  BUFFER: 9,
} as const;
export type PendingKind = (typeof PendingKind)[keyof typeof PendingKind];

/** Answers the request in `slot`, whose entry is committed or has failed. */
export function answerWrite(replica: LogReplica, ring: PendingRing<Session>, slot: number): void {
  const kind = ring.kind(slot);
  const session = ring.session(slot);
  const id = ring.id(slot);
  const failure = ring.failure(slot);
  const op = opOf(ring, slot);
  if (failure !== 0) return sendError(replica, session, id, op, failureCode(replica, kind, failure), 0, null);
  const value = ring.values[slot]!;
  const uid = kind === PendingKind.STREAM ? undefined : ((ring.extras[slot] as Buffer | null) ?? undefined);
  switch (kind) {
    case PendingKind.REFUSAL:
      return sendError(replica, session, id, op, ring.codes[slot]!, value, null);
    case PendingKind.PLAIN_REFUSAL:
      return sendError(replica, session, id, op, ring.codes[slot]!, value, ring.extras[slot] as string | null);
    case PendingKind.INIT_PRODUCER: {
      const answer = { producerId: value, epoch: ring.attributes[slot]!, nextSeq: ring.nexts[slot]!, window: replica.state.limits.window, logUid: uid };
      return onceSynced(replica, session, id, op, (w) => initProducerResponse.write(w, answer));
    }
    case PendingKind.FENCE: {
      const answer = { token: value, nextOffset: ring.nexts[slot]!, logUid: uid };
      return onceSynced(replica, session, id, op, (w) => fenceResponse.write(w, answer));
    }
    case PendingKind.STREAM: {
      const answer = {
        outcome: ring.codes[slot]!,
        closed: ring.extras[slot] as number,
        nextOffset: value,
        epoch: ring.nexts[slot]!,
        seq: ring.attributes[slot]!,
        logUid: replica.uid,
        lastTerm: termBefore(replica, value),
      };
      if (session.streamAck !== undefined) return session.streamAck(id, answer);
      return session.reply(id, op, (w) => appendStreamResponse.write(w, answer));
    }
    case PendingKind.BUFFER:
      return onceSynced(replica, session, id, op, () => {});
    case PendingKind.TRIM:
      return onceSynced(replica, session, id, op, (w) => trimResponse.write(w, { logStart: value }));
    case PendingKind.PUT_POSITION:
      return session.reply(id, op, (w) => putPositionResponse.write(w, { offset: value }));
  }
}

/**
 * Answers once the entry is synced, whatever the log's durability. An epoch or a fence admits one writer and shuts out
 * the others. If a power cut took it back, two writers could have the same epoch, and a batch of one could pass for a
 * duplicate of the other's. A trim must survive too, or deleted records would return (SL-LOG-38).
 */
function onceSynced(replica: LogReplica, session: Session, id: number, op: Op, write: (w: Writer) => void): void {
  if (replica.descriptor.settings.durability === Durability.FSYNC) return session.reply(id, op, write);
  void replica.log.sync().then(() => {
    const { state } = replica.log;
    if (state === LogState.OPEN || state === LogState.CLOSED) session.reply(id, op, write);
    else sendError(replica, session, id, op, ErrorCode.LEADERSHIP_LOST, 0, null);
  });
}

/** Answers the request in `slot`, whose deadline came before its entry was committed. */
export function expireWrite(replica: LogReplica, ring: PendingRing<Session>, slot: number): void {
  const session = ring.session(slot);
  const id = ring.id(slot);
  // A refusal that does not rest on the log's state still holds.
  const plain = ring.kind(slot) === PendingKind.PLAIN_REFUSAL;
  const code = plain ? ring.codes[slot]! : ErrorCode.TIMEOUT;
  sendError(replica, session, id, opOf(ring, slot), code, ring.values[slot]!, plain ? (ring.extras[slot] as string | null) : null);
}

/**
 * The error for a request whose entry is lost. A refusal rested on entries that may be gone, and it had no effect, so
 * the client may simply ask again. The original of a duplicate may survive on another node, so its outcome is unknown.
 */
function failureCode(replica: LogReplica, kind: number, failure: number): number {
  if (kind === PendingKind.DUPLICATE) return ErrorCode.LEADERSHIP_LOST;
  if (kind !== PendingKind.REFUSAL || failure === ErrorCode.STORAGE_FULL) return failure;
  return replica.condition.writes === ErrorCode.LOG_STOPPED ? ErrorCode.LOG_STOPPED : ErrorCode.NOT_LEADER;
}

function sendError(replica: LogReplica, session: Session, id: number, op: Op, code: number, detail: number, field: string | null): void {
  replica.countError(code);
  session.error(id, op, code as ErrorCode, writeErrorOptions(replica, code, detail, field));
}

/** Message and TLVs of a write's error. */
export function writeErrorOptions(replica: LogReplica, code: number, detail: number, field: string | null): ErrorOptions {
  switch (code) {
    case ErrorCode.LOG_CHANGED:
      return { logUid: replica.uid, message: 'a log with another log_uid has this name now' };
    case ErrorCode.BATCH_TOO_LARGE:
      return { limit: detail };
    case ErrorCode.UNSUPPORTED_COMPRESSION:
      return { supported: detail };
    case ErrorCode.STORAGE_FULL:
      return { retryAfterMs: 1000, message: reasonForNoRoom(replica) };
    case ErrorCode.OVERLOADED:
      // Of a client that takes too much, with the message in the place of the field.
      if (field !== null) return { retryAfterMs: detail || 1000, message: field };
      return replica.condition.writes === code ? { message: replica.condition.message } : {};
    case ErrorCode.LOG_STOPPED:
      return { message: replica.condition.message || CLOSED_MESSAGE };
    case ErrorCode.LOG_NOT_FOUND:
    case ErrorCode.NO_LEADER:
    case ErrorCode.NOT_LEADER:
      return { message: replica.condition.message };
    default:
      if (field === KEYLESS_REFUSAL.field) return KEYLESS_REFUSAL;
      return field === null ? refusalOptions(code, detail) : optionsOfField(field);
  }
}

function opOf(ring: PendingRing<Session>, slot: number): Op {
  switch (ring.kind(slot)) {
    case PendingKind.REFUSAL:
    case PendingKind.PLAIN_REFUSAL:
      return ring.attributes[slot]! as Op;
    case PendingKind.INIT_PRODUCER:
      return Op.INIT_PRODUCER;
    case PendingKind.FENCE:
      return Op.FENCE;
    case PendingKind.TRIM:
      return Op.TRIM;
    case PendingKind.PUT_POSITION:
      return Op.PUT_POSITION;
    case PendingKind.STREAM:
      return Op.APPEND_STREAM;
    case PendingKind.BUFFER:
      return Op.ALTER_BUFFER;
    default:
      return Op.PRODUCE;
  }
}

function reasonForNoRoom(replica: LogReplica): string {
  const { reason } = replica.context.space;
  if (reason) return reason;
  if (replica.state.stream.rules.budgetBytes === 0) return 'the disk was full a moment ago';
  return isCompacted(replica) ? COMPACTED_AT_BUDGET : AT_BUDGET;
}
