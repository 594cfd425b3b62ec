// Writes a run, either from a table or by merging runs.
//
// Invariant: a file gets the name of a run only after it is complete and synced. The folder is never synced: a
// run that a power cut removes is rebuilt, and one that it brings back is still correct.
import { DiskError, type DiskFile, TEMPORARY_SUFFIX, unlinkIfThere } from '../../index/disk.ts';
import { RoomFor } from '../../replica/context.ts';
import type { IndexContext } from './context.ts';
import { addToFilter, filterSize } from './filter.ts';
import type { Coverage, Gap } from './part.ts';
import { Rows } from './rows.ts';
import { type Block, Run } from './run.ts';
import * as format from './run-format.ts';
import { BLOCK_ROWS, BLOCK_SIZE } from './run-format.ts';
import type { Table } from './table.ts';

/** The number of blocks that are read or written at once. The event loop runs between two slices. */
const SLICE_BLOCKS = 64;

interface RunPlan {
  readonly salt: Buffer;
  readonly coverage: Coverage;
  readonly gaps: readonly Gap[];
  readonly rowsMax: number;
  /** Adds rows in sorted order until the builder's slice is full. Returns false after the last row. */
  fill(builder: RunBuilder): boolean | Promise<boolean>;
}

/** Rejects with DiskError. */
export function writeTable(context: IndexContext, table: Table, salt: Buffer): Promise<Run> {
  const { coverage, gaps, rows } = table;
  let order: Float64Array | null = null;
  let next = 0;
  const fill = (builder: RunBuilder): boolean => {
    order ??= table.sortedRows();
    while (next < order.length && !builder.isSliceFull) builder.add(rows, order[next++]!);
    return next < order.length;
  };
  return writeRun(context, { salt, coverage, gaps, rowsMax: table.rowCount, fill });
}

interface MergeOptions {
  readonly salt: Buffer;
  /** The first entry and record that the log's files still hold. Older rows are dropped. */
  readonly start: Pick<Coverage, 'firstIndex' | 'firstOffset'>;
  /** Throws if the merge is no longer wanted. */
  readonly checkWanted: () => void;
}

/** Merges neighboring runs, given oldest first. Rejects with DiskError or BadRunError. */
export function mergeRuns(context: IndexContext, runs: readonly Run[], options: MergeOptions): Promise<Run> {
  const { salt, start, checkWanted } = options;
  const oldest = runs[0]!.coverage;
  const { firstIndex, firstOffset } = start.firstIndex > oldest.firstIndex ? start : oldest;
  const cursors = runs.map((run) => new RunCursor(run));
  const fill = async (builder: RunBuilder): Promise<boolean> => {
    checkWanted();
    for (const cursor of cursors) await cursor.refill();
    return mergeSlice(cursors, builder, firstOffset);
  };
  return writeRun(context, {
    salt,
    coverage: { ...runs.at(-1)!.coverage, firstIndex, firstOffset },
    gaps: runs.flatMap((run) => run.gaps),
    rowsMax: runs.reduce((sum, run) => sum + run.rowCount, 0),
    fill,
  });
}

/** Merges until the slice is full or a cursor needs more blocks. Returns false after the last row. */
function mergeSlice(cursors: readonly RunCursor[], builder: RunBuilder, firstOffset: number): boolean {
  while (!builder.isSliceFull) {
    // On equal hashes the older run wins, which keeps the rows in offset order.
    let lowest = cursors[0]!;
    for (const cursor of cursors) if (cursor.high < lowest.high) lowest = cursor;
    if (lowest.high === Infinity) return false;
    if (lowest.rows.offset(lowest.row) >= firstOffset) builder.add(lowest.rows, lowest.row);
    if (!lowest.advance()) break;
  }
  return true;
}

class RunCursor {
  rows = new Rows(Buffer.alloc(0));
  row = 0;
  /** The high half of the current row's hash, or Infinity if there is no current row. */
  high = Infinity;
  readonly #run: Run;
  #scratch: Buffer | null = null;
  #blocks: Block[] = [];
  #count = 0;
  #nextBlock = 0;

  constructor(run: Run) {
    this.#run = run;
  }

  async refill(): Promise<void> {
    const count = Math.min(SLICE_BLOCKS, this.#run.blockCount - this.#nextBlock);
    if (this.high !== Infinity || count === 0) return;
    this.#scratch ??= Buffer.allocUnsafeSlow(count * BLOCK_SIZE);
    this.#blocks = await this.#run.readBlocks(this.#nextBlock, count, this.#scratch);
    this.#nextBlock += count;
    this.advance();
  }

  /** Returns false if the cursor must be refilled before the merge continues. */
  advance(): boolean {
    if (++this.row >= this.#count) {
      const block = this.#blocks.shift();
      this.high = Infinity;
      if (block === undefined) return false;
      this.rows = block.rows;
      this.#count = block.count;
      this.row = 0;
    }
    this.high = this.rows.high(this.row);
    return true;
  }
}

/** Collects rows into blocks, and builds the directory and the filter. */
class RunBuilder {
  readonly filter: Buffer;
  rowCount = 0;
  readonly #runId: number;
  readonly #directory: Float64Array;
  readonly #slice: Buffer;
  #block = new Rows(Buffer.alloc(0));
  #rowsInBlock = 0;
  #blocksInSlice = 0;
  #blockCount = 0;

  constructor(runId: number, rowsMax: number, filterBytes: number) {
    const blocksMax = format.blockCountOf(rowsMax);
    this.#runId = runId;
    this.filter = Buffer.alloc(filterBytes);
    this.#directory = new Float64Array(blocksMax * 2);
    this.#slice = Buffer.alloc(Math.min(SLICE_BLOCKS, blocksMax) * BLOCK_SIZE);
  }

  get isSliceFull(): boolean {
    return this.#blocksInSlice === SLICE_BLOCKS;
  }

  get directory(): Float64Array {
    return this.#directory.slice(0, this.#blockCount * 2);
  }

  add(rows: Rows, row: number): void {
    if (this.#rowsInBlock === 0) {
      const at = this.#blocksInSlice * BLOCK_SIZE;
      this.#block = new Rows(this.#slice.subarray(at, at + BLOCK_SIZE));
      this.#directory.set([rows.high(row), rows.offset(row)], this.#blockCount * 2);
    }
    rows.copyRow(row, this.#block, this.#rowsInBlock++);
    addToFilter(this.filter, rows.high(row), rows.low(row));
    this.rowCount++;
    if (this.#rowsInBlock === BLOCK_ROWS) this.#endBlock();
  }

  /** Ends the current block, and returns the blocks since the last call. The view is valid until `add`. */
  takeSlice(): Buffer {
    if (this.#rowsInBlock > 0) this.#endBlock();
    const slice = this.#slice.subarray(0, this.#blocksInSlice * BLOCK_SIZE);
    this.#blocksInSlice = 0;
    return slice;
  }

  #endBlock(): void {
    format.sealBlock(this.#block, this.#rowsInBlock, this.#blockCount++, this.#runId);
    this.#rowsInBlock = 0;
    this.#blocksInSlice++;
  }
}

async function writeRun(context: IndexContext, plan: RunPlan): Promise<Run> {
  const { node, budget, folder } = context;
  const path = `${folder}/${format.runName(plan.coverage)}`;
  const temporary = path + TEMPORARY_SUFFIX;
  const filterBytes = filterSize(plan.rowsMax, budget.limitBytes / 4);
  const fileBytes = (format.blockCountOf(plan.rowsMax) + 1) * BLOCK_SIZE + filterBytes;
  if (!node.space.admits(RoomFor.SMALL_STATE, fileBytes)) throw new DiskError('ENOSPC', 'write', path);
  const file = await createFile(context, temporary);
  node.space.accepted(fileBytes);
  budget.reserve(filterBytes);
  let written: WrittenRun;
  try {
    written = await writeContents(file, plan, node.randomBytes(4).readUInt32BE(), filterBytes);
    await node.syncGate.run(() => file.sync());
    await node.disk.rename(temporary, path);
  } catch (error) {
    await unlinkIfThere(node.disk, temporary).catch(() => {});
    throw error;
  } finally {
    budget.release(filterBytes);
    await file.close().catch(() => {});
  }
  const run = new Run(context, path, written.footer, written.directory, plan.gaps);
  run.offerFilter(written.filter);
  return run;
}

export async function createFile(
  { node: { disk }, folder }: Pick<IndexContext, 'node' | 'folder'>,
  path: string,
): Promise<DiskFile> {
  await disk.makeDirectory(folder).catch((error: unknown) => {
    if (!(error instanceof DiskError) || error.code !== 'EEXIST') throw error;
  });
  await unlinkIfThere(disk, path);
  return disk.open(path, 'create');
}

interface WrittenRun {
  readonly footer: format.Footer;
  readonly directory: Float64Array;
  readonly filter: Buffer;
}

async function writeContents(
  file: DiskFile,
  plan: RunPlan,
  runId: number,
  filterBytes: number,
): Promise<WrittenRun> {
  let position = 0;
  const write = async (bytes: Buffer): Promise<void> => {
    if (bytes.length > 0) await file.write(bytes, 0, bytes.length, position);
    position += bytes.length;
  };
  const builder = new RunBuilder(runId, plan.rowsMax, filterBytes);
  while (await plan.fill(builder)) if (builder.isSliceFull) await write(builder.takeSlice());
  await write(builder.takeSlice());
  const { directory, filter, rowCount } = builder;
  const directoryBytes = Buffer.from(directory.buffer);
  const footer = {
    ...plan.coverage,
    runId,
    saltHigh: plan.salt.readUInt32BE(0),
    saltLow: plan.salt.readUInt32BE(4),
    hasGaps: Number(plan.gaps.length > 0),
    rowCount,
    filterSize: filter.length,
    filterChecksum: format.checksumOf(filter),
    directoryChecksum: format.checksumOf(directoryBytes),
  };
  for (const bytes of [directoryBytes, filter, format.encodeFooter(footer)]) await write(bytes);
  return { footer, directory, filter };
}
