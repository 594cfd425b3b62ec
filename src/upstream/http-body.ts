// The body of a request: one record's value as it is, or the values of several records joined.
import { isUtf8 } from 'node:buffer';
import { gunzipSync, gzipSync } from 'node:zlib';
import type { SourceRecord } from '../forward/upstream.ts';
import { JsonError, readJson } from '../text/json.ts';
import { PATH_HEADER, QUERY_HEADER } from '../wire/spooled.ts';
import { headOf, Unsendable } from './http-request.ts';

/** A line each; the elements of a JSON array; or the bytes in a row, which merges protobuf messages. */
export const JOIN_FORMATS = ['lines', 'array', 'concat'] as const;
export type JoinFormat = (typeof JOIN_FORMATS)[number];

/** Bytes of a joined body once its records are unpacked. Beyond it the request is halved. */
export const UNPACKED_SIZE_MAX = 16 * 1024 * 1024;

const EMPTY = Buffer.alloc(0);
const NEWLINE = Buffer.from('\n');
const COMMA = Buffer.from(',');
const SAME_IN_A_REQUEST = [PATH_HEADER, QUERY_HEADER, 'content-type', 'content-encoding'];

export function canJoin(first: SourceRecord, next: SourceRecord): boolean {
  if (first.headers.length === 0 && next.headers.length === 0) return true;
  const [one, other] = [headOf(first), headOf(next)];
  // The attributes of a CloudEvent describe one body.
  const isEvent = [...one.keys(), ...other.keys()].some((name) => name.startsWith('ce-'));
  if (isEvent || encodingOf(one.get('content-encoding')) === 'other') return false;
  return SAME_IN_A_REQUEST.every((name) => one.get(name) === other.get(name));
}

function encodingOf(name = ''): 'none' | 'gzip' | 'other' {
  if (/^(identity)?$/i.test(name)) return 'none';
  return /^(x-)?gzip$/i.test(name) ? 'gzip' : 'other';
}

/** `headers` are the first record's, and are changed to fit the body. Throws Unsendable. */
export function bodyOf(
  records: readonly SourceRecord[],
  format: JoinFormat | null,
  headers: Record<string, string>,
): Buffer {
  const values = records.map(({ value }) => value ?? EMPTY);
  const encoding = encodingOf(headers['content-encoding']);
  const isEvent = Object.keys(headers).some((name) => name.startsWith('ce-'));
  const goesAsItIs = format === null || isEvent || encoding === 'other';
  if (goesAsItIs || (format === 'concat' && values.length === 1)) return values[0]!;
  if (values.length > 1) {
    delete headers.traceparent;
    delete headers.tracestate;
  }
  // Some servers read only the first of several gzip members, and would lose the rest in silence.
  const body = joined(encoding === 'gzip' ? unpacked(values) : values, format, headers);
  return encoding === 'gzip' ? gzipSync(body, { level: 1 }) : body;
}

function joined(values: readonly Buffer[], format: JoinFormat, headers: Record<string, string>): Buffer {
  if (format === 'concat') return Buffer.concat(values);
  const type = headers['content-type'];
  const isJson = type !== undefined && /^application\/([\w.-]+\+)?json\s*(;|$)/i.test(type);
  if (format === 'lines') {
    if (isJson || type === undefined) headers['content-type'] = 'application/x-ndjson';
    const lines = isJson ? values.map(onOneLine) : values;
    return Buffer.concat(lines.flatMap((line) => (line.at(-1) === 0x0a ? [line] : [line, NEWLINE])));
  }
  if (!isJson) headers['content-type'] = 'application/json';
  const elements = values.flatMap((value) => [COMMA, checkedJson(value)]).slice(1);
  return Buffer.concat([Buffer.from('['), ...elements, Buffer.from(']')]);
}

/** JSON has line breaks only between its tokens. */
function onOneLine(json: Buffer): Buffer {
  if (!json.includes(0x0a)) return json;
  return Buffer.from(json.toString('latin1').replace(/[\r\n]+/g, ' '), 'latin1');
}

/** Anything else could swallow its neighbours in the array. */
function checkedJson(value: Buffer): Buffer {
  try {
    readJson(value);
    if (isUtf8(value)) return value;
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
  }
  throw new Unsendable('the value is not JSON, and the forward joins records into a JSON array');
}

function unpacked(values: readonly Buffer[]): Buffer[] {
  let room = UNPACKED_SIZE_MAX;
  return values.map((value) => {
    try {
      const plain = value.length === 0 ? value : gunzipSync(value, { maxOutputLength: Math.max(1, room) });
      room -= plain.length;
      return plain;
    } catch (error) {
      const isLarge = (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE';
      const fault = isLarge ? `has more than ${UNPACKED_SIZE_MAX} bytes unpacked` : 'is not valid gzip';
      throw new Unsendable(`the value cannot be joined: it ${fault}`);
    }
  });
}
