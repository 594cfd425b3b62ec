// Formats the lists in the announcements of a remedy.
import type { AcceptedRange } from '../modules/accepted-loss.ts';

const ITEMS_MAX = 10;

export type OffsetRange = Pick<AcceptedRange, 'firstOffset' | 'endOffset'>;

export function describeList(items: readonly string[]): string {
  const rest = items.length - ITEMS_MAX;
  return `${items.slice(0, ITEMS_MAX).join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`;
}

export function describeOffsets(ranges: readonly OffsetRange[]): string {
  return `offsets ${describeList(ranges.map(({ firstOffset, endOffset }) => `${firstOffset}..${endOffset - 1}`))}`;
}
