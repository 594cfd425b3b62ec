// A node on a new data directory recognizes the retries of batches that its predecessor had stored.
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Prng, testSeed } from '../../../support/prng.ts';
import { S3Mock } from '../../../support/s3-mock.ts';
import { endAll, run, temporaryFolder } from '../../../support/sidecar.ts';
import { availableLibraries, type Library } from './drivers.ts';
import { TOPIC } from './nodes.ts';
import { ProducerLoad } from './producers.ts';
import { ProxiedNode } from './single-node.ts';

/** Longer than kafkajs's five default retries, which take about ten seconds. */
const RESTORE_OUTAGE_MS = 20_000;

const test = suite('kafka/faults: recovery');
const seed = testSeed('kafka recovery');
let store: S3Mock | undefined;

test.after.each(async () => {
  await endAll();
  store?.close();
  store = undefined;
});

/** `replace` ends the node and prepares the data directory of its successor. */
async function produceAcross(
  libraries: Library[],
  broker: ProxiedNode,
  replace: () => Promise<void>,
): Promise<void> {
  await broker.node.start();
  await broker.node.ask((client) => client.logs.create(TOPIC));
  const load = new ProducerLoad(libraries, [broker.proxy.address], new Prng(seed));
  await load.progress();
  await replace();
  await broker.node.start();
  await load.finish();
  load.assertAllStored(await broker.records());
}

test('producers continue without duplicates after a takeover from a bucket', async () => {
  const libraries = availableLibraries();
  if (libraries.length === 0) return;
  store = await S3Mock.start();
  const broker = await ProxiedNode.prepare(['--bucket', store.url('shop'), '--bucket-interval', '1ms']);
  broker.node.options = { env: store.env };
  await produceAcross(libraries, broker, async () => {
    await broker.endWithLostResponses('SIGKILL');
    broker.node.wipe();
  });
});

test('producers continue without duplicates after a backup and a restore', async () => {
  const libraries = availableLibraries();
  if (libraries.length === 0) return;
  const broker = await ProxiedNode.prepare();
  const backup = join(temporaryFolder(), 'backup');
  await produceAcross(libraries, broker, async () => {
    await broker.endWithLostResponses('SIGTERM');
    assert.is((await run(['backup', backup, '--data-dir', broker.node.dataDir])).code, 0);
    broker.node.wipe();
    await delay(RESTORE_OUTAGE_MS);
    assert.is((await run(['restore', backup, '--data-dir', broker.node.dataDir])).code, 0);
  });
});

test.run();
