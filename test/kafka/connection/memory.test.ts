// The memory of requests and responses on a node with a small budget, on simulated time.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { AppendRequest } from '../../../src/kafka/leader/operations.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { Quotas } from '../../../src/serve/quotas.ts';
import { Op } from '../../../src/wire/ops.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { encodeBatch } from '../support/batches.ts';
import { encodeRequest, fetchRequest, produceRequest } from '../support/client.ts';
import { type SimulatedConnection, SimulatedNode, track } from '../support/node.ts';

const test = suite('kafka/connection/memory');
const seed = testSeed('kafka/connection/memory');

const KIB = 1024;
const BUDGET = 256 * KIB;
const STALL_MS = 11_000;

function start(quotas?: Quotas): Promise<SimulatedNode> {
  const memoryPlan = { processBytes: null, bufferBytes: BUDGET, cacheBytes: BUDGET };
  return SimulatedNode.start({ memoryPlan, maxBatchBytes: 64 * KIB, seed, ...(quotas && { quotas }) });
}

const recordsOf = (size: number): string[] => Array<string>(size / (32 * KIB)).fill('x'.repeat(32 * KIB));
const largeRequest = (size: number): Buffer =>
  encodeRequest(PRODUCE, produceRequest('default', recordsOf(size)));

test('a request that stalls keeps its memory until another one needs it, and its closing is logged', async () => {
  const node = await start();
  const stalled = node.connect();
  stalled.client.socket.write(largeRequest(BUDGET).subarray(0, 1_000));
  await node.advance(2 * STALL_MS);
  assert.not.ok(stalled.isDestroyed);
  const large = track(node.connect().client.produce('default', recordsOf(64 * KIB)));
  assert.is((await node.run(node.connect().client.produce('default', ['small']))).offset, 0);
  await node.advance(500);
  assert.equal([stalled.isDestroyed, large.value?.offset, node.chargedBytes], [true, 1, 0]);
  assert.match(node.refusals.join(), /stalled/);
});

test('a request that arrives slowly but steadily is not closed for another one', async () => {
  const node = await start();
  const slow = node.connect();
  const request = largeRequest(BUDGET);
  slow.client.socket.write(request.subarray(0, 64 * KIB));
  const waiting = track(node.connect().client.produce('default', recordsOf(64 * KIB)));
  for (let at = 64 * KIB; at < request.length; at += 64 * KIB) {
    await node.advance(5_000);
    slow.client.socket.write(request.subarray(at, at + 64 * KIB));
  }
  await node.advance(250);
  assert.equal([slow.writeCount, waiting.value?.offset], [1, 8]);
});

test('a request above the whole budget is served while consumers wait for records', async () => {
  const node = await start();
  await node.run(node.connect().client.createTopics('quiet'));
  track(node.connect().client.fetch('quiet', 0, { maxWaitMs: 30_000 }));
  await node.settle();
  const produced = track(node.connect().client.produce('default', recordsOf(2 * BUDGET)));
  await node.advance(1_000);
  assert.is(produced.value?.offset, 0);
});

test('a converted batch can be garbage collected while its request waits for the commit', async () => {
  const node = await start();
  const { directHandlers } = node.world.service;
  const direct = directHandlers.get(Op.KAFKA_APPEND)!;
  const buffers: WeakRef<ArrayBufferLike>[] = [];
  let resume = (): void => {};
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  directHandlers.set(Op.KAFKA_APPEND, {
    ...direct,
    run(replica, fields, deadlineMs) {
      buffers.push(new WeakRef((fields as AppendRequest).batches[0]!.parts[0]!.buffer));
      return direct.run(replica, fields, deadlineMs).finally(() => resumed);
    },
  });
  const produced = node.connect().client.produce('default', recordsOf(128 * KIB));
  await node.settle();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc()');
  assert.is(buffers.length, 1);
  assert.ok(buffers[0]!.deref() === undefined, 'the converted batch is still reachable');
  resume();
  assert.equal([(await node.run(produced)).offset, node.chargedBytes], [0, 0]);
});

/** Returns a connection that reads nothing, and the function that lets its batches be stored. */
async function startWithDeafClient(): Promise<[SimulatedNode, SimulatedConnection, () => void]> {
  const node = await start();
  const deaf = node.connect('deaf');
  deaf.isStalled = true;
  return [node, deaf, node.holdAppends()];
}

/** A response repeats the name of its topic. */
const LONG_NAME = 'n'.repeat(15_000);

test('a client that reads nothing cannot keep the memory that it was granted for a request', async () => {
  const [node, deaf, release] = await startWithDeafClient();
  const request = produceRequest('default', ['a']);
  const topics = [...request.topics, ...Array(5).fill({ name: LONG_NAME, partitions: [] })];
  deaf.client.send(PRODUCE, { ...request, topics });
  await node.settle();
  const holder = node.connect();
  holder.client.socket.write(largeRequest(BUDGET).subarray(0, 1_000));
  await node.settle();
  deaf.client.socket.write(largeRequest(BUDGET));
  await node.advance(2_000);
  release();
  await node.advance(1_000);
  holder.destroy();
  const produced = track(node.connect().client.produce('default', recordsOf(64 * KIB)));
  await node.advance(2 * STALL_MS);
  assert.is(produced.value?.error, 0);
});

test('a connection is not read while its responses pile up, also behind one that is not ready', async () => {
  const [node, deaf, release] = await startWithDeafClient();
  const sent = ['default', ...Array(100).fill(LONG_NAME)].map((topic) => deaf.client.produce(topic, ['a']));
  for (const ms of [0, 3_000]) {
    await node.advance(ms);
    assert.ok(deaf.isPaused && node.chargedBytes < BUDGET, `${node.chargedBytes} bytes`);
    release();
  }
  deaf.isStalled = false;
  assert.is((await node.run(Promise.all(sent)))[0]!.offset, 0);
  assert.is(node.chargedBytes, 0);
});

test('waiting requests with many partitions are limited by their decoded size', async () => {
  const node = await start();
  const { topics, ...rest } = fetchRequest({ default: 0 }, { maxWaitMs: 1_000 });
  const request = {
    ...rest,
    topics: [{ name: 'default', partitions: Array(700).fill(topics[0]!.partitions[0]) }],
  };
  const fetched = [0, 1].map(() => track(node.connect().client.call(FETCH, request)));
  await node.settle();
  assert.is(node.front.requestCounts.get('Fetch'), 1);
  await node.advance(2_000);
  assert.ok(fetched.every(({ value }) => value?.topics[0]?.partitions.length === 700));
});

test('a client above its connection limit gets a transient error, and the server logs why', async () => {
  const node = await start(new Quotas({ rate: Infinity, connections: 1, subscriptions: Infinity }));
  const [first, second] = [node.connect(), node.connect()];
  assert.is((await node.run(first.client.fetch('default', 0))).error, 0);
  assert.is((await node.run(second.client.fetch('default', 0))).error, KafkaCode.NOT_LEADER_OR_FOLLOWER);
  assert.match(node.refusals.join(), /more than 1 connections/);
  const produced = track(second.client.produce('default', ['a']));
  await node.advance(2_000);
  assert.is(produced.value, undefined);
  first.destroy();
  await node.advance(1_000);
  assert.is(produced.value?.offset, 0);
});

test('consumers that stop reading are closed when another one needs their memory', async () => {
  const node = await start();
  const { client } = node.connect();
  await node.run(client.produce('default', [...recordsOf(BUDGET), 'small']));
  const stalled = Array.from({ length: 12 }, () => node.connect());
  for (const connection of stalled) {
    connection.isStalled = true;
    connection.client.send(FETCH, fetchRequest({ default: 0 }));
  }
  await node.settle();
  assert.ok(node.chargedBytes > BUDGET / 2 && node.chargedBytes < BUDGET + 16 * KIB, `${node.chargedBytes}`);
  assert.is((await node.run(client.produce('default', ['another']))).error, 0);
  assert.equal((await node.run(client.fetch('default', 9))).values, ['another']);
  const fetched = track(client.fetch('default', 0));
  await node.advance(STALL_MS);
  assert.ok(stalled[0]!.isDestroyed && fetched.value!.records.length > 0);
});

test('batches that expand are converted only as fast as they are stored', async () => {
  const node = await start();
  const batch = encodeBatch(recordsOf(BUDGET), { codec: 'gzip' });
  let peak = 0;
  const { memoryBudget } = node.world.node.context;
  const { check } = memoryBudget;
  Object.assign(memoryBudget, {
    check() {
      peak = Math.max(peak, node.chargedBytes);
      check();
    },
  });
  const clients = Array.from({ length: 8 }, () => node.connect().client);
  const produced = track(
    Promise.all([...clients, ...clients].map((client) => client.produce('default', batch))),
  );
  await node.advance(5_000);
  assert.is(new Set(produced.value?.map(({ offset }) => offset)).size, 16);
  assert.ok(peak > BUDGET && peak < 3 * BUDGET, `${peak} bytes`);
});

test('connections whose batches expand take turns, and one turn converts only one such batch', async () => {
  const node = await SimulatedNode.start();
  const turns: (() => void)[] = [];
  Object.assign(node.world.node.context, {
    yieldTurn: () => new Promise<void>((resolve) => turns.push(resolve)),
  });
  const request = produceRequest(
    'default',
    encodeBatch(Array(3).fill('x'.repeat(800_000)), { codec: 'gzip' }),
  );
  const clients = [0, 1, 2].map(() => node.connect().client);
  const sent = clients.map((client) =>
    client.call(PRODUCE, { ...request, topics: [...request.topics, ...request.topics] }),
  );
  for (let count = 1; count <= 6; count++) {
    await node.settle();
    assert.is((await node.run(node.logs.state({ log: 'default' }))).nextOffset, 3 * count);
    for (const resume of turns.splice(0)) resume();
  }
  const offsets = (await node.run(Promise.all(sent))).map(({ topics }) =>
    topics.map(({ partitions }) => partitions[0]!.offset),
  );
  assert.is(offsets.join(' '), '0,3 6,12 9,15');
});

test('whenever connections stall or close, the others are served and all memory is released', async () => {
  const prng = new Prng(seed);
  const node = await start();
  const large = largeRequest(96 * KIB);
  const packed = encodeBatch(recordsOf(128 * KIB), { codec: 'gzip' });
  const requests = [
    large,
    encodeRequest(PRODUCE, produceRequest('default', packed)),
    encodeRequest(PRODUCE, produceRequest('default', ['a'], 0)),
    encodeRequest(FETCH, fetchRequest({ default: 0 }, { maxWaitMs: 500 })),
  ];
  const connections = Array.from({ length: 6 }, () => node.connect());
  const steps: ((connection: SimulatedConnection) => unknown)[] = [
    ...requests.map((request) => (one: SimulatedConnection) => one.client.socket.write(request)),
    (one) => one.client.socket.write(large.subarray(0, prng.next(large.length))),
    (one) => Object.assign(one, { isStalled: !one.isStalled }),
    (one) => (prng.chance(0.5) ? one.destroy() : one.client.socket.end()),
    (one) => one.endTurn(),
    () => (prng.chance(0.5) ? node.advance(250) : Promise.resolve()),
  ];
  for (let step = 0; step < 300; step++) {
    const i = prng.next(connections.length);
    if (!connections[i]!.client.socket.writable) connections[i] = node.connect();
    await prng.pick(steps)(connections[i]!);
  }
  const { client } = node.connect();
  const served = track(client.produce('default', recordsOf(BUDGET)).then(() => client.fetch('default', 0)));
  for (let round = 0; round < 100 && served.value === undefined; round++) await node.advance(STALL_MS, 500);
  assert.ok(served.value!.records.length > 0);
  await node.closeAll();
  assert.equal([node.chargedBytes, node.waitingReads.count, node.front.connectionCount], [0, 0, 0]);
  for (const gate of Object.values(node.front.gates))
    assert.equal([gate.budget.bytes, gate.watched.size], [0, 0]);
  assert.is(node.front.unread.bytes, 0);
});

test("a client that waits for its quota does not delay another client's large batch", async () => {
  const node = await start(new Quotas({ rate: 32 * KIB, connections: Infinity, subscriptions: Infinity }));
  const batches = [encodeBatch(recordsOf(64 * KIB)), encodeBatch(recordsOf(64 * KIB), { codec: 'gzip' })];
  const flood = Array.from({ length: 12 }, (_, i) =>
    track(node.connect('noisy').client.produce('default', batches[i % 2]!)),
  );
  await node.settle();
  assert.is(node.chargedBytes, 0);
  assert.ok(node.front.unread.bytes > 0, 'the budget counts what the waiting connections have received');
  assert.is((await node.run(node.connect('quiet').client.produce('default', batches[0]!))).error, 0);
  await node.advance(10_000);
  assert.is(flood.filter(({ value }) => value !== undefined).length, 6);
  await node.advance(12_000);
  assert.ok(flood.every(({ value }) => value?.error === 0));
});

test('the connections of a throttled client take turns, and no batch with acks=0 is refused', async () => {
  const node = await start(new Quotas({ rate: 100, connections: Infinity, subscriptions: Infinity }));
  for (const name of ['a', 'b']) {
    const { client } = node.connect();
    for (let i = 0; i < 3; i++) client.send(PRODUCE, produceRequest('default', [name.repeat(4 * KIB)], 0));
  }
  await node.advance(220_000, 1_000);
  const { values } = await node.run(node.connect().client.fetch('default', 0));
  assert.match(values.map((value) => value[0]).join(''), /^aa?(ba)+b+$/);
  assert.is(values.length, 6);
  assert.match(node.refusals.join(), /100 bytes a second/);
});

test.run();
