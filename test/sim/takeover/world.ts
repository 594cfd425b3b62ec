// A second site takes over from a hub, and hands back to a new log there. Four shops mirror the commands and forward their
// sales. Each site loses its link at another time, has its own faults and a wrong clock, and one shop misses both moves.
import { MIRROR_ROLE } from '../../../src/wire/operations/mirrors.ts';
import { HUB_LOG } from '../delivery/hub-upstream.ts';
import { Stage } from '../delivery/stage.ts';
import { invoke } from '../mirrors/requests.ts';
import type { WorldResult } from '../world.ts';
import { checkCommands, checkSales } from './checks.ts';
import { JOBS, Jobs } from './jobs.ts';
import { Readers, TASKS, TICKS } from './readers.ts';
import { valuesOf, Writer } from './records.ts';
import { REMINDERS, Reminders } from './reminders.ts';
import { SALES, Site } from './site.ts';

const COMMANDS = 'commands';
const PHASE_SECONDS = 10;
const STANDBY = { followsReplaced: false, position: null, copiesPositions: true };
const STANDBY_LOGS = [COMMANDS, HUB_LOG].map((log) => ({ log, ...STANDBY }));
/** These mirrors have no option. */
const READER_LOGS = [TASKS, TICKS, REMINDERS].map((log) => ({ log, ...STANDBY, copiesPositions: false }));
const SHOP_LOGS = [{ log: COMMANDS, followsReplaced: true, position: null, copiesPositions: false }];

export class TakeoverWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #hub: Site;
  readonly #second: Site;
  /** The hub on a new data directory. */
  readonly #newHub: Site;
  readonly #shops: readonly Site[];
  readonly #sellers: readonly Writer[];
  readonly #jobs: Jobs;
  readonly #readers: Readers;
  readonly #reminders: Reminders;
  readonly #trims: boolean;
  #isRunning = false;
  #lostByStandbys = 0;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#hub = new Site(stage, 'hub', 1, []);
    const queue = { ...STANDBY, log: JOBS, position: 'standby' };
    this.#second = new Site(stage, 'second', stage.prng.pick([1, 1, 3]), [
      ...STANDBY_LOGS,
      ...READER_LOGS,
      queue,
    ]);
    this.#newHub = new Site(stage, 'new-hub', 1, [...STANDBY_LOGS, ...READER_LOGS]);
    this.#shops = [1, 2, 3, 4].map((n) => new Site(stage, `shop${n}`, 1, SHOP_LOGS, true));
    this.#sellers = this.#shops.map((shop) => new Writer(shop, SALES));
    this.#jobs = new Jobs(stage, this.#hub);
    this.#readers = new Readers(stage, this.#hub);
    this.#reminders = new Reminders(stage, this.#hub);
    this.#trims = stage.prng.chance(0.4);
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, hub, second, newHub] = [this.#stage, this.#hub, this.#second, this.#newHub];
    const [sleeper, ...shops] = this.#shops as [Site, ...Site[]];
    const first = new Writer(hub, COMMANDS);
    await stage.finish(this.#setUp(first), () => 'the sites were not set up');
    const owedFrom = first.values.length;
    for (const site of [hub, second, ...this.#shops]) site.installation.beginFaults();
    const cuts = [second, ...this.#shops].map((site) => this.#later(() => (site.isCut = true)));
    const read = (): Promise<void> => this.#repeat(500, () => this.#readers.step());
    await this.#phase(first, [
      ...cuts,
      read,
      () => this.#remind(second),
      () => this.#repeat(300, () => this.#jobs.step()),
    ]);

    // Some shops reach the second site before its promotion.
    const moves = shops.map((shop) => this.#later(() => shop.pointAt(second), 3)());
    const takenOver = await stage.finish(this.#takeOver(moves), () => 'the second site did not take over');
    newHub.source = second;
    newHub.installation.start();
    newHub.installation.beginFaults();
    const middle = new Writer(second, COMMANDS, takenOver - owedFrom - this.#lostByStandbys);
    await this.#phase(middle, [
      read,
      () => this.#remind(newHub),
      ...shops.map((shop) => this.#later(() => shop.pointAt(newHub))),
    ]);

    for (const site of [hub, second, newHub, ...this.#shops]) site.installation.heal();
    const end = await stage.finish(this.#goBack(middle), () => 'the new hub did not take over');
    const last = new Writer(newHub, COMMANDS, end);
    await this.#phase(last, [this.#later(() => sleeper.pointAt(newHub), 2)], 3);
    const commands = {
      continued: [...first.values.slice(owedFrom, takenOver), ...middle.values, ...last.values],
      abandoned: first.values.slice(takenOver),
      wereTrimmed: this.#trims,
      lostByStandbys: this.#lostByStandbys,
    };
    await this.#check(last.end, commands);
  }

  /** The hub trims its first commands, so that its offsets differ from those of its mirrors. */
  async #setUp(commands: Writer): Promise<void> {
    const hub = this.#hub;
    hub.installation.start();
    await Promise.all([
      hub.app.create(COMMANDS),
      hub.app.create(HUB_LOG),
      this.#jobs.create(),
      this.#readers.create(),
      this.#reminders.create(),
    ]);
    await commands.append(this.#stage.prng.between(1, 9));
    await commands.trim();
    for (const site of [this.#second, ...this.#shops]) {
      site.source = hub;
      site.installation.start();
    }
    for (const site of [this.#second, ...this.#shops]) await this.#untilAt(site, COMMANDS, commands.end);
    for (const log of [HUB_LOG, JOBS, TASKS, TICKS, REMINDERS]) await this.#untilAt(this.#second, log, 0);
    await Promise.all(this.#sellers.map((seller) => seller.append(1)));
    for (const shop of this.#shops) await this.#until(() => shop.forward()?.sent === 1);
    for (const shop of this.#shops) void shop.watchStaleness(COMMANDS);
  }

  /** Writes commands and sales, and resolves when they and the other work have ended. */
  async #phase(commands: Writer, work: (() => Promise<unknown>)[], seconds = PHASE_SECONDS): Promise<void> {
    const stage = this.#stage;
    const write = async (): Promise<void> => {
      await commands.append(stage.prng.between(1, 3));
      if (this.#trims && stage.prng.chance(0.03)) await commands.trim();
    };
    this.#isRunning = true;
    const sales = this.#sellers.map((seller) => this.#repeat(1500, () => seller.append(1)));
    const all = Promise.all([this.#repeat(600, write), ...sales, ...work.map((begin) => begin())]);
    await stage.pass(seconds);
    this.#isRunning = false;
    await stage.finish(all, () => 'the clients did not finish');
  }

  /** Schedules records, and lets the standby confirm them now and then. */
  #remind(standby: Site): Promise<unknown> {
    const wait = async (): Promise<void> => void (await this.#reminders.wait(standby));
    return Promise.all([this.#repeat(400, () => this.#reminders.step()), this.#repeat(2000, wait)]);
  }

  /** Resolves with the hub's offset up to which the second site has read the commands. */
  async #takeOver(moves: readonly Promise<unknown>[]): Promise<number> {
    const second = this.#second;
    await this.#stage.sleep(this.#stage.prng.between(0, 3000));
    const [commands, , jobs] = await Promise.all(
      [COMMANDS, HUB_LOG, JOBS, TASKS, TICKS, REMINDERS].map((log) => promote(second, log)),
    );
    await Promise.all([
      this.#jobs.takeOver(second, jobs!),
      this.#readers.moveTo(second, false),
      this.#reminders.moveTo(second, false),
      ...moves,
    ]);
    await this.#countLosses(second);
    return commands!;
  }

  /** A planned move, in which the new hub gets everything. Resolves with the end of its commands. */
  async #goBack(commands: Writer): Promise<number> {
    const [stage, newHub] = [this.#stage, this.#newHub];
    await stage.sleep(5000);
    await this.#untilAt(newHub, HUB_LOG, (await valuesOf(stage, this.#second, HUB_LOG)).length);
    await this.#untilAt(newHub, COMMANDS, commands.end);
    await this.#untilAt(newHub, TASKS, this.#readers.end);
    await this.#untilAt(newHub, TICKS, 0);
    await stage.sleep(5000);
    while (!(await this.#reminders.wait(newHub))) await stage.sleep(100);
    for (const log of [COMMANDS, HUB_LOG, TASKS, TICKS, REMINDERS]) await promote(newHub, log);
    await this.#readers.moveTo(newHub, true);
    await this.#reminders.moveTo(newHub, true);
    await this.#countLosses(newHub);
    return (await invoke(newHub.app, MIRROR_ROLE, { log: COMMANDS, promotes: 0 })).lineage!.end;
  }

  async #countLosses(site: Site): Promise<void> {
    for (; ; await this.#stage.sleep(200)) {
      // The request opens the log, which status omits otherwise.
      await invoke(site.app, MIRROR_ROLE, { log: COMMANDS, promotes: 0 });
      const row = site.mirror(COMMANDS);
      if (row?.state !== 'promoted') continue;
      this.#lostByStandbys += row.lost;
      return;
    }
  }

  async #check(end: number, commands: Parameters<typeof checkCommands>[3]): Promise<void> {
    const stage = this.#stage;
    const read = (site: Site, log: string) =>
      stage.finish(valuesOf(stage, site, log), () => `${log} was not read`);
    for (const [i, shop] of this.#shops.entries()) {
      const isDelivered = (): boolean => shop.forward()?.position === this.#sellers[i]!.end;
      const done = Promise.all([this.#untilAt(shop, COMMANDS, end), this.#until(isDelivered)]);
      await stage.finish(
        done,
        () => `${shop.name} is at ${JSON.stringify([shop.mirror(COMMANDS), shop.forward()])}`,
      );
    }
    const [atHub, atFirstHub] = [await read(this.#newHub, HUB_LOG), await read(this.#hub, HUB_LOG)];
    for (const [i, shop] of this.#shops.entries()) {
      const got = await read(shop, COMMANDS);
      stage.counters.recordsRead += got.length;
      checkCommands(shop.name, got, shop.mirror(COMMANDS)!, commands, this.#trims);
      checkSales(this.#sellers[i]!.values, shop.forward()!, atHub, atFirstHub);
    }
  }

  #later(action: () => unknown, secondsMax = PHASE_SECONDS): () => Promise<unknown> {
    const { prng } = this.#stage;
    return () => this.#stage.sleep(prng.between(secondsMax * 300, secondsMax * 1000)).then(action);
  }

  async #repeat(pauseMsMax: number, step: () => Promise<void>): Promise<void> {
    for (; this.#isRunning; await this.#stage.sleep(this.#stage.prng.between(1, pauseMsMax))) await step();
  }

  #untilAt(site: Site, log: string, offset: number): Promise<void> {
    return this.#until(() => {
      const row = site.mirror(log);
      return row?.state === 'following' && row.sourceOffset >= offset;
    });
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds()) await this.#stage.sleep(200);
  }
}

async function promote({ app }: Site, log: string): Promise<number> {
  for (;;) {
    const { sourceOffset, warnings } = await invoke(app, MIRROR_ROLE, { log, promotes: 1 });
    // A disk error can prevent the creation of a reader. The operator then does what the warning says.
    if (!warnings.some((warning) => warning.includes('promote it again'))) return sourceOffset!;
  }
}
