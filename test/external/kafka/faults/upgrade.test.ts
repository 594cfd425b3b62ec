// `--kafka` before and after `sidelog upgrade finalize`, in a cluster that the last release without it has created.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { PARTIAL_FAILURES_VERSION } from '../../../../src/node/active-version.ts';
import { current, testEachRelease, untilHealthy } from '../../../releases/release.ts';
import { readAll, readValues } from '../../../support/clients.ts';
import { type ClusterNode, TestCluster, transferLeader } from '../../../support/cluster.ts';
import { endAll, until } from '../../../support/sidecar.ts';
import { Group } from './consumers.ts';
import { availableLibraries, type Library, waitForAll } from './drivers.ts';
import { findViolations } from './history.ts';
import { hasKcat, readTopic } from './kcat.ts';
import { TOPIC, WAIT_MS } from './nodes.ts';
import { Producer } from './producers.ts';

const REMEDY = 'sidelog upgrade finalize';
const ONE_RECORD = { count: 1, size: 40 };

const test = suite('kafka/faults: upgrade');

test.after.each(endAll);

/** The clients have their default timeouts, which exceed WAIT_MS, so only a refusal can end their attempts. */
async function assertRefused(libraries: Library[], node: ClusterNode): Promise<void> {
  const producers = libraries.map((library) => new Producer(library, [node.address], {}));
  const groups = libraries.map((library) => new Group(library, [[node.address]]));
  for (const producer of producers) producer.send(ONE_RECORD);
  const clients = [
    ...producers.map((one) => ({ driver: one.driver, role: 'producer', errors: () => one.failures })),
    ...groups.map((one) => ({ driver: one.members[0]!, role: 'consumer', errors: () => one.errors })),
  ];
  const results = clients.map(async ({ driver, role, errors }) => {
    const error = await until(() => errors()[0] ?? driver.fatalError, WAIT_MS).catch(() => null);
    console.log(`# ${driver.name} ${role}: ${error}`);
    await driver.end();
    return error === null ? `${driver.name} ${role}` : [];
  });
  assert.equal((await Promise.all(results)).flat(), [], 'these clients got no error');
  const lines = node.log.split('\n').filter((line) => line.includes(REMEDY));
  assert.match(lines.join('\n'), "writing through Kafka's protocol needs active version");
  assert.match(lines.join('\n'), 'a Kafka consumer group needs active version');
}

async function assertServed(libraries: Library[], node: ClusterNode): Promise<void> {
  const producers = libraries.map((library) => new Producer(library, [node.address], {}));
  const groups = libraries.map((library) => new Group(library, [[node.address]]));
  for (const producer of producers) producer.send(ONE_RECORD);
  await waitForAll(producers, 'store its record', ({ lastStored }) => lastStored === 0);
  const records = await node.ask((client) => readAll(client, TOPIC));
  for (const { attempts } of producers) assert.equal(findViolations(attempts, records), []);
  const readers = groups.map(({ members, offsets }) => ({ driver: members[0]!, offsets }));
  await waitForAll(readers, 'read every record', ({ offsets }) => offsets.size === records.length);
}

testEachRelease(
  test,
  'a node serves reads, refuses writes and groups, can be rolled back, and works after the upgrade',
  async (release) => {
    const libraries = availableLibraries();
    if (!hasKcat() || libraries.length === 0) return;
    const cluster = await TestCluster.start(3, { program: release.program });
    const [first, second, third] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    const replace = async (node: ClusterNode, { program }: typeof current, args: string[]): Promise<void> => {
      await untilHealthy(cluster);
      await node.end();
      node.options = { program };
      await node.start(args);
    };
    await release.command(['log', 'create', TOPIC, '--to', first.address]);
    await release.command(['produce', TOPIC, '--to', first.address], { input: 'a\nb\n' });

    await replace(first, current, ['--kafka']);
    for (const leader of [first, second]) {
      await first.ask((client) => transferLeader(client, TOPIC, leader.name));
      assert.equal(await readTopic(first.address, TOPIC), ['a', 'b']);
      await assertRefused(libraries, first);
    }

    await replace(first, release, []);
    await first.ask((client) => transferLeader(client, TOPIC, first.name));
    assert.equal(await first.ask((client) => readValues(client, TOPIC)), ['a', 'b']);

    for (const node of [first, second, third]) await replace(node, current, ['--kafka']);
    await untilHealthy(cluster);
    const survivors = libraries.map((library) => new Producer(library, [first.address], {}));
    for (const producer of survivors) producer.send(ONE_RECORD);
    await waitForAll(survivors, 'be refused', ({ failures }) => failures.length > 0);
    await current.command(['upgrade', 'finalize', '--yes', '--to', first.address]);
    for (const producer of survivors) producer.send(ONE_RECORD);
    await waitForAll(survivors, 'continue without a restart', ({ lastStored }) => lastStored === 1);
    await assertServed(libraries, first);
  },
  ({ activeVersion }) => activeVersion === PARTIAL_FAILURES_VERSION - 1,
);

test.run();
