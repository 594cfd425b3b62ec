// Runs each remedy that docs/reference/recovery.md gives for a single node, and counts the records that it leaves.
// The remedies for clusters and buckets have their own tests, which TESTS_OF_ROWS names.
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ErrorCode } from '../../src/client/client.ts';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import { readWriteJournal } from '../../src/segment/write-journal/contents.ts';
import { decodeCopy, endOfCopy, FRAME_HEAD_SIZE } from '../../src/segment/write-journal/format.ts';
import { batchCount, batchSize } from '../../src/wire/batch.ts';
import { BusyLogs } from '../crash/busy-logs.mjs';
import { cutPowerUnderLoad } from '../crash/journaled.ts';
import { withClient } from '../support/clients.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('faults/remedies');
const RECORDS = 2400;
const BATCH = 20;
const BLOCK = 4096;
const value = (offset) => `record ${offset};`.padEnd(1000, '.');

interface Fixture {
  dataDir: string;
  names: string[];
  backup?: string;
  count?: number;
}

/** A killed server with the log `orders` in three segments, a snapshot before its last batches, and a backup. */
let plain: Fixture;
/** A server that lost its power while its busy logs used the write journal. */
let busy: Fixture;

async function sidelog(...args) {
  const { code, stdout, stderr } = await run(args);
  assert.is(code, 0, stdout + stderr);
}

async function produce({ address }, from, to) {
  await withClient({ address }, async (client) => {
    await client.logs.ensure('orders', { segmentBytes: 1 << 20 });
    for (let first = from; first < to; first += BATCH) {
      const records = Array.from({ length: BATCH }, (_, i) => ({ value: value(first + i) }));
      await client.produce('orders', records);
    }
  });
}

test.before(async () => {
  let server = await serve();
  const { dataDir } = server;
  await produce(server, 0, RECORDS - 100);
  await server.end();
  server = await serve({ dataDir, ownProcess: true });
  await produce(server, RECORDS - 100, RECORDS);
  await server.end('SIGKILL');
  plain = { dataDir, backup: join(temporaryFolder(), 'backup'), names: ['orders'] };
  await sidelog('backup', plain.backup, '--data-dir', dataDir);
  if (process.platform !== 'linux') return;
  const logs = new BusyLogs(12);
  server = await serve({ ownProcess: true });
  await logs.create(server.port);
  await cutPowerUnderLoad(server, logs);
  busy = { dataDir: server.dataDir, names: logs.logs.map(({ name }) => name) };
  busy.count = (await afterStartup(copyOf(busy), busy)).records;
  assert.ok(busy.count >= logs.knownCount);
});

test.after(endAll);

function copyOf({ dataDir }) {
  const copy = join(temporaryFolder(), 'data');
  cpSync(dataDir, copy, { recursive: true, filter: (path) => !path.endsWith('/lock') });
  return copy;
}

function folderOf(dataDir, name) {
  const folders = readdirSync(join(dataDir, 'logs')).map((uid) => join(dataDir, 'logs', uid));
  return folders.find((folder) => readFileSync(join(folder, 'log.json'), 'utf8').includes(`"${name}"`));
}

function filesOf(dataDir, pattern) {
  const folder = folderOf(dataDir, 'orders');
  const names = readdirSync(folder, { recursive: true }).filter((name) => pattern.test(name));
  return names.sort().map((name) => join(folder, name));
}

const segments = (dataDir) => filesOf(dataDir, /\.seg$/);

function change(path, edit) {
  const bytes = readFileSync(path);
  edit(bytes);
  writeFileSync(path, bytes);
}

function flip(path, place) {
  change(path, (bytes) => {
    bytes[typeof place === 'number' ? place : bytes.indexOf(place)] ^= 1;
  });
}

const zeroHead = (path) => change(path, (bytes) => bytes.fill(0, 0, BLOCK));
const acceptLoss = (dataDir) => sidelog('verify', '--data-dir', dataDir, '--accept-loss');

/** Counts the readable records, as a consumer that skips the reported ranges. */
async function countRecords(client, name) {
  let count = 0;
  for (let next = 0; ;) {
    try {
      const { records, committedEnd, nextOffset } = await client.fetch(name, { from: { offset: next } });
      if (name === 'orders')
        for (const record of records) assert.is(String(record.value), value(record.offset));
      count += records.length;
      next = nextOffset;
      if (next >= committedEnd) return count;
    } catch (error) {
      if (error.code === ErrorCode.LOG_STOPPED) return count;
      if (error.code !== ErrorCode.DATA_LOSS) throw error;
      next = error.detail.range.committedEnd;
    }
  }
}

/** Starts a server. `writable` says whether every log accepts an append, which is tried only if `appends`. */
async function afterStartup(dataDir, { names }, appends = true) {
  const server = await serve({ dataDir });
  const result = await withClient({ address: server.address }, async (client) => {
    let records = 0;
    let writable = true;
    for (const name of names) {
      records += await countRecords(client, name);
      if (appends) writable &&= await client.produce(name, [{ value: 'more' }]).then(Boolean, () => false);
    }
    return appends ? { records, writable } : { records };
  });
  await server.end();
  return result;
}

/** Checks that the damage needs the operator, and returns the result of the remedy. */
async function afterRemedy(fixture, dataDir, remedy) {
  const trial = await afterStartup(copyOf({ dataDir }), fixture);
  assert.is(trial.writable, false, 'the damage has no effect');
  // The operator notices the damage after a startup.
  await afterStartup(dataDir, fixture, false);
  await remedy(dataDir);
  return afterStartup(dataDir, fixture);
}

const left = (records) => ({ records, writable: true });

test('records are corrupt: a consumer skips one batch, or a backup restores the segment', async () => {
  const dataDir = copyOf(plain);
  const [path] = segments(dataDir);
  flip(path, 'record 510;');
  assert.equal(await afterStartup(copyOf({ dataDir }), plain), left(RECORDS - BATCH));
  cpSync(segments(plain.backup)[0], path);
  assert.equal(await afterStartup(dataDir, plain), left(RECORDS));
});

test('entries after the newest snapshot are corrupt: accepting the loss costs their batch', async () => {
  const dataDir = copyOf(plain);
  const path = segments(dataDir).at(-1);
  change(path, (bytes) => {
    const at = bytes.indexOf(`record ${RECORDS - 60};`);
    bytes.fill(0, at - 60, at);
  });
  assert.equal(await afterRemedy(plain, dataDir, acceptLoss), left(RECORDS - BATCH));
});

test('an index, a snapshot, a sealed head and one copy of the votes need no remedy', async () => {
  const dataDir = copyOf(plain);
  flip(filesOf(dataDir, /\.idx$/)[0], 20);
  flip(filesOf(dataDir, /snapshot-\d+$/).at(-1), 20);
  zeroHead(segments(dataDir)[1]);
  zeroHead(join(dataDir, 'raft-state.a'));
  assert.equal(await afterStartup(dataDir, plain), left(RECORDS));
});

test('the end is unknown: accepting the loss keeps every intact batch, also after a gap', async () => {
  const dataDir = copyOf(plain);
  const path = segments(dataDir).at(-1);
  zeroHead(path);
  flip(path, `record ${RECORDS - 50};`);
  assert.equal(await afterRemedy(plain, dataDir, acceptLoss), left(RECORDS - BATCH));
});

test('segment files are missing: they are put back, or the loss is accepted', async () => {
  const dataDir = copyOf(plain);
  const path = segments(dataDir).at(-1);
  const lostCount = readFileSync(path, 'latin1').split('record ').length - 1;
  const aside = join(temporaryFolder(), 'aside');
  renameSync(path, aside);
  assert.equal(await afterRemedy(plain, copyOf({ dataDir }), acceptLoss), left(RECORDS - lostCount));
  assert.equal(await afterRemedy(plain, dataDir, () => renameSync(aside, path)), left(RECORDS));
});

test('log.json is corrupt: one bit is corrected, and more is restored from a backup', async () => {
  const dataDir = copyOf(plain);
  const path = join(folderOf(dataDir, 'orders'), 'log.json');
  flip(path, 'orders');
  assert.equal(await afterRemedy(plain, copyOf({ dataDir }), acceptLoss), left(RECORDS));
  writeFileSync(path, Buffer.alloc(100));
  const restore = () => cpSync(join(folderOf(plain.backup, 'orders'), 'log.json'), path);
  assert.equal(await afterRemedy(plain, dataDir, restore), left(RECORDS));
});

test('node.json is corrupt: the copy in a backup replaces it', async () => {
  const dataDir = copyOf(plain);
  writeFileSync(join(dataDir, 'node.json'), Buffer.alloc(100));
  assert.is((await run(['verify', '--data-dir', dataDir])).code, 1);
  cpSync(join(plain.backup, 'node.json.copy'), join(dataDir, 'node.json'));
  assert.equal(await afterStartup(dataDir, plain), left(RECORDS));
});

/** For each row of the manual's table: how it begins, and the test that runs its remedy. */
const TESTS_OF_ROWS = [
  ['An index, a snapshot', 'faults/remedies', 'need no remedy'],
  ['Records, on any number', 'raft/driver/borrowing', 'all replicas are damaged'],
  ['A minority of replicas', 'cluster/lost-files', 'a follower has lost'],
  ['A segment between others', 'raft/driver/borrowing', 'the replicas lack'],
  ['The oldest segments', 'cluster/lost-files', 'the oldest segment comes back'],
  ['Most replicas are lost', 'cluster/recover-replicas', 'a log continues from its one intact replica'],
  ['Most replicas of `$cluster`', 'cluster/recover-replicas', 'if the ends of $cluster are unknown'],
  ["A member's `node.json`", 'cluster/corrupt-metadata', 'a member with a corrupt node.json'],
  ['Records', 'faults/remedies', 'records are corrupt'],
  ['Entries after the newest snapshot', 'faults/remedies', 'entries after the newest snapshot'],
  ['The end is unknown', 'faults/remedies', 'the end is unknown'],
  ['The write journal', 'faults/remedies', 'of the write journal is corrupt'],
  ['A segment, a log', 'faults/remedies', 'is missing at one startup'],
  ['`log.json`', 'faults/remedies', 'log.json is corrupt'],
  ['`node.json`', 'faults/remedies', 'node.json is corrupt'],
  ['An unknown end', 'features/bucket/unknown-end', 'the remedy keeps the local records'],
  ['Records that the bucket has', 'features/bucket/repair', 'and its readers only retry'],
];

test('every row of the table has a test', () => {
  const [section] = readFileSync('docs/reference/recovery.md', 'utf8').split('## Restore one segment');
  const rows = [...section.matchAll(/^\| ([^*|][^|]*) \|/gm)].map((match) => match[1]).slice(1);
  assert.is(rows.length, TESTS_OF_ROWS.length);
  for (const [number, [start, file, title]] of TESTS_OF_ROWS.entries()) {
    assert.ok(rows[number].startsWith(start), rows[number]);
    const titles = readFileSync(`test/${file}.test.ts`, 'utf8').match(/^ *test\(.*$/gm);
    assert.match(titles.join('\n'), title);
  }
});

const hasJournal = () => skipUnless(busy !== undefined, 'the write journal needs Linux');
const journalFiles = (dataDir) => readdirSync(dataDir).filter((name) => name.startsWith('write-journal'));

function recordsIn({ bytes: frame }) {
  let count = 0;
  for (let at = FRAME_HEAD_SIZE; at < frame.length; at = endOfCopy(frame, at)) {
    const { bytes } = decodeCopy(frame, at);
    for (let batch = 0; batch < bytes.length; batch += batchSize(bytes, batch))
      count += batchCount(bytes, batch);
  }
  return count;
}

for (const [what, place] of [
  ['a frame', -10],
  ['the last frame', -1],
]) {
  test(`${what} of the write journal is corrupt: accepting the loss costs only its records`, async () => {
    if (!hasJournal()) return;
    const dataDir = copyOf(busy);
    const frame = (await readWriteJournal(new NodeDisk(dataDir, 'heap'))).frames.at(place);
    const paths = journalFiles(dataDir).map((name) => join(dataDir, name));
    const path = paths.find((one) => readFileSync(one).includes(frame.bytes));
    change(path, (bytes) => bytes.fill(0, frame.at, frame.at + BLOCK));
    await afterStartup(dataDir, busy, false);
    await acceptLoss(dataDir);
    assert.equal(journalFiles(dataDir), []);
    const { records, writable } = await afterStartup(dataDir, busy);
    // A log that has synced its own segment since has not lost its part of the frame.
    assert.ok(
      records >= busy.count - recordsIn(frame) && records <= busy.count,
      `${records} of ${busy.count}`,
    );
    assert.ok(writable);
  });
}

for (const what of ['a file of the write journal', "a log's folder"]) {
  test(`${what} is missing at one startup: putting it back loses nothing`, async () => {
    if (!hasJournal()) return;
    const dataDir = copyOf(busy);
    const path = what.includes('journal') ? join(dataDir, 'write-journal.a') : folderOf(dataDir, 'busy-0');
    const aside = join(dirname(dataDir), 'aside');
    renameSync(path, aside);
    assert.equal(await afterRemedy(busy, dataDir, () => renameSync(aside, path)), left(busy.count));
    assert.equal(journalFiles(dataDir), []);
  });
}

test('a folder is lost: accepting the loss keeps the other logs, and removes the write journal', async () => {
  if (!hasJournal()) return;
  const dataDir = copyOf(busy);
  const others = { names: busy.names.slice(1) };
  const expected = await afterStartup(copyOf(busy), others);
  rmSync(folderOf(dataDir, busy.names[0]), { recursive: true });
  await acceptLoss(dataDir);
  assert.equal(journalFiles(dataDir), []);
  assert.equal(await afterStartup(dataDir, others), expected);
});

test.run();
