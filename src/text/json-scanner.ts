// Validates JSON (RFC 8259) in UTF-8 bytes, and finds the end of each value. json.ts is its interface.
import { hasAsciiAt } from '../wire/bytes.ts';
import { BACKSLASH, codeUnitAt, endOfPlainText, QUOTE, UNESCAPED } from './json-strings.ts';

/** The maximum nesting depth of arrays and objects. */
export const JSON_DEPTH_MAX = 1000;
export const ARRAY_START = 0x5b;
export const OBJECT_START = 0x7b;
const ARRAY_END = 0x5d;
const OBJECT_END = 0x7d;
const COMMA = 0x2c;
const COLON = 0x3a;
const SPACE = 0x20;
const PLUS = 0x2b;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const LETTER_E = 0x65;
const LOWER_CASE = 0x20;
/** Callers take apart only the outer levels, so the scanner remembers where their large values end. */
const REMEMBERED_DEPTH_MAX = 3;
const REMEMBERED_SIZE_MIN = 256;
const REMEMBERED_COUNT_MAX = 4096;

export class JsonError extends RangeError {
  /** The index of the byte at which the error was detected. */
  readonly at: number;

  constructor(message: string, at: number) {
    super(message);
    this.at = at;
  }
}

/** Thrown when more input follows a complete value. */
export class TrailingJsonError extends JsonError {}

/** Each `skip` method returns the position after the part that it skips, and throws JsonError if that is invalid. */
export class JsonScanner {
  /** Whether an array or object has white space between its tokens. */
  hasSpace = false;
  readonly #bytes: Buffer;
  /** The ends of large values, by their starts. */
  #ends: Map<number, number> | null = null;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** Skips the only value of the input. */
  skipRoot(start: number): number {
    const end = this.#skipValue(start, 0);
    const after = skipSpace(this.#bytes, end);
    if (after === this.#bytes.length) return end;
    throw this.#unexpected(after, 'nothing after the first value', TrailingJsonError);
  }

  /** Skips a value that `skipRoot` has validated. */
  skipAgain(start: number): number {
    return this.#ends?.get(start) ?? this.#skipValue(start, 0);
  }

  #skipValue(at: number, depth: number): number {
    const first = this.#bytes[at];
    if (first === QUOTE) return this.skipString(at);
    if (first === OBJECT_START || first === ARRAY_START) return this.#skipContainer(at, depth + 1);
    return this.#skipScalar(at);
  }

  #skipContainer(start: number, depth: number): number {
    if (depth > JSON_DEPTH_MAX) throw new JsonError(`nested more than ${JSON_DEPTH_MAX} levels deep`, start);
    const bytes = this.#bytes;
    const isObject = bytes[start] === OBJECT_START;
    const closer = isObject ? OBJECT_END : ARRAY_END;
    let at = this.#skipSpace(start + 1);
    if (bytes[at] === closer) return at + 1;
    for (;;) {
      if (isObject) at = this.#skipName(at);
      const end = this.#skipValue(at, depth);
      if (end - at >= REMEMBERED_SIZE_MIN && depth <= REMEMBERED_DEPTH_MAX) this.#remember(at, end);
      const commaAt = this.#skipSpace(end);
      if (bytes[commaAt] === closer) return commaAt + 1;
      if (bytes[commaAt] !== COMMA) throw this.#unexpected(commaAt, `a comma or ${isObject ? '}' : ']'}`);
      at = this.#skipSpace(commaAt + 1);
      if (bytes[at] === closer) throw new JsonError('JSON allows no comma after the last item', commaAt);
    }
  }

  #remember(start: number, end: number): void {
    this.#ends ??= new Map();
    if (this.#ends.size < REMEMBERED_COUNT_MAX) this.#ends.set(start, end);
  }

  #skipSpace(at: number): number {
    if (this.#bytes[at]! > SPACE) return at;
    this.hasSpace = true;
    return skipSpace(this.#bytes, at);
  }

  #skipName(at: number): number {
    if (this.#bytes[at] !== QUOTE) throw this.#unexpected(at, 'a name in double quotes');
    const colonAt = this.#skipSpace(this.skipString(at));
    if (this.#bytes[colonAt] !== COLON) throw this.#unexpected(colonAt, 'a colon');
    return this.#skipSpace(colonAt + 1);
  }

  skipString(start: number): number {
    const bytes = this.#bytes;
    for (let at = start + 1; ; at += 2) {
      at = endOfPlainText(bytes, at, bytes.length);
      if (at >= bytes.length) throw new JsonError('a string is not closed', start);
      if (bytes[at] === QUOTE) return at + 1;
      if (bytes[at] !== BACKSLASH)
        throw new JsonError('a string is not closed, or has an unescaped control character', at);
      if (UNESCAPED[bytes[at + 1] ?? 0] === 0 && codeUnitAt(bytes, at) < 0)
        throw new JsonError('a backslash in a string must be written as \\\\', at);
    }
  }

  #skipScalar(start: number): number {
    const bytes = this.#bytes;
    const end = bytes[start]! > ZERO + 9 ? endOfWord(bytes, start) : endOfNumber(bytes, start);
    if (end < 0 || (end < bytes.length && isScalarByte(bytes[end]!)))
      throw this.#unexpected(start, 'a value');
    return end;
  }

  #unexpected(at: number, expected: string, Kind = JsonError): JsonError {
    if (at >= this.#bytes.length) return new JsonError(`it ends where ${expected} must follow`, at);
    const isComment = /^(#|\/[/*])/.test(this.#bytes.toString('latin1', at, at + 2));
    return isComment ? new JsonError('JSON allows no comments', at) : new Kind(`expected ${expected}`, at);
  }
}

export function skipSpace(bytes: Buffer, from: number): number {
  let at = from;
  for (; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if (byte > SPACE || (byte !== SPACE && byte !== 0x09 && byte !== 0x0a && byte !== 0x0d)) break;
  }
  return at;
}

/** Returns -1 unless `true`, `false` or `null` begins at this position. */
function endOfWord(bytes: Buffer, at: number): number {
  if (hasAsciiAt(bytes, at, 'true') || hasAsciiAt(bytes, at, 'null')) return at + 4;
  return hasAsciiAt(bytes, at, 'false') ? at + 5 : -1;
}

/** Returns -1 unless a number begins at this position. */
function endOfNumber(bytes: Buffer, start: number): number {
  let at = bytes[start] === MINUS ? start + 1 : start;
  at = bytes[at] === ZERO ? at + 1 : endOfDigits(bytes, at);
  if (at >= 0 && bytes[at] === POINT) at = endOfDigits(bytes, at + 1);
  if (at < 0 || (bytes[at]! | LOWER_CASE) !== LETTER_E) return at;
  return endOfDigits(bytes, bytes[at + 1] === PLUS || bytes[at + 1] === MINUS ? at + 2 : at + 1);
}

/** Returns -1 unless there is a digit at this position. */
function endOfDigits(bytes: Buffer, start: number): number {
  let at = start;
  while (at < bytes.length && isDigit(bytes[at]!)) at++;
  return at === start ? -1 : at;
}

function isDigit(byte: number): boolean {
  return byte >= ZERO && byte <= ZERO + 9;
}

function isScalarByte(byte: number): boolean {
  const isLetter = (byte | LOWER_CASE) >= 0x61 && (byte | LOWER_CASE) <= 0x7a;
  return isLetter || isDigit(byte) || byte === PLUS || byte === MINUS || byte === POINT;
}
