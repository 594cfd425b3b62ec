// Finds the offsets that a table reader must read to get every key.
//
// Invariant: the range's end is read after its start, from the same log. The server commits its copies before it trims
// or moves the table start, so the range contains the latest record of every key that has a value.
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { fetchRequest, fetchResponse } from '../../wire/messages.ts';
import { DESCRIBE_BUDGET } from '../../wire/operations/budget.ts';
import { DESCRIBE_COMPACTION } from '../../wire/operations/compaction.ts';
import { FETCH_LINEARIZABLE, Op } from '../../wire/ops.ts';
import type { ClientContext } from '../call.ts';
import { invoke } from '../invoke.ts';
import { readStart } from '../options.ts';
import type { Checkpoint } from './checkpoint.ts';

const FETCH = { op: Op.FETCH, request: fetchRequest, response: fetchResponse, retry: 'always' } as const;
const READ_END = { ...readStart('next'), flags: FETCH_LINEARIZABLE, minBytes: 1, maxBytes: 1, maxWaitMs: 0 };

export interface TableRange {
  /** Hex. */
  readonly logUid: string;
  readonly start: number;
  /** The reader has caught up when it reaches this offset. */
  readonly end: number;
  /** True if `start` is the checkpoint, so the app keeps its state. */
  readonly resumes: boolean;
  /** The term of the record before `start`, if the checkpoint has it. */
  readonly prevTerm?: number | undefined;
  /** True if the log is a mirror that has not finished loading its table. */
  readonly isLoading: boolean;
}

/** Rejects with INVALID_ARGUMENT if the log may have lost keys, and with LOG_CHANGED if it is replaced meanwhile. */
export async function findTableRange(
  context: ClientContext,
  log: string,
  checkpoint: Checkpoint | null,
  signal: AbortSignal,
): Promise<TableRange> {
  const first = await invoke(context, FETCH, { log, ...READ_END }, { signal });
  const ref = { log, logUid: first.logUid };
  const hasTables = context.link.server?.features.compaction === true;
  const settings = hasTables ? await invoke(context, DESCRIBE_BUDGET, ref, { signal }) : null;
  const isCompacted = settings?.compact === true;
  // A mirror may have finished its load after the first read.
  const atEnd =
    settings?.mirrorLoading === false
      ? await invoke(context, FETCH, { ...ref, ...READ_END }, { signal })
      : first;
  const { logStart, committedEnd } = atEnd;
  if (logStart > 0 && !isCompacted) {
    const message =
      `the log ${log} is not compacted, and its records before offset ${logStart} were deleted, so a table ` +
      'could lack keys: read a compacted log, or use subscribe';
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
  }
  const logUid = ref.logUid!.toString('hex');
  const isLoading = settings?.mirrorLoading === true;
  const retained = { logUid, isLoading, start: logStart, end: committedEnd, resumes: false };
  // A reader that has state needs the tombstones below the table start.
  if (checkpoint !== null && contains(retained, checkpoint)) {
    const { nextOffset, prevTerm } = checkpoint;
    // At the log's end, the reader would report that it has caught up before its subscription checks the term.
    const isLost = nextOffset === committedEnd && (await isReplaced(context, ref, checkpoint, signal));
    if (!isLost) return { ...retained, start: checkpoint.nextOffset, resumes: true, prevTerm };
  }
  if (!isCompacted) return retained;
  const { tableStart = 0 } = await invoke(context, DESCRIBE_COMPACTION, ref, { signal });
  if (tableStart <= logStart) return retained;
  const later = await invoke(context, FETCH, { ...ref, ...READ_END }, { signal });
  return { ...retained, start: Math.max(tableStart, later.logStart), end: later.committedEnd };
}

/** Whether the log no longer has the record before the checkpoint with the checkpoint's term. */
async function isReplaced(
  context: ClientContext,
  ref: { log: string; logUid: Buffer | undefined },
  { nextOffset: offset, prevTerm }: Checkpoint,
  signal: AbortSignal,
): Promise<boolean> {
  if (prevTerm === undefined) return false;
  try {
    await invoke(context, FETCH, { ...ref, ...READ_END, ...readStart({ offset }), prevTerm }, { signal });
    return false;
  } catch (error) {
    if (hasCode(error, ErrorCode.LOG_CHANGED) || hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE)) return true;
    throw error;
  }
}

function contains({ logUid, start, end }: TableRange, checkpoint: Checkpoint): boolean {
  return checkpoint.logUid === logUid && checkpoint.nextOffset >= start && checkpoint.nextOffset <= end;
}
