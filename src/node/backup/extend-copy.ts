// Extends the copy of a log with the entries that the source has appended since, except for the progress of
// its consumers. The result is the log as it would be if its consumers had paused when it was first copied.
//
// Invariant: the extended copy gains records and releases none, so no other log has to be copied after it. The
// exception is a schedule log, which has no consumers, and is extended with all of its entries.
import type { Disk, DiskFile } from '../../index/disk.ts';
import { type Control, ControlType, decodeControl, encodeControl } from '../../replica/control.ts';
import { COMPACTION } from '../../replica/modules/compaction/compaction.ts';
import { FORWARDS } from '../../replica/modules/forwards/forwards.ts';
import { KAFKA_ROUNDS } from '../../replica/modules/forwards/kafka-rounds.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { HANDOFFS } from '../../replica/modules/handoffs.ts';
import { CRONS } from '../../replica/modules/schedules/crons.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { decodeHead, endBefore, type LogEnd, SEGMENT_HEAD_SIZE, segmentName } from '../../segment/head.ts';
import { listSegments } from '../../segment/recovery/heads-read.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { Scan } from '../../segment/scan.ts';
import { appendTime, batchSize, batchTerm, buildControlBatch, isControl } from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { isScheduleLog } from '../../wire/schedules/schedule-log.ts';
import { LOGS, LogFiles } from '../logs/files.ts';
import { beginLog, openOffline, stateAt } from '../offline.ts';
import { type LogCopy, verifyCopy } from './log-copy.ts';

/** The state modules that record which records have been consumed. */
const CONSUMER_MODULES: ReadonlySet<number> = new Set([GROUPS.id, FORWARDS.id, KAFKA_ROUNDS.id, HANDOFFS.id]);
const NOOP: Control = { type: ControlType.NOOP };

/**
 * Resolves with null if the source no longer continues the copy, for example because it has deleted a
 * segment that the copy lacks. After null or a rejection, the caller must replace the copy.
 */
export async function extendCopy(
  source: Disk,
  target: Disk,
  descriptor: LogDescriptor,
  lastIndex: number,
  yieldTurn: () => Promise<void>,
): Promise<LogCopy | 'unchanged' | null> {
  const folder = `${LOGS}/${descriptor.uid}`;
  const from = await new LogFiles(source).generationFolder(folder);
  const firstIndexes = listSegments(await source.list(from));
  const start = firstIndexes.findLastIndex((first) => first <= lastIndex + 1);
  if (start < 0) return null;
  const segments = new Map<number, DiskFile>();
  const filter = isScheduleLog(descriptor.name) ? (batch: Buffer): Buffer => batch : withoutConsumption;
  let log: SegmentedLog | null = null;
  try {
    // Open all segments first, because an open file outlives a trim.
    for (const first of firstIndexes.slice(start))
      segments.set(first, await source.open(`${from}/${segmentName(first)}`, 'read'));
    const to = await new LogFiles(target).generationFolder(folder);
    log = await openOffline(target, to, Buffer.from(descriptor.uid, 'hex'), lastIndex, yieldTurn);
    for (const [first, file] of segments) if (!(await appendSegment(log, file, first, filter))) return null;
  } finally {
    for (const file of segments.values()) await file.close();
    await log?.close();
  }
  if (log.lastIndex === lastIndex) return 'unchanged';
  const copy = await readExtended(target, descriptor, yieldTurn);
  return copy.fault === '' && copy.state.appliedIndex === log.lastIndex ? copy : null;
}

/** Copies a log from its first entry, without the progress of its consumers. Resolves like `extendCopy`. */
export async function copyWithoutProgress(
  source: Disk,
  target: Disk,
  descriptor: LogDescriptor,
  yieldTurn: () => Promise<void>,
): Promise<LogCopy | 'unchanged' | null> {
  const files = new LogFiles(target);
  await files.discard(descriptor.uid);
  await files.create(descriptor);
  const to = await files.generationFolder(`${LOGS}/${descriptor.uid}`);
  await beginLog(target, to, Buffer.from(descriptor.uid, 'hex'), yieldTurn);
  return extendCopy(source, target, descriptor, 0, yieldTurn);
}

/**
 * Rebuilds the state of an extended copy. The scan has verified the new entries, so only a compacted log is read
 * again completely, for the check of its blocks.
 */
async function readExtended(
  target: Disk,
  descriptor: LogDescriptor,
  yieldTurn: () => Promise<void>,
): Promise<LogCopy> {
  const { uid, name } = descriptor;
  const files = new LogFiles(target);
  const folder = `${LOGS}/${uid}`;
  const { state, fault } = await stateAt(
    target,
    await files.generationFolder(folder),
    Buffer.from(uid, 'hex'),
    name,
    yieldTurn,
  );
  if (state.modules.has(COMPACTION)) return verifyCopy(target, descriptor, yieldTurn);
  if (state.modules.has(CRONS)) await files.writeDescriptor(folder, { ...descriptor, hasCrons: true });
  return { state, fault };
}

/** Appends the entries of one source segment that `log` lacks. Resolves with false if it could not. */
async function appendSegment(
  log: SegmentedLog,
  file: DiskFile,
  firstIndex: number,
  filter: (batch: Buffer) => Buffer,
): Promise<boolean> {
  const bytes = Buffer.alloc(SEGMENT_HEAD_SIZE);
  const { head, mark } = decodeHead(bytes, await file.read(bytes, 0, bytes.length, 0), firstIndex);
  if (head === null || mark === null) return false;
  // The scan advances `end` after each visit, so a visit sees the end of the previous entry.
  const end = endBefore(head);
  const visit = (buffer: Buffer, at: number): void => {
    if (!endsAt(log, end) || !log.acceptsAppends) return;
    const batch = filter(buffer.subarray(at, at + batchSize(buffer, at)));
    log.append(batch, 0, batch.length, batchTerm(buffer, at), appendTime(buffer, at));
  };
  const limit = await file.size();
  const betweenReads = (): Promise<void> => log.whenIdle();
  await new Scan(end, { file, limit, bodiesFrom: 0, controlBodies: true, visit, betweenReads }).run();
  return end.index >= mark.end.index && endsAt(log, end);
}

/** Compares more than the index, because a new leader may have replaced the copy's last entries. */
function endsAt(log: SegmentedLog, end: LogEnd): boolean {
  return (
    log.lastIndex === end.index &&
    log.lastTerm === end.term &&
    log.nextOffset === end.nextOffset &&
    log.lastAppendTime === end.appendTime
  );
}

/** An omitted entry becomes a no-op, so that the copy keeps the source's indexes. */
function withoutConsumption(batch: Buffer): Buffer {
  if (!isControl(batch, 0)) return batch;
  const control = decodeControl(batch, BATCH_HEADER_SIZE, batch.length);
  if (control.type === ControlType.TRIM || control.type === ControlType.POSITIONS) return batchOf(NOOP);
  if (control.type !== ControlType.MODULES) return batch;
  const changes = control.changes.filter(({ moduleId }) => !CONSUMER_MODULES.has(moduleId));
  return batchOf(changes.length === 0 ? NOOP : { ...control, changes });
}

function batchOf(control: Control): Buffer {
  return buildControlBatch(encodeControl(control));
}
