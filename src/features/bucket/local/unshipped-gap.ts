// Finds the logs that lack segments with entries that were never uploaded. No repair can fill such a gap. An upload
// cannot read past it, and an upload that started after it would replace the bucket's earlier records.
import type { LogPoint } from '../format/contents.ts';
import type { Ledger } from '../ledger.ts';
import type { LocalLog } from './inventory.ts';

/** Entries that neither the disk nor the bucket has, and whose loss has not been accepted. */
export interface UnshippedGap {
  readonly uid: string;
  readonly log: string;
  /** The end of the bucket's copy. */
  readonly storedEnd: LogPoint;
  readonly lastMissingIndex: number;
}

export const GAP_REMEDY = 'put the files back, or run "sidelog verify --accept-loss"';

export function findUnshippedGaps(logs: readonly LocalLog[], ledger: Ledger): UnshippedGap[] {
  return logs.flatMap(({ descriptor: { uid, name }, firstIndex, lastMissingIndex = 0, logStart = 0 }) => {
    const storedEnd = ledger.find(uid)?.end;
    if (storedEnd === undefined || storedEnd.index >= lastMissingIndex) return [];
    const gap = { uid, log: name, storedEnd, lastMissingIndex };
    return canStartAfter(gap, firstIndex, logStart) ? [] : [gap];
  });
}

/** Whether the log's files begin after the gap, and all records of the bucket's copy are trimmed. */
export function canStartAfter(gap: UnshippedGap, firstIndex: number, logStart: number): boolean {
  return firstIndex > gap.lastMissingIndex && logStart >= gap.storedEnd.nextOffset;
}

export function describeGap({ log, storedEnd }: UnshippedGap): string {
  return (
    `log ${log} cannot be uploaded from offset ${storedEnd.nextOffset} on, ` +
    'because segment files that were never uploaded are missing'
  );
}
