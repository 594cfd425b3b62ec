// Metadata for all topics while topics change. kafkajs fails a whole listing that has one error.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { METADATA } from '../../../src/kafka/requests/metadata.ts';
import type { SimNode } from '../node/sim-node.ts';
import { type Change, TopicStory } from './story.ts';

const test = suite('sim/topics/listing');

/** Resolves with `absent`, an error of the topic, or a character for each partition, `+` if it is online. */
async function listedShape(story: TopicStory, node: SimNode, name: string): Promise<string> {
  const connection = story.dial(node);
  const response = await connection.call(METADATA, { topics: null, allowsCreation: false });
  connection.abandon();
  const topic = response!.topics.find((one) => one.name === name);
  if (topic === undefined) return 'absent';
  if (topic.error !== KafkaCode.NONE) return `error ${topic.error}`;
  return topic.partitions.map(({ error }) => (error === KafkaCode.NONE ? '+' : '-')).join('');
}

/** Lists all topics on every node at each step of a change. Returns the distinct results, sorted. */
async function shapesDuring(story: TopicStory, name: string, change: Change): Promise<string[]> {
  const listings: Promise<string>[] = [];
  const list = (): number => listings.push(...story.nodes.map((node) => listedShape(story, node, name)));
  list();
  await story.finish(Promise.all(listings));
  const outcome = change(story.first);
  while (await story.runFor(0, outcome, name, /^/)) list();
  assert.is(await outcome, 0);
  await story.start();
  list();
  return [...new Set(await story.finish(Promise.all(listings)))].sort();
}

for (const nodeCount of [1, 3] as const) {
  const place = nodeCount === 1 ? 'a single node' : 'a cluster';

  test(`${place} lists a topic completely or not at all, during every change`, async () => {
    const story = await new TopicStory(nodeCount).start();
    const name = 'orders';
    assert.equal(await shapesDuring(story, name, story.creation(name, 2)), ['++', 'absent']);
    assert.equal(await shapesDuring(story, name, story.growth(name, 4)), ['++', '++++']);
    assert.equal(await shapesDuring(story, name, story.deletion(name)), ['++++', 'absent']);
    assert.equal(await shapesDuring(story, name, story.undeletion(name)), ['++++', 'absent']);
  });

  test(`${place} lists a partition that stays offline, and delays only the first listing`, async () => {
    const story = await new TopicStory(nodeCount).start();
    const name = await story.newTopic(3, []);
    await story.finish(story.directory.delete(story.directory.find(`${name}.p1`)!));
    const timedListing = async (): Promise<number> => {
      const startMs = story.first.service!.clockMs;
      assert.is(await story.finish(listedShape(story, story.first, name)), '+-+');
      return story.first.service!.clockMs - startMs;
    };
    assert.ok((await timedListing()) < 3_000);
    assert.ok((await timedListing()) < 500);
    assert.equal(await shapesDuring(story, name, story.deletion(name)), ['+-+', 'absent']);
  });
}

test.run();
