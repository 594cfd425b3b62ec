// The elements of a LIST_POSITIONS response. A TLV of each frame marks the Kafka groups of an ordered log, because the
// log's own start and end do not apply to them. Another TLV marks the soft positions, which are listed only on request.
import type { Codec, Reader, Writer } from '../bytes.ts';
import { listPositionsResponse, type PositionInfo, positionInfo } from '../messages.ts';

/** The size of that TLV with one group. */
const KAFKA_TLV_SIZE = 25;
/** The size of the other TLV with one soft position. */
const SOFT_TLV_SIZE = 9;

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
  /** Set for a soft position. It is a SoftReader, unless a later release has added a kind. */
  readonly softReader?: number;
}

/** Measures an element for `pagesOf`, including the room that it may need in the TLV. */
export const listedPositionSize: Codec<ListedPosition> = {
  ...positionInfo,
  write(w: Writer, position: ListedPosition): void {
    positionInfo.write(w, position);
    if (position.kafka !== undefined) w.reserve(KAFKA_TLV_SIZE);
    if (position.softReader !== undefined) w.reserve(SOFT_TLV_SIZE);
  },
};

export function writePositionList(w: Writer, positions: ListedPosition[], grease: number): void {
  const range = positions.find(({ kafka }) => kafka !== undefined)?.kafka;
  const groups = positions.flatMap(({ kafka }, index) =>
    kafka === undefined ? [] : { index, mayHaveMissedDeletions: kafka.mayHaveMissedDeletions },
  );
  const rows = positions.flatMap(({ softReader: reader }, index) =>
    reader === undefined ? [] : { index, reader },
  );
  const softPositions = rows.length === 0 ? undefined : { rows };
  listPositionsResponse.write(
    w,
    { positions, kafkaGroups: range && { ...range, groups }, softPositions },
    grease,
  );
}

export function readPositionList(r: Reader): ListedPosition[] {
  const { positions: plain, kafkaGroups, softPositions } = listPositionsResponse.read(r);
  const readers = new Map(softPositions?.rows.map(({ index, reader }) => [index, reader]));
  const positions = plain.map((position, index) => {
    const softReader = readers.get(index);
    return softReader === undefined ? position : { ...position, softReader };
  });
  if (kafkaGroups === undefined) return positions;
  const { logStart, nextOffset, groups } = kafkaGroups;
  const missed = new Map(groups.map((group) => [group.index, group.mayHaveMissedDeletions]));
  return positions.map((position, index) => {
    const mayHaveMissedDeletions = missed.get(index);
    if (mayHaveMissedDeletions === undefined) return position;
    return { ...position, kafka: { logStart, nextOffset, mayHaveMissedDeletions } };
  });
}

/** Returns a position as the client library and the HTTP API show it. */
export function withSoftFlag({
  softReader,
  ...position
}: ListedPosition): ListedPosition & { readonly soft?: true } {
  return softReader === undefined ? position : { ...position, soft: true };
}

/** The number of deletions that a group has missed is unknown, so they count as one record. */
export function lostRecordsOf(
  offset: number,
  { logStart, mayHaveMissedDeletions }: { logStart: number; mayHaveMissedDeletions?: boolean | undefined },
): number {
  return Math.max(logStart - offset, mayHaveMissedDeletions ? 1 : 0);
}
