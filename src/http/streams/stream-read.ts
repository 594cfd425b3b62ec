// Where a read of a stream begins, and the read itself.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import type { LogRef, LogState, ReadLimits, ReadResult, ReadStart } from '../../wire/session/logs.ts';
import type { Call } from '../call.ts';
import { CHUNK_SIZE } from '../chunk.ts';
import { notReadableAsStream } from '../compaction/streams.ts';
import { HttpError } from '../http-error.ts';
import { readCurrent } from '../readers/current-read.ts';
import { parseOffset, prevTermOf, type StreamInfo } from './stream-offset.ts';

/** The `offset` of a request; '-1' is the beginning. */
export function offsetAsked(query: URLSearchParams, isLive: boolean): string {
  const offsets = query.getAll('offset');
  if (offsets.length > 1) throw new HttpError(400, 'one offset at a time');
  if (offsets.length === 0 && isLive) {
    throw new HttpError(400, 'a live read needs an offset: -1, now, or what Stream-Next-Offset said');
  }
  return offsets[0] ?? '-1';
}

/** A stream of either kind that one request reads. */
export interface OpenStream {
  readonly state: StreamInfo;
  /** The position that the request asked for. */
  readonly start: ReadStart;
  /** The log that has the stream's records. */
  readonly log: LogRef;
  /** At the end of the stream, waits up to `waitMs` for a record. A stream under a key ignores `maxBytes`. */
  read(start: ReadStart, waitMs: number, maxBytes?: number): Promise<ReadResult>;
  /** Returns where a text stream ended before it got the record at `end - 1`, which is in `batch`. */
  endBefore(end: number, batch: Buffer): number;
}

/** Opens the request's stream at `wanted`, which is -1, now or an offset. */
export type StreamOpener = (wanted: string) => Promise<OpenStream>;

export function logOpener(call: Call): StreamOpener {
  return async (wanted) => {
    const { state, start } = await findStart(call, wanted);
    return {
      state,
      start,
      log: state,
      read: (from, waitMs, maxBytes = CHUNK_SIZE) => readStream(call, state, from, { maxBytes, waitMs }),
      endBefore: (end) => end - 1,
    };
  };
}

async function findStart({ logs, log }: Call, wanted: string): Promise<{ state: LogState; start: ReadStart }> {
  const state = await logs.state({ log });
  if (state.compact) throw notReadableAsStream();
  if (wanted === '-1') return { state, start: { from: From.EARLIEST } };
  if (wanted === 'now') return { state, start: { from: From.NEXT } };
  const startIn = ({ logUid }: LogState): ReadStart => ({
    from: From.OFFSET,
    value: parseOffset(wanted, logUid),
    prevTerm: prevTermOf(wanted),
  });
  try {
    return { state, start: startIn(state) };
  } catch (error) {
    if (!(error instanceof HttpError) || error.status !== 410) throw error;
    // The offset may be of a newer log than this node knows.
    const current = await logs.confirmedState({ log });
    return { state: current, start: startIn(current) };
  }
}

/** At the end it waits up to `waitMs` for a record. */
function readStream({ logs }: Call, state: LogState, start: ReadStart, limits: ReadLimits): Promise<ReadResult> {
  return readCurrent(logs, state, start, limits).catch((error: unknown) => {
    throw rangeError(error, start.value ?? 0, 'offset=-1');
  });
}

/** An offset beyond the end is a mistake or follows a rollback; one before the start was right once. */
export function rangeError(error: unknown, offset: number, beginning: string): unknown {
  if (!hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE)) return error;
  const { logStart, committedEnd } = error.detail.range!;
  const facts = { code: error.code, details: { logStart, committedEnd } };
  if (offset > committedEnd) {
    const advice = `if you had reached that offset, the log has lost records: begin again with ${beginning}`;
    return new HttpError(400, `the log ends at ${committedEnd}, before offset ${offset}; ${advice}`, {}, facts);
  }
  return new HttpError(410, `the records before ${logStart} were deleted: begin again with ${beginning}`, {}, facts);
}
