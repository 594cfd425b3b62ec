// The rules of a bucket that are about time, on simulated time and with the limits that ship.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BadObjectError, BucketError } from '../../src/bucket/errors.ts';
import { FENCE_SIZE } from '../../src/bucket/format/objects.ts';
import { type AckKind, BUCKET_LIMITS, type BucketLimits } from '../../src/bucket/ports.ts';
import { NONE } from '../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../src/wire/session/logs.ts';
import { append, read, roll, trim, valuesOf } from '../sim/bucket/calls.ts';
import { Host, type Life } from '../sim/bucket/host.ts';
import { SimStore } from '../sim/bucket/sim-store.ts';
import { Stage } from '../sim/delivery/stage.ts';
import { testSeed } from '../support/prng.ts';

const test = suite('bucket stories');
const SEED = testSeed('bucket/stories');
const LOG = 'default';
const AWAY = () => ({ failure: 'dropped' }) as const;

class Story {
  readonly stage = new Stage(SEED, null);
  readonly store = new SimStore(this.stage.scheduler, this.stage.prng.fork());
  limits: BucketLimits = BUCKET_LIMITS;
  #hosts = 0;

  newHost(): Host {
    return new Host(`h${++this.#hosts}`, this.stage, this.store);
  }

  start(host = this.newHost(), ack: AckKind = 'bucket'): Promise<Life> {
    return this.finish(host.start({ ack, intervalMs: ack === 'bucket' ? 100 : 1_000, limits: this.limits }));
  }

  finish<T>(work: Promise<T>): Promise<T> {
    return this.stage.finish(work, () => 'it did not end');
  }

  /** The name of the error that it ends with. */
  failure(work: Promise<unknown>): Promise<string> {
    return this.finish(
      work.then(
        () => 'none',
        (error: Error) => error.name,
      ),
    );
  }

  get bytes(): number {
    return [...this.store.objects.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  }
}

test('an idle node sends nothing, and appends to many logs share their packs', async () => {
  const story = new Story();
  const life = await story.start();
  const logs = Array.from({ length: 20 }, (_, i) => `log-${i}`);
  await story.finish(Promise.all(logs.map((log) => life.logs.create(log, DEFAULT_SETTINGS))));
  await story.stage.pass(1);
  const packs = story.store.keys('packs/').length;
  await story.finish(Promise.all(logs.map((log) => append(life, log, 'one'))));
  assert.ok(story.store.keys('packs/').length - packs <= 3);
  await story.stage.pass(1);
  const { requestCount } = story.store;
  await story.stage.pass(700);
  assert.is(story.store.requestCount, requestCount);
});

test('while the bucket is away appends wait, then are refused, stored records are served, and it heals', async () => {
  const story = new Story();
  const life = await story.start();
  await story.finish(append(life, LOG, 'stored'));
  story.store.fate = AWAY;
  const waiting = append(life, LOG, 'waits');
  await story.stage.pass(11);
  assert.is(life.owner!.status.state, 'away');
  assert.is(await story.failure(append(life, LOG, 'refused')), 'OVERLOADED');
  assert.is(await story.failure(life.logs.create('new', DEFAULT_SETTINGS)), 'OVERLOADED');
  assert.equal(await story.finish(valuesOf(life, LOG)), ['stored']);
  story.store.fate = () => ({});
  await story.finish(waiting);
  await story.stage.pass(0.1);
  await story.finish(append(life, LOG, 'later'));
  assert.equal(await story.finish(valuesOf(await story.start(), LOG)), ['stored', 'waits', 'later']);
});

test('a start waits for a bucket that is away, and does not take it for empty', async () => {
  const story = new Story();
  await story.finish(append(await story.start(), LOG, 'stored'));
  story.store.fate = ({ kind }) => (kind === 'list' ? { failure: 'refused' } : {});
  story.stage.scheduler.after(60_000_000, () => {
    story.store.fate = () => ({});
  });
  assert.equal(await story.finish(valuesOf(await story.start(), LOG)), ['stored']);
  assert.ok(story.stage.nowMs > 60_000);
});

test('a successor gets its fence in, although the owner writes one pack after the other', async () => {
  const story = new Story();
  const owner = await story.start();
  // A write takes as long for everybody, and longer than the interval.
  story.store.latencyMs = [5, 5];
  story.store.fate = ({ kind }) => (kind === 'create' ? { stallMs: 150 } : {});
  const write = async (): Promise<never> => {
    for (;;) await append(owner, LOG, 'busy');
  };
  const writers = [0, 50, 100].map((ms) =>
    story.stage
      .sleep(ms)
      .then(write)
      .catch(() => {}),
  );
  await story.stage.pass(1);
  const beganMs = story.stage.nowMs;
  await story.start();
  assert.ok(story.stage.nowMs - beganMs < 20_000);
  await story.finish(Promise.all(writers));
  assert.is(owner.owner!.status.state, 'fenced');
});

test('a buffer that is filled and trimmed leaves at most twice its live data, ten minutes later', async () => {
  const story = new Story();
  story.limits = { ...BUCKET_LIMITS, objectSize: 64 * 1024, baseBytes: 100_000 };
  const life = await story.start();
  for (let round = 0; round < 30; round++) {
    await story.finish(Promise.all([1, 2, 3, 4, 5].map(() => append(life, LOG, 'x'.repeat(8_000)))));
    roll(life, LOG);
    trim(life, LOG, 30);
  }
  const before = story.store.keys();
  await story.stage.pass(590);
  assert.equal(
    before.filter((key) => !story.store.objects.has(key)),
    [],
  );
  await story.stage.pass(630);
  assert.ok(story.bytes <= 2 * 30 * 8_000, `${story.bytes} bytes`);
  assert.is((await story.finish(read(await story.start(), LOG))).records.size, 30);
});

test('nodes that each live for a minute still delete what their predecessors have replaced', async () => {
  const story = new Story();
  for (let life = 0; life < 15; life++) {
    const host = story.newHost();
    await story.finish(append(await story.start(host), LOG, `${life}`));
    await story.finish(host.stop(2_000));
    await story.stage.pass(70);
  }
  assert.ok(story.store.keys('bases/').length <= 10);
  const fences = story.store
    .keys('packs/')
    .filter((key) => story.store.objects.get(key)!.bytes.length === FENCE_SIZE);
  assert.is(fences.length, 15);
});

test('with disk acks, a log that was trimmed past the bucket is sent with its state', async () => {
  const story = new Story();
  const host = story.newHost();
  const life = await story.start(host, 'disk');
  story.store.fate = AWAY;
  await story.finish(life.logs.putPosition({ log: LOG }, 'reader', 0, NONE));
  for (const value of ['a', 'b', 'c', 'd']) {
    await story.finish(append(life, LOG, value));
    roll(life, LOG);
    trim(life, LOG, 1);
    await story.stage.pass(3);
  }
  assert.ok(life.node.directory.find(LOG)!.here!.replica!.log.firstOffset > 0);
  story.store.fate = () => ({});
  await story.stage.pass(7);
  host.kill();
  const next = await story.start();
  assert.equal(await story.finish(valuesOf(next, LOG)), ['d']);
  assert.is(await story.finish(next.logs.position({ log: LOG }, 'reader')), 0);
});

for (const [clockAheadMs, expected] of [
  [0, []],
  [-7_200_000, ['old']],
] as const) {
  test(`after a downtime records expire ${clockAheadMs === 0 ? 'at once, if' : 'later, unless'} the store confirms the clock`, async () => {
    const story = new Story();
    const host = story.newHost();
    const life = await story.start(host);
    await story.finish(life.logs.alter({ log: LOG }, { retainMs: 3_600_000 }));
    await story.finish(append(life, LOG, 'old'));
    await story.finish(host.stop(2_000));
    await story.stage.pass(7_200);
    story.store.clockAheadMs = clockAheadMs;
    const next = await story.start();
    await story.stage.pass(10);
    assert.is(next.node.context.clock.suspect, clockAheadMs !== 0);
    assert.equal(await story.finish(valuesOf(next, LOG)), expected);
  });
}

test('any flipped bit in an object that is needed ends a start by its name, and does not stop the owner', async () => {
  const story = new Story();
  const host = story.newHost();
  await story.finish(append(await story.start(host), LOG, 'in a run'));
  await story.finish(host.stop(2_000));
  const owner = await story.start(host);
  await story.finish(append(owner, LOG, 'in a pack'));
  const [base] = story.store.keys('bases/');
  const packs = story.store.keys('packs/').filter((key) => key.slice(6) > base!.slice(6));
  for (const key of [base!, ...story.store.keys('runs/'), ...packs]) {
    const { bytes } = story.store.objects.get(key)!;
    const [at, bit] = [story.stage.prng.next(bytes.length), 1 << story.stage.prng.next(8)];
    bytes[at]! ^= bit;
    const error = await story.start().catch((refusal: Error) => refusal);
    assert.instance(error, BadObjectError);
    assert.is((error as Error).message, `${key} is damaged`);
    bytes[at]! ^= bit;
  }
  await story.finish(append(owner, LOG, 'goes on'));
});

test('nobody takes a prefix over before its first upload has finished', async () => {
  const story = new Story();
  story.limits = { ...BUCKET_LIMITS, objectSize: 1_000 };
  const host = story.newHost();
  const plain = await story.finish(host.start(null));
  for (const value of ['a', 'b', 'c']) await story.finish(append(plain, LOG, value.repeat(1_000)));
  await story.finish(host.stop(0));
  story.store.onChange = ({ key }) => key.endsWith('03') && key.startsWith('packs/') && host.kill();
  void host.start({ ack: 'bucket', intervalMs: 100, limits: story.limits });
  await story.stage.pass(5);
  assert.instance(await story.start().catch((refusal: Error) => refusal), BucketError);
  await story.start(host);
  assert.is((await story.finish(valuesOf(await story.start(), LOG))).length, 3);
});

test('erasing leaves the fences and an empty base', async () => {
  const story = new Story();
  await story.finish(append(await story.start(), LOG, 'secret'));
  const { node, owner } = await story.start();
  await story.finish(node.stop());
  assert.is(await story.finish(owner!.erase()), true);
  assert.equal(
    story.store.keys().map((key) => key.split('/')[0]),
    ['bases', 'packs', 'packs'],
  );
  assert.equal((await story.start()).node.directory.list(''), []);
});

test.run();
