// Runs examples/apps/orders through kill -9 of both leaders, the audit and the cache, and through an erasure.
import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readAll, withClient } from '../support/clients.ts';
import { freeAddress, freePort, hasProgram, run, skipUnless, until } from '../support/sidecar.ts';
import { copyApp, hasPackages, killApps, linkPackages, start, TIMEOUT_MS } from './local-processes.ts';

const test = suite('the orders app');
// With an empty build cache, compiling net/http can take longer than the limit for a program's startup.
test.before(() => void (hasProgram('go') && execFileSync('go', ['build', 'net/http'])));
test.after.each(killApps);

const RETENTION_MS = 10_000;
/** The documented deadline is twice the retention time and one pass. The rest allows for a slow host. */
const ERASURE_TIMEOUT_MS = 2 * RETENTION_MS + TIMEOUT_MS;
const NODES = ['n1', 'n2', 'n3'];
const CACHE_RESET = /cache is loading/;
const READY_LINES = { service: /service is listening/, audit: /audit is running/, cache: /cache is ready/ };

const hasTools = () =>
  hasPackages() && skipUnless(hasProgram('go') && hasProgram('python3'), 'Go or Python is not installed');

async function install() {
  const folder = copyApp('orders');
  linkPackages(folder);
  const addresses = [await freeAddress(), await freeAddress(), await freeAddress()];
  const [servicePort, cachePort] = [await freePort(), await freePort()];
  const launch = (command: string, port = cachePort) =>
    start(folder, command, {
      NODES: addresses.join(),
      RETENTION: `${RETENTION_MS}ms`,
      SERVICE_PORT: String(servicePort),
      CACHE_PORT: String(port),
    });
  return { folder, addresses, servicePort, cachePort, launch };
}
type App = Awaited<ReturnType<typeof install>>;

async function command({ addresses }: App, ...args: string[]): Promise<void> {
  const { code, stdout, stderr } = await run([...args, '--to', addresses.join()]);
  assert.is(code, 0, stdout + stderr);
}

const describeLog = (app: App, log: string) => withClient(app.addresses, ({ logs }) => logs.describe(log));

/** Starts each node and program separately, so that a test can kill and restart it. */
async function startSeparately(app: App) {
  const running = Object.fromEntries(NODES.map((name) => [name, app.launch(`./start.sh ${name}`)]));
  await app.launch('./start.sh logs').printed(/"log":"orders"/);
  for (const [name, ready] of Object.entries(READY_LINES)) {
    running[name] = app.launch(`./start.sh ${name}`);
    await running[name].printed(ready);
  }
  async function kill(name: string): Promise<void> {
    running[name].kill(/sidelog.* serve|audit\.py|cache\.ts/);
    await running[name].ended();
  }
  async function restart(name: string) {
    running[name] = app.launch(`./start.sh ${name}`);
    await running[name].printed(READY_LINES[name] ?? /"event":"ready"/);
    return running[name];
  }
  return { kill, restart };
}

/** Resolves with the status, or with null if the service did not respond. A null state erases the customer. */
function send({ servicePort }: App, id: string, customer: string, state: object | null) {
  const request = state === null ? { method: 'DELETE' } : { method: 'PUT', body: JSON.stringify(state) };
  const url = `http://127.0.0.1:${servicePort}/customers/${customer}`;
  return fetch(url, { ...request, headers: { 'idempotency-key': id } }).then(
    ({ status }) => status,
    () => null,
  );
}

/** Publishes changes, and records the audit rows and the table that the acknowledged changes must produce. */
function createCaller(app: App) {
  const events: string[] = [];
  const table: Record<string, object> = {};
  let nextId = 0;
  async function publish(customer: string, state: object | null): Promise<void> {
    const id = `e${nextId++}`;
    await until(async () => (await send(app, id, customer, state)) === 204, TIMEOUT_MS);
    events.push(`${id} ${customer} ${state === null ? 'erased' : 'changed'}`);
    if (state === null) delete table[customer];
    else table[customer] = state;
  }
  function progress() {
    const goal = events.length + 40;
    return until(() => events.length >= goal, TIMEOUT_MS);
  }
  /** Runs `work` while four writers change five customers each. */
  async function underLoad(work: () => Promise<void>): Promise<void> {
    let isRunning = true;
    const writers = Array.from({ length: 4 }, async (_, writer) => {
      for (let i = 0; isRunning; i++) {
        await publish(`busy-${writer}-${i % 5}`, { order: nextId });
        await delay(50);
      }
    });
    await Promise.all([...writers, work().finally(() => (isRunning = false))]);
  }
  return { events, table, publish, progress, underLoad };
}
type Caller = ReturnType<typeof createCaller>;

/** Returns the cache's table, or null if the cache is not ready. */
async function readCache(port: number) {
  const response = await fetch(`http://127.0.0.1:${port}/customers`).catch(() => null);
  return response?.ok ? response.json() : null;
}

function readAudit({ folder }: App): string[] {
  const query = "SELECT id || ' ' || customer || ' ' || action FROM events";
  const program = `import sqlite3\nfor row, in sqlite3.connect("data/audit.db").execute("${query}"): print(row)`;
  const output = execFileSync('python3', ['-c', program], { cwd: folder, encoding: 'utf8' });
  return output.split('\n').filter(Boolean).sort();
}

async function expectEventually(read: () => unknown, expected: unknown, timeoutMs = TIMEOUT_MS) {
  const matches = async () => isDeepStrictEqual(await read(), expected) || delay(200, false);
  // After a timeout, the assertion shows the difference.
  await until(matches, timeoutMs).catch(() => {});
  assert.equal(await read(), expected);
}

async function expectConsumers(app: App, caller: Caller): Promise<void> {
  await expectEventually(() => readAudit(app), [...caller.events].sort());
  await expectEventually(() => readCache(app.cachePort), caller.table);
}

/** Returns the files under `folder` that contain `text`. Files can be deleted during the search. */
function filesWith(folder: string, text: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    try {
      if (entry.isDirectory()) return filesWith(path, text);
      return entry.isFile() && readFileSync(path).includes(text) ? [path] : [];
    } catch (error) {
      if (error.code === 'ENOENT') return [];
      throw error;
    }
  });
}

async function killEachUnderLoad(app: App, caller: Caller, { kill, restart }): Promise<void> {
  await caller.underLoad(async () => {
    for (const log of ['orders', 'customers']) {
      await caller.progress();
      const leader = await until(async () => (await describeLog(app, log)).leader || null, TIMEOUT_MS);
      await kill(leader);
      await caller.progress();
      await restart(leader);
      await command(app, 'cluster', 'status', '--wait');
    }
    // The audit restarts at once, because it must not fall behind by the retention time.
    await kill('audit');
    await restart('audit');
    await kill('cache');
    await caller.progress();
    const cache = await restart('cache');
    assert.equal(cache.matches(CACHE_RESET), [], 'the cache resumes at its checkpoint');
    await caller.progress();
  });
}

/** Deletes a customer, and waits until a pass has removed the tombstone and everything before it. */
async function deleteAndCompact(app: App, caller: Caller, customer: string): Promise<void> {
  await caller.publish(customer, null);
  await command(app, 'forward', 'wait', 'orders');
  const { committedEnd } = await describeLog(app, 'customers');
  const isCompacted = async () => (await describeLog(app, 'customers')).logStart >= committedEnd;
  await caller.underLoad(() => expectEventually(isCompacted, true, ERASURE_TIMEOUT_MS));
  await command(app, 'forward', 'wait', 'orders');
}

async function eraseUnderLoad(app: App, caller: Caller): Promise<void> {
  const data = join(app.folder, 'data');
  const nodesWith = (text: string) => NODES.filter((node) => filesWith(join(data, node), text).length > 0);
  await caller.underLoad(async () => {
    // The first value is old, and survives only as a copy. The second value is in both logs.
    await expectEventually(() => nodesWith('ada-first@example.com'), NODES);
    await caller.publish('c1', { email: 'ada-second@example.com' });
    await expectEventually(() => nodesWith('ada-second@example.com'), NODES);
    await caller.publish('c1', null);
    // This search also covers the files of the audit and the cache.
    const remaining = () => ['ada-first', 'ada-second'].flatMap((text) => filesWith(data, text));
    await expectEventually(remaining, [], ERASURE_TIMEOUT_MS);
    await caller.progress();
    assert.equal(remaining(), []);
    await expectEventually(() => nodesWith('bob@example.com'), NODES);
  });
}

test('the cache passes a strict type check', async () => {
  if (!hasPackages()) return;
  const { folder } = await install();
  const tsc = [resolve('node_modules/typescript/bin/tsc'), '--noEmit', '--strict', '--skipLibCheck'];
  const result = spawnSync(process.execPath, [...tsc, '--module', 'nodenext', 'cache.ts'], { cwd: folder });
  assert.is(result.status, 0, String(result.stdout));
});

test('one command starts the app, which stores a repeated request once and survives a restart', async () => {
  if (!hasTools()) return;
  const app = await install();
  for (const order of [1, 2]) {
    const all = app.launch('./start.sh');
    for (const ready of Object.values(READY_LINES)) await all.printed(ready);
    assert.is(await send(app, `e${order}`, 'c1', { order }), 204);
    assert.is(await send(app, `e${order}`, 'c1', { order }), 204);
    assert.is(await send(app, `e${order}`, 'c1', null), 422);
    assert.is(await send(app, '', 'c1', null), 400);
    await expectEventually(() => readCache(app.cachePort), { c1: { order } });
    await all.printed(new RegExp(`audited e${order}`));
    await all.stop();
  }
  assert.equal(readAudit(app), ['e1 c1 changed', 'e2 c1 changed']);
});

test('the audit and the caches stay correct across kills and passes, and an erasure reaches every disk', async () => {
  if (!hasTools()) return;
  const app = await install();
  const processes = await startSeparately(app);
  const caller = createCaller(app);
  await caller.publish('c1', { email: 'ada-first@example.com' });
  await caller.publish('c2', { email: 'bob@example.com' });
  await caller.publish('c3', { email: 'eve@example.com' });
  await killEachUnderLoad(app, caller, processes);
  await expectConsumers(app, caller);

  // This second cache misses a tombstone, because it is stopped until a pass has removed that record.
  const stalePort = await freePort();
  const stopped = app.launch('./start.sh cache', stalePort);
  await expectEventually(() => readCache(stalePort), caller.table);
  await stopped.stop();
  await deleteAndCompact(app, caller, 'c3');
  await expectConsumers(app, caller);
  const records = await withClient(app.addresses, (client) => readAll(client, 'customers'));
  assert.is(records.find(({ key }) => String(key) === 'c2')?.copy, true, 'an idle customer is now a copy');

  for (const port of [stalePort, await freePort()]) {
    const cache = app.launch('./start.sh cache', port);
    const firstTable = await until(() => readCache(port), TIMEOUT_MS);
    assert.equal(firstTable, caller.table, 'a cache is ready only when it has the whole table');
    await cache.printed(CACHE_RESET);
  }

  await eraseUnderLoad(app, caller);
  await expectConsumers(app, caller);
});

test.run();
