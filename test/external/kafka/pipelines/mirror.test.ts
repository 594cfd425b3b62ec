// MirrorMaker 2 copies a partitioned topic from Apache Kafka to three nodes.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readValues } from '../../../support/clients.ts';
import { endAll, skipUnless, temporaryFolder, until } from '../../../support/sidecar.ts';
import { startBroker } from '../broker.mjs';
import { Driver } from '../faults/drivers.ts';
import { KafkaNodes } from '../faults/nodes.ts';
import { CLASS_PATH, KAFKA_CACHE, loadKafkajs, QUICK_JVM } from '../programs.mjs';
import { APP_WAIT_MS } from './apps.ts';

const JARS = join(KAFKA_CACHE, 'mirror');
const TOPIC = 'clicks';
const RECORDS_PER_ROUND = 500;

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
    'old->new.enabled': true,
    'old->new.topics': TOPIC,
    'replication.policy.class': 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'refresh.topics.interval.seconds': 2,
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

test('every partition arrives complete and in order, also one that is added later', async () => {
  if (!skipUnless(existsSync(JARS), 'MirrorMaker 2 is missing; .ci/long fetches it')) return;
  const broker = await startBroker({ folder: temporaryFolder(), ports: undefined });
  cleanups.push(broker.stop);
  const cluster = await KafkaNodes.start();
  cleanups.push(() => cluster.close());
  const { Kafka, logLevel } = loadKafkajs();
  const kafka = new Kafka({
    brokers: [broker.address],
    connectionTimeout: 30_000,
    logLevel: logLevel.NOTHING,
  });
  const admin = kafka.admin();
  await admin.connect();
  cleanups.push(() => admin.disconnect());
  const configEntries = [{ name: 'retention.ms', value: '86400000' }];
  await admin.createTopics({ topics: [{ topic: TOPIC, numPartitions: 3, configEntries }] });

  const sent: string[][] = [];
  const send = async (partitionCount: number): Promise<void> => {
    const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 });
    await producer.connect();
    for (let partition = 0; partition < partitionCount; partition++) {
      const before = sent[partition] ?? [];
      const values = Array.from({ length: RECORDS_PER_ROUND }, (_, i) => `${partition}:${before.length + i}`);
      await producer.send({ topic: TOPIC, messages: values.map((value) => ({ partition, value })) });
      sent[partition] = [...before, ...values];
    }
    await producer.disconnect();
  };
  await send(3);
  const mirror = startMirrorMaker(broker.address, cluster.brokers.join());
  cleanups.push(() => mirror.end());
  const expectCopy = async (): Promise<void> => {
    const copied = (): Promise<string[][]> =>
      Promise.all(sent.map((_, index) => readValues(cluster.client, `${TOPIC}.p${index}`).catch(() => [])));
    await until(async () => {
      mirror.assertAlive();
      return (await copied()).every((values, index) => values.length >= sent[index]!.length);
    }, APP_WAIT_MS).catch(() => {});
    assert.equal(await copied(), sent, mirror.stderr);
  };
  await expectCopy();
  assert.is((await cluster.client.logs.describe(`${TOPIC}.p2`)).retainMs, 86_400_000);

  await admin.createPartitions({ topicPartitions: [{ topic: TOPIC, count: 4 }] });
  await until(
    async () => (await cluster.client.logs.list({ prefix: `${TOPIC}.p3` })).length > 0,
    APP_WAIT_MS,
  );
  await send(4);
  await expectCopy();
});

test.run();
