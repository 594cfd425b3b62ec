// Gives the new partitions of a drop-read topic the positions of its readers. Without them, drop-read would delete the
// records of a new partition before a stopped reader gets them. But a position that nobody advances fills it.
//
// Invariant: a position is copied unless there is evidence that its reader reads only some partitions. From active
// version 10, the copy is soft unless the reader is known to read all of them.
import { hasVersion } from '../../node/active-version.ts';
import type { Directory, LogFacts, Place } from '../../node/directory.ts';
import { nullIf, ProtocolError } from '../../wire/errors.ts';
import { KAFKA_GROUPS } from '../../wire/operations/consumers.ts';
import type { ListedPosition } from '../../wire/operations/position-list.ts';
import {
  NEEDS_SOFT_POSITIONS,
  SOFT_POSITION,
  SoftAction,
  SoftReader,
} from '../../wire/operations/soft-positions.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { runAll } from './logs.ts';
import { refOf } from './settings.ts';

export interface TopicPositions {
  readonly copied: readonly string[];
  readonly soft: ReadonlyMap<string, SoftReader>;
  readonly skipped: readonly string[];
}

export const NO_POSITIONS: TopicPositions = { copied: [], soft: new Map(), skipped: [] };

interface PartitionReaders {
  readonly logStart: number;
  readonly positions: readonly ListedPosition[];
}

/** Decides which positions of these partitions belong to the whole topic. */
export async function topicPositions(
  logs: Logs,
  directory: Directory,
  partitions: readonly Place[],
): Promise<TopicPositions> {
  const soft = new Map<string, SoftReader>();
  const counts = new Map<string, number>();
  const readers = await Promise.all(
    partitions.map(async ({ log }) => {
      const { logStart } = await logs.state(refOf(log));
      const listed = await logs.positions(refOf(log), { withSoft: true });
      for (const { name, softReader } of listed) {
        if (softReader === undefined) counts.set(name, (counts.get(name) ?? 0) + 1);
        else soft.set(name, softReader as SoftReader);
      }
      return { logStart, positions: listed.filter(({ softReader }) => softReader === undefined) };
    }),
  );
  const incomplete = [...counts].flatMap(([name, count]) => (count < partitions.length ? name : []));
  const doubtful = new Set(
    incomplete.length === 0 ? [] : await withoutKafkaGroups(logs, partitions, incomplete),
  );
  const skipped = partialReaders(readers).filter((name) => doubtful.has(name) && !soft.has(name));
  for (const name of skipped) counts.delete(name);
  if (doubtful.size > 0 && (await hasVersion(directory.activeVersion, NEEDS_SOFT_POSITIONS.version))) {
    for (const name of doubtful)
      if (counts.delete(name) && !soft.has(name)) soft.set(name, SoftReader.POSITION);
  }
  for (const name of counts.keys()) soft.delete(name);
  return { copied: [...counts.keys()], soft, skipped };
}

/**
 * Returns the positions that are absent from a partition which has dropped records under a position that all of their
 * own partitions lack. Absence alone proves nothing, because a late reader has not reached every partition yet.
 */
function partialReaders(partitions: readonly PartitionReaders[]): string[] {
  // Each position has the set of its partitions, with one bit for each.
  const sets = new Map<string, bigint>();
  const droppers = new Set<string>();
  for (const [index, { positions }] of partitions.entries()) {
    for (const { name } of positions) sets.set(name, (sets.get(name) ?? 0n) | (1n << BigInt(index)));
  }
  for (const { logStart, positions } of partitions) {
    for (const { name, offset } of positions) if (logStart > 0 && offset >= logStart) droppers.add(name);
  }
  const dropperSets = [...new Set([...droppers].map((name) => sets.get(name)!))];
  const partial = [...sets].filter(([, own]) => dropperSets.some((other) => (own & other) === 0n));
  return partial.map(([name]) => name).sort();
}

/** A Kafka group reads every partition, whichever it has committed so far. Returns no name if that is unknown. */
async function withoutKafkaGroups(
  logs: Logs,
  partitions: readonly Place[],
  names: readonly string[],
): Promise<string[]> {
  try {
    const committed = await Promise.all(
      partitions.map(({ log }) => logs.invoke(KAFKA_GROUPS, { ...refOf(log), onlyCommitted: true })),
    );
    const groups = new Set(committed.flatMap(({ positions }) => positions.map(({ group }) => group)));
    return names.filter((name) => !groups.has(name));
  } catch (error) {
    if (error instanceof ProtocolError) return [];
    throw error;
  }
}

export function addPositions(logs: Logs, partition: LogFacts, { copied }: TopicPositions): Promise<void> {
  return runAll(copied, (name) =>
    logs.putPosition(refOf(partition), name, 0, 0).catch(nullIf('POSITION_MISMATCH')),
  );
}

/** The partition must have drop-read already. */
export function addSoftPositions(logs: Logs, partition: LogFacts, { soft }: TopicPositions): Promise<void> {
  return runAll([...soft], ([name, reader]) =>
    logs.invoke(SOFT_POSITION, { ...refOf(partition), name, reader, action: SoftAction.HOLD, offset: 0 }),
  );
}
