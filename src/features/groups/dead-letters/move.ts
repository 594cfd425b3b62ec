// The step that all redrives of SQS share: appending copies of dead messages to a queue.
import type { HandoffTarget } from '../../../serve/handoffs.ts';
import { BatchBuilder } from '../../../wire/batch.ts';
import { ANY_REQUEST, digestOf } from '../../../wire/idempotency.ts';
import type { RecordBytes } from '../../../wire/record.ts';
import type { LogRef, Logs } from '../../../wire/session/logs.ts';
import { Outcome } from '../../../wire/streams/stream.ts';
import { wrongState } from './waiting-letters.ts';

/** A message of a dead-letter queue, with its offset and append time there. */
export interface DeadMessage {
  readonly offset: number;
  readonly appendTime: number;
  /** The record without the headers that its last death has added. */
  readonly record: RecordBytes;
}

/**
 * Resolves with the destination's end once the copies are committed. Their idempotency keys identify the dead
 * letters, so a move that is repeated after a crash appends nothing. A message's own deduplication id would drop
 * even the first copy.
 */
export async function appendCopies(
  logs: Logs,
  deadQueue: string,
  destination: LogRef,
  messages: readonly DeadMessage[],
): Promise<HandoffTarget> {
  const batches = messages.map(({ offset, appendTime, record }) => {
    const builder = new BatchBuilder();
    builder.addBytes(record);
    const idempotencyKey = digestOf(`redrive ${deadQueue} ${offset} ${appendTime}`);
    return { idempotencyKey, fingerprint: ANY_REQUEST, batch: builder.finish() };
  });
  const { outcome, logUid, nextOffset } = await logs.appendOnce(destination, batches);
  if (outcome === Outcome.APPENDED) return { log: destination.log, logUid, nextOffset };
  throw wrongState(
    `the log ${destination.log} is closed, fenced or a mirror, so the messages stay in ${deadQueue}`,
  );
}
