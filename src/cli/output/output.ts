// Command output: sentences and tables for a terminal, or JSON lines for a pipe or with --json.
import { printable } from '../../text/printable.ts';
import type { OptionSpecs, OptionValues } from '../command.ts';
import { printJson, writeStdout } from './stdout.ts';
import { formatTable } from './terminal.ts';

export const JSON_OPTION: OptionSpecs = {
  json: { type: 'boolean', help: 'print JSON (default when piped)' },
};

export function wantsJson(values: OptionValues): boolean {
  return values.json === true || !process.stdout.isTTY;
}

/** Prints one result, either as JSON or as `sentences`, one per line. */
export function printResult(values: OptionValues, result: unknown, ...sentences: string[]): void {
  if (wantsJson(values)) printJson(result);
  else void writeStdout(sentences.map((sentence) => `${printable(sentence)}\n`).join(''));
}

/** Maps each column heading to a function that returns the cell for a row. */
export type Columns<Row> = Readonly<Record<string, (row: Row) => string | number>>;

/** Prints a JSON line per row, or a table. `empty` is printed in place of a table without rows. */
export function printRows<Row>(
  values: OptionValues,
  rows: readonly Row[],
  columns: Columns<Row>,
  empty: string,
): void {
  if (wantsJson(values)) rows.forEach(printJson);
  else void writeStdout(rows.length === 0 ? `${printable(empty)}\n` : tableOf(rows, columns));
}

export function tableOf<Row>(rows: readonly Row[], columns: Columns<Row>): string {
  const cells = rows.map((row) => Object.values(columns).map((cell) => String(cell(row))));
  return formatTable([Object.keys(columns), ...cells]);
}

/** `1 record`, `1,200 records` */
export function counted(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
}

/** `0s`, `45s`, `3m 20s`, `5h 2m`, `12d 3h`; a dash for null. */
export function formatAge(ms: number | null): string {
  if (ms === null) return '-';
  const seconds = Math.max(0, Math.floor(ms / 1000));
  const minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60);
  if (minutes === 0) return `${seconds}s`;
  if (hours === 0) return `${minutes}m ${seconds % 60}s`;
  if (hours < 24) return `${hours}h ${minutes % 60}m`;
  return `${Math.floor(hours / 24)}d ${hours % 24}h`;
}
