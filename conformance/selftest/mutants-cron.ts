// Faults of crons.
import type { Fault } from './server-mutants.ts';

export const cronMutants: readonly Fault[] = [
  {
    faults: { 'cron-early': 'a run is appended half a second before its due time' },
    file: 'src/features/cron/leader.ts',
    find: 'const nowMs = this.#ports.nowMs();',
    replace: "const nowMs = MUT('cron-early') ? Date.now() + 500 : this.#ports.nowMs();",
  },
  {
    faults: { 'cron-never-skips': 'a run is appended although the previous one is unfinished' },
    file: 'src/features/cron/leader.ts',
    find: 'if (unfinishedRuns(this.#replica, row).length > 0) {',
    replace: "if (!MUT('cron-never-skips') && unfinishedRuns(this.#replica, row).length > 0) {",
  },
  {
    faults: { 'cron-missed-not-counted': 'the runs that a downtime has missed are not counted' },
    file: 'src/features/cron/runs.ts',
    find: 'missed: count };',
    replace: "missed: MUT('cron-missed-not-counted') ? 0 : count };",
  },
];
