// The state of the whole cluster, as /cluster, the dashboard and the metrics show it: the verdict on each log
// (catalog/status.ts), and beside it what is wrong with each node.
import { MAKE_ROOM, NO_FINDING } from '../../catalog/diagnosis.ts';
import type { Finding } from '../../catalog/diagnosis.ts';
import { judgeLog, statusOf } from '../../catalog/status.ts';
import type { LogStatus } from '../../catalog/status.ts';
import { CLUSTER_LOG, type CatalogNode, type Id } from '../../catalog/types.ts';
import { hasMajority } from '../../catalog/wishes.ts';
import type { LogFigures } from '../../replica/settings.ts';
import { NODE_STATE_NAMES, NodeState } from '../../wire/ops.ts';
import type { ClusterFacts, NodeFigures } from './facts.ts';
import type { OverdueErasure } from './inspector.ts';
import type { ClusterParts } from './own-catalog.ts';
import { differences } from './shared-settings.ts';
import type { Survey } from './survey.ts';

export interface NodeStatus extends Finding {
  readonly node: string;
  readonly address: string;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
  /** `server`, or `forwarder` for one that keeps no logs. */
  readonly role: string;
  readonly zone: string;
  readonly version: string;
  /** Logs that it leads, and free bytes of its disk; null = it was not heard. */
  readonly leads: number | null;
  readonly freeBytes: number | null;
  /** What is worth knowing, and no reason to wait. */
  readonly note: string;
}

/** The answer of /cluster. */
export interface ClusterStatus {
  readonly clusterId: Id;
  /** No log and no node has a problem, so any one node may be restarted. */
  readonly isWell: boolean;
  /** The version that the cluster writes, and the highest one that the build of any node understands. */
  readonly activeVersion: number;
  readonly newestVersion: number;
  /** Who decides about nodes and logs; '' = nobody does now. */
  readonly catalogLeader: string;
  /** Why the node that answers may see the cluster wrongly, as one that was removed does; '' = none. */
  readonly doubt: string;
  readonly nodes: readonly NodeStatus[];
  /** They do not affect `isWell`, because a restart is as safe as before. */
  readonly overdueErasures?: readonly OverdueErasure[];
  /** `figures`: as the leader has them. */
  readonly logs: readonly (LogStatus & { readonly figures?: LogFigures | undefined })[];
}

/** `waitReason` is why this node keeps its logs closed (version.ts), or ''. */
export function clusterStatus(
  parts: ClusterParts,
  facts: ClusterFacts,
  survey: Survey,
  doubt: string,
  waitReason: string,
): ClusterStatus {
  const { catalog, sight, figures } = survey;
  const { clusterId, nodeId } = parts.context.raft;
  const byName = new Map([...figures].map(([uid, told]) => [catalog.logs.get(uid)?.name, told]));
  const closed = waitReason === '' ? null : { problem: 'it is closed on this node', remedy: waitReason };
  const logs = statusOf(catalog, sight).map((log) => {
    return { ...log, ...(!log.isServed && log.name !== CLUSTER_LOG && closed), figures: byName.get(log.name) };
  });
  const described = facts.describe();
  const nodes = described.nodes.map((node) => {
    const status = nodeStatus(survey, node, nodeId);
    // The usual remedies for an absent node need open logs.
    return closed !== null && status.leads === null ? { ...status, remedy: waitReason } : status;
  });
  const isWell = doubt === '' && logs.length > 0 && [...logs, ...nodes].every(({ problem }) => !problem);
  const { activeVersion, newestVersion } = catalog;
  const { catalogLeader } = described;
  const overdueErasures = overdueErasuresOf(survey);
  return { clusterId, isWell, catalogLeader, doubt, activeVersion, newestVersion, logs, nodes, overdueErasures };
}

function overdueErasuresOf({ answers }: Survey): OverdueErasure[] {
  const byLog = new Map<string, string[]>();
  for (const { overdueErasures = [] } of answers.values()) {
    for (const { log, nodes } of overdueErasures) byLog.set(log, [...(byLog.get(log) ?? []), ...nodes]);
  }
  return [...byLog.keys()].sort().map((log) => ({ log, nodes: [...new Set(byLog.get(log))].sort() }));
}

function nodeStatus(survey: Survey, figures: NodeFigures, asker: Id): NodeStatus {
  const { catalog, sight, answers } = survey;
  const { node, address, state, zone, version } = figures;
  const nodeId = figures.nodeId.toString('hex');
  const known = catalog.nodes.get(nodeId);
  const answer = answers.get(nodeId);
  const leads = [...sight.reports.values()].filter(({ leader }) => leader === nodeId).length;
  const finding = known === undefined ? NO_FINDING : findingOf(survey, known, state);
  // No log depends on a forwarder, or on a server whose replicas have been moved.
  const isSpare = known?.role === 'forwarder' || known?.standing === 'replaced';
  const notes = differences(answer?.settings, answers.get(asker)?.settings).map((difference) => {
    return `${difference} on ${catalog.nodes.get(asker)?.name}`;
  });
  notes.push(...(answer?.notes ?? []));
  if (isSpare && finding.problem !== '') notes.push(finding.problem);
  return {
    node,
    address,
    state: NODE_STATE_NAMES[state],
    role: known?.role ?? '',
    zone,
    version,
    leads: answer === undefined ? null : leads,
    freeBytes: answer === undefined ? null : (sight.health.get(nodeId)?.freeBytes ?? null),
    ...(isSpare ? NO_FINDING : finding),
    note: notes.join('; '),
  };
}

function findingOf(survey: Survey, { nodeId, name, standing }: CatalogNode, state: NodeState): Finding {
  const { catalog, sight, answers } = survey;
  const readLog = `if this stays, read the log of ${name}`;
  if (standing === 'leaving') {
    return { problem: 'it is leaving the cluster', remedy: 'its replicas are being moved' };
  }
  const answer = answers.get(nodeId);
  const cut = [...answers].find(([, { unreached }]) => unreached?.[nodeId] !== undefined);
  const caller = cut && catalog.nodes.get(cut[0])?.name;
  const cause = cut && `${caller} cannot connect to it: ${cut[1].unreached?.[nodeId]}`;
  if (cause && cut[1].refused?.includes(nodeId)) {
    return { problem: `it is refused; ${cause}`, remedy: `put that right, and restart ${name}` };
  }
  if (answer === undefined && state !== NodeState.ALIVE) {
    const remedy = hasMajority(sight.health, catalog.own)
      ? `start it; if it is permanently lost: sidelog cluster remove ${name}`
      : 'start it; without a majority no node can be removed';
    return { problem: cause ? `it is down; ${cause}` : 'it is down', remedy };
  }
  if (cause) return { problem: cause, remedy: 'check its address and the network between the two' };
  if (answer === undefined) return { problem: 'it does not answer', remedy: readLog };
  if (answer.diskProblem) return { problem: answer.diskProblem, remedy: `check or replace the disk of ${name}` };
  const disk = sight.fullDisks?.get(nodeId);
  if (disk !== undefined) return { problem: `it has no room for records: ${disk.reason}`, remedy: MAKE_ROOM };
  if (answer.pauseProblem) return { problem: answer.pauseProblem, remedy: 'check the disks of the nodes, and the network between them' };
  if (answer.notReady) return { problem: `it is not ready: ${answer.notReady}`, remedy: readLog };
  // With an old catalog the node that answers would leave out new logs and nodes.
  const { report, replicas } = judgeLog(catalog, sight, catalog.own);
  const isBehind = replicas.some((replica) => replica.nodeId === nodeId && !replica.isCurrent);
  if (report === undefined || !isBehind) return NO_FINDING;
  return { problem: 'it has not caught up with $cluster yet', remedy: readLog };
}
