// Deletes and undeletes a topic. The head comes last in both, so that a retry can finish an interrupted deletion, and
// no client sees a topic that is partly restored.
import type { Directory, LogFacts, Place } from '../../node/directory.ts';
import { findPartition, partitionOfLog } from '../../node/topics.ts';
import { assert } from '../../wire/assert.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { tooManyLogs } from '../../wire/log-rules.ts';
import { faultOfTopic, partitionName } from '../../wire/partitions.ts';
import { whyUndeletable } from '../relay/explain.ts';
import type { NodeService } from '../service.ts';
import { rememberDeletedHead } from './declaration.ts';
import { confirmedHead, existingPartitions, indexesBelow, isGone, requireAbsent, runAll } from './logs.ts';
import { invalidTopic } from './refusals.ts';

/** Rejects with ProtocolError or DiskError. */
export async function deleteTopic({ parts: { directory } }: NodeService, head: LogFacts): Promise<void> {
  const place = await confirmedHead(directory, head);
  for (const partition of existingPartitions(directory, head)) {
    const message = whyUndeletable(directory.cluster, partition);
    if (message !== '') throw new ProtocolError(ErrorCode.LOG_STOPPED, { message });
  }
  const count = place.log.settings.partitionCount!;
  rememberDeletedHead(directory, place.log);
  await deletePartitions(directory, head);
  await directory.delete(place);
  await deleteAddedPartitions(directory, head, count);
}

/**
 * Deletes the partitions from index `from` on, which a concurrent growth has added to the deleted log `head`. An
 * undeletion may have begun since, and it restores the partitions of this or an earlier topic before their head.
 */
export async function deleteAddedPartitions(
  directory: Directory,
  head: LogFacts,
  from: number,
): Promise<void> {
  const deleted = directory.listDeleted(head.name, true).find(({ uid }) => uid === head.uid);
  if (deleted !== undefined && deleted.settings.series !== head.settings.series) return;
  await deleteOrphans(directory, head, from);
}

/** Deletes the partitions from index `from` on if their head is gone. */
export async function deleteOrphans(directory: Directory, head: LogFacts, from: number): Promise<void> {
  if (!(await isGone(directory, head))) return;
  const places = existingPartitions(directory, head).filter(({ log }) => log.settings.partition! >= from);
  await deletePartitions(directory, head, places);
  await restoreIfHeadExists(directory, head, places);
}

/**
 * Restores those of `places` that were deleted as orphans during an undeletion of their head. The deletion and the
 * undeletion both call this after their own change, so the later one sees both changes.
 */
async function restoreIfHeadExists(
  directory: Directory,
  { name, settings }: Pick<LogFacts, 'name' | 'settings'>,
  places: readonly Place[],
): Promise<void> {
  if (places.length === 0) return;
  await directory.refresh();
  if (directory.find(name)?.log.settings.series !== settings.series) return;
  const inTrash = new Set(directory.listDeleted(name).map(({ uid }) => uid));
  await runAll(places, async ({ log }) => {
    if (!inTrash.has(log.uid)) return;
    await directory.undelete(log.name, log.uid).catch((error: unknown) => {
      if (directory.find(log.name) === null) throw error;
    });
  });
}

function deletePartitions(
  directory: Directory,
  head: LogFacts,
  places: readonly Place[] = existingPartitions(directory, head),
): Promise<void> {
  return runAll(places, (place) => {
    assert(place.log.settings.series === head.settings.series, 'a topic deletes only its own partitions');
    return directory.delete(place).catch((error: unknown) => {
      if (!hasCode(error, ErrorCode.LOG_NOT_FOUND)) throw error;
    });
  });
}

/** Restores a deleted topic as `name`. A partition that the trash no longer has stays offline. */
export async function undeleteTopic(service: NodeService, deleted: LogFacts, name: string): Promise<Place> {
  const { directory, context } = service.parts;
  const head = { name, settings: deleted.settings };
  const count = deleted.settings.partitionCount!;
  const fault = count === 0 ? null : faultOfTopic(name, Math.max(2, count));
  if (fault !== null) throw invalidTopic(fault);
  const isPartition = (log: LogFacts): boolean =>
    log.settings.series === head.settings.series && partitionOfLog(log) !== null;
  const restored = directory
    .list('')
    .flatMap(({ log }) => (isPartition(log) ? partitionOfLog(log)!.topic : []));
  const other = restored.find((topic) => topic !== name);
  if (other !== undefined)
    throw invalidTopic(`partitions of this topic exist under the name ${other}: undelete it as ${other}`);
  // The latest deletion of each partition replaces the earlier ones.
  const inTrash = directory
    .listDeleted('')
    .filter(isPartition)
    .sort((a, b) => a.deletedMs! - b.deletedMs!);
  const uids = new Map(inTrash.map(({ settings, uid }) => [settings.partition!, uid]));
  const missing = [...new Set([...indexesBelow(count), ...uids.keys()])].filter(
    (index) => findPartition(directory, head, index) === null,
  );
  requireFree(directory, name, 'log');
  for (const index of missing) requireFree(directory, partitionName(name, index), 'partitions');
  if (directory.size + missing.filter((index) => uids.has(index)).length >= context.logsMax)
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, tooManyLogs(context.logsMax));
  const present = existingPartitions(directory, head);
  await runAll(missing, (index) => {
    const uid = uids.get(index);
    const partition = partitionName(name, index);
    return uid === undefined ? requireAbsent(directory, partition) : directory.undelete(partition, uid);
  });
  const place = await directory.undelete(name, deleted.uid);
  await restoreIfHeadExists(directory, head, present);
  return place;
}

function requireFree(directory: Directory, name: string, field: string): void {
  const uid = directory.find(name)?.log.uid;
  if (uid === undefined) return;
  const message = `the log ${name} already exists`;
  throw new ProtocolError(ErrorCode.LOG_EXISTS, { field, message, logUid: Buffer.from(uid, 'hex') });
}
