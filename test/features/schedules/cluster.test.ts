// Scheduled records through any node of a simulated cluster, whose logs move and whose leaders die.
import { schedulesOf } from './calls.ts';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LOGS } from '../../../src/node/logs/files.ts';
import { SCHEDULE_LOG_PREFIX } from '../../../src/wire/schedules/schedule-log.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { ADMIN } from '../forwards/edge.ts';
import { kill, restartWithClocksMoved, Story } from '../../sim/story.ts';
import { filesBelow } from '../../support/folder-copy.ts';
import { batchOf, JOBS, YEAR } from './support.ts';

const test = suite('scheduled records: in a cluster');

const logsAt = (node) => node.service.open(ADMIN);
const nodesOf = (log) => log.members.map(({ nodeId }) => nodeId).sort();

function hiddenOf(story) {
  const logs = [...story.cluster.catalog.logs.values()];
  return logs.find(({ name, phase }) => name.startsWith(SCHEDULE_LOG_PREFIX) && phase === 'live');
}

function add(story, node, value, afterMs, ref = JOBS) {
  return story.finish(schedulesOf(logsAt(node)).add(ref, { batch: batchOf(value), due: { afterMs } }));
}

async function begin(count, settings = {}) {
  const story = await new Story(count).start();
  await story.create(story.nodes[0], 'jobs', settings);
  await story.pass(3);
  return story;
}

test('every node takes them, and they enter once although the leaders die', async () => {
  const story = await begin(5);
  for (const node of story.nodes) await add(story, node, node.name, 10_000);
  const hidden = hiddenOf(story);
  assert.equal(nodesOf(hidden), nodesOf(story.cluster.catalog.named('jobs')));
  const leader = story.leaderOf(hidden.name);
  kill(leader);
  await story.pass(15);
  const survivor = story.nodes.find((node) => node !== leader);
  assert.equal(await story.read(survivor, 'jobs'), ['0:n1', '1:n2', '2:n3', '3:n4', '4:n5']);
});

test('the schedule log follows its target to more copies, and to other nodes', async () => {
  const story = await begin(5, { replication: 1 });
  await add(story, story.nodes[0], 'a', 600_000);
  const target = () => story.cluster.catalog.named('jobs');
  const isBeside = (copies) => {
    const hidden = hiddenOf(story);
    return hidden.configured.voters.length === copies && `${nodesOf(hidden)}` === `${nodesOf(target())}`;
  };
  assert.ok(isBeside(1));
  const change = { retainBytes: -1, retainMs: -1, compressions: 0, replication: 3 };
  const { directory } = story.nodes[0].node;
  await story.finish(directory.alter(directory.find('jobs'), change));
  await story.until(() => isBeside(3), 120);
  const holder = story.nodes.find(({ node }) => node.directory.find('jobs').here !== null);
  const other = story.nodes.find((node) => node !== holder);
  const before = `${nodesOf(target())}`;
  kill(holder);
  await story.pass(15);
  await story.finish(other.node.directory.cluster.remove(holder.name, false));
  await story.until(() => `${nodesOf(target())}` !== before && isBeside(3), 120);
  assert.is((await story.finish(schedulesOf(logsAt(other)).stats(JOBS))).pending, 1);
});

test('one record for next year keeps no finished one on the disk of any replica', async () => {
  const story = await begin(3);
  await add(story, story.nodes[0], 'waits', YEAR);
  await add(story, story.nodes[0], 'finished', 0);
  await story.pass(45);
  for (const { name, disk } of story.nodes) {
    const files = await story.finish(filesBelow(disk, `${LOGS}/${hiddenOf(story).uid}`));
    const bytes = Buffer.concat([...files.values()]);
    assert.equal([bytes.includes('waits'), bytes.includes('finished')], [true, false], name);
  }
});

test('it is deleted and undeleted with its target', async () => {
  const story = await begin(3);
  const [one, two] = story.nodes;
  await add(story, one, 'a', 30_000);
  const { logUid: restoreUid } = await story.finish(logsAt(one).state(JOBS));
  await story.finish(logsAt(one).delete(JOBS));
  await story.until(() => hiddenOf(story) === undefined, 5);
  await story.pass(2);
  await story.finish(logsAt(two).create('again', { ...DEFAULT_SETTINGS, restoreUid }));
  await story.pass(35);
  assert.equal(await story.read(one, 'again'), ['0:a']);
  assert.is(hiddenOf(story).configured.voters.length, 3);
});

test('it is given up with a target whose only node is lost', async () => {
  const story = await begin(5, { replication: 1 });
  await add(story, story.nodes[0], 'a', 600_000);
  const holder = story.leaderOf('jobs');
  kill(holder);
  await story.pass(15);
  const { directory } = story.nodes.find((node) => node !== holder).node;
  assert.ok(hiddenOf(story));
  await story.finish(directory.delete(directory.find('jobs'), true));
  await story.until(() => hiddenOf(story) === undefined, 10);
});

test('an id that finished after a startup with a past date is still known after the correction', async () => {
  const story = await begin(3);
  const [node] = story.nodes;
  const day = 86_400_000;
  const stateAfterJump = async (jumpMs, id) => {
    await restartWithClocksMoved(story, jumpMs);
    // The history drops expired ids when it records another one.
    await add(story, node, 'another', 0);
    await story.pass(2);
    return (await story.finish(schedulesOf(logsAt(node)).status(JOBS, id))).state;
  };
  await restartWithClocksMoved(story, -2 * day);
  const { firstId } = await add(story, node, 'a', 0);
  assert.is(await stateAfterJump(2 * day, firstId), 'appended');
  assert.is(await stateAfterJump(2 * day, firstId), 'unknown');
});

test.run();
