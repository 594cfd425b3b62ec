// A client with several addresses, at a node that responds but cannot serve it.
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, type ConnectOptions, connect } from '../../src/client/client.ts';
import { Failover } from '../../src/client/connection/failover.ts';
import { ErrorCode as Status } from '../../src/wire/errors.ts';
import { Op } from '../../src/wire/ops.ts';
import { until } from '../support/sidecar.ts';
import { FakeServer } from './fake-server.ts';
import { errorOf, FAST, value } from './support.ts';

const test = suite('client/broken-node');
const ends: (() => Promise<unknown>)[] = [];
test.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end().catch(() => undefined);
});

/** Two nodes that share a log, and a client that is connected to the first. */
async function twoNodes(options: Partial<ConnectOptions> = {}) {
  const [first, second] = [new FakeServer(), new FakeServer()];
  second.logs.set('t', first.log);
  for (const node of [first, second]) {
    await node.listen();
    ends.push(() => node.close());
  }
  const client = await connect({ address: [first.address, second.address], ...FAST, ...options });
  ends.push(() => client.close({ timeoutMs: 0 }));
  return { first, second, client };
}

function refuse(node: FakeServer, op: Op, status: number): void {
  node.hooks.set(op, (conn, id) => {
    conn.error(op, id, status);
    return true;
  });
}

/** Withholds the responses to `op`. Each returned function answers one request, or refuses it with a status. */
function hold(node: FakeServer, op: Op): ((status?: number) => void)[] {
  const held: ((status?: number) => void)[] = [];
  node.hooks.set(op, (conn, id, payload) => {
    held.push((status) => (status ? conn.error(op, id, status) : node.answer(conn, op, id, payload)));
    return true;
  });
  return held;
}

async function valuesOf(client: Client): Promise<string[]> {
  return (await client.fetch('t')).records.map((record) => String(record.value));
}

for (const code of ['TIMEOUT', 'INTERNAL', 'LOG_STOPPED'] as const) {
  test(`a plain append that gets ${code} is not resent, and the next one uses another node`, async () => {
    const { first, client } = await twoNodes();
    refuse(first, Op.PRODUCE, Status[code]);
    assert.is((await errorOf(client.produce('t', value('a')))).code, code);
    await client.produce('t', value('b'));
    assert.equal(await valuesOf(client), ['b']);
    await until(() => first.connections[0].socket.destroyed);
  });
}

test('a named producer moves at the first TIMEOUT, and late copies at the old node duplicate nothing', async () => {
  const { first, client } = await twoNodes();
  const producer = client.producer('t', { name: 'p', batchRecords: 1, deliveryTimeoutMs: 8_000 });
  await producer.ready();
  const held = hold(first, Op.PRODUCE);
  for (const text of ['a', 'b', 'c']) producer.append(value(text));
  await first.until(() => held.length === 3);
  held[0](Status.TIMEOUT);
  await producer.flush();
  for (const answer of held) answer();
  assert.equal(await valuesOf(client), ['a', 'b', 'c']);
  assert.is(first.produced.length, 3);
});

test('writes that cannot be resent get their responses from the old node, and a producer keeps its order', async () => {
  const { first, second, client } = await twoNodes();
  const held = hold(first, Op.PRODUCE);
  const inits = hold(first, Op.INIT_PRODUCER);
  const failing = errorOf(client.produce('t', value('timed out')));
  const slow = client.produce('t', value('slow'));
  const named = client.producer('t', { name: 'p' });
  const producer = client.producer('t');
  const older = producer.send(value('older'));
  await first.until(() => held.length === 3);
  held[0](Status.TIMEOUT);
  await failing;
  await client.ping();
  const newer = producer.send(value('newer'));
  // A connection that has sent GOAWAY closes after two seconds.
  await sleep(2_200);
  assert.equal(second.received, [Op.HELLO, Op.PING]);
  for (const answer of [held[1], held[2], inits[0]]) answer();
  await Promise.all([slow, older, newer, named.ready()]);
  assert.equal(await valuesOf(client), ['slow', 'older', 'newer']);
  await until(() => first.connections[0].socket.destroyed);
});

test('a read that gets TIMEOUT, and a subscription on the same connection, continue at the next node', async () => {
  const { first, second, client } = await twoNodes({ requestTimeoutMs: 2_000 });
  await client.produce('t', value('a'));
  const records = client.subscribe('t')[Symbol.asyncIterator]();
  assert.is((await records.next()).value.offset, 0);
  refuse(first, Op.FETCH, Status.TIMEOUT);
  assert.equal(await valuesOf(client), ['a']);
  await client.produce('t', value('b'));
  assert.is((await records.next()).value.offset, 1);
  assert.is(second.subscribed.length, 1);
});

test('a node that does not respond within requestTimeoutMs is left', async () => {
  const { first, client } = await twoNodes({ requestTimeoutMs: 1_000 });
  hold(first, Op.FETCH);
  assert.is((await errorOf(client.fetch('t'))).code, 'TIMED_OUT');
  assert.equal(await valuesOf(client), []);
});

test('an empty long poll and an ordinary refusal do not move the client', async () => {
  const { second, client } = await twoNodes();
  assert.is((await client.fetch('t', { maxWaitMs: 10 })).records.length, 0);
  assert.is((await errorOf(client.fetch('missing'))).code, 'LOG_NOT_FOUND');
  await client.ping();
  assert.is(second.connections.length, 0);
});

test('when every node times out, the client tries each once and then stays', async () => {
  const { first, second, client } = await twoNodes();
  for (const node of [first, second]) refuse(node, Op.PRODUCE, Status.TIMEOUT);
  for (let i = 0; i < 10; i++) await errorOf(client.produce('t', value('a')));
  assert.equal([first.connections.length, second.connections.length], [2, 1]);
});

test('moves slow down during an outage, and are immediate again after it', () => {
  const failover = new Failover(3, () => 1);
  const movedAt = Array.from({ length: 70 }, (_, second) => second).filter((at) =>
    failover.tryMove(at * 1000),
  );
  assert.equal(movedAt, [0, 1, 2, 4, 6, 8, 12, 16, 20, 28, 36, 44, 60]);
  assert.equal([failover.tryMove(200_000), failover.tryMove(200_000)], [true, true]);
});

test('NO_LEADER counts once the same node has reported it for a second', () => {
  const failover = new Failover(3, () => 0);
  const suspects = (nowMs: number): boolean => failover.suspectsNode(Status.NO_LEADER, nowMs);
  assert.equal([0, 900, 1_000, 100_000].map(suspects), [false, false, true, false]);
  failover.connected();
  assert.is(suspects(102_000), false);
});

test.run();
