// The cluster of a world as somebody outside sees it who can look into every node at once: what its catalog says, who leads,
// and what is still to be done. It decides nothing; what an operator may order goes through a node like any other change.
import type { Catalog } from '../../src/catalog/catalog.ts';
import type { Command } from '../../src/catalog/commands.ts';
import { votingNodes } from '../../src/catalog/members.ts';
import { copiesAsked, serversOf, votersOfCopies } from '../../src/catalog/placement.ts';
import { CLUSTER_LOG } from '../../src/catalog/types.ts';
import type { CatalogLog } from '../../src/catalog/types.ts';
import type { Configuration } from '../../src/raft/config.ts';
import type { LogReplica } from '../../src/replica/replica.ts';
import { ProtocolError } from '../../src/wire/errors.ts';
import type { Prng } from '../support/prng.ts';
import { TraceKind } from './core/trace.ts';
import type { Trace } from './core/trace.ts';
import type { SimNode } from './node/sim-node.ts';

/** For an order to be carried out. */
const ORDER_MS = 5_000;

interface ClusterWorld {
  readonly nodes: readonly SimNode[];
  readonly trace: Trace;
  failed(error: unknown): void;
}

export interface Leader {
  readonly node: SimNode;
  readonly replica: LogReplica;
}

export class Cluster {
  readonly #world: ClusterWorld;
  readonly #prng: Prng;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  /** The newest catalog that any running node has; null = there is none yet. */
  get catalog(): Catalog | null {
    let newest: Catalog | null = null;
    let index = -1;
    for (const { node } of this.#world.nodes) {
      const own = node?.cluster?.own;
      const applied = own?.replica?.state.appliedIndex ?? -1;
      if (applied <= index || own!.catalog.clusterId === '') continue;
      newest = own!.catalog;
      index = applied;
    }
    return newest;
  }

  /** All logs that are in use, `$cluster` too. */
  get logs(): CatalogLog[] {
    return [...(this.catalog?.logs.values() ?? [])].filter(({ phase }) => phase !== 'deleted' && phase !== 'gone');
  }

  /** The nodes that are to hold a replica of the log. */
  hosts(log: CatalogLog | null): readonly SimNode[] {
    return this.#world.nodes.filter(({ nodeId }) => log?.members.some((member) => member.nodeId === nodeId) === true);
  }

  leader({ uid }: CatalogLog): Leader | null {
    let newest: Leader | null = null;
    for (const node of this.#world.nodes) {
      const replica = replicaOf(node, uid);
      if (replica === null || replica.condition.writes !== 0 || node.process?.awake !== true) continue;
      if (newest === null || replica.group.term > newest.replica.group.term) newest = { node, replica };
    }
    return newest;
  }

  /** Whom a node believes to lead the log, as the hint in its answers would say. */
  hint({ node }: SimNode, name: string): SimNode | null {
    const leaderNode = node?.directory.find(name)?.here?.replica?.group.core.leaderNode;
    return this.#world.nodes.find(({ nodeId }) => nodeId === leaderNode) ?? null;
  }

  /** What is not yet as it should be, '' when all is. */
  unfinished(): string {
    const { catalog } = this;
    if (catalog === null) return 'there is no catalog';
    const members = [...catalog.nodes.values()].filter(({ standing }) => standing === 'member');
    const strangers = this.#world.nodes.filter(({ nodeId }) => !members.some((member) => member.nodeId === nodeId));
    if (strangers.length > 0) return `${strangers.map(({ name }) => name).join(', ')} did not join`;
    for (const log of this.logs) {
      const why = this.#unfinished(catalog, log);
      if (why !== '') return `${log.name}: ${why}`;
    }
    return '';
  }

  #unfinished(catalog: Catalog, log: CatalogLog): string {
    if (log.phase !== 'live') return `it is ${log.phase}, ${JSON.stringify([log.members, log.configured, catalog.nodes.get(log.members[0]?.nodeId ?? '')?.standing])}`;
    const leader = this.leader(log);
    if (leader === null && this.sleeps(log)) return '';
    // Its only copy was on a disk that is gone, perhaps while it was to move.
    const holders = log.settings.replication === 1 && leader === null ? votingNodes(log) : log.members.map(({ nodeId }) => nodeId);
    if (holders.every((nodeId) => (catalog.nodes.get(nodeId)?.standing ?? 'removed') === 'removed')) return '';
    if (leader === null) return 'nobody leads it';
    const { core } = leader.replica.group;
    if (!core.configCommitted) return 'its configuration is not committed';
    const servers = serversOf(catalog).length;
    const copies = log.name === CLUSTER_LOG ? servers : Math.min(copiesAsked(catalog, log.settings), servers);
    if (log.members.length !== copies) return `${log.members.length} copies are wished, not ${copies}`;
    const votes = log.members.filter(({ votes }) => votes).length;
    const votesDue = log.name === CLUSTER_LOG ? Math.min(5, votersOfCopies(servers)) : votersOfCopies(copies);
    if (votes !== votesDue) return `${votes} votes are wished, not ${votesDue}`;
    const ids = (votes: boolean): string => log.members.filter((member) => member.votes === votes).map(({ replicaId }) => replicaId).sort().join();
    const { voters, learners } = core.config.config;
    const found = [voters, learners].map((replicas) => replicas.map(({ replicaId }) => replicaId).sort().join());
    if (found[0] !== ids(true) || found[1] !== ids(false)) return `${found.join(' + ')} are its voters and learners, not ${ids(true)} + ${ids(false)}`;
    return log.former.length === 0 ? '' : `replica ${log.former[0]!.replicaId} has left, and its files are there`;
  }

  /** A log with one copy is closed while nobody uses it. */
  sleeps({ uid, members }: CatalogLog): boolean {
    const slot = this.#world.nodes.find(({ nodeId }) => nodeId === members[0]!.nodeId)?.node?.replicas.get(uid);
    return members.length === 1 && slot?.replica === null && slot.failure === '';
  }

  /** True when every log has a majority, and all that was acked, without the disk of this node. */
  standsWithout(node: SimNode): boolean {
    return this.catalog !== null && this.logs.every(({ uid, phase }) => {
      const config = phase === 'founding' ? null : this.#newestConfig(uid);
      return config !== null && config.voters.filter(({ nodeId }) => nodeId !== node.nodeId).length * 2 > config.voters.length;
    });
  }

  #newestConfig(uid: string): Configuration | null {
    let newest: { index: number; config: Configuration } | null = null;
    for (const node of this.#world.nodes) {
      const known = replicaOf(node, uid)?.group.core.config;
      if (known !== undefined && (newest === null || known.index > newest.index)) newest = known;
    }
    return newest?.config ?? null;
  }

  /** Has some node carry out a command, if the cluster takes it now. */
  order(command: Command): void {
    const asked = this.#prng.pick(this.#world.nodes);
    const cluster = asked.node?.cluster;
    if (cluster == null) return;
    const say = (how: string): void => this.#world.trace.say(TraceKind.FAULT, `${asked.name} is told ${JSON.stringify(command)}: ${how}`);
    cluster.own.ask({ ask: 'command', command }, asked.clock.monotonicMs() + ORDER_MS).then(() => say('done'), (error: unknown) => {
      if (error instanceof ProtocolError) say(error.message);
      else this.#world.failed(error);
    });
  }
}

export function replicaOf({ node }: SimNode, uid: string): LogReplica | null {
  return node?.replicas.get(uid)?.replica ?? null;
}

/** What one replica is doing, for the trace of a failure. */
export function describeReplica(replica: LogReplica): string {
  const { log, group, state, descriptor, condition } = replica;
  const { core, office } = group;
  const { voters, learners } = core.config.config;
  return [
    `replica ${descriptor.replicaId}, ${core.role} of term ${core.term}, leader ${core.leader}, ${core.serving}, office ${office}, refusal ${condition.writes}`,
    `applied ${state.appliedIndex}, reported ${core.reportedIndex}, committed ${core.commitIndex}, durable ${core.durableIndex}, last ${core.lastIndex}`,
    `log ${log.firstIndex} to ${log.lastIndex}, durable ${log.durableIndex}, state ${log.state}, generation ${log.generation}`,
    `voters ${voters.map(({ replicaId }) => replicaId).join()} learners ${learners.map(({ replicaId }) => replicaId).join()} at ${core.config.index}`,
    ...core.peers.map((peer) => `peer ${peer.replicaId} ${peer.state} match ${peer.match} next ${peer.next} in flight ${peer.inflightCount}${peer.alive ? '' : ' silent'}`),
  ].join('; ');
}
