// A world with an operator: one seed installs a cluster and then does chores and makes mistakes in any order,
// while apps append. The worlds of ../world.ts ask whether the cluster stands faults; this one, whether it
// stands people who believe what it tells them.
import { Violation } from '../core/failure.ts';
import { TraceKind } from '../core/trace.ts';
import { Counters } from '../counters.ts';
import type { WorldResult } from '../world.ts';
import { Apps } from './apps.ts';
import { CHORES, install } from './chores.ts';
import { MISTAKES, makeLeftover, startLeftover } from './mistakes.ts';
import { SECOND_US, Site } from './site.ts';

const STEPS = Object.entries({ ...CHORES, ...MISTAKES });

export class OperatorWorld {
  readonly scheduler;
  readonly #seed: number;
  readonly #site: Site;
  readonly #apps: Apps;
  #step = 'installing';

  constructor(seed: number, lines: ((line: string) => void) | null) {
    this.#seed = seed;
    this.#site = new Site(seed, lines);
    this.#apps = new Apps(this.#site);
    this.scheduler = this.#site.scheduler;
  }

  /** Never rejects: what went wrong is in the result. */
  async run(): Promise<WorldResult> {
    const site = this.#site;
    const failed = (error: unknown) => site.failed(error);
    process.on('unhandledRejection', failed);
    await this.#work().catch(failed);
    process.off('unhandledRejection', failed);
    const { violation, trace, scheduler } = site;
    if (violation instanceof Violation) {
      violation.message += ` (during: ${this.#step})`;
      trace.say(TraceKind.CHECK, violation.message);
    }
    const counters = new Counters();
    counters.recordsAcked = this.#apps.ackedCount;
    const simulatedSeconds = scheduler.nowUs / SECOND_US;
    return {
      seed: this.#seed,
      violation,
      hash: trace.hash,
      events: scheduler.executed,
      simulatedSeconds,
      counters,
    };
  }

  async #work(): Promise<void> {
    const site = this.#site;
    const day = { site, apps: this.#apps };
    const leftover = site.prng.chance(0.25) ? await makeLeftover(day) : null;
    await install(day);
    if (leftover !== null) await this.#do('a leftover directory', () => startLeftover(day, leftover));
    for (let left = site.prng.between(3, 5); left > 0; left--) {
      const [name, step] = site.prng.pick(STEPS);
      await this.#do(name, () => step(day));
    }
    await this.#do('the last look', async () => {
      await site.allIsWell();
      const before = this.#apps.ackedCount;
      await site.until(() => (this.#apps.ackedCount > before ? '' : 'no record is acked any more'));
      await this.#apps.check();
    });
  }

  #do(name: string, step: () => Promise<void>): Promise<void> {
    this.#step = name;
    this.#site.say(`begins: ${name}`);
    return step();
  }
}
