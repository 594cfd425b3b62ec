// `from=table`: the start of a read that needs the current value of every key, and no history.
//
// Invariant: the log's end is taken after the table start, so it includes every record that replaces an earlier one.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { DESCRIBE_COMPACTION } from '../../wire/operations/compaction.ts';
import { From } from '../../wire/ops.ts';
import type { LogState, Logs, ReadLimits, ReadResult, ReadStart } from '../../wire/session/logs.ts';
import { HttpError } from '../http-error.ts';
import { readCurrent } from '../readers/current-read.ts';

/**
 * Callers recognize this start by its identity. A read by key treats it as `earliest`, because a read from any other
 * offset omits the key's copy.
 */
export const TABLE_START: ReadStart = { from: From.EARLIEST };

/** Completes the sentence "begin again with …" for a reader whose next record was deleted. */
export function restartAdvice({ compact }: LogState): string {
  return compact ? 'from=table and an empty state, because you may have missed tombstones' : 'from=earliest';
}

/** Throws HttpError 400 if the log may have lost keys. */
export function requireEveryKey({ compact, logStart }: LogState): void {
  if (compact || logStart === 0) return;
  const problem = `this log is not compacted, and its records before offset ${logStart} were deleted`;
  throw new HttpError(
    400,
    `${problem}, so a table could lack keys: from=earliest reads the remaining records`,
  );
}

/** Like `logs.read`, but also understands TABLE_START. */
export function readFrom(
  logs: Logs,
  state: LogState,
  start: ReadStart,
  limits: ReadLimits,
): Promise<ReadResult> {
  return start === TABLE_START ? readTable(logs, state, limits) : readCurrent(logs, state, start, limits);
}

async function readTable(logs: Logs, { log, logUid }: LogState, limits: ReadLimits): Promise<ReadResult> {
  const ref = { log, logUid };
  for (;;) {
    const before = await logs.confirmedState(ref);
    requireEveryKey(before);
    const status = before.compact ? await logs.invoke(DESCRIBE_COMPACTION, ref) : null;
    const value = Math.max(before.logStart, status?.tableStart ?? 0);
    const { nextOffset } = await logs.confirmedState(ref);
    try {
      const result = await logs.read(ref, { from: From.OFFSET, value }, limits);
      // This node may not have all records up to the leader's end yet.
      return { ...result, committedEnd: Math.max(result.committedEnd, nextOffset) };
    } catch (error) {
      const isTrimmed = hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE) && error.detail.range!.logStart > value;
      if (!isTrimmed) throw error;
    }
  }
}
