// Two replicas of a NestJS service on three nodes. Each replica needs its own partition of the reply topic.
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, skipUnless, until } from '../../../support/sidecar.ts';
import { Driver, secondsSince, waitForAll } from '../faults/drivers.ts';
import { KafkaNodes } from '../faults/nodes.ts';
import { KAFKA_CACHE } from '../programs.mjs';
import { APP_WAIT_MS } from './apps.ts';

const PACKAGES = join(KAFKA_CACHE, 'nestjs');
const REQUESTS_PER_ROUND = 20;

const test = suite('kafka/pipelines: NestJS');
let cluster: KafkaNodes;
let lastNumber = 0;

test.after.each(async () => {
  await cluster?.close();
  await endAll();
});

class Replica {
  readonly driver: Driver;
  handledCount = 0;
  readonly #replies = new Map<number, string>();

  constructor() {
    const command = [process.execPath, resolve('test/external/kafka/pipelines/nest-replica.mjs')];
    this.driver = new Driver(
      { name: 'NestJS', command },
      [PACKAGES, cluster.brokers.join()],
      (event, words) => {
        if (event === 'handled') this.handledCount++;
        if (event === 'reply') this.#replies.set(Number(words[0]), words[1]!);
      },
    );
  }

  /** Sends a round of requests, and resolves with whether each got the correct reply. */
  async round(): Promise<boolean> {
    const numbers = Array.from({ length: REQUESTS_PER_ROUND }, () => ++lastNumber);
    this.driver.write(numbers.map((number) => `${number}\n`).join(''));
    await until(() => {
      this.driver.assertAlive();
      return numbers.every((number) => this.#replies.has(number));
    }, APP_WAIT_MS);
    const wrong = numbers.filter((number) => this.#replies.get(number) !== `${2 * number}`);
    if (wrong.length > 0) console.log(`# ${wrong.length} requests failed: ${this.#replies.get(wrong[0]!)}`);
    return wrong.length === 0;
  }
}

/**
 * Requests may fail until the groups have settled.
 * After that, each must succeed, and each replica must handle some.
 */
async function expectService(label: string, replicas: readonly Replica[]): Promise<void> {
  const startMs = performance.now();
  const worksEverywhere = async (): Promise<boolean> => {
    for (const replica of replicas) replica.handledCount = 0;
    const results = await Promise.all(replicas.map((replica) => replica.round()));
    return results.every(Boolean) && replicas.every(({ handledCount }) => handledCount > 0);
  };
  await until(worksEverywhere, APP_WAIT_MS);
  console.log(`# ${label}: ${secondsSince(startMs)}`);
  for (let round = 0; round < 3; round++)
    assert.ok(await worksEverywhere(), `${label}: a request has failed`);
}

test('both replicas get their replies, after a killed leader too, and one survives the other', async () => {
  if (!skipUnless(existsSync(PACKAGES), 'NestJS is missing; .ci/long fetches it')) return;
  cluster = await KafkaNodes.start();
  await cluster.createTopic('double', 4);
  await cluster.createTopic('double.reply', 2);
  const [first, second] = [new Replica(), new Replica()];
  await until(() => first.driver.isReady && second.driver.isReady, APP_WAIT_MS);
  await expectService('startup', [first, second]);

  const { leader } = await cluster.client.logs.describe('double.reply.p0');
  await cluster.restart(cluster.nodes.find(({ name }) => name === leader)!, 'SIGKILL', () =>
    expectService("kill -9 of a partition's leader", [first, second]),
  );

  await first.driver.end();
  await expectService('kill -9 of a replica', [second]);
});

test('with --kafka-partitions 2, two replicas work without any prepared topic', async () => {
  if (!skipUnless(existsSync(PACKAGES), 'NestJS is missing; .ci/long fetches it')) return;
  cluster = await KafkaNodes.start({ args: ['--kafka', '--kafka-partitions', '2'] });
  const replicas = [new Replica(), new Replica()];
  await waitForAll(replicas, 'start', ({ driver }) => driver.isReady);
  await expectService('startup', replicas);
});

test.run();
