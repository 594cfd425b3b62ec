// The pages that a node reads ahead for a consumer that is behind, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { CREATE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import type { Policy } from '../../../src/serve/permissions/policy.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { partitionName } from '../../../src/wire/partitions.ts';
import { DEFAULT_SETTINGS, type Logs, type NewSettings } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import type { WorldOptions } from '../../replica/support.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import { decodeBatches } from '../support/batches.ts';
import { type Fetched, fetchRequest } from '../support/client.ts';
import { type SimulatedConnection, SimulatedNode, track } from '../support/node.ts';
import { createUnmarkedTable } from '../compaction/support.ts';

const test = suite('kafka/connection/read-ahead');

const KIB = 1024;
const LOG = 'orders';
const RECORD_COUNT = 12;
const VALUE_SIZE = 20 * KIB;
/** A page has two records. */
const PAGE = { partitionMaxBytes: 50 * KIB };

/** Appends records that name their offset, each in a batch of its own. */
async function fill(logs: Logs, log: string, label = 'r'): Promise<void> {
  for (let i = 0; i < RECORD_COUNT; i++) {
    const batch = buildBatch([{ value: `${label}${i}`.padEnd(VALUE_SIZE) }]);
    await logs.append({ log }, { batch, note: NO_NOTE, expectedOffset: NONE });
  }
}

const labelsOf = (records: readonly { value: Buffer | null }[]): string =>
  records.map(({ value }) => String(value).trimEnd()).join(' ');

class Backlog {
  readonly node: SimulatedNode;
  readonly connection: SimulatedConnection;

  static async start(options: WorldOptions = {}, settings: Partial<NewSettings> = {}): Promise<Backlog> {
    const backlog = new Backlog(await SimulatedNode.start(options));
    await backlog.create('r', settings);
    return backlog;
  }

  /** Starts a node that has read the page at offset 4 ahead. */
  static async withPage(options: WorldOptions = {}, settings: Partial<NewSettings> = {}): Promise<Backlog> {
    const backlog = await Backlog.start(options, settings);
    await backlog.readAll(0, 2);
    assert.ok(backlog.cachedBytes > 2 * VALUE_SIZE);
    return backlog;
  }

  constructor(node: SimulatedNode) {
    this.node = node;
    this.connection = node.connect();
  }

  get cachedBytes(): number {
    return this.node.front.pageCache.bytes;
  }

  get servedCount(): number {
    return this.node.front.pageCache.servedCount;
  }

  async create(label: string, settings: Partial<NewSettings> = {}): Promise<void> {
    const { node } = this;
    await node.run(node.logs.create(LOG, { ...DEFAULT_SETTINGS, ...settings }));
    await node.run(fill(node.logs, LOG, label));
  }

  /** Lets time pass until the log's start has moved, and keeps a fresh page at offset 4 meanwhile. */
  async keepPageUntilTrimmed(): Promise<void> {
    const { node } = this;
    for (let steps = 0; (await node.run(node.logs.state({ log: LOG }))).logStart === 0; steps++) {
      assert.ok(steps < 120, 'the log was not trimmed');
      assert.is(await this.readAll(0, 2), 'r0 r1, r2 r3');
      await node.advance(500);
    }
    assert.ok(this.cachedBytes > 0);
  }

  /** Keeps pages from being read ahead, until the returned function is called. */
  holdPages(): () => void {
    let resume = (): void => {};
    const resumed = new Promise<void>((resolve) => {
      resume = resolve;
    });
    this.node.front.pace.wait = () => resumed;
    return resume;
  }

  fetch(offset: number, options = PAGE): Promise<Fetched> {
    return this.node.run(this.connection.client.fetch(LOG, offset, options));
  }

  /** Returns the records' labels, or the error code. */
  async read(offset: number, options = PAGE): Promise<string | number> {
    const { error, records } = await this.fetch(offset, options);
    return error === 0 ? labelsOf(records) : error;
  }

  async readAll(...offsets: number[]): Promise<string> {
    const pages: unknown[] = [];
    for (const offset of offsets) pages.push(await this.read(offset));
    return pages.join(', ');
  }
}

test('from its third Fetch on, a consumer gets the same responses from pages that were read ahead', async () => {
  const backlog = await Backlog.start();
  const { node } = backlog;
  const servedCounts: number[] = [];
  for (let offset = 0; offset < RECORD_COUNT; offset += 2) {
    const ordinary = await node.run(node.connect().client.fetch(LOG, offset, PAGE));
    assert.is(JSON.stringify(await backlog.fetch(offset)), JSON.stringify(ordinary));
    assert.is(labelsOf(ordinary.records), `r${offset} r${offset + 1}`);
    servedCounts.push(backlog.servedCount);
  }
  // The log's last page is not read ahead.
  assert.equal(servedCounts, [0, 0, 1, 2, 3, 3]);
  assert.is(node.chargedBytes, 0);
});

test('a Fetch that arrives while its page is being read waits for that page', async () => {
  const backlog = await Backlog.start();
  const resume = backlog.holdPages();
  await backlog.readAll(0, 2);
  const fetched = track(backlog.connection.client.fetch(LOG, 4, PAGE));
  await backlog.node.settle();
  assert.is(fetched.value, undefined);
  resume();
  await backlog.node.settle();
  assert.equal([labelsOf(fetched.value!.records), backlog.servedCount], ['r4 r5', 1]);
});

test('a Fetch reads for itself if its page is not ready within its second', async () => {
  const backlog = await Backlog.start();
  backlog.holdPages();
  await backlog.readAll(0, 2);
  const fetched = track(backlog.connection.client.fetch(LOG, 4, PAGE));
  await backlog.node.advance(1_000);
  assert.equal([labelsOf(fetched.value!.records), backlog.servedCount], ['r4 r5', 0]);
});

test("a page is served with the log's current start and end", async () => {
  const backlog = await Backlog.withPage();
  const { node } = backlog;
  await (await node.world.connect()).trim(LOG, 4);
  await node.run(fill(node.logs, LOG));
  const { logStart, highWatermark, records } = await backlog.fetch(4);
  assert.equal([logStart, highWatermark, labelsOf(records), backlog.servedCount], [4, 24, 'r4 r5', 1]);
});

test('the metrics count a page when it is served, like an ordinary read', async () => {
  const backlog = await Backlog.start();
  const { counters } = backlog.node.world.node.context;
  const totals: number[] = [];
  for (const offset of [0, 2, 4]) {
    await backlog.read(offset);
    totals.push(counters.readBytesOut);
  }
  await backlog.node.advance(2_000);
  const pageSize = totals[0]!;
  assert.ok(pageSize > 2 * VALUE_SIZE);
  assert.equal(
    [...totals, counters.readBytesOut],
    [1, 2, 3, 3].map((count) => count * pageSize),
  );
  assert.is(backlog.servedCount, 1);
});

test('a page counts against the budget until it is dropped after a second', async () => {
  const backlog = await Backlog.withPage();
  await backlog.node.advance(750);
  assert.ok(backlog.node.chargedBytes > 2 * VALUE_SIZE);
  await backlog.node.advance(250);
  assert.is(backlog.node.chargedBytes, 0);
  assert.equal([await backlog.read(4), backlog.servedCount], ['r4 r5', 0]);
});

test('nothing is read ahead for a consumer that takes more than a second per page', async () => {
  const backlog = await Backlog.start();
  for (const offset of [0, 2, 4]) {
    await backlog.read(offset);
    assert.is(backlog.cachedBytes, 0);
    await backlog.node.advance(1_000);
  }
});

test('a seek drops the page', async () => {
  for (const offset of [0, 3, 5]) {
    const backlog = await Backlog.withPage();
    assert.is(await backlog.read(offset), `r${offset} r${offset + 1}`);
    assert.equal([backlog.servedCount, backlog.cachedBytes], [0, 0]);
  }
});

test('a Fetch with a lower limit does not get the page', async () => {
  for (const limits of [{ partitionMaxBytes: 30 * KIB }, { ...PAGE, maxBytes: 30 * KIB }]) {
    const backlog = await Backlog.withPage();
    assert.equal([await backlog.read(4, limits), backlog.servedCount], ['r4', 0]);
  }
});

test('a closed connection frees its page, also while the page is being read', async () => {
  const ready = await Backlog.withPage();
  ready.connection.destroy();
  assert.is(ready.node.chargedBytes, 0);

  const early = await Backlog.start();
  const resume = early.holdPages();
  await early.readAll(0, 2);
  assert.ok(early.cachedBytes > 0);
  early.connection.destroy();
  resume();
  await early.node.settle();
  assert.is(early.node.chargedBytes, 0);
});

test('a Fetch that names a log twice leaves no page behind its connection', async () => {
  const { node, connection } = await Backlog.withPage();
  const request = fetchRequest({ [LOG]: 4 }, PAGE);
  const twice = { ...request, topics: [...request.topics, ...request.topics] };
  const { topics } = await node.run(connection.client.call(FETCH, twice));
  for (const { partitions } of topics) assert.is(labelsOf(decodeBatches(partitions[0]!.records)), 'r4 r5');
  connection.destroy();
  assert.is(node.chargedBytes, 0);
});

test('a page that a trim has reached is not served', async () => {
  const backlog = await Backlog.withPage();
  await (await backlog.node.world.connect()).trim(LOG, 5);
  assert.equal([await backlog.read(4), backlog.cachedBytes], [KafkaCode.OFFSET_OUT_OF_RANGE, 0]);
});

test('a page that retention has removed is not served', async () => {
  const backlog = await Backlog.start({}, { retainMs: 5_000 });
  await backlog.keepPageUntilTrimmed();
  assert.is(await backlog.read(4), KafkaCode.OFFSET_OUT_OF_RANGE);
});

test('a page is not served once compaction has erased its records', async () => {
  const backlog = new Backlog(await SimulatedNode.start());
  const { node, connection } = backlog;
  // A topic with ordered passes is no longer read ahead once its first pass has begun.
  await node.finish(createUnmarkedTable(node, LOG, 10_000));
  for (let i = 0; i < RECORD_COUNT; i++)
    await node.run(connection.client.produce(LOG, [{ key: 'one', value: `r${i}`.padEnd(VALUE_SIZE) }]));
  await backlog.keepPageUntilTrimmed();
  assert.equal([await backlog.read(4), backlog.servedCount], [KafkaCode.OFFSET_OUT_OF_RANGE, 0]);
});

test('the page of a deleted log is not served, nor in a new log of that name', async () => {
  const deleted = await Backlog.withPage();
  await deleted.node.run(deleted.node.logs.delete({ log: LOG }));
  assert.is(await deleted.read(4), KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);

  for (const hasForgotten of [false, true]) {
    const backlog = await Backlog.withPage();
    const { node } = backlog;
    await node.run(node.logs.delete({ log: LOG }));
    await backlog.create('new');
    // After a Fetch without the log, the connection no longer expects its uid.
    if (hasForgotten) await node.run(backlog.connection.client.fetchMany({}));
    else assert.is(await backlog.read(4), KafkaCode.OFFSET_OUT_OF_RANGE);
    assert.equal([await backlog.read(4), backlog.servedCount], ['new4 new5', 0]);
  }
});

test('a page is not served after the permission to consume is revoked', async () => {
  let mayConsume = true;
  const policy: Policy = {
    get version() {
      return Number(mayConsume);
    },
    allows: (_identity, action) => mayConsume || !['read', 'consume'].includes(action),
  };
  const backlog = await Backlog.withPage({ policy });
  mayConsume = false;
  assert.equal([await backlog.read(4), backlog.cachedBytes], [KafkaCode.TOPIC_AUTHORIZATION_FAILED, 0]);
});

const budgetOf = (bytes: number): WorldOptions => ({
  memoryPlan: { processBytes: null, bufferBytes: bytes, cacheBytes: bytes },
  maxBatchBytes: 64 * KIB,
});

test('pages take at most a quarter of a small budget, and every consumer is served at once', async () => {
  const first = await Backlog.start(budgetOf(512 * KIB));
  const consumers = Array.from({ length: 8 }, () => new Backlog(first.node));
  for (const offset of [0, 2, 4, 6]) {
    for (const consumer of consumers) {
      assert.is(await consumer.read(offset), `r${offset} r${offset + 1}`);
      assert.ok(first.cachedBytes <= 128 * KIB);
    }
  }
  assert.ok(first.servedCount > 0);
});

test('in-flight data does not wait for the memory of pages, and evicts them', async () => {
  const budgetBytes = 16 * 1024 * KIB;
  const first = await Backlog.start(budgetOf(budgetBytes));
  const consumers = Array.from({ length: 64 }, () => new Backlog(first.node));
  for (const consumer of consumers) await consumer.readAll(0, 2);
  const bytesBefore = first.cachedBytes;
  assert.ok(bytesBefore > 64 * 2 * VALUE_SIZE);
  const { budget } = first.node.front.gates.appends;
  assert.ok(budget.take(budgetBytes - 100 * KIB));
  await first.node.settle();
  assert.ok(first.cachedBytes < bytesBefore);
  // A response may take only a quarter of what is left.
  assert.equal([await consumers[0]!.read(4), first.servedCount], ['r4', 0]);
});

/** Reads three partitions to their ends, and returns the partitions that had records in each response. */
async function readPartitions(maxBytes: number): Promise<{ responses: string[]; servedCount: number }> {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  const topics = [{ name: LOG, partitionCount: 3, replicationFactor: 1, configs: [] }];
  await node.finish(client.call(CREATE_TOPICS, { topics, timeoutMs: 30_000, validateOnly: false }));
  let partitions = [0, 1, 2].map((index) => ({ index, offset: 0, maxBytes: PAGE.partitionMaxBytes }));
  for (const { index } of partitions) await node.run(fill(node.logs, partitionName(LOG, index), `${index}:`));
  const responses: string[] = [];
  while (partitions.some(({ offset }) => offset < RECORD_COUNT)) {
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes, topics: [{ name: LOG, partitions }] };
    const results = (await node.run(client.call(FETCH, request))).topics[0]!.partitions;
    const served = partitions.filter((_, i) => results[i]!.records.length > 0);
    for (const [i, partition] of partitions.entries()) {
      for (const record of decodeBatches(results[i]!.records))
        assert.is(labelsOf([record]), `${partition.index}:${partition.offset++}`);
    }
    responses.push(served.map(({ index }) => index).join(''));
    // Like Java's client, the consumer moves the partitions that had records to the end.
    partitions = [...partitions.filter((partition) => !served.includes(partition)), ...served];
  }
  return { responses, servedCount: node.front.pageCache.servedCount };
}

test('each partition of a Fetch has its own page', async () => {
  assert.equal(await readPartitions(1024 * KIB), { responses: Array(6).fill('012'), servedCount: 9 });
});

test('a page for which a response has no room is kept for a later one', async () => {
  const { responses, servedCount } = await readPartitions(PAGE.partitionMaxBytes);
  assert.equal([responses.length, servedCount], [18, 9]);
  // The first two responses have only ordinary reads, which take their room as they finish.
  assert.not.match(responses.slice(2).join(''), /(.)\1/);
});

test('a page does not take the room of a log that the consumer has put first', async () => {
  const backlog = await Backlog.start();
  const { node } = backlog;
  await node.run(node.logs.create('first', DEFAULT_SETTINGS));
  await node.run(fill(node.logs, 'first', 'f'));
  // The other log has to be opened and read from disk.
  const restarted = new Backlog(new SimulatedNode(await node.world.restart()));
  await restarted.readAll(0, 2);
  assert.ok(restarted.cachedBytes > 0);
  const limits = { ...PAGE, maxBytes: PAGE.partitionMaxBytes };
  const pages = await restarted.node.run(
    restarted.connection.client.fetchMany({ first: 0, [LOG]: 4 }, limits),
  );
  assert.equal(
    pages.map(({ records }) => labelsOf(records)),
    ['f0 f1', ''],
  );
  assert.equal([await restarted.read(4), restarted.servedCount], ['r4 r5', 1]);
});

test('a follower reads ahead, and a node without a replica passes each read on', async () => {
  const story = new KafkaStory();
  await story.start();
  for (const [replication, expectedCount] of [
    [3, 3],
    [1, 0],
  ] as const) {
    const log = await story.newLog({ replication });
    const [node] = story.followersOf(log);
    await story.use(node, (logs) => fill(logs, log));
    const connection = story.dial(node);
    const { pageCache } = story.frontOf(node);
    const countBefore = pageCache.servedCount;
    for (let offset = 0; offset < RECORD_COUNT; offset += 2) {
      const response = await story.finish(connection.call(FETCH, fetchRequest({ [log]: offset }, PAGE)));
      const { records } = response!.topics[0]!.partitions[0]!;
      assert.is(labelsOf(decodeBatches(records)), `r${offset} r${offset + 1}`);
    }
    assert.is(pageCache.servedCount - countBefore, expectedCount);
  }
});

test.run();
