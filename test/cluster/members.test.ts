// What real sidecars know of each other: who is there, who is well, where each is, and with which keys they talk.
import { createSocket } from 'node:dgram';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { TestCluster } from '../support/cluster.ts';
import type { ClusterNode } from '../support/cluster.ts';
import { endAll, run, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/members');
test.after(endAll);

/** `sidelog members` at a node: the state of each, by name. */
async function membersAt(node: ClusterNode): Promise<Record<string, string>> {
  const { stdout } = await run(['members', '--to', node.address]);
  return Object.fromEntries(stdout.trim().split('\n').map((line) => line.split(/\s+/).slice(0, 2)));
}

/** Waits until a node sees these states. */
async function sees(node: ClusterNode, expected: Record<string, string>): Promise<void> {
  await until(async () => JSON.stringify(await membersAt(node)) === JSON.stringify(expected), 20_000);
}

test('a node is alive, dead, left and alive again; no failure removes it', async () => {
  const events = join(temporaryFolder(), 'events');
  const cluster = await TestCluster.start(3, { args: (n) => (n === 1 ? ['--on-member-event', `echo $MEMBER_EVENT $MEMBER_NAME $MEMBER_ADDRESS >> ${events}`] : []) });
  const [first, , third] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  await cluster.voters('default', 3);
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'alive' });
  await third.end('SIGKILL');
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'dead' });
  const lines = (await run(['members', '--json', '--to', first.address])).stdout.trim().split('\n');
  assert.equal(lines.map((line) => (JSON.parse(line) as { state: string }).state), ['alive', 'alive', 'dead']);
  await third.start();
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'alive' });
  process.kill(third.server!.pid, 'SIGSTOP');
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'dead' });
  process.kill(third.server!.pid, 'SIGCONT');
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'alive' });
  await third.end();
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'left' });
  await cluster.voters('default', 3);
  const told = (): string[] => readFileSync(events, 'utf8').split('\n').filter((line) => line.includes('n3')).map((line) => line.split(' ')[0]!);
  await until(() => told().length === 6);
  assert.equal(told(), ['join', 'fail', 'join', 'fail', 'join', 'leave']);
  await endAll();
});

test('a node that comes back under another address is followed', async () => {
  const cluster = await TestCluster.start(3);
  const [first, , third] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  await cluster.voters('default', 3);
  await third.end('SIGKILL');
  const { address } = (await TestCluster.prepare(1)).nodes[0]!;
  const moved = await third.start(['--listen', address]);
  await until(async () => (await run(['members', '--to', first.address])).stdout.includes(`n3  alive  ${moved.address}`), 20_000);
  await endAll();
});

test('a dead node is replaced when its time is over, and comes back as a member', async () => {
  const cluster = await TestCluster.prepare(4, { expect: 3, args: () => ['--dead-server-after', '2s'] });
  const [first, , third, fourth] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode, ClusterNode];
  await Promise.all(cluster.nodes.slice(0, 3).map((node) => node.start()));
  await cluster.voters('default', 3);
  await third.end('SIGKILL');
  await fourth.start();
  await until(async () => {
    const { replicas } = await first.ask((client) => client.logs.describe('default'));
    return replicas.map(({ node }) => node).sort().join() === 'n1,n2,n4';
  }, 30_000);
  await third.start();
  await sees(third, { n1: 'alive', n2: 'alive', n3: 'alive', n4: 'alive' });
  await endAll();
});

test('where no datagrams get through, a cluster forms and works over TCP, and says so', async () => {
  const cluster = await TestCluster.prepare(3);
  // Somebody else has the ports for datagrams.
  const sockets = cluster.nodes.map(({ address }) => createSocket('udp4').bind(Number(address.split(':')[1]), '127.0.0.1'));
  await Promise.all(cluster.nodes.map((node) => node.start()));
  const [first, , third] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  await cluster.voters('default', 3);
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'alive' });
  assert.match(first.log, /no datagrams between nodes/);
  await third.end('SIGKILL');
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'dead' });
  await endAll();
  for (const socket of sockets) socket.close();
});

test('keys are changed under load: nobody fails, and no packet is dropped', async () => {
  const cluster = await TestCluster.start(3);
  const [first, second] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  await sees(first, { n1: 'alive', n2: 'alive', n3: 'alive' });
  const isLoaded = { now: true };
  const client = await connect(cluster.nodes.map(({ address }) => address));
  const producer = client.producer('default', { name: 'load' });
  const produced = (async () => {
    let count = 0;
    for (; isLoaded.now; count++) {
      producer.append({ value: `${count}` });
      await producer.flush();
    }
    await client.close();
    return count;
  })();
  const keyring = async (node: ClusterNode, ...args: string[]): Promise<string[]> => {
    const { code, stdout } = await run(['keyring', ...args, '--to', node.address]);
    assert.is(code, 0);
    return (JSON.parse(stdout) as { keys: string[] }).keys;
  };
  const [old, fresh] = await keyring(first, 'install');
  assert.equal(await keyring(second, 'use', fresh!.slice(0, 6)), [fresh, old]);
  assert.equal(await keyring(first, 'remove', old!), [fresh]);
  assert.equal(await keyring(second, 'list'), [fresh]);
  assert.match((await run(['keyring', 'use', '--to', first.address])).stderr, /"" is not the beginning of one key's id; there are/);
  const refused = await run(['keyring', 'remove', fresh!, '--to', first.address]);
  assert.is(refused.code, 1);
  assert.match(refused.stderr, /is in use: use another key first/);
  isLoaded.now = false;
  const count = await produced;
  const leader = await cluster.leaderOf('default');
  assert.is((await leader.ask((client) => client.logs.describe('default'))).committedEnd, count);
  const metrics = await (await fetch(`http://${first.address}/metrics`)).text();
  assert.match(metrics, /sidelog_members\{state="alive"\} 3/);
  assert.match(metrics, /sidelog_gossip_dropped_total 0/);
  const leaderless = async (count: RegExp) => count.test(await (await fetch(`http://${first.address}/metrics`)).text());
  await until(() => leaderless(/^sidelog_logs_leaderless 0/m));
  for (const node of cluster.running) if (node !== first) await node.end('SIGKILL');
  await until(() => leaderless(/^sidelog_logs_leaderless [1-9]/m));
  await endAll();
});

test.run();
