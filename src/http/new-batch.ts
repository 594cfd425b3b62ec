// Builds one batch from the records of a request, so that they are appended atomically.
//
// Invariant: limits are checked after each record, so memory use stays within the size limit of one batch.
import { BatchBuilder } from '../wire/batch.ts';
import { Writer } from '../wire/bytes.ts';
import { BATCH_RECORDS_MAX } from '../wire/limits.ts';
import type { RecordBytes } from '../wire/record.ts';
import { NOTED_PRODUCER, streamNote } from '../wire/streams/stream.ts';
import type { StreamNote } from '../wire/streams/stream.ts';
import { TRACE_HEADER } from '../wire/trace.ts';
import { NO_BODY } from './body.ts';
import { HttpError } from './http-error.ts';

/**
 * Passes each record of a request to `add`, in order. A source may be called more than once. Throws
 * HttpError.
 */
export type RecordSource = (add: (record: RecordBytes) => void) => void;

type Header = readonly [string, Uint8Array];

/** The header, on a batch's first record, that holds the metadata of an HTTP append (wire/streams/stream.ts). */
export const NOTE_HEADER = 'stream';

/** A batch is built synchronously, so all requests can share one builder. */
const builder = new BatchBuilder();

/**
 * Returns an empty buffer if there are no records. `traceparent` is added as a header to each record. Throws
 * HttpError.
 */
export function batchOf(
  source: RecordSource,
  note: StreamNote,
  traceparent: string | undefined,
  sizeMax: number,
): Buffer {
  try {
    const trace: Header | null = traceparent === undefined ? null : [TRACE_HEADER, Buffer.from(traceparent)];
    return build(source, noteHeaderOf(note), trace, sizeMax);
  } catch (error) {
    // Tracing must never fail a request: if the batch is too large, retry without the trace header.
    if (traceparent === undefined || !(error instanceof HttpError) || error.status !== 413) throw error;
    return build(source, noteHeaderOf(note), null, sizeMax);
  }
}

function build(source: RecordSource, note: Header | null, trace: Header | null, sizeMax: number): Buffer {
  builder.clear();
  source((given) => {
    if (builder.count === BATCH_RECORDS_MAX) throw tooManyRecords();
    let record = given;
    if (trace !== null && !record.headers?.some(([name]) => name === TRACE_HEADER)) {
      record = { ...record, headers: [...(record.headers ?? []), trace] };
    }
    if (note !== null && builder.count === 0)
      record = { ...record, headers: [note, ...(record.headers ?? [])] };
    builder.addBytes(record);
    if (builder.size > sizeMax) {
      const advice = 'send fewer at a time, or raise --max-batch';
      throw new HttpError(413, `the records take more than ${sizeMax} bytes as a batch: ${advice}`);
    }
  });
  if (builder.count === 0) return NO_BODY;
  return builder.finish(note === null ? undefined : { producerId: NOTED_PRODUCER });
}

export function tooManyRecords(): HttpError {
  return new HttpError(413, `a request has at most ${BATCH_RECORDS_MAX} records: send fewer at a time`);
}

/** Encodes the metadata of an HTTP append as a record header. Returns null if there is no metadata. */
function noteHeaderOf(note: StreamNote): Header | null {
  if (note.made === null && note.producer === null && note.streamSeq === '' && !note.closes) return null;
  const w = new Writer();
  streamNote.write(w, note);
  return [NOTE_HEADER, w.view()];
}

const NEWLINE = 0x0a;
const RETURN = 0x0d;
const BYTE_ORDER_MARK = Buffer.from('\ufeff');

/** The index at which the text begins, after the byte order mark that some editors and shells add. */
export function afterByteOrderMark(body: Buffer): number {
  const size = BYTE_ORDER_MARK.length;
  return body[0] === BYTE_ORDER_MARK[0] && body.subarray(0, size).equals(BYTE_ORDER_MARK) ? size : 0;
}

/**
 * Yields one record per line, without its LF or CRLF. The last line needs no line break. Throws HttpError.
 */
export function linesOf(body: Buffer): RecordSource {
  const mark = body.toString('hex', 0, 2);
  if (mark === '1f8b') throw new HttpError(400, 'the body is compressed: add Content-Encoding: gzip');
  if (mark === 'fffe' || mark === 'feff') throw new HttpError(400, 'the body is UTF-16: send UTF-8');
  return (add) => {
    for (let start = afterByteOrderMark(body); start < body.length;) {
      const found = body.indexOf(NEWLINE, start);
      const end = found < 0 ? body.length : found;
      const hasReturn = found > start && body[found - 1] === RETURN;
      add({ value: body.subarray(start, hasReturn ? end - 1 : end) });
      start = end + 1;
    }
  };
}
