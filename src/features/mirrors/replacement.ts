// Decides where a plain mirror continues in a source that has another history.
//
// Invariant: the mirror gets each later record of the new source once, or its status says what it may have missed.
import { spansOf } from '../../replica/modules/mirror-history.ts';
import { MirrorRole, type RoleResponse } from '../../wire/operations/mirrors.ts';
import { ForwardError } from '../forwards/retries.ts';
import { isSameRecord } from './compare.ts';
import { type Copy, OVERTAKEN } from './copy.ts';
import type { SourceLog } from './source.ts';
import { latestMeeting } from './translate.ts';

/** What a new connection has found out about the source. */
export interface Contact {
  readonly source: SourceLog;
  readonly sourceUid: string;
  readonly logStart: number;
  readonly committedEnd: number;
  readonly role: RoleResponse | null;
  /** A log without fsync can lose its end, and keeps its uid. */
  readonly canRollBack: boolean;
}

export async function followReplaced(copy: Copy, contact: Contact): Promise<void> {
  if (!(await followExactly(copy, contact))) await followByTime(copy, contact);
}

/** Returns false if the source and the mirror have no log in common. */
async function followExactly(copy: Copy, { source, sourceUid, role, ...range }: Contact): Promise<boolean> {
  const { end = range.committedEnd, spans = [], tracksRestores = false } = role?.lineage ?? {};
  // Such a source may be a restored copy of the mirror's source, and then an older log in common would mislead.
  const own = spansOf(
    copy.progress,
    role?.role === MirrorRole.PROMOTED && !tracksRestores ? null : copy.history,
  );
  const meeting = latestMeeting(own, [...spans, { uid: sourceUid, start: 0, end, local: 0 }]);
  if (meeting === null) return false;
  let { offset, local } = meeting;
  if (meeting.followsRecord && (await isSameRecord(copy, local - 1, source, offset - 1)) === false)
    return false;
  // A span ends where its log last knew it to end, so the two may have further records in common.
  const { nextOffset } = copy.replica.overlay;
  const further = Math.min(nextOffset - local, end - offset);
  if (further > 0 && (await isSameRecord(copy, local + further - 1, source, offset + further - 1)))
    [offset, local] = [offset + further, local + further];
  const extra = nextOffset - local;
  if (role?.role === MirrorRole.MIRROR && offset === end && (extra > 0 || (meeting.isAhead && further === 0)))
    throw new ForwardError('retrying', 'the source is a mirror that is behind this one, and is not promoted');
  const next = Math.max(offset, range.logStart);
  copy.jump(next, { sourceUid });
  copy.countLoss(meeting.missed + next - offset, OVERTAKEN);
  if (extra > 0) copy.noteReplacement(true, extra);
  return true;
}

/** The append times of two servers say nothing about their order, so this is exact only for a restored source. */
async function followByTime(copy: Copy, { source, sourceUid, logStart }: Contact): Promise<void> {
  const { lastTime, next } = copy.progress;
  const { offset } = await source.find(lastTime + 1);
  const lost = offset === logStart ? Math.max(0, offset - next) : 0;
  copy.jump(offset, { sourceUid });
  copy.countLoss(lost, OVERTAKEN);
  if (copy.replica.overlay.nextOffset > 0 || offset > lost) copy.noteReplacement(false, offset - lost);
}
