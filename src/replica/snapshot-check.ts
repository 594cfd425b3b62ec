// Checks the digests of a log's snapshot files for the scrubber. It reads them in slices, and changes nothing.
import { createHash } from 'node:crypto';
import { type Disk, DiskError, isUnreadable, withOpen } from '../index/disk.ts';
import { messageOf } from '../segment/damage.ts';
import { isSnapshotName, snapshotIndex } from './snapshot-store.ts';

const SLICE_SIZE = 64 * 1024;
const DIGEST_SIZE = 32;

export interface SnapshotFindings {
  /** The bytes that were read. */
  bytes: number;
  readonly damaged: { readonly index: number; readonly damage: string }[];
}

/** Rejects with DiskError. An unreadable snapshot counts as damaged. */
export async function checkSnapshots(disk: Disk, directory: string): Promise<SnapshotFindings> {
  const findings: SnapshotFindings = { bytes: 0, damaged: [] };
  for (const name of (await disk.list(directory)).filter(isSnapshotName)) {
    const path = `${directory}/${name}`;
    const index = snapshotIndex(name);
    try {
      if (await matchesDigest(disk, path, findings)) continue;
      findings.damaged.push({ index, damage: `${path} does not match its digest` });
    } catch (error) {
      // The log removes a snapshot when it has two newer ones.
      const wasRemoved = error instanceof DiskError && error.code === 'ENOENT';
      if (isUnreadable(error)) findings.damaged.push({ index, damage: messageOf(error) });
      else if (!wasRemoved) throw error;
    }
  }
  return findings;
}

async function matchesDigest(disk: Disk, path: string, findings: SnapshotFindings): Promise<boolean> {
  return withOpen(disk.open(path, 'read'), async (file) => {
    const size = await file.size();
    const end = size - DIGEST_SIZE;
    if (end < 0) return false;
    findings.bytes += size;
    const hash = createHash('sha256');
    const slice = Buffer.allocUnsafe(Math.min(size, SLICE_SIZE));
    for (let at = 0; at < end; at += slice.length) {
      hash.update(slice.subarray(0, await file.read(slice, 0, Math.min(slice.length, end - at), at)));
    }
    return slice.subarray(0, await file.read(slice, 0, DIGEST_SIZE, end)).equals(hash.digest());
  });
}
