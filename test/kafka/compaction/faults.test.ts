// Ordered compaction with damage, a wrong map, a full disk, a bucket and a backup.
import { join } from 'node:path';
import { InterruptedError } from '../../../src/features/compaction/run.ts';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KAFKA_READ, Seek } from '../../../src/wire/operations/kafka-offsets.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { compactTopic } from '../../../src/kafka/topics/compacted.ts';
import { checkLog, findLogs } from '../../../src/node/offline.ts';
import { RECORD_ORDER, withBounds } from '../../../src/replica/modules/kafka/record-order.ts';
import { buildBatch, isCopy } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { Story } from '../../sim/bucket/story.ts';
import { testSeed } from '../../support/prng.ts';
import { endAll, run, temporaryFolder, until } from '../../support/sidecar.ts';
import { decodeCompacted } from '../support/batches.ts';
import { SimulatedNode } from '../support/node.ts';
import { connectTo, createTopic, serveKafka } from '../support/server.ts';
import { compactedFor, fetchCompacted, RETAIN_MS, recordsOf, Table, TOPIC, textOf } from './support.ts';

const test = suite('kafka/compaction/faults');
test.after.each(endAll);

/** Returns why the next pass fails, and checks that it has trimmed nothing. */
async function failureOfNextPass(table: Table): Promise<string> {
  const { logStart } = table.replica();
  await table.write('trigger');
  await table.pass(3 * RETAIN_MS);
  assert.is(table.replica().logStart, logStart);
  return table.node.world.features.compaction.stats()[0]!.failure;
}

/** Stops the node, and returns what `sidelog verify` finds. */
async function verify({ node: { world } }: Table): Promise<string> {
  await world.stop();
  const options = { disk: world.disk, yieldTurn: async () => {}, repairIndex: false, progress: () => {} };
  const checks = await Promise.all((await findLogs(world.disk)).map((log) => checkLog(log, options)));
  return checks
    .flatMap(({ faults, report }) => [...faults, ...report!.damage.map(({ reason }) => reason)])
    .join();
}

async function withBlock(): Promise<Table> {
  const table = await Table.start();
  await table.write('a=precious', 'deleted-key', 'b=1'.padEnd(40_000));
  await table.compact();
  await table.pass(15_000);
  return table;
}

for (const [part, text, next] of [
  ['copy', 'precious', 1],
  ['manifest', 'deleted-key', 3],
] as const) {
  test(`a damaged ${part} stops the consumer and the passes, and the error says where to continue`, async () => {
    const table = await withBlock();
    await table.write('later=1');
    await table.continueIn((world) => world.restart());
    for (const [path, position] of table.findOnDisk(text)) table.node.world.disk.corrupt(path, position);
    assert.is((await table.fetch(0)).error, KafkaCode.CORRUPT_MESSAGE);
    assert.match(table.node.refusals.join(), `before offset ${next} `);
    assert.is(
      textOf((await table.fetch(next)).records),
      next === 1 ? '1:deleted-key 2:b=1 5:later=1' : '5:later=1',
    );
    assert.match(await failureOfNextPass(table), /checksum/);
    assert.match(await verify(table), /checksum/);
  });
}

test('a Fetch reports no damage if its topic is deleted before it can read a manifest', async () => {
  const table = await withBlock();
  const { world } = table.node;
  const { readGate } = world.node.context;
  // The next entry begins a new segment, so that the manifest is in a sealed one.
  table.replica().log.completeSegment();
  await table.write('later=1');
  for (let i = 0; i < readGate.limit; i++) readGate.enter();
  const fetching = fetchCompacted(table.client, 0);
  await table.pass(1_000);
  assert.is(readGate.load, readGate.limit + 1);
  assert.is((await (await world.connect()).deleteLog(TOPIC)).code, 'OK');
  for (let i = 0; i < readGate.limit; i++) readGate.leave();
  assert.is((await table.node.finish(fetching)).error, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  assert.is(world.node.counters.damageFound, 0);
});

test('a crash after any entry of a block loses no key, and hides no later record', async () => {
  // The entries after the announcement are two batches and the manifest.
  for (let storedCount = 0; storedCount <= 3; storedCount++) {
    const table = await withBlock();
    const replica = table.replica();
    const append = replica.append.bind(replica);
    let left = Infinity;
    replica.append = (buffer, start, ...rest) => {
      if (left === Infinity && isCopy(buffer, start)) {
        replica.modules.flushNow();
        left = storedCount;
      }
      const index = left === 0 ? 0 : append(buffer, start, ...rest);
      left = Math.max(0, left - 1);
      if (left > 0) return index;
      table.node.world.node.leaderWork.stop();
      throw new InterruptedError();
    };
    await table.until(() => left === 0);
    await table.continueIn((world) => world.crash(), 0);
    const expected = `0:a=precious 2:b=1 ${await table.write('later=1')}:later=1`;
    assert.is(await table.load(), expected);
    const at = await table.write('last');
    await table.compact();
    assert.is(await table.load(), `${expected} ${at}:last`);
  }
});

test('the map stays short although every pass adds a block that never changes', async () => {
  const table = await Table.start();
  for (let i = 0; i < 150; i++) {
    await table.write(`${i}=1`.padEnd(1_500), 'deleted');
    await table.pass(RETAIN_MS / 4);
  }
  assert.ok(table.order.blocks.length < 80, `${table.order.blocks.length} blocks`);
  assert.is((await table.load()).split('=').length - 1, 150);
});

test('a value is erased and its tombstone expires while append times are stuck in the future', async () => {
  const table = await Table.start();
  const futureMs = table.node.world.clock.wall + 365 * 86_400_000;
  Object.defineProperty(table.replica(), 'nextAppendTime', { get: () => futureMs });
  await table.write('customer=secret', 'customer');
  await table.until(() => table.findOnDisk('secret').length === 0);
  assert.is(await table.load(), '1:customer');
  await table.write('next=1');
  await table.until(() => table.order.blocks.length === 0);
});

/** Writes about 1 MiB of tombstones for every 20 keys. */
async function deleteLongKeys(table: Table, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await table.write(`${i}`.padEnd(50_000));
}

test('a log that its tombstones have filled accepts records soon after they expire', async () => {
  const table = await Table.start();
  for (let i = 0; i < 30; i++) await table.write(`live${i}=1`.padEnd(50_000));
  await deleteLongKeys(table, 80);
  await table.node.finish(table.node.logs.alter({ log: TOPIC }, { budgetBytes: 4 << 20 }));
  await table.compact();
  await table.pass(2 * RETAIN_MS);
  await table.write('new=1');
});

test('a pass on a full disk does not use up the reserve for blocks of tombstones', async () => {
  const table = await Table.start({
    reserveBytes: 200_000,
    maxBatchBytes: 65_536,
    segmentBytes: 1 << 20,
    diskOptions: { totalBytes: 16 << 20 },
  });
  await deleteLongKeys(table, 100);
  await table.pass(RETAIN_MS / 2);
  await table.write('x=secret', 'x');
  for (let i = 0; i < 12; i++) await table.write(`live${i}=1`.padEnd(50_000));
  await table.until(() => table.replica().logStart >= 100);
  const fill = (i: number) =>
    table.node.finish(table.client.produce(TOPIC, recordsOf([`${i}=1`.padEnd(50_000)])));
  for (let i = 0, second = 0; second < 30; second++) {
    while ((await fill(i++)).error === 0) await table.pass(5);
    await table.pass(1_000);
  }
  await table.until(() => table.findOnDisk('secret').length === 0);
  await table.until(() => table.replica().logStart >= 114);
  const stops = table.node.world.events.filter(({ event }) => event === 'compaction stopped');
  assert.match(
    stops.map(({ fields }) => fields['reason']).join('|'),
    /^(the disk has no room to move tombstones[^|]*\|?)+$/,
  );
});

test('a Fetch of single records between many blocks reads a bounded amount', async () => {
  const table = await Table.start();
  for (let i = 0; i < 40; i++)
    await table.write(...Array.from({ length: 10 }, (_, k) => `${i}-${k}=1`.padEnd(30_000)));
  await table.write('deleted');
  const replica = table.replica();
  const committed = replica.modules.committed.bind(replica.modules);
  replica.modules.committed = (deadlineMs) => {
    const batch = buildBatch([{ key: 'between', value: '1' }]);
    if (!table.order.isEmpty) replica.appendRecords(batch, 0, batch.length, replica.nextAppendTime);
    return committed(deadlineMs);
  };
  await table.compact();
  const read = replica.log.read.bind(replica.log);
  let bytes = 0;
  replica.log.read = async (...args) => {
    const found = await read(...args);
    bytes += found.bytes;
    return found;
  };
  assert.ok((await table.fetch(401)).records.length > 1);
  assert.ok(bytes > 0 && bytes < 6 << 20, `${bytes} bytes were read`);
});

test('a partition is compacted while its head cannot say whether it has the mark', async () => {
  const table = new Table(await SimulatedNode.start());
  const { node } = table;
  await node.finish(createTopic(table.client, { name: TOPIC, partitionCount: 2 }));
  await node.finish(node.logs.alter({ log: TOPIC }, { compact: true, retainMs: RETAIN_MS, compressions: 1 }));
  table.replica().group.broken('the test has stopped the head');
  await table.write('a=secret', 'a');
  await table.until(() => table.findOnDisk('secret').length === 0);
});

test('a pass trims nothing if the map has lost a block', async () => {
  const table = await withBlock();
  table.replica().modules.stage(RECORD_ORDER, { bounds: table.order.bounds!, from: 0, to: 3, blocks: [] });
  assert.match(await failureOfNextPass(table), 'the block map lacks this key');
});

test('verify reports a block without its manifest, and a block outside the log', async () => {
  for (const [change, finding] of [
    [{}, /^$/],
    [{ manifestIndex: 1 }, /lost its manifest/],
    [{ start: 99 }, /outside the log/],
  ] as const) {
    const table = await withBlock();
    const blocks = [{ ...table.order.blocks[0]!, ...change }];
    table.replica().modules.stage(RECORD_ORDER, { bounds: table.order.bounds!, from: 0, to: 3, blocks });
    await table.pass(1_000);
    assert.match(await verify(table), finding);
  }
});

test('a full disk recovers twice, although the oldest originals and blocks are entirely live', async () => {
  const table = await Table.start({
    reserveBytes: 200_000,
    maxBatchBytes: 65_536,
    segmentBytes: 1 << 20,
    diskOptions: { totalBytes: 12 << 20 },
  });
  await table.pass(2_000);
  for (let i = 0; i < 80; i++) await table.write(`live${i}=1`.padEnd(50_000));
  const live = await table.load();
  for (let round = 0; round < 2; round++) {
    let last = NONE;
    for (; ; await table.pass(5)) {
      const { error, offset } = await table.node.finish(
        table.client.produce(TOPIC, recordsOf(['hot=1'.padEnd(50_000)])),
      );
      if (error === KafkaCode.KAFKA_STORAGE_ERROR) break;
      last = offset;
    }
    await table.compact();
    await table.pass(15_000);
    assert.is(await table.load(), `${live} ${last}:hot=1`);
  }
});

for (const others of [[], ['b=1', 'c=1']]) {
  test(`a new host gets the blocks of ${others.length} live keys from a bucket that has erased a value`, async () => {
    const story = new Story(testSeed('kafka/compaction/faults'));
    const host = story.newHost();
    const { logs } = await story.start(host);
    const ref = { log: TOPIC };
    await story.finish(logs.create(TOPIC, DEFAULT_SETTINGS));
    await story.finish(compactTopic(logs, ref, RETAIN_MS));
    const batch = buildBatch(
      recordsOf(['a=secret', 'a', ...others]).map(({ key, value }) => ({ key, value })),
    );
    await story.finish(logs.append(ref, { batch, note: NO_NOTE, expectedOffset: NONE }));
    await story.stage.pass((1.8 * RETAIN_MS) / 1_000);
    await story.finish(logs.alter(ref, { retainMs: 86_400_000 }));
    await story.stage.pass(20 * 60);
    assert.not.ok([...story.store.objects.values()].some(({ bytes }) => bytes.includes('secret')));
    host.kill();
    const next = await story.start(story.newHost());
    const { records } = await story.finish(
      next.logs.invoke(KAFKA_READ, { ...ref, seek: Seek.OFFSET, value: 0, maxBytes: 1 << 20 }),
    );
    assert.is(textOf(decodeCompacted(records).records), others.length === 0 ? '1:a' : '1:a 2:b=1 3:c=1');
  });
}

test('a backup of a running server keeps the offsets, and passes continue after its restore', async () => {
  const backup = join(temporaryFolder(), 'backup');
  const server = await serveKafka();
  let client = await connectTo(server);
  const load = async (): Promise<string> => textOf((await fetchCompacted(client, 0)).records);
  await createTopic(client, { name: TOPIC, configs: compactedFor(1_000) });
  await client.produce(TOPIC, recordsOf(['a=1', ...Array(8).fill('b=1'), 'c=1']));
  await until(async () => (await load()) === '0:a=1 8:b=1 9:c=1', 30_000);
  assert.is((await run(['backup', backup, '--data-dir', server.dataDir])).code, 0);
  const dataDir = temporaryFolder();
  assert.is((await run(['restore', backup, '--data-dir', dataDir])).code, 0);
  client = await connectTo(await serveKafka([], { dataDir }));
  assert.is(await load(), '0:a=1 8:b=1 9:c=1');
  const { offset } = await client.produce(TOPIC, recordsOf(Array(8).fill('b=2')));
  await until(async () => (await load()) === `0:a=1 9:c=1 ${offset + 7}:b=2`, 30_000);
});

test('a pass continues from a horizon that a crash has left inside a batch', async () => {
  const table = await Table.start();
  await table.write('a=1', 'a=2', 'b=1', 'x');
  const copies = { copiesStart: 0, copiesEnd: 0, manifestIndex: 0 };
  const tombstones = { tombstoneStart: 0, trims: [], purgeEnd: 0, purgeMs: 0 };
  const bounds = { start: 0, since: 4, horizon: 1, trimEnd: 0, ...copies, ...tombstones };
  table.replica().modules.stage(RECORD_ORDER, withBounds(bounds));
  await table.compact();
  assert.is(await table.load(), '1:a=2 2:b=1 3:x');
});

test.run();
