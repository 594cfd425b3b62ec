// A single node with Kafka topics changes its build after power cuts, so each build replays the other's write journal.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BusyLogs, hasReplayed } from '../crash/busy-logs.mjs';
import { cutPowerUnderLoad } from '../crash/journaled.ts';
import { ClusterNode } from '../support/cluster.ts';
import { endAll, freeAddress, skipUnless, until } from '../support/sidecar.ts';
import { isLatest, testEachRelease } from './release.ts';
import { hasClients, startNode, upgradeAndRollBack } from './kafka-topics/rollouts.ts';

const test = suite('releases/kafka-topics-node');
test.after.each(endAll);

testEachRelease(
  test,
  'topics and running groups survive an upgrade and a rollback that each replay a write journal',
  async (release) => {
    if (!hasClients() || !skipUnless(process.platform === 'linux', 'the write journal needs Linux')) return;
    const node = new ClusterNode('n1', await freeAddress(), []);
    await startNode(node, release);
    // The journal starts only when many logs are busy.
    const logs = new BusyLogs(32);
    await logs.create(node.server.port);
    await upgradeAndRollBack(release, [node], async (_, build) => {
      await cutPowerUnderLoad(node.server, logs);
      await startNode(node, build);
      await until(() => hasReplayed(node.server.output.stderr));
      assert.is(await logs.countLost(node.server.port), 0);
      await logs.adopt(node.server.port);
    });
  },
  isLatest,
);

test.run();
