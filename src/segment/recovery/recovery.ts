// Opens a log and decides which of its bytes count. Below the durable mark all do: a bad byte there is damage, which
// is reported and never truncated. At or above the mark the first bad batch ends the log, whatever follows it: it
// belongs to a group whose sync never returned, and a power cut keeps any subset of such a group's sectors. An
// unreadable block there proves nothing, so it makes the end unknown.
//
// Invariant: when this resolves, every byte that the log will serve is synced, and so is the name of its file. After a
// crash of the process alone, valid batches above the mark may be in the page cache only.
import { type DiskFile, unlinkIfThere, withOpen } from '../../index/disk.ts';
import type { OffsetIndex } from '../../index/offset-index.ts';
import type { TermTable } from '../../index/terms.ts';
import { batchIndex, batchTerm } from '../../wire/batch.ts';
import { NONE } from '../../wire/limits.ts';
import { DamageError } from '../damage.ts';
import type { DamageRange } from '../damage.ts';
import type { HandleCache } from '../handles.ts';
import {
  endBefore, indexFirstIndex, indexName, MARK_SLOT_SIZE, needsJournal, segmentName, showsEnd, TEMPORARY_SUFFIX,
} from '../head.ts';
import type { LogEnd } from '../head.ts';
import { listSegments, noSegment, readHeads, unknownEnd } from './heads-read.ts';
import type { ReadSegment } from './heads-read.ts';
import { lastValidEnd } from './last-end.ts';
import { addEntry, buildIndex, type BuildOptions, extendIndex, roomAndTurn, StoredPlaces } from '../index-build.ts';
import type { LogOptions } from '../log-options.ts';
import { Scan } from '../scan.ts';
import type { BatchVisitor } from '../scan.ts';
import type { Segment } from '../segment.ts';
import { storeAgain } from '../segment-writer.ts';
import { blockStart, isBadBlock, UNREADABLE } from '../unreadable.ts';
import { walkDurable } from '../walk.ts';
import { replayLate } from '../write-journal/replay.ts';

export interface RecoveryOptions {
  readonly options: LogOptions;
  readonly handles: HandleCache;
  readonly yieldTurn: () => Promise<void>;
  /** Sees the header of each batch with an index above `visitFrom`, and the whole of control batches. */
  readonly visit: BatchVisitor;
  readonly visitFrom: number;
  readonly terms: TermTable;
}

export interface RecoveredLog {
  readonly segments: Segment[];
  readonly end: LogEnd;
  /** From the mark: committed at least up to here. */
  readonly commitIndex: number;
  /** Damage of heads, and missing files; damage of batches is noted in their segments. */
  readonly damage: DamageRange[];
  /**
   * The newest mark is bad, needs a journal or a successor that is lost, or precedes a bad block: it is unknown how
   * much is missing behind `end`.
   */
  readonly endUnknown: boolean;
  /** The log ends inside a bad block, to which nothing can be appended. */
  readonly endsInBadBlock?: boolean;
  /** Bytes of an unsynced group that were truncated. */
  readonly cutBytes: number;
}

/** Rejects with DiskError, or with DamageError when not even the log's segments can be recognized. */
export async function recoverLog(recovery: RecoveryOptions): Promise<RecoveredLog> {
  const { disk, directory } = recovery.options;
  const damage: DamageRange[] = [];
  const firstIndexes = await tidy(recovery);
  if (firstIndexes.length === 0) throw new DamageError(noSegment(directory));
  const read = await readReplayedHeads(recovery.options, firstIndexes, damage);
  if (read.length < firstIndexes.length) await removeDuplicates(recovery.options, firstIndexes, read);
  const newest = read[read.length - 1]!;
  await visitSealed(recovery, read);
  let ending: Ending;
  try {
    ending = await recoverNewest(recovery, newest);
    await disk.syncDirectory(directory);
  } catch (error) {
    // The next try opens the files again, so these would stay open for ever.
    await newest.segment.dropFiles();
    throw error;
  }
  if (ending.endUnknown) damage.push(unknownEnd(newest, newest.segment.end));
  return {
    segments: read.map(({ segment }) => segment),
    end: newest.segment.end.copy(),
    commitIndex: Math.max(0, ...read.map(({ decoded }) => decoded.mark?.commitIndex ?? 0)),
    damage,
    ...ending,
  };
}

/** Reads the heads into a list, and their faults into `damage`. A log is never opened without its journal's copies. */
async function readReplayedHeads(
  { disk, directory, logUid, writeJournal, mayHaveCopy }: LogOptions, firstIndexes: readonly number[],
  damage: DamageRange[],
): Promise<ReadSegment[]> {
  const readAll = (): Promise<ReadSegment[]> => {
    damage.length = 0;
    return readHeads(disk, directory, logUid, firstIndexes, (range) => damage.push(range), mayHaveCopy);
  };
  const read = await readAll();
  const { segment, decoded } = read[read.length - 1]!;
  if (!needsJournal(decoded.mark)) return read;
  const replay = (): Promise<void> => replayLate(disk, segment.path);
  await (writeJournal === undefined ? replay() : writeJournal.replayGate.run(replay));
  return readAll();
}

/** Removes unfinished files of a crash, and returns the first indexes of the segments. */
async function tidy(recovery: RecoveryOptions): Promise<number[]> {
  const { disk, directory } = recovery.options;
  const names = await disk.list(directory);
  const firstIndexes = listSegments(names);
  const kept = new Set(firstIndexes.map(indexName));
  for (const name of names) {
    const orphan = indexFirstIndex(name) !== NONE && !kept.has(name);
    if (orphan || name.endsWith(`.seg${TEMPORARY_SUFFIX}`)) await disk.unlink(`${directory}/${name}`);
  }
  return firstIndexes;
}

/**
 * Removes the files that `readHeads` left out. After a trim or a truncation, a duplicate would pass for a part of the
 * log. An emptied file has the name that a repair needs.
 */
async function removeDuplicates(
  { disk, directory }: LogOptions, firstIndexes: readonly number[], read: readonly ReadSegment[],
): Promise<void> {
  const kept = new Set(read.map(({ segment }) => segment.firstIndex));
  const duplicates = firstIndexes.filter((one) => !kept.has(one));
  // The remaining copy may be the file that an operator has put back, and `cp` syncs neither its bytes nor its name.
  for (const { segment } of read) {
    if (segment.end.index >= duplicates[0]!) await withOpen(disk.open(segment.path, 'read'), (file) => file.sync());
  }
  await disk.syncDirectory(directory);
  for (const first of duplicates) {
    await unlinkIfThere(disk, `${directory}/${indexName(first)}`);
    await disk.unlink(`${directory}/${segmentName(first)}`);
  }
  await disk.syncDirectory(directory);
}

/** Calls the visitor for the batches of sealed segments that it asked for. */
async function visitSealed(recovery: RecoveryOptions, read: ReadSegment[]): Promise<void> {
  const { options, visitFrom, yieldTurn } = recovery;
  for (const { segment } of read.slice(0, -1)) {
    if (segment.end.index <= visitFrom) continue;
    const file = await options.disk.open(segment.path, 'read');
    const places = new StoredPlaces(options.disk, segment);
    try {
      await walkDurable({
        file,
        path: segment.path,
        start: endBefore(segment),
        final: segment.end,
        bodies: false,
        controlBodies: true,
        header: termVisitor(recovery.terms),
        visit: visitor(recovery),
        lost: (_from, _position, _before, after) => {
          recovery.terms.add(after.index, after.term);
          return null;
        },
        damaged: (range) => segment.noteDamage(range),
        places,
        betweenReads: yieldTurn,
      });
    } finally {
      await places.close();
      await file.close();
    }
  }
}

type Ending = Pick<RecoveredLog, 'endUnknown' | 'endsInBadBlock' | 'cutBytes'>;

/** Recovers the newest segment. */
async function recoverNewest(recovery: RecoveryOptions, read: ReadSegment): Promise<Ending> {
  const { options, yieldTurn } = recovery;
  const { segment, decoded } = read;
  const file = await options.disk.open(segment.path, 'write');
  segment.file = file;
  const size = await file.size();
  let isHidden = false;
  if (segment.end.index >= segment.firstIndex || segment.firstMs !== NONE || read.isFirstUnreadable) {
    const index = await indexUpTo(recovery, segment, file, segment.end);
    isHidden = (await scanBehindMark(recovery, segment, file, index, Math.max(size, segment.end.position))) === UNREADABLE;
  }
  if ((!showsEnd(decoded.mark) || isHidden) && options.hasPeers?.() === true) {
    const last = await lastValidEnd(file, segment.end, yieldTurn);
    if (last.index > segment.end.index) await indexUpTo(recovery, segment, file, last);
  }
  if (segment.count === 0) {
    await segment.dropIndex();
    await unlinkIfThere(options.disk, segment.indexPath);
    segment.firstMs = NONE;
  }
  // The durable end is unknown, so nothing is truncated and no mark is written. The valid batches are served, though.
  if (!showsEnd(decoded.mark) || isHidden) {
    await file.sync();
    return { endUnknown: true, cutBytes: 0 };
  }
  const cutBytes = Math.max(0, size - segment.end.position);
  if (cutBytes > 0) await file.truncate(segment.end.position);
  // An earlier sync of these bytes may have failed, and then another sync alone would do nothing. This is also done without
  // durability `fsync`: else entries of the next segment could survive a power cut, and the ones before them not.
  await storeAgain(file, decoded.mark.end.position, segment.end.position, yieldTurn);
  await options.syncGate.run(() => file.sync());
  segment.synced.set(segment.end);
  // The slot that is written is the older one, or the one that was bad.
  segment.writeMark(Buffer.alloc(MARK_SLOT_SIZE), decoded.mark.commitIndex);
  const { position } = segment.end;
  const endsInBadBlock = cutBytes === 0 && position !== blockStart(position) && (await isBadBlock(file, position - 1));
  return { endUnknown: false, endsInBadBlock, cutBytes };
}

/** Indexes and visits the newest segment's batches up to `final`, which becomes its end. */
async function indexUpTo(
  recovery: RecoveryOptions, segment: Segment, file: DiskFile, final: LogEnd,
): Promise<OffsetIndex> {
  const { options, yieldTurn, terms, handles } = recovery;
  const build: BuildOptions = {
    disk: options.disk,
    segment,
    file,
    final,
    visit: visitor(recovery),
    header: termVisitor(terms),
    lost: (end) => terms.add(end.index, end.term),
    damaged: (range) => segment.noteDamage(range),
    yieldTurn,
    isDeferred: true,
    blocks: handles.blocks,
  };
  segment.indexBuilt = true;
  if (segment.index === null) segment.index = await buildIndex(build);
  else await extendIndex(segment.index, segment.end, build);
  segment.end.set(final);
  return segment.index;
}

/** Checks all batches from the mark on, or from the head without a mark, up to the first bad one. Returns its fault. */
async function scanBehindMark(
  recovery: RecoveryOptions, segment: Segment, file: DiskFile, index: OffsetIndex, size: number,
): Promise<string> {
  const visit = visitor(recovery);
  const header = termVisitor(recovery.terms);
  const scan = new Scan(segment.end, {
    file,
    limit: size,
    bodiesFrom: 0,
    controlBodies: true,
    visit: (buffer, at, position) => {
      addEntry(index, buffer, at, position);
      header(buffer, at, position);
      visit(buffer, at, position);
    },
    betweenReads: roomAndTurn(index, recovery.yieldTurn),
    reportsBadBlocks: true,
  });
  await scan.run();
  return scan.fault;
}

function visitor(recovery: RecoveryOptions): BatchVisitor {
  const { visit, visitFrom } = recovery;
  return (buffer, at, position) => {
    if (batchIndex(buffer, at) > visitFrom) visit(buffer, at, position);
  };
}

function termVisitor(terms: TermTable): BatchVisitor {
  return (buffer, at) => terms.add(batchIndex(buffer, at), batchTerm(buffer, at));
}
