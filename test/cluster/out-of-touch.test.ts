// A node that lags or is cut off shows what it has acked, and gives no final answer about the end of a log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Topic } from '../../src/peers/topics.ts';
import { ErrorCode } from '../../src/wire/errors.ts';
import { NONE } from '../../src/wire/limits.ts';
import * as messages from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { kill, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/out-of-touch');

const LOG = 'orders';
const SECOND_US = 1_000_000;
const READ = { log: LOG, from: From.OFFSET, flags: 0, value: 0, positionName: '', minBytes: 1, maxBytes: 1 };

async function begin(count = 3, config = {}) {
  const story = await new Story(count, config).start();
  await story.create(story.nodes[0], LOG);
  await story.pass(1);
  const leader = story.leaderOf(LOG);
  await story.produce(leader, LOG, 'first');
  await story.pass(1);
  const follower = story.nodes.find((node) => node !== leader && replicaOn(node, LOG) !== null);
  return { story, leader, follower };
}

function fetchAt(story, node, more = {}) {
  const request = { ...READ, maxWaitMs: 0, ...more };
  return story.call(node, Op.FETCH, messages.fetchRequest, request, messages.fetchResponse);
}

/** The code with which `work` fails, and the simulated seconds that it takes. */
async function refusal(story, work) {
  const beganUs = story.scheduler.nowUs;
  const error = await work.then(
    () => assert.unreachable('it was served'),
    (failure) => failure,
  );
  return {
    code: error.status,
    message: error.message,
    seconds: (story.scheduler.nowUs - beganUs) / SECOND_US,
  };
}

/** `ended` gets the code with which the subscription ends. */
async function subscribe(story, node, value) {
  const seen = { isAccepted: false, ended: 0 };
  const link = await story.connect(node);
  const request = { ...READ, value, creditBytes: 1 << 20 };
  const take = (outcome) => Object.assign(seen, outcome.ok ? { isAccepted: true } : { ended: outcome.code });
  link.deliver(() => link.call(Op.SUBSCRIBE, messages.subscribeRequest, request, { read: () => null }, take));
  return seen;
}

/** The follower lacks 3 MB, which take it half a minute. */
async function lagging() {
  const { story, leader, follower } = await begin(3, { catchUpRate: 100_000, cacheBytes: 65_536 });
  kill(follower);
  for (let i = 0; i < 50; i++) await story.produce(leader, LOG, 'x'.repeat(60_000));
  follower.start();
  await story.until(() => replicaOn(follower, LOG)?.group.isInTouch === true);
  return { story, leader, follower };
}

test('a subscription at a node that is cut off ends, and is refused until the node is in touch again', async () => {
  const { story, follower } = await begin();
  const waiting = await subscribe(story, follower, 1);
  await story.until(() => waiting.isAccepted);
  story.cutOff(follower);
  await story.until(() => waiting.ended === ErrorCode.NO_LEADER, 6);
  const refused = await subscribe(story, follower, 1);
  await story.pass(0.1);
  assert.equal(refused, { isAccepted: false, ended: ErrorCode.NO_LEADER });
  story.network.heal();
  await story.until(() => replicaOn(follower, LOG).group.isInTouch);
  const again = await subscribe(story, follower, 1);
  await story.pass(10);
  assert.equal(again, { isAccepted: true, ended: 0 });
});

test('a subscription outlasts an election', async () => {
  const { story, leader, follower } = await begin();
  const waiting = await subscribe(story, follower, 1);
  kill(leader);
  await story.pass(10);
  assert.equal(waiting, { isAccepted: true, ended: 0 });
});

test('a leader that is cut off ends a waiting fetch, and refuses the next at once', async () => {
  const { story, leader } = await begin();
  story.cutOff(leader);
  const first = await refusal(story, fetchAt(story, leader, { value: 1, maxWaitMs: 50_000 }));
  assert.is(first.code, ErrorCode.NO_LEADER);
  assert.ok(first.seconds < 6);
  for (const maxWaitMs of [0, 50_000]) {
    const next = await refusal(story, fetchAt(story, leader, { value: 1, maxWaitMs }));
    assert.is(next.code, ErrorCode.NO_LEADER);
    assert.ok(next.seconds < 0.1);
  }
});

test('a node that starts cut off serves its records, but does not say that there are no more', async () => {
  const { story, follower } = await begin();
  await story.produce(follower, LOG, 'second');
  await story.pass(1);
  follower.stop();
  await story.until(() => follower.node === null);
  story.cutOff(follower);
  follower.start();
  const found = await fetchAt(story, follower);
  assert.ok(found.batches.length > 0);
  assert.ok(replicaOn(follower, LOG).isUnconfirmed);
  assert.is((await refusal(story, fetchAt(story, follower, { value: 2 }))).code, ErrorCode.NO_LEADER);
});

test('a node without a replica that is cut off ends its subscriptions, too', async () => {
  const { story } = await begin(4);
  const outside = story.nodes.find((node) => replicaOn(node, LOG) === null);
  const waiting = await subscribe(story, outside, 1);
  await story.until(() => waiting.isAccepted);
  story.cutOff(outside);
  await story.until(() => waiting.ended === ErrorCode.NO_LEADER, 20);
});

for (const start of ['a restart', 'a wipe']) {
  test(`what a lagging node has acked is read there after ${start}`, async () => {
    const { story, follower } = await lagging();
    const { nextOffset } = await story.produce(follower, LOG, 'mine');
    kill(follower);
    if (start === 'a wipe') follower.wipe();
    follower.start();
    await story.until(() => replicaOn(follower, LOG) !== null);
    for (let i = 0; i < 4; i++) {
      assert.is((await fetchAt(story, follower)).committedEnd, nextOffset);
      const request = { log: LOG };
      const { describeLogRequest, describeLogResponse } = messages;
      const info = await story.call(
        follower,
        Op.DESCRIBE_LOG,
        describeLogRequest,
        request,
        describeLogResponse,
      );
      assert.is(info.committedEnd, nextOffset);
      await story.pass(0.3);
    }
    assert.ok(replicaOn(follower, LOG).committedEnd < nextOffset, 'it still lags');
  });
}

test('a write through a lagging node is answered within a second, and the next read there shows it', async () => {
  const { story, follower } = await lagging();
  const beganUs = story.scheduler.nowUs;
  const put = { log: LOG, name: 'reader', offset: 40, expected: NONE };
  await story.call(follower, Op.PUT_POSITION, messages.putPositionRequest, put, messages.putPositionResponse);
  assert.ok(story.scheduler.nowUs - beganUs < SECOND_US);
  const found = await fetchAt(story, follower, { from: From.POSITION, positionName: 'reader' });
  assert.is(found.startOffset, 40);
  assert.ok(replicaOn(follower, LOG).committedEnd < 40, 'it still lags');
});

test('requests for a log whose only node is gone name that node and the way out', async () => {
  const story = await new Story(3).start();
  await story.create(story.nodes[0], LOG, { replication: 1 });
  await story.pass(1);
  const lost = story.leaderOf(LOG);
  const other = story.nodes.find((node) => node !== lost);
  kill(lost);
  await story.pass(15);
  for (const ask of [() => fetchAt(story, other), () => story.produce(other, LOG, 'one')]) {
    const { code, message } = await refusal(story, ask());
    assert.is(code, ErrorCode.NO_LEADER);
    assert.match(message, `Start ${lost.name} again`);
    assert.match(message, `sidelog cluster recover ${LOG}`);
  }
  const deleting = story.call(
    other,
    Op.DELETE_LOG,
    messages.deleteLogRequest,
    { log: LOG },
    { read: () => null },
  );
  const { code, message, seconds } = await refusal(story, deleting);
  assert.is(code, ErrorCode.LOG_STOPPED);
  assert.match(message, `sidelog cluster recover ${LOG}`);
  assert.ok(seconds < 1);
  lost.start();
  await story.pass(5);
  await story.produce(other, LOG, 'it is still there');
});

test('an answer of the leader that is cut short leaves the outcome unknown', async () => {
  const { story, leader, follower } = await begin();
  await story.produce(follower, LOG, 'whole');
  const answer = leader.answer.bind(leader);
  for (const size of [3, 13, 20, 30]) {
    leader.answer = async (from, topic, question) => {
      const bytes = await answer(from, topic, question);
      return topic === Topic.FORWARD ? bytes.subarray(0, size) : bytes;
    };
    assert.is((await refusal(story, story.produce(follower, LOG, 'cut'))).code, ErrorCode.LEADERSHIP_LOST);
  }
});

test('a batch that only the leader finds too large is refused with the name of the leader', async () => {
  const { story, leader, follower } = await begin();
  Object.assign(follower.node.context, { maxBatchBytes: 1 << 20 });
  const { code, message } = await refusal(story, story.produce(follower, LOG, 'x'.repeat(66_000)));
  assert.is(code, ErrorCode.BATCH_TOO_LARGE);
  assert.match(message, new RegExp(`^${leader.name} leads this log .* --max-batch$`));
});

test('a cluster that has all the logs it may have names the setting', async () => {
  const { story, follower } = await begin(3, { logsMax: 2 });
  const { code, message } = await refusal(story, story.create(follower, 'third'));
  assert.is(code, ErrorCode.INVALID_ARGUMENT);
  assert.match(message, 'raise --max-logs');
});

test.run();
