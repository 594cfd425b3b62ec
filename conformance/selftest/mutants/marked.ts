// Builds the patches of server mutants from marked places in the sources.
import type { Fault } from '../server-mutants.ts';

export interface Mutant {
  /** Cases refer to the mutant as `srv:NAME`, with the prefix before the name. */
  readonly name: string;
  readonly bug: string;
  /** Source text in which «…» marks the expression that `code` replaces. At an empty «», `code` is a new statement. */
  readonly at: string;
  readonly code: string;
}

/** Mutants with the same `at` share one patch. */
export function mutantsIn(file: string, mutants: readonly Mutant[], prefix = ''): Fault[] {
  return [...new Set(mutants.map(({ at }) => at))].map((place) => {
    const [before, original, after] = place.split(/[«»]/) as [string, string, string];
    const faults: Record<string, string> = {};
    let changed = original;
    for (const { name, bug, code } of mutants.filter(({ at }) => at === place)) {
      faults[`${prefix}${name}`] = bug;
      const isOn = `MUT('${prefix}${name}')`;
      changed =
        original === '' ? `if (${isOn}) { ${code}; } ${changed}` : `(${isOn} ? (${code}) : ${changed})`;
    }
    return { file, faults, find: before + original + after, replace: before + changed + after };
  });
}
