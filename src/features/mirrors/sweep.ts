// Ends the load of a table with a tombstone for each key that the load did not write. It is safe to repeat.
import { recordEnd } from '../../replica/records/unpack.ts';
import { BatchBuilder, isCopy } from '../../wire/batch.ts';
import { NONE } from '../../wire/limits.ts';
import { type SharedResources, withLiveKeys } from '../compaction/compactor.ts';
import type { LiveKeyScan } from '../compaction/live-key-scan.ts';
import type { CompactionRun } from '../compaction/run.ts';
import { keyedRecordAt } from '../key-index/records.ts';
import { BATCH_SIZE, type Copy } from './copy.ts';

/** Leaves the load unfinished if compaction has trimmed a part of it, because those keys now look like old ones. */
export function sweep(copy: Copy, shared: SharedResources, run: CompactionRun): Promise<void> {
  const { replica } = copy;
  return withLiveKeys(
    shared,
    run,
    () => ({
      start: replica.logStart,
      expiredEnd: 0,
      markedEnd: replica.committedEnd,
      prefersOriginals: true,
    }),
    async (liveKeys) => {
      if (liveKeys.start > copy.progress.localBase) return;
      await deleteOldKeys(copy, run, liveKeys);
      copy.store({ loadEnd: NONE });
      const { replacement } = copy.history;
      if (replacement?.isExact === false) copy.noteReplacement(true, replacement.records);
    },
  );
}

async function deleteOldKeys(copy: Copy, run: CompactionRun, liveKeys: LiveKeyScan): Promise<void> {
  const { localBase } = copy.progress;
  const builder = new BatchBuilder();
  for (const scan = run.scanFrom(liveKeys.start); scan.offset < liveKeys.count.end;) {
    await run.step(scan, liveKeys.count.end, ({ bytes, at, baseOffset, records }) => {
      if (baseOffset >= localBase && !isCopy(bytes, at)) return;
      for (let start = 0, offset = baseOffset; start < records.length; start = recordEnd(records, start)) {
        if (!liveKeys.isLive(offset++)) continue;
        if (builder.size + recordEnd(records, start) - start > BATCH_SIZE) storeTombstones(copy, builder);
        builder.add({ key: keyedRecordAt(records, start)!.key()!, value: null });
      }
    });
    await run.committed();
  }
  storeTombstones(copy, builder);
}

/** Counts the keys, if the load follows a replaced source. */
function storeTombstones(copy: Copy, builder: BatchBuilder): void {
  const { count } = builder;
  copy.store({}, builder);
  const { replacement } = copy.history;
  if (replacement?.isExact === false) copy.noteReplacement(false, replacement.records + count);
}
