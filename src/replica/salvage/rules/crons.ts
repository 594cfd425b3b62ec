// The salvage of crons. Each keeps its last intact definition and progress.
import { NONE } from '../../../wire/limits.ts';
import type { AnyModule } from '../../modules/module.ts';
import { type CronChange, CronChangeType, CRONS } from '../../modules/schedules/crons.ts';
import type { FeatureSalvage, SalvageContext, SalvageRule } from '../rule.ts';

export const CRONS_RULE: SalvageRule = { modules: [CRONS], start: (context) => new CronSalvage(context) };

class CronSalvage implements FeatureSalvage {
  readonly #context: SalvageContext;
  /** The crons that have advanced, and were not deleted afterwards. */
  readonly #active = new Set<string>();

  constructor(context: SalvageContext) {
    this.#context = context;
  }

  apply(_module: AnyModule, change: CronChange): void {
    if (change.type === CronChangeType.ADVANCE) this.#active.add(change.progress.name);
    if (change.type === CronChangeType.DELETE) this.#active.delete(change.name);
    this.#context.state.modules.of(CRONS).apply(change);
  }

  finish(): void {
    const context = this.#context;
    const { state, ahead } = context;
    if (ahead !== null) state.modules.replace(CRONS, ahead.modules.of(CRONS));
    const table = state.modules.of(CRONS);
    this.#forgetLostRuns();
    for (const name of ahead === null ? this.#active : []) {
      if (table.get(name) === undefined)
        context.announce('definitions', `the definition of the cron ${name} is lost: set it again`);
    }
    if (table.isEmpty || !context.isInDoubt) return;
    context.announce(
      'crons',
      'each cron may repeat its last run, and recent changes to crons may be undone: check "sidelog cron list"',
    );
  }

  /** The log reuses the offsets beyond its end, so a cron must not wait for the jobs there. */
  #forgetLostRuns(): void {
    const { state, log } = this.#context;
    const table = state.modules.of(CRONS);
    for (const row of table.rows()) {
      if (row.lastOffset < log.nextOffset) continue;
      const { name } = row;
      const offsets = table.overlapsOf(name).filter((offset) => offset < log.nextOffset);
      table.apply({ type: CronChangeType.ADVANCE, progress: { ...row, lastOffset: NONE } });
      if (offsets.length > 0) table.apply({ type: CronChangeType.OVERLAP, name, offsets });
    }
  }
}
