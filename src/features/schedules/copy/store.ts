// Writes the copy of a schedule log, on that copy's leader. The copy has the mark and the progress of a mirror.
//
// Invariant: a copy has every record that its source had pending at some moment, unless the target has received it. After
// a jump it also has the entries from before, until it has all of the source's. A record in doubt thus runs twice.
import { requireWritable, writeError } from '../../../replica/admission.ts';
import { RoomFor } from '../../../replica/context.ts';
import { acceptedRangesOf } from '../../../replica/modules/accepted-loss.ts';
import { type KeyChange, KEYS, type KeyTable } from '../../../replica/modules/idempotency/keys.ts';
import { ROW_SIZE } from '../../../replica/modules/idempotency/row-store.ts';
import { MIRROR, NO_PROGRESS, type Progress, roleOf } from '../../../replica/modules/mirror.ts';
import type { StateModule } from '../../../replica/modules/module.ts';
import { isSameCursor, SCHEDULE } from '../../../replica/modules/schedules/schedule.ts';
import { CANCELED_KEYS } from '../../../replica/modules/schedules/schedule-history.ts';
import { indexToRead } from '../../../replica/read.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { BatchBuilder } from '../../../wire/batch.ts';
import { ErrorCode, invalidArgument, ProtocolError } from '../../../wire/errors.ts';
import { BATCH_RECORDS_MAX } from '../../../wire/limits.ts';
import { MirrorRole } from '../../../wire/operations/mirrors.ts';
import { seriesOf } from '../../../wire/schedules/schedule-log.ts';
import { ENTRY_EXTRA_SIZE, isValidEntry } from '../core/entries.ts';
import type { Extent, KeyPage, Page, Place } from './operations.ts';

/** The disk space for the changes that accompany a page. */
const CHANGES_SIZE = 1024;
const NO_ROW = Buffer.alloc(0);

/** Includes uncommitted entries. */
export function describeCopy(replica: LogReplica): { role: MirrorRole; place: Place } {
  const { overlay, modules } = replica;
  const progress = modules.view(MIRROR).current;
  const { sourceUid, next, lastTime } = progress ?? NO_PROGRESS;
  const [lastKey, lastCanceledKey] = [
    modules.view(KEYS).rows.newest,
    modules.view(CANCELED_KEYS).rows.newest,
  ];
  return {
    role: progress === null && isBlank(replica) ? MirrorRole.MIRROR : roleOf(overlay.modules),
    place: { sourceUid, next, lastTime, lastKey, lastCanceledKey },
  };
}

/** Whether the log is new, or has lost all its entries. A copy that has lost its mark with them can then start over. */
function isBlank({ overlay, state }: LogReplica): boolean {
  const ranges = acceptedRangesOf(state.modules);
  let lostEnd = ranges.length === 0 ? 0 : state.logStart;
  for (const { firstOffset, endOffset } of ranges) {
    if (firstOffset <= lostEnd) lostEnd = Math.max(lostEnd, endOffset);
  }
  return lostEnd >= overlay.nextOffset;
}

/** @throws ProtocolError, and then stores nothing */
export function storePage(replica: LogReplica, place: Place, page: Page): void {
  const { modules, overlay } = replica;
  let progress = progressAt(replica, place);
  const batches = page.runs.map(({ entries }) => batchOf(replica, entries));
  const size = [...batches, page.keys.rows, page.canceledKeys.rows].reduce(
    (sum, { length }) => sum + length,
    0,
  );
  if ((size > 0 || page.isJump) && !replica.context.space.admits(RoomFor.RECORDS, size + CHANGES_SIZE))
    throw writeError(replica, ErrorCode.STORAGE_FULL);
  if (page.isJump) {
    const { first, extent } = page;
    progress = {
      ...progress,
      sourceUid: extent.sourceUid,
      next: first,
      sourceBase: first,
      localBase: overlay.nextOffset,
    };
    modules.stage(MIRROR, progress);
  }
  if (modules.view(KEYS).windowMs !== page.keyWindowMs)
    modules.stage(KEYS, { dropped: 0, windowMs: page.keyWindowMs, row: NO_ROW });
  storeKeys(replica, KEYS, page.keys);
  storeKeys(replica, CANCELED_KEYS, page.canceledKeys);
  for (const [at, { entries, lastTime }] of page.runs.entries()) {
    progress = { ...progress, next: progress.next + entries.length, lastTime };
    modules.appendWith(MIRROR, progress, batches[at]!);
  }
}

/** The target must have committed the records that the extent's checkpoint counts. Rejects with ProtocolError. */
export async function finishCopy(replica: LogReplica, place: Place, extent: Extent): Promise<void> {
  const { modules, log, writes, context } = replica;
  const { sourceUid, sourceBase, localBase, next } = progressAt(replica, place);
  if (sourceUid !== extent.sourceUid || next < extent.end) throw changedMeanwhile();
  const start = extent.logStart < sourceBase ? 0 : localBase + extent.logStart - sourceBase;
  // The entries between the border of a batch and the source's start do no harm.
  const isBorder = start <= replica.logStart || start >= replica.committedEnd;
  const border = isBorder ? start : await log.ask(() => log.offsetAtIndex(indexToRead(log, start)));
  progressAt(replica, place);
  const { nextId, entered } = extent;
  const stored = modules.view(SCHEDULE);
  if (stored.nextId !== nextId || !isSameCursor(stored.entered, entered)) {
    if (!context.space.admits(RoomFor.MAINTENANCE, CHANGES_SIZE))
      throw writeError(replica, ErrorCode.STORAGE_FULL);
    modules.stage(SCHEDULE, { series: seriesOf(replica.name), nextId, entered });
  }
  writes.trimByRetention(Math.min(border, replica.committedEnd));
}

/** @throws ProtocolError unless the log accepts writes, and is a copy at this place */
function progressAt(replica: LogReplica, expected: Place): Progress {
  requireWritable(replica);
  const { role, place } = describeCopy(replica);
  if (role !== MirrorRole.MIRROR || place.sourceUid !== expected.sourceUid || place.next !== expected.next)
    throw changedMeanwhile();
  return replica.modules.view(MIRROR).current ?? NO_PROGRESS;
}

function changedMeanwhile(): ProtocolError {
  return new ProtocolError(ErrorCode.WRONG_STATE, { message: 'the copy has changed since it was read' });
}

function batchOf({ context }: LogReplica, entries: readonly Buffer[]): Buffer {
  if (entries.length === 0 || entries.length > BATCH_RECORDS_MAX || !entries.every(isValidEntry))
    throw invalidArgument('the source sent an invalid entry');
  const builder = new BatchBuilder();
  for (const value of entries) builder.addBytes({ value });
  if (builder.size <= context.maxBatchBytes + ENTRY_EXTRA_SIZE) return builder.finish();
  throw invalidArgument(`a scheduled record is too large: --max-batch must be at least ${builder.size}`);
}

/** Adds the rows, and drops as many of the oldest as the source has dropped. */
function storeKeys(
  { modules }: LogReplica,
  module: StateModule<KeyTable, KeyChange>,
  { rows, size }: KeyPage,
): void {
  const table = modules.view(module).rows;
  for (let at = 0; at < rows.length; at += ROW_SIZE) {
    const dropped = Math.min(table.size, Math.max(0, table.size + (rows.length - at) / ROW_SIZE - size));
    modules.stage(module, { dropped, windowMs: 0, row: rows.subarray(at, at + ROW_SIZE) });
  }
}
