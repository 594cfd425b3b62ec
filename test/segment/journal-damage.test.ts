// What a startup makes of a write journal that was damaged after a power cut, and when it removes the files.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { replayWriteJournal } from '../../src/node/write-journal/startup-replay.ts';
import { DamageError } from '../../src/segment/damage.ts';
import { SyncGate } from '../../src/segment/gates.ts';
import { SegmentedLog } from '../../src/segment/log.ts';
import { LogState } from '../../src/segment/log-options.ts';
import { RaftStateJournal } from '../../src/segment/raft-state/journal.ts';
import { acceptLoss } from '../../src/segment/recovery/repair.ts';
import { readWriteJournal } from '../../src/segment/write-journal/contents.ts';
import { JournalFiles } from '../../src/segment/write-journal/files.ts';
import { WriteJournal } from '../../src/segment/write-journal/journal.ts';
import { journalLimits } from '../../src/segment/write-journal/limits.ts';
import { readSegmentStart } from '../../src/segment/write-journal/replay.ts';
import { Prng } from '../support/prng.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { batchOf, LOG_UID, Model, openLog, optionsOn } from './support.ts';

const test = suite('segment/journal-damage');
const BLOCK = 4096;
const FILE = 'write-journal.a';
const LIMITS = { ...journalLimits(1 << 20), crowdedSyncs: 0, startGroups: 1, memberGroups: 1 };
const turn = () => new Promise((resolve) => setImmediate(resolve));
const replay = (disk) => replayWriteJournal(disk, () => {});

function journalOn(disk, clock) {
  const prng = new Prng(1);
  const ports = { disk, syncGate: new SyncGate(4), defer: queueMicrotask, monotonicMs: () => clock.ms };
  const permission = { obstacle: () => '', isVersionStored: async () => true };
  return new WriteJournal(
    { ...ports, ...permission, randomBytes: (size) => prng.bytes(size), onStop() {} },
    LIMITS,
  );
}

const createFiles = JournalFiles.create;
test.after.each(() => {
  JournalFiles.create = createFiles;
});

/** Two logs that have joined the journal. `append` writes one frame. Release 0.8 wrote no pattern. */
async function begin(isPatterned = true) {
  JournalFiles.create = (disk, layout, size) => createFiles(disk, { ...layout, isPatterned }, size);
  const disk = new SimDisk();
  const clock = { ms: 0 };
  const journal = journalOn(disk, clock);
  const states = await RaftStateJournal.open(disk);
  await disk.makeDirectory('logs');
  const logs = [];
  for (const uid of ['a'.repeat(32), 'b'.repeat(32)]) {
    const [folder, directory] = [`logs/${uid}`, `logs/${uid}/00000001`];
    for (const path of [folder, directory]) await disk.makeDirectory(path);
    for (const path of ['', 'logs', folder]) await disk.syncDirectory(path);
    await states.put({ logUid: Buffer.from(uid, 'hex'), replicaId: 1, term: 1, vote: 1, state: 'active' });
    const log = await SegmentedLog.create(optionsOn(disk, { directory, writeJournal: journal }));
    logs.push({ log, folder, directory, model: new Model() });
  }
  const append = ({ log, model }, size = 600) => {
    model.append(log, batchOf(`entry ${model.lastIndex}`, 1, size));
    return turn();
  };
  for (let count = 0; count < 3; count++) for (const one of logs) await append(one);
  return { disk, clock, journal, logs, append };
}

/** After the power cut, frames of both logs are followed by two frames of the first log alone. */
async function afterPowerCut(isPatterned = true) {
  const { disk: live, logs, append } = await begin(isPatterned);
  const [busy, quiet] = logs;
  for (const one of [busy, quiet, busy, quiet, busy]) await append(one);
  await append(busy, 9000);
  const disk = live.crash({ keep: 'none' });
  return { disk, busy, quiet, logs, frames: (await readWriteJournal(disk)).frames };
}

/** `complete`, `unknown`, or the indexes that a log with its true end reports as damaged. */
async function outcomeOf(disk, { directory, model }) {
  const log = await openLog(disk, { directory });
  const lost = [];
  if (log.state !== LogState.READ_ONLY) {
    assert.is(log.lastIndex, model.lastIndex, 'a silent loss');
    for (let index = 1; index <= log.lastIndex; index++) {
      const read = await log.read(index, 1, index).catch((error) => assert.instance(error, DamageError));
      if (read === undefined) lost.push(index);
      else assert.ok(read.buffers[0].equals(model.at(index)));
    }
  }
  const outcome = log.state === LogState.READ_ONLY ? 'unknown' : lost.length === 0 ? 'complete' : lost;
  await log.close();
  return outcome;
}

async function outcomes(disk, logs) {
  const kept = await replay(disk);
  assert.is(await disk.exists('write-journal.b'), kept !== null);
  return [await outcomeOf(disk, logs[0]), await outcomeOf(disk, logs[1]), kept === null ? 'removed' : 'kept'];
}

const UNKNOWN = ['unknown', 'unknown', 'kept'];
const COMPLETE = ['complete', 'complete', 'removed'];

test('zeros, a bad block or any flipped byte of the last frame make the ends unknown', async () => {
  const { disk: original, logs, frames } = await afterPowerCut();
  const { at, bytes } = frames.at(-1);
  const damages = [
    (disk) => [-1, 0, 1, 2].map((block) => disk.zeroBlock(FILE, at / BLOCK + block)),
    ...[0, 1, 2].map((block) => (disk) => disk.zeroBlock(FILE, at / BLOCK + block)),
    ...[0, 1, 2].map((block) => (disk) => disk.makeUnreadable(FILE, at / BLOCK + block)),
    ...[...Array(60).keys(), bytes.length - 1].map((byte) => (disk) => disk.corrupt(FILE, at + byte, 0x40)),
  ];
  for (const damage of damages) {
    const disk = original.after({ mode: 'process' });
    damage(disk);
    assert.equal(await outcomes(disk, logs), UNKNOWN);
  }
});

test('a zeroed first frame of the other file makes the ends unknown', async () => {
  const { disk: live, clock, journal, logs, append } = await begin();
  clock.ms += 11_000;
  await append(logs[0]);
  await append(logs[1]);
  assert.is(journal.counts.checkpoints, 1);
  const disk = live.crash({ keep: 'none' });
  for (const block of [2, 3]) disk.zeroBlock('write-journal.b', block);
  assert.equal(await outcomes(disk, logs), UNKNOWN);
});

test('a last frame that lacks any of its sectors is torn, and no damage', async () => {
  const { disk: live, logs } = await begin();
  live.onOperation = ({ call, number }) => call === 'writeNow' && !live.mayHalt && live.haltAt(number + 2);
  const batch = batchOf('torn', 1, 3000);
  logs[0].log.append(batch, 0, batch.length, 1, logs[0].model.lastTime);
  await turn();
  const sectors = live.unsyncedSectors(FILE);
  assert.is(sectors.length, 8);
  for (let mask = 0; mask < 255; mask++) {
    const keep = (path, sector, count) =>
      path === FILE && mask & (1 << sectors.indexOf(sector)) ? count : 0;
    assert.equal([mask, (await readWriteJournal(live.after({ keep }))).damage], [mask, '']);
  }
});

for (const isPatterned of [true, false]) {
  const format = isPatterned ? 'with the pattern' : 'with zeros';

  test(`damage to unused space loses nothing, ${format}`, async () => {
    const { disk, logs, frames } = await afterPowerCut(isPatterned);
    const next = frames.at(-1).at / BLOCK + 3;
    disk.corrupt(FILE, next * BLOCK + 100, 1);
    disk.makeUnreadable(FILE, next + 1);
    disk.zeroBlock(FILE, next + 2);
    disk.makeUnreadable('write-journal.b', 5);
    assert.equal(await outcomes(disk, logs), COMPLETE);
  });

  test(`a bad block where the next frame would be is not an end, ${format}`, async () => {
    const { disk, logs, frames } = await afterPowerCut(isPatterned);
    disk.makeUnreadable(FILE, frames.at(-1).at / BLOCK);
    assert.equal(await outcomes(disk, logs), UNKNOWN);
    disk.makeReadable();
    assert.equal(await outcomes(disk, logs), COMPLETE);
  });

  test(`a hole is ordinary damage only for a log with a later copy, ${format}`, async () => {
    const { disk, logs, busy, frames } = await afterPowerCut(isPatterned);
    disk.corrupt(FILE, frames.at(-2).at + 100);
    assert.equal(await outcomes(disk, logs), [[busy.model.lastIndex - 1], 'unknown', 'kept']);
  });
}

test('a copy between two holes does not show the end, and accepting the loss keeps it', async () => {
  const { disk, logs, quiet, frames } = await afterPowerCut();
  for (const frame of [frames.at(-5), frames.at(-2)]) disk.corrupt(FILE, frame.at + 100);
  assert.is((await outcomes(disk, logs))[1], 'unknown');
  await acceptLoss(disk, quiet.directory, LOG_UID, turn);
  const [, outcome, journal] = await outcomes(disk, logs);
  assert.equal([outcome, journal], [[quiet.model.lastIndex - 1], 'removed']);
});

test('a block that is readable at the second attempt does not hide a later hole', async () => {
  const { disk, logs, frames } = await afterPowerCut();
  disk.corrupt(FILE, frames.at(-2).at + 100);
  disk.makeUnreadable(FILE, frames[0].at / BLOCK);
  disk.onOperation = ({ call, path }) => call === 'open' && path === 'write-journal.b' && disk.makeReadable();
  assert.is((await outcomes(disk, logs))[1], 'unknown');
});

test('a hole that only read errors cause is given up only on a disk that stores writes', async () => {
  const { disk, logs, frames } = await afterPowerCut();
  disk.makeUnreadable(FILE, frames.at(-5).at / BLOCK);
  disk.onOperation = ({ call }) => call === 'sync' && disk.makeReadable();
  assert.equal(await outcomes(disk, logs), COMPLETE);
});

test('an unreadable hole waits until its block can be read, although the log has a later copy', async () => {
  const { disk, logs, frames } = await afterPowerCut();
  disk.makeUnreadable(FILE, frames.at(-5).at / BLOCK);
  assert.equal(await outcomes(disk, logs), ['complete', 'unknown', 'kept']);
  disk.makeReadable();
  assert.equal(await outcomes(disk, logs), COMPLETE);
});

test('accepting the loss of an unreadable hole costs only its own entry', async () => {
  const { disk, logs, quiet, frames } = await afterPowerCut();
  disk.makeUnreadable(FILE, frames.at(-5).at / BLOCK);
  await replay(disk);
  await replayWriteJournal(disk, () => {}, { acceptsLoss: true });
  assert.equal(await outcomes(disk, logs), ['complete', [quiet.model.lastIndex - 1], 'removed']);
});

test('an unreadable hole does not matter if the segment has its entry', async () => {
  const { disk: live, logs, append } = await begin();
  for (const one of [...logs, ...logs]) await append(one);
  const disk = live.crash({ keep: 'all' });
  disk.makeUnreadable(FILE, (await readWriteJournal(disk)).frames.at(-3).at / BLOCK);
  assert.equal(await outcomes(disk, logs), COMPLETE);
});

test('a lost header loses nothing', async () => {
  for (const blocks of [[0], [1], [0, 1]]) {
    const { disk, logs } = await afterPowerCut();
    for (const block of blocks) disk.makeUnreadable(FILE, block);
    assert.equal(await outcomes(disk, logs), COMPLETE);
  }
});

for (const absent of ['a folder', 'a segment', 'a file of the journal']) {
  test(`the journal waits for ${absent} that is absent at one startup`, async () => {
    const { disk, logs, busy } = await afterPowerCut();
    const segment = `${busy.directory}/00000000000000000001.seg`;
    const path = { 'a folder': busy.folder, 'a segment': segment }[absent] ?? 'write-journal.b';
    await disk.rename(path, 'aside');
    assert.match((await replay(disk)).reason, /missing|unknown/);
    await disk.rename('aside', path);
    assert.equal(await outcomes(disk, logs), COMPLETE);
  });
}

test('a bad block of a segment keeps the journal, and accepting the loss saves the copies', async () => {
  const { disk, logs, busy } = await afterPowerCut();
  disk.makeUnreadable(`${busy.directory}/00000000000000000001.seg`, 1);
  assert.equal(await outcomes(disk, logs), ['unknown', 'complete', 'kept']);
  await acceptLoss(disk, busy.directory, LOG_UID, turn);
  const [lost, , journal] = await outcomes(disk, logs);
  // The log joined the journal with its second entry.
  assert.equal([lost, journal], [[1, 2], 'removed']);
});

test('a segment that ends inside a bad block has an unknown end, instead of failing to open', async () => {
  const { disk, logs, busy } = await afterPowerCut();
  const path = `${busy.directory}/00000000000000000001.seg`;
  const file = await disk.open(path, 'write');
  await file.truncate((await readSegmentStart(file)).mark.end.position);
  await file.close();
  disk.makeUnreadable(path, 1);
  assert.equal(await outcomes(disk, logs), ['unknown', 'complete', 'kept']);
  await acceptLoss(disk, busy.directory, LOG_UID, turn);
  const [lost, , journal] = await outcomes(disk, logs);
  assert.equal([lost, journal], [[1, 2], 'removed']);
});

for (const ending of ['replaced', 'purged']) {
  test(`a running node removes the journal once the log is ${ending}, and reports its age until then`, async () => {
    const { disk, quiet, frames } = await afterPowerCut();
    disk.corrupt(FILE, frames.at(-2).at + 100);
    const clock = { ms: 0 };
    const journal = journalOn(disk, clock);
    journal.keepEarlier(await replay(disk));
    const passMinute = async () => {
      for (let count = 0; count < 6; count++) {
        clock.ms += 10_000;
        journal.tick();
        await turn();
      }
    };
    await disk.makeDirectory('trash');
    const inTrash = quiet.folder.replace('logs', 'trash');
    await disk.rename(quiet.folder, inTrash);
    await passMinute();
    assert.equal([journal.state, journal.oldestCopyMs, await disk.exists(FILE)], ['retained', 60_000, true]);
    assert.match(journal.reason, `the end of ${quiet.folder} is unknown`);
    const states = await RaftStateJournal.open(disk);
    const logUid = Buffer.from('b'.repeat(32), 'hex');
    await states.put({ logUid, replicaId: 1, term: 1, vote: 1, state: 'removed' });
    await (ending === 'replaced' ? disk.makeDirectory(quiet.folder) : disk.removeTree(inTrash));
    await passMinute();
    assert.equal([journal.state, journal.oldestCopyMs, await disk.exists(FILE)], ['idle', 0, false]);
  });
}

test.run();
