// Simulated nodes with `--kafka-brokers cluster`.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Catalog } from '../../../src/catalog/catalog.ts';
import { encodeCommand } from '../../../src/catalog/commands.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { LIST_GROUPS } from '../../../src/kafka/requests/group-admin.ts';
import { FIND_COORDINATOR, JOIN_GROUP } from '../../../src/kafka/requests/membership.ts';
import { DESCRIBE_CLUSTER, METADATA } from '../../../src/kafka/requests/metadata.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../src/kafka/requests/reassignments.ts';
import { DESCRIBE_LOG_DIRS } from '../../../src/kafka/requests/storage.ts';
import { CREATE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { KAFKA_GROUPS_LOG } from '../../../src/wire/hidden-logs.ts';
import { NO_CHANGE } from '../../../src/replica/settings.ts';
import type { KafkaConnection } from '../../sim/kafka/connection.ts';
import { joinRequest } from '../../sim/kafka/group-requests.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import type { SimNode } from '../../sim/node/sim-node.ts';
import { kill, partOf } from '../../sim/story.ts';
import { encodeBatch } from '../support/batches.ts';
import { fetchRequest, produceRequest } from '../support/client.ts';

const test = suite('kafka/topics/brokers');
const RETRY = KafkaCode.NOT_LEADER_OR_FOLLOWER;
let story: KafkaStory;
let log: string;

test.before.each(async () => {
  story = new KafkaStory();
  for (const node of story.nodes) node.kafkaBroker = { address: null };
  await story.start();
  log = await story.newLog();
});

/** Returns the id of each broker by its host, and the host of the log's leader. */
async function viewFrom(node: SimNode): Promise<{ ids: Record<string, number>; leader: string }> {
  const { brokers, topics } = await story.ask(node, METADATA, { topics: [log], allowsCreation: false });
  const ids = Object.fromEntries(brokers.map(({ host, id }) => [host, id]));
  return { ids, leader: brokers.find(({ id }) => id === topics[0].partitions[0].leader).host };
}

async function restart(node: SimNode, kafkaBroker: SimNode['kafkaBroker']): Promise<void> {
  kill(node);
  node.kafkaBroker = kafkaBroker;
  await story.start();
  await story.pass(2);
}

async function send(connection: KafkaConnection, sequence: number): Promise<number> {
  const batch = encodeBatch([`s${sequence}`], { producerId: 7, epoch: 0, sequence });
  return (await story.finish(connection.call(PRODUCE, produceRequest(log, batch)))).topics[0].partitions[0]
    .error;
}

test('a replica on a failed node is not in sync', async () => {
  const [node, failing] = story.nodes;
  const topics = [{ name: 'orders', partitionCount: 1, replicationFactor: 3, configs: [] }];
  await story.ask(node, CREATE_TOPICS, { topics, timeoutMs: 30_000, validateOnly: false });
  const countsAfter = async (seconds: number): Promise<number[]> => {
    await story.pass(seconds);
    const response = await story.ask(node, METADATA, { topics: ['orders'], allowsCreation: false });
    const { replicas, inSyncReplicas } = response.topics[0].partitions[0];
    return [replicas.length, inSyncReplicas.length];
  };
  assert.equal(await countsAfter(5), [3, 3]);
  kill(failing);
  assert.equal(await countsAfter(15), [3, 2]);
  await story.start();
  assert.equal(await countsAfter(5), [3, 3]);
});

test('all nodes show the same brokers, the same controller and the real leader', async () => {
  const { ids } = await viewFrom(story.nodes[0]);
  assert.equal(Object.values(ids).sort(), [1, 2, 3]);
  for (const leader of story.nodes) {
    await story.transfer(log, leader);
    await story.pass(0.5);
    for (const node of story.nodes) assert.equal(await viewFrom(node), { ids, leader: leader.name });
    const { brokers, controllerId } = await story.ask(leader, DESCRIBE_CLUSTER, {});
    assert.equal([brokers.length, controllerId], [3, ids[story.leaderOf('$cluster').name]]);
  }
});

test("after the loss of a broker, one Fetch of kafkajs's version is refused on each connection", async () => {
  const [node, lost] = story.followersOf(log);
  const [kafkajs, java, late] = [story.dial(node), story.dial(node), story.dial(node)];
  const errorOf = async (connection: KafkaConnection, version: number): Promise<number> => {
    const { topics } = await story.finish(connection.call(FETCH, fetchRequest({ [log]: 0 }), version));
    return topics[0].partitions[0].error;
  };
  await story.pass(1);
  assert.equal([await errorOf(kafkajs, 11), await errorOf(java, 12), await errorOf(late, 11)], [0, 0, 0]);
  kill(lost);
  await story.pass(3);
  assert.equal(
    [await errorOf(kafkajs, 11), await errorOf(kafkajs, 11), await errorOf(java, 12)],
    [RETRY, 0, 0],
  );
  await story.pass(20);
  assert.is(await errorOf(late, 11), 0);
});

test('only the coordinator lists a group, and only the leader reports the size of a partition', async () => {
  const join = joinRequest({ memberId: '', sessionMs: 30_000, topics: [log], owned: [] });
  await story.ask(story.nodes[0], JOIN_GROUP, { ...join, instanceId: 'a' });
  await story.until(() => story.cluster.unfinished() === '');
  const [, coordinator] = story.followersOf(KAFKA_GROUPS_LOG);
  await story.moveCoordinator(coordinator);
  await story.pass(0.5);
  for (const node of story.nodes) {
    assert.is(
      (await story.ask(node, FIND_COORDINATOR, { key: join.group, keyType: 0 })).host,
      coordinator.name,
    );
    assert.is((await story.ask(node, LIST_GROUPS, {})).groups.length, Number(node === coordinator));
    const { dirs } = await story.ask(node, DESCRIBE_LOG_DIRS, { topics: [{ name: log, partitions: [0] }] });
    assert.is(dirs[0].topics.length, Number(node === story.leaderOf(log)));
  }
});

test('the majority omits a silent node, and that node still lists the others', async () => {
  const [silent, [other]] = [story.leaderOf(log), story.followersOf(log)];
  const { ids } = await viewFrom(other);
  const { [silent.name]: _id, ...remaining } = ids;
  story.cutOff(silent);
  await story.pass(4);
  assert.equal(await viewFrom(other), { ids: remaining, leader: story.leaderOf(log).name });
  assert.equal((await viewFrom(silent)).ids, ids);
});

test('a node keeps its id when it drops the setting and returns with another address', async () => {
  const [first, , last] = story.nodes;
  const { n3: id, ...others } = (await viewFrom(first)).ids;
  await restart(last, null);
  await story.transfer(log, last);
  assert.equal((await viewFrom(first)).ids, others);
  assert.equal(await viewFrom(last), { ids: { n3: 0 }, leader: 'n3' });
  await restart(last, { address: 'moved.example:9092' });
  assert.equal((await viewFrom(first)).ids, { ...others, 'moved.example': id });
});

test("a broker survives a snapshot and a change of its node's entry, but not the node's removal", async () => {
  const [first, , last] = story.nodes;
  const copy = Catalog.decode(story.cluster.catalog.encode());
  const node = story.cluster.catalog.nodeNamed(last.name);
  copy.apply(encodeCommand({ kind: 'setNode', node: { ...node, zone: 'b' }, isLeaving: false }), 1_000, 0);
  assert.equal(copy.nodeNamed(last.name).broker, { id: node.broker.id, address: 'n3:8400' });
  assert.equal(Catalog.decode(copy.encode()).encode(), copy.encode());
  kill(last);
  await story.pass(5);
  const { cluster } = partOf(first).directory;
  await story.finish(cluster.remove(last.name, true));
  assert.equal(
    cluster
      .brokers()
      .map(({ name }) => name)
      .sort(),
    ['n1', 'n2'],
  );
});

test("a producer's second batch cannot overtake its first one through another broker", async () => {
  const [former, next] = story.nodes.map((node) => story.dial(node));
  assert.equal([await send(next, 1), await send(former, 0), await send(next, 1)], [RETRY, 0, 0]);
  assert.equal(await story.read(story.leaderOf(log), log), ['0:s0', '1:s1']);
});

test('a producer that the log does not know continues with its first retry', async () => {
  const connection = story.dial(story.nodes[0]);
  const codes = [];
  // The batch 3 stands for one whose retry went to another broker before the log was recreated.
  for (const sequence of [3, 8, 9, 8, 9]) codes.push(await send(connection, sequence));
  assert.equal(codes, [RETRY, RETRY, RETRY, 0, 0]);
});

test('a topic lists its declared number of replicas, and repeats an id while a node is down', async () => {
  const topics = [2, 3].map((replicationFactor) => {
    return { name: `factor-${replicationFactor}`, partitionCount: 1, replicationFactor, configs: [] };
  });
  await story.ask(story.nodes[0], CREATE_TOPICS, { topics, timeoutMs: 10_000, validateOnly: false });
  const shapes = async (): Promise<string[]> => {
    await story.pass(10);
    const request = { topics: [log, 'factor-2', 'factor-3'], allowsCreation: false };
    const found = (await story.ask(story.nodes[1], METADATA, request)).topics;
    return found.map(({ partitions: [{ replicas }] }) => `${replicas.length} on ${new Set(replicas).size}`);
  };
  assert.equal(await shapes(), ['1 on 1', '2 on 2', '3 on 3']);
  kill(story.nodes[0]);
  assert.equal(await shapes(), ['1 on 1', '2 on 2', '3 on 2']);
  await restart(story.nodes[1], null);
  assert.equal(await shapes(), ['1 on 1', '2 on 1', '3 on 1']);
});

test('a reassignment changes the declared factor, adds the replicas that it needs, and removes none', async () => {
  const [node, other] = story.nodes;
  const name = 'orders';
  const topics = [{ name, partitionCount: 2, replicationFactor: 1, configs: [] }];
  await story.ask(node, CREATE_TOPICS, { topics, timeoutMs: 10_000, validateOnly: false });
  const { directory } = node.node!;
  const logs = [name, `${name}.p0`, `${name}.p1`];
  for (const one of logs)
    await story.finish(directory.alter(directory.find(one), { ...NO_CHANGE, replication: 1 }));
  const [a, b, c] = Object.values((await viewFrom(node)).ids);
  const reassign = async (...lists: number[][]): Promise<string> => {
    const partitions = lists.map((replicas, index) => ({ index, replicas }));
    const request = { timeoutMs: 10_000, topics: [{ name, partitions }] };
    const { error } = (await story.ask(node, ALTER_PARTITION_REASSIGNMENTS, request)).topics[0].partitions[0];
    const [found] = (await story.ask(other, METADATA, { topics: [name], allowsCreation: false })).topics;
    const real = logs.map((one) => directory.find(one).log.settings.replication);
    return `error ${error}, listed ${found.partitions.map(({ replicas }) => replicas.length)}, real ${real}`;
  };
  const unchanged = 'listed 1,1, real 1,1,1';
  assert.is(await reassign([a, b]), `error 39, ${unchanged}`, 'only one partition');
  assert.is(await reassign([a, b], [a, b, c]), `error 39, ${unchanged}`, 'different factors');
  assert.is(await reassign([a, 99], [a, 99]), `error 39, ${unchanged}`, 'an unknown broker');
  assert.is(await reassign([a, b, c, a], [a, b, c, a]), `error 38, ${unchanged}`, 'too few nodes');
  assert.is(await reassign([a, b], [b, c]), 'error 0, listed 2,2, real 3,3,3');
  assert.is(await reassign([a, a], [a, a]), 'error 39, listed 2,2, real 3,3,3', 'a move');
  assert.is(await reassign([a], [b]), 'error 0, listed 1,1, real 3,3,3');
});

test.run();
