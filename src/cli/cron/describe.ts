// Formats crons for a terminal.
import type { Cron, CronStatus } from '../../client/client.ts';
import { excerpt } from '../../text/lines.ts';
import { printable } from '../../text/printable.ts';
import { exactDuration } from '../../text/units.ts';
import type { Columns } from '../output/output.ts';
import { formatDue } from '../schedules/describe.ts';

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

/** Returns a line, or '' if the cron is not blocked. */
export function describeBlocked(log: string, name: string, blocked: string | null): string {
  return blocked === null ? '' : `${printable(`cron ${name} of log ${log} cannot run: ${blocked}`)}\n`;
}
