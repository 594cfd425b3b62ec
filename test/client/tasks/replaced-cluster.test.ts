// A queue with several addresses, when the cluster behind them is replaced.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect, Queue } from '../../../src/client/client.ts';
import { errorOf } from '../support.ts';
import { endAll, freeAddress, run, serve, temporaryFolder } from '../../support/sidecar.ts';

const test = suite('client/tasks/replaced-cluster');
const BACKOFF = { minMs: 10, maxMs: 50 };
test.after.each(endAll);

function bothNamesOf(address: string): string[] {
  return [address, address.replace('127.0.0.1', 'localhost')];
}

test('the worker and the first enqueue continue after a restore, unless clusterId is set', async () => {
  const [backup, dataDir] = ['backup', 'restored'].map((name) => join(temporaryFolder(), name));
  const server = await serve({ listen: await freeAddress() });
  const client = await connect(server.address);
  const { clusterId } = client.server;
  await client.close();
  const connection = { address: bothNamesOf(server.address), backoff: BACKOFF, requestTimeoutMs: 10_000 };
  const queue = new Queue('shop', { connection, resultsMs: 60_000 });
  const pinned = new Queue('shop', { connection: { ...connection, clusterId } });
  const greet = queue.task('greet', (name: string) => `hello ${name}`);
  const stop = new AbortController();
  const working = queue.work({ signal: stop.signal, onError() {} });
  try {
    assert.is(await greet.result((await greet.enqueue('before')).id), 'hello before');
    await pinned.setup();
    assert.is((await run(['backup', backup, '--data-dir', server.dataDir])).code, 0);
    await server.end('SIGKILL');
    assert.is((await run(['restore', backup, '--data-dir', dataDir])).code, 0);
    await serve({ dataDir, listen: server.address });
    assert.is(await greet.result((await greet.enqueue('after')).id), 'hello after');
    assert.is((await errorOf(pinned.setup())).code, 'WRONG_CLUSTER');
  } finally {
    stop.abort();
    await Promise.all([working, queue.close(), pinned.close()]);
  }
});

test('one address of another cluster is not used while the queue’s own cluster is down', async () => {
  const [own, other] = await Promise.all([serve(), serve()]);
  const connection = { address: [own.address, other.address], backoff: BACKOFF, requestTimeoutMs: 1_000 };
  const queue = new Queue('shop', { connection: { ...connection, connectTimeoutMs: 10_000 } });
  const client = await connect(other.address);
  try {
    await queue.setup();
    await own.end('SIGKILL');
    assert.is((await errorOf(queue.setup())).code, 'TIMED_OUT');
    assert.is((await errorOf(client.logs.describe('shop'))).code, 'LOG_NOT_FOUND');
  } finally {
    await Promise.all([queue.close(), client.close()]);
  }
});

test.run();
