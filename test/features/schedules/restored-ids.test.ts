// A schedule log that is restored from a backup must not assign the ids of the records that it has lost.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ScheduleIndex } from '../../../src/features/schedules/core/schedule-index.ts';
import { LOGS } from '../../../src/node/logs/files.ts';
import { ScheduledOutcome } from '../../../src/wire/schedules/schedules.ts';
import { World } from '../../replica/support.ts';
import { filesBelow, putBack } from '../../support/folder-copy.ts';
import { JOBS, MINUTE, Shop, YEAR } from './support.ts';

const test = suite('schedule ids after a restore');

const NOW_MS = Date.UTC(2027, 0, 1);

async function restart(shop, whileStopped) {
  await shop.world.stop();
  const { disk, clock } = shop.world;
  await whileStopped({ disk, clock });
  shop.world = await World.start({ disk, clock, createDefault: false });
}

/** Schedules one record while the clock is ahead, and takes a backup. `restore` restores the schedule log. */
async function backUpAfterWrongClock(aheadMs) {
  const shop = await Shop.start();
  const moveClock = (ms) =>
    restart(shop, ({ clock }) => {
      clock.wall += ms;
    });
  await moveClock(aheadMs);
  await shop.add('kept', YEAR);
  await moveClock(-aheadMs);
  const folder = `${LOGS}/${shop.hidden[0].log.uid}`;
  const files = await filesBelow(shop.world.disk, folder);
  const restore = async () => {
    await shop.advance(1000);
    await restart(shop, ({ disk }) => putBack(disk, folder, files));
  };
  return { shop, restore };
}

for (const [clock, aheadMs] of [
  ['correct', 0],
  ['five seconds ahead', 5000],
  ['ten minutes ahead', 10 * MINUTE],
  ['a year ahead', YEAR],
]) {
  test(`the id of a lost record cancels no other record, if the clock was once ${clock}`, async () => {
    const { shop, restore } = await backUpAfterWrongClock(aheadMs);
    const lost = await shop.add('lost', MINUTE);
    await restore();
    await shop.add('new', MINUTE);
    assert.equal(await shop.run(shop.schedules.cancel(JOBS, [lost.firstId])), [ScheduledOutcome.NOT_PENDING]);
  });

  test(`a new id does not resolve to an older record, if the clock was once ${clock}`, async () => {
    const { shop, restore } = await backUpAfterWrongClock(aheadMs);
    await shop.add('appended', 0);
    await restore();
    const { firstId } = await shop.add('new', MINUTE);
    assert.equal(await shop.run(shop.schedules.status(JOBS, firstId)), { state: 'pending', offset: null });
  });
}

test('a log with a new uid assigns other ids when the clock repeats a millisecond', () => {
  const index = new ScheduleIndex();
  assert.is.not(index.idAt(NOW_MS, 1), index.idAt(NOW_MS, 2));
});

test('ids rise and stay safe integers, however often the clock is set back', () => {
  const index = new ScheduleIndex();
  for (let step = 0; step < 20_000; step++) {
    const id = index.idAt(NOW_MS - step * MINUTE);
    assert.ok(id >= index.nextId && Number.isSafeInteger(id));
    index.nextId = id + 1;
  }
});

test('a batch that uses up the ids of its millisecond causes no gap', () => {
  const index = new ScheduleIndex();
  index.nextId = index.idAt(NOW_MS) + 65_535;
  assert.is(index.idAt(NOW_MS), index.nextId);
});

test.run();
