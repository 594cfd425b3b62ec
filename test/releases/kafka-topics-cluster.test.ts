// A cluster with Kafka topics changes its build node by node, with clean shutdowns and kills in turn.
import { suite } from 'uvu';
import { TestCluster, transferLeader } from '../support/cluster.ts';
import { endAll } from '../support/sidecar.ts';
import { isLatest, testEachRelease, untilHealthy } from './release.ts';
import { hasClients, startNode, upgradeAndRollBack } from './kafka-topics/rollouts.ts';

const test = suite('releases/kafka-topics-cluster');
test.after.each(endAll);

testEachRelease(
  test,
  'topics and running groups survive a rolling upgrade and a rollback',
  async (release) => {
    if (!hasClients()) return;
    const cluster = await TestCluster.prepare(3);
    await Promise.all(cluster.nodes.map((node) => startNode(node, release)));
    await untilHealthy(cluster);
    let restartCount = 0;
    await upgradeAndRollBack(release, cluster.nodes, async (node, build) => {
      await node.end(restartCount++ % 2 === 0 ? 'SIGTERM' : 'SIGKILL');
      await startNode(node, build);
      await untilHealthy(cluster);
      // The restarted node leads every partition, so both builds lead and follow each other.
      await node.ask(async (client) => {
        const logs = await client.logs.list();
        await Promise.all(logs.map(({ log }) => transferLeader(client, log, node.name)));
      });
    });
  },
  isLatest,
);

test.run();
