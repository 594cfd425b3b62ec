// Scheduled records whose schedule log or target has lost a segment file.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Entry, EntryKind } from '../../../src/features/schedules/core/entries.ts';
import { ScheduleIndex } from '../../../src/features/schedules/core/schedule-index.ts';
import { SCHEDULE } from '../../../src/replica/modules/schedules/schedule.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { removeFiles, storedLog } from '../../replica/salvage/damage.ts';
import { SiteDamage } from '../forwards/site-damage.ts';
import { batchOf, JOBS, MINUTE, Shop } from './support.ts';

const test = suite('scheduled records after damage');

/** The record `first` is alone in the oldest segment of the schedule log. */
async function withFirstRecord(delayMs: number) {
  const shop = await Shop.start();
  const { firstId } = await shop.add('first', delayMs);
  const damage = new SiteDamage(shop, shop.hidden[0].log.name);
  damage.roll();
  return { shop, damage, firstId };
}

async function withMissingSegment() {
  const { shop, damage } = await withFirstRecord(MINUTE);
  await shop.add('second', 5_000);
  await damage.removeSegment(0);
  await shop.stats();
  damage.roll();
  await shop.advance(40_000);
  return { shop, damage };
}

test('a segment that is put back keeps its pending records', async () => {
  const { shop, damage } = await withMissingSegment();
  await damage.putBack();
  await shop.advance(MINUTE);
  assert.equal(await shop.entered(), ['second', 'first']);
});

test('the schedule log is trimmed again after the loss is accepted', async () => {
  const { shop, damage } = await withMissingSegment();
  assert.match(await damage.acceptLoss(), 'scheduled records:');
  await shop.advance(10_000);
  await shop.stats();
  assert.ok(damage.replica.logStart > 1);
});

test('a delivered record is not repeated if its release is lost', async () => {
  const { shop, damage } = await withFirstRecord(5_000);
  await shop.add('lost', MINUTE);
  await shop.advance(5_000, 100);
  await damage.loseSegment(-1);
  await shop.add('new', 1_000);
  await shop.advance(5_000);
  assert.equal(await shop.entered(), ['first', 'new']);
});

test('a record stays canceled if only the history has its cancellation', async () => {
  const { shop, damage, firstId } = await withFirstRecord(10_000);
  await shop.run(shop.schedules.cancel(JOBS, [firstId]));
  damage.roll();
  await shop.add('second', 10_000);
  await damage.loseSegment(1);
  await shop.advance(15_000);
  assert.equal(await shop.entered(), ['second']);
});

test('a record stays canceled if only a snapshot beyond the end has its cancellation', async () => {
  const { shop, damage, firstId } = await withFirstRecord(10_000);
  await shop.run(shop.schedules.cancel(JOBS, [firstId]));
  await damage.loseSegment(-1);
  await shop.add('new', 1_000);
  await shop.advance(15_000);
  assert.equal(await shop.entered(), ['new']);
});

test('a delivered record is not repeated if a checkpoint beyond the end follows its release', async () => {
  const shop = await Shop.start();
  await shop.add('first', 1_000);
  await shop.add('pending', MINUTE);
  const damage = new SiteDamage(shop, shop.hidden[0].log.name);
  damage.roll();
  await shop.advance(40_000);
  assert.is(damage.replica.state.modules.of(SCHEDULE).entered.next, 1);
  await damage.loseSegment(-1);
  await shop.advance(MINUTE);
  assert.equal(await shop.entered(), ['first', 'pending']);
});

test('a delivered record is not repeated if its target has trimmed it and lost its end', async () => {
  const shop = await Shop.start();
  await shop.add('first', 1_000);
  await shop.add('pending', MINUTE);
  await shop.advance(3_000);
  const target = new SiteDamage(shop, 'jobs');
  const client = await shop.world.connect();
  target.roll();
  await client.produce('jobs', batchOf('kept'));
  await client.trim('jobs', 1);
  await shop.advance(3_000);
  assert.is(target.replica.log.firstOffset, 1);
  const earlier = storedLog(shop.world.disk, 'jobs').snapshots;
  target.roll();
  await client.produce('jobs', batchOf('lost'));
  removeFiles(shop.world.disk, earlier);
  await target.loseSegment(-1);
  await shop.advance(MINUTE);
  assert.equal(await shop.entered(), ['kept', 'pending']);
});

test('a target that has lost its series keeps its pending records', async () => {
  const { shop } = await withFirstRecord(10_000);
  await new SiteDamage(shop, 'jobs').loseSegment(0, { withSnapshots: true });
  await shop.advance(15_000);
  assert.equal(await shop.entered(), ['first']);
});

test('a deleted target that has lost its series gets its pending records back', async () => {
  const { shop } = await withFirstRecord(20_000);
  const { logUid } = await shop.run(shop.logs.state(JOBS));
  await shop.run(shop.logs.delete(JOBS));
  await shop.advance(3_000);
  await new SiteDamage(shop, 'jobs').loseSegment(0, { withSnapshots: true });
  await shop.run(shop.as('admin').create('jobs', { ...DEFAULT_SETTINGS, restoreUid: logUid }));
  await shop.advance(30_000);
  assert.equal(await shop.entered(), ['first']);
});

/** The release of the third record is lost, and the second one is not known to be delivered. */
function withLostRelease() {
  const records = batchOf(['a', 'b', 'c', 'd', 'e']).subarray(BATCH_HEADER_SIZE);
  const entries: Entry[] = [
    { kind: EntryKind.SCHEDULED, firstId: 1, count: 5, due: 0, by: '', key: null, records },
    { kind: EntryKind.RELEASED, firstNumber: 0, check: 0, entered: 0, ids: [1, 2] },
    { kind: EntryKind.RELEASED, firstNumber: 3, check: 7, entered: 1, ids: [4] },
  ];
  const load = (): ScheduleIndex => {
    const index = new ScheduleIndex();
    for (const [offset, entry] of entries.entries()) index.apply(entry, offset, records.length);
    return index;
  };
  return { entries, load };
}

test('undelivered records before a lost release are released again, once', () => {
  const { entries, load } = withLostRelease();
  assert.is(load().table.size, 4);
  entries.push(load().releaseOfStranded()!);
  assert.equal(load().outbox.ids, [4, 2]);
  assert.is(load().releaseOfStranded(), null);
});

test('a record that is run on request before that does not make them count as delivered', () => {
  const { entries, load } = withLostRelease();
  entries.push(load().releaseOf([5]));
  assert.equal(load().releaseOfStranded()?.ids, [2]);
});

test.run();
