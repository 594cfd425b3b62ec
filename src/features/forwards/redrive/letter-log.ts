// Reads a forward's dead-letter log, which another node may lead.
import { isDeepStrictEqual } from 'node:util';
import {
  type DeadLogMark,
  NO_REDRIVE,
  type RedriveState,
} from '../../../replica/modules/forwards/forward-redrive.ts';
import { type Chunk, chunkOf, unreadableChunk } from '../../../replica/records/chunk.ts';
import { ErrorCode, hasCode, nullIf, ProtocolError } from '../../../wire/errors.ts';
import { From } from '../../../wire/ops.ts';
import type { LogRef, Logs, LogState } from '../../../wire/session/logs.ts';
import { type LetterOwner, type OwnLetter, readLetter } from '../dead-letters/letter-format.ts';
import { RecordView } from '../source.ts';
import { closeBelow, forgetOffsets, forgetOffsetsFrom } from './state.ts';
import { splitDeadHeaders } from '../../../wire/dead-letter.ts';

const READ_SIZE = 64 * 1024;
const GONE = 'the dead letter is gone';
const DAMAGED = 'the dead letter is damaged on disk';

/**
 * A view of the dead-letter log as of when it was opened. The methods reject with ProtocolError, with the
 * code LOG_CHANGED if another log has replaced it.
 */
export class LetterLog {
  readonly logUid: string;
  readonly end: number;
  /** The first available offset. It advances when a read finds that dead letters were deleted. */
  start: number;
  bytesRead = 0;
  readonly #logs: Logs;
  readonly #ref: LogRef;
  #chunk: Chunk | null = null;
  #mark = NO_REDRIVE.deadLog;
  /** The log_uid of the log that this one is a copy of, or '' if none is known. */
  #originalUid = '';
  /** Set if the log has lost its records from offset `from` on since `mark` was taken. */
  #truncation: { readonly mark: DeadLogMark; readonly from: number } | null = null;

  private constructor(logs: Logs, { log, logUid, logStart, nextOffset }: LogState) {
    this.logUid = logUid.toString('hex');
    this.start = logStart;
    this.end = nextOffset;
    this.#logs = logs;
    this.#ref = { log, logUid };
  }

  /**
   * Returns null if the log does not exist. `known` identifies the log that the forward's redrive state
   * refers to.
   */
  static async open(logs: Logs, log: string, known: DeadLogMark): Promise<LetterLog | null> {
    const state = await logs.confirmedState({ log }).catch(nullIf('LOG_NOT_FOUND'));
    if (state === null) return null;
    const opened = new LetterLog(logs, state);
    await opened.#compare(known);
    return opened;
  }

  /** Updates `state` to refer to this log, and marks the dead letters that retention deleted as finished. */
  adopt(state: RedriveState): RedriveState {
    const truncation = this.#truncation;
    if (truncation !== null && isDeepStrictEqual(truncation.mark, state.deadLog))
      return closeBelow({ ...forgetOffsetsFrom(state, truncation.from), deadLog: this.#mark }, this.start);
    const { logUid, end } = state.deadLog;
    if (logUid === this.logUid && end >= this.end) return closeBelow(state, this.start);
    const keepsOffsets = logUid === this.logUid || logUid === this.#originalUid;
    const deadLog = this.#mark;
    return closeBelow(keepsOffsets ? { ...state, deadLog } : forgetOffsets(state, deadLog), this.start);
  }

  /** Returns the dead letter at `offset`, or null if that record is not a readable dead letter of `owner`. */
  async letterAt(offset: number, owner: LetterOwner): Promise<OwnLetter | null> {
    const stored = (await this.#chunkAt(offset)).at(offset);
    return stored.fault === '' ? readLetter(new RecordView(offset, stored), owner) : null;
  }

  /** Returns null unless the record is this forward's stub, which has no record to resend. */
  async stubAt(offset: number, forward: string): Promise<{ offset: number; diedAt: number } | null> {
    const stored = (await this.#chunkAt(offset)).at(offset);
    if (stored.fault !== '') return null;
    const { facts } = splitDeadHeaders(new RecordView(offset, stored).headers);
    const isStub = facts.forward === forward && facts.record === 'lost';
    return isStub ? { offset: Number(facts.offset), diedAt: stored.appendTime } : null;
  }

  async isDamaged(offset: number): Promise<boolean> {
    return (await this.#chunkAt(offset)).fault === DAMAGED;
  }

  async #compare(known: DeadLogMark): Promise<void> {
    const { logUid, end } = this;
    const mayBeCopy = known.logUid !== logUid && known.end <= end;
    if (mayBeCopy && (await this.#timeBefore(known.end)) === known.lastAppendTime) {
      this.#originalUid = known.logUid;
    }
    const from = known.logUid === logUid ? await this.#survivingEnd(known) : known.end;
    if (from < known.end) this.#truncation = { mark: known, from };
    this.#mark = { logUid, end, lastAppendTime: await this.#timeBefore(end) };
  }

  /** Returns the end of the records that the log already had when `known` was taken. */
  async #survivingEnd({ end, lastAppendTime }: DeadLogMark): Promise<number> {
    let high = Math.min(end, this.end);
    if (lastAppendTime === 0 || (await this.#timeBefore(high)) <= lastAppendTime) return high;
    let low = this.start;
    while (low + 1 < high) {
      const middle = Math.floor((low + high) / 2);
      if ((await this.#timeBefore(middle)) <= lastAppendTime) low = middle;
      else high = middle;
    }
    return low;
  }

  /** The append time of the record before `end`; 0 if it is gone. */
  async #timeBefore(end: number): Promise<number> {
    return end <= this.start ? 0 : (await this.#chunkAt(end - 1)).at(end - 1).appendTime;
  }

  async #chunkAt(offset: number): Promise<Chunk> {
    const known = this.#chunk;
    if (known !== null && known.first <= offset && offset < known.end) return known;
    const chunk = await this.#read(offset);
    this.#chunk = chunk;
    this.bytesRead += chunk.bytes;
    return chunk;
  }

  async #read(offset: number): Promise<Chunk> {
    try {
      const start = { from: From.OFFSET, value: offset };
      const { batches } = await this.#logs.read(this.#ref, start, { maxBytes: READ_SIZE, waitMs: 0 });
      const chunk = batches.some(({ length }) => length > 0) ? chunkOf(batches) : null;
      if (chunk !== null && chunk.first <= offset && offset < chunk.end) return chunk;
    } catch (error) {
      const isDamaged = hasCode(error, ErrorCode.DATA_LOSS);
      if (!isDamaged && !hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE)) throw error;
      const { logStart = 0, committedEnd = 0 } = (error as ProtocolError).detail.range ?? {};
      if (!isDamaged) this.start = Math.max(this.start, logStart);
      const next = isDamaged ? Math.max(offset + 1, committedEnd) : logStart;
      if (next > offset) return unreadableChunk(offset, next, isDamaged ? DAMAGED : GONE);
    }
    const message = `this node has not got offset ${offset} of ${this.#ref.log} yet`;
    throw new ProtocolError(ErrorCode.BEHIND, { message });
  }
}
