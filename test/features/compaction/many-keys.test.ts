// Logs whose keys do not fit into compaction's table, and the temporary file for those keys.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { RoomFor } from '../../../src/replica/context.ts';
import type { DiskOperation } from '../../support/sim-disk.ts';
import { CompactedNode, EXPIRY_MS } from './support.ts';

const test = suite('compaction: many keys');
const SPILL = /spill\.tmp$/;
const keyOf = (i: number): string => `customer-${String(i).padStart(20, '0')}`;

/** Every key but the first ends with the value `new`, and the first one is deleted. */
async function filled(keys: number, tableBytes = 4_096): Promise<CompactedNode> {
  const node = await CompactedNode.start({ tableBytes });
  for (const value of ['old', 'new'])
    await node.write(...Array.from({ length: keys }, (_, i) => `${keyOf(i)}=${value}`));
  await node.write(keyOf(0));
  return node;
}

async function expectCompacted(node: CompactedNode, keys: number): Promise<void> {
  const expected = Array.from({ length: keys - 1 }, (_, i) => `${keyOf(i + 1)}=new*`);
  assert.ok((await node.contents()) === expected.join(' '), 'the log has exactly the live records');
  assert.is((await node.describe()).liveKeys, keys - 1);
  assert.equal(node.events('compaction stopped'), []);
  assert.not.ok([...node.world.disk.openFiles].some(({ path }) => SPILL.test(path)));
}

/** Calls `act` before the `nth` such call on a temporary file. Returns a function that counts those calls. */
function onSpill(
  node: CompactedNode,
  call: string,
  nth: number,
  act: (at: DiskOperation) => void,
): () => number {
  let count = 0;
  node.world.disk.onOperation = (operation) => {
    if (operation.call === call && SPILL.test(operation.path) && ++count === nth) act(operation);
  };
  return () => count;
}

test('ten times the keys cost less than twenty times the reads', async () => {
  const readBytes = async (keys: number): Promise<number> => {
    const node = await filled(keys, 1 << 14);
    let bytes = 0;
    node.world.disk.onOperation = ({ call, length }) => {
      if (call === 'read') bytes += length;
    };
    await node.pass(EXPIRY_MS + 10_000);
    node.world.disk.onOperation = null;
    await expectCompacted(node, keys);
    return bytes;
  };
  const [few, many] = [await readBytes(1_000), await readBytes(10_000)];
  assert.ok(many < 20 * few, `${few} and ${many} bytes`);
});

test('the count is the same whether or not the keys fit', async () => {
  const countWith = async (tableBytes: number): Promise<number[]> => {
    // The batches and the reads are small, so the small table fills early in the first read.
    const node = await CompactedNode.start({ tableBytes, windowBytes: 4_096 });
    for (let batch = 0; batch < 40; batch++)
      await node.write(...Array.from({ length: 250 }, (_, i) => `${keyOf((batch * 250 + i) % 7_000)}=value`));
    await node.pass(15_000);
    const { liveKeys, liveBytes, garbageBytes } = await node.describe();
    return [liveKeys, liveBytes, garbageBytes];
  };
  const fitting = await countWith(1 << 22);
  assert.ok(
    fitting.every((figure) => figure > 0),
    String(fitting),
  );
  assert.equal(await countWith(1 << 14), fitting);
});

test('a partition that is too large is divided again', async () => {
  const node = await filled(4_000, 1_024);
  let depth = 0;
  node.world.disk.onOperation = () => {
    depth = Math.max(depth, [...node.world.disk.openFiles].filter(({ path }) => SPILL.test(path)).length);
  };
  await node.pass(EXPIRY_MS + 10_000);
  assert.ok(depth >= 2, `${depth} files at once`);
  await expectCompacted(node, 4_000);
});

for (const [call, code, nth] of [
  ['open', 'EMFILE', 1],
  ['unlink', 'EIO', 2],
  ['write', 'ENOSPC', 20],
  ['read', 'EIO', 30],
] as const) {
  test(`a pass keeps every key after ${code} in a call of ${call} on the file`, async () => {
    const node = await filled(500);
    const calls = onSpill(node, call, nth, ({ number }) => node.world.disk.failAt(number, code));
    await node.pass(EXPIRY_MS + 10_000);
    assert.ok(calls() >= nth);
    await expectCompacted(node, 500);
  });
}

test('a pass keeps every key if the file returns other bytes', async () => {
  const node = await filled(500);
  let corrupted = 0;
  const { disk } = node.world;
  const open = disk.open.bind(disk);
  disk.open = async (path, mode) => {
    const file = await open(path, mode);
    const read = file.read.bind(file);
    if (!SPILL.test(path)) return file;
    file.read = async (target, ...range) => {
      const size = await read(target, ...range);
      // This byte belongs to the place of a partition's first record.
      if (++corrupted > 10) target[31]! ^= 1;
      return size;
    };
    return file;
  };
  await node.pass(EXPIRY_MS + 10_000);
  assert.ok(corrupted > 10);
  await expectCompacted(node, 500);
});

test('the name of the file is durably removed before the first key is written', async () => {
  const node = await filled(500);
  const { disk } = node.world;
  const path = `${node.keyed.replica().log.directory}/keys/spill.tmp`;
  const found: Promise<boolean>[] = [];
  onSpill(node, 'write', 1, () => found.push(disk.after({ names: 'none', keep: 'all' }).exists(path)));
  await node.pass(EXPIRY_MS + 10_000);
  assert.equal(await Promise.all(found), [false]);
  assert.not.ok(await disk.exists(path));
});

test('a disk without room for records gets no file', async () => {
  const node = await filled(500);
  const { space } = node.keyed.replica().context;
  const admits = space.admits.bind(space);
  space.admits = (purpose, bytes) => purpose !== RoomFor.RECORDS && admits(purpose, bytes);
  const opens = onSpill(node, 'open', 0, () => {});
  await node.pass(EXPIRY_MS + 10_000);
  assert.is(opens(), 0);
  await expectCompacted(node, 500);
});

test.run();
