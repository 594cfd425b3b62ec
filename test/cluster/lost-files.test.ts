// A node of a cluster has lost some of its files. It gets them back by itself, promises nothing twice, and tells no reader
// to skip a record meanwhile.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { planRecovery } from '../../src/node/recover.ts';
import { JOURNAL_PATHS } from '../../src/segment/raft-state/journal.ts';
import { ErrorCode } from '../../src/wire/errors.ts';
import type { ProtocolError } from '../../src/wire/errors.ts';
import { NONE } from '../../src/wire/limits.ts';
import { alterLogRequest, trimRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { partOf, replicaOn, Story } from '../sim/story.ts';
import type { SimDisk } from '../support/sim-disk.ts';
import type { SimFolderNode } from '../support/sim-media.ts';

const test = suite('cluster/lost-files');

const LOG = 'orders';
const VALUES = Array.from({ length: 45 }, (_, i) => `record ${i} ${'x'.repeat(60_000)}`);

interface Files {
  readonly disk: SimDisk;
  readonly uid: string;
  readonly segments: readonly string[];
}

type Loss = (files: Files) => void;

/** Damages all that both copies of the journal say of the log. */
function forgetVotes({ disk, uid }: Files): void {
  for (const path of JOURNAL_PATHS) {
    for (let at; (at = disk.contents(path).indexOf(Buffer.from(uid, 'hex'))) >= 0; ) disk.corrupt(path, at);
  }
}

/** Damages the newest record of the log in both copies of the journal. Older ones name an earlier term. */
function forgetLastVote({ disk, uid }: Files): void {
  for (const path of JOURNAL_PATHS) disk.corrupt(path, disk.contents(path).lastIndexOf(Buffer.from(uid, 'hex')));
}

const loseOldest = ({ disk, segments }: Files): void => disk.vanish(segments[0]!);
/** NOT_LEADER: the read has waited for a leader's word at a replica that was then given up. */
const PASSING: readonly number[] = [ErrorCode.OVERLOADED, ErrorCode.NOT_LEADER];
const isPassing = ({ status, message }: ProtocolError): void => assert.ok(PASSING.includes(status), `${status}: ${message}`);
const loseFolder = ({ disk, uid }: Files): void => disk.vanish(`logs/${uid}`);
const loseJournal = ({ disk }: Files): void => JOURNAL_PATHS.forEach((path) => disk.vanish(path));
const loseBit = ({ disk, segments: [path] }: Files): void => disk.corrupt(path!, disk.contents(path!).indexOf('record 0'));

/** What is lost, how, and whether the replica needs a new id. */
const LOSSES: [string, Loss[], boolean][] = [
  ['its folder and its votes', [loseFolder, forgetVotes], true],
  ['its folder and its newest vote', [loseFolder, forgetLastVote], true],
  ['its oldest segment', [loseOldest], false],
  ['the whole journal', [loseJournal], true],
  ['its folder and the whole journal', [loseFolder, loseJournal], true],
  ['all its segments', [({ disk, segments }) => segments.forEach((path) => disk.vanish(path))], true],
  ['its last segment', [({ disk, segments }) => disk.vanish(segments.at(-1)!)], true],
  ['a segment in the middle', [({ disk, segments }) => disk.vanish(segments[1]!)], false],
  ['a bit of its first record', [loseBit], false],
];

async function written(config = {}) {
  const story = await new Story(3, config).start();
  const uid = Buffer.from((await story.create(story.nodes[0]!, LOG)).logUid).toString('hex');
  const leader = story.leaderOf(LOG)!;
  for (const value of VALUES) await story.produce(leader, LOG, value);
  await story.pass(1);
  return { story, uid, node: story.nodes.find((one) => one !== leader)! };
}

/** A simulated shutdown sometimes skips its snapshot. The next startup then reads every segment, and needs all of them. */
function writeSnapshots(story: Story, uid: string): Promise<unknown> {
  return story.finish(Promise.all(story.nodes.map(({ node }) => node!.replicas.get(uid)!.upkeep!.snapshot())));
}

async function filesOf(story: Story, { disk }: SimNode, uid: string): Promise<Files> {
  const folder = `logs/${uid}/${disk.contents(`logs/${uid}/CURRENT`).toString().trim()}`;
  return { disk, uid, segments: (await story.finish(disk.list(folder))).filter((name) => name.endsWith('.seg')).map((name) => `${folder}/${name}`) };
}

async function restartAfter(story: Story, node: SimNode, uid: string, ...losses: Loss[]): Promise<void> {
  const { segments } = await filesOf(story, node, uid);
  node.stop();
  await story.until(() => node.process === null);
  for (const lose of losses) lose({ disk: node.disk, uid, segments });
  node.start();
}

for (const [what, losses, isRenewed] of LOSSES) {
  test(`a follower has lost ${what}`, async () => {
    const { story, uid, node } = await written();
    const { replicaId } = replicaOn(node, LOG)!.descriptor;
    if (losses.includes(loseOldest)) await writeSnapshots(story, uid);
    await restartAfter(story, node, uid, ...losses);
    await story.read(node, LOG).catch(isPassing);
    await story.read(node, LOG).catch(isPassing);
    await story.pass(20);
    assert.is(story.cluster.unfinished(), '');
    assert.equal(await story.finish(node.disk.list('trash')), []);
    assert.is(replicaOn(node, LOG)!.descriptor.replicaId !== replicaId, isRenewed);
    assert.ok((await story.read(node, LOG)).join() === VALUES.map((value, i) => `${i}:${value}`).join());
  });
}

test('a successor that loses its folder and its votes is not made again under the same id', async () => {
  const { story, uid, node } = await written();
  await restartAfter(story, node, uid, loseFolder);
  await story.pass(20);
  const { replicaId } = replicaOn(node, LOG)!.descriptor;
  await restartAfter(story, node, uid, loseFolder, forgetLastVote);
  await story.pass(20);
  assert.is(story.cluster.unfinished(), '');
  assert.ok(replicaOn(node, LOG)!.descriptor.replicaId > replicaId);
});

test('a folder that returns after its replica was replaced does not block the next replica', async () => {
  const { story, uid, node } = await written();
  const returning = node.disk.media.find(`logs/${uid}`);
  await restartAfter(story, node, uid, loseFolder);
  await story.pass(20);
  const { replicaId } = replicaOn(node, LOG)!.descriptor;
  await restartAfter(story, node, uid, ({ disk: { media } }) => {
    media.change([{ folder: media.find('logs') as SimFolderNode, name: uid, node: returning }]);
  });
  await story.pass(30);
  assert.is(story.cluster.unfinished(), '');
  assert.ok(replicaOn(node, LOG)!.descriptor.replicaId > replicaId);
  assert.is((await story.read(node, LOG)).length, VALUES.length);
});

for (const whole of [0, 1, 2]) {
  test(`the oldest segment comes back from n${whole + 1}, which alone has it`, async () => {
    const { story, uid } = await written();
    const others = story.nodes.filter((_, i) => i !== whole);
    await writeSnapshots(story, uid);
    story.cutOff(story.nodes[whole]!);
    for (const node of others) await restartAfter(story, node, uid, loseOldest);
    await story.pass(15);
    // Nobody is told to skip records that the third node has.
    await story.read(story.leaderOf(LOG)!, LOG).then(() => assert.unreachable(), isPassing);
    story.network.heal();
    await story.until(() => story.nodes.every((node) => replicaOn(node, LOG)?.log.firstOffset === 0));
    assert.is((await story.read(others[0]!, LOG)).length, VALUES.length);
  });
}

test('where all lack the oldest segment the log goes on, nothing is copied, and readers are told', async () => {
  const { story, uid } = await written();
  await writeSnapshots(story, uid);
  story.cutOff(story.nodes[0]!);
  story.cutOff(story.nodes[1]!);
  for (const node of story.nodes) await restartAfter(story, node, uid, loseOldest);
  await story.pass(1);
  story.network.heal();
  await story.pass(20);
  for (const node of story.nodes) {
    await story.produce(node, LOG, 'more');
    assert.is(await story.read(node, LOG).catch(({ status }: ProtocolError) => status), ErrorCode.DATA_LOSS);
    assert.is(node.node!.counters.snapshotsInstalled, 0);
  }
});

test('the files of a lost replica stay while the others cannot replace them, also when the next one loses its folder', async () => {
  const { story, uid, node } = await written(NO_SCRUB);
  await writeSnapshots(story, uid);
  const first = replicaOn(node, LOG)!.descriptor.replicaId;
  const others = story.nodes.filter((other) => other !== node);
  for (const other of others) await restartAfter(story, other, uid);
  const files = [await filesOf(story, others[0]!, uid), await filesOf(story, others[1]!, uid)];
  const votes = (other: SimNode): boolean => replicaOn(other, LOG)?.group.core.config.config.voters.some(({ replicaId }) => replicaId === first) ?? true;
  for (const loss of [loseJournal, loseFolder]) {
    const { replicaId } = replicaOn(node, LOG)!.descriptor;
    await restartAfter(story, node, uid, loss);
    if (loss === loseJournal) {
      // The others would repair earlier damage from this replica, before they remove it.
      await story.until(() => !others.some(votes));
      files.forEach(loseLateBit);
    }
    await story.pass(30);
    assert.ok(replicaOn(node, LOG)!.descriptor.replicaId > replicaId);
    assert.is(node.node!.replicas.trash.get(uid)?.replicaId, first);
  }
  const { earlier } = await story.finish(planRecovery({ disk: node.node!.context.disk, newId: () => '', nowMs: 1, yieldTurn: () => Promise.resolve() }));
  assert.equal(earlier.map(({ name, replicaId }) => [name, replicaId]), [[LOG, first]]);
});

const NO_SCRUB = { scrubBytes: 1 };
const loseLateBit = ({ disk, segments: [, path] }: Files): void => disk.corrupt(path!, 500_000);

const keepOneCopy = (story: Story, log = LOG): Promise<null> =>
  story.call(story.nodes[0]!, Op.ALTER_LOG, alterLogRequest, { log, retainBytes: NONE, retainMs: NONE, replication: 1, compressions: 0 }, { read: () => null });

// Whichever copy stays, it is among the damaged ones in some of these.
for (const damaged of [[0], [1], [2], [0, 1], [0, 2]]) {
  test(`the copy that a log keeps of three is whole, though nobody has read the damage on ${damaged.map((i) => `n${i + 1}`)}`, async () => {
    const { story, uid } = await written(NO_SCRUB);
    // They run on, and have the batch in memory too.
    for (const i of damaged) loseLateBit(await filesOf(story, story.nodes[i]!, uid));
    await keepOneCopy(story);
    await story.pass(30);
    const holders = story.nodes.filter((node) => node.node!.replicas.get(uid) !== null);
    assert.is(holders.length, 1);
    await restartAfter(story, holders[0]!, uid);
    await story.pass(3);
    assert.ok((await story.read(holders[0]!, LOG)).join() === VALUES.map((value, i) => `${i}:${value}`).join());
  });
}

for (const which of [0, 1]) {
  test(`a leader and follower ${which + 1} that have the same damage get it repaired by the third`, async () => {
    const { story, uid } = await written(NO_SCRUB);
    const leader = story.leaderOf(LOG)!;
    const damaged = [story.nodes.filter((node) => node !== leader)[which]!, leader];
    await writeSnapshots(story, uid);
    // After a start neither has the batch in memory.
    for (const node of damaged) await restartAfter(story, node, uid, loseLateBit);
    await story.pass(3);
    if (story.leaderOf(LOG) !== leader) await story.transfer(LOG, leader);
    // The leader finds its own when the follower asks for that batch.
    const { log } = replicaOn(damaged[0]!, LOG)!;
    await story.finish(log.check(log.durableIndex, () => true).catch(() => {}));
    assert.is(log.damage.length, 1);
    await story.until(() => damaged.every((node) => replicaOn(node, LOG)?.log.damage.length === 0), 30);
  });
}

test('a damaged only replica says what keeps it from growing, and grows once the damage is trimmed', async () => {
  const story = await new Story(3).start();
  const uid = Buffer.from((await story.create(story.nodes[0]!, LOG, { replication: 1 })).logUid).toString('hex');
  await story.pass(1);
  const node = story.leaderOf(LOG)!;
  for (const value of VALUES) await story.produce(node, LOG, value);
  await restartAfter(story, node, uid, loseBit);
  await story.pass(3);
  const grow = { log: LOG, retainBytes: NONE, retainMs: NONE, replication: 3, compressions: 0 } as const;
  await story.call(node, Op.ALTER_LOG, alterLogRequest, grow, { read: () => null });
  await story.pass(10);
  const { logs } = await story.finish(partOf(node).status());
  const { problem, remedy } = logs.find(({ name }) => name === LOG)!;
  assert.match(problem, /damage/);
  assert.match(remedy, /trim/);
  await story.call(node, Op.TRIM, trimRequest, { log: LOG, offset: 20 }, { read: () => null });
  await story.until(() => story.nodes.every((one) => replicaOn(one, LOG)?.group.core.config.config.voters.length === 3));
});

test('while the copies that stay are read, other logs can be made', async () => {
  const story = await new Story(3).start();
  const names = Array.from({ length: 60 }, (_, i) => `log-${i}`);
  for (const name of names) await story.create(story.nodes[0]!, name);
  await story.pass(1);
  for (const node of story.nodes) for (const name of names) replicaOn(node, name)!.log.check = () => new Promise(() => {});
  for (const name of names) await keepOneCopy(story, name);
  await story.pass(5);
  await story.create(story.nodes[0]!, LOG);
});

test.run();
