// Applies each action to both the servers and the model, and compares what the servers report with the model.
import { buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode, hasCode } from '../../../src/wire/errors.ts';
import { type ClaimedRecord, contentOf, QUEUE_GROUP, Settle } from '../../../src/wire/groups/groups.ts';
import { ANY_REQUEST } from '../../../src/wire/idempotency.ts';
import { JobOutcome, ResultKind } from '../../../src/wire/groups/job-outcomes.ts';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { trimRequest, trimResponse } from '../../../src/wire/messages.ts';
import * as ops from '../../../src/wire/operations/groups.ts';
import { COMPLETE, JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import { Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import { type GroupModel, Job, type Settings } from './model.ts';
import { LOG, type Servers } from './servers.ts';

/** Longer than any run, so that no lease or delay ends by itself. */
export const FOREVER_MS = 10 * 3_600_000;
const TRIM = { op: Op.TRIM, request: trimRequest, response: trimResponse, retry: 'certain' } as const;
const OUTCOME_NAMES = new Map(Object.entries(JobOutcome).map(([name, code]) => [code, name]));

export class Driver {
  readonly names: { readonly log: string; readonly group: string };
  readonly keepsResults: boolean;
  /** True if the limit of remembered outcomes is so low that the run reaches it. */
  readonly forgetsOutcomes: boolean;
  readonly #stage: Stage;
  readonly #servers: Servers;
  readonly #model: GroupModel;
  readonly #paddingMax: number;
  #trimmedBelow = 0;
  #term = 0;

  constructor(stage: Stage, servers: Servers, model: GroupModel) {
    this.#stage = stage;
    this.#servers = servers;
    this.#model = model;
    this.names = { log: LOG, group: model.isQueue ? QUEUE_GROUP : 'mail' };
    this.keepsResults = !model.isQueue && stage.prng.chance(0.4);
    this.forgetsOutcomes = stage.prng.chance(0.3);
    this.#paddingMax = stage.prng.pick([1, 1_500]);
  }

  async append(keys: readonly string[]): Promise<void> {
    const first = this.#model.nextOffset;
    this.#stage.say(`append at ${first}: ${keys}`);
    const batch = buildBatch(keys.map((key, i) => ({ key: key || null, value: this.#valueAt(first + i) })));
    const once = { idempotencyKey: Buffer.from(`${first}`), fingerprint: ANY_REQUEST, batch };
    await this.#servers.call((logs) => logs.appendOnce({ log: LOG }, [once]));
    this.#model.jobs.push(...keys.map((key, i) => new Job(first + i, key)));
    this.#stage.counters.recordsAcked += keys.length;
  }

  /** Sends a claim. Pass the records to `claimed`. */
  async requestJobs(maxRecords: number, waitMs: number): Promise<ClaimedRecord[]> {
    const isReceive = this.#model.isQueue || undefined;
    const request = { ...this.names, maxRecords, maxBytes: 0, waitMs, leaseMs: 0, isReceive };
    return (await this.#servers.call((logs) => logs.invoke(ops.CLAIM, request))).records;
  }

  claimed(records: readonly ClaimedRecord[]): void {
    const model = this.#model;
    const jobs = records.map(({ offset }) => model.jobs[offset - model.firstOffset]!);
    this.#stage.say(`claimed: ${jobs}`);
    if (this.#term !== this.#servers.term) model.forgetReadAhead();
    this.#term = this.#servers.term;
    model.claimed(jobs, this.#stage.nowMs);
    for (const [i, { token, attempt, record }] of records.entries()) {
      const job = jobs[i]!;
      const { key, value } = contentOf(record)!;
      const isSame = `${key ?? ''}` === job.key && `${value}` === this.#valueAt(job.offset);
      demand(isSame, 'content', () => `${job} has the record ${`${value}`.slice(0, 20)}`);
      demand(
        attempt === job.attempts,
        'attempts',
        () => `${job} is on attempt ${attempt}, not ${job.attempts}`,
      );
      job.token = Buffer.from(token);
      this.#stage.counters.recordsRead++;
    }
  }

  async complete(jobs: readonly Job[]): Promise<void> {
    this.#stage.say(`complete ${jobs}`);
    const completions = jobs.map((job) => {
      job.result = `result of ${job.offset}, attempt ${job.attempts}`;
      job.finish(JobOutcome.DONE);
      return { token: job.token!, resultKind: ResultKind.BYTES, result: Buffer.from(job.result) };
    });
    await this.#servers.call((logs) => logs.invoke(COMPLETE, { ...this.names, completions }));
  }

  /** Ends an attempt without success. */
  async settle(job: Job, action: Settle, delayMs: number): Promise<void> {
    this.#stage.say(`settle ${job} with action ${action} and delay ${delayMs}`);
    const settlements = [{ token: job.token!, action, delayMs, error: '' }];
    await this.#servers.call((logs) => logs.invoke(ops.SETTLE, { ...this.names, settlements }));
    if (action === Settle.RELEASE || action === Settle.SNOOZE) job.attempts--;
    else job.isSuspect = false;
    if (action === Settle.DEAD) {
      job.finish(job.ending || JobOutcome.DEAD);
      while ((await this.#inspect()).dying > 0) await this.#stage.sleep(20);
    } else {
      job.stop(delayMs === FOREVER_MS ? 'delayed' : 'waiting');
    }
  }

  async expire(job: Job): Promise<void> {
    this.#stage.say(`expire ${job}`);
    const request = { ...this.names, tokens: [job.token!], leaseMs: 100 };
    await this.#servers.call((logs) => logs.invoke(ops.EXTEND, request));
    job.isSuspect = true;
    job.stop('waiting');
    while ((await this.#inspect()).held > this.#model.inState('running').length) await this.#stage.sleep(100);
  }

  async change(job: Job, action: JobAction): Promise<void> {
    this.#stage.say(`change ${job} with action ${action}`);
    const request = { ...this.names, offset: job.offset, letterOffset: NONE, action };
    // A repeated request finds the job changed. `checkCounts` detects a refusal of the first request.
    const refusal = await this.#servers.call((logs) => refusalOf(logs.invoke(ops.CHANGE_JOB, request)));
    // A by-key group can fill its waiting rows, and then leaves the job dead.
    if (action === JobAction.RETRY && this.#model.byKey && refusal.includes('as many open records')) return;
    if (action === JobAction.RUN) job.state = 'waiting';
    else if (action === JobAction.CANCEL) job.cancel();
    else if (action === JobAction.RETRY) this.#model.retry(job);
    else job.finish(JobOutcome.DISCARDED);
  }

  async alter(changes: Partial<Settings>): Promise<void> {
    this.#stage.say(`alter ${JSON.stringify(changes)}`);
    await this.#servers.call((logs) => logs.invoke(ops.ALTER_GROUP, { ...this.names, changes }));
    this.#model.alter(changes);
  }

  async purge(): Promise<void> {
    this.#stage.say('purge');
    await this.#servers.call((logs) => logs.invoke(ops.PURGE_GROUP, this.names));
    for (const job of this.#model.unfinished) job.cancel();
  }

  async trim(offset: number): Promise<void> {
    this.#stage.say(`trim to ${offset}`);
    const { logStart } = await this.#servers.call((logs) => logs.invoke(TRIM, { log: LOG, offset }));
    this.#trimmedBelow = Math.max(this.#trimmedBelow, Math.min(offset, logStart));
    for (const job of this.#model.unfinished) {
      if (job.offset >= logStart || job.isRetried) continue;
      // A running job occupies its key until its attempt ends. A job that counts toward no key may end at once.
      const isKept =
        job.state === 'running' &&
        ((job.key !== '' && job.isCounted) || (await this.#status(job)).outcome === JobOutcome.NONE);
      if (isKept) job.ending ||= JobOutcome.LOST;
      else job.finish(JobOutcome.LOST);
    }
  }

  async checkCounts(): Promise<void> {
    const model = this.#model;
    const { backlog, held, done, canceled, lost, lowestOffset } = await this.#inspect();
    const count = (outcome: JobOutcome): number => model.jobs.filter((job) => job.outcome === outcome).length;
    const reported = JSON.stringify({ backlog, held, done, canceled, lost });
    const expected = JSON.stringify({
      backlog: model.unfinished.length,
      held: model.inState('running').length,
      done: count(JobOutcome.DONE),
      canceled: count(JobOutcome.CANCELED),
      lost: count(JobOutcome.LOST),
    });
    const { logStart } = await this.#servers.call((logs) => logs.confirmedState({ log: LOG }));
    const needed = model.lowestOffset;
    demand(
      lowestOffset <= needed && logStart <= Math.max(needed, this.#trimmedBelow),
      'dropped as read',
      () =>
        `job ${needed} is unfinished, but the group is at ${lowestOffset}, and the log starts at ${logStart}`,
    );
    demand(reported === expected, 'accounted', () => `the group counts ${reported}, not ${expected}`);
  }

  /** `isRecent` is true if the job finished in the last step. A skipped job must then still have its outcome. */
  async checkStatus(job: Job, isRecent = false): Promise<void> {
    const { outcome, result } = await this.#status(job);
    const hasResult = this.keepsResults && job.outcome === JobOutcome.DONE;
    const isRemembered = hasResult || (isRecent && job.wasSkipped && !job.isRetried);
    const mayBeUnknown = this.forgetsOutcomes && job.state === 'finished' && !isRemembered;
    demand(
      outcome === job.outcome || (outcome === JobOutcome.UNKNOWN && mayBeUnknown),
      'false status',
      () => `${job} has the outcome ${OUTCOME_NAMES.get(outcome)}, not ${OUTCOME_NAMES.get(job.outcome)}`,
    );
    demand(`${result}` === (hasResult ? job.result : ''), 'wrong result', () => `${job} shows "${result}"`);
  }

  #status({ offset }: Job) {
    const request = { ...this.names, offset, letterOffset: NONE, waitMs: 0 };
    return this.#servers.call((logs) => logs.invoke(JOB_STATUS, request));
  }

  async #inspect() {
    return (await this.#servers.call((logs) => logs.invoke(ops.INSPECT_GROUPS, this.names))).groups[0]!;
  }

  #valueAt(offset: number): string {
    return `${offset} ${'.'.repeat((offset * 7919) % this.#paddingMax)}`;
  }
}

/** Returns the message of a WRONG_STATE error, or '' on success. */
async function refusalOf(response: Promise<unknown>): Promise<string> {
  try {
    await response;
    return '';
  } catch (error) {
    if (!hasCode(error, ErrorCode.WRONG_STATE)) throw error;
    return error.message;
  }
}
