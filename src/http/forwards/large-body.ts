// Fits the body of a spooled request into one record, by compressing a body that is too large.
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { BatchBuilder } from '../../wire/batch.ts';
import { COMPRESSED_HEADER, SPOOLED_BODY_SIZE_MAX } from '../../wire/forwards/spooled.ts';
import type { RecordBytes } from '../../wire/record.ts';
import { readBody } from '../body.ts';
import type { Call } from '../call.ts';
import { HttpError } from '../http-error.ts';

type Header = readonly [string, Buffer];

const ENCODING_HEADER = 'content-encoding';
/** A reader that does not know the second header still has a correct request. */
const COMPRESSED_HEADERS: readonly Header[] = [
  [ENCODING_HEADER, Buffer.from('gzip')],
  [COMPRESSED_HEADER, Buffer.from('gzip')],
];

const compress = promisify(gzip);
const builder = new BatchBuilder();

/** Reads the body without decoding it. One that its sender has encoded must fit into a batch as it is. */
export function readSpooledBody(call: Call): Promise<Buffer> {
  if (isEncoded(call) || call.ports.maxBatch > SPOOLED_BODY_SIZE_MAX) return call.bodyAsSent();
  return readBody(call, SPOOLED_BODY_SIZE_MAX, false);
}

/** Returns the record for a request. Rejects with HttpError 413 if compression does not make it fit. */
export async function recordOf(call: Call, body: Buffer, headers: readonly Header[]): Promise<RecordBytes> {
  const { maxBatch } = call.ports;
  if (isEncoded(call) || fits(body, headers, maxBatch)) return withHeaders(body, headers);
  const value = await compress(body);
  const marked = [...headers.filter(([name]) => name !== ENCODING_HEADER), ...COMPRESSED_HEADERS];
  if (fits(value, marked, maxBatch)) return withHeaders(value, marked);
  const problem = `the request takes more than ${maxBatch} bytes, even when it is compressed`;
  throw new HttpError(413, `${problem}: send less, or raise --max-batch`);
}

function isEncoded({ request }: Call): boolean {
  return !/^(identity)?$/i.test(request.headers[ENCODING_HEADER] ?? '');
}

function withHeaders(value: Buffer, headers: readonly Header[]): RecordBytes {
  return headers.length === 0 ? { value } : { value, headers };
}

function fits(value: Buffer, headers: readonly Header[], maxBatch: number): boolean {
  builder.clear();
  builder.addBytes(withHeaders(value.subarray(0, 0), headers));
  return builder.size + value.length <= maxBatch;
}
