// The tables of metrics and status warnings in the generated reference.
import { METRICS } from '../../src/monitor/metrics/scrape.ts';
import { WARNINGS } from '../../src/monitor/warnings.ts';
import { code, table } from './markdown.ts';

export function metricsTable(): string {
  const rows = METRICS.map(({ name, type, labels, help }) => [
    code(name),
    type,
    labels.map(code).join(' '),
    help,
  ]);
  return table(['Metric', 'Type', 'Labels', 'Meaning'], rows);
}

export function alertsTable(): string {
  const rows = WARNINGS.map(({ phrases, explanation }) => [phrases.map(code).join('<br>'), explanation]);
  return table(['The message contains', 'Meaning and remedy'], rows);
}
