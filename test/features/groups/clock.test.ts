// Delays that begin while the node has not accepted a jump of its clock yet.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { Operator } from './operator.ts';
import { offsetsOf, Worker, withGroup } from './support.ts';

const test = suite('groups/clock');

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const QUEUE = { group: 'sqs' };

const SEQUELS = {
  'the jump is accepted': async (world) => world,
  'the node restarts': (world) => world.restart(),
  'the jump is undone and the node restarts': (world) => {
    world.clock.wall -= DAY_MS;
    return world.restart();
  },
};

for (const [name, sequel] of Object.entries(SEQUELS)) {
  test(`a snooze, a retry delay and a visibility timeout keep their length if ${name}`, async () => {
    const { world, worker } = await withGroup({}, ['a', 'b']);
    await new Operator(world, QUEUE).do('create', { leaseMs: HOUR_MS, isolation: false });
    await world.advance(1_000, DAY_MS);
    for (const action of [Settle.SNOOZE, Settle.AGAIN]) {
      await worker.settle(await worker.claim(), action, { delayMs: HOUR_MS });
    }
    await (await Worker.of(world, {}, QUEUE)).claim(2);
    const after = await sequel(world);
    const workers = [await Worker.of(after), await Worker.of(after, {}, QUEUE)];
    await after.advance(0.9 * HOUR_MS);
    for (const one of workers) assert.equal(offsetsOf(await one.claim(2)), []);
    await after.advance(0.2 * HOUR_MS);
    for (const one of workers) assert.equal(offsetsOf(await one.claim(2)), [0, 1]);
  });
}

test.run();
