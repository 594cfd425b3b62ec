// The partitions of a topic in a cluster.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DropRead } from '../../../src/wire/budget.ts';
import { SET_BUDGET } from '../../../src/wire/operations/budget.ts';
import { kill } from '../story.ts';
import { TopicStory } from './story.ts';

const test = suite('sim/topics/cluster');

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

test('a node that has not heard of a topic yet changes the budget of all its partitions', async () => {
  const story = await new TopicStory(3).start();
  const late = story.followersOf('$cluster').find((node) => node !== story.first)!;
  story.cutOff(late);
  await story.apply(story.creation('orders', 2, []));
  const request = { log: 'orders', budgetBytes: 1 << 30, dropRead: DropRead.UNCHANGED };
  const changed = story.nativeChange((logs) => logs.invoke(SET_BUDGET, request))(late);
  story.network.heal();
  assert.is(await story.finish(changed), 0);
  await story.checkSettings('orders');
});

test.run();
