// The report of crons. Only the leader of a log reports its crons.
import type { LogCronStats } from '../../features/cron/service.ts';
import type { CronStats } from '../../features/cron/stats.ts';
import type { CronSummary } from '../../page/sight.ts';
import { allCrons, LIST_CRONS } from '../../wire/operations/cron.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { metricsOf } from '../metrics/table.ts';
import { LOGS_SHOWN, PerLogQuery, queryLog } from '../remote.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';
import { overdueFindings, shownLateness } from './due.ts';

/** The maximum number of crons with series of their own. The most overdue ones come first. */
const CRONS_IN_METRICS_MAX = 1_000;

export interface CronWork {
  readonly cron: { stats(): LogCronStats[] };
}

export interface CronFields {
  /** One entry for each log with crons that this node leads. */
  readonly crons: readonly CronSummary[];
}

const METRICS = metricsOf(({ work }: SidecarFacts) => {
  const logs = work.cron.stats();
  const all = logs.flatMap(({ log, crons }) => crons.map((stats) => ({ log, cron: stats.name, stats })));
  return { logs, shown: all.sort((a, b) => b.stats.lateMs - a.stats.lateMs).slice(0, CRONS_IN_METRICS_MAX) };
})
  .per(['log'], ({ logs }) => logs)
  .gauge('sidelog_crons', 'Crons of a log that this node leads.', ({ crons }) => crons.length)
  .per(['log', 'cron'], ({ shown }) => shown)
  .counter('sidelog_cron_runs_total', 'Scheduled runs that a cron has appended.', ({ stats }) => stats.runs)
  .counter(
    'sidelog_cron_missed_total',
    'Runs that were not appended because the server was down or the log was full.',
    ({ stats }) => stats.missed,
  )
  .counter(
    'sidelog_cron_skipped_total',
    'Runs that were skipped because the previous one was unfinished.',
    ({ stats }) => stats.skipped,
  )
  .gauge(
    'sidelog_cron_next_due_timestamp_seconds',
    'When the next run of a cron is due, in Unix time.',
    ({ stats }) => stats.nextDue / 1000,
  )
  .gauge(
    'sidelog_cron_late_seconds',
    'How long the next run is overdue.',
    ({ stats }) => stats.lateMs / 1000,
  );

const OVERDUE: Warning = {
  phrases: ['cannot run', 'a run of cron'],
  explanation:
    "The log refuses a cron's record, or the run is over a minute late. Check the log's budget and leader.",
  lines: ({ crons = [] }) =>
    crons.flatMap(({ log, next, blocked }) =>
      blocked === null ? [] : `cron ${next} of log ${log} cannot run: ${blocked}`,
    ),
  findings: ({ crons }) => crons.flatMap((row) => overdueFindings(`a run of cron ${row.next}`, row)),
};

export const CRON_REPORT: Report<CronFields> = {
  metrics: METRICS,
  warnings: [OVERDUE],
  fields: ({ work }) => ({ crons: work.cron.stats().map(({ log, crons }) => summarize(log, crons)) }),
  table: ({ crons = [] }, format) =>
    format.table(crons, {
      LOG: ({ log }) => log,
      CRONS: ({ count }) => count,
      'NEXT CRON': ({ next }) => next,
      'NEXT RUN': ({ nextDue }) => format.time(nextDue),
      LATE: ({ lateMs }) => format.age(shownLateness(lateMs)),
    }),
  clusterView() {
    const query = new PerLogQuery<CronSummary>();
    return {
      refresh: (remote) =>
        query.refresh(
          remote.userLogs,
          (log) => queryLog(remote, log, cronsOf),
          (log) => rowsOf(log, remote.replicated(log).crons),
        ),
      merge: ({ crons }) => ({ crons: query.merge(crons).slice(0, LOGS_SHOWN) }),
    };
  },
};

function summarize(
  log: string,
  crons: readonly Pick<CronStats, 'name' | 'nextDue' | 'lateMs' | 'blocked'>[],
): CronSummary {
  const { name, nextDue, lateMs, blocked } = crons.reduce((a, b) => (b.nextDue < a.nextDue ? b : a));
  return { log, count: crons.length, next: name, nextDue, lateMs, blocked: blocked || null };
}

async function cronsOf(logs: Logs, log: string): Promise<CronSummary[]> {
  const crons = await allCrons((after) => logs.invoke(LIST_CRONS, { log, flags: 0, name: '', after }));
  return rowsOf(log, crons);
}

function rowsOf(log: string, crons: readonly CronStats[]): CronSummary[] {
  return crons.length === 0 ? [] : [summarize(log, crons)];
}
