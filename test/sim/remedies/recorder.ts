// Helps a workload to build its history: it notes the entries of each request, and rolls segments between requests.
import type { AnyModule } from '../../../src/replica/modules/module.ts';
import { MODULES } from '../../../src/replica/modules/states.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import type { Prng } from '../../support/prng.ts';
import type { Footprint } from './loss.ts';
import type { Client, RemedySite } from './site.ts';

export class Recorder {
  readonly site: RemedySite;
  readonly client: Client;
  readonly prng: Prng;
  /** The modules that have had state in the workload's logs. */
  readonly usedModules = new Set<AnyModule>();
  readonly #log: string;
  readonly #rollChance: number;
  #valueCount = 0;

  constructor(site: RemedySite, log: string) {
    this.site = site;
    this.client = site.client;
    this.prng = site.prng.fork();
    this.#log = log;
    this.#rollChance = this.prng.pick([0, 0.06, 0.12, 0.25]);
  }

  /** Returns a value that is not part of any other. Some are long, so that a segment has several blocks. */
  newValue(): string {
    return `<${this.#log} ${this.#valueCount++}>${'.'.repeat(this.prng.pick([0, 0, 200, 900]))}`;
  }

  async track(request: () => Promise<unknown>): Promise<Footprint> {
    const before = this.#lastIndexes();
    await request();
    const footprint = new Map<string, number[]>();
    for (const [log, last] of this.#lastIndexes()) {
      footprint.set(
        log,
        Array.from({ length: last - (before.get(log) ?? 0) }, (_, i) => last - i),
      );
    }
    // The followers catch up, so that all replicas roll at the same entry.
    await this.site.sleep(this.prng.between(10, 120));
    const rolls = this.prng.chance(this.#rollChance);
    for (const { log, state } of this.#replicas()) {
      if (rolls && log.acceptsAppends) log.completeSegment();
      for (const module of MODULES) if (state.modules.has(module)) this.usedModules.add(module);
    }
    return footprint;
  }

  /** Runs each action from `min` to `max` times, in a random order. */
  async shuffle(min: number, max: number, actions: readonly (() => Promise<unknown>)[]): Promise<void> {
    const { prng } = this;
    const steps = actions.flatMap((action) => Array.from({ length: prng.between(min, max) }, () => action));
    for (const step of prng.shuffle(steps)) await step();
  }

  #replicas(): LogReplica[] {
    return this.site
      .logNames()
      .flatMap((name) => (name.includes(this.#log) ? this.site.replicasOf(name) : []));
  }

  #lastIndexes(): Map<string, number> {
    const indexes = new Map<string, number>();
    for (const { name, log } of this.#replicas())
      indexes.set(name, Math.max(indexes.get(name) ?? 0, log.lastIndex));
    return indexes;
  }
}
