// Erasure on a real S3-compatible server, with the limits that ship. The bucket keeps replaced objects for ten
// minutes, so the test waits that long.
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../../src/client/client.ts';
import { BUCKET_LIMITS } from '../../../../src/features/bucket/ports.ts';
import { openStore } from '../../../../src/features/bucket/stores/s3/open.ts';
import { hasRealStores, type RealStore, startRealStore } from '../../../support/real-stores.ts';
import { endAll, type Server, skipUnless, until } from '../../../support/sidecar.ts';
import { Prefix } from '../processes.ts';
import { keysOf } from './contract.ts';

const test = suite('features/bucket/stores/real-erasure');
const LOG = 'customers';
const SECRET = '<secret>';
const RETAIN_MS = 30_000;
/** No node lives for a whole retention time. */
const LIFE_MS = 12_000;
const LIVES_MAX = 20;

test.after.each(endAll);

async function objectsWithSecret({ env, url }: RealStore): Promise<string[]> {
  const store = openStore(url('shop'), env);
  const found: string[] = [];
  for (const key of await keysOf(store, ''))
    if (Buffer.from((await store.get(key)) ?? []).includes(SECRET)) found.push(key);
  store.close();
  return found;
}

/** The server must have ended. */
function hasSecret({ dataDir }: Server): boolean {
  const files = readdirSync(dataDir, { recursive: true, withFileTypes: true }).filter((entry) =>
    entry.isFile(),
  );
  return files.some(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(SECRET));
}

async function writeAndErase({ address }: Server): Promise<void> {
  const client = await connect(address);
  await client.logs.create(LOG, { compact: true, retainMs: RETAIN_MS });
  await client.schedule(LOG, { key: 'later', value: '.'.repeat(10_000) }, { afterMs: 365 * 86_400_000 });
  await client.schedule(LOG, { key: 'erased', value: SECRET }, { afterMs: 100 });
  await until(async () => (await client.logs.describe(LOG)).committedEnd === 1);
  await client.produce(LOG, [
    { key: 'erased', value: SECRET },
    { key: 'kept', value: 'public' },
  ]);
  await client.produce(LOG, { key: 'erased', value: null });
  await client.close();
}

test('a tombstone erases a value from every object, although the nodes are killed and replaced', async () => {
  if (!skipUnless(hasRealStores(), 'it needs the stores that .ci/long fetches')) return;
  const store = await startRealStore('minio');
  const prefix = new Prefix(store, 'shop');
  let server = await prefix.serve();
  await writeAndErase(server);
  assert.not.equal(await objectsWithSecret(store), []);
  for (let lives = 1, isOnDisk = true; isOnDisk; lives++) {
    assert.ok(lives <= LIVES_MAX, 'the value is still on disk');
    await pause(LIFE_MS);
    await server.end('SIGKILL');
    isOnDisk = hasSecret(server);
    rmSync(server.dataDir, { recursive: true });
    server = await prefix.serve();
  }
  const deadlineMs = Date.now() + BUCKET_LIMITS.keepMs + 180_000;
  while ((await objectsWithSecret(store)).length > 0 && Date.now() < deadlineMs) await pause(5_000);
  assert.equal(await objectsWithSecret(store), []);

  await server.end('SIGKILL');
  const { address } = await prefix.serve();
  const { stdout } = await prefix.run('consume', LOG, '--key', 'kept', '--last', '--to', address);
  assert.match(stdout, 'public');
  await store.close();
});

test.run();
