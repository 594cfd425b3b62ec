// Formats crons for a terminal.
import type { Cron, CronStatus } from '../../client/client.ts';
import type { Status } from '../../monitor/status.ts';
import { excerpt } from '../../text/lines.ts';
import { printable } from '../../text/printable.ts';
import { exactDuration } from '../../text/units.ts';
import { type Columns, formatAge, tableOf } from '../output.ts';
import { formatDue } from '../schedules/describe.ts';

/** A run that is less late than this is just being appended. */
const LATE_MS_MIN = 1_000;

export function formatSchedule({ expression, everyMs, zone }: CronStatus): string {
  return everyMs === null ? `${expression} (${zone})` : `every ${exactDuration(everyMs)}`;
}

export const CRON_COLUMNS: Columns<Cron> = {
  NAME: ({ name }) => name,
  SCHEDULE: formatSchedule,
  'LAST RUN': ({ lastDue }) => (lastDue === null ? '-' : formatDue(lastDue)),
  'NEXT RUN': ({ nextDue }) => formatDue(nextDue),
  RUNS: ({ runs }) => runs,
  MISSED: ({ missed }) => missed,
  SKIPPED: ({ skipped }) => skipped,
};

export const RECORD_COLUMNS: Columns<Cron> = {
  VALUE: ({ record }) => excerpt(record?.value?.toString() ?? '-'),
};

const STATUS_COLUMNS: Columns<Status['crons'][number]> = {
  LOG: ({ log }) => log,
  CRONS: ({ count }) => count,
  'NEXT CRON': ({ next }) => next,
  'NEXT RUN': ({ nextDue }) => formatDue(nextDue),
  LATE: ({ lateMs }) => formatAge(lateMs < LATE_MS_MIN ? null : lateMs),
};

/** Returns a line, or '' if the cron is not blocked. */
export function describeBlocked(log: string, name: string, blocked: string | null): string {
  return blocked === null ? '' : `${printable(`cron ${name} of log ${log} cannot run: ${blocked}`)}\n`;
}

/** Returns the table for `sidelog status`. Older servers report no crons. */
export function describeCrons({ crons = [] }: Partial<Status>): string {
  if (crons.length === 0) return '';
  const problems = crons.map(({ log, next, blocked }) => describeBlocked(log, next, blocked));
  return `\n${tableOf(crons, STATUS_COLUMNS)}${problems.join('')}`;
}
