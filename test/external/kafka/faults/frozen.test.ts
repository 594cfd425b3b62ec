// The node that the producers are connected to stops responding, as after the loss of its host. No connection is
// closed, so the clients must notice that by their timeouts. The output shows how long that took.
import { suite } from 'uvu';
import { readAll } from '../../../support/clients.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { endAll } from '../../../support/sidecar.ts';
import { availableLibraries } from './drivers.ts';
import { KafkaNodes, TOPIC } from './nodes.ts';
import { ProducerLoad } from './producers.ts';

/** With its defaults, the Java client can take longer than its delivery timeout to leave a frozen node. */
const TIMEOUTS = {
  requestMs: 5_000,
  settings: {
    'confluent-kafka': ['socket.timeout.ms=5000', 'socket.connection.setup.timeout.ms=5000'],
    java: ['metadata.recovery.rebootstrap.trigger.ms=5000'],
  },
};

const test = suite('kafka/faults: a frozen node');
const prng = new Prng(testSeed('kafka frozen node'));
let cluster: KafkaNodes;

test.after.each(async () => {
  await cluster?.close();
  await endAll();
});

test('producers move to another node, and their late requests store nothing when the node continues', async () => {
  // Kafkajs keeps its connection after a timeout, and asks only the brokers that it knows for metadata.
  const libraries = availableLibraries().filter(({ name }) => name !== 'kafkajs');
  if (libraries.length === 0) return;
  cluster = await KafkaNodes.start({ hasProxies: true, args: ['--kafka-brokers', 'self'] });
  const others = cluster.proxies.slice(1);
  // At first, the clients can reach only the first node, so it must not advertise the others.
  // The others reset connections: franz-go takes an orderly close of its first one for a fatal lack of TLS.
  for (const proxy of others) proxy.onRequest = (_chunk, { client }) => client.resetAndDestroy();
  const load = new ProducerLoad(libraries, cluster.brokers, prng, TIMEOUTS);
  await load.progress();
  for (const proxy of others) proxy.onRequest = null;
  const { child } = cluster.nodes[0]!.server!;
  child.kill('SIGSTOP');
  await load.progress('a frozen node');
  child.kill('SIGCONT');
  await cluster.makeLeader(cluster.nodes[0]!);
  await load.finish();
  load.assertAllStored(await readAll(cluster.client, TOPIC));
});

test.run();
