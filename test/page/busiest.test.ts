// Which queues the status and the dashboard keep when there are too many.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { busiest } from '../../src/monitor/reports/groups.ts';

const test = suite('page/busiest');

test('a queue that has only dead jobs is kept before an idle one', () => {
  const failed = { backlog: 0, deadWaiting: 600 };
  assert.equal(busiest([{ backlog: 0, deadWaiting: 0 }, failed], 1), [failed]);
});

test.run();
