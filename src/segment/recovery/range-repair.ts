// Writes entries from another replica over a damaged span of a segment. If some entries have no good copy, the ones
// before and after them are still written.
//
// Invariant: only verified entries with the indexes and offsets of the span are written, and only inside the span.
import type { Disk, DiskFile } from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';
import * as batch from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import type { DamageRange } from '../damage.ts';
import { SEGMENT_HEAD_SIZE } from '../head.ts';
import type { SegmentedLog } from '../log.ts';
import { type DamageSpan, spanAround } from '../lookup.ts';
import { type Segment, SegmentState } from '../segment.ts';
import {
  blockEnd,
  blockStart,
  endOf,
  isBadBlock,
  type Patch,
  readAroundBadBlocks,
  writablePart,
} from '../unreadable.ts';

/** Entries for a span. Either may be empty. */
export interface SpanEntries {
  /** Consecutive entries from the span's first one on. */
  readonly prefix: Buffer;
  /** Consecutive later entries, up to the span's last one. */
  readonly suffix: Buffer;
}

/** Consecutive valid entries. */
interface Run {
  readonly firstIndex: number;
  readonly firstOffset: number;
  readonly nextIndex: number;
  readonly nextOffset: number;
}

/** Whether the range lies among the batches of `segment`, not in its head or in a missing file. */
export function isRepairable(segment: Segment, range: DamageRange): boolean {
  const { file, position, firstIndex, lastIndex, firstOffset, lastOffset } = range;
  if (file !== segment.path || position < SEGMENT_HEAD_SIZE || lastOffset < firstOffset - 1) return false;
  return segment.firstIndex <= firstIndex && firstIndex <= lastIndex && lastIndex <= segment.end.index;
}

/** Its methods reject with DiskError. A range whose segment was trimmed meanwhile needs no repair. */
export class RangeRepairs {
  readonly #disk: Disk;
  readonly #log: SegmentedLog;

  constructor(disk: Disk, log: SegmentedLog) {
    this.#disk = disk;
    this.#log = log;
  }

  /** Extends a range over the bad blocks at its ends, which can only be overwritten as a whole. */
  spanOf(range: DamageRange): Promise<DamageSpan | null> {
    return this.#withFile(range, async (file, segment) => {
      const { lookup } = this.#log.parts;
      const around = (from: number, to: number): Promise<DamageSpan | null> =>
        this.#log.ask(() => {
          if (this.#segmentOf(range) !== segment) return null;
          return lookup.withOffsets(segment, (offsets) => spanAround(segment, offsets, range, from, to));
        });
      const exact = await around(Infinity, 0);
      if (exact === null) return null;
      const { position, endPosition } = exact;
      const from = (await isBadBlock(file, position)) ? blockStart(position) : position;
      const to = (await isBadBlock(file, endPosition - 1)) ? blockEnd(endPosition) : endPosition;
      return around(from, to);
    });
  }

  /** Returns the term of the range's first entry if only its body is damaged, or else null. */
  firstTermOf(range: DamageRange): Promise<number | null> {
    return this.#withFile(range, async (file) => {
      const header = Buffer.alloc(BATCH_HEADER_SIZE);
      await readAroundBadBlocks(file, header, 0, header.length, range.position);
      const isIntact =
        batch.checkHeader(header, 0, header.length) === batch.BatchFault.OK &&
        batch.batchIndex(header, 0) === range.firstIndex &&
        batch.baseOffset(header, 0) === range.firstOffset;
      return isIntact ? batch.batchTerm(header, 0) : null;
    });
  }

  /** Whether the file of `span` has these bytes at `position`. */
  async hasBytes(span: DamageSpan, position: number, bytes: Buffer): Promise<boolean> {
    return (await this.#withFile(span, (file) => hasBytes(file, { position, bytes }))) === true;
  }

  async wouldWrite(span: DamageSpan, entries: SpanEntries): Promise<boolean> {
    const patches = await this.#withFile(span, (file, segment) =>
      planRepair(file, span, entries, this.#endsFile(segment, span)),
    );
    return patches !== null && patches.length > 0;
  }

  async write(span: DamageSpan, entries: SpanEntries): Promise<boolean> {
    const hasWritten = await this.#withFile(span, async (file, segment) => {
      const patches = await planRepair(file, span, entries, this.#endsFile(segment, span));
      if (patches.length > 0) await writeRepair(file, patches, span.endPosition);
      return patches.length > 0;
    });
    return hasWritten === true;
  }

  #segmentOf(range: DamageRange): Segment | undefined {
    return this.#log.parts.list.segments.find((segment) => isRepairable(segment, range));
  }

  /** Acknowledged entries may follow an unknown end. */
  #endsFile(segment: Segment, span: DamageSpan): boolean {
    const isEndKnown = segment.state === SegmentState.SEALED || !this.#log.isEndUnknown;
    return isEndKnown && span.endPosition === segment.end.position;
  }

  async #withFile<T>(
    range: DamageRange,
    use: (file: DiskFile, segment: Segment) => Promise<T>,
  ): Promise<T | null> {
    const segment = this.#segmentOf(range);
    if (segment === undefined) return null;
    const file = await this.#disk.open(segment.path, 'write');
    return use(file, segment).finally(() => file.close());
  }
}

/**
 * Returns the writes that would repair all or part of the span, or none if the entries do not fit or would change
 * nothing. `isLast` says that the file has nothing of value after the span. Rejects with DiskError.
 */
async function planRepair(
  file: DiskFile,
  span: DamageSpan,
  entries: SpanEntries,
  isLast: boolean,
): Promise<Patch[]> {
  const patches: Patch[] = [];
  for (const placed of place(span, entries)) {
    const end = endOf(placed);
    const mustPad = isLast && end === span.endPosition && (await isBadBlock(file, end - 1));
    const padding = Buffer.alloc(mustPad ? blockEnd(end) - end : 0);
    const patch = await writablePart(file, { ...placed, bytes: Buffer.concat([placed.bytes, padding]) });
    // A complete repair is also written if the file reads well again, because its sectors may be weak.
    const isComplete = patch.position === span.position && endOf(patch) >= span.endPosition;
    if (patch.bytes.length > 0 && (isComplete || !(await hasBytes(file, patch)))) patches.push(patch);
  }
  return patches;
}

/** Writes and syncs a plan, and removes the padding after `endPosition` again. Rejects with DiskError. */
async function writeRepair(file: DiskFile, patches: readonly Patch[], endPosition: number): Promise<void> {
  const size = Math.max(await file.size(), endPosition);
  for (const patch of patches) {
    assert(patch.position >= SEGMENT_HEAD_SIZE, 'a repair leaves the head alone');
    assert(endOf(patch) <= blockEnd(endPosition), 'a repair stays inside its segment');
    await file.write(patch.bytes, 0, patch.bytes.length, patch.position);
  }
  if ((await file.size()) > size) await file.truncate(size);
  await file.sync();
}

function place(span: DamageSpan, { prefix, suffix }: SpanEntries): Patch[] {
  const { firstIndex, firstOffset } = span;
  const [nextIndex, nextOffset] = [span.lastIndex + 1, span.lastOffset + 1];
  const head = runOf(prefix, firstIndex, firstOffset);
  const tail = runOf(suffix, nextIndex, nextOffset);
  if (head?.firstIndex !== firstIndex || head.firstOffset !== firstOffset) return [];
  if (tail?.nextIndex !== nextIndex || tail.nextOffset !== nextOffset) return [];
  const missingCount = tail.firstIndex - head.nextIndex;
  const missingRecords = tail.firstOffset - head.nextOffset;
  const gapBytes = span.endPosition - span.position - prefix.length - suffix.length;
  if (missingCount === 0 && missingRecords === 0 && gapBytes === 0)
    return [{ position: span.position, bytes: Buffer.concat([prefix, suffix]) }];
  if (missingCount <= 0 || missingRecords < 0 || gapBytes < missingCount * BATCH_HEADER_SIZE) return [];
  const patches = [
    { position: span.position, bytes: prefix },
    { position: span.endPosition - suffix.length, bytes: suffix },
  ];
  return patches.filter(({ bytes }) => bytes.length > 0);
}

/** Returns null unless `bytes` are consecutive valid entries. An empty run is at `index` and `offset`. */
function runOf(bytes: Buffer, index: number, offset: number): Run | null {
  let run: Run = { firstIndex: index, firstOffset: offset, nextIndex: index, nextOffset: offset };
  for (let at = 0; at < bytes.length; at += batch.batchSize(bytes, at)) {
    if (batch.checkBatch(bytes, at, bytes.length) !== batch.BatchFault.OK) return null;
    const [entryIndex, baseOffset] = [batch.batchIndex(bytes, at), batch.baseOffset(bytes, at)];
    if (at === 0) run = { ...run, firstIndex: entryIndex, firstOffset: baseOffset };
    else if (entryIndex !== run.nextIndex || baseOffset !== run.nextOffset) return null;
    run = { ...run, nextIndex: entryIndex + 1, nextOffset: baseOffset + batch.batchCount(bytes, at) };
  }
  return run;
}

async function hasBytes(file: DiskFile, { position, bytes }: Patch): Promise<boolean> {
  const stored = Buffer.alloc(bytes.length);
  const { count, badBlocks } = await readAroundBadBlocks(file, stored, 0, stored.length, position);
  return count === bytes.length && badBlocks.length === 0 && stored.equals(bytes);
}
