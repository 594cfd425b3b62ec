// A segment file that is put back after its entries were stored again in other files does not stop its log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { segmentName } from '../../src/segment/head.ts';
import { listSegments } from '../../src/segment/recovery/heads-read.ts';
import { verifyLog } from '../../src/segment/recovery/verify.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, createLog, DIRECTORY, expectHolds, LOG_UID, Model, openLog } from './support.ts';

const test = suite('segment/duplicates');

const pathOf = (first: number): string => `${DIRECTORY}/${segmentName(first)}`;

/** A replica with the entries 1 to `last`. New segments begin at `rolls`, and term 2 at `secondTermFrom`. */
async function replica(last: number, rolls: number[], secondTermFrom = Infinity) {
  const [disk, model] = [new SimDisk(), new Model()];
  const log = await createLog(disk, { flagsSuccessors: () => true });
  for (let index = 1; index <= last; index++) {
    if (rolls.includes(index)) log.completeSegment();
    model.append(log, batchOf(`entry ${index}`), index < secondTermFrom ? 1 : 2);
    await log.whenIdle();
  }
  await log.close();
  return { disk, model };
}

async function putBack(disk: SimDisk, from: SimDisk, first: number): Promise<void> {
  const bytes = from.contents(pathOf(first));
  const file = await disk.open(pathOf(first), 'create');
  await file.write(bytes, 0, bytes.length, 0);
  await file.sync();
  await file.close();
  await disk.syncDirectory(DIRECTORY);
}

const segmentsOf = async (disk: SimDisk): Promise<number[]> => listSegments(await disk.list(DIRECTORY));

async function expectRefusal(disk: SimDisk): Promise<void> {
  const before = await segmentsOf(disk);
  const outcome = await openLog(disk).then(() => 'the log opened', String);
  assert.match(outcome, /disagrees with .*move it out of the data directory/);
  assert.equal(await segmentsOf(disk), before);
}

for (const [title, rolls, oldRolls] of [
  ['ends with another segment', [3, 9], [6, 9]],
  ['is inside another segment', [3, 9], [5, 7]],
  ['spans three segments', [3, 6, 8], [4, 10]],
  ['is inside the newest segment', [3], [5, 8]],
  ['was the newest segment', [3], [7]],
] as [string, number[], number[]][]) {
  test(`a file that ${title} is removed, and the log keeps every entry`, async () => {
    const { disk, model } = await replica(12, rolls);
    await putBack(disk, (await replica(12, oldRolls)).disk, oldRolls[0]!);
    const options = { disk, directory: DIRECTORY, logUid: LOG_UID, repairIndex: false };
    const report = await verifyLog({ ...options, yieldTurn: async () => {} });
    assert.equal([report.damage, report.lastIndex], [[], 12]);
    assert.ok((await segmentsOf(disk)).includes(oldRolls[0]!), 'verify changes nothing');

    const log = await openLog(disk);
    assert.is(log.lastIndex, 12);
    await expectHolds(log, model);
    assert.equal(await segmentsOf(disk.after({ keep: 'none' })), [1, ...rolls]);
    await log.close();
  });
}

test('a file that was put back without a sync is synced before its duplicates are removed', async () => {
  const { disk, model } = await replica(12, [3, 6, 9]);
  const bytes = (await replica(12, [3, 9])).disk.contents(pathOf(3));
  const file = await disk.open(pathOf(3), 'write');
  await file.write(bytes, 0, bytes.length, 0);
  await file.close();

  const log = await openLog(disk);
  const afterPowerCut = disk.after({ keep: 'none' });
  await log.close();
  assert.equal(await segmentsOf(afterPowerCut), [1, 3, 9]);
  const reopened = await openLog(afterPowerCut);
  assert.equal(reopened.damage, []);
  await expectHolds(reopened, model);
  await reopened.close();
});

test('a file with entries that the others lack is kept', async () => {
  const { disk } = await replica(8, [3]);
  await putBack(disk, (await replica(12, [6])).disk, 6);
  await expectRefusal(disk);
});

test('a file is kept if it alone shows that later segments are missing', async () => {
  const { disk } = await replica(8, [3]);
  await putBack(disk, (await replica(12, [6, 9])).disk, 6);
  await expectRefusal(disk);
});

test('a file with the entries of another term is kept', async () => {
  const { disk } = await replica(12, [3], 7);
  await putBack(disk, (await replica(12, [5, 9])).disk, 5);
  await expectRefusal(disk);
});

test('a file is kept if the other copy of an entry is damaged', async () => {
  const { disk } = await replica(12, [3, 9]);
  await putBack(disk, (await replica(12, [6, 9])).disk, 6);
  disk.corrupt(pathOf(3), disk.contents(pathOf(3)).indexOf('entry 7'), 1);
  await expectRefusal(disk);
});

test.run();
