// Reads that need more closed segments than may be open at once, and reads that wait for their turn while
// logs are being closed. Each gets its records.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { baseOffset, batchTerm } from '../../src/wire/batch.ts';
import { listPositionsRequest, listPositionsResponse } from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { encode, sized, WALL_START_MS, World } from './support.ts';

const test = suite('replica/cold-reads');

/** With so few open logs, one sealed segment is open at a time. */
const FEW_FILES = { openLogsLimit: 3 };
const SEGMENTS = 6;
const PER_SEGMENT = 2;
const OPERATIONS_MAX = 2_000;

/** A node whose default log has sealed segments only on disk. Record n was appended at second n. */
async function coldWorld() {
  const world = await World.start(FEW_FILES);
  const client = await world.connect();
  for (let i = 0; i <= SEGMENTS * PER_SEGMENT; i++) {
    await client.produce('default', sized(400_000));
    world.clock.wall += 1000;
    world.clock.monotonic += 1000;
  }
  const term = batchTerm((await client.fetch('default')).value.batches, 0);
  const restarted = await world.restart();
  return { world: restarted, client: await restarted.connect(), term };
}

/** Settles. Reads that go round in circles are canceled, so that the test fails and does not hang. */
async function settleOrCancel(world, client, ids) {
  let operations = 0;
  world.disk.onOperation = () => {
    if (++operations === OPERATIONS_MAX) for (const id of ids) client.cancel(id);
  };
  await world.settle();
}

function firstOffsetOf(client, id) {
  const { code, value } = client.fetched(id);
  return code === 'OK' ? baseOffset(value.batches, 0) : code;
}

const OFFSETS = Array.from({ length: SEGMENTS * PER_SEGMENT }, (_, offset) => offset);
const STARTS = {
  'an offset': (offset) => ({ value: offset }),
  'an offset with prev_term': (offset, prevTerm) => ({ value: offset, prevTerm }),
  'a time': (offset) => ({ from: From.TIME, value: WALL_START_MS + offset * 1000 - 500 }),
  'a time with prev_term': (offset, prevTerm) => ({ ...STARTS['a time'](offset), prevTerm }),
};

for (const [name, startAt] of Object.entries(STARTS)) {
  test(`FETCHes from ${name}, sent at once for all segments, are all answered`, async () => {
    const { world, client, term } = await coldWorld();
    const ids = OFFSETS.map((offset) =>
      client.sendFetch('default', { ...startAt(offset, term), maxBytes: 1 }),
    );
    await settleOrCancel(world, client, ids);
    assert.equal(
      ids.map((id) => firstOffsetOf(client, id)),
      OFFSETS,
    );
  });

  test(`a SUBSCRIBE from ${name} starts at every record, also at the border of two segments`, async () => {
    const { world, client, term } = await coldWorld();
    for (const offset of OFFSETS) {
      const id = client.sendSubscribe('default', { ...startAt(offset, term), creditBytes: 1 });
      await settleOrCancel(world, client, [id]);
      const { bytes, end } = client.delivered(id);
      assert.is(end?.message, undefined, `from ${offset}`);
      assert.is(baseOffset(bytes, 0), offset);
      client.cancel(id);
    }
  });
}

/** A client that takes no output and has plenty waiting, so that its next reads are postponed. */
async function stalledWorld() {
  const world = await World.start(FEW_FILES);
  const [slow, other] = [await world.connect(), await world.connect()];
  for (const log of ['a', 'b', 'c']) await other.createLog(log);
  await other.produce('a', sized(800_000));
  await other.produce('b', sized(100));
  slow.stalled = true;
  for (let i = 0; i < 2; i++) slow.sendFetch('a');
  await world.settle();
  const useOtherLogs = async () => {
    for (const log of ['a', 'c', 'default', 'a', 'c']) {
      await world.advance(100);
      assert.is((await other.produce(log, sized(100))).code, 'OK');
    }
  };
  const isOpen = (log) => world.node.directory.find(log).here.replica !== null;
  return { world, slow, useOtherLogs, isOpen };
}

test('a postponed FETCH keeps its log open until it is answered', async () => {
  const { world, slow, useOtherLogs, isOpen } = await stalledWorld();
  const id = slow.sendFetch('b');
  await useOtherLogs();
  assert.is(slow.fetched(id), null);
  slow.stalled = false;
  await world.settle();
  assert.is(firstOffsetOf(slow, id), 0);
  await useOtherLogs();
  assert.not(isOpen('b'));
});

test('a postponed FETCH that is canceled lets its log be closed', async () => {
  const { slow, useOtherLogs, isOpen } = await stalledWorld();
  const id = slow.sendFetch('b');
  await useOtherLogs();
  assert.ok(isOpen('b'));
  slow.cancel(id);
  await useOtherLogs();
  assert.not(isOpen('b'));
});

test('a postponed LIST_POSITIONS is answered although its log was closed meanwhile', async () => {
  const { world, slow, useOtherLogs, isOpen } = await stalledWorld();
  const id = slow.send(Op.LIST_POSITIONS, encode(listPositionsRequest, { log: 'b' }));
  await useOtherLogs();
  assert.not(isOpen('b'));
  slow.stalled = false;
  await world.settle();
  assert.is(slow.result(id, listPositionsResponse).code, 'OK');
});

test.run();
