// A world with scheduled records: apps schedule, debounce, cancel and run them on one node or a cluster while things go
// wrong, and a reader trims the target, which is full in between. Then the faults end, a single node may get
// an older copy of its schedule log, every node loses power, and each record must be accounted for.
import { walkBatches } from '../../../src/client/batches.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import * as messages from '../../../src/wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../../src/wire/ops.ts';
import { SCHEDULE_LOG_PREFIX } from '../../../src/wire/schedules/schedule-log.ts';
import * as wire from '../../../src/wire/schedules/schedules.ts';
import { filesBelow, putBack } from '../../support/folder-copy.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import { ADMIN, Installation, Stage } from '../delivery/stage.ts';
import { WALL_START_MS } from '../node/sim-clock.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { WorldResult } from '../world.ts';
import { DebouncedCalls, Debouncer } from './debouncer.ts';
import { Fates, nameOf } from './fates.ts';
import { Planner } from './planner.ts';

const LOG = 'jobs';

export class ScheduleWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #site: Installation;
  readonly #admin: App;
  readonly #reader: App;
  readonly #fates = new Fates();
  readonly #debounced = new DebouncedCalls();
  #readTo = 0;
  #planners = 0;
  #isOver = false;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#site = new Installation(stage, 'n', stage.prng.pick([1, 1, 3, 3, 3, 5]));
    this.#site.onUp = (node) => this.#watchClock(node);
    this.#admin = new App(stage, 'admin', this.#site.nodes);
    this.#reader = new App(stage, 'reader', this.#site.nodes);
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, site] = [this.#stage, this.#site];
    site.start();
    await stage.finish(this.#setUp(), () => 'the log could not be made');
    const reading = this.#readOnAndOn();
    const stopPlanners = this.#plan(stage.prng.between(1, 3));
    const stopDebouncers = this.#debounce(stage.prng.between(0, 2));
    site.beginFaults();
    await stage.pass(stage.options.seconds);
    site.heal();
    await stopPlanners();
    await stopDebouncers();
    if (site.nodes.length === 1 && stage.prng.chance(0.6)) await this.#restore(site.nodes[0]!);

    // After a start each node believes its clock, which is right by now.
    site.cutPower();
    await stage.finish(this.#drain(), () => 'records that were due did not enter');
    this.#isOver = true;
    await stage.finish(reading, () => 'the target could not be read');
    await stage.finish(this.#readToEnd(), () => 'the target could not be read');
    const [lost] = this.#fates.owed;
    demand(lost === undefined, 'enters', () => `${nameOf(lost!)} was acked, and has never entered`);
    this.#fates.checkReplacements();
    this.#debounced.check();
    await stage.finish(this.#resolveIds(), () => 'the ids could not be resolved');
  }

  async #resolveIds(): Promise<void> {
    const { describeScheduledRequest: request, describeScheduledResponse: response } = wire;
    const acked = [...this.#fates.all.values()].filter(({ id }) => id !== 0);
    const reused = acked.length - new Set(acked.map(({ id }) => id)).size;
    demand(reused === 0, 'status', () => `${reused} ids were assigned twice`);
    for (let from = 0; from < acked.length; from += 50) {
      const lookups = acked.slice(from, from + 50).map(async (fate) => {
        const fields = { log: LOG, id: fate.id };
        this.#fates.resolved(fate, await this.#admin.get(Op.DESCRIBE_SCHEDULED, request, fields, response));
      });
      await Promise.all(lookups);
    }
  }

  async #setUp(): Promise<void> {
    await this.#admin.create(LOG);
    for (let isDone = this.#stage.prng.chance(0.5); !isDone; await this.#stage.sleep(100)) {
      const logs = this.#admin.link.node!.service!.open(ADMIN);
      try {
        await logs.alter({ log: LOG }, { budgetBytes: 1 << 19 });
        isDone = true;
      } catch (error) {
        if (!(error instanceof ProtocolError && error.retriable)) throw error;
      }
      logs.end();
    }
  }

  #watchClock({ node }: SimNode): void {
    const { clock, dueClock } = node!.context;
    const trustedMs = clock.nowMs.bind(clock);
    clock.nowMs = () => {
      const errorMs = trustedMs() - WALL_START_MS - this.#stage.nowMs;
      this.#fates.hasTrustedWrongTime ||= Math.abs(errorMs) > wire.HISTORY_MS / 2;
      return trustedMs();
    };
    const nowMs = dueClock.nowMs.bind(dueClock);
    dueClock.nowMs = () => {
      const ms = nowMs();
      this.#fates.horizonMs = Math.max(this.#fates.horizonMs, ms ?? 0);
      return ms;
    };
    const unconfirmedJumpMs = dueClock.unconfirmedJumpMs.bind(dueClock);
    dueClock.unconfirmedJumpMs = () => {
      const jumpMs = unconfirmedJumpMs();
      if (jumpMs !== 0) this.#fates.delayStarts.add(nowMs()! + Math.max(0, jumpMs));
      return jumpMs;
    };
  }

  /** Returns what stops them. */
  #plan(count: number): () => Promise<unknown> {
    const stage = this.#stage;
    const planners = Array.from({ length: count }, () => {
      return new Planner(stage, this.#site, `app${++this.#planners}`, LOG, this.#fates);
    });
    const running = Promise.all(planners.map((planner) => planner.run()));
    return () => {
      for (const planner of planners) planner.isStopping = true;
      return stage.finish(running, () => 'the apps did not come to rest');
    };
  }

  /** Returns a function that stops the apps. */
  #debounce(count: number): () => Promise<unknown> {
    const apps = Array.from({ length: count }, (_, i) => {
      return new Debouncer(this.#stage, this.#site, `editor${i}`, LOG, this.#fates, this.#debounced);
    });
    const running = Promise.all(apps.map((app, i) => app.run(i + 1)));
    return () => {
      for (const app of apps) app.isStopping = true;
      return this.#stage.finish(running, () => 'the debouncing apps did not stop');
    };
  }

  async #readOnAndOn(): Promise<void> {
    const { prng } = this.#stage;
    while (!this.#isOver) {
      await this.#readToEnd();
      if (prng.chance(0.03)) {
        await this.#reader.call(
          Op.TRIM,
          messages.trimRequest,
          { log: LOG, offset: this.#readTo },
          messages.trimResponse,
        );
      }
      await this.#stage.sleep(prng.between(20, 150));
    }
  }

  async #readToEnd(): Promise<void> {
    const limits = {
      flags: FETCH_LINEARIZABLE,
      positionName: '',
      minBytes: 0,
      maxBytes: 1 << 19,
      maxWaitMs: 0,
    };
    for (let end = Infinity; this.#readTo < end;) {
      const request = { log: LOG, from: From.OFFSET, value: this.#readTo, ...limits };
      const { batches, committedEnd } = await this.#reader.get(
        Op.FETCH,
        messages.fetchRequest,
        request,
        messages.fetchResponse,
      );
      const walk = walkBatches(batches, 0, batches.length, this.#readTo);
      for (const span of walk.spans)
        for (const { value, offset } of await span.records())
          this.#fates.entered(`${value}`, offset, this.#stage.nowMs);
      this.#stage.counters.recordsRead += walk.nextOffset - this.#readTo;
      [this.#readTo, end] = [walk.nextOffset, committedEnd];
    }
  }

  /** As from a backup, which copies the schedule log some time before its target. */
  async #restore(node: SimNode): Promise<void> {
    const stage = this.#stage;
    // The faults may have left a log that waits for a restart.
    this.#site.cutPower();
    await stage.finish(this.#list(0), () => 'the node did not come back');
    if (node.node!.directory.list(SCHEDULE_LOG_PREFIX).length === 0) return;
    const voidLater = this.#fates.backUp();
    const files = await this.#withClosedLog(node, (folder) => filesBelow(node.disk, folder));
    const stopPlanner = this.#plan(1);
    await stage.pass(stage.prng.pick([0.1, 0.5, 2]));
    await stopPlanner();
    stage.say('the schedule log is put back');
    await this.#withClosedLog(node, (folder) => putBack(node.disk, folder, files).then(voidLater));
    const stopLast = this.#plan(1);
    await stage.pass(2);
    await stopLast();
  }

  #withClosedLog<T>({ node }: SimNode, work: (folder: string) => Promise<T>): Promise<T> {
    const slot = node!.directory.list(SCHEDULE_LOG_PREFIX)[0]!.here!;
    const { opener } = node!.replicas;
    const tryOnce = async (): Promise<T> => {
      const results: T[] = [];
      await opener.close(slot);
      await opener.change(slot, async () => {
        if (slot.replica === null) results.push(await work(slot.directory));
      });
      return results.length > 0 ? results[0]! : tryOnce();
    };
    return this.#stage.finish(tryOnce(), () => 'the schedule log could not be closed');
  }

  #list(maxRecords: number): Promise<wire.ListScheduledResponse> {
    const request = { log: LOG, afterDue: 0, afterId: 0, maxRecords };
    return this.#admin.get(Op.LIST_SCHEDULED, wire.listScheduledRequest, request, wire.listScheduledResponse);
  }

  /** What is due must enter by itself. The rest is run. */
  async #drain(): Promise<void> {
    do await this.#stage.sleep(4500);
    while ((await this.#list(0)).lateMs > 0 || this.#fates.owed.some(({ endsByLength }) => endsByLength));
    for (const fate of this.#fates.all.values()) fate.mayBeEarly = true;
    for (let page = await this.#list(1000); page.pending > 0; page = await this.#list(1000)) {
      const request = { log: LOG, ids: page.records.map(({ id }) => id) };
      if (request.ids.length > 0) {
        await this.#admin.call(
          Op.RUN_SCHEDULED,
          wire.runScheduledRequest,
          request,
          wire.scheduledOutcomesResponse,
        );
      }
      await this.#stage.sleep(100);
    }
  }
}
