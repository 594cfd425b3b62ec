// The features of release 0.11 go through an upgrade from 0.10, a rollback, another upgrade and "upgrade finalize".
import { suite } from 'uvu';
import { ClusterNode, TestCluster } from '../support/cluster.ts';
import { endAll, freeAddress, serve } from '../support/sidecar.ts';
import { testEachRelease } from './release.ts';
import type { Feature } from './version-10/feature.ts';
import { DeletedGroups, Tasks } from './version-10/jobs.ts';
import { KafkaForward, KafkaGroups } from './version-10/kafka.ts';
import { Rollout } from './version-10/rollout.ts';
import { EvictedProducers, IdempotencyKeys } from './version-10/senders.ts';
import { MirrorSoftPosition, Promotion } from './version-10/standby.ts';

const test = suite('releases/version-10');
test.after.each(endAll);

/** FEATURES selects features by the names of their classes, and NODES a deployment by its size. */
const { FEATURES, NODES = '1,3' } = process.env;

async function createFeatures(): Promise<Feature[]> {
  const kafka = await serve({ args: ['--kafka'] });
  return [
    new IdempotencyKeys(),
    new EvictedProducers(),
    new DeletedGroups(),
    new Tasks(),
    new KafkaGroups(),
    new KafkaForward(kafka.address),
    new MirrorSoftPosition(),
    new Promotion(),
  ].filter((feature) => FEATURES?.split(',').includes(feature.constructor.name) ?? true);
}

for (const count of NODES.split(',').map(Number)) {
  testEachRelease(
    test,
    `${count === 1 ? 'a single node' : 'a cluster'} can roll back until "upgrade finalize", and then has every feature`,
    async (release) => {
      const single = new ClusterNode('n1', await freeAddress(), []);
      const nodes = count === 1 ? [single] : (await TestCluster.prepare(count)).nodes;
      await Rollout.run(release, nodes, await createFeatures());
    },
    ({ version }) => version === '0.10.0',
  );
}

test.run();
