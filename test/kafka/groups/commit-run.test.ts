// Requests about the offsets of several partitions, of which some are slow, unavailable or assigned to another member.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { CONSUMER_GROUP_HEARTBEAT } from '../../../src/kafka/requests/consumer-group-heartbeat.ts';
import { DELETE_GROUPS, OFFSET_DELETE } from '../../../src/kafka/requests/group-admin.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { Op } from '../../../src/wire/ops.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import { commit, committed, type Member, nonMember } from '../support/groups.ts';
import { SimulatedNode, track } from '../support/node.ts';

const test = suite('kafka/groups/commit-run');
const SLOW_OPS: readonly number[] = [
  Op.KAFKA_COORDINATE,
  Op.KAFKA_LEASE,
  Op.KAFKA_COMMIT,
  Op.GET_POSITION,
  Op.LIST_POSITIONS,
];

/** Lets concurrent ops share a round trip, as a bucket does, and checks the number of round trips. */
async function inRoundTrips<T>(node: SimulatedNode, countMax: number, call: Promise<T>): Promise<T> {
  const { service } = node.world;
  const request = service.request.bind(service);
  const held: Parameters<typeof request>[] = [];
  service.request = (...args) => (SLOW_OPS.includes(args[1]) ? void held.push(args) : request(...args));
  const tracked = track(call);
  await node.settle();
  for (let count = 0; count < countMax; count++) {
    for (const args of held.splice(0)) request(...args);
    await node.settle();
  }
  service.request = request;
  assert.ok('value' in tracked, `the request needs more than ${countMax} round trips`);
  return call;
}

test('requests about 80 partitions take a few round trips', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const names = Array.from({ length: 80 }, (_, i) => `t${i}`);
  await node.run(client.createTopics(...names));
  const topics = names.map((name) => ({ name, partitions: [{ index: 0, offset: 1 }] }));
  for (const group of ['g', 'h'])
    await inRoundTrips(node, 4, client.call(OFFSET_COMMIT, { ...nonMember(group), topics }));
  const named = { group: 'g', topics: names.map((name) => ({ name, partitions: [0] })) };
  const fetched = await inRoundTrips(node, 2, client.call(OFFSET_FETCH, named));
  assert.equal(
    fetched.topics.map(({ partitions }) => partitions[0]!.offset),
    Array(80).fill(1),
  );
  assert.is((await inRoundTrips(node, 10, client.call(OFFSET_DELETE, named))).error, 0);
  assert.is(
    (await inRoundTrips(node, 10, client.call(DELETE_GROUPS, { names: ['h'] }))).results[0]!.error,
    0,
  );
  assert.equal(await node.run(node.logs.positions({ log: 't79' })), []);
});

test('a commit stores its healthy partition while another one does not respond', async () => {
  const story = new KafkaStory();
  await story.start();
  const [lost, healthy] = [await story.newLog({ replication: 1 }), await story.newLog()];
  const [node] = story.followersOf(lost);
  const commitAll = async (names: string[], offset: number): Promise<number[]> => {
    const topics = names.map((name) => ({ name, partitions: [{ index: 0, offset }] }));
    const response = await story.ask(node, OFFSET_COMMIT, { ...nonMember('g'), topics });
    return response.topics.map(({ partitions }) => partitions[0]!.error);
  };
  assert.equal(await commitAll([healthy], 1), [0]);
  await story.moveCoordinator(node);
  if (story.leaderOf(healthy) !== node) await story.transfer(healthy, node);
  story.cutOff(story.leaderOf(lost)!);
  // The offset -2 also needs the partition's leader, to find the log's start.
  for (const offset of [2, -2]) {
    assert.equal(await commitAll([lost, healthy], offset), [KafkaCode.COORDINATOR_LOAD_IN_PROGRESS, 0]);
    assert.is(await story.use(node, (logs) => logs.position({ log: healthy }, 'g')), Math.max(0, offset));
  }
});

test("a commit for another member's partition succeeds only if the group has reached its offset", async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  await node.run(client.createTopics('a', 'b'));
  const join = async (memberId: string): Promise<Member> => {
    const request = {
      group: 'g',
      memberId,
      memberEpoch: 0,
      rebalanceTimeoutMs: 60_000,
      topics: [memberId],
      owned: [],
    };
    const { memberEpoch } = await node.run(client.call(CONSUMER_GROUP_HEARTBEAT, request));
    return { group: 'g', memberId, generation: memberEpoch };
  };
  const [holder, other] = [await join('a'), await join('b')];
  const after = async (member: Member, offset: number): Promise<number> => {
    assert.is(await node.run(commit(client, member, 'a', offset)), 0);
    return (await node.run(committed(client, 'g', 'a'))).offset;
  };
  assert.equal([await after(holder, 9), await after(other, 5), await after(holder, 2)], [9, 9, 2]);
  assert.is(await node.run(commit(client, other, 'a', 5)), KafkaCode.STALE_MEMBER_EPOCH);
  assert.is(await after(other, 2), 2);
});

test('a partition whose leader never responds does not delay the next one', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  await node.run(client.createTopics('a', 'b'));
  const { service } = node.world;
  const request = service.request.bind(service);
  service.request = (...args) => {
    if (args[1] === Op.KAFKA_LEASE) service.request = request;
    else request(...args);
  };
  const topics = ['a', 'b'].map((name) => ({ name, partitions: [{ index: 0, offset: 1 }] }));
  const response = track(client.call(OFFSET_COMMIT, { ...nonMember('g'), topics }));
  await node.settle();
  assert.is(response.value, undefined);
  assert.is(await node.run(node.logs.position({ log: 'b' }, 'g')), 1);
});

test.run();
