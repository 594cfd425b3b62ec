// The rules of a bucket that are about time, on simulated time and with the limits that ship.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BadObjectError } from '../../../src/features/bucket/errors.ts';
import { FENCE_SIZE } from '../../../src/features/bucket/format/objects.ts';
import { BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { append, read, roll, trim, valuesOf } from '../../sim/bucket/calls.ts';
import type { Host } from '../../sim/bucket/host.ts';
import { OPENINGS } from '../../sim/bucket/openings.ts';
import { ROLLOUT_OPENINGS } from '../../sim/bucket/rollouts/openings.ts';
import { OWNERSHIP_SCENARIOS } from '../../sim/bucket/rollouts/ownership-scenarios.ts';
import { STORAGE_SCENARIOS } from '../../sim/bucket/rollouts/storage-scenarios.ts';
import { AWAY, LOG, Story } from '../../sim/bucket/story.ts';
import { UPKEEP_SCENARIOS } from '../../sim/bucket/upkeep-scenarios.ts';
import { testSeed } from '../../support/prng.ts';

const test = suite('bucket stories');
const SEED = testSeed('bucket/stories');

for (const [title, opening] of Object.entries({
  ...OPENINGS,
  ...ROLLOUT_OPENINGS,
  ...OWNERSHIP_SCENARIOS,
  ...STORAGE_SCENARIOS,
  ...UPKEEP_SCENARIOS,
}))
  test(title, () => opening(new Story(SEED)));

/** The name of the error that it ends with. */
function failureOf(story: Story, work: Promise<unknown>): Promise<string> {
  return story.finish(
    work.then(
      () => 'none',
      (error: Error) => error.name,
    ),
  );
}

test('an idle node only reads, and appends to many logs share their packs', async () => {
  const story = new Story(SEED);
  const life = await story.start();
  const logs = Array.from({ length: 20 }, (_, i) => `log-${i}`);
  await story.finish(Promise.all(logs.map((log) => life.logs.create(log, DEFAULT_SETTINGS))));
  await story.stage.pass(1);
  const packs = story.store.keys('packs/').length;
  await story.finish(Promise.all(logs.map((log) => append(life, log, 'one'))));
  assert.ok(story.store.keys('packs/').length - packs <= 3);
  await story.stage.pass(65);
  const before = life.owner!.status.requests;
  await story.stage.pass(700);
  assert.equal(life.owner!.status.requests, { ...before, get: before.get + 3 * 70 });
});

test('while the bucket is away appends wait, then are refused, stored records are served, and it heals', async () => {
  const story = new Story(SEED);
  const life = await story.start();
  await story.finish(append(life, LOG, 'stored'));
  story.store.fate = AWAY;
  const waiting = append(life, LOG, 'waits');
  await story.stage.pass(11);
  assert.is(life.owner!.status.state, 'away');
  assert.is(await failureOf(story, append(life, LOG, 'refused')), 'OVERLOADED');
  assert.is(await failureOf(story, life.logs.create('new', DEFAULT_SETTINGS)), 'OVERLOADED');
  assert.equal(await story.finish(valuesOf(life, LOG)), ['stored']);
  story.store.fate = () => ({});
  await story.finish(waiting);
  await story.stage.pass(0.1);
  await story.finish(append(life, LOG, 'later'));
  assert.equal(await story.finish(valuesOf(await story.start(), LOG)), ['stored', 'waits', 'later']);
});

test('a start waits for a bucket that is away, and does not take it for empty', async () => {
  const story = new Story(SEED);
  await story.finish(append(await story.start(), LOG, 'stored'));
  story.store.fate = ({ kind }) => (kind === 'list' ? { failure: 'refused' } : {});
  story.stage.scheduler.after(60_000_000, () => {
    story.store.fate = () => ({});
  });
  assert.equal(await story.finish(valuesOf(await story.start(), LOG)), ['stored']);
  assert.ok(story.stage.nowMs > 60_000);
});

test('a successor gets its fence in, although the owner writes one pack after the other', async () => {
  const story = new Story(SEED);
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
  const story = new Story(SEED);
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
  const size = [...story.store.objects.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  assert.ok(size <= 2 * 30 * 8_000, `${size} bytes`);
  assert.is((await story.finish(read(await story.start(), LOG))).records.size, 30);
});

test('nodes that each live for a minute still delete what their predecessors have replaced', async () => {
  const story = new Story(SEED);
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

for (const [clockAheadMs, expected] of [
  [0, []],
  [-7_200_000, ['old']],
] as const) {
  test(`after a downtime records expire ${clockAheadMs === 0 ? 'at once, if' : 'later, unless'} the store confirms the clock`, async () => {
    const story = new Story(SEED);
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
  const story = new Story(SEED);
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

const newestSegment = ({ disk }: Host): string =>
  disk.media.files().findLast(([path]) => path.endsWith('.seg'))![0];

test('a log whose head was unreadable only during the startup is uploaded again', async () => {
  const story = new Story(SEED);
  const host = story.newHost();
  await story.finish(append(await story.start(host, 'disk'), LOG, 'before'));
  await story.finish(host.stop(10_000));
  host.disk.makeUnreadable(newestSegment(host), 0);
  const life = await story.start(host, 'disk');
  host.disk.makeReadable();
  await story.finish(append(life, LOG, 'after'));
  await story.finish(host.stop(10_000));
  assert.equal(await story.finish(valuesOf(await story.start(), LOG)), ['before', 'after']);
});

test('a log whose end becomes unknown after the startup does not hold up the other logs', async () => {
  const story = new Story(SEED);
  const host = story.newHost();
  await story.finish(append(await story.start(host), LOG, 'kept'));
  await story.finish(host.stop(10_000));
  const life = await story.start(host);
  const path = newestSegment(host);
  host.disk.corrupt(path, host.disk.contents(path).indexOf('kept'));
  for (const position of [520, 1030]) host.disk.corrupt(path, position);
  assert.is(await failureOf(story, append(life, LOG, 'refused')), 'LOG_STOPPED');
  await story.finish(life.logs.create('other', DEFAULT_SETTINGS));
  await story.finish(append(life, 'other', 'acknowledged'));
  await story.finish(host.stop(10_000));
  assert.equal(await story.finish(valuesOf(await story.start(host), LOG)), ['kept']);
});

test.run();
