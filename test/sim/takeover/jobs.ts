// A drop-read queue at the hub, with a group whose worker is slow, and a reader with a position that is always ahead.
import { DropRead } from '../../../src/wire/budget.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { SET_BUDGET } from '../../../src/wire/operations/budget.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import { invoke } from '../mirrors/requests.ts';
import { createGroup, put, work } from './clients.ts';
import { valuesOf, Writer } from './records.ts';
import type { Site } from './site.ts';

export const JOBS = 'jobs';
const GROUP = 'ship';

export class Jobs {
  readonly #stage: Stage;
  readonly #hub: Site;
  readonly #writer: Writer;
  /** The jobs that the hub's worker may have finished. */
  readonly #done = new Set<string>();

  constructor(stage: Stage, hub: Site) {
    this.#stage = stage;
    this.#hub = hub;
    this.#writer = new Writer(hub, JOBS);
  }

  async create(): Promise<void> {
    const hub = this.#hub;
    await hub.app.create(JOBS);
    await createGroup(hub, JOBS, GROUP);
    for (const name of ['audit', 'standby']) await put(hub, JOBS, name, 0);
    await invoke(hub.app, SET_BUDGET, { log: JOBS, budgetBytes: NONE, dropRead: DropRead.ON });
  }

  async step(): Promise<void> {
    const { prng } = this.#stage;
    await this.#writer.append(prng.between(1, 3));
    await put(this.#hub, JOBS, 'audit', this.#writer.end);
    if (prng.chance(0.3)) await work(this.#hub, JOBS, GROUP, prng.pick([1, 50]), this.#done);
  }

  /** Checks a promoted standby that has mirrored `count` jobs. */
  async takeOver(site: Site, count: number): Promise<void> {
    const stage = this.#stage;
    // The reader continues first, which must not delete a job.
    await put(site, JOBS, 'audit', count);
    await stage.sleep(2000);
    const unfinished = this.#writer.values.slice(0, count).filter((value) => !this.#done.has(value));
    const kept = new Set(await valuesOf(stage, site, JOBS));
    const missing = unfinished.filter((value) => !kept.has(value));
    demand(missing.length === 0, 'jobs', () => `the promoted log lacks the unfinished jobs ${missing}`);
    const done = new Set<string>();
    while ((await valuesOf(stage, site, JOBS)).length > 0) await work(site, JOBS, GROUP, 100, done);
    demand(
      unfinished.every((value) => done.has(value)),
      'jobs',
      () => 'the created group has skipped a job',
    );
  }
}
