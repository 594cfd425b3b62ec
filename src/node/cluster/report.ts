// The state of the whole cluster for people (catalog/status.ts). Only the leader of a log knows how far its other
// replicas are, and only the catalog's leader for how long a node has been silent; so every node is asked.
import { statusOf } from '../../catalog/status.ts';
import type { LogReport, LogStatus } from '../../catalog/status.ts';
import type { Id } from '../../catalog/types.ts';
import { Topic } from '../../peers/topics.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { LogFigures } from '../../replica/settings.ts';
import { NodeState } from '../../wire/ops.ts';
import type { NodeContext } from '../context.ts';
import type { Replicas } from '../replicas.ts';
import type { CatalogLeader } from './catalog-leader.ts';
import type { ClusterFacts } from './facts.ts';
import type { OwnCatalog } from './own-catalog.ts';
import type { ClusterPeers } from './ports.ts';

/** A node that takes longer is left out: the page is most needed when something is wrong. */
const ASK_MS = 1_000;
/** For people. */
export const STATE_NAMES = { [NodeState.ALIVE]: 'alive', [NodeState.SUSPECT]: 'suspect', [NodeState.DEAD]: 'dead', [NodeState.LEFT]: 'left' } as const;

export interface NodeStatus {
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
}

/** The answer of /cluster. */
export interface ClusterStatus {
  readonly clusterId: Id;
  /** The version that the cluster writes, and the highest one that the build of any node understands. */
  readonly activeVersion: number;
  readonly newestVersion: number;
  /** Who decides about nodes and logs; '' = nobody does now. */
  readonly catalogLeader: string;
  /** Why the node that answers may see the cluster wrongly, as one that was removed does; '' = no reason is known. */
  readonly doubt: string;
  readonly nodes: readonly NodeStatus[];
  /** `figures`: as the leader has them. */
  readonly logs: readonly (LogStatus & { readonly figures?: LogFigures | undefined })[];
}

/** What one node says to another that makes a page. */
interface Told {
  readonly logs: readonly {
    readonly uid: Id; readonly figures: LogFigures | undefined; readonly voters: readonly number[]; readonly learners: readonly number[]; readonly behind: readonly (readonly [number, number])[];
  }[];
  readonly silences: Silences | null;
}

/** For how long nodes have been silent, and how long that is tolerated, in milliseconds. */
export type Silences = Readonly<Record<Id, { readonly silentMs: number; readonly patienceMs: number }>>;

export interface ReportOptions {
  readonly context: NodeContext;
  readonly replicas: Replicas;
  readonly own: OwnCatalog;
  readonly facts: ClusterFacts;
  readonly leader: CatalogLeader;
  readonly peers: ClusterPeers;
}

/** What this node knows, for another one that makes a page. */
export function tell({ replicas, leader, own }: ReportOptions): Buffer {
  const logs = replicas.slots().flatMap(({ uid, replica, failure, figures, descriptor: { replicaId } }): Told['logs'] => {
    if (replica !== null) return replica.group.office === 'leading' ? [{ uid, ...sightOf(replica) }] : [];
    // The only copy is closed while nobody uses it, and leads as soon as it is opened.
    const { voters = [] } = own.catalog.logs.get(uid)?.configured ?? {};
    return failure === '' && voters.join() === `${replicaId}` ? [{ uid, figures: figures ?? undefined, voters, learners: [], behind: [[replicaId, 0]] }] : [];
  });
  const told: Told = { logs, silences: leader.silences() };
  return Buffer.from(JSON.stringify(told));
}

/** Resolves within about a second, whoever is silent. */
export async function clusterStatus(options: ReportOptions): Promise<ClusterStatus> {
  const { own, facts, peers, context } = options;
  const { nodeId, clusterId } = context.raft;
  const alive = peers.list().filter((peer) => peer.alive);
  const answers = await Promise.all(alive.map((peer) => peers.ask(peer.nodeId, Topic.STATUS, Buffer.alloc(0), ASK_MS).then((bytes) => [peer.nodeId, bytes] as const, () => null)));
  const told = [[nodeId, tell(options)] as const, ...answers.filter((answer) => answer !== null)].map(([from, bytes]) => ({ from, ...(JSON.parse(bytes.toString()) as Told) }));
  const answered = new Set(told.map(({ from }) => from));
  const reports = new Map<Id, LogReport>();
  for (const { from, logs } of told) {
    for (const { uid, voters, learners, behind } of logs) {
      const heard = new Map(behind);
      // Who has not answered is no copy: gossip takes seconds to call it dead, and whoever asks may stop the next node by then.
      for (const member of own.catalog.logs.get(uid)?.members ?? []) if (!answered.has(member.nodeId)) heard.delete(member.replicaId);
      reports.set(uid, { leader: from, voters, learners, behind: heard });
    }
  }
  const silences = told.find((one) => one.silences !== null)?.silences ?? {};
  const health = new Map([[nodeId, { isAlive: true, freeBytes: context.space.full ? 0 : context.space.freeBytes }]]);
  for (const peer of peers.list()) health.set(peer.nodeId, { isAlive: peer.alive, freeBytes: peer.freeBytes ?? 0 });
  const logs = statusOf(own.catalog, {
    health, reports, silentMs: (id) => silences[id]?.silentMs ?? 0, patienceMs: (id) => silences[id]?.patienceMs ?? Infinity,
  });
  const { catalogLeader, nodes } = facts.describe();
  const leads = (id: Id): number => [...reports.values()].filter(({ leader }) => leader === id).length;
  const byName = new Map(told.flatMap((one) => one.logs).map(({ uid, figures }) => [own.catalog.logs.get(uid)?.name, figures]));
  return {
    clusterId, catalogLeader, doubt: peers.doubt, activeVersion: own.catalog.activeVersion, newestVersion: own.catalog.newestVersion,
    logs: logs.map((log) => ({ ...log, figures: byName.get(log.name) })),
    nodes: nodes.map(({ node, nodeId: id, address, state, zone, version }) => {
      const known = health.get(id.toString('hex'));
      const figures = known?.isAlive === true && answered.has(id.toString('hex')) ? { leads: leads(id.toString('hex')), freeBytes: known.freeBytes } : { leads: null, freeBytes: null };
      return { node, address, state: STATE_NAMES[state], role: own.catalog.nodes.get(id.toString('hex'))?.role ?? '', zone, version, ...figures };
    }),
  };
}

function sightOf({ group: { core }, descriptor, figures }: LogReplica): Omit<Told['logs'][number], 'uid'> {
  const { voters, learners } = core.committedConfig.config;
  const behind = core.peers.filter(({ alive }) => alive).map(({ replicaId, match }) => [replicaId, Math.max(0, core.commitIndex - match)] as const);
  return { figures, voters: voters.map(({ replicaId }) => replicaId), learners: learners.map(({ replicaId }) => replicaId), behind: [[descriptor.replicaId, 0], ...behind] };
}
