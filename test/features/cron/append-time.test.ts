// Due times and append times come from two clocks, which are read at different moments or on different nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { RUN_CRON } from '../../../src/wire/operations/cron.ts';
import { Shop } from '../schedules/support.ts';
import { CronNode, DAY } from './support.ts';

const test = suite('append times of due records');

function delayAppendClock({ world }) {
  const { clock } = world.node.context;
  const appendTimeMs = clock.appendTimeMs.bind(clock);
  clock.appendTimeMs = () => appendTimeMs() - 500;
}

const lastAppendTime = ({ world }) => world.node.directory.find('jobs').here.replica.log.lastAppendTime;

test("a run's append time is not before its due time", async () => {
  const node = await CronNode.start();
  delayAppendClock(node);
  const { nextDue } = await node.set({ everyMs: 1000 });
  await node.advance(1200);
  assert.is(lastAppendTime(node), nextDue);
  await node.invoke(RUN_CRON);
  assert.is(lastAppendTime(node), (await node.get()).lastDue);
});

test("a scheduled record's append time is not before its due time", async () => {
  const shop = await Shop.start();
  delayAppendClock(shop);
  const at = shop.nowMs + 1000;
  await shop.add('a', { at });
  await shop.advance(1200);
  assert.equal(await shop.entered(), ['a']);
  assert.is(lastAppendTime(shop), at);
});

test('a run on a clock that is years ahead does not move append times into the future', async () => {
  const node = await CronNode.start();
  const { nextDue } = await node.set({ everyMs: DAY });
  // A clean shutdown stores the time, which lets the node detect the jump.
  node.world = await node.world.restart();
  await node.crash(1000 * DAY);
  await node.advance(2000);
  assert.is((await node.get()).runs, 1);
  assert.ok(lastAppendTime(node) < nextDue);
});

test.run();
