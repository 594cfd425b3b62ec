// Starts Apache Kafka and sidelog, and sends the same random sequence to both. See ../README.md.
import { existsSync } from 'node:fs';
import * as assert from 'uvu/assert';
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/kafka/requests/configs.ts';
import { createTopic } from '../../../kafka/support/server.ts';
import { TestCluster } from '../../../support/cluster.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { endAll, serve, skipUnless, temporaryFolder, until } from '../../../support/sidecar.ts';
import { freePorts, newClusterId, startBroker } from '../broker.mjs';
import { JARS } from '../programs.mjs';
import { compareAdministration } from './administration.ts';
import { Comparison } from './comparison.ts';
import { compareSearches } from './searches.ts';
import { Sequence } from './sequence.ts';
import { Target } from './target.ts';

const ARGS = ['--kafka'];
const MARKER = 'marker';
const QUICK_CLEANER = {
  'log.roll.ms': 1_000,
  'log.cleaner.backoff.ms': 200,
  'log.cleaner.min.cleanable.ratio': 0.01,
  'log.cleaner.dedupe.buffer.size': 4 * 1024 * 1024,
};

const cleanups: (() => unknown)[] = [];
let markerValue = 0;

export async function stopServers(): Promise<void> {
  for (const cleanup of cleanups.splice(0)) await cleanup();
  await endAll();
}

/** A broker applies changes in order, and shows each one before it has finished it. Hence the second marker. */
async function settle(target: Target): Promise<void> {
  for (let round = 0; round < 2; round++) {
    const value = `${++markerValue}`;
    const resources = [{ type: 2, name: MARKER, configs: [{ name: 'retention.ms', operation: 0, value }] }];
    await target.client.call(INCREMENTAL_ALTER_CONFIGS, { resources, validateOnly: false });
    await until(async () => (await target.configs(MARKER)).values['retention.ms'] === value);
  }
}

/** The further brokers only register and stop. Kafka still assigns replicas to them, and one broker leads everything. */
async function startKafka(brokerCount: number): Promise<Target> {
  const shared = { ports: await freePorts(2), clusterId: newClusterId() };
  const options = { ...shared, folder: temporaryFolder(), properties: QUICK_CLEANER };
  let broker = await startBroker(options);
  cleanups.push(() => broker.stop());
  const register = async (port: number, i: number): Promise<void> => {
    const properties = {
      'process.roles': 'broker',
      'node.id': 2 + i,
      listeners: `PLAINTEXT://127.0.0.1:${port}`,
    };
    await (await startBroker({ ...shared, folder: temporaryFolder(), properties })).shutDown();
  };
  await Promise.all((await freePorts(brokerCount - 1)).map(register));
  const restart = async (): Promise<string> => {
    await broker.shutDown();
    broker = await startBroker(options);
    return broker.address;
  };
  // After a restart, Kafka 4.3.1 shows the configs of a deleted topic on a later topic of that name.
  const beforeDeletion = (self: Target, topic: string): Promise<number> => self.alter(topic, [], true);
  const target = await new Target({ restart, settle, beforeDeletion }).connect(broker.address);
  assert.is((await createTopic(target.client, { name: MARKER })).error, 0);
  return target;
}

async function startNode(): Promise<Target> {
  let server = await serve({ args: ARGS });
  const restart = async (): Promise<string> => {
    await server.end('SIGKILL');
    server = await serve({ args: ARGS, dataDir: server.dataDir });
    return server.address;
  };
  return new Target({ restart }).connect(server.address);
}

/** A restart kills the node that the test has used, and continues on the next one. */
async function startCluster(): Promise<Target> {
  const cluster = await TestCluster.prepare(3, { args: () => ARGS });
  const nodes = [...cluster.nodes];
  await Promise.all(nodes.map((node) => node.start()));
  await cluster.voters('default', 3);
  const restart = async (): Promise<string> => {
    const node = nodes.shift()!;
    await node.end('SIGKILL');
    await node.start();
    nodes.push(node);
    return nodes[0]!.address;
  };
  return new Target({ restart }).connect(nodes[0]!.address);
}

export async function compareWithKafka(nodeCount: 1 | 3): Promise<void> {
  if (!skipUnless(existsSync(JARS), "Kafka's jars are missing; .ci/long fetches them")) return;
  const prng = new Prng(testSeed('kafka/differential'));
  const factors = [-1, 1, 2, 3].filter((factor) => factor <= nodeCount);
  const both = new Comparison(
    await startKafka(nodeCount),
    await (nodeCount === 1 ? startNode() : startCluster()),
  );
  await compareAdministration(both, nodeCount);
  await compareSearches(both, prng);
  await new Sequence(both, prng, 'topic-', factors).run();
  console.log([`# ${both.count} comparisons; listed differences:`, ...both.listed].join('\n#   '));
  assert.is(both.failureCount, 0, 'fix these differences, or add them to differences.mjs');
}
