// `standby.json`: a data directory has this file from the time it is fenced until it owns the bucket again. A
// node that finds the file starts as a standby. An operator deletes the file to force a takeover.
import { type Disk, readWholeFile, replaceFile, unlinkIfThere } from '../../../index/disk.ts';
import { count, id, listOf, orNull, parseJson, record } from '../../../wire/json-shapes.ts';
import type { Ledger } from '../ledger.ts';
import type { NoteFile } from '../local/note.ts';

export const STANDBY_FILE = 'standby.json';
const FILE_SIZE_MAX = 16 * 1024 * 1024;

/** What the bucket held when this directory last owned it. */
export interface LastOwned {
  /** The directory's last pack, or 0 if it is unknown. */
  readonly pack: number;
  /** The index of each log's last uploaded entry. */
  readonly logs: readonly { readonly uid: string; readonly index: number }[];
  /** The number of consecutive times that the directory has handed the prefix over. Absent in release 0.5. */
  readonly handovers?: number;
}

export const NEVER_OWNED: LastOwned = { pack: 0, logs: [] };

const MARKER = record({ writer: orNull(id), pack: count, logs: listOf(record({ uid: id, index: count })) });

export function lastOwnedOf({ number, logs }: Ledger): LastOwned {
  return { pack: number, logs: [...logs].map(([uid, { end }]) => ({ uid, index: end.index })) };
}

/**
 * Returns null unless the directory is a standby. Release 0.4 ignores the file, so the file is void if the
 * directory has had another writer since. Rejects with DiskError.
 */
export async function readMarker(disk: Disk, note: NoteFile): Promise<LastOwned | null> {
  if (!(await disk.exists(STANDBY_FILE))) return null;
  const parsed = parseJson(await readWholeFile(disk, STANDBY_FILE, FILE_SIZE_MAX));
  if (!MARKER(parsed)) return NEVER_OWNED;
  const { writer, pack, logs, handovers = 0 } = parsed as LastOwned & { writer: string | null };
  return writer === lastWriter(note) ? { pack, logs, handovers: count(handovers) ? handovers : 0 } : null;
}

/** Rejects with DiskError. */
export function writeMarker(disk: Disk, note: NoteFile, lastOwned: LastOwned): Promise<void> {
  const text = JSON.stringify({ writer: lastWriter(note), ...lastOwned });
  return replaceFile(disk, STANDBY_FILE, Buffer.from(`${text}\n`));
}

/** Rejects with DiskError. */
export async function removeMarker(disk: Disk): Promise<void> {
  if (!(await disk.exists(STANDBY_FILE))) return;
  await unlinkIfThere(disk, STANDBY_FILE);
  await disk.syncDirectory('');
}

function lastWriter({ current }: NoteFile): string | null {
  return current?.authors.at(-1) ?? null;
}
