// A trim to the end of a log deletes the records' files on followers too, although only the leader can write entries.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { trimRequest, trimResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/erased');
const LOG = 'cards';
const COUNT = 3;

async function filled(): Promise<{ story: Story; leader: SimNode; follower: SimNode }> {
  const story = await new Story(3).start();
  const [leader, follower] = story.nodes as [SimNode, SimNode];
  await story.create(leader, LOG);
  await story.transfer(LOG, leader);
  for (let i = 0; i < COUNT; i++) await story.produce(leader, LOG, `card-${i}`);
  await story.pass(5);
  return { story, leader, follower };
}

async function trimAll(story: Story, leader: SimNode): Promise<void> {
  await story.call(leader, Op.TRIM, trimRequest, { log: LOG, offset: COUNT }, trimResponse);
}

/** Also checks that the followers stop asking for entries afterwards. */
async function expectErased(story: Story, leader: SimNode): Promise<void> {
  await story.pass(15);
  const firstStoredOffsets = story.nodes.map((node) => replicaOn(node, LOG)!.log.firstOffset);
  assert.equal(firstStoredOffsets, [COUNT, COUNT, COUNT]);
  const { lastIndex } = replicaOn(leader, LOG)!.log;
  await story.pass(120);
  assert.is(replicaOn(leader, LOG)!.log.lastIndex, lastIndex);
}

test('every replica deletes the records of a log that gets no further append', async () => {
  const { story, leader } = await filled();
  await trimAll(story, leader);
  await expectErased(story, leader);
});

test('a follower that was down during the trim deletes the records when it returns', async () => {
  const { story, leader, follower } = await filled();
  kill(follower);
  await trimAll(story, leader);
  await story.pass(20);
  follower.start();
  await expectErased(story, leader);
});

test('a follower that gets the trim together with a later record keeps only that record', async () => {
  const { story, leader, follower } = await filled();
  story.network.clog(leader.name, follower.name, 200_000);
  await trimAll(story, leader);
  await story.produce(leader, LOG, 'kept');
  await expectErased(story, leader);
  assert.equal(await story.read(follower, LOG), [`${COUNT}:kept`]);
});

test.run();
