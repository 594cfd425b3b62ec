// The offsets at which consumers continue: after a recreated topic, and after a commit.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import type { KafkaClient } from '../support/client.ts';
import { commit, committed, nonMember } from '../support/groups.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/requests/offsets');
const TOPIC = 'orders';

/** Returns a consumer that has read all `oldCount` records of a topic, which was then recreated with ten. */
async function afterRecreation(oldCount: number): Promise<[SimulatedNode, KafkaClient]> {
  const node = await SimulatedNode.start();
  const [consumer, producer] = [node.connect().client, node.connect().client];
  await node.run(producer.createTopics(TOPIC));
  if (oldCount > 0) await node.run(producer.produce(TOPIC, Array(oldCount).fill('old')));
  await node.run(consumer.fetch(TOPIC, 0));
  await node.run(node.logs.delete({ log: TOPIC }));
  await node.run(producer.createTopics(TOPIC));
  await node.run(producer.produce(TOPIC, Array(10).fill('new')));
  return [node, consumer];
}

test('a consumer that continues at its old offset is told once that its topic was recreated', async () => {
  const [node, consumer] = await afterRecreation(3);
  assert.is((await node.run(consumer.fetch(TOPIC, 3))).error, KafkaCode.OFFSET_OUT_OF_RANGE);
  assert.is((await node.run(consumer.fetch(TOPIC, 3))).values.length, 7);
});

const topics = [{ name: TOPIC, partitions: [{ index: 0, timestamp: -2 }] }];
const NEW_STARTS: [string, number, number, (consumer: KafkaClient) => Promise<unknown>][] = [
  ['after ListOffsets', 3, 3, (consumer) => consumer.call(LIST_OFFSETS, { topics })],
  ['after OffsetFetch', 3, 3, (consumer) => committed(consumer, 'billing', TOPIC)],
  ['after a Fetch without the topic', 3, 3, (consumer) => consumer.fetch('default', 0)],
  ['that the consumer has learned on another connection', 3, 5, async () => {}],
  ['for a consumer that has waited in the empty topic', 0, 0, async () => {}],
];
for (const [title, oldCount, offset, step] of NEW_STARTS) {
  test(`an offset of a recreated topic is in range ${title}`, async () => {
    const [node, consumer] = await afterRecreation(oldCount);
    await node.run(step(consumer));
    assert.is((await node.run(consumer.fetch(TOPIC, offset))).values.length, 10 - offset);
  });
}

test("a commit of -2 stores the log's start, and a commit of -1 deletes the position", async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  await node.run(client.produce('default', ['a', 'b']));
  const after = async (offset: number): Promise<number> => {
    assert.is(await node.run(commit(client, nonMember('billing'), 'default', offset)), 0);
    return (await node.run(committed(client, 'billing', 'default'))).offset;
  };
  assert.equal([await after(2), await after(-2), await after(-1)], [2, 0, -1]);
});

test.run();
