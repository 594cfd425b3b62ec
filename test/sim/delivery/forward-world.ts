// A world with forwards: an edge delivers one log to a hub and to an HTTP endpoint. Edge and hub are each a
// node or a cluster with faults of its own. Then the faults end, the backlog must drain, and after a power cut
// of both every record must be accounted for.
import type { ForwardStatus } from '../../../src/wire/forwards/described-forwards.ts';
import { ENGINE } from '../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../src/features/forwards/forwards.ts';
import { defaultDeadLetterLog, FORWARD_DEFAULTS } from '../../../src/features/forwards/settings.ts';
import { FORWARDS } from '../../../src/replica/modules/forwards/forwards.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import { demand } from '../core/failure.ts';
import type { SimProcess } from '../node/process.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { WorldResult } from '../world.ts';
import { App } from './app.ts';
import { backUpSometimes } from './backups.ts';
import { Deliveries } from './deliveries.ts';
import { Endpoint } from './endpoint.ts';
import { Feeder } from './feeder.ts';
import { HUB_LOG, HubUpstream } from './hub-upstream.ts';
import { ADMIN, Installation, Stage } from './stage.ts';

const LOG = 'orders';
const NAMES = ['hub', 'hook'] as const;
const LOOK_MS = 70;
/** A process that was killed or paused does not answer. */
const ANSWER_MS = 3000;

interface Engine {
  readonly forwards: Forwards;
  readonly process: SimProcess;
  readonly toHub: HubUpstream;
}

export class ForwardWorld {
  readonly scheduler;
  readonly stage: Stage;
  readonly edge: Installation;
  readonly endpoint: Endpoint;
  readonly feeder: Feeder;
  readonly #hub: Installation;
  readonly #deliveries: Deliveries;
  readonly #engines = new Map<SimNode, Engine>();
  readonly #hook: { readonly joinRecords: number; readonly parallel: number };

  /** Without `size` the seed says how many nodes the edge and the hub have. */
  constructor(seed: number, lines: ((line: string) => void) | null, size?: 1 | 3) {
    const stage = new Stage(seed, lines);
    const { prng } = stage;
    this.stage = stage;
    this.scheduler = stage.scheduler;
    this.edge = new Installation(stage, 'e', size ?? prng.pick([1, 3]));
    this.#hub = new Installation(stage, 'h', size ?? prng.pick([1, 1, 3]));
    this.endpoint = new Endpoint(stage, (offset) => offset % 59 === 17);
    this.feeder = new Feeder(stage, this.edge, LOG);
    this.#deliveries = new Deliveries(this.feeder, this.endpoint);
    this.#hook = { joinRecords: prng.pick([1, 8, 100]), parallel: prng.pick([1, 1, 4]) };
    this.edge.onUp = (node) => this.#startForwards(node);
    this.edge.onSettled = (node) => void this.#engines.get(node)!.forwards.begin();
    this.edge.onClosing = (node) => this.#engines.get(node)!.forwards.stop();
    this.edge.onLogged = (text) => this.#guard(() => this.#deliveries.checkText(text));
  }

  run(): Promise<WorldResult> {
    return this.stage.run(async () => {
      const { stage, feeder } = this;
      await this.setUp();
      const feeding = feeder.run();
      if (stage.prng.chance(0.3)) void feeder.trimSometimes();
      void this.endpoint.changeMoods(() => feeder.isStopping);
      void this.#look();
      void backUpSometimes(stage, this.edge, LOG, ({ modules }) =>
        modules
          .of(FORWARDS)
          .list()
          .map(({ name, letters }) => [defaultDeadLetterLog(name), letters]),
      );
      for (const name of NAMES) void this.#keepAsking(name);
      if (stage.prng.chance(0.4)) this.#deliveries.hubRefusesEvery = 23;
      if (stage.prng.chance(0.8)) for (const name of NAMES) void this.#retrySometimes(name);
      for (const site of [this.edge, this.#hub]) site.beginFaults();
      await stage.pass(stage.options.seconds);
      await this.finish(feeding);
    });
  }

  async setUp(): Promise<void> {
    const { stage, edge } = this;
    for (const site of [edge, this.#hub]) site.start();
    await stage.finish(
      new App(stage, 'hub admin', this.#hub.nodes).create(HUB_LOG),
      () => 'the hub has no log',
    );
    const positions = this.#insist((forwards) => forwards.ensurePositions(LOG).then(() => true));
    await stage.finish(positions, () => 'the forwards have no positions');
  }

  /** Ends the faults, lets the forwards drain, and compares. */
  async finish(feeding: Promise<void>): Promise<void> {
    const { stage, edge } = this;
    for (const site of [edge, this.#hub]) site.heal();
    this.feeder.isStopping = true;
    await stage.finish(feeding, () => 'the feeder did not come to rest');
    for (const name of NAMES) await this.#drain(name);
    for (const name of NAMES)
      await stage.finish(this.#retryAndWait(name), () => `the letters of ${name} are not sent`);
    const storedAtWait = new Set(this.endpoint.stored);
    for (const site of [edge, this.#hub]) site.cutPower();
    const [toHub, toHook] = [await this.#drain('hub'), await this.#drain('hook')];
    const read = ({ nodes }: Installation, log: string) =>
      stage.finish(new App(stage, 'reader', nodes).readAll(log), () => `${log} could not be read`);
    const records = await read(this.#hub, HUB_LOG);
    stage.counters.recordsRead = records.length + this.endpoint.stored.size;
    this.#deliveries.finishHub(toHub, records, await read(edge, toHub.deadLetterLog));
    this.#deliveries.finishEndpoint(
      toHook,
      await read(edge, toHook.deadLetterLog),
      this.#hook.parallel === 1,
      storedAtWait,
    );
  }

  #startForwards(node: SimNode): void {
    const { stage } = this;
    const process = node.process!;
    const settingsOf = (name: string) => {
      const names = { name, log: LOG, target: name, deadLetterLog: defaultDeadLetterLog(name) };
      return { ...FORWARD_DEFAULTS, ...names, budgetBytes: 1 << 24 };
    };
    const toHub = new HubUpstream(stage, this.#hub, process, this.#deliveries);
    const toHook = this.endpoint.upstreamFor(process, this.#hook.joinRecords > 1);
    const list = [
      { settings: settingsOf('hub'), upstream: toHub },
      { settings: { ...settingsOf('hook'), ...this.#hook }, upstream: toHook },
    ];
    const prng = stage.prng.fork();
    const random = () => prng.next32() / 2 ** 32;
    const forwards = new Forwards({
      node: node.node!,
      service: node.service!,
      forwards: list,
      engine: ENGINE,
      random,
    });
    this.#engines.get(node)?.toHub.close();
    this.#engines.set(node, { forwards, process, toHub });
  }

  /** What the metrics of each node say, deposed leaders included. */
  async #look(): Promise<void> {
    for (;;) {
      await this.stage.sleep(LOOK_MS);
      for (const { forwards, process } of this.#engines.values()) {
        if (process.alive) for (const status of forwards.local()) this.#deliveries.checkStatus(status, 0);
      }
    }
  }

  async #keepAsking(name: string): Promise<void> {
    for (;;) {
      await this.#status(name);
      await this.#wait(name, 300);
    }
  }

  async #retrySometimes(name: string): Promise<void> {
    const { stage, feeder } = this;
    while (!feeder.isStopping) {
      await stage.sleep(stage.prng.between(100, 3000));
      const choice = { limit: stage.prng.pick([1, 5, undefined]) };
      await this.#insist(async (forwards) => feeder.isStopping || forwards.retryDead(ADMIN, name, choice));
    }
  }

  async #retryAndWait(name: string): Promise<void> {
    await this.#insist((forwards) => forwards.retryDead(ADMIN, name, {}));
    while (!(await this.#wait(name, 1000)));
  }

  async #status(name: string): Promise<ForwardStatus> {
    const { acked } = this.feeder;
    const status = await this.#insist((forwards) => forwards.status(ADMIN, name));
    this.#deliveries.checkStatus(status, acked);
    return status;
  }

  async #wait(name: string, timeoutMs: number): Promise<boolean> {
    const { acked } = this.feeder;
    const { isDone } = await this.#insist((forwards) => forwards.wait(ADMIN, name, { timeoutMs }));
    const reached = this.#deliveries.reached(name);
    demand(!isDone || reached >= acked, 'lag', () => `the wait for ${name} ends at ${reached} of ${acked}`);
    return isDone;
  }

  #drain(name: string): Promise<ForwardStatus> {
    let last: ForwardStatus | null = null;
    const watch = async () => {
      while (last?.state !== 'idle' || !(await this.#wait(name, 1000))) last = await this.#status(name);
      return this.#status(name);
    };
    return this.stage.finish(watch(), () => `${JSON.stringify(last)} did not drain`);
  }

  /** Asks one node after the other until one answers. */
  async #insist<T>(ask: (forwards: Forwards) => Promise<T>): Promise<T> {
    const { stage } = this;
    for (;;) {
      await stage.sleep(stage.prng.between(20, 200));
      const node = stage.prng.pick(this.edge.nodes);
      const engine = this.#engines.get(node);
      if (engine === undefined || !engine.process.alive || !engine.process.awake || node.stopping) continue;
      const refused = (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        this.#deliveries.checkText(error.message);
        stage.say(`${node.name} refuses: ${error.message}`);
      };
      const answer = await Promise.race([ask(engine.forwards).catch(refused), stage.sleep(ANSWER_MS)]);
      if (answer !== undefined) return answer;
    }
  }

  #guard(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.stage.failed(error);
    }
  }
}
