// A run: an immutable, sorted file of rows. Memory holds the first row of each block and, if the node's budget
// allows, a Bloom filter. One step of a search reads at most two blocks.
import { DiskError, isShortage } from '../../index/disk.ts';
import type { FilterOwner } from './budget.ts';
import type { CacheEntries } from './cache.ts';
import type { IndexContext } from './context.ts';
import { mayContain } from './filter.ts';
import type { KeyHash } from './hash.ts';
import type { Candidates, Gap, Part } from './part.ts';
import { type Candidate, Rows } from './rows.ts';
import {
  BadRunError,
  BLOCK_SIZE,
  checkBlock,
  checksumOf,
  FOOTER_SIZE,
  type Footer,
  rowCountOf,
} from './run-format.ts';

export interface Block {
  readonly rows: Rows;
  readonly count: number;
}

export class Run implements Part, FilterOwner {
  readonly path: string;
  readonly coverage: Footer;
  readonly gaps: readonly Gap[];
  lastUsedMs: number;
  readonly #context: IndexContext;
  /** Pairs of hash_high and offset. */
  readonly #directory: Float64Array;
  readonly #cachedBlocks: CacheEntries = new Map();
  #filter: Buffer | null = null;
  /** True while the budget counts the filter, which includes the time in which it is being loaded. */
  #isFilterAdmitted = false;
  #isReleased = false;

  constructor(
    context: IndexContext,
    path: string,
    footer: Footer,
    directory: Float64Array,
    gaps: readonly Gap[],
  ) {
    this.#context = context;
    this.path = path;
    this.coverage = footer;
    this.#directory = directory;
    this.gaps = gaps;
    this.lastUsedMs = context.node.clock.monotonicMs();
    context.budget.reserve(directory.byteLength);
  }

  get rowCount(): number {
    return this.coverage.rowCount;
  }

  get blockCount(): number {
    return this.#directory.length / 2;
  }

  get fileSize(): number {
    return this.#filterPosition + this.coverage.filterSize + FOOTER_SIZE;
  }

  get #filterPosition(): number {
    return this.blockCount * BLOCK_SIZE + this.#directory.byteLength;
  }

  /** Keeps the filter of a run that was just written, if the budget has room for it. */
  offerFilter(filter: Buffer): void {
    if (this.#admitFilter()) this.#filter = filter;
  }

  dropFilter(): void {
    this.#filter = null;
    this.#isFilterAdmitted = false;
  }

  /** Returns the run's memory to the budget and closes its file. */
  release(): void {
    const { budget, files } = this.#context;
    this.#isReleased = true;
    budget.removeFilter(this);
    budget.release(this.#directory.byteLength);
    files.drop(this);
  }

  lacks({ high, low }: KeyHash): boolean {
    this.lastUsedMs = this.#context.node.clock.monotonicMs();
    return this.rowCount === 0 || (this.#filter !== null && !mayContain(this.#filter, high, low));
  }

  /** Rejects with BadRunError, or with DiskError if the host is short of resources. */
  searchForward(hash: KeyHash, from: number, end: number): Candidates | Promise<Candidates> {
    this.#loadFilter();
    const first = Math.max(0, this.#lastBlockBefore(hash.high, from + 1));
    const last = this.#lastBlockBefore(hash.high, end);
    const count = Math.min(2, last - first + 1);
    // If more blocks remain, the next one starts with the same `hash.high`, so the search has covered all
    // offsets below that block's first row.
    const reached = first + count > last ? end : this.#directory[(first + count) * 2 + 1]!;
    return this.#withBlocks(first, count, (blocks) => ({
      rows: candidatesIn(blocks, hash, from, end),
      reached,
    }));
  }

  searchBackward(hash: KeyHash, from: number, end: number): Candidates | Promise<Candidates> {
    this.#loadFilter();
    const last = this.#lastBlockBefore(hash.high, end);
    const mayContinue = this.#directory[last * 2] === hash.high;
    const reached = mayContinue ? Math.max(from, this.#directory[last * 2 + 1]!) : from;
    return this.#withBlocks(last, last < 0 ? 0 : 1, (blocks) => ({
      rows: candidatesIn(blocks, hash, from, end).reverse(),
      reached,
    }));
  }

  /** Calls `use` immediately if the blocks are cached. The blocks are valid only during the call. */
  #withBlocks<T>(first: number, count: number, use: (blocks: Block[]) => T): T | Promise<T> {
    const { blockCache } = this.#context;
    const cached: Block[] = [];
    while (cached.length < count) {
      const bytes = blockCache.get(this.#cachedBlocks, first + cached.length);
      if (bytes === null) break;
      const rows = new Rows(bytes);
      cached.push({ rows, count: rowCountOf(rows) });
    }
    if (cached.length >= count) return use(cached);
    return this.readBlocks(first, count).then((blocks) => {
      for (const [i, { rows }] of blocks.entries())
        blockCache.add(this.#cachedBlocks, first + i, BLOCK_SIZE)?.set(rows.bytes);
      return use(blocks);
    });
  }

  /** Reads and verifies blocks. `scratch` must be aligned to 8 bytes. */
  async readBlocks(first: number, count: number, scratch?: Buffer): Promise<Block[]> {
    if (count <= 0) return [];
    const bytes = (scratch ?? Buffer.allocUnsafeSlow(count * BLOCK_SIZE)).subarray(0, count * BLOCK_SIZE);
    await this.#read(bytes, first * BLOCK_SIZE);
    return Array.from({ length: count }, (_, i) => {
      const rows = new Rows(bytes.subarray(i * BLOCK_SIZE, (i + 1) * BLOCK_SIZE));
      const rowCount = checkBlock(rows, first + i, this.coverage.runId);
      if (rowCount === 0) throw this.#bad(`block ${first + i} is damaged`);
      return { rows, count: rowCount };
    });
  }

  /** Returns the last block whose first row sorts before (high, offset), or -1. */
  #lastBlockBefore(high: number, offset: number): number {
    const directory = this.#directory;
    let before = -1;
    for (let after = this.blockCount; after - before > 1;) {
      const middle = (before + after) >>> 1;
      const order = directory[middle * 2]! - high || directory[middle * 2 + 1]! - offset;
      if (order < 0) before = middle;
      else after = middle;
    }
    return before;
  }

  async #read(target: Buffer, position: number): Promise<void> {
    if (this.#isReleased) throw this.#bad('the run was replaced');
    const count = await this.#context.files.read(this, target, position).catch((error: unknown) => {
      throw error instanceof DiskError && !isShortage(error) ? this.#bad(error.code) : error;
    });
    if (count < target.length) throw this.#bad('the file is too short');
  }

  #bad(reason: string): BadRunError {
    return new BadRunError(`${this.path}: ${reason}`, { cause: this });
  }

  #admitFilter(): boolean {
    if (this.#isFilterAdmitted || this.#isReleased) return false;
    const { budget, node } = this.#context;
    this.#isFilterAdmitted = budget.admitFilter(this, this.coverage.filterSize, node.clock.monotonicMs());
    return this.#isFilterAdmitted;
  }

  /** Loads the filter in the background. If that fails, the run is searched without a filter. */
  #loadFilter(): void {
    if (!this.#admitFilter()) return;
    const filter = Buffer.allocUnsafeSlow(this.coverage.filterSize);
    this.#read(filter, this.#filterPosition).then(
      () => {
        if (this.#isFilterAdmitted && checksumOf(filter) === this.coverage.filterChecksum)
          this.#filter = filter;
      },
      () => this.#context.budget.removeFilter(this),
    );
  }
}

/** Returns the first row whose hash_high is at least `high`, or `count`. */
function firstRowFrom(rows: Rows, count: number, high: number): number {
  let first = 0;
  for (let end = count; first < end;) {
    const middle = (first + end) >>> 1;
    if (rows.high(middle) < high) first = middle + 1;
    else end = middle;
  }
  return first;
}

function candidatesIn(blocks: readonly Block[], hash: KeyHash, from: number, end: number): Candidate[] {
  const found: Candidate[] = [];
  for (const { rows, count } of blocks) {
    for (let row = firstRowFrom(rows, count, hash.high); row < count && rows.high(row) === hash.high; row++) {
      if (!rows.hasHash(row, hash)) continue;
      const offset = rows.offset(row);
      if (offset >= from && offset < end) found.push(rows.candidate(row));
    }
  }
  return found;
}
