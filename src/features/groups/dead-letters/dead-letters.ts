// One group's access to its dead-letter log, which another node may lead. Writes the dead letters of dying
// rows, and reads them back for rows that point at them.
//
// Invariant: a dead letter is written only after its row is committed as dying, and the row is removed only
// after that write.
import type { GroupRows, Row } from '../../../replica/modules/groups/group-rows.ts';
import { GroupChangeType } from '../../../replica/modules/groups/group-changes.ts';
import { GROUP_POSITION_PREFIX } from '../../../replica/modules/readers.ts';
import { SKIPPED_RANGES } from '../../../replica/modules/skipped-ranges.ts';
import { ChunkCache } from '../../../replica/records/cache.ts';
import type { Chunk, StoredRecord } from '../../../replica/records/chunk.ts';
import { chunkOf, unreadableChunk } from '../../../replica/records/chunk.ts';
import { READ_AHEAD_SIZE, READ_ONE_SIZE } from '../../../replica/records/log-records.ts';
import { holdSkipped, releaseSkipped } from '../../../replica/records/missing.ts';
import { LetterHold } from '../../dead-letters/hold.ts';
import { DeadLetterWriter, LETTERS_AT_ONCE, LetterTooLargeError } from '../../dead-letters/writer.ts';
import { SERVER_IDENTITY } from '../../../serve/permissions/policy.ts';
import { inheritedSources } from '../../../serve/permissions/sources.ts';
import { assert } from '../../../wire/assert.ts';
import { ErrorCode, hasCode, nullIf, ProtocolError } from '../../../wire/errors.ts';
import type { GroupConfig } from '../../../wire/groups/group-settings.ts';
import { NONE } from '../../../wire/limits.ts';
import { From } from '../../../wire/ops.ts';
import type { LogRef, Logs, LogState } from '../../../wire/session/logs.ts';
import type { Leader } from '../leader.ts';
import { letterOf, readLetter } from './letters.ts';
import type { JobQueue } from '../job-queue.ts';
import { type HandledLetters, LetterExpiry } from '../../dead-letters/expiry.ts';
import { isDefaultDeadLog } from '../../../wire/groups/log-names.ts';

const WRITE_AGAIN_MS = 1_000;
const DISCARDED = 'it was too large for a dead letter, and was discarded';
const LETTER_GONE = 'its dead letter is gone';

export class DeadLetters {
  readonly cache: ChunkCache;
  readonly hold: LetterHold;
  /** Why the last write of dead letters failed, or '' if it succeeded. */
  failure = '';
  readonly #leader: Leader;
  readonly #schedule: JobQueue;
  readonly #group: GroupRows;
  readonly #changed: () => void;
  readonly #logs: Logs;
  /** The cached writer, with the configuration that it was created for. */
  #writer: { readonly config: GroupConfig; readonly writer: DeadLetterWriter } | null = null;
  #writing: Promise<void> | null = null;
  #writeAtMs = 0;
  /** The number of the last dead letter that was too large to write, or NONE. */
  #tooLargeNumber = NONE;
  /** The number of the dead letter whose record an operator is discarding, or NONE. */
  #discardedNumber = NONE;

  /** `changed` is called when rows may have become claimable. */
  constructor(leader: Leader, schedule: JobQueue, changed: () => void) {
    this.#leader = leader;
    this.cache = new ChunkCache(leader.context.recordBudget);
    this.#schedule = schedule;
    this.#group = schedule.group;
    this.#changed = changed;
    this.#logs = leader.service.open(SERVER_IDENTITY);
    this.hold = new LetterHold(
      { log: leader.replica.name, kind: 'group', name: this.#group.name },
      {
        logs: this.#logs,
        clock: leader.context.clock,
        deadLog: () => this.#group.settings.deadLog,
        lowestNeeded: () => this.#group.lowestLetterOffset,
      },
    );
  }

  /** Creates the expiry of the handled dead letters, which `open` finds. */
  expiryOf(open: () => Promise<HandledLetters | null>): LetterExpiry {
    const { replica, service } = this.#leader;
    const group = this.#group;
    const revision = (): string | null => {
      const { progress, outOfTurn } = group.letters;
      if (progress.number + outOfTurn.size === 0) return null;
      if (!isDefaultDeadLog(group.settings.deadLog, replica.name, group.name)) return null;
      return `${progress.number} ${outOfTurn.size} ${group.lowestLetterOffset}`;
    };
    const committed = async (): Promise<void> => {
      if (!this.mayStage) throw this.#leader.refusal;
      await replica.modules.confirmed(service.deadline());
    };
    const source = { log: replica.name, kind: 'group', name: group.name } as const;
    return new LetterExpiry(source, { logs: this.#logs, replica, revision, open, committed });
  }

  end(): void {
    this.#logs.end();
  }

  get mayStage(): boolean {
    return this.#leader.mayStage && this.#leader.has(this.#group);
  }

  /**
   * True if the redrive policy of an SQS queue names a queue that was deleted. The server does not create that
   * log again, because it would take the name from CreateQueue and from an undelete.
   */
  get lacksQueue(): boolean {
    return this.#hasDeadQueue && this.#leader.service.find(this.#group.settings.deadLog, null) === null;
  }

  get #hasDeadQueue(): boolean {
    return this.#leader.table.hasQueueRules(this.#group) && this.#group.config.controls.sharesDeadLog;
  }

  // Writing

  /** Starts writing the dead letters of dying rows, unless a write is in progress or has just failed. */
  write(): void {
    if (this.#leader.replica.state.modules.has(SKIPPED_RANGES)) this.#releaseSkipped();
    if (this.#group.deaths.length === 0 || this.#writing !== null || this.#leader.nowMs < this.#writeAtMs)
      return;
    this.#writing = this.#writeSome()
      .catch((error: unknown) => this.#failed(error))
      .then(() => {
        this.#writing = null;
        this.#changed();
      });
  }

  /**
   * If the job at `offset` is too large for its dead letter, writes a stub instead, so that later dead letters can
   * follow. Resolves with false for any other job, and with true once the job's removal is committed.
   */
  async discardTooLarge(offset: number): Promise<boolean> {
    const { replica, service } = this.#leader;
    const group = this.#group;
    while (this.#writing !== null && group.letters.written === this.#tooLargeNumber) await this.#writing;
    const number = group.letters.written;
    if (number !== this.#tooLargeNumber || group.deaths[0] !== offset) return false;
    if (!this.mayStage) throw this.#leader.refusal;
    this.#discardedNumber = number;
    this.#writeAtMs = 0;
    this.write();
    await this.#writing;
    this.#discardedNumber = NONE;
    if (!this.mayStage) throw this.#leader.refusal;
    if (group.letters.written === number) {
      const message = `job ${offset} cannot be discarded now: ${this.failure}`;
      throw new ProtocolError(ErrorCode.LOG_STOPPED, { message });
    }
    await replica.modules.committed(service.deadline());
    return true;
  }

  async #writeSome(): Promise<void> {
    const { replica, service } = this.#leader;
    const group = this.#group;
    const { written: first, logUid } = group.letters;
    const offsets = group.deaths.slice(0, LETTERS_AT_ONCE);
    await replica.modules.committed(service.deadline());
    const { deadLog } = group.settings;
    const { count, lost } = await this.#currentWriter().write({
      series: this.#writerSeries(logUid),
      first,
      offsets,
      inherited: inheritedSources(replica),
      mayCreateLog: !this.#hasDeadQueue,
      mayOmitRecord: !replica.overlay.stream.rules.dropRead,
      load: async (at) => {
        const row = group.get(offsets[at]!)!;
        const letter = letterOf(
          group,
          row,
          { number: first + at, logUid },
          await this.load(row),
          this.#leader.table.idSalt,
        );
        if (first + at !== this.#discardedNumber) return letter;
        return { ...letter, record: null, details: { ...letter.details, lost: DISCARDED } };
      },
      appended: (offset) => this.#includeInScans(offset),
      confirm: async () => {
        if (!this.mayStage) throw this.#leader.refusal;
        await replica.modules.confirmed(service.deadline());
      },
    });
    await this.#leader.noteHandoff(this.#logs, { log: deadLog });
    this.failure = '';
    // If the change cannot be staged now, the next attempt finds the dead letters already written.
    if (!this.mayStage) return;
    assert(group.letters.written === first, 'only the rows of the written dead letters are removed');
    this.#schedule.noticeTrims();
    if (lost > 0) this.#holdSkipped(offsets.slice(0, count));
    this.#schedule.lettersWritten(count, lost);
  }

  /** A dead-letter log that has lost its end reuses offsets that the group may have passed. */
  #includeInScans(offset: number): void {
    const { id: groupId, letters } = this.#group;
    if (offset >= letters.progress.offset || !this.mayStage) return;
    this.#leader.stage({
      type: GroupChangeType.RETRY,
      groupId,
      progress: { ...letters.progress, offset },
      rows: [],
    });
  }

  /** Keeps drop-read from deleting the jobs of a missing segment file, which can be retried once it is put back. */
  #holdSkipped(offsets: readonly number[]): void {
    const { replica } = this.#leader;
    const reader = GROUP_POSITION_PREFIX + this.#group.name;
    const range = { reader, firstOffset: Math.min(...offsets), endOffset: Math.max(...offsets) + 1 };
    holdSkipped(replica, range);
  }

  #releaseSkipped(): void {
    const group = this.#group;
    if (group.letters.waiting > 0 || group.rowsWithLetters > 0 || !this.mayStage) return;
    releaseSkipped(this.#leader.replica, GROUP_POSITION_PREFIX + group.name);
  }

  /**
   * A restored log reuses offsets and dead-letter numbers, and its dead-letter log may be newer. Without the
   * log_uid, the writer could mistake another job's dead letter for the one that it has to write. Before
   * UPGRADE_V5, only a restored log adds the log_uid, as in the writes of the releases that lacked that change.
   */
  #writerSeries(logUid: string): string {
    const { table, replica } = this.#leader;
    const addsUid = table.isV5 || replica.descriptor.formerUid !== undefined;
    return addsUid ? `${this.#group.series}/${logUid}` : this.#group.series;
  }

  #currentWriter(): DeadLetterWriter {
    const { replica, context } = this.#leader;
    const { config, name } = this.#group;
    if (this.#writer?.config !== config) {
      const source = {
        log: replica.name,
        kind: 'group',
        name,
        isShared: config.controls.sharesDeadLog,
      } as const;
      const writer = new DeadLetterWriter(this.#logs, config.settings.deadLog, source, context.maxBatchBytes);
      this.#writer = { config, writer };
    }
    return this.#writer.writer;
  }

  #failed(error: unknown): void {
    if (!(error instanceof ProtocolError)) throw error;
    const { context, replica, nowMs } = this.#leader;
    this.#writeAtMs = nowMs + WRITE_AGAIN_MS;
    if (!this.mayStage) return;
    const isTooLarge = error instanceof LetterTooLargeError;
    if (isTooLarge) this.#tooLargeNumber = this.#group.letters.written;
    const remedy = this.#remedyFor(error);
    const fields = {
      log: replica.name,
      group: this.#group.name,
      reason: error.message,
      effect: 'the records stay open and hold back their keys; other jobs continue',
      remedy: `${remedy}; the write is tried again every second`,
    };
    if (this.failure === '') context.logEvent('warn', 'dead letters not written', fields);
    this.failure = isTooLarge ? `${error.message}; ${remedy}` : error.message;
  }

  #remedyFor(error: ProtocolError): string {
    if (error instanceof LetterTooLargeError) {
      const discard = `sidelog job discard ${this.#leader.replica.name} ${this.#group.name} ${error.offset}`;
      return `to continue without the record, run "${discard}"`;
    }
    const { deadLog } = this.#group.settings;
    return this.lacksQueue ? `create or undelete the queue ${deadLog}` : `make the log ${deadLog} writable`;
  }

  // Reading

  /**
   * Returns the state of the dead-letter log, including all writes before the call, or null if it does not
   * exist.
   */
  async logState(): Promise<LogState | null> {
    const state = await this.#logs
      .confirmedState({ log: this.#group.settings.deadLog })
      .catch(nullIf(ErrorCode.LOG_NOT_FOUND));
    // A client that has seen a dead letter expects to find it, so wait until its dying row is removed.
    await this.#writing;
    return state;
  }

  /**
   * Returns a row's record from its dead letter if that still exists, otherwise from the log. Returns null if
   * the record is not in memory.
   */
  peek(row: Row): StoredRecord | null {
    if (row.letterOffset !== NONE) {
      const letter = this.cache.chunkAt(row.letterOffset);
      if (letter === null) return null;
      const record = this.#recordIn(letter, row);
      if (record !== null) return record;
    }
    return this.#leader.records.peek(row.offset, READ_ONE_SIZE);
  }

  /** Like `peek`, but reads the record if necessary. Rejects with ProtocolError if a retry may succeed. */
  async load(row: Row): Promise<StoredRecord> {
    const { offset, letterOffset } = row;
    if (letterOffset !== NONE) {
      const letter = this.cache.chunkAt(letterOffset) ?? (await this.#loadLetter(letterOffset));
      const record = this.#recordIn(letter, row);
      if (record !== null) return record;
      if (!this.#leader.leads) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
    }
    return this.#leader.records.load(offset, READ_ONE_SIZE);
  }

  async #loadLetter(offset: number): Promise<Chunk> {
    const chunk = await this.read({ log: this.#group.settings.deadLog }, offset).catch((error) => {
      const isGone = hasCode(error, ErrorCode.LOG_NOT_FOUND) || hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE);
      if (!isGone) throw error;
      return unreadableChunk(offset, offset + 1, LETTER_GONE);
    });
    this.cache.add(chunk);
    return chunk;
  }

  #recordIn(chunk: Chunk, row: Row): StoredRecord | null {
    const letter = readLetter(this.#group, chunk, row.letterOffset);
    return letter?.offset === row.offset ? letter.record : null;
  }

  async read(ref: LogRef, offset: number): Promise<Chunk> {
    try {
      const limits = { maxBytes: READ_AHEAD_SIZE, waitMs: 0 };
      const { batches, isConfirmed } = await this.#logs.read(
        ref,
        { from: From.OFFSET, value: offset },
        limits,
      );
      if (batches.some(({ length }) => length > 0)) return chunkOf(batches);
      // A lagging replica may not have the dead letter yet. Only the leader can confirm that it does not
      // exist.
      const isThere = !isConfirmed || (await this.#logs.confirmedState(ref)).nextOffset > offset;
      throw new ProtocolError(isThere ? ErrorCode.BEHIND : ErrorCode.OFFSET_OUT_OF_RANGE);
    } catch (error) {
      if (!hasCode(error, ErrorCode.DATA_LOSS)) throw error;
      const end = Math.max(offset + 1, error.detail.range?.committedEnd ?? 0);
      return unreadableChunk(offset, end, LETTER_GONE);
    }
  }
}
