// Debounced records, on one node with a simulated disk and clock.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildBatch } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { SCHEDULE } from '../../../src/wire/operations/schedules.ts';
import * as wire from '../../../src/wire/schedules/schedules.ts';
import { batchOf, JOBS, MINUTE, refusalOf, Shop } from './support.ts';

const test = suite('debounced records');

function call(shop, value, { once = value, as = 'admin', record = {}, request = {}, ...fields } = {}) {
  const debounce = { key: Buffer.from('k'), maxWaitMs: NONE, caller: 0, sequence: 0, ageMs: 0, ...fields };
  const batch = buildBatch([{ value, ...record }]);
  const timing = { flags: wire.SCHEDULE_AFTER, time: 10_000 };
  const idempotencyKey = Buffer.from(once);
  return shop.run(
    shop.as(as).invoke(SCHEDULE, { ...JOBS, ...timing, idempotencyKey, debounce, batch, ...request }),
  );
}

async function finalValues(shop) {
  await shop.advance(MINUTE, 1000);
  return shop.entered();
}

test('the last call of a burst is appended once, across identities and a restart', async () => {
  const shop = await Shop.start();
  const first = await call(shop, 'a', { as: 'web' });
  await shop.advance(6000, 1000);
  shop.world = await shop.world.restart();
  assert.is((await call(shop, 'b', { as: 'importer' })).flags, wire.SCHEDULE_REPLACED);
  await shop.advance(6000, 1000);
  assert.equal(await shop.entered(), []);
  assert.equal(await finalValues(shop), ['b']);
  assert.is((await shop.run(shop.schedules.status(JOBS, first.firstId))).state, 'canceled');
  assert.is((await call(shop, 'c')).flags, 0);
  assert.equal(await finalValues(shop), ['b', 'c']);
});

test('a key belongs to one task and one record key, and is not an idempotency key', async () => {
  const shop = await Shop.start();
  await shop.add('plain', 10_000, 'k');
  const records = [{}, { key: '' }, { key: 'acme' }, { headers: [['task', 'acme']] }];
  for (const round of ['old', 'new'])
    for (const [i, record] of records.entries()) await call(shop, `${round}${i}`, { record });
  assert.equal(await finalValues(shop), ['plain', 'new0', 'new1', 'new2', 'new3']);
});

test('constant calls cannot postpone a record beyond the longest wait, also across a restart', async () => {
  const shop = await Shop.start();
  const dues = [];
  for (let i = 0; i < 5; i++) {
    dues.push((await call(shop, `v${i}`, { maxWaitMs: 20_000 })).due);
    await shop.advance(6000, 1000);
    shop.world = await shop.world.restart();
  }
  assert.equal([dues[2], dues[3]], [dues[0] + 10_000, dues[0] + 10_000]);
  assert.equal(await finalValues(shop), ['v3', 'v4']);
});

test('a repeated request replaces nothing, before and after a restart', async () => {
  const shop = await Shop.start();
  const { firstId } = await call(shop, 'a');
  await call(shop, 'b');
  const repeat = { flags: wire.SCHEDULE_DUPLICATE | wire.SCHEDULE_CANCELED, firstId };
  for (let round = 0; round < 2; round++, shop.world = await shop.world.restart()) {
    const { flags, firstId } = await call(shop, 'a');
    assert.equal({ flags, firstId }, repeat);
  }
  assert.equal(await finalValues(shop), ['b']);
});

test('an earlier call of the same caller that arrives late stores nothing', async () => {
  const shop = await Shop.start();
  const { firstId } = await call(shop, 'b', { caller: 7, sequence: 2 });
  shop.world = await shop.world.restart();
  assert.is((await call(shop, 'a', { caller: 7, sequence: 1 })).firstId, firstId);
  assert.equal(await finalValues(shop), ['b']);
  assert.is((await call(shop, 'a', { caller: 7, sequence: 1 })).firstId, firstId);
});

test('a resent request replaces only a record whose call was earlier', async () => {
  const shop = await Shop.start();
  await call(shop, 'b', { caller: 7 });
  await shop.advance(2000, 1000);
  assert.is((await call(shop, 'a', { caller: 8, ageMs: 3000 })).flags, 0);
  assert.is((await call(shop, 'c', { caller: 9, ageMs: 1500 })).flags, wire.SCHEDULE_REPLACED);
  assert.is((await call(shop, 'd', { caller: 10, ageMs: 1000 })).flags, wire.SCHEDULE_REPLACED);
  assert.equal(await finalValues(shop), ['a', 'd']);
});

test('a record that was canceled or run is not replaced', async () => {
  const shop = await Shop.start();
  await shop.run(shop.schedules.cancel(JOBS, [(await call(shop, 'a')).firstId]));
  await shop.run(shop.schedules.run(JOBS, [(await call(shop, 'b')).firstId]));
  assert.is((await call(shop, 'c')).flags, 0);
  assert.equal(await finalValues(shop), ['b', 'c']);
});

test('a request must have a delay, one record, and a longest wait of at least that delay', async () => {
  const shop = await Shop.start();
  for (const [options, field] of [
    [{ request: { flags: 0 } }, 'flags'],
    [{ request: { flags: wire.SCHEDULE_AFTER | wire.SCHEDULE_REPLACE } }, 'flags'],
    [{ request: { batch: batchOf(['a', 'b']) } }, 'debounce'],
    [{ maxWaitMs: 9999 }, 'debounce'],
  ]) {
    const error = await refusalOf(call(shop, 'a', options));
    assert.equal([error.code, error.detail.field], ['INVALID_ARGUMENT', field]);
  }
});

test.run();
