// Finds the logs in a data directory and the end of each, before the node starts. It uses the same recovery
// as opening a log, so the node will find the same ends.
import { type Disk, DiskError, withOpen } from '../../../index/disk.ts';
import { type FoundLog, LogFiles, LOGS } from '../../../node/logs/files.ts';
import { findMissing, stateAt } from '../../../node/offline.ts';
import { RestoreError, relabel } from '../../../node/logs/restore.ts';
import { endReplicas } from '../../../node/logs/trash.ts';
import { replayStartOf } from '../../../replica/modules/accepted-loss.ts';
import type { LogDescriptor } from '../../../replica/settings.ts';
import { DamageError, messageOf } from '../../../segment/damage.ts';
import { listSegments } from '../../../segment/recovery/heads-read.ts';
import { RaftStateJournal } from '../../../segment/raft-state/journal.ts';
import type { BucketPorts } from '../ports.ts';
import { forEachAtOnce } from '../requests.ts';

const LOGS_AT_ONCE = 8;

export interface LocalLog extends EntryRange {
  readonly descriptor: LogDescriptor;
}

export interface EntryRange {
  readonly firstIndex: number;
  readonly endIndex: number;
  /** Set if the end of the log is unknown: the offset after its last readable record. */
  readonly readableEnd?: number;
  /** If a remedy has salvaged the state, every copy needs a snapshot at or after this index. */
  readonly replayStart?: number;
  /** Set if opening the log reveals damage whose loss has not been accepted. */
  readonly isDamaged?: boolean;
  /** Set if entries before `firstIndex` are missing and were not trimmed. The bucket must keep them for a repair. */
  readonly lacksStart?: boolean;
  /** The last entry of the missing segments whose loss has not been accepted. */
  readonly lastMissingIndex?: number;
  /** The first offset that is not trimmed. */
  readonly logStart?: number;
}

export interface Inventory {
  readonly logs: readonly LocalLog[];
  /** The deleted logs whose files are intact. */
  readonly trash: readonly LocalLog[];
  /** One message for each damaged or missing log. */
  readonly faults: readonly string[];
}

type Ports = Pick<BucketPorts, 'disk' | 'yieldTurn'>;

export function hasUnknownEnd({ readableEnd }: EntryRange): boolean {
  return readableEnd !== undefined;
}

/** Rejects with DiskError. */
export async function takeInventory(ports: Ports): Promise<Inventory> {
  const { disk } = ports;
  if (!(await disk.exists(LOGS))) return { logs: [], trash: [], faults: [] };
  const faults = (await finishRestores(disk)).map((folder) => `${folder} is missing`);
  const logs: LocalLog[] = [];
  const files = new LogFiles(disk);
  const folders = await files.look();
  await forEachAtOnce(folders, LOGS_AT_ONCE, async (found) => {
    const { descriptor, folder } = found;
    if (typeof descriptor === 'string') return void faults.push(`${folder}: ${descriptor}`);
    if (descriptor.deletedMs !== undefined) return;
    const range = await findRange(ports, found);
    if (typeof range === 'string') faults.push(`${folder}: ${range}`);
    else logs.push({ descriptor, ...range });
  });
  // An operator may have put a log back from a backup while the trash still has it.
  const uids = new Set(folders.map(({ uid }) => uid));
  const inTrash = (await files.findTrash()).filter(({ uid }) => !uids.has(uid));
  const trash = await findDeleted(ports, [...folders, ...inTrash]);
  return { logs: logs.sort(byUid), trash: trash.sort(byUid), faults };
}

async function findDeleted(ports: Ports, folders: readonly FoundLog[]): Promise<LocalLog[]> {
  const deleted: LocalLog[] = [];
  await forEachAtOnce(folders, LOGS_AT_ONCE, async (found) => {
    const { descriptor } = found;
    if (typeof descriptor === 'string' || descriptor.deletedMs === undefined) return;
    const range = await findRange(ports, found);
    if (typeof range !== 'string' && !hasUnknownEnd(range)) deleted.push({ descriptor, ...range });
  });
  return deleted;
}

function byUid(a: LocalLog, b: LocalLog): number {
  return a.descriptor.uid < b.descriptor.uid ? -1 : 1;
}

/**
 * Returns the range of entries in a log, or a message that explains why it is unknown. Rejects with
 * DiskError.
 */
export async function findRange(
  { disk, yieldTurn }: Ports,
  { folder, uid }: FoundLog,
): Promise<EntryRange | string> {
  try {
    const directory = await new LogFiles(disk).generationFolder(folder);
    const [firstIndex] = listSegments(await disk.list(directory));
    if (firstIndex === undefined) return { firstIndex: 1, endIndex: 0 };
    const rebuilt = await stateAt(disk, directory, Buffer.from(uid, 'hex'), '', yieldTurn);
    const { state, lastIndex, nextOffset, fault, aheadOfLog, isEndUnknown, isDamaged, lacksStart } = rebuilt;
    const { lastMissingIndex } = rebuilt;
    const range = { firstIndex, endIndex: lastIndex, lacksStart, lastMissingIndex, logStart: state.logStart };
    if (isEndUnknown) return { ...range, readableEnd: nextOffset };
    if (aheadOfLog) return 'entries below a snapshot are missing';
    return fault || { ...range, replayStart: replayStartOf(state.modules), isDamaged };
  } catch (error) {
    const isUnreadable = error instanceof DiskError && ['EIO', 'ENOENT'].includes(error.code);
    if (!(error instanceof DamageError || error instanceof RestoreError || isUnreadable)) throw error;
    return messageOf(error);
  }
}

/**
 * Gives partly restored logs their new uids, as node startup does. Returns the log folders that are missing.
 */
async function finishRestores(disk: Disk): Promise<string[]> {
  const files = new LogFiles(disk);
  await files.prepare();
  for (const { uid, descriptor } of await files.findTrash()) {
    if (typeof descriptor !== 'string' && descriptor.uid !== uid) await files.beginRestore(uid, descriptor);
  }
  return withOpen(RaftStateJournal.open(disk), async (journal) => {
    for (const { folder, uid, descriptor } of (await files.findLogs()).restoring) {
      if (typeof descriptor === 'string' || descriptor.formerUid === undefined) continue;
      await endReplicas(journal, descriptor.formerUid);
      const [from, to] = [Buffer.from(descriptor.formerUid, 'hex'), Buffer.from(uid, 'hex')];
      await relabel(disk, await files.generationFolder(folder), from, to);
      await files.endRestore(folder, uid);
    }
    return await findMissing(disk, journal.list());
  });
}
