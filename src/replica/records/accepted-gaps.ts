// Finds the offsets whose loss an operator has accepted, for the readers that continue past them.
import { acceptedRangesOf } from '../modules/accepted-loss.ts';
import type { ReplicaState } from '../state.ts';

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
