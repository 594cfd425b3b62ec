// The leases of `client.work` when handlers block the event loop, and when the server is away.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { pathToFileURL } from 'node:url';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { proxyTo } from '../../support/proxy.ts';
import { BUILT, freePort, serve, until } from '../../support/sidecar.ts';
import { block, gate, numbered, withSidecar } from './support.ts';

const test = suite('client/groups/leases');
// The server must keep running while a handler blocks this thread.
withSidecar(test, [], { ownProcess: true });

const TO_THE_END = { onError: () => undefined, untilEmpty: true };

test('handlers that block in turn keep the leases of those behind them', async ({ client, jobs }) => {
  const log = await jobs(numbered(12), { leaseMs: 2_000 });
  const handler = async () => {
    await null;
    block(200);
  };
  await client.work(log, 'g', handler, { ...TO_THE_END, parallel: 12 });
  const { attempts, expiredLeases, done } = await client.groups.describe(log, 'g');
  assert.equal([attempts, expiredLeases, done], [12, 0, 12]);
});

test('two blocking workers of one process keep the leases of both', async ({ client, server, jobs }) => {
  const settings = { leaseMs: 2_000, maxAttempts: 1 };
  const logs = [await jobs(numbered(3), settings), await jobs(numbered(3), settings)];
  const other = await connect(server.address);
  const options = { ...TO_THE_END, parallel: 3 };
  await Promise.all([client, other].map((one, i) => one.work(logs[i], 'g', () => block(1_100), options)));
  await other.close();
  for (const log of logs) {
    const { done, dead } = await client.groups.describe(log, 'g');
    assert.equal({ done, dead }, { done: 3, dead: 0 });
  }
});

test('an idle worker that was frozen does not start a job that another has done', async (context) => {
  const { client, server, jobs } = context;
  const log = await jobs([], { leaseMs: 1_000 });
  const script = `const { default: sidelog } = await import(process.argv[1]);
    const client = await sidelog.connect('${server.address}');
    await client.work('${log}', 'g', ({ value }) => console.log(String(value)), { onError() {} });`;
  const worker = spawn(process.execPath, ['--input-type=module', '-e', script, pathToFileURL(BUILT).href]);
  let output = '';
  worker.stdout.on('data', (chunk) => (output += chunk));
  try {
    await until(async () => (await client.groups.describe(log, 'g')).waitingClaims === 1);
    worker.kill('SIGSTOP');
    await client.produce(log, { value: 'first' });
    const [{ token, attempt }] = await client.claim(log, 'g', { maxWaitMs: 10_000, leaseMs: 30_000 });
    assert.equal([attempt, await client.settle(log, 'g', { token })], [2, 'ok']);
    worker.kill('SIGCONT');
    await client.produce(log, { value: 'second' });
    await until(() => output.includes('second'));
    assert.is(output, 'second\n');
  } finally {
    worker.kill('SIGKILL');
  }
});

test('no handler begins whose lease has run out behind a blocking one', async ({ client, jobs }) => {
  const log = await jobs(numbered(2), { leaseMs: 500 });
  const begun = [];
  const handler = ({ offset }, { fence }) => {
    if (begun.push({ offset, fence }) === 1) block(1_000);
  };
  await client.work(log, 'g', handler, { ...TO_THE_END, parallel: 2 });
  // The first claim gave the fences 1 and 2.
  assert.ok(begun.every(({ offset, fence }) => offset === 0 || fence > 2));
  assert.is((await client.groups.describe(log, 'g')).done, 2);
});

test('nor one whose claim was answered while the loop was blocked', async ({ client, server, jobs }) => {
  const log = await jobs(['blocks'], { leaseMs: 500 });
  const proxy = await proxyTo(server.port);
  const own = await connect(proxy.address);
  const fences = [];
  const handler = async ({ offset }, { fence }) => {
    if (offset === 1) return void fences.push(fence);
    if (fence > 1) return;
    await until(async () => (await client.groups.describe(log, 'g')).waitingClaims === 1);
    proxy.holdAnswers();
    await client.produce(log, { value: 'behind' });
    await until(async () => (await client.groups.describe(log, 'g')).nextOffset === 2);
    block(1_000);
    proxy.resume();
  };
  const working = own.work(log, 'g', handler, { onError: () => undefined, parallel: 2 });
  await until(() => fences.length > 0);
  await own.close();
  await working;
  assert.ok(fences[0] > 2);
});

/**
 * Kills the server under a job with a lease of a minute, and lets each failed attempt to connect take a second
 * on the worker's clock. Resolves with the seconds after which the job's signal was aborted.
 */
async function secondsUntilLoss(afterKill) {
  const port = await freePort();
  const server = await serve({ listen: `127.0.0.1:${port}` });
  const now = performance.now.bind(performance);
  let seconds = 0;
  const onState = ({ event }) => (seconds += event === 'failed' ? 1 : 0);
  const client = await connect({ address: server.address, backoff: { minMs: 30, maxMs: 30 }, onState });
  await client.groups.create('default', 'g', { leaseMs: 60_000 });
  await client.produce('default', { value: 'a' });
  const { open, opened } = gate();
  const handler = async (_, { signal }) => {
    signal.addEventListener('abort', () => open(seconds));
    await server.end('SIGKILL');
    await afterKill(port);
    seconds = 0;
    performance.now = () => now() + seconds * 1_000;
    await opened;
  };
  client.work('default', 'g', handler, { onError: () => undefined }).catch(() => undefined);
  try {
    return await opened;
  } finally {
    await client.close({ timeoutMs: 0 }).catch(() => undefined);
    performance.now = now;
  }
}

test('a job goes on for its whole lease while the server refuses connections', async () => {
  const seconds = await secondsUntilLoss(() => undefined);
  assert.ok(seconds > 45 && seconds <= 61, `${seconds} s`);
});

test('but not behind a proxy that drops them: the server may have cut the lease', async () => {
  const proxy = createServer((socket) => socket.destroy());
  const seconds = await secondsUntilLoss((port) => once(proxy.listen(port, '127.0.0.1'), 'listening'));
  proxy.close();
  assert.ok(seconds < 45, `${seconds} s`);
});

test.run();
