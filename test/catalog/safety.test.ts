// Whether a log can do without one of its nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { remainders } from '../../src/catalog/safety.ts';

const test = suite('catalog/safety');

/** Without n1, of so many voters, of which the last `slow` are behind. */
function dangerOf(voters, slow) {
  const replicas = Array.from({ length: voters }, (_, i) => ({
    node: `n${i + 1}`,
    votes: true,
    isCurrent: i < voters - slow,
    fault: '',
  }));
  return remainders([{ name: 'orders', leader: 'n1', replicas }], 'n1')[0].danger;
}

test('the voters that stay must be a majority of those that there are now', () => {
  assert.equal([dangerOf(3, 0), dangerOf(4, 0), dangerOf(5, 1)], ['', '', '']);
  assert.is(dangerOf(2, 0), 'orders would have no majority, with only two voters');
  assert.is(dangerOf(3, 1), 'orders would have no majority, with n3 down or behind');
  assert.is(dangerOf(4, 1), 'orders would have no majority, with n4 down or behind');
});

test.run();
