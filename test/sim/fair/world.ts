// The simulation of fair groups, order by key and limits per key. Every third seed selects a concurrent run.
import { Prng } from '../../support/prng.ts';
import { GroupWorld } from '../delivery/group-world.ts';
import { DiskStalls } from '../node/disk-stalls.ts';
import type { WorldResult } from '../world.ts';
import { TENANTS } from './concurrent.ts';
import { type LaneLimits, setLaneLimits } from './limits.ts';
import { SequentialRun } from './sequential.ts';

export class FairWorld {
  readonly scheduler;
  readonly #run: GroupWorld | SequentialRun;
  readonly #limits: LaneLimits;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const isConcurrent = seed % 3 === 0;
    this.#run = isConcurrent ? new GroupWorld(seed, lines, TENANTS) : new SequentialRun(seed, lines);
    this.scheduler = this.#run.scheduler;
    const prng = new Prng(seed ^ 0x1a9e);
    const sometimes = (limit: number) => (prng.chance(0.5) ? limit : undefined);
    this.#limits = {
      sliceJobs: sometimes(5),
      waitingRows: sometimes(20),
      // The model of a sequential run expects the leader to find every eligible job.
      ...(isConcurrent && { lanes: sometimes(3), jobs: sometimes(80) }),
    };
  }

  run(): Promise<WorldResult> {
    // A stall can change the leader during a step, but the model of a sequential run needs the outcome of each request.
    if (this.#run instanceof SequentialRun) DiskStalls.of(this.scheduler)?.end();
    setLaneLimits(this.#limits);
    return this.#run.run().finally(() => setLaneLimits({}));
  }
}
