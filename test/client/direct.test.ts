// The option `direct`: with three real nodes, and with scripted ones for what real ones do only by bad luck.
import { createRequire } from 'node:module';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client, ConnectOptions, Subscription } from '../../src/client/client.ts';
import { ErrorCode as Status } from '../../src/wire/errors.ts';
import { describeClusterResponse, describeLogResponse } from '../../src/wire/messages.ts';
import { NodeState, Op, Role } from '../../src/wire/ops.ts';
import { TestCluster } from '../support/cluster.ts';
import { BUILT, endAll, run, until } from '../support/sidecar.ts';
import { FakeServer, UID } from './fake-server.ts';
import { value } from './support.ts';

// The client as it is shipped, with its shortened names.
const { connect } = createRequire(import.meta.url)(BUILT) as { connect(options: ConnectOptions): Promise<Client> };

const test = suite('client/direct');
const PATIENCE_MS = 60_000;
const ends: (() => Promise<unknown>)[] = [];
test.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end().catch(() => undefined);
  await endAll();
});

async function open(options: ConnectOptions): Promise<Client> {
  const client = await connect({ direct: true, ...options });
  ends.push(() => client.close({ timeoutMs: 0 }));
  return client;
}

/** The values that have come so far, and the error that ended them. */
function collect(subscription: Subscription): string[] {
  const seen: string[] = [];
  (async () => {
    for await (const record of subscription) seen.push(String(record.value));
  })().catch((error: Error) => seen.push(error.message));
  return seen;
}

/** Four nodes with one log. `home` has no replica, and tells who has. */
async function scripted() {
  const nodes = { home: new FakeServer(), a: new FakeServer(), b: new FakeServer(), c: new FakeServer() };
  const { home } = nodes;
  const told = { leader: 'a' };
  for (const [name, node] of Object.entries(nodes)) {
    node.node = name;
    node.logs.set('t', home.log);
    await node.listen();
    ends.push(() => node.close());
  }
  home.hooks.set(Op.DESCRIBE_CLUSTER, (conn, id) => {
    const all = Object.values(nodes).map(({ node, address }) => ({ node, address, nodeId: UID, state: NodeState.ALIVE, role: Role.VOTER, zone: '', version: '' }));
    conn.reply(Op.DESCRIBE_CLUSTER, id, (w) => describeClusterResponse.write(w, { clusterId: home.clusterId, term: 1, catalogLeader: 'a', nodes: all }));
    return true;
  });
  home.hooks.set(Op.DESCRIBE_LOG, (conn, id) => {
    conn.reply(Op.DESCRIBE_LOG, id, (w) => describeLogResponse.write(w, {
      log: 't', logUid: UID, logStart: 0, committedEnd: 0, fence: 0, bytes: 0, created: 0, term: 1, durability: 1, replication: 3, intervalMs: 0,
      retainBytes: 0, retainMs: 0, segmentBytes: 0, compressions: 1, leader: told.leader, replicas: ['a', 'b', 'c'].map((node) => ({ node, role: Role.VOTER })),
    }));
    return true;
  });
  return { ...nodes, told };
}

const count = (node: FakeServer, op: Op): number => node.received.filter((each) => each === op).length;

test('it is off by default', async () => {
  const { home } = await scripted();
  await (await open({ address: home.address, direct: undefined })).producer('t', { lingerMs: 20 }).send(value('x'));
  assert.equal(home.received, [Op.HELLO, Op.PRODUCE]);
});

test('a producer follows the leader, and sends nothing to the new one before the old one has answered; close() waits for it', async () => {
  const { home, a, b, told } = await scripted();
  const ready: string[] = [];
  const client = await open({ address: home.address, onState: (state) => state.event === 'ready' && ready.push(state.server.node) });
  const producer = client.producer('t');
  await until(() => ready.includes('a'), PATIENCE_MS);
  let answer: (() => void) | undefined;
  a.hooks.set(Op.PRODUCE, (conn, id, payload) => ((answer = () => a.answer(conn, Op.PRODUCE, id, payload)), true));
  const first = producer.send(value('x'));
  await until(() => answer, PATIENCE_MS);
  told.leader = 'b';
  await until(() => ready.includes('b'), PATIENCE_MS);
  const second = producer.send(value('y'));
  await client.ping();
  await client.ping();
  answer!();
  await client.close();
  assert.equal([(await first).offset, (await second).offset], [0, 1]);
  assert.equal([home, a, b].map(({ produced }) => produced.length), [0, 1, 1]);
  await until(() => [a, b].every(({ connections }) => connections.every(({ socket }) => socket.destroyed)), PATIENCE_MS);
});

test('a producer returns to the home node at the first TIMEOUT of the leader', async () => {
  const { home, a } = await scripted();
  const ready: string[] = [];
  const client = await open({ address: home.address, onState: (state) => state.event === 'ready' && ready.push(state.server.node) });
  const producer = client.producer('t', { name: 'p', deliveryTimeoutMs: 5_000 });
  await until(() => ready.includes('a'), PATIENCE_MS);
  a.hooks.set(Op.PRODUCE, (conn, id) => (conn.error(Op.PRODUCE, id, Status.TIMEOUT), true));
  assert.equal([(await producer.send(value('x'))).offset, (await producer.send(value('y'))).offset], [0, 1]);
  assert.equal([home, a].map(({ produced }) => produced.length), [2, 1]);
});

test('subscriptions are spread over the followers, and come home from one that lags or dies', async () => {
  const { home, a, b, c } = await scripted();
  const client = await open({ address: home.address });
  await client.produce('t', value('x'));
  c.hooks.set(Op.SUBSCRIBE, (conn, id) => (conn.error(Op.SUBSCRIBE, id, Status.BEHIND), true));
  const readers = [1, 2, 3, 4].map(() => collect(client.subscribe('t')));
  await until(() => b.subscribed.length === 2 && home.subscribed.length === 4 + 2, PATIENCE_MS);
  await b.close();
  await client.produce('t', value('y'));
  await until(() => readers.every((seen) => seen.length >= 2), PATIENCE_MS);
  assert.equal([readers.map(String), home.subscribed.length, a.connections.length], [['x,y', 'x,y', 'x,y', 'x,y'], 8, 0]);
});

test('no record goes to another cluster, and no token in plaintext to another host', async () => {
  const { home, a, b, c } = await scripted();
  a.clusterId = Buffer.alloc(16, 6);
  // Not known as loopback, and yet it would arrive here.
  for (const node of [b, c]) node.address = `0.0.0.0:${node.port}`;
  for (const node of [home, a, b, c]) node.token = 'secret';
  const client = await open({ address: home.address, token: 'secret' });
  const producer = client.producer('t');
  client.subscribe('t');
  await until(() => count(a, Op.HELLO) >= 3 || count(a, Op.AUTH) > 0, PATIENCE_MS);
  await producer.send(value('x'));
  assert.equal([home.produced.length, count(a, Op.AUTH), b.connections.length, c.connections.length], [1, 0, 0, 0]);
});

test('real nodes: while the lead is handed over and the leader killed, nothing is lost, doubled or out of order', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  const client = await open({ address: cluster.nodes.map(({ address }) => address) });
  const producer = client.producer('default', { name: 'p', batchRecords: 5 });
  const readers = [1, 2].map(() => collect(client.subscribe('default')));
  const sent: string[] = [];
  const write = async (): Promise<void> => {
    for (let i = 0; i < 50; i++) producer.append(value(sent[sent.push(String(sent.length)) - 1]!));
    await producer.flush();
    await until(() => readers.every((seen) => seen.length >= sent.length), PATIENCE_MS);
  };
  const traffic = () => Promise.all(cluster.running.map(async ({ address }) => {
    const text = await (await fetch(`http://${address}/metrics`, { headers: { connection: 'close' } })).text();
    return { writes: /^sidelog_requests_total\{op="PRODUCE".*/m.exec(text)?.[0], reads: /^sidelog_read_bytes_total.*/m.exec(text)![0] };
  }));
  /** Writes until only one node gets PRODUCEs, and all others, and only they, deliver. */
  const straight = () => until(async () => {
    const before = await traffic();
    await write();
    const busy = (await traffic()).map(({ writes, reads }, n) => `${writes === before[n]!.writes ? '' : 'w'}${reads === before[n]!.reads ? '' : 'r'}`);
    return /^(r,)+w$/.test(busy.sort().join());
  }, PATIENCE_MS);

  await straight();
  const first = await cluster.leaderOf('default');
  await Promise.all([run(['cluster', 'transfer', 'default', cluster.nodes.findLast((node) => node !== first)!.name, '--to', first.address]), write()]);
  await straight();
  const second = await cluster.leaderOf('default');
  await Promise.all([write(), second.end('SIGKILL')]);
  await straight();
  assert.equal(readers, [sent, sent]);
  await client.close();
});

test.run();
