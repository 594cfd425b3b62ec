// Formats scheduled records for display in a terminal.
import type { ScheduledRecord, ScheduleSummary } from '../../client/client.ts';
import { excerpt } from '../../text/lines.ts';
import { printable } from '../../text/printable.ts';
import type { Columns } from '../output/output.ts';
import { formatAge } from '../output/output.ts';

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

/** Returns a line that explains why scheduled records cannot be appended, or '' if nothing blocks them. */
export function describeBlocked(log: string, { blocked }: ScheduleSummary): string {
  return blocked === null ? '' : `${printable(`scheduled records cannot enter ${log}: ${blocked}`)}\n`;
}
