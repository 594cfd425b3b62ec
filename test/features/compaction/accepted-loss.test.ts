// Tables, reads by key and key streams after `sidelog verify --accept-loss`.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { journalLogOf } from '../../../src/wire/groups/task-format.ts';
import { FETCH_KEY_LAST } from '../../../src/wire/keys.ts';
import { ensureKeyedLog } from '../../../src/wire/session/keyed-logs.ts';
import { KeyedNode, LOG } from '../key-index/support.ts';
import { creation } from '../key-streams/requests.ts';
import { StreamNode } from '../key-streams/support.ts';
import { acceptDamage, acceptLossOfValue, destroy, storedLog } from './accept-loss.ts';
import { CompactedNode, EXPIRY_MS } from './support.ts';

const test = suite('compaction: accepted loss');

async function tableOf(node: CompactedNode): Promise<string> {
  const { tableStart } = await node.describe();
  return [...(await node.table(tableStart))]
    .map((pair) => pair.join('='))
    .sort()
    .join(' ');
}

test('a new reader gets every intact key before any record expires, and passes continue', async () => {
  const node = await CompactedNode.start();
  for (const text of ['a=1', 'b=1', 'c=1', 'c', 'a=lost', 'd=1']) await node.write(text);
  const effects: string[] = [];
  await node.continueIn(acceptLossOfValue(node.world, LOG, 'lost', effects));
  assert.match(effects.join('\n'), /^keys: .* older value/m);
  assert.match(await node.keyed.read('a', { flags: FETCH_KEY_LAST }), /^\d+ to/);
  await node.pass(3_000);
  assert.is(await tableOf(node), 'a=1 b=1 d=1');
  assert.is(node.keyed.replica().logStart, 0);
  assert.match(await node.keyed.read('c'), /^2,3 to/);
  await node.pass(2 * EXPIRY_MS);
  const { failure, keylessExpired, keylessRetained } = await node.describe();
  assert.equal([failure, keylessExpired, keylessRetained], ['', 0, 0]);
  assert.ok(node.keyed.replica().logStart > 4);
  assert.is(await tableOf(node), 'a=1 b=1 d=1');
});

test('damage after the accepted loss stops compaction again', async () => {
  const node = await CompactedNode.start();
  for (const text of ['a=lost', 'b=precious', 'c']) await node.write(text);
  const { path } = node.keyed.replica().log.parts.list.first;
  await node.continueIn(acceptLossOfValue(node.world, LOG, 'lost'));
  node.world.disk.corrupt(path, node.world.disk.contents(path).indexOf('precious'));
  await node.pass(2 * EXPIRY_MS);
  assert.is(node.keyed.replica().logStart, 0);
  assert.match((await node.describe()).failure, /checksum/);
});

for (const [title, lostOffsets] of [
  ['a trimmed original returns if its copy is lost', [5]],
  ['a trimmed value does not return if its trimmed tombstone is lost too', [1, 5]],
] as const) {
  test(title, async () => {
    const node = await CompactedNode.start();
    for (const text of ['erased=1', 'erased', 'a=0', 'a=1']) await node.write(text);
    // This record keeps the segment on disk.
    await node.pass(15_000);
    await node.write('b=1');
    while (node.keyed.replica().logStart === 0) await node.pass(1_000);
    assert.is(await node.contents(), 'b=1 a=1*');
    const { entries } = storedLog(node.world, LOG);
    const lost = lostOffsets.map((at) => entries.find(({ records }) => records[0]?.offset === at)!);
    await node.continueIn(acceptDamage(node.world, (disk) => destroy(disk, lost)));
    await node.pass(3_000);
    assert.is(await tableOf(node), 'a=1 b=1');
  });
}

test("a key's history has its intact records and reports the gap, and conditions ignore the gap", async () => {
  const node = await KeyedNode.start();
  await node.produce(
    ['a=1', 'b=1', 'c=lost', 'a=2'].map((text) => [{ key: text[0]!, value: text.slice(2) }]),
  );
  await node.continueIn(acceptLossOfValue(node.world, LOG, 'lost'));
  assert.is(await node.read('a'), '0 to 2');
  assert.is(await node.read('a', { from: 2 }), 'DATA_LOSS');
  assert.is(await node.read('a', { from: 3 }), '3 to 4');
  assert.is(await node.read('b', { flags: FETCH_KEY_LAST }), 'DATA_LOSS');
  assert.is(await node.appendIf({ a: 1 }), 'KEY_CHANGED 0 at 3');
  assert.is(await node.appendIf({ fresh: 0 }), 'stored at 4');
});

test('new and old jobs can read their steps', async () => {
  const log = journalLogOf('queue');
  const node = await KeyedNode.start();
  await node.use((logs) => ensureKeyedLog(logs, log));
  await node.produce(
    ['1', 'lost', '2'].map((value) => [{ key: 'old', value }]),
    log,
  );
  await node.continueIn(acceptLossOfValue(node.world, log, 'lost'));
  assert.equal([await node.read('old', { log }), await node.read('new', { log })], ['0,2 to 3', ' to 3']);
});

test('a stream reports only its own lost part, and new streams can be created', async () => {
  const streams = await StreamNode.start();
  for (const value of ['a', 'lost', 'b']) await streams.append(value);
  await streams.node.continueIn(acceptLossOfValue(streams.world, LOG, 'lost'));
  for (const expected of ['[a]', 'TRIMMED', '[b]']) assert.is(await streams.read(streams.position), expected);
  assert.is(await streams.change(creation(), 'fresh'), 'OK');
});

test.run();
