// Moves the table start, so that a new reader skips history that has not expired. The move copies the live records
// that it passes, and trims nothing.
//
// Invariant: a new table start follows, in the log and in the same term, every copy and every later record that it
// relies on. So no replica, backup or bucket can have it without them.
import { admitsRecords } from '../../../replica/budget.ts';
import { recordEnd } from '../../../replica/records/unpack.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { appendTime } from '../../../wire/batch.ts';
import { Copier } from '../copier.ts';
import type { LiveKeyScan } from '../live-key-scan.ts';
import type { CompactionRun } from '../run.ts';
import type { ScannedBatch } from '../scan.ts';
import { nextStart } from './policy.ts';
import type { TailScan } from './tail-scan.ts';

/** These copies free nothing, so they use neither the disk's reserve nor more than the log's budget. */
export function hasRoomForCopies(replica: LogReplica, bytes: number): boolean {
  const { budgetBytes } = replica.state.stream.rules;
  return admitsRecords(replica, bytes) && (budgetBytes === 0 || replica.log.sizeBytes + bytes <= budgetBytes);
}

/** `liveKeys` must have counted the records from the table start on. */
export async function moveTableStart(
  run: CompactionRun,
  liveKeys: LiveKeyScan,
  tail: TailScan,
): Promise<void> {
  const { count, start, passEnd } = liveKeys;
  await tail.read(run, count.end);
  const end = hasRoomForCopies(run.replica, count.liveBytes) ? (nextStart(count) ?? start) : start;
  const copier = new Copier(run, liveKeys);
  const scan = run.scanFrom(start);
  let passedBytes = 0;
  const visit = ({ bytes, at, records, baseOffset }: ScannedBatch): void => {
    passedBytes += records.length;
    for (let from = 0, offset = baseOffset; from < records.length; offset++) {
      const to = recordEnd(records, from);
      if (liveKeys.isLive(offset)) copier.add(records, from, to, appendTime(bytes, at));
      from = to;
    }
  };
  while (scan.offset < Math.min(end, passEnd) && hasRoomForCopies(run.replica, run.limits.windowBytes)) {
    await run.step(scan, Math.min(end, passEnd), visit);
    if (copier.pendingBytes >= run.limits.windowBytes) await copier.flush();
  }
  await copier.flush();
  await run.committed();
  tail.update({ tableStart: scan.offset, tableBytes: count.bytes - passedBytes, liveBytes: count.liveBytes });
  tail.store();
}
