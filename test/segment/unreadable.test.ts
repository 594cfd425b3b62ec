// Blocks that give EIO are damage: they end no log, cost only the entries that touch them, and can be repaired.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DamageError } from '../../src/segment/damage.ts';
import { readTermRuns } from '../../src/replica/group/log-port.ts';
import { SegmentedLog } from '../../src/segment/log.ts';
import { LogState } from '../../src/segment/log-options.ts';
import { JOURNAL_PATHS, RaftStateJournal } from '../../src/segment/raft-state/journal.ts';
import { acceptLoss } from '../../src/segment/recovery/repair.ts';
import { verifyLog } from '../../src/segment/recovery/verify.ts';
import { UNREADABLE } from '../../src/segment/unreadable.ts';
import { buildBatch } from '../../src/wire/batch.ts';
import { SimDisk } from '../support/sim-disk.ts';
import {
  batchOf,
  controlOf,
  createLog,
  DIRECTORY,
  expectHolds,
  LOG_UID,
  Model,
  openLog,
  optionsOn,
} from './support.ts';

const test = suite('segment/unreadable');
const BLOCK = 4096;
const OPTIONS = { segmentBytes: 10 * BLOCK, cacheBytes: 0 };
const NOTHING = Buffer.alloc(0);
const yieldTurn = () => Promise.resolve();
const verify = (disk) =>
  verifyLog({ disk, directory: DIRECTORY, logUid: LOG_UID, repairIndex: false, yieldTurn });

/** A sealed and an active segment, with small entries and some that are larger than a block. */
async function filled() {
  const disk = new SimDisk();
  const log = await createLog(disk, OPTIONS);
  const model = new Model();
  for (let count = 0; count < 66; count++) {
    model.append(log, batchOf(`entry ${count}`, 1, count % 24 === 11 ? 9000 : 500));
    await log.whenIdle();
  }
  await log.close();
  const [sealed, active, ...more] = (await disk.list(DIRECTORY))
    .filter((name) => name.endsWith('.seg'))
    .map((name) => `${DIRECTORY}/${name}`);
  assert.equal(more, []);
  return { disk, model, log, sealed, active };
}

/** The indexes of the entries that touch the blocks. */
function entriesIn(disk, model, path, blocks) {
  const bytes = disk.contents(path);
  return model.entries.flatMap((entry, i) => {
    const at = bytes.indexOf(entry);
    const touches = (block) => at >= 0 && at < (block + 1) * BLOCK && block * BLOCK < at + entry.length;
    return blocks.some(touches) ? [i + 1] : [];
  });
}

/** Reads each entry, checks its bytes, and returns the indexes that are reported as damaged. */
async function lostEntries(log, model) {
  const lost = [];
  for (let index = 1; index <= model.lastIndex; index++) {
    try {
      assert.ok((await log.read(index, 1, index)).buffers[0].equals(model.at(index)), `entry ${index}`);
    } catch (error) {
      if (!(error instanceof DamageError)) throw error;
      lost.push(index);
    }
  }
  return lost;
}

const between = (model, first, last) => Buffer.concat(model.entries.slice(first - 1, last));

for (const which of ['sealed', 'active']) {
  test(`each bad block of the ${which} segment costs only its entries, and a repair makes it readable`, async () => {
    const original = await filled();
    const { model } = original;
    const path = original[which];
    const { length } = original.disk.contents(path);
    for (let block = 1; block * BLOCK < length; block++) {
      const disk = original.disk.after({ mode: 'process' });
      const expected = entriesIn(disk, model, path, [block]);
      disk.makeUnreadable(path, block);
      assert.is((await verify(disk)).damage[0]?.reason, UNREADABLE);
      const log = await openLog(disk, OPTIONS);
      assert.equal([block, log.state, await lostEntries(log, model)], [block, LogState.OPEN, expected]);
      const span = await log.spanToRepair(log.damage[0]);
      const prefix = between(model, span.firstIndex, span.lastIndex);
      assert.ok(await log.repair(span, { prefix, suffix: NOTHING }));
      await log.close();
      const restarted = disk.crash({ keep: 'none' });
      assert.equal([restarted.unreadableBlocks(path), restarted.contents(path).length], [[], length]);
      assert.equal((await verify(restarted)).damage, []);
      await expectHolds(await openLog(restarted, OPTIONS), model);
    }
  });
}

for (const [which, damage] of [
  ['sealed', 'zeroBlock'],
  ['sealed', 'makeUnreadable'],
  ['active', 'makeUnreadable'],
]) {
  test(`the entries between two blocks stay readable: ${which} segment, ${damage}`, async () => {
    const { disk, model, [which]: path } = await filled();
    const blocks = which === 'sealed' ? [2, 7] : [1, 3];
    const expected = entriesIn(disk, model, path, blocks);
    for (const block of blocks) disk[damage](path, block);
    for (let openings = 0; openings < 2; openings++) {
      const log = await openLog(disk, OPTIONS);
      assert.equal(await lostEntries(log, model), expected);
      await log.close();
    }
  });
}

test('wherever a bad block begins in an entry, reads report the damage and a repair removes it', async () => {
  // A header ends in zeros, so it has a valid checksum although its last bytes are unreadable.
  for (let shift = 0; shift < 130; shift += 5) {
    const disk = new SimDisk();
    const model = new Model();
    const written = await createLog(disk, OPTIONS);
    for (let i = 0; i < 100; i++) model.append(written, batchOf(`entry ${i}`, 1, i === 0 ? 40 + shift : 40));
    await written.close();
    const path = `${DIRECTORY}/${(await disk.list(DIRECTORY)).find((name) => name.endsWith('.seg'))}`;
    const expected = entriesIn(disk, model, path, [2]);
    disk.makeUnreadable(path, 2);
    let scanCount = 0;
    const countScan = async () => assert.ok(++scanCount < 100, `with the shift ${shift}, a read never ends`);
    const log = await openLog(disk, { ...OPTIONS, yieldTurn: countScan });
    assert.equal(await lostEntries(log, model), expected);
    const span = await log.spanToRepair(log.damage[0]);
    const prefix = between(model, span.firstIndex, span.lastIndex);
    assert.ok(await log.repair(span, { prefix, suffix: NOTHING }));
    await log.close();
    await expectHolds(await openLog(disk, OPTIONS), model);
  }
});

test('a segment that has lost its mark and the next head keeps its terms, and the entries after a gap', async () => {
  for (const isAtEnd of [false, true]) {
    const { disk, model, sealed, active } = await filled();
    const block = isAtEnd ? Math.floor((disk.contents(sealed).length - 300) / BLOCK) : 2;
    const expected = entriesIn(disk, model, sealed, [block]);
    disk.zeroBlock(sealed, block);
    disk.zeroBlock(sealed, 0);
    disk.corrupt(active, 300);
    disk.vanish(sealed.replace('.seg', '.idx'));
    const log = await SegmentedLog.open(optionsOn(disk, OPTIONS), () => {}, 0);
    assert.equal(await readTermRuns(log, log.lastIndex), [{ fromIndex: 1, term: 1 }]);
    assert.equal(await lostEntries(log, model), expected);
  }
});

test('the entries after the last of several gaps stay readable without an index', async () => {
  const disk = new SimDisk();
  const model = new Model();
  const written = await createLog(disk, { segmentBytes: 1 << 20 });
  for (let count = 0; count < 600; count++) model.append(written, batchOf(`entry ${count}`, 1, 20));
  await written.close();
  const path = `${DIRECTORY}/00000000000000000001.seg`;
  const lastLost = entriesIn(disk, model, path, [10]).at(-1);
  for (const block of [2, 10]) disk.zeroBlock(path, block);
  assert.is((await lostEntries(await openLog(disk), model)).at(-1), lastLost);
});

test('the entries before and after one that has no good copy are repaired', async () => {
  const { disk, model, sealed } = await filled();
  disk.zeroBlock(sealed, 1);
  const log = await openLog(disk, OPTIONS);
  await lostEntries(log, model);
  const span = await log.spanToRepair(log.damage[0]);
  const entries = { prefix: between(model, 1, 2), suffix: between(model, 4, span.lastIndex) };
  assert.not(await log.repair(span, { ...entries, suffix: between(model, 4, span.lastIndex - 1) }));
  assert.ok(await log.repair(span, entries));
  assert.not(await log.wouldRepair(span, entries), 'the same repair would be repeated forever');
  await log.close();
  assert.equal(await lostEntries(await openLog(disk, OPTIONS), model), [3]);
});

test('entries before the first record can be repaired, as all entries of the catalog are', async () => {
  const disk = new SimDisk();
  const model = new Model();
  const written = await createLog(disk);
  for (const tag of ['a', 'b', 'c']) model.append(written, controlOf(tag));
  await written.close();
  disk.corrupt(`${DIRECTORY}/00000000000000000001.seg`, BLOCK + model.at(1).length + 20);
  const log = await openLog(disk);
  assert.ok(log.canRepair(log.damage[0]));
  assert.ok(
    await log.repair(await log.spanToRepair(log.damage[0]), { prefix: model.at(2), suffix: NOTHING }),
  );
  await log.close();
  await expectHolds(await openLog(disk), model);
});

test('a read that fails once is no damage', async () => {
  const { disk, model } = await filled();
  const log = await openLog(disk, OPTIONS);
  disk.failNext('read', 'EIO', /seg$/, 2);
  assert.equal([await lostEntries(log, model), log.damage], [[], []]);
});

test('entries whose read has failed three times are served by the next read', async () => {
  const { disk, model } = await filled();
  const log = await openLog(disk, OPTIONS);
  await lostEntries(log, model);
  disk.failNext('read', 'EIO', /seg$/, 3);
  assert.equal(await lostEntries(log, model), [1]);
  assert.equal(await lostEntries(log, model), []);
});

test('a volume that fails as a whole is no damage, and changes nothing', async () => {
  const { disk, model, active } = await filled();
  const before = disk.contents(active);
  const log = await openLog(disk, OPTIONS);
  const attach = disk.fail(({ call }) => (call === 'read' ? 'EIO' : null));
  assert.is(await log.read(1, 1, 1).catch(({ code }) => code), 'EIO');
  assert.is(await openLog(disk, OPTIONS).catch(({ code }) => code), 'EIO');
  attach();
  assert.equal([await lostEntries(log, model), log.damage], [[], []]);
  assert.ok(disk.contents(active).subarray(BLOCK).equals(before.subarray(BLOCK)));
});

/** After this power cut the last entry is durable, and the mark lacks it. */
async function withLaggingMark() {
  const disk = new SimDisk();
  const log = await createLog(disk);
  const model = new Model();
  for (const size of [100, 6000, 9000]) {
    model.append(log, batchOf('entry', 1, size));
    await log.whenIdle();
  }
  return { disk: disk.crash({ keep: 'none' }), model, path: `${DIRECTORY}/00000000000000000001.seg` };
}

test('a bad block after the mark makes the end unknown, and truncates nothing', async () => {
  const { disk, model, path } = await withLaggingMark();
  disk.makeUnreadable(path, 3);
  assert.is((await verify(disk)).damage[0]?.lastOffset, -1);
  const log = await openLog(disk);
  assert.is(log.state, LogState.READ_ONLY);
  await log.close();
  disk.makeReadable();
  await expectHolds(await openLog(disk), model);
});

test('a log with an unknown end syncs the batches that it will serve', async () => {
  const live = new SimDisk();
  const written = await createLog(live, { durability: { mode: 'memory' } });
  new Model().append(written, batchOf('only in the page cache'));
  await written.whenIdle();
  const disk = live.crash({ mode: 'process' });
  for (const position of [520, 1030]) disk.corrupt(`${DIRECTORY}/00000000000000000001.seg`, position);
  assert.is((await openLog(disk)).lastIndex, 1);
  assert.is((await openLog(disk.crash({ keep: 'none' }))).lastIndex, 1);
});

test('accepting the loss after a bad block makes the log writable, and keeps the earlier entries', async () => {
  const { disk, model, path } = await withLaggingMark();
  disk.makeUnreadable(path, 3);
  assert.is((await acceptLoss(disk, DIRECTORY, LOG_UID, yieldTurn)).firstIndex, 3);
  const log = await openLog(disk);
  model.truncate(3);
  model.append(log, batchOf('next', 1, 9000));
  await log.close();
  await expectHolds(await openLog(disk), model);
});

test('a bad block among the preallocated zeros changes nothing', async () => {
  const { disk, model, path } = await withLaggingMark();
  disk.makeUnreadable(path, 5);
  const log = await openLog(disk);
  assert.equal([log.state, log.damage], [LogState.OPEN, []]);
  await expectHolds(log, model);
});

test('a log that ends inside a bad block continues in a new segment', async () => {
  const { disk, model, active } = await filled();
  disk.makeUnreadable(active, Math.floor(disk.contents(active).length / BLOCK));
  const log = await openLog(disk, OPTIONS);
  model.append(log, batchOf('next'));
  await log.whenIdle();
  assert.equal([log.state, log.durableIndex], [LogState.OPEN, model.lastIndex]);
});

/** The block fails only until the heads have been read, which is when a file is first opened again. */
function failWhileReadingHeads(disk, path, block) {
  disk.makeUnreadable(path, block);
  disk.onOperation = (operation) =>
    operation.call === 'close' && operation.path === path && disk.makeReadable();
}

test('a first batch that is unreadable for a moment is not truncated', async () => {
  const live = new SimDisk();
  const log = await createLog(live);
  const model = new Model();
  model.append(log, batchOf('only entry'));
  await log.whenIdle();
  const disk = live.crash({ keep: 'none' });
  failWhileReadingHeads(disk, `${DIRECTORY}/00000000000000000001.seg`, 1);
  assert.equal(await lostEntries(await openLog(disk), model), []);
});

test('a first batch that is unreadable for a moment does not shift the times of its index', async () => {
  const disk = new SimDisk();
  const model = new Model();
  const written = await createLog(disk, OPTIONS);
  for (let count = 0; count < 80; count++) {
    model.append(written, batchOf('entry', 1, 600), 1, 5_000_000 + 1000 * count);
    await written.whenIdle();
  }
  await written.close();
  failWhileReadingHeads(disk, `${DIRECTORY}/00000000000000000001.seg`, 1);
  for (let openings = 0; openings < 2; openings++) {
    const log = await openLog(disk, OPTIONS);
    assert.is(await log.ask(() => log.firstIndexAtTime(5_020_000)), 21);
    await log.close();
  }
});

test('entries that were unreadable at the opening are served once the block can be read', async () => {
  const { disk, model, active } = await filled();
  disk.makeUnreadable(active, Math.floor(disk.contents(active).indexOf(model.at(50)) / BLOCK));
  const log = await openLog(disk, OPTIONS);
  assert.ok(log.damage[0].lastIndex > log.damage[0].firstIndex);
  disk.makeReadable();
  assert.equal(await lostEntries(log, model), []);
});

test('a bad last block of a log with an unknown end is not repaired again and again', async () => {
  const { disk, model, path } = await withLaggingMark();
  disk.makeUnreadable(path, 2);
  const log = await openLog(disk);
  await log.read(2, 1, 2).catch(() => {});
  const span = await log.spanToRepair(log.damage.find((range) => log.canRepair(range)));
  const prefix = between(model, span.firstIndex, span.lastIndex);
  assert.not(await log.wouldRepair(span, { prefix, suffix: NOTHING }));
});

test('a crash at any step of a repair leaves no new damage', async () => {
  const { disk: original, model, sealed } = await filled();
  original.makeUnreadable(sealed, Math.floor(original.contents(sealed).length / BLOCK));
  for (let step = 1, isDone = false; !isDone; step++) {
    const disk = original.after({ mode: 'process' });
    const log = await openLog(disk, OPTIONS);
    await lostEntries(log, model);
    const span = await log.spanToRepair(log.damage[0]);
    const entries = { prefix: between(model, span.firstIndex, span.lastIndex), suffix: NOTHING };
    isDone =
      (await Promise.race([disk.haltAt(disk.operationCount + step), log.repair(span, entries)])) === true;
    const { damage } = await verify(disk.crash({ mode: 'process', keep: 'none' }));
    assert.equal([step, damage.filter(({ reason }) => reason !== UNREADABLE)], [step, []]);
  }
});

for (const what of ['a bad block follows the mark', 'the head is lost']) {
  test(`an interrupted acceptance of a loss keeps the batches after a gap: ${what}`, async () => {
    const live = new SimDisk();
    const written = await createLog(live, { durability: { mode: 'memory' } });
    const model = new Model();
    for (let count = 0; count < 20; count++) model.append(written, batchOf(`entry ${count}`, 1, 1000));
    await written.whenIdle();
    const original = live.crash({ keep: 'all' });
    const path = `${DIRECTORY}/00000000000000000001.seg`;
    if (what.includes('mark')) original.makeUnreadable(path, 2);
    else for (const block of [0, 2]) original.zeroBlock(path, block);
    for (let step = 1, isDone = false; !isDone; step++) {
      const disk = original.after({ mode: 'process' });
      const accepted = acceptLoss(disk, DIRECTORY, LOG_UID, yieldTurn).then(() => true);
      isDone = (await Promise.race([disk.haltAt(step), accepted])) === true;
      const restarted = disk.crash({ mode: 'process', keep: 'none' });
      await (await openLog(restarted)).close();
      await acceptLoss(restarted, DIRECTORY, LOG_UID, yieldTurn);
      assert.equal([step, (await openLog(restarted)).lastIndex], [step, 20]);
    }
  });
}

test('batches inside a record are not accepted if they lead beyond the end of the log', async () => {
  const disk = new SimDisk();
  const model = new Model();
  const written = await createLog(disk, { segmentBytes: 1 << 20 });
  // The copy of another log, whose entries begin at plausible values and have more records.
  const other = new Model();
  const source = await createLog();
  for (const count of [1, 1, 1, 1, 1, 50])
    other.append(source, batchOf('other', count, count === 1 ? 10 : 0));
  const copy = Buffer.concat(other.entries.slice(4));
  model.append(written, batchOf('first'));
  model.append(written, batchOf('second', 1, 5000));
  // The copy ends where block 4 begins.
  const value = Buffer.alloc(5 * BLOCK, 0xee);
  const valueAt = written.sizeBytes + buildBatch([{ value }]).indexOf(value);
  copy.copy(value, 4 * BLOCK - valueAt - copy.length);
  model.append(written, buildBatch([{ value }]));
  for (let count = 0; count < 9; count++) model.append(written, batchOf('later'));
  await written.close();
  const path = `${DIRECTORY}/00000000000000000001.seg`;
  disk.corrupt(path, disk.contents(path).indexOf(model.at(3)) + 20);
  disk.makeUnreadable(path, 4);
  assert.equal(await lostEntries(await openLog(disk), model), [3]);
});

test('an unreadable index is rebuilt', async () => {
  const { disk, model, sealed } = await filled();
  const index = sealed.replace('.seg', '.idx');
  disk.makeUnreadable(index, 0);
  assert.is((await verify(disk)).index.length, 1);
  await expectHolds(await openLog(disk, OPTIONS), model);
  assert.equal(disk.unreadableBlocks(index), []);
});

for (const path of JOURNAL_PATHS) {
  test(`a vote is stored although its block of ${path} has gone bad`, async () => {
    const disk = new SimDisk();
    const journal = await RaftStateJournal.open(disk);
    const vote = { logUid: LOG_UID, replicaId: 1, term: 7, vote: 2, state: 'active' };
    disk.makeUnreadable(path, 0);
    await journal.put(vote);
    assert.equal(disk.unreadableBlocks(path), []);
    assert.equal((await RaftStateJournal.open(disk.crash({ keep: 'none' }))).list(), [vote]);
  });
}

test.run();
