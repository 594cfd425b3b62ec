// Faults of budgets and drop-read.
import type { Fault } from '../../server-mutants.ts';

export const budgetMutants: readonly Fault[] = [
  {
    faults: { 'full-log-refuses-budget': 'a full log refuses SET_BUDGET' },
    file: 'src/serve/budget.ts',
    find: 'const dropRead = fields',
    replace: `if (MUT('full-log-refuses-budget')) {
        const { bytes, budgetBytes } = await describeBudget(errand, fields);
        if (budgetBytes > 0 && bytes >= budgetBytes) throw new ProtocolError(ErrorCode.STORAGE_FULL);
      }
      const dropRead = fields`,
  },
  {
    faults: {},
    file: 'src/serve/streams.ts',
    find: 'log.writes.alterBuffer(',
    replace: 'log.sawBudget = true; log.writes.alterBuffer(',
  },
  {
    faults: {
      'budget-in-memory': 'a restarted server or a new leader ignores the budget',
      'budget-reached-early': 'the batch that would exceed the budget is refused',
      'budget-reached-late': 'a full log accepts one more batch',
    },
    file: 'src/replica/budget.ts',
    find: 'const excess = replica.log.sizeBytes - budgetBytes',
    replace: `if (MUT('budget-in-memory') && !replica.sawBudget) return false;
      const excess = replica.log.sizeBytes - budgetBytes
        + (MUT('budget-reached-early') ? 60000 : MUT('budget-reached-late') ? -60000 : 0)`,
  },
  {
    faults: { 'drop-read-always-on': 'records are trimmed although drop-read is off' },
    file: 'src/replica/budget.ts',
    find: '!overlay.stream.rules.dropRead',
    replace: "!(overlay.stream.rules.dropRead || MUT('drop-read-always-on'))",
  },
  {
    faults: { 'drop-read-without-readers': 'drop-read trims a log without readers' },
    file: 'src/replica/budget.ts',
    find: 'state.positions.size === 0',
    replace: "!MUT('drop-read-without-readers') && state.positions.size === 0",
  },
  {
    faults: {
      'drop-read-ignores-groups': 'drop-read ignores groups',
      'drop-read-ignores-positions': 'drop-read ignores positions',
    },
    file: 'src/replica/budget.ts',
    find: 'const lowest =',
    replace: `const lowest = MUT('drop-read-ignores-groups') ? overlay.positions.lowest
      : MUT('drop-read-ignores-positions') ? committedLowest :`,
  },
];
