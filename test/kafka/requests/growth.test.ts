// CreatePartitions for a plain log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { ALTER_CONFIGS } from '../../../src/kafka/requests/configs.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { CREATE_PARTITIONS } from '../../../src/kafka/requests/topics.ts';
import { isCompactedTopic } from '../../../src/kafka/topics/compacted.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { encodeBatch } from '../support/batches.ts';
import type { KafkaClient } from '../support/client.ts';
import { commit, nonMember } from '../support/groups.ts';
import { SimulatedNode } from '../support/node.ts';
import { createTopic } from '../support/server.ts';

const test = suite('kafka/requests/growth');
const name = 'orders';
let node: SimulatedNode;
let client: KafkaClient;

test.before.each(async () => {
  node = await SimulatedNode.start();
  client = node.connect().client;
  await node.finish(client.createTopics(name));
});

/** Resolves with the message of INVALID_PARTITIONS, or with `ok`. */
async function grow(count: number, validateOnly = false, topic = name): Promise<string> {
  const request = { topics: [{ name: topic, count }], timeoutMs: 0, validateOnly };
  const { error, message } = (await node.finish(client.call(CREATE_PARTITIONS, request))).topics[0]!;
  if (error !== KafkaCode.NONE) assert.is(error, KafkaCode.INVALID_PARTITIONS);
  return message ?? 'ok';
}

function isPlain(): boolean {
  return node.front.service.find(name, null)!.log.settings.series === undefined;
}

test('the topic keeps its id, and a waiting consumer continues at its offset', async () => {
  const consumer = node.connect().client;
  const [before] = (await node.finish(client.metadata([name]))).topics;
  await node.finish(client.produce(name, ['a']));
  await node.finish(consumer.fetch(name, 0));
  const waiting = consumer.fetch(name, 1, { maxWaitMs: 1_000, minBytes: 1 });
  assert.is(await grow(3), 'ok');
  await node.finish(client.produce(name, ['b']));
  assert.ok([KafkaCode.NONE, KafkaCode.NOT_LEADER_OR_FOLLOWER].includes((await node.finish(waiting)).error));
  assert.equal((await node.finish(consumer.fetch(name, 1))).values, ['b']);
  const [after] = (await node.finish(client.metadata([name]))).topics;
  assert.equal([after!.id, after!.partitions.length], [before!.id, 3]);
});

test('all partitions of a compacted topic are compacted', async () => {
  await node.finish(
    createTopic(client, { name: 'table', configs: [{ name: 'cleanup.policy', value: 'compact' }] }),
  );
  assert.is(await grow(2, false, 'table'), 'ok');
  const logs = node.front.service.open(SERVER_IDENTITY);
  for (const log of ['table.p0', 'table.p1'])
    assert.ok(await node.finish(isCompactedTopic(logs, { log })), log);
});

test('a validation changes nothing, and reports an invalid count or an obstacle', async () => {
  assert.is(await grow(2, true), 'ok');
  assert.match(await grow(1, true), 'already has 1');
  assert.match(await grow(1_000, true), 'not 1000');
  await node.finish(
    node.front.service.open(SERVER_IDENTITY).alter({ log: name }, { keyIndex: true, compressions: 1 }),
  );
  assert.match(await grow(2, true), 'has a key index');
  assert.ok(isPlain());
});

test("only a log that Kafka's protocol has created grows, unless --kafka-grow-topics is set", async () => {
  await node.finish(client.metadata(['automatic'], true));
  await node.finish(node.logs.create('native', DEFAULT_SETTINGS));
  const resources = [{ type: 2, name: 'automatic', configs: [] }];
  await node.finish(client.call(ALTER_CONFIGS, { resources, validateOnly: false }));
  assert.is(await grow(2, false, 'automatic'), 'ok');
  assert.match(await grow(2, false, 'native'), 'sidelog log alter native --partitions 2');
  for (const count of [1, -1]) assert.match(await grow(count, false, 'native'), 'already has 1');
  Object.assign(node.front.options, { growsTopics: true });
  assert.is(await grow(2, false, 'native'), 'ok');
});

test('the log stays plain if --kafka-grow-topics is turned off, and with --kafka-ignore-partitions', async () => {
  Object.assign(node.front.options, { growsTopics: false });
  assert.match(await grow(2), 'sidelog log alter orders --partitions');
  Object.assign(node.front.options, { growsTopics: true, ignoresPartitions: true });
  assert.is(await grow(2), 'ok');
  assert.ok(isPlain());
});

/** Grows a drop-read topic whose partition 1 has dropped a record, and returns the new partition's positions. */
async function growBesideKafkaGroup(): Promise<string[]> {
  const { logs } = node;
  const topic = 'shards';
  const [first, second] = [{ log: `${topic}.p0` }, { log: `${topic}.p1` }];
  await node.finish(createTopic(client, { name: topic, partitionCount: 2 }));
  await node.finish(logs.alter({ log: topic }, { dropRead: true }));
  assert.is(await node.finish(commit(client, nonMember('group'), topic, 0)), 0);
  await node.finish(logs.putPosition(first, 'shard-0', 0, NONE));
  const topics = [{ name: topic, partitions: [{ index: 1, records: encodeBatch(['a']) }] }];
  await node.finish(client.call(PRODUCE, { transactionalId: '', acks: -1, timeoutMs: 30_000, topics }));
  await node.finish(logs.putPosition(second, 'shard-1', 1, NONE));
  await node.advance(10_000, 500);
  assert.is((await node.finish(logs.state(second))).logStart, 1);
  assert.is(await grow(3, false, topic), 'ok');
  const positions = await node.finish(logs.positions({ log: `${topic}.p2` }, { withSoft: true }));
  return positions.map(({ name, softReader }) => (softReader === undefined ? name : `${name} (soft)`));
}

test("a new partition gets a Kafka group's position, but not a native reader's in the same partition", async () => {
  assert.equal(await growBesideKafkaGroup(), ['group', 'shard-1 (soft)']);
});

test.run();
