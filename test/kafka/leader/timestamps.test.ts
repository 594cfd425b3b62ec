// ListOffsets by timestamp, compared with a search through everything that a consumer gets.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import {
  NO_RECORD,
  TimestampIndex,
  type TimestampSource,
} from '../../../src/kafka/leader/timestamp-index.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { DELETE_RECORDS } from '../../../src/kafka/requests/storage.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { EARLIEST, LATEST, NEWEST, Table, TOPIC } from '../compaction/support.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/leader/timestamps');
const seed = testSeed('kafka/leader/timestamps');
const MIB = 1024 * 1024;

interface Stamped {
  offset: number;
  timestamp: number;
}

function expected(records: readonly Stamped[], wanted: number): Stamped {
  const least = wanted === NEWEST ? Math.max(...records.map(({ timestamp }) => timestamp)) : wanted;
  const { offset, timestamp } = records.find((record) => record.timestamp >= least) ?? NO_RECORD;
  return { offset, timestamp };
}

async function plainTopic(): Promise<Table> {
  const topic = new Table(await SimulatedNode.start({ cacheBytes: 0 }));
  await topic.node.finish(topic.client.createTopics(TOPIC));
  return topic;
}

async function search({ node }: Table, timestamp: number) {
  const request = { topics: [{ name: TOPIC, partitions: [{ index: 0, timestamp }] }] };
  return (await node.finish(node.connect().client.call(LIST_OFFSETS, request))).topics[0].partitions[0];
}

async function readAll(topic: Table): Promise<Stamped[]> {
  const all: Stamped[] = [];
  for (let [offset, end] = [await topic.offsetAt(EARLIEST), await topic.offsetAt(LATEST)]; offset < end;) {
    const { records, nextOffset } = await topic.fetch(offset);
    all.push(...records);
    offset = nextOffset;
  }
  return all;
}

/** Calls `onRead` with the size of each read of the topic's segments. */
function watchReads(topic: Table, onRead: (bytes: number) => unknown): void {
  const { log } = topic.replica();
  const read = log.read.bind(log);
  log.read = async (...args) => {
    const result = await read(...args);
    await onRead(result.bytes);
    return result;
  };
}

async function topicOfMebibytes(count: number): Promise<Table> {
  const topic = await plainTopic();
  for (let timestamp = 1; timestamp <= 4 * count; timestamp++)
    await topic.node.finish(topic.client.produce(TOPIC, [{ value: Buffer.alloc(MIB / 4), timestamp }]));
  return topic;
}

for (const isCompacted of [false, true]) {
  test(`a search finds what a consumer would, between ${isCompacted ? 'passes' : 'deletions'} and restarts`, async () => {
    const prng = new Prng(seed);
    const topic = isCompacted ? await Table.start() : await plainTopic();
    for (let round = 1; round <= 8; round++) {
      for (let batch = prng.between(1, 8); batch > 0; batch--) {
        const records = Array.from({ length: prng.between(1, 20) }, () => ({
          key: `key-${prng.next(60)}`,
          value: prng.chance(0.1) ? null : Buffer.alloc(prng.pick([10, 40_000])),
          timestamp: prng.chance(0.05) ? prng.next(1_000) : 100 * round + prng.next(200),
        }));
        assert.is((await topic.node.finish(topic.client.produce(TOPIC, records))).error, 0);
      }
      for (const isAfterRemoval of [false, true]) {
        if (isAfterRemoval && isCompacted) await topic.pass(prng.pick([1_000, 60_000]));
        if (isAfterRemoval && !isCompacted) {
          const partitions = [{ index: 0, offset: prng.next((await topic.offsetAt(LATEST)) + 1) }];
          await topic.node.finish(
            topic.client.call(DELETE_RECORDS, { topics: [{ name: TOPIC, partitions }], timeoutMs: 0 }),
          );
        }
        const records = await readAll(topic);
        const times = [0, NEWEST, ...Array.from({ length: 6 }, () => prng.next(1_100))];
        for (const wanted of prng.shuffle(times)) {
          const { error, offset, timestamp } = await search(topic, wanted);
          assert.equal(
            { wanted, error, offset, timestamp },
            { wanted, error: 0, ...expected(records, wanted) },
          );
        }
      }
      if (prng.chance(0.2)) await topic.continueIn((world) => world.crash());
    }
  });
}

test('concurrent searches are right while the log changes and the index merges its chunks', async () => {
  const prng = new Prng(seed);
  const index = new TimestampIndex(8);
  let records: Stamped[] = [];
  let end = 0;
  const source = (): TimestampSource => ({
    start: records[0]?.offset ?? end,
    end,
    sizeBytes: 0,
    checkDeadline() {},
    async scan(from, to, wanted) {
      for (let turns = prng.next(4); turns > 0; turns--) await null;
      const reached = Math.min(end, from + prng.between(1, 5));
      const read = records.filter(({ offset }) => offset >= from && offset < Math.min(to, reached));
      const match = read.find(({ timestamp }) => timestamp >= wanted) ?? NO_RECORD;
      return { end: reached, size: prng.pick([1, MIB]), highest: expected(read, NEWEST), match };
    },
  });
  for (let round = 0; round < 300; round++) {
    for (let count = prng.next(20); count > 0; count--)
      records.push({ offset: end++, timestamp: prng.next(1_000) });
    records = records
      .slice(prng.chance(0.1) ? prng.next(records.length + 1) : 0)
      .filter(() => prng.chance(0.95));
    const times = Array.from({ length: 3 }, () => (prng.chance(0.3) ? NEWEST : prng.between(800, 1_000)));
    const found = times.map((time) =>
      time === NEWEST ? index.findHighest(source()) : index.findFirst(source(), time),
    );
    assert.equal(
      await Promise.all(found),
      times.map((time) => expected(records, time)),
    );
  }
});

test('a later search reads one chunk, also after the log was closed', async () => {
  const topic = await topicOfMebibytes(16);
  await Promise.all([search(topic, NEWEST), search(topic, 65)]);
  const { node } = topic.node.world;
  await topic.node.run(node.replicas.opener.close(node.directory.find(TOPIC).here));
  await topic.offsetAt(LATEST);
  let readBytes = 0;
  watchReads(topic, (bytes) => (readBytes += bytes));
  for (const [wanted, offset] of [
    [50, 49],
    [NEWEST, 63],
    [65, -1],
  ])
    assert.is(await topic.offsetAt(wanted), offset);
  assert.ok(readBytes > 0 && readBytes <= 3 * MIB, `${readBytes} bytes`);
});

test('a slow first search gets a retriable error, and the index is completed for its retry', async () => {
  const topic = await topicOfMebibytes(8);
  let readBytes = 0;
  const held: (() => void)[] = [];
  watchReads(topic, async (bytes) => {
    readBytes += bytes;
    if (held.length === 0) await new Promise<void>((resolve) => held.push(resolve));
  });
  const first = search(topic, 32);
  while (held.length === 0) await topic.node.settle();
  await topic.node.world.advance(21_000);
  held[0]();
  assert.is((await first).error, KafkaCode.NOT_LEADER_OR_FOLLOWER);
  while (readBytes < 8 * MIB) await topic.node.settle();
  assert.is((await search(topic, 32)).offset, 31);
});

test.run();
