// Takes nodes from a release to this build, back, and forward again, and then raises their active version.
import { existsSync } from 'node:fs';
import * as assert from 'uvu/assert';
import { secondsSince } from '../../external/kafka/faults/drivers.ts';
import { hasKcat } from '../../external/kafka/faults/kcat.ts';
import { PYTHON } from '../../external/kafka/programs.mjs';
import type { ClusterNode } from '../../support/cluster.ts';
import { skipUnless, until } from '../../support/sidecar.ts';
import { WAIT_MS } from '../mixed-load/loops.ts';
import { current, withClient } from '../release.ts';
import { activeVersionAt, upgrade } from '../versions.ts';
import { TopicLoad } from './load.ts';

export type Build = typeof current;

export const hasClients = (): boolean =>
  hasKcat() && skipUnless(existsSync(PYTHON), 'confluent-kafka is missing; .ci/long fetches it');

export function startNode(node: ClusterNode, { program }: Build): Promise<unknown> {
  node.options = { program };
  return node.start(['--kafka']);
}

/** The nodes must be running the release. `replace` restarts one node with a build. */
export async function upgradeAndRollBack(
  release: Build,
  nodes: ClusterNode[],
  replace: (node: ClusterNode, build: Build) => Promise<void>,
): Promise<void> {
  const addresses = nodes.map(({ address }) => address);
  await withClient(current, addresses, async (client) => {
    const load = new TopicLoad(addresses, client);
    try {
      await load.start();
      await load.untilCommittedAndCompacted();
      for (const build of [current, release, current]) {
        for (const node of nodes) {
          await replace(node, build);
          await load.loops.advance();
          console.log(
            `# ${node.name} runs ${build === current ? 'this build' : 'the release'} after ${secondsSince(0)}`,
          );
        }
        await load.untilCommittedAndCompacted();
      }
      assert.is(await activeVersionAt(addresses[0]), release.activeVersion);
      // The command is refused until the catalog knows the last node's build.
      await until(async () => (await upgrade(addresses[0], '--yes')).code === 0, WAIT_MS);
      await until(async () => (await activeVersionAt(addresses[0])) === current.activeVersion, WAIT_MS);
      await load.untilCommittedAndCompacted();
      await replace(nodes[0]!, current);
      await load.loops.advance();
      await load.check();
    } finally {
      await load.close();
    }
  });
  await Promise.all(nodes.map((node) => node.end()));
  for (const { dataDir } of nodes) await current.command(['verify', '--data-dir', dataDir]);
}
