// `sidelog cluster recover` checks and repairs its source before it sets the other replicas aside.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { trimRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';
import { filesIn, LOG, poll } from './corruption.ts';

const test = suite('cluster/recover-source');

const VALUES = Array.from({ length: 13 }, (_, i) => `<record ${i}>`);
const PER_SEGMENT = 3;

interface Scene {
  readonly story: Story;
  /** The only node with the last record. The ends of the other two replicas are unknown. */
  readonly source: SimNode;
  readonly segments: readonly string[];
}

/** No node is running when this resolves. */
async function lostMajority(logStart = 0): Promise<Scene> {
  const story = await new Story(3).start();
  const [first, second, source] = story.nodes as [SimNode, SimNode, SimNode];
  const uid = (await story.create(first, LOG)).logUid.toString('hex');
  await story.transfer(LOG, source);
  const logs = story.nodes.map((node) => replicaOn(node, LOG)!.log);
  for (const [offset, value] of VALUES.entries()) {
    if (offset > 0 && offset % PER_SEGMENT === 0) for (const log of logs) log.completeSegment();
    await story.produce(source, LOG, value);
    await story.pass(0.1);
    if (logStart === 0 || offset !== VALUES.length - 2) continue;
    await story.call(source, Op.TRIM, trimRequest, { log: LOG, offset: logStart }, { read: () => null });
    await poll(story, () => logs.every(({ firstOffset }) => firstOffset === logStart));
  }
  kill(...story.nodes);
  const segments = filesIn(source, `logs/${uid}`)
    .filter((path) => path.endsWith('.seg'))
    .sort();
  for (const { disk } of [first, second]) for (const block of [0, 1]) disk.zeroBlock(segments.at(-1)!, block);
  return { story, source, segments };
}

function flip({ disk }: SimNode, segments: readonly string[], offset: number): void {
  const path = segments[Math.floor(offset / PER_SEGMENT)]!;
  disk.corrupt(path, disk.contents(path).indexOf(VALUES[offset]!));
}

async function start(story: Story): Promise<void> {
  for (const node of story.nodes) node.start();
  await story.pass(8);
}

async function assertRecoversAll({ story }: Scene, logStart = 0): Promise<void> {
  await story.finish(partOf(story.nodes[0]!).directory.cluster.recover(LOG));
  await poll(story, () => story.cluster.unfinished() === '');
  const expected = VALUES.map((value, offset) => `${offset}:${value}`).slice(logStart);
  for (const node of story.nodes) assert.equal(await story.read(node, LOG), expected);
}

test('damaged records that nobody has read are repaired from lost replicas', async () => {
  const scene = await lostMajority();
  await start(scene.story);
  for (const offset of [1, 7]) flip(scene.source, scene.segments, offset);
  await assertRecoversAll(scene);
});

test('a segment that is deleted while the source runs is repaired', async () => {
  const scene = await lostMajority();
  await start(scene.story);
  scene.source.disk.vanish(scene.segments[1]!);
  await assertRecoversAll(scene);
});

for (const logStart of [0, PER_SEGMENT]) {
  test(`the oldest segment of a log that starts at offset ${logStart} is repaired`, async () => {
    const scene = await lostMajority(logStart);
    scene.source.disk.vanish(scene.segments[0]!);
    await start(scene.story);
    await assertRecoversAll(scene, logStart);
  });
}

test('the preview names a record without a good copy, and later damage is still repaired', async () => {
  const { story, source, segments } = await lostMajority();
  await start(story);
  for (const node of story.nodes) flip(node, segments, 1);
  flip(source, segments, 7);
  const { directory, own } = partOf(story.nodes[0]!);
  const { uid } = own.catalog.named(LOG)!;
  const { isChecked, losses } = await story.finish(directory.cluster.recovery.preview(LOG));
  assert.ok(isChecked);
  assert.match(losses.join(), 'offsets 1..1');
  assert.match(losses[0]!, /^records: /);
  assert.not.match(losses.join(), 'offsets 7');
  assert.is(own.catalog.named(LOG)!.uid, uid);
  await story.finish(directory.cluster.recover(LOG));
  await story.call(source, Op.TRIM, trimRequest, { log: LOG, offset: 2 }, { read: () => null });
  assert.is((await story.read(source, LOG)).length, VALUES.length - 2);
});

test.run();
