// Declares metrics. A declaration has the name, type, labels and help text of a metric, and the function that
// reads its value. Scrapes and the reference both derive from it.
//
// Invariant: a sample has exactly the declared labels. An unknown value has no sample, and is never 0.
import type { StatisticTable } from '../../wire/statistics.ts';
import type { HistogramCounts, MetricsText, MetricType } from './text.ts';

export interface Metric {
  readonly name: string;
  readonly type: MetricType;
  readonly labels: readonly string[];
  readonly help: string;
}

export interface Metrics<Source> {
  readonly declared: readonly Metric[];
  write(text: MetricsText, source: Source): void;
}

/** Returns null if the value is unknown. A boolean is reported as 0 or 1. */
type Read<Row> = (row: Row) => number | boolean | null;

interface Entry<Data> extends Metric {
  writeSamples(text: MetricsText, data: Data): void;
}

/**
 * Starts a table of metrics without labels. `collect` runs once per scrape. If it returns null, the scrape
 * omits the whole table.
 */
export function metricsOf<Source, Data>(
  collect: (source: Source) => Data | null,
): MetricTable<Source, Data, Data> {
  return new MetricTable<Source, Data, Data>(collect, [], [], (data) => [data]);
}

/** Returns the rows of a feature that may be disabled. */
export const ifEnabled = <Row>(row: Row | null): Row[] => (row === null ? [] : [row]);

export const secondsOf = (ms: number | null): number | null => (ms === null ? null : ms / 1000);

class MetricTable<Source, Data, Row> implements Metrics<Source> {
  readonly declared: Entry<Data>[];
  readonly #collect: (source: Source) => Data | null;
  readonly #labels: readonly (keyof Row & string)[];
  readonly #rows: (data: Data) => readonly Row[];

  constructor(
    collect: (source: Source) => Data | null,
    declared: Entry<Data>[],
    labels: readonly (keyof Row & string)[],
    rows: (data: Data) => readonly Row[],
  ) {
    this.#collect = collect;
    this.declared = declared;
    this.#labels = labels;
    this.#rows = rows;
  }

  /** The following metrics have one sample per row. Each label has the value of the row's field of that name. */
  per<Label extends string, Next extends Record<Label, string | number>>(
    labels: readonly Label[],
    rows: (data: Data) => readonly Next[],
  ): MetricTable<Source, Data, Next> {
    return new MetricTable<Source, Data, Next>(this.#collect, this.declared, labels, rows);
  }

  gauge(name: string, help: string, read: Read<Row>): this {
    return this.#add(name, 'gauge', help, read);
  }

  counter(name: string, help: string, read: Read<Row>): this {
    return this.#add(name, 'counter', help, read);
  }

  /** A histogram has no labels except `le`. */
  histogram(
    name: string,
    help: string,
    boundsMs: readonly number[],
    read: (data: Data) => HistogramCounts,
  ): this {
    this.declared.push({
      name,
      type: 'histogram',
      labels: [],
      help,
      writeSamples: (text, data) => text.histogram(name, read(data), boundsMs),
    });
    return this;
  }

  /** Declares the statistics of `table` that have a metric. */
  statistics(prefix: string, table: StatisticTable, read: (row: Row, field: keyof Row) => unknown): this {
    for (const [field, { metric, description }] of Object.entries(table)) {
      if (metric === undefined) continue;
      const divisor = metric.endsWith('_seconds') ? 1000 : 1;
      this.#add(prefix + metric, metric.endsWith('_total') ? 'counter' : 'gauge', description, (row) => {
        const value = read(row, field as keyof Row);
        return typeof value === 'number' ? value / divisor : null;
      });
    }
    return this;
  }

  write(text: MetricsText, source: Source): void {
    const data = this.#collect(source);
    if (data === null) return;
    for (const { name, type, help, writeSamples } of this.declared) {
      text.metric(name, type, help);
      writeSamples(text, data);
    }
  }

  #add(name: string, type: MetricType, help: string, read: Read<Row>): this {
    const writeSamples = (text: MetricsText, data: Data): void => {
      for (const row of this.#rows(data)) {
        const value = read(row);
        if (value === null) continue;
        const labels: Record<string, string> = {};
        for (const label of this.#labels) labels[label] = String(row[label]);
        text.sample(name, Number(value), labels);
      }
    };
    this.declared.push({ name, type, labels: this.#labels, help, writeSamples });
    return this;
  }
}
