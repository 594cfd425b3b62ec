// The JSON form of a record, for HTTP, `produce --input json` and `consume --format json`. Valid UTF-8 is a
// string and other bytes are {"base64":"…"}, so that every record round-trips unchanged. On input, any other
// JSON value is stored as its JSON text. Input that a record cannot hold is rejected, never altered.
import { isUtf8 } from 'node:buffer';
import type { LogRecord } from '../client/types.ts';
import {
  compactText,
  isName,
  isWrittenAs,
  kindOf,
  membersOf,
  nameOf,
  parsed,
  partsOf,
  stringBytes,
} from '../text/json.ts';
import type { JsonValue } from '../text/json.ts';
import { excerpt } from '../text/lines.ts';
import { U16_MAX } from '../wire/limits.ts';
import type { RecordBytes } from '../wire/record.ts';

const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;
/** `partition`, `offset`, `appendTime` and `copy` are accepted because `consume` prints them, but are ignored. */
const FIELDS = ['value', 'key', 'headers', 'clientTime', 'offset', 'appendTime', 'copy', 'partition'];
/** How many bytes of a name are decoded. This is longer than any valid field name. */
const NAME_SIZE_SHOWN = 1024;

/**
 * Parses a record. `wholeLines` is the option that stores raw lines, for error messages. Throws RangeError.
 */
export function recordOf(object: JsonValue, wholeLines: string, headersMax = U16_MAX): RecordBytes {
  if (kindOf(object) !== 'object') {
    throw new RangeError('expected an object with "value", and optionally "key" and "headers"');
  }
  const fields = new Array<JsonValue | undefined>(FIELDS.length);
  const parts = partsOf(object, 2 * FIELDS.length + 1);
  for (let i = 0; i < parts.length; i += 2) {
    const index = fieldIndexOf(parts[i]!, wholeLines);
    if (fields[index] !== undefined) throw new RangeError(`"${FIELDS[index]}" appears twice`);
    fields[index] = parts[i + 1];
  }
  const { 0: value, 1: key, 2: headers, 3: clientTime } = fields;
  if (value === undefined) throw new RangeError('"value" is missing');
  return {
    value: bytesOf(value, 'value'),
    key: bytesOf(key, 'key') ?? undefined,
    headers: headersOf(headers, headersMax),
    clientTime: clientTimeOf(clientTime),
  };
}

/** Formats a record as a JSON object. Headers are a list of pairs, because a name may be repeated. */
export function formatJsonRecord(record: Omit<LogRecord, 'term'> & { partition?: number }): string {
  const { partition, offset, appendTime, copy } = record;
  return JSON.stringify({ partition, offset, appendTime, copy, ...jsonContentOf(record) });
}

/** The fields of a record that its producer set. */
export function jsonContentOf(record: Omit<LogRecord, 'term' | 'offset' | 'appendTime'>): object {
  return {
    ...(record.clientTime === 0 ? {} : { clientTime: record.clientTime }),
    ...(record.key === null ? {} : { key: textOf(record.key) }),
    ...(record.headers.length === 0
      ? {}
      : { headers: record.headers.map(([name, value]) => [name, textOf(value)]) }),
    value: record.value === null ? null : textOf(record.value),
  };
}

function headersOf(headers: JsonValue | undefined, countMax: number): [string, Buffer][] | undefined {
  if (headers === undefined || kindOf(headers) === 'null') return undefined;
  const isList = kindOf(headers) === 'array';
  if (!isList && kindOf(headers) !== 'object') {
    throw new RangeError('"headers" must be an object or a list of pairs');
  }
  const pairs = isList ? partsOf(headers, countMax).map(pairOf) : membersOf(headers, countMax);
  if (pairs.length > countMax) throw new RangeError(`a record must have at most ${countMax} headers`);
  return pairs.map(headerOf);
}

function headerOf({ 0: written, 1: value }: readonly JsonValue[]): [string, Buffer] {
  const name = nameOf(written!) ?? refuseSurrogate('a name');
  // The label for an error costs more than a plain string does.
  const bytes =
    (kindOf(value!) === 'string' && stringBytes(value!)) || bytesOf(value, `header ${excerpt(name)}`);
  if (bytes !== null) return [name, bytes];
  throw new RangeError(`header "${excerpt(name)}" must not be null; use "" or omit it`);
}

function pairOf(pair: JsonValue): readonly JsonValue[] {
  const parts = kindOf(pair) === 'array' ? partsOf(pair, 2) : [];
  if (parts.length === 2 && kindOf(parts[0]!) === 'string') return parts;
  throw new RangeError('each header must be a pair of name and value');
}

/** The index of a name in FIELDS. Throws RangeError. */
function fieldIndexOf(written: JsonValue, wholeLines: string): number {
  for (let i = 0; i < FIELDS.length; i++) if (isWrittenAs(written, FIELDS[i]!)) return i;
  const name = utf8Of(written, 'a name').toString('utf8', 0, NAME_SIZE_SHOWN);
  if (FIELDS.includes(name)) return FIELDS.indexOf(name);
  const known = 'the fields are value, key, headers and clientTime';
  throw new RangeError(`unknown field "${excerpt(name)}"; ${known}; to store whole lines use ${wholeLines}`);
}

function clientTimeOf(value: JsonValue | undefined): number | undefined {
  if (value === undefined || kindOf(value) === 'null') return undefined;
  const ms = kindOf(value) === 'scalar' ? parsed(value) : null;
  if (typeof ms === 'number' && Number.isSafeInteger(ms) && ms >= 0) return ms;
  throw new RangeError('"clientTime" must be milliseconds since 1970');
}

function bytesOf(value: JsonValue | undefined, field: string): Buffer | null {
  if (value === undefined || kindOf(value) === 'null') return null;
  if (kindOf(value) === 'string') return stringBytes(value) ?? refuseSurrogate(`"${field}"`);
  const base64 = base64In(value);
  if (base64 === null) return compactText(value);
  // Buffer.from skips characters that are not base64, and a record must not lose bytes silently.
  if (!BASE64.test(base64) || base64.length % 4 !== 0) throw new RangeError(`"${field}" is not base64`);
  return Buffer.from(base64, 'base64');
}

/** The string of an object that is exactly {"base64":"…"}; null for any other value. */
function base64In(value: JsonValue): string | null {
  const name = kindOf(value) === 'object' ? partsOf(value, 0)[0] : undefined;
  if (name === undefined || !isName(name, 'base64')) return null;
  const [, text, secondName] = partsOf(value, 2);
  if (secondName !== undefined || kindOf(text!) !== 'string') return null;
  return utf8Of(text!, '"base64"').toString('latin1');
}

function utf8Of(text: JsonValue, what: string): Buffer {
  return stringBytes(text) ?? refuseSurrogate(what);
}

function refuseSurrogate(what: string): never {
  throw new RangeError(`${what} contains half of a surrogate pair, which is not a character`);
}

export function textOf(bytes: Buffer): string | { base64: string } {
  return isUtf8(bytes) ? bytes.toString('utf8') : { base64: bytes.toString('base64') };
}
