// Planted bugs in soft positions. The simulation runs of `--readers` must find every one.
import type { Patch } from './plant.ts';

export const softPositionBugs: readonly Patch[] = [
  {
    file: 'src/replica/soft-positions/holding.ts',
    find: 'context.space.isLow === true',
    replace: "MUT('soft-positions-ignored') || context.space.isLow === true",
  },
  {
    file: 'src/kafka/coordinator/soft-positions.ts',
    find: 'if (this.#isStopped) return true;',
    replace: "if (this.#isStopped || MUT('assignment-not-held')) return true;",
  },
  {
    file: 'src/features/mirrors/task.ts',
    find: 'await hold.advance(next);',
    replace: "await (MUT('mirror-not-held') || hold.advance(next));",
  },
  {
    file: 'src/replica/modules/soft-positions.ts',
    find: 'this.yieldedTotal += logStart - lowest;',
    replace: "this.yieldedTotal += MUT('yield-not-counted') ? 0 : logStart - lowest;",
  },
];
