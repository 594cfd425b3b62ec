// One log of a topic has lost its majority to a removed node, and continues from its remaining replica.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CREATE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { recoverLogRequest, recoverLogResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { kill, replicaOn } from '../story.ts';
import { TopicStory } from './story.ts';

const test = suite('sim/topics/recovery');
const LOGS = ['orders', 'orders.p0', 'orders.p1'];

test('a head and its partitions are recovered one by one', async () => {
  const story = await new TopicStory(5, { trashKeepMs: 0 }).start();
  const topics = [{ name: 'orders', partitionCount: 2, replicationFactor: 3, configs: [] }];
  await story.ask(story.first, CREATE_TOPICS, { topics, timeoutMs: 30_000, validateOnly: false });
  await story.start();
  for (const index of [0, 1]) assert.is(await story.append('orders', index, `${index}`), 0);
  await story.pass(2);
  const others = story.nodes.slice(1);
  const pairs = others.flatMap((a, i) => others.slice(i + 1).map((b) => [a, b]));
  const logsOf = (pair: typeof others) => LOGS.filter((log) => pair.every((node) => replicaOn(node, log)));
  const [lost] = pairs
    .filter((pair) => logsOf(pair)[0] === 'orders')
    .sort((a, b) => logsOf(b).length - logsOf(a).length);
  const broken = logsOf(lost!);
  const uidOf = (log: string) => story.directory.find(log)!.log.uid;
  const recover = (log: string) =>
    story.call(story.first, Op.RECOVER_LOG, recoverLogRequest, { log }, recoverLogResponse);
  for (const node of lost!) kill(node);
  await story.pass(30);
  assert.match(await recover('orders').then(() => 'recovered', String), /can elect a leader/);
  for (const { name } of lost!) await story.finish(story.directory.cluster!.remove(name, true));
  for (const log of broken) {
    const before = LOGS.map(uidOf);
    await recover(log);
    assert.equal(
      LOGS.filter((one, i) => uidOf(one) !== before[i]),
      [log],
    );
  }
  await story.pass(10);
  assert.equal(await story.contents('orders', 2), ['0', '1']);
});

test.run();
