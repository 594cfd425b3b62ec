// Scheduled records in /status and the metrics. Only the leader of a log's schedule reports them.
import type { LogScheduleStats } from '../../features/schedules/service.ts';
import type { ScheduleSummary } from '../../wire/described-schedules.ts';
import { summaryOf } from '../../wire/described-schedules.ts';
import type { MetricsText } from '../metrics/text.ts';

export interface ScheduleWork {
  readonly schedules: { stats(): LogScheduleStats[] };
}

export interface ScheduleView extends ScheduleSummary {
  readonly log: string;
}

type Gauge = readonly [name: string, help: string, value: (view: ScheduleView) => number | null];

const GAUGES: readonly Gauge[] = [
  ['sidelog_scheduled_records', 'Scheduled records that have not been appended yet.', (view) => view.pending],
  [
    'sidelog_scheduled_next_due_timestamp_seconds',
    'When the first of them is due, in Unix time; no sample without one.',
    ({ nextDue }) => (nextDue === null ? null : nextDue / 1000),
  ],
  [
    'sidelog_scheduled_late_seconds',
    'For how long the first of them has been due.',
    (view) => view.lateMs / 1000,
  ],
];

/** The schedules that this node leads, by log name. */
export function localSchedules({ schedules }: ScheduleWork): ScheduleView[] {
  return schedules.stats().map((stats) => ({ log: stats.log, ...summaryOf(stats) }));
}

export function addSchedules(text: MetricsText, work: ScheduleWork): void {
  const views = localSchedules(work);
  for (const [name, help, read] of GAUGES) {
    text.metric(name, 'gauge', help);
    for (const view of views) {
      const value = read(view);
      if (value !== null) text.sample(name, value, { log: view.log });
    }
  }
}
