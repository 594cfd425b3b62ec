// Derives the entries that a log has lost from the check of its segments and from its snapshots.
import type { DamageRange } from '../../segment/damage.ts';
import type { VerifyReport } from '../../segment/recovery/verify.ts';
import { LIST_LENGTH_MAX, NONE } from '../../wire/limits.ts';
import { type AcceptedRange, acceptedRangesOf } from '../modules/accepted-loss.ts';
import { orderOf } from '../modules/kafka/record-order.ts';
import type { ReplicaState } from '../state.ts';
import type { LostRange } from './rule.ts';

export type LogExtent = Pick<
  VerifyReport,
  'firstIndex' | 'lastIndex' | 'firstOffset' | 'nextOffset' | 'damage'
>;

/** Returns the damage that destroyed known entries, in log order. */
export function destroyedRanges({ damage }: LogExtent): AcceptedRange[] {
  return damage
    .filter(({ firstIndex, lastIndex }) => firstIndex <= lastIndex)
    .map(({ firstIndex, lastIndex, firstOffset, lastOffset }) => ({
      firstIndex,
      lastIndex,
      firstOffset,
      endOffset: lastOffset + 1,
    }))
    .sort((a, b) => a.firstIndex - b.firstIndex);
}

/** Returns the lost entries before the log's end. Omits those that are trimmed and covered by the snapshot `base`. */
export function gapsOf(extent: LogExtent, base: ReplicaState, logStart: number): LostRange[] {
  const leading = {
    firstIndex: 1,
    lastIndex: extent.firstIndex - 1,
    firstOffset: Math.min(logStart, extent.firstOffset),
    endOffset: extent.firstOffset,
  };
  const isTrimmed = (range: AcceptedRange): boolean =>
    range === leading
      ? range.endOffset <= logStart
      : range.firstOffset < base.logStart && range.endOffset <= base.logStart;
  return [leading, ...destroyedRanges(extent)]
    .filter((range) => range.lastIndex > base.appliedIndex || !isTrimmed(range))
    .map((range) => {
      const isOneBatch = range.firstIndex === range.lastIndex && range.firstOffset < range.endOffset;
      return { ...range, isEnd: false, mayHaveControl: !isOneBatch };
    });
}

/** Whether missing oldest segments had blocks of an ordered topic. A block of tombstones takes no offsets. */
export function lacksManifests({ firstIndex }: LogExtent, { modules }: ReplicaState): boolean {
  return firstIndex > (orderOf(modules)?.neededIndex ?? Infinity);
}

export function isEndUnknown({ damage }: LogExtent): boolean {
  return damage.some(({ lastIndex }) => lastIndex === NONE);
}

export function lostEndOf(extent: LogExtent, ahead: ReplicaState | null): LostRange | null {
  if (ahead === null && !isEndUnknown(extent)) return null;
  const { lastIndex, nextOffset } = extent;
  return {
    firstIndex: lastIndex + 1,
    lastIndex: ahead?.appliedIndex ?? lastIndex + 1,
    firstOffset: nextOffset,
    endOffset: ahead?.nextOffset ?? nextOffset,
    isEnd: true,
    mayHaveControl: true,
  };
}

export function isAccepted(gap: AcceptedRange, accepted: readonly AcceptedRange[]): boolean {
  // A gap extends to the first index once retention has deleted the segments before it.
  const containsStart = ({ firstIndex, firstOffset }: AcceptedRange): boolean =>
    gap.firstIndex === 1 ? firstOffset <= gap.firstOffset : firstIndex <= gap.firstIndex;
  return accepted.some((range) => gap.lastIndex <= range.lastIndex && containsStart(range));
}

/** Whether a remedy has accepted the loss of the records between the log's start and its oldest segment. */
export function isStartAccepted(
  log: Pick<LogExtent, 'firstIndex' | 'firstOffset'>,
  state: ReplicaState,
): boolean {
  const gap = {
    firstIndex: 1,
    lastIndex: log.firstIndex - 1,
    firstOffset: state.logStart,
    endOffset: log.firstOffset,
  };
  return isAccepted(gap, acceptedRangesOf(state.modules));
}

/**
 * Returns the gaps as a snapshot stores them. Adjacent ones are merged, as they are in a copy of the log. If there are
 * too many, the remedy must be repeated after a trim.
 */
export function toAccepted(gaps: readonly AcceptedRange[]): AcceptedRange[] {
  const ranges: AcceptedRange[] = [];
  for (const gap of gaps.toSorted((a, b) => a.firstIndex - b.firstIndex)) {
    const first = gap.firstIndex <= (ranges.at(-1)?.lastIndex ?? -1) + 1 ? ranges.pop()! : gap;
    const { lastIndex, endOffset } = first.lastIndex > gap.lastIndex ? first : gap;
    ranges.push({ firstIndex: first.firstIndex, lastIndex, firstOffset: first.firstOffset, endOffset });
  }
  return ranges.slice(0, LIST_LENGTH_MAX);
}

/** Returns the ranges of `damage` that the state records as accepted. */
export function acceptedDamage(damage: readonly DamageRange[], { modules }: ReplicaState): DamageRange[] {
  const accepted = acceptedRangesOf(modules);
  return damage.filter(
    (range) =>
      range.firstIndex <= range.lastIndex &&
      isAccepted({ ...range, endOffset: range.lastOffset + 1 }, accepted),
  );
}
