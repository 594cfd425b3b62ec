// A world with groups: workers share a log of one node, or of a cluster of three or five, while things go
// wrong. Then the faults end, the backlog must drain, and after a power cut every record must be accounted for.
import { ProtocolError } from '../../../src/wire/errors.ts';
import * as groups from '../../../src/wire/groups/groups.ts';
import * as jobs from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { From, Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { WorldResult } from '../world.ts';
import { App } from './app.ts';
import { ClaimHistory } from './claims.ts';
import { Feeder } from './feeder.ts';
import { JobOperator } from './job-operator.ts';
import { ADMIN, Installation, Stage } from './stage.ts';
import { StatusWatcher } from './status-watcher.ts';
import { type Team, Worker } from './worker.ts';

const LOG = 'jobs';

/** What another simulation changes about this one. */
export interface GroupVariant {
  readonly Feeder: typeof Feeder;
  /** Called for each new group, before its workers start. */
  prepare(stage: Stage, site: Installation, team: Team): Promise<void>;
}

export class GroupWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #site: Installation;
  readonly #admin: App;
  readonly #feeder: Feeder;
  readonly #variant: GroupVariant | undefined;

  constructor(seed: number, lines: ((line: string) => void) | null, variant?: GroupVariant) {
    const stage = new Stage(seed, lines);
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#site = new Installation(stage, 'n', stage.prng.pick([1, 1, 3, 3, 3, 5]));
    this.#admin = new App(stage, 'admin', this.#site.nodes);
    this.#feeder = new (variant?.Feeder ?? Feeder)(stage, this.#site, LOG);
    this.#variant = variant;
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, site, feeder] = [this.#stage, this.#site, this.#feeder];
    site.start();
    const teams = await stage.finish(this.#setUp(), () => 'the groups could not be made');
    const feeding = feeder.run();
    if (stage.prng.chance(0.3)) void feeder.trimSometimes();
    for (const team of teams) {
      const count = stage.prng.between(1, 4);
      for (let i = 1; i <= count; i++) void new Worker(stage, site, `${team.group}${i}`, team).run();
    }
    const operated = teams.filter(() => stage.prng.chance(0.75));
    const operating = Promise.all(operated.map((team) => new JobOperator(stage, site, team).run()));
    const watchers = new Map(teams.map((team) => [team, new StatusWatcher(stage, site, team)]));
    for (const watcher of watchers.values()) void watcher.run();
    site.beginFaults();
    await stage.pass(stage.options.seconds);

    site.heal();
    feeder.isStopping = true;
    await stage.finish(feeding, () => 'the feeder did not come to rest');
    for (const team of teams) team.isCalm = true;
    await stage.finish(operating, () => 'the operators did not come to rest');
    for (const team of teams) await this.#drain(team);
    site.cutPower();
    for (const [team, watcher] of watchers) {
      await stage.finish(this.#account(team, watcher), () => 'the group could not be read');
    }
  }

  async #setUp(): Promise<Team[]> {
    const { prng } = this.#stage;
    await this.#admin.create(LOG);
    const teams: Team[] = [];
    for (const group of prng.chance(0.3) ? ['mail', 'bill'] : ['mail']) teams.push(await this.#create(group));
    if (prng.chance(0.5)) await this.#dropRead();
    if (this.#variant) for (const team of teams) await this.#variant.prepare(this.#stage, this.#site, team);
    return teams;
  }

  async #create(group: string): Promise<Team> {
    const { prng } = this.#stage;
    const byKey = prng.chance(0.5);
    // Below what is left of a lease when its connection ends, so that a lost connection voids no claim.
    const leaseMs = prng.pick([200, 1000, 3000]);
    const maxAttempts = prng.pick([1, 3, 6]);
    const settings = { leaseMs, maxAttempts, delayMs: prng.pick([5, 100]), maxDelayMs: 400, deadLog: '' };
    const start = { from: From.EARLIEST, value: 0 };
    const request = { log: LOG, group, flags: byKey ? groups.GROUP_BY_KEY : 0, ...start, ...settings };
    await this.#admin.get(Op.CREATE_GROUP, groups.createGroupRequest, request, groups.createGroupResponse);
    const feeder = this.#feeder;
    const history = new ClaimHistory(feeder, byKey, maxAttempts);
    return { log: LOG, group, leaseMs, feeder, history, isCalm: false, isOver: false };
  }

  /** Records go as soon as the groups have passed them, so a wrong lowest offset loses some. */
  async #dropRead(): Promise<void> {
    for (let isDone = false; !isDone; await this.#stage.sleep(100)) {
      const logs = this.#admin.link.node!.service!.open(ADMIN);
      try {
        await logs.alter({ log: LOG }, { dropRead: true, budgetBytes: 1 << 22 });
        isDone = true;
      } catch (error) {
        if (!(error instanceof ProtocolError && error.retriable)) throw error;
      }
      logs.end();
    }
  }

  async #describe({ log, group }: Team): Promise<jobs.GroupDetails> {
    const [request, answer] = [groups.describeGroupsRequest, jobs.inspectGroupsResponse];
    return (await this.#admin.get(Op.INSPECT_GROUPS, request, { log, group }, answer)).groups[0]!;
  }

  async #deadJobs({ log, group }: Team): Promise<jobs.JobInfo[]> {
    const dead: jobs.JobInfo[] = [];
    for (let from = 0; from !== NONE;) {
      const request = { log, group, state: jobs.JobState.DEAD, from, limit: 0 };
      const page = await this.#admin.get(Op.LIST_JOBS, jobs.listJobsRequest, request, jobs.listJobsResponse);
      dead.push(...page.jobs);
      from = page.next;
    }
    return dead;
  }

  async #drain(team: Team): Promise<void> {
    let last: groups.GroupInfo | null = null;
    const watch = async () => {
      while (last?.backlog !== 0) {
        await this.#stage.sleep(300);
        last = await this.#describe(team);
      }
    };
    await this.#stage.finish(watch(), () => `${JSON.stringify(last)} did not drain`);
  }

  async #account(team: Team, watcher: StatusWatcher): Promise<void> {
    const info = await this.#describe(team);
    demand(info.backlog === 0, 'done', () => `${info.backlog} records are back after a power cut`);
    team.isOver = true;
    team.history.finish(info, await this.#admin.readAll(info.deadLog), await this.#deadJobs(team));
    await watcher.finish(info.done);
  }
}
