// GET /v1/logs/NAME/records?key=KEY&scan=true: finds the records of a key without a key index.
//
// Invariant: a request reads a bounded part of the log. The client continues from `nextOffset`.
import { randomUUID } from 'node:crypto';
import { writeAscii } from '../../text/write.ts';
import type { ReadResult, ReadStart } from '../../wire/session/logs.ts';
import { JSON_TYPE } from '../answer.ts';
import type { Call } from '../call.ts';
import { CHUNK_SIZE } from '../chunk.ts';
import { readFrom, restartAdvice } from '../compaction/table-start.ts';
import type { Encoder } from '../encodings.ts';
import { HttpError } from '../http-error.ts';
import { formatUid } from '../streams/stream-offset.ts';
import { rangeError } from '../streams/stream-read.ts';
import { readStartOf } from './record-routes.ts';
import { writeScannedRecord } from './record-writer.ts';

const LIMIT_DEFAULT = 1000;
const PARAMETERS = ['scan', 'key', 'keyBase64', 'from', 'prevTerm', 'limit', 'logUid'];

interface ScanQuery {
  readonly key?: Buffer | undefined;
  readonly keyBase64?: Buffer | undefined;
  readonly from?: ReadStart | undefined;
  readonly prevTerm?: number | undefined;
  readonly limit?: number | undefined;
  readonly logUid?: Buffer | undefined;
}

export async function scanForKey(call: Call, query: ScanQuery): Promise<void> {
  const { limit = LIMIT_DEFAULT, logUid } = query;
  const from = readStartOf(query);
  const encoder = new MatchEncoder(keyOf(query), limit);
  const state = await call.logs.confirmedState({ log: call.log, logUid });
  const fetch = (start: ReadStart): Promise<ReadResult> =>
    readFrom(call.logs, state, start, { maxBytes: CHUNK_SIZE, waitMs: 0 }).catch((error: unknown) => {
      throw rangeError(error, start.value ?? 0, restartAdvice(state));
    });
  const { chunk, bytes } = await call.encode(fetch, { start: from, waitMs: 0 }, encoder);
  const nextOffset = encoder.firstOmitted ?? chunk.nextOffset;
  const committedEnd = Math.max(chunk.committedEnd, state.nextOffset);
  const upToDate = nextOffset >= committedEnd;
  const lastTerm =
    encoder.firstOmitted === null ? chunk.lastTerm : chunk.lastTerm && encoder.termBeforeOmitted;
  const range = { nextOffset, lastTerm, logStart: chunk.logStart, committedEnd };
  const end = { ...range, upToDate, closed: upToDate && state.closed, logUid: formatUid(state.logUid) };
  const rest = Buffer.from(`],${JSON.stringify(end).slice(1)}\n`);
  call.answerEncoded({ 'Content-Type': JSON_TYPE }, [Buffer.from('{"records":['), bytes, rest]);
}

/** Also checks that the other parameters suit a scan. Throws HttpError 400. */
function keyOf(query: ScanQuery): Buffer {
  const other = Object.entries(query).find(
    ([name, value]) => value && value !== 'false' && !PARAMETERS.includes(name),
  );
  if (other !== undefined) throw new HttpError(400, `scan cannot be combined with ${other[0]}`);
  const keys = [query.key, query.keyBase64].filter((key) => key !== undefined);
  if (keys.length !== 1) throw new HttpError(400, 'a scan must have either key or keyBase64');
  return keys[0]!;
}

class MatchEncoder implements Encoder {
  /** The encoder has state, so two requests must not share its output. */
  readonly id = randomUUID();
  readonly countMax = Number.POSITIVE_INFINITY;
  /** The offset of the first match beyond the limit. */
  firstOmitted: number | null = null;
  /** The term of the record before that match. */
  termBeforeOmitted = 0;
  readonly #key: Buffer;
  #left: number;

  constructor(key: Buffer, limit: number) {
    this.#key = key;
    this.#left = limit;
  }

  readonly add: Encoder['add'] = (body, record) => {
    if (this.firstOmitted !== null) return;
    const isMatch = record.key()?.equals(this.#key) === true;
    if (isMatch && this.#left-- === 0) {
      this.firstOmitted = record.offset;
      return;
    }
    this.termBeforeOmitted = record.term;
    if (!isMatch) return;
    if (body.length > 0) writeAscii(body, ',');
    writeScannedRecord(body, record);
  };

  readonly finish: Encoder['finish'] = (body) => body.view();
}
