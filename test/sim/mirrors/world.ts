// A gateway mirrors a table, and a plain log or a topic, from a hub. Each is a node or a cluster with its own faults,
// and outages of the link outlast the table's retention. The copies are compared after a power cut of the gateway.
import { Mirrors } from '../../../src/features/mirrors/mirrors.ts';
import { mirrorStatus } from '../../../src/features/mirrors/status.ts';
import { MIRROR, type Progress } from '../../../src/replica/modules/mirror.ts';
import { currentOf } from '../../../src/replica/modules/whole-state.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import { fetchRequest, fetchResponse } from '../../../src/wire/messages.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import { MIRROR_ROLE } from '../../../src/wire/operations/mirrors.ts';
import { ADD_PARTITIONS, CREATE_TOPIC, PartitionAction } from '../../../src/wire/operations/topics.ts';
import { From, Op } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import { ADMIN, Installation, Stage } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { WorldResult } from '../world.ts';
import { HubLink } from './link.ts';
import { PlainLog } from './plain.ts';
import { invoke } from './requests.ts';
import { TABLE, Table } from './table.ts';

const EVENTS = 'events';
const FAULT_SECONDS = 60;
/** The keys of a sweep need several rounds, and the table start moves often. */
const LIMITS = { tableBytes: 4096, windowBytes: 16_384, moveRecordsMin: 50 };

export class MirrorWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #hub: Installation;
  readonly #gateway: Installation;
  readonly #engines = new Map<SimNode, { mirrors: Mirrors; links: HubLink[] }>();
  #cutUntilMs = 0;
  #hasFaults = false;
  #cutsNextLoad = false;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#hub = new Installation(stage, 'h', stage.prng.pick([1, 1, 3]));
    this.#gateway = new Installation(stage, 'g', stage.prng.pick([1, 3]));
    this.#hub.onUp = ({ features }) => Object.assign(features!.compaction.limits, LIMITS);
    this.#gateway.onUp = (node) => this.#attach(node);
    this.#gateway.onSettled = (node) => this.#engines.get(node)!.mirrors.begin();
    this.#gateway.onClosing = (node) => this.#engines.get(node)!.mirrors.stop();
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, sites] = [this.#stage, [this.#hub, this.#gateway]];
    const { prng } = stage;
    for (const site of sites) site.start();
    const [hub, gateway] = [
      new App(stage, 'writer', this.#hub.nodes),
      new App(stage, 'shop', this.#gateway.nodes),
    ];
    const isTopic = stage.options.seed % 3 === 0;
    const plain = new PlainLog(stage, isTopic ? `${EVENTS}.p1` : EVENTS, hub, gateway);
    const table = new Table(stage, hub, gateway);
    const creations = [isTopic ? this.#createTopic() : hub.create(EVENTS), table.create(prng.pick([3, 40]))];
    await stage.finish(Promise.all(creations), () => 'the hub has no logs');
    await this.#untilCurrent(plain.log);

    this.#hasFaults = true;
    for (const site of sites) site.beginFaults();
    const work = [
      this.#repeat(150, () => plain.write()),
      this.#repeat(500, () => plain.useLocally()),
      this.#repeat(200, () => table.write()),
      this.#repeat(1500, () => table.watch()),
      isTopic && stage.sleep(prng.between(0, 40_000)).then(() => this.#grow(PartitionAction.GROW, 3)),
      stage.options.seed % 4 === 1 && this.#promote(gateway, plain),
    ];
    await stage.pass(FAULT_SECONDS);
    this.#hasFaults = false;
    for (const site of sites) site.heal();
    await stage.finish(Promise.all(work), () => 'the clients did not finish');
    await this.#untilCurrent(plain.log);
    this.#gateway.cutPower();
    await this.#untilCurrent(TABLE);
    if (isTopic && !plain.mayBePromoted) await this.#untilCurrent(`${EVENTS}.p2`);
    const progress = await this.#untilCurrent(plain.log);
    demand(plain.mayBePromoted || progress.next === plain.end, 'lag', () => `current at ${progress.next}`);
    await stage.finish(Promise.all([plain.check(progress), table.check()]), () => 'the logs were not read');
    for (const includesLoad of [false, true]) await this.#compactDuringLoad(table, includesLoad);
    await stage.finish(table.checkReplacement(), () => 'the table was not replaced');
  }

  async #compactDuringLoad(table: Table, includesLoad: boolean): Promise<void> {
    const stage = this.#stage;
    const cutLink = (): void => {
      this.#cutUntilMs = Infinity;
    };
    await stage.finish(table.overtake(cutLink), () => 'the mirror was not overtaken');
    [this.#cutUntilMs, this.#cutsNextLoad] = [0, true];
    await stage.pass(40, () => this.#cutUntilMs === Infinity);
    await stage.finish(table.compactMirror(includesLoad), () => 'the mirror was not compacted');
    [this.#cutUntilMs, this.#cutsNextLoad] = [0, false];
    await this.#untilCurrent(TABLE);
    await stage.finish(table.check(), () => 'the table was not read');
  }

  #attach(node: SimNode): void {
    const reported = (log: string, offset: number): void => {
      const next = progressOf(node, log)?.next ?? Infinity;
      demand(offset <= next, 'positions', () => `${log} reports ${offset}, but has committed ${next}`);
    };
    const settings = [EVENTS, TABLE].map((log) => ({
      log,
      sourceLog: log,
      url: `sidelog://hub/${log}`,
      upstream: new HubLink(this.#stage, this.#hub, node.process!, { isCut: () => this.#isCut(), reported }),
      followsReplaced: false,
      position: 'shop',
      copiesPositions: log === EVENTS,
    }));
    for (const link of this.#engines.get(node)?.links ?? []) link.close();
    node.features!.limits = LIMITS;
    const mirrors = new Mirrors(node.service!, node.features!, settings);
    this.#engines.set(node, { mirrors, links: settings.map(({ upstream }) => upstream) });
  }

  /** An outage begins at a request, and more often during a load, which is otherwise too short to be hit. */
  #isCut(): boolean {
    const { prng, nowMs } = this.#stage;
    const isLoading = this.#gateway.nodes.some((node) => {
      const progress = progressOf(node, TABLE);
      return progress !== null && progress.loadEnd > 0 && progress.next > progress.sourceBase;
    });
    if (this.#hasFaults && nowMs >= this.#cutUntilMs && prng.chance(isLoading ? 0.05 : 0.004))
      this.#cutUntilMs = nowMs + prng.pick([1, 1500, 6000]);
    if (this.#cutsNextLoad && isLoading) this.#cutUntilMs = Infinity;
    return nowMs < this.#cutUntilMs;
  }

  async #repeat(pauseMsMax: number, step: () => Promise<void>): Promise<void> {
    for (; this.#hasFaults; await this.#stage.sleep(this.#stage.prng.between(1, pauseMsMax))) await step();
  }

  async #promote(gateway: App, plain: PlainLog): Promise<void> {
    await this.#stage.sleep(this.#stage.prng.between(10_000, 50_000));
    plain.mayBePromoted = true;
    await invoke(gateway, MIRROR_ROLE, { log: EVENTS, promotes: 1 });
    await plain.promoted();
    void this.#keepOpen(gateway, plain.log);
  }

  /** Status omits a promoted log once it is closed. */
  async #keepOpen(gateway: App, log: string): Promise<void> {
    const request = { log, from: From.NEXT, flags: 0, value: 0, positionName: '', minBytes: 1, maxBytes: 1 };
    for (;;) await gateway.get(Op.FETCH, fetchRequest, { ...request, maxWaitMs: 10_000 }, fetchResponse);
  }

  async #createTopic(): Promise<void> {
    await this.#atHub(CREATE_TOPIC, { ...DEFAULT_SETTINGS, log: EVENTS, partitions: 2, declared: null });
    await this.#grow(PartitionAction.FINISH, 2);
  }

  #grow(action: PartitionAction, value: number): Promise<void> {
    return this.#atHub(ADD_PARTITIONS, { log: EVENTS, action, value });
  }

  /** Repeats an op that connections cannot send. */
  async #atHub<Q>(operation: Operation<Q, object>, fields: Q): Promise<void> {
    const stage = this.#stage;
    let isDone = false;
    for (; !isDone; await stage.sleep(1000)) {
      const { process, service, node } = stage.prng.pick(this.#hub.nodes);
      if (node === null) continue;
      process?.later(0, async () => {
        const result = await service!
          .open(ADMIN)
          .invoke(operation, fields)
          .catch((error: ProtocolError) => error);
        if (result instanceof ProtocolError) stage.say(`the hub's topic: ${result.message}`);
        else isDone = true;
      });
    }
  }

  /** Waits until a node's status has shown for three seconds that the log is current or promoted. */
  async #untilCurrent(log: string): Promise<Progress> {
    const rows = () =>
      [...this.#engines].flatMap(([node, { mirrors }]) =>
        (node.node ? mirrorStatus(node.node, mirrors) : []).flatMap((row) =>
          row.log === log ? { node, row } : [],
        ),
      );
    const wait = async (): Promise<Progress> => {
      for (let streak = 0; ; await this.#stage.sleep(500)) {
        const found = rows().find(
          ({ row }) => row.state === 'promoted' || (row.state === 'following' && !row.behind),
        );
        streak = found === undefined ? 0 : streak + 1;
        if (streak > 6) return progressOf(found!.node, log)!;
      }
    };
    return this.#stage.finish(
      wait(),
      () => `${log} is not current: ${JSON.stringify(rows().map(({ row }) => row))}`,
    );
  }
}

function progressOf({ node }: SimNode, log: string): Progress | null {
  const replica = node?.directory.find(log)?.here?.replica;
  return replica ? currentOf(replica.state.modules, MIRROR) : null;
}
