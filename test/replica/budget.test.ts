// A log as a buffer, on a whole node with simulated disk and clocks: a budget that refuses, and records that go once read.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { bufferChangeOf } from '../../src/http/streams/stream-buffer.ts';
import { NONE } from '../../src/wire/limits.ts';
import { putPositionRequest, putPositionResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { encode, producerRecords, records, sized, World } from './support.ts';
import type { TestClient } from './support.ts';

const test = suite('replica/budget');
const MIB = 1024 * 1024;
const LOG = 'default';
const BATCH_SIZE = 50_000;
const BOTH = `budgetBytes=${MIB}&dropRead=true`;

async function alter(world: World, query: string): Promise<void> {
  const logs = world.service.open({ name: 'local', mechanism: 'local', admin: true });
  await Promise.all([logs.alter({ log: LOG }, bufferChangeOf(new URLSearchParams(query))), world.settle()]);
  logs.end();
  await world.advance(50);
}

async function start(query: string): Promise<{ world: World; client: TestClient }> {
  const world = await World.start({ segmentBytes: 64 * MIB });
  await alter(world, query);
  return { world, client: await world.connect() };
}

/** Appends until it is refused; returns the end of the log. */
async function fill(client: TestClient): Promise<number> {
  for (let i = 0; (await client.produce(LOG, sized(BATCH_SIZE))).code === 'OK'; i++) assert.ok(i < 100, 'it is never refused');
  return (await client.describe(LOG)).value.committedEnd;
}

async function put(client: TestClient, name: string, offset: number): Promise<void> {
  assert.is((await client.call(Op.PUT_POSITION, putPositionRequest, { log: LOG, name, offset, expected: NONE }, putPositionResponse)).code, 'OK');
}

/** Where the log begins when all that is due was done. */
async function startOf(client: TestClient): Promise<number> {
  await client.world.advance(8000);
  return (await client.describe(LOG)).value.logStart;
}

test('a budget refuses new records and deletes none; a retry is still known, and a trim makes room', async () => {
  const { world, client } = await start(`budgetBytes=${MIB}`);
  const { producerId, epoch } = (await client.initProducer(LOG, 'p')).value;
  const first = producerRecords({ producerId, epoch, seq: 0 }, 'a');
  await client.produce(LOG, first);
  const end = await fill(client);
  const { bytes } = (await client.describe(LOG)).value;
  assert.ok(bytes >= MIB && bytes < MIB + BATCH_SIZE + 4096, `${bytes}`);
  const { code, error } = await client.produce(LOG, records('small'));
  assert.is(code, 'STORAGE_FULL');
  assert.match(error.message, /used up its budget/);
  assert.is((await client.produce(LOG, first)).value.baseOffset, 0);
  await put(client, 'reader', end);
  assert.is(await startOf(client), 0);
  await client.trim(LOG, 10);
  await world.advance(3000);
  assert.is((await client.produce(LOG, records('b'))).value.baseOffset, end);
  assert.equal(world.events.map(({ event }) => event).filter((event) => /budget/.test(event)), ['budget used up', 'budget has room again']);
});

test('records go when all positions have passed them, and without positions none', async () => {
  const { world, client } = await start(BOTH);
  const end = await fill(client);
  assert.is(await startOf(client), 0);
  await put(client, 'slow', 0);
  await put(client, 'fast', end);
  assert.is(await startOf(client), 0);
  await put(client, 'slow', 11);
  assert.is(await startOf(client), 10, 'whole segments of two records');
  assert.is(world.events.findLast(({ event }) => event === 'log trimmed').fields.cause, 'drop-read');
  assert.ok((await fill(client)) >= end + 9);
  await put(client, 'slow', NONE);
  const start_ = await startOf(client);
  assert.ok(start_ > end - 2 && start_ <= end);
  await put(client, 'fast', NONE);
  assert.is(await startOf(client), start_);
});

test('a position that is not committed yet keeps its records', async () => {
  for (const isProposed of [false, true]) {
    const { world, client } = await start(BOTH);
    await put(client, 'first', await fill(client));
    client.send(Op.PUT_POSITION, encode(putPositionRequest, { log: LOG, name: 'second', offset: 0, expected: NONE }));
    if (isProposed) world.node.directory.find(LOG)!.here!.replica!.writes.flushPositions();
    assert.is(await startOf(client), 0);
  }
});

test('the rules outlive a crash, and the entry that set them; one changes without the other', async () => {
  let { world } = await start(BOTH);
  for (let round = 0; round < 3; round++) {
    world = await (round === 1 ? world.restart() : world.crash({ keep: 'none' }));
    const client = await world.connect();
    const end = await fill(client);
    await put(client, 'reader', end);
    assert.is(await startOf(client), end);
  }
  await alter(world, 'budgetBytes=0');
  const client = await world.connect();
  for (let i = 0; i < 3; i++) assert.is((await client.produce(LOG, sized(MIB - 100))).code, 'OK');
  const { committedEnd } = (await client.describe(LOG)).value;
  await put(client, 'reader', committedEnd);
  assert.is(await startOf(client), committedEnd);
});

test('a log that was far above its new budget drains, too', async () => {
  const { world, client } = await start('dropRead=true');
  for (let i = 0; i < 4; i++) await client.produce(LOG, sized(MIB - 100));
  await alter(world, BOTH);
  await put(client, 'reader', await fill(client));
  assert.is(await startOf(client), 4);
  assert.ok((await fill(client)) > 20);
});

test('positions alone do not use up a budget for good', async () => {
  for (const query of [BOTH, 'budgetBytes=0']) {
    const { world, client } = await start(query);
    for (let round = 0; round < 30; round++) {
      for (let i = 0; i < 200; i++) client.send(Op.PUT_POSITION, encode(putPositionRequest, { log: LOG, name: String(i).padEnd(190, 'x'), offset: 0, expected: NONE }));
      await world.settle();
    }
    assert.ok((await client.describe(LOG)).value.bytes > MIB);
    await alter(world, BOTH);
    await world.advance(5000);
    assert.is((await client.produce(LOG, records('a'))).code, 'OK');
    assert.is((await (await (await world.crash()).connect()).fetch(LOG)).value.committedEnd, 1);
  }
});

test.run();
