// Real producers write to a log whose only replica is on a node that has lost the rest of its cluster.
import { suite } from 'uvu';
import { readAll } from '../../../support/clients.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { endAll, until } from '../../../support/sidecar.ts';
import { availableLibraries } from './drivers.ts';
import { KafkaNodes, TOPIC, WAIT_MS } from './nodes.ts';
import { ProducerLoad } from './producers.ts';

const test = suite('kafka/faults: a cut-off node');
const prng = new Prng(testSeed('kafka cut-off node'));
let cluster: KafkaNodes;

test.after.each(async () => {
  await cluster?.close();
  await endAll();
});

test('new producers write to a local log, although a request for a replicated log closes its connection', async () => {
  const libraries = availableLibraries();
  if (libraries.length === 0) return;
  // The driver needs kafkajs, so it is loaded only when the clients are installed.
  const { RawDriver } = await import('../drivers/raw.mjs');
  cluster = await KafkaNodes.start({ replication: 1 });
  await cluster.client.logs.create('replicated', { replication: 3 });
  const survivor = await cluster.leader();
  await Promise.all(cluster.nodes.map((node) => node !== survivor && node.end('SIGKILL')));
  const raw = new RawDriver();
  const request = { topic: 'replicated', connection: await raw.connect({ address: survivor.address }) };
  const isClosed = (): Promise<boolean> =>
    raw.end(request).then(
      () => false,
      () => true,
    );
  await until(isClosed, WAIT_MS);
  const load = new ProducerLoad(libraries, [survivor.address], prng);
  await load.finish();
  load.assertAllStored(await survivor.ask((client) => readAll(client, TOPIC)));
});

test.run();
