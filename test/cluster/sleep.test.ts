// Followers of idle logs are closed when too many logs are open, and are there again when they are needed.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { deleteLogRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/sleep');

async function asleep(): Promise<{ story: Story; leader: SimNode; follower: SimNode }> {
  const story = await new Story(3, { openLogsMax: 1 }).start();
  const leader = story.leaderOf('default')!;
  await story.produce(leader, 'default', 'a');
  const followers = story.nodes.filter((node) => node !== leader);
  await story.until(() => followers.every((node) => replicaOn(node, 'default') === null));
  await story.pass(1);
  return { story, leader, follower: followers[0]! };
}

test('closed followers stay closed, count as copies, and know the leader', async () => {
  const { story, leader, follower } = await asleep();
  const sight = () => [follower.node!.counters.logsOpened, replicaOn(leader, 'default')!.group.term];
  const before = sight();
  await story.pass(60);
  assert.equal((await story.finish(partOf(follower).status())).logs.map(({ copies }) => copies), [3, 3]);
  const { directory } = follower.node!;
  assert.is(directory.cluster!.rolesOf(directory.find('default')!).leader, leader.name);
  assert.is(partOf(follower).notReady, null);
  assert.equal(sight(), before);
});

test('a closed follower stays closed while the other follower is down', async () => {
  const { story, leader, follower } = await asleep();
  kill(story.nodes.find((node) => node !== leader && node !== follower)!);
  await story.pass(10);
  const { counters } = follower.node!;
  const before = counters.logsOpened;
  await story.pass(30);
  assert.is(counters.logsOpened, before);
});

for (const through of ['leader', 'follower'] as const) {
  test(`a write through the ${through} waits for no heartbeat and no election`, async () => {
    const { story, ...nodes } = await asleep();
    const { term } = replicaOn(nodes.leader, 'default')!.group;
    const beganUs = story.scheduler.nowUs;
    assert.is((await story.produce(nodes[through], 'default', 'b')).term, term);
    assert.ok(story.scheduler.nowUs - beganUs < 80_000);
  });
}

test('a read at a closed follower has every record', async () => {
  const { story, follower } = await asleep();
  assert.equal(await story.read(follower, 'default'), ['0:a']);
});

for (const fate of ['killed', 'cut off'] as const) {
  test(`closed followers elect one of them when the leader is ${fate}`, async () => {
    const { story, leader, follower } = await asleep();
    const { term } = replicaOn(leader, 'default')!.group;
    if (fate === 'killed') kill(leader);
    else story.cutOff(leader);
    await story.until(() => (replicaOn(follower, 'default')?.group.term ?? 0) > term, fate === 'killed' ? 0.5 : 2);
    // A split vote costs another election timeout.
    await story.until(() => (story.leaderOf('default') ?? leader) !== leader, 5);
    await story.produce(follower, 'default', 'b');
    assert.equal(await story.read(follower, 'default'), ['0:a', '1:b']);
  });
}

test('a log is deleted while its followers are closed', async () => {
  const { story, follower } = await asleep();
  const { uid } = story.cluster.catalog!.named('default')!;
  await story.call(follower, Op.DELETE_LOG, deleteLogRequest, { log: 'default' }, { read: () => null });
  await story.until(() => story.nodes.every(({ node }) => node!.replicas.trash.get(uid) !== null));
});

test('a closed log of one copy is well', async () => {
  const { story, leader } = await asleep();
  await story.create(leader, 'single', { replication: 1 });
  await story.until(() => story.nodes.every((node) => replicaOn(node, 'single') === null));
  assert.equal((await story.finish(partOf(leader).status())).logs.map(({ problem }) => problem), ['', '', '']);
});

test.run();
