// Distributed Kafka Connect on three nodes copies a file through a topic, across a killed coordinator, a compaction
// pass over its own topics, and a killed worker. By default, Connect waits five minutes for that worker to return.
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, freeAddress, temporaryFolder, until } from '../../../support/sidecar.ts';
import { secondsSince } from '../faults/drivers.ts';
import { KafkaNodes, TOPIC } from '../faults/nodes.ts';
import { APP_WAIT_MS, compact, hasApps, untilJoined, usedLogsOf } from './apps.ts';
import { CONFIGS, OFFSETS, STATUS, Worker } from './connect-worker.ts';

const REASSIGNMENT_MS = 300_000;

const test = suite('kafka/pipelines: distributed Connect');
let cluster: KafkaNodes;

test.after.each(async () => {
  await cluster?.close();
  await endAll();
});

test('the tasks of a killed worker continue at their offsets on workers that have read compacted topics', async () => {
  if (!hasApps()) return;
  const folder = temporaryFolder();
  const [input, output] = [join(folder, 'input'), join(folder, 'output')];
  const copied = (): string[] => (existsSync(output) ? readFileSync(output, 'utf8').trim().split('\n') : []);
  cluster = await KafkaNodes.start();
  let workers = [
    new Worker(cluster.brokers, await freeAddress()),
    new Worker(cluster.brokers, await freeAddress()),
  ];
  const copy = async (line: string, waitMs = APP_WAIT_MS): Promise<void> => {
    const startMs = performance.now();
    appendFileSync(input, `${line}\n`);
    await until(() => copied().includes(line), waitMs).catch(() =>
      assert.unreachable(`"${line}" was not copied: ${workers.map(({ driver }) => driver.stderr)}`),
    );
    console.log(`# ${line}: ${secondsSince(startMs)}`);
  };
  const configure = (batchSize: number): Promise<unknown> =>
    workers[0]!.request('/connectors/source/config', {
      ...{ 'connector.class': 'FileStreamSource', file: input, topic: TOPIC, 'batch.size': `${batchSize}` },
    });

  writeFileSync(input, '');
  await untilJoined(cluster, workers);
  await configure(100);
  await workers[1]!.request('/connectors/sink/config', {
    'connector.class': 'FileStreamSink',
    file: output,
    topics: TOPIC,
  });
  await copy('startup');
  await cluster.restart(await cluster.coordinator(), 'SIGKILL', () => copy('kill -9 of the coordinator'));

  // Each change replaces records of the config topic, and makes the task store its offset.
  for (let change = 1; change <= 4; change++) {
    await configure(100 + change);
    await copy(`change ${change}`);
  }
  const offsetLogs = await until(async () => {
    const logs = await usedLogsOf(cluster, OFFSETS);
    return logs.length > 0 && (await cluster.client.logs.describe(logs[0]!)).committedEnd > 1 && logs;
  }, APP_WAIT_MS);
  await compact(cluster, [CONFIGS, OFFSETS, STATUS], [CONFIGS, ...offsetLogs]);
  await copy('a compaction pass');

  const { tasks } = await workers[0]!.request('/connectors/source/status');
  const victim = workers.find(({ address }) => address === tasks[0]!.worker_id)!;
  await victim.driver.end();
  const newcomer = new Worker(cluster.brokers, await freeAddress());
  workers = [...workers.filter((worker) => worker !== victim), newcomer];
  await copy('kill -9 of a worker', REASSIGNMENT_MS + APP_WAIT_MS);
  assert.equal((Object.values(await newcomer.request('/connectors')) as unknown[]).sort(), [
    'sink',
    'source',
  ]);
  assert.is(copied().filter((line) => line === 'startup').length, 1, 'a task has lost its offset');
});

test.run();
