// Two builds side by side, and the two commands that a cluster cannot do without a person: `upgrade` and `abandon`.
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ACTIVE_VERSION_MAX } from '../../src/node/active-version.ts';
import type { ClusterStatus } from '../../src/node/cluster/report.ts';
import { keepIdentity, openIdentity } from '../../src/node/identity.ts';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import { nextBuild } from '../planted/other-builds.ts';
import { TestCluster } from '../support/cluster.ts';
import type { ClusterNode } from '../support/cluster.ts';
import { endAll, run, until } from '../support/sidecar.ts';

const test = suite('cluster/versions');
test.after.each(endAll);

const WAIT_MS = 60_000;
const NEXT = ACTIVE_VERSION_MAX + 1;

const statusAt = async ({ address }: ClusterNode): Promise<ClusterStatus> => (await fetch(`http://${address}/cluster`)).json() as Promise<ClusterStatus>;

test('an older build follows a newer leader until the upgrade, and is refused by name after it', async () => {
  const [program, cluster] = await Promise.all([nextBuild(), TestCluster.start(3)]);
  const [first, second, third] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  const upgrade = (...more: string[]) => run(['upgrade', 'finalize', '--to', first.address, ...more]);
  const whole = () => until(async () => (await statusAt(first)).logs.filter(({ copies, problem }) => copies === 3 && problem === '').length === 2, WAIT_MS);
  const renew = async (node: ClusterNode): Promise<void> => {
    await whole();
    await node.end();
    // It reads the catalog from its first entry on.
    if (node === first) node.wipe();
    node.options = { program };
    await node.start();
    await until(async () => (await statusAt(first)).nodes.some(({ node: name, version }) => name === node.name && version === 'next'), WAIT_MS);
  };
  assert.is((await upgrade()).stdout, `{"activeVersion":${ACTIVE_VERSION_MAX},"upgraded":false}\n`);
  await renew(first);
  await renew(second);
  assert.is((await statusAt(first)).activeVersion, ACTIVE_VERSION_MAX);
  await until(async () => (await run(['cluster', 'transfer', 'default', 'n1', '--to', first.address])).stdout.includes('"n1"'), WAIT_MS);
  assert.is((await run(['produce', 'default', '--to', first.address], { input: 'a\n' })).code, 0);
  await until(async () => (await third.ask((client) => client.fetch('default', { from: 'earliest' }))).records.length === 1, WAIT_MS);
  const tooOld = new RegExp(`n3 runs \\S+, which is too old for active version ${NEXT}`);
  await until(async () => tooOld.test((await upgrade('--yes')).stderr), WAIT_MS);
  assert.not.match(third.log, '"level":"error"');

  await renew(third);
  await third.end();
  assert.not((await fetch(`http://${first.address}/v1/stream/$upgrade`, { method: 'POST' })).ok);
  assert.match((await upgrade()).stderr, /cannot be undone.*--yes/);
  await until(async () => (await upgrade('--yes')).stdout.includes(`"activeVersion":${NEXT}`), WAIT_MS);
  await until(async () => (await statusAt(second)).activeVersion === NEXT, WAIT_MS);

  // One has missed the upgrade, and hears it from the others. The other one knows.
  third.options = second.options = {};
  await third.start();
  await until(() => /"peer":"n3".*a build from before/.test(first.log) && third.log.includes('a build from before'), WAIT_MS);
  const problemOfThird = async () => (await statusAt(first)).nodes.find(({ node }) => node === 'n3').problem;
  await until(async () => /^it is refused; .*a build from before/.test(await problemOfThird()), WAIT_MS);
  await second.end();
  await second.says(new RegExp(`(too old for|has) active version ${NEXT}.* a newer sidelog|a build from before`));
});

test('a node whose two fellow founders are permanently lost is freed, and founds a cluster with others', async () => {
  const { nodes } = await TestCluster.prepare(3);
  const { dataDir } = nodes[0]!;
  mkdirSync(dataDir);
  const disk = new NodeDisk(dataDir, 'heap');
  const identity = await openIdentity(disk, randomBytes, true, () => {});
  const [proposer, other] = ['01'.repeat(16), '02'.repeat(16)];
  await keepIdentity(disk, { ...identity, founding: { own: null, promise: { clusterId: 'c1'.repeat(16), proposer, round: 1, nodes: [proposer, other, identity.nodeId] } } });
  const abandon = (...more: string[]) => run(['cluster', 'abandon', '--data-dir', dataDir, ...more]);
  assert.match((await abandon()).stderr, /two clusters.*--yes/);
  assert.is((await abandon('--yes')).stdout, '{"abandoned":true}\n');
  await Promise.all(nodes.map((node) => node.start()));
  await nodes[0]!.end();
  assert.match((await abandon('--yes')).stderr, /in a cluster already/);
});

test.run();
