// Examines the data directory at startup, before anything is read from the bucket.
import type { Disk } from '../../../index/disk.ts';
import { HOW_TO_LEAVE } from '../../../node/bucket-note.ts';
import { isMember } from '../../../node/cluster/belonging.ts';
import { findIdentity, type NodeIdentity, refuseUnfinished } from '../../../node/identity.ts';
import { findKeptLog } from '../../../node/kept-logs.ts';
import { BucketError } from '../errors.ts';
import { takeInventory } from '../local/inventory.ts';
import { NoteFile } from '../local/note.ts';
import type { BucketPorts } from '../ports.ts';
import { INCOMING } from '../read/fill.ts';
import type { LocalDirectory } from './standing.ts';

/** Rejects with BucketError if the directory cannot use this bucket, or with IdentityError or DiskError. */
export async function examine(ports: BucketPorts): Promise<LocalDirectory> {
  const { disk, store, yieldTurn } = ports;
  const { note, identity } = await checkDirectory(disk, store.url);
  await disk.removeTree(INCOMING);
  const inventory = await takeInventory(ports);
  // If `bucket.json` lists no authors, the logs are from an interrupted download and need not be kept.
  const isOwn =
    note.current === null ? (await findKeptLog(disk, yieldTurn)) !== '' : note.current.authors.length > 0;
  return { disk, note, inventory, clusterId: identity !== null && isOwn ? identity.clusterId : null };
}

/** The part of `examine` that only reads. It rejects with the same errors. */
export async function checkDirectory(
  disk: Disk,
  url: string,
): Promise<{ note: NoteFile; identity: NodeIdentity | null }> {
  refuseUnfinished(await disk.list(''));
  const note = await NoteFile.read(disk, url);
  if (note.current !== null && note.current.url !== url) {
    throw new BucketError(`the data directory belongs to ${note.current.url}. ${HOW_TO_LEAVE}`);
  }
  const identity = await findIdentity(disk);
  if (identity === null && ((await disk.exists('logs')) || (await disk.exists('backup.json')))) {
    throw new BucketError('the data directory has logs but no node.json: give an empty --data-dir');
  }
  if (identity !== null && (await isMember(disk, identity))) {
    throw new BucketError('the data directory belongs to a cluster, and a bucket is for a single node');
  }
  return { note, identity };
}
