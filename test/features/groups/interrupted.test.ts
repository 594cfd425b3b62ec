// Attempts that fail together, as the requests of a push do when its application crashes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLAIMED_ALONE, CLAIMED_INTERRUPTED } from '../../../src/wire/groups/groups.ts';
import { AGAIN, ALREADY_SETTLED, OK, Worker, withGroup } from './support.ts';

const test = suite('groups/interrupted');

function interrupt({ client }, records) {
  return new Worker(client, { isInterrupted: true }).settle(records, AGAIN, { delayMs: 0, error: 'reset' });
}

test('a job gets an interrupted attempt back only once, and is claimed alone after a restart', async () => {
  const { world, worker } = await withGroup({ maxAttempts: 1 }, ['a', 'b']);
  const both = await worker.claim(2);
  assert.equal(await interrupt(worker, both), [OK, OK]);
  assert.equal(await interrupt(worker, both), [ALREADY_SETTLED, ALREADY_SETTLED]);
  const next = await Worker.of(await world.restart());
  const claimed = await next.claim(2);
  assert.equal(
    claimed.map(({ offset, attempt, flags }) => [offset, attempt, flags]),
    [[0, 1, CLAIMED_ALONE | CLAIMED_INTERRUPTED]],
  );
  await interrupt(next, claimed);
  const { dead, backlog } = await next.show();
  assert.equal([dead, backlog], [1, 1]);
});

test.run();
