// MirrorMaker 2 copies topics and their configs from Apache Kafka to three nodes.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { encodeBatch } from '../../../kafka/support/batches.ts';
import { endAll, skipUnless, temporaryFolder, until } from '../../../support/sidecar.ts';
import { startBroker } from '../broker.mjs';
import { type ConfigChange, Target } from '../differential/target.ts';
import { Driver } from '../faults/drivers.ts';
import { KafkaNodes } from '../faults/nodes.ts';
import { CLASS_PATH, KAFKA_CACHE, QUICK_JVM } from '../programs.mjs';
import { APP_WAIT_MS } from './apps.ts';

const JARS = join(KAFKA_CACHE, 'mirror');
const RECORDS_PER_ROUND = 2_000;
/** The number of partitions of each topic, at first and after it has grown. */
const TOPICS = { wide: [100, 100], clicks: [3, 4], single: [1, 2] } as const;
const FIRST_CONFIGS = { 'retention.ms': '86400000', 'segment.ms': '3600000', 'max.message.bytes': '2000000' };
const LATER_CONFIGS = { 'retention.ms': '172800000', 'local.retention.ms': '-2' };

const test = suite('kafka/pipelines: MirrorMaker 2');
const cleanups: (() => Promise<unknown>)[] = [];

test.after.each(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  await endAll();
});

/** The source is a single broker, so the topics that MirrorMaker creates there can have only one replica. */
function startMirrorMaker(source: string, target: string): Driver {
  const internal = ['config.storage', 'offset.storage', 'status.storage'].map((name) => `old.${name}`);
  const properties = {
    clusters: 'old, new',
    'old.bootstrap.servers': source,
    'new.bootstrap.servers': target,
    // Connect turns idempotence off by default, so a retry after a timeout would store a batch twice.
    'new.producer.enable.idempotence': true,
    'old->new.enabled': true,
    'old->new.topics': Object.keys(TOPICS).join(),
    'replication.policy.class': 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'refresh.topics.interval.seconds': 2,
    'sync.topic.configs.interval.seconds': 5,
    ...Object.fromEntries(
      [...internal, 'offset-syncs.topic'].map((name) => [`${name}.replication.factor`, 1]),
    ),
  };
  const file = join(temporaryFolder(), 'mirror.properties');
  writeFileSync(
    file,
    Object.entries(properties)
      .map(([name, value]) => `${name}=${value}\n`)
      .join(''),
  );
  const jvm = [...QUICK_JVM, '-Dorg.slf4j.simpleLogger.defaultLogLevel=error'];
  const classPath = `${CLASS_PATH}:${join(JARS, '*')}`;
  const command = ['java', ...jvm, '-cp', classPath, 'org.apache.kafka.connect.mirror.MirrorMaker'];
  return new Driver({ name: 'MirrorMaker 2', command }, [file, '--clusters', 'new'], () => {});
}

const listOf = (configs: object): ConfigChange[] =>
  Object.entries(configs).map(([name, value]) => ({ name, operation: 0, value }));

/** Returns the configs of each topic, and the values in each of its partitions. */
async function contentsOf(server: Target): Promise<object[]> {
  const contents: object[] = [];
  await server.connect();
  for (const name of Object.keys(TOPICS)) {
    contents.push({ name, ...(await server.configs(name)).values });
    for (const index of (await server.describe(name)).replicas.keys())
      contents.push({
        name,
        index,
        values: (await server.read(name, index, 0)).records.map(({ value }) => value).join(),
      });
  }
  return contents;
}

async function sendRound(source: Target, round: 0 | 1): Promise<void> {
  for (const [name, counts] of Object.entries(TOPICS)) {
    await until(async () => (await source.describe(name)).replicas.length === counts[round]);
    for (let index = 0; index < counts[round]; index++) {
      const length = Math.floor(RECORDS_PER_ROUND / counts[round]);
      const records = Array.from({ length }, (_, i) => ({
        value: `${index}:${round}:${i}`,
        timestamp: Date.now(),
      }));
      assert.is((await source.produce(name, index, encodeBatch(records, { producerId: round }))).error, 0);
    }
  }
}

test('every partition arrives complete and in order, and later partitions and configs follow', async () => {
  if (!skipUnless(existsSync(JARS), 'MirrorMaker 2 is missing; .ci/long fetches it')) return;
  const broker = await startBroker({ folder: temporaryFolder(), ports: undefined });
  cleanups.push(broker.stop);
  const cluster = await KafkaNodes.start({ args: ['--kafka'] });
  cleanups.push(() => cluster.close());
  const source = await new Target({}).connect(broker.address);
  const copy = await new Target({}).connect(cluster.brokers[0]);
  for (const [name, [partitionCount]] of Object.entries(TOPICS))
    assert.is(
      await source.create(name, { partitionCount, replicationFactor: 1, configs: listOf(FIRST_CONFIGS) }),
      0,
    );
  await sendRound(source, 0);
  const mirror = startMirrorMaker(broker.address, cluster.brokers.join());
  cleanups.push(() => mirror.end());
  const expectCopy = async (): Promise<void> => {
    const expected = await contentsOf(source);
    await until(async () => {
      await delay(1_000);
      mirror.assertAlive();
      return isDeepStrictEqual(await contentsOf(copy), expected);
    }, APP_WAIT_MS).catch(() => {});
    assert.equal(await contentsOf(copy), expected, mirror.stderr);
  };
  await expectCopy();
  assert.is((await cluster.client.logs.describe('wide.p99')).retainMs, 86_400_000);

  for (const [name, [from, to]] of Object.entries(TOPICS)) {
    assert.is(await source.alter(name, listOf(LATER_CONFIGS), true), 0);
    if (to > from) assert.is(await source.grow(name, to, false), 0);
  }
  await sendRound(source, 1);
  await expectCopy();
  assert.is((await cluster.client.logs.describe('wide.p99')).retainMs, 172_800_000);
});

test.run();
