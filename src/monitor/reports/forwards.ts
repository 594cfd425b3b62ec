// The metrics of forwards and groups. Only a log's leader reports them. An unknown value has no sample, so a
// backlog is never reported as 0 by mistake.
import { FORWARD_STATES } from '../../features/forwards/control.ts';
import type { ForwardView, GroupView } from '../../page/sight.ts';
import { FORWARD_STATISTICS, GROUP_STATISTICS, type StatisticTable } from '../../wire/statistics.ts';
import type { MetricsText } from '../metrics/text.ts';
import { busiest, type GroupStatus, localForwards, localGroups, type Work } from './groups.ts';

/** Limits the size of a scrape. */
const GROUPS_MAX = 1000;

/** A name that ends in `_total` is a counter. */
type Metric<Row> = readonly [name: string, help: string, value: (row: Row) => number | null];

/** The metrics of a table. `read` returns the statistic of that name, or null if it is unknown. */
function metricsOf<Row>(table: StatisticTable, read: (row: Row, name: keyof Row) => unknown): Metric<Row>[] {
  return Object.entries(table).flatMap(([name, { metric, description }]): Metric<Row>[] => {
    if (metric === undefined) return [];
    const divisor = metric.endsWith('_seconds') ? 1000 : 1;
    const sample = (row: Row): number | null => {
      const value = read(row, name as keyof Row);
      return typeof value === 'number' ? value / divisor : null;
    };
    return [[metric, description, sample]];
  });
}

/** These statistics do not depend on the stored totals of a forward. */
const WITHOUT_TOTALS: ReadonlySet<keyof ForwardView> = new Set(['behind', 'oldestAgeMs', 'refusalsInARow']);

/** Totals are known only while the forward runs. A sample of 0 in between would look like a counter reset. */
const FORWARD_METRICS = metricsOf<ForwardView>(FORWARD_STATISTICS, (forward, name) => {
  const hasTotals = forward.behind !== null && forward.state !== 'unconfigured';
  return hasTotals || WITHOUT_TOTALS.has(name) ? forward[name] : null;
});

const GROUP_METRICS: readonly Metric<GroupStatus>[] = [
  ...metricsOf<GroupView>(GROUP_STATISTICS, (group, name) => group[name]),
  ['in_work_records', 'Jobs that are running.', ({ inWork }) => inWork],
  ['failed_records', 'Records of the backlog that wait for a retry or a dead letter.', (one) => one.failed],
  ['blocked', '1 while the group cannot move on to new records.', (one) => Number(one.blockedReason !== '')],
  ['paused', '1 while the group is paused.', ({ paused }) => Number(paused)],
  [
    'read_ahead_paused',
    '1 while a limit keeps the group from sorting more jobs by key.',
    ({ readAheadPaused }) => Number(readAheadPaused !== null),
  ],
];

export function addWork(text: MetricsText, work: Work): void {
  const forwards = localForwards(work, true);
  text.metric('sidelog_forward_state', 'gauge', '1 for the state that a forward is in, 0 for the others.');
  for (const { name, log, state: present } of forwards) {
    for (const state of FORWARD_STATES) {
      text.sample('sidelog_forward_state', Number(state === present), { log, forward: name, state });
    }
  }
  addAll(text, 'sidelog_forward_', FORWARD_METRICS, forwards, ({ log, name }) => ({ log, forward: name }));
  const groups = busiest(localGroups(work), GROUPS_MAX);
  addAll(text, 'sidelog_group_', GROUP_METRICS, groups, ({ log, group }) => ({ log, group }));
}

function addAll<Row>(
  text: MetricsText,
  prefix: string,
  metrics: readonly Metric<Row>[],
  rows: readonly Row[],
  labelsOf: (row: Row) => Record<string, string>,
): void {
  for (const [name, help, read] of metrics) {
    text.metric(prefix + name, name.endsWith('_total') ? 'counter' : 'gauge', help);
    for (const row of rows) {
      const value = read(row);
      if (value !== null) text.sample(prefix + name, value, labelsOf(row));
    }
  }
}
