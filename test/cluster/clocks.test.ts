// One of three simulated nodes has a wrong wall clock, and leads: no record goes too early, and no stamp is wrong.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { agreedAheadMs, CLOCK_SUSPECT_MS, TrustedClock } from '../../src/node/time/clock.ts';
import { WALL_START_MS } from '../sim/node/sim-clock.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, Story } from '../sim/story.ts';

const test = suite('cluster/clocks');

const DAY_MS = 86_400_000;
const DOUBT_SECONDS = CLOCK_SUSPECT_MS / 1000 + 30;

async function stampsRightly(story: Story, node: SimNode, log: string): Promise<void> {
  await story.transfer(log, node);
  const { appendTime } = await story.produce(node, log, 'x');
  const offMs = appendTime - WALL_START_MS - story.scheduler.nowUs / 1000;
  assert.ok(Math.abs(offMs) < 20_000, `${node.name} stamps ${log} ${offMs / DAY_MS} days off`);
}

for (const [days, isThirdDead] of [[40, false], [40, true], [-40, false]] as const) {
  test(`a node that boots ${days} days off and leads for more than ten minutes trims only what is old${isThirdDead ? ', with the third node dead' : ''}`, async () => {
    const story = await new Story(3).start();
    const [wrong, right, third] = story.nodes as [SimNode, SimNode, SimNode];
    await story.create(right, 'week', { retainMs: 7 * DAY_MS });
    await story.create(right, 'minutes', { retainMs: 300_000 });
    for (const log of ['week', 'minutes']) await story.produce(right, log, 'x');
    await story.pass(30);
    kill(wrong, ...(isThirdDead ? [third] : []));
    wrong.clock.jumpWall(days * DAY_MS);
    wrong.start();
    await story.pass(5);
    for (const log of ['week', 'minutes']) await stampsRightly(story, wrong, log);
    await story.pass(DOUBT_SECONDS);
    assert.equal(await story.read(right, 'week'), ['0:x', '1:x']);
    assert.equal(await story.read(right, 'minutes'), []);
    await stampsRightly(story, wrong, 'week');
    assert.ok(wrong.node!.context.clock.suspect);
  });
}

test('a clock that is wrong at the very first start stamps nothing wrongly, whichever node founds the cluster', async () => {
  for (const days of [40, -40]) {
    for (const i of [0, 1, 2]) {
      const story = new Story(3);
      const wrong = story.nodes[i]!;
      wrong.clock.jumpWall(days * DAY_MS);
      await story.start();
      await story.create(wrong, 'orders');
      for (const log of ['default', 'orders']) await stampsRightly(story, wrong, log);
    }
  }
});

test('a jump of all clocks at once is not believed at once', async () => {
  const story = await new Story(3).start();
  for (const { clock } of story.nodes) clock.jumpWall(40 * DAY_MS);
  await story.pass(5);
  await stampsRightly(story, story.nodes[0]!, 'default');
});

test('time is agreed by a majority of all servers, heard or not', () => {
  assert.is(agreedAheadMs([0, 4_000, DAY_MS]), 0);
  assert.is(agreedAheadMs([0, DAY_MS, DAY_MS + 5]), DAY_MS);
  assert.is(agreedAheadMs([0, DAY_MS, null]), null);
  assert.is(agreedAheadMs([0, 0, DAY_MS, null, null]), null);
});

test('without agreed time a new node takes the earlier clock, and a stamp says nothing of an age', () => {
  const clock = new TrustedClock({ wallMs: () => WALL_START_MS + 40 * DAY_MS, monotonicMs: () => 0 }, () => {});
  clock.serverClocks = () => [0, -40 * DAY_MS, null];
  clock.observe();
  assert.is(clock.nowMs(), WALL_START_MS + 10_000);
  assert.is(clock.passedAt(WALL_START_MS - DAY_MS), clock.passedMs());
});

test.run();
