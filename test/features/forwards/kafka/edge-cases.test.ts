// A forward to Kafka with a wrong clock, odd configs, a broker that breaks its guarantees, and an operator's repairs.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../../src/kafka-wire/errors.ts';
import { DEFAULT_SETTINGS } from '../../../../src/wire/session/logs.ts';
import { DAY_MS, HOUR_MS, LOST_RESPONSE, NOT_SENT, responseOf } from '../../../sim/kafka-forward/model.ts';
import { ADMIN } from '../edge.ts';
import { KafkaSite } from './support.ts';

const test = suite('forwards/kafka/edge-cases');

test('a node whose clock is behind does not lower the times that Kafka accepts', async () => {
  const site = await KafkaSite.start();
  site.kafkaAheadMs = 2 * DAY_MS;
  site.kafka.configs.set('retention.ms', String(DAY_MS));
  const clientTime = site.nowMs + site.kafkaAheadMs;
  await site.produce(10, (offset) => ({ clientTime: offset === 3 ? clientTime + 400 * DAY_MS : clientTime }));
  const { retimed, dead } = await site.drain();
  assert.equal([retimed, dead, site.duplicates([3])], [1, 0, 0]);
});

test('a round whose times were lowered is retried with lowered times after a crash', async () => {
  const site = await KafkaSite.start();
  site.client.respond = (_, append) => {
    const code = append();
    return code === KafkaCode.NONE ? LOST_RESPONSE : responseOf(code);
  };
  await site.produce(10, () => ({ clientTime: site.nowMs + 3 * HOUR_MS }));
  await site.edge.crash();
  const { retimed, possiblyRepeated } = await site.drain();
  assert.equal([retimed, possiblyRepeated, site.duplicates()], [10, 0, 0]);
});

test('a dead letter from the future is lowered once keepTimes is removed', async () => {
  const site = await KafkaSite.start({ keepsTimes: true });
  await site.produce(1, () => ({ clientTime: site.nowMs + DAY_MS }));
  await site.drain();
  await site.edge.crash(site.forwards());
  await site.edge.run(site.edge.forwards.retryDead(ADMIN, 'out', {}));
  assert.equal([(await site.drain()).resent, site.duplicates()], [1, 0]);
});

test('a known retention outlives a description without configs', async () => {
  const site = await KafkaSite.start();
  site.kafka.configs.set('retention.ms', String(DAY_MS));
  await site.edge.advance(31_000);
  site.kafka.hidesConfigs = true;
  await site.edge.advance(31_000);
  await site.produce(5, () => ({ clientTime: site.nowMs - 3 * DAY_MS }));
  assert.equal([(await site.drain()).lastError, site.duplicates()], ['', 0]);
});

test('configs without a retention get the warning too', async () => {
  const site = await KafkaSite.start();
  site.kafka.configs.delete('retention.ms');
  await site.edge.crash();
  await site.produce(1, () => ({ clientTime: site.nowMs - DAY_MS }));
  assert.match((await site.drain()).lastError, /assumes .* ten minutes/);
});

test('a topic whose size limit admits no record holds the forward', async () => {
  const site = await KafkaSite.start();
  for (const limit of [0, 1, 61, 62]) {
    site.kafka.configs.set('max.message.bytes', String(limit));
    await site.edge.crash();
    await site.produce(2);
    assert.equal(await site.edge.figures('state', 'dead'), { state: 'held', dead: 0 });
  }
  site.kafka.configs.set('max.message.bytes', '80');
  assert.equal([(await site.drain()).dead, site.duplicates()], [0, 0]);
});

/** Returns a site on which Kafka has stored dead letter 1, but its response was lost. */
async function withLetterInDoubt(): Promise<KafkaSite> {
  const site = await KafkaSite.start();
  site.kafka.isInvalid = () => true;
  await site.produce(2);
  await site.drain();
  site.kafka.isInvalid = () => false;
  site.loseResponses();
  await site.edge.run(site.edge.forwards.retryDead(ADMIN, 'out', { letters: [1] }));
  site.client.isDown = true;
  return site;
}

test('a dead letter in doubt is finished before an earlier one that is queued later', async () => {
  const site = await withLetterInDoubt();
  await site.edge.run(site.edge.forwards.retryDead(ADMIN, 'out', {}));
  assert.equal([(await site.drain()).resent, site.duplicates()], [2, 0]);
});

test('a dead letter in doubt is counted if its producer id cannot be used', async () => {
  const site = await withLetterInDoubt();
  await site.edge.crash(site.forwards({ isIdempotent: false }));
  assert.equal([(await site.drain()).possiblyRepeated, site.duplicates([0])], [1, 1]);
});

test('a gap after an acknowledged batch is reported as a loss in Kafka', async () => {
  const site = await KafkaSite.start();
  await site.produce(1, () => ({ key: 'k' }));
  site.client.respond = () => responseOf(KafkaCode.NONE);
  await site.produce(1, () => ({ key: 'k' }));
  site.loseResponses(() => false);
  await site.produce(1, () => ({ key: 'k' }));
  const { lastError } = await site.drain();
  assert.match(
    lastError,
    /partition \d of orders lacks records that it has acknowledged.*"sidelog forward move out earliest"/,
  );
  await site.edge.run(site.edge.forwards.move(ADMIN, 'out', 'earliest'));
  assert.is((await site.drain()).lastError, '');
  assert.ok(site.kafka.records.some(({ value }) => value === '1'));
});

test('a producer id that the cluster assigns a second time is not used', async () => {
  const site = await KafkaSite.start();
  await site.produce(1, () => ({ key: 'k' }));
  const [{ producer }] = site.client.attempts;
  const repeats = [producer];
  site.client.newProducer = async () => repeats.pop() ?? site.kafka.newProducer();
  site.kafka.fenceProducers();
  await site.produce(1, () => ({ key: 'k' }));
  await site.drain();
  assert.equal([site.duplicates(), site.client.attempts.length], [0, 3]);
});

test('a skipped record that Kafka has is counted when its dead letter is resent', async () => {
  const site = await KafkaSite.start();
  site.client.respond = ({ partition }, append) =>
    partition === site.client.attempts[0].partition ? responseOf(append()) : NOT_SENT;
  await site.produce(30);
  await site.edge.run(site.edge.forwards.skip(ADMIN, 'out', { discard: false }));
  await site.drain();
  await site.edge.run(site.edge.forwards.retryDead(ADMIN, 'out', {}));
  assert.equal([(await site.drain()).possiblyRepeated, site.duplicates()], [1, 1]);
});

test('a retry of old records is counted although the rules for times have changed', async () => {
  const site = await KafkaSite.start();
  site.loseResponses();
  await site.produce(5, () => ({ clientTime: site.nowMs - 2 * DAY_MS }));
  site.kafka.expireProducers();
  site.kafka.configs.set('retention.ms', String(DAY_MS));
  assert.equal([(await site.drain()).possiblyRepeated, site.duplicates()], [5, 5]);
});

test('after a restart, a broker that lags behind the growth of the topic does not move the keys back', async () => {
  const site = await KafkaSite.start();
  await site.produce(7);
  site.kafka.partitionCount = 2;
  await site.edge.crash();
  await site.produce(7);
  site.client.isDown = true;
  await site.edge.advance(40_000, 2000);
  site.client.isDown = false;
  await site.edge.advance(20_000, 2000);
  site.kafka.partitionCount = 3;
  await site.drain();
  assert.is(new Set(site.kafka.records.map(({ key, partition }) => `${key} ${partition}`)).size, 7);
});

test('a log with a new log_uid discards its round and marks, and warns of its whole backlog', async () => {
  const site = await KafkaSite.start();
  const { edge } = site;
  site.loseResponses((partition) => partition === 1);
  await site.produce(30);
  await site.produce(10);
  const restoreUid = Buffer.from(edge.world.node.directory.find('orders').log.uid, 'hex');
  await edge.run(edge.logs.delete({ log: 'orders' }));
  await edge.advance(1000);
  site.loseResponses(() => false);
  await edge.run(edge.logs.create('orders', { ...DEFAULT_SETTINGS, restoreUid }));
  await edge.advance(1000);
  assert.equal(
    [(await site.drain()).possiblyRepeated, site.duplicates(), site.producerIds.length],
    [30, 30, 2],
  );
  const warning = edge.world.events.find(({ event }) => event === 'forward may repeat records');
  assert.is(warning.fields.records, 40);
});

test('a recreated topic gets a note that says how to resend, also after a restart', async () => {
  const site = await KafkaSite.start();
  await site.produce(5);
  site.kafka.recreateTopic();
  await site.edge.crash();
  assert.match((await site.drain()).lastError, /was recreated .* before offset 5.*forward move out earliest/);
  await site.edge.run(site.edge.forwards.dismiss(ADMIN, 'out'));
  await site.edge.advance(31_000, 2000);
  assert.is((await site.drain()).lastError, '');
});

test('the dead letter of a large record names the config', async () => {
  const site = await KafkaSite.start();
  site.kafka.configs.set('max.message.bytes', '100');
  await site.edge.crash();
  await site.produce(1, () => ({ value: '0'.padEnd(200) }));
  await site.drain();
  assert.match((await site.edge.deadLetters())[0].answer, /max\.message\.bytes/);
});

test.run();
