// Operates one group of the job log: asks for statuses, cancels jobs, and retries dead ones.
import { parseResult, resultKey, selectResult } from '../../../src/features/groups/results/result-records.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import type { GroupChanges } from '../../../src/wire/groups/group-settings.ts';
import { JobOutcome, resultsLogOf } from '../../../src/wire/groups/job-outcomes.ts';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as ops from '../../../src/wire/operations/groups.ts';
import { JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import { From } from '../../../src/wire/ops.ts';
import { readRetained } from '../../../src/wire/session/keyed-logs.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { demand } from '../core/failure.ts';
import { fairnessOf } from '../fair/settings.ts';
import { GroupHistory } from './group-history.ts';
import { JOBS, type Job, type JobLog } from './job-log.ts';
import { ignore, type Mix } from './mix.ts';

const VOID_WAIT_MS = 60_000;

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
      const status = await mix.retry((logs) => this.#status(logs, job));
      this.history.check(job, status, true);
      if (status.value.outcome === JobOutcome.CANCELED) await this.#checkVoided(job);
    }
  }

  /** A result that remained valid would report the job as done once the group has forgotten its outcome. */
  async #checkVoided({ id, offset }: Job): Promise<void> {
    const mix = this.#mix;
    const log = resultsLogOf(JOBS, this.names.group);
    // After a rollback, the results log can have the results of jobs that the group has never handed out.
    const isRolledBack = [log, JOBS].some((name) => mix.timeline(name).hasRollbackSince(0));
    if (this.#changes.resultsMs === undefined || isRolledBack) return;
    for (const untilMs = mix.nowMs + VOID_WAIT_MS; ; await mix.sleepUpTo(1_000)) {
      const found = await mix.retry((logs) => readRetained(logs, { log }, resultKey(offset)));
      const records = found.value.flatMap(({ record }) => parseResult(record) ?? []);
      if (selectResult({ series: records[0]?.series ?? '', appendTime: 0 }, records) === null) return;
      demand(mix.nowMs < untilMs, 'result not voided', () => `${id} is canceled, but has a valid result`);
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
