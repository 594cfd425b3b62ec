// Partitioned topics. The overview has one row per topic, and a topic's screen lists its partitions.
import { badge, type Cell, heading, numberColumn, row, show, small, table, textColumn } from './dom.ts';
import { counted, number, size, sum, UNKNOWN } from './format.ts';
import { statisticsOf } from './history.ts';
import { logLink } from './route.ts';
import type { LogSnapshot, Snapshot } from './sight.ts';

/** Returns undefined unless the log is the head of a topic. */
export function headOf(sight: Snapshot, log: string): LogSnapshot | undefined {
  return sight.logs.find(({ name, partitions }) => name === log && partitions !== undefined);
}

function partitionsOf(sight: Snapshot, head: string): LogSnapshot[] {
  return sight.logs.filter(({ topic }) => topic === head).sort((a, b) => a.partition! - b.partition!);
}

/** Returns the names of the logs that have the records of `log`: its partitions, or the log itself. */
export function recordLogsOf(sight: Snapshot, log: string): string[] {
  return headOf(sight, log) === undefined ? [log] : partitionsOf(sight, log).map(({ name }) => name);
}

/** The cells of the overview from the name to the size. They show the state of the worst partition. */
export function topicCells(sight: Snapshot, head: LogSnapshot): Cell[] {
  const { name, partitions = 0, offlinePartitions = [] } = head;
  const logs = partitionsOf(sight, name);
  const figures = logs.flatMap((log) => statisticsOf(sight, log.name) ?? []);
  const isKnown = figures.length > 0 && figures.length === partitions - offlinePartitions.length;
  const unled = offlinePartitions.length + logs.filter(({ leader }) => leader === '').length;
  const leaders = [...new Set(logs.map(({ leader }) => leader))].sort().join(', ');
  const copies = Math.min(head.copies, ...logs.map((log) => log.copies));
  return [
    [logLink(name), small(` ${partitions < 2 ? 'unfinished' : counted(partitions, 'partition')}`)],
    unled > 0 ? badge('bad', `${unled} offline`) : leaders || UNKNOWN,
    badge(copies < head.copiesWished ? 'warn' : 'good', `${copies} of ${head.copiesWished}`),
    UNKNOWN,
    isKnown ? number(sum(figures.map(({ logStart, committedEnd }) => committedEnd - logStart))) : UNKNOWN,
    isKnown ? size(sum(figures.map(({ bytes }) => bytes))) : UNKNOWN,
  ];
}

/** `cellsOf` returns a log's cells as in the overview. */
export function showPartitions(sight: Snapshot, log: string, cellsOf: (log: LogSnapshot) => Cell[]): void {
  const head = headOf(sight, log);
  if (head === undefined) {
    show('partitions');
    return;
  }
  const columns = [
    ...['Log', 'Leader', 'Replicas'].map(textColumn),
    ...['Offsets', 'Records', 'Size'].map(numberColumn),
  ];
  const online = partitionsOf(sight, log).map((partition) => cellsOf(partition));
  const offline = (head.offlinePartitions ?? []).map((index): Cell[] => {
    return [`${log}.p${index}`, badge('bad', 'offline'), UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN];
  });
  const rows = [...offline, ...online].map((cells) => row(columns, cells));
  show('partitions', heading('Partitions'), table(columns, rows));
}
