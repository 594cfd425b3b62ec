// Decodes the undamaged files of a log. It uses the codecs of entries, but none of the server's recovery or replay.
import { BatchSpan } from '../../../src/client/batches.ts';
import type { LogRecord } from '../../../src/client/types.ts';
import { type Control, ControlType, decodeControl } from '../../../src/replica/control.ts';
import type { AnyModule } from '../../../src/replica/modules/module.ts';
import * as batch from '../../../src/wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import type { SimDisk } from '../../support/sim-disk.ts';
import { HEAD_SIZE, writtenMarkEnd } from '../damage/layout.ts';

export interface StoredEntry {
  readonly index: number;
  readonly offset: number;
  readonly records: readonly LogRecord[];
  readonly control: Control | null;
  /** The entry's segment, and its range there. */
  readonly path: string;
  readonly start: number;
  readonly end: number;
  /** Whether the durable mark covers the entry. Above the mark, corruption looks like an unfinished write. */
  readonly isMarked: boolean;
}

export interface StoredLog {
  readonly name: string;
  readonly folder: string;
  /** These three lists are sorted oldest first. */
  readonly segments: readonly string[];
  readonly snapshots: readonly string[];
  readonly entries: readonly StoredEntry[];
}

/** Returns all logs of a data directory or backup, including those in the trash. */
export function storedLogs(disk: SimDisk): StoredLog[] {
  const paths = disk.media
    .files()
    .map(([path]) => path)
    .sort();
  return paths.flatMap((descriptor) => {
    const folder = /^((?:logs|trash)\/\w+)\/log\.json$/.exec(descriptor)?.[1];
    if (folder === undefined) return [];
    const name = /"name": ?"([^"]+)"/.exec(disk.contents(descriptor).toString())![1]!;
    const files = paths.filter((path) => path.startsWith(folder));
    const segments = files.filter((path) => path.endsWith('.seg'));
    const snapshots = files.filter((path) => /snapshot-\d+$/.test(path));
    return { name, folder, segments, snapshots, entries: segments.flatMap((path) => entriesIn(disk, path)) };
  });
}

export function changesModule({ control }: StoredEntry, { id }: AnyModule): boolean {
  return control?.type === ControlType.MODULES && control.changes.some(({ moduleId }) => moduleId === id);
}

export function startOf({ entries }: StoredLog): number {
  const trims = entries.map(({ control }) => (control?.type === ControlType.TRIM ? control.offset : 0));
  return Math.max(entries[0]?.offset ?? 0, ...trims);
}

function entriesIn(disk: SimDisk, path: string): StoredEntry[] {
  const bytes = disk.contents(path);
  const markedEnd = writtenMarkEnd(disk.media.file(path)!);
  const entries: StoredEntry[] = [];
  for (let start = HEAD_SIZE; start < bytes.length;) {
    const end = batch.batchEnd(bytes, start, bytes.length);
    if (end < 0 || batch.checkBatch(bytes, start, end) !== 0) break;
    const isControl = batch.batchCount(bytes, start) === 0;
    entries.push({
      index: batch.batchIndex(bytes, start),
      offset: batch.baseOffset(bytes, start),
      // Only compressed batches are decoded asynchronously, and no workload compresses.
      records: isControl ? [] : (new BatchSpan(bytes, start, 0).records() as LogRecord[]),
      control: isControl ? decodeControl(bytes, start + BATCH_HEADER_SIZE, end) : null,
      path,
      start,
      end,
      isMarked: end <= markedEnd,
    });
    start = end;
  }
  return entries;
}
