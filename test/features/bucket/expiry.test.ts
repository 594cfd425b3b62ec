// A bucket whose lifecycle rule deletes current objects, on simulated time and with the limits that ship.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BASES, FENCE_SIZE, PACKS, RUNS } from '../../../src/features/bucket/format/objects.ts';
import { BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { append, roll, trim, valuesOf } from '../../sim/bucket/calls.ts';
import { isAcknowledged } from '../../sim/bucket/rollouts/openings.ts';
import { LOG, Story } from '../../sim/bucket/story.ts';
import { testSeed } from '../../support/prng.ts';

const test = suite('bucket/expiry');
const SEED = testSeed('bucket/expiry');
const DAY_MS = 86_400_000;
const AUDIT_SECONDS = 60;

function expiringStory(): Story {
  const story = new Story(SEED);
  story.limits = { ...BUCKET_LIMITS, auditMs: AUDIT_SECONDS * 1_000 };
  story.store.lifetimeMs = 30 * DAY_MS;
  return story;
}

function passDays({ store, stage }: Story, days: number): Promise<void> {
  store.clockAheadMs += days * DAY_MS;
  return stage.pass(AUDIT_SECONDS + 5);
}

for (const isPooled of [false, true]) {
  test(`an idle ${isPooled ? 'pool instance' : 'owner'} rewrites its objects at half their life`, async () => {
    const story = expiringStory();
    const life = await story.finish(
      story.newHost().start({ ack: 'bucket', intervalMs: 100, limits: story.limits, isPooled }),
    );
    for (const value of ['trimmed', 'kept']) {
      roll(life, LOG);
      await story.finish(append(life, LOG, value));
    }
    trim(life, LOG, 1);
    await story.stage.pass(1_300);
    for (let round = 0; round < 4; round++) {
      const { lastBase } = life.owner!.status;
      await passDays(story, 14);
      assert.is(life.owner!.status.lastBase, lastBase);
      await passDays(story, 2);
      assert.is(life.owner!.status.lastBase, lastBase + 1);
    }
    assert.is(life.owner!.status.repairs, 0);
    assert.equal(await story.finish(valuesOf(await story.start(), LOG)), ['kept']);
  });
}

test('an owner reports the rule once', async () => {
  const story = expiringStory();
  const host = story.newHost();
  const events: string[] = [];
  host.onLogged = (_level, event) => void events.push(event);
  await story.start(host);
  await passDays(story, 1);
  assert.is(events.filter((event) => event === 'lifecycle rule found').length, 1);
});

test('a node that is killed during the rewriting leaves less for the next one', async () => {
  const story = expiringStory();
  const { store } = story;
  story.limits = { ...story.limits, objectSize: 10_000, baseBytes: 15_000 };
  let host = story.newHost();
  const life = await story.start(host);
  const values = [...'abcdefgh'].map((letter) => letter.repeat(9_500));
  for (const value of values) await story.finish(append(life, LOG, value));
  await story.finish(host.stop(10_000));
  store.clockAheadMs += 20 * DAY_MS;
  for (let starts = 0; starts < 5; starts++) {
    host = story.newHost();
    let runs = 0;
    store.onChange = ({ kind, key }) => {
      if (kind === 'create' && (key.startsWith(BASES) || (key.startsWith(RUNS) && ++runs === 5))) host.kill();
    };
    void host.start({ ack: 'bucket', intervalMs: 100, limits: story.limits });
    await story.stage.pass(5);
    host.kill();
  }
  store.onChange = () => {};
  store.clockAheadMs += 20 * DAY_MS;
  assert.equal(await story.finish(valuesOf(await story.start(), LOG)), values);
});

test('a node that stops at once after its startup still rewrites the objects', async () => {
  const story = expiringStory();
  for (const value of ['old', null, null]) {
    const host = story.newHost();
    const life = await story.start(host);
    if (value !== null) await story.finish(append(life, LOG, value));
    await story.finish(host.stop(10_000));
    story.store.clockAheadMs += 20 * DAY_MS;
  }
  assert.equal(await story.finish(valuesOf(await story.start(), LOG)), ['old']);
});

test('rewritten objects stop a paused owner after all fences have expired', async () => {
  const story = expiringStory();
  const { store } = story;
  const paused = await story.start();
  await story.finish(append(paused, LOG, 'old'));
  paused.process.sleep();
  await story.start();
  await story.stage.pass(700);
  for (let round = 0; round < 2; round++) await passDays(story, 16);
  assert.not(store.keys(PACKS).some((key) => store.objects.get(key)!.bytes.length === FENCE_SIZE));
  paused.process.wake();
  assert.not(await isAcknowledged(story, paused, 'late'));
  assert.equal(await story.finish(valuesOf(await story.start(), LOG)), ['old']);
});

test.run();
