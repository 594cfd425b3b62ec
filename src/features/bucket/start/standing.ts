// Decides whether a data directory may be used with a bucket, and whether it contains everything that is in
// the bucket.
import type { Disk } from '../../../index/disk.ts';
import { ACTIVE_VERSION_MAX } from '../../../node/active-version.ts';
import { HOW_TO_LEAVE } from '../../../node/bucket-note.ts';
import { BucketError } from '../errors.ts';
import type { Ledger } from '../ledger.ts';
import { hasUnknownEnd, type Inventory, type LocalLog } from '../local/inventory.ts';
import { holdsPoint, LogReader } from '../local/log-reader.ts';
import type { NoteFile } from '../local/note.ts';

/** The state of a data directory at startup. */
export interface LocalDirectory {
  readonly disk: Disk;
  readonly note: NoteFile;
  /** Null if the directory holds no data worth keeping. It then takes the bucket's cluster id. */
  readonly clusterId: string | null;
  readonly inventory: Inventory;
}

/**
 * Throws BucketError if the directory and the bucket must not be used together, regardless of who wrote last.
 */
export function refuseMismatch({ note, clusterId, inventory }: LocalDirectory, ledger: Ledger): void {
  if (ledger.node === null && note.current?.isShipped === true) {
    const problem = 'it is empty, although this data directory was shipped to it: check the endpoint';
    throw new BucketError(`${problem}. ${HOW_TO_LEAVE}`);
  }
  if (clusterId !== null && ledger.clusterId !== null && clusterId !== ledger.clusterId) {
    throw new BucketError(
      `it belongs to cluster ${ledger.clusterId}, and the data directory to ${clusterId}: ` +
        'give another prefix to upload the directory, or an empty --data-dir to restore from the bucket',
    );
  }
  if (ledger.isUploading && clusterId === null) {
    throw new BucketError(
      'another node has begun to upload its data directory there, and has not finished: ' +
        'start that node again, or give another prefix',
    );
  }
  const unended = inventory.logs.find(hasUnknownEnd)?.descriptor.name;
  const fault = inventory.faults[0] ?? (unended && `the end of log ${unended} is unknown`);
  if (ledger.node === null && fault !== undefined) {
    throw new BucketError(`the data directory cannot be uploaded (${fault}): see "sidelog verify"`);
  }
  refuseNewerVersion(ledger);
}

export function refuseNewerVersion({ node }: Ledger): void {
  if (node === null || node.activeVersion <= ACTIVE_VERSION_MAX) return;
  const known = `this build understands up to ${ACTIVE_VERSION_MAX}`;
  throw new BucketError(`it has active version ${node.activeVersion}; ${known}: use a newer sidelog`);
}

/**
 * Whether the directory contains everything that is in the bucket, so that its additional data may be
 * uploaded.
 *
 * Index and term alone do not prove this, because a fenced owner and its successor both start the same next
 * term. So the writer of the last consistent cut must be listed in `bucket.json`, and each log's last
 * uploaded entry must have the same checksum locally. `bucket.json` also distinguishes an old copy of the
 * directory, which never had some log, from a directory in which that log was deleted.
 *
 * A log with an unknown end is downloaded if every acknowledgment waited for the bucket. Otherwise either side may
 * lack acknowledged records, so the directory is kept, and that log is left out of uploads until an operator decides.
 */
export async function isLastWriter(
  local: LocalDirectory,
  logs: readonly LocalLog[],
  ledger: Ledger,
): Promise<boolean> {
  const { disk, note, clusterId, inventory } = local;
  const { node } = ledger;
  if (node === null) return clusterId !== null;
  if (note.current === null || inventory.faults.length > 0) return false;
  if (!note.current.authors.includes(node.author) || note.current.changedAt < node.changedAt) return false;
  if (node.ack === 'bucket' && inventory.logs.some(hasUnknownEnd)) return false;
  for (const { descriptor, firstIndex, endIndex } of logs.filter((log) => !hasUnknownEnd(log))) {
    const end = ledger.find(descriptor.uid)?.end;
    if (end === undefined || end.index + 1 < firstIndex) continue;
    if (endIndex < end.index || !(await holdsPoint(new LogReader(disk, descriptor.uid), end))) return false;
  }
  return true;
}
