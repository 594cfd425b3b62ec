// Builds the response of /metrics from the node's own metrics and those of the reports.
import type { Node } from '../../node/node.ts';
import type { UnreadRecords } from '../../wire/operations/consumers.ts';
import { nodeLags } from '../local-logs.ts';
import { PositionAges } from '../position-ages.ts';
import { REPORTS } from '../reports/all.ts';
import type { SidecarFacts } from '../status.ts';
import { EVACUATION_METRICS, GOSSIP_METRICS, HEALTH_METRICS, PEER_METRICS, verdictOf } from './cluster.ts';
import { LAGS_MAX, LOG_METRICS, POSITION_METRICS } from './logs.ts';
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
export const METRICS: readonly Metric[] = [
  ...TABLES,
  POSITION_METRICS,
  HEALTH_METRICS,
  UNREAD_METRICS,
].flatMap(({ declared }) => declared);

const positionAges = new WeakMap<Node, PositionAges>();

/**
 * A scrape resets nothing, so several scrapers can read the same node. `startTimeout` limits its wait for the disk.
 */
export async function renderMetrics(
  facts: SidecarFacts,
  findUnread: () => Promise<readonly UnreadRecords[]>,
  startTimeout: () => Promise<unknown>,
): Promise<string> {
  const { node } = facts;
  const ages = positionAges.get(node) ?? new PositionAges(node);
  positionAges.set(node, ages);
  const [health, unread, positions] = await Promise.all([
    node.cluster && verdictOf(node.cluster),
    findUnread(),
    ages.of(nodeLags(node, LAGS_MAX), startTimeout),
  ]);
  const text = new MetricsText();
  for (const table of TABLES) table.write(text, facts);
  POSITION_METRICS.write(text, positions);
  HEALTH_METRICS.write(text, health);
  UNREAD_METRICS.write(text, unread);
  return text.toString();
}
