// The consumer groups of a topic, from the JSON API.
import { fetchOfLog } from './api.ts';
import { badge, type Cell, numberColumn, show, small, stacked, textColumn } from './dom.ts';
import { number, visible } from './format.ts';
import { showSection } from './readers.ts';
import { currentRoute } from './route.ts';

const REFRESH_MS = 3000;
const COLUMNS = [...['Group', 'State', 'Members'].map(textColumn), ...['Behind', 'Unread'].map(numberColumn)];

interface ConsumerGroup {
  readonly group: string;
  readonly state: string;
  readonly lag: number;
  readonly unread: number;
  readonly unreadPartitions: readonly {
    readonly partition: number;
    readonly startOffset: number | null;
    readonly unread: number;
  }[];
  readonly members: readonly {
    readonly clientId: string;
    readonly clientHost: string;
    readonly partitions: readonly number[];
  }[];
}

let pending = { log: '', dueMs: 0 };

/** Cheap to call often. The positions of a plain log have their own table, so they are left out without members. */
export async function refreshConsumers(log: string, isPartitioned: boolean): Promise<void> {
  if (log === pending.log && performance.now() < pending.dueMs) return;
  if (log !== pending.log) show('consumers');
  const current = { log, dueMs: Number.POSITIVE_INFINITY };
  pending = current;
  if (log === '') return;
  const result = await fetchOfLog<{ groups: ConsumerGroup[] }>(log, '/consumers');
  current.dueMs = performance.now() + REFRESH_MS;
  if (current !== pending || log !== currentRoute().log) return;
  const groups = typeof result === 'string' ? [] : result.groups;
  const shown = groups.filter(({ members }) => isPartitioned || members.length > 0);
  showSection('consumers', 'Consumer groups', COLUMNS, shown.map(cellsOf));
}

/** The records in the partitions in which the group has not committed. */
function unreadCell({ unread, unreadPartitions }: ConsumerGroup): Cell {
  const behind = unreadPartitions.filter((one) => one.unread > 0);
  if (behind.length === 0) return '0';
  const bound = behind.some(({ startOffset }) => startOffset === null) ? 'up to ' : '';
  const where = behind.length === 1 ? `partition ${behind[0]!.partition}` : `${behind.length} partitions`;
  return stacked(bound + number(unread), `no commit in ${where}`);
}

function cellsOf(consumers: ConsumerGroup): Cell[] {
  const { group, state, lag, members } = consumers;
  const lines = members.flatMap(({ clientId, clientHost, partitions }) =>
    stacked(
      visible(clientId || clientHost),
      partitions.length === 0 ? 'idle' : `partitions ${partitions.join(', ')}`,
    ),
  );
  const mood = state === 'Stable' ? 'good' : 'warn';
  const stateCell = members.length === 0 ? small(state) : badge(mood, state);
  return [group, stateCell, lines, number(lag), unreadCell(consumers)];
}
