// Finds the bytes before a reader's first offset, if the reader resumes inside a character (text-boundary.ts).
import { ProtocolError } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import type { Logs, LogRef } from '../../wire/session/logs.ts';
import { scan } from '../chunk.ts';
import type { OpenStream } from './stream-read.ts';
import { isContinuationByte, NO_TAIL, TAIL_SIZE_MAX, tailOf } from './text-boundary.ts';

/** More than a character's bytes, because other clients can append empty records. */
const RECORDS_MAX = 8;

/** Resolves with no tail if the earlier records were trimmed or are damaged. Rejects with a retriable error. */
export async function findTail(logs: Logs, stream: OpenStream, offset: number): Promise<Buffer> {
  let bytes = NO_TAIL;
  let end = offset;
  try {
    for (let count = 0; count < RECORDS_MAX && end > stream.state.logStart; count++) {
      const { lastBytes, batch } = await readRecord(logs, stream.log, end - 1);
      bytes = Buffer.concat([lastBytes, bytes]);
      if (bytes.length >= TAIL_SIZE_MAX || !bytes.every(isContinuationByte)) break;
      end = stream.endBefore(end, batch);
    }
  } catch (error) {
    if (!(error instanceof ProtocolError) || error.retriable) throw error;
  }
  return tailOf(bytes);
}

async function readRecord(
  logs: Logs,
  log: LogRef,
  offset: number,
): Promise<{ lastBytes: Buffer; batch: Buffer }> {
  const read = await logs.read(log, { from: From.OFFSET, value: offset }, { maxBytes: 1, waitMs: 0 });
  let lastBytes = NO_TAIL;
  await scan(read, 1, (record) => {
    lastBytes = record.value()?.subarray(-TAIL_SIZE_MAX) ?? NO_TAIL;
  });
  return { lastBytes, batch: read.batches[0]! };
}
