// Writes the survivors of a pass as blocks, so that Kafka's consumers find them at their original offsets.
//
// Invariant: a block's copies and its manifest are appended in one turn, and the entry after them puts the block into
// the map. Copies outside the map mean nothing to Kafka's consumers or to a later pass.
import { RoomFor } from '../../../replica/context.ts';
import {
  buildManifest,
  MANIFEST_OVERHEAD_SIZE,
  type Original,
  readManifest,
} from '../../../replica/modules/kafka/block-manifest.ts';
import {
  type Block,
  blockIndexFrom,
  RECORD_ORDER,
  type RecordOrder,
  withBounds,
} from '../../../replica/modules/kafka/record-order.ts';
import { indexToRead } from '../../../replica/read.ts';
import { skipAcceptedGaps } from '../../../replica/records/accepted-gaps.ts';
import { recordEnd } from '../../../replica/records/unpack.ts';
import { SEGMENT_BREAK } from '../../../replica/segment-break.ts';
import { assert } from '../../../wire/assert.ts';
import { appendTime, isCopy } from '../../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { keyedRecordAt } from '../../key-index/records.ts';
import { missingRecords } from '../../key-index/search.ts';
import { Copier, requireFits } from '../copier.ts';
import { hasRoomForCopies } from '../early-copies.ts';
import type { LiveKeyScan } from '../live-key-scan.ts';
import type { CompactionRun } from '../run.ts';
import type { ScannedBatch } from '../scan.ts';

/** Moving a block this small early costs less than the entries that it would need on its own. */
const TINY_BLOCK_SIZE = 1024;
/** A map is long if it has more blocks than this, plus one for each SHORT_MAP_BLOCK_SIZE of live records. */
const SHORT_MAP_BLOCKS = 64;
const SHORT_MAP_BLOCK_SIZE = 64 * 1024;

interface Queued extends Original {
  /** The position of a value in the copier's buffer. */
  readonly start: number;
  readonly size: number;
}

export class BlockWriter {
  readonly #run: CompactionRun;
  readonly #liveKeys: LiveKeyScan;
  readonly #copier: Copier;
  readonly #order: RecordOrder;
  readonly #blockSizeMax: number;
  #queue: Queued[] = [];
  #queuedBytes = 0;
  #hasBrokenSegment = false;

  constructor(run: CompactionRun, liveKeys: LiveKeyScan, copier = new Copier(run, liveKeys)) {
    const { modules, overlay } = run.replica;
    this.#run = run;
    this.#liveKeys = liveKeys;
    this.#copier = copier;
    this.#order = liveKeys.order!;
    this.#blockSizeMax = 2 * run.limits.windowBytes;
    if (!this.#order.isEmpty) return;
    const { logStart: start, nextOffset: since } = overlay;
    const copies = { copiesStart: 0, copiesEnd: 0, manifestIndex: 0 };
    const tombstones = { tombstoneStart: start, trims: [], purgeEnd: 0, purgeMs: 0 };
    modules.stage(
      RECORD_ORDER,
      withBounds({ start, since, horizon: start, trimEnd: start, ...copies, ...tombstones }),
    );
  }

  /** Writes the blocks of a whole pass before its trim delay, while there is room outside the disk's reserve. */
  async prepareDelayedPass(): Promise<void> {
    await this.#rewriteBelow(await this.#batchEndAt(this.#liveKeys.passEnd), () => this.#hasRoom);
    await this.#run.committed();
  }

  async #batchEndAt(offset: number): Promise<number> {
    const { log, state } = this.#run.replica;
    // The borders of lost batches are unknown, and a scan can end anywhere among them.
    if (skipAcceptedGaps(state, offset - 1) >= offset) return offset;
    const index = await log.ask(() => indexToRead(log, offset - 1));
    return log.ask(() => (index < log.lastIndex ? log.offsetAtIndex(index + 1) : log.nextOffset));
  }

  /** Resolves once the log may be trimmed up to `end`, which must be the end of a batch. */
  async prepareTrim(end: number): Promise<void> {
    const { overlay } = this.#run.replica;
    this.#requireRoomForTombstones(end);
    await this.#rewriteBelow(end, () => true);
    this.#run.requireLeading();
    const fault = this.#order.faultIn(end, overlay.nextOffset);
    if (fault !== null) throw missingRecords(overlay.logStart, end, fault);
  }

  /** Blocks without copies can fill many segments at one offset, so they would exhaust the reserve before any trim. */
  #requireRoomForTombstones(end: number): void {
    const { logStart, context } = this.#run.replica;
    const due = this.#order.blocks.filter(
      (one) => one.count === 0 && one.trimEndMax < end && one.last < logStart,
    );
    const bytes = due.reduce((sum, { size }) => sum + size, 0);
    if (bytes <= this.#blockSizeMax || context.space.admits(RoomFor.RECORDS, bytes)) return;
    const message = 'the disk has no room to move tombstones: free some space, or wait until they expire';
    throw new ProtocolError(ErrorCode.STORAGE_FULL, { message });
  }

  get #hasRoom(): boolean {
    return hasRoomForCopies(this.#run.replica, this.#blockSizeMax);
  }

  async #rewriteBelow(end: number, mayContinue: () => boolean): Promise<void> {
    const run = this.#run;
    let movedEnd = 0;
    for (const due of this.#order.blocks.filter(({ trimEndMax }) => trimEndMax < end)) {
      if (due.first < movedEnd || !mayContinue()) continue;
      const group = this.#withNeighbors(due, end);
      for (const block of group) await this.#queueBlock(block);
      movedEnd = group.at(-1)!.last + 1;
      // A crash between two parts would lose the second, so the replacement is a single block.
      await this.#flush(group[0]!.first, movedEnd, Infinity);
    }
    // A crash between two blocks of one flush can leave the horizon inside a batch.
    const scan = run.scanFrom(this.#order.bounds!.horizon);
    while (scan.offset < end && mayContinue()) {
      const from = scan.offset;
      while (scan.offset < end && this.#queuedBytes < run.limits.windowBytes)
        await run.step(scan, end, (batch) => this.#queueOriginals(batch));
      await this.#flush(from, scan.offset, this.#blockSizeMax);
    }
  }

  /** A block absorbs the neighbors that are due or tiny. Only a long map justifies moving other smaller ones early. */
  #withNeighbors(due: Block, end: number): Block[] {
    const { blocks } = this.#order;
    const isLong = blocks.length > SHORT_MAP_BLOCKS + this.#liveKeys.count.liveBytes / SHORT_MAP_BLOCK_SIZE;
    let { size } = due;
    const absorbs = (next: Block | undefined): boolean => {
      if (next === undefined || size + next.size > this.#blockSizeMax) return false;
      if ([due, next].some(({ count, last }) => count === 0 && this.#isLastRecord(last))) return false;
      const isSmall = next.size <= TINY_BLOCK_SIZE || (isLong && next.size <= size);
      const isCheap = next.start < this.#liveKeys.markedEnd && isSmall && this.#hasRoom;
      if (next.trimEndMax >= end && !isCheap) return false;
      size += next.size;
      return true;
    };
    let low = blockIndexFrom(blocks, due.first);
    let high = low + 1;
    while (absorbs(blocks[high])) high++;
    while (absorbs(blocks[low - 1])) low--;
    return blocks.slice(low, high);
  }

  /**
   * A tombstone does not expire while it is the last record. No pass moves a block without copies in an idle log, so
   * that tombstone must share neither such a block nor its segment with others, whose keys would stay on disk.
   */
  #isLastRecord(offset: number): boolean {
    return offset === this.#order.originalEnd(this.#run.replica.overlay.nextOffset) - 1;
  }

  async #queueBlock(block: Block): Promise<void> {
    const run = this.#run;
    const rows = await readManifest(run.replica, block);
    const copies: Buffer[] = [];
    const end = block.start + block.count;
    for (const scan = run.scanFrom(block.start); scan.offset < end;)
      await run.step(scan, end, ({ records }) => copies.push(Buffer.from(records)));
    const records = Buffer.concat(copies);
    let start = 0;
    for (const { offset, timeMs, tombstone, copyOffset } of rows) {
      if (tombstone === null) {
        if (this.#liveKeys.isLive(copyOffset)) this.#queueRecord(records, start, offset, timeMs);
        start = recordEnd(records, start);
      } else if (offset >= this.#order.bounds!.tombstoneStart) {
        this.#queueRecord(tombstone, 0, offset, timeMs);
      }
    }
  }

  #queueOriginals({ bytes, at, records, baseOffset }: ScannedBatch): void {
    if (isCopy(bytes, at) && this.#order.isOrderedCopy(baseOffset)) return;
    for (
      let start = 0, offset = baseOffset;
      start < records.length;
      start = recordEnd(records, start), offset++
    ) {
      if (this.#liveKeys.isLive(offset)) this.#queueRecord(records, start, offset, appendTime(bytes, at));
    }
  }

  #queueRecord(records: Buffer, start: number, offset: number, timeMs: number): void {
    assert(offset > (this.#queue.at(-1)?.offset ?? -1), 'a block has its records in their original order');
    const end = recordEnd(records, start);
    const isTombstone = keyedRecordAt(records, start)!.valueStart < 0;
    const tombstone = isTombstone ? Buffer.from(records.subarray(start, end)) : null;
    requireFits(end - start + (isTombstone ? MANIFEST_OVERHEAD_SIZE : 0));
    this.#queue.push({ offset, timeMs, tombstone, start: this.#copier.pendingBytes, size: end - start });
    this.#queuedBytes += end - start;
    if (!isTombstone) this.#copier.add(records, start, end, timeMs);
  }

  /** Writes the queue, which must have every survivor of the original offsets [from, to). */
  async #flush(from: number, to: number, sizeMax: number): Promise<void> {
    await this.#copier.flushTogether(this.#queuedBytes, (unchanged) => {
      let part = { from, size: 0, survivors: [] as Queued[] };
      for (const next of this.#queue) {
        if (next.tombstone === null && !unchanged.has(next.start)) continue;
        const isAlone =
          sizeMax < Infinity &&
          this.#isLastRecord(next.offset) &&
          [next, ...part.survivors].every(({ tombstone }) => tombstone !== null);
        if (part.size > 0 && (isAlone || part.size + next.size > sizeMax)) {
          this.#replace(part.from, next.offset, part.survivors);
          part = { from: next.offset, size: 0, survivors: [] };
        }
        part.survivors.push(next);
        part.size += next.size;
      }
      this.#replace(part.from, to, part.survivors);
    });
    this.#queue = [];
    this.#queuedBytes = 0;
  }

  #replace(from: number, to: number, survivors: readonly Queued[]): void {
    const blocks = survivors.length === 0 ? [] : [this.#appendBlock(survivors)];
    const bounds = this.#order.bounds!;
    const { manifestIndex } = blocks[0] ?? bounds;
    const horizon = Math.max(bounds.horizon, to);
    this.#run.replica.modules.stage(RECORD_ORDER, {
      bounds: { ...bounds, horizon, manifestIndex },
      from,
      to,
      blocks,
    });
  }

  #appendBlock(survivors: readonly Queued[]): Block {
    const { replica } = this.#run;
    const values = survivors.filter(({ tombstone }) => tombstone === null);
    const start = replica.overlay.nextOffset;
    const count = values.length;
    // A block without copies must not keep the segment of the record before it, which may have an erased value.
    // It begins a new segment if that record has expired, and otherwise moves when the record is trimmed.
    const followsExpired = start <= this.#liveKeys.count.expiredEnd;
    const { offset: last, timeMs: lastMs } = survivors.at(-1)!;
    const isLast = this.#isLastRecord(last);
    if (count === 0 && followsExpired && (isLast || !this.#hasBrokenSegment)) {
      replica.log.completeSegment();
      replica.propose(SEGMENT_BREAK);
      this.#hasBrokenSegment = !isLast;
    }
    const trimEndMax = count > 0 || followsExpired ? start : start - 1;
    const copies = { copiesStart: this.#order.originalEnd(start), copiesEnd: start + count };
    replica.modules.stage(RECORD_ORDER, withBounds({ ...this.#order.bounds!, ...copies }));
    this.#copier.append(values);
    assert(replica.overlay.nextOffset === copies.copiesEnd, 'the copies of a block are consecutive');
    const manifest = buildManifest(survivors);
    const manifestIndex = replica.append(manifest, 0, manifest.length, replica.nextAppendTime, 0);
    this.#run.copiedBytes += manifest.length;
    const size = survivors.reduce((sum, one) => sum + one.size, 0);
    return { first: survivors[0]!.offset, last, lastMs, start, count, size, manifestIndex, trimEndMax };
  }
}
