// The flexible encoding, topic ids, and the requests that newer versions batch.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { FIND_COORDINATOR, LEAVE_GROUP } from '../../../src/kafka/requests/membership.ts';
import { DESCRIBE_CLUSTER, METADATA } from '../../../src/kafka/requests/metadata.ts';
import { DELETE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { decodeBatches } from '../support/batches.ts';
import {
  decodeResponse,
  encodeRequest,
  fetchRequest,
  type KafkaClient,
  withSize,
} from '../support/client.ts';
import { joinGroup } from '../support/groups.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/requests/versions');
const UNKNOWN_ID = 'ab'.repeat(16);

async function start(): Promise<[SimulatedNode, KafkaClient]> {
  const node = await SimulatedNode.start();
  return [node, node.connect().client];
}

test('unknown tagged fields are skipped', async () => {
  const [node, client] = await start();
  const taggedFields = (): Buffer => Buffer.from('020003616263ac0200', 'hex');
  client.socket.write(
    encodeRequest(METADATA, { topics: ['default'], allowsCreation: false }, { taggedFields }),
  );
  const [topic] = decodeResponse(METADATA, await node.run(client.nextFrame())).topics;
  assert.equal([topic!.error, topic!.name], [0, 'default']);
});

test('a flexible request with an extreme length closes the connection', async () => {
  const header = '0003000900000001ffff';
  for (const [rest, reason] of [
    ['808080808000', /too many bytes/],
    ['ffffffff0f', /array elements/],
    ['0100ffffffff0f', /exceeds the size/],
    ['00ffffffff0f', /array elements/],
    ['0002818002', /at most 32767 bytes/],
  ] as const) {
    const node = await SimulatedNode.start();
    const connection = node.connect();
    connection.client.socket.write(withSize(Buffer.from(header + rest, 'hex')));
    await node.settle();
    assert.ok(connection.isFinished, rest);
    assert.match(node.refusals.join(), reason);
  }
});

test('a client can look a topic up by its id, and delete it', async () => {
  const [node, client] = await start();
  const { id } = (await node.run(client.metadata(['orders'], true))).topics[0]!;
  const refs = [{ id }, { id: UNKNOWN_ID }];
  const { topics } = await node.run(client.call(METADATA, { topics: refs, allowsCreation: true }));
  assert.equal(
    topics.map((topic) => [topic.error, topic.name, topic.id]),
    [
      [0, 'orders', id],
      [KafkaCode.UNKNOWN_TOPIC_ID, null, UNKNOWN_ID],
    ],
  );
  const remove = async (): Promise<number> =>
    (await node.run(client.call(DELETE_TOPICS, { names: [{ id }], timeoutMs: 0 }))).topics[0]!.error;
  assert.is(await remove(), 0);
  assert.is(await remove(), KafkaCode.UNKNOWN_TOPIC_ID);
});

test('a recreated topic keeps its id, and a Fetch by that id is told of the recreation once', async () => {
  const [node, client] = await start();
  const fetch = async (id: string, offset: number): Promise<number | string> => {
    const { topics } = await node.run(client.call(FETCH, fetchRequest({ [id]: offset }), 15));
    const { error, records } = topics[0]!.partitions[0]!;
    return (
      error ||
      decodeBatches(records)
        .map(({ value }) => value)
        .join()
    );
  };
  const { id } = (await node.run(client.metadata(['orders'], true))).topics[0]!;
  await node.run(client.produce('orders', ['old']));
  assert.equal([await fetch(UNKNOWN_ID, 0), await fetch(id, 0)], [KafkaCode.UNKNOWN_TOPIC_ID, 'old']);
  await node.run(node.logs.delete({ log: 'orders' }));
  assert.is(await fetch(id, 1), KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  assert.is((await node.run(client.metadata(['orders'], true))).topics[0]!.id, id);
  await node.run(client.produce('orders', ['a', 'b']));
  assert.is(await fetch(id, 1), KafkaCode.OFFSET_OUT_OF_RANGE);
  assert.is(await fetch(id, 0), 'a,b');
});

test('ListOffsets finds the highest timestamp, and the local start', async () => {
  const [node, client] = await start();
  const offsetAt = async (timestamp: number): Promise<number> => {
    const topics = [{ name: 'default', partitions: [{ index: 0, timestamp }] }];
    return (await node.run(client.call(LIST_OFFSETS, { topics }))).topics[0]!.partitions[0]!.offset;
  };
  assert.is(await offsetAt(-3), -1);
  await node.run(
    client.produce(
      'default',
      [5, 7, 6].map((timestamp) => ({ value: '', timestamp })),
    ),
  );
  assert.equal([await offsetAt(-3), await offsetAt(-4)], [1, 0]);
});

test('DescribeCluster, and a FindCoordinator for several groups, name this node', async () => {
  const [node, client] = await start();
  const { brokers, clusterId } = await node.run(client.call(DESCRIBE_CLUSTER, {}));
  const metadata = await node.run(client.metadata([]));
  assert.equal([brokers, clusterId], [metadata.brokers, metadata.clusterId]);
  const { coordinators } = await node.run(client.call(FIND_COORDINATOR, { keyType: 0, keys: ['a', 'b'] }, 4));
  assert.equal(
    coordinators.map(({ key, error, port }) => `${key} ${error} ${port}`),
    ['a 0 8400', 'b 0 8400'],
  );
});

test('a LeaveGroup for several members reports each', async () => {
  const [node, client] = await start();
  const { memberId } = await node.run(joinGroup(client, 'billing', ['default']));
  const request = { group: 'billing', members: [{ memberId }, { memberId: 'stranger' }] };
  const { error, members } = await node.run(client.call(LEAVE_GROUP, request, 5));
  assert.equal([error, ...members.map((member) => member.error)], [0, 0, KafkaCode.UNKNOWN_MEMBER_ID]);
  assert.is(node.front.memberCount, 0);
});

test.run();
