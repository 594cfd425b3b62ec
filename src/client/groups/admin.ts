// `client.groups`: creates, changes, describes and deletes groups, and handles their jobs and dead letters.
import * as described from '../../wire/groups/described-groups.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { asCreateGroup } from '../../wire/groups/group-settings.ts';
import * as wire from '../../wire/groups/groups.ts';
import * as jobs from '../../wire/groups/jobs.ts';
import { NONE } from '../../wire/limits.ts';
import { explainRefusedBound } from '../../wire/operations/bounds.ts';
import * as ops from '../../wire/operations/groups.ts';
import { checkNumber } from '../../wire/record.ts';
import type { ClientContext } from '../call.ts';
import { invoke } from '../invoke.ts';
import { checkName, checkOptions, readStart } from '../options.ts';
import { GROUP, GROUP_CHANGES, parseJobQuery, PURGE, RETRY_DEAD, WAIT_FOR_JOB } from './options.ts';
import { changeJobs, findJobs, type GroupNames, summarizeJobs } from './search.ts';
import { jobStatus } from './status.ts';
import type * as types from './types.ts';
import { JobWaits } from './waits.ts';

const OF_OLDER_SERVERS: readonly number[] = [ErrorCode.UNSUPPORTED_FEATURE, ErrorCode.UNKNOWN_OP];

/**
 * Manages job groups, in which workers share the records of a log. If the server is too old for an
 * operation, or the cluster still needs `sidelog upgrade finalize`, the call rejects with UNSUPPORTED_FEATURE
 * and changes nothing.
 */
export class GroupAdmin {
  readonly #context: ClientContext;
  readonly #waits: JobWaits;

  constructor(context: ClientContext) {
    this.#context = context;
    this.#waits = new JobWaits(context.link);
  }

  /**
   * Creates a group. If the group exists and the options match its original or current settings, the call
   * does nothing, so an application may make it at every startup. If the settings differ, it rejects with
   * GROUP_EXISTS.
   */
  async create(log: string, group: string, options?: types.GroupOptions): Promise<types.CreateGroupResult> {
    const { byKey, from: start, ...changes } = checkOptions('options', options, GROUP);
    const { from, value } = readStart(start);
    const request = {
      ...this.#names(log, group),
      flags: byKey === true ? wire.GROUP_BY_KEY : 0,
      from: from as wire.CreateGroupRequest['from'],
      value,
      changes,
    };
    const plain = asCreateGroup(request);
    const isDefaultStart = start === undefined || undefined;
    const { created, backlog } = await (plain === null
      ? invoke(this.#context, ops.DEFINE_GROUP, { ...request, isDefaultStart })
      : invoke(this.#context, ops.CREATE_GROUP, plain, { withJobs: { wantsBacklog: true, isDefaultStart } }));
    return { created: created !== 0, ...(backlog === undefined ? {} : { backlog }) };
  }

  /** Changes the given settings. Finished jobs do not run again, and open jobs keep their attempt counts. */
  async alter(log: string, group: string, changes: types.GroupChanges): Promise<void> {
    const request = { ...this.#names(log, group), changes: checkOptions('changes', changes, GROUP_CHANGES) };
    await invoke(this.#context, ops.ALTER_GROUP, request);
  }

  /** Stops handing out records until `resume` is called. Running jobs continue. */
  pause(log: string, group: string): Promise<void> {
    return this.alter(log, group, { paused: true });
  }

  /** Lets a paused group deliver records again. */
  resume(log: string, group: string): Promise<void> {
    return this.alter(log, group, { paused: false });
  }

  /** Lists the groups of a log, sorted by name. */
  async list(log: string): Promise<types.GroupSummary[]> {
    const request = { log: checkName('log', log), group: '', logUid: this.#context.pins.get(log) };
    return (await this.#inspect(request)).map((info) => described.summaryOf(log, info));
  }

  /**
   * Describes a group, including its oldest open records, workers and labels. Rejects with GROUP_NOT_FOUND if
   * it does not exist.
   */
  async describe(log: string, group: string): Promise<types.GroupDescription> {
    const [info] = await this.#inspect(this.#names(log, group));
    return described.descriptionOf(log, info!);
  }

  /**
   * Deletes the group. The log and the dead-letter log are kept. From active version 10, the next group of this name
   * starts at this group's oldest unfinished job by default.
   */
  async delete(log: string, group: string): Promise<void> {
    await this.deleteWithResumeOffset(log, group);
  }

  /** @internal Resolves with the default start of the next group of this name, or null if the server stores none. */
  async deleteWithResumeOffset(log: string, group: string): Promise<number | null> {
    const how = { withJobs: { wantsResumeOffset: true as const } };
    return (await invoke(this.#context, ops.DELETE_GROUP, this.#names(log, group), how)).resumeOffset ?? null;
  }

  /**
   * Cancels every job in the backlog. The log and the dead letters are kept. With `before`, it cancels only the jobs
   * below that offset, and fails with WRONG_STATE if the group has reached later ones.
   */
  async purge(
    log: string,
    group: string,
    options?: { before?: number | undefined },
  ): Promise<{ canceled: number }> {
    const { before } = checkOptions('options', options, PURGE);
    const fields = { ...this.#names(log, group), before };
    return explainRefusedBound('before', before, invoke(this.#context, ops.PURGE_GROUP, fields));
  }

  /** Retries waiting dead letters, oldest first, with a fresh set of attempts. */
  async retryDead(
    log: string,
    group: string,
    options?: types.DeadLetterOptions,
  ): Promise<types.RetryDeadResult> {
    const { limit = 0, deathsSeen } = checkOptions('options', options, RETRY_DEAD);
    const fields = { ...this.#names(log, group), maxRecords: limit, deathsSeen };
    return explainRefusedBound('deathsSeen', deathsSeen, invoke(this.#context, ops.RETRY_DEAD, fields));
  }

  /** Discards waiting dead letters, oldest first. They stay in the dead-letter log but cannot be retried. */
  async discardDead(
    log: string,
    group: string,
    options?: types.DeadLetterOptions,
  ): Promise<types.DiscardDeadResult> {
    const { limit = 0, deathsSeen } = checkOptions('options', options, RETRY_DEAD);
    const fields = { ...this.#names(log, group), maxRecords: limit, deathsSeen };
    return explainRefusedBound('deathsSeen', deathsSeen, invoke(this.#context, ops.DISCARD_DEAD, fields));
  }

  /**
   * Returns one page of the jobs in a state. A page may be short or empty; only `next: null` ends the list.
   */
  async listJobs(log: string, group: string, query: types.JobQuery): Promise<types.JobPage> {
    const request = { ...this.#names(log, group), ...parseJobQuery(query) };
    return described.jobPageOf(await invoke(this.#context, ops.LIST_JOBS, request));
  }

  /**
   * Returns one page of the jobs that match a filter: dead jobs first, then unfinished jobs by offset. A page may
   * be short or empty; only `next: null` ends the list. The log needs no key index.
   */
  async findJobs(log: string, group: string, search?: types.JobSearch): Promise<types.FoundJobs> {
    return findJobs(this.#context, this.#names(log, group), search);
  }

  /** Counts all jobs that match a filter, by the cause of their failure, and selects them for a bulk action. */
  async summarizeJobs(log: string, group: string, filter: types.JobFilter): Promise<types.JobSummary> {
    return summarizeJobs(this.#context, this.#names(log, group), filter);
  }

  /** Retries the dead jobs that a search found. A repeated call retries no job twice. */
  async retryJobs(log: string, group: string, found: types.JobSelection): Promise<types.ChangeJobsResult> {
    return changeJobs(this.#context, this.#names(log, group), jobs.JobAction.RETRY, found);
  }

  /** Discards the dead jobs that a search found. */
  async discardJobs(log: string, group: string, found: types.JobSelection): Promise<types.ChangeJobsResult> {
    return changeJobs(this.#context, this.#names(log, group), jobs.JobAction.DISCARD, found);
  }

  /** Cancels the unfinished jobs that a search found. */
  async cancelJobs(log: string, group: string, found: types.JobSelection): Promise<types.ChangeJobsResult> {
    return changeJobs(this.#context, this.#names(log, group), jobs.JobAction.CANCEL, found);
  }

  /** Ends the delay of the retrying jobs that a search found. */
  async runJobs(log: string, group: string, found: types.JobSelection): Promise<types.ChangeJobsResult> {
    return changeJobs(this.#context, this.#names(log, group), jobs.JobAction.RUN, found);
  }

  /** Returns the state of the job at an offset and, once it has ended, its outcome and result. */
  async describeJob<Result = unknown>(
    log: string,
    group: string,
    job: types.JobName,
  ): Promise<types.JobStatus<Result>> {
    return jobStatus(this.#context, this.#waits, this.#job(log, group, job), { maxWaitMs: 0 });
  }

  /** Like `describeJob`, but waits until the job has an outcome. That outcome need not be `done`. */
  async waitForJob<Result = unknown>(
    log: string,
    group: string,
    job: types.JobName,
    options?: types.WaitForJobOptions,
  ): Promise<types.JobStatus<Result>> {
    return jobStatus(
      this.#context,
      this.#waits,
      this.#job(log, group, job),
      checkOptions('options', options, WAIT_FOR_JOB),
    );
  }

  /**
   * Ends a job's delay. This method, `cancelJob`, `retryJob` and `discardJob` reject with WRONG_STATE if the
   * job's state does not allow the action.
   */
  runJob(log: string, group: string, job: types.JobName): Promise<void> {
    return this.#change(log, group, job, jobs.JobAction.RUN);
  }

  /** Cancels a job, so that it is not handed out again. */
  cancelJob(log: string, group: string, job: types.JobName): Promise<void> {
    return this.#change(log, group, job, jobs.JobAction.CANCEL);
  }

  /** Retries one dead job with a fresh set of attempts. */
  retryJob(log: string, group: string, job: types.JobName): Promise<void> {
    return this.#change(log, group, job, jobs.JobAction.RETRY);
  }

  /** Discards one dead job. Its dead letter stays in the dead-letter log. */
  discardJob(log: string, group: string, job: types.JobName): Promise<void> {
    return this.#change(log, group, job, jobs.JobAction.DISCARD);
  }

  async #change(log: string, group: string, job: types.JobName, action: jobs.JobAction): Promise<void> {
    await invoke(this.#context, ops.CHANGE_JOB, { ...this.#job(log, group, job), action });
  }

  /**
   * Falls back to DESCRIBE_GROUPS, which returns fewer fields, if the server or the log's leader is too old.
   */
  async #inspect(request: GroupNames): Promise<readonly wire.GroupInfo[]> {
    try {
      return (await invoke(this.#context, ops.INSPECT_GROUPS, request)).groups;
    } catch (error) {
      if (!(error instanceof ProtocolError) || !OF_OLDER_SERVERS.includes(error.status)) throw error;
      return (await invoke(this.#context, ops.DESCRIBE_GROUPS, request)).groups;
    }
  }

  #job(
    log: string,
    group: string,
    job: types.JobName,
  ): GroupNames & { offset: number; letterOffset: number } {
    const { offset, letterOffset = null } = typeof job === 'object' && job !== null ? job : { offset: job };
    return {
      ...this.#names(log, group),
      offset: checkNumber('offset', offset),
      letterOffset: letterOffset === null ? NONE : checkNumber('letterOffset', letterOffset),
    };
  }

  #names(log: string, group: string): GroupNames {
    return {
      log: checkName('log', log),
      group: checkName('group', group),
      logUid: this.#context.pins.get(log),
    };
  }
}
