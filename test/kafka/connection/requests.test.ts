// How a connection reads, orders and refuses requests.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { ELEMENTS_MAX } from '../../../src/kafka-wire/schema.ts';
import { API_VERSIONS } from '../../../src/kafka/requests/api-versions.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { METADATA } from '../../../src/kafka/requests/metadata.ts';
import { INIT_PRODUCER_ID, PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { encodeBatch } from '../support/batches.ts';
import { decodeResponse, encodeRequest, fetchRequest, produceRequest, withSize } from '../support/client.ts';
import { SimulatedNode, track } from '../support/node.ts';

const test = suite('kafka/connection/requests');
const MIB = 1024 * 1024;

const storedCount = async (node: SimulatedNode): Promise<number> =>
  (await node.run(node.logs.state({ log: 'default' }))).nextOffset;

/** The first bytes of a request that declares `size` bytes. */
function headOf(size: number, apiKey: number): Buffer {
  const head = Buffer.alloc(6);
  head.writeUInt32BE(size);
  head.writeInt16BE(apiKey, 4);
  return head;
}

test('consecutive Produce requests share their disk writes, and are stored and answered in order', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const diskWork = async (count: number): Promise<number> => {
    const [before, first] = [node.world.disk.operationCount, await storedCount(node)];
    const sent = Array.from({ length: count }, (_, i) => client.produce('default', [`${first + i}`]));
    const offsets = (await node.run(Promise.all(sent))).map(({ offset }) => offset - first);
    assert.equal(offsets, [...Array(count).keys()]);
    return node.world.disk.operationCount - before;
  };
  const alone = await diskWork(1);
  assert.ok((await diskWork(600)) < 30 * alone);
  const { values } = await node.run(client.fetch('default', 0));
  assert.equal(values, [...Array(601).keys()].map(String));
});

test('a refusal that is known at once is still answered after the earlier requests', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const sent = [['a'], Buffer.from('no batch'), ['b']].map((batch) => client.produce('default', batch));
  const results = (await node.run(Promise.all(sent))).map(({ error, offset }) => `${error}:${offset}`);
  assert.equal(results, ['0:0', '87:-1', '0:1']);
});

test('any other request runs after the earlier ones, and before the later ones', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const [, fetched] = await node.run(
    Promise.all([
      client.produce('default', ['a']),
      client.fetch('default', 0),
      client.produce('default', ['b']),
    ]),
  );
  assert.equal(fetched.values, ['a']);
});

test('a Produce request with many partitions does not overlap with the next one', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  node.holdAppends();
  const request = produceRequest('default', ['a']);
  const wide = { ...request, topics: Array(65).fill(request.topics[0]) };
  for (const one of [request, wide, request]) client.send(PRODUCE, one);
  await node.settle();
  assert.is(node.front.requestCounts.get('Produce'), 2);
});

test('a client that sends many cheap requests at once gets one per turn, so that others are served', async () => {
  const node = await SimulatedNode.start();
  const connection = node.connect();
  await node.run(Promise.all(Array.from({ length: 50 }, () => connection.client.metadata(null))));
  assert.is(connection.writeCount, 50);
});

test('a request may arrive one byte at a time', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  for (const byte of encodeRequest(PRODUCE, produceRequest('default', ['a']))) {
    client.socket.write(Buffer.of(byte));
    await node.settle();
  }
  const { topics } = decodeResponse(PRODUCE, await node.run(client.nextFrame()));
  assert.is(topics[0]!.partitions[0]!.offset, 0);
});

test('a truncated request has no effect, whether its frame or its connection ends early', async () => {
  const node = await SimulatedNode.start();
  const request = encodeRequest(PRODUCE, produceRequest('default', ['a']));
  const connections = [...request.keys()].flatMap((size) => {
    const [ended, shortened] = [node.connect(), node.connect()];
    ended.client.socket.end(request.subarray(0, size));
    shortened.client.socket.write(withSize(request.subarray(4, size)));
    return [ended, shortened];
  });
  await node.settle();
  assert.ok(connections.every(({ isFinished, writeCount }) => isFinished && writeCount === 0));
  assert.is(await storedCount(node), 0);
  assert.match(node.refusals.join(), /malformed/);
});

test('a bad request ends the connection after the earlier responses, and later requests are ignored', async () => {
  const names = (count: number): string[] => Array<string>(count).fill('default');
  const cases: [Buffer, RegExp][] = [
    [withSize(Buffer.from('03e7000000000001ffff', 'hex')), /API key 999/],
    [withSize(Buffer.from('0003000000000001ffff000000010001ff', 'hex')), /not UTF-8/],
    [withSize(Buffer.from('0003000000000001ffff7fffffff', 'hex')), /array elements/],
    [encodeRequest(PRODUCE, produceRequest('default', ['old']), { version: 2 }), /version from 3 to/],
    [encodeRequest(FETCH, fetchRequest({}), { version: 99 }), /not 99/],
    [encodeRequest(METADATA, { topics: names(ELEMENTS_MAX + 1), allowsCreation: false }), /array elements/],
    [headOf(MIB + 1, METADATA.key), /at most 1048576 bytes/],
    [headOf(16 * MIB + 1, PRODUCE.key), /at most 16777216 bytes/],
    [headOf(2 ** 32 - 1, PRODUCE.key), /at most 16777216 bytes/],
  ];
  for (const [bytes, reason] of cases) {
    const node = await SimulatedNode.start();
    const connection = node.connect();
    const before = track(connection.client.produce('default', ['before']));
    connection.client.socket.write(bytes);
    const after = track(connection.client.produce('default', ['after']));
    assert.is(await node.settle().then(() => storedCount(node)), 1);
    assert.equal([before.value?.offset, after.value, connection.isFinished], [0, undefined, true]);
    assert.match(node.refusals.join(), reason);
    assert.is(node.chargedBytes, 0);
  }
});

test('a request may have the largest size and the largest number of elements', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const request = encodeRequest(METADATA, {
    topics: Array(ELEMENTS_MAX).fill('default'),
    allowsCreation: false,
  });
  client.socket.write(withSize(Buffer.concat([request.subarray(4)], MIB)));
  assert.is(decodeResponse(METADATA, await node.run(client.nextFrame())).topics[0]!.error, 0);
});

test('a newer ApiVersions request gets error 35 and the versions, in the layout of version 0', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  client.socket.write(encodeRequest(API_VERSIONS, {}, { version: 99 }));
  const { error, apis } = decodeResponse(API_VERSIONS, await node.run(client.nextFrame()), { version: 0 });
  assert.is(error, KafkaCode.UNSUPPORTED_VERSION);
  assert.equal(apis, (await node.run(client.call(API_VERSIONS, {}))).apis);
});

test('a failed batch with acks=0 closes the connection, and a stored one gets no response', async () => {
  const node = await SimulatedNode.start();
  const connection = node.connect();
  connection.client.send(PRODUCE, produceRequest('default', ['a'], 0));
  assert.is((await node.run(connection.client.produce('default', ['b']))).offset, 1);
  connection.client.send(PRODUCE, produceRequest('missing', ['c'], 0));
  await node.settle();
  assert.ok(connection.isFinished);
  assert.match(node.refusals.join(), /acks=0 got error 3/);
});

test('a shutdown answers the open requests, starts no others, and closes after five more seconds', async () => {
  const node = await SimulatedNode.start();
  const connection = node.connect();
  const fetched = track(connection.client.fetch('default', 0, { maxWaitMs: 30_000 }));
  const produced = track(connection.client.produce('default', ['late']));
  await node.settle();
  connection.session.goAway(ErrorCode.SHUTTING_DOWN, '');
  await node.advance(4_000, 1_000);
  assert.equal([fetched.value?.error, produced.value, await storedCount(node)], [0, undefined, 0]);
  assert.equal([connection.isFinished, connection.isDestroyed], [true, false]);
  await node.advance(1_000);
  assert.ok(connection.isDestroyed);
});

test('a connection is closed after ten idle minutes, or after ten seconds without its token', async () => {
  const node = await SimulatedNode.start();
  const [idle, active, unknown] = [node.connect(), node.connect(), node.connect('', { needsToken: true })];
  await node.advance(9_000, 9_000);
  await node.run(Promise.all([active, unknown].map(({ client }) => client.call(API_VERSIONS, {}))));
  await node.advance(1_000);
  assert.equal([idle.isDestroyed, unknown.isDestroyed], [false, true]);
  await node.advance(591_000, 591_000);
  assert.equal([idle.isDestroyed, active.isDestroyed, node.front.connectionCount], [true, false, 1]);
});

test('a client without a token cannot make the server allocate a large request', async () => {
  const node = await SimulatedNode.start();
  const connection = node.connect('', { needsToken: true });
  connection.client.socket.write(headOf(MIB, API_VERSIONS.key));
  await node.settle();
  assert.equal([connection.isFinished, node.chargedBytes], [true, 0]);
});

test('overlapping batches of a producer that the log has forgotten are stored in order, without error 59', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const send = async (sequence: number): Promise<number> =>
    (await client.produce('default', encodeBatch([`${sequence}`], { producerId: 7, sequence }))).error;
  // The plain batch takes the first place in the request to the leader.
  const [, ...errors] = await node.run(Promise.all([client.produce('default', ['plain']), send(5), send(6)]));
  assert.equal(errors, [KafkaCode.NOT_LEADER_OR_FOLLOWER, KafkaCode.NOT_LEADER_OR_FOLLOWER]);
  assert.is(await node.run(send(6)), KafkaCode.NOT_LEADER_OR_FOLLOWER);
  assert.equal(await node.run(Promise.all([send(5), send(6)])), [0, 0]);
  assert.equal((await node.run(client.fetch('default', 0))).values, ['plain', '5', '6']);
});

test('a producer that has just got its id must start at the sequence number 0', async () => {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const { producerId } = await node.run(
    client.call(INIT_PRODUCER_ID, { transactionalId: '', transactionTimeoutMs: 0 }),
  );
  const send = async (sequence: number): Promise<number> =>
    (await node.run(client.produce('default', encodeBatch([`${sequence}`], { producerId, sequence })))).error;
  assert.equal([await send(1), await send(0), await send(1)], [KafkaCode.UNKNOWN_PRODUCER_ID, 0, 0]);
});

test('a timeout of Produce applies only to acks=all, and its batch stays charged until it is stored', async () => {
  const node = await SimulatedNode.start();
  const release = node.holdAppends();
  const [all, one] = [-1, 1].map((acks) =>
    track(
      node.connect().client.call(PRODUCE, { ...produceRequest('default', ['a'], acks), timeoutMs: 2_000 }),
    ),
  );
  await node.advance(1_750);
  assert.is(all!.value, undefined);
  const { chargedBytes } = node;
  await node.advance(250);
  assert.is(all!.value?.topics[0]?.partitions[0]?.error, KafkaCode.REQUEST_TIMED_OUT);
  assert.equal([one!.value, node.chargedBytes], [undefined, chargedBytes]);
  release();
  await node.settle();
  assert.equal([one!.value?.topics[0]?.partitions[0]?.error, node.chargedBytes], [0, 0]);
});

test.run();
