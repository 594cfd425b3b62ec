// A forward reads one log and writes one log. These checks refuse the changes of a topic that would break a forward,
// or delete records that it should have sent.
import type { Place } from '../../node/directory.ts';
import type { NodeService } from '../service.ts';
import { invalidTopic } from './refusals.ts';

/** Refuses the growth of a drop-read topic with a forward, because no forward would hold an added partition's records. */
export async function requireNoForward(
  { parts: { context } }: NodeService,
  topic: string,
  partitions: readonly Place[],
): Promise<void> {
  const lists = await Promise.all(partitions.map(({ log }) => context.forwardsOf?.(log.name) ?? []));
  const index = lists.findIndex((forwards) => forwards.length > 0);
  if (index === -1) return;
  throw invalidTopic(
    `${topic} cannot get more partitions, because the forward ${lists[index]![0]} reads ` +
      `${partitions[index]!.log.name}, and drop-read would delete the records of a new partition before a forward ` +
      'sends them: set --keep-read, add the partitions and their forwards, and then set --drop-read again',
  );
}

/** Refuses a partitioned topic under a name that a forward needs for a plain log. */
export function requireUnforwardedName({ parts: { context } }: NodeService, topic: string): void {
  if (!context.isUsedByForward?.(topic)) return;
  throw invalidTopic(
    `${topic} must have one partition, because a forward names it: create it without partitions, ` +
      `or make the forwards name its partitions, such as ${topic}.p0`,
  );
}
