// The scrubber of a single node, on a simulated disk and simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { LogSlot } from '../../src/node/logs/opener.ts';
import { checkSnapshots } from '../../src/replica/snapshot-check.ts';
import { decodeHead, MARK_POSITIONS, SEGMENT_HEAD_SIZE, segmentFirstIndex } from '../../src/segment/head.ts';
import { sized, World, type WorldOptions } from '../replica/support.ts';

const test = suite('node/scrub');
const KIB = 1024;
const RECORD = 50 * KIB;

const start = (options: WorldOptions = {}): Promise<World> =>
  World.start({ createDefault: false, ...options });
const slotOf = (world: World, log: string): LogSlot => world.node.directory.find(log)!.here!;
const count = (world: World, name: string): number =>
  world.events.filter(({ event }) => event === name).length;

function filesOf(world: World, log: string, pattern: RegExp): string[] {
  const { directory } = slotOf(world, log);
  const paths = world.disk.media.files().map(([path]) => path);
  return paths.filter((path) => path.startsWith(directory) && pattern.test(path)).sort();
}
const segmentsOf = (world: World, log: string): string[] => filesOf(world, log, /\.seg$/);
const snapshotsOf = (world: World, log: string): string[] => filesOf(world, log, /snapshot-\d+$/);

/** Creates the log unless it exists. A segment has about 20 of these records. */
async function fill(world: World, log: string, records: number, size = RECORD): Promise<void> {
  const client = await world.connect();
  await client.createLog(log);
  for (let i = 0; i < records; i++) assert.is((await client.produce(log, sized(size))).code, 'OK');
}

/** Returns the seconds that have passed until `holds` was true. */
async function within(world: World, seconds: number, holds: () => boolean): Promise<number> {
  let passed = 0;
  for (; passed < seconds && !holds(); passed++) await world.advance(1000);
  assert.ok(holds(), `not true within ${seconds} s: ${holds}`);
  return passed;
}

const firstPass = (world: World, seconds = 60): Promise<number> =>
  within(world, seconds, () => world.node.scrub.hasCompleted);

function isIntact(world: World, path: string): boolean {
  if (world.disk.unreadableBlocks(path).length > 0) return false;
  const firstIndex = segmentFirstIndex(path.slice(path.lastIndexOf('/') + 1));
  const { head, slotLost } = decodeHead(world.disk.contents(path), SEGMENT_HEAD_SIZE, firstIndex);
  return head !== null && !slotLost;
}

test('a pass ends although a log grows faster than it is read', async () => {
  const world = await start();
  await fill(world, 'busy', 1);
  for (let second = 0; second < 90 && !world.node.scrub.hasCompleted; second++) {
    await fill(world, 'busy', 1, 700 * KIB);
    await world.advance(1000);
  }
  assert.ok(world.node.scrub.hasCompleted);
});

test('a small log is checked again while the pass over a large one continues', async () => {
  const world = await start();
  await fill(world, 'large', 50, 700 * KIB);
  await fill(world, 'small', 5);
  await world.advance(20_000);
  world.disk.corrupt(segmentsOf(world, 'small')[0]!, 2 * RECORD);
  await within(world, 15, () => count(world, 'damage found') === 1);
  assert.not.ok(world.node.scrub.hasCompleted);
});

test('damage that background work finds is reported once, although no client has read it', async () => {
  const world = await start();
  await fill(world, 'a', 5);
  await firstPass(world);
  world.disk.corrupt(segmentsOf(world, 'a')[0]!, 2.5 * RECORD);
  const { log } = slotOf(world, 'a').replica!;
  const finding = log.check(log.durableIndex, () => true).catch((error) => error.code);
  await world.settle();
  assert.is(await finding, 'DATA_LOSS');
  await within(world, 2, () => count(world, 'damage found') > 0);
  await world.advance(60_000);
  assert.equal([count(world, 'damage found'), world.node.counters.damageFound], [1, 1]);
});

test('damage in the active segment is found although the batch is cached, and is reported once', async () => {
  const world = await start();
  await fill(world, 'a', 5);
  world.disk.corrupt(segmentsOf(world, 'a')[0]!, 2.5 * RECORD);
  await world.advance(60_000);
  const { damage } = slotOf(world, 'a').replica!.log;
  assert.equal(
    damage.map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]),
    [[2, 2]],
  );
  assert.is(count(world, 'damage found'), 1);
});

test('the scrubber keeps its rate, and checks several small logs in a second', async () => {
  const large = await start();
  await fill(large, 'a', 15, 700 * KIB);
  const seconds = (await firstPass(large)) - 10;
  assert.ok(seconds >= 18 && seconds <= 24, `10.3 MiB took ${seconds} s`);
  const small = await start();
  for (let i = 0; i < 40; i++) await fill(small, `log-${i}`, 1, 100);
  await firstPass(small, 10 + 10);
});

test('the scrubber reuses its buffer, so that its node counts as idle and releases memory', async () => {
  const world = await start();
  for (const log of ['a', 'b', 'c']) await fill(world, log, 8, 500 * KIB);
  const { allocUnsafe } = Buffer;
  let allocatedBytes = 0;
  Buffer.allocUnsafe = (size) => {
    allocatedBytes += size;
    return allocUnsafe(size);
  };
  await firstPass(world).finally(() => {
    Buffer.allocUnsafe = allocUnsafe;
  });
  // A full collection may free the buffer a few times.
  assert.ok(allocatedBytes < 8192 * KIB, `${allocatedBytes} bytes`);
});

test('a node with more data than its rate covers in a week reads faster', async () => {
  // At one byte a second, a week covers 0.6 MB.
  const world = await start({ scrubBytes: 1 });
  await fill(world, 'a', 1200, 5000);
  await world.advance(20_000);
  const { cursors } = world.node.scrub.store().pass!;
  const cursor = () => world.node.scrub.store().pass!.cursors[Object.keys(cursors)[0]!]!;
  const before = cursor().end.position;
  for (let i = 0; i < 500; i++) await world.advance(4000);
  const days = 6_000_000 / ((cursor().end.position - before) / 2000) / 86_400;
  assert.ok(days > 3 && days < 7, `a pass takes ${days} days`);
});

const CLOSED_DAMAGE: Record<string, (world: World) => void> = {
  'a sealed segment': (world) => world.disk.corrupt(segmentsOf(world, 'bad')[0]!, 2.5 * RECORD),
  'the newest segment': (world) => world.disk.corrupt(segmentsOf(world, 'bad').at(-1)!, 1.5 * RECORD),
  'an unreadable block': (world) => world.disk.makeUnreadable(segmentsOf(world, 'bad')[0]!, 30),
  'a head': (world) => world.disk.corrupt(segmentsOf(world, 'bad')[1]!, 40),
  'a snapshot': (world) => world.disk.corrupt(snapshotsOf(world, 'bad')[0]!, 40),
};

for (const [what, damage] of Object.entries(CLOSED_DAMAGE)) {
  test(`of two closed logs, only the one with damage in ${what} is opened`, async () => {
    const before = await start();
    for (const log of ['good', 'bad']) await fill(before, log, 30);
    const world = await before.restart();
    damage(world);
    await firstPass(world);
    assert.is(world.node.counters.damageFound, 1);
    assert.is(world.node.counters.logsOpened, 1);
    assert.is.not(slotOf(world, 'bad').replica, null);
  });
}

const HEAD_DAMAGE: Record<string, (world: World, path: string) => void> = {
  'a flipped bit': ({ disk }, path) => disk.corrupt(path, 50),
  'one bad slot': ({ disk }, path) => disk.corrupt(path, MARK_POSITIONS[0] + 20),
  zeros: ({ disk }, path) => disk.zeroBlock(path, 0),
  'an unreadable block': ({ disk }, path) => disk.makeUnreadable(path, 0),
};

for (const [what, damage] of Object.entries(HEAD_DAMAGE)) {
  test(`all heads of an open, trimmed log are rewritten from memory after ${what}`, async () => {
    const world = await start();
    await fill(world, 'a', 70);
    await (await world.connect()).trim('a', 25);
    await world.advance(5000);
    const paths = segmentsOf(world, 'a');
    const fixedParts = () => paths.map((path) => world.disk.contents(path).toString('hex', 0, 512));
    const before = fixedParts();
    for (const path of paths) damage(world, path);
    await firstPass(world);
    assert.is(count(world, 'segment head rewritten'), 3);
    assert.equal(fixedParts(), before);
    const after = await world.crash({ keep: 'none' });
    assert.ok(paths.every((path) => isIntact(after, path)));
    assert.is((await (await after.connect()).produce('a', sized(10))).value!.baseOffset, 70);
    assert.is(after.node.counters.damageFound, 0);
  });
}

async function reopenedAfter(damage: (world: World, paths: string[]) => void, trimTo = 0) {
  const before = await start();
  await fill(before, 'a', 70);
  await (await before.connect()).trim('a', trimTo);
  await before.advance(5000);
  const world = await before.restart();
  const paths = segmentsOf(world, 'a');
  damage(world, paths);
  await (await world.connect()).fetch('a');
  return { world, paths, log: slotOf(world, 'a').replica!.log };
}

test('opening a log rewrites adjacent zeroed heads, and the fixed part of the newest head', async () => {
  const { world, paths, log } = await reopenedAfter(({ disk }, paths) => {
    for (const path of paths.slice(0, -1)) disk.zeroBlock(path, 0);
    disk.corrupt(paths.at(-1)!, 50);
  });
  assert.equal(log.damage, []);
  assert.is(log.nextOffset, 70);
  assert.is(count(world, 'segment head rewritten'), paths.length);
});

/** Each returns the file that must stay as it is. */
const UNKNOWN_HEADS: Record<string, (world: World, paths: string[]) => string> = {
  'the first head of a trimmed log': (_, paths) => paths[0]!,
  'the newest head, whose end is unknown': (_, paths) => paths.at(-1)!,
  'a head before a missing segment': ({ disk }, paths) => {
    disk.vanish(paths[1]!);
    return paths[0]!;
  },
};

for (const [what, choose] of Object.entries(UNKNOWN_HEADS)) {
  test(`neither opening nor the scrubber guesses ${what}`, async () => {
    let path = '';
    const zero = (world: World, paths: string[]): void => {
      path = choose(world, paths);
      world.disk.zeroBlock(path, 0);
    };
    const { world, log } = await reopenedAfter(zero, what.includes('trimmed') ? 25 : 0);
    await world.advance(30_000);
    assert.equal(world.disk.contents(path).subarray(0, SEGMENT_HEAD_SIZE), Buffer.alloc(SEGMENT_HEAD_SIZE));
    assert.ok(log.damage.some(({ file }) => file === path));
  });
}

const FILE_DAMAGE: Record<string, (world: World, path: string) => void> = {
  corrupt: ({ disk }, path) => disk.corrupt(path, 40),
  unreadable: ({ disk }, path) => disk.makeUnreadable(path, 0),
};

for (const [what, damage] of Object.entries(FILE_DAMAGE)) {
  for (const which of [[0], [1], [0, 1]]) {
    test(`${what} snapshots ${which} and log.json of a trimmed log are replaced from memory`, async () => {
      const world = await start();
      await fill(world, 'a', 50);
      await (await world.connect()).trim('a', 25);
      await world.advance(5000);
      const { directory, replica } = slotOf(world, 'a');
      const snapshots = snapshotsOf(world, 'a');
      for (const path of [`${directory}/log.json`, ...which.map((i) => snapshots[i]!)]) damage(world, path);
      await world.advance(15_000);
      assert.is(world.node.counters.damageFound, 1 + which.length);
      const after = await world.crash({ keep: 'none' });
      assert.is(snapshotsOf(after, 'a').length, 2);
      assert.equal((await checkSnapshots(after.disk, replica!.log.directory)).damaged, []);
      assert.is((await (await after.connect()).produce('a', sized(10))).value!.baseOffset, 50);
    });
  }
}

test('a state that has skipped damaged entries does not replace a snapshot', async () => {
  const before = await start();
  await fill(before, 'a', 5);
  const world = await before.restart();
  world.disk.corrupt(snapshotsOf(world, 'a')[0]!, 40);
  const path = segmentsOf(world, 'a')[0]!;
  world.disk.corrupt(path, SEGMENT_HEAD_SIZE + 20);
  await world.advance(30_000);
  assert.is.not(slotOf(world, 'a').replica!.condition.stateReads, 0);
  assert.equal(snapshotsOf(world, 'a'), []);
});

test('a pass continues after a restart, and its age is kept', async () => {
  const before = await start();
  await fill(before, 'a', 30, 700 * KIB);
  await before.advance(40_000);
  assert.not.ok(before.node.scrub.hasCompleted);
  const world = await before.restart();
  assert.ok(world.node.scrub.ageMs >= 40_000);
  // A new pass would take 41 s after the pause.
  await firstPass(world, 10 + 20);
  await world.advance(3000);
  const { scrub } = (await world.restart()).node;
  assert.ok(scrub.hasCompleted && scrub.ageMs >= 3000 && scrub.ageMs < 5000, `${scrub.ageMs}`);
});

test('a pass in which a log cannot be checked does not count as complete', async () => {
  const world = await start();
  await fill(world, 'a', 1);
  const { directory } = slotOf(world, 'a');
  world.disk.fail(({ call, path }) => (call === 'list' && path.startsWith(directory) ? 'EIO' : null));
  await world.advance(30_000);
  assert.ok(count(world, 'scrub failed') > 0);
  assert.not.ok(world.node.scrub.hasCompleted);
});

test.run();
