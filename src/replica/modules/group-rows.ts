// The replicated state of one group: `next`, the first offset that it has not looked at, and one row for each
// open record below it. What lies below `next` without a row is done, dead, canceled or lost.
//
// Invariant: a record leaves only by being counted as one of these four.
import type { Reader, Writer } from '../../wire/bytes.ts';
import type { GroupConfig } from '../../wire/group-settings.ts';
import { DEFAULT_CONTROLS } from '../../wire/group-settings.ts';
import type { GroupSettings } from '../../wire/groups.ts';
import { RowState, SHORT_ERROR_SIZE_MAX } from '../../wire/groups.ts';
import type { Values } from '../../wire/layout.ts';
import { list, listOf, oneOf, str, struct, u16, u32, u64, u64OrNone } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import { StateError } from '../control.ts';
import { bool, groupConfig, groupSettings, nested, retryProgress } from './group-changes.ts';
import { LetterLedger } from './group-letters.ts';

/** The key hash of a record that has no key, and of every record in a group without order by key. */
export const NO_KEY = 0;

/** Why a held row leaves when its attempt ends. Until then it keeps its key from going on. */
export const Ending = { NONE: 0, TRIMMED: 1, CANCELED: 2 } as const;
export type Ending = (typeof Ending)[keyof typeof Ending];

export type Row = Values<typeof rowCodec> & Values<typeof laterRowCodec>;
const rowCodec = struct({
  offset: u64,
  key: u64,
  /** Where the dead-letter log has the record; NONE = it is read from the log itself. */
  letterOffset: u64OrNone,
  state: oneOf(RowState.WAITING, RowState.HELD, RowState.DELAYED, RowState.DYING),
  attempts: u16,
  /** The number of its latest claim; 0 = none. */
  claim: u64,
  /** The length of its lease or delay. */
  ms: u32,
  /** The worker of its latest claim has given it back, and cannot do so again. */
  isGivenBack: bool,
  /** Its last lease has expired. */
  isSuspect: bool,
  error: str,
});

const laterRowCodec = struct({
  offset: u64,
  /** When its delay ends, in Unix milliseconds; 0 = not known. */
  dueAt: u64,
  ending: oneOf(...Object.values(Ending)),
});

const totalsCodec = struct({
  attempts: u64,
  redeliveries: u64,
  expiredLeases: u64,
  done: u64,
  dead: u64,
  lost: u64,
  retried: u64,
});

/** What active version 3 adds to a group. */
const laterCodec = struct({
  config: nested(groupConfig),
  firstConfig: nested(groupConfig),
  snoozed: u64,
  canceled: u64,
  discarded: u64,
  canceledAhead: listOf(u64),
  rows: list(laterRowCodec),
});

export type Totals = Values<typeof totalsCodec> & { snoozed: number; canceled: number; discarded: number };

interface Failure {
  readonly offset: number;
  readonly isExpiry: boolean;
  readonly error: string;
}

export function plainConfig(settings: GroupSettings): GroupConfig {
  return { settings, controls: DEFAULT_CONTROLS, labels: {} };
}

export class GroupRows {
  readonly id: number;
  readonly name: string;
  /** Marks its dead letters. No other group has it, and it stays when the log gets another log_uid. */
  readonly series: string;
  config: GroupConfig;
  /** What it was created with. */
  firstConfig: GroupConfig;
  next: number;
  readonly totals: Totals = {
    ...{ attempts: 0, redeliveries: 0, expiredLeases: 0, done: 0, dead: 0, lost: 0, retried: 0 },
    ...{ snoozed: 0, canceled: 0, discarded: 0 },
  };
  readonly letters = new LetterLedger();
  /** The offsets of the dying rows, in the order in which their letters are written. */
  readonly deaths: number[] = [];
  /** Offsets from `next` on that are counted as canceled, and get no row. */
  readonly canceledAhead = new Set<number>();
  /** Rows by `RowState`. */
  readonly counts = [0, 0, 0, 0, 0];
  /** Characters of the rows' error texts, without the short ones. */
  longErrorsLength = 0;
  /** Rises when a trim or a purge has removed rows. It is no part of the state. */
  sweeps = 0;
  /** In the order of their offsets. */
  readonly #rows = new Map<number, Row>();
  /** Rows that point at dead letters. They need nothing of the log, so no trim concerns them. */
  readonly #retried = new Map<number, Row>();
  /** The first of `#rows`; NONE = not known. */
  #lowest = NONE;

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

  get size(): number {
    return this.#rows.size + this.#retried.size;
  }

  /** Rows that need the dead-letter log: their letters are to be written there, or read from there. */
  get rowsWithLetters(): number {
    return this.#retried.size + this.deaths.filter((offset) => this.#rows.has(offset)).length;
  }

  /** The lowest offset of the log that the group still needs. */
  get lowestOffset(): number {
    if (this.#rows.size === 0) return this.next;
    if (this.#lowest === NONE) this.#lowest = this.#rows.keys().next().value!;
    return this.#lowest;
  }

  /** Records that are neither done, dead, canceled nor lost, in a log that ends at `nextOffset`. */
  backlog(nextOffset: number): number {
    return this.size + Math.max(0, nextOffset - this.next - this.canceledAhead.size);
  }

  get(offset: number): Row | undefined {
    return this.#rows.get(offset) ?? this.#retried.get(offset);
  }

  /** Those that point at dead letters come first. */
  *rows(): IterableIterator<Row> {
    yield* this.#retried.values();
    yield* this.#rows.values();
  }

  // Changes. Each throws StateError if it does not fit.

  alter(config: GroupConfig): void {
    if (config.settings.deadLog !== this.settings.deadLog) {
      if (this.rowsWithLetters > 0) throw this.#misfit(NONE);
      this.letters.advance({ logUid: '', offset: 0, number: this.letters.written });
    }
    this.config = config;
  }

  open(count: number, keys: readonly number[]): void {
    for (let i = 0; i < count; i++, this.next++) {
      if (!this.canceledAhead.delete(this.next)) this.#add(newRow(this.next, keys[i] ?? NO_KEY, NONE));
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

  setLease(offset: number, leaseMs: number): void {
    const row = this.#living(offset);
    if (row.state !== RowState.HELD) throw this.#misfit(offset);
    row.ms = leaseMs;
  }

  done(offset: number): void {
    this.#remove(this.#living(offset));
    this.totals.done++;
  }

  release(offset: number): void {
    this.#takeBack(offset, RowState.WAITING);
  }

  snooze(offset: number, delayMs: number, dueAt: number): void {
    const row = this.#takeBack(offset, RowState.DELAYED);
    row.ms = delayMs;
    row.dueAt = dueAt;
    this.totals.snoozed++;
  }

  delay(failure: Failure, delayMs: number, dueAt: number): void {
    const row = this.#fail(failure, RowState.DELAYED);
    row.ms = delayMs;
    row.dueAt = dueAt;
  }

  wake(offset: number): void {
    const row = this.#living(offset);
    if (row.state !== RowState.DELAYED) throw this.#misfit(offset);
    this.#setState(row, RowState.WAITING);
  }

  die(failure: Failure): void {
    this.#fail(failure, RowState.DYING);
    this.deaths.push(failure.offset);
  }

  cancel(offset: number): void {
    if (offset < this.next) {
      this.#cancel(this.#living(offset));
      return;
    }
    if (this.canceledAhead.has(offset)) throw this.#misfit(offset);
    this.canceledAhead.add(offset);
    this.totals.canceled++;
  }

  /** Cancels all below `next` but the dying rows. */
  purge(next: number): void {
    if (next < this.next) throw this.#misfit(next);
    for (const row of this.rows()) if (row.state !== RowState.DYING) this.#cancel(row);
    this.totals.canceled += this.#moveTo(next);
    this.sweeps++;
  }

  /** The attempt of a row with an `ending` is over. */
  end(offset: number): void {
    const row = this.#living(offset);
    if (row.ending === Ending.NONE) throw this.#misfit(offset);
    this.#remove(row);
    this.totals[row.ending === Ending.TRIMMED ? 'lost' : 'canceled']++;
  }

  lettersWritten(count: number, lost: number): void {
    if (count > this.deaths.length || lost > count) throw this.#misfit(NONE);
    for (const offset of this.deaths.splice(0, count)) this.#remove(this.get(offset)!);
    this.letters.written += count;
    this.totals.dead += count - lost;
    this.totals.lost += lost;
  }

  revive(offset: number, key: number, letterOffset: number): void {
    if (offset >= this.next || this.get(offset) !== undefined) throw this.#misfit(offset);
    this.#add(newRow(offset, key, letterOffset));
    this.totals.retried++;
  }

  /**
   * A dying row stays: its letter has a number, and is written as a stub. With `keepsHeldKeys` a held row
   * with a key stays too.
   */
  trimmed(logStart: number, keepsHeldKeys: boolean): void {
    if (this.lowestOffset >= logStart) return;
    const sizeBefore = this.size;
    for (const row of this.#rows.values()) {
      if (row.offset >= logStart) break;
      const isKept = keepsHeldKeys && row.state === RowState.HELD && row.key !== NO_KEY;
      if (isKept) row.ending ||= Ending.TRIMMED;
      else if (row.state !== RowState.DYING) this.#remove(row);
    }
    if (this.size < sizeBefore) this.sweeps++;
    this.totals.lost += sizeBefore - this.size + this.#moveTo(Math.max(this.next, logStart));
  }

  // Snapshots

  write(w: Writer): void {
    w.u32(this.id);
    w.str(this.name);
    w.str(this.series);
    groupSettings.write(w, this.settings);
    w.u64(this.next);
    w.u64(this.letters.written);
    totalsCodec.write(w, this.totals);
    retryProgress.write(w, this.letters.progress);
    w.u32(this.size);
    for (const row of this.rows()) rowCodec.write(w, row);
    w.u32(this.deaths.length);
    for (const offset of this.deaths) w.u64(offset);
  }

  static read(r: Reader): GroupRows {
    const id = r.u32('id');
    const name = r.str('name');
    const series = r.str('series');
    const group = new GroupRows(id, name, series, plainConfig(groupSettings.read(r)), r.u64('next'));
    group.letters.written = r.u64('letters_written');
    Object.assign(group.totals, totalsCodec.read(r));
    group.letters.progress = retryProgress.read(r);
    // Over a new row, so that all rows have one shape.
    for (let left = r.u32('rows'); left > 0; left--) {
      group.#add(Object.assign(newRow(0, NO_KEY, NONE), rowCodec.read(r)));
    }
    for (let left = r.u32('deaths'); left > 0; left--) group.deaths.push(r.u64('offset'));
    return group;
  }

  /** Its part of the section of active version 3. */
  writeLater(w: Writer): void {
    const { config, firstConfig, totals } = this;
    const rows = [...this.rows()].filter(({ dueAt, ending }) => dueAt !== 0 || ending !== Ending.NONE);
    laterCodec.write(w, { config, firstConfig, ...totals, canceledAhead: [...this.canceledAhead], rows });
    this.letters.writeLater(w);
  }

  readLater(r: Reader): void {
    const { config, firstConfig, canceledAhead, rows, ...totals } = laterCodec.read(r);
    this.config = config;
    this.firstConfig = firstConfig;
    Object.assign(this.totals, totals);
    for (const offset of canceledAhead) this.canceledAhead.add(offset);
    for (const later of rows) Object.assign(this.#living(later.offset), later);
    this.letters.readLater(r);
  }

  /** Returns how many records it passes that are not counted yet. */
  #moveTo(next: number): number {
    let passed = next - this.next;
    for (const offset of this.canceledAhead) if (offset < next && this.canceledAhead.delete(offset)) passed--;
    this.next = next;
    return passed;
  }

  #cancel(row: Row): void {
    if (row.state === RowState.HELD) {
      row.ending = Ending.CANCELED;
      return;
    }
    this.#remove(row);
    this.totals.canceled++;
  }

  /** Its attempt does not count. */
  #takeBack(offset: number, state: RowState): Row {
    const row = this.#living(offset);
    if (row.attempts === 0) throw this.#misfit(offset);
    this.#setState(row, state);
    row.isGivenBack = true;
    row.attempts--;
    return row;
  }

  #fail({ offset, isExpiry, error }: Failure, state: RowState): Row {
    const row = this.#living(offset);
    this.#setState(row, state);
    this.longErrorsLength += lengthIfLong(error) - lengthIfLong(row.error);
    row.error = error;
    row.isSuspect = isExpiry;
    row.isGivenBack = !isExpiry;
    if (isExpiry) this.totals.expiredLeases++;
    return row;
  }

  #living(offset: number): Row {
    const row = this.get(offset);
    if (row === undefined || row.state === RowState.DYING) throw this.#misfit(offset);
    return row;
  }

  #misfit(offset: number): StateError {
    return new StateError('BAD_ENTRY', `a change of group ${this.name} does not fit its record ${offset}`);
  }

  #setState(row: Row, state: RowState): void {
    this.counts[row.state]!--;
    this.counts[state]!++;
    row.state = state;
    row.dueAt = 0;
  }

  #add(row: Row): void {
    (row.letterOffset === NONE ? this.#rows : this.#retried).set(row.offset, row);
    this.counts[row.state]!++;
    this.longErrorsLength += lengthIfLong(row.error);
  }

  #remove(row: Row): void {
    (row.letterOffset === NONE ? this.#rows : this.#retried).delete(row.offset);
    this.counts[row.state]!--;
    this.longErrorsLength -= lengthIfLong(row.error);
    if (row.offset === this.#lowest) this.#lowest = NONE;
  }
}

function lengthIfLong({ length }: string): number {
  return length > SHORT_ERROR_SIZE_MAX ? length : 0;
}

function newRow(offset: number, key: number, letterOffset: number): Row {
  return {
    offset,
    key,
    letterOffset,
    state: RowState.WAITING,
    attempts: 0,
    claim: 0,
    ms: 0,
    isGivenBack: false,
    isSuspect: false,
    error: '',
    dueAt: 0,
    ending: Ending.NONE,
  };
}
