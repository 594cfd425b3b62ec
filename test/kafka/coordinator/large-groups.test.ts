// Groups that are larger than a batch, on simulated nodes with a --max-batch of 64 KiB.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CONSUMER_GROUP_HEARTBEAT } from '../../../src/kafka/requests/consumer-group-heartbeat.ts';
import { KAFKA_GROUPS_LOG } from '../../../src/wire/hidden-logs.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';

const test = suite('kafka/coordinator/large-groups');

/** Resolves with the story, and with a function that sends a member's heartbeat and resolves with its error code. */
async function startGroup(topicCount: number) {
  const story = await new KafkaStory().start();
  const topics = Array.from({ length: topicCount }, (_, i) => `${'t'.repeat(100)}-${i}`);
  const epochs = new Map();
  const beat = async (memberId, node = story.nodes[0]) => {
    const request = { group: 'g', memberId, rebalanceTimeoutMs: 60_000, topics, owned: [] };
    const memberEpoch = epochs.get(memberId) ?? 0;
    const response = await story.ask(node, CONSUMER_GROUP_HEARTBEAT, { ...request, memberEpoch });
    epochs.set(memberId, response.memberEpoch);
    return response.error;
  };
  return { story, beat };
}

test('members that are each larger than a batch join, and stay through a power cut of the coordinator', async () => {
  const { story, beat } = await startGroup(700);
  assert.equal([await beat('a'), await beat('b'), await beat('a')], [0, 0, 0]);
  const [other] = story.followersOf(KAFKA_GROUPS_LOG);
  story.leaderOf(KAFKA_GROUPS_LOG).crash({ mode: 'power' });
  assert.equal([await beat('a', other), await beat('b', other)], [0, 0]);
});

test('a new epoch writes each member once, and not the whole group for each member', async () => {
  const { story, beat } = await startGroup(10);
  const members = Array.from({ length: 30 }, (_, i) => `member-${i}`);
  for (const member of members) assert.is(await beat(member), 0);
  const replica = story.leadingReplica(KAFKA_GROUPS_LOG);
  const before = replica.appendedBytes;
  for (const member of ['new', ...members]) assert.is(await beat(member), 0);
  const bytesPerMember = (replica.appendedBytes - before) / members.length;
  assert.ok(bytesPerMember > 1_000 && bytesPerMember < 2_000, `${bytesPerMember} bytes`);
});

test.run();
