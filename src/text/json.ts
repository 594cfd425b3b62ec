// Reads JSON (RFC 8259) in place, as byte ranges. Unlike JSON.parse, it builds no objects, so memory use does
// not grow with the input. It also preserves every digit of a number and every duplicate name, and reports
// the position of an error.
import { decodeName, hasAsciiAt } from '../wire/bytes.ts';
import { ARRAY_START, JsonScanner, OBJECT_START, skipSpace } from './json-scanner.ts';
import { endOfPlainText, QUOTE, unescaped } from './json-strings.ts';

export { JsonError, TrailingJsonError } from './json-scanner.ts';

/** The bytes of one valid JSON value. */
export interface JsonValue {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
  /** The scanner that has validated `bytes`. */
  readonly scanner: JsonScanner;
}

const LETTER_N = 0x6e;
/** The most bytes that JSON needs for one UTF-16 code unit. */
const ESCAPED_SIZE_MAX = 6;

/** Validates the UTF-8 input as exactly one JSON value, and returns that value. Throws JsonError. */
export function readJson(bytes: Buffer): JsonValue {
  const scanner = new JsonScanner(bytes);
  const start = skipSpace(bytes, 0);
  return { bytes, start, end: scanner.skipRoot(start), scanner };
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
export function partsOf({ bytes, start, end, scanner }: JsonValue, countMax: number): JsonValue[] {
  const parts: JsonValue[] = [];
  let at = skipSpace(bytes, start + 1);
  while (at < end - 1 && parts.length <= countMax) {
    const partEnd = scanner.skipAgain(at);
    parts.push({ bytes, start: at, end: partEnd, scanner });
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

/** The text of a value without the white space between its tokens. It may be a view of the input. */
export function compactText({ bytes, start, end, scanner }: JsonValue): Buffer {
  if (!scanner.hasSpace) return bytes.subarray(start, end);
  const text = Buffer.allocUnsafe(end - start);
  let size = 0;
  for (let at = start; at < end; at = skipSpace(bytes, at)) {
    const tokenEnd = bytes[at] === QUOTE ? scanner.skipString(at) : at + 1;
    while (at < tokenEnd) text[size++] = bytes[at++]!;
  }
  return text.subarray(0, size);
}

/**
 * Whether a JSON string is exactly this ASCII text, written without escapes. This is much cheaper than
 * decoding the string.
 */
export function isWrittenAs({ bytes, start, end }: JsonValue, text: string): boolean {
  return end - start - 2 === text.length && hasAsciiAt(bytes, start + 1, text);
}

/**
 * Decodes a JSON string to UTF-8. Returns null if it contains a lone surrogate, which UTF-8 cannot represent.
 */
export function stringBytes({ bytes, start, end }: JsonValue): Buffer | null {
  return unescaped(bytes, start + 1, end - 1);
}

/** Decodes a JSON string that is a name, and so is probably short and repeated. Returns null like `stringBytes`. */
export function nameOf(name: JsonValue): string | null {
  const { bytes, start, end } = name;
  if (endOfPlainText(bytes, start + 1, end) === end - 1) return decodeName(bytes, start + 1, end - 1);
  return stringBytes(name)?.toString() ?? null;
}

/** Whether a JSON string is this text, however it is escaped. It never decodes a string that is much longer. */
export function isName(name: JsonValue, text: string): boolean {
  const size = name.end - name.start - 2;
  return size >= text.length && size <= ESCAPED_SIZE_MAX * text.length && nameOf(name) === text;
}
