// `sidelog bench`: what it tells, and that it leaves nothing behind. No test here asserts a speed.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../src/client/client.ts';
import { TestCluster } from '../support/cluster.ts';
import {
  endAll,
  exitOf,
  freePort,
  run,
  type Server,
  serve,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';
import { skipUnless } from '../support/skip.ts';

const test = suite('cli/bench');
const folder = temporaryFolder();
const SHORT = ['bench', '--duration', '30ms', '--dir', folder];
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect({ address: server.address });
});
test.after(async () => {
  await client.close();
  await endAll();
});

const names = async (of, options) => (await of.logs.list(options)).map(({ log }) => log);
const folders = (dataDir) => ['logs', 'trash'].flatMap((name) => readdirSync(join(dataDir, name))).sort();

async function leavesNothing(work) {
  const before = folders(server.dataDir);
  await work();
  assert.equal(await names(client), ['default']);
  await until(() => folders(server.dataDir).join() === before.join());
  assert.equal(await names(client, { trash: true }), []);
  assert.equal(readdirSync(folder), []);
  assert.is((await client.logs.describe('default')).committedEnd, 0);
}

test('a pipe gets one line of JSON, and no log, trash or file stays', () =>
  leavesNothing(async () => {
    const { code, stdout, stderr } = await run([...SHORT, '--size', '1KiB', '--to', server.address]);
    assert.equal([code, stderr], [0, '']);
    const { disk, server: figures } = JSON.parse(stdout);
    assert.is(disk.dir, folder);
    assert.equal([figures.replicas, figures.recordBytes, figures.batched.batchRecords], [1, 1024, 100]);
    for (const { p50Ms, p99Ms } of [disk.sync, figures.single]) assert.ok(p50Ms > 0 && p50Ms <= p99Ms);
    for (const step of [figures.concurrent, figures.batched, figures.read]) {
      assert.ok(step.count > 0);
      assert.is(step.bytesPerSecond, step.perSecond * 1024);
    }
  }));

test('a person gets sentences, also for the largest record', async () => {
  if (!skipUnless(hasTerminal, 'no terminal')) return;
  const { code, screen } = await onTerminal([...SHORT, '--size', '1000KiB', '--to', server.address]);
  assert.is(code, 0, screen);
  assert.match(screen, /a small write and sync +[\d,]+ a second; typically [\d.]+ ms/);
  assert.match(screen, /with records of 1000 KiB \(one replica, synced before each ack\)/);
  assert.match(screen, /read +[\d,]+ records? a second/);
  await until(async () => (await names(client, { trash: true })).length === 0);
  await until(() => readdirSync(join(server.dataDir, 'trash')).length === 0);
});

test('Ctrl-C in the middle deletes its log', () =>
  leavesNothing(async () => {
    // The folder is none, so that no time goes by on the disk.
    const env = { SIDELOG_DATA_DIR: join(folder, 'none') };
    const child = spawnSidelog(['bench', '--duration', '1m', '--to', server.address], { env });
    await until(async () => (await client.logs.list({ prefix: 'sidelog-bench-' }))[0]?.committedEnd > 0);
    child.kill('SIGINT');
    assert.is(await exitOf(child), 130);
    await until(async () => (await names(client)).length === 1);
  }));

test("a user's log with a similar name is left alone, and goes to the trash as any other", async () => {
  await client.logs.create('sidelog-bench-mine');
  await client.logs.create('sidelog-bench-old');
  await client.logs.delete('sidelog-bench-old');
  assert.is((await run([...SHORT, '--to', server.address])).code, 0);
  assert.equal(await names(client), ['default', 'sidelog-bench-mine']);
  await until(async () => (await names(client, { trash: true })).join() === 'sidelog-bench-old');
});

test('wrong options and a missing server are told in one line; the disk alone needs no server', async () => {
  const nobody = ['--to', `127.0.0.1:${await freePort()}`];
  const cases = [
    [['--size', '1GiB', '--to', server.address], 2, /--size: this server accepts records of at most \d+/],
    [['--duration', '2h'], 2, /--duration: expected 1ms to 1m/],
    [['--disk-only', '--dir', join(folder, 'none')], 1, /no such file or directory; name a writable folder/],
    [nobody, 3, /sidelog bench --disk-only/],
  ];
  for (const [args, expected, message] of cases) {
    const { code, stderr } = await run(['bench', ...args]);
    assert.is(code, expected, stderr);
    assert.match(stderr, message);
    assert.is(stderr.split('\n').length, 2);
  }
  const { stdout } = await run([...SHORT, '--disk-only', ...nobody]);
  assert.is(JSON.parse(stdout).server, null);
});

test('in a cluster it measures a replicated log, which is then gone from every disk', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  const all = () => cluster.nodes.flatMap(({ dataDir }) => folders(dataDir)).join();
  await until(() => cluster.nodes.every(({ dataDir }) => folders(dataDir).length === 2));
  const before = all();
  const { code, stdout, stderr } = await run([...SHORT, '--to', cluster.nodes[1].address]);
  assert.is(code, 0, stderr);
  assert.is(JSON.parse(stdout).server.replicas, 3);
  assert.equal(await cluster.nodes[0].ask((one) => names(one, { trash: true })), []);
  await until(() => all() === before, 30_000);
});

test.run();
