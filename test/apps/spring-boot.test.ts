// Runs examples/apps/spring-boot with the commands of its guide, and kills each of its processes under load.
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../.ci/cache.mjs';
import { blocksOf } from '../support/manual.ts';
import { freePort, hasProgram, skipUnless, until } from '../support/sidecar.ts';
import { copyApp, killApps, openShell, TIMEOUT_MS } from './local-processes.ts';

const test = suite('the spring-boot app');
test.after(killApps);

const GUIDE = 'docs/guides/spring-boot.md';
const MAVEN_CACHE = join(CACHE, 'spring-boot');
const AT_HUB = '--to $hub --tls-dir certs';
const CALLERS = 8;

interface Order {
  id: string;
  product: string;
  quantity: number;
}

/** Copies the app, replaces its ports with free ones, and configures Maven to build offline. */
async function prepare() {
  const folder = copyApp('spring-boot');
  const first = await freePort(6);
  const ports = ['8400', '8401', '8402', '8403', '8080', '8081'];
  const withFreePorts = (text: string) =>
    text
      .replace(/\b(840[0-3]|808[01])\b/g, (port) => `${first + ports.indexOf(port)}`)
      .replace('840$n', () => `$((${first} + n))`);
  for (const module of ['service', 'consumer']) {
    const path = join(folder, module, 'src/main/resources/application.properties');
    writeFileSync(path, withFreePorts(readFileSync(path, 'utf8')));
  }
  mkdirSync(join(folder, '.mvn'));
  symlinkSync(join(MAVEN_CACHE, 'repository'), join(folder, '.mvn/repository'));
  writeFileSync(join(folder, '.mvn/maven.config'), '--offline\n-Dmaven.repo.local=.mvn/repository\n');

  const sidecar = withFreePorts('127.0.0.1:8400');
  const shell = openShell(folder, { SIDELOG_LISTEN: sidecar, SIDELOG_TO: sidecar });
  return {
    folder,
    shell,
    /** The guide's commands under a heading. */
    commands: (heading: string) => withFreePorts(blocksOf(GUIDE, 'sh', heading).join('\n')),
    request: (url: string, options?: RequestInit) => fetch(withFreePorts(url), options),
    json: async (command: string) => JSON.parse(await shell.run(command)),
    logOf: (name: string) => readFileSync(join(folder, `${name}.log`), 'utf8'),
  };
}

let app: Awaited<ReturnType<typeof prepare>>;
/** Every order that has been acknowledged, by its ID. */
const acknowledged = new Map<string, Order>();
let hasStepFailed = false;

/** The steps share one running system, so each needs the earlier ones to have passed. */
function step(title: string, body: () => Promise<void>): void {
  test(title, async () => {
    const missing = ['javac', 'mvn', 'curl', 'python3'].filter((program) => !hasProgram(program));
    if (!skipUnless(missing.length === 0, `it needs ${missing.join(', ')}`)) return;
    const isFetched = existsSync(join(MAVEN_CACHE, 'fetched'));
    if (!skipUnless(isFetched, 'the jars of Spring Boot are missing; .ci/long fetches them')) return;
    assert.not.ok(hasStepFailed, 'an earlier step has failed');
    await body().catch((error) => {
      hasStepFailed = true;
      throw error;
    });
  });
}

/** Sends an order once, and returns the status, or null if the connection has failed. */
async function send(order: Order): Promise<number | null> {
  const options = { method: 'POST', headers: { 'content-type': 'application/json' } };
  const response = await app
    .request('http://127.0.0.1:8080/orders', { ...options, body: JSON.stringify(order) })
    .catch(() => null);
  await response?.body?.cancel();
  if (response?.status === 202) acknowledged.set(order.id, order);
  return response?.status ?? null;
}

/** Retries an order until it is acknowledged, as the guide requires of a caller. */
const place = (order: Order) =>
  until(async () => hasStepFailed || (await send(order)) === 202, 2 * TIMEOUT_MS);

const latestOrders = () => [...acknowledged.values()].slice(-CALLERS);
/** Sends acknowledged orders again, like callers whose responses were lost. */
const repeat = (orders: Order[]) => Promise.all(orders.map(place));

let orderCount = 0;
/** The quantities differ, so that one duplicate cannot hide one lost order. */
function newOrder(): Order {
  orderCount++;
  return { id: `test-${orderCount}`, product: `product-${orderCount % 50}`, quantity: orderCount };
}

/** Runs `faults` while concurrent callers place orders, and then waits for their last acknowledgements. */
async function underLoad(faults: () => Promise<void>): Promise<void> {
  let isStopped = false;
  const call = async () => {
    while (!isStopped) await Promise.all([place(newOrder()), sleep(100)]);
  };
  await Promise.all([faults().finally(() => (isStopped = true)), ...Array.from({ length: CALLERS }, call)]);
}

const describeHubLog = () => app.json(`sidelog log describe orders ${AT_HUB}`);
const consumerOffset = async () => (await app.json(`sidelog position get orders totals ${AT_HUB}`)).offset;

/** Waits until the consumer has passed all records that the sidecar has now, and `more` after them. */
async function awaitConsumer(more = 0): Promise<void> {
  const { committedEnd } = await app.json('sidelog log describe orders');
  await until(async () => (await consumerOffset()) >= committedEnd + more, TIMEOUT_MS);
}

async function assertTotals(): Promise<void> {
  const expected = {};
  for (const { product, quantity } of acknowledged.values())
    expected[product] = (expected[product] ?? 0) + quantity;
  const totals = await (await app.request('http://127.0.0.1:8081/totals')).json();
  assert.equal(Object.fromEntries(totals.map(({ product, quantity }) => [product, quantity])), expected);
}

async function crash(pattern: RegExp): Promise<void> {
  await app.shell.run(`wait ${app.shell.signal(pattern, 'SIGKILL')} || true`);
}

const restartJar = (heading: string) => app.shell.run(app.commands(heading).match(/^java .*/m)[0]);
const restartSidecar = () => app.shell.run(`${app.commands('Start the sidecar')}\nsidelog status --wait 3m`);
const restartHubNodes = (numbers: string) =>
  app.shell.run(app.commands('Start the hub').replace('in 1 2 3', `in ${numbers}`));

test("the guide's Java and settings are excerpts of the app", () => {
  const unindent = (text: string) => text.replace(/^ +/gm, '');
  const sources = ['service', 'consumer']
    .map((module) => `examples/apps/spring-boot/${module}/src`)
    .flatMap((folder) => readdirSync(folder, { recursive: true }).map((path) => join(folder, path)))
    .filter((path) => /\.(java|properties)$/.test(path))
    .map((path) => unindent(readFileSync(path, 'utf8')));
  for (const language of ['java', 'properties']) {
    const excerpts = blocksOf(GUIDE, language).map(unindent);
    assert.ok(excerpts.length > 0, language);
    const missing = excerpts.filter((excerpt) => !sources.some((source) => source.includes(excerpt)));
    assert.equal(missing, []);
  }
});

step("the guide's commands count the orders from before the consumer's first start, once each", async () => {
  app = await prepare();
  const setup = ['Create the certificates', 'Start the hub', "Create the hub's log", 'Start the sidecar'];
  for (const heading of [...setup, 'Append from the service']) await app.shell.run(app.commands(heading));
  await app.shell.run('sidelog forward wait orders');
  const { committedEnd, replication, durability } = await describeHubLog();
  assert.equal([committedEnd, replication, durability], [3, 3, 'fsync']);
  assert.is((await app.json(`sidelog sender list orders ${AT_HUB}`)).identity, 'sidecar');

  const consume = app.commands('Build the read model');
  assert.is(await app.shell.run(consume), consume.match(/# prints (.*)/)[1]);
  acknowledged.set('order-1', { id: 'order-1', product: 'tea', quantity: 2 });
  acknowledged.set('order-2', { id: 'order-2', product: 'tea', quantity: 3 });
});

step('an HTTP append is stored once and counted, and an invalid order is not', async () => {
  assert.is((await app.json(app.commands('Kafka or HTTP'))).duplicate, false);
  assert.is((await app.json(app.commands('Kafka or HTTP'))).duplicate, true);
  acknowledged.set('order-3', { id: 'order-3', product: 'rice', quantity: 1 });
  assert.is(await send({ ...newOrder(), id: '' }), 400);
  for (const value of ['not JSON', '{"quantity":1}'])
    await app.shell.run(`sidelog produce orders '${value}'`);
  await place(newOrder());
  await awaitConsumer();
  await assertTotals();
});

step('neither server adds partitions to the forwarded log', async () => {
  const grow = (target: string) =>
    app.shell.run(`! sidelog log alter orders --partitions 3 --yes ${target} 2>&1`);
  assert.match(await grow(''), 'cannot get more partitions');
  assert.match(await grow(AT_HUB), 'cannot get more partitions');
});

step('an order is counted after its transaction has failed more than ten times', async () => {
  const script = 'import sqlite3, sys; sqlite3.connect("totals.db", timeout=60).execute(sys.argv[1])';
  const execute = (sql: string) => execFileSync('python3', ['-c', script, sql], { cwd: app.folder });
  const retries = () => app.logOf('consumer').split('Record in retry').length - 1;
  const offset = await consumerOffset();
  execute('ALTER TABLE totals RENAME TO unavailable');
  await place(newOrder());
  await until(async () => retries() > 10 || (await consumerOffset()) > offset, TIMEOUT_MS);
  execute('ALTER TABLE unavailable RENAME TO totals');
  await awaitConsumer();
  await assertTotals();
});

step('every acknowledged order is counted once after a kill of each process', async () => {
  await underLoad(async () => {
    await awaitConsumer(50);
    // The service is killed while the sidecar is down, so it loses any order that it has confirmed too early.
    await crash(/data\/sidecar/);
    const unconfirmed = send(newOrder());
    await sleep(1000);
    await crash(/service\.jar/);
    assert.is(await unconfirmed, null, 'the service must not respond while the sidecar is down');
    await restartSidecar();
    await restartJar('Append from the service');
    await repeat(latestOrders());
    await awaitConsumer(50);

    await crash(/data\/sidecar/);
    await restartSidecar();
    await awaitConsumer(50);

    const { leader } = await describeHubLog();
    await crash(new RegExp(`data/${leader}`));
    await awaitConsumer(50);
    await restartHubNodes(leader.at(-1));

    const counted = latestOrders();
    await awaitConsumer();
    await crash(/consumer\.jar/);
    await restartJar('Build the read model');
    await repeat(counted);
    await awaitConsumer(50);
  });
  await awaitConsumer();
  await assertTotals();
  const { committedEnd } = await app.json('sidelog log describe orders');
  assert.is((await describeHubLog()).committedEnd, committedEnd, 'the forward has sent each record once');
});

step('the service accepts orders without the hub, and --drain delivers them before the exit', async () => {
  for (const number of [1, 2, 3]) app.shell.signal(new RegExp(`data/hub${number}`), 'SIGSTOP');
  // The first order occupies the forward's request, so that the others are only on the sidecar's disk.
  for (let count = 0; count < 50; count++) await place(newOrder());
  const { committedEnd } = await app.json('sidelog log describe orders');
  await app.shell.run(`wait ${app.shell.signal(/service\.jar/, 'SIGTERM')} || true`);

  const stopped = app.shell.run(app.commands('Stop the sidecar'));
  // Without --drain, the sidecar would exit within its shutdown grace of 2 s.
  assert.is(await Promise.race([stopped, sleep(3000, 'draining')]), 'draining');
  for (const number of [1, 2, 3]) app.shell.signal(new RegExp(`data/hub${number}`), 'SIGCONT');
  await stopped;
  await until(async () => (await consumerOffset()) === committedEnd, TIMEOUT_MS);
  await assertTotals();
});

step('the npm package contains no file that the build or the run has created', async () => {
  const root = join(app.folder, '../../..');
  cpSync('package.json', join(root, 'package.json'));
  writeFileSync(join(root, 'prepare.mjs'), '');
  const [{ files }] = await app.json(
    '(rm -r .mvn node_modules; cd ../../..; npm pack --dry-run --json --silent)',
  );
  const packed = files.map(({ path }) => path).filter((path) => path.startsWith('examples/apps/'));
  assert.ok(packed.includes('examples/apps/spring-boot/pom.xml'));
  const created = packed.filter((path) => !existsSync(path) || /target\/|\.(pem|log|db)/.test(path));
  assert.equal(created, []);
});

test.run();
