// Consumer groups of real clients read through a rolling upgrade from the last release in which groups use leases,
// and then through `sidelog upgrade finalize`, which gives them a coordinator.
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import { COORDINATOR_VERSION } from '../../../../src/wire/operations/kafka-offsets.ts';
import { current, testEachRelease } from '../../../releases/release.ts';
import { endAll, until } from '../../../support/sidecar.ts';
import { ConsumerLoad, SESSION_TIMEOUT_MS } from './consumers.ts';
import { availableLibraries } from './drivers.ts';
import { KafkaNodes, WAIT_MS } from './nodes.ts';

const test = suite('kafka/faults: groups during an upgrade');
let cluster: KafkaNodes;
let load: ConsumerLoad;

test.after.each(async () => {
  await Promise.all([load?.stop(), cluster?.close()]);
  await endAll();
});

testEachRelease(
  test,
  'groups skip no record while each node is replaced, and move to the coordinator when the version rises',
  async (release) => {
    const libraries = availableLibraries();
    if (libraries.length === 0) return;
    cluster = await KafkaNodes.start({ hasProxies: true, program: release.program });
    load = new ConsumerLoad(libraries, cluster);
    await load.progress('startup');
    for (const node of cluster.nodes) {
      await cluster.restart(node, 'SIGTERM', async () =>
        Object.assign(node.options, { program: current.program }),
      );
      await load.progress(`the upgrade of ${node.name}`);
    }
    // The leases of the members that the restarts have replaced end meanwhile.
    await delay(SESSION_TIMEOUT_MS);
    const repeats = (): number[] => load.groups.map(({ readCount, offsets }) => readCount - offsets.size);
    const before = repeats();
    load.noteLeases();
    await current.command(['upgrade', 'finalize', '--yes', '--to', cluster.nodes[0]!.address]);
    const isCoordinated = async (): Promise<boolean> =>
      `${(await cluster.memberCounts()).sort((a, b) => a - b)}` === `0,0,${2 * libraries.length}`;
    await until(isCoordinated, WAIT_MS);
    await load.progress('upgrade finalize');
    console.log(
      `# read again because of upgrade finalize: ${repeats().map((count, i) => count - before[i]!)}`,
    );
    await load.finish();
    // A new leader of the coordinator's log counts the members only after their next heartbeat.
    await until(isCoordinated, WAIT_MS);
  },
  ({ activeVersion }) => activeVersion === COORDINATOR_VERSION.version - 1,
);

test.run();
