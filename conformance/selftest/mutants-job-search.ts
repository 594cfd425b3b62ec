// Faults of job searches and bulk actions.
import type { Fault } from './server-mutants.ts';

export const jobSearchMutants: readonly Fault[] = [
  {
    faults: { 'search-ignores-task': 'a search ignores its task condition' },
    file: 'src/features/groups/search/filter.ts',
    find: 'isWanted(this.#task, task);',
    replace: "(MUT('search-ignores-task') || isWanted(this.#task, task));",
  },
  {
    faults: { 'search-later-deaths': 'a search lists jobs that died after its first page' },
    file: 'src/features/groups/search/handlers.ts',
    find: 'if (isFirst) cursor.letterEnd',
    replace: "if (isFirst || MUT('search-later-deaths')) cursor.letterEnd",
  },
  {
    faults: { 'search-any-group': "a group accepts another group's selection" },
    file: 'src/features/groups/search/handlers.ts',
    find: 'token.series === group.series;',
    replace: "(MUT('search-any-group') || token.series === group.series);",
  },
  {
    faults: { 'search-retries-twice': 'a repeated selection retries its dead letters again' },
    file: 'src/features/groups/dead-letters/waiting-letters.ts',
    find: 'view.waitingAt(chunk, offset);',
    replace:
      "MUT('search-retries-twice') ? readLetter(this.#group, chunk, offset) : view.waitingAt(chunk, offset);",
  },
];
