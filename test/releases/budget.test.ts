// The budget ops and conditional appends in a cluster that still has nodes of release 0.5, which lacks
// those ops.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { send } from '../http/support.ts';
import { TestCluster, transferLeader } from '../support/cluster.ts';
import { endAll } from '../support/sidecar.ts';
import { current, testEachRelease, withClient } from './release.ts';

const test = suite('releases/budget');
const MIB = 1024 * 1024;

test.after.each(endAll);

async function checkMixedCluster(release) {
  const cluster = await TestCluster.prepare(3, { program: release.program });
  const [upgraded, older] = cluster.nodes;
  await cluster.startAll();
  await upgraded.end();
  upgraded.options = { program: current.program };
  await upgraded.start();
  const urlAt = ({ address }) => `http://${address}/v1/logs/jobs`;
  await withClient(current, upgraded.address, async (client) => {
    await client.logs.ensure('jobs', { keyIndex: true });
    await cluster.voters('jobs', 3);
    for (const [leader, follower, budgetBytes, dropRead] of [
      [older, upgraded, 2 * MIB, true],
      [upgraded, older, 3 * MIB, false],
    ]) {
      await transferLeader(client, 'jobs', leader.name);
      await client.logs.alter('jobs', { budgetBytes, dropRead });
      for (const seen of [await client.logs.settings('jobs'), (await send(urlAt(older))).json]) {
        assert.equal([seen.budgetBytes, seen.dropRead], [budgetBytes, dropRead]);
      }
      const url = `${urlAt(follower)}/records?unchangedSince=0&appendId=7`;
      for (const duplicate of [false, true]) {
        assert.is((await send(url, 'POST', { key: leader.name, value: 1 })).json.duplicate, duplicate);
      }
    }
  });
}

testEachRelease(
  test,
  'budgets and append ids work whichever build leads the log',
  checkMixedCluster,
  ({ version }) => version === '0.5.0',
);

test.run();
