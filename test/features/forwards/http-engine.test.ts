// The rules of a forward to an HTTP endpoint, on a simulated disk and clock.
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BatchBuilder, buildBatch } from '../../../src/wire/batch.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { ADMIN, Edge, Endpoint, forwardTo, numbered } from './edge.ts';

const test = suite('forward to HTTP');

async function start(changes = {}, options = {}) {
  const endpoint = new Endpoint();
  return { endpoint, edge: await Edge.start([forwardTo(endpoint, changes)], options) };
}

function gzipped(values, spoil = (packed) => packed) {
  const builder = new BatchBuilder();
  for (const value of values) builder.add({ value });
  const raw = builder.records();
  return builder.finish({}, { compression: 1, rawLen: raw.length, packed: spoil(gzipSync(raw)) });
}

test('records leave in order, one request at a time, and a crash repeats only the open one', async () => {
  const { edge, endpoint } = await start();
  const held = endpoint.hold();
  await edge.produce(numbered(0, 3));
  held.get('r0')(204);
  await edge.advance(2000);
  assert.equal(endpoint.requests, [['r0'], ['r1']]);
  assert.equal(await edge.figures('state', 'behind', 'oldestAgeMs'), {
    state: 'sending',
    behind: 2,
    oldestAgeMs: 2000,
  });
  endpoint.answer = () => 200;
  await edge.crash();
  assert.equal(endpoint.requests.flat(), ['r0', 'r1', 'r1', 'r2']);
  assert.equal(await edge.figures('state', 'sent', 'behind'), { state: 'idle', sent: 3, behind: 0 });
});

test('401, 403, 404, redirects and 5xx are tried for ever, with pauses that double up to 30 s', async () => {
  const { edge, endpoint } = await start();
  const statuses = [401, 403, 404, 302, 409, 429, 500, 503];
  const times = [];
  endpoint.answer = () => statuses[times.push(edge.world.clock.monotonic) % statuses.length];
  await edge.produce(['a']);
  await edge.advance(200_000, 200);
  const pauses = times.slice(1).map((ms, i) => ms - times[i] - 200);
  assert.equal(pauses.slice(0, 10), [200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 30_000, 30_000]);
  assert.equal(await edge.figures('state', 'dead', 'behind'), { state: 'retrying', dead: 0, behind: 1 });
  endpoint.answer = () => 200;
  await edge.advance(31_000);
  assert.equal(await edge.figures('state', 'sent'), { state: 'idle', sent: 1 });
});

test('Retry-After counts, also when a drain hurries the forward', async () => {
  const { edge, endpoint } = await start();
  endpoint.answer = () => ({ status: 429, retryAfterMs: 60_000, text: 'slow\n\u001b[2Jdown' });
  await edge.produce(['a']);
  edge.forwards.hurry();
  await edge.advance(59_000);
  assert.is(endpoint.requests.length, 1);
  assert.is(
    (await edge.status()).lastError,
    'the upstream answered 429: slow \\u001b[2Jdown. If the record at offset 0 is the cause, ' +
      'make it a dead letter with "sidelog forward skip out --offset 0"',
  );
  await edge.advance(2000);
  assert.is(endpoint.requests.length, 2);
});

test('a request that is too large is halved until the record at fault is alone, which becomes a dead letter', async () => {
  const { edge, endpoint } = await start({ joinRecords: 8 });
  const taken = [];
  endpoint.answer = (values) =>
    values.includes('r5') ? { status: 413, text: 'no' } : taken.push(...values) && 200;
  await edge.produce(numbered(0, 10));
  assert.equal(
    endpoint.requests.map(({ length }) => length),
    [8, 4, 4, 2, 1, 1, 2, 2],
  );
  assert.equal(taken, numbered(0, 10).toSpliced(5, 1));
  const [{ value, offset, status, answer }, ...others] = await edge.deadLetters();
  assert.equal([value, offset, status, answer, others], ['r5', '5', '413', 'no', []]);
  assert.equal(await edge.figures('sent', 'dead', 'behind'), { sent: 9, dead: 1, behind: 0 });
});

test('a retry carries the same records, however many have come since', async () => {
  const { edge, endpoint } = await start({ joinRecords: 8, joinBytes: 6 });
  endpoint.answer = () => 503;
  await edge.produce(numbered(0, 2));
  await edge.produce(numbered(2, 6));
  endpoint.answer = () => 200;
  await edge.advance(1000);
  assert.equal(endpoint.requests, [numbered(0, 2), numbered(0, 2), numbered(2, 5), ['r5']]);
});

test('parallel requests never run further ahead of the position than their number', async () => {
  const { edge, endpoint } = await start({ parallel: 3 });
  const held = endpoint.hold();
  await edge.produce(['r0']);
  await edge.produce(numbered(1, 6));
  held.get('r1')(200);
  held.get('r2')(400);
  await edge.advance(500);
  assert.equal(endpoint.requests.flat(), numbered(0, 3));
  assert.is((await edge.status()).position, 0);
  held.get('r0')(200);
  await edge.advance(500);
  assert.equal(endpoint.requests.flat(), numbered(0, 6));
  assert.equal(await edge.figures('position', 'sent', 'dead'), { position: 3, sent: 2, dead: 1 });
});

test('where the dead letter cannot be written the forward holds, until the record is discarded', async () => {
  const endpoint = new Endpoint();
  const unsynced = (edge) =>
    edge.run(edge.logs.create('orders.dead', { ...DEFAULT_SETTINGS, durability: 3 }));
  const edge = await Edge.start([forwardTo(endpoint)]);
  await edge.run(edge.logs.delete({ log: 'orders.dead' }));
  await unsynced(edge);
  endpoint.answer = ([value]) => (value === 'bad' ? 400 : 200);
  await edge.produce(['bad', 'good']);
  await edge.advance(5000);
  const { state, lastError, position } = await edge.status();
  assert.equal([state, position, endpoint.requests], ['held', 0, [['bad']]]);
  assert.match(lastError, 'sidelog forward skip out --discard');
  await edge.run(edge.forwards.skip(ADMIN, 'out', { discard: true }));
  await edge.run(edge.logs.delete({ log: 'orders.dead' }));
  await edge.produce(['bad']);
  assert.equal(await edge.figures('sent', 'dead', 'discarded'), { sent: 1, dead: 1, discarded: 1 });
  assert.equal(
    (await edge.deadLetters()).map(({ offset }) => offset),
    ['2'],
  );
});

test('skip gives up one record while its request hangs, and the late answer moves nothing', async () => {
  const { edge, endpoint } = await start();
  const held = endpoint.hold();
  await edge.produce(numbered(0, 2));
  const skipped = await edge.run(edge.forwards.skip(ADMIN, 'out', { discard: false, offset: 0 }));
  assert.equal([skipped.offset, skipped.status.position], [0, 1]);
  const again = await edge.refusal(edge.forwards.skip(ADMIN, 'out', { discard: false, offset: 0 }));
  assert.is(again.code, 'POSITION_MISMATCH');
  assert.equal(endpoint.requests, [['r0']]);
  held.get('r0')(200);
  await edge.advance(500);
  assert.equal(await edge.figures('position', 'sent', 'dead'), { position: 1, sent: 0, dead: 1 });
  assert.equal(endpoint.requests, [['r0'], ['r1']]);
  assert.equal(
    (await edge.deadLetters()).map(({ value, reason }) => [value, reason]),
    [['r0', 'skipped']],
  );
});

test('a trim past the position is told at once, also during an outage', async () => {
  const { edge, endpoint } = await start();
  endpoint.answer = () => ({ status: 503, retryAfterMs: 60_000 });
  await edge.produce(numbered(0, 3));
  await edge.produce(numbered(3, 5));
  await edge.trim(3);
  assert.equal(await edge.figures('lost', 'behind'), { lost: 3, behind: 2 });
  const [{ value, offset, count, record }] = await edge.deadLetters();
  assert.equal([value, offset, count, record], [null, '0', '3', 'lost']);
  endpoint.answer = () => 200;
  await edge.advance(61_000);
  assert.equal(endpoint.requests.flat(), ['r0', 'r3', 'r4']);
});

test('a forward whose whole backlog is lost is idle, not retrying', async () => {
  const { edge, endpoint } = await start();
  endpoint.answer = () => 503;
  await edge.produce(['a']);
  await edge.trim(1);
  assert.equal(await edge.figures('state', 'lost'), { state: 'idle', lost: 1 });
});

test('compressed batches are sent record by record, and a broken one counts as lost', async () => {
  const { edge, endpoint } = await start({ parallel: 2 });
  const held = endpoint.hold();
  await edge.produceBatch(gzipped(['a']));
  await edge.produceBatch(gzipped(['b', 'c'], (packed) => packed.subarray(0, 15)));
  await edge.produceBatch(gzipped(['d', 'e']));
  endpoint.answer = () => 200;
  held.get('a')(200);
  await edge.advance(500);
  assert.equal(endpoint.requests.flat(), ['a', 'd', 'e']);
  assert.equal(await edge.figures('sent', 'lost', 'behind'), { sent: 3, lost: 2, behind: 0 });
});

test('a stop waits for the answer under way, and sends nothing new', async () => {
  const { edge, endpoint } = await start();
  const held = endpoint.hold();
  await edge.produce(numbered(0, 2));
  const finished = edge.forwards.finish();
  held.get('r0')(200);
  await edge.run(finished);
  assert.equal(endpoint.requests, [['r0']]);
  await edge.crash();
  assert.equal(endpoint.requests, [['r0'], ['r1']]);
});

test('a refused record that fills a batch still gets its dead letter', async () => {
  const { edge, endpoint } = await start({}, { maxBatchBytes: 65_536 });
  endpoint.answer = () => 413;
  await edge.produce(['x'.repeat(65_400)]);
  await edge.advance(500);
  assert.equal(await edge.values('orders.dead'), ['x'.repeat(65_400)]);
});

test('a record that exceeds a lowered --max-batch holds the forward until its dead letter fits', async () => {
  const { edge, endpoint } = await start();
  const large = 'x'.repeat(100_000);
  endpoint.answer = () => 503;
  await edge.produce([large]);
  endpoint.answer = () => 413;
  await edge.crash(undefined, undefined, { maxBatchBytes: 65_536 });
  await edge.advance(60_000, 2_000);
  assert.equal(await edge.figures('state', 'lost', 'behind'), { state: 'held', lost: 0, behind: 1 });
  assert.match((await edge.status()).lastError, /raise --max-batch.*skip out --discard/);
  await edge.crash(undefined, undefined, { maxBatchBytes: 131_072 });
  await edge.advance(500);
  assert.equal(await edge.figures('state', 'lost', 'dead'), { state: 'idle', lost: 0, dead: 1 });
  assert.equal(await edge.values('orders.dead'), [large]);
});

test('a record with too many headers for a dead letter holds the forward until it is discarded', async () => {
  const { edge, endpoint } = await start();
  endpoint.answer = ([value]) => (value === 'crowded' ? 400 : 200);
  const headers = Array.from({ length: 65_530 }, () => ['h', '']);
  await edge.produceBatch(buildBatch([{ value: 'crowded', headers }, { value: 'next' }]));
  await edge.advance(500);
  assert.equal(await edge.figures('state', 'lost', 'behind'), { state: 'held', lost: 0, behind: 2 });
  assert.match((await edge.status()).lastError, /too many headers.*skip out --discard/);
  assert.equal(await edge.values('orders'), ['crowded', 'next']);
  await edge.run(edge.forwards.skip(ADMIN, 'out', { discard: true }));
  await edge.advance(500);
  assert.equal(await edge.figures('state', 'discarded', 'sent'), { state: 'idle', discarded: 1, sent: 1 });
});

test.run();
