// Fixed scenarios of the differential test: what tools such as Terraform do to a topic, and commits of arbitrary bytes.
import * as assert from 'uvu/assert';
import { OFFSET_COMMIT } from '../../../../src/kafka/requests/offset-commit.ts';
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../../src/kafka/requests/reassignments.ts';
import { API_VERSIONS } from '../../../../src/kafka/requests/api-versions.ts';
import { decodeResponse, encodeRequest, withInvalidUtf8 } from '../../../kafka/support/client.ts';
import { type Comparison, TopicModel } from './comparison.ts';
import type { ConfigChange, Target } from './target.ts';

const DAY_MS = 86_400_000;
const PARTITIONS = [0, 1];

type Values = Record<string, string | null>;

const changesOf = (values: Values): ConfigChange[] =>
  Object.entries(values).map(([name, value]) => ({ name, operation: 0, value }));

export async function compareAdministration(both: Comparison, brokerCount: number): Promise<void> {
  await writeConfigsBack(both);
  await commitArbitraryBytes(both);
  await changeReplicationFactor(both, brokerCount);
}

async function newTopic(
  both: Comparison,
  name: string,
  factor: number,
  values: Values = {},
): Promise<TopicModel> {
  const topic = new TopicModel(name);
  const given = { partitionCount: PARTITIONS.length, replicationFactor: factor, configs: changesOf(values) };
  assert.is(await both.compare(topic, 'create', given, (target) => target.create(name, given)), 0);
  await both.inspect(topic);
  return topic;
}

async function writeConfigsBack(both: Comparison): Promise<void> {
  const initial = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': `${2 * DAY_MS}` };
  const topic = await newTopic(both, 'admin-configs', 1, initial);
  const alter = async (values: Values, replaces: boolean): Promise<void> => {
    const given = { configs: changesOf(values), replaces };
    const send = (target: Target): Promise<number> => target.alter(topic.name, given.configs, replaces);
    assert.is(await both.compare(topic, 'alter', given, send), 0);
    await both.inspect(topic);
  };
  await alter({ 'delete.retention.ms': `${DAY_MS / 2}` }, false);
  await alter({ ...topic.configs, 'segment.ms': `${DAY_MS}` }, true);
}

async function commitArbitraryBytes(both: Comparison): Promise<void> {
  const topic = await newTopic(both, 'admin-commits', 1);
  const group = 'arbitrary-bytes';
  const send = async (target: Target): Promise<unknown[]> => {
    // This commit waits until the coordinator is ready.
    await target.commit(group, topic.name, { index: 0, offset: 0, metadata: '' });
    const topics = [{ name: topic.name, partitions: [{ index: 0, offset: 1, metadata: 'a~~b' }] }];
    const request = encodeRequest(
      OFFSET_COMMIT,
      { group, generation: -1, memberId: '', topics },
      { clientId: 'c~~' },
    );
    target.client.socket.write(withInvalidUtf8(request, /~~/g));
    const { error } = decodeResponse(OFFSET_COMMIT, await target.client.nextFrame()).topics[0]!
      .partitions[0]!;
    return [error, await target.committed(group, topic.name, [0])];
  };
  assert.equal(await both.compare(topic, 'commit that is not UTF-8', {}, send), [
    0,
    ['0,0,1,a\ufffd\ufffdb'],
  ]);
}

async function replicasOf({ client }: Target, name: string): Promise<(readonly number[])[]> {
  const { partitions } = (await client.metadata([name])).topics[0]!;
  return PARTITIONS.map((wanted) => partitions.find(({ index }) => index === wanted)!.replicas);
}

/** Sends one reassignment for all partitions, in which `change` gives the new replicas of each. */
async function reassign(
  both: Comparison,
  topic: TopicModel,
  what: string,
  change: (current: readonly number[], target: Target) => readonly number[] | null,
  name = topic.name,
): Promise<number[]> {
  const errors = await both.compare(topic, 'reassign', { what }, async (target) => {
    const current = await replicasOf(target, topic.name);
    const partitions = current.map((ids, index) => ({ index, replicas: change(ids, target) }));
    const request = { timeoutMs: 30_000, topics: [{ name, partitions }] };
    const { topics } = await target.client.call(ALTER_PARTITION_REASSIGNMENTS, request);
    // An empty change waits until the server shows the earlier ones.
    await target.alter(topic.name, []);
    return topics[0]!.partitions.map(({ error }) => error);
  });
  await both.inspect(topic);
  return errors;
}

/** Follows Terraform's provider, which keeps the first replicas of each partition, and adds unused brokers. */
async function changeReplicationFactor(both: Comparison, brokerCount: number): Promise<void> {
  const wide = await newTopic(both, 'admin-wide', brokerCount);
  // An imported topic was created with the default factor, and gets the one in Terraform's file.
  const imported = await newTopic(both, 'admin-imported', -1);
  const brokers = new Map<Target, readonly number[]>();
  await both.compare(imported, 'requests for reassignments', {}, async (target) => {
    brokers.set(target, (await replicasOf(target, wide.name))[0]!);
    const { apis } = await target.client.call(API_VERSIONS, {}, 0);
    return [45, 46].map((wanted) => apis.some(({ key }) => key === wanted));
  });
  await reassign(both, imported, 'a missing topic', (current) => current, 'admin-missing');
  await reassign(both, imported, 'a cancellation', () => null);
  await reassign(both, imported, 'an unknown broker', (current) => [...current, 99]);
  await reassign(both, imported, 'no replica', () => []);
  const widen = (current: readonly number[], target: Target): number[] => [
    ...new Set([...current, ...brokers.get(target)!]),
  ];
  assert.equal(await reassign(both, imported, 'all brokers', widen), [0, 0]);
  assert.equal(await reassign(both, wide, 'one replica', (current) => current.slice(0, 1)), [0, 0]);
  // Kafka's further brokers are stopped, so it would list the move to them as unfinished forever.
  await both.compare(imported, 'delete', {}, (target) => target.delete(imported.name));
}
