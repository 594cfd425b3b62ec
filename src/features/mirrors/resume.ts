// Decides where a mirror continues in its source. It runs on every new connection, before the first record is read.
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import { NONE, U64_MAX } from '../../wire/limits.ts';
import { MIRROR_ROLE, MirrorRole } from '../../wire/operations/mirrors.ts';
import { Durability } from '../../wire/ops.ts';
import { parsePartitionName } from '../../wire/partitions.ts';
import { ForwardError } from '../forwards/retries.ts';
import { isLatestOfKey, isSameRecord } from './compare.ts';
import { type Copy, OVERTAKEN } from './copy.ts';
import { type Contact, followReplaced } from './replacement.ts';
import { alignSettings, keepOrStartOver } from './setup.ts';
import type { SourceLog } from './source.ts';
import type { Mirror } from './task.ts';

/** The end of a load whose source is a mirror that is loading itself. */
export const OPEN_LOAD = U64_MAX;

export async function resume(mirror: Mirror, copy: Copy, source: SourceLog): Promise<void> {
  const { name: log, context } = copy.replica;
  const settings = await source.describe();
  const sourceUid = settings.logUid.toString('hex');
  if (settings.partitions !== undefined) {
    const remedy = `change its source to ${mirror.sourceLog}.p0, and add a mirror for each other partition`;
    throw new ForwardError('held', `the source is a topic, but ${log} is not: ${remedy}`);
  }
  const role = await source.role();
  const { logStart, committedEnd } = await source.range();
  const canRollBack = settings.durability !== Durability.FSYNC;
  const contact = { source, sourceUid, logStart, committedEnd, role, canRollBack };
  const old = copy.progress;
  const isSame = await hasSameHistory(mirror, copy, contact);
  const isReplaced = !isSame && hasCopiedRecords(copy);
  // The uid must not count as evidence once the source has trimmed the records that differ.
  if (!isSame && old.sourceUid === sourceUid) copy.store({ sourceUid: '' });
  if (isReplaced && !mirror.followsReplaced) {
    const steps = `${mirror.copiesPositions ? 'remove copyPositions and ' : ''}set onReplaced=follow`;
    const effect = old.isTable ? ', which deletes the keys that the source lacks' : '';
    const remedy = `${keepOrStartOver(mirror)}, or ${steps}${effect}`;
    throw new ForwardError(
      'held',
      `the source was recreated or restored, and may lack mirrored records: ${remedy}`,
    );
  }
  // Such a source has neither its settings nor its start yet.
  if (!isSame && settings.mirrorLoading && !settings.compact && committedEnd === 0)
    throw new ForwardError('retrying', 'the source is a mirror that has not reached its own source yet');
  await alignSettings(mirror, copy, settings);
  if (settings.compact && isReplaced) copy.noteReplacement(false, 0);
  if (settings.compact) await resumeTable(copy, contact, isSame);
  else await resumePlain(mirror, copy, contact, isSame);
  if (isReplaced) context.logEvent('warn', 'mirror follows a replaced log', { log });
}

/** Scheduled records count too, unless the log had them before its first contact. */
function hasCopiedRecords({ replica, progress }: Copy): boolean {
  const hadContact = progress.sourceUid !== '' || progress.next > 0;
  return replica.overlay.nextOffset > 0 || (hadContact && replica.modules.view(SCHEDULE).series !== '');
}

async function resumeTable(copy: Copy, contact: Contact, isSame: boolean): Promise<void> {
  const { source, sourceUid, logStart, committedEnd } = contact;
  const old = copy.progress;
  // A plain mirror with exactly the source's records continues, because a replay would revive deleted values.
  if (isSame && !old.isTable && (await source.tableStart()) <= logStart) {
    const hasSameStart = logStart === old.sourceBase && copy.replica.overlay.logStart === old.localBase;
    if (hasSameStart && copy.isAligned) return copy.store({ sourceUid, isTable: 1, loadEnd: committedEnd });
  }
  if (!isSame || !old.isTable || old.next < logStart) return startLoad(copy, source, sourceUid);
  if (old.loadEnd !== NONE && old.next < old.loadEnd)
    return startLoad(copy, source, sourceUid, old.sourceBase);
  if (old.sourceUid !== sourceUid) copy.store({ sourceUid });
}

async function resumePlain(mirror: Mirror, copy: Copy, contact: Contact, isSame: boolean): Promise<void> {
  const { sourceUid, logStart, role } = contact;
  const old = copy.progress;
  if (old.sourceUid === '' && copy.replica.overlay.nextOffset === 0 && !isSame) {
    const lost = logStart > old.next && (await isAddedPartition(mirror, copy)) ? logStart - old.next : 0;
    copy.jump(logStart, { sourceUid });
    copy.countLoss(lost, OVERTAKEN);
  } else if (!isSame) {
    await followReplaced(copy, contact);
  } else if (old.next < logStart) {
    copy.skip(logStart, OVERTAKEN);
  } else if (!copy.isAligned) {
    // Damage can take the latest progress from a log, but leave the offsets of its records used.
    copy.jump(old.next);
  }
  if (copy.progress.sourceUid !== sourceUid) copy.store({ sourceUid });
  copy.remember({ ofSource: role?.lineage?.spans ?? [] });
}

/** A mirror owes all records of a partition that was added after its first contact. */
async function isAddedPartition({ log, logs }: Mirror, { replica }: Copy): Promise<boolean> {
  if (replica.name === log) return false;
  const { firstPartitions = 0 } = await logs.invoke(MIRROR_ROLE, { log, promotes: 0 });
  return firstPartitions > 0 && parsePartitionName(replica.name)!.index >= firstPartitions;
}

/**
 * The end is read after the table start, so every key that is live at that end has a record between the two. An
 * unfinished load that began at `begunAt` continues, unless a restore has moved the table start back.
 */
export async function startLoad(
  copy: Copy,
  source: SourceLog,
  sourceUid: string,
  begunAt = Infinity,
): Promise<void> {
  const { mirrorLoading } = await source.describe();
  const tableStart = await source.tableStart();
  const { logStart, committedEnd } = await source.range();
  const loadEnd = mirrorLoading ? OPEN_LOAD : committedEnd;
  const start = Math.max(tableStart, logStart);
  if (begunAt <= start) copy.store({ sourceUid, loadEnd });
  else copy.jump(start, { sourceUid, loadEnd, isTable: 1 });
}

/**
 * Tests whether the last record that was read still has its offset and append time. Without it, the uid decides. After a
 * restore or a possible rollback the contents are compared too, because append times stand still after a clock was ahead.
 */
async function hasSameHistory(mirror: Mirror, copy: Copy, contact: Contact): Promise<boolean> {
  const { source, sourceUid, committedEnd, role } = contact;
  const old = copy.progress;
  const hasSameUid = old.sourceUid === sourceUid;
  if (old.next > committedEnd) return false;
  if (old.next === old.sourceBase) return hasSameUid;
  // Another mirror of the same log has other append times, unless by chance.
  const isSibling = role !== null && role.role !== MirrorRole.NONE && role.sourceUid === old.sourceUid;
  if (isSibling && !hasSameUid) return false;
  const first = await source.find(old.lastTime);
  const later = await source.find(old.lastTime + 1);
  if (Math.min(first.committedEnd, later.committedEnd) < old.next)
    throw new ForwardError('retrying', "the source's node is behind its leader");
  if (Math.max(first.logStart, later.logStart) >= old.next) return hasSameUid;
  if (first.offset >= old.next || old.next > later.offset) return false;
  if (hasSameUid && !contact.canRollBack) return true;
  const lastLocal = old.localBase + old.next - old.sourceBase - 1;
  const comparison = old.isTable
    ? isLatestOfKey(mirror, copy, source, old.next - 1)
    : isSameRecord(copy, lastLocal, source, old.next - 1);
  return (await comparison) ?? true;
}
