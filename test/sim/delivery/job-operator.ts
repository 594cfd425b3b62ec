// Somebody who meddles with a group while it works: alters and pauses it, runs and cancels jobs, purges it,
// and retries and discards its dead letters, also from a list that is out of date.
import type { Reader } from '../../../src/wire/bytes.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { alterGroupRequest, type GroupChanges } from '../../../src/wire/groups/group-settings.ts';
import { retryDeadRequest, retryDeadResponse } from '../../../src/wire/groups/groups.ts';
import * as search from '../../../src/wire/groups/job-search/messages.ts';
import * as jobs from '../../../src/wire/groups/jobs.ts';
import { JobAction, JobState } from '../../../src/wire/groups/jobs.ts';
import type { Layout } from '../../../src/wire/layout.ts';
import { NONE, TIMEOUT_MS_DEFAULT } from '../../../src/wire/limits.ts';
import { emptyResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { Prng } from '../../support/prng.ts';
import { Violation } from '../core/failure.ts';
import { App } from './app.ts';
import type { Installation, Stage } from './stage.ts';
import type { Team } from './worker.ts';

const UNHINDERED: GroupChanges = { paused: false, maxHeld: 0, rateLimit: 0, timeoutMs: 0 };

export class JobOperator {
  readonly #stage: Stage;
  readonly #team: Team;
  readonly #app: App;
  readonly #prng: Prng;
  readonly #purges: boolean;
  /** All dead jobs that it has ever seen. */
  readonly #dead: jobs.JobInfo[] = [];
  /** Earlier search results, with the number of dead jobs that each may still change. */
  readonly #pages: (search.FindJobsResponse & { deadLeft: number })[] = [];
  /** A change has had no answer, and may still arrive. */
  #isInDoubt = false;

  constructor(stage: Stage, { nodes }: Installation, team: Team) {
    this.#stage = stage;
    this.#team = team;
    this.#app = new App(stage, `${team.group}-operator`, nodes);
    this.#prng = stage.prng.fork();
    this.#purges = this.#prng.chance(0.15);
  }

  /** Ends after `isCalm`, when nothing of its own can hinder the group any more. */
  async run(): Promise<void> {
    const prng = this.#prng;
    const pauseMsMax = prng.pick([40, 400]);
    while (!this.#team.isCalm) {
      await this.#stage.sleep(prng.next(pauseMsMax));
      const choice = prng.next(100);
      if (choice < 10) await this.#alter();
      else if (choice < 55) await this.#changeOpenJob();
      else if (choice < 80) await this.#changeDeadJob();
      else if (choice < 92) await this.#changeSelection();
      else if (choice < 99) await this.#retryOldest();
      else if (this.#purges) await this.#purge();
    }
    if (this.#isInDoubt) await this.#stage.sleep(TIMEOUT_MS_DEFAULT);
    const { log, group } = this.#team;
    await this.#app.get(
      Op.ALTER_GROUP,
      alterGroupRequest,
      { log, group, changes: UNHINDERED },
      emptyResponse,
    );
  }

  async #alter(): Promise<void> {
    const prng = this.#prng;
    const { history, leaseMs } = this.#team;
    const changes = prng.pick<GroupChanges>([
      { maxAttempts: prng.between(1, 8) },
      { isolation: prng.chance(0.5), delayMs: prng.pick([0, 5, 100]) },
      { maxHeld: prng.pick([0, 1, 4]) },
      { rateLimit: prng.pick([0, 20]), ratePerMs: 200 },
      { timeoutMs: prng.pick([0, leaseMs, 2 * leaseMs]) },
      { paused: true },
    ]);
    history.altered(changes);
    await this.#change(Op.ALTER_GROUP, alterGroupRequest, { changes }, emptyResponse);
    if (changes.paused !== true) return;
    await this.#stage.sleep(prng.next(500));
    await this.#change(Op.ALTER_GROUP, alterGroupRequest, { changes: { paused: false } }, emptyResponse);
  }

  async #changeOpenJob(): Promise<void> {
    const prng = this.#prng;
    const { feeder, history } = this.#team;
    const listed = await this.#list(prng.pick([JobState.HELD, JobState.DELAYED, JobState.WAITING]));
    if (feeder.acked === 0) return;
    const newest = feeder.acked - 1 - prng.next(Math.min(feeder.acked, 5));
    const offset = listed.length > 0 && prng.chance(0.7) ? prng.pick(listed).offset : newest;
    const action = prng.pick([JobAction.RUN, JobAction.CANCEL]);
    if (action === JobAction.CANCEL) history.mayBeCanceled.add(offset);
    const isDone = await this.#changeJob({ offset, letterOffset: NONE, action });
    if (isDone && action === JobAction.CANCEL) history.ended(offset, this.#stage.nowMs);
  }

  async #changeDeadJob(): Promise<void> {
    const prng = this.#prng;
    const { history } = this.#team;
    this.#dead.push(...(await this.#list(JobState.DEAD)));
    if (this.#dead.length === 0) return;
    const { offset, letterOffset } = prng.pick(prng.chance(0.7) ? this.#dead.slice(-5) : this.#dead);
    const action = prng.chance(0.8) ? JobAction.RETRY : JobAction.DISCARD;
    if (action === JobAction.DISCARD) history.mayBeDiscarded.add(offset);
    const isDone = await this.#changeJob({ offset, letterOffset: prng.pick([letterOffset, NONE]), action });
    if (isDone && action === JobAction.DISCARD) history.ended(offset, this.#stage.nowMs);
  }

  async #changeSelection(): Promise<void> {
    const { history } = this.#team;
    await this.#search();
    if (this.#pages.length === 0) return;
    const page = this.#prng.pick(this.#pages.slice(-4));
    const action = this.#prng.pick([JobAction.RETRY, JobAction.RETRY, JobAction.DISCARD, JobAction.CANCEL]);
    for (const { offset, state } of page.jobs) {
      if (action === JobAction.DISCARD && state === JobState.DEAD) history.mayBeDiscarded.add(offset);
      if (action === JobAction.CANCEL && state !== JobState.DEAD) history.mayBeCanceled.add(offset);
    }
    const fields = { action, selection: page.selection };
    const result = await this.#change(
      Op.CHANGE_JOBS,
      search.changeJobsRequest,
      fields,
      search.changeJobsResponse,
    );
    if (result !== null && action !== JobAction.CANCEL) page.deadLeft -= result.changed;
    if (page.deadLeft < 0) throw new Violation('accounted', 'a selection handled a dead job twice');
  }

  async #search(): Promise<void> {
    const { log, group } = this.#team;
    const order = this.#prng.pick(Object.values(search.JobOrder));
    const request = { log, group, states: search.ALL_STATES, cursor: Buffer.alloc(0), order, limit: 3 };
    const outcome = await this.#app.call(
      Op.FIND_JOBS,
      search.findJobsRequest,
      request,
      search.findJobsResponse,
    );
    if (!outcome.ok) return this.#app.recover(Op.FIND_JOBS, outcome);
    const page = outcome.value;
    const deadLeft = page.jobs.filter(({ state }) => state === JobState.DEAD).length;
    if (page.jobs.length > 0) this.#pages.push({ ...page, selection: Buffer.from(page.selection), deadLeft });
  }

  async #retryOldest(): Promise<void> {
    const maxRecords = this.#prng.pick([0, 1, 3]);
    await this.#change(Op.RETRY_DEAD, retryDeadRequest, { maxRecords }, retryDeadResponse);
  }

  async #purge(): Promise<void> {
    const { feeder, history } = this.#team;
    const before = history.mayBePurgedBelow;
    history.mayBePurgedBelow = Infinity;
    const answer = await this.#change(Op.PURGE_GROUP, jobs.purgeGroupRequest, {}, jobs.purgeGroupResponse);
    if (answer !== null) history.mayBePurgedBelow = Math.max(before, feeder.sentBelow);
  }

  async #changeJob(job: { offset: number; letterOffset: number; action: JobAction }): Promise<boolean> {
    return (await this.#change(Op.CHANGE_JOB, jobs.changeJobRequest, job, emptyResponse)) !== null;
  }

  async #list(state: JobState): Promise<jobs.JobInfo[]> {
    const { log, group } = this.#team;
    const request = { log, group, state, from: 0, limit: 20 };
    const outcome = await this.#app.call(Op.LIST_JOBS, jobs.listJobsRequest, request, jobs.listJobsResponse);
    if (!outcome.ok) await this.#app.recover(Op.LIST_JOBS, outcome);
    return outcome.ok ? outcome.value.jobs : [];
  }

  /** One try. Null = it was refused, or had no answer. */
  async #change<Q, A>(
    op: Op,
    layout: Layout<Q>,
    fields: object,
    answer: { read(r: Reader): A },
  ): Promise<A | null> {
    const { log, group } = this.#team;
    this.#stage.say(`${this.#app.name} asks for ${op.toString(16)} ${JSON.stringify(fields)}`);
    const outcome = await this.#app.call(op, layout, { log, group, ...fields } as Q, answer);
    if (outcome.ok) return outcome.value;
    if (outcome.code === ErrorCode.WRONG_STATE) return null;
    this.#isInDoubt = true;
    await this.#app.recover(op, outcome);
    return null;
  }
}
