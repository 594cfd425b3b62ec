// The settings of Kafka's protocol, and the limits that it shares with the other protocols.
import { connect } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CREATE_PARTITIONS } from '../../../src/kafka/requests/topics.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { API_VERSIONS } from '../../../src/kafka/requests/api-versions.ts';
import { JOIN_GROUP } from '../../../src/kafka/requests/membership.ts';
import { loadSettings } from '../../../src/start/config.ts';
import { endAll, type Server, temporaryFolder, until } from '../../support/sidecar.ts';
import { KafkaClient } from '../support/client.ts';
import { joinGroup, joinRequest } from '../support/groups.ts';
import { connectTo, createTopic, serveKafka, untilLogged } from '../support/server.ts';

const test = suite('kafka/server/settings');
const unixSocket = join(temporaryFolder(), 'socket');

let server: Server;
let kafka: KafkaClient;

test.before(async () => {
  server = await serveKafka([
    ...['--kafka-advertise', 'broker.example:9092', '--kafka-ignore-partitions', '--unix-socket', unixSocket],
    ...['--client-rate', '100KiB', '--client-subscriptions', '2', '--client-connections', '2'],
    ...['--max-connections', '3'],
  ]);
  kafka = await connectTo(server, 'a', 'b');
});

test.after(endAll);

/** Returns null if the server closes the connection instead of serving it. */
async function tryToConnect(): Promise<KafkaClient | null> {
  const client = await connectTo(server);
  return client.call(API_VERSIONS, {}).then(
    () => client,
    () => null,
  );
}

test('settings that cannot work are refused with the reason', () => {
  const cases: [Record<string, unknown>, RegExp][] = [
    [{ 'kafka-advertise': 'a:1' }, /--kafka-advertise needs --kafka/],
    [{ 'kafka-ignore-partitions': true }, /--kafka-ignore-partitions needs --kafka/],
    [{ 'kafka-brokers': 'cluster' }, /--kafka-brokers needs --kafka/],
    [{ 'kafka-assignor': 'uniform' }, /--kafka-assignor needs --kafka/],
    [{ 'kafka-defaults': true, kafka: false }, /--kafka-defaults needs --kafka/],
    [{ kafka: true, 'kafka-brokers': 'all' }, /self.*cluster/],
    [{ kafka: true, 'kafka-offsets-retention': '7' }, /unit/],
    [{ kafka: true, 'kafka-advertise': 'a:0' }, /port other than 0/],
    [{ kafka: true, 'bucket-pool': 's3://acme/spools' }, /a pool has neither/],
  ];
  for (const [flags, text] of cases) assert.throws(() => loadSettings(flags, {}), text);
});

test('--kafka and --kafka-defaults give the same settings, and a given setting overrides a default', () => {
  const load = (flags: Record<string, unknown>, env = {}): unknown[] => {
    const { kafka, kafkaBrokers, kafkaAssignor, kafkaOffsetsRetention, kafkaGrowTopics } = loadSettings(
      flags,
      env,
    );
    return [kafka, kafkaBrokers, kafkaAssignor, kafkaOffsetsRetention, kafkaGrowTopics];
  };
  for (const flag of ['kafka', 'kafka-defaults']) {
    assert.equal(load({ [flag]: true }), [true, 'cluster', 'uniform', null, null]);
    const env = { SIDELOG_KAFKA_BROKERS: 'self', SIDELOG_KAFKA_GROW_TOPICS: 'false' };
    assert.equal(load({ [flag]: true, 'kafka-offsets-retention': '0s' }, env), [
      true,
      'self',
      'uniform',
      0,
      false,
    ]);
  }
  assert.is(load({}, { SIDELOG_KAFKA_DEFAULTS: 'false' })[0], false);
});

test('--kafka-advertise is the address in Metadata, also on the Unix socket', async () => {
  const local = new KafkaClient(connect(unixSocket));
  for (const client of [kafka, local]) {
    const [broker] = (await client.metadata(null)).brokers;
    assert.equal([broker!.host, broker!.port], ['broker.example', 9092]);
  }
  local.close();
});

test('--kafka-ignore-partitions creates one partition when a client asks for more', async () => {
  assert.is((await createTopic(kafka, { name: 'wide', partitionCount: 12 })).error, 0);
  const request = { topics: [{ name: 'wide', count: 12 }], timeoutMs: 1000, validateOnly: false };
  assert.is((await kafka.call(CREATE_PARTITIONS, request)).topics[0]!.error, 0);
  assert.is((await kafka.metadata(['wide'])).topics[0]!.partitions.length, 1);
});

test("--client-subscriptions limits the topics of a client's members", async () => {
  await joinGroup(kafka, 'first', ['a', 'b']);
  const { memberId } = await kafka.call(JOIN_GROUP, joinRequest('second', ['a']));
  assert.is(
    (await kafka.call(JOIN_GROUP, joinRequest('second', ['a'], memberId))).error,
    KafkaCode.GROUP_MAX_SIZE_REACHED,
  );
  await untilLogged(server, 'kafka request refused', /--client-subscriptions/);
});

test('--client-rate delays batches in their order', async () => {
  const startMs = performance.now();
  await kafka.produce('a', ['x'.repeat(130 * 1024)]);
  const results = await Promise.all(['second', 'third'].map((value) => kafka.produce('a', [value])));
  assert.ok(performance.now() - startMs >= 290);
  assert.is(results.map(({ offset }) => offset).join(), '1,2');
});

test('--client-connections refuses requests, and --max-connections closes connections, until one ends', async () => {
  const [second, third] = [await until(tryToConnect), await until(tryToConnect)];
  assert.is((await second.fetch('b', 0)).error, 0);
  assert.is((await third.fetch('b', 0)).error, KafkaCode.NOT_LEADER_OR_FOLLOWER);
  assert.is(await tryToConnect(), null);
  second.close();
  await until(async () => (await third.fetch('b', 0)).error === 0);
  await until(tryToConnect);
});

test.run();
