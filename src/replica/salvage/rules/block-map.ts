// The salvage of an ordered topic's block map, as a part of the rule for compaction (compaction.ts).
//
// Invariant: Kafka's consumers end with the same value for each key as other readers. A copy that may be the only
// record of its key is either in a complete block, or counts as an original at its own offset.
import { baseOffset, batchCount, batchIndex, isCopy } from '../../../wire/batch.ts';
import { isManifest } from '../../modules/kafka/block-manifest.ts';
import { KAFKA_TOPIC_MARK } from '../../modules/kafka/kafka-topic.ts';
import {
  type Block,
  type Bounds,
  type OrderChange,
  orderOf,
  RECORD_ORDER,
  type RecordOrder,
} from '../../modules/kafka/record-order.ts';
import type { LostRange, SalvageContext } from '../rule.ts';

export class BlockMapSalvage {
  readonly #context: SalvageContext;
  /** The indexes of the intact manifests. */
  readonly #manifests = new Set<number>();
  /** The first and the end offset of each run of intact copies. A complete block has exactly one run. */
  readonly #copyRuns = new Map<number, number>();
  #lastCopy = { index: -1, runStart: 0 };
  /** The latest change of the map that the replay has seen. */
  #lastChange: { readonly index: number; readonly manifestIndex: number };
  #mayLackBlock = false;
  /** The latest entry with which a pass replaced records by blocks. */
  #lastPass = { index: 0, horizon: 0 };

  constructor(context: SalvageContext) {
    this.#context = context;
    const manifestIndex = orderOf(context.state.modules)?.bounds?.manifestIndex ?? 0;
    this.#lastChange = { index: context.baseIndex, manifestIndex };
  }

  observe(buffer: Buffer, at: number): void {
    const index = batchIndex(buffer, at);
    if (isManifest(buffer, at)) this.#manifests.add(index);
    if (!isCopy(buffer, at)) return;
    const offset = baseOffset(buffer, at);
    const runStart = index === this.#lastCopy.index + 1 ? this.#lastCopy.runStart : offset;
    this.#copyRuns.set(runStart, offset + batchCount(buffer, at));
    this.#lastCopy = { index, runStart };
  }

  observeChange(index: number, { bounds, from, to, blocks }: OrderChange): void {
    if (to > from) this.#lastPass = { index, horizon: bounds.horizon };
    if (index <= this.#context.baseIndex) return;
    // A change that adds no block repeats the latest manifest, which shows whether a lost entry has added one.
    const previous = this.#lastChange;
    const isBetween = (loss: LostRange): boolean =>
      loss.lastIndex > previous.index && loss.firstIndex < index;
    this.#mayLackBlock ||=
      blocks.length === 0
        ? bounds.manifestIndex !== previous.manifestIndex
        : this.#context.losses.some(isBetween);
    this.#lastChange = { index, manifestIndex: bounds.manifestIndex };
  }

  /** Whether the log has a map, and that map has every survivor below `logStart` in a complete block. */
  isIntact(logStart: number): boolean {
    const { state, log } = this.#context;
    const order = orderOf(state.modules);
    if (order === null || this.#mayLackBlock || order.faultIn(logStart, log.nextOffset) !== null)
      return false;
    return order.blocks.every((block) => this.#isComplete(block));
  }

  /** `gaps` are the lost records from the log's start on, which must be final. */
  repair(isIntact: boolean, gaps: readonly LostRange[]): void {
    const { state } = this.#context;
    const order = orderOf(state.modules);
    if (order === null) {
      this.#announceMissingMap();
      return;
    }
    // A lost trim would have replaced the served blocks, and later bounds already include that trim.
    if (this.#context.isInDoubt || !order.served.every((block) => this.#isComplete(block)))
      order.served = [...order.blocks];
    // A pass has left out the values that the lost records superseded, and those values are live again.
    const superseding = gaps.findLast((gap) => this.#mayPrecedePass(gap, order));
    if (isIntact && superseding === undefined) return;
    const kept = this.#usableBlocks(order.blocks);
    const neededEnd = isIntact ? this.#neededCopiesEnd(order.blocks, superseding!) : Infinity;
    const exposedEnd = this.#unmappedCopiesEnd(kept, neededEnd);
    const repaired = RECORD_ORDER.create();
    repaired.apply({
      bounds: boundsAt(order.bounds!, state.logStart, exposedEnd),
      from: 0,
      to: 0,
      blocks: kept,
    });
    repaired.served = [...repaired.blocks];
    state.modules.replace(RECORD_ORDER, repaired);
    if (!isIntact || exposedEnd > order.bounds!.since) this.#announce();
  }

  /** A pass within the gap itself has moved the horizon, or has removed a block from the map. */
  #mayPrecedePass(gap: LostRange, { bounds, blocks }: RecordOrder): boolean {
    const { index, horizon } = this.#lastPass;
    if (gap.firstIndex < index) return true;
    if (!gap.mayHaveControl || gap.firstIndex > this.#context.baseIndex) return false;
    return bounds!.horizon !== horizon || this.#unmappedCopiesEnd(blocks, gap.endOffset) > bounds!.since;
  }

  #isComplete({ manifestIndex, start, count }: Block): boolean {
    return this.#manifests.has(manifestIndex) && (count === 0 || this.#copyRuns.get(start) === start + count);
  }

  /** The next pass writes the blocks for the originals from the log's start on again. */
  #usableBlocks(blocks: readonly Block[]): Block[] {
    const { logStart } = this.#context.state;
    const usable: Block[] = [];
    for (const block of blocks) {
      const isRetained = block.count === 0 || block.start >= logStart;
      const isInOrder = block.first > (usable.at(-1)?.last ?? -1) && block.last < logStart;
      if (isRetained && isInOrder && this.#isComplete(block))
        usable.push({ ...block, trimEndMax: Math.max(block.trimEndMax, logStart) });
    }
    return usable;
  }

  /** In an intact map, the copies after the last gap are redundant, unless their originals are trimmed or lost. */
  #neededCopiesEnd(blocks: readonly Block[], lastGap: LostRange): number {
    const { state, losses } = this.#context;
    const { logStart } = state;
    const lacksOriginals = ({ first, last }: Block): boolean =>
      first < logStart ||
      losses.some(
        ({ firstOffset, endOffset }) => Math.max(first, firstOffset) < Math.min(last + 1, endOffset),
      );
    return blocks
      .filter((block) => block.last >= logStart && lacksOriginals(block))
      .reduce((end, { start, count }) => Math.max(end, start + count), lastGap.endOffset);
  }

  /** Returns the offset after the last retained copy below `limit` that is in none of the blocks, or 0. */
  #unmappedCopiesEnd(blocks: readonly Block[], limit: number): number {
    const mapped = new Set(blocks.filter(({ count }) => count > 0).map(({ start }) => start));
    const end = [...this.#copyRuns].findLast(([start]) => start < limit && !mapped.has(start))?.[1] ?? 0;
    return end > this.#context.state.logStart ? end : 0;
  }

  /** Without a map, every copy counts as an original. */
  #announceMissingMap(): void {
    const { state, isInDoubt } = this.#context;
    const mayBeOrdered = state.modules.has(KAFKA_TOPIC_MARK) || this.#manifests.size > 0;
    if (isInDoubt && mayBeOrdered) this.#announce();
  }

  #announce(): void {
    this.#context.announce(
      'Kafka',
      'consumers may receive compacted records again at later offsets, and a consumer below offset ' +
        `${this.#context.state.logStart} may miss deletions: rebuild its state from the start of the topic`,
    );
  }
}

/** Returns the bounds of a map that ends at `logStart`, and in which the copies below `exposedEnd` are originals. */
function boundsAt(bounds: Bounds, logStart: number, exposedEnd: number): Bounds {
  return {
    ...bounds,
    start: Math.min(bounds.start, logStart),
    since: Math.max(bounds.since, exposedEnd),
    horizon: logStart,
    trimEnd: logStart,
    copiesStart: Math.max(bounds.copiesStart, exposedEnd),
    tombstoneStart: Math.min(bounds.tombstoneStart, logStart),
    trims: bounds.trims.filter(({ end }) => end <= logStart),
  };
}
