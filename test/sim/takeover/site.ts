// One installation of a takeover, with mirrors and perhaps a forward that the operator can point at another one.
import { ENGINE } from '../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../src/features/forwards/forwards.ts';
import { defaultDeadLetterLog, FORWARD_DEFAULTS } from '../../../src/features/forwards/settings.ts';
import { Mirrors } from '../../../src/features/mirrors/mirrors.ts';
import { mirrorStatus } from '../../../src/features/mirrors/status.ts';
import type { MirrorSettings } from '../../../src/features/mirrors/task.ts';
import type { ForwardStatus } from '../../../src/wire/forwards/described-forwards.ts';
import type { MirrorStatus } from '../../../src/wire/statistics.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import { HubUpstream } from '../delivery/hub-upstream.ts';
import { Installation, type Stage } from '../delivery/stage.ts';
import { HubLink } from '../mirrors/link.ts';
import type { SimNode } from '../node/sim-node.ts';

export const SALES = 'sales';
const HOUR_MS = 3_600_000;

type Wanted = Pick<MirrorSettings, 'log' | 'followsReplaced' | 'position' | 'copiesPositions'>;

interface Engines {
  readonly mirrors: Mirrors;
  readonly forwards: Forwards | null;
  readonly links: readonly { close(): void }[];
}

export class Site {
  readonly name: string;
  readonly installation: Installation;
  readonly app: App;
  /** The site that the next process connects to. */
  source: Site | null = null;
  /** Whether the mirrors cannot reach their source. */
  isCut = false;
  readonly #stage: Stage;
  readonly #wanted: readonly Wanted[];
  readonly #hasForward: boolean;
  readonly #engines = new Map<SimNode, Engines>();
  /** The monotonic times at which the mirrors got responses from their source. */
  readonly #responseTimesMs: number[] = [];

  constructor(stage: Stage, name: string, nodeCount: number, wanted: readonly Wanted[], hasForward = false) {
    this.name = name;
    this.#stage = stage;
    this.#wanted = wanted;
    this.#hasForward = hasForward;
    const installation = new Installation(stage, `${name}-`, nodeCount);
    this.installation = installation;
    this.app = new App(stage, `${name} app`, installation.nodes);
    const errorMs = stage.prng.pick([0, 0, -3 * HOUR_MS, 8 * HOUR_MS]);
    for (const { clock } of installation.nodes) clock.jumpWall(errorMs);
    installation.onUp = (node) => this.#attach(node);
    installation.onSettled = (node) => {
      const { mirrors, forwards } = this.#engines.get(node)!;
      mirrors.begin();
      void forwards?.begin();
    };
    installation.onClosing = (node) => {
      const { mirrors, forwards } = this.#engines.get(node)!;
      mirrors.stop();
      forwards?.stop();
    };
  }

  /** Restarts the site with the settings for another source. */
  pointAt(source: Site): void {
    this.#stage.say(`${this.name} is pointed at ${source.name}`);
    this.installation.cutPower();
    [this.source, this.isCut] = [source, false];
  }

  /** Returns the leader's row, or any other. */
  mirror(log: string): MirrorStatus | undefined {
    const rows = [...this.#engines].flatMap(([{ node }, { mirrors }]) =>
      node ? mirrorStatus(node, mirrors) : [],
    );
    const own = rows.filter((row) => row.log === log);
    return own.find(({ state }) => state !== 'standby') ?? own[0];
  }

  forward(): ForwardStatus | undefined {
    return [...this.#engines].flatMap(([{ node }, { forwards }]) => (node && forwards?.local()) || [])[0];
  }

  /** Checks for as long as the run lasts that a mirror without its source gets staler, whatever the wall clock does. */
  async watchStaleness(log: string): Promise<void> {
    const [machine] = this.installation.nodes;
    for (let last: { term: string; currentMs: number } | null = null; ; await this.#stage.sleep(400)) {
      const row = this.mirror(log);
      const replica = machine!.node?.directory.find(log)?.here?.replica;
      if (!replica || !this.isCut || row?.state !== 'retrying' || row.staleMs === null) {
        last = null;
        continue;
      }
      const term = `${machine!.process!.name} ${replica.group.term}`;
      const currentMs = replica.context.clock.monotonicMs() - row.staleMs;
      const gainMs = last?.term === term ? currentMs - last.currentMs : 0;
      // A response from before the cut counts only when a stalled disk has stored it.
      const isExplained = gainMs < 2 || this.#responseTimesMs.some((ms) => Math.abs(ms - currentMs) < 2);
      demand(
        isExplained,
        'staleness',
        () => `${this.name} became fresher by ${gainMs} ms without its source`,
      );
      last = { term, currentMs };
    }
  }

  #attach(node: SimNode): void {
    const [stage, { source }, process] = [this.#stage, this, node.process!];
    for (const link of this.#engines.get(node)?.links ?? []) link.close();
    const responded = (): void => void this.#responseTimesMs.push(node.clock.monotonicMs());
    const watcher = { isCut: () => this.isCut, reported: () => {}, responded };
    const settings = this.#wanted.map((wanted) => ({
      ...wanted,
      sourceLog: wanted.log,
      url: `sidelog://${source!.name}/${wanted.log}`,
      upstream: new HubLink(stage, source!.installation, process, watcher),
    }));
    const mirrors = new Mirrors(node.service!, node.features!, settings);
    const links: Engines['links'] = settings.map(({ upstream }) => upstream);
    if (!this.#hasForward) return void this.#engines.set(node, { mirrors, forwards: null, links });
    const upstream = new HubUpstream(stage, source!.installation, process, {
      hubHas() {},
      hubRefuses: () => false,
    });
    const names = {
      name: SALES,
      log: SALES,
      target: source!.name,
      deadLetterLog: defaultDeadLetterLog(SALES),
    };
    const prng = stage.prng.fork();
    const forwards = new Forwards({
      node: node.node!,
      service: node.service!,
      forwards: [{ settings: { ...FORWARD_DEFAULTS, ...names, budgetBytes: 1 << 24 }, upstream }],
      engine: ENGINE,
      random: () => prng.next32() / 2 ** 32,
    });
    this.#engines.set(node, { mirrors, forwards, links: [...links, upstream] });
  }
}
