// Exposes the cluster's health report (node/cluster/report.ts) as metrics, so that alerts and `cluster
// status` agree. The report is computed at scrape time, so an unmonitored cluster does no work for it.
import type { Cluster } from '../../node/cluster/cluster.ts';
import type { ClusterStatus } from '../../node/cluster/report.ts';
import type { MetricsText } from './text.ts';

/** Concurrent scrapes share one round of status requests. */
const underWay = new WeakMap<Cluster, Promise<ClusterStatus>>();

/** Resolves within about a second. */
export function verdictOf(cluster: Cluster): Promise<ClusterStatus> {
  const verdict = underWay.get(cluster) ?? cluster.status().finally(() => underWay.delete(cluster));
  underWay.set(cluster, verdict);
  return verdict;
}

export function addVerdict(text: MetricsText, { isWell, logs, nodes }: ClusterStatus): void {
  const living = logs.filter(({ isDeleted }) => !isDeleted);
  const gauge = (name: string, help: string, value: number): unknown =>
    text.single(name, 'gauge', help, value);
  gauge(
    'sidelog_cluster_well',
    '1 while no log and no node of the cluster has a problem, as this node sees it.',
    isWell ? 1 : 0,
  );
  gauge(
    'sidelog_cluster_logs_unwritable',
    'Logs of the cluster that cannot accept records now.',
    living.filter(({ isServed }) => !isServed).length,
  );
  gauge(
    'sidelog_cluster_logs_under_replicated',
    'Logs of the cluster with fewer in-sync replicas than configured.',
    living.filter(({ copies, copiesWished }) => copies < copiesWished).length,
  );
  gauge(
    'sidelog_cluster_notes',
    'Logs and nodes with a note in cluster status, such as lasting damage or a setting that differs.',
    [...logs, ...nodes].filter(({ note }) => note !== '').length,
  );
}
