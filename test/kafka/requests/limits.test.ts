// The order of a request's checks, and the work that a wide request may cause.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { produceRequest } from '../support/client.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/requests/limits');

test('a Fetch at a negative offset reports a missing permission or log first, and logs no offset', async () => {
  const node = await SimulatedNode.start({
    policy: {
      version: 0,
      allows: ({ name }, action) => name !== 'writer' || !['read', 'consume'].includes(action),
    },
  });
  const [writer, reader] = [node.connect('writer').client, node.connect('reader').client];
  const reportCount = (): number =>
    node.world.events.filter(({ event }) => event === 'kafka offset out of range').length;
  assert.is((await node.run(writer.fetch('default', -1))).error, KafkaCode.TOPIC_AUTHORIZATION_FAILED);
  assert.is((await node.run(reader.fetch('missing', -1))).error, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  assert.is(reportCount(), 0);
  assert.is((await node.run(reader.fetch('default', -1))).error, KafkaCode.OFFSET_OUT_OF_RANGE);
  assert.is(reportCount(), 1);
});

test('a Fetch stops reading logs once a batch does not fit its response', async () => {
  const node = await SimulatedNode.start();
  const { service } = node.world;
  const open = service.open.bind(service);
  let readCount = 0;
  service.open = (identity) => {
    const logs = open(identity);
    const read = logs.read.bind(logs);
    logs.read = (...args) => {
      readCount++;
      return read(...args);
    };
    return logs;
  };
  const { client } = node.connect();
  const topics = Array.from({ length: 40 }, (_, i) => `topic-${i}`);
  await node.run(client.createTopics(...topics));
  await node.run(Promise.all(topics.map((topic) => client.produce(topic, ['x'.repeat(1000)]))));
  const offsets = Object.fromEntries(topics.map((topic) => [topic, 0]));
  const fetched = await node.run(client.fetchMany(offsets, { maxBytes: 1500 }));
  assert.is(fetched.flatMap(({ values }) => values).length, 1);
  assert.ok(fetched.every(({ error, highWatermark }) => error === 0 && highWatermark === 1));
  assert.ok(readCount > 0 && readCount < topics.length / 2, `${readCount} logs were read`);
});

test('Produce requests with many partitions do not overlap', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const request = produceRequest('default', ['a']);
  const missing = Array(100).fill({ index: 1, records: Buffer.alloc(0) });
  const wide = { ...request, topics: [...request.topics, { name: 'default', partitions: missing }] };
  const { requestCounts } = node.front;
  const startedCounts: number[] = [];
  const send = async (): Promise<void> => {
    await client.call(PRODUCE, wide);
    startedCounts.push(requestCounts.get('Produce')!);
  };
  await node.run(Promise.all(Array.from({ length: 10 }, send)));
  assert.is(startedCounts.length, 10);
  assert.ok(startedCounts[0]! <= 2, `${startedCounts[0]} requests had started before the first response`);
});

for (const [name, send] of Object.entries({
  Fetch: (client, topics) => client.fetchMany(Object.fromEntries(topics.map((topic) => [topic, 0]))),
  Produce: (client, topics) => {
    const partitions = [{ index: 1, records: Buffer.alloc(0) }];
    const request = produceRequest('default', ['a']);
    return client.call(PRODUCE, { ...request, topics: topics.map((topic) => ({ name: topic, partitions })) });
  },
})) {
  test(`a ${name} of thousands of topics lets the node do other work in between`, async () => {
    const node = await SimulatedNode.start();
    const { context } = node.world.service.parts;
    let turnCount = 0;
    Object.assign(context, { yieldTurn: async () => void turnCount++ });
    const topics = Array.from({ length: 4000 }, (_, i) => `missing-${i}`);
    await node.run(send(node.connect().client, topics));
    assert.is(node.front.errorCounts.get('UNKNOWN_TOPIC_OR_PARTITION'), topics.length);
    assert.ok(turnCount >= 7, `the request yielded ${turnCount} times`);
  });
}

test('a commit beyond the end is refused if the log deletes the records that were read', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const commit = async (offset: number): Promise<number> => {
    const topics = [{ name: 'default', partitions: [{ index: 0, offset }] }];
    const request = { group: 'billing', generation: -1, memberId: '', topics };
    return (await node.run(client.call(OFFSET_COMMIT, request))).topics[0]!.partitions[0]!.error;
  };
  await node.run(client.produce('default', ['a', 'b']));
  assert.is(await commit(3), KafkaCode.NONE);
  await node.run(node.logs.alter({ log: 'default' }, { dropRead: true }));
  assert.is(await commit(2), KafkaCode.NONE);
  assert.is(await commit(3), KafkaCode.INVALID_REQUEST);
  assert.is(await node.run(node.logs.position({ log: 'default' }, 'billing')), 2);
  // No client can have read a record that is not committed yet.
  const appending = node.connect().client.produce('default', ['c']);
  assert.is(await commit(3), KafkaCode.INVALID_REQUEST);
  await node.run(appending);
  assert.is(await commit(3), KafkaCode.NONE);
});

test.run();
