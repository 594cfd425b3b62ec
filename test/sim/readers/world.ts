// Five readers share one drop-read log at a hub: a job group, a position, a forward, a mirror without a position, and a
// Kafka group that has not committed yet. Each is stopped for a while, and both sites have faults.
import { ENGINE } from '../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../src/features/forwards/forwards.ts';
import { defaultDeadLetterLog, FORWARD_DEFAULTS } from '../../../src/features/forwards/settings.ts';
import { Mirrors } from '../../../src/features/mirrors/mirrors.ts';
import { MIRROR } from '../../../src/replica/modules/mirror.ts';
import { currentOf } from '../../../src/replica/modules/whole-state.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import { DropRead } from '../../../src/wire/budget.ts';
import { SET_BUDGET } from '../../../src/wire/operations/budget.ts';
import { demand } from '../core/failure.ts';
import type { Scheduler } from '../core/scheduler.ts';
import { App } from '../delivery/app.ts';
import { Feeder } from '../delivery/feeder.ts';
import { HUB_LOG, HubUpstream } from '../delivery/hub-upstream.ts';
import { Installation, Stage } from '../delivery/stage.ts';
import { type Broker, startBroker } from '../kafka/broker.ts';
import type { ClientWorld } from '../kafka/link.ts';
import { HubLink } from '../mirrors/link.ts';
import { invoke } from '../mirrors/requests.ts';
import type { SimNode } from '../node/sim-node.ts';
import { replicaOn } from '../story.ts';
import type { WorldResult } from '../world.ts';
import { type AppReader, JobWorker, KafkaReader, LOG, PositionReader } from './readers.ts';

const FAULT_SECONDS = 25;
const SMALL_BUDGET = 1 << 20;
const LARGE_BUDGET = 1 << 30;

/** Fills several segments, so that drop-read trims while the readers are still behind the end. */
class BulkyFeeder extends Feeder {
  override valueAt(offset: number): string {
    return `${offset} `.padEnd(8000, '.');
  }
}

export class ReaderWorld implements ClientWorld {
  readonly scheduler: Scheduler;
  readonly stage: Stage;
  isFaulty = false;
  readonly #hub: Installation;
  /** Has the mirror, and the forward's target. */
  readonly #shop: Installation;
  readonly #budgetBytes: number;
  readonly #brokers = new Map<SimNode, Broker>();
  readonly #forwards = new Map<SimNode, { forwards: Forwards; upstream: HubUpstream }>();
  #mirror: { mirrors: Mirrors; link: HubLink } | null = null;
  #isLinkCut = true;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    this.stage = stage;
    this.scheduler = stage.scheduler;
    this.#hub = new Installation(stage, 'h', stage.prng.pick([1, 1, 3]));
    this.#shop = new Installation(stage, 's', 1);
    this.#budgetBytes = stage.prng.pick([0, SMALL_BUDGET, SMALL_BUDGET, LARGE_BUDGET]);
    this.#hub.onUp = (node) => this.#startHub(node);
    this.#hub.onSettled = (node) => void this.#forwards.get(node)!.forwards.begin();
    this.#hub.onClosing = (node) => this.#forwards.get(node)!.forwards.stop();
    this.#shop.onUp = (node) => this.#startMirror(node);
    this.#shop.onSettled = () => this.#mirror!.mirrors.begin();
    this.#shop.onClosing = () => this.#mirror!.mirrors.stop();
  }

  brokers(): Broker[] {
    return [...this.#brokers].flatMap(([node, broker]) =>
      node.listening && node.process === broker.process ? broker : [],
    );
  }

  hasRollbackSince(): boolean {
    return false;
  }

  mayLosePosition(): boolean {
    return false;
  }

  run(): Promise<WorldResult> {
    return this.stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const { stage } = this;
    const sites = [this.#hub, this.#shop];
    const appOf = (name: string): App => new App(stage, name, this.#hub.nodes);
    const shop = new App(stage, 'shop', this.#shop.nodes);
    const stored = [new JobWorker(appOf('worker')), new PositionReader(appOf('auditor'))];
    const kafka = new KafkaReader(appOf('fetcher'), this);
    const feeder = new BulkyFeeder(stage, this.#hub, LOG);
    for (const site of sites) site.start();
    await stage.finish(
      this.#setUp(appOf('admin'), shop, [...stored, kafka]),
      () => 'the readers are not set up',
    );

    this.isFaulty = true;
    const feeding = feeder.run(stage.prng.pick([300, 600]));
    for (const reader of stored) void this.#runReader(reader, stage.prng.between(0, 20_000), 6000);
    void this.#runReader(kafka, 0, 20_000);
    void this.#interruptShop();
    for (const site of sites) site.beginFaults();
    await stage.pass(FAULT_SECONDS);
    [this.isFaulty, this.#isLinkCut, feeder.isStopping] = [false, false, true];
    for (const site of sites) site.heal();
    await stage.finish(feeding, () => 'the feeder did not finish');
    const isDrained = (): boolean =>
      this.#leader()?.logStart === feeder.acked && this.#mirrored() === feeder.acked;
    await stage.finish(
      this.#until(isDrained),
      () => `the log is not empty: ${JSON.stringify(this.#softPositions())}`,
    );

    this.#hub.cutPower();
    await stage.finish(this.#until(isDrained), () => 'the hub did not return');
    const offsetsIn = async (log: string): Promise<Set<number>> => {
      const records = await stage.finish(shop.readAll(log), () => `${log} was not read`);
      return new Set(records.map(({ value }) => Number.parseInt(String(value), 10)));
    };
    const forward = { name: 'the forward', received: await offsetsIn(HUB_LOG) };
    const mirror = { name: 'the mirror', received: await offsetsIn(LOG) };
    this.#check(feeder.acked, [...stored, forward], [kafka, mirror]);
  }

  async #setUp(admin: App, shop: App, readers: readonly AppReader[]): Promise<void> {
    await Promise.all([admin.create(LOG), shop.create(LOG), shop.create(HUB_LOG)]);
    await this.#until(() => this.#leader()?.state.modules.lowestOffset === 0);
    await invoke(admin, SET_BUDGET, { log: LOG, budgetBytes: this.#budgetBytes, dropRead: DropRead.ON });
    // The mirror has no reader, so it must not inherit a small budget.
    await invoke(shop, SET_BUDGET, { log: LOG, budgetBytes: LARGE_BUDGET, dropRead: DropRead.OFF });
    this.#isLinkCut = false;
    await Promise.all(readers.map((reader) => reader.register()));
    const replica = (): LogReplica | null => replicaOn(this.#shop.nodes[0]!, LOG);
    await this.#until(() => replica() !== null && this.#mirror!.mirrors.tasks.get(replica()!)?.behind === 0);
  }

  /** Runs the reader until the end of the simulation, except for one outage. */
  async #runReader(reader: AppReader, outageAfterMs: number, outageMsMax: number): Promise<void> {
    const { stage } = this;
    for (let outageAtMs = stage.nowMs + outageAfterMs; ; await stage.sleep(stage.prng.between(50, 600))) {
      if (stage.nowMs >= outageAtMs) {
        outageAtMs = Infinity;
        await stage.sleep(stage.prng.between(outageMsMax / 4, outageMsMax));
      }
      await reader.step();
    }
  }

  /** Restarts the mirror and the forward's target. The mirror then stays cut off, while the forward continues. */
  async #interruptShop(): Promise<void> {
    const { stage } = this;
    await stage.sleep(stage.prng.between(0, 8000));
    this.#isLinkCut = true;
    this.#shop.cutPower();
    await stage.sleep(stage.prng.between(6000, 16_000));
    this.#isLinkCut = false;
  }

  #check(end: number, stored: readonly Received[], soft: readonly Received[]): void {
    const missedBy = ({ received }: Received): number[] =>
      Array.from({ length: end }, (_, offset) => offset).filter((offset) => !received.has(offset));
    const describe = (reader: Received): string =>
      `${reader.name} has missed ${missedBy(reader).length} records, from ${missedBy(reader)[0]} on`;
    const leader = this.#hub.nodes.find((node) => replicaOn(node, LOG) === this.#leader())!;
    const yielded = leader.features!.softPositions.logs()[0]?.yieldedTotal ?? 0;
    for (const reader of stored) demand(missedBy(reader).length === 0, 'missed', () => describe(reader));
    for (const reader of soft)
      demand(
        missedBy(reader).length <= yielded,
        'missed',
        () => `${describe(reader)}, but ${yielded} were yielded`,
      );
    const mayYield = this.#budgetBytes === SMALL_BUDGET || this.#hub.options.faults.diskFull > 0;
    demand(mayYield || yielded === 0, 'needless yield', () => `${yielded} records were yielded`);
    this.stage.counters.recordsRead = [...stored, ...soft].reduce((sum, one) => sum + one.received.size, 0);
    if (yielded > 0) this.stage.counters.ended('soft position yielded', 0);
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds()) await this.stage.sleep(200);
  }

  #leader(): LogReplica | undefined {
    const replicas = this.#hub.nodes.flatMap((node) => replicaOn(node, LOG) ?? []);
    return replicas.find(({ condition }) => condition.writes === 0);
  }

  #softPositions(): unknown {
    return this.#hub.nodes.map(({ node, features }) => node && features!.softPositions.positions(10));
  }

  /** The offset at the hub up to which the mirror has committed. */
  #mirrored(): number | undefined {
    const replica = replicaOn(this.#shop.nodes[0]!, LOG);
    return replica === null ? undefined : currentOf(replica.state.modules, MIRROR)?.next;
  }

  #startHub(node: SimNode): void {
    const { stage } = this;
    const watcher = { hubHas: (): void => {}, hubRefuses: (): boolean => false };
    const upstream = new HubUpstream(stage, this.#shop, node.process!, watcher);
    const names = { name: 'shop', log: LOG, target: 'shop', deadLetterLog: defaultDeadLetterLog('shop') };
    const prng = stage.prng.fork();
    const forwards = new Forwards({
      node: node.node!,
      service: node.service!,
      // Like a local forward, it leaves the creation of its source to the administrator.
      forwards: [{ settings: { ...FORWARD_DEFAULTS, ...names, isLocal: true }, upstream }],
      engine: ENGINE,
      random: () => prng.next32() / 2 ** 32,
    });
    this.#forwards.get(node)?.upstream.close();
    this.#forwards.set(node, { forwards, upstream });
    this.#brokers.set(node, startBroker(node, 65_536));
  }

  #startMirror(node: SimNode): void {
    const watcher = { isCut: (): boolean => this.#isLinkCut, reported: (): void => {} };
    const link = new HubLink(this.stage, this.#hub, node.process!, watcher);
    const source = { sourceLog: LOG, url: `sidelog://hub/${LOG}`, upstream: link };
    const settings = { log: LOG, ...source, followsReplaced: false, position: null, copiesPositions: false };
    this.#mirror?.link.close();
    this.#mirror = { mirrors: new Mirrors(node.service!, node.features!, [settings]), link };
  }
}

type Received = Pick<AppReader, 'name' | 'received'>;
