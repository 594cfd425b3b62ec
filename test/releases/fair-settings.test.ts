// The settings `fair` and `maxHeldPerKey` beside clients and nodes of release 0.5, which has neither.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { send } from '../http/support.ts';
import { TestCluster, transferLeader } from '../support/cluster.ts';
import { endAll, run, serve, until } from '../support/sidecar.ts';
import { failureOf } from '../client/groups/support.ts';
import { current, testEachRelease, withClient } from './release.ts';

const test = suite('releases/fair-settings');
const is05 = ({ version }) => version === '0.5.0';

test.after.each(endAll);

async function checkOlderClient(release) {
  const { address } = await serve();
  await withClient(current, address, async (client) => {
    await client.groups.create('default', 'g', { fair: true, maxHeldPerKey: 1 });
    await client.produce(
      'default',
      [...'aab'].map((key) => ({ key, value: 'job' })),
    );
    await withClient(release, address, async (older) => {
      assert.not.ok((await older.groups.create('default', 'g')).created);
      assert.not.ok((await older.groups.create('default', 'g', { isolation: true })).created);
      await older.ensureGroup('default', 'g', { maxAttempts: 3, resultsMs: 60_000 });
      const claim = async () => (await older.claim('default', 'g', { maxWaitMs: 30_000 }))[0].record.offset;
      assert.equal([await claim(), await claim()].sort(), [0, 2]);
      assert.is((await older.groups.describe('default', 'g')).backlog, 3);
    });
    const { fair, maxHeldPerKey, maxAttempts } = await client.groups.describe('default', 'g');
    assert.equal([fair, maxHeldPerKey, maxAttempts], [true, 1, 3]);
  });
}

async function assertRefusedAt({ address }) {
  await withClient(current, address, async ({ groups }) => {
    for (const settings of [{ fair: true }, { maxHeldPerKey: 2 }]) {
      assert.match((await failureOf(groups.create('jobs', 'new', settings))).message, 'upgrade finalize');
      assert.match((await failureOf(groups.alter('jobs', 'g', settings))).message, 'upgrade finalize');
      const { status } = await send(`http://${address}/v1/logs/jobs/groups/g`, 'PATCH', settings);
      assert.ok(status >= 400, `status ${status}`);
    }
    const listed = (await groups.list('jobs')).map(({ group, fair, laneCount }) => [group, fair, laneCount]);
    assert.equal(listed, [['g', false, 0]]);
  });
}

async function upgrade(node) {
  await node.end();
  node.options = { program: current.program };
  await node.start();
}

async function checkRollingUpgrade(release) {
  const cluster = await TestCluster.start(3, { program: release.program });
  const [upgraded, ...older] = cluster.nodes;
  await upgrade(upgraded);
  await withClient(current, upgraded.address, async (client) => {
    await client.logs.ensure('jobs');
    await cluster.voters('jobs', 3);
    await client.groups.create('jobs', 'g');
    await client.produce('jobs', { key: 'acme', value: 'job' });
    for (const leader of [older[0], upgraded]) {
      await transferLeader(client, 'jobs', leader.name);
      for (const node of [upgraded, older[0]]) await assertRefusedAt(node);
    }
    for (const node of older) await upgrade(node);
    const command = ['upgrade', 'finalize', '--yes', '--to', upgraded.address];
    await until(async () => (await run(command)).code === 0, 60_000);
    await client.groups.alter('jobs', 'g', { fair: true });
  });
  for (const node of cluster.nodes) {
    await node.ask(({ groups }) =>
      until(async () => (await groups.describe('jobs', 'g')).lanes[0]?.key === 'acme'),
    );
    assert.is((await send(`http://${node.address}/v1/logs/jobs/groups/g`)).json.fair, true);
  }
}

testEachRelease(
  test,
  'an older client works with a fair group and keeps its settings',
  checkOlderClient,
  is05,
);
testEachRelease(test, 'the settings are refused until the cluster is upgraded', checkRollingUpgrade, is05);

test.run();
