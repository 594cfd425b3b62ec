// GET and HEAD of a stream under a key. The handlers are those of a stream that is a log, with another source.
import { decodeChange } from '../../../features/key-streams/format.ts';
import { KeyOutcome, type ReadResponse } from '../../../features/key-streams/operations.ts';
import {
  STREAM_END,
  STREAM_START,
  type StreamPosition,
  StreamReader,
} from '../../../features/key-streams/reader.ts';
import { From } from '../../../wire/ops.ts';
import type { ReadResult, ReadStart } from '../../../wire/session/logs.ts';
import type { Call } from '../../call.ts';
import { HttpError } from '../../http-error.ts';
import { formatOffset, type StreamInfo } from '../stream-offset.ts';
import type { OpenStream } from '../stream-read.ts';
import { answerHead, getStream } from '../stream-routes.ts';
import { checkKey, parsePosition, refuseBuffer } from './request.ts';
import { explainUnusableLog, infoOf, requireStream, uidOf } from './responses.ts';

/** Serves a GET or HEAD of the stream `key` in the call's log. A HEAD never renews the TTL. */
export async function readKeyStream(call: Call, key: Buffer, options: { renews: boolean }): Promise<void> {
  checkKey(key);
  refuseBuffer(call);
  const { logs, log } = call;
  const isHead = call.request.method === 'HEAD';
  const reader = new StreamReader({ logs, log, key, renews: options.renews && !isHead, monotonicMs });
  const open = async (wanted: string): Promise<OpenStream> => {
    const first = await reader.open(positionOf(wanted)).catch((error: unknown) => {
      throw explainUnusableLog(error, log);
    });
    return new OpenKeyStream(log, reader, first);
  };
  if (isHead) answerHead(call, (await open('now')).state);
  else await getStream(call, open);
}

function monotonicMs(): number {
  return performance.now();
}

function positionOf(wanted: string): StreamPosition {
  if (wanted === '-1') return STREAM_START;
  return wanted === 'now' ? STREAM_END : parsePosition(wanted);
}

class OpenKeyStream implements OpenStream {
  readonly state: StreamInfo;
  readonly start: ReadStart;
  readonly log: { readonly log: string; readonly logUid: Buffer };
  readonly #reader: StreamReader;
  /** The page that was read together with the state, until the first `read` takes it. */
  #first: ReadResult | null;

  constructor(log: string, reader: StreamReader, first: ReadResponse) {
    this.log = { log, logUid: first.logUid };
    this.#reader = reader;
    this.#first = resultOf(first);
    this.state = infoOf(first.stream!);
    this.start = { from: From.OFFSET, value: first.offset };
  }

  read(start: ReadStart, waitMs: number): Promise<ReadResult> {
    const first = this.#first;
    this.#first = null;
    if (first !== null && (waitMs === 0 || first.closed || first.batches.length > 0))
      return Promise.resolve(first);
    return this.#reader.next(start.value!, waitMs).then(resultOf);
  }

  endBefore(_end: number, batch: Buffer): number {
    return decodeChange(batch, this.log.logUid)!.previousEnd;
  }
}

/** Throws HttpError unless the read has succeeded. */
function resultOf({ outcome, stream, offset, batches, isConfirmed }: ReadResponse): ReadResult {
  requireStream(outcome);
  if (outcome === KeyOutcome.BAD_OFFSET) {
    throw new HttpError(
      400,
      'the stream has no such offset: use -1, now, or a Stream-Next-Offset of this stream',
    );
  }
  if (outcome === KeyOutcome.TRIMMED) {
    const streamNextOffset = formatOffset(uidOf(stream!), offset);
    const message = `the log has trimmed or lost a part of this stream: the rest begins at offset=${streamNextOffset}`;
    throw new HttpError(
      410,
      message,
      { 'Stream-Next-Offset': streamNextOffset },
      { details: { streamNextOffset } },
    );
  }
  const { start, end, closed } = stream!;
  return {
    startOffset: offset,
    logStart: start,
    committedEnd: end,
    closed,
    batches,
    isConfirmed,
    isSparse: true,
  };
}
