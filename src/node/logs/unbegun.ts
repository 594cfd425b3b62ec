// A node can crash after it has created a replica's directory and before it has created the first segment.
// The replica then has no entries, and the server creates the segment when it next opens the log. Offline
// commands must tell this state from that of a replica whose segments were lost.
import type { Disk } from '../../index/disk.ts';
import { isSnapshotName } from '../../replica/snapshot-store.ts';
import { listSegments } from '../../segment/recovery/heads-read.ts';
import { JOURNAL_PATHS, readCopy } from '../../segment/raft-state/journal.ts';
import { type MergedState, mergeCopies } from '../../segment/raft-state/journal-format.ts';
import { ignoreError } from '../../wire/errors.ts';
import { type FoundLog, LOGS, LogFiles } from './files.ts';
import { findIdentity, IdentityError } from '../identity.ts';

/** Reads both copies of the journal without changing them. Rejects with DiskError. */
export async function readJournal(disk: Disk): Promise<MergedState> {
  const copies = [];
  for (const path of JOURNAL_PATHS) copies.push((await readCopy(disk, path)).bytes);
  return mergeCopies(copies[0]!, copies[1]!);
}

/**
 * Whether the replica has no files, and the journal proves that it never took part in a term. A server may be
 * running, so the journal is read last: a replica stores its term before it acknowledges anything. Rejects
 * with DiskError or RestoreError.
 */
export async function isUnbegun(disk: Disk, { folder, uid, descriptor }: FoundLog): Promise<boolean> {
  // A log that is being restored has a new uid, which the journal does not know yet.
  if (typeof descriptor === 'string' || folder.startsWith(`${LOGS}/restore-`)) return false;
  const names = await disk.list(await new LogFiles(disk).generationFolder(folder));
  if (listSegments(names).length > 0 || names.some(isSnapshotName)) return false;
  const journal = await readJournal(disk);
  const entries = [...journal.entries.values()];
  const own = entries.find(
    (one) => one.replicaId === descriptor.replicaId && one.logUid.toString('hex') === uid,
  );
  if (own !== undefined) return own.term === 0 && own.state === 'active';
  // The journal has no entry for this replica. That proves that the replica never ran only if the journal is
  // intact. An empty journal may have been lost, unless the node has never completed a startup.
  return !journal.incomplete && (entries.length > 0 || (await isFresh(disk)));
}

async function isFresh(disk: Disk): Promise<boolean> {
  const identity = await findIdentity(disk).catch(ignoreError(IdentityError, null));
  return identity?.fresh === true;
}
