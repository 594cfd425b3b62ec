// Formats scheduled records for display in a terminal.
import type { ScheduledRecord, ScheduleSummary } from '../../client/client.ts';
import type { Status } from '../../monitor/status.ts';
import { excerpt } from '../../text/lines.ts';
import { printable } from '../../text/printable.ts';
import type { Columns } from '../output.ts';
import { formatAge, tableOf } from '../output.ts';

type Row = Status['schedules'][number];

/** A shorter delay is just the normal time that an append takes, so it is not shown as late. */
const LATE_MS_MIN = 1_000;

/** Formats a time as in `2027-03-01T09:00:00Z`, which `--at` accepts. */
export function formatDue(ms: number): string {
  return new Date(ms).toISOString().replace('.000Z', 'Z');
}

export const SCHEDULED_COLUMNS: Columns<ScheduledRecord> = {
  ID: ({ id }) => id,
  DUE: ({ due }) => formatDue(due),
  IN: ({ due }) => formatAge(due - Date.now()),
  BY: ({ scheduledBy }) => scheduledBy || '-',
  KEY: ({ key }) => (key === null ? '-' : excerpt(key.toString())),
  VALUE: ({ value, damaged }) => (damaged ? '(damaged)' : excerpt(value?.toString() ?? '-')),
};

const STATUS_COLUMNS: Columns<Row> = {
  LOG: ({ log }) => log,
  SCHEDULED: ({ pending }) => pending,
  'NEXT DUE': ({ nextDue }) => (nextDue === null ? '-' : formatDue(nextDue)),
  LATE: ({ lateMs }) => formatAge(lateMs < LATE_MS_MIN ? null : lateMs),
};

/** Returns a line that explains why scheduled records cannot be appended, or '' if nothing blocks them. */
export function describeBlocked(log: string, { blocked }: ScheduleSummary): string {
  return blocked === null ? '' : `${printable(`scheduled records cannot enter ${log}: ${blocked}`)}\n`;
}

/** Returns the table of scheduled records for `sidelog status`. Older servers omit `schedules`. */
export function describeSchedules({ schedules = [] }: Partial<Status>): string {
  const rows = schedules.filter(({ pending }) => pending > 0);
  if (rows.length === 0) return '';
  return `\n${tableOf(rows, STATUS_COLUMNS)}${rows.map((row) => describeBlocked(row.log, row)).join('')}`;
}
