// Lists, retries and discards the dead letters of a group that are waiting for an operator, either in order
// or individually out of order. These operations read the dead-letter log and run one at a time.
//
// Invariant: a dead letter is retried at most once, and only if its death is part of this log's history.
import type { RetryProgress } from '../../../replica/modules/groups/group-changes.ts';
import { GroupChangeType } from '../../../replica/modules/groups/group-changes.ts';
import type { GroupRows } from '../../../replica/modules/groups/group-rows.ts';
import { NO_KEY } from '../../../replica/modules/groups/group-rows.ts';
import { type Chunk, unreadableChunk } from '../../../replica/records/chunk.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../../wire/errors.ts';
import type { RetryDeadResponse } from '../../../wire/groups/groups.ts';
import { CLAIM_RECORDS_MAX } from '../../../wire/groups/groups.ts';
import { LETTERS_OUT_OF_TURN_MAX } from '../../../wire/groups/jobs.ts';
import { NONE } from '../../../wire/limits.ts';
import type { LogRef } from '../../../wire/session/logs.ts';
import type { DeadLetters } from './dead-letters.ts';
import type { Leader } from '../leader.ts';
import type { OwnLetter } from './letters.ts';
import { readLetter } from './letters.ts';
import { StubOriginals } from './stub-originals.ts';
import type { JobQueue } from '../job-queue.ts';
import { ReadQueue } from '../read-queue.ts';
import type { Progress } from '../search/progress.ts';
import type { HandledLetters, LetterExpiry } from '../../dead-letters/expiry.ts';

/** A bulk action lets other requests run after this many changes. */
const SLICE_LENGTH = 100;

type Handling = 'retry' | 'discard';

/** The progress of one request through the dead-letter log. */
interface Scan {
  readonly ref: LogRef;
  readonly logUid: string;
  readonly isTrimmed: boolean;
  readonly end: number;
  /** The number of dead letters written before the scan began. */
  readonly written: number;
  readonly untilMs: number;
  offset: number;
  /** Dead letters below this number were handled before the dead-letter log got its current log_uid. */
  seenBelow: number;
}

/** Random access to the waiting dead letters, which are between the offsets `start` and `end` of their log. */
export interface LetterView {
  readonly log: string;
  readonly logUid: string;
  readonly start: number;
  readonly end: number;
  /** Returns a chunk that contains the offset. */
  read(offset: number): Promise<Chunk>;
  /** Returns null unless the record is a waiting dead letter of this group. */
  waitingAt(chunk: Chunk, offset: number): OwnLetter | null;
}

interface Tally {
  readonly handling: Handling;
  readonly wanted: number;
  /** Dead letters from this number on are left waiting. */
  readonly endNumber?: number;
  handled: number;
  skipped: number;
}

interface RevivedRow {
  readonly offset: number;
  readonly key: number;
  readonly letterOffset: number;
}

export class WaitingLetters {
  readonly expiry: LetterExpiry;
  readonly #leader: Leader;
  readonly #schedule: JobQueue;
  readonly #group: GroupRows;
  readonly #letters: DeadLetters;
  readonly #revived: () => void;
  readonly #queue: ReadQueue;
  readonly #originals: StubOriginals;

  constructor(leader: Leader, schedule: JobQueue, letters: DeadLetters, revived: () => void) {
    this.#leader = leader;
    this.#schedule = schedule;
    this.#group = schedule.group;
    this.#letters = letters;
    this.#revived = revived;
    this.expiry = letters.expiryOf(() => this.#openHandled());
    this.#originals = new StubOriginals(leader, this.#group);
    this.#queue = new ReadQueue(leader, this.#group, 'the dead-letter log is slow: try again');
  }

  /**
   * Passes waiting dead letters to `take`, starting at offset `from` of the dead-letter log, until `take`
   * returns false. Returns the offset to continue from, or NONE.
   */
  list(from: number, take: (letter: OwnLetter) => boolean): Promise<number> {
    return this.#queue.run(async (untilMs) => {
      const scan = this.#mayHaveAny ? await this.#beginScan(untilMs) : null;
      if (scan === null) return NONE;
      scan.offset = Math.max(scan.offset, from);
      await this.#visitWaiting(scan, take);
      return scan.offset < scan.end ? scan.offset : NONE;
    });
  }

  /**
   * Finds the waiting dead letter of a record. `hint` is its likely offset in the dead-letter log, or NONE.
   */
  find(offset: number, hint: number): Promise<OwnLetter | null> {
    return this.#queue.run((untilMs) => this.#find(offset, hint, untilMs));
  }

  /**
   * Handles the oldest `count` dead letters, or all if `count` is 0. `retried` also counts discarded ones.
   * `deathsSeen` is an earlier sum of the group's `dead` and `lost`, and excludes the jobs that have died since.
   */
  handleOldest(handling: Handling, count: number, deathsSeen?: number): Promise<RetryDeadResponse> {
    return this.#handleInTurn(handling, async (untilMs) => {
      const endNumber = this.writtenAsOf(deathsSeen);
      const tally = { handling, wanted: count || Infinity, endNumber, handled: 0, skipped: 0 };
      const left = await this.#handleInOrder(tally, untilMs);
      const { handled, skipped } = tally;
      if (!this.#leader.leads || (handled === 0 && !this.#letters.mayStage)) throw this.#leader.refusal;
      const { modules } = this.#leader.replica;
      const deadlineMs = this.#leader.service.deadline();
      await (handled > 0 ? modules.committed(deadlineMs) : modules.confirmed(deadlineMs));
      return { retried: handled, skipped, left };
    });
  }

  /**
   * Returns how many dead letters were written when `dead` plus `lost` had this sum. A job that was lost without a dead
   * letter makes the result too low, which is the safe side.
   */
  writtenAsOf(deathsSeen: number | undefined): number {
    if (deathsSeen === undefined) return Infinity;
    const { letters, totals } = this.#group;
    const since = totals.dead + totals.lost - deathsSeen;
    // The sum falls only if the group was replaced or restored.
    return since < 0 ? 0 : letters.written - since;
  }

  /** Retries or discards the dead letter of one record. Returns false if none is waiting. */
  handleOne(handling: Handling, offset: number, hint: number): Promise<boolean> {
    return this.#handleInTurn(handling, async (untilMs) => {
      if (this.#isLedgerFull) await this.#skipHandled(untilMs);
      const letter = await this.#find(offset, hint, untilMs);
      if (letter === null) return false;
      if (handling === 'retry' && letter.wasUnreadable) await this.#originals.load([letter]);
      if (!this.#letters.mayStage) throw this.#leader.refusal;
      const obstacle = this.#obstacleOf(handling, letter);
      if (obstacle !== '') return this.#leader.refuseByState(wrongState(obstacle));
      this.#stageOne(handling, letter);
      await this.#leader.replica.modules.committed(this.#leader.service.deadline());
      return true;
    });
  }

  /**
   * Runs `work` on the waiting dead letters. If `logUid` is set, rejects with WRONG_STATE unless the dead-letter
   * log still has that uid. If it is null, does nothing when the group has no dead letters.
   */
  view(logUid: string | null, work: (letters: LetterView) => Promise<void>): Promise<void> {
    return this.#queue.run(async (untilMs) => {
      const scan = this.#mayHaveAny || logUid !== null ? await this.#beginScan(untilMs) : null;
      if (scan !== null || logUid !== null) await work(this.#viewOf(scan, logUid));
    });
  }

  /** Retries or discards the dead letters at the given offsets of the dead-letter log that has this uid. */
  handleSelected(handling: Handling, logUid: string, progress: Progress): Promise<void> {
    return this.#handleInTurn(handling, async (untilMs) => {
      const { replica, service } = this.#leader;
      if (this.#isLedgerFull) await this.#skipHandled(untilMs);
      const view = this.#viewOf(await this.#beginScan(untilMs), logUid);
      await this.#handleEach(handling, view, progress, untilMs).catch(progress.stopAt);
      if (progress.changed === 0) return replica.modules.confirmed(service.deadline());
      await this.#skipHandled(untilMs).catch(progress.stopAt);
      if (!this.#leader.leads) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
      return replica.modules.committed(service.deadline());
    });
  }

  async #handleEach(
    handling: Handling,
    view: LetterView,
    progress: Progress,
    untilMs: number,
  ): Promise<void> {
    let chunk: Chunk | null = null;
    for (let offset = progress.current; offset !== null; offset = progress.current) {
      if (chunk === null || offset >= chunk.end) {
        if (chunk !== null && this.#leader.nowMs >= untilMs) return;
        chunk = await view.read(offset);
      }
      const letter = view.waitingAt(chunk, offset);
      if (handling === 'retry' && letter?.wasUnreadable) await this.#originals.load([letter]);
      if (!this.#letters.mayStage) throw this.#leader.refusal;
      if (letter === null || (handling === 'retry' && !this.#canRetry(letter))) {
        progress.skipped++;
        continue;
      }
      progress.blocked = this.#obstacleOf(handling, letter);
      if (progress.blocked !== '') return;
      this.#stageOne(handling, letter);
      if (++progress.changed % SLICE_LENGTH === 0) await this.#leader.context.yieldTurn();
    }
  }

  #viewOf(scan: Scan | null, logUid: string | null): LetterView {
    if (scan === null || (logUid !== null && logUid !== scan.logUid)) {
      throw wrongState(
        'the dead-letter log was deleted, replaced or restored after the search: search again',
      );
    }
    const { ref, offset: start, end } = scan;
    const read = async (offset: number): Promise<Chunk> => {
      if (offset < start || offset >= end) return unreadableChunk(offset, offset + 1, 'it is not waiting');
      return this.#letters.read(ref, offset).catch((error: unknown) => {
        const logStart = hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE) ? error.detail.range?.logStart : 0;
        if (logStart === undefined || logStart <= offset) throw error;
        return unreadableChunk(offset, logStart, 'it was trimmed');
      });
    };
    const waitingAt = (chunk: Chunk, offset: number): OwnLetter | null => {
      const letter = ref.log === this.#group.settings.deadLog ? readLetter(this.#group, chunk, offset) : null;
      return letter !== null && this.#kindOf(letter, scan) === 'waiting' ? letter : null;
    };
    return { log: ref.log, logUid: scan.logUid, start, end, read, waitingAt };
  }

  #stageOne(handling: Handling, letter: OwnLetter): void {
    const groupId = this.#group.id;
    const rows = handling === 'retry' ? [this.#rowOf(letter)] : [];
    this.#schedule.noticeTrims();
    this.#schedule.revive({ type: GroupChangeType.HANDLE_LETTER, groupId, number: letter.number, rows });
    this.#letters.cache.clear();
    this.#revived();
  }

  /**
   * Forgets the dead letters below `offset` of the dead-letter queue with this uid, which no longer has them, and
   * those that follow them and were handled singly. Waits for the commit.
   */
  forgetBelow(logUid: Buffer, offset: number): Promise<void> {
    return this.#queue.run(async (untilMs) => {
      const scan = await this.#beginScan(untilMs);
      if (scan === null || !scan.ref.logUid!.equals(logUid)) return;
      const from = Math.max(scan.offset, offset);
      let number = scan.written;
      scan.offset = from;
      let isFound = false;
      await this.#visitWaiting(scan, (letter) => {
        number = Math.min(number, letter.number);
        isFound = true;
        return false;
      });
      if (!isFound && scan.offset < scan.end) return;
      number = Math.max(number, this.#group.letters.progress.number);
      const tally = { handling: 'discard', wanted: 0, handled: 0, skipped: 0 } as const;
      this.#stage({ ...tally }, { logUid: scan.logUid, offset: from, number }, [], 0);
      await this.#leader.replica.modules.committed(this.#leader.service.deadline());
    });
  }

  /** Returns the dead-letter log for `LetterExpiry`, or null if it does not exist. */
  async #openHandled(): Promise<HandledLetters | null> {
    const state = await this.#letters.logState();
    if (state === null) return null;
    const ref = { log: state.log, logUid: state.logUid };
    const { progress } = this.#group.letters;
    const seenBelow = state.logUid.toString('hex') === progress.logUid ? 0 : progress.number;
    let chunk: Chunk | null = null;
    const handledAt: HandledLetters['handledAt'] = async (offset) => {
      if (chunk === null || offset >= chunk.end) chunk = await this.#letters.read(ref, offset);
      const letter = readLetter(this.#group, chunk, offset);
      if (letter === null || this.#group.get(letter.offset)?.letterOffset === offset) return null;
      const kind = this.#kindOf(letter, { seenBelow });
      // A dead letter from before active version 3 has no log_uid, so only its offset shows that it was handled.
      const isBehind = seenBelow === 0 && offset < progress.offset && letter.number < progress.number;
      return kind === 'passed' || kind === 'out-of-turn' || isBehind
        ? { offset: letter.offset, diedAt: letter.diedAt }
        : null;
    };
    return { ref, start: state.logStart, end: state.nextOffset, handledAt };
  }

  #skipHandled(untilMs: number): Promise<number> {
    return this.#handleInOrder({ handling: 'retry', wanted: 0, handled: 0, skipped: 0 }, untilMs);
  }

  get #isLedgerFull(): boolean {
    return this.#group.letters.outOfTurn.size >= LETTERS_OUT_OF_TURN_MAX;
  }

  get #mayHaveAny(): boolean {
    return this.#group.letters.waiting > 0 || this.#group.deaths.length > 0;
  }

  #obstacleOf(handling: Handling, letter: OwnLetter): string {
    const { offset } = letter;
    const group = this.#group;
    if (this.#isLedgerFull) {
      const limit = `${LETTERS_OUT_OF_TURN_MAX} dead letters were handled out of order, which is the limit`;
      return `${limit}: retry or discard the oldest first`;
    }
    if (handling === 'discard') return '';
    if (this.#originals.keyOf(letter) === null)
      return `the dead letter of job ${offset} lacks its record: it can only be discarded`;
    if (!group.mayRevive(offset)) return `job ${offset} is open again: its dead letter can only be discarded`;
    if (this.#leader.roomFor(group) > 0) return '';
    return 'the group has as many open records as it may: try again when the workers have caught up';
  }

  /** After a recovery, a dead letter can exist for a record that the group has not finished. */
  #canRetry(letter: OwnLetter): boolean {
    return this.#originals.keyOf(letter) !== null && this.#group.mayRevive(letter.offset);
  }

  #rowOf(letter: OwnLetter): RevivedRow {
    const { offset, letterOffset } = letter;
    return { offset, key: this.#group.tracksKeys ? this.#originals.keyOf(letter)! : NO_KEY, letterOffset };
  }

  #handleInTurn<T>(handling: Handling, work: (untilMs: number) => Promise<T>): Promise<T> {
    const { hold } = this.#letters;
    return this.#queue.run((untilMs) =>
      handling === 'retry' ? hold.during(() => work(untilMs)) : work(untilMs),
    );
  }

  /** Null if the dead-letter log does not exist. */
  async #beginScan(untilMs: number): Promise<Scan | null> {
    const { written } = this.#group.letters;
    const state = await this.#letters.logState();
    if (state === null) return null;
    const { progress } = this.#group.letters;
    const logUid = state.logUid.toString('hex');
    const isSame = logUid === progress.logUid;
    return {
      ref: { log: state.log, logUid: state.logUid },
      logUid,
      isTrimmed: state.logStart > 0,
      end: state.nextOffset,
      written,
      untilMs,
      offset: Math.max(state.logStart, isSame ? progress.offset : 0),
      seenBelow: isSame ? 0 : progress.number,
    };
  }

  async #readOn(scan: Scan): Promise<Chunk | null> {
    if (scan.offset >= scan.end || this.#leader.nowMs >= scan.untilMs) return null;
    const chunk = await this.#letters.read(scan.ref, scan.offset);
    if (scan.ref.log === this.#group.settings.deadLog) return chunk;
    throw new ProtocolError(ErrorCode.OVERLOADED, { message: 'the dead-letter log was changed: try again' });
  }

  /**
   * Classifies a dead letter:
   * - `passed`: it was handled in order, or is a duplicate of one that was.
   * - `early`: its dying row has not been removed yet.
   * - `stray`: it belongs to a history that a restore has undone.
   */
  #kindOf(
    letter: OwnLetter,
    { seenBelow }: Pick<Scan, 'seenBelow'>,
  ): 'passed' | 'early' | 'stray' | 'out-of-turn' | 'waiting' {
    const { letters, deaths } = this.#group;
    const { number, logUid } = letter;
    if (number < seenBelow || (logUid !== '' && number < letters.progress.number)) return 'passed';
    if (number >= letters.written && deaths[number - letters.written] === letter.offset) return 'early';
    if (!letters.hasHad(number, logUid)) return 'stray';
    return letters.outOfTurn.has(number) ? 'out-of-turn' : 'waiting';
  }

  /** Visits the waiting dead letters. The scan stops at the first one for which `shouldContinue` returns false. */
  async #visitWaiting(scan: Scan, shouldContinue: (letter: OwnLetter) => boolean): Promise<void> {
    for (let chunk = await this.#readOn(scan); chunk !== null; chunk = await this.#readOn(scan)) {
      for (const end = Math.min(chunk.end, scan.end); scan.offset < end; scan.offset++) {
        const letter = readLetter(this.#group, chunk, scan.offset);
        if (letter !== null && this.#kindOf(letter, scan) === 'waiting' && !shouldContinue(letter)) return;
      }
    }
  }

  async #find(offset: number, hint: number, untilMs: number): Promise<OwnLetter | null> {
    const scan = this.#mayHaveAny ? await this.#beginScan(untilMs) : null;
    if (scan === null) return null;
    let found: OwnLetter | null = null;
    const isOther = (letter: OwnLetter): boolean => {
      if (letter.offset === offset) found = letter;
      return found === null;
    };
    const isHinted = hint >= scan.offset && hint < scan.end;
    if (isHinted) await this.#visitWaiting({ ...scan, offset: hint, end: hint + 1 }, isOther);
    if (found === null) await this.#visitWaiting(scan, isOther);
    if (found !== null || scan.offset >= scan.end) return found;
    const message = `${scan.ref.log} is too long to search: take the letter's offset from the list of dead jobs`;
    throw new ProtocolError(ErrorCode.OVERLOADED, { message });
  }

  /** Handles dead letters in order. Returns how many records of the dead-letter log remain unscanned. */
  async #handleInOrder(tally: Tally, untilMs: number): Promise<number> {
    const { written } = this.#group.letters;
    const { deadLog } = this.#group.settings;
    const scan = await this.#beginScan(untilMs);
    if (scan === null) {
      const isGone = tally.handling === 'discard' && deadLog === this.#group.settings.deadLog;
      if (isGone) this.#stage(tally, { logUid: '', offset: 0, number: written }, [], 0);
      return 0;
    }
    // The cache may hold chunks from an earlier request, and the dead-letter log may have been replaced
    // since.
    this.#letters.cache.clear();
    if (scan.offset >= scan.end) this.#stageStep(scan, tally, this.#group.letters.progress.number, [], 0);
    for (let shouldContinue = true; shouldContinue;) {
      const chunk = await this.#readToHandle(scan, tally).catch((error: unknown) => {
        if (tally.handled === 0) throw error;
        return null;
      });
      shouldContinue = chunk !== null && this.#letters.mayStage && this.#handleChunk(scan, tally, chunk);
    }
    return Math.max(0, scan.end - scan.offset);
  }

  /** Reads the next chunk, and for a retry also the records of the stubs that `#handleChunk` can reach. */
  async #readToHandle(scan: Scan, { handling, wanted }: Tally): Promise<Chunk | null> {
    const chunk = await this.#readOn(scan);
    if (chunk === null || handling === 'discard' || wanted === 0) return chunk;
    const length = Math.min(chunk.end - scan.offset, CLAIM_RECORDS_MAX);
    await this.#originals.load(
      Array.from({ length }, (_, i) => readLetter(this.#group, chunk, scan.offset + i)),
    );
    return scan.ref.log === this.#group.settings.deadLog ? chunk : null;
  }

  /** Handles the dead letters in one chunk. Returns false if the scan must stop. */
  #handleChunk(scan: Scan, tally: Tally, chunk: Chunk): boolean {
    const isRetry = tally.handling === 'retry';
    const rowsMax = isRetry ? this.#leader.roomFor(this.#group) : Infinity;
    const room = Math.min(rowsMax, tally.wanted - tally.handled);
    const end = Math.min(chunk.end, scan.end, scan.offset + CLAIM_RECORDS_MAX);
    const taken = new Map<number, OwnLetter>();
    let { number } = this.#group.letters.progress;
    for (; scan.offset < end; scan.offset++) {
      const letter = readLetter(this.#group, chunk, scan.offset);
      const kind = letter === null ? 'passed' : this.#kindOf(letter, scan);
      if (letter === null || kind === 'passed') continue;
      const isUnwanted = taken.size >= room || letter.number >= (tally.endNumber ?? Infinity);
      if (kind === 'early' || (kind === 'waiting' && isUnwanted)) break;
      if (kind !== 'stray') {
        scan.seenBelow = 0;
        number = letter.number + 1;
      }
      if (kind === 'out-of-turn') continue;
      const canComeBack = this.#canRetry(letter);
      const isTaken = kind === 'waiting' && !taken.has(letter.offset) && (canComeBack || !isRetry);
      if (isTaken) taken.set(letter.offset, letter);
      else tally.skipped++;
    }
    const rows = isRetry ? [...taken.values()].map((letter) => this.#rowOf(letter)) : [];
    this.#stageStep(scan, tally, number, rows, taken.size);
    if (rows.length > 0) this.#letters.cache.add(chunk);
    return scan.offset === end;
  }

  #stageStep(scan: Scan, tally: Tally, seen: number, rows: RevivedRow[], count: number): void {
    const isAtEnd = scan.offset >= scan.end;
    // The dead-letter log has a new log_uid and is being rescanned. Save no progress yet, because dead
    // letters that were already handled may still follow.
    if (scan.seenBelow > 0 && !isAtEnd) return;
    // Count dead letters that the scan did not find as gone only after a trim or when discarding. Otherwise
    // their log may have been deleted, and an undelete would bring them back.
    const knowsAll = isAtEnd && (scan.isTrimmed || tally.handling === 'discard');
    const number = knowsAll ? Math.max(seen, scan.written) : seen;
    this.#stage(tally, { logUid: scan.logUid, offset: scan.offset, number }, rows, count);
  }

  #stage(tally: Tally, progress: RetryProgress, rows: RevivedRow[], count: number): void {
    const { id: groupId, letters } = this.#group;
    const isNew = progress.number !== letters.progress.number || progress.offset !== letters.progress.offset;
    if (!this.#letters.mayStage || (count === 0 && !isNew)) return;
    tally.handled += count;
    if (tally.handling === 'discard') {
      this.#leader.stage({ type: GroupChangeType.DISCARD, groupId, progress, count });
      return;
    }
    this.#schedule.noticeTrims();
    this.#schedule.revive({ type: GroupChangeType.RETRY, groupId, progress, rows });
    this.#revived();
  }
}

export function wrongState(message: string): ProtocolError {
  return new ProtocolError(ErrorCode.WRONG_STATE, { message });
}
