// The rules of a forward to another sidelog, between two nodes on simulated disks.
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ENGINE } from '../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../src/features/forwards/forwards.ts';
import { BatchBuilder, batchCompression, buildBatch } from '../../../src/wire/batch.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { ADMIN, Edge, forwardTo, Hub, numbered } from './edge.ts';

const test = suite('forward to a sidelog');

/** The log exists before the forward, so it keeps its records. */
const keeping = (edge) => edge.run(edge.logs.create('orders', DEFAULT_SETTINGS));

async function start(hubOptions = {}) {
  const hub = await Hub.start(hubOptions);
  return { hub, edge: await Edge.start([forwardTo(hub)], {}, keeping) };
}

async function undelete(edge) {
  const logUid = Buffer.from(edge.world.node.directory.find('orders').log.uid, 'hex');
  await edge.run(edge.logs.delete({ log: 'orders' }));
  await edge.advance(1000);
  assert.match((await edge.status()).lastError, 'orders was deleted');
  await edge.run(edge.logs.create('orders', { ...DEFAULT_SETTINGS, restoreUid: logUid }));
}

function batchOf(records, isCompressed) {
  if (!isCompressed) return buildBatch(records);
  const builder = new BatchBuilder();
  for (const record of records) builder.add(record);
  const raw = builder.records();
  return builder.finish({}, { compression: 1, rawLen: raw.length, packed: gzipSync(raw) });
}

test('keys, headers and client times arrive as they were, wherever batches are cut', async () => {
  const prng = new Prng(testSeed('forward batches'));
  const below = (limit) => prng.next32() % limit;
  const { edge, hub } = await start({ maxBatchBytes: 20_000 });
  hub.isDown = true;
  for (let i = 0; i < 30; i++) {
    const records = numbered(0, 1 + below(80), `${i}-`).map((name) => ({
      value: below(10) === 0 ? null : name.padEnd(below(2000), 'x'),
      key: below(2) === 0 ? null : name,
      headers: below(2) === 0 ? undefined : [['h', name]],
      clientTime: below(1000),
    }));
    await edge.produceBatch(batchOf(records, below(3) === 0));
  }
  hub.mend();
  await edge.advance(5000);
  const kept = ({ offset, key, value, headers, clientTime }) =>
    JSON.stringify([offset, key, value, headers, clientTime]);
  assert.ok((await hub.records()).map(kept).join() === (await edge.records()).map(kept).join());
  assert.equal(await edge.figures('behind', 'dead'), { behind: 0, dead: 0 });
});

test('a large compressed batch stays compressed, unless the upstream refuses that', async () => {
  const { edge, hub } = await start();
  const large = batchOf(
    numbered(0, 5000).map((value) => ({ value })),
    true,
  );
  await edge.produceBatch(large);
  await hub.run(hub.logs.alter({ log: 'orders' }, { compressions: 1 }));
  await edge.produceBatch(large);
  assert.equal(
    hub.appends.slice(1).map(({ batch }) => batchCompression(batch, 0)),
    [1, 0],
  );
  assert.equal(await hub.values(), await edge.values());
});

test('a lost answer doubles nothing, with or without a crash', async () => {
  const { edge, hub } = await start();
  for (const [from, recover] of [
    [0, () => edge.advance(2000)],
    [4, () => edge.crash()],
  ]) {
    hub.losesAnswers = true;
    await edge.produce(numbered(from, from + 2));
    await edge.produce(numbered(from + 2, from + 4));
    assert.is((await edge.status()).behind, 4);
    hub.mend();
    await recover();
  }
  assert.equal(await hub.values(), numbered(0, 8));
  assert.equal(await edge.figures('sent', 'behind'), { sent: 8, behind: 0 });
});

test('a record that is too large for the upstream becomes a dead letter, and its neighbors arrive', async () => {
  const { edge, hub } = await start({ maxBatchBytes: 20_000 });
  await edge.produce(['a', 'x'.repeat(30_000), 'b']);
  assert.equal(await hub.values(), ['a', 'b']);
  assert.equal(
    (await edge.deadLetters()).map(({ offset, value }) => [offset, value.length]),
    [['1', 30_000]],
  );
});

test('a record that was skipped during an outage is not sent later, and the cursor passes it', async () => {
  const { edge, hub } = await start();
  await edge.produce(['a']);
  hub.isDown = true;
  await edge.produce(['b']);
  await edge.run(edge.forwards.skip(ADMIN, 'out', { discard: false }));
  hub.mend();
  await edge.crash();
  assert.equal(await hub.values(), ['a']);
  assert.is(hub.appends.at(-1).next, 2);
});

test('an undeleted log asks for its former cursor, and sends only what the upstream lacks', async () => {
  const { edge, hub } = await start();
  hub.losesAnswers = true;
  await edge.produce(numbered(0, 2));
  await edge.produce(numbered(2, 4));
  await undelete(edge);
  await edge.produce(numbered(4, 5));
  await undelete(edge);
  hub.mend();
  await edge.advance(5000);
  assert.equal(await hub.values(), numbered(0, 5));
});

test('a request from before an undelete that arrives late doubles nothing', async () => {
  const { edge, hub } = await start();
  const { append } = Hub.prototype;
  const late = [];
  hub.append = (request) => Promise.reject(new Error(`timeout ${late.push(request)}`));
  await edge.produce(numbered(0, 2));
  await undelete(edge);
  hub.append = append;
  await edge.produce(numbered(2, 4));
  await edge.advance(5000);
  await hub.run(hub.append(late[0]));
  assert.equal(await hub.values(), numbered(0, 4));
});

test('a second log with the same identity holds, and goes on only under a new origin', async () => {
  const hub = await Hub.start();
  // The same seed gives the same log_uid.
  const [first, second] = [
    await Edge.start([forwardTo(hub)], {}, keeping),
    await Edge.start([forwardTo(hub)], {}, keeping),
  ];
  await first.produce(numbered(0, 2, 'a'));
  assert.is((await first.refusal(first.forwards.newOrigin(ADMIN, 'out'))).code, 'INVALID_ARGUMENT');
  // Behind the cursor, level with it, and beyond it.
  for (const value of numbered(0, 3, 'b')) {
    await second.produce([value]);
    await second.advance(31_000, 1000);
    assert.equal(await second.figures('state', 'position'), { state: 'held', position: 0 });
  }
  assert.match((await second.status()).lastError, 'two logs share one identity');
  await second.run(second.forwards.newOrigin(ADMIN, 'out'));
  await first.produce(['a2']);
  assert.equal(await hub.values(), ['a0', 'a1', 'b0', 'b1', 'b2', 'a2']);
});

test('an upstream that has lost records gets them again, and what is gone here is told as lost', async () => {
  const { edge, hub } = await start();
  await edge.produce(numbered(0, 2));
  await edge.produce(['r2']);
  await edge.produce(numbered(3, 6));
  await edge.trim(3);
  const restored = await Hub.start();
  // The first append only creates the cursor.
  for (const append of hub.appends.slice(0, 2)) await restored.run(restored.append(append));
  hub.world = restored.world;
  await edge.advance(31_000, 1000);
  assert.equal(await hub.values(), ['r0', 'r1', 'r3', 'r4', 'r5']);
  assert.equal(
    (await edge.deadLetters()).map(({ offset, count }) => [offset, count]),
    [['2', '1']],
  );
});

test('a cursor that is checked against records that are gone leads to the start of the log', async () => {
  const { edge, hub } = await start();
  hub.losesAnswers = true;
  await edge.produce(numbered(0, 2));
  await edge.produce(['r2']);
  await edge.produce(numbered(3, 5));
  await edge.crash([]);
  await edge.trim(3);
  hub.mend();
  await edge.crash([forwardTo(hub)]);
  assert.equal(await hub.values(), ['r0', 'r1', 'r3', 'r4']);
  assert.equal(await edge.figures('lost', 'behind'), { lost: 3, behind: 0 });
});

test('a move back refills a new upstream log', async () => {
  const { edge, hub } = await start();
  await edge.produce(numbered(0, 3));
  await hub.run(hub.logs.delete({ log: 'orders' }));
  await hub.run(hub.logs.create('orders', DEFAULT_SETTINGS));
  await edge.run(edge.forwards.move(ADMIN, 'out', 'earliest'));
  assert.equal(await hub.values(), numbered(0, 3));
});

test('a log is not forwarded to itself', async () => {
  const self = new Hub();
  const edge = await Edge.start([forwardTo(self)], {}, async ({ world }) => {
    self.world = world;
  });
  await edge.produce(['a']);
  await edge.advance(2000);
  assert.equal(await edge.values(), ['a']);
  assert.match((await edge.status()).lastError, 'the target is orders itself');
});

test('two logs that are forwarded to each other do not copy a record for ever', async () => {
  const [toFirst, toSecond] = [new Hub(), await Hub.start()];
  const first = await Edge.start([forwardTo(toSecond)], {}, keeping);
  toFirst.world = first.world;
  const { node, service } = toSecond.world;
  const second = new Forwards({
    node,
    service,
    forwards: [forwardTo(toFirst)],
    engine: ENGINE,
    random: () => 0,
  });
  await toSecond.advance(1000);
  await first.settle();
  await first.produce(['a']);
  assert.equal([await first.values(), await toSecond.values()], [['a'], ['a']]);
  assert.match(second.local()[0].lastError, 'circulate forever');
});

test('a wait is done only once the upstream has answered since it began', async () => {
  const { edge, hub } = await start();
  const wait = async (timeoutMs) => (await edge.run(edge.forwards.wait(ADMIN, 'out', { timeoutMs }))).isDone;
  await edge.produce(['a']);
  await edge.advance(1000);
  assert.is(await wait(0), true);
  hub.isDown = true;
  await edge.advance(1000);
  assert.equal([await wait(3000), (await edge.status()).behind], [false, 0]);
  hub.mend();
  assert.is(await wait(10_000), true);
});

test.run();
