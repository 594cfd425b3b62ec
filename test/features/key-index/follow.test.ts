// A FETCH_KEY that waits, on one simulated node.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Writer } from '../../../src/wire/bytes.ts';
import { FETCH_KEY_LAST, FETCH_KEY_LINEARIZABLE, type FetchKeyRequest } from '../../../src/wire/keys.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { trimRequest, trimResponse } from '../../../src/wire/messages.ts';
import { FETCH_KEY } from '../../../src/wire/operations/keys.ts';
import { Op } from '../../../src/wire/ops.ts';
import { cycling, KeyedNode, LOG, SMALL } from './support.ts';

const test = suite('features/key-index/follow');
const TRIM = { op: Op.TRIM, request: trimRequest, response: trimResponse, retry: 'always' } as const;

async function follow(node: KeyedNode, key: string, fields: Partial<FetchKeyRequest> = {}) {
  const logs = node.world.service.open({ name: 'app', mechanism: 'local', admin: true });
  const limits = { maxRecords: 0, maxBytes: 0, maxWaitMs: 60_000 };
  let state = 'waiting';
  logs.invoke(FETCH_KEY, { log: LOG, key: Buffer.from(key), flags: 0, from: 0, ...limits, ...fields }).then(
    ({ records, nextOffset }) => (state = `${records.map(({ offset }) => offset)} to ${nextOffset}`),
    (error) => (state = error.code),
  );
  const result = async () => {
    for (let turn = 0; turn < 20 && state === 'waiting'; turn++) await node.world.settle();
    return state;
  };
  await result();
  return { logs, result };
}

const trim = (node: KeyedNode, offset: number) => node.use((logs) => logs.invoke(TRIM, { log: LOG, offset }));

test('only a record of the key ends the wait, despite hash collisions', async () => {
  const node = await KeyedNode.start();
  const { result } = await follow(node, 'mine', { flags: FETCH_KEY_LINEARIZABLE });
  await node.produce([cycling(2_000, 2_000).flat()]);
  await node.world.advance(20_000);
  assert.is(await result(), 'waiting');
  await node.produce([[{ key: 'mine', value: 'v' }]]);
  assert.is(await result(), '2000 to 2001');
  assert.is(node.replica().readers.count, 0);
});

test('the deadline and a shutdown return an empty page, and cancellation frees the wait', async () => {
  const node = await KeyedNode.start();
  const timed = await follow(node, 'a', { maxWaitMs: 5_000 });
  const drained = await follow(node, 'a');
  const canceled = await follow(node, 'a');
  await node.produce(cycling(3, 3));
  drained.logs.goAway();
  canceled.logs.end();
  assert.equal(
    [await timed.result(), await drained.result(), await canceled.result()],
    ['waiting', ' to 3', 'CANCELED'],
  );
  await node.world.advance(6_000);
  assert.is(await timed.result(), ' to 3');
  assert.is(node.replica().readers.count, 0);
});

test('a trim of other keys returns a newer offset, even if their segments are deleted', async () => {
  const node = await KeyedNode.start(SMALL, { segmentBytes: 1 << 20 });
  const { result } = await follow(node, 'mine', { from: NONE });
  await node.produce(cycling(100, 100, 'v'.repeat(30_000)));
  await trim(node, 100);
  assert.is(await result(), ' to 100');
  await node.world.advance(5_000);
  assert.ok(node.replica().log.firstOffset > 0);
  assert.is(await node.read('mine', { from: 0, maxWaitMs: 1 }), 'OFFSET_OUT_OF_RANGE');
});

test('a trimmed offset is served only if the key had no trimmed record after it', async () => {
  const node = await KeyedNode.start();
  await node.produce(cycling(40, 20));
  await trim(node, 10);
  assert.is(await node.read('k5', { from: 6, maxWaitMs: 1 }), '25 to 40');
  assert.is(await node.read('k5', { from: 5, maxWaitMs: 1 }), 'OFFSET_OUT_OF_RANGE');
  assert.is(await node.read('k15', { from: NONE, maxWaitMs: 1 }), 'OFFSET_OUT_OF_RANGE');
});

test('a request that arrives just after a trim of the whole log is served from the table', async () => {
  const node = await KeyedNode.start({});
  await node.produce(cycling(10, 10));
  await trim(node, 10);
  for (let second = 0; second < 10; second++) await node.world.advance(1_000);
  assert.is(node.replica().log.firstOffset, 10);
  assert.is(await node.read('k5', { from: 6, maxWaitMs: 1 }), ' to 10');
  assert.is(await node.read('k5', { from: 5, maxWaitMs: 1 }), 'OFFSET_OUT_OF_RANGE');
});

test('disabling the index and deleting the log fail the wait', async () => {
  const node = await KeyedNode.start();
  const first = await follow(node, 'a');
  await node.setIndex(false);
  assert.is(await first.result(), 'NO_KEY_INDEX');
  await node.setIndex(true);
  const second = await follow(node, 'a');
  await node.use((logs) => logs.delete({ log: LOG }));
  assert.is(await second.result(), 'LOG_NOT_FOUND');
});

test('a wait continues while the index is rebuilt', async () => {
  const node = await KeyedNode.start();
  await node.produce(cycling(40, 4));
  const { result } = await follow(node, 'k1', { from: 40 });
  const [run] = node.index().parts!.runs;
  node.world.disk.corrupt(run!.path, 20);
  await node.read('k2');
  assert.is.not(node.index().parts!.runs[0], run);
  assert.is(await result(), 'waiting');
  await node.produce([[{ key: 'k1', value: 'v' }]]);
  assert.is(await result(), '40 to 41');
});

test('followers that wait for the index do not block their connection', async () => {
  const node = await KeyedNode.start({ tableRowsMax: 16, memoryBytes: 4_096 });
  node.world.disk.failNext('write', 'ENOSPC', /\.run/, Infinity);
  await node.produce(cycling(100, 30, 'v'.repeat(50_000)));
  const client = await node.world.connect();
  const w = new Writer();
  const limits = { maxRecords: 0, maxBytes: 0, maxWaitMs: 60_000 };
  FETCH_KEY.request.write(w, { log: LOG, key: Buffer.from('a'), flags: 0, from: 0, ...limits });
  for (let i = 0; i < 1_500; i++) client.send(Op.FETCH_KEY, w.view());
  const id = client.sendFetch(LOG, { maxBytes: 1 });
  for (let turn = 0; turn < 20; turn++) await node.world.settle();
  assert.is(client.fetched(id)?.code, 'OK');
});

test('LAST, an offset beyond the end, and too many long keys are refused', async () => {
  const node = await KeyedNode.start();
  assert.is(await node.read('a', { flags: FETCH_KEY_LAST, maxWaitMs: 1 }), 'INVALID_ARGUMENT');
  assert.is(await node.read('a', { from: 1, maxWaitMs: 1 }), 'OFFSET_OUT_OF_RANGE');
  const long = 'k'.repeat(65_535);
  const waits = await Promise.all(Array.from({ length: 128 }, () => follow(node, long)));
  assert.is(await node.read(long, { maxWaitMs: 60_000 }), 'OVERLOADED');
  waits[0]!.logs.end();
  assert.is(await node.read(long, { maxWaitMs: 1_000 }), ' to 0');
});

test.run();
