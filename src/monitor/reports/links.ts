// The metrics of signed links. A node without `--link-listen` declares them but reports no samples.
import type { MetricsText } from '../metrics/text.ts';

export interface LinkStatistics {
  readonly connections: number;
  readonly connectionsRefused: number;
  /** Request counts by the result of checking the link. */
  readonly requests: Readonly<Record<string, number>>;
}

export function addLinks(text: MetricsText, links: LinkStatistics | null): void {
  const open = 'sidelog_link_connections';
  text.metric(open, 'gauge', 'Open connections to the link port.');
  if (links !== null) text.sample(open, links.connections);
  const refused = 'sidelog_link_connections_refused_total';
  text.metric(refused, 'counter', 'Connections to the link port that were closed because of its limit.');
  if (links !== null) text.sample(refused, links.connectionsRefused);
  const requests = 'sidelog_link_requests_total';
  text.metric(requests, 'counter', 'Requests for signed links, by result: accepted, invalid or expired.');
  for (const [result, count] of Object.entries(links?.requests ?? {}))
    text.sample(requests, count, { result });
}
