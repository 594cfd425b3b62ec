// The request headers of streams (Durable Streams §5), checked where they come in. Each function throws HttpError 400
// with the name of the header and what is accepted.
import type { IncomingHttpHeaders } from 'node:http';
import { NONE } from '../../wire/limits.ts';
import { NO_NOTE, STREAM_TEXT_SIZE_MAX } from '../../wire/streams/stream.ts';
import type { StreamNote, StreamProducer, StreamProperties } from '../../wire/streams/stream.ts';
import { TRACE_HEADER, traceparentOf } from '../../wire/trace.ts';
import { HttpError } from '../http-error.ts';

const DEFAULT_TYPE = 'application/octet-stream';
const TYPE = /^[\w!#$&^.+-]+\/[\w!#$&^.+-]+\s*(;[\x20-\x7e]*)?$/;
const COUNT = /^(0|[1-9]\d{0,15})$/;
export const SECONDS_MAX = 1e12;
/** RFC 3339 §5.6. */
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i;

/** A property lookup with a newly built string is several times slower, so each name is converted once. */
const LOWERCASE_NAMES = new Map<string, string>();

function headerOf(headers: IncomingHttpHeaders, name: string): string | string[] | undefined {
  if (!LOWERCASE_NAMES.has(name)) LOWERCASE_NAMES.set(name, name.toLowerCase());
  return headers[LOWERCASE_NAMES.get(name)!];
}

/** '' = there is none. */
function text(headers: IncomingHttpHeaders, name: string): string {
  const value = headerOf(headers, name);
  if (value === undefined) return '';
  if (typeof value !== 'string' || Buffer.byteLength(value) > STREAM_TEXT_SIZE_MAX) throw new HttpError(400, `${name} has at most ${STREAM_TEXT_SIZE_MAX} bytes`);
  return value;
}

/** A whole number as the protocol writes them; NONE = there is none. */
function count(headers: IncomingHttpHeaders, name: string, max = Number.MAX_SAFE_INTEGER): number {
  const value = text(headers, name);
  if (value === '' && headerOf(headers, name) === undefined) return NONE;
  if (!COUNT.test(value) || Number(value) > max) throw new HttpError(400, `${name} is not accepted; expected a whole number from 0 to ${max}`);
  return Number(value);
}

export function contentTypeOf(headers: IncomingHttpHeaders): string {
  const type = text(headers, 'Content-Type').trim();
  if (type !== '' && !TYPE.test(type)) throw new HttpError(400, 'Content-Type is not accepted; expected one like application/json');
  return type;
}

/** Unix ms; NaN = it is no time. */
function expiryOf(time: string): number {
  // Date.parse would turn a 31st of February into a day of March.
  const isDay = new Date(time.slice(0, 10)).getUTCDate() === Number(time.slice(8, 10));
  return TIME.test(time) && isDay ? Math.max(0, Date.parse(time)) : NaN;
}

/** How a PUT wants the stream to be. */
export function propertiesOf(headers: IncomingHttpHeaders): StreamProperties {
  const ttlSeconds = count(headers, 'Stream-TTL', SECONDS_MAX);
  const expiresAt = text(headers, 'Stream-Expires-At');
  const expiresAtMs = expiresAt === '' ? NONE : expiryOf(expiresAt);
  if (Number.isNaN(expiresAtMs)) throw new HttpError(400, 'Stream-Expires-At is not accepted; expected a time like 2030-01-31T12:00:00Z');
  if (ttlSeconds !== NONE && expiresAtMs !== NONE) throw new HttpError(400, 'Stream-TTL or Stream-Expires-At, not both');
  return { contentType: contentTypeOf(headers) || DEFAULT_TYPE, ttlSeconds, expiresAtMs };
}

/** What a stream is, for an answer. */
export function propertyHeaders({ ttlSeconds, expiresAtMs }: Omit<StreamProperties, 'contentType'>): Record<string, string> {
  if (ttlSeconds !== NONE) return { 'Stream-TTL': String(ttlSeconds) };
  return expiresAtMs === NONE ? {} : { 'Stream-Expires-At': new Date(expiresAtMs).toISOString() };
}

/** Null without a producer. */
function producerOf(headers: IncomingHttpHeaders): StreamProducer | null {
  const producer = { id: text(headers, 'Producer-Id'), epoch: count(headers, 'Producer-Epoch'), seq: count(headers, 'Producer-Seq') };
  if (headers['producer-id'] === undefined && producer.epoch === NONE && producer.seq === NONE) return null;
  if (producer.id === '' || producer.epoch === NONE || producer.seq === NONE) {
    throw new HttpError(400, 'a producer sends Producer-Id, Producer-Epoch and Producer-Seq, none of them empty');
  }
  return producer;
}

/** What an append says besides its records. */
export function noteOf(headers: IncomingHttpHeaders): StreamNote {
  const producing = headers['producer-id'] ?? headers['producer-epoch'] ?? headers['producer-seq'];
  if ((producing ?? headers['stream-seq'] ?? headers['stream-closed']) === undefined) return NO_NOTE;
  const streamSeq = text(headers, 'Stream-Seq');
  return { made: null, producer: producerOf(headers), streamSeq, closes: closesStream(headers) };
}

export function traceOf(headers: IncomingHttpHeaders): string | undefined {
  return headers[TRACE_HEADER] === undefined ? undefined : traceparentOf(headers[TRACE_HEADER]);
}

/** Whether the request closes the stream. Any other value than `true` does not. */
export function closesStream(headers: IncomingHttpHeaders): boolean {
  return text(headers, 'Stream-Closed').toLowerCase() === 'true';
}
