// The recovery of lost replicas on simulated nodes: power cuts while it runs, and nodes that miss it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { followTarget } from '../../src/catalog/schedule-logs.ts';
import { listSetAside } from '../../src/replica/catch-up/set-aside.ts';
import { decodeHead, encodeMark, MARK_POSITIONS } from '../../src/segment/head.ts';
import { recoverLogRequest, recoverLogResponse, trimRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';
import { poll, written } from './corruption.ts';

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

async function statusOf(story: Story) {
  const { logs } = await story.finish(partOf(story.nodes[0]!).status());
  return logs.find(({ name }) => name === LOG)!;
}

function pathsOf({ disk }: SimNode, uid: string, pattern: RegExp): string[] {
  return disk.media.files().flatMap(([path]) => (path.includes(uid) && pattern.test(path) ? path : []));
}

/** A trimmed log with snapshots and two segments, whose end is unknown on all nodes. No node is running. */
async function trimmedLog(): Promise<Damaged> {
  const { story, uid } = await written(3, { large: true });
  await story.call(story.nodes[0]!, Op.TRIM, trimRequest, { log: LOG, offset: 19 }, { read: () => null });
  await poll(story, () => story.nodes.every((node) => replicaOn(node, LOG)!.log.firstIndex > 1));
  for (let count = 0; count < 19; count++) await story.produce(story.nodes[0]!, LOG, '.'.repeat(60_000));
  await story.pass(2);
  kill(...story.nodes);
  for (const node of story.nodes) node.disk.zeroBlock(pathsOf(node, uid, /\.seg$/).at(-1)!, 0);
  return { story, uid };
}

for (const [what, pattern] of [
  ['older snapshot', /snapshot-/],
  ['oldest head', /\.seg$/],
] as const) {
  test(`a replica whose ${what} is unreadable can be the source of a recovery`, async () => {
    const { story, uid } = await trimmedLog();
    for (const node of story.nodes) node.disk.makeUnreadable(pathsOf(node, uid, pattern)[0]!, 0);
    await start(story, story.nodes);
    await recover(story);
    await story.produce(story.nodes[0]!, LOG, 'next');
    assert.is((await story.read(story.leaderOf(LOG)!, LOG)).length, 20);
  });
}

test('replicas that a passing error has kept from opening are not lost', async () => {
  const story = await new Story(3).start();
  const uid = (await story.create(story.nodes[0]!, LOG)).logUid.toString('hex');
  kill(...story.nodes);
  for (const node of story.nodes) {
    node.start();
    if (node === story.nodes[0]) continue;
    node.disk.fail(({ call, path }) =>
      call === 'open' && path.includes(uid) && path.endsWith('.seg') ? 'EIO' : null,
    );
  }
  await story.pass(8);
  assert.is((await statusOf(story)).recovery, undefined);
  assert.match(await recover(story).catch(String), 'has not reported its state');
});

test('the recovery of a log that is being deleted completes the deletion', async () => {
  const { story, uid } = await damagedLog();
  await start(story, story.nodes);
  const { own } = partOf(story.nodes[0]!);
  const command = { kind: 'deleteLog', uid, force: false, keepMs: 60_000 } as const;
  await story.finish(own.ask({ ask: 'command', command }, Infinity));
  assert.match((await statusOf(story)).recovery, 'its deletion is completed');
  assert.is((await recover(story)).logUid, '');
  assert.is(own.catalog.named(LOG), null);
});

for (const intact of [0, 1])
  test(`of lost replicas with equal ends, the intact one on n${intact + 1} is the source`, async () => {
    const { story, uid } = await written(3);
    kill(...story.nodes);
    for (const [number, node] of story.nodes.entries()) {
      const [path] = pathsOf(node, uid, /\.seg$/);
      // The mark names a write journal that is gone, so the end is unknown.
      const head = node.disk.contents(path!).subarray(0, 4096);
      const { end, sequence } = decodeHead(head, 4096, 1).mark!;
      const changed = Buffer.from(head);
      encodeMark(changed, MARK_POSITIONS[sequence % 2]!, sequence, end, 0, 1, { journalId: 1, member: 1 });
      for (const [at, byte] of changed.entries()) node.disk.corrupt(path!, at, byte ^ head[at]!);
      if (number !== intact) node.disk.corrupt(path!, node.disk.contents(path!).indexOf('1.......') - 40);
    }
    // The intact replica cannot lend its entries, so the others stay damaged.
    const source = story.nodes[intact]!;
    await start(story, [source]);
    source.disk.fail(({ call, path }) => (call === 'read' && path.includes(uid) ? 'EMFILE' : null));
    await start(
      story,
      story.nodes.filter((node) => node !== source),
    );
    assert.match((await statusOf(story)).recovery, `from the replica on n${intact + 1}.`);
  });

test('a schedule log without a majority is not abandoned while its target is being recovered', () => {
  const deletion = { sealedBy: [], isRecovered: true, restoredAs: 'new' };
  const logs = new Map([['old', { name: LOG, deletion }]]);
  const catalog = { logs, named: () => ({ phase: 'founding' }) };
  const members = [{ nodeId: 'gone', replicaId: 1, votes: true }];
  const schedule = {
    name: `$schedule.${'0'.repeat(16)}.${LOG}`,
    members,
    former: [],
    configured: { voters: [1] },
  };
  assert.is(followTarget(catalog, new Map(), schedule), null);
  deletion.restoredAs = null;
  assert.is(followTarget(catalog, new Map(), schedule)?.kind, 'deleteLog');
});

test('the source stays in the trash of a full disk, also after a restart', async () => {
  const { story, uid } = await damagedLog();
  await start(story, story.nodes);
  const isRestoring = ({ call, path }) => call === 'rename' && path === `trash/${uid}/log.json.tmp`;
  for (const { disk } of story.nodes) disk.fail((operation) => (isRestoring(operation) ? 'ENOSPC' : null));
  partOf(story.nodes[0]!)
    .directory.cluster.recover(LOG)
    .catch(() => {});
  await story.pass(3);
  const source = story.nodes.find((node) => pathsOf(node, uid, /^trash/).length > 0)!;
  kill(...story.nodes);
  source.start();
  await story.until(() => source.node !== null);
  source.node!.replicas.trash.makeRoom();
  await story.pass(1);
  await story.start();
  assert.equal(await story.read(source, LOG), RECORDS);
});

test.run();
