// A truncation empties a segment while an earlier one, or a read, is still building that segment's index.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { suite } from 'uvu';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, createLog, expectHolds, Model, openLog } from './support.ts';

const test = suite('segment/overlapping-cuts');
const OPTIONS = { segmentBytes: 20_000 };

for (const earlier of ['truncation', 'read']) {
  test(`the emptied segment takes the next batch, however large, after a ${earlier}`, async () => {
    for (let turns = 0; turns < 30; turns++) {
      const disk = new SimDisk({ schedule: (end) => void setImmediate(end) });
      const model = new Model();
      let log = await createLog(disk, OPTIONS);
      for (let i = 0; i < 8; i++) model.append(log, batchOf(`old${i}`, 1, 4000), 1, 1000 + i);
      await log.whenIdle();
      await log.close();
      log = await openLog(disk, OPTIONS);
      const first = earlier === 'read' ? log.read(1, 1, 1).catch(() => {}) : log.truncateSuffix(3);
      for (let i = 0; i < turns || !log.acceptsAppends; i++) await nextTurn();
      await Promise.all([first, log.truncateSuffix(1)]);
      model.truncate(1);
      model.append(log, batchOf('large', 1, 30_000), 2, 2000);
      await log.whenIdle();
      await expectHolds(log, model);
      await log.close();
      await expectHolds(await openLog(disk, OPTIONS), model);
    }
  });
}

test.run();
