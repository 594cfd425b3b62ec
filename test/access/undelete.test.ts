// Undelete asks about both of its logs, and reopens a log that a producer has closed.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';
import { TestCluster } from '../support/cluster.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('access/undelete');
test.after.each(endAll);

async function asking<T>(address: string, use: (client: Client) => Promise<T>): Promise<T> {
  const client = await connect({ address });
  return use(client).finally(() => client.close());
}

/** The flags for a policy that gives `local` these rights, and the lines of the audit log. */
function governed(...rights: string[]) {
  const [policy, audit] = ['policy', 'audit'].map((name) => join(temporaryFolder(), name)) as [
    string,
    string,
  ];
  const allow = (...lines: string[]) =>
    writeFileSync(policy, lines.map((line) => `p, local, ${line}\n`).join(''));
  allow(...rights);
  const audited = () =>
    readFileSync(audit, 'utf8')
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
  return { args: ['--policy', policy, '--audit-log', audit], allow, audited };
}

async function deleteLog(client: Client, log: string): Promise<string> {
  const { logUid } = await client.logs.describe(log);
  await client.logs.delete(log);
  return logUid;
}

const outcomeOf = (restoring: Promise<unknown>) => restoring.then(() => 'restored', String);

test('another name gives no right to a deleted log that its own name does not give', async () => {
  const { args, allow, audited } = governed('*, admin');
  const first = await serve({ args });
  const uids = await asking(first.address, async (client) => {
    for (const log of ['payments', 'managed', 'own-1']) await client.logs.create(log);
    return Promise.all(['payments', 'managed', 'own-1'].map((log) => deleteLog(client, log)));
  });
  const [payments, managed, own] = uids as [string, string, string];
  await first.end();
  allow('payments, produce', 'managed, admin', 'own*, admin', 'own*, consume');
  const server = await serve({ args, dataDir: first.dataDir });
  await asking(server.address, async ({ logs }) => {
    const refusal = await outcomeOf(logs.restore('own-2', payments));
    assert.match(refusal, /FORBIDDEN.*needs admin on the deleted log/);
    assert.not.match(refusal, 'payments');
    assert.match(await outcomeOf(logs.restore('own-2', managed)), /FORBIDDEN.*needs consume/);
    assert.match(await outcomeOf(logs.restore('payments', own)), 'FORBIDDEN');
    assert.match(await outcomeOf(logs.restore('own-2', 'ab'.repeat(16))), 'LOG_NOT_FOUND');
    assert.is(await outcomeOf(logs.restore('managed', managed)), 'restored');
    assert.is(await outcomeOf(logs.restore('own-2', own)), 'restored');
  });
  await server.end();
  const undeletes = audited().filter(({ effect, repeated }) => effect?.startsWith('undelete') && !repeated);
  assert.equal(
    undeletes.map(({ event, log }) => `${event} ${log}`),
    ['refused payments', 'refused managed', 'allowed managed', 'allowed own-2'],
  );
});

async function post(address: string, body: string, closes = false): Promise<number> {
  const headers = closes ? { 'Stream-Closed': 'true' } : {};
  return (await fetch(`http://${address}/v1/stream/default`, { method: 'POST', body, headers })).status;
}

async function isClosed(address: string): Promise<boolean> {
  return (await fetch(`http://${address}/v1/stream/default`, { method: 'HEAD' })).headers.has(
    'stream-closed',
  );
}

function reopen(address: string): Promise<unknown> {
  return asking(address, async (client) =>
    client.logs.restore('default', await deleteLog(client, 'default')),
  );
}

test('undelete reopens a closed log, once: a later closing outlasts restarts', async () => {
  const { args, audited } = governed('*, admin', '*, produce', '*, consume');
  let server = await serve({ ownProcess: true, args });
  const restart = async (signal: NodeJS.Signals) => {
    await server.end(signal);
    server = await serve({ ownProcess: true, args, dataDir: server.dataDir });
  };
  assert.is(await post(server.address, 'a', true), 204);
  assert.is(await post(server.address, 'refused'), 409);
  await reopen(server.address);
  assert.is(await isClosed(server.address), false);
  await until(() => audited().some(({ effect }) => effect?.includes('reopen')));
  await restart('SIGKILL');
  assert.is(await post(server.address, 'b', true), 204);
  await restart('SIGTERM');
  assert.is(await post(server.address, 'refused'), 409);
  assert.is((await run(['consume', 'default', '--to', server.address])).stdout, 'a\nb\n');
  const closings = audited().filter(({ effect }) => effect === 'close');
  assert.equal(
    closings.map(({ subject, log }) => `${subject} ${log}`),
    ['local default', 'local default'],
  );
});

test('in a cluster the log is open on every replica, whichever node is asked', async () => {
  // Without a right to all logs, so that the node has to find out the name of the deleted one.
  const rights = ['default, admin', 'default, produce', 'default, consume'];
  const cluster = await TestCluster.start(3, { args: () => governed(...rights).args });
  const [a, b, c] = cluster.nodes.map(({ address }) => address) as [string, string, string];
  await cluster.voters('default', 3);
  assert.is(await post(a, 'a', true), 204);
  const uid = await asking(b, (client) => deleteLog(client, 'default'));
  await asking(c, ({ logs }) => logs.restore('default', uid));
  await cluster.voters('default', 3);
  await (await cluster.leaderOf('default')).end();
  for (const { address } of cluster.running) assert.is(await isClosed(address), false);
  const to = ['--to', cluster.running[0]!.address];
  assert.is((await run(['produce', 'default', ...to], { input: 'b\n' })).code, 0);
  assert.is((await run(['consume', 'default', ...to])).stdout, 'a\nb\n');
});

test.run();
