// The report of signed links. Without `--link-listen`, its metrics have no samples.
import { ifEnabled, metricsOf } from '../metrics/table.ts';
import type { Report } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

export interface LinkStatistics {
  readonly connections: number;
  readonly connectionsRefused: number;
  /** Request counts by the result of checking the link. */
  readonly requests: Readonly<Record<string, number>>;
}

const METRICS = metricsOf((facts: SidecarFacts) => facts)
  .per([], ({ links }) => ifEnabled(links))
  .gauge('sidelog_link_connections', 'Open connections to the link port.', (links) => links.connections)
  .counter(
    'sidelog_link_connections_refused_total',
    'Connections to the link port that were closed because of its limit.',
    (links) => links.connectionsRefused,
  )
  .per(['result'], ({ links }) =>
    Object.entries(links?.requests ?? {}).map(([result, count]) => ({ result, count })),
  )
  .counter(
    'sidelog_link_requests_total',
    'Requests for signed links, by result: accepted, invalid or expired.',
    ({ count }) => count,
  );

export const LINK_REPORT: Report = { metrics: METRICS };
