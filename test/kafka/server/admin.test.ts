// Metadata, the administration of topics and groups, and what an operator sees of Kafka's clients.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { DESCRIBE_CONFIGS } from '../../../src/kafka/requests/configs.ts';
import { DELETE_GROUPS, DESCRIBE_GROUPS, LIST_GROUPS } from '../../../src/kafka/requests/group-admin.ts';
import { FIND_COORDINATOR, JOIN_GROUP, LEAVE_GROUP } from '../../../src/kafka/requests/membership.ts';
import { METADATA } from '../../../src/kafka/requests/metadata.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { INIT_PRODUCER_ID } from '../../../src/kafka/requests/produce.ts';
import { CREATE_PARTITIONS, DELETE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { endAll, type Server, until } from '../../support/sidecar.ts';
import type { KafkaClient } from '../support/client.ts';
import { commit, committed, joinGroup, joinRequest, nonMember } from '../support/groups.ts';
import { connectTo, createTopic, metric, serveKafka, startFetch, untilLogged } from '../support/server.ts';

const test = suite('kafka/server/admin');

let server: Server;
let native: Client;
let kafka: KafkaClient;

test.before(async () => {
  server = await serveKafka(['--shutdown-grace', '60s']);
  native = await connect(server.address);
  kafka = await connectTo(server);
});

test.after(async () => {
  await native.close();
  await endAll();
});

const errorOf = async (topic: string, allowsCreation = false): Promise<number> =>
  (await kafka.metadata([topic], allowsCreation)).topics[0]!.error;

const configsOf = (values: Record<string, string>): { name: string; value: string }[] =>
  Object.entries(values).map(([name, value]) => ({ name, value }));

async function describeConfigs(name: string, keys: string[]): Promise<(string | null)[]> {
  const { results } = await kafka.call(DESCRIBE_CONFIGS, { resources: [{ type: 2, name, keys }] });
  return keys.map((key) => results[0]!.configs.find((config) => config.name === key)!.value);
}

test("the node is the only broker and the coordinator, at the socket's address", async () => {
  for (let version = 0; version <= METADATA.versions[1]; version++) {
    const request = { topics: version === 0 ? [] : null, allowsCreation: false };
    const { brokers, topics } = await kafka.call(METADATA, request, version);
    assert.is(brokers.map(({ id, host, port }) => `${id} ${host}:${port}`).join(), `0 ${server.address}`);
    assert.is(topics.map(({ name, partitions }) => `${name} ${partitions.length}`).join(), 'default 1');
  }
  assert.equal((await kafka.metadata([])).topics, []);
  const { id, host, port } = await kafka.call(FIND_COORDINATOR, { key: 'g', keyType: 0 });
  assert.is(`${id} ${host}:${port}`, `0 ${server.address}`);
});

test('Metadata creates a topic only on request, with the usual settings, also for concurrent clients', async () => {
  assert.is(await errorOf('automatic'), KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  const clients = await Promise.all([0, 1, 2].map(() => connectTo(server)));
  await Promise.all(clients.map((client) => client.createTopics('automatic').finally(() => client.close())));
  await native.logs.create('usual');
  assert.equal(await native.logs.settings('automatic'), await native.logs.settings('usual'));
  for (const name of ['', '.hidden', '../up', 'größe', 'n'.repeat(201)])
    assert.is(await errorOf(name, true), KafkaCode.INVALID_TOPIC_EXCEPTION, name);
});

test('CreateTopics applies the retention, and DescribeConfigs reports it', async () => {
  const values = { 'retention.ms': '3600000', 'retention.bytes': '-1', 'segment.bytes': '2097152' };
  const topic = { name: 'configured', configs: configsOf({ ...values, 'min.insync.replicas': '2' }) };
  assert.is((await createTopic(kafka, topic, true)).error, 0);
  assert.is(await errorOf('configured'), KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  assert.is((await createTopic(kafka, topic)).error, 0);
  assert.is((await native.logs.settings('configured')).retainMs, 3_600_000);
  assert.equal(await describeConfigs('configured', Object.keys(values)), Object.values(values));
  assert.is(
    (await createTopic(kafka, { ...topic, partitionCount: 6 })).error,
    KafkaCode.TOPIC_ALREADY_EXISTS,
  );
  await native.logs.create('table', { compact: true, retainMs: 3_600_000 });
  assert.equal(await describeConfigs('table', ['cleanup.policy']), ['compact']);
});

test('CreatePartitions is refused with the reason, and reports a missing topic', async () => {
  const topics = ['default', 'absent'].map((name) => ({ name, count: 3 }));
  const response = await kafka.call(CREATE_PARTITIONS, { topics, timeoutMs: 1000, validateOnly: false });
  assert.equal(
    response.topics.map(({ error }) => error),
    [KafkaCode.INVALID_PARTITIONS, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION],
  );
  assert.match(response.topics[0]!.message!, '--kafka-ignore-partitions');
});

test('CreateTopics refuses what a log cannot be, and says what to do', async () => {
  const cases: [object, number, RegExp][] = [
    [{ partitionCount: 257 }, KafkaCode.INVALID_PARTITIONS, /2 to 256 partitions, not 257/],
    [{ partitionCount: 0 }, KafkaCode.INVALID_PARTITIONS, /not 0/],
    [{ replicationFactor: 3 }, KafkaCode.INVALID_REPLICATION_FACTOR, /ask for 1/],
    [
      { configs: configsOf({ 'cleanup.policy': 'shrink' }) },
      KafkaCode.INVALID_CONFIG,
      /delete, compact or both/,
    ],
    [{ configs: configsOf({ 'retention.ms': 'soon' }) }, KafkaCode.INVALID_CONFIG, /whole number/],
    [{ configs: configsOf({ 'segment.bytes': 'big' }) }, KafkaCode.INVALID_CONFIG, /segment/],
    [{ configs: configsOf({ unknown: '1' }) }, KafkaCode.INVALID_CONFIG, /unknown/],
  ];
  for (const [changes, code, text] of cases) {
    const { error, message } = await createTopic(kafka, { name: 'refused', ...changes });
    assert.is(error, code, String(message));
    assert.match(message!, text);
  }
  assert.is(await errorOf('refused'), KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
});

// kafkajs fails a whole listing that has one error.
test('a listing of all topics omits a topic that is being created or deleted', async () => {
  await kafka.createTopics('lasting');
  const other = await connectTo(server);
  let isChanging = true;
  const change = async () => {
    for (const name of ['changing-a', 'changing-b', 'changing-c']) {
      assert.is((await createTopic(other, { name, partitionCount: 4 })).error, KafkaCode.NONE);
      await other.call(DELETE_TOPICS, { names: [name], timeoutMs: 10_000 });
    }
  };
  const changes = change().finally(() => {
    isChanging = false;
    other.close();
  });
  const [errors, counts] = [new Set(), new Set()];
  while (isChanging) {
    const { topics } = await kafka.metadata(null);
    assert.ok(topics.some(({ name }) => name === 'lasting'));
    for (const { name, error, partitions } of topics) {
      errors.add(error);
      for (const partition of partitions) errors.add(partition.error);
      if (name.startsWith('changing-')) counts.add(partitions.length);
    }
  }
  await changes;
  assert.equal([...errors], [KafkaCode.NONE]);
  counts.delete(4);
  assert.equal([...counts], []);
  assert.is(await errorOf('changing-c'), KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
});

test('DeleteTopics moves a log to the trash', async () => {
  await kafka.createTopics('deleted');
  const { topics } = await kafka.call(DELETE_TOPICS, {
    names: ['deleted', 'missing', '../x'],
    timeoutMs: 30_000,
  });
  assert.is(topics.map(({ error }) => error).join(), '0,3,3');
  assert.is((await native.logs.list({ trash: true, prefix: 'deleted' })).length, 1);
  assert.is(await errorOf('deleted'), KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
});

test("a committed offset is the position with the group's name", async () => {
  await kafka.createTopics('first', 'second');
  for (const topic of ['first', 'second']) await kafka.produce(topic, ['a', 'b']);
  assert.equal(await committed(kafka, 'shared', 'first'), { error: 0, offset: -1 });
  assert.is(await commit(kafka, nonMember('shared'), 'first', 1), 0);
  assert.is(await native.positions.get('first', 'shared'), 1);
  await native.positions.put('second', 'shared', 2);
  const { topics } = await kafka.call(OFFSET_FETCH, { group: 'shared', topics: null });
  const offsets = topics.map(({ name, partitions }) => `${name}:${partitions[0]!.offset}`);
  assert.equal(offsets, ['first:1', 'second:2']);
  assert.is(await commit(kafka, nonMember(''), 'first', 1), KafkaCode.INVALID_GROUP_ID);
});

test('a group is listed and described, and can be deleted once its member has left', async () => {
  await kafka.createTopics('jobs');
  const member = await joinGroup(kafka, 'workers', ['jobs']);
  assert.is(await commit(kafka, member, 'jobs', 0), 0);
  const names = ['workers'];
  const describe = async (): Promise<string> => {
    const { state, members } = (await kafka.call(DESCRIBE_GROUPS, { names })).groups[0]!;
    return [state, ...members.map(({ memberId, clientId }) => `${memberId} of ${clientId}`)].join();
  };
  const remove = async (): Promise<number> => (await kafka.call(DELETE_GROUPS, { names })).results[0]!.error;
  assert.ok((await kafka.call(LIST_GROUPS, {})).groups.some(({ name }) => name === 'workers'));
  assert.equal(
    [await describe(), await remove()],
    [`Stable,${member.memberId} of test`, KafkaCode.NON_EMPTY_GROUP],
  );
  assert.is(await metric(server, 'sidelog_kafka_members'), 1);
  await kafka.call(LEAVE_GROUP, member);
  assert.equal([await describe(), await remove()], ['Empty', 0]);
  assert.equal([await describe(), await remove()], ['Dead', KafkaCode.GROUP_ID_NOT_FOUND]);
  assert.is(await native.positions.get('jobs', 'workers'), null);
});

test('each refusal is counted every time, and logged once with a client id that is safe to display', async () => {
  const client = await connectTo(server);
  client.clientId = `bad\n\u001b[2J${'x'.repeat(10_000)}`;
  for (let i = 0; i < 3; i++)
    await client.call(INIT_PRODUCER_ID, { transactionalId: 't', transactionTimeoutMs: 0 });
  // A later line shows that the earlier ones have arrived.
  await client.call(JOIN_GROUP, { ...joinRequest('g', []), sessionTimeoutMs: 1 });
  await untilLogged(server, 'kafka request refused', /session.timeout.ms/);
  const lines = await untilLogged(server, 'kafka request refused', /no transactions/);
  assert.is(lines.length, 1);
  assert.match(String(lines[0]!['clientId']), /^bad\P{Cc}{1,250}$/u);
  assert.is(
    await metric(server, 'sidelog_kafka_errors_total{code="TRANSACTIONAL_ID_AUTHORIZATION_FAILED"}'),
    3,
  );
  client.close();
  await until(async () => (await metric(server, 'sidelog_kafka_connections')) === 1);
});

test('a shutdown answers a waiting Fetch, closes the connections, and waits for neither', async () => {
  const idle = await connectTo(server);
  await joinGroup(idle, 'readers', ['default']);
  const { response } = await startFetch(server, () => kafka.fetch('default', 0, { maxWaitMs: 30_000 }));
  const startMs = performance.now();
  assert.is(await server.end(), 0);
  assert.ok(performance.now() - startMs < 20_000);
  assert.is((await response).error, 0);
  await Promise.all([idle.closed, kafka.closed]);
});

test.run();
