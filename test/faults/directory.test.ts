// The data directory under a running server: its lock removed, its folders removed, itself renamed. What was
// acked is there for the next start; what could not be is not acked, and readiness and status say why.
import { existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll, until } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';
import { connect } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';

const test = suite('faults/directory');
const clients: Client[] = [];
test.after(async () => {
  await endAll();
  for (const client of clients) await client.close().catch(() => {});
});

async function clientOf({ address }: Server): Promise<Client> {
  const client = await connect({ address, requestTimeoutMs: 2000 });
  clients.push(client);
  return client;
}

async function isReady({ address }: Server): Promise<boolean> {
  return (await fetch(`http://${address}/readyz`)).status === 200;
}

test('a removed lock lets no second server in; a directory that is gone takes no records, and is found whole elsewhere', async () => {
  const server = await serve();
  const { dataDir } = server;
  const client = await clientOf(server);
  await client.produce('default', [{ value: Buffer.from('a') }]);
  rmSync(join(dataDir, 'lock'));
  const second = await serve({ dataDir }).then(() => 'ready', (error: Error) => error.message);
  assert.match(second, /^ended with 1: sidelog: data directory .* is in use by process \d+ /);
  await until(() => existsSync(join(dataDir, 'lock')));
  await client.produce('default', [{ value: Buffer.from('b') }]);
  assert.ok(await isReady(server));

  renameSync(dataDir, `${dataDir}.moved`);
  await until(async () => !(await isReady(server)));
  await assertRefused(client.produce('default', [{ value: Buffer.from('c') }]));
  await assertRefused(client.logs.create('other'));
  const status = await run(['status', '--to', server.address]);
  assert.is(status.code, 1);
  assert.match(status.stdout, /"notReady":"the data directory is lost: it was removed, renamed or replaced/);
  assert.match(server.output.stderr, '"event":"data directory lost"');
  assert.is(await server.end(), 0, server.output.stderr);
  assert.is(existsSync(dataDir), false, 'nothing is made in its place');

  const next = await serve({ dataDir: `${dataDir}.moved` });
  const reader = await clientOf(next);
  assert.equal((await reader.fetch('default')).records.map(({ value }) => String(value)), ['a', 'b']);
  rmSync(join(next.dataDir, 'logs'), { recursive: true });
  await assertRefused(reader.produce('default', [{ value: Buffer.from('d') }]));
  assert.is(await next.end(), 0, next.output.stderr);
});

async function assertRefused(work: Promise<unknown>): Promise<void> {
  assert.is(await work.then(() => 'done', () => 'refused'), 'refused');
}

test.run();
