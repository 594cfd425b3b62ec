// The `uniform` assignor of KIP-848. It balances the partitions of all topics together, and moves few of them.
//
// Invariant: in the result, no subscriber of a partition's topic has two partitions fewer than that partition's member.
import type { TopicPartition } from '../../wire/partitions.ts';
import { keyOf } from './group.ts';
import type { Subscriber } from './ranges.ts';

type Share = TopicPartition[];

/** `previousOf` returns the partitions that a member should keep if it can. */
export function assignUniformly<S extends Subscriber>(
  members: Iterable<S>,
  partitionCountOf: (topic: string) => number,
  previousOf: (member: S) => readonly TopicPartition[],
): Map<string, Share> {
  const shares = new Map<string, Share>();
  const sharesByTopic = new Map<string, Share[]>();
  const kept = new Set<string>();
  for (const member of members) {
    const topics = new Set(member.topics);
    const share = previousOf(member).filter(
      (one) => topics.has(one.topic) && one.index < partitionCountOf(one.topic) && !kept.has(keyOf(one)),
    );
    for (const partition of share) kept.add(keyOf(partition));
    shares.set(member.memberId, share);
    for (const topic of topics) {
      if (!sharesByTopic.has(topic)) sharesByTopic.set(topic, []);
      sharesByTopic.get(topic)!.push(share);
    }
  }
  // The topics with the fewest subscribers leave the least choice, so they come first.
  for (const [topic, subscribers] of [...sharesByTopic].sort(([, a], [, b]) => a.length - b.length)) {
    const count = partitionCountOf(topic);
    for (let index = 0; index < count; index++)
      if (!kept.has(keyOf({ topic, index }))) smallestOf(subscribers).push({ topic, index });
  }
  let hasMoved = shares.size > 1;
  while (hasMoved) hasMoved = levelOnce([...shares.values()], sharesByTopic);
  return shares;
}

function smallestOf(shares: readonly Share[]): Share {
  return shares.reduce((smallest, share) => (share.length < smallest.length ? share : smallest));
}

/** Moves partitions out of the largest shares first, and examines each one at most once. Returns whether any moved. */
function levelOnce(shares: readonly Share[], sharesByTopic: ReadonlyMap<string, Share[]>): boolean {
  const unexamined = shares.map(({ length }) => length);
  let hasMoved = false;
  for (let size = Math.max(...unexamined); size > smallestOf(shares).length + 1; size--) {
    for (const [i, share] of shares.entries()) {
      while (share.length === size && unexamined[i]! > 0) {
        const at = --unexamined[i]!;
        const receiver = smallestOf(sharesByTopic.get(share[at]!.topic)!);
        if (receiver.length + 1 >= size) continue;
        receiver.push(...share.splice(at, 1));
        hasMoved = true;
      }
    }
  }
  return hasMoved;
}
