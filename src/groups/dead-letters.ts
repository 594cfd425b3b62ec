// One group's traffic with its dead-letter log, which another node may lead: the letters of dying rows are
// written there, and retry-dead makes rows that point at them.
//
// Invariant: a letter is written only after its row's death is committed, and the row goes only after that.
import { GroupChangeType } from '../replica/modules/group-changes.ts';
import type { GroupRows, Row } from '../replica/modules/group-rows.ts';
import { NO_KEY } from '../replica/modules/group-rows.ts';
import { DeadLetterWriter, LETTERS_AT_ONCE } from '../serve/dead-letters.ts';
import { SERVER_IDENTITY } from '../serve/policy.ts';
import { ErrorCode, hasCode, ProtocolError } from '../wire/errors.ts';
import type { RetryDeadResponse } from '../wire/groups.ts';
import { CLAIM_RECORDS_MAX, RowState } from '../wire/groups.ts';
import { NONE } from '../wire/limits.ts';
import { From } from '../wire/ops.ts';
import type { LogRef, Logs, LogState } from '../wire/session/logs.ts';
import type { Leader } from './leader.ts';
import { letterOf, readLetter } from './letters.ts';
import { READ_AHEAD_SIZE, READ_ONE_SIZE } from '../replica/records/log-records.ts';
import type { Chunk, StoredRecord } from '../replica/records/chunk.ts';
import { ChunkCache } from '../replica/records/cache.ts';
import { chunkOf, unreadableChunk } from '../replica/records/chunk.ts';
import { keyHashOf } from './records.ts';
import type { Schedule } from './schedule.ts';

const WRITE_AGAIN_MS = 1_000;
/** A RETRY_DEAD reads no further after this time, so that its answer comes before its deadline. */
const RETRY_MS_MAX = 10_000;
const LETTER_GONE = 'its dead letter is gone';

/** One RETRY_DEAD on its way through the dead-letter log. */
interface Scan {
  readonly logUid: string;
  readonly end: number;
  offset: number;
  /** Letters below this number were seen before the dead-letter log got its present log_uid. */
  seenBelow: number;
  wanted: number;
  retried: number;
  skipped: number;
}

export class DeadLetters {
  readonly cache: ChunkCache;
  /** Why the last letters could not be written; '' = they could. */
  failure = '';
  readonly #leader: Leader;
  readonly #schedule: Schedule;
  readonly #group: GroupRows;
  readonly #changed: () => void;
  readonly #logs: Logs;
  readonly #writer: DeadLetterWriter;
  #writing: Promise<void> | null = null;
  #writeAtMs = 0;
  #retrying: Promise<unknown> = Promise.resolve();

  /** `changed` is told when rows may have become free to claim. */
  constructor(leader: Leader, schedule: Schedule, changed: () => void) {
    const { service, replica, context } = leader;
    const { group } = schedule;
    this.#leader = leader;
    this.cache = new ChunkCache(leader.context.recordBudget);
    this.#schedule = schedule;
    this.#group = group;
    this.#changed = changed;
    this.#logs = service.open(SERVER_IDENTITY);
    const source = { log: replica.name, kind: 'group', name: group.name } as const;
    this.#writer = new DeadLetterWriter(this.#logs, group.settings.deadLog, source, context.maxBatchBytes);
  }

  end(): void {
    this.#logs.end();
  }

  get #mayStage(): boolean {
    return this.#leader.mayStage && this.#leader.table.get(this.#group.name) === this.#group;
  }

  // Writing

  /** Begins to write the letters of dying rows, unless it is at it or has just failed. */
  write(): void {
    if (this.#group.deaths.length === 0 || this.#writing !== null || this.#leader.nowMs < this.#writeAtMs)
      return;
    this.#writing = this.#writeSome()
      .catch((error: unknown) => this.#failed(error))
      .then(() => {
        this.#writing = null;
        this.#changed();
      });
  }

  async #writeSome(): Promise<void> {
    const { replica, service } = this.#leader;
    const group = this.#group;
    const first = group.buried;
    const offsets = group.deaths.slice(0, LETTERS_AT_ONCE);
    await replica.modules.committed(service.deadline());
    const { count, lost } = await this.#writer.write({
      series: group.series,
      first,
      offsets,
      load: async (at) => {
        const row = group.get(offsets[at]!)!;
        return letterOf(group, row, first + at, await this.load(row));
      },
      confirm: async () => {
        if (!this.#mayStage) throw this.#leader.refusal;
        await replica.modules.confirmed(service.deadline());
      },
    });
    this.failure = '';
    // Otherwise the next try finds them written.
    if (!this.#mayStage) return;
    this.#schedule.noticeTrims();
    this.#schedule.lettersWritten(count, lost);
  }

  #failed(error: unknown): void {
    if (!(error instanceof ProtocolError)) throw error;
    const { context, replica, nowMs } = this.#leader;
    this.#writeAtMs = nowMs + WRITE_AGAIN_MS;
    if (!this.#mayStage) return;
    const fields = {
      log: replica.name,
      group: this.#group.name,
      reason: error.message,
      effect: 'the records stay open and hold back their keys; other work goes on',
      remedy: `make the log ${this.#group.settings.deadLog} writable; it is tried again every second`,
    };
    if (this.failure === '') context.logEvent('warn', 'dead letters not written', fields);
    this.failure = error.message;
  }

  // Reading

  /** The record of a row, from its letter while that is there, else from the log; null unless in memory. */
  peek(row: Row): StoredRecord | null {
    if (row.letterOffset !== NONE) {
      const letter = this.cache.get(row.letterOffset);
      if (letter === null) return null;
      const record = this.#recordIn(letter, row);
      if (record !== null) return record;
    }
    return this.#leader.records.peek(row.offset, READ_ONE_SIZE);
  }

  /** Rejects with ProtocolError where a later try may succeed. */
  async load(row: Row): Promise<StoredRecord> {
    const { offset, letterOffset } = row;
    if (letterOffset !== NONE) {
      const letter = this.cache.get(letterOffset) ?? (await this.#loadLetter(letterOffset));
      const record = this.#recordIn(letter, row);
      if (record !== null) return record;
      if (!this.#leader.leads) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
    }
    return this.#leader.records.load(offset, READ_ONE_SIZE);
  }

  async #loadLetter(offset: number): Promise<StoredRecord> {
    const chunk = await this.#read({ log: this.#group.settings.deadLog }, offset).catch((error) => {
      const isGone = hasCode(error, ErrorCode.LOG_NOT_FOUND) || hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE);
      if (!isGone) throw error;
      return unreadableChunk(offset, offset + 1, LETTER_GONE);
    });
    this.cache.add(chunk);
    return chunk.at(offset);
  }

  #recordIn(stored: StoredRecord, row: Row): StoredRecord | null {
    const letter = readLetter(this.#group, stored);
    return letter?.offset === row.offset ? letter.record : null;
  }

  async #read(ref: LogRef, offset: number): Promise<Chunk> {
    try {
      const limits = { maxBytes: READ_AHEAD_SIZE, waitMs: 0 };
      const { batches, isConfirmed } = await this.#logs.read(
        ref,
        { from: From.OFFSET, value: offset },
        limits,
      );
      if (batches.some(({ length }) => length > 0)) return chunkOf(batches);
      // A replica that lags has not got it yet. Only the leader can say that there is no such letter.
      const isThere = !isConfirmed || (await this.#logs.confirmedState(ref)).nextOffset > offset;
      throw new ProtocolError(isThere ? ErrorCode.BEHIND : ErrorCode.OFFSET_OUT_OF_RANGE);
    } catch (error) {
      if (!hasCode(error, ErrorCode.DATA_LOSS)) throw error;
      const end = Math.max(offset + 1, error.detail.range?.committedEnd ?? 0);
      return unreadableChunk(offset, end, LETTER_GONE);
    }
  }

  // RETRY_DEAD

  /** One request after the other, since each goes on where the last has stopped. */
  retry(maxRecords: number): Promise<RetryDeadResponse> {
    const untilMs = this.#leader.nowMs + RETRY_MS_MAX;
    const result = this.#retrying.then(() => this.#retry(maxRecords || Infinity, untilMs));
    this.#retrying = result.catch(() => {});
    return result;
  }

  async #retry(wanted: number, untilMs: number): Promise<RetryDeadResponse> {
    const leader = this.#leader;
    const state = await this.#logs.confirmedState({ log: this.#group.settings.deadLog }).catch((error) => {
      if (!hasCode(error, ErrorCode.LOG_NOT_FOUND)) throw error;
      return null;
    });
    // Whoever has seen a letter expects it back, though its row may be about to go.
    await this.#writing;
    if (state === null) return { retried: 0, skipped: 0, left: 0 };
    const scan = this.#beginScan(state, wanted);
    // Rows of an earlier request may point into a dead-letter log that has been replaced since.
    this.cache.clear();
    for (let goesOn = true; goesOn && scan.offset < scan.end && leader.nowMs < untilMs; ) {
      const chunk = await this.#read({ log: state.log, logUid: state.logUid }, scan.offset).catch((error) => {
        if (scan.retried === 0) throw error;
        return null;
      });
      if (chunk === null || !this.#mayStage) break;
      goesOn = this.#revive(scan, chunk);
    }
    if (!leader.leads) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
    if (scan.retried === 0 && !this.#mayStage) throw leader.refusal;
    const { modules } = leader.replica;
    const deadlineMs = leader.service.deadline();
    await (scan.retried > 0 ? modules.committed(deadlineMs) : modules.confirmed(deadlineMs));
    return { retried: scan.retried, skipped: scan.skipped, left: Math.max(0, scan.end - scan.offset) };
  }

  #beginScan(state: LogState, wanted: number): Scan {
    const { retry } = this.#group;
    const logUid = state.logUid.toString('hex');
    const isSame = logUid === retry.logUid;
    const offset = Math.max(state.logStart, isSame ? retry.offset : 0);
    const seenBelow = isSame ? 0 : retry.number;
    return { logUid, end: state.nextOffset, offset, seenBelow, wanted, retried: 0, skipped: 0 };
  }

  /** Makes rows for letters of a chunk. False when the scan must stop. */
  #revive(scan: Scan, chunk: Chunk): boolean {
    const group = this.#group;
    const room = Math.min(this.#leader.roomFor(group.size), scan.wanted - scan.retried);
    const rows = new Map<number, { offset: number; key: number; letterOffset: number }>();
    const end = Math.min(chunk.end, scan.end, scan.offset + CLAIM_RECORDS_MAX);
    let { number } = group.retry;
    for (; scan.offset < end; scan.offset++) {
      const letter = readLetter(group, chunk.at(scan.offset));
      if (letter === null || letter.number < scan.seenBelow) continue;
      const { offset, record } = letter;
      const row = group.get(offset);
      if (row?.state === RowState.DYING || rows.size >= room) break;
      scan.seenBelow = 0;
      number = letter.number + 1;
      // After a recovery a letter can be of a record that the group has not given up, as far as it knows.
      if (record === null || row !== undefined || rows.has(offset) || offset >= group.next) {
        scan.skipped++;
        continue;
      }
      const key = group.settings.byKey ? keyHashOf(record) : NO_KEY;
      rows.set(offset, { offset, key, letterOffset: scan.offset });
    }
    // While letters that were seen may still follow, the new log_uid must not be noted.
    if (scan.seenBelow === 0 || scan.offset === scan.end) {
      const progress = { logUid: scan.logUid, offset: scan.offset, number };
      this.#schedule.noticeTrims();
      this.#schedule.revive({
        type: GroupChangeType.RETRY,
        groupId: group.id,
        progress,
        rows: [...rows.values()],
      });
      this.cache.add(chunk);
      this.#changed();
    }
    scan.retried += rows.size;
    return scan.offset === end;
  }
}
