// The rounds of a forward to Kafka, against the model of a broker.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../../src/kafka-wire/errors.ts';
import { DAY_MS, HOUR_MS, LOST_RESPONSE, NOT_SENT, responseOf } from '../../../sim/kafka-forward/model.ts';
import { ADMIN } from '../edge.ts';
import { KafkaSite } from './support.ts';

const test = suite('forwards/kafka/rounds');

test('keys, headers, null headers, tombstones and times arrive unchanged', async () => {
  const site = await KafkaSite.start();
  const clientTime = site.nowMs - HOUR_MS;
  const headers = [
    ['a', '1'],
    ['b', ''],
    ['sidelog-null-headers', '1'],
  ];
  await site.produce(2, (offset) =>
    offset === 0 ? { key: 'k', headers, clientTime } : { key: 'k', value: null },
  );
  await site.drain();
  const [first, second] = site.kafka.records;
  assert.equal(
    [first.key, first.value, first.timestamp, first.headers],
    [
      'k',
      '0',
      clientTime,
      [
        ['a', '1'],
        ['b', null],
      ],
    ],
  );
  assert.equal([second.value, second.timestamp], [null, (await site.edge.records())[1].appendTime]);
});

test('a stamp follows the headers of the record', async () => {
  const site = await KafkaSite.start({ stamps: true });
  await site.produce(1, () => ({ headers: [['a', '1']] }));
  await site.drain();
  assert.equal(
    site.kafka.records[0].headers.map(([name]) => name),
    ['a', 'sidelog-node', 'sidelog-append-time'],
  );
});

test('after a crash the stored producer id finishes its round, and a new one sends the rest', async () => {
  const site = await KafkaSite.start();
  await site.produce(20);
  site.loseResponses((partition) => partition !== 0);
  await site.produce(20);
  await site.produce(20);
  await site.edge.crash();
  assert.is((await site.edge.status()).position, 20);
  const { possiblyRepeated, sent } = await site.drain();
  assert.equal([site.duplicates(), possiblyRepeated, sent, site.producerIds.length], [0, 0, 60, 2]);
});

test('a stored round keeps its partitions when the topic grows and the partitioner changes', async () => {
  const site = await KafkaSite.start();
  site.loseResponses();
  await site.produce(30, (offset) => (offset % 2 === 0 ? { key: null } : {}));
  site.kafka.partitionCount = 8;
  await site.edge.crash(site.forwards({ partitioner: 'crc32' }));
  await site.drain();
  assert.is(site.duplicates(), 0);
  await site.produce(30);
  await site.drain();
  assert.ok(site.kafka.records.some(({ partition }) => partition >= 3));
});

for (const code of [45, 46, 47, 59]) {
  test(`after error ${code} a new producer id resends only the unacknowledged partitions, and counts them`, async () => {
    const site = await KafkaSite.start();
    site.loseResponses((partition) => partition === 1);
    await site.produce(30);
    const [oldId] = site.producerIds;
    site.client.respond = (_, append) =>
      responseOf(site.client.attempts.at(-1).producer.id === oldId ? code : append());
    await site.edge.advance(5000);
    const { possiblyRepeated } = await site.drain();
    const repeats = site.kafka.records.slice(30);
    assert.ok(repeats.length > 0 && repeats.every(({ partition }) => partition === 1));
    assert.equal([site.duplicates(), site.producerIds.length], [possiblyRepeated, 2]);
  });
}

test('a refused record alone becomes a dead letter, although the topic grows and the node crashes meanwhile', async () => {
  const site = await KafkaSite.start();
  site.kafka.isInvalid = ({ value }) => value === '41' || value === '42';
  let left = 4;
  site.client.respond = (_, append) => (left-- > 0 ? responseOf(append()) : NOT_SENT);
  await site.produce(100, (offset) => (offset % 5 === 0 ? { key: null } : {}));
  site.kafka.partitionCount = 7;
  await site.edge.crash();
  const { dead, sent } = await site.drain();
  assert.equal([site.duplicates([41, 42]), dead, sent], [0, 2, 98]);
  const letters = await site.edge.deadLetters();
  assert.equal(
    letters.map(({ value, status }) => `${value} ${status}`),
    ['41 INVALID_RECORD', '42 INVALID_RECORD'],
  );
});

test('a batch that is stored and then refused does not hide its successors', async () => {
  const site = await KafkaSite.start();
  site.loseResponses();
  await site.produce(1, () => ({ key: 'k', value: '0'.padEnd(500) }));
  site.kafka.configs.set('max.message.bytes', '300');
  await site.drain();
  await site.produce(1, () => ({ key: 'k' }));
  const { dead } = await site.drain();
  assert.equal([site.duplicates(), dead], [0, 1]);
});

test('a hidden size limit is learned, without a dead letter or a producer id for each round', async () => {
  const site = await KafkaSite.start();
  site.kafka.hidesConfigs = true;
  site.kafka.configs.set('max.message.bytes', '2000');
  await site.produce(1500, (offset) => ({ value: String(offset).padEnd(100) }));
  assert.equal([(await site.drain()).dead, site.duplicates()], [0, 0]);
  assert.ok(site.producerIds.length < 6, `${site.producerIds.length} producer ids`);
});

test('no other error makes a dead letter or moves the position', async () => {
  for (const code of [-1, 2, 3, 6, 7, 19, 20, 29, 44, 56, 999]) {
    const site = await KafkaSite.start();
    site.client.respond = () => responseOf(code);
    await site.produce(1);
    await site.edge.advance(3000);
    assert.equal(await site.edge.figures('state', 'position', 'dead'), {
      state: 'retrying',
      position: 0,
      dead: 0,
    });
  }
});

test('skip keeps what the other partitions have acknowledged, and drops the producer id', async () => {
  const site = await KafkaSite.start();
  site.client.respond = ({ partition }, append) => {
    const isBlocked = partition === site.client.attempts[0].partition;
    return responseOf(isBlocked ? KafkaCode.NOT_ENOUGH_REPLICAS : append());
  };
  await site.produce(30);
  await site.edge.run(site.edge.forwards.skip(ADMIN, 'out', { discard: false }));
  const { dead, possiblyRepeated } = await site.drain();
  assert.equal([site.duplicates([0]), dead, possiblyRepeated, site.producerIds.length], [0, 1, 0, 2]);
});

test('a move back sends every record again, also those of acknowledged partitions', async () => {
  const site = await KafkaSite.start();
  await site.produce(10);
  site.loseResponses((partition) => partition === 1);
  await site.produce(20);
  site.kafka.records.length = 0;
  await site.edge.run(site.edge.forwards.move(ADMIN, 'out', 0));
  await site.drain();
  assert.is(site.duplicates(), 0);
});

test('a trim into a round counts its records as lost, and the rest gets a new producer id', async () => {
  const site = await KafkaSite.start();
  site.client.isDown = true;
  await site.edge.advance(31_000);
  await site.produce(5);
  await site.produce(15);
  site.client.isDown = false;
  site.loseResponses((partition) => partition === 1);
  await site.edge.advance(5000);
  await site.edge.trim(5);
  const { lost, possiblyRepeated } = await site.drain();
  assert.equal([lost, site.duplicates(), site.producerIds.length], [5, possiblyRepeated, 2]);
});

for (const change of ['recreateTopic', 'replaceCluster']) {
  test(`after ${change}, the whole round is sent under a new producer id`, async () => {
    const site = await KafkaSite.start();
    site.loseResponses((partition) => partition === 1);
    await site.produce(30);
    site.kafka[change]();
    // Another producer now has the id that the forward had in the former cluster.
    const other = site.kafka.newProducer();
    site.client.attempts.length = 0;
    await site.drain();
    assert.equal(
      [site.duplicates(), site.producerIds.includes(other.id), site.producerIds.length],
      [0, false, 1],
    );
  });
}

test('a broker that lags behind the growth of the topic does not end a round', async () => {
  const site = await KafkaSite.start();
  site.loseResponses();
  await site.produce(30);
  site.kafka.partitionCount = 2;
  await site.edge.advance(5000);
  site.kafka.partitionCount = 3;
  await site.drain();
  assert.is(site.duplicates(), 0);
});

test('times outside the range of the topic are replaced, kept in a header, and counted', async () => {
  const site = await KafkaSite.start();
  const { nowMs } = site;
  const times = [nowMs - 8 * DAY_MS, nowMs - 3 * DAY_MS, nowMs + 2 * HOUR_MS];
  await site.produce(3, (offset) => ({ key: 'k', clientTime: times[offset] }));
  assert.equal([(await site.drain()).retimed, site.duplicates()], [2, 0]);
  const hours = site.kafka.records.map(({ timestamp }) => Math.round((timestamp - nowMs + 1) / HOUR_MS));
  assert.equal(hours, [-84, -72, 0]);
  const headers = site.kafka.records.map((record) => record.headers);
  assert.equal(
    headers,
    times.map((time, at) => (at === 1 ? [] : [['sidelog-original-time', String(time)]])),
  );
});

test('each attempt applies the current retention', async () => {
  const site = await KafkaSite.start();
  site.client.respond = () => NOT_SENT;
  await site.produce(5, () => ({ clientTime: site.nowMs - 2 * HOUR_MS }));
  site.kafka.configs.set('retention.ms', String(HOUR_MS));
  assert.equal([(await site.drain()).retimed, site.duplicates()], [5, 0]);
});

test('nothing is sent until the clock has been set', async () => {
  const site = await KafkaSite.start();
  const { clock } = site.edge.world;
  const wallMs = clock.wall;
  clock.wall = 0;
  await site.edge.crash();
  await site.produce(1);
  const { state, lastError } = await site.edge.status();
  assert.equal([state, site.client.attempts], ['held', []]);
  assert.match(lastError, /clock is not set/);
  clock.wall = wallMs + 8 * DAY_MS;
  assert.equal([(await site.drain()).retimed, site.duplicates()], [1, 0]);
});

test('with keepTimes, a time that Kafka refuses makes a dead letter', async () => {
  const site = await KafkaSite.start({ keepsTimes: true });
  await site.produce(3, (offset) => ({ clientTime: site.nowMs + (offset === 1 ? 2 : -100) * HOUR_MS }));
  const { retimed, dead } = await site.drain();
  assert.equal([retimed, dead, site.duplicates([1])], [0, 1, 0]);
});

test('an old backlog survives a short retention that the forward cannot read, and gets a warning', async () => {
  const site = await KafkaSite.start();
  site.kafka.configs.set('retention.ms', String(HOUR_MS));
  site.kafka.hidesConfigs = true;
  await site.edge.crash();
  await site.produce(1);
  assert.is((await site.drain()).lastError, '');
  await site.produce(1, () => ({ clientTime: site.nowMs - DAY_MS }));
  const { retimed, lastError } = await site.drain();
  assert.equal([retimed, site.duplicates()], [1, 0]);
  assert.match(lastError, /assumes .* ten minutes.*DescribeConfigs/);
});

test('the retries that Kafka cannot recognize are counted', async () => {
  for (const [settings, ageMs] of [
    [{}, 25 * HOUR_MS],
    [{ isIdempotent: false }, 0],
  ]) {
    const site = await KafkaSite.start(settings);
    site.client.respond = (_, append) => {
      append();
      site.kafka.expireProducers();
      return LOST_RESPONSE;
    };
    await site.produce(10, () => ({ clientTime: site.nowMs - ageMs }));
    await site.edge.crash();
    const { possiblyRepeated } = await site.drain();
    assert.ok(possiblyRepeated >= 10);
    assert.is(site.duplicates(), possiblyRepeated);
  }
});

test('a throttle delays the next round, and is no failure', async () => {
  const site = await KafkaSite.start();
  site.client.respond = (_, append) => responseOf(append(), 60_000);
  await site.produce(1);
  await site.produce(1);
  await site.edge.advance(55_000, 5000);
  assert.equal(await site.edge.figures('state', 'sent', 'failures'), {
    state: 'sending',
    sent: 1,
    failures: 0,
  });
  assert.is((await site.drain()).sent, 2);
});

test('a dead letter is resent once, although its response is lost and the node crashes', async () => {
  const site = await KafkaSite.start();
  site.kafka.isInvalid = () => true;
  await site.produce(3, () => ({ key: 'k' }));
  assert.is((await site.drain()).dead, 3);
  await site.edge.run(site.edge.forwards.retryDead(ADMIN, 'out', { limit: 1 }));
  await site.drain();
  site.kafka.isInvalid = () => false;
  site.loseResponses();
  await site.edge.run(site.edge.forwards.retryDead(ADMIN, 'out', {}));
  await site.edge.crash();
  const { resent, deadWaiting, possiblyRepeated } = await site.drain();
  assert.equal([resent, deadWaiting, possiblyRepeated], [3, 0, 0]);
  assert.equal(
    site.kafka.records.map(({ value }) => value),
    ['1', '2', '0'],
  );
});

test('a forward that is forgotten and added again does not find its marks', async () => {
  const site = await KafkaSite.start();
  site.loseResponses((partition) => partition === 1);
  await site.produce(30);
  await site.edge.crash([]);
  await site.edge.run(site.edge.forwards.forget(ADMIN, 'out'));
  site.kafka.records.length = 0;
  site.loseResponses(() => false);
  await site.edge.crash(site.forwards());
  await site.drain();
  assert.is(site.duplicates(), 0);
});

test.run();
