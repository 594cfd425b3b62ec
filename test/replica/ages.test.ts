import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Ages } from '../../src/node/time/ages.ts';

const test = suite('replica/ages');

const DAY = 86_400_000;
const WEEK = 7 * DAY;

/** Ten records an hour, looked at each hour. */
function written(days: number): Ages {
  const ages = new Ages();
  for (let hour = 1; hour <= days * 24; hour++) ages.note('a', 0, hour * 10, (hour * DAY) / 24, WEEK);
  return ages;
}

test('no record goes before its time, nor much later, and few marks are kept', () => {
  const ages = written(30);
  const offset = ages.expired('a', 30 * DAY, WEEK);
  assert.ok(offset <= 23 * 240, `${offset} records, and ${23 * 240} are a week old`);
  assert.ok(offset >= 22 * 240, `${offset}`);
  assert.ok(ages.store().logs['a']!.length <= 2 * 12);
  assert.is(ages.expired('a', 37 * DAY, WEEK), 30 * 240, 'an idle log forgets all');
});

test('what came after a long silence does not make young what was there before', () => {
  const ages = new Ages();
  for (const [end, atMs] of [[1, 0], [2, 5000], [3, 6 * DAY]] as const) ages.note('a', 0, end, atMs, WEEK);
  assert.is(ages.expired('a', 8 * DAY, WEEK), 2);
});

test('what was trimmed is forgotten, and an emptied log has nothing that could expire', () => {
  const ages = written(30);
  ages.note('a', 30 * 240, 30 * 240, 31 * DAY, WEEK);
  assert.equal(ages.store().logs['a'], []);
  assert.ok(ages.knows('a'));
  assert.is(ages.expired('a', 100 * DAY, WEEK), 0);
});

test('after a power cut the offsets that are given again are young', () => {
  const ages = written(2);
  ages.cut('a', 300);
  assert.is(ages.expired('a', 10 * DAY, WEEK), 300);
  ages.note('a', 0, 400, 9 * DAY, WEEK);
  assert.is(ages.expired('a', 10 * DAY, WEEK), 300);
});

test('what was noted while the clock was ahead counts from when it was right again', () => {
  const ages = written(2);
  ages.note('a', 0, 1000, 3650 * DAY, WEEK);
  ages.noteDeletion('b', 3650 * DAY);
  ages.settle(3 * DAY);
  assert.is(ages.expired('a', 9.9 * DAY, WEEK), 480);
  assert.is(ages.expired('a', 10 * DAY, WEEK), 1000);
  assert.is(ages.deletedAt('b'), 3 * DAY);
});

test('all of it comes back from what is stored', () => {
  const ages = written(9);
  ages.noteDeletion('b', 5);
  const again = new Ages(JSON.parse(JSON.stringify(ages.store())) as ReturnType<Ages['store']>);
  assert.equal(again.store(), ages.store());
  again.leftTrash('a', 'c');
  again.keepOnly(new Set(['c']));
  assert.equal(again.store(), { logs: { c: ages.store().logs['a'] }, deleted: {}, used: {} });
});

test.run();
