// A client with several addresses, when the cluster behind them is replaced, as it is by a restore.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, type ConnectOptions, connect } from '../../../src/client/client.ts';
import { withClient } from '../../support/clients.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, freeAddress, type Server, until } from '../../support/sidecar.ts';
import { errorOf } from '../support.ts';
import { Cache, HOUR_MS, write } from './support.ts';

const test = suite('client/compaction/replaced-cluster');
const LOG = 'customers';
const clients: Client[] = [];

test.after.each(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await endAll();
});

async function open(address: string[], options: ConnectOptions = {}): Promise<Client> {
  clients.push(await connect({ address, backoff: { minMs: 10, maxMs: 50 }, ...options }));
  return clients.at(-1)!;
}

/** Starts a new cluster whose table has one record. It is filled at another address, so no reader finds it empty. */
async function startCluster(listen: string, record: string): Promise<Server> {
  const unknown = await serve();
  await withClient(unknown.address, async (client) => {
    await client.logs.create(LOG, { compact: true, retainMs: HOUR_MS });
    await write(client, LOG, record);
  });
  await unknown.end();
  return serve({ listen, dataDir: unknown.dataDir });
}

function bothNamesOf(address: string): string[] {
  return [address, address.replace('127.0.0.1', 'localhost')];
}

test('a reader resets in each new cluster, while other calls fail until the app calls forget', async () => {
  const address = await freeAddress();
  let server = await startCluster(address, 'a=1');
  const client = await open(bothNamesOf(address), { direct: true });
  const pinned = new Cache(await open(bothNamesOf(address), { clusterId: client.server!.clusterId }), LOG);
  const cache = new Cache(client, LOG);
  for (const each of [cache, pinned]) assert.is(await each.until(), 'reset a=1 caughtUp');
  // This call concerns the current cluster, so it must not admit a later one.
  client.forget(LOG);
  for (const record of ['b=2', 'c=3']) {
    await server.end();
    server = await startCluster(address, record);
    assert.is(await cache.until(), `reset ${record} caughtUp`);
  }
  assert.is(await pinned.until(), 'WRONG_CLUSTER done');
  assert.is(await new Cache(client, LOG, { checkpoint: cache.checkpoint }).until(), 'caughtUp');
  assert.is((await errorOf(write(client, LOG, 'd=4'))).code, 'WRONG_CLUSTER');

  client.forget(LOG);
  await write(client, LOG, 'd=4');
  await cache.until('d=4');
  assert.equal(Object.fromEntries(cache.table), { c: '3', d: '4' });
});

test('a reader follows a replaced node while the other nodes are down, and returns with its client', async () => {
  const [first, second] = [await freeAddress(), await freeAddress()];
  const original = await startCluster(first, 'a=1');
  const client = await open([first, second]);
  const cache = new Cache(client, LOG);
  await cache.until();
  await original.end();
  await startCluster(first, 'b=2');
  assert.is(await cache.until(), 'reset b=2 caughtUp');

  // The old cluster may still exist, so the write waits for it.
  const writing = write(client, LOG, 'c=3');
  await serve({ listen: second, dataDir: original.dataDir });
  await writing;
  await cache.until('c=3');
  assert.equal(Object.fromEntries(cache.table), { a: '1', c: '3' });
});

test('closing the client ends a reader that has followed a new cluster', async () => {
  const address = await freeAddress();
  const original = await startCluster(address, 'a=1');
  const client = await open(bothNamesOf(address));
  await original.end();
  await startCluster(address, 'b=2');
  const cache = new Cache(client, LOG);
  assert.is(await cache.until(), 'reset b=2 caughtUp');
  const waiting = cache.next();
  await client.close();
  assert.is(await waiting, 'CLIENT_CLOSED');
});

test('a reader does not use an address that has always belonged to another cluster', async () => {
  const [own, foreign] = [await freeAddress(), await freeAddress()];
  const [original] = await Promise.all([startCluster(own, 'a=1'), startCluster(foreign, 'x=9')]);
  let failures = 0;
  const client = await open([own, foreign], {
    onState: ({ event }) => (failures += Number(event === 'failed')),
  });
  const cache = new Cache(client, LOG);
  await cache.until();
  const waiting = cache.next();
  await original.end();
  await until(() => failures >= 8);
  await serve({ listen: own, dataDir: original.dataDir });
  await write(client, LOG, 'b=2');
  assert.is(await waiting, 'b=2');
});

test.run();
