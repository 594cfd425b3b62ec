// Partitions whose nodes are down, on simulated nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { votingNodes } from '../../../src/catalog/members.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { DESCRIBE_GROUPS, LIST_GROUPS } from '../../../src/kafka/requests/group-admin.ts';
import { METADATA } from '../../../src/kafka/requests/metadata.ts';
import { isUnreachable } from '../../../src/kafka/topics/reachability.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import type { SimNode } from '../../sim/node/sim-node.ts';
import { kill } from '../../sim/story.ts';
import { fetchRequest } from '../support/client.ts';

const test = suite('kafka/topics/reachability');
const { LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER } = KafkaCode;
const story = new KafkaStory({}, 5);

test.before.each(async () => {
  await story.start();
});

async function errorAndLeader(node: SimNode, log: string, version = 12): Promise<unknown[]> {
  const request = { topics: [log], allowsCreation: false };
  const { topics } = await story.finish(story.dial(node).call(METADATA, request, version));
  const [{ error, leader }] = topics[0].partitions;
  return [error, leader];
}

/** Returns each log's error, or whether it had records. Fails unless the response arrives within 100 ms. */
async function fetchAtOnce(node: SimNode, ...logs: string[]): Promise<unknown[]> {
  const startUs = story.scheduler.nowUs;
  const request = fetchRequest(Object.fromEntries(logs.map((log) => [log, 0])), { maxWaitMs: 500 });
  const { topics } = await story.ask(node, FETCH, request);
  assert.ok(story.scheduler.nowUs - startUs < 100_000, 'the Fetch was delayed');
  return topics.map(({ partitions: [{ error, records }] }) => error || records.length > 0);
}

function votersOf(log: string): SimNode[] {
  const voters = votingNodes(story.cluster.catalog!.named(log)!);
  return story.nodes.filter(({ node }) => voters.includes(node!.context.raft.nodeId));
}

test('a partition is offline and delays no Fetch while its only replica is down', async () => {
  const [single, healthy] = [await story.newLog({ replication: 1 }), await story.newLog()];
  const [node] = story.followersOf(single);
  await story.produce(node, healthy, 'a');
  kill(story.leaderOf(single)!);
  await story.pass(7);
  assert.equal(await fetchAtOnce(node, single, healthy), [NOT_LEADER_OR_FOLLOWER, true]);
  assert.equal(await errorAndLeader(node, single), [LEADER_NOT_AVAILABLE, -1]);
  assert.equal(await errorAndLeader(node, single, 6), [0, -1]);
  await story.start();
  assert.equal(await errorAndLeader(node, single), [0, 0]);
});

test('the groups of healthy topics are listed and described at once while a partition is offline', async () => {
  const [single, healthy] = [await story.newLog({ replication: 1 }), await story.newLog()];
  const [node] = story.followersOf(single);
  await story.produce(node, healthy, 'a');
  await story.use(node, (logs) => logs.putPosition({ log: healthy }, 'monthly', 1, -1));
  kill(story.leaderOf(single)!);
  await story.pass(7);
  const startUs = story.scheduler.nowUs;
  const { error, groups } = await story.ask(node, LIST_GROUPS, {});
  assert.equal([error, groups.map(({ name }) => name)], [0, ['monthly']]);
  const described = await story.ask(node, DESCRIBE_GROUPS, { names: ['monthly'] });
  assert.is(described.groups[0].state, 'Empty');
  assert.ok(story.scheduler.nowUs - startUs < 1_000_000, 'the requests were delayed');
  // This group may have a position in the offline partition, so it must not be reported as dead.
  const unknown = await story.ask(node, DESCRIBE_GROUPS, { names: ['other'] });
  assert.is(unknown.groups[0].error, KafkaCode.COORDINATOR_LOAD_IN_PROGRESS);
});

test('a log is reachable throughout an election', async () => {
  const log = await story.newLog();
  const others = story.followersOf(log);
  kill(story.leaderOf(log)!);
  for (let step = 0; step < 70; step++) {
    await story.pass(0.1);
    assert.not(others.some(({ node }) => isUnreachable(node!.directory, log)));
  }
});

test('a log without a majority is unreachable, and only the node with its last replica reads it', async () => {
  const log = await story.newLog({ replication: 3 });
  const [survivor, ...lost] = votersOf(log);
  const other = story.nodes.find((node) => !votersOf(log).includes(node))!;
  await story.produce(survivor, log, 'a');
  await story.read(survivor, log);
  kill(...lost);
  await story.pass(7);
  assert.ok([survivor, other].every(({ node }) => isUnreachable(node!.directory, log)));
  assert.equal(await fetchAtOnce(other, log), [NOT_LEADER_OR_FOLLOWER]);
  assert.equal(await errorAndLeader(other, log), [LEADER_NOT_AVAILABLE, -1]);
  assert.equal(await fetchAtOnce(survivor, log), [true]);
  const startUs = story.scheduler.nowUs;
  await story.ask(survivor, FETCH, fetchRequest({ [log]: 1 }));
  assert.ok(story.scheduler.nowUs - startUs < 100_000, "a Fetch at the log's end was delayed");
  assert.equal(await errorAndLeader(survivor, log), [0, 0]);
});

test.run();
