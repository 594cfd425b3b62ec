// Logs as HTTP makes them, on a whole node with simulated disk and clocks: producers over crashes, and logs that end by
// themselves.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { appendTo, makeStream } from '../../src/http/streams/stream-write.ts';
import type { Write, Written } from '../../src/http/streams/stream-write.ts';
import { HttpError } from '../../src/http/http-error.ts';
import { batchCount, batchSize } from '../../src/wire/batch.ts';
import { ProtocolError } from '../../src/wire/errors.ts';
import { NONE } from '../../src/wire/limits.ts';
import { NO_NOTE } from '../../src/wire/streams/stream.ts';
import { sized, valuesOf, World } from './support.ts';

const test = suite('replica/streams');

type Headers = Record<string, string>;
const TEXT = { 'content-type': 'text/plain' };

/** The status of one request. */
async function ask(world: World, log: string, headers: Headers, send: (write: Write) => Promise<Written>): Promise<number> {
  const logs = world.service.open({ name: 'local', mechanism: 'local', admin: true });
  let status = 0;
  const request = { headers: { ...TEXT, ...headers } };
  send({ logs, log, request, ports: { maxBatch: 1 << 20 }, keep: (batch) => batch }).then(
    (written) => (status = written.status),
    (error: unknown) => {
      if (!(error instanceof HttpError) && !(error instanceof ProtocolError)) throw error;
      status = error.status;
    },
  );
  await world.settle();
  logs.end();
  return status;
}

const put = (world: World, log: string, headers: Headers = {}, body = ''): Promise<number> =>
  ask(world, log, headers, (write) => makeStream(write, Buffer.from(body), 'http://localhost/'));
const post = (world: World, log: string, headers: Headers = {}, body = 'v'): Promise<number> =>
  ask(world, log, headers, (write) => appendTo(write, Buffer.from(body)));
const producer = (epoch: number, seq: number): Headers => ({ 'producer-id': 'p', 'producer-epoch': String(epoch), 'producer-seq': String(seq) });

async function valuesIn(world: World): Promise<string[]> {
  const client = await world.connect();
  return valuesOf((await client.fetch('s')).value.batches);
}

test('a retry after a crash, with or without a snapshot, appends nothing twice', async () => {
  let world = await World.start();
  assert.is(await put(world, 's'), 201);
  assert.is(await post(world, 's', producer(0, 0)), 200);
  world = await world.crash({ keep: 'none' });
  assert.is(await post(world, 's', producer(0, 0)), 204);
  assert.is(await post(world, 's', producer(0, 1)), 200);
  world = await world.restart();
  assert.is(await post(world, 's', producer(0, 1)), 204);
  assert.is(await post(world, 's', producer(1, 0)), 200);
  assert.is(await post(world, 's', producer(0, 2)), 403);
  assert.is(await post(world, 's', { ...producer(1, 1), 'stream-closed': 'true' }), 200);
  world = await world.crash({ keep: 'none' });
  assert.is(await post(world, 's', producer(1, 1)), 204);
  assert.is(await post(world, 's', producer(1, 2)), 409);
  assert.is((await valuesIn(world)).length, 4);
  await world.stop();
});

test('an array of JSON is one batch, so all of it is there or nothing', async () => {
  const world = await World.start();
  const json = { 'content-type': 'application/json' };
  await put(world, 's', json);
  assert.is(await post(world, 's', { ...json, ...producer(0, 0) }, '[1,[2],3]'), 200);
  const client = await world.connect();
  const { batches } = (await client.fetch('s')).value;
  assert.equal([batchCount(batches, 0), batchSize(batches, 0)], [3, batches.length]);
  await world.stop();
});

test('a log with a time to live ends when it was not used for so long, counted over restarts', async () => {
  let world = await World.start();
  await put(world, 's', { 'stream-ttl': '100' });
  await world.advance(90_000);
  assert.is(await post(world, 's'), 204);
  await world.advance(90_000);
  world = await world.restart();
  await world.advance(5_000);
  assert.ok(world.node.directory.find('s') !== null);
  await world.advance(15_000);
  assert.is(world.node.directory.find('s'), null);
  assert.is(world.node.directory.listDeleted('s').length, 1);
  await world.stop();
});

for (const how of ['restart', 'crash']) {
  test(`after a ${how}, expiring logs stay closed until they expire`, async () => {
    let world = await World.start();
    await put(world, 'ttl', { 'stream-ttl': '100' });
    await put(world, 'date', { 'stream-expires-at': new Date(world.clock.wall + 100_000).toISOString() });
    await world.advance(20_000);
    world = await world[how]();
    await world.advance(20_000);
    const places = () => ['ttl', 'date'].map((name) => world.node.directory.find(name));
    assert.equal(places().map(({ here }) => here.isKnown), [false, false]);
    await world.advance(90_000);
    assert.equal(places(), [null, null]);
    await world.stop();
  });
}

test('one that ended is brought back for good', async () => {
  const world = await World.start();
  const untilMs = world.clock.wall + 10_000;
  await put(world, 's', { 'stream-expires-at': new Date(untilMs).toISOString() }, 'v');
  await world.advance(12_000);
  const [deleted] = world.node.directory.listDeleted('s');
  await ask(world, 's', {}, async () => {
    await world.node.directory.undelete('s', deleted!.uid);
    return { status: 200, headers: {} };
  });
  await world.advance(20_000);
  assert.equal(await valuesIn(world), ['0:v']);
  await world.stop();
});

test('an append above the limit of the leader is refused with that limit', async () => {
  const world = await World.start({ maxBatchBytes: 65_536 });
  const logs = world.service.open({ name: 'local', mechanism: 'local', admin: true });
  const append = { batch: sized(100_000), note: NO_NOTE, expectedOffset: NONE };
  const refusal = logs.append({ log: 'default' }, append).catch((error) => error);
  await world.settle();
  const { code, detail } = await refusal;
  assert.equal([code, detail.limit], ['BATCH_TOO_LARGE', 65_536]);
});

test('a clock that jumps ahead expires no log before its time has really passed', async () => {
  const hourMs = 3_600_000;
  let world = await World.start();
  await put(world, 'ttl', { 'stream-ttl': String(3 * 3600) });
  await put(world, 'date', { 'stream-expires-at': new Date(world.clock.wall + 3 * hourMs).toISOString() });
  const exist = () => ['ttl', 'date'].map((name) => world.node.directory.find(name) !== null);
  await world.advance(hourMs, 720 * hourMs);
  world = await world.restart();
  await world.advance(hourMs);
  assert.equal(exist(), [true, true]);
  await world.advance(2 * hourMs);
  assert.equal(exist(), [false, false]);
});

test.run();
