// The end of a client: what was given to it is stored, or somebody is told; and it comes in bounded time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect, ErrorCode } from '../../src/client/client.ts';
import { IDLE_NEVER } from '../../src/wire/limits.ts';
import { Op } from '../../src/wire/ops.ts';
import { putPositionResponse } from '../../src/wire/messages.ts';
import { withServer } from './fake-server.ts';
import { errorOf, FAST, value } from './support.ts';

const test = suite('client/closing');

test('close stores what producers and positions have under way, over a lost connection too', async () => {
  await withServer(async (server) => {
    const client = await connect({ address: server.address, ...FAST });
    const named = client.producer('t', { name: 'p', batchRecords: 10 });
    const lingering = client.producer('t', { name: 'q', lingerMs: 1_000_000 });
    for (let i = 0; i < 100; i++) named.append(value(`${i}`));
    lingering.append(value('last'));
    let cuts = 0;
    server.hooks.set(Op.INIT_PRODUCER, (conn) => (cuts++ === 0 ? (conn.cut(), true) : false));
    const positions: string[] = [];
    server.hooks.set(Op.PUT_POSITION, (conn, id) => {
      setImmediate(() => (positions.push('stored'), conn.reply(Op.PUT_POSITION, id, (w) => putPositionResponse.write(w, { offset: 5 }))));
      return true;
    });
    void client.positions.put('t', 'reader', 5);
    const closing = client.close();
    assert.is((await errorOf(client.fetch('t'))).code, ErrorCode.CLIENT_CLOSED, 'nothing new begins');
    assert.throws(() => named.append(value('late')), /closed/);
    await closing;
    assert.is(positions.at(-1), 'stored');
    assert.is(server.log.end, 101);
    await client.close();
  });
});

test('close rejects when something was not stored, once, and the client is ended', async () => {
  await withServer(async (server) => {
    const client = await connect({ address: server.address, ...FAST });
    client.producer('missing').append(value('a'));
    const error = await errorOf(client.close());
    assert.equal([error.code, /missing/.test(error.message)], [ErrorCode.LOG_NOT_FOUND, true]);
    await client.close();
    for (const call of [() => client.producer('t'), () => client.subscribe('t')]) {
      assert.throws(call, (thrown: { code?: string }) => thrown.code === ErrorCode.CLIENT_CLOSED);
    }
  });
});

test('close does not repeat what the application was told', async () => {
  await withServer(async (server) => {
    const client = await connect({ address: server.address, ...FAST });
    const heard: string[] = [];
    const producers = [client.producer('missing'), client.producer('missing', { onError: (error) => heard.push((error as { code?: string }).code!) })];
    await errorOf(producers[0]!.send(value('a')));
    producers[1]!.append(value('b'));
    await errorOf(producers[1]!.flush());
    assert.equal(heard, [ErrorCode.LOG_NOT_FOUND]);
    await client.close();
  });
});

test('close ends in time when the server is away, or does not answer, and says what it waited for', async () => {
  await withServer(async (server) => {
    server.hooks.set(Op.PRODUCE, () => true);
    const silent = await connect({ address: server.address, ...FAST });
    silent.producer('t').append(value('a'));
    const late = await errorOf(silent.close({ timeoutMs: 50 }));
    assert.match(late.message, /before everything was stored: the server did not answer in 50 ms/);
    assert.ok(late.outcomeUnknown);
    let onState!: (state: { event: string }) => void;
    const refused = new Promise<void>((resolve) => (onState = ({ event }) => void (event === 'failed' && resolve())));
    const lonely = await connect({ address: server.address, connectTimeoutMs: 1000, ...FAST, onState });
    await server.close();
    await refused;
    lonely.producer('t', { name: 'p' }).append(value('b'));
    const away = await errorOf(lonely.close());
    assert.match(away.message, /before everything was stored: .*ECONNREFUSED/);
    assert.not(away.outcomeUnknown);
  });
});

test('a loss that nobody asks for is an unhandled rejection, a short one', async () => {
  const unhandled = new Promise<Error>((resolve) => process.once('unhandledRejection', (reason) => resolve(reason as Error)));
  await withServer(async (server) => {
    const client = await connect({ address: server.address, ...FAST });
    client.producer('missing').append(value('a'));
    const error = await unhandled;
    assert.match(error.message, /lost.*onError.*flush.*missing/);
    await client.close();
  });
});

test('a callback that throws is uncaught, and stops nothing', async () => {
  const uncaught = new Promise<unknown>((resolve) => process.once('uncaughtException', resolve));
  await withServer(async (server) => {
    server.idleMs = IDLE_NEVER;
    const client = await connect({ address: server.address, ...FAST });
    // Both acks come at once: the second must not stay behind the first.
    const held: number[] = [];
    server.hooks.set(Op.PRODUCE, (conn, id) => {
      if (held.push(id) < 2) return true;
      conn.socket.cork();
      held.forEach((each, i) => server.ack(conn, each, server.log, i, i + 1, false));
      conn.socket.uncork();
      return true;
    });
    const slip = new Error('a slip of the application');
    const producer = client.producer('t', { batchRecords: 1, onAck: ({ baseOffset }) => {
      if (baseOffset === 0) throw slip;
    } });
    const receipts = await Promise.all([producer.send(value('a')), producer.send(value('b'))]);
    assert.equal(receipts.map(({ offset }) => offset), [0, 1]);
    assert.is(await uncaught, slip);
    await client.close();
  });
});

test.run();
