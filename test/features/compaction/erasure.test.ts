// What a compacted log accepts when it is full, and what it reports before its records expire.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withTombstones } from '../../../src/features/compaction/tail/policy.ts';
import { replaceFile } from '../../../src/index/disk.ts';
import { COMPACTION } from '../../../src/replica/modules/compaction/compaction.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { LOG } from '../key-index/support.ts';
import { CompactedNode, EXPIRY_MS, RETAIN_MS } from './support.ts';

const test = suite('compaction: erasure');
const MIB = 1024 * 1024;
const LARGE = 'v'.repeat(50_000);
const LONG_KEY = 'k'.repeat(10_000);

/** Writes the records that `recordOf` returns until the log refuses one. */
async function writeUntilFull(node: CompactedNode, recordOf: (count: number) => string): Promise<void> {
  for (let count = 0; await isAccepted(node, recordOf(count)); count++) {
    assert.ok(count < 1_000, 'the log never becomes full');
    if (count % 20 === 0) await node.world.advance(50);
  }
}

function isAccepted(node: CompactedNode, ...records: string[]): Promise<boolean> {
  return node.write(...records).then(
    () => true,
    ({ code }) => {
      assert.is(code, 'STORAGE_FULL');
      return false;
    },
  );
}

const BOUNDS = {
  budget: async () => {
    const node = await CompactedNode.start({}, { maxBatchBytes: 65_536 });
    await node.keyed.use((logs) => logs.alter({ log: LOG }, { budgetBytes: MIB }));
    return node;
  },
  disk: async () => {
    const diskOptions = { totalBytes: 8 * MIB };
    const node = await CompactedNode.start({}, { reserveBytes: 200_000, maxBatchBytes: 65_536, diskOptions });
    await node.pass(2_000);
    return node;
  },
};

for (const [bound, start] of Object.entries(BOUNDS)) {
  test(`a log with a full ${bound} accepts only tombstones, whose pass makes room`, async () => {
    const node = await start();
    await writeUntilFull(node, (count) => `k${count}=${LARGE}`);
    await writeUntilFull(node, (count) => `small${count}=${'v'.repeat(1_000)}`);
    const key = 'k'.repeat(2_000);
    assert.is(await isAccepted(node, 'k0', `${key}=1`), false);
    assert.is(await isAccepted(node, 'k0', 'k1', 'k2', 'k3', 'k4', key), true);
    const batch = buildBatch([{ key, value: null }]);
    const once = { idempotencyKey: Buffer.from('once'), fingerprint: Buffer.alloc(16), batch };
    assert.is(await node.attempt((logs) => logs.appendOnce({ log: LOG }, [once])), 'ok');
    await node.pass(EXPIRY_MS + 30_000);
    assert.is((await node.table()).has('k0'), false);
    assert.is(await isAccepted(node, `new=${LARGE}`), true);
  });

  test(`tombstones of unknown keys neither overfill the ${bound} nor block an erasure`, async () => {
    const node = await start();
    await node.write(`${LONG_KEY}=1`);
    await writeUntilFull(node, (count) => `k${count}=${LARGE}`);
    await writeUntilFull(node, (count) => `unknown${count}`.padEnd(10_000, '.'));
    assert.is(await isAccepted(node, ...Array(1_000).fill('k0')), true);
    await writeUntilFull(node, () => LONG_KEY);
    await node.pass(EXPIRY_MS + 30_000);
    assert.equal([(await node.describe()).failure, (await node.table()).has('k0')], ['', false]);
  });
}

test('a log that is far above a lowered budget accepts tombstones', async () => {
  const node = await CompactedNode.start();
  for (let count = 0; count < 80; count++) await node.write(`k${count}=${LARGE}`);
  await node.keyed.use((logs) => logs.alter({ log: LOG }, { budgetBytes: MIB }));
  assert.equal([await isAccepted(node, 'k0=1'), await isAccepted(node, 'k0')], [false, true]);
});

test('an erasure starts again if a segment turns out to have both the value and retained records', async () => {
  const node = await CompactedNode.start();
  // The files of a takeover by release 0.7 could be like this.
  const { log } = node.keyed.replica();
  log.setMaxSegmentAge(100 * RETAIN_MS);
  log.completeSegment = () => {};
  await node.write('a=secret', 'a');
  await node.pass(RETAIN_MS - 5_000);
  await node.write('neighbor=1');
  await node.pass(20_000);
  node.keyed.replica().modules.stage(COMPACTION, { ...node.state, sharedEnd: 0, unconfirmedMs: 0 });
  await node.continueIn(node.world.restart());
  await node.pass(2_000);
  assert.ok(await node.isOnDisk('secret'));
  await node.pass(2 * EXPIRY_MS);
  assert.equal([await node.isOnDisk('secret'), await node.contents()], [false, 'neighbor=1*']);
});

test('records without a key are reported after their append, until a pass has deleted them', async () => {
  const node = await CompactedNode.start();
  const counts = async () => {
    const { keylessRetained, keylessExpired } = await node.describe();
    return [keylessRetained, keylessExpired];
  };
  await node.copy('=1', 'a=1');
  await node.pass(2_000);
  assert.equal(await counts(), [1, 0]);
  await node.copy('=2', '');
  await node.continueIn(node.world.crash());
  await node.pass(4_000);
  assert.equal(await counts(), [3, 0]);
  await node.pass(EXPIRY_MS);
  assert.equal(await counts(), [0, 3]);
});

test('a tombstone that has not expired by its deadline is reported', async () => {
  const node = await CompactedNode.start();
  await node.write('a=secret', 'a');
  await node.pass(2_000);
  // The append time is now old, but the node cannot be sure that this much time has passed.
  Object.defineProperty(node.world.node.context.clock, 'nowMs', {
    value: () => node.world.clock.wall + 2 * RETAIN_MS + 60_000,
    configurable: true,
  });
  await node.pass(2_000);
  assert.equal((await node.describe()).overdueNodes, [node.world.config.nodeName]);
  assert.equal([await node.contents(), node.events('erasure is overdue').length], ['a=secret a', 1]);
  delete node.world.node.context.clock.nowMs;
  await node.pass(2 * EXPIRY_MS);
  assert.equal([(await node.describe()).overdueNodes, await node.isOnDisk('secret')], [[], false]);
});

test('a replica in set-aside/ is reported from the first erasure until it is deleted', async () => {
  const node = await CompactedNode.start();
  const { disk } = node.world;
  const notes = { mine: LOG, other: `${LOG}-2` };
  await node.keyed.use(async () => {
    await disk.makeDirectory('set-aside');
    for (const [folder, log] of Object.entries(notes)) {
      await disk.makeDirectory(`set-aside/${folder}`);
      await replaceFile(disk, `set-aside/${folder}/set-aside.json`, Buffer.from(JSON.stringify({ log })));
    }
  });
  const reported = () =>
    node.world.features.compaction.stats().map((one) => [one.otherCopies, one.overdueNodes]);
  await node.write('a=1', 'a');
  await node.pass(2_000);
  assert.equal(reported(), [[[], []]]);
  await node.pass(EXPIRY_MS + 5_000);
  assert.equal(reported(), [[['set-aside/mine'], [node.world.config.nodeName]]]);
  await node.keyed.use(() => disk.removeTree('set-aside/mine'));
  await node.pass(15_000);
  assert.equal(reported(), [[[], []]]);
});

test('the list of waiting tombstones is bounded, and never postpones a deadline', () => {
  let spans = [];
  for (let end = 1; end <= 500; end++) spans = withTombstones(spans, end, end * end, 80);
  assert.equal([spans.length, spans.at(-1).end], [32, 500]);
  for (let end = 1; end <= 500; end++) assert.ok(spans.find((span) => span.end >= end).firstMs <= end * end);
});

test.run();
