// The setting `compact` in PUT and PATCH of /v1/logs/NAME.
import { ErrorCode, nullIf, ProtocolError } from '../../wire/errors.ts';
import { DESCRIBE_COMPACTION } from '../../wire/operations/compaction.ts';
import type { LogRef, Logs } from '../../wire/session/logs.ts';

/** Rejects if the node has no compacted logs, as in a pool. The log need not exist. */
export async function requireCompaction(logs: Logs, log: string): Promise<void> {
  await logs.invoke(DESCRIBE_COMPACTION, { log }).catch(nullIf(ErrorCode.LOG_NOT_FOUND));
}

/** Call it before compaction is enabled. Resolves with undefined if that affects no named position. */
export async function positionsWarning(logs: Logs, ref: LogRef): Promise<string | undefined> {
  try {
    if ((await logs.confirmedState(ref)).compact) return undefined;
    const { length } = await logs.positions(ref);
    if (length === 0) return undefined;
    const positions = length === 1 ? 'its named position' : `its ${length} named positions`;
    return `${ref.log} is now compacted: readers of ${positions} will get unchanged values again, as copies`;
  } catch (error) {
    // The change itself reports a missing log or permission.
    if (!(error instanceof ProtocolError)) throw error;
    return undefined;
  }
}
