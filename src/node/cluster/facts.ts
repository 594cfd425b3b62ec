// What a node can say of its cluster to clients and operators, and what it does for them there: who belongs to it, who has
// a log and who leads it; leads are passed on, and nodes removed.
import { isOnlyVoter, votingNodes } from '../../catalog/members.ts';
import { replicationShown } from '../../catalog/placement.ts';
import { remainders } from '../../catalog/safety.ts';
import type { CatalogLog, CatalogNode, Id } from '../../catalog/types.ts';
import { CallError } from '../../peers/calls.ts';
import { Topic } from '../../peers/topics.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { LeaderHint } from '../../wire/errors.ts';
import { NodeState, Role } from '../../wire/ops.ts';
import type { NodeContext } from '../context.ts';
import type { Place } from '../directory.ts';
import { UNKNOWN_NODE } from './catalog-leader.ts';
import type { Leads } from './leads.ts';
import type { LogRecovery } from './recovery/log-recovery.ts';
import type { OwnCatalog } from './own-catalog.ts';
import type { ClusterPeers } from './ports.ts';
import type { ClusterStatus } from './report.ts';
import { shellWord } from '../../wire/shell-word.ts';

const TRANSFER_MS = 5_000;
const TELL_MS = 3_000;
const REMOVE_MS = 25_000;
/** The stop of a node is followed by elections, which a removal waits for before it is refused. */
const SETTLE_MS = 3_000;
const SETTLE_STEP_MS = 250;

export interface NodeFigures {
  readonly node: string;
  /** 16 bytes. */
  readonly nodeId: Buffer;
  readonly address: string;
  readonly state: NodeState;
  readonly role: Role;
  readonly zone: string;
  readonly version: string;
}

/** A member that runs with `--kafka-brokers cluster`. */
export interface BrokerNode {
  readonly name: string;
  readonly id: number;
  readonly address: string;
  readonly isSelf: boolean;
  readonly isAlive: boolean;
}

export interface LogRoles {
  /** Name of the node; '' = none is known here. */
  readonly leader: string;
  readonly replicas: { readonly node: string; readonly role: Role }[];
  /** The number of voters that is wished for now. */
  readonly replication: number;
}

export class ClusterFacts {
  readonly recovery: LogRecovery;
  readonly #context: NodeContext;
  readonly #own: OwnCatalog;
  readonly #peers: ClusterPeers;
  readonly #leads: Leads;
  readonly #status: () => Promise<ClusterStatus>;

  constructor(
    context: NodeContext,
    own: OwnCatalog,
    peers: ClusterPeers,
    leads: Leads,
    status: () => Promise<ClusterStatus>,
    recovery: LogRecovery,
  ) {
    this.#status = status;
    this.recovery = recovery;
    this.#leads = leads;
    this.#context = context;
    this.#own = own;
    this.#peers = peers;
  }

  /** The term and leader of the catalog, and all nodes. */
  describe(): { readonly term: number; readonly catalogLeader: string; readonly nodes: NodeFigures[] } {
    const { catalog, replica, leaderNode } = this.#own;
    const voters = votingNodes(catalog.own);
    const members = [...catalog.nodes.values()].filter(({ standing }) => standing !== 'removed');
    const nodes = members.map((node) => {
      const { nodeId, name, address, zone, version } = node;
      const role = voters.includes(nodeId) ? Role.VOTER : Role.LEARNER;
      return { node: name, nodeId: Buffer.from(nodeId, 'hex'), address, state: this.#stateOf(node), role, zone, version };
    });
    return { term: Math.max(1, replica?.group.term ?? 1), catalogLeader: this.#nameOf(leaderNode), nodes };
  }

  /** In the order in which the nodes joined. */
  brokers(): BrokerNode[] {
    return [...this.#own.catalog.nodes.values()].flatMap(({ nodeId, name, standing, broker }) => {
      if (broker === undefined || broker.address === null || standing === 'removed') return [];
      const isSelf = nodeId === this.#context.raft.nodeId;
      return { name, id: broker.id, address: broker.address, isSelf, isAlive: this.#isAlive(nodeId) };
    });
  }

  /** Whether most of the catalog's voters are alive now. */
  get hasLivingMajority(): boolean {
    return !this.#lacksMajority(this.#own.catalog.logUid, (nodeId) => !this.#isAlive(nodeId));
  }

  #isAlive(nodeId: Id): boolean {
    return nodeId === this.#context.raft.nodeId || this.#peers.isAlive(nodeId);
  }

  #stateOf({ nodeId, standing }: CatalogNode): NodeState {
    if (standing === 'leaving') return NodeState.LEFT;
    return nodeId === this.#context.raft.nodeId ? NodeState.ALIVE : this.#peers.stateOf(nodeId);
  }

  #nameOf(nodeId: Id): string {
    return this.#own.catalog.nodes.get(nodeId)?.name ?? '';
  }

  /** Whether this node has had no contact with a majority of the catalog's voters for five seconds. */
  get isCutOff(): boolean {
    return this.isCutOffFrom(this.#own.catalog.logUid);
  }

  /** Like `isCutOff`, for the voters of any log. */
  isCutOffFrom(uid: Id): boolean {
    return this.#lacksMajority(uid, (nodeId) => this.#isApart(nodeId));
  }

  /** Like `isCutOffFrom`, but a voter that other nodes report as alive still counts, and a removed one does not. */
  hasLostMajority(uid: Id): boolean {
    const isRemoved = (nodeId: Id): boolean => this.#own.catalog.nodes.get(nodeId)?.standing === 'removed';
    return this.#lacksMajority(uid, (nodeId) => (this.#isApart(nodeId) || isRemoved(nodeId)) && !this.#isAlive(nodeId));
  }

  /** The number of the log's voters that are alive, or Infinity if all of them are. */
  survivingVoters(uid: Id): number {
    const voters = votingNodes(this.#own.catalog.logs.get(uid));
    const count = voters.filter((nodeId) => this.#isAlive(nodeId)).length;
    return count < voters.length ? count : Infinity;
  }

  #lacksMajority(uid: Id, isMissing: (nodeId: Id) => boolean): boolean {
    const voters = votingNodes(this.#own.catalog.logs.get(uid));
    return voters.length > 0 && voters.filter(isMissing).length * 2 >= voters.length;
  }

  #isApart(nodeId: Id): boolean {
    return (this.#peers.whyApart?.(nodeId) ?? '') !== '';
  }

  /** Where clients reach a node; undefined when it is unknown. */
  hint(nodeId: Id, term: number): LeaderHint | undefined {
    const node = this.#own.catalog.nodes.get(nodeId);
    return node === undefined ? undefined : { node: node.name, term, address: node.address };
  }

  /** '' = no node has this name. */
  idOf(node: string): Id {
    return this.#own.catalog.nodeNamed(node)?.nodeId ?? '';
  }

  /** Other nodes that are alive and have a replica of a log. */
  holdersOf(uid: Id): Id[] {
    const members = this.#own.catalog.logs.get(uid)?.members ?? [];
    return members.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== this.#context.raft.nodeId && this.#peers.isAlive(nodeId));
  }

  /** Whether another server has room for a new log. */
  get hasRoomElsewhere(): boolean {
    const isServer = (nodeId: Id): boolean => this.#own.catalog.nodes.get(nodeId)?.role === 'server';
    const withRoom = this.#peers.list().filter(({ alive, freeBytes }) => alive && (freeBytes ?? 0) > 0);
    return withRoom.some(({ nodeId }) => isServer(nodeId));
  }

  hasLivingVoter(uid: Id): boolean {
    return votingNodes(this.#own.catalog.logs.get(uid)).some((nodeId) => this.#isAlive(nodeId));
  }

  /** Resolves when the other nodes' replicas of a log have its settings, or have not said so in time. */
  async spreadSettings(uid: Id, timeoutMs: number): Promise<void> {
    await Promise.allSettled(this.holdersOf(uid).map((nodeId) => this.#peers.ask(nodeId, Topic.SETTINGS, Buffer.from(uid), timeoutMs)));
  }

  /**
   * Passes requests of clients on. Resolves with null when the node certainly did not get them. Rejects with ProtocolError
   * when nobody knows what became of them.
   */
  forward(nodeId: Id, question: Buffer, timeoutMs: number): Promise<Buffer | null> {
    return this.#peers.ask(nodeId, Topic.FORWARD, question, timeoutMs).catch((error: unknown) => {
      if (!(error instanceof CallError)) throw error;
      if (error.maybeDone) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST, { message: error.message });
      return null;
    });
  }

  /** Tells the leader of a log, if that is elsewhere, that it was used here. */
  tellUse({ group: { core: { leaderNode, role } }, descriptor }: LogReplica): void {
    if (role === 'follower' && leaderNode !== '') this.#peers.ask(leaderNode, Topic.USED, Buffer.from(descriptor.uid), TELL_MS).catch(() => {});
  }

  /** Who has a log: by the configuration that this node's replica knows, else by the catalog. */
  rolesOf({ log, here }: Pick<Place, 'log' | 'here'>): LogRoles {
    const replica = here?.replica ?? null;
    const known = this.#own.catalog.logs.get(log.uid);
    const roles = replica?.group.core.isListed === true ? configured(replica) : reported(known);
    const { nodeId: self } = this.#context.raft;
    // A closed log with no other voter leads as soon as it is used.
    const leadsWhenOpen = here?.failure === '' && known !== undefined && isOnlyVoter(known, self);
    const closedLeader = leadsWhenOpen ? self : (here?.sleep?.leaderNode ?? '');
    return {
      leader: this.#nameOf(replica === null ? closedLeader : leaderOf(replica, self)),
      replicas: roles.map(({ nodeId, role }) => ({ node: this.#nameOf(nodeId), role })),
      replication: replicationShown(this.#own.catalog, log.settings),
    };
  }

  /**
   * Hands the lead of a log over; only on its leader. `node` '' = whoever can take it. Resolves with the name of the new
   * leader. Rejects with ProtocolError.
   */
  async transfer(replica: LogReplica, node: string): Promise<string> {
    const { group } = replica;
    const { nodeId } = this.#context.raft;
    const target = node === '' ? null : this.#own.catalog.nodeNamed(node);
    const { voters } = group.core.config.config;
    const voter = voters.find((one) => one.nodeId === target?.nodeId);
    const message = `no such voter, only ${voters.map((one) => this.#nameOf(one.nodeId)).join(', ')}`;
    if (node !== '' && voter === undefined) throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'node', message });
    if (target?.nodeId === nodeId || (node === '' && group.core.isSoleVoter)) return this.#placed(replica, nodeId);
    const refusal = group.transferLeadership(voter?.replicaId ?? this.#leads.preferredHeir(group));
    if (refusal !== null) throw new ProtocolError(ErrorCode.NO_LEADER, { message: `the lead cannot be handed over now: ${refusal}` });
    const deadlineMs = this.#context.clock.monotonicMs() + TRANSFER_MS;
    let leader = '';
    await this.#own.until(() => {
      leader = leaderOf(replica, nodeId);
      return leader !== '' && leader !== nodeId;
    }, deadlineMs);
    return this.#placed(replica, leader);
  }

  #placed({ descriptor, group }: LogReplica, leader: Id): string {
    this.#leads.placed(leader, descriptor.uid, group.core.term);
    return this.#nameOf(leader);
  }

  /** Resolves when the node counts in no quorum any more; with `force` at once. Rejects with ProtocolError. */
  async remove(node: string, force: boolean, acceptOneCopy = force): Promise<void> {
    const nodeId = this.#own.catalog.nodeNamed(node)?.nodeId;
    const deadlineMs = this.#context.clock.monotonicMs() + REMOVE_MS;
    if (!force) await this.#checkRemoval(node, deadlineMs);
    try {
      await this.#own.ask({ ask: 'remove', node, force, acceptOneCopy }, deadlineMs);
    } catch (error) {
      // The request is repeated if its response is lost, and the first attempt may have removed the node.
      const isRemoved = nodeId !== undefined && error instanceof ProtocolError && error.ownMessage === UNKNOWN_NODE;
      if (!isRemoved) throw error;
      await this.#own.refresh(deadlineMs);
    }
    // A log that it has ended can change nothing any more.
    if (!force) await this.#own.until((catalog) => ![...catalog.logs.values()].some((log) => votesOf(log).some((voter) => voter === nodeId)), deadlineMs);
  }

  /** See LogRecovery. Rejects with ProtocolError. */
  recover(name: string): Promise<{ logUid: Id; effect: string }> {
    return this.recovery.recover(name);
  }

  /** The catalog knows who votes and who is alive, but not which replicas are whole. */
  async #checkRemoval(node: string, deadlineMs: number): Promise<void> {
    const { clock } = this.#context;
    await this.#own.refresh(deadlineMs);
    const lastMs = clock.monotonicMs() + SETTLE_MS;
    for (;;) {
      const status = await this.#status();
      const message = refusalOfRemoval(status, node);
      const nowMs = clock.monotonicMs();
      // A node that has just stopped still counts as alive for a moment, and the catalog would refuse.
      const going = status.nodes.find((one) => one.node === node);
      const isFading = going?.state === 'alive' && going.leads === null;
      if (message === '' && (!isFading || nowMs >= lastMs)) return;
      if (nowMs >= lastMs) throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'node', message });
      await this.#own.until(() => clock.monotonicMs() >= nowMs + SETTLE_STEP_MS, Infinity);
    }
  }
}

/** '' = the logs can do without that node. */
function refusalOfRemoval({ logs, nodes }: ClusterStatus, node: string): string {
  const dangers = remainders(logs, node).filter(({ danger }) => danger !== '');
  const [first] = dangers;
  if (first === undefined) return '';
  const more = dangers.length > 1 ? ` (and ${dangers.length - 1} more logs)` : '';
  const isAlive = nodes.some((one) => one.node === node && one.state === 'alive');
  const advice = isAlive
    ? `${node} is alive: keep it running, and see sidelog cluster status`
    : `start ${node} again, or wait until sidelog cluster status shows the other replicas as whole; ` +
      `if it is lost: sidelog cluster recover ${shellWord(first.log)}, or --force`;
  return `${first.danger}${more}; ${advice}`;
}

/** Node ids of those that vote by the last configuration that the log's leader has told. */
function votesOf({ configured: { voters }, members, former, phase }: CatalogLog): Id[] {
  if (phase === 'deleted' || phase === 'gone') return [];
  return [...members, ...former].filter(({ replicaId }) => voters.includes(replicaId)).map(({ nodeId }) => nodeId);
}

function leaderOf({ group }: LogReplica, nodeId: Id): Id {
  return group.office === 'leading' ? nodeId : group.core.leaderNode;
}

function configured({ group }: LogReplica): { nodeId: Id; role: Role }[] {
  const { voters, learners } = group.core.committedConfig.config;
  return [...voters.map(({ nodeId }) => ({ nodeId, role: Role.VOTER })), ...learners.map(({ nodeId }) => ({ nodeId, role: Role.LEARNER }))];
}

/** A replica that is meant to vote is a learner until the log's leader has reported its promotion. */
function reported(log: CatalogLog | undefined): { nodeId: Id; role: Role }[] {
  if (log === undefined) return [];
  const isVoter = ({ replicaId }: { replicaId: number }): boolean => log.configured.voters.includes(replicaId);
  const holders = [...log.members, ...log.former.filter(isVoter)];
  return holders.map((holder) => ({ nodeId: holder.nodeId, role: isVoter(holder) ? Role.VOTER : Role.LEARNER }));
}
