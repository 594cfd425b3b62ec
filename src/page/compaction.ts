// The table of compacted logs, and the marks of copies and tombstones in lists of records.
import { badge, type Cell, element, numberColumn, textColumn } from './dom.ts';
import { duration, number, size, UNKNOWN, visible } from './format.ts';
import { latest } from './history.ts';
import { ofLog, showSection } from './readers.ts';
import { logLink } from './route.ts';
import type { CompactionView, Snapshot } from './sight.ts';

const COLUMNS = [
  ...['Log', 'State'].map(textColumn),
  ...['Live keys', 'Live size', 'Garbage', 'Counted', 'Without key', 'Expired without key'].map(numberColumn),
];

/** A `log` of '' selects all logs. */
export function showCompaction({ compactedLogs, status }: Snapshot, log: string): void {
  const known = (value: number | null, format: (value: number) => string): string =>
    value === null ? UNKNOWN : format(value);
  const ago = (ms: number): string => `${duration(Math.max(1000, (status.timeMs ?? Date.now()) - ms))} ago`;
  const rows = ofLog(compactedLogs, log).map((view): Cell[] => [
    logLink(view.log),
    stateOf(view),
    known(view.liveKeys, number),
    known(view.liveBytes, size),
    known(view.garbageBytes, size),
    known(view.countedMs, ago),
    number(view.keylessRetained ?? 0),
    number(view.keylessExpired),
  ]);
  showSection('compaction', 'Compaction', COLUMNS, rows);
}

function stateOf({ isStale, failure, overdueNodes, retainMs }: CompactionView): Element {
  if (isStale) return badge('warn', 'unknown');
  if (failure !== '') return badge('bad', 'stopped');
  if (overdueNodes.length > 0) return badge('bad', `erasure overdue on ${visible(overdueNodes.join(', '))}`);
  return retainMs === 0 ? badge('warn', 'no retention time') : badge('good', 'active');
}

/** True if the log is compacted, or if a forward passes its records to a compacted log. */
export function hasTombstones(log: string): boolean {
  const { compactedLogs = [], forwards = [] } = latest() ?? {};
  const feeds = forwards.filter(({ compactedTarget }) => compactedTarget !== undefined);
  return [...compactedLogs, ...feeds].some((one) => one.log === log);
}

/** In other logs, a key without a value has no special meaning. */
export function isTombstone(log: string, { key, value }: { key?: unknown; value: unknown }): boolean {
  return value === null && key != null && hasTombstones(log);
}

export const TOMBSTONE_TEXT = 'This record is a tombstone, which deletes its key.';
export const COPY_TEXT =
  'Compaction appended this unchanged value again, so that the original can be deleted or skipped.';

export const tombstoneMark = (): Element => element('mark', { title: TOMBSTONE_TEXT }, 'tombstone');

export function copyMarks(isCopy: boolean | undefined): Element[] {
  return isCopy ? [element('mark', { title: COPY_TEXT }, 'copy')] : [];
}
