// Crons in /status and the metrics. Only the leader of a log reports its crons.
import type { LogCronStats } from '../../features/cron/service.ts';
import type { CronStats } from '../../features/cron/stats.ts';
import type { MetricsText } from '../metrics/text.ts';

/** The maximum number of crons with series of their own. The most overdue ones come first. */
const CRONS_IN_METRICS_MAX = 1_000;

export interface CronWork {
  readonly cron: { stats(): LogCronStats[] };
}

/** The crons of one log. The other fields describe the cron that is due first. */
export interface CronView {
  readonly log: string;
  readonly count: number;
  readonly next: string;
  readonly nextDue: number;
  readonly lateMs: number;
  readonly blocked: string | null;
}

type Metric = readonly [name: string, type: 'counter' | 'gauge', help: string, (cron: CronStats) => number];

const METRICS: readonly Metric[] = [
  ['sidelog_cron_runs_total', 'counter', 'Scheduled runs that a cron has appended.', (cron) => cron.runs],
  [
    'sidelog_cron_missed_total',
    'counter',
    'Runs that were not appended because the server was down or the log was full.',
    (cron) => cron.missed,
  ],
  [
    'sidelog_cron_skipped_total',
    'counter',
    'Runs that were skipped because the previous one was unfinished.',
    (cron) => cron.skipped,
  ],
  [
    'sidelog_cron_next_due_timestamp_seconds',
    'gauge',
    'When the next run of a cron is due, in Unix time.',
    (cron) => cron.nextDue / 1000,
  ],
  ['sidelog_cron_late_seconds', 'gauge', 'How long the next run is overdue.', (cron) => cron.lateMs / 1000],
];

export function localCrons({ cron }: CronWork): CronView[] {
  return cron.stats().map(({ log, crons }) => {
    const { name, nextDue, lateMs, blocked } = crons.reduce((a, b) => (b.nextDue < a.nextDue ? b : a));
    return { log, count: crons.length, next: name, nextDue, lateMs, blocked: blocked || null };
  });
}

export function addCrons(text: MetricsText, work: CronWork): void {
  const logs = work.cron.stats();
  text.metric('sidelog_crons', 'gauge', 'Crons of a log that this node leads.');
  for (const { log, crons } of logs) text.sample('sidelog_crons', crons.length, { log });
  const shown = logs
    .flatMap(({ log, crons }) => crons.map((cron) => ({ log, cron })))
    .sort((a, b) => b.cron.lateMs - a.cron.lateMs)
    .slice(0, CRONS_IN_METRICS_MAX);
  for (const [name, type, help, read] of METRICS) {
    text.metric(name, type, help);
    for (const { log, cron } of shown) text.sample(name, read(cron), { log, cron: cron.name });
  }
}
