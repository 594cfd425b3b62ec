// Examines the place where the scrubber's scan of an open log has failed, for the faults that the log's reader cannot
// see: a path that no longer names the open file, and valid batches that do not continue each other.
//
// Invariant: a finding comes from opening the path again, and counts only if the segment is still listed and no
// truncation has begun since. A shortage is never a finding.
import { DiskError, type DiskFile, isShortage, withOpen } from '../../index/disk.ts';
import { BatchFault, faultName } from '../../wire/batch.ts';
import { ignoreError } from '../../wire/errors.ts';
import { type DamageRange, rangeWith } from '../damage.ts';
import type { Flusher } from '../flusher.ts';
import type { HandleCache } from '../handles.ts';
import { endBefore, type LogEnd } from '../head.ts';
import type { SegmentList } from '../list.ts';
import type { LogOptions } from '../log-options.ts';
import { wholeOf } from '../reader.ts';
import { Scan } from '../scan.ts';
import { type Segment, SegmentState } from '../segment.ts';
import { rangeOf, walkDurable } from '../walk.ts';
import { reattachFile } from './detached-file.ts';

/** Every read counts as at least this many bytes, because small reads cost more than their size suggests. */
export const READ_COST_MIN = 4096;

export interface SuspicionParts {
  readonly options: LogOptions;
  readonly list: SegmentList;
  readonly flusher: Flusher;
  readonly handles: HandleCache;
}

/** `discontinuous`: the checksums match, but an index, term, offset or time does not follow from the batch before. */
export type ScanOutcome = 'valid' | 'invalid' | 'discontinuous';

/**
 * The buffer of the last scan, unless another scan is using it. With a new buffer for each scan, the scrubber would
 * allocate so much that the node never counted as idle, and never released its memory (start/garbage-policy.ts).
 */
let spareBuffer: WeakRef<Buffer> | null = null;

/** Moves `end` over about `size` bytes of valid batches, but not past `final`. Rejects with DiskError. */
export async function scanFile(
  file: DiskFile,
  end: LogEnd,
  final: LogEnd,
  size: number,
): Promise<ScanOutcome> {
  const from = end.position;
  // The first batch may be larger than `size`.
  for (let wanted = Math.max(size, READ_COST_MIN); ; wanted *= 2) {
    const limit = Math.min(final.position, from + Math.ceil(wanted));
    const isLast = limit === final.position;
    const scan = new Scan(end, {
      file,
      limit,
      bodiesFrom: 0,
      controlBodies: true,
      visit: null,
      betweenReads: null,
      buffer: spareBuffer?.deref(),
    });
    spareBuffer = null;
    await scan.run();
    spareBuffer = new WeakRef(scan.buffer);
    if (scan.breaksChain || contradicts(end, final)) return 'discontinuous';
    if (scan.fault !== '' && (isLast || scan.fault !== faultName(BatchFault.SHORT))) return 'invalid';
    if (end.position > from) return 'valid';
    if (isLast) return 'invalid';
  }
}

/** Whether a segment's last batch differs from its known end. Term 0 means that a damaged head hides that end. */
function contradicts(end: LogEnd, final: LogEnd): boolean {
  if (end.index !== final.index || final.term === 0) return false;
  return (
    end.term !== final.term || end.nextOffset !== final.nextOffset || end.appendTime !== final.appendTime
  );
}

/**
 * Restores the file of a segment whose path no longer names it, and returns the range that was in danger. If that
 * fails, the range becomes damage of the segment. `end` is where the scan has stopped. Rejects with DiskError.
 */
export async function restoreIfDetached(
  parts: SuspicionParts,
  segment: Segment,
  end: LogEnd,
): Promise<DamageRange | null> {
  const { options, list, flusher, handles } = parts;
  const { file } = segment;
  if (file === null) return null;
  const { generation } = flusher;
  const isUnchanged = (): boolean => flusher.generation === generation && list.segments.includes(segment);
  const restore = async (): Promise<DamageRange | null> => {
    const reason = await whyDetached(parts, segment, file, end);
    if (reason === null || !isUnchanged()) return null;
    const range = wholeOf(segment, reason);
    try {
      await reattachFile(options, segment, file);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      segment.noteDamage(range);
      // Later entries would go to a file that no startup finds.
      if (segment.state === SegmentState.ACTIVE) flusher.fail(error);
      return null;
    }
    segment.damage = segment.damage.filter(({ position }) => position !== range.position);
    await handles.drop(segment);
    return range;
  };
  segment.pin();
  try {
    // The first check keeps ordinary damage from delaying the writer.
    return (await whyDetached(parts, segment, file, end)) === null
      ? null
      : await flusher.betweenWrites(restore);
  } finally {
    segment.unpin();
  }
}

async function whyDetached(
  { options: { disk } }: SuspicionParts,
  segment: Segment,
  open: DiskFile,
  end: LogEnd,
): Promise<string | null> {
  const isValid = async (file: DiskFile): Promise<boolean> =>
    (await scanFile(file, end.copy(), segment.end.copy(), 0)) === 'valid';
  try {
    if (await withOpen(disk.open(segment.path, 'read'), isValid)) return null;
  } catch (error) {
    if (!(error instanceof DiskError) || isShortage(error)) throw error;
    return error.code === 'ENOENT' ? 'the file is missing' : null;
  }
  return (await isValid(open).catch(ignoreError(DiskError, false))) ? 'another file has replaced it' : null;
}

/**
 * Reads the segment's headers from its start, because a truncation may have outdated the scrubber's cursor, and notes
 * the first break in their chain as damage. Rejects with DiskError.
 */
export async function noteBrokenChain(
  { options, list, flusher }: SuspicionParts,
  segment: Segment,
): Promise<void> {
  const { generation } = flusher;
  const final = await flusher.betweenWrites(async () => segment.end.copy());
  if (final === null) return;
  const isUnchanged = (): boolean => flusher.generation === generation && list.segments.includes(segment);
  try {
    const range = await withOpen(options.disk.open(segment.path, 'read'), (file) =>
      findBreak(file, segment, final),
    );
    if (range === null || !isUnchanged() || range.lastIndex > flusher.durableIndex) return;
    if (rangeWith(segment.damage, range.firstIndex) === undefined) segment.noteDamage(range);
  } catch (error) {
    if (!(error instanceof DiskError) || isUnchanged()) throw error;
  }
}

/** The range includes the batch before the break, because either of the two may be the foreign one. */
async function findBreak(file: DiskFile, segment: Segment, final: LogEnd): Promise<DamageRange | null> {
  const [end, previous] = [endBefore(segment), endBefore(segment)];
  const common = { file, controlBodies: false, betweenReads: null };
  // The scan advances `end` after each visit.
  const visit = (): void => previous.set(end);
  const scan = new Scan(end, {
    ...common,
    limit: final.position,
    bodiesFrom: Infinity,
    visit,
    reportsBadBlocks: true,
  });
  await scan.run();
  if (contradicts(end, final))
    return rangeOf(segment.path, previous, final, 'the last batch differs from the mark');
  if (!scan.breaksChain || rangeWith(segment.damage, end.index + 1) !== undefined) return null;
  const ranges: DamageRange[] = [];
  const unused = { header: null, visit: null, lost: null, places: null };
  const damaged = (range: DamageRange): void => void ranges.push(range);
  await walkDurable({ ...common, ...unused, path: segment.path, start: end, final, bodies: false, damaged });
  if (ranges[0] === undefined) return null;
  return {
    ...ranges[0],
    position: previous.position,
    firstIndex: previous.index + 1,
    firstOffset: previous.nextOffset,
  };
}
