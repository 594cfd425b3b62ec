// The uniform assignor, under random changes of a group.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { keyOf } from '../../../src/kafka/coordinator/group.ts';
import { assignUniformly } from '../../../src/kafka/coordinator/uniform.ts';
import { Prng, testSeed } from '../../support/prng.ts';

const test = suite('kafka/coordinator/uniform');
const TOPICS = ['a', 'b', 'c', 'd', 'e', 'f'];

const assign = (members, countOf, previous = new Map()) =>
  assignUniformly(members, countOf, ({ memberId }) => previous.get(memberId) ?? []);

test('with equal topics, a new member takes only its share, and a leaving member moves only its own', () => {
  const members = [];
  let shares = new Map();
  const reassign = () => {
    const previous = shares;
    shares = assign(members, () => 2, previous);
    const isMoved = (id, partition) => !previous.get(id)?.map(keyOf).includes(keyOf(partition));
    return [...shares].flatMap(([id, share]) => share.filter((partition) => isMoved(id, partition))).length;
  };
  for (let count = 1; count <= 6; count++) {
    members.push({ memberId: `m${count}`, topics: TOPICS });
    assert.is(reassign(), Math.floor(12 / count));
  }
  assert.ok([...shares.values()].every(({ length }) => length === 2));
  members.shift();
  assert.is(reassign(), 2);
});

test('each partition has one subscriber, no move would improve the balance, and the result is stable', () => {
  const prng = new Prng(testSeed('uniform'));
  const counts = new Map();
  const countOf = (topic) => counts.get(topic) ?? 0;
  let [members, shares] = [[], new Map()];
  for (let step = 0; step < 500; step++) {
    const changed = `m${prng.next(8)}`;
    members = members.filter(({ memberId }) => memberId !== changed);
    if (prng.chance(0.7)) members.push({ memberId: changed, topics: TOPICS.filter(() => prng.chance(0.5)) });
    counts.set(prng.pick(TOPICS), prng.next(12));
    shares = assign(members, countOf, shares);
    const wanted = [...new Set(members.flatMap(({ topics }) => topics))].flatMap((topic) =>
      Array.from({ length: countOf(topic) }, (_, index) => keyOf({ topic, index })),
    );
    assert.equal([...shares.values()].flat().map(keyOf).sort(), wanted.sort());
    for (const [id, share] of shares) {
      for (const { topic } of share) {
        const subscribers = members.flatMap(({ memberId, topics }) =>
          topics.includes(topic) ? memberId : [],
        );
        assert.ok(subscribers.includes(id));
        assert.ok(subscribers.every((other) => shares.get(other).length >= share.length - 1));
      }
    }
    assert.equal([...assign(members, countOf, shares)], [...shares]);
  }
});

test.run();
