// Whole nodes and backups notice a missing newest segment, and do not report one that exists.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { copyLog } from '../../src/node/backup/log-copy.ts';
import { LogFiles } from '../../src/node/logs/files.ts';
import { whyNeeded } from '../../src/node/write-journal/needs.ts';
import { sized, World } from '../replica/support.ts';
import { kill, replicaOn } from '../sim/story.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { assertRecovers, filesIn, LOG, poll, written } from './corruption.ts';

const test = suite('cluster/missing-newest');

test('a follower without its newest segment and its snapshots helps to elect no leader', async () => {
  const run = await written(3);
  const { story, uid, values } = run;
  const leader = story.leaderOf(LOG);
  const [follower, lagging] = story.nodes.filter((node) => node !== leader);
  kill(lagging);
  while (replicaOn(follower, LOG).log.rolledCount === 0) {
    values.push(`${values.length}`.padEnd(60_000, '.'));
    await story.produce(leader, LOG, values.at(-1));
  }
  const newest = replicaOn(follower, LOG).log.parts.list.last.path;
  kill(leader, follower);
  for (const path of filesIn(follower, `logs/${uid}`))
    if (path === newest || path.includes('snapshot-')) follower.disk.vanish(path);
  for (const node of [follower, lagging]) node.start();
  await story.pass(10);
  assert.ok(story.leaderOf(LOG) === undefined);
  leader.start();
  await assertRecovers(run, follower);
});

test('a follower stores a snapshot after each roll', async () => {
  const { story, uid } = await written(3);
  const leader = story.leaderOf(LOG);
  const follower = story.nodes.find((node) => node !== leader);
  const { replica, snapshots } = follower.node.replicas.get(uid).upkeep;
  for (const rolls of [1, 2]) {
    while (replica.log.rolledCount < rolls) await story.produce(leader, LOG, 'x'.repeat(60_000));
    await poll(story, () => snapshots.newestIndex >= replica.log.parts.list.last.firstIndex - 1);
  }
});

/** The disk of a single node whose log has just rolled. */
async function afterRoll() {
  const world = await World.start();
  const client = await world.connect();
  for (let i = 0; i < 2; i++) await client.produce('default', sized(900_000));
  const { descriptor, log } = world.node.replicas.slots()[0].replica;
  const [source, target] = [new SimDisk(), new SimDisk()];
  source.media = world.disk.crash({ keep: 'all' }).media;
  await new LogFiles(target).prepare();
  return {
    source,
    newest: log.parts.list.last,
    copy: () => copyLog(source, target, descriptor, async () => {}),
  };
}

test('a backup has a known end although the log rolls after its files were listed', async () => {
  const { source, newest, copy } = await afterRoll();
  const list = source.list.bind(source);
  source.list = async (folder) => {
    if (folder === newest.directory) source.list = list;
    return (await list(folder)).filter((name) => `${folder}/${name}` !== newest.path);
  };
  const { fault, state } = await copy();
  assert.equal([fault, state.nextOffset], ['', 1]);
});

test('a missing newest segment is a fault of a backup, and keeps the write journal', async () => {
  const { source, newest, copy } = await afterRoll();
  assert.is(await whyNeeded(source, 1), '');
  source.vanish(newest.path);
  assert.match((await copy()).fault, 'is missing');
  assert.match(await whyNeeded(source, 1), 'is unknown');
});

test.run();
