// Single partial failures on simulated time. The random combinations are in test/sim/partial.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { stoppedLogs } from '../../src/monitor/local-logs.ts';
import { fetchRequest, fetchResponse } from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { valuesOf } from '../replica/support.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/partial-failures');

/** Three nodes. The first leads `default` and `idle`. */
async function settled() {
  const story = await new Story(3, {}, { hasGossip: true }).start();
  const [first] = story.nodes;
  await story.create(first, 'idle');
  for (const log of ['default', 'idle']) await story.transfer(log, first);
  await story.produce(first, 'default', 'a');
  await story.pass(1);
  return story;
}

/** Returns the function that ends the stall. */
function hang(node, calls = ['sync', 'syncDirectory']) {
  const waiting = [];
  node.delayDisk = ({ call }, proceed) => calls.includes(call) && waiting.push(proceed) > 0;
  return () => {
    node.delayDisk = null;
    for (const proceed of waiting) proceed();
  };
}

const tryAppend = (story, node, log, value) => story.produce(node, log, value).catch(() => null);
const followerOfAll = (story) => story.nodes.slice(1).find((node) => node !== story.leaderOf('$cluster'));
const secondsOf = (story) => story.scheduler.nowUs / 1e6;

test('a hung leader passes on its busy and idle logs, and is unready from 15 s until a minute after', async () => {
  const story = await settled();
  const [first, second] = story.nodes;
  const resume = hang(first);
  const began = secondsOf(story);
  await tryAppend(story, second, 'default', 'b');
  await story.produce(second, 'default', 'c');
  await story.produce(second, 'idle', 'x');
  assert.ok(secondsOf(story) - began < 5, `appends resumed after ${secondsOf(story) - began} s`);
  await story.pass(began + 14 - secondsOf(story));
  assert.is(partOf(first).notReady, null);
  const status = await story.finish(partOf(second).status());
  assert.match(status.nodes.find(({ node }) => node === 'n1').problem, /its disk is stalled: "sync" on logs/);
  await story.pass(2);
  assert.match(partOf(first).notReady, 'its disk is stalled');
  const { logs } = await story.finish(partOf(second).status());
  assert.equal(new Set(logs.map(({ copies }) => copies)), new Set([2]));
  await story.produce(first, 'default', 'd');
  resume();
  await story.pass(55);
  assert.match(partOf(first).notReady, 'not for a full minute');
  await story.pass(7);
  assert.ok((await story.finish(partOf(second).status())).isWell);
  assert.equal(await story.read(first, 'default'), ['0:a', '1:b', '2:c', '3:d']);
});

test('a slow leader passes on its log although the other disks have stalled within the last minute', async () => {
  const story = await settled();
  const [first, second] = story.nodes;
  const resumers = story.nodes.map((node) => hang(node));
  await tryAppend(story, second, 'default', 'b');
  await story.pass(5);
  for (const resume of resumers) resume();
  await story.pass(10);
  assert.is(story.leaderOf('default'), first);
  first.delayDisk = ({ call }, proceed) => {
    if (call === 'sync') story.scheduler.after(7e6, proceed);
    return call === 'sync';
  };
  const began = secondsOf(story);
  while (story.leaderOf('default') === first && secondsOf(story) - began < 20) {
    void tryAppend(story, second, 'default', 'c');
    await story.pass(1);
  }
  assert.ok(secondsOf(story) - began < 15, `the lead moved after ${secondsOf(story) - began} s`);
});

test('a reader that waits at a hung follower is told to retry, and then gets the records', async () => {
  const story = await settled();
  const [first, second] = story.nodes;
  hang(second);
  const limits = { positionName: '', minBytes: 1, maxBytes: 1 << 20, maxWaitMs: 30_000 };
  const request = { log: 'default', from: From.OFFSET, flags: 0, value: 1, ...limits };
  const link = await story.connect(second);
  let outcome = null;
  link.deliver(() => link.call(Op.FETCH, fetchRequest, request, fetchResponse, (ended) => (outcome = ended)));
  await story.produce(first, 'default', 'b');
  await story.until(() => outcome !== null, 5);
  assert.ok(outcome.retriable);
  const { batches } = await story.call(second, Op.FETCH, fetchRequest, request, fetchResponse);
  assert.equal(valuesOf(batches), ['1:b']);
});

test('records that wait for a hung disk do not keep a former leader from reading its clients', async () => {
  const story = await new Story(3, { memoryLimitBytes: 50_000 }).start();
  const [first] = story.nodes;
  await story.transfer('default', first);
  hang(first);
  await tryAppend(story, first, 'default', 'x'.repeat(60_000));
  assert.is(first.node.counters.memoryPauses, 1);
  assert.is((await story.produce(first, 'default', 'b')).baseOffset, 1);
});

test('a hung leader keeps a log, and stays ready, if the other voters are no majority', async () => {
  const story = await settled();
  const [first, second, third] = story.nodes;
  kill(third);
  await story.pass(5);
  const { term } = replicaOn(second, 'default').group.core;
  hang(first);
  await tryAppend(story, first, 'default', 'b');
  await story.pass(5);
  assert.is(replicaOn(second, 'default').group.core.term, term);
  assert.is(partOf(first).notReady, null);
  const { logs } = await story.finish(partOf(second).status());
  assert.is(logs.find(({ name }) => name === 'default').isServed, false);
});

test('a hung leader steps down if its only heir needs entries that the leader cannot read', async () => {
  const story = await new Story(3, { cacheBytes: 1024 }, { hasGossip: true }).start();
  const [first, second, third] = story.nodes;
  await story.transfer('default', first);
  story.cutOff(third);
  for (let i = 0; i < 20; i++) await story.produce(first, 'default', 'x'.repeat(60_000));
  // The second node has every entry, but is no heir while its disk is nearly full.
  second.disk.totalBytes = second.disk.usedBytes + 60_000;
  await story.pass(2);
  hang(first, ['sync', 'syncDirectory', 'read']);
  story.network.heal();
  void tryAppend(story, first, 'default', 'last');
  await story.until(() => story.leaderOf('default') !== first, 20);
});

test('a node that stops does not hand its logs to a voter with a hung disk', async () => {
  const story = await settled();
  const [first] = story.nodes;
  const { core } = replicaOn(first, 'idle').group;
  // Of two equal logs, Raft alone would choose the first.
  const [hung, healthy] = core.peers.map((peer) => story.nodes.find(({ nodeId }) => nodeId === peer.nodeId));
  hang(hung);
  await story.produce(first, 'default', 'b');
  await story.pass(4);
  partOf(first).leads.handOver();
  await story.until(() => story.leaderOf('idle') === healthy, 0.5);
});

test('new logs with one replica avoid a node with a hung disk', async () => {
  const story = await settled();
  const [first] = story.nodes;
  hang(followerOfAll(story));
  await story.produce(first, 'default', 'b');
  await story.pass(4);
  const began = secondsOf(story);
  for (const log of ['x', 'y', 'z']) await story.create(first, log, { replication: 1 });
  assert.ok(secondsOf(story) - began < 3);
});

test('one failed sync leaves a node ready, and it serves new logs although its catalog has stopped', async () => {
  const story = await settled();
  const [first] = story.nodes;
  const second = followerOfAll(story);
  second.disk.failNext('sync', 'EIO', new RegExp(story.cluster.catalog.logUid));
  await story.create(first, 'x');
  await story.pass(70);
  assert.is(partOf(second).own.replica.group.core.serving, 'stopped');
  assert.is(partOf(second).notReady, null);
  const { logs } = await story.finish(partOf(first).status());
  assert.match(logs.find(({ name }) => name === '$cluster').problem, 'restart sidelog');
  assert.match(stoppedLogs(second.node)[0]?.reason ?? '', 'restart sidelog');
  await story.create(first, 'y');
  await story.produce(second, 'y', 'a');
});

test('a broken path moves leaders', async () => {
  const story = await settled();
  const [first, second, third] = story.nodes;
  story.network.blockPort(second.name, first.name);
  await story.pass(15);
  assert.is(story.leaderOf('default').name, third.name);
  assert.match(partOf(first).notes[0], 'the network path between this node and n2 is broken');
});

test('a node that returns after a long pause is not mistaken for a broken path', async () => {
  const story = await settled();
  const [first, second] = story.nodes;
  second.pause(false);
  await story.pass(20);
  // It reaches the leader two seconds later than the third node.
  story.network.partition([first.name], [second.name], 'both');
  second.resume();
  await story.pass(2);
  story.network.heal();
  await story.pass(10);
  assert.is(story.leaderOf('default'), first);
});

test.run();
