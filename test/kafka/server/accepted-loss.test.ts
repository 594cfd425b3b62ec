// Kafka's Fetch on a topic that is not compacted, before and after `sidelog verify --accept-loss`.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { acceptDamage, destroy, storedLog } from '../../features/compaction/accept-loss.ts';
import { NEWEST, Table, TOPIC } from '../compaction/support.ts';
import { SimulatedNode } from '../support/node.ts';
import { createTopic } from '../support/server.ts';

const test = suite('kafka/server/accepted-loss');

/** Each of six records has its own batch, and the first two have their own segment. */
async function plainTopic(): Promise<Table> {
  const topic = new Table(await SimulatedNode.start({ cacheBytes: 0 }));
  await topic.node.finish(createTopic(topic.client, { name: TOPIC, partitionCount: 1 }));
  for (const key of 'abcdef') {
    if (key === 'c') topic.replica().log.completeSegment();
    const timestamp = key.charCodeAt(0);
    await topic.node.finish(topic.client.produce(TOPIC, [{ key, value: '1', timestamp }]));
  }
  return topic;
}

function batchesAt({ node }: Table, offsets: number[]) {
  return storedLog(node.world, TOPIC).entries.filter(({ records }) =>
    offsets.includes(records[0]?.offset ?? -1),
  );
}

test('a consumer gets an error at damage whose loss is not accepted', async () => {
  const topic = await plainTopic();
  destroy(topic.node.world.disk, batchesAt(topic, [1]));
  assert.is((await topic.fetch(1)).error, KafkaCode.CORRUPT_MESSAGE);
});

test('a search by time fails at damage that may hide its result', async () => {
  const topic = await plainTopic();
  destroy(topic.node.world.disk, batchesAt(topic, [1]));
  const partitions = [...'ac'].map((key) => ({ index: 0, timestamp: key.charCodeAt(0) }));
  const { topics } = await topic.node.finish(
    topic.client.call(LIST_OFFSETS, { topics: [{ name: TOPIC, partitions }] }),
  );
  assert.equal(
    topics[0].partitions.map(({ error }) => error),
    [KafkaCode.NONE, KafkaCode.CORRUPT_MESSAGE],
  );
});

test('a consumer continues after each accepted range, and the server logs that', async () => {
  const topic = await plainTopic();
  const lost = batchesAt(topic, [1, 2, 4]);
  await topic.continueIn((world) => acceptDamage(world, (disk) => destroy(disk, lost)));
  assert.is(await topic.load(), '0:a=1 3:d=1 5:f=1');
  const [notice] = topic.node.world.events.filter(
    ({ event }) => event === 'kafka consumer skipped lost records',
  );
  assert.equal([notice?.fields.log, notice?.fields.offset], [TOPIC, 1]);
});

test('a new consumer starts after an oldest segment whose loss is accepted', async () => {
  const topic = await plainTopic();
  const [oldest] = storedLog(topic.node.world, TOPIC).segments;
  await topic.continueIn((world) => acceptDamage(world, (disk) => disk.vanish(oldest!)));
  assert.is(await topic.load(), '2:c=1 3:d=1 4:e=1 5:f=1');
});

test('a consumer at an accepted loss of the last record waits for the next one', async () => {
  const topic = await plainTopic();
  const lost = batchesAt(topic, [5]);
  await topic.continueIn((world) => acceptDamage(world, (disk) => destroy(disk, lost)));
  const { error, records } = await topic.fetch(5);
  assert.equal([error, records], [KafkaCode.NONE, []]);
  await topic.write('g=1');
  assert.match(await topic.load(), /4:e=1 6:g=1$/);
});

test('ListOffsets finds the records beside an accepted loss', async () => {
  const topic = await plainTopic();
  const lost = batchesAt(topic, [0, 1, 5]);
  await topic.continueIn((world) => acceptDamage(world, (disk) => destroy(disk, lost)));
  const request = {
    topics: [{ name: TOPIC, partitions: [0, NEWEST].map((timestamp) => ({ index: 0, timestamp })) }],
  };
  const { topics } = await topic.node.finish(topic.client.call(LIST_OFFSETS, request));
  assert.equal(
    topics[0].partitions.map(({ error, offset }) => [error, offset]),
    [
      [0, 2],
      [0, 4],
    ],
  );
});

test.run();
