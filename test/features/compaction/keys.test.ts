// Reads by key and conditional appends on a log that has copies.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildBatch } from '../../../src/wire/batch.ts';
import { FEATURE } from '../../../src/wire/features.ts';
import { FETCH_KEY_LAST } from '../../../src/wire/keys.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { APPEND_IF, FETCH_KEY } from '../../../src/wire/operations/keys.ts';
import { Exchange } from '../../../src/wire/session/exchange.ts';
import { readRetained } from '../../../src/wire/session/keyed-logs.ts';
import { LOG } from '../key-index/support.ts';
import { CompactedNode, EXPIRY_MS } from './support.ts';

const test = suite('compaction: reads by key and conditions');

/** The log starts at offset 5, with copies of `a` and `b`. The key `gone` was deleted. */
async function compacted(): Promise<CompactedNode> {
  const node = await CompactedNode.start();
  await node.write('a=1', 'a=2', 'b=1', 'gone=1', 'gone');
  await node.pass(EXPIRY_MS);
  assert.is(await node.contents(), 'a=2* b=1*');
  return node;
}

test('a read returns a copy only from the start or as the last record, and marks it', async () => {
  const node = await compacted();
  const { keyed } = node;
  await node.write('b=2');
  assert.is(await keyed.read('b', { from: 0 }), '6,7 to 8');
  assert.is(await keyed.read('b', { from: 5 }), '7 to 8');
  assert.is(await keyed.read('a', { from: 5 }), ' to 8');
  assert.is(await keyed.read('a', { from: 4 }), 'OFFSET_OUT_OF_RANGE');
  assert.is(await keyed.read('a'), 'OFFSET_OUT_OF_RANGE');
  assert.is(await keyed.read('gone', { flags: FETCH_KEY_LAST }), ' to 8');
  const last = { log: LOG, flags: FETCH_KEY_LAST, from: NONE, maxRecords: 0, maxBytes: 0 };
  const marks = [];
  // The second read of a key comes from the record cache.
  for (const key of ['a', 'a', 'b', 'b']) {
    const page = await keyed.use((logs) => logs.invoke(FETCH_KEY, { ...last, key: Buffer.from(key) }));
    marks.push(page.firstIsCopy);
  }
  assert.equal(marks, [true, true, undefined, undefined]);
});

test('an older client that retries at the start of the log gets the copy', async () => {
  const { keyed, world } = await compacted();
  const identity = { name: 'app', mechanism: 'local', admin: true } as const;
  const older = new Exchange(world.service, identity, false, FEATURE.compaction);
  const request = { log: LOG, key: Buffer.from('a'), flags: 0, from: 5, maxRecords: 0, maxBytes: 0 };
  const { records, firstIsCopy } = await keyed.use(() => older.invoke(FETCH_KEY, request));
  assert.equal([records.map(({ offset }) => offset), firstIsCopy], [[5], undefined]);
});

test('the server reads a copy as a retained record, and never advises a read that skips it', async () => {
  const node = await compacted();
  const key = Buffer.from('a');
  assert.is((await node.keyed.use((logs) => readRetained(logs, { log: LOG }, key))).length, 1);
  const read = { log: LOG, key, flags: 0, from: 1, maxRecords: 0, maxBytes: 0 };
  const batch = buildBatch([{ key, value: '3' }]);
  const append = { log: LOG, appendId: 0, fence: 0, conditions: [{ key, since: 1 }], batch };
  const advice = /trimmed: .*discard its value, and then read its last record/;
  assert.match(await node.attempt((logs) => logs.invoke(FETCH_KEY, read)), advice);
  assert.match(await node.attempt((logs) => logs.invoke(APPEND_IF, append)), advice);
});

test('a following read from the start gets the copy', async () => {
  const { keyed } = await compacted();
  assert.is(await keyed.read('a', { from: 0, maxWaitMs: 5_000 }), '5 to 7');
});

test('a copy does not violate a condition, but it shows that a key is not new', async () => {
  const { keyed } = await compacted();
  assert.is(await keyed.appendIf({ a: 0 }), 'KEY_CHANGED 0 at 5');
  assert.is(await keyed.appendIf({ a: 4 }), 'OFFSET_OUT_OF_RANGE');
  assert.is(await keyed.appendIf({ a: 5 }), 'stored at 7');
  assert.is(await keyed.appendIf({ a: 5 }), 'KEY_CHANGED 0 at 7');
  assert.is(await keyed.appendIf({ gone: 0 }), 'stored at 8');
});

test.run();
