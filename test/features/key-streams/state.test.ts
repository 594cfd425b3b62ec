// The state of streams under a key: producers, trims, deletions, and records that clients write themselves.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { encodeChange, producerKey } from '../../../src/features/key-streams/format.ts';
import { Action } from '../../../src/features/key-streams/operations.ts';
import { STREAM_START } from '../../../src/features/key-streams/reader.ts';
import { newStream } from '../../../src/features/key-streams/state.ts';
import { planMemory } from '../../../src/node/memory-budget.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { Quotas } from '../../../src/serve/quotas.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { APPEND_ONCE } from '../../../src/wire/operations/idempotency.ts';
import { APPEND_IF } from '../../../src/wire/operations/keys.ts';
import { APPEND_ORIGIN } from '../../../src/wire/operations/origins.ts';
import { SCHEDULE } from '../../../src/wire/operations/schedules.ts';
import { Op } from '../../../src/wire/ops.ts';
import { SCHEDULE_AFTER } from '../../../src/wire/schedules/schedules.ts';
import { EMPTY } from '../../replica/support.ts';
import { LOG } from '../key-index/support.ts';
import { appending, creation } from './requests.ts';
import { by, change, codeOf, describeRead, KEY, StreamNode } from './support.ts';

const test = suite('features/key-streams/state');
const NO_BYTES = Buffer.alloc(0);
const FIRST_STREAM = newStream(1, 0, creation().note!.made!);
const PRODUCERS = [...'abcdefghij'];

test('displaced producers are remembered after a restart, and not by the next stream of the key', async () => {
  const streams = await StreamNode.start();
  for (const id of PRODUCERS) assert.is(await streams.append(id, by(id, 0, 1)), 'OK');
  await streams.node.produce([[{ key: producerKey(FIRST_STREAM, 'a'), value: 'not a producer' }]]);
  await streams.restart();
  for (const id of PRODUCERS) {
    assert.is(await streams.append(id, by(id, 0, 1)), 'DUPLICATE', id);
    assert.is(await streams.append(id, by(id, 0, 0)), 'STALE_EPOCH', id);
    assert.is(await streams.append(id, by(id, 1, 1)), 'OK', id);
  }
  assert.is(await streams.read(), `[${PRODUCERS},${PRODUCERS}]`);
  await streams.change({ action: Action.DELETE });
  assert.is(await streams.read(), 'NOT_FOUND');
  await streams.change(creation());
  for (const id of PRODUCERS) assert.is(await streams.append(id, by(id)), 'OK', id);
});

test('concurrent writes to an uncached stream keep their order, and do not wait for a commit', async () => {
  const streams = await StreamNode.start();
  await streams.restart();
  const numbers = Array.from({ length: 300 }, (_, number) => number);
  const committedEnds = new Set<number>();
  const append = async (logs, seq: number) => {
    assert.is(await change(logs, appending(KEY, [String(seq)], by('p', seq))), 'OK');
    committedEnds.add(streams.logEnd);
  };
  await streams.node.use((logs) => Promise.all(numbers.map((seq) => append(logs, seq))));
  assert.is(await streams.read(), `[${numbers}]`);
  assert.ok(committedEnds.size <= 3, `${committedEnds.size} commits`);
});

test('a trim fails only the readers that miss records, and tells them where to continue', async () => {
  const streams = await StreamNode.start();
  await streams.append('a');
  await streams.trim(1);
  assert.is(await streams.read(), '[a]');
  const afterA = streams.position;
  await streams.node.produce([[{ key: 'other', value: '' }]]);
  await streams.append('b');
  await streams.trim(3);
  assert.is(await streams.read(afterA), '[b]');
  assert.is(await streams.read({ ...afterA, offset: 3 }), 'BAD_OFFSET');
  assert.equal([await streams.read(), streams.position], ['TRIMMED', afterA]);
  await streams.change(appending(KEY, [], { closes: true }));
  await streams.trim(4);
  assert.equal([await streams.read(afterA), await streams.read(streams.position)], ['TRIMMED', '[]']);
  await streams.trim();
  assert.equal([await streams.read(), await streams.append('c')], ['NOT_FOUND', 'NOT_FOUND']);
  await streams.change(creation());
  assert.is(await streams.read(afterA), 'REPLACED');
});

test('a write does not continue a stream that an uncommitted trim removes', async () => {
  const streams = await StreamNode.start();
  const trimming = (await streams.world.connect()).trim(LOG, streams.logEnd);
  const replica = streams.node.replica();
  assert.equal([replica.logStart, replica.overlay.logStart], [0, 1]);
  assert.is(await streams.append('a'), 'NOT_FOUND');
  await trimming;
});

test('a write that fails on the disk leaves no state in the cache', async () => {
  const streams = await StreamNode.start();
  streams.world.disk.failNext('write', 'ENOSPC', /\.seg$/);
  assert.is(await streams.append('x'.repeat(300_000), { ...by('p'), closes: true }), 'LEADERSHIP_LOST');
  await streams.world.advance(30_000);
  await streams.node.produce([[{ key: 'other', value: '' }]]);
  assert.equal([await streams.append('kept', by('p')), await streams.read()], ['OK', '[kept]']);
});

test('a waiting reader wakes for data, a close and a deletion, but not for a trim or another key', async () => {
  const cases = [
    [appending(KEY, ['a']), '[a]'],
    [appending(KEY, [], { closes: true }), '[]'],
    [{ action: Action.DELETE }, 'NOT_FOUND'],
  ] as const;
  for (const [fields, expected] of cases) {
    const streams = await StreamNode.start();
    await streams.append('first');
    const reader = streams.reader(streams.open());
    const { nextOffset } = await streams.node.use(() => reader.open(STREAM_START));
    const seen: string[] = [];
    void reader.next(nextOffset, 10_000).then((response) => seen.push(describeRead(response)));
    await streams.change(creation(), 'other');
    await streams.trim(1);
    assert.equal(seen, []);
    await streams.change(fields);
    await streams.world.settle();
    assert.equal(seen, [expected]);
  }
});

test('the waiting readers of a stream share one copy of an append, unless they have lost their permission', async () => {
  const revoked = new Set<string>();
  const streams = await StreamNode.start(
    {},
    { policy: { version: 0, allows: ({ name }) => !revoked.has(name) } },
  );
  const readers = ['a', 'b', 'c'].map((name) => streams.reader(streams.open(name)));
  await streams.node.use(() => Promise.all(readers.map((reader) => reader.open(STREAM_START))));
  const waiting = readers.map((reader) =>
    reader.next(0, 10_000).then(
      ({ batches }) => batches[0],
      ({ code, detail }) => [code, detail.field],
    ),
  );
  await streams.world.settle();
  revoked.add('c');
  await streams.append('shared');
  const [a, b, c] = await streams.node.use(() => Promise.all(waiting));
  assert.equal([String(a).endsWith('shared'), a === b, c], [true, true, ['FORBIDDEN', 'log']]);
});

test('no append op lets a client store the state of a stream', async () => {
  const streams = await StreamNode.start();
  const key = Buffer.from(KEY);
  const forged = { stream: FIRST_STREAM, previousEnd: 0, displaced: null };
  const batch = encodeChange(key, forged, appending(KEY, ['forged']).batch!, streams.node.replica().uid);
  const client = await streams.world.connect();
  assert.is((await client.produce(LOG, batch)).code, 'UNKNOWN_PRODUCER');
  assert.is((await client.call(Op.CHANGE_KEY_STREAM, EMPTY, {}, EMPTY)).code, 'UNKNOWN_OP');
  const attempts = [
    [APPEND_IF, { appendId: 0, fence: 0, conditions: [{ key, since: 1 }] }],
    [APPEND_ONCE, { idempotencyKey: 'k', expectedOffset: NONE, fence: 0 }],
    [APPEND_ORIGIN, { origin: 'edge', expected: NONE, next: 1, check: NO_BYTES }],
    [SCHEDULE, { flags: SCHEDULE_AFTER, time: 1_000 }],
  ] as const;
  for (const [operation, fields] of attempts) {
    await streams.node.use((logs) => logs.invoke(operation, { log: LOG, batch, ...fields }));
    await streams.world.advance(2_000);
    const outcomes = [await streams.read(), await streams.append('a'), await streams.change(creation())];
    assert.equal(outcomes, ['PLAIN_RECORD', 'PLAIN_RECORD', 'PLAIN_RECORD']);
    assert.is(await streams.change({ action: Action.DELETE }), 'OK');
    assert.equal([await streams.change(creation()), await streams.read()], ['OK', '[]']);
  }
});

test('a log of dead letters requires consume on their source, for reads and writes', async () => {
  const policy = { version: 0, allows: (_identity, _action, log: string) => log === LOG };
  const streams = await StreamNode.start({}, { policy });
  const batch = buildBatch([{ key: 'customer', value: 'dead' }]);
  const letter = { origin: '$secret/group', expected: NONE, next: 1, check: NO_BYTES, batch };
  assert.is(await streams.read(), '[]');
  await streams.node.use(() =>
    streams.world.service.open(SERVER_IDENTITY).appendOrigin({ log: LOG }, letter),
  );
  assert.equal(
    [await streams.read(), await streams.change(creation(), 'customer')],
    ['FORBIDDEN', 'FORBIDDEN'],
  );
});

test("appends count against the client's rate, and readers against its connections", async () => {
  const quotas = new Quotas({ rate: 1024, connections: 1, subscriptions: 1 });
  const streams = await StreamNode.start({}, { quotas });
  assert.equal([await streams.append('x'.repeat(2_000)), await streams.append('y')], ['OK', 'OVERLOADED']);
  await streams.world.advance(2_000);
  assert.is(await streams.append('y'), 'OK');
  const open = () =>
    streams.node.use(() => streams.reader(streams.open()).open(STREAM_START)).then(() => 'OK', codeOf);
  assert.equal([await open(), await open()], ['OK', 'OVERLOADED']);
});

test('the cache of states gives way when the memory budget is exhausted', async () => {
  const streams = await StreamNode.start({}, { memoryPlan: planMemory(256 << 20) });
  await streams.append('a', by('p'));
  const { cache } = streams.world.features.keyStreams.streams!;
  const found = { value: FIRST_STREAM, offset: 0, searchedTo: 1, generation: 0 };
  for (let number = 0; number < 100_000; number++) cache.set(`filler ${number}`, found);
  const fullBytes = cache.bytes;
  assert.ok(fullBytes > 4 << 20 && fullBytes < 9 << 20, `${fullBytes} bytes`);
  const { memoryBudget } = streams.world.node.context;
  memoryBudget.addHolder('http', { bytes: memoryBudget.availableBytes });
  memoryBudget.check();
  await streams.world.settle();
  assert.ok(cache.bytes < fullBytes / 2, `${cache.bytes} bytes`);
  assert.equal([await streams.append('a', by('p')), await streams.read()], ['DUPLICATE', '[a]']);
});

test.run();
