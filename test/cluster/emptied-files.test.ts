// Segment files that were cut to zero bytes, and folders that were removed while their node was running.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FIRST_GENERATION } from '../../src/replica/catch-up/staging.ts';
import { trimRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { records, World } from '../replica/support.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, replicaOn, Story } from '../sim/story.ts';
import { assertRecovers, filesIn, LOG, poll, written } from './corruption.ts';
import { assertHasAllBut, recoverIfAdvised, start, stoppedCluster } from './segments.ts';

const test = suite('cluster/emptied-files');

const hasRecord = (node: SimNode, uid: string, text: string): boolean =>
  filesIn(node, `logs/${uid}/`).some(
    (path) => path.endsWith('.seg') && node.disk.contents(path).includes(text),
  );

for (const size of [0, 300]) {
  test(`replicas that each have another segment of ${size} bytes repair each other`, async () => {
    const { story, segments } = await stoppedCluster();
    for (const [i, node] of story.nodes.entries()) node.disk.cutShort(segments[i]!, size);
    await start(story);
    await recoverIfAdvised(story);
    await story.pass(5);
    await assertHasAllBut(story, story.nodes, []);
  });
}

for (const [what, folder] of [
  ['folder', ''],
  ['generation folder', `/${FIRST_GENERATION}`],
]) {
  test(`two idle replicas get their removed ${what} back, and then survive without the third`, async () => {
    const cluster = await written(3, { large: true });
    const { story, uid, values } = cluster;
    const [third, ...damaged] = story.nodes;
    for (const node of damaged) node.disk.vanish(`logs/${uid}${folder}`);
    const isComplete = (node: SimNode): boolean =>
      [values[0]!, values.at(-1)!].every((one) => hasRecord(node, uid, one));
    await poll(story, () => damaged.every(isComplete));
    await story.pass(3);
    kill(...story.nodes);
    third!.disk.vanish(`logs/${uid}`);
    for (const node of story.nodes) node.start();
    await assertRecovers(cluster, third!);
  });
}

test('a trimmed replica gets its snapshot and its empty newest segment back', async () => {
  const { story, uid } = await written(3, { large: true });
  const leader = story.leaderOf(LOG)!;
  const node = story.nodes.find((one) => one !== leader)!;
  await story.call(leader, Op.TRIM, trimRequest, { log: LOG, offset: 19 }, { read: () => null });
  await poll(story, () => replicaOn(node, LOG)!.log.firstIndex > 1);
  await story.pass(5);
  node.disk.vanish(`logs/${uid}`);
  await story.pass(25);
  const { replicaId } = replicaOn(node, LOG)!.descriptor;
  kill(node);
  await start(story, [node]);
  assert.is(replicaOn(node, LOG)!.descriptor.replicaId, replicaId);
  assert.is(node.node!.counters.snapshotsInstalled, 0);
});

test('a single node restores an open log whose folder was removed', async () => {
  const world = await World.start();
  await (await world.connect()).produce('default', records('kept'));
  world.disk.vanish(world.node.replicas.slots()[0]!.directory);
  await world.advance(30_000);
  const next = await world.crash();
  assert.is((await (await next.connect()).produce('default', records('next'))).code, 'OK');
  assert.is(next.node.replicas.slots()[0]!.replica!.committedEnd, 2);
});

test('a closed follower whose folder was removed is replaced', async () => {
  const story = await new Story(3, { openLogsMax: 1, unusedMs: 2000 }).start();
  const uid = (await story.create(story.nodes[0]!, LOG)).logUid.toString('hex');
  await story.produce(story.leaderOf(LOG)!, LOG, 'the first record');
  await story.pass(30);
  const follower = story.nodes.find((node) => replicaOn(node, LOG) === null)!;
  follower.disk.vanish(`logs/${uid}`);
  await poll(story, () => hasRecord(follower, uid, 'the first record'), 60);
});

test.run();
