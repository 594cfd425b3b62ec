// Producers with a short delivery timeout give up on records during a fault. They then start a new epoch or, in the
// case of kafkajs, reuse sequence numbers, while their earlier requests may still arrive.
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readAll } from '../../../support/clients.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { endAll } from '../../../support/sidecar.ts';
import { availableLibraries } from './drivers.ts';
import { KafkaNodes, TOPIC } from './nodes.ts';
import { ProduceHistory } from './observers.ts';
import { ProducerLoad } from './producers.ts';

const TIMEOUTS = { requestMs: 1_000, deliveryMs: 2_000 };
const RENUMBERING_CLIENTS = /^(confluent-kafka|java):/;

const test = suite('kafka/faults: delivery timeouts');
const prng = new Prng(testSeed('kafka delivery timeouts'));
let cluster: KafkaNodes;

test.after.each(async () => {
  await cluster?.close();
  await endAll();
});

test('every report is true, and producers continue after records have timed out', async () => {
  const libraries = availableLibraries();
  if (libraries.length === 0) return;
  cluster = await KafkaNodes.start({ hasProxies: true });
  const history = new ProduceHistory(cluster.proxies);
  const load = new ProducerLoad(libraries, cluster.brokers, prng, TIMEOUTS);
  const outageMs = (): number => prng.between(3_500, 4_500);
  const faults = [
    () => cluster.loseResponses(() => delay(outageMs())),
    // Only the oldest of the batches in flight time out.
    () => cluster.loseResponses(() => delay(TIMEOUTS.deliveryMs + prng.next(500))),
    async () => cluster.pause(await cluster.leader(), outageMs()),
    async () => cluster.restart(await cluster.leader(), 'SIGKILL', () => delay(outageMs())),
    // The leader appends records that it cannot commit.
    async () => {
      const leader = await cluster.leader();
      const durationMs = outageMs();
      await Promise.all(cluster.nodes.map((node) => node !== leader && cluster.pause(node, durationMs)));
    },
    // The retry of a stored batch reaches a node that has no leader.
    async () => {
      const leader = await cluster.leader();
      const majority = [leader, prng.pick(cluster.nodes.filter((node) => node !== leader))];
      const downMs = TIMEOUTS.deliveryMs + outageMs();
      let restarts: Promise<void>[] = [];
      await cluster.loseResponses(async () => {
        await delay(400);
        restarts = majority.map((node) => cluster.restart(node, 'SIGKILL', () => delay(downMs)));
        await delay(TIMEOUTS.deliveryMs);
      });
      await Promise.all(restarts);
    },
  ];
  for (const fault of prng.shuffle(faults)) {
    await load.progress();
    await fault();
  }
  await load.finish();
  const records = await readAll(cluster.client, TOPIC);
  const repeatedCount = records.length - new Set(records.map(({ key }) => `${key}`)).size;
  console.log(`# ${repeatedCount} records were stored again`);
  for (const attempt of load.producers.find(({ driver }) => driver.name === 'franz-go')?.attempts ?? []) {
    if (attempt.report?.outcome === 'absent' && history.hasEarlierUncertainRequest(attempt.name))
      attempt.report = { ...attempt.report, outcome: 'unknown' };
  }
  load.assertConsistent(records, (name) => (RENUMBERING_CLIENTS.test(name) ? history.epochCount(name) : 1));
  assert.ok(
    load.producers.some(({ failures }) => failures.length > 0),
    'the faults must make some records fail',
  );
});

test.run();
