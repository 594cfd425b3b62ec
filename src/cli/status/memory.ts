// The memory rows of `sidelog status`.
import type { MemoryStatus } from '../../monitor/reports/memory.ts';
import { formatSize } from '../../text/units.ts';

/** Returns no rows for an older server, which does not report its memory. */
export function memoryRows(memory: MemoryStatus | undefined): string[][] {
  if (memory === undefined) return [];
  const budget = memory.budgetBytes === null ? 'no limit' : `budget ${formatSize(memory.budgetBytes)}`;
  const uses = Object.entries({ heap: memory.heapBytes, ...memory.usedBytes })
    .filter(([, bytes]) => bytes > 0)
    .map(([use, bytes]) => `${use} ${formatSize(bytes)}`);
  return [['memory', `${formatSize(memory.residentBytes)} resident, ${budget} (${uses.join(', ')})`]];
}
