// Decides whether a log may still need a write journal that was replayed. A folder or a file that is absent may be put
// back, so the journal stays until the loss is accepted, the replica is replaced or the log is purged.
import { type Disk, DiskError } from '../../index/disk.ts';
import { GENERATION } from '../../replica/catch-up/staging.ts';
import { needsJournal, segmentName } from '../../segment/head.ts';
import { listSegments } from '../../segment/recovery/heads-read.ts';
import { readSegmentStart } from '../../segment/write-journal/replay.ts';
import { LOGS, LogFiles, missingFolders, TRASH } from '../logs/files.ts';
import { readJournal } from '../logs/unbegun.ts';

/** Also matches the folders of logs that are being restored or were set aside. */
const LOG_FOLDER = /[0-9a-f]{32}/;

/** Returns '' if no log needs the journal. With a `journalId` of null, any journal counts. Rejects with DiskError. */
export async function whyNeeded(disk: Disk, journalId: number | null): Promise<string> {
  const entries = [...(await readJournal(disk)).entries.values()];
  const files = new LogFiles(disk);
  const found = [...(await files.look()), ...(await files.findTrash())];
  const [missing] = missingFolders(entries, found);
  if (missing !== undefined) return `${LOGS}/${missing} is missing`;
  const folders = new Set(found.map(({ folder }) => folder));
  // A replica stores its term before it writes records.
  const used = entries.filter(({ term, state }) => term > 0 && state !== 'removed');
  const usedFolders = new Set(used.map(({ logUid }) => `${LOGS}/${logUid.toString('hex')}`));
  for (const { folder, uid } of found) {
    const isReplaced = folder.startsWith(`${TRASH}/`) && folders.has(`${LOGS}/${uid}`);
    if (isReplaced) continue;
    const paths = await newestSegments(disk, folder);
    if (paths.length === 0 && usedFolders.has(folder)) return `the segments of ${folder} are missing`;
    for (const path of paths) {
      if (await hasUnknownEnd(disk, path, journalId)) return `the end of ${folder} is unknown`;
    }
  }
  return '';
}

async function hasUnknownEnd(disk: Disk, path: string, journalId: number | null): Promise<boolean> {
  const file = await disk.open(path, 'read');
  const { mark } = await readSegmentStart(file).finally(() => file.close());
  // A missing successor may have copies in any journal.
  if (mark === null || mark.hasSuccessor) return true;
  return needsJournal(mark) && (journalId === null || mark.tag.journalId === journalId);
}

/** The path of the newest segment of each generation in a log's folder. Rejects with DiskError. */
export async function newestSegments(disk: Disk, folder: string): Promise<string[]> {
  const paths: string[] = [];
  for (const generation of await foldersIn(disk, folder, GENERATION)) {
    const newest = listSegments(await namesIn(disk, generation)).at(-1);
    if (newest !== undefined) paths.push(`${generation}/${segmentName(newest)}`);
  }
  return paths;
}

/** Rejects with DiskError. */
export function logFoldersIn(disk: Disk, parent: string): Promise<string[]> {
  return foldersIn(disk, parent, LOG_FOLDER);
}

async function foldersIn(disk: Disk, parent: string, pattern: RegExp): Promise<string[]> {
  return (await namesIn(disk, parent))
    .filter((name) => pattern.test(name))
    .map((name) => `${parent}/${name}`);
}

function namesIn(disk: Disk, folder: string): Promise<string[]> {
  return disk.list(folder).catch((error: unknown) => {
    if (error instanceof DiskError && (error.code === 'ENOENT' || error.code === 'ENOTDIR')) return [];
    throw error;
  });
}
