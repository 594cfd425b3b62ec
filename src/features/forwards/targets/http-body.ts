// The body of a request: one record's value as it is, or the values of several records joined.
import { isUtf8 } from 'node:buffer';
import { gunzipSync, gzipSync } from 'node:zlib';
import { tryOr } from '../../../wire/errors.ts';
import type { SourceRecord } from '../upstream.ts';
import { JsonError, readJson } from '../../../text/json.ts';
import { COMPRESSED_HEADER, METHOD_HEADER } from '../../../wire/forwards/spooled.ts';
import { APPEND_TIME_HEADER } from '../../../wire/forwards/stamps.ts';
import { type Head, ownKeyOf, Unsendable } from './http-request.ts';

/**
 * `lines` puts each value on a line, `array` builds a JSON array, and `concat` concatenates the bytes, which
 * merges protobuf messages.
 */
export const JOIN_FORMATS = ['lines', 'array', 'concat'] as const;
export type JoinFormat = (typeof JOIN_FORMATS)[number];

/**
 * The maximum size of a joined body after its records are decompressed. A larger request is split in half.
 */
export const UNPACKED_SIZE_MAX = 16 * 1024 * 1024;

const EMPTY = Buffer.alloc(0);
const NEWLINE = Buffer.from('\n');
const GZIP_MARK = Buffer.from([0x1f, 0x8b]);
const COMMA = Buffer.from(',');
/** These headers describe one request or its sender, and not its content. A joined request omits them. */
const PER_REQUEST = new RegExp(
  [
    '^(traceparent|tracestate|baggage|b3|x-b3-.*|x-datadog-.*|x-ot-span-context|newrelic|sw8|request-context)$',
    '(^|-)(trace|traceparent|trace-context|(trace|span|request|correlation|invocation)-?id|request-start)$',
    '^(cf-ray|x-amz-cf-id|x-azure-ref|x-vercel-id|date|user-agent|retry-attempt|.*-retry-count)$',
  ].join('|'),
);
/** These headers are wrong once the body has changed. */
const CHECKSUM = /^(content-md5|digest|content-digest|repr-digest)$/;
const JSON_TYPE = /^application\/([\w.-]+\+)?json\s*(;|$)/i;
const JSON_LINES_TYPE = /^application\/([\w.-]+\+)?(x-)?(ndjson|jsonl|jsonlines)\s*(;|$)/i;
const PROTOBUF_TYPE = /protobuf/i;
/** Content types whose bodies are not valid when concatenated. */
const DOCUMENT_TYPE = /^(multipart\/|[\w.-]+\/([\w.-]+\+)?(json|xml|x-www-form-urlencoded)\s*(;|$))/i;

/** The settings for joining records into one request. */
export interface Joining {
  readonly format: JoinFormat;
  /** The content type for records that do not specify one. */
  readonly contentType: string | null;
}

/** Whether the spool has compressed the value because of its size. */
export function isCompressedBySpool({ headers }: SourceRecord): boolean {
  return headers.some(([name]) => name === COMPRESSED_HEADER);
}

/** Returns the record with the body that the spool received. Throws Unsendable. */
export function asReceived(record: SourceRecord): SourceRecord {
  if (!isCompressedBySpool(record)) return record;
  const [value] = unpacked([record.value ?? EMPTY], 'decompressed');
  return {
    ...record,
    value: value!,
    headers: record.headers.filter(([name]) => name !== 'content-encoding'),
  };
}

/** Whether a record may share its request at all. */
export function isJoinable(head: Head, value: Buffer | null, { format, contentType }: Joining): boolean {
  // A receiver would apply one record's own idempotency key to the other records in the request.
  if (ownKeyOf(head) !== undefined || goesAsItIs(head, format)) return false;
  return format !== 'concat' || canConcat(value ?? EMPTY, head.get('content-type') ?? contentType ?? '');
}

/**
 * JSON documents cannot be concatenated: a receiver may read the first, respond with 200, and drop the rest.
 */
function canConcat(value: Buffer, type: string): boolean {
  if (PROTOBUF_TYPE.test(type)) return true;
  if (JSON_LINES_TYPE.test(type)) return value.at(-1) === 0x0a || value.subarray(0, 2).equals(GZIP_MARK);
  return !DOCUMENT_TYPE.test(type) && !/^[ \t\r\n]*[{[]/.test(value.toString('latin1', 0, 16));
}

/**
 * Returns whether the record must be sent alone and unchanged. A PUT replaces one resource, a CloudEvent's
 * attributes describe one body, and protobuf cannot be split into lines.
 */
function goesAsItIs(head: Head, format: JoinFormat): boolean {
  if (head.size === 0) return false;
  if (head.get(METHOD_HEADER) === 'PUT' || encodingOf(head.get('content-encoding')) === 'other') return true;
  if (format === 'lines' && PROTOBUF_TYPE.test(head.get('content-type') ?? '')) return true;
  return [...head.keys()].some((name) => name.startsWith('ce-'));
}

/**
 * Returns whether two records can share a request's path and headers. Trace headers, request ids, checksums
 * and append times may differ.
 */
export function haveSameHead(one: Head, other: Head): boolean {
  const agree = (name: string): boolean =>
    one.get(name) === other.get(name) ||
    PER_REQUEST.test(name) ||
    CHECKSUM.test(name) ||
    name === APPEND_TIME_HEADER;
  return [...one.keys(), ...other.keys()].every(agree);
}

function encodingOf(name = ''): 'none' | 'gzip' | 'other' {
  if (/^(identity)?$/i.test(name)) return 'none';
  return /^(x-)?gzip$/i.test(name) ? 'gzip' : 'other';
}

/**
 * `head` and `headers` come from the first record. `headers` is modified to match the body. Throws
 * Unsendable.
 */
export function bodyOf(
  records: readonly SourceRecord[],
  format: JoinFormat | null,
  head: Head,
  headers: Record<string, string>,
): Buffer {
  const values = records.map(({ value }) => value ?? EMPTY);
  if (format === null || goesAsItIs(head, format)) return values[0]!;
  if (format === 'concat' && values.length === 1) return values[0]!;
  for (const name of head.keys()) {
    if (CHECKSUM.test(name) || (values.length > 1 && PER_REQUEST.test(name))) delete headers[name];
  }
  const encoding = encodingOf(headers['content-encoding']);
  // Recompress as one gzip member. Some servers read only the first of several members, and would silently
  // lose the rest.
  const body = joined(encoding === 'gzip' ? unpacked(values, 'joined') : values, format, headers);
  return encoding === 'gzip' ? gzipSync(body, { level: 1 }) : body;
}

function joined(values: readonly Buffer[], format: JoinFormat, headers: Record<string, string>): Buffer {
  if (format === 'concat') return Buffer.concat(values);
  const type = headers['content-type'];
  const isJson = type !== undefined && JSON_TYPE.test(type);
  if (format === 'lines') {
    if (isJson || type === undefined) headers['content-type'] = 'application/x-ndjson';
    const lines = isJson ? values.map(onOneLine) : values;
    return Buffer.concat(lines.flatMap((line) => (line.at(-1) === 0x0a ? [line] : [line, NEWLINE])));
  }
  if (!isJson) headers['content-type'] = 'application/json';
  const elements = values.flatMap((value) => [COMMA, checkedJson(value)]).slice(1);
  return Buffer.concat([Buffer.from('['), ...elements, Buffer.from(']')]);
}

/** Replacing line breaks is safe, because JSON allows them only between tokens. */
function onOneLine(json: Buffer): Buffer {
  if (!json.includes(0x0a)) return json;
  return Buffer.from(json.toString('latin1').replace(/[\r\n]+/g, ' '), 'latin1');
}

/** Validates the value as JSON, because an invalid value could corrupt the neighboring array elements. */
function checkedJson(value: Buffer): Buffer {
  if (tryOr(() => readJson(value), null, JsonError) !== null && isUtf8(value)) return value;
  throw new Unsendable('the value is not JSON, and the forward joins records into a JSON array');
}

function unpacked(values: readonly Buffer[], purpose: 'joined' | 'decompressed'): Buffer[] {
  let room = UNPACKED_SIZE_MAX;
  return values.map((value) => {
    try {
      const plain = value.length === 0 ? value : gunzipSync(value, { maxOutputLength: Math.max(1, room) });
      room -= plain.length;
      return plain;
    } catch (error) {
      const isLarge = (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE';
      const fault = isLarge ? `has more than ${UNPACKED_SIZE_MAX} bytes unpacked` : 'is not valid gzip';
      throw new Unsendable(`the value cannot be ${purpose}: it ${fault}`);
    }
  });
}
