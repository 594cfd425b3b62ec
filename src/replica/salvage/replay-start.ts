// The empty file `replay-start-<index>` beside a log's snapshots. It outlasts the snapshot that a remedy has stored, so
// that the loss of that snapshot is noticed, although an older one and the entries after it may be intact.
//
// Invariant: the file is created only after a snapshot at or after its index is durable.
import { type Disk, replaceFile } from '../../index/disk.ts';
import { replayStartOf } from '../modules/accepted-loss.ts';
import type { ReplicaState } from '../state.ts';

const PREFIX = 'replay-start-';
const NAME = /^replay-start-\d+$/;

export const SALVAGE_LOST = 'the snapshot of an earlier remedy is damaged or missing';

export function isReplayStartName(name: string): boolean {
  return NAME.test(name);
}

/** Returns why entries must not be replayed on a snapshot, or ''. `names` are the files in the log's folder. */
export function replayFault(names: readonly string[], snapshotIndex: number): string {
  const isLater = (name: string): boolean => Number(name.slice(PREFIX.length)) > snapshotIndex;
  return names.filter(isReplayStartName).some(isLater) ? SALVAGE_LOST : '';
}

/** Makes the file agree with a state whose snapshot is durable. Rejects with DiskError. */
export async function storeReplayStart(disk: Disk, directory: string, state: ReplicaState): Promise<void> {
  const index = replayStartOf(state.modules);
  const wanted = `${PREFIX}${index}`;
  const names = (await disk.list(directory)).filter(isReplayStartName);
  if (index > 0 && !names.includes(wanted))
    await replaceFile(disk, `${directory}/${wanted}`, Buffer.alloc(0));
  for (const name of names.filter((one) => one !== wanted)) {
    await disk.unlink(`${directory}/${name}`);
    await disk.syncDirectory(directory);
  }
}
