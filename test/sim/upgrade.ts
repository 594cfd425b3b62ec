// `--upgrade`: the cluster is founded by an old release, and each restart may install another one, until all nodes
// run this build. The releases are this code with their range of active versions, so the run checks the raise to the
// minimum (src/node/cluster/version.ts), and not the old formats.
import { CLUSTER_LOG } from '../../src/catalog/types.ts';
import { ACTIVE_VERSION_MIN, BUILD_VERSIONS, type VersionRange } from '../../src/node/active-version.ts';
import type { Prng } from '../support/prng.ts';
import { demand } from './core/failure.ts';
import { TraceKind } from './core/trace.ts';
import type { NemesisWorld } from './nemesis.ts';
import type { SimNode } from './node/sim-node.ts';

const OLD: VersionRange = { min: 1, max: 6 };
const PREVIOUS: VersionRange = { min: 1, max: ACTIVE_VERSION_MIN };
const RESTART_US_MAX = 3_000_000;
const RULE = 'upgrade';

export class Upgrade {
  readonly #world: NemesisWorld;
  readonly #prng: Prng;
  #isRolling = false;

  constructor(world: NemesisWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    for (const node of world.nodes) node.versions = OLD;
  }

  begin(): void {
    this.#isRolling = true;
    this.#restartLater();
  }

  #restartLater(): void {
    this.#world.scheduler.after(this.#prng.next(RESTART_US_MAX), () => {
      if (!this.#isRolling) return;
      const { nodes } = this.#world;
      const stopped = this.#prng.chance(0.2) ? nodes : [this.#prng.pick(nodes)];
      for (const node of stopped) node.stop();
      this.#restartLater();
    });
  }

  /** A node may skip the previous release, or go back to it. It never returns to the old one. */
  wentDown(node: SimNode): void {
    if (!this.#isRolling || (node.versions === OLD && this.#prng.chance(0.2))) return;
    node.versions = this.#prng.pick([PREVIOUS, BUILD_VERSIONS, BUILD_VERSIONS]);
    this.#world.trace.say(
      TraceKind.FAULT,
      `${node.name} gets a build for versions up to ${node.versions.max}`,
    );
  }

  /** Installs this build everywhere. `look` restarts the nodes that still run another. */
  finish(): void {
    this.#isRolling = false;
    for (const node of this.#world.nodes) node.versions = BUILD_VERSIONS;
  }

  /** Why the upgrade is not complete, or ''. */
  unfinished(): string {
    const late = this.#world.nodes.find(
      (one) => one.node?.context.versions !== BUILD_VERSIONS || !isStored(one),
    );
    return late === undefined ? '' : `${late.name} has not stored active version ${ACTIVE_VERSION_MIN}`;
  }

  #check(simNode: SimNode): void {
    const { name, node } = simNode;
    if (node === null) return;
    const { versions } = node.context;
    const { activeVersion, nodes } = node.cluster!.own.catalog;
    const tooOld = [...nodes.values()].find(
      (one) => one.standing !== 'removed' && one.activeVersionMax < activeVersion,
    );
    demand(
      tooOld === undefined,
      RULE,
      () => `version ${activeVersion} is active, although ${tooOld!.name} is too old`,
    );
    demand(activeVersion <= ACTIVE_VERSION_MIN, RULE, () => `version ${activeVersion} rules out a rollback`);
    if (isStored(simNode)) {
      const old = this.#world.nodes.find(
        (one) => one.node?.context.versions === OLD && nodes.has(one.nodeId),
      );
      demand(
        old === undefined,
        RULE,
        () => `${name} has stored the version while ${old!.name} runs the old release`,
      );
    } else if (versions === BUILD_VERSIONS) {
      this.#world.counters.ended('waiting for the raise', 0);
      const open = node.replicas.slots().find((slot) => slot.name !== CLUSTER_LOG && slot.replica !== null);
      demand(
        open === undefined,
        RULE,
        () => `${name} has opened ${open!.name} before it has stored the version`,
      );
      demand(
        node.cluster!.notReady !== null,
        RULE,
        () => `${name} is ready before it has stored the version`,
      );
    }
  }

  look(simNode: SimNode): void {
    this.#check(simNode);
    const versions = simNode.node?.context.versions ?? simNode.versions;
    if (!this.#isRolling && versions !== simNode.versions) simNode.stop();
  }
}

function isStored({ disk }: SimNode): boolean {
  const { activeVersion = 1 } = JSON.parse(disk.contents('node.json').toString()) as {
    activeVersion?: number;
  };
  return activeVersion >= ACTIVE_VERSION_MIN;
}
