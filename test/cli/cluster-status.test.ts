// `sidelog cluster status` is what people and scripts ask before they stop the next node.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { describe } from '../../src/cli/cluster/status.ts';
import type { ClusterStatus } from '../../src/node/cluster/report.ts';
import { TestCluster } from '../support/cluster.ts';
import type { ClusterNode } from '../support/cluster.ts';
import { endAll, run, until } from '../support/sidecar.ts';

const test = suite('cli/cluster-status');
test.after(endAll);

test('a node that has just joined, and knows no log yet, does not say that all is well', async () => {
  // A real node answers so for a fraction of a second.
  const status = {
    clusterId: '', isWell: false, catalogLeader: '', doubt: '', activeVersion: 1, newestVersion: 1,
    nodes: [], logs: [],
  };
  const server = createServer((_request, response) => response.end(JSON.stringify(status))).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { code } = await run(['cluster', 'status', '--to', `127.0.0.1:${(server.address() as AddressInfo).port}`]);
  server.close();
  assert.equal([code, describe(status).includes('All is well')], [1, false]);
});

test('a node that was killed is no copy from that moment on, before anybody calls it dead', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  const leader = await cluster.leaderOf('default');
  const copies = async (): Promise<number> => Math.max(...((await (await fetch(`http://${leader.address}/cluster`)).json()) as ClusterStatus).logs.map((log) => log.copies));
  await until(async () => (await copies()) === 3, 30_000);
  await cluster.nodes.find((node) => node !== leader)!.end('SIGKILL');
  assert.ok((await copies()) < 3);
});

const statusAt = async ({ address }: ClusterNode): Promise<ClusterStatus> => (await (await fetch(`http://${address}/cluster`)).json()) as ClusterStatus;

test('a node that was removed, and still runs, does not say that the cluster has lost its majority', async () => {
  const cluster = await TestCluster.start(3);
  const [first, , removed] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  await cluster.voters('default', 3);
  await until(() => first.ask((client) => client.removeNode(removed.name, { force: true })).then(() => true, () => false), 20_000);
  await until(async () => /^Ask another node: this node was removed from its cluster/.test(describe(await statusAt(removed))), 30_000);
  assert.match((await run(['cluster', 'recover', 'default', '--to', removed.address])).stderr, /ask another node/);
  await endAll();
});

test('an emptied node is said to catch up, and its former self is not missed', async () => {
  const cluster = await TestCluster.start(3, { args: () => ['--catch-up-rate', '1MiB'] });
  await cluster.voters('default', 3);
  const leader = await cluster.leaderOf('default');
  await leader.ask(async (client) => {
    for (let i = 0; i < 40; i++) await client.produce('default', [{ value: Buffer.alloc(500_000) }]);
  });
  const emptied = cluster.nodes.find((node) => node !== leader)!;
  await emptied.end('SIGKILL');
  emptied.wipe();
  await emptied.start();
  const problem = await until(async () => {
    const log = (await statusAt(leader)).logs.find(({ name }) => name === 'default')!;
    const isUnderWay = log.replicas.some(({ isRemoved, behind }) => isRemoved && behind === null) && log.replicas.some(({ votes, behind }) => !votes && behind! > 0);
    return isUnderWay && log.problem;
  }, 20_000);
  assert.match(problem, /^n\d lacks \d+ entries$/);
  await endAll();
});

test.run();
