// The report of the node's memory budget and its use.
import type { MemoryUse } from '../../node/memory-budget.ts';
import type { Node } from '../../node/node.ts';
import { formatSize } from '../../text/units.ts';
import { metricsOf } from '../metrics/table.ts';
import type { Report } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

interface MemoryStatus {
  /** The memory that the process may use, or null if there is no limit. */
  readonly budgetBytes: number | null;
  readonly residentBytes: number;
  /** The JavaScript heap, including its free space. */
  readonly heapBytes: number;
  /** The limit for caches while no data is in flight. */
  readonly cacheLimitBytes: number;
  /** The effective `--write-buffer`. */
  readonly unwrittenLimitBytes: number;
  readonly usedBytes: Readonly<Record<MemoryUse, number>>;
}

export interface MemoryFields {
  readonly memory: MemoryStatus;
  /** Describes a pause of the clients that does not end, or is '' if there is none. */
  readonly pauseProblem?: string;
}

function memoryStatus({ context: { memoryBudget, memory } }: Node): MemoryStatus {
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

const METRICS = metricsOf(({ node }: SidecarFacts) => ({ ...memoryStatus(node), node }))
  .gauge(
    'sidelog_memory_budget_bytes',
    'Memory that the process may use; 0 if there is no limit.',
    ({ budgetBytes }) => budgetBytes ?? 0,
  )
  .gauge('sidelog_memory_heap_bytes', 'Size of the JavaScript heap.', ({ heapBytes }) => heapBytes)
  .counter(
    'sidelog_memory_evicted_bytes_total',
    'Bytes evicted from caches to stay within the memory budget.',
    ({ node }) => node.context.memoryBudget.evictedBytes,
  )
  .per(['use'], ({ usedBytes }) => Object.entries(usedBytes).map(([use, bytes]) => ({ use, bytes })))
  .gauge(
    'sidelog_memory_used_bytes',
    'Memory held by caches and in-flight data, by use.',
    ({ bytes }) => bytes,
  );

export const MEMORY_REPORT: Report<MemoryFields> = {
  metrics: METRICS,
  fields: ({ node }) => ({ memory: memoryStatus(node), pauseProblem: node.context.memory.problem }),
  summary({ memory, pauseProblem }) {
    const budget = memory.budgetBytes === null ? 'no limit' : `budget ${formatSize(memory.budgetBytes)}`;
    const uses = Object.entries({ heap: memory.heapBytes, ...memory.usedBytes })
      .filter(([, bytes]) => bytes > 0)
      .map(([use, bytes]) => `${use} ${formatSize(bytes)}`);
    const row = ['memory', `${formatSize(memory.residentBytes)} resident, ${budget} (${uses.join(', ')})`];
    return pauseProblem ? [row, ['problem', pauseProblem]] : [row];
  },
  warnings: [
    {
      phrases: ['its clients have been paused for'],
      explanation:
        'The write buffer has been full for over 10 s, so the node reads no requests except those of HTTP. ' +
        "Check the node's disk, or the leaders to which it passes appends and the network between them.",
    },
  ],
};
