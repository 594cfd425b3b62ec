// Builds the response of /metrics from the node's own metrics and those of the reports.
import type { UnreadRecords } from '../../wire/operations/consumers.ts';
import { REPORTS } from '../reports/all.ts';
import type { SidecarFacts } from '../status.ts';
import { EVACUATION_METRICS, GOSSIP_METRICS, HEALTH_METRICS, PEER_METRICS, verdictOf } from './cluster.ts';
import { LOG_METRICS } from './logs.ts';
import { NODE_METRICS } from './node.ts';
import type { Metric, Metrics } from './table.ts';
import { MetricsText } from './text.ts';
import { UNREAD_METRICS } from './unread.ts';

const TABLES: readonly Metrics<SidecarFacts>[] = [
  ...NODE_METRICS,
  LOG_METRICS,
  ...REPORTS.map(({ metrics }) => metrics),
  PEER_METRICS,
  EVACUATION_METRICS,
  GOSSIP_METRICS,
];

/** Every metric that a node can report. */
export const METRICS: readonly Metric[] = [...TABLES, HEALTH_METRICS, UNREAD_METRICS].flatMap(
  ({ declared }) => declared,
);

/** A scrape changes nothing, so several scrapers can read the same node. */
export async function renderMetrics(
  facts: SidecarFacts,
  findUnread: () => Promise<readonly UnreadRecords[]>,
): Promise<string> {
  const { cluster } = facts.node;
  const [health, unread] = await Promise.all([cluster && verdictOf(cluster), findUnread()]);
  const text = new MetricsText();
  for (const table of TABLES) table.write(text, facts);
  HEALTH_METRICS.write(text, health);
  UNREAD_METRICS.write(text, unread);
  return text.toString();
}
