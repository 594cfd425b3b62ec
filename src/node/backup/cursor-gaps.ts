// Checks the records that a log has handed off without recording the target's end, as it does before active
// version 6. A target of dead letters or scheduled records has a cursor that counts them. Results and redrives
// have no cursor, and cannot be checked. Pure.
//
// A cursor is also missing or behind after its log was replaced or recovered. If the copies show any sign of
// that, the gap is only a doubt, because a fault would make every later backup fail.
import { HANDOFFS } from '../../replica/modules/handoffs.ts';
import { defaultDeadLetterLog } from '../../wire/dead-letter.ts';
import { resultsLogOf } from '../../wire/groups/job-outcomes.ts';
import { SERVER_ORIGIN_PREFIX } from '../../wire/forwards/origin.ts';
import { servedNameOf } from '../../wire/partitions.ts';
import { isScheduleLog, seriesOf, targetOf } from '../../wire/schedules/schedule-log.ts';
import { type Copies, type Gap, lagging } from './copies.ts';
import type { CopyFacts, ForwardFacts, GroupFacts } from './copy-facts.ts';

const UPGRADE = `before active version ${HANDOFFS.activeVersion}; start this release, and take another backup`;

interface Cursor {
  readonly holder: CopyFacts;
  readonly next: number;
}

export function cursorGaps(copies: Copies, source: CopyFacts): Gap[] {
  // A node without peers leads all of its logs, so none of its replicas lags.
  if (copies.catalog.nodes.size <= 1) return [];
  const gaps = source.forwards.flatMap((forward) => upstreamGaps(copies, source, forward));
  if (isScheduleLog(source.descriptor.name)) gaps.push(...scheduleGaps(copies, source));
  for (const group of source.groups) {
    gaps.push(...groupLetterGaps(copies, source, group), ...uncheckedGaps(copies, source, group));
  }
  if (source.handoffs.length > 0) return gaps;
  return [...gaps, ...source.forwards.flatMap((forward) => forwardLetterGaps(copies, source, forward))];
}

/** A schedule log sends records again that a target lacks, except those below its checkpoint, which it trims. */
function scheduleGaps(copies: Copies, source: CopyFacts): Gap[] {
  const { name, formerUid } = source.descriptor;
  const target = copies.byName(targetOf(name));
  if (source.handoffs.length > 0 || target?.schedule.series !== seriesOf(name)) return [];
  if (target.schedule.entered >= source.schedule.entered) return [];
  return [lagging(target, name, formerUid === undefined ? 'lag' : 'doubt')];
}

function groupLetterGaps(copies: Copies, source: CopyFacts, group: GroupFacts): Gap[] {
  const { uid, formerUid } = source.descriptor;
  const name = servedNameOf(source.descriptor);
  const { deadLog, lettersWritten, uidAtLastDeath } = group;
  if (lettersWritten === 0 || source.handoffs.some(({ log }) => log === deadLog)) return [];
  const origin = `${SERVER_ORIGIN_PREFIX}${name}/group/${group.name}`;
  const target = copies.byName(deadLog);
  const cursor = target?.origins?.get(origin);
  if ((cursor?.next ?? 0) >= lettersWritten) return [];
  const isRestored = uidAtLastDeath === '' ? formerUid !== undefined : uidAtLastDeath !== uid;
  if (group.hasChangedDeadLog || cursor === undefined) {
    // The dead letters may be in a log that the group used earlier.
    if ((highestCursor(copies, origin)?.next ?? 0) >= lettersWritten) return [];
    if (source.handoffs.length > 0) return [];
  }
  if (target === undefined) return group.needsLetters ? missingLetterLog(copies, name, deadLog) : [];
  const isCertain = cursor !== undefined || (!group.hasChangedDeadLog && isOriginal(copies, source, target));
  if (isCertain && !isRestored) return [lagging(target, name)];
  return group.needsLetters ? [lagging(target, name, 'doubt')] : [];
}

/** Only the node's settings name a forward's dead-letter log, so the cursor is searched in all copies. */
function forwardLetterGaps(copies: Copies, source: CopyFacts, forward: ForwardFacts): Gap[] {
  if (forward.dead === 0) return [];
  const name = servedNameOf(source.descriptor);
  const origin = `${SERVER_ORIGIN_PREFIX}${name}/forward/${forward.name}`;
  const cursor = highestCursor(copies, origin);
  const isRestored = forward.formerOrigins.length > 0;
  if (cursor === null) {
    const target = copies.byName(defaultDeadLetterLog(forward.name));
    if (target !== undefined && isOriginal(copies, source, target) && !isRestored)
      return [lagging(target, name)];
    const message = `no log on this node has the dead letters of forward "${forward.name}"`;
    return [{ kind: 'doubt', uid: target?.descriptor.uid ?? null, message }];
  }
  // `letters` and `replacements` also count dead letters that were skipped or discarded before they were written.
  if (cursor.next < forward.dead && !isRestored) return [lagging(cursor.holder, name)];
  const replacements = cursor.holder.origins?.get(`${origin}/replacements`)?.next ?? 0;
  const isComplete = cursor.next >= forward.letters && replacements >= forward.replacements;
  return isComplete ? [] : [lagging(cursor.holder, name, 'doubt')];
}

/** Checks a forward whose upstream is a log of this cluster. The forward may have another upstream by now. */
function upstreamGaps(copies: Copies, source: CopyFacts, { origin, confirmed }: ForwardFacts): Gap[] {
  const cursor = highestCursor(copies, origin);
  if (cursor === null || cursor.next >= confirmed) return [];
  return [lagging(cursor.holder, source.descriptor.name, 'doubt')];
}

function uncheckedGaps({ catalog }: Copies, source: CopyFacts, group: GroupFacts): Gap[] {
  if (catalog.activeVersion >= HANDOFFS.activeVersion || source.handoffs.length > 0) return [];
  const { name } = source.descriptor;
  const subjects = [
    ...(group.hasResults ? [`the results in log "${resultsLogOf(name, group.name)}"`] : []),
    ...(group.mayHaveMovedJobs ? [`messages that were moved out of queue "${name}"`] : []),
  ];
  return subjects.map((subject) => {
    return { kind: 'unchecked', uid: null, message: `the backup cannot check ${subject} ${UPGRADE}` };
  });
}

/** A dead-letter log that the catalog lists is reported as a missing log instead. */
function missingLetterLog(copies: Copies, source: string, deadLog: string): Gap[] {
  if (copies.catalog.named(deadLog) !== null || copies.hasDeleted(deadLog)) return [];
  const message = `the dead-letter log "${deadLog}" of "${source}" was deleted, or has not reached this node yet`;
  return [{ kind: 'doubt', uid: null, message }];
}

/** Whether a dead-letter log without a cursor is the one that the source wrote to, and not a replacement. */
function isOriginal(copies: Copies, source: CopyFacts, { descriptor, origins }: CopyFacts): boolean {
  if (copies.hasDeleted(descriptor.name) || descriptor.createdMs > source.lastTimeMs) return false;
  // A user's replacement is not bound to the source. Another writer's replacement has that writer's dead letters.
  return origins?.sources.has(servedNameOf(source.descriptor)) === true && origins.writers.size === 0;
}

function highestCursor(copies: Copies, origin: string): Cursor | null {
  let highest: Cursor | null = null;
  for (const holder of copies.all) {
    const next = holder.origins?.get(origin)?.next;
    if (next === undefined || copies.isDeleted(holder.descriptor.uid)) continue;
    if (highest === null || next > highest.next) highest = { holder, next };
  }
  return highest;
}
