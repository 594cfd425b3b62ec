// Tracks the records of missing segment files, which an operator may still put back.
import { acceptedRangesOf } from '../modules/accepted-loss.ts';
import { SKIPPED_RANGES, type SkippedRange } from '../modules/skipped-ranges.ts';
import type { LogReplica } from '../replica.ts';

type OffsetRange = Omit<SkippedRange, 'reader'>;

/** Returns the untrimmed offsets of missing files, except for those whose loss was accepted. */
export function missingRanges({ log, logStart, state }: LogReplica): OffsetRange[] {
  const { missingSegments } = log;
  const accepted = acceptedRangesOf(state.modules);
  const isAccepted = (offset: number): boolean =>
    accepted.some(({ firstOffset, endOffset }) => firstOffset <= offset && offset < endOffset);
  return log.damage
    .filter((range) => missingSegments.covers(range))
    .concat(missingSegments.beforeOldest(logStart) ?? [])
    .map(({ firstOffset, lastOffset }) => ({
      firstOffset: Math.max(firstOffset, logStart),
      endOffset: lastOffset + 1,
    }))
    .filter(
      ({ firstOffset, endOffset }) =>
        firstOffset < endOffset && !(isAccepted(firstOffset) && isAccepted(endOffset - 1)),
    );
}

/**
 * Protects the skipped records from drop-read, if their file is missing. The leader must call this in the turn in which
 * it stages the reader's progress.
 */
export function holdSkipped(replica: LogReplica, skipped: SkippedRange): void {
  const { reader } = skipped;
  for (const missing of missingRanges(replica)) {
    if (missing.endOffset <= skipped.firstOffset || missing.firstOffset >= skipped.endOffset) continue;
    const held = replica.modules.view(SKIPPED_RANGES).get(reader);
    const firstOffset = Math.min(
      held?.firstOffset ?? Infinity,
      Math.max(missing.firstOffset, skipped.firstOffset),
    );
    const endOffset = Math.max(held?.endOffset ?? 0, missing.endOffset);
    if (firstOffset !== held?.firstOffset || endOffset !== held.endOffset)
      replica.modules.stage(SKIPPED_RANGES, { reader, firstOffset, endOffset });
  }
}

/** Ends the protection of the reader's skipped records from offset `from` on. The replica must accept writes. */
export function releaseSkipped({ modules }: LogReplica, reader: string, from = 0): void {
  const held = modules.view(SKIPPED_RANGES).get(reader);
  if (held !== undefined && from < held.endOffset)
    modules.stage(SKIPPED_RANGES, { ...held, endOffset: from });
}
