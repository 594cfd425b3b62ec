// Schedule ids, and canceling or replacing by key, on one node with a simulated disk and clock.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ScheduleHistory } from '../../../src/replica/modules/schedules/schedule-history.ts';
import { FilePolicy } from '../../../src/serve/permissions/policy.ts';
import { parseRules } from '../../../src/serve/permissions/rules.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as wire from '../../../src/wire/schedules/schedules.ts';
import { numbered } from '../forwards/edge.ts';
import { schedulesOf } from './calls.ts';
import { batchOf, JOBS, MINUTE, refusalOf, Shop } from './support.ts';

const test = suite('schedule ids and keys');

const { OK, NOT_PENDING, NOT_YOURS } = wire.ScheduledOutcome;
const HOUR = 60 * MINUTE;
const KEY = Buffer.from('k');
const CANCELED = { state: 'canceled', offset: null };

const statusOf = (shop, id) => shop.run(shop.schedules.status(JOBS, id));
const replace = (shop, values, afterMs, schedules = shop.schedules) =>
  shop.run(schedules.replace(JOBS, { batch: batchOf(values), due: { afterMs }, idempotencyKey: KEY }));

test('a finished id is known for a day, across compactions and restarts, and is then dropped', async () => {
  const shop = await Shop.start();
  await shop.produceBatch(batchOf(['x', 'y']), 'jobs');
  const { firstId: id } = await shop.add(['a', 'b', 'c'], 1000);
  await shop.run(shop.schedules.cancel(JOBS, [id + 1]));
  await shop.advance(2 * MINUTE, 1000);
  shop.world = await shop.world.restart();
  await shop.advance(23 * HOUR, 10 * MINUTE);
  await shop.add('later', 0);
  assert.equal(await statusOf(shop, id), { state: 'appended', offset: 2 });
  assert.equal(await statusOf(shop, id + 1), CANCELED);
  assert.equal(await statusOf(shop, id + 2), { state: 'appended', offset: 3 });
  await shop.advance(2 * HOUR, 10 * MINUTE);
  await shop.add('even later', 0);
  await shop.advance(100);
  assert.is((await statusOf(shop, id)).state, 'unknown');
});

test('a full table of finished keys refuses new ones, and forgets none within its window', async () => {
  const shop = await Shop.start({ idempotencyKeysMax: 2 });
  const { firstId } = await shop.add('a', 1000, 'a');
  await shop.add('b', 1000, 'b');
  await shop.add('c', 1000, 'c');
  await shop.advance(2000);
  assert.is((await refusalOf(shop.add('d', 1000, 'd'))).code, 'OVERLOADED');
  assert.is((await shop.add('a', 1000, 'a')).firstId, firstId);
  await shop.advance(11 * MINUTE, MINUTE);
  assert.ok((await shop.add('d', 1000, 'd')).firstId > firstId);
});

test('thousands of scattered ids are appended and canceled in changes that fit an entry', async () => {
  const shop = await Shop.start();
  const { firstId: id } = await shop.add(numbered(0, 10_000), 1000);
  for (let from = 0; from < 10_000; from += 2000) {
    await shop.run(
      shop.schedules.cancel(
        JOBS,
        Array.from({ length: 1000 }, (_, i) => id + from + 2 * i),
      ),
    );
  }
  await shop.advance(1000);
  assert.equal(await statusOf(shop, id + 9999), { state: 'appended', offset: 4999 });
  assert.equal(await statusOf(shop, id + 9998), CANCELED);
});

test('the history drops its oldest runs, and a snapshot restores the others', () => {
  const history = new ScheduleHistory();
  for (let i = 0; i < 100; i++) {
    const runs = [{ firstId: 10 * i, count: 2 }];
    history.apply({ dropped: Number(i >= 30), time: i, offset: i % 2 === 0 ? 2 * i : NONE, runs });
  }
  const [w, copy] = [new Writer(), new ScheduleHistory()];
  history.write(w);
  copy.read(new Reader(w.view()));
  assert.equal(
    [691, 701, 702, 991].map((id) => copy.find(id)),
    [null, 141, null, NONE],
  );
  assert.equal([copy.size, copy.timeOf(0), copy.countOf({ firstId: 701, count: 11 })], [30, 70, 3]);
});

test('a canceled key blocks the identical request until its time, across a restart', async () => {
  const shop = await Shop.start();
  const due = { at: shop.nowMs + 2 * HOUR };
  await shop.add('run', due, 'k');
  await shop.run(shop.schedules.cancelByKey(JOBS, KEY));
  await shop.advance(HOUR, MINUTE);
  shop.world = await shop.world.restart();
  assert.match((await refusalOf(shop.add('run', due, 'k'))).message, 'was canceled');
  await shop.advance(HOUR + MINUTE, MINUTE);
  assert.equal(await shop.entered(), []);
  assert.is((await shop.add('run', due, 'k')).isDuplicate, false);
});

test('the key of a record that was run early blocks the identical request until its time', async () => {
  const shop = await Shop.start();
  const due = { at: shop.nowMs + 2 * HOUR };
  const { firstId } = await shop.add('run', due, 'k');
  await shop.run(shop.schedules.run(JOBS, [firstId]));
  await shop.advance(HOUR, MINUTE);
  shop.world = await shop.world.restart();
  assert.is((await shop.add('run', due, 'k')).isDuplicate, true);
  await shop.advance(HOUR + MINUTE, MINUTE);
  assert.equal(await shop.entered(), ['run']);
});

test('replace restarts a delay, schedules a canceled key again, and is refused after a release', async () => {
  const shop = await Shop.start();
  await replace(shop, 'a', 1000);
  await shop.advance(600);
  await replace(shop, 'a', 1000);
  await shop.advance(600);
  assert.equal(await shop.run(shop.schedules.cancelByKey(JOBS, KEY)), OK);
  const { firstId: partlyCanceled } = await replace(shop, ['b', 'c'], HOUR);
  await shop.run(shop.schedules.cancel(JOBS, [partlyCanceled]));
  const { firstId: partlyRun } = await replace(shop, ['d', 'e'], HOUR);
  await shop.run(shop.schedules.run(JOBS, [partlyRun]));
  assert.is((await refusalOf(replace(shop, 'f', 0))).code, 'WRONG_STATE');
  await shop.advance(2 * HOUR, MINUTE);
  assert.equal(await shop.entered(), ['d', 'e']);
});

test('a crash at any step of a replace leaves either the old records or the new one', async () => {
  for (let steps = 0, isOver = false; !isOver; steps++) {
    const shop = await Shop.start();
    await shop.add(['old', 'old'], 2000, 'k');
    const { disk, clock } = shop.world;
    const crashAt = disk.operationCount + steps;
    let left = null;
    disk.onOperation = () => {
      if (left === null && disk.operationCount > crashAt) left = disk.after();
    };
    await replace(shop, 'new', 2000);
    isOver = left === null;
    shop.world = await shop.world.crash({}, {});
    if (!isOver) shop.world = await shop.world.constructor.start({ disk: left, clock });
    await shop.advance(4000);
    assert.match((await shop.entered()).join(' '), isOver ? /^new$/ : /^(new|old old)$/);
  }
});

test('only an admin or the same identity cancels or replaces by key', async () => {
  const rules = ['p,admin,*,admin', 'p,ann,jobs,produce', 'p,bob,jobs,produce'];
  const shop = await Shop.start({ policy: new FilePolicy(parseRules(rules.join('\n'))) });
  const [admin, ann, bob] = ['admin', 'ann', 'bob'].map((name) => schedulesOf(shop.as(name)));
  await replace(shop, 'a', HOUR, ann);
  assert.is((await refusalOf(replace(shop, 'b', HOUR, bob))).code, 'FORBIDDEN');
  assert.is(await shop.run(bob.cancelByKey(JOBS, KEY)), NOT_YOURS);
  await Promise.all([replace(shop, 'c', HOUR, ann), replace(shop, 'd', HOUR, ann)]);
  assert.is((await shop.stats()).pending, 1);
  assert.is(await shop.run(admin.cancelByKey(JOBS, KEY)), OK);
  assert.is(await shop.run(ann.cancelByKey(JOBS, KEY)), NOT_PENDING);
});

test.run();
