// The order of a member's commits across generations, in the pure coordinator.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { ClassicClient, Harness, parse } from './support.ts';

const test = suite('kafka/coordinator/commits');
const { ILLEGAL_GENERATION } = KafkaCode;

/** Returns a member that has held two partitions in generations 1 and 2. */
function inSecondGeneration(): [Harness, ClassicClient] {
  const h = new Harness();
  const a = new ClassicClient(h, 'a');
  for (const generation of [1, 2]) {
    a.join();
    a.sync({ a: 'orders:0 orders:1' });
    assert.is(a.generation, generation);
  }
  return [h, a];
}

test('a commit is refused once its member has committed that partition in a later generation', () => {
  const [, a] = inSecondGeneration();
  assert.equal([a.commit('orders:0', 1), a.commit('orders:0', 2)], [0, 0]);
  assert.equal([a.commit('orders:0', 1), a.commit('orders:1', 1)], [ILLEGAL_GENERATION, 0]);
});

test('a new coordinator also refuses the commit from the older generation', () => {
  const [h, a] = inSecondGeneration();
  assert.is(a.commit('orders:0', 2), 0);
  h.failOver();
  assert.equal([a.commit('orders:0', 1), a.commit('orders:0', 2)], [ILLEGAL_GENERATION, 0]);
});

test('a new coordinator accepts a commit from the older generation if no later one exists', () => {
  const [h, a] = inSecondGeneration();
  assert.is(a.commit('orders:0', 2), 0);
  h.failOver();
  assert.is(a.commit('orders:1', 1), 0);
});

test('two commits in the same millisecond have an order', () => {
  const [h] = inSecondGeneration();
  const request = { memberId: 'a', instanceId: null, partitions: parse('orders:0') };
  const [first, second] = [1, 2].map((generation) => h.call('stamp', { ...request, generation })!);
  assert.ok(first!.stampedAt.ms < second!.stampedAt.ms);
});

test.run();
