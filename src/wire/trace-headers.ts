// Trace headers do not count in the fingerprint of an idempotency key, because each repeat of a request has
// its own trace. The Python and Go libraries compute the same bytes (docs/protocol/clients.md).
import { batchCompression } from './batch.ts';
import { Writer } from './bytes.ts';
import { BATCH_HEADER_SIZE } from './limits.ts';
import { encodeRecord, RECORD_HEADERS, RecordReader } from './record.ts';
import { NONCE_HEADER } from './groups/task-format.ts';

const TRACE_HEADER =
  /^(?:(?:traceparent|tracestate|baggage|b3|uber-trace-id|x-amzn-trace-id|x-cloud-trace-context|sentry-trace)$|x-b3-|x-datadog-)/i;

/** The nonce of a delayed job also differs in each repeat. */
const isTraceHeader = ([name]: readonly [string, Buffer]): boolean =>
  TRACE_HEADER.test(name) || name === NONCE_HEADER;

/**
 * Returns the body of `batch`, encoded without its trace headers. Returns null if the batch has none, or if it
 * is compressed or malformed.
 */
export function untracedRecords(batch: Buffer): Buffer | null {
  if (batchCompression(batch, 0) !== 0 || !hasTraceHeader(batch)) return null;
  const reader = new RecordReader().reset(batch, BATCH_HEADER_SIZE, batch.length);
  const writer = new Writer(batch.length);
  while (reader.next()) {
    const others = reader.headers().filter((header) => !isTraceHeader(header));
    const hadEmptyList = reader.headersCount === 0 && (reader.flags & RECORD_HEADERS) !== 0;
    const headers = others.length > 0 || hadEmptyList ? others : undefined;
    encodeRecord(writer, {
      value: reader.value(),
      key: reader.key(),
      headers,
      clientTime: reader.clientTime,
    });
  }
  return reader.corrupt ? null : writer.buffer.subarray(0, writer.length);
}

function hasTraceHeader(batch: Buffer): boolean {
  const reader = new RecordReader().reset(batch, BATCH_HEADER_SIZE, batch.length);
  while (reader.next()) {
    if (reader.headersCount > 0 && reader.headers().some(isTraceHeader)) return true;
  }
  return false;
}
