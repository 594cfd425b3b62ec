// Reading one log: where a read starts and whether it may, the data itself, who waits for more, and how far readers are
// behind.
//
// FETCH and SUBSCRIBE share these rules (docs/protocol.md §10), and judge in this order: start, range, prev_term. This
// file does not wait and does not handle `after`; the callers do (src/serve). If a rule needs a segment whose files are
// closed, it throws ColdError: the caller waits for its `load` and asks again.
import { sizeOf } from '../raft/codec.ts';
import { DamageError } from '../segment/damage.ts';
import type { DamageRange } from '../segment/damage.ts';
import type { SegmentedLog } from '../segment/log.ts';
import { ColdError } from '../segment/lookup.ts';
import { assert } from '../wire/assert.ts';
import { baseOffset, batchCount, batchSize, isControl } from '../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { ErrorOptions } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import type { FetchRequest, SubscribeRequest } from '../wire/messages.ts';
import { Durability, From } from '../wire/ops.ts';
import { servedNameOf } from '../wire/partitions.ts';
import { kafkaPositionOf } from './modules/kafka/missed-records.ts';
import { moduleReaders } from './modules/readers.ts';
import type { LogReplica } from './replica.ts';
import { acceptedGapError } from './records/accepted-gaps.ts';
import { isStartAccepted } from './salvage/losses.ts';

/** Where a request wants to start. */
export interface ReadSpec {
  readonly from: From;
  /** Offset or time, as `from` says. */
  readonly value: number;
  readonly positionName: string;
  /** NONE = not given. */
  readonly after: number;
  /** NONE = not given. */
  readonly prevTerm: number;
}

export function specOf({ from, value, positionName, after, prevTerm }: FetchRequest | SubscribeRequest): ReadSpec {
  return { from, value, positionName, after: after ?? NONE, prevTerm: prevTerm ?? NONE };
}

/**
 * The offset at which the read starts, or −1 when the named position does not exist. `pinned` is the result of an
 * earlier call, because "next" means the end at the first judgment, not at each.
 */
export function startOf(replica: LogReplica, spec: ReadSpec, pinned: number): number {
  switch (spec.from) {
    case From.EARLIEST:
      return replica.logStart;
    case From.NEXT:
      return pinned === NONE ? replica.committedEnd : pinned;
    case From.TIME:
      return offsetOfTime(replica, spec.value);
    case From.POSITION:
      return replica.state.positions.get(spec.positionName)?.offset ?? NONE;
    default:
      return spec.value;
  }
}

/** The first record of the first batch with append_time ≥ `timeMs`; committed_end when there is none. */
export function offsetOfTime(replica: LogReplica, timeMs: number): number {
  // The record may be among the lost ones. A read from there is answered with DATA_LOSS.
  if (lostBelow(replica) > replica.logStart && timeMs <= replica.log.appendTimeBefore) return replica.logStart;
  const index = replica.log.firstIndexAtTime(timeMs);
  if (index > replica.commitIndex) return replica.committedEnd;
  const offset = replica.log.offsetAtIndex(index);
  return Math.min(Math.max(offset, replica.logStart), replica.committedEnd);
}

/**
 * Records from the log's start up to this offset are lost with their segment files. Equal to the log's start when none
 * are: a trim moves the start first and deletes files afterwards.
 */
export function lostBelow(replica: LogReplica): number {
  return Math.max(replica.logStart, replica.log.firstOffset);
}

/** 0, OFFSET_OUT_OF_RANGE, DATA_LOSS, LOG_STOPPED or LOG_CHANGED for a read from `offset` on. */
export function judgeStart(replica: LogReplica, offset: number, prevTerm: number): ErrorCode | 0 {
  // A consumer would reset its position, although the offset may exist.
  if (offset > replica.committedEnd && replica.log.isEndUnknown && replica.group.core.isSoleVoter) return ErrorCode.LOG_STOPPED;
  if (offset < replica.logStart || offset > replica.committedEnd) return ErrorCode.OFFSET_OUT_OF_RANGE;
  const readable = lostBelow(replica);
  if (offset < readable) return ErrorCode.DATA_LOSS;
  // At the first readable offset, the batch before it is gone, and its term with it.
  if (prevTerm === NONE || offset <= readable) return 0;
  return hasOtherTerm(replica.log, offset - 1, prevTerm) ? ErrorCode.LOG_CHANGED : 0;
}

/** The term of the record `offset`, or null if damage hides it. Throws ColdError. */
function termOfRecord(log: SegmentedLog, offset: number): number | null {
  try {
    const term = log.termAt(log.indexOfOffset(offset));
    // For a lost record, the lookup may have returned the term of a neighbor.
    return log.isLost(offset) ? null : term;
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    return null;
  }
}

/** A hidden term is no evidence of a rollback, and the intact records after it must stay readable. Throws ColdError. */
function hasOtherTerm(log: SegmentedLog, offset: number, term: number): boolean {
  return (termOfRecord(log, offset) ?? term) !== term;
}

/**
 * Whether a crash can remove committed records, after which new records get their offsets. The binary protocol reports
 * terms and checks positions only for such a log (SL-TERM-1, SL-TERM-3).
 */
function canRollBack({ descriptor }: LogReplica): boolean {
  return descriptor.settings.durability !== Durability.FSYNC;
}

/**
 * The term of the record before `offset`, with which a reader can detect a later rollback or a return to a disk
 * snapshot. Returns 0 if that record is gone, is damaged, or is in a segment whose files are closed. The term of the
 * last record outlasts a trim, so that the end of a stream keeps its offset. Returns undefined for a log with fsync and
 * several voters, because only a sole voter's term jumps past those of the records that a snapshot lacks.
 */
export function termBefore(replica: LogReplica, offset: number): number | undefined {
  if (!canRollBack(replica) && replica.group.core.config.config.voters.length > 1) return undefined;
  const { log, state } = replica;
  if (offset > log.nextOffset) return 0;
  if (offset <= lostBelow(replica)) return offset === state.nextOffset ? state.lastRecordTerm : 0;
  try {
    return termOfRecord(log, offset - 1) ?? 0;
  } catch (error) {
    if (!(error instanceof ColdError)) throw error;
    return 0;
  }
}

/** Like `termBefore`, for the responses to FETCH and SUBSCRIBE. */
export function reportedTermBefore(replica: LogReplica, offset: number): number | undefined {
  return canRollBack(replica) ? termBefore(replica, offset) : undefined;
}

/**
 * Returns the offset at which a conditional append requires the log to end. If a rollback has replaced the record that
 * the writer saw with `expectedTerm`, it returns an offset at which the log does not end.
 */
export function requiredEnd(replica: LogReplica, expectedOffset: number, expectedTerm = 0): number {
  if (expectedTerm === 0) return expectedOffset;
  const term = termBefore(replica, expectedOffset) || expectedTerm;
  return term === expectedTerm ? expectedOffset : replica.overlay.nextOffset + 1;
}

/** Whether a rollback has removed the record before `offset`, which a reader saw with `prevTerm`. Throws ColdError. */
export function wasRolledBack(replica: LogReplica, offset: number, prevTerm: number): boolean {
  if (!canRollBack(replica) || offset <= lostBelow(replica)) return false;
  const { log } = replica;
  return offset > log.nextOffset || hasOtherTerm(log, offset - 1, prevTerm);
}

/**
 * Whether `code` says that `offset` is too high. A follower may lag behind, and so may a leader that was replaced
 * without knowing it, so the caller confirms leadership before it gives this answer.
 */
export function isBeyondEnd(replica: LogReplica, offset: number, code: ErrorCode | 0): boolean {
  return code === ErrorCode.OFFSET_OUT_OF_RANGE && offset > replica.committedEnd;
}

export const OUT_OF_TOUCH = 'this node is not in touch with a leader of the log, which may have newer records';

const ROLLED_BACK =
  'the log has lost records that this reader had reached, and reuses their offsets; read again from an earlier offset';

function describeLostStart(replica: LogReplica): string {
  const advice = replica.group.core.isAlone ? ': "sidelog verify" says which, with the server stopped' : ' on this node: read them at another one';
  return `the segment files of these records are missing${advice}`;
}

/** Range and message for an error of a read. */
export function readErrorOptions(replica: LogReplica, code: ErrorCode): ErrorOptions {
  switch (code) {
    case ErrorCode.LOG_CHANGED:
      return { range: { logStart: replica.logStart, committedEnd: replica.committedEnd }, message: ROLLED_BACK };
    case ErrorCode.OFFSET_OUT_OF_RANGE:
    case ErrorCode.BEHIND:
      return { range: { logStart: replica.logStart, committedEnd: replica.committedEnd } };
    case ErrorCode.DATA_LOSS:
      if (isStartAccepted(replica.log, replica.state)) return acceptedGapError(replica.logStart, lostBelow(replica));
      return { range: { logStart: replica.logStart, committedEnd: lostBelow(replica) }, message: describeLostStart(replica) };
    case ErrorCode.LOG_STOPPED:
      return { message: replica.condition.message };
    case ErrorCode.NO_LEADER:
      return { message: OUT_OF_TOUCH };
    default:
      return {};
  }
}

/**
 * Index of the committed entry that holds the record `offset`. At the committed end it is the next index to be
 * committed, because the uncommitted entries there may be truncated and replaced. The search by offset passes over lost
 * batches, whose borders are unknown, and may end after the commit index; no committed record lies there.
 */
export function indexToServe(replica: LogReplica, offset: number): number {
  return offset < replica.committedEnd ? Math.min(indexToRead(replica.log, offset), replica.commitIndex) : replica.commitIndex + 1;
}

/** Index of the batch that holds the record `offset`, or of the one that will: lastIndex + 1. */
export function indexToRead(log: SegmentedLog, offset: number): number {
  if (log.lastIndex < log.firstIndex) return log.firstIndex;
  const index = log.indexOfOffset(offset);
  const end = index === log.lastIndex ? log.nextOffset : log.offsetAtIndex(index + 1);
  return offset < end ? index : index + 1;
}

/**
 * The data that one read found: whole committed batches, without the control batches between them. `bytes` 0 means that
 * there are only control batches up to the limit.
 *
 * Invariant: no entry above the limit is returned. A run ends at the limit, or before the batch that would exceed
 * `bytesMax`, but it holds at least one batch if there is one.
 */
export class DataRun {
  readonly buffers: Buffer[] = [];
  bytes = 0;
  /** Index to go on from, so that control batches are passed only once. */
  nextIndex: number;
  /** One past the last record in `buffers`; −1 when there is none. */
  nextOffset = -1;

  constructor(index: number) {
    this.nextIndex = index;
  }

  /** Adds the batches found from `nextIndex` on; false when they would exceed `bytesMax`. */
  add(buffers: readonly Buffer[], nextIndex: number, bytesMax: number): boolean {
    // Only the first batch may be larger than `bytesMax`, and then it is the only one.
    if (this.bytes > 0 && this.bytes + sizeOf(buffers) > bytesMax && dataSize(buffers) > bytesMax - this.bytes) return false;
    for (const buffer of buffers) this.#addData(buffer);
    this.nextIndex = nextIndex;
    return true;
  }

  /** A reader must not skip records silently, even if an index on disk is wrong. */
  checkStart(offset: number): void {
    assert(this.bytes === 0 || baseOffset(this.buffers[0]!, 0) <= offset, 'a read begins with the record that was asked for');
  }

  /** Leaves control batches out; a buffer without one is taken as it is. */
  #addData(buffer: Buffer): void {
    let start = 0;
    for (let at = 0; at < buffer.length; ) {
      const end = at + batchSize(buffer, at);
      if (isControl(buffer, at)) {
        this.#push(buffer, start, at);
        start = end;
      } else {
        this.nextOffset = baseOffset(buffer, at) + batchCount(buffer, at);
      }
      at = end;
    }
    this.#push(buffer, start, buffer.length);
  }

  #push(buffer: Buffer, start: number, end: number): void {
    if (start === end) return;
    this.buffers.push(end - start === buffer.length ? buffer : buffer.subarray(start, end));
    this.bytes += end - start;
  }
}

/** Reads from the tail cache, without copying; null when `index` is not there any more. */
export function readCachedData(log: SegmentedLog, index: number, bytesMax: number, limitIndex: number): DataRun | null {
  const run = new DataRun(index);
  while (wantsMore(run, bytesMax, limitIndex)) {
    const found = log.readCached(run.nextIndex, bytesMax - run.bytes, limitIndex);
    if (found === null) return null;
    // Committed entries are missing at the end of the log; `readStoredData` throws the error that says so.
    if (found.nextIndex === run.nextIndex) return run.bytes > 0 ? run : null;
    if (!run.add(found.buffers, found.nextIndex, bytesMax)) break;
  }
  return run;
}

/**
 * Reads from disk and memory, and verifies both checksums of every batch from disk. Rejects with DamageError or
 * DiskError when not even the first batch can be read.
 */
export async function readStoredData(log: SegmentedLog, index: number, bytesMax: number, limitIndex: number): Promise<DataRun> {
  const run = new DataRun(index);
  while (wantsMore(run, bytesMax, limitIndex)) {
    const found = log.readCached(run.nextIndex, bytesMax - run.bytes, limitIndex);
    if (found !== null) {
      if (found.nextIndex === run.nextIndex) {
        if (run.bytes > 0) break;
        throw new DamageError(missingEnd(log, limitIndex));
      }
      if (!run.add(found.buffers, found.nextIndex, bytesMax)) break;
      continue;
    }
    try {
      const bytesBefore = run.bytes;
      const stored = await log.read(run.nextIndex, bytesMax - run.bytes, limitIndex);
      if (!run.add(stored.buffers, stored.lastIndex + 1, bytesMax)) break;
      // Another read would fetch and check a batch that has no room, unless control batches have left some.
      if (stored.isFull === true && run.bytes - bytesBefore === stored.bytes) break;
    } catch (error) {
      // Damaged control batches are no loss to a reader.
      if (error instanceof DamageError && holdsNoRecord(error) && error.lastIndex >= run.nextIndex) {
        run.nextIndex = error.lastIndex + 1;
        continue;
      }
      if (run.bytes === 0) throw error;
      break;
    }
  }
  return run;
}

/** The committed entries that are missing at the end of the log. A snapshot proves that they were committed. */
function missingEnd(log: SegmentedLog, limitIndex: number): DamageRange {
  return {
    file: 'the newest segment',
    position: 0,
    firstIndex: log.lastIndex + 1,
    lastIndex: limitIndex,
    firstOffset: log.nextOffset,
    lastOffset: log.nextOffset - 1,
    reason: 'entries below a snapshot are missing at the end of the log',
  };
}

function holdsNoRecord({ firstIndex, lastIndex, firstOffset, lastOffset }: DamageRange): boolean {
  return lastIndex >= firstIndex && lastOffset === firstOffset - 1;
}

function wantsMore(run: DataRun, bytesMax: number, limitIndex: number): boolean {
  return run.nextIndex <= limitIndex && (run.bytes < bytesMax || run.bytes === 0);
}

function dataSize(buffers: readonly Buffer[]): number {
  let size = 0;
  for (const buffer of buffers) {
    for (let at = 0; at < buffer.length; at += batchSize(buffer, at)) {
      if (!isControl(buffer, at)) size += batchSize(buffer, at);
    }
  }
  return size;
}

/** A subscription that goes on whenever more is committed. */
export interface Follower {
  /** Delivers what it may, or ends when its next record was trimmed. */
  pump(): void;
  fail(code: ErrorCode, options?: ErrorOptions): void;
}

/** A request that waits for records, or for a confirmation of leadership. */
export interface LogWait {
  /** `committedBytes` of the log at which it is to be judged again. */
  readonly wakeBytes: number;
  /** The confirmation of leadership that it waits for: 0 = none; NONE = it needs one, and could not ask yet. */
  ticket: number;
  /** Judges it again; it leaves the list for that, and may come back. */
  advance(): void;
  /** Leaves and answers with an error. */
  fail(code: ErrorCode, options?: ErrorOptions): void;
}

/**
 * The reads that wait at one log: FETCHes at its end, subscriptions, and linearizable reads that are not confirmed. It
 * wakes them, and they go on by themselves. Invariant: waking goes over a copy, because a read may leave or come back
 * at once.
 */
export class LogReaders {
  readonly #waits = new Set<LogWait>();
  readonly #subscriptions = new Set<Follower>();
  /** The smallest wakeBytes of all waits: most commits of a busy log wake nobody. */
  #wakeBytesMin = Infinity;

  /** Waits and subscriptions. */
  get count(): number {
    return this.#waits.size + this.#subscriptions.size;
  }

  addWait(wait: LogWait): void {
    this.#waits.add(wait);
    if (wait.wakeBytes < this.#wakeBytesMin) this.#wakeBytesMin = wait.wakeBytes;
  }

  removeWait(wait: LogWait): void {
    this.#waits.delete(wait);
    if (this.#waits.size === 0) this.#wakeBytesMin = Infinity;
  }

  addSubscription(subscription: Follower): void {
    this.#subscriptions.add(subscription);
  }

  removeSubscription(subscription: Follower): void {
    this.#subscriptions.delete(subscription);
  }

  /** More data is committed: `committedBytes` since the log was opened. Control batches wake nobody. */
  committed(committedBytes: number): void {
    for (const subscription of this.#subscriptions) subscription.pump();
    if (committedBytes < this.#wakeBytesMin) return;
    const due: (LogWait)[] = [];
    this.#wakeBytesMin = Infinity;
    for (const wait of this.#waits) {
      if (wait.wakeBytes <= committedBytes) due.push(wait);
      else if (wait.wakeBytes < this.#wakeBytesMin) this.#wakeBytesMin = wait.wakeBytes;
    }
    for (const wait of due) wait.advance();
  }

  /** Leadership was confirmed for every ticket up to this one. */
  confirmed(ticket: number): void {
    for (const wait of [...this.#waits]) if (wait.ticket > 0 && wait.ticket <= ticket) wait.advance();
  }

  /** The start of the log moved, or it was closed: subscriptions below the start end, and waits are judged again. */
  judgeAgain(): void {
    for (const subscription of [...this.#subscriptions]) subscription.pump();
    for (const wait of [...this.#waits]) wait.advance();
  }

  /** Leadership was lost: reads that are not confirmed have to ask again. */
  unconfirmed(confirmedTicket: number): void {
    for (const wait of this.#waits) if (wait.ticket > confirmedTicket) wait.ticket = NONE;
    this.ledAnew();
  }

  /** There is another leader to ask. */
  ledAnew(): void {
    for (const wait of [...this.#waits]) if (wait.ticket === NONE) wait.advance();
  }

  /** Ends all of them with an error: the log was deleted, or can no longer be read. */
  end(code: ErrorCode, options: ErrorOptions = {}): void {
    for (const wait of [...this.#waits]) wait.fail(code, options);
    for (const subscription of [...this.#subscriptions]) subscription.fail(code, options);
  }
}

/**
 * Resolves when this replica shows all that was committed before the call (thesis §6.4). Rejects with ProtocolError when no
 * leader says how far that is.
 */
export function confirmed({ group, readers }: LogReplica): Promise<void> {
  const ticket = group.requestRead();
  if (ticket === 0) return Promise.reject(new ProtocolError(ErrorCode.NO_LEADER));
  return new Promise((resolve, reject) => {
    const end = (then: () => void): void => {
      readers.removeWait(wait);
      then();
    };
    const wait: LogWait = {
      wakeBytes: Infinity,
      ticket,
      advance() {
        if (wait.ticket === NONE) wait.fail(ErrorCode.NOT_LEADER);
        else if (ticket <= group.confirmedTicket) end(resolve);
      },
      fail: (code) => end(() => reject(new ProtocolError(code))),
    };
    readers.addWait(wait);
    wait.advance();
  });
}

/** How far the reader of one named position is behind the end of its log. */
export interface ReaderLag {
  readonly log: string;
  /** Name of the position. */
  readonly position: string;
  /** The next offset to be read. */
  readonly offset: number;
  /** Records from there to the committed end. */
  readonly lag: number;
  /** Set for a Kafka group on an ordered log. The group can read from here on, and `lag` counts to Kafka's end. */
  readonly kafkaStart?: number;
  /** Set for such a group if a tombstone may have expired before the group read it. */
  readonly mayHaveMissedDeletions?: true;
}

/** In any order: the `most` named positions of a log that are furthest behind, and those of its modules. */
export function readerLags(
  { descriptor, state, committedEnd }: Pick<LogReplica, 'descriptor' | 'state' | 'committedEnd'>, most: number,
): ReaderLag[] {
  const { positions } = state;
  const log = servedNameOf(descriptor);
  // There may be thousands of positions, and a scrape must not stall the node, so numbers are sorted, not objects.
  const limit = positions.size <= most ? Infinity : Float64Array.from(positions.values(), ({ offset }) => offset).sort()[most - 1]!;
  const before: ReaderLag[] = [];
  const at: ReaderLag[] = [];
  for (const position of positions.values()) {
    const { name, offset } = position;
    if (offset > limit || (offset === limit && at.length === most)) continue;
    const range = kafkaPositionOf(state, position);
    const missed = range?.mayHaveMissedDeletions && { mayHaveMissedDeletions: true as const };
    const lag = Math.max(0, (range?.nextOffset ?? committedEnd) - offset);
    const reader = { log, position: name, offset, lag, ...(range && { kafkaStart: range.logStart }), ...missed };
    (offset === limit ? at : before).push(reader);
  }
  const ofModules = moduleReaders(state.modules, committedEnd).map(({ name, offset, lag }) => {
    return { log, position: name, offset, lag };
  });
  return [...before, ...at].slice(0, most).concat(ofModules);
}

/** Furthest behind first; at most `most`. */
export function furthestBehind(lags: ReaderLag[], most: number): ReaderLag[] {
  return lags.sort((a, b) => b.lag - a.lag).slice(0, most);
}
