// The scrubber finds the faults that a read through an open descriptor does not show.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { SEGMENT_HEAD_SIZE } from '../../src/segment/head.ts';
import { buildAroundGaps } from '../../src/segment/index-build.ts';
import { startCursor } from '../../src/segment/recovery/scrubber.ts';
import { stampBatch } from '../../src/wire/batch.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, createLog, expectHolds, Model, openLog } from './support.ts';

const test = suite('segment/suspicion');
const BATCH_SIZE = batchOf('a').length;

/** Two open segments with five entries each. Entry n has term 2, offset n - 1 and time 10 n. */
async function twoSegments() {
  const [disk, model] = [new SimDisk(), new Model()];
  const log = await createLog(disk, { flagsSuccessors: () => true });
  for (let index = 1; index <= 10; index++) {
    if (index === 6) log.completeSegment();
    model.append(log, batchOf('a'), 2, 10 * index);
    await log.whenIdle();
  }
  const scrub = () => log.scrub(startCursor(log.lastIndex), 1 << 20);
  return { disk, log, model, scrub, paths: log.parts.list.segments.map(({ path }) => path) };
}

async function write(disk: SimDisk, path: string, mode: 'write' | 'create', bytes: Buffer, position: number) {
  const file = await disk.open(path, mode);
  await file.write(bytes, 0, bytes.length, position);
  await file.close();
}

for (const [i, state] of ['sealed', 'active'].entries()) {
  for (const fault of ['deleted', 'replaced']) {
    test(`a ${fault} ${state} segment is restored from its descriptor`, async () => {
      const { disk, log, model, scrub, paths } = await twoSegments();
      const shortCopy = Buffer.from(disk.contents(paths[i]).subarray(0, SEGMENT_HEAD_SIZE + BATCH_SIZE));
      disk.vanish(paths[i]);
      if (fault === 'replaced') await write(disk, paths[i], 'create', shortCopy, 0);
      const scrubbing = scrub();
      for (let count = 0; count < 50; count++) {
        model.append(log, batchOf('b'));
        await log.whenIdle();
      }
      await scrubbing;
      model.append(log, batchOf('c'));
      await log.close();
      assert.is(disk.openFileCount, 0);
      assert.is(await disk.exists(`${paths[i]}.damaged`), fault === 'replaced');
      const reopened = await openLog(disk.crash({ keep: 'none' }));
      assert.equal([reopened.firstIndex, reopened.lastIndex, reopened.damage], [1, model.lastIndex, []]);
      await expectHolds(reopened, model);
    });
  }

  test(`a deleted ${state} segment counts as damage until there is space to restore it`, async () => {
    const { disk, log, scrub, paths } = await twoSegments();
    disk.vanish(paths[i]);
    disk.failNext('write', 'ENOSPC', /\.tmp$/);
    assert.is((await scrub()).found[0]?.reason, 'the file is missing');
    assert.is(log.acceptsAppends, state === 'sealed');
    assert.is((await scrub()).restored.length, 1);
    assert.equal(log.damage, []);
  });
}

test('an index build does not touch the copy of a deleted segment', async () => {
  for (let turns = 0; turns < 300; turns += 3) {
    const { disk, log, model, scrub, paths } = await twoSegments();
    const [segment] = log.parts.list.segments;
    const { file, end: final } = segment;
    segment.pin();
    disk.vanish(paths[0]);
    const scrubbing = scrub();
    for (let turn = 0; turn < turns; turn++) await null;
    const ports = { visit: null, header: null, lost: null, damaged() {}, async yieldTurn() {} };
    await buildAroundGaps({ disk, segment, file, final, ...ports });
    segment.unpin();
    assert.equal((await scrubbing).found, []);
    await log.close();
    await expectHolds(await openLog(disk), model);
  }
});

test('an index build does not touch the file that a repair recreates', async () => {
  for (let turns = 0; turns < 150; turns += 3) {
    const { disk, log, model, paths } = await twoSegments();
    const [segment] = log.parts.list.segments;
    const { file, end: final } = segment;
    segment.pin();
    disk.vanish(paths[0]);
    await log.missingSegments.noteDeleted();
    const entries = { prefix: Buffer.concat(model.entries.slice(0, 5)), suffix: Buffer.alloc(0) };
    const repairing = log.missingSegments.write(log.damage[0], entries);
    for (let turn = 0; turn < turns; turn++) await null;
    const ports = { visit: null, header: null, lost: null, damaged() {}, async yieldTurn() {} };
    const [isRepaired] = await Promise.all([
      repairing,
      buildAroundGaps({ disk, segment, file, final, ...ports }),
    ]);
    assert.ok(isRepaired);
    segment.unpin();
    await log.close();
    await expectHolds(await openLog(disk), model);
  }
});

test('the next opening removes the temporary file of an index build', async () => {
  const { disk, log } = await twoSegments();
  const [segment] = log.parts.list.segments;
  const ports = { visit: null, header: null, lost: null, damaged() {}, async yieldTurn() {} };
  const clearFault = disk.fail(({ call, path }) =>
    call === 'unlink' && disk.media.find(path) !== null ? 'EIO' : null,
  );
  await buildAroundGaps({ disk, segment, file: segment.file, final: segment.end, ...ports });
  clearFault();
  await log.close();
  const temporaryNames = async () => (await disk.list('log')).filter((name) => name.endsWith('.tmp'));
  assert.is((await temporaryNames()).length, 1);
  await openLog(disk);
  assert.equal(await temporaryNames(), []);
});

test('a trim or a truncation during a scrub is not damage, and is not undone', async () => {
  for (let delay = 0; delay < 150; delay += 3) {
    for (const removed of [0, 1]) {
      const { disk, log, scrub, paths } = await twoSegments();
      if (delay % 2 === 1) disk.vanish(paths[removed]);
      const scrubbing = scrub();
      for (let turn = 0; turn < 2 * delay; turn++) await null;
      await (removed === 0 ? log.trimPrefix(5, 6) : log.truncateSuffix(3));
      assert.equal([(await scrubbing).found, log.damage, await disk.exists(paths[removed])], [[], [], false]);
    }
  }
});

for (const [what, index, term, offset, time] of [
  ['an earlier term', 3, 1, 2, 30],
  ['a later term', 3, 3, 2, 30],
  ['another offset', 3, 2, 7, 30],
  ['an earlier time', 3, 2, 2, 5],
  ['a later time', 3, 2, 2, 45],
  ['another time than the mark', 5, 2, 4, 49],
] as const) {
  test(`a valid batch with ${what} is damage that a copy repairs`, async () => {
    const { disk, log, model, scrub, paths } = await twoSegments();
    const foreign = batchOf('x');
    stampBatch(foreign, 0, index, term, offset, time);
    await write(disk, paths[0], 'write', foreign, SEGMENT_HEAD_SIZE + (index - 1) * BATCH_SIZE);
    if (offset !== index - 1)
      assert.is(await log.check(5, () => true).catch(({ code }) => code), 'DATA_LOSS');
    await scrub();
    assert.is(log.damage.length, 1);
    const span = await log.spanToRepair(log.damage[0]);
    const prefix = Buffer.concat(model.entries.slice(span.firstIndex - 1, span.lastIndex));
    assert.ok(await log.repair(span, { prefix, suffix: Buffer.alloc(0) }));
    await log.close();
    await expectHolds(await openLog(disk), model);
  });
}

test.run();
