// Formats the reports of the features for `sidelog status`.
import type { TerminalFormat } from '../monitor/report.ts';
import { REPORTS } from '../monitor/reports/all.ts';
import type { Status } from '../monitor/status.ts';
import { printable } from '../text/printable.ts';
import { formatAge, tableOf } from './output/output.ts';
import { formatDue } from './schedules/describe.ts';

const FORMAT: TerminalFormat = {
  age: formatAge,
  time: formatDue,
  table: (rows, columns) => (rows.length === 0 ? '' : tableOf(rows, columns)),
};

export function summaryRows(status: Status): string[][] {
  return REPORTS.flatMap((report) => report.summary?.(status, FORMAT) ?? []);
}

/** Returns each report's table and warnings, with an empty line before each part. */
export function describeReports(status: Partial<Status>): string {
  const parts = REPORTS.flatMap((report) => {
    const lines = (report.warnings ?? []).flatMap((warning) => warning.lines?.(status, FORMAT) ?? []);
    return [report.table?.(status, FORMAT) ?? '', lines.map((line) => `${printable(line)}\n`).join('')];
  });
  return parts.map((part) => part && `\n${part}`).join('');
}
