// Reports the node's memory budget and its use, for /status and /metrics.
import type { MemoryUse } from '../../node/memory-budget.ts';
import type { Node } from '../../node/node.ts';
import type { MetricsText } from '../metrics/text.ts';

export interface MemoryStatus {
  /** The memory that the process may use, or null if there is no limit. */
  readonly budgetBytes: number | null;
  readonly residentBytes: number;
  /** The JavaScript heap, including its free space. */
  readonly heapBytes: number;
  /** The limit for caches while no data is in flight. */
  readonly cacheLimitBytes: number;
  /** The effective `--memory-limit`. */
  readonly unwrittenLimitBytes: number;
  readonly usedBytes: Readonly<Record<MemoryUse, number>>;
}

export function memoryStatus({ context: { memoryBudget, memory } }: Node): MemoryStatus {
  const { rss, heapTotal } = process.memoryUsage();
  return {
    budgetBytes: memoryBudget.plan.processBytes,
    residentBytes: rss,
    heapBytes: heapTotal,
    cacheLimitBytes: memoryBudget.plan.cacheBytes,
    unwrittenLimitBytes: memory.limitBytes,
    usedBytes: memoryBudget.usage(),
  };
}

export function addMemory(text: MetricsText, node: Node): void {
  const { budgetBytes, heapBytes, usedBytes } = memoryStatus(node);
  text.single(
    'sidelog_memory_budget_bytes',
    'gauge',
    'Memory that the process may use; 0 if there is no limit.',
    budgetBytes ?? 0,
  );
  text.metric('sidelog_memory_used_bytes', 'gauge', 'Memory held by caches and in-flight data, by use.');
  for (const [use, bytes] of Object.entries(usedBytes))
    text.sample('sidelog_memory_used_bytes', bytes, { use });
  text.single('sidelog_memory_heap_bytes', 'gauge', 'Size of the JavaScript heap.', heapBytes);
  text.single(
    'sidelog_memory_evicted_bytes_total',
    'counter',
    'Bytes evicted from caches to stay within the memory budget.',
    node.context.memoryBudget.evictedBytes,
  );
}
