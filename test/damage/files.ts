// Reads the files of a real replica without the server's recovery, and finds its valid entries around any damage.
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import {
  type DurableMark,
  decodeHead,
  decodeMark,
  MARK_POSITIONS,
  SEGMENT_HEAD_SIZE,
  segmentFirstIndex,
} from '../../src/segment/head.ts';
import * as batch from '../../src/wire/batch.ts';

const DIGEST_SIZE = 32;
const BATCH_MAGIC = Buffer.from('SLB1');

export interface Entry {
  readonly index: number;
  /** Its position in its segment. */
  readonly start: number;
  readonly bytes: Buffer;
}

export interface Segment {
  readonly path: string;
  readonly isHeadIntact: boolean;
  /** The lower end of its valid mark slots. Corruption above it would look like an unfinished write. */
  readonly markedEnd: number;
  readonly lastMarkedIndex: number;
  readonly entries: readonly Entry[];
}

export interface Replica {
  readonly segments: readonly Segment[];
  readonly entries: ReadonlyMap<number, Entry>;
  readonly snapshots: readonly string[];
  readonly indexes: readonly string[];
}

/** Returns null while the replica is being replaced. */
export function readReplica(dataDir: string, uid: string): Replica | null {
  try {
    const folder = join(dataDir, 'logs', uid);
    const generations = readdirSync(folder).filter((name) => /^\d{8}$/.test(name));
    if (generations.length !== 1) return null;
    const generation = join(folder, generations[0]!);
    const names = readdirSync(generation).sort();
    const paths = (pattern: RegExp): string[] =>
      names.filter((name) => pattern.test(name)).map((name) => join(generation, name));
    const segments = paths(/\.seg$/).map(readSegment);
    if (segments.length === 0) return null;
    const entries = new Map(segments.flatMap(({ entries }) => entries).map((entry) => [entry.index, entry]));
    return { segments, entries, snapshots: paths(/^snapshot-\d+$/), indexes: paths(/\.idx$/) };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

function readSegment(path: string): Segment {
  const bytes = readFileSync(path);
  const firstIndex = segmentFirstIndex(basename(path));
  const entries: Entry[] = [];
  for (let start = SEGMENT_HEAD_SIZE; start >= 0 && start < bytes.length;) {
    if (batch.checkBatch(bytes, start, bytes.length) !== batch.BatchFault.OK) {
      start = bytes.indexOf(BATCH_MAGIC, start + 1);
      continue;
    }
    const end = start + batch.batchSize(bytes, start);
    entries.push({ index: batch.batchIndex(bytes, start), start, bytes: bytes.subarray(start, end) });
    start = end;
  }
  const { head, slotLost } = decodeHead(bytes, bytes.length, firstIndex);
  const ends = ([0, 1] as const)
    .map((slot) => decodeMark(bytes, MARK_POSITIONS[slot], slot, firstIndex))
    .filter((mark): mark is DurableMark => mark !== null)
    .map(({ end }) => end);
  return {
    path,
    isHeadIntact: head !== null && !slotLost,
    markedEnd: ends.length === 0 ? 0 : Math.min(...ends.map(({ position }) => position)),
    lastMarkedIndex: Math.max(0, ...ends.map(({ index }) => index)),
    entries,
  };
}

/** Describes the first damage in the heads, entries and snapshots of an untrimmed replica, or returns ''. */
export function damageOf({ segments, entries, snapshots }: Replica): string {
  const badHead = segments.find(({ isHeadIntact }) => !isHeadIntact);
  if (badHead !== undefined) return `the head of ${badHead.path} is damaged`;
  const newest = segments.at(-1)!;
  const lastIndex = Math.max(newest.lastMarkedIndex, newest.entries.at(-1)?.index ?? 0);
  for (let index = 1; index <= lastIndex; index++) {
    if (!entries.has(index)) return `entry ${index} is damaged, in or before ${newest.path}`;
  }
  const badSnapshot = snapshots.find((path) => !isIntactSnapshot(path));
  return badSnapshot === undefined ? '' : `${badSnapshot} is damaged`;
}

function isIntactSnapshot(path: string): boolean {
  try {
    const bytes = readFileSync(path);
    return createHash('sha256')
      .update(bytes.subarray(0, -DIGEST_SIZE))
      .digest()
      .equals(bytes.subarray(-DIGEST_SIZE));
  } catch (error) {
    // The server has just replaced it.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return true;
    throw error;
  }
}
