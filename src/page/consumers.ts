// The consumer groups of a topic, from the JSON API.
import { fetchOfLog } from './api.ts';
import { badge, type Cell, numberColumn, show, small, stacked, textColumn } from './dom.ts';
import { number, visible } from './format.ts';
import { showSection } from './readers.ts';
import { currentRoute } from './route.ts';

const REFRESH_MS = 3000;
const COLUMNS = [...['Group', 'State', 'Members'].map(textColumn), numberColumn('Behind')];

interface ConsumerGroup {
  readonly group: string;
  readonly state: string;
  readonly lag: number;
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

function cellsOf({ group, state, lag, members }: ConsumerGroup): Cell[] {
  const lines = members.flatMap(({ clientId, clientHost, partitions }) =>
    stacked(
      visible(clientId || clientHost),
      partitions.length === 0 ? 'idle' : `partitions ${partitions.join(', ')}`,
    ),
  );
  const mood = state === 'Stable' ? 'good' : 'warn';
  return [group, members.length === 0 ? small(state) : badge(mood, state), lines, number(lag)];
}
