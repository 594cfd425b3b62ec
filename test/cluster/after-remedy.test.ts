// A log whose loss was accepted gets new replicas, which have its salvaged state and count as healthy.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { acceptLossOf, findLogs } from '../../src/node/offline.ts';
import { planRecovery } from '../../src/node/recover.ts';
import { replayStartOf } from '../../src/replica/modules/accepted-loss.ts';
import { segmentName } from '../../src/segment/head.ts';
import { SERVER_IDENTITY } from '../../src/serve/permissions/policy.ts';
import { buildBatch } from '../../src/wire/batch.ts';
import { journalLogOf } from '../../src/wire/groups/task-format.ts';
import { NONE } from '../../src/wire/limits.ts';
import { deleteLogRequest, produceRequest, produceResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { ensureKeyedLog, readRetained } from '../../src/wire/session/keyed-logs.ts';
import type { Logs } from '../../src/wire/session/logs.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { offlineDisk } from '../sim/remedies/commands.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';
import { filesIn, LOG, poll } from './corruption.ts';
import { assertHasAllBut, flip, start, stoppedCluster } from './segments.ts';

const test = suite('cluster/after-remedy');
const yieldTurn = async (): Promise<void> => {};

/** Recovers from the first node, and empties the others. Returns the lines of the preview. */
async function recover(story: Story): Promise<string[]> {
  const [survivor, ...others] = story.nodes;
  let ids = 0;
  const newId = (): string => `${++ids}`.padStart(32, 'a');
  const plan = await planRecovery({ disk: offlineDisk(survivor!), newId, nowMs: 1, yieldTurn });
  const lines = await plan.preview();
  await plan.carryOut();
  assert.equal(plan.stopped, []);
  for (const node of others) node.wipe();
  return lines;
}

async function acceptLoss(node: SimNode): Promise<string[]> {
  const disk = offlineDisk(node);
  const lines: string[] = [];
  for (const found of await findLogs(disk)) lines.push(...(await acceptLossOf(found, disk, yieldTurn)));
  return lines;
}

async function assertHealthy(story: Story, lost: number[]): Promise<void> {
  await poll(story, () =>
    story.nodes.every((node) => replicaOn(node, LOG)?.group.core.config.config.voters.length === 3),
  );
  await assertHasAllBut(story, story.nodes, lost);
  await story.pass(3);
  const { logs } = await story.finish(partOf(story.nodes[0]!).status());
  const { copies, problem } = logs.find(({ name }) => name === LOG)!;
  assert.equal({ copies, problem }, { copies: 3, problem: '' });
}

function removeSnapshots(node: SimNode, directory: string): void {
  for (const path of filesIn(node, `${directory}/snapshot-`)) node.disk.vanish(path);
}

type Damage = (node: SimNode, segments: readonly string[]) => void;
const DAMAGES: readonly [string, number[], Damage][] = [
  [
    'adjacent records and the last one',
    [2, 3, 7, 13],
    (node) => [2, 3, 7, 13].map((offset) => flip(node, offset)),
  ],
  ['a middle segment', [3, 4, 5], ({ disk }, segments) => disk.vanish(segments[1]!)],
  ['the oldest segment', [0, 1, 2], ({ disk }, segments) => disk.vanish(segments[0]!)],
  ['the first block', [0, 1, 2], ({ disk }, segments) => disk.zeroBlock(segments[0]!, 1)],
];

for (const [what, lost, damage] of DAMAGES) {
  test(`a cluster grows after the loss of ${what}`, async () => {
    const { story, segments } = await stoppedCluster();
    const [survivor, second, third] = story.nodes as [SimNode, SimNode, SimNode];
    damage(survivor, segments);
    assert.match((await recover(story)).join('\n'), `${LOG}: records: `);
    await start(story);
    await assertHealthy(story, lost);
    const { directory } = replicaOn(third, LOG)!.log;
    kill(...story.nodes);
    assert.equal(await acceptLoss(second), [], 'an accepted gap is no reason to give up a replica');
    // The third node now gets a copy of a copy.
    removeSnapshots(third, directory);
    await start(story, [second, third]);
    await start(story, [survivor]);
    await assertHealthy(story, lost);
    for (const node of story.nodes) {
      assert.ok(
        replayStartOf(replicaOn(node, LOG)!.state.modules) > 0,
        `${node.name} has the salvaged state`,
      );
    }
    const error = await story.read(third, LOG).catch((thrown) => thrown);
    assert.is(error.code, 'DATA_LOSS');
    if (lost[0] === 0) assert.match(error.message, 'an operator has accepted that: continue at offset 3');
  });
}

test('a new replica reads the steps of a task past the accepted loss of the first entries', async () => {
  const story = await new Story(3).start();
  const log = journalLogOf('tasks');
  const invoke = <T>({ service }: SimNode, request: (logs: Logs) => Promise<T>): Promise<T> =>
    story.finish(request(service!.open(SERVER_IDENTITY)));
  const survivor = story.nodes[0]!;
  await invoke(survivor, (logs) => ensureKeyedLog(logs, log));
  for (const value of ['lost', 'x'.repeat(4096), 'intact']) {
    const batch = buildBatch([{ key: value.slice(0, 6), value }]);
    const request = { log, flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch };
    await story.call(survivor, Op.PRODUCE, produceRequest, request, produceResponse);
  }
  await story.pass(3);
  const { directory } = replicaOn(survivor, log)!.log;
  kill(...story.nodes);
  survivor.disk.zeroBlock(`${directory}/${segmentName(1)}`, 1);
  await recover(story);
  await start(story);
  await poll(story, () => story.cluster.unfinished() === '');
  assert.is(replicaOn(story.nodes[1]!, log)!.log.firstOffset, 2);
  for (const node of story.nodes) {
    const found = await invoke(node, (logs) => readRetained(logs, { log }, Buffer.from('intact')));
    assert.equal(
      found.map(({ offset }) => offset),
      [2],
    );
  }
});

test('a sole voter that loses the salvaged snapshot stops until that loss is accepted', async () => {
  const { story } = await stoppedCluster();
  const node = story.nodes[0]!;
  flip(node, 4);
  await recover(story);
  await start(story, [node]);
  await story.produce(node, LOG, 'first');
  const { directory } = replicaOn(node, LOG)!.log;
  kill(node);
  removeSnapshots(node, directory);
  await start(story, [node]);
  assert.match(
    await story.produce(node, LOG, 'refused').then(String, String),
    'snapshot of an earlier remedy',
  );
  kill(node);
  assert.match((await acceptLoss(node)).join(), 'definitions: ');
  await start(story, [node]);
  await story.produce(node, LOG, 'second');
});

test('recover keeps a log whose log.json has a flipped bit, and needs no segment of the catalog', async () => {
  const { story, segments } = await stoppedCluster();
  const node = story.nodes[0]!;
  const { disk } = node;
  const descriptors = filesIn(node, 'logs/').filter((path) => path.endsWith('log.json'));
  const catalog = descriptors
    .find((path) => disk.contents(path).includes('$cluster'))!
    .replace('log.json', '');
  for (const path of filesIn(node, catalog)) if (path.endsWith('.seg')) disk.vanish(path);
  disk.corrupt(`logs/${segments[0]!.split('/')[1]}/log.json`, 20, 1);
  await recover(story);
  await start(story);
  await assertHealthy(story, []);
});

test('a log is undeleted although the head of a sealed segment is destroyed', async () => {
  const { story, segments } = await stoppedCluster();
  const node = story.nodes[0]!;
  await start(story);
  const restoreUid = replicaOn(node, LOG)!.uid;
  await story.call(node, Op.DELETE_LOG, deleteLogRequest, { log: LOG }, { read: () => null });
  await story.pass(3);
  for (const { disk } of story.nodes) disk.zeroBlock(segments[1]!.replace('logs/', 'trash/'), 0);
  await story.create(node, LOG, { restoreUid });
  await assertHealthy(story, []);
});

test.run();
