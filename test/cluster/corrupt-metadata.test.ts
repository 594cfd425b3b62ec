// A replica whose `log.json` or `CURRENT` is corrupt is replaced, but only if a majority can do without it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLUSTER_LOG } from '../../src/catalog/types.ts';
import { startupIdentity } from '../../src/node/identity.ts';
import { acceptLossOf, checkLog, findLogs } from '../../src/node/offline.ts';
import { JOURNAL_PATHS } from '../../src/segment/raft-state/journal.ts';
import { deleteLogRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, type Story } from '../sim/story.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { assertRecovers, filesIn, LOG, poll, restart, written } from './corruption.ts';

const test = suite('cluster/corrupt-metadata');

const yieldTurn = (): Promise<void> => Promise.resolve();
const replicaIdOn = (node: SimNode): number | undefined => replicaOn(node, LOG)?.descriptor.replicaId;
const segmentsIn = (node: SimNode, folder: string): string[] =>
  filesIn(node, folder).filter((path) => path.endsWith('.seg'));

function corruptDescriptor(story: Story, node: SimNode, uid: string): Promise<void> {
  return restart(story, node, () => node.disk.corrupt(`logs/${uid}/log.json`, 60, 1));
}

async function problemOf(story: Story): Promise<string> {
  const { logs } = await story.finish(partOf(story.nodes[0]!).status());
  return logs.find(({ name }) => name === LOG)!.problem;
}

/** Does what `sidelog verify --accept-loss` does for one log. */
async function verifyOffline(story: Story, node: SimNode, uid: string): Promise<void> {
  node.stop();
  await story.until(() => node.process === null);
  const disk = new SimDisk();
  disk.media = node.disk.media.copy();
  const found = (await findLogs(disk)).find((log) => log.uid === uid)!;
  assert.match(
    (await acceptLossOf(found, disk, yieldTurn)).join('\n'),
    /^.*one flipped bit was corrected.*$/,
  );
  const { faults } = await checkLog(found, { disk, yieldTurn, repairIndex: false, progress: () => {} });
  assert.equal(faults, []);
  node.mount(disk.media);
  node.start();
}

test('the replacement has a new id, and the old files stay until it is in sync', async () => {
  const cluster = await written(3);
  const { story, uid } = cluster;
  const node = story.nodes[2]!;
  const before = replicaIdOn(node)!;
  await corruptDescriptor(story, node, uid);
  await story.until(() => {
    assert.ok(segmentsIn(node, `logs/${uid}`).length + segmentsIn(node, `trash/${uid}`).length > 0);
    return replicaIdOn(node) !== undefined;
  });
  assert.ok(replicaIdOn(node)! > before);
  story.cutOff(node);
  await story.pass(10);
  assert.is(segmentsIn(node, `trash/${uid}`).length, 1);
  story.network.heal();
  await assertRecovers(cluster, node);
});

test('a replica that has also lost its votes is replaced', async () => {
  const cluster = await written(3);
  const { story, uid } = cluster;
  const node = story.nodes[2]!;
  const before = replicaIdOn(node)!;
  await restart(story, node, () => {
    node.disk.corrupt(`logs/${uid}/log.json`, 60, 1);
    for (const path of JOURNAL_PATHS) node.disk.vanish(path);
  });
  await assertRecovers(cluster, node);
  assert.ok(replicaIdOn(node)! > before);
});

test('two corrupt replicas of three keep their files, and continue once they are corrected', async () => {
  const cluster = await written(3);
  const { story, uid } = cluster;
  const corrupt = story.nodes.slice(1);
  kill(...story.nodes);
  for (const node of corrupt) node.disk.corrupt(`logs/${uid}/log.json`, 60, 1);
  for (const node of story.nodes) node.start();
  await story.pass(15);
  assert.match(await problemOf(story), /log\.json is corrupt.*sidelog verify --accept-loss/);
  for (const node of corrupt) assert.is(segmentsIn(node, `logs/${uid}`).length, 1);
  await story.create(story.nodes[1]!, 'other');
  await verifyOffline(story, corrupt[0]!, uid);
  await story.pass(15);
  await assertRecovers(cluster, corrupt[1]!);
});

test('the only copy keeps its files, and status says what to do', async () => {
  const cluster = await written(3, { replication: 1 });
  const { story, uid } = cluster;
  const node = story.leaderOf(LOG)!;
  const files = filesIn(node, `logs/${uid}`);
  await corruptDescriptor(story, node, uid);
  await story.pass(15);
  assert.match(await problemOf(story), /log\.json is corrupt.*sidelog verify --accept-loss/);
  for (const path of files) assert.ok(filesIn(node, `logs/${uid}`).includes(path), path);
  await verifyOffline(story, node, uid);
  await story.pass(3);
  assert.is((await story.read(node, LOG)).length, cluster.values.length);
});

test('a corrupt replica of a log that was deleted in the meantime goes to the trash', async () => {
  const { story, uid } = await written(3);
  const node = story.nodes[2]!;
  kill(node);
  node.disk.corrupt(`logs/${uid}/log.json`, 60, 1);
  await story.pass(3);
  const request = { log: LOG, logUid: Buffer.from(uid, 'hex') };
  await story.call(story.nodes[0]!, Op.DELETE_LOG, deleteLogRequest, request, { read: () => null });
  node.start();
  await poll(story, () => segmentsIn(node, `trash/${uid}`).length === 1);
  assert.equal(node.node!.replicas.leftOut(), []);
});

test('a running node rewrites a corrupt log.json, and keeps its replica', async () => {
  const cluster = await written(3);
  const { story, uid } = cluster;
  const node = story.nodes[2]!;
  const path = `logs/${uid}/log.json`;
  const [intact, before] = [Buffer.from(node.disk.contents(path)), replicaIdOn(node)];
  node.disk.corrupt(path, 60, 1);
  await poll(story, () => node.disk.contents(path).equals(intact), 60);
  await restart(story, node);
  await assertRecovers(cluster, node);
  assert.is(replicaIdOn(node), before);
});

for (const log of [LOG, CLUSTER_LOG]) {
  test(`a replica of ${log} is replaced if CURRENT names neither of two generations`, async () => {
    const cluster = await written(3);
    const { story } = cluster;
    const node = story.nodes[2]!;
    const { uid, replicaId } = replicaOn(node, log)!.descriptor;
    await story.finish(node.disk.makeDirectory(`logs/${uid}/00000002`));
    await restart(story, node, () => node.disk.corrupt(`logs/${uid}/CURRENT`, 3, 1));
    await assertRecovers(cluster, node);
    assert.ok(replicaOn(node, log)!.descriptor.replicaId > replicaId);
  });
}

test('a replica that cannot be opened, because its head and first batch are corrupt, is replaced', async () => {
  const cluster = await written(3);
  const { story, uid } = cluster;
  const node = story.nodes[2]!;
  await restart(story, node, () => {
    const [path] = segmentsIn(node, `logs/${uid}`);
    for (const position of [20, 4100]) node.disk.corrupt(path!, position, 1);
  });
  await assertRecovers(cluster, node);
});

// Without a checksum, these made the node reject a peer permanently, or crash at startup.
for (const text of ['"start":"', '"n']) {
  test(`a flipped bit in peers.json after ${text} is detected`, async () => {
    const cluster = await written(3);
    const node = cluster.story.nodes[2]!;
    const corrupt = (): void =>
      node.disk.corrupt('peers.json', node.disk.contents('peers.json').indexOf(text) + text.length, 1);
    await restart(cluster.story, node, corrupt);
    await assertRecovers(cluster, node);
    for (const other of cluster.story.nodes) await cluster.story.transfer(LOG, other);
  });
}

test('a member with a corrupt node.json says how to replace it', async () => {
  const cluster = await written(3);
  const node = cluster.story.nodes[2]!;
  kill(node);
  const disk = new SimDisk();
  disk.media = node.disk.media.copy();
  disk.corrupt('node.json', 40, 1);
  const refusal = await startupIdentity(disk, await disk.list('')).catch(({ message }: Error) => message);
  assert.match(String(refusal), /^node\.json is damaged: .*start the node with an empty --data-dir/);
  node.wipe();
  node.start();
  await cluster.story.pass(10);
  await assertRecovers(cluster, node);
});

test.run();
