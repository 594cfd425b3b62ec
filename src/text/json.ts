// Reads JSON (RFC 8259) in place, as byte ranges. Unlike JSON.parse, it builds no objects, so memory use does
// not grow with the input. It also preserves every digit of a number and every duplicate name, and reports
// the position of an error.

/** The maximum nesting depth of arrays and objects. */
export const JSON_DEPTH_MAX = 1000;

/** The bytes of one valid JSON value. */
export interface JsonValue {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
}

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

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const COLON = 0x3a;
const ARRAY_START = 0x5b;
const ARRAY_END = 0x5d;
const OBJECT_START = 0x7b;
const OBJECT_END = 0x7d;
const LETTER_N = 0x6e;
const LETTER_U = 0x75;
const SCALAR = /^(true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?)$/;
const ESCAPED_BYTES: ReadonlyMap<number | undefined, number> = new Map(
  [...'"\\/bfnrt'].map((letter, i) => [letter.charCodeAt(0), '"\\/\b\f\n\r\t'.charCodeAt(i)]),
);

/** Validates the UTF-8 input as exactly one JSON value, and returns that value. Throws JsonError. */
export function readJson(bytes: Buffer): JsonValue {
  const start = skipSpace(bytes, 0);
  const end = skipValue(bytes, start, 0);
  const after = skipSpace(bytes, end);
  if (after < bytes.length) {
    throw unexpected(bytes, after, 'nothing after the first value', TrailingJsonError);
  }
  return { bytes, start, end };
}

export function kindOf({ bytes, start }: JsonValue): 'object' | 'array' | 'string' | 'null' | 'scalar' {
  if (bytes[start] === QUOTE) return 'string';
  if (bytes[start] === OBJECT_START) return 'object';
  if (bytes[start] === ARRAY_START) return 'array';
  return bytes[start] === LETTER_N ? 'null' : 'scalar';
}

/**
 * Returns the items of an array, or the alternating names and values of an object. Stops after `countMax` + 1
 * parts, so that the caller can tell that there are too many.
 */
export function partsOf({ bytes, start, end }: JsonValue, countMax: number): JsonValue[] {
  const parts: JsonValue[] = [];
  let at = skipSpace(bytes, start + 1);
  while (at < end - 1 && parts.length <= countMax) {
    const partEnd = skipValue(bytes, at, 0);
    parts.push({ bytes, start: at, end: partEnd });
    const separatorAt = skipSpace(bytes, partEnd);
    at = skipSpace(bytes, separatorAt + 1);
  }
  return parts;
}

/** The names and values of an object, in their order; stops after `countMax` + 1. */
export function membersOf(object: JsonValue, countMax: number): [JsonValue, JsonValue][] {
  const parts = partsOf(object, 2 * countMax + 1);
  const members: [JsonValue, JsonValue][] = [];
  for (let i = 0; i < parts.length; i += 2) members.push([parts[i]!, parts[i + 1]!]);
  return members;
}

/** Parses the value with JSON.parse. Use it only for values that are known to be small. */
export function parsed({ bytes, start, end }: JsonValue): unknown {
  return JSON.parse(bytes.toString('utf8', start, end));
}

/** The text of a value without the white space between its tokens. */
export function compactText({ bytes, start, end }: JsonValue): Buffer {
  const text = Buffer.allocUnsafe(end - start);
  let size = 0;
  for (let at = start; at < end; at = skipSpace(bytes, at)) {
    const tokenEnd = bytes[at] === QUOTE ? skipString(bytes, at) : at + 1;
    while (at < tokenEnd) text[size++] = bytes[at++]!;
  }
  return text.subarray(0, size);
}

/**
 * Whether a JSON string is exactly this ASCII text, written without escapes. This is much cheaper than
 * decoding the string.
 */
export function isWrittenAs({ bytes, start, end }: JsonValue, text: string): boolean {
  if (end - start - 2 !== text.length) return false;
  for (let i = 0; i < text.length; i++) if (bytes[start + 1 + i] !== text.charCodeAt(i)) return false;
  return true;
}

/**
 * Decodes a JSON string to UTF-8. Returns null if it contains a lone surrogate, which UTF-8 cannot represent.
 */
export function stringBytes({ bytes, start, end }: JsonValue): Buffer | null {
  const written = bytes.subarray(start + 1, end - 1);
  if (!written.includes(BACKSLASH)) return written;
  const meant = Buffer.allocUnsafe(written.length);
  let size = 0;
  for (let at = 0; at < written.length;) {
    if (written[at] !== BACKSLASH) {
      meant[size++] = written[at++]!;
    } else if (written[at + 1] !== LETTER_U) {
      meant[size++] = ESCAPED_BYTES.get(written[at + 1])!;
      at += 2;
    } else {
      const unit = codeUnitAt(written, at);
      const character = unit.isWellFormed() ? unit : unit + codeUnitAt(written, at + 6);
      if (!character.isWellFormed()) return null;
      size += meant.write(character, size);
      at += 6 * character.length;
    }
  }
  return meant.subarray(0, size);
}

/** Returns the code unit of the `\uXXXX` escape at this position, or '' if there is none. */
function codeUnitAt(bytes: Buffer, at: number): string {
  const digits = /^\\u([0-9a-fA-F]{4})$/.exec(bytes.toString('latin1', at, at + 6))?.[1];
  return digits === undefined ? '' : String.fromCharCode(Number.parseInt(digits, 16));
}

function skipSpace(bytes: Buffer, from: number): number {
  let at = from;
  while (bytes[at] === 0x20 || bytes[at] === 0x09 || bytes[at] === 0x0a || bytes[at] === 0x0d) at++;
  return at;
}

function skipValue(bytes: Buffer, at: number, depth: number): number {
  const first = bytes[at];
  if (first === QUOTE) return skipString(bytes, at);
  if (first === OBJECT_START || first === ARRAY_START) return skipContainer(bytes, at, depth + 1);
  let end = at;
  while (isScalarByte(bytes[end] ?? 0)) end++;
  if (!SCALAR.test(bytes.toString('latin1', at, end))) throw unexpected(bytes, at, 'a value');
  return end;
}

function isScalarByte(byte: number): boolean {
  const isLetter = (byte | 0x20) >= 0x61 && (byte | 0x20) <= 0x7a;
  return isLetter || (byte >= 0x30 && byte <= 0x39) || byte === 0x2b || byte === 0x2d || byte === 0x2e;
}

function skipContainer(bytes: Buffer, start: number, depth: number): number {
  if (depth > JSON_DEPTH_MAX) throw new JsonError(`nested more than ${JSON_DEPTH_MAX} levels deep`, start);
  const isObject = bytes[start] === OBJECT_START;
  const closer = isObject ? OBJECT_END : ARRAY_END;
  let at = skipSpace(bytes, start + 1);
  if (bytes[at] === closer) return at + 1;
  for (;;) {
    if (isObject) at = skipName(bytes, at);
    const commaAt = skipSpace(bytes, skipValue(bytes, at, depth));
    if (bytes[commaAt] === closer) return commaAt + 1;
    if (bytes[commaAt] !== COMMA) throw unexpected(bytes, commaAt, `a comma or ${isObject ? '}' : ']'}`);
    at = skipSpace(bytes, commaAt + 1);
    if (bytes[at] === closer) throw new JsonError('JSON allows no comma after the last item', commaAt);
  }
}

function skipName(bytes: Buffer, at: number): number {
  if (bytes[at] !== QUOTE) throw unexpected(bytes, at, 'a name in double quotes');
  const colonAt = skipSpace(bytes, skipString(bytes, at));
  if (bytes[colonAt] !== COLON) throw unexpected(bytes, colonAt, 'a colon');
  return skipSpace(bytes, colonAt + 1);
}

function skipString(bytes: Buffer, start: number): number {
  for (let at = start + 1; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if (byte === QUOTE) return at + 1;
    if (byte < 0x20) throw new JsonError('a string is not closed, or has an unescaped control character', at);
    if (byte !== BACKSLASH) continue;
    if (!ESCAPED_BYTES.has(bytes[at + 1]) && codeUnitAt(bytes, at) === '') {
      throw new JsonError('a backslash in a string must be written as \\\\', at);
    }
    at++;
  }
  throw new JsonError('a string is not closed', start);
}

function unexpected(bytes: Buffer, at: number, expected: string, Kind = JsonError): JsonError {
  if (at >= bytes.length) return new JsonError(`it ends where ${expected} must follow`, at);
  const isComment = /^(#|\/[/*])/.test(bytes.toString('latin1', at, at + 2));
  return isComment ? new JsonError('JSON allows no comments', at) : new Kind(`expected ${expected}`, at);
}
