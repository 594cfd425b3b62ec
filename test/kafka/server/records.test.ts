// Producing and fetching through the built server, beside its other protocols.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { BatchBuilder } from '../../../src/wire/batch.ts';
import { Compression } from '../../../src/wire/ops.ts';
import { send } from '../../http/support.ts';
import { readAll, readValues } from '../../support/clients.ts';
import { endAll, type Server } from '../../support/sidecar.ts';
import { assertSame } from '../records/support.ts';
import { decodeBatches, encodeBatch, expectedRecords, type RecordInput } from '../support/batches.ts';
import { CODEC_NAMES } from '../support/codecs.ts';
import { fetchRequest, type KafkaClient, produceRequest } from '../support/client.ts';
import { connectTo, serveKafka, startFetch, untilLogged } from '../support/server.ts';

const test = suite('kafka/server/records');
const MIB = 1024 * 1024;
const RECORDS: RecordInput[] = [
  { key: null, value: null, timestamp: 1 },
  { key: '', value: '', timestamp: Number.MAX_SAFE_INTEGER },
  {
    key: Buffer.of(0, 0xff),
    value: Buffer.of(0xc3, 0),
    headers: ['1', '', '1'].map((value) => ['größe', value]),
  },
];

let server: Server;
let native: Client;
let kafka: KafkaClient;

test.before(async () => {
  server = await serveKafka();
  native = await connect(server.address);
  kafka = await connectTo(server);
});

test.after(async () => {
  await native.close();
  await endAll();
});

const api = (method: string, path: string, body?: unknown, headers = {}): ReturnType<typeof send> =>
  send(`http://${server.address}${path}`, method, body, headers);

async function listOffset(name: string, timestamp: number): Promise<number> {
  const { topics } = await kafka.call(LIST_OFFSETS, {
    topics: [{ name, partitions: [{ index: 0, timestamp }] }],
  });
  return topics[0]!.partitions[0]!.offset;
}

test('the library reads what a Kafka producer wrote with each codec', async () => {
  await kafka.createTopics('codecs');
  for (const codec of CODEC_NAMES)
    assert.is((await kafka.produce('codecs', encodeBatch(RECORDS, { codec }))).error, 0);
  const read = (await readAll(native, 'codecs')).map(({ offset, clientTime, key, value, headers }) => {
    return { offset, timestamp: clientTime, key, value, headers };
  });
  assert.equal(read, expectedRecords(CODEC_NAMES.flatMap(() => RECORDS)));
});

test('a Kafka consumer reads what the library wrote, with and without compression', async () => {
  await native.logs.create('native');
  const records = [...RECORDS, 'a'.repeat(5_000)];
  for (const compression of ['none', 'gzip'] as const) {
    const producer = native.producer('native', { compression });
    for (const { key, value, headers, timestamp } of expectedRecords(records))
      producer.append({ key, value, headers: headers as [string, Buffer][], clientTime: timestamp });
    await producer.close();
  }
  const expected = expectedRecords([...records, ...records]);
  for (const offset of [0, 2, 5])
    assertSame((await kafka.fetch('native', offset)).records, expected.slice(offset));
});

test("HTTP and Kafka read each other's records, and a stream's internal header stays hidden", async () => {
  await kafka.createTopics('http');
  await api('POST', '/v1/logs/http/records', { key: 'k', value: 'from http' });
  await kafka.produce('http', [{ key: 'k', value: 'from kafka' }]);
  const [first] = await readAll(native, 'http');
  const expected = expectedRecords([{ key: 'k', value: 'from http', timestamp: first!.appendTime }]);
  assert.equal((await kafka.fetch('http', 0)).records[0], expected[0]);
  const { json } = await api('GET', '/v1/logs/http/records');
  assert.equal([json.records[1].key, json.records[1].value], ['k', 'from kafka']);
  const text = { 'content-type': 'text/plain' };
  await api('PUT', '/v1/stream/stream', 'one', text);
  await api('POST', '/v1/stream/stream', 'two', { ...text, 'stream-seq': '1' });
  const read = (await kafka.fetch('stream', 0)).records.map(({ value, headers }) => `${value}${headers}`);
  assert.equal(read, ['one', 'two']);
});

test('every served version of Produce and Fetch works', async () => {
  const { id } = (await kafka.metadata(['versions'], true)).topics[0]!;
  let count = 0;
  for (let version = PRODUCE.versions[0]; version <= PRODUCE.versions[1]; version++) {
    const { topics } = await kafka.call(PRODUCE, produceRequest('versions', ['a']), version);
    assert.is(topics[0]!.partitions[0]!.offset, count++);
  }
  for (let version = FETCH.versions[0]; version <= FETCH.versions[1]; version++) {
    const { topics } = await kafka.call(
      FETCH,
      fetchRequest({ [version < 13 ? 'versions' : id]: 0 }),
      version,
    );
    assert.is(decodeBatches(topics[0]!.partitions[0]!.records).length, count);
  }
});

test('overlapping requests to several topics are stored and answered in order', async () => {
  await kafka.createTopics('even', 'odd');
  const values = Array.from({ length: 600 }, (_, i) => `${i}`.padEnd(i % 50 === 0 ? 100_000 : 0));
  const sent = values.map((value, i) => kafka.produce(i % 2 === 0 ? 'even' : 'odd', [value]));
  for (const [i, { offset }] of (await Promise.all(sent)).entries()) assert.is(offset, i >> 1);
  const even = values.filter((_, i) => i % 2 === 0);
  assertSame(await readValues(native, 'even'), even);
});

test('every batch with acks=0 is stored, although the producer closes its connection at once', async () => {
  const producer = await connectTo(server, 'unacknowledged');
  const values = Array.from({ length: 600 }, (_, i) => `${i}`.padEnd(2_000));
  for (const value of values) producer.send(PRODUCE, produceRequest('unacknowledged', [value], 0));
  producer.socket.end();
  await producer.closed;
  assertSame(await readValues(native, 'unacknowledged'), values);
});

test('each partition of a request gets its own result', async () => {
  await kafka.createTopics('mixed');
  const partitions = [1, 0].map((index) => ({ index, records: encodeBatch(['a']) }));
  const topics = ['mixed', 'missing', 'no name'].map((name) => ({ name, partitions }));
  const errorsOf = async (changes = {}): Promise<number[]> => {
    const response = await kafka.call(PRODUCE, { ...produceRequest('', []), topics, ...changes });
    return response.topics.flatMap((topic) => topic.partitions.map(({ error }) => error));
  };
  assert.equal(await errorsOf(), [3, 0, 3, 3, 3, 3]);
  assert.equal(await errorsOf({ acks: 2 }), Array(6).fill(KafkaCode.INVALID_REQUIRED_ACKS));
  assert.equal(await errorsOf({ transactionalId: 't' }), Array(6).fill(53));
  assert.equal(await readValues(native, 'mixed'), ['a']);
});

test('a batch above --max-batch is split, and a Fetch keeps its limits but always returns one batch', async () => {
  await kafka.createTopics('large', 'small');
  const values = Array.from({ length: 8 }, (_, i) => `${i}`.padEnd(900_000));
  assert.is((await kafka.produce('large', encodeBatch(values, { codec: 'gzip' }))).offset, 0);
  assert.is((await kafka.produce('large', ['x'.repeat(MIB)])).error, KafkaCode.MESSAGE_TOO_LARGE);
  await kafka.produce('small', ['s']);
  const counts = async (offsets: Record<string, number>, options: object): Promise<number[]> =>
    (await kafka.fetchMany(offsets, options)).map(({ records }) => records.length);
  assert.equal(await counts({ large: 0 }, { partitionMaxBytes: 1 }), [1]);
  assert.equal(await counts({ large: 0 }, { partitionMaxBytes: 2 * MIB }), [2]);
  assert.equal(await counts({ large: 0 }, { partitionMaxBytes: 50 * MIB, maxBytes: 3 * MIB }), [3]);
  assert.equal(await counts({ large: 0 }, { partitionMaxBytes: 50 * MIB }), [4]);
  assert.equal((await counts({ large: 7, small: 0 }, { maxBytes: 1 })).sort(), [0, 1]);
  assert.equal(await counts({ large: 7, small: 0 }, {}), [1, 1]);
});

test('a waiting Fetch gets a record that the library appends to one of its topics', async () => {
  await kafka.createTopics('quiet', 'busy');
  const { response } = await startFetch(server, () =>
    kafka.fetchMany({ quiet: 0, busy: 0 }, { maxWaitMs: 30_000 }),
  );
  await native.produce('busy', { value: 'news' });
  const results = (await response).map(({ values, highWatermark }) => `${values}:${highWatermark}`);
  assert.equal(results, [':0', 'news:1']);
});

test('an unreadable batch gets error 2, and the log line says where to continue', async () => {
  await native.logs.create('broken');
  const builder = new BatchBuilder();
  builder.add({ value: 'b' });
  const packed = {
    compression: Compression.GZIP,
    rawLen: builder.records().length,
    packed: Buffer.from('no gzip'),
  };
  await kafka.produce('broken', ['a']);
  await native.produceBatch('broken', builder.finish({}, packed));
  await kafka.produce('broken', ['c']);
  assert.equal((await kafka.fetch('broken', 0)).values, ['a']);
  assert.is((await kafka.fetch('broken', 1)).error, KafkaCode.CORRUPT_MESSAGE);
  assert.equal((await kafka.fetch('broken', 2)).values, ['c']);
  const [line] = await untilLogged(server, 'kafka request refused', /move the consumer to 2/);
  assert.is(line!['log'], 'broken');
});

test('each connection gets error 1 once after its log was recreated', async () => {
  const consumers = [kafka, await connectTo(server, 'recreated')];
  await kafka.produce('recreated', ['old']);
  for (const consumer of consumers) assert.equal((await consumer.fetch('recreated', 0)).values, ['old']);
  await native.logs.delete('recreated');
  assert.is((await kafka.fetch('recreated', 1)).error, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  await kafka.createTopics('recreated');
  await kafka.produce('recreated', ['a', 'b']);
  for (const consumer of consumers) {
    assert.is((await consumer.fetch('recreated', 1)).error, KafkaCode.OFFSET_OUT_OF_RANGE);
    assert.equal((await consumer.fetch('recreated', 0)).values, ['a', 'b']);
  }
});

test('an overtaken consumer gets error 1, which the server logs once, and can list the offsets', async () => {
  await kafka.createTopics('trimmed');
  for (const value of ['a', 'b', 'c']) await kafka.produce('trimmed', [value]);
  await native.logs.trim('trimmed', 2);
  for (const offset of [1, 4, -1, 2 ** 60])
    assert.is((await kafka.fetch('trimmed', offset)).error, KafkaCode.OFFSET_OUT_OF_RANGE);
  const { values, logStart } = await kafka.fetch('trimmed', 2);
  assert.equal([values, logStart], [['c'], 2]);
  const offsets = await Promise.all([-2, -1, 0, 2 ** 60].map((time) => listOffset('trimmed', time)));
  assert.equal(offsets, [2, 3, 2, -1]);
  // A later line shows that the earlier ones have arrived.
  await kafka.produce('trimmed', encodeBatch(['a'], { magic: 1 }));
  await untilLogged(server, 'kafka request refused', /magic 2/);
  const lines = (await untilLogged(server, 'kafka offset out of range')).filter(
    ({ log }) => log === 'trimmed',
  );
  assert.is(lines.map(({ offset, clientId }) => `${clientId} at ${offset}`).join(), 'test at 1');
});

test.run();
