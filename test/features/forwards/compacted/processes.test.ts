// Real servers whose forward sends `orders` to the compacted log `customers`.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../../src/client/client.ts';
import { readAll, withClient } from '../../../support/clients.ts';
import { TestCluster, transferLeader } from '../../../support/cluster.ts';
import { run, serve } from '../../../support/in-process.ts';
import { endAll, freeAddress, skipUnless, temporaryFolder, until } from '../../../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../../../support/terminal.ts';

const test = suite('a forward into a compacted log, on real servers');
test.after.each(endAll);

const TIMEOUT_MS = 90_000;
const DAY_MS = 86_400_000;
const LOCAL = ['--forward', 'orders=local://customers'];

async function createLogs(client: Client): Promise<void> {
  await client.logs.create('orders', { retainMs: DAY_MS });
  await client.logs.create('customers', { compact: true, retainMs: DAY_MS });
}

async function contents(client: Client, log: string): Promise<string[]> {
  const records = await readAll(client, log);
  return records.map(({ key, value, headers }) =>
    `${key}=${value?.subarray(0, 8) ?? null} ${headers}`.trim(),
  );
}

function delivered(client: Client, sent: number): Promise<true> {
  return until(
    async () => (await client.forwards.status('orders').catch(() => null))?.sent === sent,
    TIMEOUT_MS,
  );
}

test('a local forward needs no credentials in a secured cluster, and survives the loss of either leader', async () => {
  const certs = join(temporaryFolder(), 'certs');
  await run(['certs', 'init', '--dir', certs, '--name', 'n1', '--host', '127.0.0.1']);
  for (const name of ['n2', 'n3'])
    await run(['certs', 'issue', 'server', name, '--dir', certs, '--host', '127.0.0.1']);
  const policy = join(certs, 'policy.csv');
  writeFileSync(policy, ['admin', 'produce', 'consume'].map((action) => `p, root, *, ${action}\n`).join(''));
  const dirOf = (number: number): string => (number === 1 ? certs : join(certs, `n${number}`));
  const cluster = await TestCluster.start(3, {
    args: (number) => ['--tls-dir', dirOf(number), '--policy', policy, '--no-local-identity', ...LOCAL],
  });
  const pem = (name: string): Buffer => readFileSync(join(certs, name));
  const tls = { ca: pem('ca.pem'), cert: pem('client.pem'), key: pem('client-key.pem') };
  const client = await connect({ address: cluster.addresses, tls });
  await createLogs(client);
  const producer = client.producer('orders');
  for (const [round, victim] of [cluster.nodes[1]!, cluster.nodes[0]!].entries()) {
    await transferLeader(client, 'orders', 'n1');
    await transferLeader(client, 'customers', 'n2');
    const write = (i: number) =>
      producer.send({
        key: `k${i % 7}`,
        value: i % 5 === 0 ? null : `${i}`,
        headers: [['round', `${round}`]],
      });
    for (let i = 0; i < 20; i++) await write(i);
    await victim.end('SIGKILL');
    for (let i = 20; i < 40; i++) await write(i);
    await delivered(client, 40 * (round + 1));
    if (round === 0) await victim.start();
  }
  assert.equal(await contents(client, 'customers'), await contents(client, 'orders'));
  assert.is((await client.forwards.status('orders')).compactedTarget, 'customers');
  await until(async () => (await client.logs.describe('orders.dead')).retainMs === DAY_MS, TIMEOUT_MS);
  await client.close();
});

test('a sidelog:// forward to its own server does not leave its source a buffer', async () => {
  const listen = await freeAddress();
  await serve({ listen, args: ['--forward', `orders=sidelog://${listen}/customers`] });
  await withClient(listen, async (client) => {
    await client.produce('orders', { key: 'ada', value: '1' });
    await client.logs.create('customers', { compact: true, retainMs: DAY_MS });
    await delivered(client, 1);
    await until(async () => !(await client.logs.settings('orders')).dropRead, TIMEOUT_MS);
    assert.equal(await contents(client, 'orders'), ['ada=1']);
  });
});

test('compressed batches are unpacked, and the commands that can revive values say so', async () => {
  const { address, dataDir, end } = await serve({ args: LOCAL });
  const forward = (...args: string[]) => run(['forward', ...args, '--to', address]);
  await withClient(address, async (client) => {
    await client.logs.create('orders', { retainMs: DAY_MS });
    await client.produce('orders', { key: 'bob', value: '1' });
    await until(() => client.forwards.skip('orders').catch(() => null), TIMEOUT_MS);
    await client.logs.create('customers', { compact: true, retainMs: DAY_MS });
    const producer = client.producer('orders', { compression: 'gzip' });
    await Promise.all([
      producer.send({ key: 'ada', value: 'a'.repeat(40_000) }),
      producer.send({ key: 'ada', value: null }),
    ]);
    await delivered(client, 2);
    assert.equal(await contents(client, 'customers'), ['ada=aaaaaaaa', 'ada=null']);
    await until(async () => (await client.forwards.status('orders')).compactedTarget, TIMEOUT_MS);
  });
  if (skipUnless(hasTerminal, 'it needs script')) {
    const { screen } = await onTerminal(['forward', 'list', '--to', address]);
    assert.match(screen, 'the compacted log customers lacks records of orders (1 dead');
  }
  const warning = 'can overwrite newer values in the compacted log customers, and revive erased values';
  for (const args of [
    ['retry-dead', 'orders'],
    ['move', 'orders', 'earliest'],
  ]) {
    const { code, stderr } = await forward(...args);
    assert.equal([code, stderr.includes(warning)], [1, true], stderr);
  }
  assert.match((await forward('move', 'orders', 'earliest', '--yes')).stderr, warning);
  await end();

  const args = [
    'serve',
    '--data-dir',
    dataDir,
    '--listen',
    '127.0.0.1:0',
    '--forward',
    'customers=local://copy',
  ];
  const { code, stderr } = await run(args);
  assert.is.not(code, 0);
  assert.match(stderr, 'forward customers: customers is compacted, so it cannot be the source of a forward');
});

test('a restore revives a value that was erased after the backup, until its tombstone is written again', async () => {
  const { address, dataDir } = await serve({ args: LOCAL });
  const [backup, restored] = [join(temporaryFolder(), 'backup'), join(temporaryFolder(), 'data')];
  const erase = async (client: Client): Promise<void> => {
    await client.produce('orders', { key: 'ada', value: null });
    await delivered(client, 2);
    assert.equal(await contents(client, 'customers'), ['ada=1', 'ada=null']);
  };
  await withClient(address, async (client) => {
    await createLogs(client);
    await client.produce('orders', { key: 'ada', value: '1' });
    await delivered(client, 1);
    assert.is((await run(['backup', backup, '--data-dir', dataDir])).code, 0);
    await erase(client);
  });
  assert.is((await run(['restore', backup, '--data-dir', restored])).code, 0);
  await withClient((await serve({ dataDir: restored, args: LOCAL })).address, async (client) => {
    await client.forwards.wait('orders', { timeoutMs: TIMEOUT_MS });
    assert.equal(await contents(client, 'customers'), ['ada=1']);
    await erase(client);
  });
});

test.run();
