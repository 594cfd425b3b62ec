// Two instances of a Kafka Streams application on three nodes, through a killed coordinator and a killed instance.
import { execFileSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, temporaryFolder, until } from '../../../support/sidecar.ts';
import { Driver, secondsSince } from '../faults/drivers.ts';
import { KafkaNodes } from '../faults/nodes.ts';
import { APP_JARS, CLASS_PATH, QUICK_JVM } from '../programs.mjs';
import { APP_WAIT_MS, compact, hasApps, untilJoined, usedLogsOf } from './apps.ts';

const INPUT = 'readings';
const CHANGELOG = 'highest-table-changelog';
const PARTITIONS = 4;
const KEYS = 20;

const test = suite('kafka/pipelines: Kafka Streams');
let cluster: KafkaNodes;

test.after.each(async () => {
  await cluster?.close();
  await endAll();
});

class Instance {
  readonly driver: Driver;
  /** `KEY=NUMBER` for each row that the instance has. */
  rows: string[] = [];

  constructor(classPath: string) {
    const command = [
      'java',
      ...QUICK_JVM,
      '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
      '-cp',
      classPath,
      'Highest',
    ];
    this.driver = new Driver(
      { name: 'Kafka Streams', command },
      [cluster.brokers.join(), temporaryFolder()],
      (_, rows) => {
        this.rows = rows;
      },
    );
  }
}

test('the instances share the table, and the survivor restores all of it from a compacted changelog', async () => {
  if (!hasApps()) return;
  const classes = temporaryFolder();
  const classPath = [classes, CLASS_PATH, join(APP_JARS, '*')].join(':');
  execFileSync('javac', [
    '-proc:none',
    '-cp',
    classPath,
    '-d',
    classes,
    resolve('test/external/kafka/pipelines/Highest.java'),
  ]);
  cluster = await KafkaNodes.start();
  await cluster.createTopic(INPUT, PARTITIONS);
  const producers = Array.from({ length: PARTITIONS }, (_, i) =>
    cluster.client.producer(`${INPUT}.p${i}`, { name: 'writer', deliveryTimeoutMs: Infinity }),
  );
  const table = new Map<string, number>();
  const update = (prefix: string): Promise<unknown> =>
    Promise.all(
      Array.from({ length: KEYS }, (_, i) => {
        const key = `${prefix}${i}`;
        table.set(key, (table.get(key) ?? 0) + 1);
        return producers[i % PARTITIONS]!.append({ value: `${key} ${table.get(key)}` });
      }),
    );
  const expectTable = async (label: string, instances: readonly Instance[]): Promise<void> => {
    const startMs = performance.now();
    const expected = [...table].map(([key, value]) => `${key}=${value}`).sort();
    const actual = (): string[] => instances.flatMap(({ rows }) => rows).sort();
    const isShared = (): boolean => instances.every(({ rows }) => rows.length > 0);
    await until(() => isShared() && `${actual()}` === `${expected}`, APP_WAIT_MS).catch(() => {});
    for (const { driver } of instances) driver.assertAlive();
    assert.equal(actual(), expected, `${label}: ${instances.map(({ driver }) => driver.stderr)}`);
    assert.ok(isShared(), `${label}: an instance is idle`);
    console.log(`# ${label}: ${secondsSince(startMs)}`);
  };

  // An instance that joins a table with state would get its share only after ten minutes.
  const [first, second] = [new Instance(classPath), new Instance(classPath)];
  await untilJoined(cluster, [first, second]);
  await update('cold');
  await expectTable('startup', [first, second]);

  await cluster.restart(await cluster.coordinator(), 'SIGKILL', async () => {
    await update('hot');
    await expectTable('kill -9 of the coordinator', [first, second]);
  });

  // The survivor must find the cold keys in the changelog, and not by reading its input again.
  const inputs = [
    ...(await usedLogsOf(cluster, INPUT)),
    ...(await usedLogsOf(cluster, 'highest-table-repartition')),
  ];
  const isCommitted = async (log: string): Promise<boolean> =>
    (await cluster.client.positions.get(log, 'highest')) ===
    (await cluster.client.logs.describe(log)).committedEnd;
  await until(async () => (await Promise.all(inputs.map(isCommitted))).every(Boolean), APP_WAIT_MS);
  await compact(cluster, [CHANGELOG], await usedLogsOf(cluster, CHANGELOG), () =>
    Promise.all([update('hot'), delay(300)]),
  );
  await expectTable('a compaction pass', [first, second]);

  await first.driver.end();
  await update('hot');
  await expectTable('kill -9 of an instance', [second]);
});

test.run();
