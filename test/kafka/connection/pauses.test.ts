// The requests that wait at a paused node, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { CONSUMER_GROUP_HEARTBEAT } from '../../../src/kafka/requests/consumer-group-heartbeat.ts';
import { HEARTBEAT, JOIN_GROUP, SYNC_GROUP } from '../../../src/kafka/requests/membership.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { joinRequest } from '../../sim/kafka/group-requests.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import { produceRequest } from '../support/client.ts';

const test = suite('kafka/connection/pauses');

const staticJoin = (log: string) => ({
  ...joinRequest({ memberId: '', sessionMs: 30_000, topics: [log], owned: [] }),
  instanceId: 'pod-0',
});

test("a JoinGroup that has waited does not fence the member's successor, and a batch that has waited is stored", async () => {
  const story = await new KafkaStory().start();
  const log = await story.newLog();
  const [paused, other] = story.followersOf(log);
  const join = staticJoin(log);
  await story.ask(other, JOIN_GROUP, { ...join, group: 'other' });
  const connection = story.dial(paused);
  paused.pause(false);
  const producing = connection.call(PRODUCE, produceRequest(log, ['a']));
  const joining = connection.call(JOIN_GROUP, join);
  await story.pass(4);
  const { memberId, generation } = await story.ask(other, JOIN_GROUP, join);
  const member = { group: join.group, memberId, generation, instanceId: join.instanceId };
  await story.ask(other, SYNC_GROUP, member);
  paused.resume();
  assert.is((await story.finish(joining)).error, KafkaCode.COORDINATOR_LOAD_IN_PROGRESS);
  assert.is((await producing).topics[0].partitions[0].error, 0);
  await story.pass(2);
  assert.is((await story.ask(other, HEARTBEAT, member)).error, 0);
  assert.is((await story.finish(connection.call(JOIN_GROUP, join))).error, 0);
});

test('a join under KIP-848 that has waited is refused too', async () => {
  const story = await new KafkaStory().start();
  const [paused] = story.nodes;
  const connection = story.dial(paused);
  await story.pass(1);
  paused.pause(false);
  const join = { group: 'g', memberId: 'a', memberEpoch: 0, rebalanceTimeoutMs: 1, topics: [], owned: [] };
  const joining = connection.call(CONSUMER_GROUP_HEARTBEAT, join);
  await story.pass(4);
  paused.resume();
  assert.is((await story.finish(joining)).error, KafkaCode.COORDINATOR_LOAD_IN_PROGRESS);
});

test('a single node serves a JoinGroup that has waited', async () => {
  const story = new KafkaStory({}, 1);
  const [node] = story.nodes;
  node.start();
  await story.pass(3);
  const connection = story.dial(node);
  node.pause(false);
  const joining = connection.call(JOIN_GROUP, staticJoin('default'));
  await story.pass(4);
  node.resume();
  assert.is((await story.finish(joining)).error, 0);
});

test.run();
