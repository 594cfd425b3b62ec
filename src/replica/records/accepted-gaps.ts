// Finds the offsets whose loss an operator has accepted, for the readers that continue past them.
import { ErrorCode, type ErrorOptions, hasCode } from '../../wire/errors.ts';
import { acceptedRangesOf } from '../modules/accepted-loss.ts';
import type { ReplicaState } from '../state.ts';

/** Describes the DATA_LOSS of an accepted loss from `firstOffset` to before `nextOffset`. */
export function acceptedGapError(firstOffset: number, nextOffset: number): ErrorOptions {
  return {
    range: { logStart: firstOffset, committedEnd: nextOffset },
    reason: 'accepted',
    message: `these records are lost, and an operator has accepted that: continue at offset ${nextOffset}`,
  };
}

/** Returns the offset after the accepted loss at which a read has failed, or null for any other error. */
export function endOfAcceptedGap(error: unknown): number | null {
  if (!hasCode(error, ErrorCode.DATA_LOSS) || error.detail.reason !== 'accepted') return null;
  return error.detail.range?.committedEnd ?? null;
}

/** Returns the first offset from `offset` on that is not part of an accepted loss. */
export function skipAcceptedGaps({ modules }: ReplicaState, offset: number): number {
  let next = offset;
  for (const { firstOffset, endOffset } of acceptedRangesOf(modules))
    if (firstOffset <= next && next < endOffset) next = endOffset;
  return next;
}

/** Returns the offset after the last record whose loss was accepted, or 0. */
export function acceptedGapsEnd({ modules }: ReplicaState): number {
  return acceptedRangesOf(modules).findLast((range) => range.endOffset > range.firstOffset)?.endOffset ?? 0;
}
