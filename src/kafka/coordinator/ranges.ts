// The assignment that the coordinator computes itself.
import type { TopicPartition } from '../../wire/partitions.ts';

export interface Subscriber {
  readonly memberId: string;
  readonly topics: readonly string[];
}

/**
 * Divides each topic into consecutive ranges, one for each of its subscribers. The oldest member must come first, so
 * that a topic with one partition does not move when a member joins.
 */
export function assignRanges(
  members: Iterable<Subscriber>,
  partitionCountOf: (topic: string) => number,
): Map<string, TopicPartition[]> {
  const shares = new Map<string, TopicPartition[]>();
  const sharesByTopic = new Map<string, TopicPartition[][]>();
  for (const { memberId, topics } of members) {
    const share: TopicPartition[] = [];
    shares.set(memberId, share);
    for (const topic of topics) {
      if (!sharesByTopic.has(topic)) sharesByTopic.set(topic, []);
      sharesByTopic.get(topic)!.push(share);
    }
  }
  for (const [topic, subscribers] of sharesByTopic) {
    const count = partitionCountOf(topic);
    let index = 0;
    for (let i = 0; index < count; i++) {
      const end = index + Math.ceil((count - index) / (subscribers.length - i));
      while (index < end) subscribers[i]!.push({ topic, index: index++ });
    }
  }
  return shares;
}
