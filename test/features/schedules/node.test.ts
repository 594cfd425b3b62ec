// The rules of scheduled records, on one node with a simulated disk and clock.
import { gzipSync } from 'node:zlib';
import { schedulesOf } from './calls.ts';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FilePolicy } from '../../../src/serve/permissions/policy.ts';
import { parseRules } from '../../../src/serve/permissions/rules.ts';
import { BatchBuilder, buildBatch } from '../../../src/wire/batch.ts';
import { contentOf } from '../../../src/wire/groups/groups.ts';
import { BATCH_SIZE_MAX, NONE } from '../../../src/wire/limits.ts';
import { fenceRequest, fenceResponse } from '../../../src/wire/messages.ts';
import { Durability, Op } from '../../../src/wire/ops.ts';
import * as wire from '../../../src/wire/schedules/schedules.ts';
import { numbered } from '../forwards/edge.ts';
import { TestClock } from '../../replica/support.ts';
import { batchOf, JOBS, MINUTE, refusalOf, Shop, YEAR } from './support.ts';

const test = suite('scheduled records');

const { OK, NOT_PENDING, NOT_YOURS } = wire.ScheduledOutcome;

test('records enter at their time, by due time and then in the order in which they came', async () => {
  const shop = await Shop.start();
  const at = shop.nowMs + 2000;
  await shop.add('late', 3000);
  const { count, due } = await shop.add(['b', 'c'], { at });
  await shop.add('d', { at });
  assert.equal([count, due], [2, at]);
  assert.is((await shop.add('a', { at: 5 })).due, shop.nowMs, 'the past means now');
  await shop.advance(1999);
  assert.equal(await shop.entered(), ['a']);
  assert.equal(await shop.stats(), { pending: 4, nextDue: at, lateMs: 0, blocked: '' });
  await shop.advance(1);
  assert.equal(await shop.entered(), ['a', 'b', 'c', 'd']);
  await shop.advance(1000);
  assert.equal(await shop.entered(), ['a', 'b', 'c', 'd', 'late']);
  assert.equal(await shop.stats(), { pending: 0, nextDue: NONE, lateMs: 0, blocked: '' });
});

test('a record keeps its key, headers and client time, also out of a compressed batch', async () => {
  const shop = await Shop.start();
  const builder = new BatchBuilder();
  builder.add({ value: null, key: 'k', headers: [['h', 'v']], clientTime: 7 });
  const raw = builder.records();
  const pack = (packed) => builder.finish({}, { compression: 1, rawLen: raw.length, packed });
  await shop.run(shop.schedules.add(JOBS, { batch: pack(gzipSync(raw)), due: { afterMs: 0 } }));
  const [{ value, key, headers, clientTime }] = await shop.records('jobs');
  assert.equal([value, `${key}`, `${headers}`, clientTime], [null, 'k', 'h,v', 7]);
  builder.add({ value: 'x' });
  const broken = shop.schedules.add(JOBS, { batch: pack(Buffer.from('no gzip')), due: { afterMs: 0 } });
  assert.is((await shop.refusal(broken)).code, 'CORRUPT_BATCH');
});

test('a record of the largest size enters, and many small ones in batches within the limit', async () => {
  const shop = await Shop.start({ maxBatchBytes: 65_536 });
  const large = 'x'.repeat(65_536 - batchOf('').length);
  await shop.add(large, 1000);
  for (let i = 0; i < 10; i++) await shop.add(numbered(i * 3000, (i + 1) * 3000), 1000);
  await shop.advance(1000);
  assert.equal(await shop.entered(), [large, ...numbered(0, 30_000)]);
});

test('what would not fit a batch once it is unpacked, or a segment once it waits, is refused', async () => {
  const small = await Shop.start({ maxBatchBytes: 65_536 });
  const builder = new BatchBuilder();
  builder.add({ value: 'x'.repeat(65_500) });
  const raw = builder.records();
  const batch = builder.finish({}, { compression: 1, rawLen: raw.length, packed: gzipSync(raw) });
  const packed = small.schedules.add(JOBS, { batch, due: { afterMs: 0 } });
  assert.is((await small.refusal(packed)).code, 'BATCH_TOO_LARGE');
  const large = await Shop.start({ maxBatchBytes: BATCH_SIZE_MAX });
  const value = Buffer.alloc(BATCH_SIZE_MAX - batchOf('').length);
  assert.is((await refusalOf(large.add(value, MINUTE))).code, 'BATCH_TOO_LARGE');
});

test('list pages by due time, and cancel and run take a record out of it', async () => {
  const shop = await Shop.start();
  const { firstId: id } = await shop.add(['c', 'd', 'e'], 2 * MINUTE);
  await shop.add(['a', 'b'], MINUTE);
  const pages = [];
  for (let page = { records: [], hasMore: true }; page.hasMore;) {
    page = await shop.run(shop.schedules.list(JOBS, 2, page.records.at(-1)));
    pages.push(page.records.map(({ record }) => contentOf(record).value).join(''));
  }
  assert.equal(pages, ['ab', 'cd', 'e']);
  assert.is((await shop.run(shop.schedules.get(JOBS, id))).scheduledBy, 'admin');
  assert.equal(await shop.run(shop.schedules.cancel(JOBS, [id, id, 5])), [OK, NOT_PENDING, NOT_PENDING]);
  assert.equal(await shop.run(shop.schedules.run(JOBS, [id, id + 2])), [NOT_PENDING, OK]);
  assert.is(await shop.run(shop.schedules.get(JOBS, id + 2)), null);
  assert.equal(await shop.entered(), ['e']);
  await shop.advance(MINUTE, 5000);
  assert.is(await shop.run(shop.schedules.cancelAll(JOBS)), 1);
  await shop.advance(2 * MINUTE, 5000);
  assert.equal(await shop.entered(), ['e', 'a', 'b']);
});

test('asking about a log that never had a schedule makes nothing', async () => {
  const shop = await Shop.start();
  assert.is((await shop.stats()).pending, 0);
  assert.equal(await shop.run(shop.schedules.cancel(JOBS, [1])), [NOT_PENDING]);
  assert.is(await shop.run(shop.schedules.cancelAll(JOBS)), 0);
  assert.equal([shop.hidden, shop.world.features.schedules.stats()], [[], []]);
});

test('a crash at any step leaves an acked record in the log once', async () => {
  for (let steps = 0, isOver = false; !isOver; steps++) {
    const shop = await Shop.start();
    const { disk } = shop.world;
    const crashAt = disk.operationCount + steps;
    let [left, isAcked, wasAcked] = [null, false, false];
    disk.onOperation = () => {
      if (left === null && disk.operationCount > crashAt) [left, wasAcked] = [disk.after(), isAcked];
    };
    const adding = shop.schedules.add(JOBS, { batch: batchOf(['a', 'b']), due: { afterMs: 100 } });
    await shop.run(adding.then(() => (isAcked = true)));
    await shop.advance(100);
    isOver = left === null;
    shop.world = await shop.world.crash({}, {});
    if (!isOver) shop.world = await shop.world.constructor.start({ disk: left, clock: shop.world.clock });
    await shop.advance(3000);
    const entered = (await shop.entered()).join('');
    assert.ok(
      entered === 'ab' || (entered === '' && !wasAcked && !isOver),
      `${entered} after ${steps} steps`,
    );
  }
});

test('a key holds while its record is pending and for one window more, over restarts', async () => {
  const shop = await Shop.start();
  const at = { at: shop.nowMs + 30 * MINUTE };
  const first = await shop.add('nine', at, 'run-09');
  const repeat = async () =>
    assert.equal(await shop.add('nine', at, 'run-09'), { ...first, isDuplicate: true });
  await shop.advance(29 * MINUTE, 30_000);
  shop.world = await shop.world.restart();
  await repeat();
  assert.is((await refusalOf(shop.add('other', at, 'run-09'))).code, 'IDEMPOTENCY_KEY_REUSED');
  await shop.advance(10 * MINUTE, 10_000);
  shop.world = await shop.world.restart();
  await repeat();
  assert.equal(await shop.entered(), ['nine']);
  await shop.advance(2 * MINUTE, 10_000);
  assert.is((await shop.add('nine', at, 'run-09')).isDuplicate, false);
});

test('a fence refuses new records, and lets accepted ones and repeats pass', async () => {
  const shop = await Shop.start();
  await shop.add('a', 1000, 'k');
  const client = await shop.world.connect();
  await client.call(Op.FENCE, fenceRequest, { ...JOBS, token: 4 }, fenceResponse);
  assert.is((await refusalOf(shop.add('b', 1000))).code, 'FENCED');
  assert.is((await shop.add('a', 1000, 'k')).isDuplicate, true);
  const request = { ...JOBS, flags: wire.SCHEDULE_AFTER, time: 1000, fence: 4, batch: batchOf('c') };
  assert.is(
    (await client.call(Op.SCHEDULE, wire.scheduleRequest, request, wire.scheduleResponse)).code,
    'OK',
  );
  await shop.advance(1000);
  assert.equal(await shop.entered(), ['a', 'c']);
});

test('a log that does not sync, a time too far ahead and an unset clock are refused in words', async () => {
  const loose = await Shop.start({}, { durability: Durability.MEMORY });
  assert.match((await refusalOf(loose.add('a', 0))).message, 'use a log with the durability fsync');
  const shop = await Shop.start();
  assert.match((await refusalOf(shop.add('a', 11 * YEAR))).message, 'at most ten years ahead');
  assert.is((await refusalOf(shop.add('a', Number.MAX_SAFE_INTEGER))).detail.field, 'time');
  await shop.add('b', 1000);
  await shop.world.stop();
  shop.world = await shop.world.constructor.start({
    disk: shop.world.disk,
    clock: Object.assign(new TestClock(), { wall: 5000 }),
  });
  assert.match((await refusalOf(shop.add('a', 0))).message, 'clock was never set');
  await shop.advance(5000);
  assert.equal(await shop.entered(), []);
});

test('a jump of the clock releases nothing for ten minutes; a downtime counts at once', async () => {
  const shop = await Shop.start();
  await shop.add('hour', 60 * MINUTE);
  await shop.add('day', 24 * 60 * MINUTE);
  await shop.world.advance(1000, 120 * MINUTE);
  await shop.advance(9 * MINUTE, 1000);
  assert.equal(await shop.entered(), []);
  await shop.advance(2 * MINUTE, 1000);
  assert.equal(await shop.entered(), ['hour']);
  await shop.world.stop();
  shop.world.clock.wall += 24 * 60 * MINUTE;
  shop.world = await shop.world.crash();
  await shop.advance(2000);
  assert.equal(await shop.entered(), ['hour', 'day']);
});

test('a full target is waited for, and the budget of what waits refuses only new records', async () => {
  const shop = await Shop.start();
  await shop.run(shop.logs.alter(JOBS, { budgetBytes: 1 << 20 }));
  const value = 'x'.repeat(100_000);
  let accepted = 0;
  const fill = async () => {
    for (;;) await shop.add(value, 1000).then(() => accepted++);
  };
  assert.match((await refusalOf(fill())).message, 'have used up a budget');
  await shop.produceBatch(buildBatch([{ value: 'y'.repeat(600_000) }]), 'jobs');
  await shop.produceBatch(buildBatch([{ value: 'y'.repeat(600_000) }]), 'jobs');
  await shop.advance(8000);
  const { pending, lateMs, blocked } = await shop.stats();
  assert.equal([pending, lateMs, /budget/.test(blocked)], [accepted, 7000, true]);
  assert.is(shop.said('scheduled records cannot enter their log'), 1);
  await (await shop.world.connect()).trim('jobs', 2);
  await shop.advance(10_000);
  assert.is((await shop.entered()).length, accepted);
  await shop.add(value, 1000);
});

test('scheduling takes produce, listing consume, and canceling admin or the same identity', async () => {
  const rules = ['p,admin,*,admin', 'p,ann,jobs,produce', 'p,bob,jobs,produce', 'p,eve,jobs,consume'];
  const shop = await Shop.start({ policy: new FilePolicy(parseRules(rules.join('\n'))) });
  const [admin, ann, bob, eve] = ['admin', 'ann', 'bob', 'eve'].map((name) => schedulesOf(shop.as(name)));
  const two = { batch: batchOf(['a', 'b']), due: { afterMs: MINUTE } };
  for (const refused of [
    eve.add(JOBS, two),
    ann.list(JOBS, 1),
    eve.cancel(JOBS, [1]),
    ann.cancelAll(JOBS),
  ].map(refusalOf)) {
    assert.is((await shop.run(refused)).code, 'FORBIDDEN');
  }
  assert.equal(shop.hidden, []);
  const { firstId: id } = await shop.run(ann.add(JOBS, two));
  assert.is((await shop.run(ann.stats(JOBS))).pending, 2);
  assert.is((await shop.run(eve.list(JOBS, 5))).records[0].scheduledBy, 'ann');
  assert.equal(
    [await shop.run(bob.cancel(JOBS, [id])), await shop.run(bob.run(JOBS, [id]))],
    [[NOT_YOURS], [NOT_YOURS]],
  );
  assert.equal(
    [await shop.run(ann.cancel(JOBS, [id])), await shop.run(admin.cancel(JOBS, [id + 1]))],
    [[OK], [OK]],
  );
});

test.run();
