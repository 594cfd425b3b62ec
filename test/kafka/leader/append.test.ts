// Appends through Kafka's protocol on simulated nodes, in the states that random simulation runs seldom reach.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KAFKA_APPEND } from '../../../src/kafka/leader/operations.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { convertBatch } from '../../../src/kafka/records/decode.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { KAFKA_PRODUCERS } from '../../../src/replica/modules/kafka/kafka-producers.ts';
import { batchCount, buildBatch } from '../../../src/wire/batch.ts';
import { NONE, PRODUCERS_MAX } from '../../../src/wire/limits.ts';
import { trimRequest, trimResponse } from '../../../src/wire/messages.ts';
import { Durability, Op } from '../../../src/wire/ops.ts';
import { BUDGET_BYTES_MIN } from '../../../src/wire/streams/stream.ts';
import { KafkaStory, PART_BYTES } from '../../sim/kafka/story.ts';
import { replicaOn } from '../../sim/story.ts';
import { encodeBatch } from '../support/batches.ts';
import { type Produced, produceRequest } from '../support/client.ts';

const test = suite('kafka/leader/append');

const PRODUCER = { producerId: 7 };
/** The nodes split these records into parts of four. */
const VALUES = Array.from({ length: 10 }, (_, i) => `v${i}`.padEnd(200, '.'));
const SPLIT_BATCH = encodeBatch(VALUES, PRODUCER);
const story = new KafkaStory();

test.before(async () => void (await story.start()));

/** Sends the batch through a node that does not lead the log. */
async function produce(log: string, batch: Buffer): Promise<Produced> {
  const response = await story.ask(story.followersOf(log)[0], PRODUCE, produceRequest(log, batch));
  return response.topics[0]!.partitions[0]!;
}

async function valuesIn(log: string): Promise<string[]> {
  return (await story.read(story.leaderOf(log)!, log)).map((line) => line.slice(line.indexOf(':') + 1));
}

/** Leaves the log as an election does after the first part of SPLIT_BATCH. Returns the number of its records. */
async function storeFirstPart(log: string, partSizeMax: number): Promise<number> {
  const { modules, overlay } = story.leadingReplica(log);
  const { parts, ...identity } = convertBatch(SPLIT_BATCH, { partSizeMax, rawSizeMax: 1 << 20 });
  const storedCount = batchCount(parts[0]!, 0);
  const cursor = { ...identity, count: VALUES.length, storedCount, offset: overlay.nextOffset };
  modules.appendWith(KAFKA_PRODUCERS, cursor, parts[0]!);
  await story.finish(modules.committed(Infinity));
  return storedCount;
}

async function newLogWithBudget(): Promise<string> {
  const log = await story.newLog({ replication: 1 });
  await story.use(story.leaderOf(log)!, (logs) => logs.alter({ log }, { budgetBytes: BUDGET_BYTES_MIN }));
  return log;
}

/** Appends records until at most `leftBytes` of the budget are free. */
async function fill(log: string, leftBytes: number): Promise<void> {
  const missing = (): number => BUDGET_BYTES_MIN - leftBytes - story.leadingReplica(log).log.sizeBytes;
  while (missing() > 0)
    await story.produce(story.leaderOf(log)!, log, '.'.repeat(Math.min(60_000, missing())));
}

async function trimAll(log: string): Promise<number> {
  const request = { log, offset: story.leadingReplica(log).committedEnd };
  return (await story.call(story.leaderOf(log)!, Op.TRIM, trimRequest, request, trimResponse)).logStart;
}

test('a retry that is split at other records stores exactly the missing ones', async () => {
  for (const [partSizeMax, expectedCount] of [
    [800, 3],
    [PART_BYTES, 4],
    [1_400, 6],
    [2_100, 9],
  ] as const) {
    const log = await story.newLog({ replication: 1 });
    await produce(log, encodeBatch(['first']));
    assert.is(await storeFirstPart(log, partSizeMax), expectedCount);
    for (let attempt = 0; attempt < 2; attempt++) {
      const { error, offset } = await produce(log, SPLIT_BATCH);
      assert.equal([error, offset], [KafkaCode.NONE, 1]);
    }
    assert.equal(await valuesIn(log), ['first', ...VALUES]);
  }
});

test('a batch that is completed after other records is acknowledged without an offset', async () => {
  const log = await story.newLog();
  const count = await storeFirstPart(log, PART_BYTES);
  await story.transfer(log, story.followersOf(log)[0]);
  await produce(log, encodeBatch(['between']));
  for (let attempt = 0; attempt < 2; attempt++) {
    const { error, offset } = await produce(log, SPLIT_BATCH);
    assert.equal([error, offset], [KafkaCode.NONE, NONE]);
  }
  assert.equal(await valuesIn(log), [...VALUES.slice(0, count), 'between', ...VALUES.slice(count)]);
});

test('a full log gives a partly stored batch error 7, a stored one its offset, and a new one error 56', async () => {
  const log = await newLogWithBudget();
  const stored = encodeBatch(['stored'], { producerId: 8 });
  await produce(log, stored);
  const count = await storeFirstPart(log, PART_BYTES);
  await fill(log, 0);
  const partial = await produce(log, SPLIT_BATCH);
  assert.is(partial.error, KafkaCode.REQUEST_TIMED_OUT);
  assert.match(partial.message!, `${count} of the 10 records are stored`);
  assert.is((await produce(log, stored)).offset, 0);
  assert.is(
    (await produce(log, encodeBatch(['new'], { producerId: 9 }))).error,
    KafkaCode.KAFKA_STORAGE_ERROR,
  );

  await trimAll(log);
  await story.until(() => story.leadingReplica(log).log.sizeBytes < BUDGET_BYTES_MIN);
  assert.is((await produce(log, SPLIT_BATCH)).error, KafkaCode.NONE);
  assert.equal(await valuesIn(log), VALUES.slice(count));
});

test('a log that fills up with the first part of a batch stores the other parts too', async () => {
  const log = await newLogWithBudget();
  await fill(log, 500);
  const { committedEnd } = story.leadingReplica(log);
  const { error, offset } = await produce(log, encodeBatch(VALUES));
  assert.equal([error, offset], [KafkaCode.NONE, committedEnd]);
  assert.is((await produce(log, encodeBatch(VALUES))).error, KafkaCode.KAFKA_STORAGE_ERROR);
  assert.is(story.leadingReplica(log).committedEnd, committedEnd + VALUES.length);
});

test('a log without a cursor accepts the oldest batch of a producer, and then refuses gaps', async () => {
  const log = await story.newLog();
  const send = async (sequence: number): Promise<string> => {
    const { error, offset } = await produce(log, encodeBatch([`v${sequence}`], { ...PRODUCER, sequence }));
    return `${error}:${offset}`;
  };
  assert.equal([await send(5), await send(5), await send(7), await send(6)], ['0:0', '0:0', '45:-1', '0:1']);
  assert.equal(await valuesIn(log), ['v5', 'v6']);
});

test("a batch does not overtake a first batch that was refused, and gets error 59 with the log's start", async () => {
  const log = await story.newLog({ replication: 1 });
  await produce(log, encodeBatch(['a', 'b', 'c']));
  assert.is(await trimAll(log), 3);
  const connection = story.dial(story.leaderOf(log)!);
  const send = async (value: string, sequence: number): Promise<Produced> => {
    const request = produceRequest(log, encodeBatch([value], { ...PRODUCER, sequence }));
    return (await story.finish(connection.call(PRODUCE, request)))!.topics[0]!.partitions[0]!;
  };
  assert.is((await send('.'.repeat(PART_BYTES), 0)).error, KafkaCode.MESSAGE_TOO_LARGE);
  const { error, logStart } = await send('d', 1);
  assert.equal([error, logStart], [KafkaCode.UNKNOWN_PRODUCER_ID, 3]);
  assert.equal(await valuesIn(log), []);
});

test('a node does not forward the batches of an idempotent producer that has closed its connection', async () => {
  const log = await story.newLog();
  const [follower] = story.followersOf(log);
  const connection = story.dial(follower);
  const send = (sequence: number): unknown =>
    connection.call(PRODUCE, produceRequest(log, encodeBatch([`v${sequence}`], { ...PRODUCER, sequence })));
  await story.finish(send(0) as Promise<unknown>);
  story.cutOff(follower);
  await story.until(() => replicaOn(follower, log)!.group.core.leaderNode === '');
  for (const sequence of [1, 2]) {
    send(sequence);
    await story.pass(0.1);
  }
  connection.abandon();
  await story.pass(0.1);
  story.network.heal();
  await story.pass(10);
  assert.equal(await valuesIn(log), ['v0']);
});

test("Produce's timeout ends the wait for a majority with error 7, and the retry is stored once", async () => {
  const log = await story.newLog();
  const leader = story.leaderOf(log)!;
  const request = { ...produceRequest(log, encodeBatch(['a'], PRODUCER)), timeoutMs: 1_000 };
  const connection = story.dial(story.followersOf(log)[0]);
  story.cutOff(leader);
  const response = await story.finish(connection.call(PRODUCE, request));
  const { error, message } = response!.topics[0]!.partitions[0]!;
  assert.equal([error, message], [KafkaCode.REQUEST_TIMED_OUT, 'the batch was not committed in time']);
  story.network.heal();
  await story.pass(10);
  assert.is((await produce(log, encodeBatch(['a'], PRODUCER))).offset, 0);
  assert.equal(await valuesIn(log), ['a']);
});

test('a gap behind a failed batch gets error 6 on that connection, until the batch is retried', async () => {
  const log = await newLogWithBudget();
  await fill(log, 0);
  const connection = story.dial(story.leaderOf(log)!);
  const send = async (sequence: number): Promise<number> => {
    const request = produceRequest(log, encodeBatch(['a'], { ...PRODUCER, sequence }));
    return (await story.finish(connection.call(PRODUCE, request)))!.topics[0]!.partitions[0]!.error;
  };
  assert.is(await send(0), KafkaCode.KAFKA_STORAGE_ERROR);
  await story.use(story.leaderOf(log)!, (logs) => logs.alter({ log }, { budgetBytes: 0 }));
  assert.is(await send(1), KafkaCode.NOT_LEADER_OR_FOLLOWER);
  assert.is(await send(0), KafkaCode.NONE);
  assert.is(await send(2), KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
});

test("more than 10,000 producers displace only each other, and no origin's cursor or sender", async () => {
  const log = await story.newLog({ replication: 1 });
  const leader = story.leaderOf(log)!;
  const append = {
    origin: 'edge',
    expected: NONE,
    next: 1,
    check: Buffer.alloc(0),
    batch: buildBatch([{ value: 'a' }]),
  };
  await story.use(leader, (logs) => logs.appendOrigin({ log }, append));
  const converted = convertBatch(encodeBatch(['a'], PRODUCER), {
    partSizeMax: PART_BYTES,
    rawSizeMax: 1 << 20,
  });
  const batches = Array.from({ length: PRODUCERS_MAX + 1 }, (_, producerId) => ({
    ...converted,
    producerId,
  }));
  story.dial(leader).abandon();
  await story.use(leader, (logs) => logs.invoke(KAFKA_APPEND, { log, batches }));

  const next = (producerId: number): Promise<Produced> =>
    produce(log, encodeBatch(['b'], { producerId, sequence: 2 }));
  assert.is((await next(1)).error, KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
  assert.is((await next(0)).error, KafkaCode.NONE);
  const moved = await story.use(leader, (logs) =>
    logs.appendOrigin({ log }, { ...append, expected: 1, next: 2 }),
  );
  assert.is(moved.cursor, 2);
  const { senders } = await story.use(leader, (logs) => logs.senders({ log }, ''));
  assert.equal(
    senders.map(({ origin }) => origin),
    [append.origin],
  );
});

test('an interval log keeps an idempotent batch and its cursor through a power cut', async () => {
  const log = await story.newLog({ durability: Durability.INTERVAL, intervalMs: 10_000 });
  const leader = story.leaderOf(log)!;
  await produce(log, encodeBatch(['a'], PRODUCER));
  leader.crash({ mode: 'power', keep: 'none' });
  await story.start();
  await story.use(leader, (logs) => logs.confirmedState({ log }));
  assert.is((await produce(log, encodeBatch(['b'], { ...PRODUCER, sequence: 1 }))).offset, 1);
});

test.run();
