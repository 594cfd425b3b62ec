// Keeps the files of a replica that held committed entries which its group no longer has. Raft rules that
// out, but a host that is rolled back to a snapshot forgets what it has acknowledged.
//
// A note is written to the old generation before CURRENT points to the new one. The next time the log is
// opened, a generation with a note is moved to `set-aside/`, where only an operator deletes it. It is stored
// there in the backup format (cli/offline/backup.ts), so `sidelog restore` makes it readable.
//
// Invariant: a generation that has a note is never removed.
import { baseName, DiskError, parentPath, readWholeFile, replaceFile } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import type { Index } from '../../raft/types.ts';
import { DamageError } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { ignoreError } from '../../wire/errors.ts';

export const SET_ASIDE = 'set-aside';
const NOTE = 'set-aside.json';
const MANIFEST = 'backup.json';
const DESCRIPTOR = 'log.json';
const FILE_SIZE_MAX = 64 * 1024;

export interface SetAsideNote {
  readonly log: string;
  readonly uid: string;
  /** The committed records that the group has lost. None if `lastOffset` is below `firstOffset`. */
  readonly firstOffset: number;
  readonly lastOffset: number;
}

/** The note of a complete log that was set aside. Its extent is unknown, because it may be damaged. */
export interface WholeLogNote {
  readonly log: string;
  readonly uid: string;
  readonly reason: string;
}

/** `folder` is relative to the data directory. */
type SetAside = (SetAsideNote | WholeLogNote) & { readonly folder: string };

/**
 * Returns the first index up to `toIndex` at which the two logs have different terms, or 0 if they agree
 * wherever both have entries. Logs that differ at one index differ at all later ones (I4). Rejects with
 * DiskError.
 */
export async function firstDifference(
  old: SegmentedLog,
  fresh: SegmentedLog,
  toIndex: Index,
): Promise<Index> {
  const differsAt = async (index: Index): Promise<boolean> => {
    const ours = await ifReadable(old, () => old.termAt(index));
    return ours !== null && ours !== (await fresh.ask(() => fresh.termAt(index)));
  };
  let low = Math.max(old.firstIndex - 1, fresh.firstIndex - 1, 1);
  let high = Math.min(toIndex, old.lastIndex, fresh.lastIndex);
  if (high < low || !(await differsAt(high))) return 0;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (await differsAt(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/**
 * Returns the offset range of the entries `fromIndex` to `toIndex`, or a wider range if the log is damaged
 * there.
 */
export async function offsetsOf(
  log: SegmentedLog,
  fromIndex: Index,
  toIndex: Index,
): Promise<Pick<SetAsideNote, 'firstOffset' | 'lastOffset'>> {
  const offsetAt = (index: Index): Promise<number | null> | null =>
    index < log.firstIndex || index > log.lastIndex ? null : ifReadable(log, () => log.offsetAtIndex(index));
  const firstOffset = (await offsetAt(fromIndex)) ?? log.firstOffset;
  const nextOffset = (await offsetAt(toIndex + 1)) ?? log.nextOffset;
  return { firstOffset, lastOffset: nextOffset - 1 };
}

/**
 * Returns null if the read fails. A log may be replaced because it is unreadable, and that must not be
 * blocked.
 */
async function ifReadable(log: SegmentedLog, question: () => number): Promise<number | null> {
  try {
    return await log.ask(question);
  } catch (error) {
    if (error instanceof DamageError || error instanceof DiskError) return null;
    throw error;
  }
}

export function explainSetAside(note: SetAsideNote | WholeLogNote): string {
  if ('reason' in note) {
    return (
      `${note.reason}. Its files are kept in ${SET_ASIDE}/${note.uid}-* of the data directory until you delete ` +
      'them: "sidelog restore FOLDER --accept-loss" makes them readable'
    );
  }
  const { uid, firstOffset, lastOffset } = note;
  const what =
    lastOffset < firstOffset ? 'entries without records' : `offsets ${firstOffset} to ${lastOffset}`;
  return (
    `${what} were committed here, but the other replicas have lost them. The files are kept in ` +
    `${SET_ASIDE}/${uid}-* of the data directory: "sidelog restore" makes them readable`
  );
}

/** Writes the note that marks the generation of `old` to be kept. Rejects with DiskError. */
export async function writeNote(
  disk: Disk,
  generation: string,
  old: Pick<SegmentedLog, 'firstOffset' | 'nextOffset' | 'lastIndex' | 'lastAppendTime'>,
  note: SetAsideNote,
): Promise<void> {
  const { firstOffset: logStart, nextOffset, lastIndex, lastAppendTime } = old;
  const logs = [{ log: note.log, logUid: note.uid, logStart, nextOffset, lastIndex }];
  const time = new Date(lastAppendTime).toISOString();
  const manifest = { format: 1, time, ofCluster: false, logs, faults: [] };
  await replaceFile(disk, `${generation}/${MANIFEST}`, Buffer.from(`${JSON.stringify(manifest)}\n`));
  await replaceFile(disk, `${generation}/${NOTE}`, Buffer.from(`${JSON.stringify(note)}\n`));
}

/**
 * Moves a generation of the log in `folder` to `set-aside/` if it has a note, and returns false otherwise.
 * Safe to repeat after a crash, because the generation is moved last. Rejects with DiskError.
 */
export async function keepIfNoted(disk: Disk, folder: string, generation: string): Promise<boolean> {
  const from = `${folder}/${generation}`;
  if (!(await disk.exists(`${from}/${NOTE}`))) return false;
  const root = await freeFolder(disk, folder);
  const to = `${root}/${folder}`;
  for (const path of [SET_ASIDE, root, parentPath(to), to]) await ensureFolder(disk, path);
  await copy(disk, `${folder}/${DESCRIPTOR}`, `${to}/${DESCRIPTOR}`);
  await replaceFile(disk, `${to}/CURRENT`, Buffer.from(`${generation}\n`));
  for (const name of [MANIFEST, NOTE]) await copy(disk, `${from}/${name}`, `${root}/${name}`);
  await disk.rename(from, `${to}/${generation}`);
  await disk.syncDirectory(to);
  await disk.syncDirectory(folder);
  return true;
}

/**
 * Moves the folder of a closed log to `set-aside/` without reading it, and resolves with the backup's folder. Safe to
 * repeat after a crash, because the log is moved last. Rejects with DiskError.
 */
export async function setAsideLog(
  disk: Disk,
  from: string,
  note: WholeLogNote,
  nowMs: number,
): Promise<string> {
  const folder = `logs/${note.uid}`;
  const root = await freeFolder(disk, folder);
  const to = `${root}/${folder}`;
  for (const path of [SET_ASIDE, root, parentPath(to)]) await ensureFolder(disk, path);
  const logs = [{ log: note.log, logUid: note.uid }];
  const manifest = { format: 1, time: new Date(nowMs).toISOString(), ofCluster: false, logs, faults: [] };
  await replaceFile(disk, `${root}/${MANIFEST}`, Buffer.from(`${JSON.stringify(manifest)}\n`));
  await replaceFile(disk, `${root}/${NOTE}`, Buffer.from(`${JSON.stringify(note)}\n`));
  await disk.removeTree(to);
  await disk.rename(from, to);
  await disk.syncDirectory(parentPath(to));
  await disk.syncDirectory(parentPath(from));
  return root;
}

/** The first folder for this log that holds no generation. */
async function freeFolder(disk: Disk, folder: string): Promise<string> {
  for (let number = 1; ; number++) {
    const root = `${SET_ASIDE}/${baseName(folder)}-${number}`;
    const names = (await disk.exists(`${root}/${folder}`)) ? await disk.list(`${root}/${folder}`) : [];
    if (!names.some((name) => /^[0-9]+$/.test(name))) return root;
  }
}

async function ensureFolder(disk: Disk, path: string): Promise<void> {
  // An earlier attempt, or another log running concurrently, may have created the directory.
  await disk.makeDirectory(path).catch(async (error: unknown) => {
    if (!(await disk.exists(path))) throw error;
  });
  await disk.syncDirectory(parentPath(path));
}

async function copy(disk: Disk, from: string, to: string): Promise<void> {
  await replaceFile(disk, to, await readWholeFile(disk, from, FILE_SIZE_MAX));
}

/** Lists the generations that this node has set aside. Skips unreadable folders. */
export async function listSetAside(disk: Disk): Promise<SetAside[]> {
  const found: SetAside[] = [];
  for (const name of await disk.list(SET_ASIDE).catch(ignoreError(DiskError, []))) {
    const folder = `${SET_ASIDE}/${name}`;
    const note = await readNote(disk, folder);
    if (note !== null) found.push({ ...note, folder });
  }
  return found;
}

async function readNote(disk: Disk, folder: string): Promise<SetAsideNote | WholeLogNote | null> {
  try {
    const text = (await readWholeFile(disk, `${folder}/${NOTE}`, FILE_SIZE_MAX)).toString();
    const { log, uid, firstOffset, lastOffset, reason } = JSON.parse(text) as SetAsideNote & WholeLogNote;
    const isIntact = typeof log === 'string' && typeof uid === 'string';
    if (isIntact && typeof reason === 'string') return { log, uid, reason };
    const hasOffsets = Number.isSafeInteger(firstOffset) && Number.isSafeInteger(lastOffset);
    return isIntact && hasOffsets ? { log, uid, firstOffset, lastOffset } : null;
  } catch {
    return null;
  }
}
