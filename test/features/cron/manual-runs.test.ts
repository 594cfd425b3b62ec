// How manual runs interact with skipWhile, on one node with a simulated disk and clock.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CRONS } from '../../../src/replica/modules/schedules/crons.ts';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { DELETE_CRON, RUN_CRON } from '../../../src/wire/operations/cron.ts';
import { CLAIM, DEFINE_GROUP, SETTLE } from '../../../src/wire/operations/groups.ts';
import { From } from '../../../src/wire/ops.ts';
import { CronNode } from './support.ts';

const test = suite('manual cron runs');

const CRON = { everyMs: 1000, skipWhile: 'g' };

/** Returns a node with a scheduled run at offset 0 and manual runs at 1 and 2, all of them claimed. */
async function withThreeRuns() {
  const node = await CronNode.start();
  await node.invoke(DEFINE_GROUP, { group: 'g', flags: 0, from: From.EARLIEST, value: 0, changes: {} });
  await node.set(CRON);
  await node.advance(1000);
  await node.invoke(RUN_CRON);
  await node.invoke(RUN_CRON);
  const claim = { group: 'g', maxRecords: 3, maxBytes: 0, waitMs: 0, leaseMs: 0 };
  const { records } = await node.invoke(CLAIM, claim);
  const runsAfterFinishing = async (offset) => {
    const settlements = [{ token: records[offset].token, action: Settle.DONE, delayMs: NONE, error: '' }];
    await node.invoke(SETTLE, { group: 'g', settlements });
    await node.advance(1000);
    return (await node.get()).runs;
  };
  return { node, runsAfterFinishing };
}

for (const order of [
  [2, 1, 0],
  [0, 2, 1],
  [0, 1, 2],
]) {
  test(`runs are skipped until all earlier runs have finished, in the order ${order}`, async () => {
    const { node, runsAfterFinishing } = await withThreeRuns();
    assert.is((await node.get()).lastOffset, 2);
    await node.crash(0);
    assert.is(await runsAfterFinishing(order[0]), 1);
    node.world = await node.world.restart();
    assert.is(await runsAfterFinishing(order[1]), 1);
    assert.is(await runsAfterFinishing(order[2]), 2);
    assert.equal(node.slot.replica.modules.view(CRONS).overlapsOf('c'), []);
  });
}

test('a recreated cron does not wait for the runs of the deleted one', async () => {
  const { node } = await withThreeRuns();
  await node.invoke(DELETE_CRON);
  await node.set(CRON);
  await node.advance(1000);
  assert.is((await node.get()).runs, 1);
});

test.run();
