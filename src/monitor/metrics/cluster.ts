// The metrics of peers, gossip and cluster health. Health comes from node/cluster/report.ts, so that alerts
// and `cluster status` agree. It is computed at scrape time, so an unmonitored cluster does no work for it.
import type { Cluster } from '../../node/cluster/cluster.ts';
import type { ClusterStatus } from '../../node/cluster/report.ts';
import type { SidecarFacts } from '../status.ts';
import { metricsOf } from './table.ts';

const MEMBER_STATES = ['alive', 'suspect', 'dead', 'left'];

/** Concurrent scrapes share one round of status requests. */
const underWay = new WeakMap<Cluster, Promise<ClusterStatus>>();

/** Resolves within about a second. */
export function verdictOf(cluster: Cluster): Promise<ClusterStatus> {
  const verdict = underWay.get(cluster) ?? cluster.status().finally(() => underWay.delete(cluster));
  underWay.set(cluster, verdict);
  return verdict;
}

export const PEER_METRICS = metricsOf(
  ({ peers, settings, node }: SidecarFacts) => peers && { peers, settings, cluster: node.cluster },
)
  .gauge(
    'sidelog_node_holds_replicas',
    '1 on a server, and 0 on a node without replicas.',
    ({ settings }) => !settings.noReplicas,
  )
  .counter(
    'sidelog_peer_connections_failed_total',
    'Connections between nodes that failed, were refused or timed out.',
    ({ peers }) => peers.failedCount,
  )
  .counter(
    'sidelog_peer_messages_dropped_total',
    'Messages to other nodes that could not be sent.',
    ({ peers }) => peers.droppedCount,
  )
  // A node without replicas has no vote, and starts and stops with its app.
  .per(['peer'], ({ peers, cluster }) =>
    peers
      .list()
      .filter(({ nodeId }) => cluster?.own.catalog.nodes.get(nodeId)?.role !== 'forwarder')
      .map(({ nodeId, node, alive }) => ({ peer: node, alive, isCut: cluster?.paths.isBroken(nodeId) })),
  )
  .gauge(
    'sidelog_peer_alive',
    '1 while another server is reachable, by peer. Nodes without replicas are not listed.',
    ({ alive }) => alive,
  )
  .gauge(
    'sidelog_peer_path_broken',
    '1 while another server is alive, but no entries have passed between it and this node for 10 s.',
    ({ isCut }) => isCut === true,
  );

export const EVACUATION_METRICS = metricsOf(({ node }: SidecarFacts) => node.cluster?.evacuation ?? null)
  .per(['cause'], ({ counts }) => Object.entries(counts).map(([cause, count]) => ({ cause, count })))
  .counter(
    'sidelog_leader_evacuations_total',
    "Attempts to pass a log's leadership on because of this node's disk or a broken network path.",
    ({ count }) => count,
  );

export const GOSSIP_METRICS = metricsOf(
  ({ gossip }: SidecarFacts) => gossip && { ...gossip.gossip.figures, members: gossip.members() },
)
  .counter('sidelog_gossip_probes_total', 'Members that this node has probed.', ({ probes }) => probes)
  .counter(
    'sidelog_gossip_suspicions_total',
    'Times that any node suspected a member of having failed.',
    ({ suspicions }) => suspicions,
  )
  .gauge(
    'sidelog_gossip_health',
    "0 while this node's probes succeed in time; up to 7 while the node itself is slow.",
    ({ health }) => health,
  )
  .counter(
    'sidelog_gossip_dropped_total',
    'Datagrams dropped unread: forged, replayed or malformed.',
    ({ dropped }) => dropped,
  )
  .per(['state'], ({ members }) => MEMBER_STATES.map((state) => ({ state, members })))
  .gauge(
    'sidelog_members',
    'Nodes of the cluster, by state: alive, suspect, dead or left.',
    ({ state, members }) => members.filter((member) => member.state === state).length,
  );

export const HEALTH_METRICS = metricsOf((health: ClusterStatus | null) => health)
  .gauge(
    'sidelog_cluster_well',
    '1 while no log and no node of the cluster has a problem, as this node sees it.',
    ({ isWell }) => isWell,
  )
  .gauge(
    'sidelog_cluster_logs_unwritable',
    'Logs of the cluster that cannot accept records now.',
    ({ logs }) => logs.filter((log) => !log.isDeleted && !log.isServed).length,
  )
  .gauge(
    'sidelog_cluster_logs_under_replicated',
    'Logs of the cluster with fewer in-sync replicas than configured.',
    ({ logs }) => logs.filter((log) => !log.isDeleted && log.copies < log.copiesWished).length,
  )
  .gauge(
    'sidelog_cluster_notes',
    'Logs and nodes with a note in cluster status, such as unrepairable damage or differing settings.',
    ({ logs, nodes }) => [...logs, ...nodes].filter(({ note }) => note !== '').length,
  );
