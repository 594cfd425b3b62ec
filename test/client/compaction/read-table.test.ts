// readTable against one real server. passes.test.ts has the cases that wait for compaction.
import { getEventListeners } from 'node:events';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BatchBuilder, type Client, connect } from '../../../src/client/client.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { Compression } from '../../../src/wire/ops.ts';
import { withClient } from '../../support/clients.ts';
import { endAll, freeAddress, type Server, serve } from '../../support/sidecar.ts';
import { Cache, HOUR_MS, textOf, write } from './support.ts';

const test = suite('client/compaction/read-table');
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve({ listen: await freeAddress() });
  client = await connect(server.address);
});
test.after(async () => {
  await client?.close();
  await endAll();
});

/** The log is compacted last, so that the records need no key. */
async function create(log: string, ...batches: (string | string[])[]): Promise<string> {
  const { logUid } = await client.logs.create(log, { keyIndex: true });
  for (const texts of Array.isArray(batches[0]) ? batches : [batches])
    if (texts.length > 0) await write(client, log, ...texts);
  await client.logs.alter(log, { compact: true, retainMs: HOUR_MS });
  return logUid;
}

test('a reader resets, gets the records that have a key, catches up once, and then follows', async () => {
  const logUid = await create('plain', 'a=1', 'b=', '=x', 'a', '=y');
  const cache = new Cache(client, 'plain', { checkpoint: null });
  assert.equal([await cache.next(), cache.checkpoint], ['reset', `${logUid}:0`]);
  await write(client, 'plain', 'c=3');
  assert.equal([await cache.until(), cache.checkpoint], ['a=1 b= a caughtUp', `${logUid}:5:1`]);
  await write(client, 'plain', 'd=4');
  assert.is(await cache.until('d=4'), 'c=3 d=4');
  await create('empty');
  assert.is(await new Cache(client, 'empty').until(), 'reset caughtUp');
});

test('every checkpoint resumes after its event, also inside a batch and after an exception', async () => {
  await create('resumed', 'a=1', 'b=2', 'c=3');
  const seen: string[] = [];
  let checkpoint: string | undefined;
  while (seen.at(-1) !== 'caughtUp') {
    try {
      for await (const event of client.readTable('resumed', { checkpoint })) {
        seen.push(textOf(event));
        checkpoint = event.checkpoint;
        throw new RangeError('the app failed');
      }
    } catch (error) {
      assert.instance(error, RangeError);
    }
  }
  assert.is(seen.join(' '), 'reset a=1 b=2 c=3 caughtUp');
});

test('chunks have one event and one checkpoint for each batch that has a key', async () => {
  const logUid = await create('chunked', ['a=1', '=x', 'b=2'], ['=y']);
  const reader = client.readTable('chunked');
  const seen: unknown[] = [];
  for await (const chunk of reader.chunks()) {
    seen.push(chunk.type === 'records' ? chunk.records.length : chunk.type, chunk.checkpoint);
    if (chunk.type === 'caughtUp') reader.close();
  }
  assert.equal(seen, ['reset', `${logUid}:0`, 2, `${logUid}:3:1`, 'caughtUp', `${logUid}:4:1`]);
  assert.throws(() => reader.chunks(), /iterated once/);
});

test('concurrent calls of next get the events in order', async () => {
  await create('concurrent', 'a=1', 'b=2');
  await write(client, 'concurrent', 'c=3');
  const cache = new Cache(client, 'concurrent');
  const texts = await Promise.all(Array.from({ length: 5 }, () => cache.next()));
  assert.is(texts.join(' '), 'reset a=1 b=2 c=3 caughtUp');
});

test('a signal ends the reader at any point, and leaves no listener', async () => {
  await create('canceled', 'a=1', 'b=2');
  for (let taken = 0; taken <= 4; taken++) {
    for (const isWaiting of [false, true]) {
      const stop = new AbortController();
      const cache = new Cache(client, 'canceled', { signal: stop.signal });
      for (let i = 0; i < taken; i++) await cache.next();
      const waiting = isWaiting ? cache.next() : null;
      stop.abort();
      await waiting;
      assert.is(await cache.next(), 'done', `after ${taken} events`);
      assert.is(getEventListeners(stop.signal, 'abort').length, 0);
    }
  }
});

test('a checkpoint of another log, or beyond the end, causes a reset', async () => {
  const logUid = await create('recreated', 'old=1');
  const cache = new Cache(client, 'recreated');
  await cache.until();
  assert.is(
    await new Cache(client, 'recreated', { checkpoint: `${logUid}:2` }).until(),
    'reset old=1 caughtUp',
  );
  // Another client recreates the log, so this one still associates the name with the old uid.
  await withClient(server.address, async (other) => {
    await other.logs.delete('recreated');
    await other.logs.create('recreated', { compact: true, retainMs: HOUR_MS });
    await write(other, 'recreated', 'new=1', 'new=2');
  });
  const resumed = new Cache(client, 'recreated', { checkpoint: cache.checkpoint });
  assert.is(await resumed.until(), 'reset new=1 new=2 caughtUp');
  assert.is(await cache.until(), 'reset new=1 new=2 caughtUp');
  await withClient(server.address, (other) => other.logs.delete('recreated'));
  assert.is(await cache.until(), 'LOG_NOT_FOUND done');
});

test('a running reader continues after a restart, and a new one waits for the server', async () => {
  await create('restarted', 'a=1');
  const running = new Cache(client, 'restarted');
  await running.until();
  const impatient = await connect({ address: server.address, requestTimeoutMs: 50 });
  await server.end('SIGKILL');
  const starting = new Cache(impatient, 'restarted', { checkpoint: running.checkpoint }).next();
  server = await serve({ dataDir: server.dataDir, listen: server.address });
  assert.is(await starting, 'caughtUp');
  await impatient.close();
  await write(client, 'restarted', 'b=2');
  assert.is(await running.next(), 'b=2');
});

test('a plain log is readable until it is trimmed', async () => {
  await client.logs.create('trimmed');
  for (const text of ['a=1', 'b=2']) await write(client, 'trimmed', text);
  assert.is(await new Cache(client, 'trimmed').until(), 'reset a=1 b=2 caughtUp');
  await client.logs.trim('trimmed', 1);
  assert.is(await new Cache(client, 'trimmed').until(), 'INVALID_ARGUMENT done');
});

test('a malformed record or compressed batch is skipped, as it is by the server', async () => {
  await client.logs.create('malformed');
  const builder = new BatchBuilder();
  for (const key of ['bad', 'good']) builder.add({ key, value: '1' });
  // The length of the first key follows the record's length, flags and time.
  builder.records().writeUInt16BE(0xffff, 13);
  await client.produceBatch('malformed', builder.finish());
  builder.add({ key: 'packed', value: '1' });
  const body = { compression: Compression.GZIP, rawLen: builder.size - BATCH_HEADER_SIZE };
  await client.produceBatch('malformed', builder.finish({}, { ...body, packed: Buffer.from('not gzip') }));
  assert.is(await new Cache(client, 'malformed').until(), 'reset good=1 caughtUp');
  assert.is((await client.fetch('malformed').catch((error) => error)).code, 'CORRUPT_BATCH');
});

test('a wrong checkpoint throws, and closing the client fails its readers', async () => {
  const logUid = await create('wrong');
  for (const checkpoint of ['', '7', `${logUid}:`, `${logUid}:-1`, `${logUid}:${2 ** 53}`, 7 as never]) {
    assert.throws(() => client.readTable('wrong', { checkpoint }), /checkpoint.*readTable/);
  }
  const other = await connect(server.address);
  const cache = new Cache(other, 'wrong');
  await cache.until();
  const waiting = cache.next();
  await other.close();
  assert.is(await waiting, 'CLIENT_CLOSED');
});

test('every way to append can write a tombstone, and accepts a record that was read as a copy', async () => {
  await create('deleted');
  const tombstone = (key: string) => ({ key, value: null, copy: true });
  await client.produce('deleted', tombstone('a'));
  await client.produce('deleted', tombstone('b'), { unchangedSince: { b: 0 } });
  await client.produce('deleted', tombstone('c'), { idempotencyKey: 'c' });
  const producer = client.producer('deleted', { name: 'p' });
  await producer.send(tombstone('d'));
  await producer.close();
  await client.origins.append('deleted', [tombstone('e')], { origin: 'o', expected: null, next: 1 });
  await client.schedule('deleted', tombstone('f'), { afterMs: 0 });
  const texts = (await new Cache(client, 'deleted').until('f')).replace(' caughtUp', '');
  assert.is(texts, 'reset a b c d e f');
});

test.run();
