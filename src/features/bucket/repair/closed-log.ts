// Repairs the files of a log that no node has open, from the bucket.
//
// Invariant: only damaged ranges and missing segments are written, so the entries that the bucket lacks stay in place.
import { withOpen } from '../../../index/disk.ts';
import { type FoundLog, LogFiles } from '../../../node/logs/files.ts';
import { loadSnapshot, openOffline, stateAt } from '../../../node/offline.ts';
import type { StoredLog } from '../../../node/remedy/snapshots.ts';
import { OffsiteSource, patchableRanges } from '../../../replica/catch-up/offsite-patch.ts';
import { PatchFetcher } from '../../../replica/catch-up/patch.ts';
import { acceptedRangesOf } from '../../../replica/modules/accepted-loss.ts';
import type { OffsiteCopy } from '../../../replica/offsite.ts';
import { ReplicaState } from '../../../replica/state.ts';
import { DamageError, type IndexRange } from '../../../segment/damage.ts';
import type { SegmentedLog } from '../../../segment/log.ts';
import type { BucketPorts } from '../ports.ts';

export interface RepairParts extends Pick<BucketPorts, 'disk' | 'yieldTurn'> {
  readonly copy: OffsiteCopy;
  /** Called with the reason if a range cannot be written. */
  readonly report: (what: string) => void;
}

/**
 * Repairs the damage that opening the log reveals, and that in `suspects`. Resolves with whether it has written
 * anything. Rejects with OffsiteUnavailableError, DiskError, DamageError or RestoreError.
 */
export async function repairClosedLog(
  { folder, uid }: FoundLog,
  { disk, yieldTurn, copy, report }: RepairParts,
  suspects: readonly IndexRange[] = [],
): Promise<boolean> {
  const directory = await new LogFiles(disk).generationFolder(folder);
  const logUid = Buffer.from(uid, 'hex');
  const attempts = new Set<string>();
  for (let hasWritten = false; ; hasWritten = true) {
    const { state, snapshotIndex } = await readState({ disk, directory, logUid, yieldTurn });
    const isPatched = await withOpen(
      openOffline(disk, directory, logUid, snapshotIndex, yieldTurn),
      async (log) => {
        log.acceptedRanges = acceptedRangesOf(state.modules);
        for (const range of suspects) await readThrough(log, range);
        const ranges = patchableRanges(log, state);
        // A disk that drops the writes would otherwise cause an endless loop.
        const attempt = ranges.map(({ firstIndex, lastIndex }) => `${firstIndex}-${lastIndex}`).join();
        if (attempts.has(attempt)) return false;
        attempts.add(attempt);
        const fetcher = new PatchFetcher({ log, report, canCopyAll: () => false });
        const patch = await fetcher.fetch(new OffsiteSource(copy, uid, log), ranges);
        await patch?.replace(log);
        return patch !== null;
      },
    );
    if (!isPatched) return hasWritten;
  }
}

/** If damage interrupts the replay, only the snapshot shows where the log starts. */
async function readState(stored: StoredLog): Promise<{ state: ReplicaState; snapshotIndex: number }> {
  const { disk, directory, logUid, yieldTurn } = stored;
  const snapshot = (await loadSnapshot(stored)) ?? new ReplicaState(logUid);
  const { state, fault } = await stateAt(disk, directory, logUid, '', yieldTurn);
  return { state: fault === '' ? state : snapshot, snapshotIndex: snapshot.appliedIndex };
}

/** Reads a range, so that the log notes all damage in it. */
async function readThrough(log: SegmentedLog, { firstIndex, lastIndex }: IndexRange): Promise<void> {
  for (let index = firstIndex; index <= lastIndex;) {
    try {
      await log.check(Math.min(lastIndex, log.lastIndex), () => true, index);
      return;
    } catch (error) {
      if (!(error instanceof DamageError)) throw error;
      index = Math.max(index, error.lastIndex) + 1;
    }
  }
}
