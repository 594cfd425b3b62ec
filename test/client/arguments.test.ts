// Wrong arguments, as JavaScript lets them come in: each is refused by its own call, by name, before
// anything is sent; so nobody else on the connection notices.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { runInNewContext } from 'node:vm';
import { BatchBuilder, connect } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';
import { Op } from '../../src/wire/ops.ts';
import { turn, value, withClient } from './support.ts';

const test = suite('client/arguments');

/** Anything may come from JavaScript. */
type Loose = { [name: string]: Loose } & ((...given: unknown[]) => Loose);
const loose = (client: Client): Loose => client as unknown as Loose;

/** What a call throws, or rejects with. */
async function refusalOf(call: () => unknown): Promise<Error> {
  try {
    await call();
  } catch (error) {
    return error as Error;
  }
  throw new Error('it was accepted');
}

const HANDLERS = { onAck: () => undefined, onError: () => undefined };

/** [the method, its arguments, what the message must name]. */
const WRONG: readonly [string, unknown[], string][] = [
  ['fetch', [], 'log'],
  ['fetch', [''], 'log'],
  ['fetch', ['../x'], 'log'],
  ['fetch', ['t', { from: 12 }], 'from'],
  ['fetch', ['t', { from: { offset: 1, time: 2 } }], 'from'],
  ['fetch', ['t', { from: { offset: 1n } }], 'from.offset'],
  ['fetch', ['t', { from: { position: 7 } }], 'from.position'],
  ['fetch', ['t', { maxWaitMs: '5s' }], 'maxWaitMs'],
  ['fetch', ['t', { maxBytes: Number.NaN }], 'maxBytes'],
  ['fetch', ['t', { after: 0.5 }], 'after'],
  ['fetch', ['t', { logUid: 'abc' }], 'logUid'],
  ['fetch', ['t', { maxWait: 5 }], 'maxWait'],
  ['fetch', ['t', 5], 'options'],
  ['subscribe', [undefined], 'log'],
  ['subscribe', ['t', { prevTerm: '1' }], 'prevTerm'],
  ['subscribe', ['t', { creditBytes: 0 }], 'creditBytes'],
  ['subscribe', ['t', { onBadBatch: 'skip' }], 'onBadBatch'],
  ['produce', [undefined, { value: 'a' }], 'log'],
  ['produce', ['t'], 'record'],
  ['produce', ['t', 'text'], 'record'],
  ['produce', ['t', []], '0 records'],
  ['produce', ['t', [{ value: 'a' }, null]], 'record'],
  ['produce', ['t', {}], 'value'],
  ['produce', ['t', { value: 'a', header: [] }], 'header'],
  ['produce', ['t', { value: 'a' }, { expectedOffset: -1 }], 'expectedOffset'],
  ['produce', ['t', { value: 'a' }, { fence: '7' }], 'fence'],
  ['produceBatch', ['t', 'bytes'], 'batch'],
  ['produceBatch', ['t', Buffer.alloc(10)], 'batch'],
  ['producer', [null], 'log'],
  ['producer', ['t', { name: '' }], 'name'],
  ['producer', ['t', { compression: 'lz4' }], 'compression'],
  ['producer', ['t', { lingerMs: 2 ** 40 }], 'lingerMs'],
  ['producer', ['t', { deliveryTimeoutMs: 0 }], 'deliveryTimeoutMs'],
  ['producer', ['t', { onError: true }], 'onError'],
  ['rawProducer', ['t'], 'onAck'],
  ['rawProducer', ['t', { ...HANDLERS, fence: null }], 'fence'],
  ['findOffset', ['t', new Date()], 'time'],
  ['findOffset', ['t'], 'time'],
  ['fence', ['t', 'token'], 'token'],
  ['forget', [5], 'log'],
  ['ping', [new Uint16Array(1)], 'data'],
  ['ping', [Buffer.alloc(65)], 'data'],
  ['close', [{ timeout: 5 }], 'timeout'],
  ['removeNode', [undefined], 'node'],
  ['removeNode', ['n', { force: 1 }], 'force'],
  ['logs.create', [undefined], 'log'],
  ['logs.create', ['x', { durability: 'sync' }], 'durability'],
  ['logs.create', ['x', { replication: 2 }], 'replication'],
  ['logs.create', ['x', { retainMs: '7d' }], 'retainMs'],
  ['logs.create', ['x', { compressions: ['lz4'] }], 'compressions[0]'],
  ['logs.restore', ['x', undefined], 'deletedUid'],
  ['logs.list', ['prefix'], 'options'],
  ['logs.describe', [], 'log'],
  ['logs.alter', ['t', { durability: 'fsync' }], 'durability'],
  ['logs.alter', ['t', { retainBytes: -1 }], 'retainBytes'],
  ['logs.delete', [undefined], 'log'],
  ['logs.trim', ['t'], 'offset'],
  ['logs.trim', ['t', '5'], 'offset'],
  ['logs.transferLeader', ['t', 5], 'node'],
  ['positions.get', ['t'], 'name'],
  ['positions.put', ['t', 'p'], 'offset'],
  ['positions.put', ['t', 'p', 5, { expected: null }], 'expected'],
  ['positions.put', ['t', 'p', 5, 4], 'options'],
  ['positions.delete', ['t', undefined], 'name'],
  ['positions.list', [{}], 'log'],
];

test('a wrong argument is refused by name, and nobody else on the connection notices', async () => {
  await withClient(async (client, server) => {
    await client.ping();
    const before = server.received.length;
    for (const [path, given, named] of WRONG) {
      const what = `${path}(${given.map((one) => typeof one).join(', ')})`;
      const [method, owner] = path.split('.').reverse() as [string, string?];
      const target = owner === undefined ? loose(client) : loose(client)[owner]!;
      const error = await refusalOf(() => target[method]!(...given));
      assert.ok(error instanceof TypeError || error instanceof RangeError, `${what}: ${error.name} ${error.message}`);
      assert.ok(error.message.includes(named), `${what}: ${error.message}`);
    }
    await turn();
    assert.is(server.received.length, before, 'nothing was sent');
    await client.ping();
    assert.is(server.connections.length, 1);
  });
});

test('so are the options of connect', async () => {
  const wrong: [unknown, RegExp][] = [
    [5, /options/], [[], /address/], [['a:1', 5], /address\[1\]/], [['a:1', 'b'], /"b" is not accepted/], ['a:1,', /"" is not accepted/], [{ adress: 'x:1' }, /no "adress"; expected address/], ['host', /expected HOST:PORT/], [{ tls: 'yes' }, /tls/],
    [{ tls: { rejectUnauthorized: false } }, /no "rejectUnauthorized"/], [{ tls: { ca: [5] } }, /ca\[0\]/], [{ token: 5 }, /token/],
    [{ connectTimeoutMs: Infinity }, /connectTimeoutMs/], [{ requestTimeoutMs: 0 }, /requestTimeoutMs/],
    [{ backoff: { minMs: -1 } }, /minMs/], [{ clusterId: 'x' }, /clusterId/], [{ onState: {} }, /onState/], [{ name: '\ud800' }, /name/],
  ];
  for (const [given, message] of wrong) {
    const error = await refusalOf(() => connect(given as string));
    assert.instance(error, TypeError);
    assert.match(error.message, message);
  }
});

test('without an address the environment says it; the server may also be named by a text alone', async () => {
  await withClient(async (_client, server) => {
    process.env['SIDELOG_TO'] = server.address;
    try {
      for (const client of [await connect(), await connect({ name: 'x' }), await connect(server.address)]) await client.close();
    } finally {
      delete process.env['SIDELOG_TO'];
    }
    assert.is(server.connections.length, 4);
  });
});

test('texts are stored as UTF-8 and arrays as their bytes, also those of another realm', async () => {
  await withClient(async (client) => {
    const foreign = runInNewContext('new Uint8Array([1, 2])') as Uint8Array;
    assert.not(foreign instanceof Uint8Array);
    const shared = new Uint8Array(new SharedArrayBuffer(2)).fill(7);
    const reused = Buffer.from('first');
    const producer = client.producer('t');
    producer.append({ value: 'añ🐢', key: 'k', headers: [['ñ', 'ü'], ['raw', foreign]] });
    producer.append({ value: reused });
    reused.write('other');
    for (const bytes of [foreign, shared, '', null]) producer.append({ value: bytes, key: null });
    await producer.flush();
    const { records } = await client.fetch('t');
    assert.equal(records.map((record) => record.value && [...record.value]), [
      [...Buffer.from('añ🐢')], [...Buffer.from('first')], [1, 2], [7, 7], [], null,
    ]);
    assert.equal(records[0]!.headers.map(([name, bytes]) => [name, [...bytes]]), [['ñ', [...Buffer.from('ü')]], ['raw', [1, 2]]]);
    // What was read can be written again as it is.
    await client.produce('t', records);
    assert.is((await client.fetch('t', { from: { offset: 6 } })).records.length, 6);
  });
});

test('anything else is a TypeError from the call itself, and the record is not taken', async () => {
  await withClient(async (client, server) => {
    const transferred = new Uint8Array([1, 2, 3]);
    structuredClone(transferred, { transfer: [transferred.buffer] });
    const notBytes = [42, 1n, true, [1, 2], { length: 3 }, new Uint16Array([770]), new ArrayBuffer(2), new DataView(new ArrayBuffer(2)), 'half \ud83d', new String('x'), Symbol('x'), transferred];
    const throwing = { get value(): never { throw new TypeError('value: a getter'); } };
    const records: [unknown, string][] = [
      ...notBytes.map((thing): [unknown, string] => [{ value: thing }, 'value']),
      ...notBytes.map((thing): [unknown, string] => [{ value: 'v', key: thing }, 'key']),
      ...notBytes.map((thing): [unknown, string] => [{ value: 'v', headers: [['a', 'b'], ['c', thing]] }, 'headers[1][1]']),
      ...[null, {}, 'a', new Map()].map((thing): [unknown, string] => [{ value: 'v', headers: thing }, 'headers']),
      ...[['a'], 'ab', null, ['a', 'b', 'c']].map((thing): [unknown, string] => [{ value: 'v', headers: [thing] }, 'headers[0]']),
      [{ value: 'v', headers: [[5, 'b']] }, 'headers[0][0]'],
      [{ value: 'v', clientTime: new Date() }, 'clientTime'],
      [{ value: undefined }, 'value'],
      [throwing, 'value'],
    ];
    const producer = client.producer('t');
    const builder = new BatchBuilder();
    const ways = [
      (record: unknown) => producer.append(record as never),
      (record: unknown) => producer.send(record as never),
      (record: unknown) => client.produce('t', record as never),
      (record: unknown) => builder.add(record as never),
    ];
    for (const [record, field] of records) {
      for (const way of ways) {
        const error = await refusalOf(() => way(record));
        assert.instance(error, TypeError);
        assert.ok(error.message.startsWith(field), `${field}: ${error.message}`);
      }
    }
    assert.throws(() => builder.finish({ seq: 1.5 }), /seq is not accepted/);
    assert.throws(() => producer.append({ value: 'v', key: Buffer.alloc(65_536) }), (error: unknown) => error instanceof RangeError);
    producer.append(value('the only one'));
    await producer.close();
    assert.equal([server.log.end, builder.count, server.received.filter((op) => op === Op.PRODUCE).length], [1, 0, 1]);
  });
});

test('an application can store its own "context" on a client', async () => {
  await withClient(async (client) => {
    assert.equal(Object.assign(client, { context: { tenant: 1 } }).context, { tenant: 1 });
  });
});

test.run();
