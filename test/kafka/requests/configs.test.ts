// Topic configs, compacted topics, DeleteRecords and DescribeLogDirs.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { ALTER_CONFIGS, INCREMENTAL_ALTER_CONFIGS } from '../../../src/kafka/requests/configs.ts';
import { DELETE_RECORDS, DESCRIBE_LOG_DIRS } from '../../../src/kafka/requests/storage.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/keys.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { encodeBatch } from '../support/batches.ts';
import type { KafkaClient } from '../support/client.ts';
import { SimulatedNode } from '../support/node.ts';
import { createTopic } from '../support/server.ts';
import { createUnmarkedTable } from '../compaction/support.ts';

const test = suite('kafka/requests/configs');
const TOPIC = 'orders';
const COMPACT = { 'cleanup.policy': 'compact' };
const PLAIN = 'delete 86400000 -1 -1';

let node: SimulatedNode;
let client: KafkaClient;

test.before.each(async () => {
  node = await SimulatedNode.start();
  client = node.connect().client;
});

type Values = Record<string, string | null>;

/** Null deletes a config. */
const configsOf = (values: Values): { name: string; operation: number; value: string | null }[] =>
  Object.entries(values).map(([name, value]) => ({ name, operation: Number(value === null), value }));

const create = async (values: Values, name = TOPIC): Promise<number> =>
  (await node.finish(createTopic(client, { name, configs: configsOf(values) }))).error;

async function alter(values: Values, validateOnly = false): Promise<number> {
  const resources = [{ type: 2, name: TOPIC, configs: configsOf(values) }];
  return (await node.finish(client.call(INCREMENTAL_ALTER_CONFIGS, { resources, validateOnly }))).results[0]!
    .error;
}

/** The policy, the tombstones' retention, the size limit and the time limit that are in effect. */
async function limits(log = TOPIC): Promise<string> {
  const { retainMs, retainBytes } = await node.run(node.logs.describe({ log }));
  const { compact } = await node.run(node.logs.state({ log }));
  const size = retainBytes || -1;
  return compact ? `compact ${retainMs} ${size} -1` : `delete 86400000 ${size} ${retainMs || -1}`;
}

async function deleteRecords(offset: number): Promise<string> {
  const request = { topics: [{ name: TOPIC, partitions: [{ index: 0, offset }] }], timeoutMs: 0 };
  const { error, logStart } = (await node.run(client.call(DELETE_RECORDS, request))).topics[0]!
    .partitions[0]!;
  return `${error}:${logStart}`;
}

const eventsOf = (name: string): Record<string, unknown>[] =>
  node.world.events.flatMap(({ event, fields }) => (event === name ? [fields] : []));

async function untilTrimmed(): Promise<void> {
  for (let i = 0; i < 60; i++) {
    if ((await node.run(node.logs.state({ log: TOPIC }))).logStart > 0) return;
    await node.advance(1_000, 1_000);
  }
  assert.unreachable('no pass has trimmed the log');
}

test('the cleanup policy decides which configs set the retention', async () => {
  const cases: [Values, string][] = [
    [{ ...COMPACT, 'retention.ms': '5', 'retention.bytes': '5' }, 'compact 86400000 -1 -1'],
    [{ ...COMPACT, 'delete.retention.ms': '60000' }, 'compact 60000 -1 -1'],
    [{ ...COMPACT, 'delete.retention.ms': '1', 'min.compaction.lag.ms': '70000' }, 'compact 70000 -1 -1'],
    [{ ...COMPACT, 'delete.retention.ms': '9223372036854775807' }, 'compact 3153600000000 -1 -1'],
    [{ 'cleanup.policy': 'compact, delete', 'retention.ms': '60000' }, 'delete 86400000 -1 60000'],
    [{ 'delete.retention.ms': '5', 'max.compaction.lag.ms': '1' }, PLAIN],
  ];
  for (const [i, [values, expected]] of cases.entries()) {
    assert.is(await create(values, `topic-${i}`), 0);
    assert.is(await limits(`topic-${i}`), expected);
  }
  assert.is(await create({ ...COMPACT, 'max.compaction.lag.ms': '1000' }), KafkaCode.INVALID_CONFIG);
});

test('max.compaction.lag.ms is refused with compact,delete, unless the retention erases in time', async () => {
  const promise = { 'cleanup.policy': 'compact,delete', 'max.compaction.lag.ms': '60000' };
  assert.is(await create(promise), KafkaCode.INVALID_CONFIG);
  assert.is(await create({ ...promise, 'retention.ms': '30001' }), KafkaCode.INVALID_CONFIG);
  assert.is(await create({ ...promise, 'retention.ms': '5000' }), 0);
  await node.run(client.produce(TOPIC, [{ key: 'customer', value: 'secret' }]));
  await node.run(client.produce(TOPIC, [{ key: 'customer', value: null }]));
  await node.advance(60_000, 1_000);
  const { disk } = node.world;
  assert.not.ok([...disk.media.files()].some(([path]) => disk.contents(path).includes('secret')));
});

test('a change of another config cannot break the promise of max.compaction.lag.ms', async () => {
  await create({ 'max.compaction.lag.ms': '60000' });
  for (const policy of ['compact', 'compact,delete'])
    assert.is(await alter({ 'cleanup.policy': policy }), KafkaCode.INVALID_CONFIG);
  assert.is(await alter({ 'cleanup.policy': 'compact,delete', 'retention.ms': '30000' }), 0);
  assert.is(await alter({ 'retention.ms': null }), KafkaCode.INVALID_CONFIG);
  assert.is(await alter({ ...COMPACT, 'delete.retention.ms': '30000' }), 0);
  assert.is(await alter({ 'delete.retention.ms': '30001' }), KafkaCode.INVALID_CONFIG);
  assert.is(await limits(), 'compact 30000 -1 -1');
});

test('an invalid value is refused also for a config that has no effect', async () => {
  await create({});
  const names = ['segment.ms', 'segment.bytes', 'preallocate', 'compression.type', 'delete.retention.ms'];
  for (const name of [...names, 'min.cleanable.dirty.ratio', 'max.message.bytes'])
    assert.is(await alter({ [name]: 'soon' }), KafkaCode.INVALID_CONFIG, name);
});

test('a batch above max.message.bytes is refused', async () => {
  await create({ 'max.message.bytes': `${encodeBatch(['fits']).length}` });
  const errorOf = async (value: string) => (await node.run(client.produce(TOPIC, [value]))).error;
  assert.equal([await errorOf('large'), await errorOf('fits')], [KafkaCode.MESSAGE_TOO_LARGE, 0]);
});

test('an ignored config is logged once, and max.message.bytes once for each topic', async () => {
  for (const name of ['a', 'b'])
    assert.is(await create({ 'segment.ms': '1', 'max.message.bytes': '3000000' }, name), 0);
  assert.equal(
    eventsOf('kafka config ignored').map(({ config, log }) => `${config} ${log}`),
    ['segment.ms a', 'max.message.bytes a', 'max.message.bytes b'],
  );
});

test('IncrementalAlterConfigs changes only the named configs, and nothing if one is refused', async () => {
  await create({ 'retention.bytes': '5000000' });
  assert.is(await alter({ 'retention.ms': '1000' }, true), 0);
  assert.is(await alter({ 'retention.ms': '1000', 'no.such.config': '5' }), KafkaCode.INVALID_CONFIG);
  assert.is(await limits(), 'delete 86400000 5000000 -1');
  assert.is(await alter({ 'retention.ms': '60000', 'min.insync.replicas': '2' }), 0);
  assert.is(await limits(), 'delete 86400000 5000000 60000');
  assert.is(await alter({ 'retention.bytes': null }), 0);
  assert.is(await limits(), 'delete 86400000 -1 60000');
});

test('AlterConfigs restores the defaults of the configs that it omits', async () => {
  await create({ 'retention.bytes': '5000000' });
  const resources = [
    { type: 2, name: TOPIC, configs: configsOf({ 'retention.ms': '60000' }) },
    { type: 4, name: '0', configs: [] },
  ];
  const { results } = await node.run(client.call(ALTER_CONFIGS, { resources, validateOnly: false }));
  assert.equal(
    results.map(({ error }) => error),
    [0, KafkaCode.INVALID_REQUEST],
  );
  assert.is(await limits(), 'delete 86400000 -1 60000');
});

test('a topic can become compacted, and then cannot go back or be trimmed', async () => {
  await create({ 'retention.bytes': '5000000', 'retention.ms': '60000' });
  assert.is(await alter(COMPACT), 0);
  assert.is(await alter({ 'delete.retention.ms': '70000', 'retention.ms': '1' }), 0);
  for (const policy of ['delete', 'compact,delete', null])
    assert.is(await alter({ 'cleanup.policy': policy }), KafkaCode.INVALID_CONFIG);
  assert.is(await limits(), 'compact 70000 -1 -1');
  assert.is(await deleteRecords(0), `${KafkaCode.POLICY_VIOLATION}:-1`);
});

test('a log that cannot be compacted keeps its settings', async () => {
  await create({ 'retention.bytes': '5000000' });
  await node.run(node.logs.alter({ log: TOPIC }, { dropRead: true }));
  const settings = async (): Promise<number[]> => {
    const { retainBytes, retainMs, compressions } = await node.run(node.logs.describe({ log: TOPIC }));
    return [retainBytes, retainMs, compressions];
  };
  const before = await settings();
  assert.is(await alter(COMPACT), KafkaCode.INVALID_REQUEST);
  assert.equal(await settings(), before);
});

test('a repeated CreateTopics finishes a compacted topic, and leaves a plain one alone', async () => {
  await node.run(node.logs.create(TOPIC, { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY }));
  for (const name of [TOPIC, 'default'])
    assert.is(await create(COMPACT, name), KafkaCode.TOPIC_ALREADY_EXISTS);
  assert.equal([await limits(), await limits('default')], ['compact 86400000 -1 -1', PLAIN]);
});

test('a CreateTopics that loses a race returns only when the topic is compacted', async () => {
  const { directory } = node.world.service.parts;
  const createLog = directory.create.bind(directory);
  // The winner has created the log, and has not continued yet.
  directory.create = async (...args) => {
    await createLog(...args);
    return createLog(...args);
  };
  assert.is(await create(COMPACT), KafkaCode.TOPIC_ALREADY_EXISTS);
  assert.is(await limits(), 'compact 86400000 -1 -1');
});

test('a consumer that is behind the unordered passes of a compacted topic continues at its start', async () => {
  await node.finish(createUnmarkedTable(node, TOPIC, 10_000));
  const records = [
    ['a', '1'],
    ['b', '1'],
    ['a', '2'],
    ['c', '1'],
    ['c', null],
  ].map(([key, value]) => ({ key, value }));
  await node.run(client.produce(TOPIC, records));
  await untilTrimmed();
  assert.is(await alter(COMPACT), 0);
  for (const offset of [0, 2]) {
    const fetched = await node.run(client.fetch(TOPIC, offset));
    assert.equal(
      fetched.records.map((one) => `${one.offset} ${one.key}=${one.value}`),
      ['5 b=1', '6 a=2'],
    );
  }
  assert.equal(
    eventsOf('kafka consumer behind compaction').map(({ offset }) => offset),
    [2],
  );
  assert.is((await node.run(client.fetch(TOPIC, 8))).error, KafkaCode.OFFSET_OUT_OF_RANGE);
});

test('a compacted topic refuses a record without a key, also after a restart', async () => {
  await create(COMPACT);
  await node.finish(node.logs.create('native', { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY }));
  await node.finish(node.logs.alter({ log: 'native' }, { compact: true, retainMs: 60_000 }));
  await node.closeAll();
  node = new SimulatedNode(await node.world.restart());
  client = node.connect().client;
  const send = async (topic: string, key: string | null): Promise<number> =>
    (
      await node.finish(
        client.produce(topic, [
          { key: 'a', value: '1' },
          { key, value: '2' },
        ]),
      )
    ).error;
  assert.equal([await send(TOPIC, null), await send(TOPIC, ''), await send('native', null)], [87, 0, 87]);
});

test('DeleteRecords trims inside a batch, and DescribeLogDirs reports the size', async () => {
  await create({});
  for (const batch of [
    ['a', 'b'],
    ['c', 'd'],
  ])
    await node.run(client.produce(TOPIC, batch));
  const { dirs } = await node.run(client.call(DESCRIBE_LOG_DIRS, { topics: null }));
  const { bytes } = await node.run(node.logs.describe({ log: TOPIC }));
  assert.is(dirs[0]!.topics.find(({ name }) => name === TOPIC)!.partitions[0]!.size, bytes);
  const results: string[] = [];
  for (const offset of [5, -2, 3, 0, -1]) results.push(await deleteRecords(offset));
  assert.equal(results, ['1:-1', '1:-1', '0:3', '0:3', '0:4']);
});

test.run();
