// The unchanged Spring Kafka service of examples/apps/spring-boot produces to its sidecar, while Kafka is down for five
// minutes and the sidecar is killed 20 times. Kafka's own consumer must then read every acknowledged order once.
import { execFile, spawn } from 'node:child_process';
import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../../../.ci/cache.mjs';
import { kafkaFlags } from '../../../features/forwards/kafka/flags.ts';
import { drained, LOG, statusWhen } from '../../../features/forwards/processes.ts';
import { ClusterNode } from '../../../support/cluster.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import {
  endAll,
  freeAddress,
  freePort,
  hasProgram,
  skipUnless,
  temporaryFolder,
  until,
} from '../../../support/sidecar.ts';
import { QUICK_JVM } from '../programs.mjs';
import { hasKafka, RealKafka, runTool } from './real.ts';

const test = suite('kafka/forward/spring');
const prng = new Prng(testSeed('kafka/forward/spring'));
const REPOSITORY = join(CACHE, 'spring-boot/repository');
const OUTAGE_MS = 300_000;
/** The kills before, during and after the outage. */
const KILLS = { before: 5, during: 10, after: 5 };
const CUSTOMERS = 12;

const cleanups: (() => unknown)[] = [];
test.after(async () => {
  for (const cleanUp of cleanups) await cleanUp();
  await endAll();
});

/** Resolves with the URL for orders. Only the addresses differ from the example's settings. */
async function startService(sidecar: string): Promise<string> {
  const folder = join(temporaryFolder(), 'app');
  cpSync('examples/apps/spring-boot', folder, { recursive: true });
  await promisify(execFile)(
    'mvn',
    ['-B', '-q', '--offline', `-Dmaven.repo.local=${REPOSITORY}`, '-pl', 'service', 'package'],
    { cwd: folder },
  );
  const port = await freePort();
  const settings = [
    '--server.address=127.0.0.1',
    `--server.port=${port}`,
    `--spring.kafka.bootstrap-servers=${sidecar}`,
  ];
  const child = spawn(
    'java',
    [...QUICK_JVM, '-jar', join(folder, 'service/target/service.jar'), ...settings],
    { stdio: 'ignore' },
  );
  process.once('exit', () => child.kill('SIGKILL'));
  cleanups.push(() => child.kill('SIGKILL'));
  const url = `http://127.0.0.1:${port}/orders`;
  await until(() => fetch(url).catch(() => null), 120_000);
  return url;
}

/** Places one order after another, whose quantities count up. Resolves with their number. */
async function placeOrders(url: string, id: string, isOver: () => boolean): Promise<number> {
  let quantity = 0;
  while (!isOver()) {
    const body = JSON.stringify({ id, product: 'tea', quantity: ++quantity });
    const response = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
    });
    assert.is(response.status, 202, await response.text());
    await delay(prng.next(1000));
  }
  return quantity;
}

test('every acknowledged order arrives once, in order for each key', async () => {
  if (
    !hasKafka() ||
    !skipUnless(hasProgram('mvn') && existsSync(REPOSITORY), 'it needs Maven and Spring Boot')
  )
    return;
  const kafka = await RealKafka.start(1);
  cleanups.push(() => kafka.stop());
  await kafka.createTopic(LOG, 6);
  const sidecar = new ClusterNode('sidecar', await freeAddress(), [
    '--kafka',
    ...kafkaFlags(kafka.addresses),
  ]);
  await sidecar.start();
  const url = await startService(sidecar.address);
  let isOver = false;
  const customers = Array.from({ length: CUSTOMERS }, (_, at) => `customer-${at}`);
  const load = Promise.all(customers.map((id) => placeOrders(url, id, () => isOver)));
  const killSidecar = async (count: number, everyMs: number): Promise<void> => {
    for (let kills = 0; kills < count; kills++) {
      await Promise.race([load, delay(everyMs + prng.next(300))]);
      await sidecar.end('SIGKILL');
      await sidecar.start();
    }
  };
  await statusWhen(sidecar.address, ({ sent }) => sent > 0);
  await killSidecar(KILLS.before, 1500);
  await kafka.kill(0);
  await killSidecar(KILLS.during, OUTAGE_MS / KILLS.during);
  const { behind } = await statusWhen(sidecar.address, ({ state }) => state === 'retrying');
  await kafka.start(0);
  await killSidecar(KILLS.after, 100);
  isOver = true;
  const counts = await load;
  await drained(sidecar.address);

  const consumer = [
    '--bootstrap-server',
    kafka.addresses[0],
    '--topic',
    LOG,
    '--from-beginning',
    '--timeout-ms',
    '15000',
  ];
  const output = await runTool('org.apache.kafka.tools.consumer.ConsoleConsumer', ...consumer);
  const orders = output.split('\n').flatMap((line) => (line.startsWith('{') ? JSON.parse(line) : []));
  for (const [at, customer] of customers.entries()) {
    const quantities = orders.flatMap(({ id, quantity }) => (id === customer ? quantity : []));
    assert.equal(
      quantities,
      Array.from({ length: counts[at] }, (_, i) => i + 1),
    );
  }
  assert.ok(behind > orders.length / 2, 'the app has continued during the outage');
  console.log(`${orders.length} orders, of which ${behind} waited in the sidecar`);
});

test.run();
