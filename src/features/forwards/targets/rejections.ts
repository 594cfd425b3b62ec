// Detects partial rejections. Two protocols respond with 2xx and report in the body that they dropped part of
// the request: OTLP, and the bulk API of Elasticsearch and OpenSearch. The body may be truncated, so it is
// searched rather than parsed.
import { constants, gunzipSync } from 'node:zlib';
import type { RawAnswer } from '../../../outbound/http-exchange.ts';
import { tryOr } from '../../../wire/errors.ts';

/** Returns the rejection that a response body reports, or null if it reports none. */
export type RejectionReader = (body: Buffer) => string | null;

const OTLP_PATH = /^[^?]*\/v1(development)?\/(traces|metrics|logs|profiles)\/?(\?|$)/;
const BULK_PATH = /^[^?]*\/_bulk\/?(\?|$)/;
/** The maximum number of compressed bytes to decompress. They may expand a thousandfold. */
const PACKED_SIZE_MAX = 4096;

/** Returns the reader for a request's path and query, or null if the status alone determines the outcome. */
export function rejectionReaderFor(path: string): RejectionReader | null {
  if (OTLP_PATH.test(path)) return (body) => inOtlpJson(body) ?? inOtlpProtobuf(body);
  return BULK_PATH.test(path) ? inBulk : null;
}

/** Returns the start of a response body, decompressed if it is gzipped. */
export function plainBodyOf({ headers, body }: RawAnswer): Buffer {
  if (!/^(x-)?gzip$/i.test(headers['content-encoding'] ?? '')) return body;
  return tryOr(
    () => gunzipSync(body.subarray(0, PACKED_SIZE_MAX), { finishFlush: constants.Z_SYNC_FLUSH }),
    body,
  );
}

/**
 * Finds a failed item in an Elasticsearch bulk response. Regular expressions are enough: quotes inside JSON
 * strings are escaped, so the patterns cannot match there.
 */
function inBulk(body: Buffer): string | null {
  const text = body.toString();
  if (!/"errors"\s*:\s*true/.test(text)) return null;
  // Quote the response from its first error on, because many successful items may precede that error.
  const firstError = text.search(/"error"\s*:/);
  return firstError < 0 ? text : `"errors":true, the first is ${text.slice(firstError)}`;
}

/**
 * The rejected count is a 64-bit number, which protobuf's JSON encoding may write as a string. A count of 0
 * is only a warning.
 */
function inOtlpJson(body: Buffer): string | null {
  const text = body.toString();
  const isRejected = /"partial_?success"/i.test(text) && /"rejected\w+"\s*:\s*"?[1-9]/.test(text);
  return isRejected ? text : null;
}

/** Field 1 of the response is `partial_success`, in which field 1 is the count and field 2 is the reason. */
function inOtlpProtobuf(body: Buffer): string | null {
  const partial = fieldsOf(body).get(1);
  if (!Buffer.isBuffer(partial)) return null;
  const fields = fieldsOf(partial);
  const [count, reason] = [fields.get(1), fields.get(2)];
  if (typeof count !== 'number' || count === 0 || count > Number.MAX_SAFE_INTEGER) return null;
  return Buffer.isBuffer(reason) && reason.length > 0 ? `${count} rejected: ${reason}` : `${count} rejected`;
}

const WireType = { VARINT: 0, FIXED_64: 1, BYTES: 2, FIXED_32: 5 } as const;

/**
 * Returns the varint and bytes fields of a protobuf message by field number, as far as the message can be
 * parsed.
 */
function fieldsOf(message: Buffer): Map<number, number | Buffer> {
  const fields = new Map<number, number | Buffer>();
  let at = 0;
  const varint = (): number => {
    let value = 0;
    for (let shift = 0; at < message.length && shift < 70; shift += 7) {
      const byte = message[at++]!;
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) break;
    }
    return value;
  };
  while (at < message.length) {
    const tag = varint();
    const [number, type] = [Math.floor(tag / 8), tag % 8];
    if (type === WireType.VARINT) fields.set(number, varint());
    else if (type === WireType.FIXED_64) at += 8;
    else if (type === WireType.FIXED_32) at += 4;
    else if (type === WireType.BYTES) {
      const size = Math.min(varint(), message.length);
      fields.set(number, message.subarray(at, at + size));
      at += size;
    } else break;
  }
  return fields;
}
