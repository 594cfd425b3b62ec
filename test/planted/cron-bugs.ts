// Planted bugs against the guarantees of crons. The simulations of `--cron` must find every one.
import type { Patch } from './plant.ts';

export const cronBugs: readonly Patch[] = [
  {
    file: 'src/features/cron/service.ts',
    find: 'nowMs: () => dueClock.nowMs() }',
    replace: "nowMs: () => dueClock.nowMs() && dueClock.nowMs() + (MUT('cron-runs-early') ? 500 : 0) }",
  },
  {
    file: 'src/features/cron/leader.ts',
    find: 'modules.appendWith(CRONS, change, batchOf(row, run), undefined, dueAppendTime(this.#replica, run.due));',
    replace: `const batch = batchOf(row, run);
    const appendTime = dueAppendTime(this.#replica, run.due);
    if (!MUT('cron-advances-after-its-record')) return modules.appendWith(CRONS, change, batch, undefined, appendTime);
    modules.view(CRONS).apply(change);
    this.#replica.appendRecords(batch, 0, batch.length, appendTime);
    const stageLatest = () => this.#stage(progressOf(modules.view(CRONS).get(row.name)));
    modules.committed(Infinity).then(() => this.#replica.condition.writes === 0 && stageLatest(), () => {});`,
  },
  {
    file: 'src/features/cron/leader.ts',
    find: 'row.missed + run.missed',
    replace: "row.missed + (MUT('missed-runs-not-counted') ? 0 : run.missed)",
  },
  {
    file: 'src/features/cron/leader.ts',
    find: 'skipped: row.skipped + 1',
    replace: "skipped: row.skipped + (MUT('skipped-run-not-counted') ? 0 : 1)",
  },
  {
    file: 'src/features/cron/service.ts',
    find: 'if (summary === undefined) return true;',
    replace: "if (summary === undefined) return !MUT('cron-log-stays-closed');",
  },
];
