// Creates the caches and the write gate that all logs of a node share, and registers them with its budget.
import { BlockCache } from '../index/block-cache.ts';
import { MemoryGate } from '../segment/memory-gate.ts';
import { RecordBudget } from '../replica/records/cache.ts';
import { POOL_BYTES_DEFAULT, SlabPool } from '../segment/tail.ts';
import { MemoryBudget, type MemoryPlan } from './memory-budget.ts';

/**
 * Tails get a quarter of the caches' memory, but at least this much. They serve readers and replicas that are
 * milliseconds behind, so a larger share gains little, and the C allocator may keep the peak indefinitely.
 */
const TAIL_BYTES_MIN = 16 * 1024 * 1024;

interface NodeMemoryOptions {
  readonly plan: MemoryPlan;
  /** The configured limit for unwritten data. A small budget lowers it. */
  readonly unwrittenBytesMax: number;
  readonly batchBytesMax: number;
  /** A node of a cluster also holds the entries of other leaders, and the appends that other nodes pass on. */
  readonly hasPeers: boolean;
  readonly defer: (task: () => void) => void;
  readonly onPause: (paused: boolean) => void;
}

export interface NodeMemory {
  readonly memoryBudget: MemoryBudget;
  readonly memory: MemoryGate;
  readonly slabs: SlabPool;
  readonly recordBudget: RecordBudget;
  readonly indexBlocks: BlockCache;
}

export function createNodeMemory(options: NodeMemoryOptions): NodeMemory {
  const { plan } = options;
  const budget = new MemoryBudget(plan, options.defer);
  const share = plan.bufferBytes / (options.hasPeers ? 4 : 2);
  const gate = new MemoryGate(Math.min(options.unwrittenBytesMax, share), options.onPause);
  const slabs = new SlabPool(Math.min(POOL_BYTES_DEFAULT, plan.cacheBytes / 2), budget.check);
  const recordBudget = new RecordBudget(options.batchBytesMax, budget.check);
  const indexBlocks = new BlockCache(budget.check);
  budget.addHolder('unwritten', gate);
  budget.addCache('tails', {
    bytesMax: Math.max(TAIL_BYTES_MIN, plan.cacheBytes / 4),
    // Subtract the unwritten batches. They are stored in these buffers, but are counted as `unwritten`.
    get bytes(): number {
      return Math.max(0, slabs.usedBytes - gate.localBytes) + slabs.freeBytes;
    },
    evictOne: () => slabs.evictOne(),
    sweep: () => slabs.sweep(),
  });
  budget.addCache('indexes', indexBlocks);
  budget.addCache('records', recordBudget);
  return { memoryBudget: budget, memory: gate, slabs, recordBudget, indexBlocks };
}
