// What an append that a node passes on may wait for, on simulated time. test/sim/saturation has the random loads.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { NONE } from '../../src/wire/limits.ts';
import { produceRequest, produceResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { CLAIM } from '../../src/wire/operations/groups.ts';
import { NO_NOTE } from '../../src/wire/streams/stream.ts';
import { groupCalls } from '../features/groups/calls.ts';
import { records } from '../replica/support.ts';
import { ADMIN } from '../sim/delivery/stage.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/passed-appends');
const LIMIT_BYTES = 50_000;
const LARGE = 'x'.repeat(60_000);
const WAITING = { maxRecords: 1, maxBytes: 0, waitMs: 300_000, leaseMs: 0 };

/** Three nodes. The first leads `default`, which has the group `mail`. */
async function settled(memoryLimitBytes = LIMIT_BYTES) {
  const story = await new Story(3, { memoryLimitBytes }, { hasGossip: true }).start();
  const [leader, follower, third] = story.nodes;
  await story.transfer('default', leader);
  await story.finish(groupCalls(leader.service.open(ADMIN), 'default', 'mail').create({}));
  await story.pass(1);
  return { story, leader, follower, third };
}

/** Creates logs with one replica until one is placed on the node. */
async function soleLogOf(story: Story, node): Promise<string> {
  for (let i = 0; ; i++) {
    await story.create(node, `sole-${i}`, { replication: 1 });
    await story.until(() => story.leaderOf(`sole-${i}`) !== undefined);
    if (story.leaderOf(`sole-${i}`) === node) return `sole-${i}`;
  }
}

async function secondsFor(story: Story, work: () => Promise<unknown>): Promise<number> {
  const beganUs = story.scheduler.nowUs;
  await work();
  return (story.scheduler.nowUs - beganUs) / 1e6;
}

/** Appends as HTTP does, without a connection that the node could pause. */
const appendTyped = (node, value: string, log = 'default') =>
  node.service.open(ADMIN).append({ log }, { batch: records(value), note: NO_NOTE, expectedOffset: NONE });

test('waiting claims do not keep the clients paused that would append their jobs', async () => {
  const { story, follower } = await settled(200);
  const link = await story.connect(follower);
  const claim = { log: 'default', group: 'mail', ...WAITING };
  link.deliver(() => {
    for (let i = 0; i < 10; i++) link.call(CLAIM.op, CLAIM.request, claim, CLAIM.response, () => {});
  });
  await story.pass(1);
  assert.ok((await secondsFor(story, () => story.produce(follower, 'default', 'job'))) < 1);
});

test('a steady stream of HTTP appends through a follower does not keep its other clients paused', async () => {
  const { story, follower } = await settled();
  let isWriting = true;
  const write = async () => {
    while (isWriting) await appendTyped(follower, LARGE);
  };
  const writers = [write()];
  await story.pass(0.0013);
  writers.push(write());
  await story.pass(0.1);
  const seconds = await secondsFor(story, () => story.produce(follower, 'default', 'small'));
  isWriting = false;
  await story.finish(Promise.all(writers));
  assert.ok(seconds < 0.1, `${seconds} s`);
  assert.is(follower.node.counters.memoryPauses, 0);
});

test('an append that waits at a leader whose disk hangs goes to the next leader, with a known outcome', async () => {
  const { story, leader, follower } = await settled();
  // No other node can lead this log, so its append keeps the gate closed.
  const local = await soleLogOf(story, leader);
  leader.delayDisk = ({ call }) => call === 'sync';
  appendTyped(leader, LARGE, local).catch(() => {});
  await story.until(() => leader.node.context.memory.holdsPeers);
  const appending = appendTyped(follower, 'passed');
  await story.until(() => leader.service.guests.queue.bytes > 0, 1);
  await story.finish(appending);
  assert.is.not(story.leaderOf('default'), leader);
  assert.is((await story.read(follower, 'default')).filter((record) => record.endsWith(':passed')).length, 1);
});

test('a restarted node passes appends on while it replays its replica, and its readers then see them', async () => {
  const { story, follower } = await settled();
  await story.produce(follower, 'default', 'before');
  const folder = `logs/${story.cluster.catalog!.named('default')!.uid}/`;
  kill(follower);
  // Each operation is too short for the disk to count as stuck.
  follower.delayDisk = ({ path }, proceed) => {
    if (!path.startsWith(folder)) return false;
    follower.process.later(400_000, proceed);
    return true;
  };
  follower.start();
  await story.until(() => follower.node?.directory.find('default')?.here?.changing != null);
  await story.produce(follower, 'default', 'native');
  await story.finish(appendTyped(follower, 'typed'));
  assert.is(replicaOn(follower, 'default'), null);
  const reading = follower.service.open(ADMIN).describe({ log: 'default' });
  follower.delayDisk = null;
  assert.is((await story.finish(reading)).committedEnd, 3);
  assert.equal(await story.read(follower, 'default'), ['0:before', '1:native', '2:typed']);
});

test('the status reports a node whose clients stay paused, and no longer once they resume', async () => {
  const { story, leader, follower, third } = await settled();
  const delayed = [];
  for (const node of [leader, third])
    node.delayDisk = ({ call }, proceed) => call === 'sync' && delayed.push(proceed) > 0;
  const problem = async () =>
    (await story.finish(partOf(follower).status())).nodes.find(({ node }) => node === follower.name).problem;
  const link = await story.connect(follower);
  const request = {
    log: 'default',
    flags: 0,
    timeoutMs: 0,
    expectedOffset: NONE,
    fence: 0,
    batch: records(LARGE),
  };
  link.deliver(() => link.call(Op.PRODUCE, produceRequest, request, produceResponse, () => {}));
  await story.pass(5);
  assert.is(await problem(), '');
  await story.pass(7);
  assert.match(
    await problem(),
    /^its clients have been paused for 1\d s, because their appends wait for other nodes/,
  );
  for (const node of [leader, third]) node.delayDisk = null;
  for (const proceed of delayed) proceed();
  await story.pass(1);
  assert.is(await problem(), '');
});

test.run();
