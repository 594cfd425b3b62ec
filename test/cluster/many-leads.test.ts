// Many logs in a cluster: what making them takes, and a stop that has little time for them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { records, World } from '../replica/support.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, Story } from '../sim/story.ts';

const test = suite('cluster/many-leads');
const namesOf = (count: number) => Array.from({ length: count }, (_, i) => `chat-${i}`);

function leadCount({ node }: SimNode): number {
  return node!.replicas.slots().filter(({ replica }) => replica?.group.office === 'leading').length;
}

function createAll(story: Story, logs: string[]) {
  const { directory } = story.nodes[0]!.node!;
  const { settings } = story.cluster.catalog!.own;
  return story.finish(Promise.all(logs.map((log) => directory.create(log, settings))));
}

test('a new log waits for no election timeout, and every node gets to lead some', async () => {
  const story = await new Story(3).start();
  for (const log of namesOf(24)) {
    const beganUs = story.scheduler.nowUs;
    await story.create(story.nodes[0]!, log);
    const tookMs = (story.scheduler.nowUs - beganUs) / 1000;
    assert.ok(tookMs < 400, `${log} took ${tookMs} ms`);
  }
  assert.ok(story.nodes.every((node) => leadCount(node) >= 2));
});

test('new logs get a leader while the founder that would begin the election is dead', async () => {
  const story = await new Story(3).start();
  kill(story.nodes[2]!);
  await story.pass(3);
  await createAll(story, namesOf(12));
  for (const log of namesOf(12)) assert.is((await story.produce(story.nodes[0]!, log, 'x')).baseOffset, 0);
});

test('with slow disks a node that stops has offered all its leads after half of its time', async () => {
  const story = await new Story(3, { logsMax: 300 }).start();
  await createAll(story, namesOf(240));
  await story.until(() => story.cluster.unfinished() === '');
  const stopping = story.nodes[0]!;
  assert.ok(leadCount(stopping) > 50);
  for (const { pace } of story.nodes) pace.slowness = 120;
  for (let passedMs = 0; passedMs <= 520; passedMs += 5) {
    partOf(stopping).leads.handOver(1_000);
    await story.pass(0.005);
  }
  // Those that are under way need nothing more from it.
  await story.until(() => leadCount(stopping) === 0, 2);
});

test('a stop that has no time for all snapshots ends in time, and every record is there afterwards', async () => {
  const world = await World.start();
  const client = await world.connect();
  const logs = namesOf(200);
  for (const log of logs) {
    await client.createLog(log);
    await client.produce(log, records(log));
  }
  // A disk that does one sync at a time, in 10 ms.
  world.disk.onOperation = ({ call }) => {
    if (call.startsWith('sync')) world.clock.monotonic += 10;
    world.node.context.clock.observe();
  };
  const beganMs = world.clock.monotonic;
  const stopped = world.node.stop(2_000);
  await world.settle();
  await stopped;
  assert.ok(world.clock.monotonic - beganMs < 2_000, `${world.clock.monotonic - beganMs} ms`);
  assert.ok(world.node.counters.snapshotsWritten > 0);
  const reader = await (await world.crash({ mode: 'power', keep: 'none' })).connect();
  for (const log of logs) assert.is((await reader.fetch(log)).value.committedEnd, 1);
});

test('logs that are made together take six syncs each, and a little that they share', async () => {
  const world = await World.start();
  const { directory } = world.node;
  const { settings } = directory.find('default')!.log;
  let syncs = 0;
  world.disk.onOperation = ({ call }) => {
    if (call.startsWith('sync')) syncs++;
  };
  const made = Promise.all(namesOf(32).map((log) => directory.create(log, settings)));
  await world.settle();
  await made;
  assert.ok(syncs < 32 * 6.5, `${syncs} syncs`);
  assert.is((await world.crash({ mode: 'power', keep: 'none' })).node.directory.size, 33);
});

test.run();
