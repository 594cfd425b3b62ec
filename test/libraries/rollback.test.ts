// The readers of Python, Go and the command line report a rollback, and continue after everything that loses nothing.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client } from '../../src/client/client.ts';
import { Prefix } from '../features/bucket/processes.ts';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { proxyTo } from '../support/proxy.ts';
import { append, copyDirectory, LOSSES, NEW, RollingLog } from '../support/rollback.ts';
import { S3Mock } from '../support/s3-mock.ts';
import {
  BUILT,
  endAll,
  freeAddress,
  hasProgram,
  serve,
  skipUnless,
  temporaryFolder,
} from '../support/sidecar.ts';
import { eventually, GO, Program, PYTHON } from './support.ts';

const test = suite('libraries/rollback');
const hasToolchains = () => skipUnless(hasProgram('python3') && hasProgram('go'), 'it needs python3 and go');
const CLI = [process.execPath, BUILT];
const FETCH = 0x30;

test.after.each(endAll);

let built: Promise<[string[], string[]]> | null = null;
function programs(): Promise<[string[], string[]]> {
  built ??= Promise.all([PYTHON.build(), GO.build()]);
  return built;
}

/** Starts the command in Python and in Go. */
async function startBoth(to: string, command: string, argument: string): Promise<Program[]> {
  const env = { SIDELOG_TO: to };
  return (await programs()).map((program) => new Program(program, [command, 'clicks', argument], env));
}

/** Starts every kind of reader that prints each value and continues at the end of the log. */
async function startReaders(to: string): Promise<Program[]> {
  const [python] = await programs();
  const env = { SIDELOG_TO: to };
  return [
    ...(await startBoth(to, 'read', '0')),
    ...(await startBoth(to, 'poll', '0')),
    new Program(python, ['read_async', 'clicks', '0'], env),
    new Program(CLI, ['consume', 'clicks', '--follow', '--position', 'printer'], env),
    new Program(CLI, ['consume', 'clicks', '--follow', '--position', 'shipper', '--exec', 'cat'], env),
  ];
}

async function assertReportsRollback(reader: Program): Promise<void> {
  await eventually(() => reader.child.exitCode !== null || reader.lines.includes('new6'));
  assert.not.ok(reader.lines.includes('new6'), `${reader.child.spawnargs} has skipped records`);
  await reader.endsWith(1);
  assert.match(reader.stderr, /LOG_CHANGED/);
}

test('a reader that has read lost records fails with LOG_CHANGED', async () => {
  if (!hasToolchains()) return;
  const log = await RollingLog.start();
  const readers = await startReaders(log.address);
  for (const reader of readers) await reader.says('lost3');
  await log.rollBack();
  for (const reader of readers) await assertReportsRollback(reader);
  assert.equal([await log.position('printer'), await log.position('shipper')], [null, null]);
});

test('a follower that started after lost records, and has read none, fails with LOG_CHANGED', async () => {
  if (!hasToolchains()) return;
  const log = await RollingLog.start();
  const readers: Program[] = [];
  for (const program of await programs()) {
    const proxy = await proxyTo(log.address);
    readers.push(new Program(program, ['read', 'clicks', '4'], { SIDELOG_TO: proxy.address }));
    // The second FETCH shows that the first has its response.
    await eventually(() => proxy.writes.filter((chunk) => chunk[4] === FETCH).length >= 2);
  }
  await log.rollBack();
  for (const reader of readers) await assertReportsRollback(reader);
});

test('a position after lost records is not stored', async () => {
  if (!hasToolchains()) return;
  const log = await RollingLog.start();
  const readers = await startBoth(log.address, 'store_later', 'reader');
  for (const reader of readers) await reader.says('lost3');
  await log.rollBack();
  for (const reader of readers) {
    reader.goOn();
    await assertReportsRollback(reader);
  }
  assert.is(await log.position('reader'), null);
});

for (const [loss, start] of LOSSES)
  for (const values of [NEW, NEW.slice(0, 3)]) {
    test(`a table is reset if ${values.length} records replace the 3 that it has read (${loss})`, async () => {
      if (!hasToolchains()) return;
      const log = await start();
      const running = await startBoth(log.address, 'read_table', '');
      for (const reader of running) await reader.says('caught up');
      const writers = await startBoth(log.address, 'last_checkpoint', '');
      const [[checkpoint], [other]] = await Promise.all(writers.map((writer) => writer.endsWith(0)));
      assert.is(other, checkpoint);
      await log.rollBack(values);
      const expected = ['reset 0', ...['kept', ...values].map((value) => `${value}=${value}`), 'caught up'];
      for (const reader of [...running, ...(await startBoth(log.address, 'read_table', checkpoint))]) {
        await eventually(() => reader.lines.at(-1) === 'caught up' && !reader.lines.at(-2)?.includes('lost'));
        assert.equal(reader.lines.slice(-expected.length), expected);
      }
    });
  }

/** Starts the readers. The result appends two records, and checks everything that each reader has printed. */
async function startRounds(client: Client, to: string): Promise<() => Promise<number>> {
  const readers = await startReaders(to);
  const expected: string[] = [];
  return async () => {
    const values = [`${expected.length}`, `${expected.length + 1}`];
    await eventually(() => client.logs.describe('clicks').catch(() => null));
    await append(client, values);
    expected.push(...values);
    for (const reader of readers) {
      await reader.says(values[1]);
      assert.equal(reader.lines, expected);
    }
    return expected.length;
  };
}

test('readers continue after a kill, a trim up to their offset, and a move of the directory', async () => {
  if (!hasToolchains()) return;
  const listen = await freeAddress();
  let server = await serve({ listen });
  await withClient(listen, async (client) => {
    await client.logs.create('clicks', { durability: 'interval', intervalMs: 60_000 });
    const round = await startRounds(client, listen);
    await round();
    await server.end('SIGKILL');
    server = await serve({ listen, dataDir: server.dataDir });
    await client.logs.trim('clicks', await round());
    await round();
    await server.end();
    const dataDir = join(temporaryFolder(), 'data');
    copyDirectory(server.dataDir, dataDir);
    server = await serve({ listen, dataDir });
    await round();
  });
});

test('readers continue after a complete restore from a bucket', async () => {
  if (!hasToolchains()) return;
  const mock = await S3Mock.start();
  try {
    const bucket = new Prefix(mock, 'shop');
    const listen = await freeAddress();
    const first = await bucket.serve(['--bucket-interval', '1ms'], undefined, listen);
    await withClient(listen, async (client) => {
      await client.logs.create('clicks');
      const round = await startRounds(client, listen);
      await round();
      await first.end('SIGKILL');
      await bucket.serve(['--bucket-interval', '1ms'], undefined, listen);
      await round();
    });
  } finally {
    await endAll();
    mock.close();
  }
});

test('readers continue after a failover', async () => {
  if (!hasToolchains()) return;
  const cluster = await TestCluster.start(3);
  await withClient(cluster.addresses.join(), async (client) => {
    await client.logs.create('clicks');
    await cluster.voters('clicks', 3);
    const leader = await cluster.leaderOf('clicks');
    const round = await startRounds(client, [...new Set([leader.address, ...cluster.addresses])].join());
    await round();
    await leader.end('SIGKILL');
    await cluster.leaderOf('clicks');
    await round();
    await round();
  });
});

test.run();
