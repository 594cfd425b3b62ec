// The setting `compact`, and the status of a compacted log (docs/protocol/compaction.md).
import { ErrorCode, nullIf, ProtocolError } from '../../wire/errors.ts';
import { DESCRIBE_COMPACTION, ENABLE_COMPACTION } from '../../wire/operations/compaction.ts';
import { describeBudget } from '../budget.ts';
import type { ClientContext } from '../call.ts';
import { invoke } from '../invoke.ts';
import type { LogSettings } from '../types.ts';

/** The state of compaction, as the log's leader reports it. */
export interface CompactionStatus {
  /** True if the log is compacted. Otherwise all other fields are 0 or empty. */
  readonly enabled: boolean;
  /** When the leader counted the next three fields, in Unix milliseconds. 0 before the first count. */
  readonly countedMs: number;
  /** The number of keys that have a value. */
  readonly liveKeys: number;
  /** The size of the latest records of those keys, in bytes. */
  readonly liveBytes: number;
  /** The size of all other retained records, in bytes. */
  readonly garbageBytes: number;
  /** The number of records that compaction has deleted because they had no key. */
  readonly keylessExpired: number;
  /** The nodes that may still have erased values after the deadline. */
  readonly overdueNodes: readonly string[];
  /** Why compaction cannot continue. Empty if it can. */
  readonly failure: string;
  /** The offset below which no record is a key's current value. Absent for a plain log. */
  readonly tableStart?: number | undefined;
  /** The number of records without a key that the log still has. Absent like `tableStart`. */
  readonly keylessRetained?: number | undefined;
}

export async function describeCompaction(context: ClientContext, log: string): Promise<CompactionStatus> {
  const status = await invoke(context, DESCRIBE_COMPACTION, { log });
  return { ...status, enabled: status.enabled !== 0 };
}

/**
 * Rejects if the settings contradict `compact`, or if the server cannot have compacted logs yet. This check comes
 * before any change, and the log need not exist.
 */
export async function requireCompaction(
  context: ClientContext,
  log: string,
  settings: LogSettings,
): Promise<void> {
  const conflict = conflictOf(settings);
  if (conflict !== null)
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message: `a compacted log ${conflict}` });
  await describeCompaction(context, log).catch(nullIf(ErrorCode.LOG_NOT_FOUND));
}

function conflictOf(settings: LogSettings): string | null {
  const { retainMs, retainBytes = 0, dropRead, keyIndex, durability = 'fsync', compressions = [] } = settings;
  if (durability !== 'fsync') return `must have the durability fsync, not ${durability}`;
  if (compressions.some((name) => name !== 'none')) return 'cannot accept compressed batches';
  if (retainMs === 0) return 'must have a retention time (retainMs, --retain-time), for example 7 days';
  if (retainBytes > 0) return 'cannot have a size limit, which deletes current values: use a budget';
  if (dropRead === true) return 'cannot delete the records that were read';
  return keyIndex === false ? 'must have a key index' : null;
}

/** The server applies `retainMs` once the log is compacted. Without it, the log keeps its retention time. */
export async function enableCompaction(context: ClientContext, log: string, retainMs = 0): Promise<void> {
  const { positions } = await invoke(context, ENABLE_COMPACTION, { log, retainMs });
  if (positions === 0) return;
  const readers = positions === 1 ? 'its named position' : `its ${positions} named positions`;
  context.warnOnce?.(
    `${log} is now compacted: readers of ${readers} will get unchanged values again, as copies`,
  );
}

/** Implements `compact: false`, which changes nothing for a plain log. */
export async function requirePlainLog(context: ClientContext, log: string): Promise<void> {
  if (context.link.server?.features.compaction === false) return;
  if ((await describeBudget(context, log)).compact !== true) return;
  const message = `${log} is compacted, so it cannot become a plain log, whose retention would delete current values`;
  throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
}
