// Adds partitions to a topic or a plain log. Every step can be repeated after a crash.
//
// Invariants: the head's count rises only when all new partitions exist and have the head's settings. A partition
// below the count is created only on an explicit request, because its records may be in a backup or in the trash.
import { isDeepStrictEqual } from 'node:util';
import type { LogFacts } from '../../node/directory.ts';
import { findPartition, partitionOfLog } from '../../node/topics.ts';
import { type LogSettings, NO_CHANGE } from '../../replica/settings.ts';
import { assert } from '../../wire/assert.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { tooManyLogs } from '../../wire/log-rules.ts';
import type { FieldsOf } from '../../wire/operation.ts';
import {
  type ADD_PARTITIONS,
  CHECK_GROWTH,
  GrowthStep,
  PartitionAction,
} from '../../wire/operations/topics.ts';
import { faultOfTopic, nameTakenError, partitionName } from '../../wire/partitions.ts';
import { SERIES_SIZE } from '../../wire/schedules/schedule-log.ts';
import type { NodeService } from '../service.ts';
import { requireNoForward } from './forwards.ts';
import { addGroups, countOwnLogs, sharedGroups } from './groups.ts';
import { confirmedHead, indexesBelow, runAll } from './logs.ts';
import { listNames } from '../list-names.ts';
import { addPositions, addSoftPositions, NO_POSITIONS, topicPositions } from './positions.ts';
import { invalidTopic } from './refusals.ts';
import { deleteOrphans } from './removal.ts';
import { applyTemplate, refOf, restoreHeadSettings, templateOf } from './settings.ts';
import { mirrorRole, promote } from './mirrors.ts';
import { MirrorRole } from '../../wire/operations/mirrors.ts';

const ATTEMPTS_MAX = 3;

/** Resolves with a warning for the operator, or null. Rejects with ProtocolError or DiskError. */
export async function addPartitions(
  service: NodeService,
  known: LogFacts,
  { action, value }: FieldsOf<typeof ADD_PARTITIONS>,
): Promise<string | null> {
  const { directory, context } = service.parts;
  const found = (await confirmedHead(directory, known)).log;
  const isPlain = found.settings.partitionCount === undefined && partitionOfLog(found) === null;
  const head = isPlain && action === PartitionAction.GROW ? await makeHead(service, found, value) : found;
  const { name } = head;
  const from = head.settings.partitionCount;
  if (from === undefined) throw invalidTopic(`${name} is not a partitioned topic`);
  await restoreHeadSettings(service, name);
  if (action === PartitionAction.RECREATE) {
    if (value >= from) throw invalidTopic(`the topic ${name} has no partition ${value}`);
    return reportSkipped(service, name, await createPartitions(service, head, [value]));
  }
  if (value === from && from > 0) return null;
  if (action === PartitionAction.FINISH && from > 0) throw alreadyExists(head);
  if (value < from) throw invalidTopic(`the topic ${name} has ${from} partitions, and cannot have fewer`);
  requireValidCount(name, value);
  assert(value > from, 'the partition count of a topic only rises');
  let skipped: readonly string[] = [];
  try {
    await withRetries(async () => {
      if (from === 1) await checkGrowth(service, head, GrowthStep.FINISH);
      skipped = await createPartitions(service, head, indexesBelow(value).slice(from));
      const place = await confirmedHead(directory, head);
      await directory.alter(place, { ...NO_CHANGE, partitions: { from, to: value } });
    });
  } catch (error) {
    // A concurrent deletion may have missed the new partitions.
    if (isDeleted(error)) await deleteOrphans(directory, head, from);
    const isOvertaken = hasCode(error, ErrorCode.INVALID_ARGUMENT) && error.detail.field === 'partitions';
    throw action === PartitionAction.FINISH && isOvertaken ? alreadyExists(head) : error;
  }
  context.logEvent('info', 'partitions added', { log: name, partitions: value });
  return reportSkipped(service, name, skipped);
}

/** Makes a plain log a topic with one partition. That cannot be undone, so all foreseeable refusals come first. */
async function makeHead(service: NodeService, log: LogFacts, count: number): Promise<LogFacts> {
  const { directory, context } = service.parts;
  const series = context.randomBytes(SERIES_SIZE).toString('hex');
  requireValidCount(log.name, count);
  // Partition 0 needs a name, but no new log.
  requireSpace(service, { ...log, settings: { ...log.settings, series } }, indexesBelow(count), -1);
  await withRetries(async () => {
    await checkGrowth(service, log, GrowthStep.BEGIN);
    await directory.alter(await confirmedHead(directory, log), { ...NO_CHANGE, series });
  });
  return (await confirmedHead(directory, log)).log;
}

async function checkGrowth(service: NodeService, log: LogFacts, step: GrowthStep): Promise<void> {
  await service.asServer((logs) => logs.invoke(CHECK_GROWTH, { ...refOf(log), step }));
}

/** An election in any one of the new logs would otherwise leave the topic unfinished, and not every client retries. */
async function withRetries(work: () => Promise<void>): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof ProtocolError && error.retriable) || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

function isDeleted(error: unknown): boolean {
  return hasCode(error, ErrorCode.LOG_NOT_FOUND) || hasCode(error, ErrorCode.LOG_CHANGED);
}

/**
 * Repeats until the head's settings have stayed the same, because a concurrent change may miss a new partition.
 * Resolves with the positions that it has not copied.
 */
async function createPartitions(
  service: NodeService,
  head: LogFacts,
  indexes: readonly number[],
): Promise<readonly string[]> {
  const { directory } = service.parts;
  const others = indexesBelow(head.settings.partitionCount!).filter((index) => !indexes.includes(index));
  const existing = others.flatMap((index) => findPartition(directory, head, index) ?? []);
  const isPromoted = (await mirrorRole(service, head)) === MirrorRole.PROMOTED;
  for (let template = await templateOf(service, head); ;) {
    if (template.stored.dropRead && indexes.at(-1)! >= head.settings.partitionCount!)
      await requireNoForward(service, head.name, existing);
    const groups = await service.asServer((logs) =>
      sharedGroups(service, logs, existing, template.stored.dropRead),
    );
    const missing = indexes.filter((index) => findPartition(directory, head, index) === null);
    requireSpace(service, head, indexes, missing.length * countOwnLogs(groups));
    const positions = template.stored.dropRead
      ? await service.asServer((logs) => topicPositions(logs, directory, existing))
      : NO_POSITIONS;
    await runAll(indexes, async (index) => {
      const name = partitionName(head.name, index);
      // A recreated partition gets records at once, and retention must not delete them before it is compacted.
      const delaysRetention = template.stored.compact && index < head.settings.partitionCount!;
      const own = { series: head.settings.series, partition: index, ...(delaysRetention && { retainMs: 0 }) };
      const settings = { ...template.settings, ...own };
      if (directory.find(name) === null) await createUnlessTaken(service, name, settings);
      const place = findPartition(directory, head, index);
      if (place === null)
        throw directory.find(name) ? nameTakenError(name) : new ProtocolError(ErrorCode.LOG_NOT_FOUND);
      if (isPromoted) await promote(service, place.log);
      await service.asServer((logs) => addPositions(logs, place.log, positions));
      await service.asServer((logs) => addGroups(logs, name, groups));
      await applyTemplate(service, template, place);
      await service.asServer((logs) => addSoftPositions(logs, place.log, positions));
    });
    const applied = template;
    template = await templateOf(service, head);
    if (isDeepStrictEqual(template, applied)) return positions.skipped;
  }
}

/** Logs the positions that new partitions did not get, and returns a warning about them. */
function reportSkipped({ parts }: NodeService, topic: string, skipped: readonly string[]): string | null {
  if (skipped.length === 0) return null;
  const positions = listNames(skipped);
  parts.context.logEvent('warn', 'positions not copied', { log: topic, positions });
  const problem = `these positions read only some partitions of ${topic}, so the new ones did not get them`;
  return `${problem}: ${positions}; drop-read waits for such a reader there only after "sidelog position put"`;
}

export async function createUnlessTaken(
  { parts }: NodeService,
  name: string,
  settings: LogSettings,
): Promise<void> {
  try {
    const { log } = await parts.directory.create(name, settings);
    parts.context.logEvent('info', 'log created', { log: name, uid: log.uid });
  } catch (error) {
    if (!hasCode(error, ErrorCode.LOG_EXISTS)) throw error;
  }
}

/** Refuses a change that would fail halfway, because a name is taken or --max-logs is too low. */
export function requireSpace(
  { parts: { directory, context } }: NodeService,
  head: Pick<LogFacts, 'name' | 'settings'>,
  indexes: readonly number[],
  otherLogCount: number,
): void {
  const missing = indexes.filter((index) => findPartition(directory, head, index) === null);
  const names = missing.map((index) => partitionName(head.name, index));
  const taken = names.find((name) => directory.find(name) !== null);
  if (taken !== undefined) throw nameTakenError(taken);
  const needed = names.length + otherLogCount;
  if (needed === 0 || directory.size + needed <= context.logsMax) return;
  const { message, ...detail } = tooManyLogs(context.logsMax);
  const need = `the topic ${head.name} needs ${needed} more logs`;
  throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { ...detail, message: `${need}, but ${message}` });
}

export function requireValidCount(name: string, count: number): void {
  const message = faultOfTopic(name, count);
  if (message !== null) throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'partitions', message });
}

export function alreadyExists({ name, uid }: LogFacts): ProtocolError {
  const message = `the topic ${name} already exists`;
  return new ProtocolError(ErrorCode.LOG_EXISTS, { message, logUid: Buffer.from(uid, 'hex') });
}
