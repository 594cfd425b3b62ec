// The replicated state of one group: `next`, the first offset that the group has not reached, and one row for
// each open record below it. A record below `next` without a row is either skipped, which means that it still
// waits for its row, or it is done, dead, canceled or lost. Use `isFinished` to tell, never `next`.
//
// Invariant: a record leaves the group only by being counted as one of these four.
import type { GroupConfig } from '../../../wire/groups/group-settings.ts';
import { DEFAULT_CONTROLS } from '../../../wire/groups/group-settings.ts';
import type { GroupSettings } from '../../../wire/groups/groups.ts';
import { RowState, SHORT_ERROR_SIZE_MAX } from '../../../wire/groups/groups.ts';
import { JobOutcome } from '../../../wire/groups/job-outcomes.ts';
import { NONE } from '../../../wire/limits.ts';
import { MOVE_TASKS_MAX, type MoveTask } from '../../../wire/groups/move-tasks.ts';
import { StateError } from '../../control.ts';
import type { Fairness } from './group-changes.ts';
import { Ending, newRow, type Row, type Totals } from './group-fields.ts';
import { LetterLedger } from './group-letters.ts';
import { OutcomeLedger } from './outcomes.ts';
import { PackedRows } from './packed-rows.ts';
import type { ResultVoids } from './result-voids.ts';
import { SkippedJobs } from './skipped-jobs.ts';

export { Ending, type Row };

/** The key hash of a record that has no key, and of every record that is opened without `tracksKeys`. */
export const NO_KEY = 0;

export const NO_FAIRNESS: Fairness = { fair: false, maxHeldPerKey: 0 };

export function usesFairness({ fair, maxHeldPerKey }: Fairness): boolean {
  return fair || maxHeldPerKey > 0;
}

interface Failure {
  readonly offset: number;
  readonly isExpiry: boolean;
  readonly error: string;
}

/** Returns the tasks, newest first, with `task` added or updated. */
export function withMoveTask(tasks: readonly MoveTask[], task: MoveTask): MoveTask[] {
  return [task, ...tasks.filter(({ id }) => id !== task.id)].slice(0, MOVE_TASKS_MAX);
}

export function plainConfig(settings: GroupSettings): GroupConfig {
  return { settings, controls: DEFAULT_CONTROLS, labels: {} };
}

export class GroupRows {
  readonly id: number;
  readonly name: string;
  /** A unique id that marks the group's dead letters. It stays the same when the log gets a new log_uid. */
  readonly series: string;
  config: GroupConfig;
  /** The configuration that the group was created with. */
  firstConfig: GroupConfig;
  next: number;
  readonly totals: Totals = {
    ...{ attempts: 0, redeliveries: 0, expiredLeases: 0, done: 0, dead: 0, lost: 0, retried: 0 },
    ...{ snoozed: 0, canceled: 0, discarded: 0 },
  };
  readonly letters = new LetterLedger();
  /** Null until `GroupTable.isV4`. */
  outcomes: OutcomeLedger | null = null;
  /** Null until `GroupTable.isV5`. */
  voids: ResultVoids | null = null;
  /** How long results are kept, now and when the group was created. 0 means that none are kept. */
  resultsMs = 0;
  firstResultsMs = 0;
  /** The fairness settings, now and when the group was created. */
  fairness = NO_FAIRNESS;
  firstFairness = NO_FAIRNESS;
  readonly skipped = new SkippedJobs();
  /** The offsets of the dying rows, in the order in which their dead letters are written. */
  readonly deaths: number[] = [];
  /** Offsets from `next` on that are counted as canceled, and get no row. */
  readonly canceledAhead = new Set<number>();
  /** The number of rows in each `RowState`. */
  readonly counts = [0, 0, 0, 0, 0];
  /** The total length of the rows' error texts, excluding short ones. */
  longErrorsLength = 0;
  /** By offset, for the snoozed rows that have not been claimed again. Long texts count as long errors. */
  readonly #snoozeReasons = new Map<number, string>();
  /** The latest message move tasks of a queue, newest first. */
  moveTasks: MoveTask[] = [];
  /** Incremented when a trim or a purge removes rows. Not part of the replicated state. */
  sweeps = 0;
  /** The offset below which a trim or a purge last removed unopened jobs. Not part of the replicated state. */
  clearedBelow = 0;
  /** The rows that are read from the log itself, in offset order. */
  readonly #rows = new PackedRows();
  /** Rows that point at dead letters. They do not read the log, so trims do not affect them. */
  readonly #retried = new Map<number, Row>();
  /** See `#shared`. */
  #lastError = '';

  constructor(id: number, name: string, series: string, config: GroupConfig, next: number) {
    this.id = id;
    this.name = name;
    this.series = series;
    this.config = config;
    this.firstConfig = config;
    this.next = next;
  }

  get settings(): GroupSettings {
    return this.config.settings;
  }

  /** Whether new rows store the hash of their record's key. */
  get tracksKeys(): boolean {
    return this.settings.byKey || usesFairness(this.fairness);
  }

  get size(): number {
    return this.#rows.size + this.#retried.size;
  }

  /** The number of rows that point at dead letters. */
  get retriedCount(): number {
    return this.#retried.size;
  }

  /** The number of rows that depend on the dead-letter log, either to write to it or to read from it. */
  get rowsWithLetters(): number {
    return this.#retried.size + this.deaths.filter((offset) => this.#rows.has(offset)).length;
  }

  /** The lowest offset of the dead-letter log that a row points at, or NONE. */
  get lowestLetterOffset(): number {
    let lowest = Infinity;
    for (const { letterOffset } of this.#retried.values()) lowest = Math.min(lowest, letterOffset);
    return lowest === Infinity ? NONE : lowest;
  }

  /** The lowest offset of the log that the group still needs. */
  get lowestOffset(): number {
    return Math.min(this.#rows.first?.offset ?? this.next, this.skipped.firstFrom(0));
  }

  /** Counts the records that are not done, dead, canceled or lost, in a log that ends at `nextOffset`. */
  backlog(nextOffset: number): number {
    return this.size + this.unopenedCount(nextOffset);
  }

  /** Counts the jobs that wait for their row, in a log that ends at `nextOffset`. */
  unopenedCount(nextOffset: number): number {
    return this.skipped.size + Math.max(0, nextOffset - this.next - this.canceledAhead.size);
  }

  /** Whether the job waits for its row, because the group has skipped it or has not reached it. */
  isUnopened(offset: number): boolean {
    return offset < this.next ? this.skipped.has(offset) : !this.canceledAhead.has(offset);
  }

  /** Whether the job is done, dead, canceled or lost, or precedes the group's start. */
  isFinished(offset: number): boolean {
    return !this.isUnopened(offset) && this.get(offset) === undefined;
  }

  /** Whether a dead letter of this job may be retried. After a restore, an unfinished job can have one. */
  mayRevive(offset: number): boolean {
    return offset < this.next && this.isFinished(offset);
  }

  /** Returns the lowest unopened offset that is at least `from`. The log may not have that offset yet. */
  nextUnopened(from: number): number {
    let offset = from < this.next ? Math.min(this.skipped.firstFrom(from), this.next) : from;
    while (this.canceledAhead.has(offset)) offset++;
    return offset;
  }

  /** Like `nextUnopened`, but includes the open jobs, except for retried dead letters. */
  nextUnfinished(from: number): number {
    return Math.min(this.nextUnopened(from), this.#rows.firstFrom(from)?.offset ?? Infinity);
  }

  get snoozeReasons(): ReadonlyMap<number, string> {
    return this.#snoozeReasons;
  }

  get hasSnoozeReasons(): boolean {
    return this.#snoozeReasons.size > 0;
  }

  snoozeReasonOf(offset: number): string | undefined {
    return this.#snoozeReasons.get(offset);
  }

  get(offset: number): Row | undefined {
    return this.#rows.get(offset) ?? this.#retried.get(offset);
  }

  /** Yields all rows, starting with those that point at dead letters. */
  *rows(): IterableIterator<Row> {
    yield* this.#retried.values();
    yield* this.#rows.values();
  }

  /** Returns the `count` rows with the lowest offsets, in order. */
  lowestRows(count: number): Row[] {
    const rows = [...this.#retried.values()];
    for (const row of this.#rows.values()) if (rows.push(row) >= this.#retried.size + count) break;
    return rows.sort((a, b) => a.offset - b.offset).slice(0, count);
  }

  // Changes. Each throws StateError if it is invalid in the current state.

  /** From now on, the group records how its jobs end. */
  trackOutcomes(): void {
    this.outcomes = OutcomeLedger.startingAt(
      this.next,
      Array.from(this.rows(), ({ offset }) => offset),
    );
  }

  alter(config: GroupConfig): void {
    if (config.settings.deadLog !== this.settings.deadLog) {
      if (this.rowsWithLetters > 0) throw this.misfit(NONE);
      this.letters.advance({ logUid: '', offset: 0, number: this.letters.written });
    }
    this.config = config;
  }

  open(count: number, keys: readonly number[]): void {
    for (let i = 0; i < count; i++, this.next++) {
      if (!this.#passCanceled(this.next)) this.#add(newRow(this.next, keys[i] ?? NO_KEY, NONE));
    }
  }

  openAt(offset: number, key: number): void {
    if (offset >= this.next && this.isUnopened(offset)) {
      if (offset > this.next) this.#skipTo(offset);
      this.next = offset + 1;
    } else if (!this.skipped.delete(offset)) {
      throw this.misfit(offset);
    }
    this.#add(newRow(offset, key, NONE));
  }

  #skipTo(end: number): void {
    this.skipped.add(this.next, end);
    this.outcomes!.retain(this.next, end);
    for (let offset = this.next; offset < end && this.canceledAhead.size > 0; offset++) {
      if (this.#passCanceled(offset)) this.skipped.delete(offset);
    }
  }

  claim(offset: number, claim: number, leaseMs: number): void {
    const row = this.#living(offset);
    this.#setState(row, RowState.HELD);
    row.claim = claim;
    row.ms = leaseMs;
    row.isGivenBack = false;
    row.attempts++;
    this.totals.attempts++;
    if (row.attempts > 1) this.totals.redeliveries++;
  }

  setLease(offset: number, leaseMs: number, dueAt: number): void {
    const row = this.#living(offset);
    if (row.state !== RowState.HELD) throw this.misfit(offset);
    row.ms = leaseMs;
    row.dueAt = dueAt;
  }

  done(offset: number, hasResult: boolean): void {
    this.#remove(this.#living(offset), JobOutcome.DONE, 0, hasResult);
    this.totals.done++;
  }

  release(offset: number): void {
    this.#takeBack(offset, RowState.WAITING);
  }

  snooze(offset: number, delayMs: number, dueAt: number, reason: string): void {
    const row = this.#takeBack(offset, RowState.DELAYED);
    this.#setSnoozeReason(offset, reason);
    row.ms = delayMs;
    row.dueAt = dueAt;
    this.totals.snoozed++;
  }

  delay(failure: Failure, delayMs: number, dueAt: number): void {
    const row = this.#fail(failure, RowState.DELAYED);
    row.ms = delayMs;
    row.dueAt = dueAt;
  }

  interrupt(offset: number, error: string, delayMs: number, dueAt: number): void {
    const row = this.#living(offset);
    if (row.attempts === 0 || row.wasInterrupted) throw this.misfit(offset);
    this.delay({ offset, isExpiry: false, error }, delayMs, dueAt);
    row.attempts--;
    row.wasInterrupted = true;
  }

  resume(offset: number): void {
    const row = this.#living(offset);
    if (row.state !== RowState.DELAYED || row.attempts === 0) throw this.misfit(offset);
    this.#setState(row, RowState.HELD);
    row.isGivenBack = false;
  }

  wake(offset: number): void {
    const row = this.#living(offset);
    if (row.state !== RowState.DELAYED) throw this.misfit(offset);
    this.#setState(row, RowState.WAITING);
  }

  die(failure: Failure): void {
    this.#fail(failure, RowState.DYING);
    this.deaths.push(failure.offset);
  }

  cancel(offset: number): void {
    if (this.skipped.has(offset)) this.openAt(offset, NO_KEY);
    if (offset < this.next) {
      this.#cancel(this.#living(offset));
      return;
    }
    if (this.canceledAhead.has(offset)) throw this.misfit(offset);
    this.canceledAhead.add(offset);
    this.totals.canceled++;
  }

  /** Cancels all records below `next`, except the dying rows. */
  purge(next: number): void {
    if (next < this.next) throw this.misfit(next);
    for (const row of this.rows()) if (row.state !== RowState.DYING) this.#cancel(row);
    this.totals.canceled += this.#clearBelow(next, JobOutcome.CANCELED);
    this.sweeps++;
  }

  /** Removes a row that has an `ending`, once its attempt is over. */
  end(offset: number): void {
    const row = this.#living(offset);
    if (row.ending === Ending.NONE) throw this.misfit(offset);
    this.#remove(row, row.ending === Ending.TRIMMED ? JobOutcome.LOST : JobOutcome.CANCELED);
    this.totals[row.ending === Ending.TRIMMED ? 'lost' : 'canceled']++;
  }

  lettersWritten(count: number, lost: number): void {
    if (count > this.deaths.length || lost > count) throw this.misfit(NONE);
    for (const offset of this.deaths.splice(0, count)) {
      this.#remove(this.get(offset)!, JobOutcome.DEAD, this.letters.written++);
    }
    this.totals.dead += count - lost;
    this.totals.lost += lost;
  }

  revive(offset: number, key: number, letterOffset: number): void {
    if (!this.mayRevive(offset)) throw this.misfit(offset);
    this.#add(newRow(offset, key, letterOffset));
    this.totals.retried++;
  }

  /**
   * Removes the rows below `logStart`. A dying row is kept, because its dead letter already has a number and
   * is written as a stub. With `keepsHeldKeys`, a held row that has a key is also kept.
   */
  trimmed(logStart: number, keepsHeldKeys: boolean): void {
    if (this.lowestOffset >= logStart) return;
    const sizeBefore = this.size;
    for (const row of this.#rows.values()) {
      if (row.offset >= logStart) break;
      const isKept = keepsHeldKeys && row.state === RowState.HELD && row.key !== NO_KEY;
      if (isKept) row.ending ||= Ending.TRIMMED;
      else if (row.state !== RowState.DYING) this.#remove(row, JobOutcome.LOST);
    }
    if (this.size < sizeBefore) this.sweeps++;
    this.totals.lost += sizeBefore - this.size + this.#clearBelow(logStart, JobOutcome.LOST);
  }

  // Corrections by a remedy (replica/salvage/)

  /** Removes a row whose dead letter is known to exist, with the number `death`. */
  removeDead(offset: number, death: number): void {
    this.#removeAnyRow(this.get(offset)!, JobOutcome.DEAD, death);
    this.totals.dead++;
  }

  /** Forgets the jobs from `end` on, because new records will get their offsets. */
  rewind(end: number): void {
    for (const row of [...this.rows()].filter(({ offset }) => offset >= end)) {
      this.#removeAnyRow(row, JobOutcome.LOST, 0);
      this.totals.lost++;
    }
    for (let at = this.skipped.firstFrom(end); at < this.next; at = this.skipped.firstFrom(at))
      this.skipped.delete(at);
    for (const offset of this.canceledAhead) if (offset >= end) this.canceledAhead.delete(offset);
    this.outcomes?.record(end, this.next, JobOutcome.DONE);
    this.next = Math.min(this.next, end);
  }

  #removeAnyRow(row: Row, outcome: JobOutcome, death: number): void {
    if (row.state === RowState.DYING) this.deaths.splice(this.deaths.indexOf(row.offset), 1);
    this.#remove(row, outcome, death);
  }

  // Restoring a snapshot (group-snapshot.ts)

  restoreRow(row: Row): void {
    this.#add(row);
  }

  /** Sets the fields that a later section of the snapshot has for a row. The row must not be dying. */
  restoreFields(fields: Pick<Row, 'offset'> & Partial<Row>): void {
    Object.assign(this.#living(fields.offset), fields);
  }

  restoreSnoozeReason(offset: number, reason: string): void {
    this.#setSnoozeReason(this.#living(offset).offset, reason);
  }

  /** Finishes the unopened jobs below `below`, and returns their number. */
  #clearBelow(below: number, outcome: JobOutcome): number {
    const skipped = this.skipped.deleteBelow(below, (start, end) =>
      this.outcomes!.record(start, end, outcome),
    );
    const count = skipped + this.#moveTo(Math.max(this.next, below), outcome);
    if (count > 0) this.clearedBelow = below;
    return count;
  }

  /** Advances `next`. Returns how many of the passed records were not already counted as canceled. */
  #moveTo(next: number, outcome: JobOutcome): number {
    this.outcomes?.record(this.next, next, outcome);
    let passed = next - this.next;
    for (const offset of this.canceledAhead) if (offset < next && this.#passCanceled(offset)) passed--;
    this.next = next;
    return passed;
  }

  /** Called when `next` moves past an offset. Returns true if that job was canceled ahead of the group. */
  #passCanceled(offset: number): boolean {
    const isCanceled = this.canceledAhead.delete(offset);
    if (isCanceled) this.outcomes?.record(offset, offset + 1, JobOutcome.CANCELED);
    return isCanceled;
  }

  #cancel(row: Row): void {
    if (row.state === RowState.HELD) {
      row.ending = Ending.CANCELED;
      return;
    }
    this.#remove(row, JobOutcome.CANCELED);
    this.totals.canceled++;
  }

  /** Takes a row back from its worker without counting the attempt. */
  #takeBack(offset: number, state: RowState): Row {
    const row = this.#living(offset);
    if (row.attempts === 0) throw this.misfit(offset);
    this.#setState(row, state);
    row.isGivenBack = true;
    row.attempts--;
    return row;
  }

  #fail({ offset, isExpiry, error }: Failure, state: RowState): Row {
    const row = this.#living(offset);
    this.#setState(row, state);
    this.longErrorsLength += lengthIfLong(error) - lengthIfLong(row.error);
    row.error = this.#shared(error);
    row.isSuspect = isExpiry;
    row.isGivenBack = !isExpiry;
    if (isExpiry) this.totals.expiredLeases++;
    return row;
  }

  /** An empty text removes the reason. */
  #setSnoozeReason(offset: number, reason: string): void {
    if (reason === '' && !this.hasSnoozeReasons) return;
    this.longErrorsLength += lengthIfLong(reason) - lengthIfLong(this.#snoozeReasons.get(offset) ?? '');
    if (reason === '') this.#snoozeReasons.delete(offset);
    else this.#snoozeReasons.set(offset, this.#shared(reason));
  }

  /** Lets consecutive failures with the same text share one string. Decoding creates a new one for each. */
  #shared(error: string): string {
    if (error === '') return error;
    if (error !== this.#lastError) this.#lastError = error;
    return this.#lastError;
  }

  #living(offset: number): Row {
    const row = this.get(offset);
    if (row === undefined || row.state === RowState.DYING) throw this.misfit(offset);
    return row;
  }

  /** The error for a change or a snapshot that does not fit the record at `offset`. */
  misfit(offset: number): StateError {
    return new StateError('BAD_ENTRY', `a change of group ${this.name} does not fit its record ${offset}`);
  }

  #setState(row: Row, state: RowState): void {
    this.counts[row.state]!--;
    this.counts[state]!++;
    row.state = state;
    row.dueAt = 0;
    if (state !== RowState.WAITING) this.#setSnoozeReason(row.offset, '');
  }

  #add(row: Row): void {
    row.error = this.#shared(row.error);
    if (row.letterOffset === NONE) this.#rows.add(row);
    else this.#retried.set(row.offset, row);
    this.counts[row.state]!++;
    this.longErrorsLength += lengthIfLong(row.error);
  }

  #remove(row: Row, outcome: JobOutcome, death = 0, hasResult = false): void {
    const { voids } = this;
    if (hasResult) {
      voids!.supersede(row.offset);
    } else if (voids !== null && (this.resultsMs > 0 || row.offset < voids.trackedBelow) && row.claim > 0) {
      const { offset, claim, attempts } = row;
      voids.add({ offset, claim, attempts, isDone: outcome === JobOutcome.DONE });
    }
    // Success is the ledger's default, so it is recorded only to replace the death of a retried job.
    if (outcome !== JobOutcome.DONE || row.letterOffset !== NONE) {
      this.outcomes?.record(row.offset, row.offset + 1, outcome, death);
    }
    (row.letterOffset === NONE ? this.#rows : this.#retried).delete(row.offset);
    this.counts[row.state]!--;
    this.longErrorsLength -= lengthIfLong(row.error);
    this.#setSnoozeReason(row.offset, '');
  }
}

function lengthIfLong({ length }: string): number {
  return length > SHORT_ERROR_SIZE_MAX ? length : 0;
}
