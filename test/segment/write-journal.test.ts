// One log and its write journal when the disk fails at a chosen step. The simulator's `--journal` has random faults.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { replayWriteJournal } from '../../src/node/write-journal/startup-replay.ts';
import { SyncGate } from '../../src/segment/gates.ts';
import { SegmentedLog } from '../../src/segment/log.ts';
import { LogState } from '../../src/segment/log-options.ts';
import { readWriteJournal } from '../../src/segment/write-journal/contents.ts';
import { JournalFiles } from '../../src/segment/write-journal/files.ts';
import { WriteJournal } from '../../src/segment/write-journal/journal.ts';
import { journalLimits } from '../../src/segment/write-journal/limits.ts';
import { Prng } from '../support/prng.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, createLog, expectHolds, LOG_UID, Model, openLog, optionsOn } from './support.ts';

const test = suite('segment/write-journal');
const FOLDER = `logs/${LOG_UID.toString('hex')}`;
const DIRECTORY = `${FOLDER}/00000001`;
const EAGER = { ...journalLimits(1 << 20), crowdedSyncs: 0, startGroups: 1, memberGroups: 1 };

/** The simulated disk needs only microtasks. */
const turn = () => new Promise((resolve) => setImmediate(resolve));

/** A log with eight entries. With eager limits, the last ones are durable only in the journal. */
async function begin(limits = EAGER) {
  const disk = new SimDisk();
  for (const folder of ['logs', FOLDER, DIRECTORY]) await disk.makeDirectory(folder);
  for (const folder of ['', 'logs', FOLDER]) await disk.syncDirectory(folder);
  const prng = new Prng(1);
  let nowMs = 0;
  const syncGate = new SyncGate(4);
  const ports = { disk, syncGate, defer: queueMicrotask, monotonicMs: () => nowMs, onStop: () => {} };
  const permission = { obstacle: () => '', isVersionStored: async () => true };
  const journal = new WriteJournal(
    { ...ports, ...permission, randomBytes: (size) => prng.bytes(size) },
    limits,
  );
  const log = await SegmentedLog.create(
    optionsOn(disk, { directory: DIRECTORY, syncGate, writeJournal: journal }),
  );
  const model = new Model();
  const append = async (size = 600) => {
    model.append(log, batchOf(`entry ${model.lastIndex}`, 1, size));
    await turn();
    model.truncate(log.lastIndex + 1);
  };
  const advance = (ms) => {
    nowMs += ms;
  };
  const tick = (ms = 11_000) => {
    advance(ms);
    journal.tick();
    log.tick(nowMs);
    return turn();
  };
  for (let count = 0; count < 8; count++) await append();
  return { disk, journal, log, model, append, advance, tick };
}

async function expectAfterRestart(disk, model, directory = DIRECTORY) {
  assert.is(await replayWriteJournal(disk, () => {}), null);
  const log = await openLog(disk, { directory });
  assert.equal([log.state, log.damage, log.lastIndex], [LogState.OPEN, [], model.lastIndex]);
  await expectHolds(log, model);
}

/** A copy-on-write file system needs space even to overwrite a mark. Returns the function that ends the fault. */
const refuseMarks = (disk) =>
  disk.fail(({ call, path, position }) =>
    call === 'writeNow' && path.endsWith('01.seg') && position < 4096 ? 'ENOSPC' : null,
  );

test('a lone writer never creates the journal', async () => {
  const { disk, journal, append } = await begin({ ...journalLimits(Infinity), startGroups: 1 });
  for (let count = 0; count < 20; count++) await append();
  assert.equal([journal.isNeeded, await disk.list('')], [false, ['logs']]);
});

test('a large group syncs its own segment, and the next small one is copied again', async () => {
  const { disk, journal, model, append } = await begin();
  const before = journal.counts.groups;
  await append(EAGER.frameBytes);
  assert.is(journal.counts.groups, before);
  await append();
  assert.is(journal.counts.groups, before + 1);
  await expectAfterRestart(disk.crash({ keep: 'none' }), model);
});

for (const ending of ['another roll', 'a shutdown and a power cut', 'a failure of the journal and kill -9']) {
  test(`a roll without space for the mark, then ${ending}, leaves the log intact`, async () => {
    const { disk, journal, log, model, append, tick } = await begin();
    const endFault = refuseMarks(disk);
    log.completeSegment();
    await append();
    assert.is(log.lastIndex, 8);
    endFault();
    if (ending === 'another roll') await append();
    if (ending.includes('failure')) {
      disk.failNext('write', 'ENOSPC', /^write-journal/);
      await tick();
    } else {
      await log.close();
      await journal.close();
    }
    assert.not(await disk.exists('write-journal.a'));
    await expectAfterRestart(
      disk.crash(ending.includes('power') ? { keep: 'none' } : { mode: 'process' }),
      model,
    );
  });
}

test('a roll of an `interval` log that finds no space for the final mark writes it at the next attempt', async () => {
  const disk = new SimDisk();
  const log = await createLog(disk, { durability: { mode: 'interval', ms: 1_000 } });
  const append = () => {
    const batch = batchOf('entry');
    log.append(batch, 0, batch.length, 1, 0);
    return turn();
  };
  await append();
  const endFault = refuseMarks(disk);
  log.completeSegment();
  await append();
  endFault();
  await append();
  await log.close();
  const reopened = await openLog(disk);
  assert.equal([reopened.damage, reopened.lastIndex, reopened.segmentSummaries().length], [[], 2, 2]);
});

test('a checkpoint waits for space for a mark, and does not stop the log', async () => {
  const { disk, journal, log, model, append, tick } = await begin();
  const endFault = refuseMarks(disk);
  await tick();
  assert.equal([log.state, journal.counts.checkpoints], [LogState.OPEN, 0]);
  endFault();
  await tick(1_000);
  assert.equal([journal.isRunning, journal.counts.checkpoints], [true, 1]);
  await append();
  await expectAfterRestart(disk.crash({ keep: 'none' }), model);
});

test('a truncation that waits for space after its marks are synced does not hold up a checkpoint', async () => {
  const { disk, journal, log, tick } = await begin();
  disk.fail(({ call }) => (call === 'truncate' ? 'ENOSPC' : null));
  log.truncateSuffix(8).catch(() => {});
  await turn();
  await tick();
  assert.is(journal.counts.checkpoints, 1);
  await log.close();
  assert.is(journal.state, 'running');
});

test('a sync that fails while the log closes is not retried', async () => {
  for (let microtasks = 0; microtasks < 12; microtasks++) {
    const { disk, journal, log, tick } = await begin();
    await log.sync();
    let syncCount = 0;
    disk.fail(({ call, path }) =>
      call === 'sync' && path.endsWith('.seg') && ++syncCount === 1 ? 'EIO' : null,
    );
    const closed = log.close();
    for (let left = microtasks; left > 0; left--) await null;
    await Promise.all([tick(), closed]);
    assert.equal([microtasks, syncCount, journal.state], [microtasks, 1, 'kept']);
  }
});

test('a group that a checkpoint starts while a frame is being written survives a power cut', async () => {
  const { disk, journal, log, model, append, advance } = await begin();
  await disk.makeDirectory('other');
  const other = await SegmentedLog.create(optionsOn(disk, { directory: 'other', writeJournal: journal }));
  const otherModel = new Model();
  // The log postpones its marks until its next tick. A roll ends that checkpoint, and the log joins again.
  const endFault = refuseMarks(disk);
  advance(11_000);
  journal.tick();
  await turn();
  endFault();
  log.completeSegment();
  for (let count = 0; count < 4; count++) {
    otherModel.append(other, batchOf('other', 1, 600));
    await append();
  }
  // The other log's frame begins the next checkpoint, which wakes this log while it has a queued batch.
  advance(11_000);
  otherModel.append(other, batchOf('other', 1, 600));
  other.flush();
  await append();
  assert.equal([journal.interval, log.durableIndex], [2, 13]);
  await expectAfterRestart(disk.crash({ keep: 'none' }), model);
});

test('the journal stops after a failed sync, and starts again with new files', async () => {
  const { disk, journal, model, append, tick } = await begin();
  const states = [journal.state];
  disk.fail(() => {
    if (journal.state !== states.at(-1)) states.push(journal.state);
    return null;
  });
  disk.failNext('sync', 'EIO', /^write-journal/);
  for (let count = 0; count < 10; count++) {
    await append();
    await tick();
  }
  assert.equal(states, ['running', 'stopping', 'idle', 'creating', 'running']);
  await expectAfterRestart(disk.crash({ keep: 'none' }), model);
});

test('the files refuse every call that would endanger a copy', async () => {
  const disk = new SimDisk();
  const files = await JournalFiles.create(disk, { journalId: 1, isPatterned: true }, 20_480);
  const append = (size) => files.append(Buffer.alloc(16_384), size, 0).then(() => 'stored', String);
  assert.match(await append(16_384), 'the frame fits');
  const inFlight = append(100);
  assert.throws(() => files.swap(), /no frame is in flight/);
  assert.is(await inFlight, 'stored');
  files.swap();
  assert.throws(() => files.swap(), /the spare file is empty/);
  disk.failNext('sync', 'EIO', /^write-journal/);
  assert.match(await append(100), 'EIO');
  assert.match(await append(100), 'the previous frame is synced');
});

test('the age of the copies is reported until their files are removed', async () => {
  const { disk, journal, append, tick } = await begin();
  disk.failNext('sync', 'EIO', /^write-journal/);
  disk.failNext('unlink', 'EIO', /^write-journal/);
  await append();
  await tick(100_000);
  assert.equal([journal.isRunning, journal.oldestCopyMs], [false, 100_000]);
});

for (const folder of [
  'trash/UID',
  'set-aside/UID-1/logs/UID',
  'set-aside/UID-damaged-0a1b2c3d',
  'logs/restore-UID',
]) {
  test(`the replay finds a log that was moved to ${folder} without its copies`, async () => {
    const { disk: before, model } = await begin();
    const disk = before.crash({ keep: 'none' });
    const parts = folder.replaceAll('UID', LOG_UID.toString('hex')).split('/');
    for (let count = 1; count < parts.length; count++) {
      const parent = parts.slice(0, count).join('/');
      if (!(await disk.exists(parent))) await disk.makeDirectory(parent);
    }
    await disk.rename(FOLDER, parts.join('/'));
    await expectAfterRestart(disk, model, `${parts.join('/')}/00000001`);
  });
}

test('a frame that a server writes behind a reader is not taken for damage', async () => {
  const { disk, append, tick } = await begin();
  const open = disk.open.bind(disk);
  let isInterrupted = false;
  // The reader has the first file, which gets one more frame before the second file becomes active.
  disk.open = async (path, mode) => {
    if (path === 'write-journal.b' && !isInterrupted) {
      isInterrupted = true;
      await append();
      disk.fail(({ call, position }) => (call === 'writeNow' && position < 4096 ? 'ENOSPC' : null));
      await tick();
      await append();
    }
    return open(path, mode);
  };
  const { damage, frames } = (await readWriteJournal(disk))!;
  assert.is(damage, '');
  assert.equal(
    frames.map(({ number }) => number),
    [1, 2, 3, 4, 5, 6, 7, 8],
  );
});

test.run();
