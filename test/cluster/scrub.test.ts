// The scrubber and the local repairs in a cluster.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLUSTER_LOG } from '../../src/catalog/types.ts';
import { LogFiles } from '../../src/node/logs/files.ts';
import { trimRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, replicaOn, Story } from '../sim/story.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { assertRecovers, filesIn, LOG, poll, restart, written } from './corruption.ts';

const test = suite('cluster/scrub');

const pathsOf = (node: SimNode, uid: string, pattern: RegExp): string[] =>
  filesIn(node, `logs/${uid}/`)
    .filter((path) => pattern.test(path))
    .sort();

test('three replicas with one bad head each elect a leader, and need no new copy', async () => {
  const cluster = await written(3, { large: true });
  const { story, uid } = cluster;
  kill(...story.nodes);
  for (const [i, node] of story.nodes.entries()) {
    const [sealed, newest] = pathsOf(node, uid, /\.seg$/);
    if (i === 0) node.disk.zeroBlock(sealed!, 0);
    else node.disk.corrupt(i === 1 ? sealed! : newest!, 50);
    node.start();
  }
  await assertRecovers(cluster, story.nodes[0]!);
  for (const { node } of story.nodes) assert.is(node!.counters.snapshotsInstalled, 0);
});

test('a closed follower stays closed while it is intact, and is repaired when it is damaged', async () => {
  const story = await new Story(3, { openLogsMax: 1, unusedMs: 2000 }).start();
  const uid = Buffer.from((await story.create(story.nodes[0]!, LOG)).logUid).toString('hex');
  await story.produce(story.leaderOf(LOG)!, LOG, 'the first record');
  await story.pass(30);
  const follower = story.nodes.find((node) => replicaOn(node, LOG) === null)!;
  const { counters, scrub } = follower.node!;
  const { logsOpened } = counters;
  await story.pass(30);
  assert.ok(scrub.hasCompleted && scrub.ageMs < 15_000);
  assert.is(counters.logsOpened, logsOpened);
  const [path] = pathsOf(follower, uid, /\.seg$/);
  follower.disk.corrupt(path!, follower.disk.contents(path!).indexOf('the first record'));
  await poll(story, () => counters.repairs === 1);
  assert.ok(follower.disk.contents(path!).includes('the first record'));
});

for (const log of [LOG, CLUSTER_LOG]) {
  test(`a replica of ${log} whose log.json is unreadable at startup is replaced`, async () => {
    const cluster = await written(3);
    const { story } = cluster;
    const node = story.nodes[1]!;
    const { uid } = story.cluster.catalog!.named(log)!;
    await restart(story, node, () => node.disk.makeUnreadable(`logs/${uid}/log.json`, 0));
    await assertRecovers(cluster, node);
  });
}

test('a replica whose only segment is unreadable from its first block to its last is replaced', async () => {
  const cluster = await written(3);
  const node = cluster.story.nodes[1]!;
  await restart(cluster.story, node, () => {
    for (const block of [0, 1]) node.disk.makeUnreadable(pathsOf(node, cluster.uid, /\.seg$/)[0]!, block);
  });
  await assertRecovers(cluster, node);
});

test('a trimmed replica whose snapshots are unreadable at startup is replaced', async () => {
  const { story, uid } = await written(3, { large: true });
  const node = story.nodes[1]!;
  await story.produce(node, LOG, 'kept');
  await story.call(node, Op.TRIM, trimRequest, { log: LOG, offset: 19 }, { read: () => null });
  await poll(story, () => replicaOn(node, LOG)!.log.firstIndex > 1);
  const { replicaId } = replicaOn(node, LOG)!.descriptor;
  await restart(story, node, () => {
    for (const path of pathsOf(node, uid, /snapshot-/)) node.disk.makeUnreadable(path, 0);
  });
  await poll(story, () => (replicaOn(node, LOG)?.descriptor.replicaId ?? 0) > replicaId);
  await poll(story, () => story.cluster.unfinished() === '');
  assert.equal(await story.read(node, LOG), ['19:kept']);
});

test('an unreadable log.json counts as corrupt only if the volume accepts writes', async () => {
  const disk = new SimDisk();
  const files = new LogFiles(disk);
  await disk.makeDirectory('log');
  const file = await disk.open('log/log.json', 'create');
  await file.write(Buffer.from('{}'), 0, 2, 0);
  await file.close();
  disk.makeUnreadable('log/log.json', 0);
  const found = await files.reread({ folder: 'log', uid: '' });
  assert.is((await files.examine(found)).isCorrupt, true);
  disk.fail(({ call }) => (call === 'sync' ? 'EIO' : null));
  assert.is((await files.examine(found)).isCorrupt, false);
});

test.run();
