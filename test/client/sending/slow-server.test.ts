// A burst of appends at a server that stalls, refuses or leaves.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client, Receipt } from '../../../src/client/client.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { Op } from '../../../src/wire/ops.ts';
import { FakeLog, type FakeServer } from '../fake-server.ts';
import { errorOf, turn, withClient } from '../support.ts';

const test = suite('client/sending/slow-server');
const MAX_INFLIGHT = 1024;

function burst(client: Client, count: number, size: number): Promise<Receipt[]> {
  return Promise.all(Array.from({ length: count }, () => client.produce('t', { value: Buffer.alloc(size) })));
}

/** Delays the responses to an op until the returned function is called. */
function stall(server: FakeServer, op: number): () => void {
  const responses: (() => void)[] = [];
  server.hooks.set(op, (conn, id, payload) => {
    if (op === Op.PRODUCE && server.produced.at(-1)!.log !== 't') return false;
    responses.push(() => server.answer(conn, op, id, payload));
    return true;
  });
  return () => {
    server.hooks.delete(op);
    for (const respond of responses) respond();
  };
}

function assertInOrder(receipts: readonly Receipt[]): void {
  assert.equal(
    receipts.map(({ baseOffset }) => baseOffset),
    receipts.map((_, i) => i),
  );
}

for (const [count, size] of [
  [2_000, 1],
  [40, 1_000_000],
] as const) {
  test(`a stalled log with appends of ${size} bytes stays below the limits, and blocks no other log`, () =>
    withClient(async (client, server) => {
      server.logs.set('other', new FakeLog());
      const resume = stall(server, Op.PRODUCE);
      const appends = burst(client, count, size);
      for (let i = 0; i < count / 20 + 50; i++) await client.produce('other', { value: 'x' });
      const stalledCount = server.produced.filter(({ log }) => log === 't').length;
      resume();
      assertInOrder(await appends);
      assert.ok(stalledCount < Math.min(count, MAX_INFLIGHT), `${stalledCount} appends were unanswered`);
    }));
}

test('the appends to many logs stay below max_inflight together', () =>
  withClient(async (client, server) => {
    server.hooks.set(Op.PRODUCE, () => true);
    const logs = Array.from({ length: 2 * MAX_INFLIGHT }, (_, i) => `log-${i}`);
    const appends = Promise.allSettled(logs.map((log) => client.produce(log, { value: 'x' })));
    await client.ping();
    await client.ping();
    const count = server.produced.length;
    server.hooks.clear();
    server.connections[0]!.cut();
    await appends;
    assert.ok(count < MAX_INFLIGHT, `${count} appends were unanswered`);
  }));

test('refused appends are retried in call order, before the queued ones', () =>
  withClient(async (client, server) => {
    // The server refuses the whole first window, which ends with the client's probe.
    server.hooks.set(Op.PING, () => void server.hooks.clear());
    server.hooks.set(Op.PRODUCE, (conn, id) => {
      conn.error(Op.PRODUCE, id, ErrorCode.NO_LEADER);
      return true;
    });
    const appends = burst(client, 40, 10_000);
    await Promise.all([appends, client.ping()]);
    assertInOrder(await appends);
  }));

for (const [code, count] of [
  ['STORAGE_FULL', 40],
  ['NO_LEADER', 1],
] as const) {
  test(`a position does not wait for the retries of ${count} appends after ${code}`, () =>
    withClient(async (client, server) => {
      server.hooks.set(Op.PRODUCE, (conn, id) => {
        conn.error(Op.PRODUCE, id, ErrorCode[code], { retryAfterMs: 60_000 });
        return true;
      });
      const appends = errorOf(burst(client, count, 10_000));
      await client.ping();
      // The fake server has no positions.
      assert.is((await errorOf(client.positions.put('t', 'reader', 1))).code, 'UNKNOWN_OP');
      assert.is(server.produced.length, count);
      await Promise.all([errorOf(client.close({ timeoutMs: 0 })), appends]);
    }));
}

test('after a GOAWAY, queued appends wait for those on the old connection', () =>
  withClient(async (client, server) => {
    const resume = stall(server, Op.PRODUCE);
    const appends = burst(client, 2_000, 1);
    await client.ping();
    server.hooks.set(Op.HELLO, () => void server.hooks.delete(Op.PRODUCE));
    server.connections[0]!.goAway(ErrorCode.SHUTTING_DOWN, 0);
    await server.until(() => server.connections.length === 2);
    await client.ping();
    resume();
    assertInOrder(await appends);
  }));

test("after a GOAWAY, a producer's queued batches follow its refused ones", () =>
  withClient(async (client, server) => {
    const ids: number[] = [];
    server.hooks.set(Op.PRODUCE, (_conn, id) => ids.push(id) > 0);
    server.hooks.set(Op.PING, () => true);
    const producer = client.producer('t', { batchRecords: 1 });
    const sends = Array.from({ length: 10 }, () => producer.send({ value: Buffer.alloc(50_000) }));
    await server.until(() => server.received.includes(Op.PING));
    server.hooks.clear();
    const old = server.connections[0]!;
    old.goAway(ErrorCode.SHUTTING_DOWN, 0);
    await server.until(() => server.connections.length === 2);
    for (const id of ids) old.error(Op.PRODUCE, id, ErrorCode.SHUTTING_DOWN);
    const offsets = (await Promise.all(sends)).map(({ offset }) => offset);
    old.cut();
    assert.equal(offsets, [...sends.keys()]);
  }));

test('queued appends that the link cannot carry in time fail unsent, over several event loop turns', () =>
  withClient(async (client, server) => {
    const resumes = [stall(server, Op.PING), stall(server, Op.PRODUCE)];
    const first = client.produce('t', { value: Buffer.alloc(500_000) });
    let failedCount = 0;
    const late = Array.from({ length: 2_000 }, () =>
      errorOf(client.produce('t', { value: 'late' })).finally(() => failedCount++),
    );
    await client.fetch('t');
    const now = performance.now.bind(performance);
    // The deadline is 40 s after the call.
    performance.now = () => now() + 36_000;
    try {
      for (const resume of resumes) resume();
      await late[0];
      await turn();
      assert.ok(failedCount < late.length);
      await Promise.all([first, ...late]);
      const { code, outcomeUnknown } = await late[0]!;
      assert.equal([code, outcomeUnknown, server.produced.length], ['TIMED_OUT', false, 1]);
    } finally {
      Reflect.deleteProperty(performance, 'now');
    }
  }));

test.run();
