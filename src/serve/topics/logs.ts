// The steps that all changes of a topic share.
import type { Directory, LogFacts, Place } from '../../node/directory.ts';
import { findPartition } from '../../node/topics.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { PARTITIONS_MAX } from '../../wire/partitions.ts';

export function indexesBelow(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index);
}

/**
 * Returns the partitions that exist, including those that an unfinished change has left beyond the count. Omits
 * partition 0 of a grown log, which is altered and deleted as the head.
 */
export function existingPartitions(directory: Directory, head: Pick<LogFacts, 'name' | 'settings'>): Place[] {
  return indexesBelow(PARTITIONS_MAX)
    .slice(head.settings.isGrown ? 1 : 0)
    .flatMap((index) => findPartition(directory, head, index) ?? []);
}

/** Returns the head as the cluster has it now. Rejects with ProtocolError, also if the head was deleted. */
export async function confirmedHead(directory: Directory, { name, uid }: LogFacts): Promise<Place> {
  await directory.refresh();
  const place = directory.find(name);
  if (place?.log.uid === uid) return place;
  throw await absenceOf(directory, name, uid);
}

/** Resolves with LOG_NOT_FOUND only if it is certain that no log has this name, or is about to get it. */
export function absenceOf(directory: Directory, name: string, uid: string | null): Promise<ProtocolError> {
  return new Promise((resolve) => {
    directory.confirm(name, uid, (code, options) => resolve(new ProtocolError(code, options)));
  });
}

/** A node does not find a head while it is being recovered or undeleted, so only a confirmed absence counts. */
export async function isGone(directory: Directory, { name, settings }: LogFacts): Promise<boolean> {
  const now = directory.find(name)?.log;
  if (now !== undefined) return now.settings.series !== settings.series;
  return (await absenceOf(directory, name, null)).status === ErrorCode.LOG_NOT_FOUND;
}

/** Rejects with a transient error while a log of this name is being created or restored, or may be unreadable. */
export async function requireAbsent(directory: Directory, name: string): Promise<void> {
  const absence = await absenceOf(directory, name, null);
  if (absence.status === ErrorCode.LOG_CHANGED) throw new ProtocolError(ErrorCode.NO_LEADER);
  if (absence.status !== ErrorCode.LOG_NOT_FOUND) throw absence;
}

/** Runs `work` for all items concurrently. After a failure it still waits for the others, so that a retry is alone. */
export async function runAll<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const failure = (await Promise.allSettled(items.map(work))).find((result) => result.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
}
