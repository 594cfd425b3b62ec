// Moves the table start, so that a new reader skips history that has not expired. The move copies the live records
// that it passes, and trims nothing.
//
// Invariant: a new table start follows, in the log and in the same term, every copy and every later record that it
// relies on. So no replica, backup or bucket can have it without them.
import { copyEarly, hasRoomForCopies } from '../early-copies.ts';
import type { LiveKeyScan } from '../live-key-scan.ts';
import { BlockWriter } from '../order/block-writer.ts';
import type { CompactionRun } from '../run.ts';
import { nextStart } from './policy.ts';
import type { TailScan } from './tail-scan.ts';

/** `liveKeys` must have counted the records from the table start on. */
export async function moveTableStart(
  run: CompactionRun,
  liveKeys: LiveKeyScan,
  tail: TailScan,
): Promise<void> {
  const { count, start } = liveKeys;
  await tail.read(run, count.end);
  const wanted = hasRoomForCopies(run.replica, count.liveBytes) ? (nextStart(count) ?? start) : start;
  const { end, passedBytes } = await copyEarly(run, liveKeys, wanted);
  run.requireLeading();
  tail.update({ tableStart: end, tableBytes: count.bytes - passedBytes, liveBytes: count.liveBytes });
  tail.store();
}

/** Moves the table start toward the end of the accepted losses, up to which `liveKeys` must have marked the records. */
export async function moveTableStartPastGaps(
  run: CompactionRun,
  liveKeys: LiveKeyScan,
  tail: TailScan,
): Promise<void> {
  const { count, order, passEnd } = liveKeys;
  tail.update({ liveBytes: count.liveBytes });
  if (!hasRoomForCopies(run.replica, count.liveBytes)) return;
  if (order !== null) await new BlockWriter(run, liveKeys).prepareDelayedPass();
  const end = order?.liveStart ?? (await copyEarly(run, liveKeys, passEnd)).end;
  run.requireLeading();
  tail.update({ tableStart: Math.max(end, tail.tail.tableStart) });
  tail.store();
}
