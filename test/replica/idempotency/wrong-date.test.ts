// Idempotency keys in a simulated cluster whose nodes all restart with the same wrong date.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLOCK_SUSPECT_MS } from '../../../src/node/time/clock.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { appendOnceRequest, setKeyWindowRequest } from '../../../src/wire/idempotency.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { emptyResponse, produceResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { restartWithClocksMoved, Story } from '../../sim/story.ts';

const test = suite('replica/idempotency/wrong-date');

const DAY_MS = 86_400_000;
const SUSPECT_SECONDS = CLOCK_SUSPECT_MS / 1000;

/** Sends the same request each time, and returns the offset of its record. */
async function append(story) {
  const batch = buildBatch([{ value: 'paid' }]);
  const request = { log: 'orders', idempotencyKey: Buffer.from('a'), expectedOffset: NONE, fence: 0, batch };
  const receipt = await story.call(
    story.nodes[0],
    Op.APPEND_ONCE,
    appendOnceRequest,
    request,
    produceResponse,
  );
  return receipt.baseOffset;
}

async function startCluster() {
  const story = await new Story(3).start();
  await story.create(story.nodes[0], 'orders');
  const window = { log: 'orders', windowMs: DAY_MS };
  await story.call(story.nodes[0], Op.SET_KEY_WINDOW, setKeyWindowRequest, window, emptyResponse);
  return story;
}

async function appendAndRestartInFuture() {
  const story = await startCluster();
  await append(story);
  await restartWithClocksMoved(story, 40 * DAY_MS);
  return story;
}

test('a key expires only after the new date has lasted ten minutes', async () => {
  const story = await appendAndRestartInFuture();
  assert.is(await append(story), 0);
  await story.pass(SUSPECT_SECONDS);
  assert.is(await append(story), 1);
});

test('a key survives a second startup within those ten minutes', async () => {
  const story = await appendAndRestartInFuture();
  await restartWithClocksMoved(story, 0);
  assert.is(await append(story), 0);
});

test('a key survives if the date is corrected within ten minutes', async () => {
  const story = await appendAndRestartInFuture();
  await story.pass(60);
  for (const node of story.nodes) node.clock.correct();
  await story.pass(SUSPECT_SECONDS - 30);
  assert.is(await append(story), 0, 'while the correction is unconfirmed');
  await story.pass(90);
  assert.is(await append(story), 0, 'after the correction');
});

for (const restarts of [1, 2]) {
  test(`a key that was stored after ${restarts} startups with a past date survives the correction`, async () => {
    const story = await startCluster();
    await restartWithClocksMoved(story, -2 * DAY_MS);
    if (restarts === 2) await restartWithClocksMoved(story, 0);
    assert.is(await append(story), 0);
    await restartWithClocksMoved(story, 2 * DAY_MS);
    assert.is(await append(story), 0);
    await restartWithClocksMoved(story, DAY_MS);
    assert.is(await append(story), 1, 'its window has passed');
  });
}

test('an earlier date that has lasted ten minutes begins the windows of new keys', async () => {
  const story = await startCluster();
  await restartWithClocksMoved(story, -2 * DAY_MS);
  await story.pass(SUSPECT_SECONDS);
  assert.is(await append(story), 0);
  await restartWithClocksMoved(story, DAY_MS);
  assert.is(await append(story), 1);
});

test.run();
