// `sync.json`, in which a cluster node tells a backup whether its replicas are current. The server writes the file
// (sync-watch.ts), so that the backup needs no connection to the server.
import { type Disk, DiskError, readWholeFile, replaceFile } from '../../index/disk.ts';
import { ignoreError } from '../../wire/errors.ts';
import { count, id, listOf, oneOf, parseJson, record, text } from '../../wire/json-shapes.ts';

const PATH = 'sync.json';
const SIZE_MAX = 64 * 1024 * 1024;

/** An idle node replaces the file this often, so that the file's age reveals a crash. */
export const REFRESH_MS = 300_000;
const AGE_MS_MAX = 3 * REFRESH_MS;

export interface SyncNote {
  /** The id of the startup that wrote the file. */
  readonly start: string;
  readonly isStopped: boolean;
  /** Why the replicas may lack acknowledged records, or '' if they are in sync. */
  readonly problem: string;
  /** When the last successful check began, by the host's wall clock, or 0. */
  readonly checkedMs: number;
  /**
   * The last index of each open replica when that check began. Every replica of the node has on its disk all records
   * that were acknowledged before any of these entries was written.
   */
  readonly ends: readonly { readonly uid: string; readonly index: number }[];
}

const isSyncNote = record({
  start: text,
  isStopped: oneOf(true, false),
  problem: text,
  checkedMs: count,
  ends: listOf(record({ uid: id, index: count })),
});

/** Resolves with null if there is no valid file. Release 0.10 writes none. */
export async function readSyncNote(disk: Disk): Promise<SyncNote | null> {
  const bytes = await readWholeFile(disk, PATH, SIZE_MAX).catch(ignoreError(DiskError, null));
  const note = bytes === null ? null : parseJson(bytes);
  return isSyncNote(note) ? (note as SyncNote) : null;
}

/** Rejects with DiskError. */
export function storeSyncNote(disk: Disk, note: SyncNote): Promise<void> {
  return replaceFile(disk, PATH, Buffer.from(`${JSON.stringify(note)}\n`));
}

/** Returns why the node's data may be stale at the wall time `nowMs`, or ''. */
export function stalenessOf({ problem, isStopped, checkedMs }: SyncNote, nowMs: number): string {
  if (problem !== '' || isStopped || nowMs - checkedMs <= AGE_MS_MAX) return problem;
  const minutes = Math.floor((nowMs - checkedMs) / 60_000);
  return `this node has crashed or hangs, and was last in sync with its cluster ${minutes} minutes ago`;
}
