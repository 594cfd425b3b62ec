// The replicated state of one group: `next`, the first offset that it has not looked at, and one row for each
// open record below it. What lies below `next` without a row is done, dead or lost.
//
// Invariant: a row leaves only by being counted as one of these three.
import type { Reader, Writer } from '../../wire/bytes.ts';
import type { GroupSettings } from '../../wire/groups.ts';
import { RowState } from '../../wire/groups.ts';
import type { Values } from '../../wire/layout.ts';
import { oneOf, str, struct, u16, u32, u64, u64OrNone } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import { StateError } from '../control.ts';
import type { RetryProgress } from './group-changes.ts';
import { bool, groupSettings, retryProgress } from './group-changes.ts';

/** The key hash of a record that has no key, and of every record in a group without order by key. */
export const NO_KEY = 0;

export type Row = Values<typeof rowCodec>;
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

export type Totals = Values<typeof totalsCodec>;
const totalsCodec = struct({
  attempts: u64,
  redeliveries: u64,
  expiredLeases: u64,
  done: u64,
  dead: u64,
  lost: u64,
  retried: u64,
});

export class GroupRows {
  readonly id: number;
  readonly name: string;
  /** Marks its dead letters. No other group has it, and it stays when the log gets another log_uid. */
  readonly series: string;
  readonly settings: GroupSettings;
  next: number;
  totals: Totals = { attempts: 0, redeliveries: 0, expiredLeases: 0, done: 0, dead: 0, lost: 0, retried: 0 };
  retry: RetryProgress = { logUid: '', offset: 0, number: 0 };
  /** The offsets of the dying rows, in the order in which their letters are written. */
  readonly deaths: number[] = [];
  /** Letters that are written, and so the number of the first of `deaths`. */
  buried = 0;
  /** Rows by `RowState`. */
  readonly counts = [0, 0, 0, 0, 0];
  /** Rises when a trim has removed rows. It is no part of the state. */
  trims = 0;
  /** In the order of their offsets. */
  readonly #rows = new Map<number, Row>();
  /** Rows that point at dead letters. They need nothing of the log, so no trim concerns them. */
  readonly #retried = new Map<number, Row>();
  /** The first of `#rows`; NONE = not known. */
  #lowest = NONE;

  constructor(id: number, name: string, series: string, settings: GroupSettings, next: number) {
    this.id = id;
    this.name = name;
    this.series = series;
    this.settings = settings;
    this.next = next;
  }

  get size(): number {
    return this.#rows.size + this.#retried.size;
  }

  /** The lowest offset of the log that the group still needs. */
  get lowestOffset(): number {
    if (this.#rows.size === 0) return this.next;
    if (this.#lowest === NONE) this.#lowest = this.#rows.keys().next().value!;
    return this.#lowest;
  }

  /** Records that are neither done, dead nor lost, in a log that ends at `nextOffset`. */
  backlog(nextOffset: number): number {
    return this.size + Math.max(0, nextOffset - this.next);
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

  open(count: number, keys: readonly number[]): void {
    for (let i = 0; i < count; i++) this.#add(newRow(this.next++, keys[i] ?? NO_KEY, NONE));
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

  done(offset: number): void {
    this.#remove(this.#living(offset));
    this.totals.done++;
  }

  release(offset: number): void {
    const row = this.#living(offset);
    if (row.attempts === 0) throw this.#misfit(offset);
    this.#setState(row, RowState.WAITING);
    row.isGivenBack = true;
    row.attempts--;
  }

  delay(offset: number, isExpiry: boolean, error: string, delayMs: number): void {
    this.#fail(offset, RowState.DELAYED, isExpiry, error).ms = delayMs;
  }

  die(offset: number, isExpiry: boolean, error: string): void {
    this.#fail(offset, RowState.DYING, isExpiry, error);
    this.deaths.push(offset);
  }

  lettersWritten(count: number, lost: number): void {
    if (count > this.deaths.length || lost > count) throw this.#misfit(NONE);
    for (const offset of this.deaths.splice(0, count)) this.#remove(this.get(offset)!);
    this.buried += count;
    this.totals.dead += count - lost;
    this.totals.lost += lost;
  }

  revive(offset: number, key: number, letterOffset: number): void {
    if (offset >= this.next || this.get(offset) !== undefined) throw this.#misfit(offset);
    this.#add(newRow(offset, key, letterOffset));
    this.totals.retried++;
  }

  /** A dying row stays: its letter has a number, and is written as a stub. */
  trimmed(logStart: number): void {
    if (this.lowestOffset >= logStart) return;
    const sizeBefore = this.size;
    for (const row of this.#rows.values()) {
      if (row.offset >= logStart) break;
      if (row.state !== RowState.DYING) this.#remove(row);
    }
    if (this.size < sizeBefore) this.trims++;
    this.totals.lost += sizeBefore - this.size + Math.max(0, logStart - this.next);
    this.next = Math.max(this.next, logStart);
  }

  // Snapshots

  write(w: Writer): void {
    w.u32(this.id);
    w.str(this.name);
    w.str(this.series);
    groupSettings.write(w, this.settings);
    w.u64(this.next);
    w.u64(this.buried);
    totalsCodec.write(w, this.totals);
    retryProgress.write(w, this.retry);
    w.u32(this.size);
    for (const row of this.rows()) rowCodec.write(w, row);
    w.u32(this.deaths.length);
    for (const offset of this.deaths) w.u64(offset);
  }

  static read(r: Reader): GroupRows {
    const id = r.u32('id');
    const name = r.str('name');
    const series = r.str('series');
    const group = new GroupRows(id, name, series, groupSettings.read(r), r.u64('next'));
    group.buried = r.u64('buried');
    group.totals = totalsCodec.read(r);
    group.retry = retryProgress.read(r);
    // Over a new row, so that all rows have one shape.
    for (let left = r.u32('rows'); left > 0; left--) {
      group.#add(Object.assign(newRow(0, NO_KEY, NONE), rowCodec.read(r)));
    }
    for (let left = r.u32('deaths'); left > 0; left--) group.deaths.push(r.u64('offset'));
    return group;
  }

  #fail(offset: number, state: RowState, isExpiry: boolean, error: string): Row {
    const row = this.#living(offset);
    this.#setState(row, state);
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
  }

  #add(row: Row): void {
    (row.letterOffset === NONE ? this.#rows : this.#retried).set(row.offset, row);
    this.counts[row.state]!++;
  }

  #remove(row: Row): void {
    (row.letterOffset === NONE ? this.#rows : this.#retried).delete(row.offset);
    this.counts[row.state]!--;
    if (row.offset === this.#lowest) this.#lowest = NONE;
  }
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
  };
}
