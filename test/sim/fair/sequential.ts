// A run in which one client takes random steps, one at a time, and faults happen between the steps. The state of
// every job is therefore known exactly, and every response is compared with the model.
import { buildBatch } from '../../../src/wire/batch.ts';
import { ATTEMPTS_MAX, GROUP_BY_KEY, Settle } from '../../../src/wire/groups/groups.ts';
import { ANY_REQUEST } from '../../../src/wire/idempotency.ts';
import { JobOutcome } from '../../../src/wire/groups/job-outcomes.ts';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { DEFINE_GROUP } from '../../../src/wire/operations/groups.ts';
import { From } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import { Stage } from '../delivery/stage.ts';
import type { WorldResult } from '../world.ts';
import { Driver, FOREVER_MS } from './driver.ts';
import { GroupModel, type Job } from './model.ts';
import { runNeighbors } from './neighbors.ts';
import { LOG, Servers } from './servers.ts';

const STEPS = 300;
/** The jobs of a group that starts here cross a page boundary, for any page size that is a power of two up to 2^15. */
const LATE_START = 2 ** 15 - 48;
const FILLER_BATCHES = 16;
/** A claim that can get a job must get it long before this time. */
const LONG_WAIT_MS = 20_000;

/** Defined by ../mix/patches.ts. Without an argument, it restores the limit that ships. */
declare function setOutcomeRangesMax(limit?: number): void;

type Step = () => Promise<unknown>;

export class SequentialRun {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #servers: Servers;
  readonly #model: GroupModel;
  readonly #driver: Driver;
  readonly #keys: string[];

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    const { prng } = stage;
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#servers = new Servers(stage);
    const kind = { byKey: prng.chance(0.35), isQueue: prng.chance(0.3) };
    const settings = { fair: prng.chance(0.6), maxHeldPerKey: prng.pick([0, 1, 2, 3]) };
    this.#model = new GroupModel(prng.pick([0, LATE_START]), kind, settings);
    this.#driver = new Driver(stage, this.#servers, this.#model);
    this.#keys = ['', ...'abcdefghijkl'.slice(0, prng.pick([2, 4, 12]))];
  }

  run(): Promise<WorldResult> {
    if (this.#driver.forgetsOutcomes) setOutcomeRangesMax(2);
    return this.#stage.run(() => this.#play()).finally(() => setOutcomeRangesMax());
  }

  async #play(): Promise<void> {
    const [stage, model] = [this.#stage, this.#model];
    this.#servers.site.start();
    await stage.finish(this.#setUp(), () => 'the group was not created');
    const take = (step: Step) => stage.finish(this.#takeAndCheck(step), () => 'a step did not end');
    const steps = this.#weightedSteps().flatMap(([weight, step]) => Array<Step>(weight).fill(step));
    for (let i = 0; i < STEPS; i++) await take(stage.prng.pick(steps));
    while (model.unfinished.length > 0) await take(() => this.#drain());
    await take(() => runNeighbors(stage, model, this.#driver));
    while (model.unfinished.length > 0) await take(() => this.#drain());
    await take(() => this.#servers.fail());
    for (const job of model.jobs)
      await stage.finish(this.#driver.checkStatus(job), () => `${job} had no status`);
  }

  async #setUp(): Promise<void> {
    const [stage, servers, model] = [this.#stage, this.#servers, this.#model];
    await new App(stage, 'admin', servers.site.nodes).create(LOG);
    for (let i = 0; i < FILLER_BATCHES && model.firstOffset > 0; i++) {
      const batch = buildBatch(Array(model.firstOffset / FILLER_BATCHES).fill({ value: '' }));
      const once = { idempotencyKey: Buffer.from(`filler ${i}`), fingerprint: ANY_REQUEST, batch };
      await servers.call((logs) => logs.appendOnce({ log: LOG }, [once]));
    }
    const changes = {
      ...model.settings,
      leaseMs: FOREVER_MS,
      maxAttempts: ATTEMPTS_MAX,
      delayMs: 0,
      maxDelayMs: 0,
      isolation: !model.isQueue,
      resultsMs: this.#driver.keepsResults ? FOREVER_MS : 0,
    };
    const start = { flags: model.byKey ? GROUP_BY_KEY : 0, from: From.NEXT, value: 0 };
    const request = { ...this.#driver.names, ...start, changes };
    stage.say(`define ${JSON.stringify(request)}`);
    await servers.call((logs) => logs.invoke(DEFINE_GROUP, request));
    if (stage.prng.chance(0.5)) await servers.call((logs) => logs.alter({ log: LOG }, { dropRead: true }));
    // A log survives the isolation of its leader only once it has all its voters.
    const { nodes, cluster } = servers.site;
    while (nodes.length > 1 && cluster.unfinished() !== '') await stage.sleep(100);
  }

  /** A run omits some kinds of steps, so that the others can build up a deep state. */
  #weightedSteps(): [number, Step][] {
    const { prng } = this.#stage;
    const [model, driver] = [this.#model, this.#driver];
    const sometimes = (weight: number): number => (prng.chance(0.6) ? weight : 0);
    const change = (jobs: Job[], action: JobAction) =>
      this.#withOne(jobs, (job) => driver.change(job, action));
    const dead = () => model.jobs.filter(({ outcome }) => outcome === JobOutcome.DEAD);
    const extendable = () => model.inState('running').filter(({ ending }) => ending !== JobOutcome.CANCELED);
    return [
      [10, () => this.#append()],
      [25, () => this.#claim(prng.pick([1, 1, 3, 10]))],
      [4, () => this.#readAhead()],
      [sometimes(4), () => this.#wakeWaitingClaim()],
      [15, () => this.#complete(model.inState('running').filter(() => prng.chance(0.4)))],
      [20, () => this.#withOne(model.inState('running'), (job) => this.#fail(job))],
      [sometimes(4), () => this.#withOne(extendable(), (job) => driver.expire(job))],
      [sometimes(3), () => this.#withOne(extendable(), (job) => this.#failRepeatedly(job))],
      [6, () => change(model.inState('delayed'), JobAction.RUN)],
      [sometimes(6), () => change(model.unfinished, JobAction.CANCEL)],
      [3, () => change(dead(), prng.chance(0.8) ? JobAction.RETRY : JobAction.DISCARD)],
      [sometimes(2), () => driver.alter({ fair: !model.settings.fair })],
      [sometimes(2), () => driver.alter({ maxHeldPerKey: prng.pick([0, 0, 1, 2, 5]) })],
      [
        sometimes(2),
        () => this.#withOne(model.unfinished.slice(0, 20), (job) => driver.trim(job.offset + 1)),
      ],
      [sometimes(1), () => driver.purge()],
      [2, () => this.#servers.snapshot()],
      [3, () => this.#servers.fail().then(() => model.forgetReadAhead())],
    ];
  }

  async #takeAndCheck(step: Step): Promise<void> {
    const [model, driver] = [this.#model, this.#driver];
    const before = model.unfinished;
    await step();
    await driver.checkCounts();
    const finished = before.filter(({ state }) => state === 'finished');
    await this.#withOne(finished, (job) => driver.checkStatus(job, true));
    await this.#withOne(model.jobs, (job) => driver.checkStatus(job));
  }

  /** Appends either an import of one tenant, or a few jobs of different tenants. */
  #append(): Promise<void> {
    const { prng } = this.#stage;
    const anyKey = () => prng.pick(this.#keys);
    if (prng.chance(0.3)) return this.#driver.append(Array(prng.between(5, 40)).fill(anyKey()));
    return this.#driver.append(Array.from({ length: prng.between(1, 8) }, anyKey));
  }

  async #claim(maxRecords: number): Promise<void> {
    const waitMs = this.#model.eligible().length > 0 ? this.#stage.prng.pick([0, LONG_WAIT_MS]) : 0;
    this.#driver.claimed(await this.#driver.requestJobs(maxRecords, waitMs));
  }

  /** Gives the leader a reason and the time to read to the end of the log. */
  async #readAhead(): Promise<void> {
    await this.#claim(1);
    await this.#stage.sleep(1_000);
    this.#model.knownBelow = this.#model.nextOffset;
  }

  /** Claims until every key is blocked, lets one more claim wait, and then tries to unblock a key. */
  async #wakeWaitingClaim(): Promise<void> {
    const [stage, model, driver] = [this.#stage, this.#model, this.#driver];
    while (model.eligible().length > 0) await this.#claim(10);
    if (model.unfinished.some(({ isCounted }) => !isCounted)) return;
    const waiting = driver.requestJobs(1, LONG_WAIT_MS);
    await stage.sleep(100);
    const { maxHeldPerKey } = model.settings;
    await stage.prng.pick<Step>([
      () => this.#withOne(model.inState('running'), (job) => driver.complete([job])),
      () => this.#withOne(model.inState('running'), (job) => this.#fail(job)),
      () => this.#withOne(model.inState('delayed'), (job) => driver.change(job, JobAction.CANCEL)),
      () => driver.alter({ maxHeldPerKey: maxHeldPerKey && maxHeldPerKey + 1 }),
    ])();
    if (model.eligible().length === 0) await driver.append([`new-${model.nextOffset}`]);
    const sinceMs = stage.nowMs;
    driver.claimed(await waiting);
    const waitedMs = stage.nowMs - sinceMs;
    demand(
      waitedMs < LONG_WAIT_MS / 2,
      'idle claim',
      () => `a claim waited ${waitedMs} ms for an eligible job`,
    );
  }

  #fail(job: Job): Promise<void> {
    const [action, delayMs] = this.#stage.prng.pick<[Settle, number]>([
      [Settle.AGAIN, 0],
      [Settle.AGAIN, 0],
      [Settle.AGAIN, FOREVER_MS],
      [Settle.SNOOZE, FOREVER_MS],
      [Settle.RELEASE, NONE],
      [Settle.DEAD, NONE],
    ]);
    return this.#driver.settle(job, action, delayMs);
  }

  /** Makes a job suspect or repeatedly received, and lets it compete with the running jobs of its key. */
  async #failRepeatedly(job: Job): Promise<void> {
    for (let i = 0; i < 3 && job.state === 'running'; i++) {
      await this.#driver.expire(job);
      if (this.#model.settings.maxHeldPerKey > 0) {
        await this.#driver.alter({ maxHeldPerKey: this.#stage.prng.between(1, 3) });
      }
      await this.#claim(20);
    }
  }

  async #complete(jobs: Job[]): Promise<void> {
    if (jobs.length > 0) await this.#driver.complete(jobs);
  }

  async #drain(): Promise<void> {
    for (const job of this.#model.inState('delayed')) await this.#driver.change(job, JobAction.RUN);
    await this.#claim(50);
    await this.#complete(this.#model.inState('running'));
  }

  async #withOne(jobs: readonly Job[], action: (job: Job) => Promise<void>): Promise<void> {
    if (jobs.length > 0) await action(this.#stage.prng.pick(jobs));
  }
}
