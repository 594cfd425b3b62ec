// Asks for the outcomes of a group's jobs while it works and after it has drained. The invariant `outcome`:
// a job is reported as done only if a worker has settled it as done, and every other outcome has its cause.
import { JobOutcome } from '../../../src/wire/groups/job-outcomes.ts';
import { jobStatusRequest, jobStatusResponse } from '../../../src/wire/groups/job-status.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import { App } from './app.ts';
import type { Installation, Stage } from './stage.ts';
import type { Team } from './worker.ts';

export class StatusWatcher {
  readonly #stage: Stage;
  readonly #team: Team;
  readonly #app: App;

  constructor(stage: Stage, { nodes }: Installation, team: Team) {
    this.#stage = stage;
    this.#team = team;
    this.#app = new App(stage, `${team.group}-watcher`, nodes);
  }

  async run(): Promise<void> {
    const prng = this.#stage.prng.fork();
    const { feeder } = this.#team;
    while (!this.#team.isCalm) {
      await this.#stage.sleep(prng.next(300));
      if (feeder.acked === 0) continue;
      await this.#check(feeder.acked - 1 - prng.next(Math.min(feeder.acked, 30)), prng.pick([0, 300]));
    }
  }

  /** Checks every job of a group that has no backlog and whose total of done jobs is `done`. */
  async finish(done: number): Promise<void> {
    const outcomes: JobOutcome[] = [];
    const { acked } = this.#team.feeder;
    for (let first = 0; first < acked; first += 50) {
      const offsets = Array.from({ length: Math.min(50, acked - first) }, (_, i) => first + i);
      outcomes.push(...(await Promise.all(offsets.map((offset) => this.#check(offset, 0)))));
    }
    const open = outcomes.indexOf(JobOutcome.NONE);
    demand(open < 0, 'outcome', () => `job ${open} has no outcome although the group has no backlog`);
    const reported = outcomes.filter((outcome) => outcome === JobOutcome.DONE).length;
    demand(
      reported === done,
      'outcome',
      () => `${reported} jobs are reported as done, but ${done} were done`,
    );
  }

  async #check(offset: number, waitMs: number): Promise<JobOutcome> {
    const { log, group } = this.#team;
    const request = { log, group, offset, letterOffset: NONE, waitMs };
    const { outcome } = await this.#app.get(Op.JOB_STATUS, jobStatusRequest, request, jobStatusResponse);
    demand(
      this.#hasCause(offset, outcome),
      'outcome',
      () => `job ${offset} has the outcome ${outcome} without cause`,
    );
    return outcome;
  }

  #hasCause(offset: number, outcome: JobOutcome): boolean {
    const { history, feeder } = this.#team;
    switch (outcome) {
      case JobOutcome.DONE:
        return history.mayBeDone(offset);
      case JobOutcome.CANCELED:
        return history.mayBeCanceled.has(offset) || offset < history.mayBePurgedBelow;
      case JobOutcome.DISCARDED:
        return history.mayBeDiscarded.has(offset);
      case JobOutcome.LOST:
        return offset < feeder.trimmedBelow;
      default:
        return outcome !== JobOutcome.UNKNOWN;
    }
  }
}
