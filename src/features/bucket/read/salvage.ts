// The second pass of `restore --accept-loss`. It fills the gaps in the downloaded logs from objects that a normal
// read ignores: runs whose base is lost, packs that a base has replaced, and packs of a consistent cut whose last
// pack is lost.
//
// Invariant: entries from the first pass are never replaced.
import * as batch from '../../../wire/batch.ts';
import { BadObjectError } from '../errors.ts';
import {
  descriptorOf,
  type EntriesPart,
  isSnapshot,
  type LoadedPart,
  type LogPoint,
  loadParts,
} from '../format/contents.ts';
import { decodeObject, FENCE_SIZE, numberOf, ObjectKind, PACKS, RUNS } from '../format/objects.ts';
import type { Ledger } from '../ledger.ts';
import { pointAfter } from '../local/log-reader.ts';
import type { Requests } from '../requests.ts';
import { type Chain, recoveredName } from './chain.ts';
import { canPrecede, type EntryRange } from './coverage.ts';
import type { Fill } from './fill.ts';
import { after } from './segment-sink.ts';

export interface RestoredLog {
  readonly log: string;
  readonly records: number;
  /** Records that are known to be missing. A lost pack may have held later ones, which cannot be counted. */
  readonly lostRecords: number;
  readonly lostOffsets: readonly { readonly first: number; readonly last: number }[];
}

/** Rejects with StoreError or DiskError. */
export async function salvage(requests: Requests, chain: Chain, fill: Fill): Promise<void> {
  const baseNumber = chain.base?.number ?? 0;
  const currentUids = currentUidsOf(chain);
  for (const key of await listUnread(requests, chain)) {
    // The base lists every log that existed then, so an older object cannot add a log or extend one.
    const isAfterBase = numberOf(key) > baseNumber;
    for (const loaded of await readParts(requests, key)) {
      const { part } = loaded;
      const uid = currentUids.get(part.uid) ?? part.uid;
      if (!chain.ledger.logs.has(uid)) {
        if (!isAfterBase || chain.removedUids.has(uid)) continue;
        await chain.recoverLog(uid);
      }
      if (!isSnapshot(part))
        await fillGaps(fill, chain.ledger, key, uid, { part, bytes: loaded.bytes }, isAfterBase);
      else if (isAfterBase) await fill.addFromRun(key, uid, loaded);
    }
  }
  for (const [uid, { end }] of chain.ledger.logs) await skipLeadingGaps(fill, uid, end);
  renameDuplicates(chain.ledger);
}

/** If no record precedes a gap, the log starts after it, so that readers do not stop at lost offsets. */
async function skipLeadingGaps(fill: Fill, uid: string, end: LogPoint): Promise<void> {
  const coverage = fill.coverageOf(uid);
  const firstIndex = coverage.recordsAfterIndex ?? end.index;
  const gap = coverage.gaps(end).findLast(({ to }) => to.index <= firstIndex);
  if (gap !== undefined) await fill.removeSegmentsUpTo(uid, gap.from.index);
}

/** Counts the restored and the lost records of each log, sorted by name. */
export function countRecords({ logs }: Ledger, fill: Fill): RestoredLog[] {
  const counts = [...logs].map(([uid, { descriptor, end }]) => {
    const coverage = fill.coverageOf(uid);
    const lostOffsets = coverage
      .gaps(end)
      .map(({ from, to }) => ({ first: from.nextOffset, last: to.nextOffset - 1 }))
      .filter(({ first, last }) => first <= last);
    const lostRecords = lostOffsets.reduce((sum, { first, last }) => sum + last - first + 1, 0);
    return { log: descriptor.name, records: coverage.recordCount, lostRecords, lostOffsets };
  });
  return counts.sort((a, b) => (a.log < b.log ? -1 : 1));
}

/**
 * Lists the objects that the normal restore did not read. Compacted objects (runs) come before uploads
 * (packs), because an old pack may be a stray write by a node that had lost the bucket.
 */
async function listUnread(requests: Requests, { base, orphanedPacks }: Chain): Promise<string[]> {
  const read = new Set(base?.runs.map(({ key }) => key));
  const runs = (await requests.list(RUNS)).filter(({ key }) => !read.has(key));
  const packs = (await requests.list(PACKS)).filter(
    ({ key, size }) =>
      size !== FENCE_SIZE && (numberOf(key) <= (base?.number ?? 0) || orphanedPacks.has(numberOf(key))),
  );
  return [...runs, ...packs].map(({ key }) => key).filter((key) => numberOf(key) > 0);
}

/** Resolves with no parts if the object is missing or damaged. */
async function readParts(requests: Requests, key: string): Promise<LoadedPart[]> {
  try {
    return loadParts(key, decodeObject(key, await requests.get(key), [ObjectKind.RUN, ObjectKind.PACK]));
  } catch (error) {
    if (!(error instanceof BadObjectError)) throw error;
    return [];
  }
}

/** Maps the earlier uids of each log to its current uid. */
function currentUidsOf({ ledger, base }: Chain): Map<string, string> {
  const current = new Map<string, string>();
  for (const [uid, { formerUids }] of ledger.logs) for (const former of formerUids) current.set(former, uid);
  for (const { descriptor, entries } of base?.logs ?? []) {
    const { uid } = descriptorOf(descriptor);
    for (const part of entries) current.set(part.uid, current.get(uid) ?? uid);
  }
  return current;
}

async function fillGaps(
  fill: Fill,
  ledger: Ledger,
  key: string,
  uid: string,
  source: { readonly part: EntriesPart; readonly bytes: Buffer },
  mayExtend: boolean,
): Promise<void> {
  const { end } = ledger.logs.get(uid)!;
  const limit = mayExtend && source.part.to.index > end.index ? source.part.to : end;
  for (const gap of fill.coverageOf(uid).gaps(limit)) {
    const piece = clip(source.part, source.bytes, gap);
    // The pack of an incomplete cut may hold entries that a successor has replaced with others.
    if (piece === null || !canPrecede(gap.from, piece.part.from) || !canPrecede(piece.part.to, gap.to))
      continue;
    await fill.addFromRun(key, uid, piece);
    if (piece.part.to.index > end.index) ledger.addPart({ ...piece.part, uid });
  }
}

/** Returns the entries of the part that lie in `range`, or null if there are none. */
function clip(
  part: EntriesPart,
  bytes: Buffer,
  range: EntryRange,
): { part: EntriesPart; bytes: Buffer } | null {
  const fromIndex = Math.max(part.from.index, range.from.index);
  const toIndex = Math.min(part.to.index, range.to.index);
  if (fromIndex >= toIndex || bytes.length === 0) return null;
  const [start, end] = [fromIndex, toIndex].map((index) => bytes.length - after(bytes, index).length);
  const pointAt = (position: number): LogPoint => {
    let last = -1;
    for (let at = 0; at < position; at += batch.batchSize(bytes, at)) last = at;
    return last < 0 ? part.from : pointAfter(bytes, last);
  };
  const clipped = { uid: part.uid, size: end! - start!, from: pointAt(start!), to: pointAt(end!) };
  return { part: clipped, bytes: bytes.subarray(start, end) };
}

/** If the deletion of a log is lost, a newer log may have the same name. The newer one keeps it. */
function renameDuplicates({ logs }: Ledger): void {
  const names = new Set<string>();
  const newestFirst = [...logs].sort(([, a], [, b]) => b.descriptor.createdMs - a.descriptor.createdMs);
  for (const [uid, log] of newestFirst) {
    const { descriptor } = log;
    if (names.has(descriptor.name))
      logs.set(uid, { ...log, descriptor: { ...descriptor, name: recoveredName(uid) } });
    names.add(descriptor.name);
  }
}
