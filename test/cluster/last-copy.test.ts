// A cluster keeps every record of which one replica has an intact copy, even if that replica cannot lead.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildBatch } from '../../src/wire/batch.ts';
import { recoverLogRequest, recoveryPreviewResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { isScheduleLog } from '../../src/wire/schedules/schedule-log.ts';
import { SCHEDULE_AFTER, scheduleRequest, scheduleResponse } from '../../src/wire/schedules/schedules.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';
import { filesIn, LOG, poll } from './corruption.ts';
import { assertHasAllBut, flip, recoverIfAdvised, start, stoppedCluster, VALUES } from './segments.ts';

const test = suite('cluster/last-copy');

for (const lost of [[0], [2], [5], [1, 4], [0, 2, 5]]) {
  test(`two replicas lack the oldest segments, and the third has lost offsets ${lost}`, async () => {
    const { story, segments } = await stoppedCluster();
    const [holder, ...others] = story.nodes;
    for (const { disk } of others) for (const path of segments.slice(0, 2)) disk.vanish(path);
    for (const offset of lost) flip(holder!, offset);
    await start(story, others);
    await start(story, [holder!]);
    await story.read(holder!, LOG).catch(() => {});
    await story.pass(40);
    await recoverIfAdvised(story);
    await poll(story, () => story.cluster.unfinished() === '');
    await assertHasAllBut(story, story.nodes, lost);
  });
}

test('two replicas lack the oldest segment, and the third has an unknown end', async () => {
  const { story, segments } = await stoppedCluster();
  const [holder, ...others] = story.nodes;
  for (const { disk } of others) disk.vanish(segments[0]!);
  for (const block of [0, 1]) holder!.disk.zeroBlock(segments.at(-1)!, block);
  await start(story, others);
  await start(story, [holder!]);
  await story.pass(20);
  await poll(story, () => story.cluster.unfinished() === '');
  await assertHasAllBut(story, story.nodes, []);
});

/** Destroys the head of the newest segment, so that the replica's end is unknown. */
function hideEnd(node: SimNode, segments: readonly string[]): void {
  node.disk.zeroBlock(segments.at(-1)!, 0);
}

test('a lost replica is replaced only after it has lent the records that the others lack unknowingly', async () => {
  const { story, segments } = await stoppedCluster();
  const [holder, ...others] = story.nodes;
  await start(story, others);
  for (const node of others) for (const offset of [1, 7]) flip(node, offset);
  hideEnd(holder!, segments);
  await start(story, [holder!]);
  await poll(story, () => story.cluster.unfinished() === '');
  await assertHasAllBut(story, story.nodes, []);
});

test('a lost replica that has nothing to lend does not block the recovery from shared damage', async () => {
  const { story, segments } = await stoppedCluster();
  const [emptied, ...others] = story.nodes;
  await start(story, others);
  for (const node of others) flip(node, 4);
  for (const path of segments) emptied!.disk.vanish(path);
  await start(story, [emptied!]);
  await story.pass(40);
  await recoverIfAdvised(story);
  await poll(story, () => story.cluster.unfinished() === '');
  await assertHasAllBut(story, story.nodes, [4]);
});

test('a replica whose end is unknown lends the records after a gap in its newest segment', async () => {
  const { story, segments } = await stoppedCluster();
  const [holder, ...others] = story.nodes;
  hideEnd(holder!, segments);
  flip(holder!, VALUES.length - 2);
  for (const node of others) flip(node, VALUES.length - 1);
  await start(story);
  await story.pass(20);
  await recoverIfAdvised(story);
  await poll(story, () => story.cluster.unfinished() === '');
  await assertHasAllBut(story, story.nodes, []);
});

test('the status advises a recovery if the elected replica cannot apply an entry', async () => {
  const { story } = await stoppedCluster();
  for (const node of story.nodes) flip(node, VALUES.length - 1);
  await start(story);
  await story.pass(10);
  const { logs } = await story.finish(partOf(story.nodes[0]!).status());
  assert.match(logs.find(({ name }) => name === LOG)!.remedy, 'sidelog cluster recover');
});

test('a log with a leader can be recovered if every replica has lost the same record', async () => {
  const { story } = await stoppedCluster();
  await start(story);
  for (const node of story.nodes) flip(node, 4);
  flip(story.leaderOf(LOG)!, 10);
  await story.read(story.leaderOf(LOG)!, LOG).catch(() => {});
  await story.pass(10);
  const { logs } = await story.finish(partOf(story.nodes[0]!).status());
  const { isServed, note } = logs.find(({ name }) => name === LOG)!;
  assert.ok(isServed);
  assert.match(note, `to accept the loss: sidelog cluster recover ${LOG}`);
  await recoverIfAdvised(story);
  await poll(story, () => story.cluster.unfinished() === '');
  await assertHasAllBut(story, story.nodes, [4]);
});

test('the recovery of a schedule log without a readable replica announces its pending records', async () => {
  const story = await new Story(3).start();
  await story.create(story.nodes[0]!, LOG);
  await story.pass(1);
  const request = {
    log: LOG,
    flags: SCHEDULE_AFTER,
    time: 3_600_000,
    batch: buildBatch([{ value: 'later' }]),
  };
  await story.call(story.leaderOf(LOG)!, Op.SCHEDULE, scheduleRequest, request, scheduleResponse);
  await story.pass(2);
  const { logs } = await story.finish(partOf(story.nodes[0]!).status());
  const { name } = logs.find((log) => isScheduleLog(log.name))!;
  const uid = partOf(story.nodes[0]!).own.catalog.named(name)!.uid;
  kill(...story.nodes);
  for (const node of story.nodes) for (const path of filesIn(node, `logs/${uid}`)) node.disk.vanish(path);
  await start(story);
  await story.pass(20);
  const preview = { log: name, preview: true };
  const { effect, losses } = await story.call(
    story.nodes[0]!,
    Op.RECOVER_LOG,
    recoverLogRequest,
    preview,
    recoveryPreviewResponse,
  );
  assert.match(effect, 'no replica is readable');
  assert.equal(losses, [`scheduled records: all pending records of ${LOG} are lost`]);
});

async function withSharedDamage() {
  const { story } = await stoppedCluster();
  await start(story);
  for (const node of story.nodes) flip(node, 4);
  await story.read(story.leaderOf(LOG)!, LOG).catch(() => {});
  await story.pass(10);
  return story;
}

async function abandonRecovery(story: Story): Promise<void> {
  const { own, directory } = partOf(story.nodes[0]!);
  const ask = own.ask.bind(own);
  own.ask = (question, ...rest) =>
    question.command?.kind === 'recoverLog' ? Promise.reject(new Error('abandoned')) : ask(question, ...rest);
  assert.match(await story.finish(directory.cluster.recover(LOG).catch(String)), 'abandoned');
}

test('no replica accepts records once the source of a recovery is chosen, until that recovery is abandoned', async () => {
  const story = await withSharedDamage();
  await abandonRecovery(story);
  const replicas = story.nodes.map((node) => replicaOn(node, LOG));
  const isWritable = () => replicas.some(({ condition }) => condition.writes === 0);
  // A damaged leader also refuses writes during each attempt to transfer its leadership.
  for (let step = 0; step < 50; step++) {
    assert.not(isWritable(), 'the source accepts records');
    await story.pass(0.1);
  }
  assert.ok(replicas.every(({ context, descriptor }) => context.pausedLogs.has(descriptor.uid)));
  await story.until(isWritable, 70);
});

test('a node that restarts during a recovery is not elected, because it has forgotten the pause', async () => {
  const story = await withSharedDamage();
  await abandonRecovery(story);
  const restarted = story.nodes[1]!;
  kill(restarted);
  restarted.start();
  for (let step = 0; step < 200; step++) {
    assert.is.not(replicaOn(restarted, LOG)?.condition.writes, 0);
    await story.pass(0.1);
  }
});

test.run();
