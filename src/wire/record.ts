// Records inside an uncompressed batch body (docs/protocol.md §7): writes one, reads them in turn without
// an object per record, and turns what an application gives into bytes. Only readers check what lies
// inside a record; the server checks lengths, flags and number (checkRecords in batch.ts).
import { types } from 'node:util';
import { assert } from './assert.ts';
import { decodeName, isUtf8Range, readU16, readU32, readU64, writeU32, writeU64 } from './bytes.ts';
import type { Writer } from './bytes.ts';
import { RECORD_FIXED_SIZE, RECORD_KEY_SIZE_MAX, U16_MAX, U64_MAX } from './limits.ts';

export const RECORD_KEY = 1;
export const RECORD_HEADERS = 2;
export const RECORD_NULL_VALUE = 4;
const RECORD_FLAGS_KNOWN = RECORD_KEY | RECORD_HEADERS | RECORD_NULL_VALUE;
const NO_BYTES = /* @__PURE__ */ Buffer.alloc(0);

/** A record whose parts are bytes of a length that fits: see recordBytes. */
export interface RecordBytes {
  readonly value: Uint8Array | null;
  readonly key?: Uint8Array | null | undefined;
  readonly headers?: readonly (readonly [string, Uint8Array])[] | undefined;
  readonly clientTime?: number | undefined;
}

/** Bytes that encodeRecord will write. */
export function recordSize(record: RecordBytes): number {
  let size = 4 + RECORD_FIXED_SIZE + (record.value?.length ?? 0);
  if (record.key != null) size += 2 + record.key.length;
  if (record.headers !== undefined) {
    size += 2;
    for (const header of record.headers) size += 4 + Buffer.byteLength(header[0], 'utf8') + header[1].length;
  }
  return size;
}

/** Appends one record. */
export function encodeRecord(w: Writer, record: RecordBytes): void {
  const { value, key, headers, clientTime = 0 } = record;
  assert(clientTime >= 0 && clientTime <= U64_MAX, 'client time is a u64');
  const at = w.reserve(4 + RECORD_FIXED_SIZE);
  let flags = value === null ? RECORD_NULL_VALUE : 0;
  if (key != null) {
    flags |= RECORD_KEY;
    w.u16(key.length);
    w.raw(key);
  }
  if (headers !== undefined) {
    flags |= RECORD_HEADERS;
    encodeHeaders(w, headers);
  }
  if (value !== null) w.raw(value);
  const buffer = w.buffer;
  writeU32(buffer, at, w.length - at - 4);
  buffer[at + 4] = flags;
  writeU64(buffer, at + 5, clientTime);
}

function encodeHeaders(w: Writer, headers: readonly (readonly [string, Uint8Array])[]): void {
  w.u16(headers.length);
  for (const { 0: name, 1: value } of headers) {
    w.str(name);
    w.u16(value.length);
    w.raw(value);
  }
}

/**
 * Reads the records of one body in turn. After `next()` returned true the fields describe one record, as
 * ranges of `buffer`. When it returned false, `corrupt` tells a broken body from its end.
 */
export class RecordReader {
  buffer: Buffer = NO_BYTES;
  flags = 0;
  /** Unix ms as the producer said; 0 = unset. */
  clientTime = 0;
  /** −1 = no key. */
  keyStart = -1;
  keyEnd = -1;
  /** Range of the headers' elements, after their count. */
  headersStart = 0;
  headersEnd = 0;
  headersCount = 0;
  /** −1 = null. */
  valueStart = -1;
  valueEnd = -1;
  corrupt = false;

  #position = 0;
  #end = 0;

  reset(buffer: Buffer, start: number, end: number): this {
    this.buffer = buffer;
    this.#position = start;
    this.#end = end;
    this.corrupt = false;
    return this;
  }

  /** Moves to the next record. */
  next(): boolean {
    if (this.corrupt || this.#position === this.#end) return false;
    const at = this.#position;
    const left = this.#end - at;
    if (left < 4 + RECORD_FIXED_SIZE) return this.#fail();
    const size = readU32(this.buffer, at);
    if (size < RECORD_FIXED_SIZE || size > left - 4) return this.#fail();
    const recordEnd = at + 4 + size;
    const flags = this.buffer[at + 4]!;
    this.flags = flags;
    this.clientTime = readU64(this.buffer, at + 5);
    if ((flags & ~RECORD_FLAGS_KNOWN) !== 0) return this.#fail();
    if (this.clientTime < 0 || this.clientTime > U64_MAX) return this.#fail();

    let cursor = at + 4 + RECORD_FIXED_SIZE;
    this.keyStart = this.keyEnd = -1;
    if ((flags & RECORD_KEY) !== 0) {
      this.keyStart = cursor + 2;
      cursor = this.#sized(cursor, recordEnd);
      this.keyEnd = cursor;
    }
    this.headersCount = 0;
    if ((flags & RECORD_HEADERS) !== 0 && cursor >= 0) cursor = this.#passHeaders(cursor, recordEnd);
    if (cursor < 0) return this.#fail();
    const isNull = (flags & RECORD_NULL_VALUE) !== 0;
    if (isNull && cursor !== recordEnd) return this.#fail();
    this.valueStart = isNull ? -1 : cursor;
    this.valueEnd = isNull ? -1 : recordEnd;
    this.#position = recordEnd;
    return true;
  }

  /** A view; null when there is none. */
  value(): Buffer | null {
    return this.valueStart < 0 ? null : this.buffer.subarray(this.valueStart, this.valueEnd);
  }

  /** A view; null when there is none. */
  key(): Buffer | null {
    return this.keyStart < 0 ? null : this.buffer.subarray(this.keyStart, this.keyEnd);
  }

  /** Names and views of the values, in order; names may repeat. */
  headers(): [string, Buffer][] {
    const list = new Array<[string, Buffer]>(this.headersCount);
    let at = this.headersStart;
    for (let i = 0; i < this.headersCount; i++) {
      const nameEnd = at + 2 + readU16(this.buffer, at);
      const valueEnd = nameEnd + 2 + readU16(this.buffer, nameEnd);
      list[i] = [decodeName(this.buffer, at + 2, nameEnd), this.buffer.subarray(nameEnd + 2, valueEnd)];
      at = valueEnd;
    }
    return list;
  }

  #passHeaders(at: number, end: number): number {
    if (end - at < 2) return -1;
    const count = readU16(this.buffer, at);
    let cursor = at + 2;
    this.headersStart = cursor;
    for (let i = 0; i < count; i++) {
      const nameStart = cursor + 2;
      const nameEnd = this.#sized(cursor, end);
      if (nameEnd < 0 || !isUtf8Range(this.buffer, nameStart, nameEnd)) return -1;
      cursor = this.#sized(nameEnd, end);
      if (cursor < 0) return -1;
    }
    this.headersEnd = cursor;
    this.headersCount = count;
    return cursor;
  }

  /** End of a u16-sized value at `at`, or −1 when it does not lie before `end`. */
  #sized(at: number, end: number): number {
    if (end - at < 2) return -1;
    const next = at + 2 + readU16(this.buffer, at);
    return next <= end ? next : -1;
  }

  #fail(): false {
    this.corrupt = true;
    return false;
  }
}

// What an application gives. Each field is read once, and any other kind of value is refused here:
// a slip must not be stored as a record of other bytes.

/** Bytes, or a text that is stored as UTF-8. */
export type BytesInput = Uint8Array | string;

/** A record as an application gives it. Its bytes are copied: a buffer may be used again at once. */
export interface RecordInput {
  /** null is a value of its own (a tombstone), not an empty one. */
  readonly value: BytesInput | null;
  /** At most 65,535 bytes. */
  readonly key?: BytesInput | null | undefined;
  /** At most 65,535; each name and value at most 65,535 bytes. */
  readonly headers?: readonly (readonly [string, BytesInput])[] | undefined;
  /** Unix ms; 0 or absent = unset. */
  readonly clientTime?: number | undefined;
}

/** The fields of a record to write and of one that was read, so that a record read can be written again as it is. */
const FIELDS: ReadonlySet<string> = new Set(['value', 'key', 'headers', 'clientTime', 'offset', 'appendTime', 'term', 'copy']);

/** @throws TypeError, or RangeError for a part that is too long; both name the field. */
export function recordBytes(record: RecordInput): RecordBytes {
  if (typeof record !== 'object' || record === null || Array.isArray(record) || ArrayBuffer.isView(record)) {
    throw refused('record', record, "an object such as { value: 'text' }");
  }
  for (const name in record) {
    if (!FIELDS.has(name)) throw new ArgumentError(`a record has no "${name}"; expected value, key, headers and clientTime`);
  }
  const { value, key, headers, clientTime } = record;
  return {
    value: value === null ? null : bytesOf('value', value, 'a string, a Uint8Array or null'),
    key: key == null ? null : keyBytes(key),
    headers: headers === undefined ? undefined : headerBytes(headers),
    clientTime: clientTime === undefined ? 0 : checkNumber('clientTime', clientTime),
  };
}

/** The bytes of a text or a Uint8Array. @throws TypeError naming `field` */
export function bytesOf(field: string, given: unknown, expected = 'a string or a Uint8Array'): Uint8Array {
  if (typeof given === 'string') return Buffer.from(checkText(field, given));
  // Not instanceof: an array of another realm (a vm, Jest) is a Uint8Array too.
  if (!types.isUint8Array(given)) throw refused(field, given, expected);
  if (given.length === 0 && isDetached(given)) {
    throw new ArgumentError(`${field} is not accepted: its memory was transferred to another thread`);
  }
  return given;
}

/** A string that UTF-8 can hold. @throws TypeError naming `field` */
export function checkText(field: string, given: unknown): string {
  if (typeof given !== 'string') throw refused(field, given, 'a string');
  if (!given.isWellFormed()) throw new ArgumentError(`${field} is not accepted: it contains half of a surrogate pair, which is no character`);
  return given;
}

/** A whole number. @throws TypeError naming `field` */
export function checkNumber(field: string, given: unknown, max: number = U64_MAX, min = 0): number {
  if (Number.isSafeInteger(given) && (given as number) >= min && (given as number) <= max) return given as number;
  throw refused(field, given, `a whole number from ${min} to ${max}`);
}

/** An argument has the wrong form. Its own class tells this error of the caller from a bug in sidelog. */
export class ArgumentError extends TypeError {}

/** An argument exceeds a limit, which the message states. */
export class ArgumentSizeError extends RangeError {}

/** The TypeError for an argument of a wrong kind. */
export function refused(field: string, given: unknown, expected: string): TypeError {
  return new ArgumentError(`${field} is not accepted: expected ${expected}, got ${shown(given)}`);
}

function keyBytes(key: unknown): Uint8Array {
  const bytes = bytesOf('key', key, 'a string, a Uint8Array or null');
  if (bytes.length > RECORD_KEY_SIZE_MAX) throw tooLong('key', bytes.length);
  return bytes;
}

function headerBytes(headers: unknown): [string, Uint8Array][] {
  if (!Array.isArray(headers)) throw refused('headers', headers, 'a list of [name, value]');
  if (headers.length > U16_MAX) throw new ArgumentSizeError(`headers: ${headers.length} are too many; at most 65,535`);
  const list = new Array<[string, Uint8Array]>(headers.length);
  for (let i = 0; i < list.length; i++) {
    const header: unknown = headers[i];
    const labels = FIRST_HEADER_LABELS[i] ?? labelsOfHeader(i);
    if (!Array.isArray(header) || header.length !== 2) throw refused(labels.pair, header, '[name, value]');
    const name = checkText(labels.name, header[0]);
    const value = bytesOf(labels.value, header[1]);
    // A UTF-16 code unit takes at most 3 bytes.
    const size = Math.max(name.length * 3 > U16_MAX ? Buffer.byteLength(name) : 0, value.length);
    if (size > U16_MAX) throw tooLong(labels.pair, size);
    list[i] = [name, value];
  }
  return list;
}

/** Building these names for error messages would cost more than checking the header. */
const FIRST_HEADER_LABELS = /* @__PURE__ */ Array.from({ length: 16 }, (_, i) => labelsOfHeader(i));

function labelsOfHeader(i: number): { pair: string; name: string; value: string } {
  return { pair: `headers[${i}]`, name: `headers[${i}][0]`, value: `headers[${i}][1]` };
}

function tooLong(field: string, size: number): RangeError {
  return new ArgumentSizeError(`${field} has ${size} bytes; at most 65,535`);
}

/** Detached memory looks like an empty array, and would be stored as one. */
function isDetached(array: Uint8Array): boolean {
  try {
    return new Uint8Array(array.buffer).length < 0;
  } catch {
    return true;
  }
}

/** A value for a message: what it is, and what it holds if that is short. */
function shown(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (typeof value === 'string') return JSON.stringify(value.length > 60 ? `${value.slice(0, 60)}…` : value);
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value === 'function') return 'a function';
  if (typeof value !== 'object') return String(value);
  // Not its constructor's name: that may be anything, and throw.
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  return Array.isArray(value) ? 'an array' : kind === 'Object' ? 'an object' : `a value of type ${kind}`;
}
