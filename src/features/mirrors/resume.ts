// Decides where a mirror continues in its source. It runs on every new connection, before the first record is read.
import type { Progress } from '../../replica/modules/mirror.ts';
import { NONE } from '../../wire/limits.ts';
import { ForwardError } from '../forwards/retries.ts';
import type { Copy } from './copy.ts';
import { alignSettings } from './setup.ts';
import type { SourceLog } from './source.ts';
import type { Mirror } from './task.ts';

const OVERTAKEN = 'the source deleted them before they were read';

export async function resume(mirror: Mirror, copy: Copy, source: SourceLog): Promise<void> {
  const { name: log, context, overlay } = copy.replica;
  const settings = await source.describe();
  const sourceUid = settings.logUid.toString('hex');
  if (settings.partitions !== undefined) {
    const remedy = `change its source to ${mirror.sourceLog}.p0, and add a mirror for each other partition`;
    throw new ForwardError('held', `the source is a topic, but ${log} is not: ${remedy}`);
  }
  const { logStart, committedEnd } = await source.range();
  const old = copy.progress;
  const isSame = await hasSameHistory(source, old, sourceUid, committedEnd);
  if (!isSame && overlay.nextOffset > 0) {
    // The uid must not count as evidence once the source has trimmed the records that differ.
    if (old.sourceUid === sourceUid) copy.store({ sourceUid: '' });
    if (!mirror.followsReplaced) {
      const remedy = `set onReplaced=follow, or promote or delete ${mirror.log}`;
      throw new ForwardError(
        'held',
        `the source was recreated or restored, and may lack mirrored records: ${remedy}`,
      );
    }
    context.logEvent('warn', 'mirror follows a replaced log', { log });
  }
  await alignSettings(mirror, copy, settings);
  const isAligned = overlay.nextOffset - old.localBase === old.next - old.sourceBase;
  if (settings.compact) {
    // A plain mirror with exactly the source's records continues, because a replay would revive deleted values.
    if (isSame && !old.isTable && (await source.tableStart()) <= logStart) {
      const hasSameStart = logStart === old.sourceBase && overlay.logStart === old.localBase;
      if (hasSameStart && isAligned) return copy.store({ sourceUid, isTable: 1, loadEnd: committedEnd });
    }
    if (!isSame || !old.isTable || old.next < logStart) return startLoad(copy, source, sourceUid);
    if (old.loadEnd !== NONE && old.next < old.loadEnd)
      return startLoad(copy, source, sourceUid, old.sourceBase);
  } else if (!isSame) {
    const { offset } = await source.find(old.lastTime + 1);
    if (old.lastTime > 0 && offset === logStart && offset > old.next) copy.skip(offset, OVERTAKEN);
    return copy.jump(offset, { sourceUid });
  } else if (old.next < logStart) {
    copy.skip(logStart, OVERTAKEN);
  } else if (!isAligned) {
    // Damage can take the latest progress from a log, but leave the offsets of its records used.
    copy.jump(old.next);
  }
  if (old.sourceUid !== sourceUid) copy.store({ sourceUid });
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
  const tableStart = await source.tableStart();
  const { logStart, committedEnd: loadEnd } = await source.range();
  const start = Math.max(tableStart, logStart);
  if (begunAt <= start) copy.store({ sourceUid, loadEnd });
  else copy.jump(start, { sourceUid, loadEnd, isTable: 1 });
}

/** Tests whether the last record that was read still has its offset and append time. Without it, the uid decides. */
async function hasSameHistory(source: SourceLog, old: Progress, uid: string, end: number): Promise<boolean> {
  if (old.next > end) return false;
  if (old.next === old.sourceBase) return old.sourceUid === uid;
  const first = await source.find(old.lastTime);
  const later = await source.find(old.lastTime + 1);
  if (Math.min(first.committedEnd, later.committedEnd) < old.next)
    throw new ForwardError('retrying', "the source's node is behind its leader");
  if (Math.max(first.logStart, later.logStart) >= old.next) return old.sourceUid === uid;
  return first.offset < old.next && old.next <= later.offset;
}
