// A log notices that its newest segment files are missing, and no crash makes an intact log look that way.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { SegmentedLog } from '../../src/segment/log.ts';
import type { LogOptions } from '../../src/segment/log-options.ts';
import { acceptLoss } from '../../src/segment/recovery/repair.ts';
import { readIntactSegments, startCursor } from '../../src/segment/recovery/scrubber.ts';
import { verifyLog } from '../../src/segment/recovery/verify.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, createLog, DIRECTORY, expectHolds, LOG_UID, Model, openLog } from './support.ts';

const test = suite('segment/successor-flag');

const OPTIONS = { flagsSuccessors: () => true };
const yieldTurn = async (): Promise<void> => {};

async function appendSegment(log: SegmentedLog, model: Model): Promise<void> {
  if (log.lastIndex > 0) log.completeSegment();
  for (const tag of ['a', 'b']) model.append(log, batchOf(tag));
  await log.whenIdle();
}

/** The segments begin at the indexes 1, 3, 5 and 7. */
async function fourSegments(options: Partial<LogOptions> = {}) {
  const [disk, model] = [new SimDisk(), new Model()];
  const log = await createLog(disk, { ...OPTIONS, ...options });
  for (let i = 0; i < 4; i++) await appendSegment(log, model);
  return { disk, log, model, paths: log.parts.list.segments.map(({ path }) => path) };
}

function without(disk: SimDisk, paths: string[], keep: 'all' | 'none' = 'all'): SimDisk {
  const copy = disk.after({ keep });
  for (const path of paths) copy.vanish(path);
  return copy;
}

async function findings(disk: SimDisk): Promise<string> {
  const report = await verifyLog({
    disk,
    directory: DIRECTORY,
    logUid: LOG_UID,
    repairIndex: false,
    yieldTurn,
  });
  return report.damage.map(({ reason }) => reason).join();
}

/** Returns what a power failure could leave before each disk operation of `work`, and after the last. */
async function crashesDuring(disk: SimDisk, work: () => Promise<unknown>): Promise<SimDisk[]> {
  const crashes: SimDisk[] = [];
  const record = (): null => {
    for (const keep of ['none', 'all', 'random'] as const) crashes.push(disk.after({ keep }));
    return null;
  };
  disk.fail(record);
  await work();
  record();
  return crashes;
}

for (const mode of ['fsync', 'memory'] as const) {
  test(`${mode}: missing newest segments are an unknown end until they are put back`, async () => {
    const { disk, log, model, paths } = await fourSegments({ durability: { mode } });
    assert.ok(
      (await openLog(without(disk, paths.slice(3)))).isEndUnknown,
      'the flag precedes the acknowledgment',
    );
    await log.close();
    for (const count of [1, 2, 3]) {
      const damaged = without(disk, paths.slice(count), 'none');
      const short = await openLog(damaged, OPTIONS);
      assert.equal([short.isEndUnknown, short.acceptsAppends, short.lastIndex], [true, false, 2 * count]);
      await short.close();
      assert.match(await findings(damaged), `${2 * count + 1}.seg, is missing`);
      assert.is(await readIntactSegments(damaged, DIRECTORY, LOG_UID), null);
      for (const path of paths.slice(count)) {
        const bytes = disk.contents(path);
        await (await damaged.open(path, 'create')).write(bytes, 0, bytes.length, 0);
      }
      const complete = await openLog(damaged, OPTIONS);
      assert.equal([complete.acceptsAppends, complete.lastIndex, complete.damage], [true, 8, []]);
      await expectHolds(complete, model);
    }
  });

  test(`${mode}: no crash during a truncation or a roll leaves a false flag`, async () => {
    for (const fromIndex of [2, 3, 7]) {
      const { disk, log, model } = await fourSegments({ durability: { mode } });
      const crashes = await crashesDuring(disk, async () => {
        await log.truncateSuffix(fromIndex);
        model.truncate(fromIndex);
        await appendSegment(log, model);
        await log.close();
      });
      for (const crashed of crashes) assert.is(await findings(crashed), '');
      assert.match(await findings(without(disk, [log.parts.list.last.path], 'none')), 'is missing');
    }
  });
}

test('accepting the loss clears the flag, and can be repeated after a crash', async () => {
  const { disk, paths } = await fourSegments();
  const damaged = without(disk, paths.slice(2));
  const accept = (on: SimDisk) => acceptLoss(on, DIRECTORY, LOG_UID, yieldTurn);
  for (const crashed of await crashesDuring(damaged, async () =>
    assert.is((await accept(damaged))?.firstIndex, 5),
  )) {
    await accept(crashed);
    const log = await openLog(crashed, OPTIONS);
    assert.equal([log.acceptsAppends, log.lastIndex, log.damage], [true, 4, []]);
  }
});

test('earlier rolls get their flags once the active version permits them', async () => {
  let isPermitted = false;
  const { disk, log, paths } = await fourSegments({ flagsSuccessors: () => isPermitted });
  for (isPermitted of [false, true]) {
    for (const _ of paths) {
      log.tick(0);
      await new Promise(setImmediate);
    }
    for (const count of [1, 2, 3])
      assert.is((await openLog(without(disk, paths.slice(count), 'none'))).isEndUnknown, isPermitted);
  }
});

test('a head that the scrubber rewrites keeps its flag', async () => {
  const { disk, log, paths } = await fourSegments();
  disk.zeroBlock(paths[2], 0);
  await log.scrub(startCursor(8), 1 << 20);
  assert.match(await findings(without(disk, paths.slice(3))), '7.seg, is missing');
});

test.run();
