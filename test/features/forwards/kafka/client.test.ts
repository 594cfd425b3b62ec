// The client of a forward to Kafka, against a scripted broker on loopback.
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { murmur2 } from '../../../../src/features/forwards/kafka-target/placement.ts';
import { Producer } from '../../../../src/features/forwards/kafka-target/producer.ts';
import { timeRulesOf } from '../../../../src/features/forwards/kafka-target/times.ts';
import * as apis from '../../../../src/features/forwards/targets/kafka/apis.ts';
import { KafkaCluster } from '../../../../src/features/forwards/targets/kafka/cluster.ts';
import { ResponseFrames } from '../../../../src/features/forwards/targets/kafka/frames.ts';
import { scram } from '../../../../src/features/forwards/targets/kafka/sasl.ts';
import { API_VERSIONS_LAYOUT } from '../../../../src/kafka-wire/messages.ts';
import { loadForwards } from '../../../../src/wiring/forwards/build.ts';
import { HOUR_MS } from '../../../sim/kafka-forward/model.ts';
import { fileWith } from '../http/support.ts';
import { settingsOf } from '../../../../src/start/config.ts';
import { encodeResponse, RESPONSES, TOPIC } from './responses.ts';

const test = suite('forwards/kafka/client');
const LAYOUTS = [
  API_VERSIONS_LAYOUT,
  apis.METADATA,
  apis.DESCRIBE_CONFIGS,
  apis.INIT_PRODUCER_ID,
  apis.PRODUCE,
];
const BATCH = {
  partition: 0,
  sequence: 0,
  count: 1,
  baseTimestamp: 0,
  maxTimestamp: 0,
  bytes: Buffer.alloc(70),
};

const cleanups: (() => void)[] = [];
test.after.each(() => {
  for (const cleanUp of cleanups.splice(0)) cleanUp();
});

/** Returns a client that has described the topic, and the broker, whose `responses` and `write` a test can replace. */
async function connect(timeoutMs = 10_000) {
  const broker = {
    responses: structuredClone(RESPONSES),
    write: (socket: Socket, response: Buffer): unknown => socket.write(response),
    produced: [] as Buffer[],
    sockets: [] as Socket[],
  };
  const server = createServer((socket) => {
    const frames = new ResponseFrames();
    broker.sockets.push(socket.on('error', () => {}));
    socket.on('data', (chunk) => {
      for (const frame of frames.push(chunk)) {
        const layout = LAYOUTS.find(({ key }) => key === frame.readInt16BE(0));
        const call = { layout, version: frame.readInt16BE(2), correlationId: frame.readInt32BE(4) };
        if (layout === apis.PRODUCE) broker.produced.push(frame);
        broker.write(socket, encodeResponse(call, broker.responses[layout.name]));
      }
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = Object.assign(broker.responses.Metadata.brokers[0], { port: server.address().port });
  const route = {
    addresses: [address],
    topic: TOPIC,
    timeoutMs,
    allowsPlaintext: false,
    isCompressed: false,
  };
  const client = new KafkaCluster({ ...route, tls: null, login: null });
  cleanups.push(
    () => client.close(),
    () => server.close(),
  );
  const { destination } = await client.describe();
  const producer = await client.newProducer(destination);
  return {
    broker,
    client,
    destination,
    send: async () => (await client.produce(destination, producer, [BATCH], () => true))[0],
  };
}

const messageOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'it succeeded',
    ({ message }) => message,
  );

test('a producer id above 2^53 reaches the broker unchanged', async () => {
  const { broker, send } = await connect();
  assert.is((await send()).code, 0);
  assert.ok(broker.produced[0].includes(Buffer.from(RESPONSES.InitProducerId.producerId, 'hex')));
});

test('no batch goes to an address that has come to lead to another cluster, or to a reformatted one', async () => {
  for (const change of [
    (metadata) => (metadata.clusterId = 'second'),
    ({ topics }) => (topics[0].id = '02'.repeat(16)),
  ]) {
    const { broker, send } = await connect();
    broker.write = (socket) => socket.destroy();
    assert.is((await send()).wasSent, true);
    broker.write = (socket, response) => socket.write(response);
    change(broker.responses.Metadata);
    const { message, wasSent } = await send();
    assert.equal([wasSent, broker.produced.length], [false, 1]);
    assert.match(message, /another cluster, or the topic was recreated/);
  }
});

test('a response that is oversized, incomplete, misplaced or late acknowledges nothing', async () => {
  const faults = [
    [(socket) => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'), /its size must be 4 to \d+ bytes/],
    [(socket, response) => socket.end(response.subarray(0, 20)), /closed the connection/],
    [(socket, response) => socket.write(response.fill(9, 4, 8)), /belongs to another request/],
    [
      (socket, response) =>
        socket.write(Buffer.from(response.toString('latin1').replace(TOPIC, 'others'), 'latin1')),
      /other partitions/,
    ],
    [(socket, response) => socket.write(response.subarray(0, 20)), /no response within 1s/, 1000],
  ];
  for (const [write, pattern, timeoutMs] of faults) {
    const { broker, send } = await connect(timeoutMs);
    broker.write = write;
    const { kind, message, wasSent } = await send();
    assert.equal([kind, wasSent], ['failure', true]);
    assert.match(message, pattern);
  }
});

test("a controller's port is not mistaken for an old broker", async () => {
  const { broker, client, send } = await connect();
  broker.responses.ApiVersions.apis = [];
  broker.write = (socket) => socket.destroy();
  await send();
  broker.write = (socket, response) => socket.write(response);
  assert.match(await messageOf(client.describe()), /belongs to a controller/);
});

test('a service without idempotence is named, and is not used without it', async () => {
  const { broker, client, destination } = await connect();
  for (const change of [{ error: 35 }, { error: 0, producerId: 'ff'.repeat(8) }]) {
    Object.assign(broker.responses.InitProducerId, change);
    assert.match(await messageOf(client.newProducer(destination)), /set the forward's idempotence to false/);
  }
});

test('configs count as unreadable after a missing permission, but not after a transient error', async () => {
  const { broker, client } = await connect();
  const [result] = broker.responses.DescribeConfigs.results;
  result.error = 29;
  assert.is((await client.describe()).configs, null);
  for (const change of [{ error: 3 }, { error: -1 }, { error: 0, name: 'other' }]) {
    Object.assign(result, change);
    assert.match(await messageOf(client.describe()), /the configs of orders/);
  }
});

test('a batch is not written once its node has stopped sending', async () => {
  const { broker, client, destination } = await connect();
  const [{ wasSent }] = await client.produce(destination, null, [BATCH], () => false);
  await client.describe();
  assert.equal([wasSent, broker.produced.length], [false, 0]);
});

test('SCRAM follows the example of RFC 7677, and refuses a broker that cannot prove the password', async () => {
  const nonce = 'rOprNGfwEbeRWgbNEkqO';
  const challenge = `r=${nonce}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`;
  const sent: string[] = [];
  const login = (...responses: string[]): Promise<string> => {
    const exchange = async (message: string): Promise<string> => responses[(sent.push(message) - 1) % 2];
    sent.length = 0;
    return messageOf(
      scram({ mechanism: 'scram-sha-256', user: 'user', password: 'pencil' }, exchange, nonce),
    );
  };
  assert.is(await login(challenge, 'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4='), 'it succeeded');
  assert.match(sent[1], ',p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=');
  assert.match(await login(challenge, 'v=AAAA'), /did not prove/);
  assert.match(await login(challenge.replace('4096', '1')), /must use 4096 to/);
  assert.match(await login(challenge.replace(nonce, 'other')), /malformed/);
});

test("murmur2 has the values of Kafka's Java client", () => {
  const keys = ['21', 'foobar', 'a-little-bit-long-string', 'abc'].map((key) => Buffer.from(key));
  assert.equal(
    keys.map((key) => murmur2(key, 0, key.length)),
    [-973932308, -790332482, -985981536, 479470107],
  );
});

test('a producer is replaced before its sequence numbers wrap around', () => {
  const destination = { clusterId: 'a', topic: TOPIC, topicId: '01'.repeat(16) };
  const producer = new Producer({ id: '01'.repeat(8), epoch: 0 }, destination);
  let next = 0;
  while (producer.canSendTo(destination)) next = producer.take(0, 200_000) + 200_000;
  assert.ok(next > 2 ** 30 && next < 2 ** 31);
});

test("the oldest timestamp that is sent depends on the topic's configs", () => {
  const ageOf = (configs) => timeRulesOf(configs && new Map(Object.entries(configs)), false).ageMsMax;
  const hour = { 'retention.ms': String(HOUR_MS) };
  assert.equal([null, hour, { ...hour, 'cleanup.policy': 'compact,delete' }].map(ageOf), [
    5 * 60_000,
    HOUR_MS / 2,
    HOUR_MS / 2,
  ]);
  const unlimited = [
    { 'retention.ms': '-1' },
    { ...hour, 'cleanup.policy': 'compact' },
    { ...hour, 'message.timestamp.type': 'LogAppendTime' },
  ];
  assert.equal(unlimited.map(ageOf), [Infinity, Infinity, Infinity]);
  assert.is(ageOf({ 'retention.ms': '-1', 'message.timestamp.before.max.ms': '1000' }), 500);
});

test('each mistake in the settings is one line that shows no secret', async () => {
  const url = 'kafka://localhost/orders';
  const sasl = { url, saslMechanism: 'plain', saslUser: 'ada' };
  const mistakes = [
    [{ url: 'kafka://ada:hunter2@localhost/orders' }, /takes no user, password or query/],
    [{ url: 'kafka://localhost/a/b' }, /name of a topic/],
    [{ url: 'kafka://localhost:0' }, /expected kafka:\/\/HOST:PORT/],
    [sasl, /must be set together/],
    [{ ...sasl, saslPassword: 'hunter2' }, /set saslPasswordFile/],
    [{ ...sasl, saslPasswordFile: 'hunter2' }, /there is no such file/],
    [{ ...sasl, saslPasswordFile: fileWith('hunter2\nmore\n') }, /on one line/],
    [
      { ...sasl, saslPasswordFile: fileWith('hunter2'), saslMechanism: 'oauthbearer' },
      /expected plain, scram/,
    ],
    [{ url, tokenFile: fileWith('hunter2') }, /Kafka accepts no token/],
    [{ url, compression: 'lz4' }, /none or gzip/],
    [{ url, parallel: 2 }, /for HTTP targets only/],
    [{ url: 'sidelog://localhost', keepTimes: true }, /for Kafka targets only/],
  ];
  for (const [a, pattern] of mistakes) {
    const message = await messageOf(
      Promise.resolve().then(() => loadForwards(settingsOf({ forward: { a } }))),
    );
    assert.match(message, pattern, message);
    assert.not.match(message, /hunter2|\n/);
  }
});

test.run();
