// Operates one group of the job log: asks for statuses, cancels jobs, and retries dead ones.
import { ErrorCode } from '../../../src/wire/errors.ts';
import type { GroupChanges } from '../../../src/wire/group-settings.ts';
import { JobAction } from '../../../src/wire/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as ops from '../../../src/wire/operations/groups.ts';
import { JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import { From } from '../../../src/wire/ops.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { fairnessOf } from '../fair/settings.ts';
import { GroupHistory } from './group-history.ts';
import { JOBS, type Job, type JobLog } from './job-log.ts';
import { ignore, type Mix } from './mix.ts';

export class GroupOperator {
  readonly history: GroupHistory;
  readonly names: { readonly log: string; readonly group: string };
  readonly #mix: Mix;
  readonly #log: JobLog;
  readonly #changes: GroupChanges;

  constructor(mix: Mix, log: JobLog, group: string, changes: GroupChanges) {
    this.#mix = mix;
    this.#log = log;
    this.#changes = { ...fairnessOf(mix.stage), ...changes };
    this.names = { log: JOBS, group };
    this.history = new GroupHistory(mix, log, group, changes.resultsMs !== undefined);
  }

  async setUp(flags = 0): Promise<void> {
    const request = { ...this.names, changes: this.#changes };
    await this.#mix.retry(async (logs) => {
      const creation = { ...request, flags, from: From.EARLIEST, value: 0 };
      await logs.invoke(ops.DEFINE_GROUP, creation).catch(ignore(ErrorCode.GROUP_EXISTS));
      // Altering the group also creates a results log that was deleted.
      await logs.invoke(ops.ALTER_GROUP, request);
    });
  }

  start(): void {
    const mix = this.#mix;
    mix.whileFaulty(500, () => this.#withRecentJob((job) => this.checkStatus(job.id)));
    mix.whileFaulty(2_000, () => this.#withRecentJob((job) => this.#cancel(job)));
    mix.whileFaulty(10_000, () => mix.call((logs) => this.#retryDead(logs)));
  }

  async checkStatus(id: string): Promise<void> {
    const job = this.#log.jobs.find((one) => one.id === id);
    const status = job && (await this.#mix.call((logs) => this.#status(logs, job)));
    if (status) this.history.check(job, status, false);
  }

  async finish(): Promise<void> {
    const mix = this.#mix;
    while (!(await mix.retry((logs) => this.#isDrained(logs))).value) await mix.sleepUpTo(1_000);
    for (const job of this.#log.jobs) {
      this.history.check(job, await mix.retry((logs) => this.#status(logs, job)), true);
    }
  }

  async #isDrained(logs: Logs): Promise<boolean> {
    const { groups } = await logs.invoke(ops.INSPECT_GROUPS, this.names);
    const { retried, left } = await this.#retryDead(logs);
    return groups[0]!.backlog + retried + left === 0;
  }

  async #withRecentJob(action: (job: Job) => Promise<unknown>): Promise<void> {
    const recent = this.#log.jobs.slice(-this.#mix.prng.pick([3, 10, 100]));
    if (recent.length > 0) await action(this.#mix.prng.pick(recent));
  }

  #cancel(job: Job): Promise<unknown> {
    this.history.canceling(job);
    const target = { ...this.names, ...this.#log.ref, offset: job.offset, letterOffset: NONE };
    this.#mix.stage.say(`mix: canceling ${job.id} of group ${target.group}`);
    return this.#mix.call((logs) => logs.invoke(ops.CHANGE_JOB, { ...target, action: JobAction.CANCEL }));
  }

  #status(logs: Logs, { offset }: Job) {
    return logs.invoke(JOB_STATUS, { ...this.names, offset, letterOffset: NONE, waitMs: 0 });
  }

  #retryDead(logs: Logs) {
    return logs.invoke(ops.RETRY_DEAD, { ...this.names, maxRecords: 0 });
  }
}
