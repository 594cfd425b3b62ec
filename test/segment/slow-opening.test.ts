// A truncation removes a sealed segment while a slow disk operation delays the opening of that segment.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { SegmentedLog } from '../../src/segment/log.ts';
import { baseOffset } from '../../src/wire/batch.ts';
import { HeldOperation } from '../support/held-operation.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, createLog, Model, openLog } from './support.ts';

const test = suite('segment/slow-opening');
const OPTIONS = { segmentBytes: 6_000, cacheBytes: 0 };

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

interface ColdLog {
  readonly slow: HeldOperation;
  readonly disk: SimDisk;
  readonly log: SegmentedLog;
  readonly model: Model;
  /** The first index of the second segment, which is sealed and not open. */
  readonly index: number;
}

async function coldLog(): Promise<ColdLog> {
  const slow = new HeldOperation();
  const disk = new SimDisk({ schedule: slow.schedule });
  const first = await createLog(disk, OPTIONS);
  const model = new Model();
  for (let i = 0; i < 10; i++) model.append(first, batchOf(`old${i}`, 1, 400));
  await first.close();
  const log = await openLog(disk, OPTIONS);
  return { slow, disk, log, model, index: log.segmentSummaries()[1]!.firstIndex };
}

/** Replaces the entries from `index` on with batches of two records, and then ends the held operation. */
async function replaceEntries({ slow, log, model, index }: ColdLog): Promise<void> {
  await turn();
  assert.ok(slow.isHeld);
  const truncated = log.truncateSuffix(index);
  model.truncate(index);
  for (let i = 0; i < 6; i++) model.append(log, batchOf(`new${i}`, 2, 400), 2);
  await turn();
  slow.release();
  await truncated;
  await log.whenIdle();
}

test('a read returns no truncated entry, and leaves no file of the removed segment open', async () => {
  const cold = await coldLog();
  const { slow, disk, log, model, index } = cold;
  slow.hold(({ call, path }) => call === 'size' && path.endsWith('.idx'));
  const read = log.read(index, 1, index);
  await replaceEntries(cold);
  assert.ok((await read).buffers[0]!.equals(model.at(index)));
  await log.close();
  assert.is(disk.openFiles.size, 0);
});

test("the rebuilt index of the removed segment does not replace its successor's index", async () => {
  const cold = await coldLog();
  const { slow, disk, log, model, index } = cold;
  const { indexPath } = log.parts.list.withIndex(index);
  disk.vanish(indexPath);
  let openCount = 0;
  // The first attempt finds the index missing, and the second creates its replacement.
  slow.hold(({ call, path }) => call === 'open' && path === indexPath && ++openCount === 2);
  const lookup = log.ask(() => log.offsetAtIndex(index + 1));
  await replaceEntries(cold);
  await lookup;
  await log.close();
  const reopened = await openLog(disk, OPTIONS);
  assert.is(await reopened.ask(() => reopened.offsetAtIndex(index + 1)), baseOffset(model.at(index + 1), 0));
});

test.run();
