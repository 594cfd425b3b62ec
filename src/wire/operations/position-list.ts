// The elements of a LIST_POSITIONS response. A TLV of each frame marks the Kafka groups of an ordered log, because the
// log's own start and end do not apply to them.
import type { Codec, Reader, Writer } from '../bytes.ts';
import { listPositionsResponse, type PositionInfo, positionInfo } from '../messages.ts';

/** The size of that TLV with one group. */
const KAFKA_TLV_SIZE = 25;

/** A Kafka group's view of a compacted topic. */
export interface KafkaPosition {
  /** The start and end that Kafka's clients see. */
  readonly logStart: number;
  readonly nextOffset: number;
  /** Whether a tombstone may have expired before the group read it. */
  readonly mayHaveMissedDeletions: boolean;
}

export interface ListedPosition extends PositionInfo {
  readonly kafka?: KafkaPosition;
}

/** Measures an element for `pagesOf`, including the room that it may need in the TLV. */
export const listedPositionSize: Codec<ListedPosition> = {
  ...positionInfo,
  write(w: Writer, position: ListedPosition): void {
    positionInfo.write(w, position);
    if (position.kafka !== undefined) w.reserve(KAFKA_TLV_SIZE);
  },
};

export function writePositionList(w: Writer, positions: ListedPosition[], grease: number): void {
  const range = positions.find(({ kafka }) => kafka !== undefined)?.kafka;
  const groups = positions.flatMap(({ kafka }, index) =>
    kafka === undefined ? [] : { index, mayHaveMissedDeletions: kafka.mayHaveMissedDeletions },
  );
  listPositionsResponse.write(w, { positions, kafkaGroups: range && { ...range, groups } }, grease);
}

export function readPositionList(r: Reader): ListedPosition[] {
  const { positions, kafkaGroups } = listPositionsResponse.read(r);
  if (kafkaGroups === undefined) return positions;
  const { logStart, nextOffset, groups } = kafkaGroups;
  const missed = new Map(groups.map((group) => [group.index, group.mayHaveMissedDeletions]));
  return positions.map((position, index) => {
    const mayHaveMissedDeletions = missed.get(index);
    if (mayHaveMissedDeletions === undefined) return position;
    return { ...position, kafka: { logStart, nextOffset, mayHaveMissedDeletions } };
  });
}

/** The number of deletions that a group has missed is unknown, so they count as one record. */
export function lostRecordsOf(
  offset: number,
  { logStart, mayHaveMissedDeletions }: { logStart: number; mayHaveMissedDeletions?: boolean | undefined },
): number {
  return Math.max(logStart - offset, mayHaveMissedDeletions ? 1 : 0);
}
