// When the table start moves, what that costs, and what a reader gets from there.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Prng, testSeed } from '../../support/prng.ts';
import { LOG } from '../key-index/support.ts';
import { CompactedNode, EXPIRY_MS } from './support.ts';

const test = suite('compaction: table start');
const SEED = testSeed('compaction: table start');
const LIMITS = { moveRecordsMin: 100, windowBytes: 4_096 };
const DAY_MS = 86_400_000;
const KEYS = 100;

async function startWithKeys(): Promise<CompactedNode> {
  const node = await CompactedNode.start(LIMITS);
  await node.keyed.use((logs) => logs.alter({ log: LOG }, { retainMs: DAY_MS }));
  await node.write(...Array.from({ length: KEYS }, (_, number) => `${keyOf(number)}=0000`));
  return node;
}

const keyOf = (number: number): string => `k${String(number).padStart(3, '0')}`;

/** Writes 20 records of the same size per second, and resolves with the most that a new reader had to read. */
async function update(node: CompactedNode, count: number, drawKey: () => number): Promise<number> {
  let readMax = 0;
  for (let at = 1_000; at < 1_000 + count; at += 20) {
    await node.write(...Array.from({ length: 20 }, () => `${keyOf(drawKey())}=${at}`));
    await node.pass(1_000);
    readMax = Math.max(readMax, node.keyed.replica().committedEnd - (await tableStartOf(node)));
  }
  return readMax;
}

async function tableStartOf(node: CompactedNode): Promise<number> {
  return (await node.describe()).tableStart!;
}

async function requireSameTable(node: CompactedNode): Promise<void> {
  const sorted = async (from: number) => [...(await node.table(from))].sort();
  assert.equal(await sorted(await tableStartOf(node)), await sorted(0));
}

for (const [name, hotKeys] of [
  ['all keys', KEYS],
  ['a third of the keys', 33],
  ['one key', 1],
] as const) {
  test(`if ${name} change, a reader reads at most seven records per key, for at most a fifth more writes`, async () => {
    const prng = new Prng(SEED);
    const node = await startWithKeys();
    const readMax = await update(node, 3_000, () => prng.next(hotKeys));
    const records = await node.records();
    assert.ok(readMax <= 7 * KEYS, `a reader had to read ${readMax} records`);
    assert.is(records[0]!.offset, 0, 'nothing is trimmed');
    assert.ok(records.filter(({ isCopy }) => isCopy).length <= 3_000 / 5);
    await requireSameTable(node);
  });
}

test('large values are not copied because of many small updates', async () => {
  const node = await startWithKeys();
  await node.write(`large=${'v'.repeat(50_000)}`);
  await update(node, 2_000, () => 0);
  assert.equal([await tableStartOf(node), (await node.records()).length], [0, KEYS + 2_001]);
});

test('the table start skips deleted keys, and survives a power cut', async () => {
  const node = await startWithKeys();
  await node.write(...Array.from({ length: KEYS - 1 }, (_, number) => keyOf(number)));
  await node.pass(15_000);
  const tableStart = await tableStartOf(node);
  assert.equal([...(await node.table(tableStart))], [[keyOf(KEYS - 1), '0000']]);
  assert.is(tableStart, 2 * KEYS - 1);
  await node.continueIn(node.world.crash());
  assert.is(await tableStartOf(node), tableStart);
});

test('a pass moves the table start with the start of the log', async () => {
  const node = await CompactedNode.start(LIMITS);
  await node.write('a=1', 'a=2', 'a=3');
  await node.pass(EXPIRY_MS);
  assert.equal([await tableStartOf(node), await node.contents()], [3, 'a=3*']);
});

test('copies for the table start never exceed the budget', async () => {
  const node = await startWithKeys();
  await node.keyed.use((logs) => logs.alter({ log: LOG }, { budgetBytes: 1 << 20 }));
  const large = 'v'.repeat(50_000);
  await node.write(`cold=${large}`);
  for (let count = 0; count < 19; count++) await node.write(`hot=${large}`);
  await node.pass(15_000);
  assert.is(await tableStartOf(node), 0);
  await node.keyed.use((logs) => logs.alter({ log: LOG }, { budgetBytes: 0 }));
  await node.pass(2_000);
  assert.ok((await tableStartOf(node)) > KEYS);
  await requireSameTable(node);
});

test.run();
