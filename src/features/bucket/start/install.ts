// Replaces the logs of a data directory with the logs downloaded from its bucket.
//
// Invariants: entries that the bucket lacks are set aside, never removed. Until the last step the
// note names no author, so after a crash the directory is filled again.
import { type Disk, isShortage, unlinkIfThere } from '../../../index/disk.ts';
import { type FoundLog, LogFiles, LOGS, TRASH } from '../../../node/logs/files.ts';
import { findIdentity, keepIdentity, versionField } from '../../../node/identity.ts';
import { keepIfNoted, SET_ASIDE, setAsideLog, writeNote } from '../../../replica/catch-up/set-aside.ts';
import { JOURNAL_PATHS } from '../../../segment/raft-state/journal.ts';
import { LocalReadError } from '../errors.ts';
import type { LogPoint } from '../format/contents.ts';
import type { Ledger } from '../ledger.ts';
import { findRange, hasUnknownEnd } from '../local/inventory.ts';
import { holdsPoint, LogReader } from '../local/log-reader.ts';
import { type BucketPorts, newId } from '../ports.ts';
import { type Fill, INCOMING, incomingFolder } from '../read/fill.ts';
import type { LastOwned } from '../standby/marker.ts';
import { copyTail, lastCommonPoint, type ReturningLog } from './tail.ts';

/** The generation folder in which a log's divergent entries are collected. */
const TAIL_GENERATION = '99999999';

/** Rejects with DiskError. */
export async function install(
  ports: BucketPorts,
  ledger: Ledger,
  activeVersion: number,
  lastOwned: LastOwned,
  fill: Fill,
): Promise<void> {
  const { disk } = ports;
  const files = new LogFiles(disk);
  // Write the identity first, because a server refuses to start on logs without one. A fresh node creates the
  // log `default`.
  const { startCount = 0 } = (await findIdentity(disk)) ?? {};
  const ids = {
    nodeId: ledger.node?.nodeId ?? newId(ports),
    clusterId: ledger.clusterId!,
    ...versionField(activeVersion),
  };
  await keepIdentity(disk, { ...ids, startCount, starts: [], fresh: (ledger.node?.changedAt ?? 0) === 0 });
  await files.prepare();
  // The bucket's copy of a log also replaces one in the local trash, whether or not the deletion reached the bucket.
  const replaced = (await files.findTrash()).filter(({ uid }) => ledger.find(uid) !== undefined);
  for (const { folder, uid } of replaced) await disk.rename(folder, `${LOGS}/${uid}`);
  await files.syncRestoring();
  const uploaded = new Map(lastOwned.logs.map(({ uid, index }) => [uid, index]));
  for (const found of await files.look())
    await removeOrSetAside(ports, found, ledger, uploaded.get(found.uid) ?? 0, fill);
  for (const path of JOURNAL_PATHS) await unlinkIfThere(disk, path);
  await disk.syncDirectory('');
  for (const uid of ledger.trash.keys()) await disk.rename(incomingFolder(uid), `${TRASH}/${uid}`);
  await disk.syncDirectory(TRASH);
  await moveIn(disk, ledger);
}

/** Moves the downloaded logs to `logs/`, except for deleted ones. */
export async function moveIn(disk: Disk, ledger: Ledger): Promise<void> {
  for (const uid of ledger.logs.keys()) await disk.rename(incomingFolder(uid), `${LOGS}/${uid}`);
  await disk.syncDirectory(LOGS);
  await disk.syncDirectory(INCOMING);
  await disk.removeTree(INCOMING);
  await disk.syncDirectory('');
}

async function removeOrSetAside(
  ports: BucketPorts,
  found: FoundLog,
  ledger: Ledger,
  lastOwnedIndex: number,
  fill: Fill,
): Promise<void> {
  const { disk, logEvent } = ports;
  const { folder, uid, descriptor } = found;
  const range = await readRange(ports, found);
  const reused = fill.reusedFrom(uid);
  const uploadedIndex = Math.max(lastOwnedIndex, reused?.commonIndex ?? 0);
  const discard = (): Promise<void> =>
    reused !== null ? fill.takeReused(uid, 'move') : remove(disk, folder);
  const stored = [...ledger.withTrash()].find(([now, log]) =>
    [now, log.descriptor.formerUid, ...log.formerUids].includes(uid),
  );
  const filled = stored && new LogReader(disk, stored[0], incomingFolder(stored[0]));
  const wasUploaded = range !== null && range.end.index <= uploadedIndex;
  const isCovered =
    wasUploaded || (range !== null && filled !== undefined && (await holdsPoint(filled, range.end)));
  if (isCovered || (range?.end.nextOffset === 0 && stored === undefined)) return discard();

  const log = typeof descriptor === 'string' ? uid : descriptor.name;
  if (range === null || typeof descriptor === 'string') {
    if (reused !== null) await fill.takeReused(uid, 'copy');
    const reason = 'the log was damaged, and was replaced from the bucket';
    await setAsideLog(disk, folder, { log, uid, reason }, ports.clock.wallMs());
  } else {
    const directory = await new LogFiles(disk).generationFolder(folder);
    const returning = { ...range, reader: new LogReader(disk, uid), directory, descriptor };
    const tail = await tailOf(ports, returning, filled, uploadedIndex);
    const isEntireLog = tail.directory === directory;
    if (isEntireLog && reused !== null) await fill.takeReused(uid, 'copy');
    await setAside(disk, folder, { ...returning, ...tail });
    await (isEntireLog ? remove(disk, folder) : discard());
  }
  logEvent('warn', 'log set aside', {
    log,
    folder: `${SET_ASIDE}/${uid}-*`,
    reason: 'it is damaged or has entries that the bucket lacks',
    effect:
      'the node continues without such entries; with --bucket-ack disk they may have been acked, else they never were',
    remedy:
      'read them with "sidelog restore FOLDER --data-dir copy", with --accept-loss if they are damaged, and then delete the folder',
  });
}

/** Resolves with the entries to set aside. If they cannot be copied, the whole log is set aside. */
async function tailOf(
  ports: BucketPorts,
  log: ReturningLog,
  filled: LogReader | undefined,
  uploadedIndex: number,
): Promise<Pick<ReturningLog, 'directory' | 'start'>> {
  const directory = `${LOGS}/${log.descriptor.uid}/${TAIL_GENERATION}`;
  try {
    const start = await lastCommonPoint(ports.disk, log, filled, uploadedIndex);
    if (start.index === log.start.index) return log;
    await copyTail(ports, log, start, directory);
    return { directory, start };
  } catch (error) {
    if (!(error instanceof LocalReadError || isShortage(error))) throw error;
    await ports.disk.removeTree(directory);
    return log;
  }
}

async function setAside(disk: Disk, folder: string, log: ReturningLog): Promise<void> {
  const { descriptor, directory, start, end } = log;
  const { name, uid } = descriptor;
  const extent = { firstOffset: start.nextOffset, nextOffset: end.nextOffset };
  const note = { log: name, uid, firstOffset: start.nextOffset, lastOffset: end.nextOffset - 1 };
  await new LogFiles(disk).writeDescriptor(folder, { ...descriptor, deletedMs: undefined });
  await writeNote(disk, directory, { ...extent, lastIndex: end.index, lastAppendTime: end.appendTime }, note);
  await keepIfNoted(disk, folder, directory.slice(folder.length + 1));
}

/** Returns the start and end points of a local log, or null if the log is damaged. */
async function readRange(
  ports: BucketPorts,
  found: FoundLog,
): Promise<{ start: LogPoint; end: LogPoint } | null> {
  const range = await findRange(ports, found);
  if (typeof range === 'string' || hasUnknownEnd(range) || found.folder !== `${LOGS}/${found.uid}`)
    return null;
  try {
    const reader = new LogReader(ports.disk, found.uid);
    return { start: await reader.seek(range.firstIndex - 1), end: await reader.seek(range.endIndex) };
  } catch (error) {
    if (error instanceof LocalReadError) return null;
    throw error;
  }
}

async function remove(disk: Disk, folder: string): Promise<void> {
  await new LogFiles(disk).discard(folder.slice(LOGS.length + 1));
}
