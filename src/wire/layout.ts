// Payload layouts as tables (docs/protocol.md §1): fields in wire order, then an ext block of TLVs, then perhaps
// raw bytes. messages.ts has the tables; this file reads and writes them. An error names a field by its key, in
// snake_case. The server reads PRODUCE in produce-view.ts instead.
import { assert } from './assert.ts';
import { Reader, readList, readU16, writeList, Writer, unpooled } from './bytes.ts';
import type { Codec } from './bytes.ts';
import { ErrorCode, FieldError } from './errors.ts';
import type { ErrorOptions } from './errors.ts';
import { EXT_SIZE_MAX, FRAME_HEADER_SIZE, LIST_LENGTH_MAX, NAME_SIZE_MAX } from './limits.ts';

/** One field. `sofar` holds the fields read before it, for one that depends on another. */
export interface Field<T> {
  write(w: Writer, value: T): void;
  read(r: Reader, field: string, sofar: Record<string, unknown>): T;
}

/** One known TLV of a layout; `critical` says whether it is sent as critical. */
export interface Tlv<T> {
  readonly type: number;
  readonly critical: boolean;
  write(w: Writer, value: T): void;
  /** Reads the value; the reader ends where the value ends, and all of it must be used. */
  read(r: Reader, field: string): T;
}

type ValueOf<F> = F extends Field<infer T> ? T : F extends Tlv<infer T> ? T : never;
/** A reserved byte is written and checked, but is no value. */
type FieldsOf<F> = { [K in Exclude<keyof F, 'reserved'>]: ValueOf<F[K]> };
type TlvsOf<X> = { [K in keyof X]?: ValueOf<X[K]> | undefined };
type Fields = Record<string, Field<any>>;
type TlvTable = Record<string, Tlv<any>>;

/** The values of a layout, a struct or a list. */
export type Values<L> = L extends Codec<infer T> ? T : never;

export interface Layout<T> extends Codec<T> {
  /** `grease` ≠ 0 adds an empty TLV of that type, which receivers must ignore. */
  write(w: Writer, value: T, grease?: number): void;
}

/** A whole request: the fields, an ext with `tlvs`, nothing after it. */
export function layout<F extends Fields, X extends TlvTable = {}>(
  fields: F,
  tlvs: X = {} as X,
): Layout<FieldsOf<F> & TlvsOf<X>> {
  return untilEnd(headOf(fields, tlvs, false));
}

/** A whole answer: like layout, but unknown TLVs in it are ignored, critical or not. */
export function answer<F extends Fields, X extends TlvTable = {}>(
  fields: F,
  tlvs: X = {} as X,
): Layout<FieldsOf<F> & TlvsOf<X>> {
  return untilEnd(headOf(fields, tlvs, true));
}

/** A whole request with raw bytes after the ext, under the key `tail` (a view). */
export function layoutWithTail<F extends Fields, X extends TlvTable, K extends string>(
  fields: F,
  tlvs: X,
  tail: K,
): Layout<FieldsOf<F> & TlvsOf<X> & Record<K, Buffer>> {
  return withTail(headOf(fields, tlvs, false), tail);
}

/** The same for an answer. */
export function answerWithTail<F extends Fields, X extends TlvTable, K extends string>(
  fields: F,
  tlvs: X,
  tail: K,
): Layout<FieldsOf<F> & TlvsOf<X> & Record<K, Buffer>> {
  return withTail(headOf(fields, tlvs, true), tail);
}

function untilEnd<T>(head: Layout<T>): Layout<T> {
  return {
    write: head.write,
    read(r) {
      const values = head.read(r);
      r.expectEnd();
      return values;
    },
  };
}

function withTail<T, K extends string>(head: Layout<T>, tail: K): Layout<T & Record<K, Buffer>> {
  return {
    write(w, value, grease) {
      head.write(w, value, grease);
      w.raw(value[tail]);
    },
    read(r) {
      const values = head.read(r) as Record<string, unknown>;
      values[tail] = r.rest();
      return values as T & Record<K, Buffer>;
    },
  };
}

function headOf<F extends Fields, X extends TlvTable>(
  fields: F,
  tlvs: X,
  isAnswer: boolean,
): Layout<FieldsOf<F> & TlvsOf<X>> {
  const body = struct(fields);
  const shape: ExtShape = Object.entries(tlvs).map(([key, tlv]) => ({ key, field: wireName(key), tlv }));
  return {
    write(w, value, grease) {
      body.write(w, value);
      writeExt(w, shape, value, grease);
    },
    read(r) {
      const values = body.read(r);
      readExt(r, shape, values, isAnswer);
      return values as FieldsOf<F> & TlvsOf<X>;
    },
  };
}

/** Fields one after the other, without an ext, such as an element of a list. */
export function struct<F extends Fields>(fields: F): Codec<FieldsOf<F>> {
  // Built at first use, because a process declares hundreds of layouts at startup and uses few of them.
  let table: FieldTable | null = null;
  return {
    write(w, value) {
      const values = value as Record<string, unknown>;
      table ??= tableOf(fields);
      for (const { key, field } of table) field.write(w, values[key]);
    },
    read(r) {
      const values: Record<string, unknown> = {};
      table ??= tableOf(fields);
      for (const { key, field, name } of table) {
        const value = field.read(r, name, values);
        if (key !== 'reserved') values[key] = value;
      }
      return values as FieldsOf<F>;
    },
  };
}

type FieldTable = { readonly key: string; readonly field: Field<unknown>; readonly name: string }[];

function tableOf(fields: Fields): FieldTable {
  return Object.entries(fields).map(([key, field]) => ({ key, field, name: wireName(key) }));
}

type CodecTable = Record<number, Codec<any>>;
/** The values of a table of codecs, each with its number under the key `Tag`. */
export type Variant<Tag extends string, Table extends CodecTable> = {
  [N in keyof Table]: Readonly<Record<Tag, N> & Values<Table[N]>>;
}[keyof Table];

/** A u8 under the key `tag`, followed by the fields that `table` has for that number. */
export function variants<Tag extends string, Table extends CodecTable>(
  tag: Tag,
  table: Table,
): Codec<Variant<Tag, Table>> {
  return {
    write(w, value) {
      const number = value[tag] as number;
      w.u8(number);
      table[number]!.write(w, value);
    },
    read(r) {
      const number = r.u8(tag);
      const value = table[number]?.read(r);
      if (value === undefined) throw new FieldError(tag);
      value[tag] = number;
      return value;
    },
  };
}

function wireName(key: string): string {
  return key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

export const u8: Field<number> = { write: (w, v) => w.u8(v), read: (r, field) => r.u8(field) };
export const u16: Field<number> = { write: (w, v) => w.u16(v), read: (r, field) => r.u16(field) };
export const u32: Field<number> = { write: (w, v) => w.u32(v), read: (r, field) => r.u32(field) };
export const u64: Field<number> = { write: (w, v) => w.u64(v), read: (r, field) => r.u64(field) };
/** NONE = −1. */
export const u64OrNone: Field<number> = { write: (w, v) => w.u64(v), read: (r, field) => r.u64OrNone(field) };
export const str: Field<string> = { write: (w, v) => w.str(v), read: (r, field) => r.str(field) };
/** u32 length and bytes; read as a view. */
export const bytes: Field<Buffer> = { write: (w, v) => w.bytes(v), read: (r, field) => r.bytes(field) };
/** The same, read as a copy for state that outlives its entry. */
export const keptBytes: Field<Buffer> = { write: bytes.write, read: (r, field) => unpooled(r.bytes(field)) };
/** 16 bytes; read as a copy, because ids often outlive their message. */
export const id16: Field<Buffer> = { write: (w, v) => w.id16(v), read: (r, field) => unpooled(r.id16(field)) };

/** The same as 32 hexadecimal digits. */
export const hexId: Field<string> = {
  write: (w, hex) => w.id16(Buffer.from(hex, 'hex')),
  read: (r, field) => r.id16(field).toString('hex'),
};
/** A u8 in which any value other than 0 is true. */
export const bool: Field<boolean> = { write: (w, v) => w.u8(Number(v)), read: (r, field) => r.u8(field) !== 0 };

/** Bytes of at most `max`, else INVALID_ARGUMENT with the limit. */
export function bytesUpTo(max: number): Field<Buffer> {
  return {
    write: (w, v) => w.bytes(v),
    read(r, field) {
      const value = r.bytes(field);
      if (value.length > max) throw new FieldError(field, ErrorCode.INVALID_ARGUMENT, { limit: max });
      return value;
    },
  };
}

/** A u8 with a closed set of values. */
export function oneOf<T extends number>(...allowed: T[]): Field<T> {
  return {
    write: (w, v) => w.u8(v),
    read(r, field) {
      const value = r.u8(field) as T;
      if (!allowed.includes(value)) throw new FieldError(field);
      return value;
    },
  };
}

/** A field that must also fit those before it: `faultOf` says what is wrong, or null. Only reading checks it. */
export function checked<T>(field: Field<T>, faultOf: (value: T, sofar: Record<string, unknown>) => ErrorOptions | null): Field<T> {
  return {
    write: field.write,
    read(r, wire, sofar) {
      const value = field.read(r, wire, sofar);
      const fault = faultOf(value, sofar);
      if (fault !== null) throw new FieldError(wire, ErrorCode.INVALID_ARGUMENT, fault);
      return value;
    },
  };
}

/** A u8 of flags in a request: unknown bits are an error. */
export function flags(known: number): Field<number> {
  return {
    write: (w, v) => w.u8(v),
    read(r, field) {
      const value = r.u8(field);
      if ((value & ~known) !== 0) throw new FieldError(field);
      return value;
    },
  };
}

/** A u8 of flags in an answer: a receiver must ignore unknown bits. */
export function answerFlags(known: number): Field<number> {
  return { write: (w, v) => w.u8(v), read: (r, field) => r.u8(field) & known };
}

/** A reserved u8, which must be 0; its key must be `reserved`. */
export const reserved: Field<0> = {
  write: (w) => w.u8(0),
  read(r, field) {
    if (r.u8(field) !== 0) throw new FieldError(field);
    return 0;
  },
};

/** The name of a log, position or producer: 1–200 of `[A-Za-z0-9._-]`, not starting with a dot. */
export const name: Field<string> = {
  write: (w, v) => w.str(v),
  read(r, field) {
    const size = r.u16(field);
    const at = r.skip(size, field);
    if (!isNameRange(r.buffer, at, at + size)) {
      const limit = size > NAME_SIZE_MAX ? NAME_SIZE_MAX : undefined;
      throw new FieldError(field, ErrorCode.INVALID_ARGUMENT, { limit });
    }
    return r.buffer.toString('latin1', at, at + size);
  },
};

/** A u64 or str that the chosen variant does not use: skipped, whatever it holds. */
export const unusedU64: Field<number> = { write: (w, v) => w.u64(v), read: (r, field) => (r.skip(8, field), 0) };
export const unusedStr: Field<string> = {
  write: (w, v) => w.str(v),
  read: (r, field) => (r.skip(r.u16(field), field), ''),
};

/** A field that counts only if `used(sofar)`; otherwise its content is ignored. */
export function usedIf<T>(used: (sofar: Record<string, unknown>) => boolean, field: Field<T>, unused: Field<T>): Field<T> {
  return {
    write: field.write,
    read: (r, wire, sofar) => (used(sofar) ? field : unused).read(r, wire, sofar),
  };
}

export function list<T>(element: Codec<T>): Field<T[]> {
  return {
    write: (w, v) => writeList(w, v, (writer, value) => element.write(writer, value)),
    read: (r, field) => readList(r, field, (reader) => element.read(reader)),
  };
}

/** A list of plain fields, such as `list str`. */
export function listOf<T>(element: Field<T>): Field<T[]> {
  return {
    write: (w, v) => writeList(w, v, (writer, value) => element.write(writer, value)),
    read: (r, field) => readList(r, field, (reader) => element.read(reader, field, {})),
  };
}

/** Encodes a nullable value as a u8 presence flag followed by the value. */
export function orNull<T>(codec: Codec<T>): Field<T | null> {
  return {
    write(w, value) {
      w.u8(Number(value !== null));
      if (value !== null) codec.write(w, value);
    },
    read: (r, field) => (r.u8(field) === 0 ? null : codec.read(r)),
  };
}

/** A TLV whose value is one field. */
export function tlv<T>(type: number, critical: boolean, field: Field<T>): Tlv<T> {
  return { type, critical, write: field.write, read: (r, wire) => field.read(r, wire, {}) };
}

/** A TLV without a value: present or not. */
export function marker(type: number, critical: boolean): Tlv<true> {
  return { type, critical, write: () => undefined, read: () => true };
}

/** True when buffer[start, end) is a valid name (docs/protocol.md §8.1). */
export function isNameRange(buffer: Uint8Array, start: number, end: number): boolean {
  const size = end - start;
  if (size < 1 || size > NAME_SIZE_MAX || buffer[start] === 0x2e) return false;
  for (let i = start; i < end; i++) {
    const c = buffer[i]!;
    const isLetterOrDigit = (c >= 0x30 && c <= 0x39) || (c >= 0x41 && c <= 0x5a) || (c >= 0x61 && c <= 0x7a);
    if (!isLetterOrDigit && c !== 0x2e && c !== 0x5f && c !== 0x2d) return false;
  }
  return true;
}

const NAME_PATTERN = /^[\w-][\w.-]*$/;

/** Applies the rule of `isNameRange` to a string, without encoding it. */
export function isNameText(text: string): boolean {
  return text.length <= NAME_SIZE_MAX && NAME_PATTERN.test(text);
}

// The ext block: a u16 byte length and TLVs `u16 type, u16 len, value`, in any order. Bit 15 of a type
// marks it critical; a known type is understood with or without the bit. An unknown critical type is
// UNSUPPORTED_FEATURE, another unknown one is ignored, and any type sent twice is INVALID_ARGUMENT.

const TLV_HEADER_SIZE = 4;
const CRITICAL = 0x8000;
const TYPE_MASK = 0x7fff;

/** GREASE type `n` of 0 … 7: 0x0A0A, 0x1A1A … 0x7A7A. They are never assigned, so receivers must ignore them. */
export function greaseType(n: number): number {
  return 0x0a0a + (n & 7) * 0x1010;
}

/** A GREASE type for about one of `every` exts, else 0; `random` is a number in [0, 1). */
export function greaseAtRandom(random: number, every: number): number {
  const n = Math.floor(random * 8 * every);
  return n < 8 ? greaseType(n) : 0;
}

/** The known TLVs of an ext: the key of the value, and `field`, its wire name. */
export type ExtShape = { readonly key: string; readonly field: string; readonly tlv: Tlv<unknown> }[];

/** Writes the TLVs whose key is set in `values`; `grease` ≠ 0 adds an empty TLV of that type. */
export function writeExt(w: Writer, shape: ExtShape, values: Record<string, unknown>, grease = w.grease): void {
  const lengthAt = w.length;
  w.u16(0);
  for (const { key, tlv } of shape) {
    const value = values[key];
    if (value === undefined) continue;
    w.u16(tlv.critical ? tlv.type | CRITICAL : tlv.type);
    const sizeAt = w.length;
    w.u16(0);
    tlv.write(w, value);
    w.patchU16(sizeAt, w.length - sizeAt - 2);
  }
  if (grease !== 0) {
    w.u16(grease);
    w.u16(0);
  }
  const size = w.length - lengthAt - 2;
  assert(size <= EXT_SIZE_MAX, 'an ext has at most 4 KiB');
  w.patchU16(lengthAt, size);
}

/**
 * Reads an ext into `into`, by the keys of `shape`. In an answer (`isAnswer`) unknown TLVs are ignored
 * even when they are critical: a client must not fail over what a newer server adds.
 */
export function readExt(r: Reader, shape: ExtShape, into: Record<string, unknown>, isAnswer = false): void {
  const size = r.u16('ext');
  if (size === 0) return;
  if (size > EXT_SIZE_MAX) throw new FieldError('ext', ErrorCode.INVALID_ARGUMENT, { limit: EXT_SIZE_MAX });
  const at = r.skip(size, 'ext');
  const tlvs = new Reader(r.buffer, at, at + size);
  const value = new Reader();
  const seen: number[] = [];
  while (tlvs.remaining > 0) {
    const typeBits = tlvs.u16('ext');
    const valueSize = tlvs.u16('ext');
    const type = typeBits & TYPE_MASK;
    noteType(seen, type);
    const valueAt = tlvs.skip(valueSize, 'ext');
    const known = shape.find(({ tlv }) => tlv.type === type);
    if (known === undefined) {
      if ((typeBits & CRITICAL) !== 0 && !isAnswer) throw new FieldError('ext', ErrorCode.UNSUPPORTED_FEATURE);
      continue;
    }
    into[known.key] = known.tlv.read(value.reset(r.buffer, valueAt, valueAt + valueSize), known.field);
    if (value.remaining > 0) throw new FieldError(known.field);
  }
}

/** Refuses a type that came before. An ext holds at most 1,024 types, so a scan is fast enough. */
function noteType(seen: number[], type: number): void {
  if (seen.includes(type)) throw new FieldError('ext');
  seen.push(type);
}

/** Where the value of TLV `type` begins in an ext that was checked before; −1 when it is not there. */
export function findTlv(buffer: Buffer, start: number, end: number, type: number): number {
  for (let at = start; at < end; at += TLV_HEADER_SIZE + readU16(buffer, at + 2)) {
    if ((readU16(buffer, at) & TYPE_MASK) === type) return at + TLV_HEADER_SIZE;
  }
  return -1;
}

// A list too long for one frame is sent as several answers (LIST_LOGS, LIST_POSITIONS with MORE).

/** Bytes of a list answer besides its elements: header, count, empty ext. */
const PAGE_OVERHEAD_SIZE = FRAME_HEADER_SIZE + 2 + 2;

/** Splits `items` so that each page's frame has at most `maxFrame` bytes; at least one page, maybe empty. */
export function pagesOf<T>(items: readonly T[], element: Codec<T>, maxFrame: number): T[][] {
  const scratch = new Writer(1024);
  const pages: T[][] = [[]];
  let size = PAGE_OVERHEAD_SIZE;
  for (const item of items) {
    scratch.clear();
    element.write(scratch, item);
    assert(PAGE_OVERHEAD_SIZE + scratch.length <= maxFrame, 'one element fits a frame');
    let page = pages[pages.length - 1]!;
    if (size + scratch.length > maxFrame || page.length === LIST_LENGTH_MAX) {
      page = [];
      pages.push(page);
      size = PAGE_OVERHEAD_SIZE;
    }
    page.push(item);
    size += scratch.length;
  }
  return pages;
}
