// Reads the segment files of a log again, so that damage is found while another replica still has a good copy. The
// files of open and closed logs are scanned in the same way, without their indexes and caches.
//
// Invariant: a scan only raises a suspicion, because the files may change under it. Only the open log reports
// damaged entries, through its reader or through suspicion.ts.
import { type Disk, DiskError, isShortage, withOpen } from '../../index/disk.ts';
import { NONE } from '../../wire/limits.ts';
import { DamageError, type DamageRange } from '../damage.ts';
import { decodeHead, endBefore, LogEnd, SEGMENT_HEAD_SIZE } from '../head.ts';
import { LogState } from '../log-options.ts';
import type { Reader } from '../reader.ts';
import { type Segment, SegmentState } from '../segment.ts';
import { listSegments, marksShowEnd, readHeads } from './heads-read.ts';
import { isHeadDamage, nextHead, readHeadBlock } from './heads-rewrite.ts';
import {
  noteBrokenChain,
  READ_COST_MIN,
  restoreIfDetached,
  type ScanOutcome,
  type SuspicionParts,
  scanFile,
} from './suspicion.ts';

/** How far the scrub of one log has come. It is plain data, and stays valid when the log is closed or opened. */
export interface ScrubCursor {
  /** The first index of the current segment, whose head has been checked, or 0 at the start. */
  segment: number;
  /** The end of the last checked batch. After a suspicion, its position is NONE for the rest of the segment. */
  end: Pick<LogEnd, 'position' | 'index' | 'term' | 'nextOffset' | 'appendTime'>;
  /** The log's last entry when the scrub began. The scrub ends there, however fast the log grows. */
  readonly lastIndex: number;
}

export interface ScrubResult {
  /** The bytes that were read. */
  bytes: number;
  /** Damaged entries that the log did not know about. */
  readonly found: DamageRange[];
  /** The damaged heads that were rewritten. */
  readonly rewritten: DamageRange[];
  /** The deleted or replaced files that were restored from their open descriptors. */
  readonly restored: DamageRange[];
  /** `suspect`: a closed log must be opened before the scrub can continue. */
  state: 'unfinished' | 'finished' | 'suspect';
}

export function startCursor(lastIndex: number): ScrubCursor {
  return { segment: 0, end: new LogEnd(NONE, 0, 0, 0, 0), lastIndex };
}

/** Returns the segments of a closed log, or null if a head is damaged or the end is unknown. Rejects with DiskError. */
export async function readIntactSegments(
  disk: Disk,
  directory: string,
  logUid: Buffer,
): Promise<Segment[] | null> {
  const damage: DamageRange[] = [];
  const firstIndexes = listSegments(await disk.list(directory));
  const heads = await readHeads(disk, directory, logUid, firstIndexes, (range) => damage.push(range));
  const isIntact = marksShowEnd(heads) && heads.every(({ decoded }) => !decoded.slotLost);
  return isIntact && damage.length === 0 ? heads.map(({ segment }) => segment) : null;
}

/** Checks about `budgetBytes` of a closed log, and changes no file. Rejects with DiskError on a shortage. */
export async function scrubClosed(
  disk: Disk,
  segments: readonly Segment[],
  cursor: ScrubCursor,
  budgetBytes: number,
): Promise<ScrubResult> {
  const result: ScrubResult = { bytes: 0, found: [], rewritten: [], restored: [], state: 'unfinished' };
  for (let segment = segmentAt(segments, cursor); segment !== null; segment = segmentAt(segments, cursor)) {
    if (segment.firstIndex !== cursor.segment) result.bytes += enter(segment, cursor);
    else if (cursor.end.position === NONE) return { ...result, state: 'suspect' };
    else if (isSpent(result, budgetBytes)) return result;
    else {
      const step = await scanBatches(disk, segment, cursor, budgetBytes - result.bytes);
      // The cursor stays, so that the open log finds the same break.
      if (step.outcome === 'discontinuous') return { ...result, state: 'suspect' };
      result.bytes += move(cursor, step);
    }
  }
  return { ...result, state: 'finished' };
}

/** A scan ends at a batch boundary, a little short of its budget. The remainder is not worth opening the file again. */
function isSpent({ bytes }: ScrubResult, budgetBytes: number): boolean {
  return bytes >= 0.75 * budgetBytes;
}

/** Returns the segment that the scrub continues in, or null if it has finished. */
function segmentAt(segments: readonly Segment[], cursor: ScrubCursor): Segment | null {
  const segment = segments.find(({ firstIndex, end }) => {
    if (firstIndex !== cursor.segment) return firstIndex > cursor.segment;
    return cursor.end.index < Math.min(end.index, cursor.lastIndex);
  });
  if (segment === undefined || segment.state === SegmentState.PLANNED) return null;
  return segment.firstIndex <= cursor.lastIndex + 1 ? segment : null;
}

/** Moves the cursor to the first batch of a segment, and returns the bytes that it has passed. */
function enter(segment: Segment, cursor: ScrubCursor): number {
  cursor.segment = segment.firstIndex;
  cursor.end = endBefore(segment);
  return SEGMENT_HEAD_SIZE;
}

interface ScanStep {
  readonly outcome: ScanOutcome;
  /** The end of the last valid batch. */
  readonly end: LogEnd;
  readonly bytes: number;
}

/** Checks at least one batch after the cursor. Rejects with DiskError on a shortage. */
async function scanBatches(
  disk: Disk,
  segment: Segment,
  cursor: ScrubCursor,
  size: number,
): Promise<ScanStep> {
  const { position, index, term, nextOffset, appendTime } = cursor.end;
  const end = new LogEnd(position, index, term, nextOffset, appendTime);
  const final = segment.end.copy();
  const scan = withOpen(disk.open(segment.path, 'read'), (file) => scanFile(file, end, final, size));
  const outcome = await scan.catch((error: unknown): ScanOutcome => {
    if (!(error instanceof DiskError) || isShortage(error)) throw error;
    return 'invalid';
  });
  return { outcome, end, bytes: Math.max(READ_COST_MIN, end.position - position) };
}

/** Moves the cursor over a step, and raises a suspicion unless it was valid. Returns the bytes that it has read. */
function move(cursor: ScrubCursor, { outcome, end, bytes }: ScanStep): number {
  cursor.end = end;
  if (outcome !== 'valid') end.position = NONE;
  return bytes;
}

export interface ScrubberParts extends SuspicionParts {
  readonly reader: Reader;
  /** The damage of heads that the log was opened with. The fields of those segments may be guesses. */
  readonly headDamage: readonly DamageRange[];
}

/** Checks an open log in steps, and rewrites damaged heads from memory. The caller sets the pace. */
export class Scrubber {
  readonly #parts: ScrubberParts;
  #step: Promise<unknown> = Promise.resolve();
  #isStopped = false;

  constructor(parts: ScrubberParts) {
    this.#parts = parts;
  }

  /** Checks about `budgetBytes`. Steps must not overlap. Rejects with DiskError. */
  step(cursor: ScrubCursor, budgetBytes: number): Promise<ScrubResult> {
    const step = this.#check(cursor, budgetBytes);
    this.#step = step.catch(() => {});
    return step;
  }

  /** Ends the current step. The files of a closed log may be moved, and a step would report that as damage. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#step;
  }

  async #check(cursor: ScrubCursor, budgetBytes: number): Promise<ScrubResult> {
    const { list } = this.#parts;
    const result: ScrubResult = { bytes: 0, found: [], rewritten: [], restored: [], state: 'unfinished' };
    while (!this.#isStopped) {
      const segment = segmentAt(list.segments, cursor);
      const left = budgetBytes - result.bytes;
      if (segment === null) return { ...result, state: 'finished' };
      if (isSpent(result, budgetBytes)) break;
      if (segment.firstIndex !== cursor.segment) {
        await this.#checkHead(segment, result);
        result.bytes += enter(segment, cursor);
      } else if (cursor.end.position === NONE) await this.#readEntries(segment, cursor, left, result);
      else await this.#scan(segment, cursor, left, result);
    }
    return result;
  }

  async #scan(segment: Segment, cursor: ScrubCursor, size: number, result: ScrubResult): Promise<void> {
    const step = await scanBatches(this.#parts.options.disk, segment, cursor, size);
    if (step.outcome !== 'valid') {
      const known = new Set(segment.damage);
      const restored = await restoreIfDetached(this.#parts, segment, step.end);
      if (restored !== null) result.restored.push(restored);
      else if (step.outcome === 'discontinuous') await noteBrokenChain(this.#parts, segment);
      result.found.push(...segment.damage.filter((range) => !known.has(range)));
    }
    result.bytes += move(cursor, step);
  }

  /** The reader tells damage from a truncation or a trim, and notes the exact range in the segment. */
  async #readEntries(
    segment: Segment,
    cursor: ScrubCursor,
    size: number,
    result: ScrubResult,
  ): Promise<void> {
    const { reader, flusher } = this.#parts;
    const lastIndex = Math.min(segment.end.index, flusher.durableIndex);
    const knownCount = segment.damage.length;
    result.bytes += READ_COST_MIN;
    if (cursor.end.index >= lastIndex) {
      // The rest of the file is being written or truncated.
      cursor.end.index = segment.end.index;
      return;
    }
    try {
      const range = await reader.readStored(cursor.end.index + 1, size, lastIndex);
      result.bytes += range?.bytes ?? 0;
      cursor.end.index = range?.lastIndex ?? cursor.end.index;
    } catch (error) {
      if (!(error instanceof DamageError)) throw error;
      cursor.end.index = Math.max(cursor.end.index + 1, error.lastIndex);
    }
    result.found.push(...segment.damage.slice(knownCount));
  }

  async #checkHead(segment: Segment, result: ScrubResult): Promise<void> {
    const { options, headDamage } = this.#parts;
    const { path: file, firstIndex, firstOffset, markSequence } = segment;
    if (headDamage.some((range) => range.file === file && isHeadDamage(range))) return;
    try {
      const bytes = await readHeadBlock(options.disk, file);
      const { head, fault, slotLost } = decodeHead(bytes, bytes.length, firstIndex);
      // A slot that is written during the read may look torn.
      const hasBadSlot = slotLost && segment.markSequence === markSequence;
      if (head !== null && !(hasBadSlot && head.logUid.equals(options.logUid))) return;
      if (!(await this.#rewriteHead(segment))) return;
      const reason = bytes.length === 0 ? 'the head cannot be read' : fault || 'a slot of the mark is bad';
      const noEntries = { firstIndex, lastIndex: firstIndex - 1, firstOffset, lastOffset: firstOffset - 1 };
      result.rewritten.push({ file, position: 0, ...noEntries, reason });
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'ENOENT') throw error;
      // The segment was trimmed or truncated, or else the scan of its batches finds that its file is missing.
      if (segment.state !== SegmentState.ACTIVE || segment.count > 0) return;
      const restored = await restoreIfDetached(this.#parts, segment, endBefore(segment));
      if (restored !== null) result.restored.push(restored);
    }
  }

  async #rewriteHead(segment: Segment): Promise<boolean> {
    const { options, list, flusher } = this.#parts;
    const file = await options.disk.open(segment.path, 'write');
    try {
      const isStable = flusher.state === LogState.OPEN && segment.busy === null;
      if (!isStable || !list.segments.includes(segment)) return false;
      // While a truncation is pending, the file's entries above the durable index are not the committed ones.
      const commitIndex = Math.min(flusher.commitIndex, flusher.durableIndex);
      // The write is synchronous, so that it cannot overtake a mark of the log's writer.
      file.writeNow(nextHead(segment, options.logUid, commitIndex), 0, SEGMENT_HEAD_SIZE, 0);
      segment.markSequence += 2;
      await file.sync().catch((error: DiskError) => {
        // A failed sync may have dropped batches that the writer has not synced yet.
        if (segment.state === SegmentState.ACTIVE) flusher.fail(error);
        throw error;
      });
      return true;
    } finally {
      await file.close();
    }
  }
}
