// Idempotency keys on one node, on simulated time: the window, the limit, crashes, clocks, and several at once.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { keyStatsOf } from '../../../src/replica/idempotency.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import type { KeyedBatch } from '../../../src/wire/idempotency.ts';
import * as wire from '../../../src/wire/idempotency.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { emptyResponse, fenceRequest, fenceResponse, produceResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { Outcome } from '../../../src/wire/streams/stream.ts';
import type { TestClient } from '../support.ts';
import { encode, records, World } from '../support.ts';

const test = suite('replica/idempotency/node');
const log = 'default';
const MINUTE_MS = 60_000;

function request(key: string, value = key): object {
  return { log, idempotencyKey: Buffer.from(key), expectedOffset: NONE, fence: 0, batch: records(value) };
}

/** `stored at N`, `repeat of N`, or the code of the refusal. */
async function append(client: TestClient, key: string, value = key): Promise<string> {
  const result = await client.call(
    Op.APPEND_ONCE,
    wire.appendOnceRequest,
    request(key, value),
    produceResponse,
  );
  if (result.code !== 'OK') return result.code;
  return `${result.value.flags === 0 ? 'stored at' : 'repeat of'} ${result.value.baseOffset}`;
}

async function setWindow(client: TestClient, windowMs: number): Promise<string> {
  return (await client.call(Op.SET_KEY_WINDOW, wire.setKeyWindowRequest, { log, windowMs }, emptyResponse))
    .code;
}

function replicaOf(world: World): LogReplica {
  return world.service.find(log, null)!.here!.replica!;
}

function keyed(key: string, value = key, fingerprint = wire.ANY_REQUEST): KeyedBatch {
  return { idempotencyKey: Buffer.from(key), fingerprint, batch: records(value) };
}

async function appendEach(world: World, batches: KeyedBatch[]) {
  const logs = world.service.open({ name: 'front', mechanism: 'local', admin: true });
  const appending = logs.appendOnce({ log }, batches).catch((error) => error);
  await world.settle();
  logs.end();
  return appending;
}

test('a key holds for its window and no longer, and a repeat does not begin it anew', async () => {
  const world = await World.start();
  const once = async (value?: string) => append(await world.connect(), 'a', value);
  assert.is(await once(), 'stored at 0');
  await world.advance(10 * MINUTE_MS - 1);
  assert.equal([await once(), await once('other')], ['repeat of 0', 'IDEMPOTENCY_KEY_REUSED']);
  await world.advance(1);
  assert.equal([await once('other'), await once('other')], ['stored at 1', 'repeat of 1']);
});

test('a longer window holds for the keys that are there, and brings none back', async () => {
  let world = await World.start();
  const client = await world.connect();
  assert.equal([await setWindow(client, 999), await setWindow(client, 2_000)], ['INVALID_ARGUMENT', 'OK']);
  await append(client, 'old');
  await world.advance(1_000);
  await append(client, 'young');
  await world.advance(1_000);
  await setWindow(client, 60 * MINUTE_MS);
  world = await world.restart();
  await world.advance(50 * MINUTE_MS);
  const later = await world.connect();
  assert.equal([await append(later, 'young'), await append(later, 'old')], ['repeat of 1', 'stored at 2']);
});

test('a repeat is not answered before the first request is on disk', async () => {
  const world = await World.start();
  const client = await world.connect();
  await client.produce(log, records('opens the log'));
  const ids = [0, 1].map(() => client.send(Op.APPEND_ONCE, encode(wire.appendOnceRequest, request('a'))));
  for (let turn = 0; turn < 20; turn++) await Promise.resolve();
  client.endTurn();
  assert.equal(client.answers(ids[1]!), []);
  await world.settle();
  const answers = ids.map((id) => client.result(id, produceResponse)!.value);
  assert.equal(
    answers.map(({ baseOffset, flags }) => `${baseOffset} ${flags}`),
    ['1 0', '1 1'],
  );
});

test('keys outlast a crash, and a repeat passes a fence that came meanwhile', async () => {
  const before = await World.start();
  const client = await before.connect();
  await append(client, 'a');
  assert.is((await client.call(Op.FENCE, fenceRequest, { log, token: 5 }, fenceResponse)).code, 'OK');
  const after = await (await before.crash()).connect();
  assert.equal([await append(after, 'a'), await append(after, 'b')], ['repeat of 0', 'FENCED']);
});

test('when the time of day catches up after a night without power, a new key does not get old by it', async () => {
  const evening = await World.start();
  await evening.stop();
  evening.clock.wall += 8 * 60 * MINUTE_MS;
  const world = await World.start({ createDefault: false, disk: evening.disk, clock: evening.clock });
  await world.advance(9 * MINUTE_MS);
  await append(await world.connect(), 'a');
  await world.advance(3 * MINUTE_MS);
  assert.is(world.node.context.clock.nowMs(), world.clock.wall);
  assert.is(await append(await world.connect(), 'a'), 'repeat of 0');
  await world.advance(10 * MINUTE_MS);
  assert.is(await append(await world.connect(), 'a'), 'stored at 1');
});

test('of several batches the new ones are stored in order, and a refusal holds for all', async () => {
  const world = await World.start();
  await appendEach(world, [keyed('a')]);
  const { outcome, receipts } = await appendEach(world, [
    keyed('b'),
    keyed('a', 'x'),
    keyed('c'),
    keyed('b', 'y'),
  ]);
  assert.is(outcome, Outcome.APPENDED);
  assert.equal(
    receipts.map(({ baseOffset, duplicate }) => `${baseOffset} ${duplicate}`),
    ['1 0', '0 1', '2 0', '1 1'],
  );
  const refusal = await appendEach(world, [keyed('d'), keyed('d', 'd', wire.digestOf('other'))]);
  assert.equal([refusal.code, replicaOf(world).committedEnd], ['IDEMPOTENCY_KEY_REUSED', 3]);
});

test('a full log refuses new keys until old ones expire, and one that gets no more frees them', async () => {
  const world = await World.start({ idempotencyKeysMax: 2_001 });
  await appendEach(
    world,
    Array.from({ length: 2_000 }, (_, i) => keyed(`${i}`)),
  );
  await world.advance(2_000);
  const refusal = await appendEach(world, [keyed('a'), keyed('b')]);
  assert.equal([refusal.code, refusal.retriable, refusal.outcomeUnknown], ['OVERLOADED', true, false]);
  assert.match(refusal.message, 'sidelog log alter default --idempotency-window');
  assert.equal([world.node.counters.keysRefused, replicaOf(world).committedEnd], [2, 2_000]);
  const client = await world.connect();
  assert.equal([await append(client, 'a'), await append(client, 'b')], ['stored at 2000', 'OVERLOADED']);
  assert.is(await append(client, 'a'), 'repeat of 2000');
  assert.is((await appendEach(world, [keyed('0')])).receipts[0].duplicate, 1);
  await setWindow(client, 5_000);
  await world.advance(4_000);
  assert.equal(keyStatsOf(replicaOf(world)), { keys: 1, limit: 2_001, windowMs: 5_000 });
  assert.is(await append(await world.connect(), 'b'), 'stored at 2001');
});

test('with default settings, a key outlasts 101,000 others and a restart', async () => {
  const world = await World.start({ segmentBytes: 64 * 1024 * 1024 });
  assert.is(await append(await world.connect(), 'payment'), 'stored at 0');
  const batch = records('x');
  for (let first = 0; first < 101_000; first += 10_100) {
    const keys = Array.from({ length: 10_100 }, (_, i) => Buffer.from(`${first + i}`));
    await appendEach(
      world,
      keys.map((idempotencyKey) => ({ idempotencyKey, fingerprint: wire.ANY_REQUEST, batch })),
    );
  }
  const restarted = await world.restart();
  assert.is(await append(await restarted.connect(), 'payment'), 'repeat of 0');
});

test('a log that gets no key has no state for them', async () => {
  const world = await World.start();
  await (await world.connect()).produce(log, records('a'));
  await world.advance(2_000);
  assert.ok(replicaOf(world).state.modules.isEmpty);
  assert.is(keyStatsOf(replicaOf(world)), null);
});

test.run();
