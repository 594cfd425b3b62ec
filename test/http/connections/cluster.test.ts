// Each node of a cluster lists its own connections, including those to the other nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import type { ConnectionList } from '../../../src/http/connections/list.ts';
import { TestCluster } from '../../support/cluster.ts';
import { endAll, until } from '../../support/sidecar.ts';

const test = suite('http/connections/cluster');
test.after(endAll);

const listAt = async (address: string): Promise<ConnectionList> =>
  (await fetch(`http://${address}/v1/admin/connections`)).json();

async function peersAt(address: string): Promise<string> {
  const peers = (await listAt(address)).connections.filter(({ protocol }) => protocol === 'peer');
  return [...new Set(peers.map(({ identity }) => identity))].sort().join();
}

test('a node lists its own clients, and its peers until they stop', async () => {
  const cluster = await TestCluster.start(3);
  const [first, second] = cluster.addresses as [string, string];
  const client = await connect({ address: first, name: 'billing' });
  const lists = await Promise.all([first, second].map(listAt)).finally(() => client.close());
  assert.equal(
    lists.map(({ node, connections }) => [node, connections.some((one) => one.client === 'billing')]),
    [
      ['n1', true],
      ['n2', false],
    ],
  );
  await until(async () => (await peersAt(first)) === 'n2,n3');
  await cluster.nodes[2]!.end('SIGKILL');
  await until(async () => (await peersAt(first)) === 'n2');
});

test.run();
