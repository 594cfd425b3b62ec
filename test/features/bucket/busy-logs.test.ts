// An upload is completed although logs are trimmed or deleted meanwhile. If such a change abandoned it, a node with many
// busy logs would never compact its bucket.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LogReader } from '../../../src/features/bucket/local/log-reader.ts';
import { BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { DiskError } from '../../../src/index/disk.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { append, roll, trim, valuesOf } from '../../sim/bucket/calls.ts';
import type { Life } from '../../sim/bucket/host.ts';
import { LOG, Story } from '../../sim/bucket/story.ts';
import { testSeed } from '../../support/prng.ts';

const test = suite('bucket/busy-logs');
const SEED = testSeed('bucket/busy-logs');

async function replaceRecord(story: Story, life: Life, value: string): Promise<void> {
  roll(life, 'busy');
  await story.finish(append(life, 'busy', value));
  trim(life, 'busy', 1);
  await story.stage.pass(3);
}

/** Runs `change` while a base is being planned, and checks that this base is written. Returns a successor. */
async function duringBase(story: Story, change: (life: Life) => Promise<unknown>): Promise<Life> {
  story.limits = { ...BUCKET_LIMITS, baseBytes: 50_000 };
  const host = story.newHost();
  const life = await story.start(host);
  for (const log of ['idle', 'busy']) await story.finish(life.logs.create(log, DEFAULT_SETTINGS));
  const { uid } = await story.finish(append(life, 'idle', 'value'));
  for (const value of ['a', 'b']) await replaceRecord(story, life, value);

  const list = host.disk.list.bind(host.disk);
  const stalled: (() => void)[] = [];
  host.disk.list = async (path) => {
    if (path.includes(uid)) await new Promise<void>((resume) => stalled.push(resume));
    return list(path);
  };
  await story.finish(append(life, LOG, '.'.repeat(60_000)));
  await story.stage.pass(1);
  const { lastPack, lastBase } = life.owner!.status;
  assert.ok(stalled.length > 0 && lastBase < lastPack, 'the base waits for the disk');
  await change(life);
  host.disk.list = list;
  for (const resume of stalled) resume();
  await story.stage.pass(5);
  assert.is(life.owner!.status.lastBase, lastPack);

  const busy = life.node.directory.find('busy')?.here?.replica;
  assert.is(busy?.log.firstOffset, busy?.logStart, 'trimmed segments are deleted after the base');
  host.kill();
  return story.start();
}

test('a log is trimmed while a base is being planned', async () => {
  const story = new Story(SEED);
  const successor = await duringBase(story, async (life) => {
    for (const value of ['c', 'd']) await replaceRecord(story, life, value);
  });
  assert.equal(await story.finish(valuesOf(successor, 'busy')), ['d']);
});

test('a log is deleted while a base is being planned', async () => {
  const story = new Story(SEED);
  const successor = await duringBase(story, ({ logs }) => story.finish(logs.delete({ log: 'busy' })));
  assert.is(successor.node.directory.find('busy'), null);
  assert.equal(await story.finish(valuesOf(successor, 'idle')), ['value']);
});

test('a log is deleted while its entries are being read for a pack', async () => {
  const story = new Story(SEED);
  const host = story.newHost();
  const life = await story.start(host, 'disk');
  await story.finish(life.logs.create('busy', DEFAULT_SETTINGS));
  const { uid } = await story.finish(append(life, 'busy', 'a'));
  await story.stage.pass(3);
  const { lastPack } = life.owner!.status;
  const open = host.disk.open.bind(host.disk);
  host.disk.open = async (path, mode) => {
    if (!path.includes(uid) || mode !== 'read') return open(path, mode);
    host.disk.open = open;
    await life.logs.delete({ log: 'busy' });
    return open(path, mode);
  };
  await story.finish(append(life, 'busy', 'b'));
  await story.stage.pass(5);
  assert.is(life.owner!.status.lastPack, lastPack + 2, 'one pack has the record, and one has the deletion');
  host.kill();
  assert.is((await story.start()).node.directory.find('busy'), null);
});

async function busyOwner() {
  const story = new Story(SEED);
  const host = story.newHost();
  const life = await story.start(host, 'disk');
  await story.finish(life.logs.create('busy', DEFAULT_SETTINGS));
  const { uid } = await story.finish(append(life, 'busy', 'a'));
  await story.stage.pass(3);
  const errors: string[] = [];
  host.onLogged = (level, event) => void (level === 'error' && errors.push(event));
  const isUploadRead = (path: string, mode: string) => path.includes(uid) && mode === 'read';
  return { story, host, life, errors, isUploadRead };
}

test('trims that overtake several uploads in a row are not reported as a disk error', async () => {
  const { story, host, life, errors, isUploadRead } = await busyOwner();
  // An upload holds no files while the bucket's requests fail.
  life.node.context.offsite.neededFromIndex = () => Infinity;
  const open = host.disk.open.bind(host.disk);
  const stalled: (() => void)[] = [];
  host.disk.open = async (path, mode) => {
    if (isUploadRead(path, mode)) await new Promise<void>((resume) => stalled.push(resume));
    return open(path, mode);
  };
  for (let round = 0; round < 10; round++) {
    for (const value of ['b', 'c', 'd']) await replaceRecord(story, life, value);
    for (const resume of stalled.splice(0)) resume();
  }
  host.disk.open = open;
  for (const resume of stalled) resume();
  await story.stage.pass(60);
  assert.not.ok(errors.includes('logs cannot be shipped'));
  host.kill();
  assert.equal(await story.finish(valuesOf(await story.start(), 'busy')), ['d']);
});

test('uploads that trims have overtaken do not use up the retries for a deleted log', async () => {
  const { story, host, life, isUploadRead } = await busyOwner();
  const events: string[] = [];
  host.onLogged = (_level, event) => void events.push(event);
  life.node.context.offsite.neededFromIndex = () => Infinity;
  const open = host.disk.open.bind(host.disk);
  const stalled: (() => void)[] = [];
  host.disk.open = async (path, mode) => {
    if (isUploadRead(path, mode)) await new Promise<void>((resume) => stalled.push(resume));
    return open(path, mode);
  };
  for (let round = 0; round < 14; round++) {
    for (const resume of stalled.splice(0)) resume();
    for (const value of ['b', 'c', 'd']) await replaceRecord(story, life, value);
  }
  await story.finish(life.logs.delete({ log: 'busy' }));
  host.disk.open = open;
  for (const resume of stalled) resume();
  await story.stage.pass(60);
  assert.not.ok(events.includes('deleted log is not kept in the bucket'));
});

/** Creates and deletes ten logs. The upload of each one waits until the trash is due to remove it. */
async function uploadTemporaryLogs(hasHolds: boolean) {
  const story = new Story(SEED);
  story.trashKeepMs = 0;
  const host = story.newHost();
  const life = await story.start(host, 'disk');
  const errors: string[] = [];
  host.onLogged = (level, event) => void (level === 'error' && errors.push(event));
  const { offsite } = life.node.context;
  if (!hasHolds) offsite.neededFromIndex = () => Infinity;
  const firstPack = life.owner!.status.lastPack;
  let resumePrevious = (): void => {};
  for (let round = 0; round < 10; round++) {
    const log = `temporary-${round}`;
    const uid = await story.finish(life.logs.create(log, DEFAULT_SETTINGS));
    const { reader } = offsite.logs.get(uid.toString('hex'));
    const resume = resumePrevious;
    const resumed = new Promise<void>((resolve) => (resumePrevious = resolve));
    const read = reader.readOrSkip.bind(reader);
    reader.readOrSkip = (...range) => resumed.then(() => read(...range));
    await story.finish(append(life, log, 'value'));
    resume();
    await story.stage.pass(20);
    await story.finish(life.logs.delete({ log }));
    await story.stage.pass(5);
  }
  const packs = life.owner!.status.lastPack - firstPack;
  resumePrevious();
  await story.stage.pass(60);
  assert.equal(await story.finish(host.disk.list('trash')), [], 'the trash is emptied after the upload');
  return { packs, errors };
}

test('uploads complete although the trash expires a log of each one', async () => {
  const { packs, errors } = await uploadTemporaryLogs(true);
  assert.ok(packs >= 9, `${packs} packs`);
  assert.equal(errors, []);
});

test('logs that leave the trash during several uploads in a row are not reported as a disk error', async () => {
  assert.equal((await uploadTemporaryLogs(false)).errors, []);
});

test('a log that stays unreadable is reported', async () => {
  const { story, host, life, errors, isUploadRead } = await busyOwner();
  const open = host.disk.open.bind(host.disk);
  host.disk.open = (path, mode) =>
    isUploadRead(path, mode) ? Promise.reject(new DiskError('EIO', 'open', path)) : open(path, mode);
  for (const value of ['b', 'c', 'd']) await replaceRecord(story, life, value);
  await story.stage.pass(10);
  assert.equal(errors, ['logs cannot be shipped']);
});

for (const [unreadable, code] of [
  ['busy', 'EIO'],
  ['idle', 'EIO'],
  ['idle', 'ENOENT'],
] as const) {
  test(`${code} in the ${unreadable} log is reported although a trim accompanies every upload`, async () => {
    const { story, host, life, errors } = await busyOwner();
    if (unreadable === 'idle') await story.finish(life.logs.create('idle', DEFAULT_SETTINGS));
    const { uid } = await story.finish(append(life, unreadable, 'value'));
    life.node.context.offsite.neededFromIndex = () => Infinity;
    const open = host.disk.open.bind(host.disk);
    const stalled: (() => void)[] = [];
    host.disk.open = async (path, mode) => {
      if (!path.includes(uid) || !path.endsWith('.seg') || mode !== 'read') return open(path, mode);
      await new Promise<void>((resume) => stalled.push(resume));
      throw new DiskError(code, 'open', path);
    };
    await story.finish(append(life, unreadable, 'value'));
    for (let round = 0; round < 8; round++) {
      for (const value of ['b', 'c', 'd']) await replaceRecord(story, life, value);
      for (const resume of stalled.splice(0)) resume();
    }
    assert.ok(errors.includes('logs cannot be shipped'));
  });
}

test('a reader continues after the segment that it has finished is trimmed', async () => {
  const story = new Story(SEED);
  const host = story.newHost();
  const life = await story.start(host);
  await story.finish(life.logs.create('busy', DEFAULT_SETTINGS));
  const { uid } = await story.finish(append(life, 'busy', 'a'));
  const { log } = life.node.directory.find('busy')!.here!.replica!;
  const reader = new LogReader(host.disk, uid);
  const end = await story.finish(reader.seek(log.lastIndex));
  await replaceRecord(story, life, 'b');
  assert.is(log.firstIndex, end.index + 1);
  const { part } = await story.finish(reader.read(end.index, log.lastIndex, 65_536));
  assert.equal([part.from, part.to.index], [end, log.lastIndex]);
});

test.run();
