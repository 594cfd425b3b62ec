// Finds the log and the group of a job id, and follows a delayed job from its schedule into the log.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, JobStatus } from '../../../client/client.ts';
import type { JOB_ACTIONS } from '../../../wire/groups/described-groups.ts';
import { decodeJobId } from '../../../wire/groups/job-id.ts';
import {
  foreignJobId,
  groupOfJobIds,
  type JobLocation,
  locateJob,
} from '../../../wire/groups/job-locator.ts';
import { CliError } from '../../command.ts';
import type { IdOperands } from './operands.ts';

export type Unappended = Exclude<JobLocation, { state: 'appended' }>;

const POLL_MS = 200;
/** How long a change waits for a record that is in transit from the schedule to its log. */
const TRANSIT_MS_MAX = 10_000;

export class JobById {
  readonly id: string;
  readonly log: string;
  readonly group: string;
  readonly #client: Client;

  private constructor(client: Client, id: string, log: string, group: string) {
    this.#client = client;
    this.id = id;
    this.log = log;
    this.group = group;
  }

  /** Rejects with JobIdError or CliError. */
  static async find(client: Client, id: string, given: IdOperands): Promise<JobById> {
    const { logUid } = decodeJobId(id);
    // A grown log is listed twice, and its later name has the jobs.
    const log = given.log ?? (await client.logs.list()).findLast((one) => one.logUid === logUid)?.log;
    if (log === undefined) throw foreignJobId(id, null);
    // After `describe`, the client sends the log's uid with each request.
    if ((await client.logs.describe(log, { linearizable: false })).logUid !== logUid)
      throw foreignJobId(id, log);
    const group = given.group ?? groupOfJobIds(await client.groups.list(log));
    if (group !== null) return new JobById(client, id, log, group);
    throw new CliError(
      `the log "${log}" is not a task queue, so you must name its group: ${log} GROUP ${id}`,
    );
  }

  async status(maxWaitMs: number): Promise<JobStatus | Unappended> {
    const untilMs = performance.now() + maxWaitMs;
    const location = await this.#locate(untilMs);
    if (location.state !== 'appended') return location;
    const leftMs = Math.max(0, Math.floor(untilMs - performance.now()));
    return this.#client.groups.waitForJob(this.log, this.group, location.offset, { maxWaitMs: leftMs });
  }

  /** Resolves with the job's offset, or with null if the job was still scheduled. */
  async change(action: keyof typeof JOB_ACTIONS): Promise<number | null> {
    const { schedules, groups } = this.#client;
    let location = await this.#locate(0);
    if (location.state === 'pending') {
      if (action !== 'run' && action !== 'cancel') throw this.#wrongState('is scheduled, not dead');
      const outcome = await schedules[action](this.log, location.scheduleId);
      if (outcome === 'ok') return null;
      if (outcome === 'not-yours')
        throw new CliError(
          `FORBIDDEN: another identity scheduled ${this.id}, so you need the permission jobs or admin`,
        );
      location = await this.#locate(performance.now() + TRANSIT_MS_MAX);
    }
    if (location.state === 'canceled') throw this.#wrongState('was canceled');
    if (location.state !== 'appended') throw this.#wrongState('is in transit to its log; try again later');
    await groups[`${action}Job`](this.log, this.group, location.offset);
    return location.offset;
  }

  /** Waits until `untilMs` for a pending record to be appended or canceled. */
  async #locate(untilMs: number): Promise<JobLocation> {
    const { id, log } = this;
    const scheduleStatus = (scheduleId: number) => this.#client.schedules.status(log, scheduleId);
    for (;;) {
      const location = await locateJob(id, { log, logUid: decodeJobId(id).logUid, scheduleStatus });
      const leftMs = untilMs - performance.now();
      if (location.state !== 'pending' || leftMs <= 0) return location;
      await sleep(Math.min(POLL_MS, leftMs));
    }
  }

  #wrongState(predicate: string): CliError {
    return new CliError(`WRONG_STATE: the job ${this.id} ${predicate}`);
  }
}
