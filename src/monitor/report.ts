// A report is everything that one feature contributes to monitoring. /metrics, /status, `sidelog status` and the
// dashboard loop over the reports in reports/all.ts.
//
// Invariant: a report imports only types from the server, because `sidelog status` loads it too.
import type { Finding, Snapshot } from '../page/sight.ts';
import type { Metrics } from './metrics/table.ts';
import type { ClusterView } from './remote.ts';
import type { SidecarFacts, Status } from './status.ts';

export interface Report<Fields extends object = object> {
  readonly metrics: Metrics<SidecarFacts>;
  /** Returns the feature's fields of /status. */
  fields?(facts: SidecarFacts): Fields;
  /** Returns rows for the summary of `sidelog status`. */
  summary?(status: Status, format: TerminalFormat): string[][];
  /** Returns the feature's table in `sidelog status`, or '' if it has no rows. */
  table?(status: Partial<Status>, format: TerminalFormat): string;
  /** Creates the source of the dashboard's rows, which include the logs that other nodes lead. */
  clusterView?(): ClusterView;
  readonly warnings?: readonly Warning[];
}

/**
 * A condition that the status commands or the dashboard can show. The reference lists every warning. One
 * without methods is part of another text, such as a summary row.
 */
export interface Warning {
  /** Each message contains one of these phrases, so that users can search for it. `…` is any text. */
  readonly phrases: readonly string[];
  /** What the condition means, and what to do, in Markdown. */
  readonly explanation: string;
  /** Returns messages for the `notes` of /status, which both the command and the dashboard show. */
  notes?(facts: SidecarFacts): string[];
  /** Returns the lines that `sidelog status` prints below the feature's table. */
  lines?(status: Partial<Status>, format: TerminalFormat): string[];
  /** Returns the entries for the dashboard's lists of problems and notes. */
  findings?(snapshot: Snapshot): Finding[];
}

/** The formats that `sidelog status` shares with the other commands. */
export interface TerminalFormat {
  /** Formats a duration. Null becomes a dash. */
  age(ms: number | null): string;
  time(unixMs: number): string;
  /** The keys of `columns` are the headings. Returns '' if there are no rows. */
  table<Row>(rows: readonly Row[], columns: Readonly<Record<string, (row: Row) => string | number>>): string;
}
