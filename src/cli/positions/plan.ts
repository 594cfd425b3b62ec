// Works out where `sidelog position seek` would move a position in one partition. It changes nothing.
import type { Client } from '../../client/client.ts';
import type { KafkaOffsets } from '../../http/logs/kafka-offset-table.ts';
import { CliError, type OptionValues } from '../command.ts';
import { connectOptions } from '../connection.ts';
import { describeNow } from '../operands.ts';
import { fetchPage } from '../page.ts';
import type { Partition } from './partitions.ts';
import type { Target } from './target.ts';

export interface Seek {
  readonly client: Client;
  readonly values: OptionValues;
  readonly name: string;
  readonly target: Target;
  /** The time of a target of that kind, in Unix milliseconds. */
  readonly timeMs: number | undefined;
  /** Whether the position is a Kafka group's. */
  readonly isKafka: boolean;
  readonly isCompacted: boolean;
}

export interface Move extends Partition {
  readonly logUid: string;
  /** Null stands for no position. */
  readonly previous: number | null;
  readonly offset: number | null;
  /** Set if the move deletes a soft position. */
  readonly deletesSoft: boolean;
  /** The start and the end that the position's consumer sees. */
  readonly logStart: number;
  readonly committedEnd: number;
  /** Whether Kafka's clients see other offsets than other readers do. */
  readonly isOrdered: boolean;
}

/** Rejects with CliError or SidelogError. */
export async function planMove(seek: Seek, partition: Partition): Promise<Move> {
  const { client, name, isKafka, timeMs } = seek;
  const { log } = partition;
  const own = await describeNow(client, log);
  const previous = await client.positions.get(log, name);
  if (!own.isCurrent)
    throw new CliError(`the end of "${log}" is unknown, because its leader does not respond`);
  const kafka = seek.isCompacted ? await findKafkaOffsets(seek, log) : null;
  const isOrdered = kafka?.isOrdered === true;
  const range: Omit<KafkaOffsets, 'isOrdered'> =
    isKafka && isOrdered ? kafka : timeMs === undefined ? own : await client.findOffset(log, timeMs);
  const { logStart, committedEnd } = range;
  const offset = offsetIn(range, seek.target, partition);
  // A former position can be below the start or beyond Kafka's end, and must be accepted to undo a move.
  if (offset !== null && offset > Math.max(committedEnd, own.committedEnd))
    throw new CliError(`offset ${offset} is beyond the end of "${log}", which is ${committedEnd}`);
  const listed = previous === null && offset === null ? await client.positions.list(log) : [];
  const deletesSoft = listed.some((position) => position.name === name);
  return {
    ...partition,
    logUid: own.logUid,
    previous,
    offset,
    deletesSoft,
    logStart,
    committedEnd,
    isOrdered,
  };
}

function offsetIn(
  range: Omit<KafkaOffsets, 'isOrdered'>,
  target: Target,
  { partition }: Partition,
): number | null {
  switch (target.kind) {
    case 'start':
      return range.logStart;
    case 'end':
      return range.committedEnd;
    case 'time':
      return range.offset!;
    case 'offset':
      return target.offset;
    case 'list':
      return target.offsets.get(partition ?? 0) ?? null;
  }
}

function findKafkaOffsets({ values, isKafka, timeMs }: Seek, log: string): Promise<KafkaOffsets> {
  const path = `/v1/logs/${log}/kafka-offsets${isKafka && timeMs !== undefined ? `?time=${timeMs}` : ''}`;
  return fetchPage<KafkaOffsets>(connectOptions(values), path, (page) => 'isOrdered' in page);
}
