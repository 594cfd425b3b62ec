// The TypeScript client's readers after a log has lost its end, and new records have reused the offsets.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client, TableEvent } from '../../src/client/client.ts';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { append, copyDirectory, LOSSES, LOST, NEW, RollingLog } from '../support/rollback.ts';
import { endAll, serve, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('client/rollback');

test.after.each(endAll);

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'OK',
    (error: Error) => error.name,
  );
}

/** Returns the events up to `caughtUp`, and the last checkpoint. */
async function catchUp(events: AsyncIterator<TableEvent>): Promise<{ seen: string[]; checkpoint: string }> {
  const seen: string[] = [];
  for (;;) {
    const event: TableEvent = (await events.next()).value;
    if (event.type === 'caughtUp') return { seen, checkpoint: event.checkpoint };
    seen.push(event.type === 'reset' ? 'reset' : String(event.record.key));
  }
}

function loadTable(client: Client, checkpoint?: string): ReturnType<typeof catchUp> {
  return catchUp(client.readTable('clicks', { checkpoint })[Symbol.asyncIterator]());
}

test('a subscription that has received no record yet fails with LOG_CHANGED', async () => {
  const log = await RollingLog.start();
  await withClient(log.address, async (client) => {
    const subscription = client.subscribe('clicks', { from: 'next' });
    const first = outcomeOf(subscription[Symbol.asyncIterator]().next());
    await until(() => subscription.startOffset === 4);
    await log.rollBack();
    assert.is(await first, 'LOG_CHANGED');
  });
});

test('a loop of fetches is told once, and cannot store a position after the lost records', async () => {
  const log = await RollingLog.start();
  await withClient(log.address, async (client) => {
    const from = { offset: (await client.fetch('clicks')).nextOffset };
    assert.is((await client.fetch('clicks', { from })).records.length, 0);
    await log.rollBack();
    assert.is(await outcomeOf(client.fetch('clicks', { from })), 'LOG_CHANGED');
    assert.is(await outcomeOf(client.positions.put('clicks', 'reader', from.offset)), 'LOG_CHANGED');
    assert.is(await log.position('reader'), null);
    const { records, nextOffset } = await client.fetch('clicks', { from });
    assert.is(String(records[0].value), 'new4');
    await client.positions.put('clicks', 'reader', nextOffset);
    assert.is(await log.position('reader'), 7);
  });
});

test('a position beyond the end of a log that has rolled back is refused', async () => {
  const log = await RollingLog.start();
  const { nextOffset, lastTerm: prevTerm } = await withClient(log.address, (client) =>
    client.fetch('clicks'),
  );
  await log.rollBack(['new1']);
  await withClient(log.address, async (client) => {
    const put = (offset: number) => outcomeOf(client.positions.put('clicks', 'reader', offset, { prevTerm }));
    assert.equal([await put(nextOffset), await put(1)], ['LOG_CHANGED', 'OK']);
  });
});

test('a subscription through a node without a replica fails, although it stays connected', async () => {
  const cluster = await TestCluster.start(3);
  const settings = { durability: 'interval', intervalMs: 60_000, replication: 1 } as const;
  await cluster.nodes[0].ask((client) => client.logs.create('clicks', settings));
  const owner = await cluster.leaderOf('clicks');
  await owner.ask((client) => append(client, ['kept']));
  const synced = join(temporaryFolder(), 'data');
  owner.server?.child.kill('SIGSTOP');
  copyDirectory(owner.dataDir, synced);
  owner.server?.child.kill('SIGCONT');
  await cluster.nodes[owner === cluster.nodes[0] ? 1 : 0].ask(async (client) => {
    await append(client, LOST);
    // Without credit, the node reads nothing more until the first batch is taken.
    const subscription = client.subscribe('clicks', { from: { offset: 1 }, creditBytes: 1 });
    await until(() => subscription.bufferedRecords > 0);
    await owner.end('SIGKILL');
    rmSync(owner.dataDir, { recursive: true });
    copyDirectory(synced, owner.dataDir);
    await owner.start();
    await owner.ask((direct) => append(direct, NEW));
    const chunks = subscription.chunks()[Symbol.asyncIterator]();
    assert.is((await chunks.next()).value.length, LOST.length);
    assert.is(await outcomeOf(chunks.next()), 'LOG_CHANGED');
  });
});

for (const [loss, start] of LOSSES)
  for (const values of [NEW, NEW.slice(0, 3)]) {
    test(`a table's checkpoint causes a reset if ${values.length} records replace the last 3 (${loss})`, async () => {
      const log = await start();
      const { checkpoint } = await withClient(log.address, (client) => loadTable(client));
      await log.rollBack(values);
      await withClient(log.address, async (client) => {
        const reloaded = await loadTable(client, checkpoint);
        assert.equal(reloaded.seen, ['reset', 'kept', ...values]);
        assert.equal(await loadTable(client, reloaded.checkpoint), { ...reloaded, seen: [] });
      });
    });
  }

test('after a reported rollback, the end that a fetch at `next` returns can be stored', async () => {
  const log = await RollingLog.start();
  await withClient(log.address, async (client) => {
    await client.fetch('clicks');
    await log.rollBack(['new1']);
    assert.is(await outcomeOf(client.fetch('clicks', { from: { offset: 2 } })), 'LOG_CHANGED');
    const end = await client.fetch('clicks', { from: 'next' });
    await client.positions.put('clicks', 'reader', end.nextOffset);
    assert.is(await log.position('reader'), 2);
  });
});

test('an empty fetch from a log with fsync has no lastTerm', async () => {
  await withClient((await serve()).address, async (client) => {
    await client.produce('default', [{ value: 'a' }]);
    const { nextOffset: offset } = await client.fetch('default');
    assert.is((await client.fetch('default', { from: { offset } })).lastTerm, undefined);
  });
});

test('a reader continues after damage that hides the term of the previous record', async () => {
  const server = await serve();
  const { logUid, lastTerm: prevTerm } = await withClient(server.address, async (client) => {
    await client.logs.create('clicks', { durability: 'interval', intervalMs: 50, segmentBytes: 1 << 20 });
    for (let i = 0; i < 30; i++) await client.produce('clicks', [{ value: Buffer.alloc(50_000, 65) }]);
    return client.fetch('clicks');
  });
  await server.end();
  const folder = join(server.dataDir, 'logs', logUid, '00000001');
  const first = join(
    folder,
    readdirSync(folder)
      .sort()
      .find((name) => name.endsWith('.seg')) ?? '',
  );
  writeFileSync(first, readFileSync(first).fill(0, 100 * 4096, 160 * 4096));
  await withClient((await serve({ dataDir: server.dataDir })).address, async (client) => {
    const outcomes: string[] = [];
    for (let offset = 1; offset < 20; offset++) {
      const from = { offset };
      outcomes.push(await outcomeOf(client.fetch('clicks', { from, prevTerm, maxBytes: 1 })));
      assert.is(await outcomeOf(client.positions.put('clicks', 'reader', offset, { prevTerm })), 'OK');
    }
    assert.match(outcomes.join(' '), /^(OK )+(DATA_LOSS )+(OK ?)+$/);
  });
});

test.run();
