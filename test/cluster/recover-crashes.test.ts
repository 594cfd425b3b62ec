// The recovery of lost replicas on simulated nodes: power cuts while it runs, and nodes that miss it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { listSetAside } from '../../src/replica/catch-up/set-aside.ts';
import { recoverLogRequest, recoverLogResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/recover-crashes');

const LOG = 'orders';
const VALUES = ['a', 'b', 'c', 'd'];
const RECORDS = VALUES.map((value, offset) => `${offset}:${value}`);
const STEP_SECONDS = 0.008;

interface Damaged {
  readonly story: Story;
  readonly uid: string;
}

/** The ends of the first two replicas are unknown, and the third lacks two records. No node is running. */
async function damagedLog(): Promise<Damaged> {
  const story = await new Story(3).start();
  const [first, second, third] = story.nodes as [SimNode, SimNode, SimNode];
  const uid = (await story.create(first, LOG)).logUid.toString('hex');
  await story.transfer(LOG, first);
  for (const value of VALUES.slice(0, 2)) await story.produce(first, LOG, value);
  kill(third);
  for (const value of VALUES.slice(2)) await story.produce(first, LOG, value);
  const segment = `${replicaOn(first, LOG)!.log.directory}/${'1'.padStart(20, '0')}.seg`;
  kill(first, second);
  for (const { disk } of [first, second]) disk.zeroBlock(segment, 0);
  return { story, uid };
}

async function start(story: Story, nodes: readonly SimNode[]): Promise<void> {
  for (const node of nodes) node.start();
  await story.pass(8);
}

function recover(story: Story): Promise<{ logUid: string }> {
  return story.call(story.nodes[0]!, Op.RECOVER_LOG, recoverLogRequest, { log: LOG }, recoverLogResponse);
}

async function setAsideCounts(story: Story): Promise<number[]> {
  const lists = await story.finish(Promise.all(story.nodes.map(({ disk }) => listSetAside(disk))));
  return lists.map(({ length }) => length);
}

test('a power cut of all nodes at any moment of a recovery loses no record and no replica', async () => {
  for (let step = 0, isDone = false; !isDone; step++) {
    const { story, uid } = await damagedLog();
    await start(story, story.nodes);
    const { directory, own } = partOf(story.nodes[0]!);
    directory.cluster.recover(LOG).catch(() => {});
    await story.until(() => own.catalog.named(LOG)!.uid !== uid);
    await story.pass(step * STEP_SECONDS);
    isDone = own.catalog.named(LOG)!.phase === 'live';
    for (const node of story.nodes) node.crash({ mode: 'power' });
    await story.start();
    for (const node of story.nodes) assert.equal(await story.read(node, LOG), RECORDS, `step ${step}`);
    assert.equal((await setAsideCounts(story)).sort(), [0, 1, 1], `step ${step}`);
  }
});

test('a node that was down during the recovery stays a member, and sets its replica aside', async () => {
  const { story } = await damagedLog();
  const [first, second, third] = story.nodes as [SimNode, SimNode, SimNode];
  await start(story, [first, third]);
  const { logs } = await story.finish(partOf(first).status());
  const { remedy } = logs.find(({ name }) => name === LOG)!;
  assert.is(remedy, 'bring n2 back; if that is impossible: sidelog cluster recover orders');
  await recover(story);
  await story.start();
  assert.equal(await story.read(second, LOG), RECORDS);
  assert.equal(await setAsideCounts(story), [0, 1, 1]);
});

test('below active version 8 the recovery is refused, and changes nothing', async () => {
  const { story, uid } = await damagedLog();
  await start(story, story.nodes);
  const { catalog } = partOf(story.nodes[0]!).own;
  catalog.activeVersion = 7;
  assert.match(String(await recover(story).catch(String)), /needs active version 8.*upgrade finalize/);
  assert.is(catalog.named(LOG)!.uid, uid);
});

test.run();
