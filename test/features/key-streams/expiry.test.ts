// The expiry of streams under a key, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { STREAM_START } from '../../../src/features/key-streams/reader.ts';
import { WALL_START_MS } from '../../replica/support.ts';
import { LOG } from '../key-index/support.ts';
import { creation } from './requests.ts';
import { describeRead, StreamNode } from './support.ts';

const test = suite('features/key-streams/expiry');
const TTL = { ttlSeconds: 8 };

test('reads renew a TTL at most eight times per TTL, and the stream outlives the last read by its TTL', async () => {
  const streams = await StreamNode.start(TTL);
  for (let step = 0; step < 67; step++) {
    await streams.world.advance(250);
    assert.is(await streams.read(), '[]');
  }
  assert.is(streams.logEnd, 1 + 16);
  await streams.world.advance(8_000);
  assert.is(await streams.read(STREAM_START, false), '[]');
  await streams.world.advance(1_000);
  assert.is(await streams.read(), 'NOT_FOUND');
});

test('a clock that jumps ahead expires no stream, even if the stream is written afterwards', async () => {
  const hourMs = 3_600_000;
  for (const expiry of [{ ttlSeconds: 3 * 3600 }, { expiresAtMs: WALL_START_MS + 3 * hourMs }]) {
    const streams = await StreamNode.start(expiry);
    await streams.world.advance(hourMs, 720 * hourMs);
    assert.is(await streams.append('a'), 'OK');
    await streams.restart();
    await streams.world.advance(hourMs);
    assert.is(await streams.append('b'), 'OK');
    await streams.world.advance(4 * hourMs);
    assert.is(await streams.read(), 'NOT_FOUND');
  }
});

test('a reported expiry survives a power cut and a clock that is set back', async () => {
  const streams = await StreamNode.start({ expiresAtMs: WALL_START_MS + 10_000 });
  await streams.world.advance(11_000);
  assert.is(await streams.read(), 'NOT_FOUND');
  await streams.node.continueIn(streams.world.crash({ mode: 'power', keep: 'none' }));
  await streams.world.advance(50, -10_000);
  assert.equal(
    [await streams.read(), await streams.append('a'), streams.logEnd],
    ['NOT_FOUND', 'NOT_FOUND', 2],
  );
});

test('creating a stream over an expired one starts a new stream', async () => {
  const streams = await StreamNode.start(TTL);
  await streams.append('old');
  await streams.read();
  await streams.world.advance(10_000);
  assert.is(await streams.change(creation(TTL)), 'OK');
  assert.equal([await streams.read(streams.position), await streams.read()], ['REPLACED', '[]']);
});

test('a wall clock that jumps a year ahead expires nothing', async () => {
  for (const expiry of [TTL, { expiresAtMs: WALL_START_MS + 60_000 }]) {
    const streams = await StreamNode.start(expiry);
    await streams.world.advance(1_000, 365 * 86_400_000);
    assert.equal([await streams.read(), await streams.append('a')], ['[]', 'OK']);
  }
});

test('a reader with only the permission read does not renew the TTL', async () => {
  const policy = { version: 0, allows: ({ name }, action: string) => name === 'app' || action === 'read' };
  const streams = await StreamNode.start(TTL, { policy });
  const reader = streams.reader(streams.open('reader'), true);
  await streams.world.advance(6_000);
  await streams.node.use(() => reader.open(STREAM_START));
  await streams.world.advance(6_000);
  assert.is(await streams.read(), 'NOT_FOUND');
});

test('a waiting reader without produce renews the TTL, and a link sees the expiry', async () => {
  const policy = {
    version: 0,
    allows: ({ name }, action: string) => name === 'app' || ['read', 'consume'].includes(action),
  };
  for (const renews of [true, false]) {
    const streams = await StreamNode.start(TTL, { policy });
    const reader = streams.reader(streams.open('reader'), renews);
    await streams.node.use(() => reader.open(STREAM_START));
    const seen: string[] = [];
    void reader.next(0, 30_000).then((response) => seen.push(describeRead(response)));
    await streams.world.advance(20_000);
    assert.equal(seen, renews ? [] : ['NOT_FOUND']);
    if (renews) assert.is(await streams.read(), '[]');
    else assert.is(streams.logEnd, 2);
  }
});

test('a failed renewal does not fail a read, and an expiry that cannot be stored is not reported', async () => {
  const streams = await StreamNode.start(TTL);
  const setDropRead = (dropRead: boolean) =>
    streams.node.use((logs) => logs.alter({ log: LOG }, { dropRead }));
  await setDropRead(true);
  await streams.world.advance(4_000);
  assert.equal([await streams.read(), streams.logEnd], ['[]', 1]);
  await streams.world.advance(6_000);
  assert.is(await streams.read(), 'WRONG_STATE');
  await setDropRead(false);
  assert.is(await streams.read(), 'NOT_FOUND');
});

test('a read continues past more markers than a page holds', async () => {
  const streams = await StreamNode.start({
    ...TTL,
    contentType: `text/plain; padding=${'x'.repeat(60_000)}`,
  });
  for (let step = 0; step < 40; step++) {
    await streams.world.advance(1_000);
    await streams.read();
  }
  await streams.append('a');
  assert.equal([streams.logEnd, await streams.read()], [42, '[a]']);
});

test.run();
