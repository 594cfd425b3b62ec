// Logs are founded, shrunk, deleted and brought back while some simulated nodes hear nothing of it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { NOBODY } from '../../src/raft/types.ts';
import { MARK_POSITIONS, SEGMENT_HEAD_SIZE } from '../../src/segment/head.ts';
import { JOURNAL_PATHS } from '../../src/segment/raft-state/journal.ts';
import type { ProtocolError } from '../../src/wire/errors.ts';
import { NONE } from '../../src/wire/limits.ts';
import { alterLogRequest, deleteLogRequest } from '../../src/wire/messages.ts';
import { Durability, Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/old-catalogs');

const NOTHING = { read: () => null };
const isAcked = (produced: Promise<unknown>): Promise<boolean> => produced.then(() => true, () => false);

test('two of three founders are cut off: the log is founded without them, and they found no second one', async () => {
  const story = await new Story(5).start();
  const decider = story.leaderOf('$cluster')!;
  const known = (node: SimNode) => partOf(node).own.catalog.named('orders');
  const made = partOf(decider).directory.create('orders', { ...story.cluster.catalog!.named('default')!.settings, replication: 3 });
  await story.until(() => known(decider) !== null);
  const { uid } = known(decider)!;
  const second = partOf(decider).directory.create('orders', known(decider)!.settings).then(() => '', (error: ProtocolError) => error.detail.logUid!.toString('hex'));
  const away = story.cluster.hosts(known(decider)).filter((node) => node !== decider).slice(0, 2);
  const others = story.nodes.filter((node) => !away.includes(node)).map(({ name }) => name);
  // Each is cut off in the moment in which it hears of the founding. They still reach each other.
  await story.until(() => {
    const told = away.filter((node) => known(node) !== null);
    story.network.partition(told.map(({ name }) => name), others, 'both');
    return told.length === away.length;
  });
  assert.is.not((await story.finish(made)).log.uid, uid);
  assert.is(await story.finish(second), (await made).log.uid, 'LOG_EXISTS names the uid that lasts');
  await story.produce(decider, 'orders', 'a');
  for (const node of away) {
    assert.not.ok(await isAcked(story.produce(node, 'orders', 'elsewhere')));
    assert.ok(node.node!.replicas.get(uid) === null);
  }
  story.network.heal();
  await story.until(() => away.every((node) => known(node)?.phase === 'live'));
  for (const node of story.nodes) assert.equal(await story.read(node, 'orders'), ['0:a']);
});

test('three voters become one while one is dead for good, and the log goes on with its records', async () => {
  for (const dead of [0, 1, 2]) {
    const story = await new Story(3).start();
    const node = story.nodes[(dead + 1) % 3]!;
    await story.produce(node, 'default', 'a');
    kill(story.nodes[dead]!);
    await story.pass(3);
    await story.call(node, Op.ALTER_LOG, alterLogRequest, { log: 'default', retainBytes: NONE, retainMs: NONE, replication: 1, compressions: 0 }, NOTHING);
    await story.until(() => story.nodes.filter((one) => replicaOn(one, 'default') !== null).length === 1);
    await story.pass(1);
    assert.is((await story.produce(node, 'default', 'b')).copies, 1);
    assert.equal(await story.read(node, 'default'), ['0:a', '1:b']);
  }
});

test('a leader that missed a deletion acks nothing, and the log comes back with the records that it missed', async () => {
  for (const i of [0, 1, 2]) {
    const story = await new Story(3).start();
    const [away, other] = [story.nodes[i]!, story.nodes[(i + 1) % 3]!];
    const { logUid } = await story.create(other, 'orders');
    await story.pass(1);
    await story.transfer('orders', away);
    await story.produce(away, 'orders', 'a');
    story.cutOff(away);
    await story.pass(5);
    await story.produce(other, 'orders', 'b');
    await story.call(other, Op.DELETE_LOG, deleteLogRequest, { log: 'orders' }, NOTHING);
    assert.not.ok(await isAcked(story.produce(away, 'orders', 'late')));
    story.network.heal();
    await story.pass(10);
    await story.create(away, 'orders', { restoreUid: logUid });
    await story.start();
    for (const node of story.nodes) assert.equal(await story.read(node, 'orders'), ['0:a', '1:b']);
  }
});

test('a replica that is wished away keeps its files for as long as nobody can prove that it is out', async () => {
  const story = await new Story(5).start();
  await story.create(story.nodes[0]!, 'orders', { replication: 3 });
  await story.pass(1);
  const log = story.cluster.catalog!.named('orders')!;
  const [holder, ...others] = story.cluster.hosts(log) as [SimNode, SimNode, SimNode];
  await story.produce(holder, 'orders', 'a');
  kill(...others);
  const members = log.members.filter(({ nodeId }) => nodeId !== holder.nodeId);
  await story.finish(partOf(holder).own.ask({ ask: 'command', command: { kind: 'setMembers', uid: log.uid, generation: log.generation, members, force: false } }, Infinity));
  await story.pass(20);
  assert.is(replicaOn(holder, 'orders')?.log.nextOffset, 1);
});

test('a founder whose damaged log ends before the others joined confirms no read by itself, and gets a new copy', async () => {
  const story = await new Story(3).start();
  const founder = story.nodes.find((node) => replicaOn(node, 'default')!.descriptor.voters === undefined)!;
  const path = `logs/${replicaOn(founder, 'default')!.descriptor.uid}/00000001/00000000000000000001.seg`;
  await story.produce(founder, 'default', 'a');
  kill(founder);
  // Both marks, and the first entry.
  for (const position of [...MARK_POSITIONS, SEGMENT_HEAD_SIZE]) founder.disk.corrupt(path, position + 8, 1);
  story.cutOff(founder);
  founder.start();
  await story.until(() => replicaOn(founder, 'default') !== null);
  const { group } = replicaOn(founder, 'default')!;
  assert.equal([group.core.isSoleVoter, group.requestRead()], [true, 0]);
  story.network.heal();
  await story.until(() => replicaOn(founder, 'default')?.group.core.serving === 'ready' && story.cluster.unfinished() === '');
  assert.equal(await story.read(founder, 'default'), ['0:a']);
});

test('such a founder that has lost its votes too does not take itself for one that may forget them', async () => {
  const story = await new Story(3).start();
  const founder = story.nodes.find((node) => replicaOn(node, 'default')!.descriptor.voters === undefined)!;
  const { uid } = replicaOn(founder, 'default')!.descriptor;
  await story.produce(founder, 'default', 'a');
  kill(founder);
  for (const position of [...MARK_POSITIONS, SEGMENT_HEAD_SIZE]) founder.disk.corrupt(`logs/${uid}/00000001/00000000000000000001.seg`, position + 8, 1);
  for (const path of JOURNAL_PATHS) founder.disk.vanish(path);
  founder.start();
  await story.until(() => replicaOn(founder, 'default') !== null);
  assert.is(replicaOn(founder, 'default')!.group.core.serving, 'lost');
  await story.until(() => replicaOn(founder, 'default')?.group.core.serving === 'ready' && story.cluster.unfinished() === '');
  assert.equal(await story.read(founder, 'default'), ['0:a']);
});

for (const index of [2, 3]) {
  test(`a founder whose catalog is damaged from entry ${index} on does not found again, and gets a new copy`, async () => {
    const story = await new Story(3).start();
    const founder = story.nodes.find((node) => replicaOn(node, 'default')!.descriptor.voters === undefined)!;
    const { log, descriptor } = partOf(founder).own.replica!;
    const [from, to] = [index - 1, log.lastIndex - 1].map((last) => SEGMENT_HEAD_SIZE + log.bytesBetween(1, last));
    await story.produce(founder, 'default', 'a');
    kill(founder);
    for (let at = from!; at < to!; at += 16) founder.disk.corrupt(`logs/${descriptor.uid}/00000001/00000000000000000001.seg`, at, 1);
    founder.start();
    await story.until(() => founder.node !== null && partOf(founder).isReady && story.cluster.unfinished() === '');
    assert.equal(await story.read(founder, 'default'), ['0:a']);
  });
}

test('a catalog that damage has put back counts as confirmed by nobody, and brings no old limit back', async () => {
  const story = await new Story(3).start();
  const founder = story.nodes.find((node) => replicaOn(node, 'default')!.descriptor.voters === undefined)!;
  const { own } = partOf(founder);
  const { uid } = replicaOn(founder, 'default')!.descriptor;
  await story.finish(own.ask({ ask: 'command', command: { kind: 'alterLog', uid, change: { replication: 3, retainBytes: 0, compressions: 1, retainMs: 86_400_000 } } }, Infinity));
  own.replica!.group.transferLeadership(NOBODY);
  await story.pass(2);
  const path = `logs/${own.slot!.uid}/00000001/00000000000000000001.seg`;
  // Without the entry that made the others voters, it takes all of its log for applied.
  const [grown] = own.replica!.log.readCached(own.replica!.group.core.config.index, 1, Infinity)!.buffers;
  kill(founder);
  founder.disk.corrupt(path, founder.disk.contents(path).indexOf(grown!) + grown!.length - 1);
  founder.start();
  await story.until(() => founder.node !== null && replicaOn(founder, 'default') !== null);
  const limits = new Set<number | undefined>();
  const again = partOf(founder).own;
  let isConfirmed = false;
  void again.refresh(Infinity).then(() => {
    limits.add(again.catalog.logs.get(uid)?.settings.retainMs);
    isConfirmed = true;
  });
  await story.until(() => {
    limits.add(founder.node!.replicas.get(uid)!.descriptor.settings.retainMs);
    return isConfirmed && story.cluster.unfinished() === '';
  });
  assert.equal([...limits], [86_400_000]);
});

test('a log without fsync is on the disk of its new node before the old one gives it up', async () => {
  const story = await new Story(4).start();
  await story.create(story.nodes[0]!, 'soft', { durability: Durability.MEMORY });
  await story.pass(1);
  const from = story.leaderOf('soft')!;
  await story.produce(from, 'soft', 'a');
  void partOf(from).leave();
  await story.until(() => replicaOn(from, 'soft') === null);
  const to = story.leaderOf('soft')!;
  to.crash({ mode: 'power', keep: 'none' });
  to.start();
  await story.pass(3);
  assert.equal(await story.read(to, 'soft'), ['0:a']);
});

test.run();
