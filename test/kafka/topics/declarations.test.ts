// What a topic reports about itself, and how it is created and recreated.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from '../../../src/kafka/requests/configs.ts';
import { DELETE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { topicIdOf } from '../../../src/kafka/topics/ids.ts';
import { undelete } from '../../../src/serve/undelete.ts';
import { CREATE_TOPIC } from '../../../src/wire/operations/topics.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import type { KafkaClient } from '../support/client.ts';
import { SimulatedNode, track } from '../support/node.ts';
import { createTopic } from '../support/server.ts';

const test = suite('kafka/topics/declarations');
const log = 'orders';
const UNKNOWN = `error ${KafkaCode.UNKNOWN_TOPIC_OR_PARTITION}`;

let node: SimulatedNode;
let client: KafkaClient;

test.before.each(async () => {
  node = await SimulatedNode.start();
  client = node.connect().client;
});

type Values = Record<string, string | null>;

const listOf = (values: Values): { name: string; operation: number; value: string | null }[] =>
  Object.entries(values).map(([name, value]) => ({ name, operation: Number(value === null), value }));

const create = async (partitionCount: number, values: Values = {}, name = log): Promise<number> =>
  (await node.finish(createTopic(client, { name, partitionCount, configs: listOf(values) }))).error;

async function alter(values: Values, api = INCREMENTAL_ALTER_CONFIGS): Promise<void> {
  const request = { resources: [{ type: 2, name: log, configs: listOf(values) }], validateOnly: false };
  assert.is((await node.connect().client.call(api, request)).results[0]!.message, null);
}

async function configs(): Promise<Values> {
  const request = { resources: [{ type: 2, name: log, keys: null }] };
  const all = (await node.finish(client.call(DESCRIBE_CONFIGS, request))).results[0]!.configs;
  return Object.fromEntries(all.flatMap(({ name, value, source }) => (source === 1 ? [[name, value]] : [])));
}

async function partitions(allowsCreation: boolean, name = log): Promise<number | string> {
  const topic = (await node.finish(client.metadata([name], allowsCreation))).topics[0]!;
  return topic.error === 0 ? topic.partitions.length : `error ${topic.error}`;
}

const id = async (): Promise<string> => (await node.finish(client.metadata([log]))).topics[0]!.id!;
const remove = (): Promise<void> => node.finish(node.logs.delete({ log }));

async function restart(): Promise<void> {
  await node.closeAll();
  node = new SimulatedNode(await node.world.restart());
  client = node.connect().client;
}

async function abandonCreation(): Promise<void> {
  await node.finish(
    node.logs.invoke(CREATE_TOPIC, { ...DEFAULT_SETTINGS, log, partitions: 2, declared: null }),
  );
  assert.is(await partitions(true), `error ${KafkaCode.LEADER_NOT_AVAILABLE}`);
  await node.advance(11_000, 1_000);
}

for (const count of [1, 2]) {
  test(`with ${count} partition(s), the configs and the id survive a restart and an undelete`, async () => {
    const values = {
      'cleanup.policy': 'compact,delete',
      'retention.ms': '-1',
      'segment.bytes': '2000000000',
    };
    await create(3);
    await remove();
    await create(count, values);
    await node.finish(alter({ 'max.message.bytes': '5000000', 'no.such.config': null }));
    const expected = [{ ...values, 'max.message.bytes': '5000000' }, await id()];
    const { uid } = node.world.node.directory.find(log)!.log;
    await remove();
    await restart();
    await node.finish(undelete(node.world.service, log, uid));
    assert.equal([await configs(), await id()], expected);
  });
}

test('concurrent changes keep each other, and AlterConfigs replaces all configs', async () => {
  await create(1, { 'segment.bytes': '2000000' });
  await node.finish(Promise.all([alter({ 'segment.ms': '1' }), alter({ 'flush.ms': '2' })]));
  assert.equal(await configs(), { 'segment.bytes': '2000000', 'segment.ms': '1', 'flush.ms': '2' });
  await node.finish(
    alter(
      { preallocate: 'true', 'leader.replication.throttled.replicas': `${'0:1,'.repeat(64)}0:2` },
      ALTER_CONFIGS,
    ),
  );
  assert.equal(await configs(), { preallocate: 'true' });
});

for (const [policy, name] of [
  ['delete', 'retention.ms'],
  ['compact', 'delete.retention.ms'],
] as const) {
  test(`a native change replaces the declared ${name}, and a later request does not undo it`, async () => {
    await create(1, { 'cleanup.policy': policy, [name]: '60000' });
    await node.finish(node.logs.alter({ log }, { retainMs: 90_000 }));
    assert.is((await configs())[name], '90000');
    await node.finish(alter({ 'segment.ms': '1' }));
    assert.is((await node.run(node.logs.describe({ log }))).retainMs, 90_000);
  });
}

test('a deadline that another interface has broken does not read back, so the configs can be written back', async () => {
  const DAY_MS = 86_400_000;
  const deadline = { 'max.compaction.lag.ms': `${2 * DAY_MS}` };
  const writeBack = async (changes: Values): Promise<number> => {
    const values = listOf({ ...(await configs()), ...changes });
    const request = { resources: [{ type: 2, name: log, configs: values }], validateOnly: false };
    return (await node.finish(client.call(ALTER_CONFIGS, request))).results[0]!.error;
  };
  await create(1, { 'cleanup.policy': 'compact', ...deadline });
  await node.finish(node.logs.alter({ log }, { retainMs: 7 * DAY_MS }));
  const actual = { 'cleanup.policy': 'compact', 'delete.retention.ms': `${7 * DAY_MS}` };
  assert.equal(await configs(), actual);
  assert.is(await writeBack(deadline), KafkaCode.INVALID_CONFIG);
  assert.is(await writeBack({ 'segment.ms': '5' }), KafkaCode.NONE);
  assert.equal(await configs(), { ...actual, 'segment.ms': '5' });
});

test("a deleted topic's id does not delete the recreated topic", async () => {
  await create(1);
  const request = { names: [{ name: null, id: await id() }], timeoutMs: 0 };
  const deleteById = async () => (await node.finish(client.call(DELETE_TOPICS, request))).topics[0]!.error;
  assert.is(await deleteById(), KafkaCode.NONE);
  await create(1);
  assert.is(await deleteById(), KafkaCode.POLICY_VIOLATION);
  assert.is(await partitions(false), 1);
});

test('the id changes only when a topic returns with fewer partitions, and the old id is then unknown', async () => {
  const ids: string[] = [];
  for (const count of [1, 4, 4, 3, 5, 1]) {
    await create(count);
    ids.push(await id());
    assert.is(node.front.topicIds.nameOf(ids.at(-1)!), log);
    await remove();
    await node.advance(250);
  }
  await node.finish(node.logs.create(log, DEFAULT_SETTINGS));
  assert.equal(
    [...ids, await id()].map((one) => ids.indexOf(one)),
    [0, 0, 0, 3, 3, 5, 5],
  );
  const { topics } = await node.finish(
    client.call(DELETE_TOPICS, { names: [{ id: ids[0]! }], timeoutMs: 0 }),
  );
  assert.is(topics[0]!.error, KafkaCode.UNKNOWN_TOPIC_ID);
});

test('without the trash, the id also changes only with fewer partitions', async () => {
  const ids: string[] = [];
  node.world.node.directory.listDeleted = () => [];
  for (const count of [4, 4, 5, 3, 3, 1]) {
    await create(count);
    ids.push(await id());
    await remove();
  }
  assert.equal(
    ids.map((one) => ids.indexOf(one)),
    [0, 0, 0, 3, 3, 5],
  );
  assert.is(ids[0], topicIdOf(log), 'a topic without a known predecessor has the id of release 0.8');
});

test('an abandoned creation is an unknown topic, which CreateTopics finishes with its own configs', async () => {
  await abandonCreation();
  assert.equal([await partitions(false), await partitions(true)], [UNKNOWN, UNKNOWN]);
  assert.is(await create(1), KafkaCode.INVALID_PARTITIONS);
  assert.is(await create(3, { 'segment.ms': '1' }), 0);
  assert.equal([await partitions(false), await configs()], [3, { 'segment.ms': '1' }]);
});

test('--kafka-partitions applies to automatic creation, also after an interruption or a deletion', async () => {
  Object.assign(node.front.options, { defaultPartitions: 2 });
  await abandonCreation();
  assert.is(await partitions(true), 2);
  await remove();
  assert.is(await partitions(true), 2);
  await create(-1, {}, 'usual');
  await create(1, {}, 'single');
  assert.equal([await partitions(false, 'usual'), await partitions(false, 'single')], [2, 1]);
});

test('a topic is not created automatically while its head is being moved to the trash', async () => {
  await create(2);
  const { trash } = node.world.node.replicas;
  const bury = trash.bury.bind(trash);
  trash.bury = (descriptor) => (descriptor.name === log ? new Promise(() => {}) : bury(descriptor));
  track(node.logs.delete({ log }));
  while (node.world.node.directory.find(log) !== null) await node.settle();
  assert.is(await partitions(true), UNKNOWN);
});

test("Kafka's internal topics are created only explicitly", async () => {
  assert.is(await partitions(true, '__consumer_offsets'), UNKNOWN);
  assert.is(await create(1, {}, '__consumer_offsets'), KafkaCode.NONE);
  assert.is(await partitions(true, '__consumer_offsets'), 1);
});

test('the count decides how long a name may be, and which names beyond the first 64 are reserved', async () => {
  assert.equal([await create(11, {}, 'n'.repeat(197)), await create(10, {}, 'n'.repeat(197))], [37, 0]);
  assert.equal(
    [await create(2), await create(1, {}, 'orders.p63'), await create(1, {}, 'orders.p99')],
    [0, 42, 0],
  );
});

test.run();
