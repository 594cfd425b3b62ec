// The read behind a response that can say "up to date".
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import type { LogRef, Logs, ReadLimits, ReadResult, ReadStart } from '../../wire/session/logs.ts';

/**
 * Like `logs.read`, but a read that does not wait includes every acknowledged record if it reaches the end of the log.
 * Without a leader, the result has this node's records and is not confirmed. If there are none, the read fails.
 */
export async function readCurrent(
  logs: Logs,
  ref: LogRef,
  start: ReadStart,
  limits: ReadLimits,
): Promise<ReadResult> {
  try {
    return await logs.read(ref, start, { ...limits, current: true });
  } catch (error) {
    const lacksLeader = hasCode(error, ErrorCode.NO_LEADER) || hasCode(error, ErrorCode.BEHIND);
    if (!lacksLeader || limits.waitMs > 0 || start.from === From.NEXT || start.from === From.POSITION)
      throw error;
    const local = await logs.read(ref, start, limits);
    if (local.batches.length === 0) throw error;
    return { ...local, isConfirmed: false };
  }
}
