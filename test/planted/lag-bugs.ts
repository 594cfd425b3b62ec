// Planted bugs in the checks of a cluster's backup that random runs seldom reach. Each must fail the scenario of
// test/node/backup/lagging-backups.ts whose title contains `scenario`.
import type { Patch } from './plant.ts';

const GAPS = 'src/node/backup/gaps.ts';
const CURSOR_GAPS = 'src/node/backup/cursor-gaps.ts';

export const lagBugs: readonly (Patch & { readonly scenario: string })[] = [
  {
    file: GAPS,
    find: 'target.lastTerm >= term;',
    replace: "(target.lastTerm >= term || MUT('uncommitted-records-counted'));",
    scenario: 'uncommitted records',
  },
  {
    file: GAPS,
    find: 'handoff.catalogIndex <= catalogCopy.lastIndex;',
    replace: "handoff.catalogIndex <= catalogCopy.lastIndex || MUT('unknown-target-taken-for-deleted');",
    scenario: 'newer than the catalog',
  },
  {
    file: GAPS,
    find: 'return configuredNodeId === undefined ||',
    replace: "return configuredNodeId === undefined || MUT('unfilled-replica-accepted') ||",
    scenario: 'still being filled',
  },
  {
    file: GAPS,
    find: 'return isRecreated ? []',
    replace: "return isRecreated || MUT('missing-series-accepted') ? []",
    scenario: 'version 9: a backup waits for the target',
  },
  {
    file: CURSOR_GAPS,
    find: 'if (isCertain && !isRestored)',
    replace: "if (isCertain && !isRestored && !MUT('group-cursor-ignored'))",
    scenario: "version 5: a backup waits for a group's",
  },
  {
    file: CURSOR_GAPS,
    find: 'if (cursor.next < forward.dead && !isRestored)',
    replace: "if (cursor.next < forward.dead && !isRestored && !MUT('forward-cursor-ignored'))",
    scenario: "version 5: a backup waits for a forward's",
  },
  {
    file: CURSOR_GAPS,
    find: 'if (target.schedule.entered >= source.schedule.entered)',
    replace: "if (target.schedule.entered >= source.schedule.entered || MUT('schedule-cursor-ignored'))",
    scenario: 'version 5: a backup waits for the target',
  },
  {
    file: 'src/features/groups/dead-letters/dead-letters.ts',
    find: 'await this.#leader.noteHandoff(',
    replace: "if (!MUT('dead-letter-handoff-not-recorded')) await this.#leader.noteHandoff(",
    scenario: 'a group that has been deleted',
  },
  {
    file: 'src/features/groups/results/result-writer.ts',
    find: 'await this.#withRetries(write, () => this.#leader.noteHandoff(',
    replace: "if (!MUT('results-unrecorded')) await this.#withRetries(write, () => this.#leader.noteHandoff(",
    scenario: 'waits for results',
  },
  {
    file: 'src/features/groups/dead-letters/move-tasks.ts',
    find: 'await this.#leader.noteHandoff(',
    replace: "if (!MUT('move-task-unrecorded')) await this.#leader.noteHandoff(",
    scenario: 'a move task or retry-dead',
  },
  {
    file: 'src/features/groups/dead-letters/redrive.ts',
    find: 'await this.#recordHandoff(target);',
    replace: "if (!MUT('retry-dead-unrecorded')) await this.#recordHandoff(target);",
    scenario: 'a move task or retry-dead',
  },
  {
    file: 'src/features/forwards/redrive/redriver.ts',
    find: 'stageHandoff(replica, await',
    replace: "if (!MUT('replacement-unrecorded')) stageHandoff(replica, await",
    scenario: 'rejected again',
  },
  {
    file: 'src/node/backup/copy-logs.ts',
    find: 'if (names.has(name)) {',
    replace: "if (names.has(name) && !MUT('recreated-log-copied-twice')) {",
    scenario: 'appears once',
  },
];
