// Planted bugs that report a job as done although it did not succeed. The group simulation must catch each.
import type { Patch } from './plant.ts';

export const outcomeBugs: readonly Patch[] = [
  {
    file: 'src/replica/modules/groups/outcomes.ts',
    find: 'this.#replace({ start, end, outcome, death });',
    replace:
      "if (!(MUT('canceled-job-reported-done') && outcome === JobOutcome.CANCELED)) this.#replace({ start, end, outcome, death });",
  },
  {
    file: 'src/replica/modules/groups/outcomes.ts',
    find: 'return ledger;\n  }\n\n  #replace(',
    replace: "return MUT('outcomes-not-stored') ? new OutcomeLedger() : ledger;\n  }\n\n  #replace(",
  },
];
