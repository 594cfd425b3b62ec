// Takes nodes and their standby from a release to this build, back, and forward again, and then finalizes the upgrade.
import * as assert from 'uvu/assert';
import type { Client } from '../../../src/client/client.ts';
import { mirrorFlags } from '../../features/mirrors/support.ts';
import { ClusterNode, transferLeader } from '../../support/cluster.ts';
import { freeAddress, until } from '../../support/sidecar.ts';
import { type Build, current, untilHealthy, withClient } from '../release.ts';
import { activeVersionAt, upgrade } from '../versions.ts';
import { type Deployment, type Feature, WAIT_MS } from './feature.ts';

export class Rollout implements Deployment {
  readonly addresses: readonly string[];
  readonly standby: ClusterNode;
  client!: Client;
  leader: Build;
  readonly #release: Build;
  readonly #nodes: readonly ClusterNode[];
  readonly #features: readonly Feature[];

  /** The nodes must not be running. */
  static async run(
    release: Build,
    nodes: readonly ClusterNode[],
    features: readonly Feature[],
  ): Promise<void> {
    const standby = new ClusterNode('standby', await freeAddress(), []);
    await new Rollout(release, nodes, standby, features).#run();
  }

  private constructor(
    release: Build,
    nodes: readonly ClusterNode[],
    standby: ClusterNode,
    features: readonly Feature[],
  ) {
    this.addresses = nodes.map(({ address }) => address);
    this.standby = standby;
    this.leader = release;
    this.#release = release;
    this.#nodes = nodes;
    this.#features = features;
  }

  startStandby(): Promise<unknown> {
    const logs = this.#features.flatMap(({ mirroredLogs = [] }) => mirroredLogs);
    this.standby.options = { program: this.leader.program };
    return this.standby.start(logs.flatMap((log) => mirrorFlags(this.addresses.join(), log)));
  }

  async #run(): Promise<void> {
    const all = [...this.#nodes, this.standby];
    await this.#startNodes(this.#nodes);
    await this.#forEachFeature('create');
    await this.startStandby();
    await this.#forEachFeature('useBeforeFinalize');
    for (const build of [current, this.#release, current]) await this.#rollTo(build);

    await finalize(this.#nodes);
    await finalize([this.standby]);
    await this.#forEachFeature('useAfterFinalize');
    await Promise.all(all.map((node) => node.end('SIGKILL')));
    await Promise.all([this.#startNodes(this.#nodes), this.startStandby()]);
    await this.#forEachFeature('check');
    await Promise.all(all.map((node) => node.end()));
    for (const { dataDir } of all) await current.command(['verify', '--data-dir', dataDir]);
  }

  /** Each restarted node becomes the leader, so that each build also follows the other. */
  async #rollTo(build: Build): Promise<void> {
    this.leader = build;
    for (const node of this.#nodes) {
      await this.#stop(node);
      await this.#startNodes([node]);
      if (this.#nodes.length > 1) await node.ask((client) => this.#moveLeadership(client, node));
      if (node === this.#nodes.at(-1)) await this.#stop(this.standby).then(() => this.startStandby());
      await this.#forEachFeature('useBeforeFinalize');
      assert.is(await activeVersionAt(node.address), this.#release.activeVersion);
    }
  }

  /** The first node is killed, so that its next build replays the entries. The others leave snapshots. */
  async #stop(node: ClusterNode): Promise<void> {
    await this.#untilHealthy();
    if (node === this.#nodes[0]) return void (await node.end('SIGKILL'));
    assert.is(await node.end(), 0);
    await this.leader.command(['verify', '--data-dir', node.dataDir]);
  }

  async #startNodes(nodes: readonly ClusterNode[]): Promise<void> {
    const flags = this.leader === current ? this.#features.flatMap(({ newFlags = [] }) => newFlags) : [];
    for (const node of nodes) node.options = { program: this.leader.program };
    await Promise.all(nodes.map((node) => node.start(['--kafka', ...flags])));
    await this.#untilHealthy();
  }

  async #moveLeadership(client: Client, { name }: ClusterNode): Promise<void> {
    const logs = this.#features.flatMap((feature) => feature.logs);
    await Promise.all(logs.map((log) => transferLeader(client, log, name)));
  }

  async #untilHealthy(): Promise<void> {
    if (this.#nodes.length > 1) await untilHealthy({ nodes: this.#nodes });
  }

  #forEachFeature(step: 'create' | 'useBeforeFinalize' | 'useAfterFinalize' | 'check'): Promise<void> {
    return withClient(current, this.addresses, async (client: Client) => {
      this.client = client;
      for (const feature of this.#features) {
        await feature[step](this).catch((error: Error) => {
          const build = this.leader === current ? 'this build' : 'the release';
          console.log(`# ${feature.constructor.name}.${step} has failed while ${build} was leading`);
          throw error;
        });
      }
    });
  }
}

async function finalize(nodes: readonly ClusterNode[]): Promise<void> {
  // The command is refused until the catalog knows the last node's build.
  await until(async () => (await upgrade(nodes[0]!.address, '--yes')).code === 0, WAIT_MS);
  for (const { address } of nodes) {
    await until(async () => (await activeVersionAt(address)) === current.activeVersion, WAIT_MS);
  }
}
