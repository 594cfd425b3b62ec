// The state module that maps the original offsets of a compacted topic to the blocks that have their records.
// docs/internals/compaction.md describes the design.
//
// Invariant: the blocks cover disjoint ranges of original offsets below the horizon, and no trim deletes a block.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { listOf, struct, u32, u64, type Values } from '../../../wire/layout.ts';
import type { KafkaRange } from '../../../wire/streams/stream.ts';
import type { ReplicaState } from '../../state.ts';
import type { ModuleState, StateModule } from '../module.ts';
import type { ModuleStates } from '../states.ts';

const boundsCodec = struct({
  /** The log's start and end before its first ordered pass. Copies below `since` count as originals. */
  start: u64,
  since: u64,
  /** The surviving records below this original offset are in blocks. */
  horizon: u64,
  /** The log's start when the served blocks were last replaced. */
  trimEnd: u64,
  /** The latest range of offsets that has only copies. It is announced before they are appended. */
  copiesStart: u64,
  copiesEnd: u64,
  /** The index of the latest manifest. */
  manifestIndex: u64,
  /** The tombstones below this original offset have expired. */
  tombstoneStart: u64,
  /** The originals of the tombstones below each `end` were trimmed by `timeMs`. The oldest come first. */
  trims: listOf(struct({ end: u64, timeMs: u64 })),
  /** A trim up to `purgeEnd` deletes the manifests that have expired tombstones. The first expired at `purgeMs`. */
  purgeEnd: u64,
  purgeMs: u64,
});

const blockCodec = struct({
  /** The first and last original offset, and the append time of the last original. */
  first: u64,
  last: u64,
  lastMs: u64,
  /** The copies have `count` consecutive offsets from `start` on. A block of tombstones has no copies. */
  start: u64,
  count: u32,
  /** The size of the copies and tombstones. */
  size: u32,
  /** The entry with the original offsets and the tombstones (block-manifest.ts). */
  manifestIndex: u64,
  /** A pass must move the block before it trims beyond this offset. */
  trimEndMax: u64,
});

/** `blocks` replaces the blocks in the range of original offsets [from, to). */
const changeCodec = struct({ bounds: boundsCodec, from: u64, to: u64, blocks: listOf(blockCodec) });

export type Bounds = Readonly<Values<typeof boundsCodec>>;
export type Block = Readonly<Values<typeof blockCodec>>;
export type OrderChange = Values<typeof changeCodec>;

export class RecordOrder implements ModuleState<OrderChange> {
  /** Null before the first ordered pass. */
  bounds: Bounds | null = null;
  /** In the order of their original offsets. */
  blocks: Block[] = [];
  /** The blocks as of the last trim. Readers use these, so a replaced block stays visible until the next trim. */
  served: readonly Block[] = [];
  /** The members of `blocks` that have copies. */
  readonly byStart = new Map<number, Block>();
  /** Null after a change of the blocks. */
  #neededIndex: number | null = null;

  get isEmpty(): boolean {
    return this.bounds === null;
  }

  /** The lowest index that must stay on disk. The log's start does not protect a block without copies. */
  get neededIndex(): number {
    this.#neededIndex ??= [...this.served, ...this.blocks].reduce(
      (lowest, { manifestIndex }) => Math.min(lowest, manifestIndex),
      Infinity,
    );
    return this.#neededIndex;
  }

  /** No record below this offset of the log is live. */
  get liveStart(): number {
    return [...this.byStart.keys()].reduce((lowest, start) => Math.min(lowest, start), this.bounds!.horizon);
  }

  /** Whether a copy at this offset was written by an ordered pass. */
  isOrderedCopy(offset: number): boolean {
    return this.bounds !== null && offset >= this.bounds.since;
  }

  /** Returns the offset after the last original. `logEnd` must belong to the same entry as this state. */
  originalEnd(logEnd: number): number {
    return this.bounds !== null && logEnd <= this.bounds.copiesEnd ? this.bounds.copiesStart : logEnd;
  }

  /** Returns why the map does not fit a log with these offsets, or null if it does. */
  faultIn(logStart: number, logEnd: number): string | null {
    const { horizon } = this.bounds!;
    if (horizon < logStart) return `the block map lacks offsets ${horizon} to ${logStart - 1}`;
    const wrong = this.blocks.find(({ first, last, start, count, trimEndMax }, at) => {
      const isInOrder = first <= last && last < (this.blocks[at + 1]?.first ?? horizon);
      return !isInOrder || trimEndMax < logStart || start + count > logEnd;
    });
    return wrong === undefined ? null : `${describeBlock(wrong)} is outside the log or out of order`;
  }

  apply({ bounds, from, to, blocks }: OrderChange): void {
    const at = blockIndexFrom(this.blocks, from);
    const replaced = this.blocks.splice(at, blockIndexFrom(this.blocks, to) - at, ...blocks);
    for (const { start, count } of replaced) if (count > 0) this.byStart.delete(start);
    this.#link(blocks);
    if (bounds.tombstoneStart !== this.bounds?.tombstoneStart) {
      const isNeeded = ({ count, last }: Block): boolean => count > 0 || last >= bounds.tombstoneStart;
      this.blocks = this.blocks.filter(isNeeded);
      this.served = this.served.filter(isNeeded);
    }
    this.bounds = bounds;
  }

  /** A segment break is a trim that deletes nothing, and must not end the trim delay. */
  trimmed(logStart: number): void {
    if (this.bounds === null || logStart === this.bounds.trimEnd) return;
    this.bounds = { ...this.bounds, trimEnd: logStart };
    this.served = [...this.blocks];
    this.#neededIndex = null;
  }

  write(w: Writer): void {
    boundsCodec.write(w, this.bounds!);
    for (const blocks of [this.blocks, this.served]) {
      w.u32(blocks.length);
      for (const block of blocks) blockCodec.write(w, block);
    }
  }

  read(r: Reader): void {
    const readBlocks = (): Block[] => Array.from({ length: r.u32('blocks') }, () => blockCodec.read(r));
    this.bounds = boundsCodec.read(r);
    this.blocks = readBlocks();
    this.served = readBlocks();
    this.#link(this.blocks);
  }

  #link(blocks: readonly Block[]): void {
    this.#neededIndex = null;
    for (const block of blocks) if (block.count > 0) this.byStart.set(block.start, block);
  }
}

export const RECORD_ORDER: StateModule<RecordOrder, OrderChange> = {
  id: 21,
  activeVersion: 8,
  codec: changeCodec,
  create: (): RecordOrder => new RecordOrder(),
  // Originals will take the offsets of the announced copies that a crash has lost.
  onLead: ({ bounds }, { nextOffset }) =>
    bounds!.copiesEnd > nextOffset ? withBounds({ ...bounds!, copiesEnd: nextOffset }) : null,
};

export function withBounds(bounds: Bounds): OrderChange {
  return { bounds, from: 0, to: 0, blocks: [] };
}

/** Returns null before the log's first ordered pass. */
export function orderOf(modules: ModuleStates): RecordOrder | null {
  return modules.has(RECORD_ORDER) ? modules.of(RECORD_ORDER) : null;
}

/** Returns undefined while Kafka's clients see the log's own start and end. */
export function kafkaRangeOf({ modules, nextOffset }: ReplicaState): KafkaRange | undefined {
  const order = orderOf(modules);
  return order === null
    ? undefined
    : { logStart: order.bounds!.start, nextOffset: order.originalEnd(nextOffset) };
}

/** Returns the position of the first block that has `offset` or a later original offset. */
export function blockIndexFrom(blocks: readonly Block[], offset: number): number {
  let low = 0;
  for (let high = blocks.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (blocks[middle]!.last < offset) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function describeBlock({ first, last }: Block): string {
  return `the block with Kafka's offsets ${first} to ${last}`;
}
