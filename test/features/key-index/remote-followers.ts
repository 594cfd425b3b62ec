// The scenario for followers at a node that has no replica of their log.
import { setTimeout as sleep } from 'node:timers/promises';
import * as assert from 'uvu/assert';
import type { Client } from '../../../src/client/client.ts';
import type { ClusterNode } from '../../support/cluster.ts';
import { until } from '../../support/sidecar.ts';

export async function countReads({ address }: ClusterNode): Promise<number> {
  const metrics = await (await fetch(`http://${address}/metrics`)).text();
  return Number(/sidelog_requests_total\{op="FETCH_KEY"\} (\d+)/i.exec(metrics)?.[1] ?? 0);
}

/** `holder` has the only replica. There are more followers than a node allows open requests to another. */
export async function checkRemoteFollowers(client: Client, log: string, holder: ClusterNode): Promise<void> {
  const keys = Array.from({ length: 1_500 }, (_, i) => `k${i}`);
  // Each follower then learns the uid from its first response.
  client.forget(log);
  const followers = keys.map((key) => client.followKey(log, key));
  const startedMs = performance.now();
  const values = Promise.all(followers.map(async (follower) => String((await follower.next()).value!.value)));
  values.catch(() => {});
  await until(() => followers.every(({ logUid }) => logUid !== null), 60_000);
  for (let i = 0; i < 30; i++) {
    await client.produce(log, { key: 'other', value: 'v' });
    await sleep(30);
  }
  const readCount = await countReads(holder);
  const waitCount = 1 + Math.ceil((performance.now() - startedMs) / 10_000);
  assert.ok(readCount <= keys.length * waitCount * 3, `idle followers caused ${readCount} reads`);

  const caughtUp = () => until(() => followers.every(({ nextOffset }) => nextOffset === 30), 60_000);
  await client.logs.trim(log, 30);
  await Promise.race([values, caughtUp()]);
  await holder.end('SIGKILL');
  // The followers now retry in vain, which must not block the connection.
  for (let i = 0; i < 8; i++) {
    await sleep(1_000);
    await client.ping();
  }
  await holder.start();
  await client.produce(
    log,
    keys.map((key) => ({ key, value: key })),
    { idempotencyKey: 'all' },
  );
  assert.equal(await values, keys);
}
