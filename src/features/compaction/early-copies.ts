// Copies live records without trimming their originals. Such copies free nothing, so they use neither the disk's
// reserve nor more than the log's budget.
import { admitsRecords } from '../../replica/budget.ts';
import { recordEnd } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { appendTime } from '../../wire/batch.ts';
import { Copier } from './copier.ts';
import type { LiveKeyScan } from './live-key-scan.ts';
import type { CompactionRun } from './run.ts';
import type { ScannedBatch } from './scan.ts';

export interface Copied {
  /** No record from the scan's start up to this offset is live any more. */
  readonly end: number;
  /** The size of all records in that range. */
  readonly passedBytes: number;
}

export function hasRoomForCopies(replica: LogReplica, bytes: number): boolean {
  const { budgetBytes } = replica.state.stream.rules;
  return admitsRecords(replica, bytes) && (budgetBytes === 0 || replica.log.sizeBytes + bytes <= budgetBytes);
}

/** Copies from the batches that begin below `wantedEnd`, while there is room. Resolves after the copies' commit. */
export async function copyEarly(
  run: CompactionRun,
  liveKeys: LiveKeyScan,
  wantedEnd: number,
): Promise<Copied> {
  const end = Math.min(wantedEnd, liveKeys.passEnd);
  const copier = new Copier(run, liveKeys);
  const scan = run.scanFrom(liveKeys.start);
  let passedBytes = 0;
  const visit = ({ bytes, at, records, baseOffset }: ScannedBatch): void => {
    passedBytes += records.length;
    for (let from = 0, offset = baseOffset; from < records.length; offset++) {
      const to = recordEnd(records, from);
      if (liveKeys.isLive(offset)) copier.add(records, from, to, appendTime(bytes, at));
      from = to;
    }
  };
  while (scan.offset < end && hasRoomForCopies(run.replica, run.limits.windowBytes)) {
    await run.step(scan, end, visit);
    if (copier.pendingBytes >= run.limits.windowBytes) await copier.flush();
  }
  await copier.flush();
  await run.committed();
  return { end: scan.offset, passedBytes };
}
