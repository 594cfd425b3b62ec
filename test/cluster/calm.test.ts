// What is slow is not dead: simulated nodes keep their leader and their records through stalls, delay and load.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { WINDOW_SIZE } from '../../src/peers/lane.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { partOf, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/calm');

const DELAY = { delayMinUs: 190_000, delayMaxUs: 210_000 };

const termOf = (story: Story): number => Math.max(...story.nodes.map((node) => replicaOn(node, 'default')!.group.core.term));

/** Three nodes. A lead that an operator has placed is not moved to spread the load. */
async function settled() {
  const story = await new Story(3).start();
  const leader = story.nodes.find((node) => node !== story.leaderOf('default'))!;
  await story.transfer('default', leader);
  await story.produce(leader, 'default', 'a');
  await story.pass(1);
  return { story, leader, follower: story.nodes.find((node) => node !== leader)!, term: termOf(story) };
}

async function stall(story: Story, node: SimNode, seconds: number): Promise<void> {
  node.pause(false);
  await story.pass(seconds);
  node.resume();
  await story.pass(2);
}

test('a stall of 1 s on a follower or 300 ms on the leader is no election, in a busy log or an idle one', async () => {
  const { story, leader, follower, term } = await settled();
  for (let round = 0; round < 5; round++) {
    for (const [node, seconds] of [[follower, 1], [leader, 0.3]] as const) {
      await story.produce(leader, 'default', 'x');
      await story.pass(round * 0.13);
      await stall(story, node, seconds);
    }
  }
  assert.is(termOf(story), term);
});

for (const [kind, restSeconds] of [['busy', 0.06], ['idle', 2]] as const) {
  test(`a host on which all nodes stand still for 2 s has no election afterwards: ${kind} log`, async () => {
    const { story, leader, term } = await settled();
    await story.produce(leader, 'default', 'x');
    await story.pass(restSeconds);
    for (const node of story.nodes) node.pause(false);
    await story.pass(2);
    for (const node of story.nodes) node.resume();
    await story.pass(2);
    assert.is(termOf(story), term);
  });
}

test('a longer stall of the leader costs one change of leader and no record', async () => {
  const { story, leader, term } = await settled();
  await stall(story, leader, 3);
  await story.produce(leader, 'default', 'b');
  assert.is(termOf(story), term + 1);
  assert.equal(await story.read(leader, 'default'), ['0:a', '1:b']);
});

test('entries that fill their connections for seconds are no election', async () => {
  const { story, leader, term } = await settled();
  Object.assign(story.network.options, { bytesPerUs: 0.03 });
  for (let i = 0; i < 3; i++) await story.produce(leader, 'default', 'x'.repeat(60_000));
  assert.is(termOf(story), term);
});

test('with 200 ms of delay and one disk 100 times slower, the leader stays and each record is there once', async () => {
  const { story, leader, follower, term } = await settled();
  Object.assign(story.network.options, DELAY);
  leader.pace.slowness = 100;
  for (const value of 'bcd') await story.produce(follower, 'default', value);
  await story.pass(2);
  for (const node of story.nodes) assert.equal(await story.read(node, 'default'), ['0:a', '1:b', '2:c', '3:d']);
  assert.is(termOf(story), term);
});

test('a follower of many logs whose disk is slow holds no more than its limit and one window, and nobody waits for it', async () => {
  const memoryLimitBytes = 1 << 20;
  const story = await new Story(3, { memoryLimitBytes }).start();
  const [leader, slow] = story.nodes as [SimNode, SimNode];
  for (let i = 0; i < 10; i++) {
    await story.create(leader, `log-${i}`);
    await story.transfer(`log-${i}`, leader);
  }
  await story.pass(3);
  slow.pace.slowness = 20_000;
  let mostBytes = 0;
  for (let i = 0; i < 500; i++) {
    await story.produce(leader, `log-${i % 10}`, 'x'.repeat(60_000));
    mostBytes = Math.max(mostBytes, slow.node!.followedBytes);
    assert.ok(mostBytes > 0, 'a log counts as soon as it wakes');
  }
  assert.ok(mostBytes > memoryLimitBytes && mostBytes < WINDOW_SIZE + 4 * memoryLimitBytes, `${mostBytes} bytes`);
  const beganUs = story.scheduler.nowUs;
  await story.produce(slow, 'log-0', 'passed on');
  assert.ok(story.scheduler.nowUs - beganUs < 1_000_000);
  slow.pace.slowness = 1;
  await story.until(() => replicaOn(slow, 'log-0')!.committedEnd === 51);
});

test('with 200 ms of delay an idle log keeps its leader, while another one of that node wakes and sleeps', async () => {
  const { story, leader, term } = await settled();
  await story.create(leader, 'other');
  await story.pass(1);
  await story.transfer('other', leader);
  Object.assign(story.network.options, DELAY);
  for (let round = 0; round < 12; round++) {
    await story.produce(leader, 'other', 'x');
    await story.pass(round * 0.07);
  }
  assert.is(termOf(story), term);
});

test('a node that stops hands over many leads over a slow network, and does not wait long when nobody takes them', async () => {
  const { story, leader, follower } = await settled();
  for (let i = 0; i < 90; i++) await story.create(leader, `log-${i}`);
  Object.assign(story.network.options, { delayMinUs: 100_000, delayMaxUs: 110_000 });
  const handOver = async (node: SimNode): Promise<number> => {
    while (!partOf(node).leads.handOver()) await story.pass(0.005);
    return node.node!.replicas.slots().filter(({ replica }) => replica!.group.office === 'leading').length;
  };
  for (const node of story.nodes) if (node !== follower) assert.is(await handOver(node), 0);
  story.cutOff(follower);
  const beganUs = story.scheduler.nowUs;
  await handOver(follower);
  assert.ok(story.scheduler.nowUs - beganUs < 2_500_000);
});

test.run();
