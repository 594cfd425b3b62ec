// The report of scheduled records. Only the leader of a log's schedule reports them.
import type { LogScheduleStats } from '../../features/schedules/service.ts';
import type { ScheduleView } from '../../page/sight.ts';
import { summaryOf } from '../../wire/schedules/described-schedules.ts';
import { LIST_SCHEDULED, STATISTICS_ONLY } from '../../wire/operations/schedules.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { metricsOf } from '../metrics/table.ts';
import { LOGS_SHOWN, PerLogQuery, queryLog } from '../remote.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';
import { overdueFindings, shownLateness } from './due.ts';

export interface ScheduleWork {
  readonly schedules: { stats(): LogScheduleStats[] };
}

export interface ScheduleFields {
  /** One entry for each log whose scheduled records this node appends. */
  readonly schedules: readonly ScheduleView[];
}

const hasPending = ({ pending }: ScheduleView): boolean => pending > 0;

const METRICS = metricsOf(localSchedules)
  .per(['log'], (schedules) => schedules)
  .gauge(
    'sidelog_scheduled_records',
    'Scheduled records that have not been appended yet.',
    ({ pending }) => pending,
  )
  .gauge(
    'sidelog_scheduled_next_due_timestamp_seconds',
    'When the next scheduled record is due, in Unix time.',
    ({ nextDue }) => (nextDue === null ? null : nextDue / 1000),
  )
  .gauge(
    'sidelog_scheduled_late_seconds',
    'How long the next scheduled record is overdue.',
    ({ lateMs }) => lateMs / 1000,
  );

const OVERDUE: Warning = {
  phrases: ['scheduled records cannot enter', 'a scheduled record'],
  explanation:
    "The log refuses a due record, or the record is over a minute late. Check the log's budget and leader.",
  lines: ({ schedules = [] }) =>
    schedules
      .filter(hasPending)
      .flatMap(({ log, blocked }) =>
        blocked === null ? [] : `scheduled records cannot enter ${log}: ${blocked}`,
      ),
  findings: ({ schedules }) => schedules.flatMap((row) => overdueFindings('a scheduled record', row)),
};

export const SCHEDULE_REPORT: Report<ScheduleFields> = {
  metrics: METRICS,
  warnings: [OVERDUE],
  fields: (facts) => ({ schedules: localSchedules(facts) }),
  table: ({ schedules = [] }, format) =>
    format.table(schedules.filter(hasPending), {
      LOG: ({ log }) => log,
      SCHEDULED: ({ pending }) => pending,
      'NEXT DUE': ({ nextDue }) => (nextDue === null ? '-' : format.time(nextDue)),
      LATE: ({ lateMs }) => format.age(shownLateness(lateMs)),
    }),
  clusterView() {
    const query = new PerLogQuery<ScheduleView>();
    return {
      refresh: (remote) =>
        query.refresh(
          remote.scheduledLogs,
          (log) => queryLog(remote, log, schedulesOf),
          // Only the leader counts the scheduled records.
          (log) => [{ log, pending: 0, nextDue: null, lateMs: 0, blocked: null }],
        ),
      merge: ({ schedules }) => ({
        schedules: query
          .merge(schedules)
          .filter((row) => hasPending(row) || row.isStale)
          .slice(0, LOGS_SHOWN),
      }),
    };
  },
};

function localSchedules({ work }: SidecarFacts): ScheduleView[] {
  return work.schedules.stats().map((stats) => ({ log: stats.log, ...summaryOf(stats) }));
}

async function schedulesOf(logs: Logs, log: string): Promise<ScheduleView[]> {
  const summary = summaryOf(await logs.invoke(LIST_SCHEDULED, { log, ...STATISTICS_ONLY }));
  return summary.pending > 0 ? [{ log, ...summary }] : [];
}
