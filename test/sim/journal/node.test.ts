// The write journal in complete nodes: what they report when it cannot work, and how they recover from its loss.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { describe } from '../../../src/cli/cluster/status.ts';
import { acceptLossOf, findLogs } from '../../../src/node/offline.ts';
import { LogState } from '../../../src/segment/log-options.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/session/keyed-logs.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { ADMIN } from '../delivery/stage.ts';
import { kill, partOf, replicaOn, Story } from '../story.ts';
import { JOURNAL_FILES } from './parser.ts';
import { JournalUse } from './use.ts';

const test = suite('sim/journal/node');
const LIMITS = {
  fileBytes: 1 << 20,
  frameBytes: 1 << 16,
  groupBytes: 1 << 15,
  crowdedSyncs: 0,
  checkpointMs: 10_000,
  startGroups: 1,
  memberGroups: 1,
};

async function begin() {
  const story = new Story(3);
  new JournalUse(story.scheduler, 1, LIMITS);
  await story.start();
  const logs = story.nodes[0]!.service!.open(ADMIN);
  const write = (log, key, value) =>
    story.finish(
      logs.append({ log }, { batch: buildBatch([{ key, value }]), note: NO_NOTE, expectedOffset: NONE }),
    );
  /** Afterwards, the last records are durable only in the journals. */
  const fill = async (log) => {
    for (let count = 0; count < 10; count++) await write(log, 'k', `value ${count}`);
    await story.pass(0.1);
  };
  return { story, logs, write, fill, status: () => story.finish(partOf(story.nodes[0]!).status()) };
}

const journalOf = (node) => node.node.context.writeJournal;
const filesWith = (node, text) =>
  node.disk.media.files().flatMap(([path]) => (node.disk.contents(path).includes(text) ? path : []));

test('a power cut of all nodes loses nothing that only their journals had', async () => {
  const { story, fill } = await begin();
  await fill('default');
  const before = await story.read(story.nodes[0]!, 'default');
  for (const node of story.nodes) {
    node.crash({ keep: 'none' });
    assert.match(filesWith(node, 'value 9').join(), /^write-journal\.[ab]$/);
  }
  await story.start();
  assert.is(before.length, 10);
  assert.equal(await story.read(story.nodes[1]!, 'default'), before);
});

test('a cluster replaces the replicas of a node that has lost its journal', async () => {
  const { story, fill } = await begin();
  await fill('default');
  const node = story.nodes[2]!;
  const { replicaId } = replicaOn(node, 'default')!.descriptor;
  node.crash({ keep: 'none' });
  for (const path of JOURNAL_FILES) node.disk.vanish(path);
  node.start();
  await story.until(() => (replicaOn(node, 'default')?.descriptor.replicaId ?? 0) > replicaId, 300);
  await story.until(() => story.cluster.unfinished() === '');
  assert.is(replicaOn(node, 'default')!.log.nextOffset, 10);
});

test('a log with one replica is read-only without its journal, until the loss is accepted', async () => {
  const { story, logs, fill } = await begin();
  await story.finish(logs.create('single', { ...DEFAULT_SETTINGS, replication: 1 }));
  await fill('single');
  const node = story.leaderOf('single')!;
  const { uid } = replicaOn(node, 'single')!.descriptor;
  node.crash({ keep: 'none' });
  node.disk.vanish(JOURNAL_FILES[0]!);
  node.start();
  await story.until(() => node.node?.replicas.get(uid) != null);
  await story.finish(node.node!.replicas.opener.open(node.node!.replicas.get(uid)!));
  const { log } = node.node!.replicas.get(uid)!.replica!;
  assert.is(log.state, LogState.READ_ONLY);
  assert.match(log.damage[0]!.reason, 'the write journal that it needs is missing or corrupt');

  kill(node);
  const disk = Object.assign(new SimDisk(), { media: node.disk.media });
  const found = (await findLogs(disk)).find((one) => one.uid === uid)!;
  assert.match((await acceptLossOf(found, disk, async () => {})).join(), 'the write journal');
  await story.start();
  await story.produce(node, 'single', 'after');
});

test('erasure reaches the journal, and is reported while a failed log keeps it', async () => {
  const { story, logs, write, fill, status } = await begin();
  await story.finish(logs.create('table', { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY }));
  await story.finish(logs.alter({ log: 'table' }, { compact: true, retainMs: 10_000 }));
  await fill('table');
  await fill('default');
  await write('table', 'a', 'secret');
  await story.pass(0.1);
  const [healthy, , broken] = story.nodes;
  assert.match(filesWith(healthy, 'secret').join(), 'write-journal');
  broken!.disk.failNext('sync', 'EIO', new RegExp(replicaOn(broken!, 'default')!.descriptor.uid));
  await write('table', 'a', null);
  await story.pass(100);
  assert.equal(filesWith(healthy, 'secret'), []);
  assert.match(filesWith(broken, 'secret').join(), /^write-journal\.[ab]$/);
  assert.match(
    journalOf(broken).reason,
    /must keep its copies until a restart: logs\/.* could not be synced/,
  );
  assert.equal((await status()).overdueErasures, [{ log: 'table', nodes: ['n3'] }]);

  kill(broken!);
  await story.start();
  await story.pass(20);
  assert.equal(filesWith(broken, 'secret'), []);
  assert.match(describe(await status()), 'All is well.');
});

test('after its own sync has failed, the journal is removed, and later starts with new files', async () => {
  const { story, fill } = await begin();
  await fill('default');
  const node = story.leaderOf('default')!;
  node.disk.failNext('sync', 'EIO', /^write-journal/);
  await fill('default');
  assert.match(journalOf(node).reason, 'the write journal has failed: sync write-journal');
  assert.equal(filesWith(node, 'SLJH'), []);
  assert.is(node.node!.context.memoryBudget.usage().journal, 0);
  await story.pass(70);
  await fill('default');
  assert.equal([journalOf(node).isRunning, journalOf(node).reason], [true, '']);
  assert.is(node.node!.context.memoryBudget.usage().journal, LIMITS.frameBytes);
  assert.is((await story.read(node, 'default')).length, 30);
});

test('a nearly full disk gets no journal, and its logs sync themselves', async () => {
  const { story, fill } = await begin();
  const node = story.nodes[2]!;
  node.stop();
  await story.until(() => node.process === null);
  node.disk.totalBytes = node.disk.usedBytes + 3 * LIMITS.fileBytes;
  await story.start();
  await fill('default');
  assert.equal([journalOf(node).isNeeded, journalOf(node).reason], [true, 'the disk is nearly full']);
  node.crash({ keep: 'none' });
  assert.match(filesWith(node, 'value 9').join(), /^logs\/\S+\.seg$/);
});

test.run();
