// The schedule log: its room on disk, and its life beside its target.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LOGS } from '../../../src/node/logs/files.ts';
import { SCHEDULE_LOG_PREFIX } from '../../../src/wire/schedules/schedule-log.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { numbered } from '../forwards/edge.ts';
import { World } from '../../replica/support.ts';
import { filesBelow, putBack } from '../../support/folder-copy.ts';
import { JOBS, MINUTE, Shop, YEAR } from './support.ts';

const test = suite('the schedule log');

async function remove(shop, log = 'jobs') {
  const { logUid } = await shop.run(shop.logs.state({ log }));
  await shop.run(shop.logs.delete({ log }));
  return logUid;
}

const undelete = (shop, restoreUid, log) =>
  shop.run(shop.as('admin').create(log, { ...DEFAULT_SETTINGS, restoreUid }));

test('one record for next year keeps no finished one on disk, and keeps its id, key and place', async () => {
  const shop = await Shop.start();
  const at = { at: shop.nowMs + YEAR };
  const first = await shop.add(['gone', 'one', 'two'], at, 'key');
  await shop.run(shop.schedules.cancel(JOBS, [first.firstId]));
  for (let i = 0; i < 30; i++) await shop.add(numbered(0, 1000, 'finished'.repeat(10)), 1000);
  await shop.add('three', at);
  await shop.advance(90_000, 1000);
  const files = await filesBelow(shop.world.disk, `${LOGS}/${shop.hidden[0].log.uid}`);
  const bytes = Buffer.concat([...files.values()]);
  assert.equal(
    ['finished', 'gone', 'three'].map((text) => bytes.includes(text)),
    [false, false, true],
  );
  shop.world = await shop.world.crash();
  assert.equal(await shop.add(['gone', 'one', 'two'], at, 'key'), { ...first, isDuplicate: true });
  assert.is((await shop.run(shop.schedules.list(JOBS, 9))).records[0].id, first.firstId + 1);
  await shop.world.stop();
  shop.world.clock.wall += YEAR;
  shop.world = await shop.world.crash();
  await shop.advance(2000);
  const entered = await shop.entered();
  assert.equal([entered.length, ...entered.slice(-3)], [30_003, 'one', 'two', 'three']);
  assert.is(shop.said('a log and its scheduled records are of different moments'), 0);
});

test('ids are not given out again after all was trimmed, although the clock went back', async () => {
  const shop = await Shop.start();
  const { firstId } = await shop.add('a', 0);
  await shop.advance(90_000, 1000);
  assert.is(shop.hidden[0].here.replica.logStart, 2);
  await shop.world.stop();
  shop.world.clock.wall -= YEAR;
  shop.world = await shop.world.crash();
  assert.ok((await shop.add('b', 0)).firstId > firstId);
  assert.equal(await shop.entered(), ['a', 'b']);
});

test('a schedule log with nothing to do is closed, and opened in time', async () => {
  const shop = await Shop.start({ openLogsMax: 0, unusedMs: 0 });
  const { due } = await shop.add('a', 10 * MINUTE);
  await shop.advance(MINUTE, 1000);
  assert.ok(shop.hidden[0].here.replica === null);
  const stats = { log: 'jobs', pending: 1, nextDue: due, lateMs: 0, blocked: '' };
  assert.equal(shop.world.features.schedules.stats(), [stats]);
  await shop.advance(9 * MINUTE, 1000);
  assert.equal(await shop.entered(), ['a']);
});

test('a table that is mostly empty is not made anew again and again while its log stays the same', async () => {
  const shop = await Shop.start();
  for (let i = 0; i < 4; i++) await shop.add('x'.repeat(900_000), YEAR);
  for (let i = 0; i < 2; i++) await shop.add(Array(33_000).fill(''), 1000);
  await shop.advance(20_000, 1000);
  const { replica } = shop.hidden[0].here;
  const { appendedBytes } = replica;
  await shop.advance(30_000, 500);
  assert.equal([(await shop.stats()).pending, replica.appendedBytes], [4, appendedBytes]);
});

test('clients neither see it, nor get it out of the trash', async () => {
  const shop = await Shop.start();
  await shop.add('a', MINUTE);
  assert.equal(
    shop
      .as('admin')
      .list('', '', 10)
      .map(({ log }) => log),
    ['default', 'jobs'],
  );
  const { name, uid } = shop.hidden[0].log;
  assert.is((await shop.refusal(shop.as('admin').delete({ log: name }))).code, 'INVALID_ARGUMENT');
  await remove(shop);
  await shop.advance(2000);
  assert.is(shop.world.node.directory.listDeleted(SCHEDULE_LOG_PREFIX).length, 1);
  const stolen = shop
    .as('admin')
    .create('mine', { ...DEFAULT_SETTINGS, restoreUid: Buffer.from(uid, 'hex') });
  assert.is((await shop.refusal(stolen)).code, 'LOG_NOT_FOUND');
});

for (const [name, waitMs] of [
  ['jobs', 0],
  ['jobs', 3000],
  ['renamed', 0],
  ['renamed', 3000],
]) {
  test(`it comes back with a target that is undeleted as ${name} after ${waitMs} ms`, async () => {
    const shop = await Shop.start();
    await shop.add('early', 0);
    await shop.add('late', 10_000);
    const uid = await remove(shop);
    await shop.advance(waitMs);
    await undelete(shop, uid, name);
    await shop.add('new', 10_000, undefined, { log: name });
    await shop.advance(11_000);
    assert.equal([await shop.entered(name), shop.hidden.length], [['early', 'late', 'new'], 1]);
  });
}

test('it comes back although the node stopped right after the undelete, and nobody uses the log', async () => {
  const shop = await Shop.start();
  await shop.add('a', 10_000);
  const uid = await remove(shop);
  await shop.advance(3000);
  await undelete(shop, uid, 'jobs');
  shop.world = await shop.world.crash();
  await shop.advance(10_000);
  assert.equal(
    shop.world.features.schedules.stats().map(({ pending }) => pending),
    [0],
  );
  assert.equal(await shop.entered(), ['a']);
});

test('a new log of the same name gets nothing of the old one', async () => {
  const shop = await Shop.start();
  await shop.add('old', 1000);
  await remove(shop);
  await shop.run(shop.logs.create('jobs', DEFAULT_SETTINGS));
  await shop.add('new', 1000);
  await shop.advance(5000);
  assert.equal([await shop.entered(), shop.hidden.length], [['new'], 1]);
});

test('it is kept while its target cannot be served, and goes on when that is mended', async () => {
  const shop = await Shop.start();
  await shop.add('a', 1000);
  const folder = `${LOGS}/${shop.world.node.directory.find('jobs').log.uid}`;
  await shop.world.stop();
  const { disk, clock } = shop.world;
  const files = await filesBelow(disk, folder);
  const broken = [...files].map(([path, bytes]) => [path, path.endsWith('.json') ? Buffer.from('{') : bytes]);
  await putBack(disk, folder, new Map(broken));
  shop.world = await World.start({ disk, clock, createDefault: false });
  await shop.advance(5000);
  assert.is(shop.world.node.replicas.leftOut().length, 1);
  assert.is(shop.hidden.length, 1);
  await restartWith(shop, folder.slice(LOGS.length + 1), files);
  await shop.advance(3000);
  assert.equal(await shop.entered(), ['a']);
});

/** A node on the present disk, on which the log `uid` is as it was in `older`. */
async function restartWith(shop, uid, older) {
  await shop.world.stop();
  const { disk, clock } = shop.world;
  await putBack(disk, `${LOGS}/${uid}`, older);
  shop.world = await World.start({ disk, clock, createDefault: false });
}

test('with a schedule log that is older than its target, as in a backup, none is skipped', async () => {
  const shop = await Shop.start();
  await shop.add('done', 0);
  await shop.add('twice', 20_000);
  await shop.advance(10_000);
  const { uid } = shop.hidden[0].log;
  const older = await filesBelow(shop.world.disk, `${LOGS}/${uid}`);
  await shop.add('other', 0);
  await restartWith(shop, uid, older);
  // It goes out as the number that `other` had.
  await shop.advance(15_000);
  assert.equal(await shop.entered(), ['done', 'other', 'twice']);
  assert.is(shop.said('a log and its scheduled records are of different moments'), 1);
});

test('a target that is older than its schedule log, as after a recovery, gets what it lacks', async () => {
  const shop = await Shop.start();
  await shop.add('a', 0);
  const { uid } = shop.world.node.directory.find('jobs').log;
  const older = await filesBelow(shop.world.disk, `${LOGS}/${uid}`);
  for (const value of ['b', 'c']) await shop.add(value, 0);
  await shop.advance(10_000);
  await restartWith(shop, uid, older);
  await shop.advance(3000);
  assert.equal(await shop.entered(), ['a', 'b', 'c']);
});

test.run();
