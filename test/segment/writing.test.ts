// The writes of one large group are under way together, and may end in any order.
import { setImmediate as turn } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, createLog, EventLog, expectHolds, Model, openLog } from './support.ts';

const test = suite('segment/writing');
const OPTIONS = { segmentBytes: 16 << 20 };

/** A log with one durable entry, and then a group in several slabs whose writes end when the test says so. */
async function heldGroup(...codes: string[]) {
  const held: Array<() => void> = [];
  let isHolding = false;
  const disk = new SimDisk({ schedule: (end, { call, length }) => (isHolding && call === 'write' && length > 100_000 ? held.push(end) : queueMicrotask(end)) });
  const log = await createLog(disk, OPTIONS);
  const events = (log.events = new EventLog());
  const model = new Model();
  model.append(log, batchOf('first'));
  await log.whenIdle();
  isHolding = true;
  for (const code of codes) disk.failNext('write', code);
  for (let i = 0; i < 8; i++) model.append(log, batchOf(`large ${i}`, 1, 200_000));
  log.flush();
  await turn();
  assert.ok(held.length > 1, 'no write waits for another');
  return { disk, log, events, model, held };
}

test('a group is durable only when the last of its writes has ended', async () => {
  const { log, model, held } = await heldGroup();
  for (const end of held.reverse()) {
    assert.is(log.durableIndex, 1);
    end();
    await turn();
  }
  assert.is(log.durableIndex, 9);
  await expectHolds(log, model);
});

test('when one write finds the disk full, the file is cut only after the others have ended', async () => {
  const { disk, log, events, model, held } = await heldGroup('ENOSPC');
  for (const end of held) {
    assert.equal(events.failures, []);
    end();
    await turn();
  }
  assert.equal(events.failures, ['ENOSPC']);
  await log.close();
  model.truncate(2);
  await expectHolds(await openLog(disk.after({ mode: 'process' }), OPTIONS), model);
});

test('a full disk hides no worse error of the same group', async () => {
  const { events, held } = await heldGroup('ENOSPC', 'EIO');
  for (const end of held) end();
  await turn();
  assert.equal(events.failures, ['EIO']);
});

test('what a killed process wrote behind a gap is cut off, and is no damage', async () => {
  const { disk, model, held } = await heldGroup();
  for (const end of held.slice(1)) end();
  await turn();
  const log = await openLog(disk.crash({ mode: 'process' }), OPTIONS);
  assert.equal(log.damage, []);
  model.truncate(log.lastIndex + 1);
  assert.ok(log.lastIndex >= 1);
  await expectHolds(log, model);
});

test('a group that is larger than the cache is in memory while it is reported, and not for longer', async () => {
  const log = await createLog(new SimDisk(), { ...OPTIONS, cacheBytes: 0 });
  const events = (log.events = new EventLog());
  const isCached = (): boolean => log.borrowCached(1, 1, 1) !== null;
  const reported: boolean[] = [];
  events.onDurable = () => reported.push(isCached());
  new Model().append(log, batchOf('a'));
  await log.whenIdle();
  assert.equal([reported, isCached()], [[true], false]);
});

test.run();
