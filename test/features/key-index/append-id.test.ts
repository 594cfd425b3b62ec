// A reused append id is a retry only if the request has the same keys and the same number of records.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { send } from '../../http/support.ts';
import { TestCluster } from '../../support/cluster.ts';
import { endAll, until } from '../../support/sidecar.ts';

const test = suite('features/key-index/append-id');
const KEYS = ['name', 'user-1', null];
const OTHER_KEYS = [
  ['name', 'user-2', null],
  ['name', 'user-1', ''],
  ['user-1', 'name', null],
  ['name', 'user-1'],
  [...KEYS, null],
];

test.after(endAll);

/** Repeats the request while the log has no leader. */
function append({ address }, keys, value) {
  const url = `http://${address}/v1/logs/users/records?unchangedSince=0&appendId=7`;
  const records = keys.map((key) => ({ key, value }));
  return until(async () => {
    const response = await send(url, 'POST', records);
    return !response.json.retriable && response;
  }, 60_000);
}

async function checkEveryNode(cluster) {
  for (const node of cluster.running) {
    for (const keys of OTHER_KEYS) {
      const { status, json } = await append(node, keys, 'first');
      assert.equal([status, json.code, json.outcomeUnknown], [422, 'IDEMPOTENCY_KEY_REUSED', false]);
    }
    const { json } = await append(node, KEYS, 'a retry may have another value');
    assert.equal([json.duplicate, json.baseOffset, json.nextOffset], [true, 0, 3]);
  }
}

test('every node refuses other keys and accepts a retry, also after a failover and a restart', async () => {
  const cluster = await TestCluster.start(3);
  const url = `http://${cluster.addresses[0]}/v1/logs/users`;
  assert.is((await send(url, 'PUT', { keyIndex: true })).status, 201);
  await cluster.voters('users', 3);
  assert.is((await append(cluster.nodes[0], KEYS, 'first')).status, 200);
  await checkEveryNode(cluster);
  await (await cluster.leaderOf('users')).end('SIGKILL');
  await checkEveryNode(cluster);
  await cluster.stopAll('SIGKILL');
  await cluster.startAll();
  await checkEveryNode(cluster);
  assert.is(await until(async () => (await send(url)).json.committedEnd, 60_000), 3);
});

test.run();
