// The table readers of TypeScript, Python and Go across a failover and a restore, and at the table start.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client } from '../../src/client/client.ts';
import { consumeOnly, HOUR_MS, TABLE_START_MIN, write, writeHistory } from '../client/compaction/support.ts';
import { mirrorFlags, Site } from '../features/mirrors/support.ts';
import { current } from '../releases/release.ts';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { proxyTo } from '../support/proxy.ts';
import { BUILT, endAll, hasProgram, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';
import { proxyWithoutFeatures } from './missing-features.ts';
import { GO, Program, PYTHON } from './support.ts';

const test = suite('libraries/table-readers');
const hasToolchains = (): boolean =>
  skipUnless(hasProgram('python3') && hasProgram('go'), 'it needs python3 and go');
const LOG = 'customers';

test.after.each(endAll);

let built: Promise<string[][]> | null = null;

/** Each reader prints `reset OFFSET`, `caught up` and records in the notation of `write`. */
async function startReaders(addresses: readonly string[], checkpoint = '', options = {}): Promise<Program[]> {
  built ??= Promise.all([PYTHON.build(), GO.build()]);
  const programs = [[process.execPath, 'test/libraries/program.cjs', BUILT], ...(await built)];
  const env = { SIDELOG_TO: addresses.join(), ...options };
  return programs.map((program) => new Program(program, ['read_table', LOG, checkpoint], env));
}

/** Waits for `last`, and checks that each reader has printed exactly these lines before it. */
async function expectLines(readers: readonly Program[], earlier: string[], last: string): Promise<void> {
  for (const reader of readers) {
    await reader.says(last);
    assert.equal(reader.lines.slice(0, earlier.length + 1), [...earlier, last]);
  }
}

async function createTable(client: Client, ...texts: string[]): Promise<string> {
  const { logUid } = await client.logs.create(LOG, { compact: true, retainMs: HOUR_MS });
  await write(client, LOG, ...texts);
  return logUid;
}

/** This append is safe to retry, so it survives a failover. */
function put(addresses: readonly string[], key: string): Promise<unknown> {
  return withClient(addresses.join(), (client) =>
    client.produce(LOG, { key, value: '1' }, { idempotencyKey: key }),
  );
}

test('readers continue after a failover, and reset after the cluster is restored', async () => {
  if (!hasToolchains()) return;
  const cluster = await TestCluster.start(3);
  await withClient(cluster.addresses.join(), (client) => createTable(client, 'kept=1'));
  await cluster.voters(LOG, 3);
  const leader = await cluster.leaderOf(LOG);
  const readers = await startReaders([...new Set([leader.address, ...cluster.addresses])]);
  const seen = ['reset 0', 'kept=1'];
  await expectLines(readers, seen, 'caught up');
  const backup = join(temporaryFolder(), 'backup');
  await current.command(['backup', backup, '--data-dir', leader.dataDir]);

  await leader.end('SIGKILL');
  await put(cluster.addresses, 'lost');
  await expectLines(readers, [...seen, 'caught up'], 'lost=1');

  await cluster.stopAll('SIGKILL');
  for (const node of cluster.nodes) node.wipe();
  await current.command(['restore', backup, '--data-dir', leader.dataDir]);
  await leader.start();
  await Promise.all(cluster.nodes.filter((node) => node !== leader).map((node) => node.start()));
  // The new record has the offset of the lost one.
  await put(cluster.addresses, 'new');
  for (const reader of readers) {
    await reader.says('new=1');
    const lines = reader.lines.filter((line) => line !== 'caught up');
    assert.equal(lines, [...seen, 'lost=1', ...seen, 'new=1']);
  }
});

test('with only the permission to consume, new readers start at the table start, and others resume', async () => {
  if (!hasToolchains()) return;
  const first = await serve();
  const logUid = await withClient(first.address, async (client) => {
    const uid = await createTable(client, 'cold=1', 'erased=1');
    await write(client, LOG, 'erased');
    await writeHistory(client, LOG);
    return uid;
  });
  await first.end();
  const { address } = await serve({ dataDir: first.dataDir, args: consumeOnly() });
  for (const reader of await startReaders([address])) {
    await reader.says('caught up');
    const [reset, ...rest] = reader.lines;
    assert.ok(Number(/^reset (\d+)$/.exec(reset!)?.[1]) > TABLE_START_MIN, reset);
    const loaded = rest.slice(0, rest.indexOf('caught up')).map((line) => line.split('='));
    assert.equal(Object.fromEntries(loaded), { cold: '1', hot: 'latest' });
  }
  await expectLines(await startReaders([address], `${logUid}:2`), [], 'erased');
});

test('readers load a table from a server that has no table start', async () => {
  if (!hasToolchains()) return;
  const server = await serve();
  const { address } = await proxyWithoutFeatures(server.address, 'tableStart');
  await withClient(server.address, (client) => createTable(client, 'a=1'));
  const running = await startReaders([address]);
  await expectLines(running, ['reset 0', 'a=1'], 'caught up');
  assert.is(await current.command(['consume', LOG, '--from', 'table', '--to', address]), '1\n');
  await put([server.address], 'b');
  await expectLines(running, ['reset 0', 'a=1', 'caught up'], 'b=1');
});

test("readers of a mirror's mirror learn of its load, and wait for it on request", async () => {
  if (!hasToolchains()) return;
  const hub = await Site.start();
  const rows = ['a', 'b', 'c'].map((key) => `${key}=${'x'.repeat(20_000)}`);
  await hub.ask((client) => createTable(client, rows[0]));
  for (const row of rows.slice(1)) await hub.ask((client) => write(client, LOG, row));
  // The link carries the first record, and then goes silent.
  const proxy = await proxyTo(hub.address);
  let bytes = 0;
  proxy.onResponse = (chunk, { client }) => {
    bytes += chunk.length;
    if (bytes < 30_000) client.write(chunk);
  };
  const gateway = await Site.start(mirrorFlags(proxy.address, LOG));
  await gateway.expectValues(LOG, [rows[0].slice(2)]);
  const device = await Site.start(mirrorFlags(gateway.address, LOG));
  await device.expectValues(LOG, [rows[0].slice(2)]);
  const waiting = await startReaders([device.address], '', { WAIT_FOR_LOAD: '1' });
  await expectLines(await startReaders([device.address]), ['reset 0', rows[0]], 'caught up while loading');
  proxy.onResponse = null;
  proxy.cut();
  await expectLines(waiting, ['reset 0', ...rows], 'caught up');
});

test.run();
