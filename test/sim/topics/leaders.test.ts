// The partitions of a topic in a cluster.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { kill } from '../story.ts';
import { TopicStory } from './story.ts';

const test = suite('sim/topics/leaders');

test('each node leads the same number of partitions, and all of them survive the loss of a node', async () => {
  const story = await new TopicStory(3).start();
  const name = await story.newTopic(6, []);
  const logs = [0, 1, 2, 3, 4, 5].map((index) => `${name}.p${index}`);
  const leads = story.nodes.map((node) => logs.filter((log) => story.leaderOf(log) === node).length);
  assert.equal(leads, [2, 2, 2]);
  kill(story.nodes[1]!);
  await story.until(() => logs.every((log) => story.leaderOf(log) !== undefined));
  await story.pass(3);
  await story.apply(story.growth(name, 7));
  for (let index = 0; index < 7; index++) assert.is(await story.append(name, index, 'b'), 0);
  await story.pass(1);
  assert.equal(await story.contents(name, 7), ['0,b', '1,b', '2,b', '3,b', '4,b', '5,b', 'b']);
});

test.run();
