// A cron that appends jobs. Each due time must be appended once, or counted as missed by the next run.
import { CronHeader } from '../../../../src/wire/schedules/cron.ts';
import { ErrorCode } from '../../../../src/wire/errors.ts';
import { DELETE_CRON, SET_CRON } from '../../../../src/wire/operations/cron.ts';
import { cronRequest, encoded } from '../../../features/cron/requests.ts';
import { demand } from '../../core/failure.ts';
import { JOBS, type Job, type JobLog } from '../job-log.ts';
import { type Feature, ignore, type Mix } from '../mix.ts';

const NAME = 'tick';
const EVERY_MS = 3_000;

export class Crons implements Feature {
  readonly #mix: Mix;
  readonly #log: JobLog;

  constructor(mix: Mix, log: JobLog) {
    this.#mix = mix;
    this.#log = log;
  }

  async setUp(): Promise<void> {
    const request = cronRequest({ name: NAME, everyMs: EVERY_MS, record: encoded({ value: NAME }) });
    await this.#mix.retry((logs) => logs.invoke(SET_CRON, { ...request, log: JOBS }));
  }

  /** An app sets its crons at every startup. */
  start(): void {
    this.#mix.whileFaulty(15_000, () => this.setUp());
  }

  async finish(): Promise<void> {
    const [mix, log] = [this.#mix, this.#log];
    await log.readToEnd();
    // The cron must still be running.
    for (const before = this.#runs.length; this.#runs.length === before; await log.readToEnd()) {
      await mix.sleepUpTo(EVERY_MS);
    }
    await mix.retry((logs) =>
      logs.invoke(DELETE_CRON, { log: JOBS, name: NAME }).catch(ignore(ErrorCode.CRON_NOT_FOUND)),
    );
    const runs = this.#runs;
    for (const [i, run] of runs.slice(1).entries()) {
      const previous = runs[i]!;
      const steps = (header(run, CronHeader.DUE) - header(previous, CronHeader.DUE)) / EVERY_MS;
      const uncounted = steps - 1 - header(run, CronHeader.MISSED);
      // After a rollback, the reader cannot list the runs that have been trimmed.
      const isCounted = uncounted === 0 || (uncounted > 0 && log.mayBeTrimmed(previous));
      demand(
        isCounted,
        'cron',
        () => `${uncounted} due times between ${previous.id} and ${run.id} are not counted`,
      );
    }
  }

  get #runs(): Job[] {
    return this.#log.jobs.filter(({ value }) => value === NAME).sort((a, b) => a.offset - b.offset);
  }
}

function header({ record }: Job, name: string): number {
  return Number(record.headers.find(([key]) => key === name)?.[1] ?? 0);
}
