// Reads and replaces the snapshots of a log that is not open.
//
// Invariant: reading changes nothing, and a snapshot that a remedy replaces is kept under another name.
import { type Disk, DiskError, readWholeFile, unlinkIfThere, withOpen } from '../../index/disk.ts';
import { StateError } from '../../replica/control.ts';
import { decodeSnapshotInSlices } from '../../replica/snapshot.ts';
import {
  isSnapshotName,
  SNAPSHOT_BYTES_MAX,
  snapshotIndex,
  snapshotName,
  SnapshotStore,
} from '../../replica/snapshot-store.ts';
import type { ReplicaState } from '../../replica/state.ts';
import { messageOf } from '../../segment/damage.ts';

export interface StoredLog {
  readonly disk: Disk;
  /** The folder of its segments and snapshots. */
  readonly directory: string;
  readonly logUid: Buffer;
  readonly yieldTurn: () => Promise<void>;
}

/** Returns the valid snapshots, oldest first. Adds a line to `faults` for each other one. */
export async function readSnapshots(
  { disk, directory, logUid, yieldTurn }: StoredLog,
  faults: string[] = [],
): Promise<ReplicaState[]> {
  const valid: ReplicaState[] = [];
  for (const name of (await disk.list(directory)).filter(isSnapshotName).sort()) {
    const path = `${directory}/${name}`;
    try {
      const slices = decodeSnapshotInSlices(await readWholeFile(disk, path, SNAPSHOT_BYTES_MAX), logUid);
      let step = slices.next();
      for (; step.done !== true; step = slices.next()) await yieldTurn();
      valid.push(step.value);
    } catch (error) {
      if (!(error instanceof StateError || error instanceof DiskError)) throw error;
      faults.push(error instanceof StateError ? `${path}: ${error.message}` : messageOf(error));
    }
  }
  return valid;
}

/** Stores a salvaged state. A snapshot of the same index is replaced atomically. */
export async function storeSnapshot(
  { disk, directory, yieldTurn }: StoredLog,
  state: ReplicaState,
): Promise<void> {
  const path = `${directory}/${snapshotName(state.appliedIndex)}`;
  if (await disk.exists(path)) {
    const bytes = await readWholeFile(disk, path, SNAPSHOT_BYTES_MAX);
    await unlinkIfThere(disk, `${path}.damaged`);
    await withOpen(disk.open(`${path}.damaged`, 'create'), async (file) => {
      await file.write(bytes, 0, bytes.length, 0);
      await file.sync();
    });
  }
  await new SnapshotStore(disk, directory, yieldTurn).write(state);
}

/** Renames the snapshots beyond the log's end. The newest is last, so that an interrupted remedy finds it again. */
export async function putSnapshotsAside({ disk, directory }: StoredLog, lastIndex: number): Promise<void> {
  for (const name of (await disk.list(directory)).filter((one) => snapshotIndex(one) > lastIndex).sort()) {
    await disk.rename(`${directory}/${name}`, `${directory}/${name}.damaged`);
    await disk.syncDirectory(directory);
  }
}
