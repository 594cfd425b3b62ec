// Keeps the files of a replica that held committed entries which its group no longer has. Raft rules that out, but
// a host that is rolled back to a snapshot forgets what it has acked.
//
// The old generation gets a note before CURRENT names the new one. The next opening moves a generation with
// a note to `set-aside/`, where only an operator deletes it.
//
// Invariant: a generation that has a note is never removed.
import { DiskError, readWholeFile, replaceFile } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import type { Index } from '../../raft/types.ts';
import { DamageError } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';

export const SET_ASIDE = 'set-aside';
const NOTE = 'set-aside.json';
const NOTE_SIZE_MAX = 4096;

export interface SetAsideNote {
  readonly log: string;
  readonly uid: string;
  /** The committed records that the group has lost. None if `lastOffset` is below `firstOffset`. */
  readonly firstOffset: number;
  readonly lastOffset: number;
}

export interface SetAside extends SetAsideNote {
  /** Relative to the data directory. */
  readonly folder: string;
}

/**
 * The first entry up to `toIndex` that has another term in the two logs; 0 when they agree wherever both have
 * entries. Logs that differ at one index differ at all later ones (I4). Rejects with DiskError.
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

/** The records of the entries `fromIndex` to `toIndex`, or more if their place is damaged. */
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

/** A log is also replaced because it cannot be read, and that must go on. */
async function ifReadable(log: SegmentedLog, question: () => number): Promise<number | null> {
  try {
    return await log.ask(question);
  } catch (error) {
    if (error instanceof DamageError || error instanceof DiskError) return null;
    throw error;
  }
}

export function explainSetAside({ uid, firstOffset, lastOffset }: SetAsideNote): string {
  const what =
    lastOffset < firstOffset ? 'entries without records' : `offsets ${firstOffset} to ${lastOffset}`;
  return (
    `${what} were committed here, but the other replicas have lost them. The files are kept in ` +
    `${SET_ASIDE}/${uid}-* of the data directory: read them with "sidelog dump", then delete them`
  );
}

/** Rejects with DiskError. */
export function writeNote(disk: Disk, generation: string, note: SetAsideNote): Promise<void> {
  return replaceFile(disk, `${generation}/${NOTE}`, Buffer.from(`${JSON.stringify(note)}\n`));
}

/** Moves a generation to `set-aside/` if it has a note; else false. Rejects with DiskError. */
export async function keepIfNoted(disk: Disk, folder: string, generation: string): Promise<boolean> {
  if (!(await disk.exists(`${folder}/${generation}/${NOTE}`))) return false;
  if (!(await disk.exists(SET_ASIDE))) {
    // Another log may be making it at the same time.
    await disk.makeDirectory(SET_ASIDE).catch(async (error: unknown) => {
      if (!(await disk.exists(SET_ASIDE))) throw error;
    });
  }
  await disk.syncDirectory('');
  const uid = folder.slice(folder.lastIndexOf('/') + 1);
  let number = 1;
  while (await disk.exists(`${SET_ASIDE}/${uid}-${number}`)) number++;
  await disk.rename(`${folder}/${generation}`, `${SET_ASIDE}/${uid}-${number}`);
  await disk.syncDirectory(SET_ASIDE);
  await disk.syncDirectory(folder);
  return true;
}

/** What this node has set aside. Folders that cannot be read are left out. */
export async function listSetAside(disk: Disk): Promise<SetAside[]> {
  const found: SetAside[] = [];
  for (const name of await disk.list(SET_ASIDE).catch(noneOnDiskError)) {
    const folder = `${SET_ASIDE}/${name}`;
    const note = await readNote(disk, folder);
    if (note !== null) found.push({ ...note, folder });
  }
  return found;
}

async function readNote(disk: Disk, folder: string): Promise<SetAsideNote | null> {
  try {
    const text = (await readWholeFile(disk, `${folder}/${NOTE}`, NOTE_SIZE_MAX)).toString();
    const { log, uid, firstOffset, lastOffset } = JSON.parse(text) as SetAsideNote;
    const isWhole = typeof log === 'string' && typeof uid === 'string';
    const hasOffsets = Number.isSafeInteger(firstOffset) && Number.isSafeInteger(lastOffset);
    return isWhole && hasOffsets ? { log, uid, firstOffset, lastOffset } : null;
  } catch {
    return null;
  }
}

function noneOnDiskError(error: unknown): string[] {
  if (!(error instanceof DiskError)) throw error;
  return [];
}
