// Reads the committed records of a forwarded log from its replica. It asks the replica and not the service,
// so a forward is no client: it has no quota, and does not keep an idle sidecar alive.
import { indexToServe, lostBelow, readStoredData } from '../replica/read.ts';
import type { LogReplica } from '../replica/replica.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { SourceBatch, UnreadableError } from './batches.ts';

export const TRIMMED = 'retention or a trim deleted the records before they were sent';

/**
 * Runs of whole batches, the first of which holds `offset`, a committed record. Rejects with UnreadableError,
 * or with ProtocolError when a later try may succeed.
 */
export async function readRuns(replica: LogReplica, offset: number, sizeMax: number): Promise<Buffer[]> {
  checkReadable(replica, offset);
  const { log, context } = replica;
  replica.pin();
  await context.readGate.enter();
  try {
    const run = await readStoredData(
      log,
      await log.ask(() => indexToServe(replica, offset)),
      sizeMax,
      replica.commitIndex,
    );
    run.checkStart(offset);
    if (run.bytes > 0 && new SourceBatch(run.buffers[0]!, 0).nextOffset > offset) return run.buffers;
  } catch (error) {
    checkReadable(replica, offset);
    const { code, options } = replica.readFailure(error);
    const damagedTo = code === ErrorCode.DATA_LOSS ? options.range!.committedEnd : 0;
    if (damagedTo > offset) throw new UnreadableError(damagedTo, 'the records are damaged on disk');
    throw new ProtocolError(code, options);
  } finally {
    context.readGate.leave();
    replica.unpin();
  }
  checkReadable(replica, offset);
  throw new ProtocolError(ErrorCode.INTERNAL, { message: `offset ${offset} could not be read from disk` });
}

/** The batch that holds a committed record; null if it is gone. Rejects with ProtocolError. */
export async function batchAt(replica: LogReplica, offset: number): Promise<SourceBatch | null> {
  try {
    const [run] = await readRuns(replica, offset, 1);
    return new SourceBatch(run!, 0);
  } catch (error) {
    if (error instanceof UnreadableError) return null;
    throw error;
  }
}

function checkReadable(replica: LogReplica, offset: number): void {
  const { condition, logStart, group } = replica;
  if (condition.reads !== 0) throw new ProtocolError(condition.reads);
  if (offset < logStart) throw new UnreadableError(logStart, TRIMMED);
  const readable = lostBelow(replica);
  if (offset >= readable) return;
  const message = `the segment files of offsets ${logStart} to ${readable - 1} are missing`;
  if (group.core.isSoleVoter) throw new UnreadableError(readable, message);
  // Another replica has them.
  throw new ProtocolError(ErrorCode.BEHIND, { message: `${message} on the leader, until it is repaired` });
}
