// Delays and append times around clock jumps and downtime, on one node with a simulated disk and clock.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { batchOf, JOBS, MINUTE, Shop, YEAR } from './support.ts';

const test = suite('delays and append times when the clock jumps');

const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const STEP = 10_000;

async function assertAppendedAfter(shop, ms, values) {
  await shop.advance(ms - STEP, STEP);
  assert.equal(await shop.entered(), values.slice(0, -1));
  await shop.advance(2 * STEP, STEP);
  assert.equal(await shop.entered(), values);
}

for (const [name, jumpMs] of [
  ['a sleep', 8 * HOUR],
  ['a backward jump', -8 * HOUR],
]) {
  test(`after ${name}, a short and a long delay both last their length`, async () => {
    const shop = await Shop.start();
    shop.world.clock.wall += jumpMs;
    await shop.advance(1000);
    await shop.add('short', MINUTE);
    await shop.add('long', 20 * MINUTE);
    await assertAppendedAfter(shop, MINUTE, ['short']);
    await assertAppendedAfter(shop, 19 * MINUTE - STEP, ['short', 'long']);
  });
}

test('after a wrong jump and a restart, a delay lasts at most its length again', async () => {
  const shop = await Shop.start();
  shop.world.clock.wall += YEAR;
  await shop.advance(1000);
  await shop.add('a', 5 * MINUTE);
  shop.world.clock.wall -= YEAR;
  await shop.advance(MINUTE, STEP);
  shop.world = await shop.world.restart();
  await shop.stats();
  await assertAppendedAfter(shop, 5 * MINUTE, ['a']);
});

test('a delay keeps its length when a compaction copies its record', async () => {
  const shop = await Shop.start();
  shop.world.clock.wall += YEAR;
  await shop.advance(1000);
  await shop.add('a', 5 * MINUTE);
  shop.world.clock.wall -= YEAR;
  const { firstId } = await shop.add('x'.repeat(900_000), YEAR);
  await shop.run(shop.schedules.cancel(JOBS, [firstId]));
  await shop.advance(2 * MINUTE, 1000);
  assert.ok(shop.hidden[0].here.replica.logStart > 0, 'the original entry is trimmed');
  shop.world = await shop.world.restart();
  await shop.stats();
  await assertAppendedAfter(shop, 5 * MINUTE, ['a']);
});

test('a delay lasts its length on a node that closes unused logs', async () => {
  const shop = await Shop.start({ openLogsMax: 0, unusedMs: 0 });
  shop.world.clock.wall += 8 * HOUR;
  await shop.advance(1000);
  await shop.add('a', 5 * MINUTE);
  await assertAppendedAfter(shop, 5 * MINUTE, ['a']);
});

test('an unconfirmed jump does not move an absolute due time', async () => {
  const shop = await Shop.start();
  shop.world.clock.wall += 8 * HOUR;
  await shop.advance(1000);
  const at = shop.nowMs + HOUR;
  assert.is((await shop.add('a', { at })).due, at);
});

/** Returns how far the append time of a new record is behind the wall clock. */
async function lagAfter(shop, downtimeMs) {
  await shop.world.stop();
  shop.world.clock.wall += downtimeMs;
  shop.world = await shop.world.crash();
  await shop.produceBatch(batchOf('new'), 'jobs');
  return shop.nowMs - (await shop.records('jobs')).at(-1).appendTime;
}

test('append times follow a downtime at once, and retention still waits', async () => {
  const shop = await Shop.start({}, { retainMs: DAY });
  await shop.produceBatch(batchOf('Friday'), 'jobs');
  await shop.advance(30 * MINUTE, MINUTE);
  assert.ok(Math.abs(await lagAfter(shop, 3 * DAY)) < MINUTE);
  await shop.advance(9 * MINUTE, STEP);
  assert.equal(await shop.entered(), ['Friday', 'new']);
  await shop.advance(3 * MINUTE, STEP);
  await shop.produceBatch(batchOf('later'), 'jobs');
  const records = await shop.records('jobs');
  assert.equal(
    records.map(({ value }) => `${value}`),
    ['new', 'later'],
  );
  assert.ok(Math.abs(shop.nowMs - records[1].appendTime) < MINUTE);
});

test('the gap for append times is measured from the last startup', async () => {
  const shop = await Shop.start();
  await shop.produceBatch(batchOf('old'), 'jobs');
  await lagAfter(shop, 300 * DAY);
  assert.ok(Math.abs(await lagAfter(shop, 300 * DAY)) < MINUTE);
});

test('the longest gap that is trusted for append times is 400 days', async () => {
  assert.ok((await lagAfter(await Shop.start(), 400 * DAY - HOUR)) < MINUTE);
  assert.ok((await lagAfter(await Shop.start(), 400 * DAY + HOUR)) > 400 * DAY);
});

test('append times do not follow a jump that comes after a trusted gap', async () => {
  const shop = await Shop.start();
  await lagAfter(shop, 3 * DAY);
  const startedMs = shop.nowMs;
  shop.world.clock.wall += YEAR;
  await shop.advance(1000);
  await shop.produceBatch(batchOf('after the jump'), 'jobs');
  assert.ok((await shop.records('jobs')).at(-1).appendTime < startedMs + MINUTE);
});

test.run();
