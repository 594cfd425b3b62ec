// `client.groups`: creates, changes, describes and deletes groups, and handles their jobs and dead letters.
import type { Reader } from '../../wire/bytes.ts';
import * as described from '../../wire/described-groups.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { alterGroupRequest, asCreateGroup, defineGroupRequest } from '../../wire/group-settings.ts';
import * as wire from '../../wire/groups.ts';
import * as jobs from '../../wire/jobs.ts';
import type { Layout } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import { emptyResponse } from '../../wire/messages.ts';
import { Op } from '../../wire/ops.ts';
import { checkNumber } from '../../wire/record.ts';
import type { ClientContext, Exchange } from '../call.ts';
import { exchange } from '../call.ts';
import type { Feature } from '../features.ts';
import { checkName, checkOptions, readStart } from '../options.ts';
import { GROUP, GROUP_CHANGES, parseJobQuery, RETRY_DEAD } from './options.ts';
import type * as types from './types.ts';

function howTo(feature: Feature) {
  return <Q, A>(
    op: Op,
    request: Layout<Q>,
    answer: { read(r: Reader): A },
    retry: 'always' | 'certain',
  ): Exchange<Q, A> => ({ op, request, answer, retry, feature });
}

const ofGroups = howTo('groups');
const CREATE = ofGroups(Op.CREATE_GROUP, wire.createGroupRequest, wire.createGroupResponse, 'always');
const DESCRIBE = ofGroups(
  Op.DESCRIBE_GROUPS,
  wire.describeGroupsRequest,
  wire.describeGroupsResponse,
  'always',
);
const DELETE = ofGroups(Op.DELETE_GROUP, wire.deleteGroupRequest, emptyResponse, 'certain');
const RETRY = ofGroups(Op.RETRY_DEAD, wire.retryDeadRequest, wire.retryDeadResponse, 'certain');

const ofJobs = howTo('jobs');
const DEFINE = ofJobs(Op.DEFINE_GROUP, defineGroupRequest, wire.createGroupResponse, 'always');
const ALTER = ofJobs(Op.ALTER_GROUP, alterGroupRequest, emptyResponse, 'always');
const INSPECT = ofJobs(Op.INSPECT_GROUPS, wire.describeGroupsRequest, jobs.inspectGroupsResponse, 'always');
const PURGE = ofJobs(Op.PURGE_GROUP, jobs.purgeGroupRequest, jobs.purgeGroupResponse, 'certain');
const DISCARD = ofJobs(Op.DISCARD_DEAD, wire.retryDeadRequest, jobs.discardDeadResponse, 'certain');
const LIST_JOBS = ofJobs(Op.LIST_JOBS, jobs.listJobsRequest, jobs.listJobsResponse, 'always');
const DESCRIBE_JOB = ofJobs(Op.DESCRIBE_JOB, jobs.describeJobRequest, jobs.describeJobResponse, 'always');
const CHANGE_JOB = ofJobs(Op.CHANGE_JOB, jobs.changeJobRequest, emptyResponse, 'certain');

const OF_OLDER_SERVERS: readonly number[] = [ErrorCode.UNSUPPORTED_FEATURE, ErrorCode.UNKNOWN_OP];

/**
 * The consumer groups in which workers share the records of a log. What an older server lacks, or a cluster
 * before `sidelog cluster upgrade`, rejects with UNSUPPORTED_FEATURE and changes nothing.
 */
export class GroupAdmin {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /**
   * Creates a group, unless it exists and these are its first or its present settings, so an app may call it at
   * every start. Else it rejects with GROUP_EXISTS.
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
    const { created, backlog } = await (plain === null
      ? exchange(this.#context, DEFINE, request)
      : exchange(this.#context, { ...CREATE, withJobs: { wantsBacklog: true } }, plain));
    return { created: created !== 0, ...(backlog === undefined ? {} : { backlog }) };
  }

  /** Changes the settings that are given. No finished job runs again, and open ones keep their attempts. */
  async alter(log: string, group: string, changes: types.GroupChanges): Promise<void> {
    const request = { ...this.#names(log, group), changes: checkOptions('changes', changes, GROUP_CHANGES) };
    await exchange(this.#context, ALTER, request);
  }

  /** No record is handed out until `resume`. Jobs in work go on. */
  pause(log: string, group: string): Promise<void> {
    return this.alter(log, group, { paused: true });
  }

  resume(log: string, group: string): Promise<void> {
    return this.alter(log, group, { paused: false });
  }

  /** The groups of a log, by name. */
  async list(log: string): Promise<types.GroupSummary[]> {
    const request = { log: checkName('log', log), group: '', logUid: this.#context.pins.get(log) };
    return (await this.#inspect(request)).map((info) => described.summaryOf(log, info));
  }

  /** With its oldest open records, its workers and its labels. Rejects with GROUP_NOT_FOUND. */
  async describe(log: string, group: string): Promise<types.GroupDescription> {
    const [info] = await this.#inspect(this.#names(log, group));
    return described.descriptionOf(log, info!);
  }

  /** Forgets which records are done. The log and the dead-letter log stay. */
  async delete(log: string, group: string): Promise<void> {
    await exchange(this.#context, DELETE, this.#names(log, group));
  }

  /** Cancels every job of the backlog. The log and the dead letters stay. */
  async purge(log: string, group: string): Promise<{ canceled: number }> {
    return exchange(this.#context, PURGE, this.#names(log, group));
  }

  /** Gives new attempts to the dead letters that wait, oldest first. */
  async retryDead(
    log: string,
    group: string,
    options?: types.DeadLetterOptions,
  ): Promise<types.RetryDeadResult> {
    const { limit = 0 } = checkOptions('options', options, RETRY_DEAD);
    return exchange(this.#context, RETRY, { ...this.#names(log, group), maxRecords: limit });
  }

  /** Gives up the dead letters that wait, oldest first. They stay in their log, and cannot be retried. */
  async discardDead(
    log: string,
    group: string,
    options?: types.DeadLetterOptions,
  ): Promise<types.DiscardDeadResult> {
    const { limit = 0 } = checkOptions('options', options, RETRY_DEAD);
    return exchange(this.#context, DISCARD, { ...this.#names(log, group), maxRecords: limit });
  }

  /** One page of the jobs in a state. It may be short or empty: only `next: null` ends the list. */
  async listJobs(log: string, group: string, query: types.JobQuery): Promise<types.JobPage> {
    const request = { ...this.#names(log, group), ...parseJobQuery(query) };
    return described.jobPageOf(await exchange(this.#context, LIST_JOBS, request));
  }

  /** Where the record at an offset stands in this group. */
  async describeJob(log: string, group: string, job: types.JobName): Promise<types.JobDescription> {
    return described.jobOf((await exchange(this.#context, DESCRIBE_JOB, this.#job(log, group, job))).job);
  }

  /** Ends a job's delay. This and the next three reject with WRONG_STATE where they do not apply. */
  runJob(log: string, group: string, job: types.JobName): Promise<void> {
    return this.#change(log, group, job, jobs.JobAction.RUN);
  }

  /** The job is not handed out any more. */
  cancelJob(log: string, group: string, job: types.JobName): Promise<void> {
    return this.#change(log, group, job, jobs.JobAction.CANCEL);
  }

  /** Gives one dead job new attempts. */
  retryJob(log: string, group: string, job: types.JobName): Promise<void> {
    return this.#change(log, group, job, jobs.JobAction.RETRY);
  }

  /** Gives up one dead job. Its letter stays in the dead-letter log. */
  discardJob(log: string, group: string, job: types.JobName): Promise<void> {
    return this.#change(log, group, job, jobs.JobAction.DISCARD);
  }

  async #change(log: string, group: string, job: types.JobName, action: jobs.JobAction): Promise<void> {
    await exchange(this.#context, CHANGE_JOB, { ...this.#job(log, group, job), action });
  }

  /** An older server, or an older leader behind this one, tells less. */
  async #inspect(request: GroupNames): Promise<readonly wire.GroupInfo[]> {
    try {
      return (await exchange(this.#context, INSPECT, request)).groups;
    } catch (error) {
      if (!(error instanceof ProtocolError) || !OF_OLDER_SERVERS.includes(error.status)) throw error;
      return (await exchange(this.#context, DESCRIBE, request)).groups;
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

interface GroupNames {
  readonly log: string;
  readonly group: string;
  readonly logUid: Buffer | undefined;
}
