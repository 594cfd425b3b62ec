// The rows of a group in offset order. A group with many rows keeps the fields of further rows in one buffer
// outside the JavaScript heap, because a leader has each row twice. The first rows are plain objects, which are
// faster.
//
// Invariant: a position in a buffer is never reused. A row therefore behaves like a plain object: it keeps its
// identity when the rows move to a new buffer, and it keeps its last values after it is deleted.
import { NONE } from '../../../wire/limits.ts';
import type { Row } from './group-rows.ts';
import { OffsetList } from './offset-list.ts';

const AT_OFFSET = 0;
const AT_KEY = 8;
const AT_CLAIM = 16;
const AT_DUE_AT = 24;
const AT_MS = 32;
const AT_ATTEMPTS = 36;
const AT_INTERRUPTED = 38;
const AT_STATE = 40;
const AT_ENDING = 41;
const AT_GIVEN_BACK = 42;
const AT_SUSPECT = 43;
const ROW_SIZE = 44;

const PLAIN_ROWS_MAX = 2_048;
/** A new buffer has spare room for 50% more rows, and for at least this many. */
const SPARE_ROWS_MIN = 64;
const NO_ROWS = new DataView(new ArrayBuffer(0));

export class PackedRows extends OffsetList<Row> {
  #view = NO_ROWS;
  #usedSize = 0;

  /** Adds `fields` or a copy of it. The row must not point at a dead letter. */
  override add(fields: Row): void {
    super.add(this.size < PLAIN_ROWS_MAX ? fields : this.#pack(fields));
  }

  #pack(fields: Row): Row {
    if (this.#usedSize === this.#view.byteLength) this.#moveToNewBuffer();
    const row = new PackedRow(this.#view, this.#usedSize, fields);
    this.#usedSize += ROW_SIZE;
    return row;
  }

  override delete(offset: number): void {
    super.delete(offset);
    const isMostlyUnused = this.#view !== NO_ROWS && this.#view.byteLength > 4 * this.#wantedSize;
    if (isMostlyUnused) this.#moveToNewBuffer();
  }

  get #wantedSize(): number {
    return (this.size + Math.max(SPARE_ROWS_MIN, this.size >> 1)) * ROW_SIZE;
  }

  #moveToNewBuffer(): void {
    this.#view = new DataView(new ArrayBuffer(this.#wantedSize));
    this.#usedSize = 0;
    for (const row of this.values()) {
      if (!(row instanceof PackedRow)) continue;
      row.moveTo(this.#view, this.#usedSize);
      this.#usedSize += ROW_SIZE;
    }
  }
}

/** The fields are accessors, so the spread syntax does not copy them. */
class PackedRow implements Row {
  error: string;
  #view: DataView;
  #start: number;

  constructor(view: DataView, start: number, fields: Row) {
    this.#view = view;
    this.#start = start;
    this.error = fields.error;
    this.offset = fields.offset;
    this.key = fields.key;
    this.claim = fields.claim;
    this.dueAt = fields.dueAt;
    this.ms = fields.ms;
    this.attempts = fields.attempts;
    this.state = fields.state;
    this.ending = fields.ending;
    this.isGivenBack = fields.isGivenBack;
    this.isSuspect = fields.isSuspect;
    this.wasInterrupted = fields.wasInterrupted;
  }

  moveTo(view: DataView, start: number): void {
    for (let at = 0; at < ROW_SIZE; at += 4) view.setInt32(start + at, this.#view.getInt32(this.#start + at));
    this.#view = view;
    this.#start = start;
  }

  get letterOffset(): number {
    return NONE;
  }

  get offset(): number {
    return this.#view.getFloat64(this.#start + AT_OFFSET);
  }

  set offset(value: number) {
    this.#view.setFloat64(this.#start + AT_OFFSET, value);
  }

  get key(): number {
    return this.#view.getFloat64(this.#start + AT_KEY);
  }

  set key(value: number) {
    this.#view.setFloat64(this.#start + AT_KEY, value);
  }

  get claim(): number {
    return this.#view.getFloat64(this.#start + AT_CLAIM);
  }

  set claim(value: number) {
    this.#view.setFloat64(this.#start + AT_CLAIM, value);
  }

  get dueAt(): number {
    return this.#view.getFloat64(this.#start + AT_DUE_AT);
  }

  set dueAt(value: number) {
    this.#view.setFloat64(this.#start + AT_DUE_AT, value);
  }

  get ms(): number {
    return this.#view.getUint32(this.#start + AT_MS);
  }

  set ms(value: number) {
    this.#view.setUint32(this.#start + AT_MS, value);
  }

  get attempts(): number {
    return this.#view.getUint16(this.#start + AT_ATTEMPTS);
  }

  set attempts(value: number) {
    this.#view.setUint16(this.#start + AT_ATTEMPTS, value);
  }

  get state(): Row['state'] {
    return this.#view.getUint8(this.#start + AT_STATE) as Row['state'];
  }

  set state(value: Row['state']) {
    this.#view.setUint8(this.#start + AT_STATE, value);
  }

  get ending(): Row['ending'] {
    return this.#view.getUint8(this.#start + AT_ENDING) as Row['ending'];
  }

  set ending(value: Row['ending']) {
    this.#view.setUint8(this.#start + AT_ENDING, value);
  }

  get isGivenBack(): boolean {
    return this.#view.getUint8(this.#start + AT_GIVEN_BACK) !== 0;
  }

  set isGivenBack(value: boolean) {
    this.#view.setUint8(this.#start + AT_GIVEN_BACK, Number(value));
  }

  get isSuspect(): boolean {
    return this.#view.getUint8(this.#start + AT_SUSPECT) !== 0;
  }

  set isSuspect(value: boolean) {
    this.#view.setUint8(this.#start + AT_SUSPECT, Number(value));
  }

  get wasInterrupted(): boolean {
    return this.#view.getUint8(this.#start + AT_INTERRUPTED) !== 0;
  }

  set wasInterrupted(value: boolean) {
    this.#view.setUint8(this.#start + AT_INTERRUPTED, Number(value));
  }
}
