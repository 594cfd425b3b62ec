// A node's part in its cluster: its replica of the catalog, the directory that clients ask, and the work that follows from
// both. Made by the node (node.ts) when there may be others.
import type { Command } from '../../catalog/commands.ts';
import { RECOVER_CLUSTER } from '../../catalog/diagnosis.ts';
import { Fields, readNodeFacts } from '../../catalog/fields.ts';
import { OWN_SETTINGS } from '../../catalog/log-rules.ts';
import { faultOfBuild } from '../../catalog/node-rules.ts';
import { isOnlyVoter } from '../../catalog/members.ts';
import { PLAN_DEFAULTS } from '../../catalog/plan.ts';
import type { PlanSettings } from '../../catalog/plan.ts';
import { ACTIVE_VERSION_MIN, CLUSTER_LOG } from '../../catalog/types.ts';
import type { CatalogLog, Id, NodeFacts } from '../../catalog/types.ts';
import { DiskError } from '../../index/disk.ts';
import { faultOfAddress } from '../../peers/address.ts';
import { Topic } from '../../peers/topics.ts';
import type { PeerNode } from '../../peers/peers.ts';
import type { CommandMachine } from '../../replica/commands.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { ErrorCode, ignoreError, ProtocolError } from '../../wire/errors.ts';
import { SyncWatch } from '../backup/sync-watch.ts';
import type { ServerClocks } from '../time/clock.ts';
import { IdentityError } from '../identity.ts';
import { logLimitNote } from '../logs/log-limit.ts';
import { FIRST_REPLICA } from '../logs/replicas.ts';
import { ownUid } from './belonging.ts';
import { BrokerEntry } from './broker-entry.ts';
import { CatalogLeader } from './catalog-leader.ts';
import { ClusterDirectory } from './directory.ts';
import { DiskReadiness } from './disk-readiness.ts';
import { Evacuation } from './evacuation.ts';
import { ClusterFacts } from './facts.ts';
import { Filling } from './filling.ts';
import { Inspector, type OverdueErasure } from './inspector.ts';
import { Keeper } from './keeper.ts';
import { Leads } from './leads.ts';
import { leave } from './leaving.ts';
import { LogRecovery } from './recovery/log-recovery.ts';
import { MajorityWatch } from './majority-watch.ts';
import { encodeReport } from './node-report.ts';
import { type ClusterParts, OwnCatalog } from './own-catalog.ts';
import { Paths } from './paths.ts';
import type { JoinAnswer, JoinQuestion } from './ports.ts';
import { reportsStuckDisk } from './ports.ts';
import { Readiness } from './readiness.ts';
import { isCurrent, keepNodes, readNodes, Renewal } from './renewal.ts';
import type { KnownNodes } from './renewal.ts';
import { clusterStatus } from './report.ts';
import type { ClusterStatus } from './report.ts';
import { SelfEntry } from './self-entry.ts';
import { POLICY, SettingsWatch } from './shared-settings.ts';
import { Standing } from './standing.ts';
import type { NodePast } from './standing.ts';
import { survey } from './survey.ts';

/** Logs that one command enters, so that it stays small. */
const ADOPTED_MAX = 500;
const BEGIN_MS = 30_000;
/** Less than a joining node waits for its answer, so that it hears why there is none. */
const ADMIT_MS = 5_000;
const SAY_TOO_OLD_EVERY_MS = 60_000;
const CATALOG_LOST = `its replica of ${CLUSTER_LOG} is lost, and it waits for a new one. If most nodes report this: ${RECOVER_CLUSTER}`;

export interface ClusterOptions extends Omit<ClusterParts, 'own'> {
  /** What this node says of itself. */
  readonly self: () => NodeFacts;
  /** Where Kafka's clients reach this node, or null if the other nodes must not list it. */
  readonly brokerAddress: () => string | null;
  /** What the cluster told it when it joined; null = it founds one. */
  readonly joined: { readonly replicaId: number; readonly nodes: readonly PeerNode[] } | null;
  readonly past: NodePast;
  readonly logsMax: number;
  readonly trashKeepMs: number;
  readonly plan: PlanSettings | undefined;
  readonly hasPolicy: boolean;
}

export class Cluster {
  readonly own: OwnCatalog;
  readonly directory: ClusterDirectory;
  readonly leads: Leads;
  readonly standing: Standing;
  readonly syncWatch: SyncWatch;
  readonly paths: Paths;
  readonly evacuation: Evacuation;
  /** Compaction sets this, for the node's report. */
  overdueErasures: () => readonly OverdueErasure[] = () => [];
  /** This node is alone and empty, and has `--join`. With `isYielding`, it is about to join another cluster. */
  mayYield = false;
  isYielding = false;
  readonly #options: ClusterOptions;
  readonly #leader: CatalogLeader;
  readonly #facts: ClusterFacts;
  readonly #keeper: Keeper;
  readonly #parts: ClusterParts;
  readonly #inspector: Inspector;
  readonly #filling: Filling;
  readonly #readiness: Readiness;
  readonly #diskReadiness: DiskReadiness;
  readonly #selfEntry: SelfEntry;
  readonly #brokerEntry: BrokerEntry;
  readonly #settingsWatch: SettingsWatch;
  readonly #majorityWatch: MajorityWatch;
  readonly #renewal: Renewal;
  /** Nodes that the catalog here does not name. */
  readonly #met = new Map<Id, PeerNode>();
  #leaves = false;
  #nodesVersion = -1;
  #nextTooOldMs = -Infinity;
  /** The nodes as they are in the file, and the end of the last write of it. */
  #kept: KnownNodes | null = null;
  #keeping: Promise<unknown> = Promise.resolve();

  constructor(options: ClusterOptions) {
    const { context, replicas, peers, logsMax, trashKeepMs, plan } = options;
    this.#options = options;
    this.own = new OwnCatalog(context, peers);
    const parts = { context, replicas, own: this.own, peers };
    this.#parts = parts;
    this.leads = new Leads(parts);
    this.paths = new Paths(parts);
    this.evacuation = new Evacuation(parts, this.paths);
    this.#diskReadiness = new DiskReadiness(parts);
    const recovery = new LogRecovery(parts, () => survey(parts, this.#inspector));
    this.#facts = new ClusterFacts(context, this.own, peers, this.leads, () => this.status(), recovery);
    this.directory = new ClusterDirectory(parts, this.#facts, trashKeepMs);
    this.#leader = new CatalogLeader({ context, own: this.own, peers, logsMax, plan });
    this.#keeper = new Keeper({ ...parts, trashKeepMs, isRaised: () => this.#isRaised });
    this.directory.activeVersion.onRaised = () => {
      this.directory.noteRefusal();
      replicas.openReplicated();
      this.#keeper.hurry();
    };
    this.standing = new Standing(parts, options.self, options.past);
    this.standing.onChange = () => this.directory.noteRefusal();
    const settings = {
      '--max-batch (bytes)': context.maxBatchBytes,
      '--max-logs': logsMax,
      '--trash-after (ms)': trashKeepMs,
      '--dead-server-after (ms)': (plan ?? PLAN_DEFAULTS).deadServerAfterMs,
      [POLICY]: Number(options.hasPolicy),
    };
    this.#inspector = new Inspector({
      ...parts,
      settings,
      silences: () => this.#leader.silences(),
      notReady: () => this.notReady,
      notes: () => this.notes,
      overdueErasures: () => this.overdueErasures(),
      withholds: (log) => this.#withholds(log),
    });
    this.#selfEntry = new SelfEntry(parts, options.self);
    this.#brokerEntry = new BrokerEntry(parts, options.brokerAddress);
    this.#filling = new Filling(parts, this.#inspector);
    this.#readiness = new Readiness(parts, this.#filling);
    this.#settingsWatch = new SettingsWatch(parts, settings);
    this.#majorityWatch = new MajorityWatch(parts);
    this.syncWatch = new SyncWatch(parts, options.past.starts.at(-1) ?? '');
    this.#renewal = new Renewal({ context, replicas, own: this.own, keeper: this.#keeper, uid: ownUid(context.raft.clusterId) });
    this.own.onChange = () => {
      this.#leader.hurry();
      this.#keeper.hurry();
      this.advanceFoundings();
      this.#setNodes();
    };
  }

  /** The catalog is the state machine of its log. */
  machineOf({ name }: LogDescriptor): CommandMachine | null {
    return name === CLUSTER_LOG ? this.own.newMachine() : null;
  }

  /**
   * Opens this node's replica of the catalog, and makes it at the first start. A founder also enters the logs that it has
   * already. Rejects with DiskError or ProtocolError, and with IdentityError when this build is too old.
   */
  async begin(): Promise<void> {
    const { context, replicas, joined } = this.#options;
    const { clusterId } = context.raft;
    const uid = ownUid(clusterId);
    const descriptor = { uid, name: CLUSTER_LOG, createdMs: context.clock.nowMs(), settings: OWN_SETTINGS };
    const founding = { ...descriptor, replicaId: FIRST_REPLICA };
    const joining = { ...descriptor, replicaId: joined?.replicaId ?? FIRST_REPLICA, voters: [] };
    await this.standing.begin();
    await this.syncWatch.begin();
    this.#kept = await readNodes(context, joined?.nodes.filter(({ nodeId }) => nodeId !== context.raft.nodeId) ?? []);
    const { journal } = context;
    const isFirst = this.#kept === null && (joined === null || !journal.mayMissReplicas) && journal.list().every(({ logUid }) => logUid.toString('hex') !== uid);
    await this.#filling.begin(isFirst && joined !== null);
    const slot = replicas.get(uid) ?? (isFirst && !replicas.hasCorrupt(uid) ? await replicas.make(joined === null ? founding : joining) : null);
    this.own.slot = slot;
    if (slot === null) return this.#beginLost(uid);
    await replicas.opener.open(slot);
    if (slot.isCorrupt) return this.#beginLost(uid);
    if (slot.replica === null) throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: `the catalog of the cluster cannot be opened: ${slot.failure}` });
    const { catalog } = this.own;
    const tooOld = faultOfBuild(this.#options.self(), catalog.activeVersion);
    if (tooOld !== null) throw new IdentityError(`${tooOld.options.message}: start it with a newer sidelog`);
    this.#setNodes();
    this.directory.noteDoubt(this.#options.peers.doubt);
    const { isSoleVoter, serving } = slot.replica.group.core;
    // Damage may hide the end of the founding, and all later voters.
    if (joined === null && !this.isReady && isSoleVoter) await (serving === 'ready' ? this.#found(uid) : this.#beginLost(uid));
  }

  /** Its replica of the catalog is gone or damaged, and it never founds a second one. Another node may have a copy. */
  #beginLost(uid: Id): void {
    this.#setNodes();
    if (this.#options.peers.list().length > 0 || this.standing.isRetired) return;
    throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: `logs/${uid} is missing or damaged, and no other node is known: put it back from a backup or, if the rest of its cluster is running, start this node with an empty --data-dir` });
  }

  async #found(logUid: Id): Promise<void> {
    const { context, self } = this.#options;
    const deadlineMs = context.clock.monotonicMs() + BEGIN_MS;
    const propose = (command: Command): Promise<unknown> => this.own.ask({ ask: 'command', command }, deadlineMs);
    const { activeVersion } = this.directory;
    // Every build takes the first version of a cluster from here. The node's entry is corrected afterwards.
    const node = { ...self(), activeVersionMax: activeVersion.founding };
    await propose({ kind: 'found', clusterId: context.raft.clusterId, logUid, node });
    await activeVersion.founded();
    const logs = this.#ownLogs();
    for (let i = 0; ; i += ADOPTED_MAX) {
      const isLast = i + ADOPTED_MAX >= logs.length;
      await propose({ kind: 'adopt', nodeId: context.raft.nodeId, logs: logs.slice(i, i + ADOPTED_MAX), isLast });
      if (isLast) return;
    }
  }

  /** What lay here before there was a catalog. */
  #ownLogs(): Extract<Command, { kind: 'adopt' }>['logs'] {
    const { replicas, trashKeepMs } = this.#options;
    const facts = ({ uid, name, createdMs, settings, replicaId }: LogDescriptor) => ({ uid, name, createdMs, settings, replicaId });
    const living = replicas.slots().filter(({ name }) => name !== CLUSTER_LOG).map(({ descriptor }) => ({ ...facts(descriptor), deletion: null }));
    const deleted = replicas.trash.list('').filter(({ name }) => name !== CLUSTER_LOG).map((descriptor) => {
      const { deletedMs = 0, trashKeepMs: keepMs = trashKeepMs, figures = null } = descriptor;
      return { ...facts(descriptor), deletion: { deletedMs, keepMs, figures } };
    });
    return [...living, ...deleted];
  }

  /** True once this node knows its cluster: before that it cannot say which logs there are. */
  get isReady(): boolean {
    return this.own.catalog.clusterId !== '' && !this.own.catalog.isAdopting;
  }

  get #isRaised(): boolean {
    return this.directory.activeVersion.isRaised;
  }

  /** Why probes are told that this node is not ready; null = it is. It takes requests all the same. */
  get notReady(): string | null {
    if (this.standing.writeRefusal !== '') return this.standing.writeRefusal;
    const standing = this.own.catalog.nodes.get(this.#options.context.raft.nodeId)?.standing;
    if (standing === 'leaving') return 'it was leaving its cluster: if the others do not list it any more, start it with an empty --data-dir';
    if (!this.#isRaised) return this.directory.activeVersion.waitReason;
    if (this.directory.isGrowing) return 'the other nodes of its new cluster have no copies yet';
    return this.#options.peers.doubt || (this.isReady ? (this.#diskReadiness.whyNot ?? this.#readiness.whyNot) : 'it does not know its cluster yet');
  }

  /** What is worth knowing about this node, and no reason to wait. */
  get notes(): string[] {
    const logLimit = logLimitNote(this.directory, this.#options.context);
    return [this.#selfEntry.mismatch, logLimit, ...this.paths.notes, ...this.#inspector.setAside].filter((note) => note !== '');
  }

  /** The used share of the replicas for which this node has file descriptors. */
  get replicaShare(): number {
    const { nodes, replicaCounts } = this.own.catalog;
    const { nodeId } = this.#options.context.raft;
    return (replicaCounts.get(nodeId) ?? 0) / (nodes.get(nodeId)?.replicasMax || Infinity);
  }

  /** Whether another node reports a stuck disk. */
  get hasStuckPeer(): boolean {
    const { peers } = this.#options;
    return peers.list().some(({ nodeId }) => reportsStuckDisk(peers, nodeId));
  }

  /** Why the directory hides a log that this node leads; '' = it does not. */
  #withholds(log: CatalogLog): string {
    const { peers, context } = this.#options;
    if (this.standing.writeRefusal !== '') return this.standing.writeRefusal;
    if (!this.#isRaised && log.name !== CLUSTER_LOG) return this.directory.activeVersion.waitReason;
    if (this.directory.isGrowing) return 'the other nodes of the new cluster have no replicas yet';
    return isOnlyVoter(log, context.raft.nodeId) ? peers.doubt : '';
  }

  /**
   * Resolves when `isReady` and a restored directory has listened for callers, or when the node is retired. Either way
   * its active version must have been raised.
   */
  async known(): Promise<void> {
    const { standing } = this;
    const isKnown = (): boolean => standing.isRetired || (this.isReady && !standing.isListening);
    await this.own.until(() => this.#isRaised && isKnown(), Infinity);
  }

  /** Null while this node has the only vote and fewer than two other servers, so that nobody could outvote its clock. */
  serverClocks(): ServerClocks | null {
    const { peers, context: { raft: { nodeId } } } = this.#options;
    const { catalog, replica } = this.own;
    const servers = [{ nodeId, clockAheadMs: 0 }, ...peers.list()].filter((one) => {
      const node = catalog.nodes.get(one.nodeId);
      return node?.role !== 'forwarder' && node?.standing !== 'replaced';
    });
    return servers.length < 3 && replica?.group.core.isSoleVoter === true ? null : servers.map(({ clockAheadMs }) => clockAheadMs);
  }

  tick(nowMs: number): void {
    this.directory.noteDoubt(this.#options.peers.doubt);
    this.standing.tick(nowMs);
    this.own.tick();
    this.directory.activeVersion.tick(nowMs, this.standing.isRetired);
    // Alone, it would take its former peers for dead, and move or delete replicas.
    if (this.standing.isRetired) return;
    this.#leader.tick(nowMs);
    if (this.own.isLost || this.own.isLonely) this.#keeper.begin('renew', nowMs, () => this.#renewal.goOn());
    this.#keeper.tick(nowMs);
    this.leads.tick(nowMs);
    this.#facts.recovery.pauses.tick(nowMs);
    this.paths.tick();
    this.evacuation.tick();
    this.#diskReadiness.tick();
    this.#inspector.tick(nowMs);
    if (this.#isRaised) this.#readiness.tick(nowMs);
    this.#settingsWatch.tick(nowMs);
    this.#majorityWatch.tick(nowMs);
    this.syncWatch.tick(nowMs);
    if (this.isReady && !this.#leaves) this.#selfEntry.tick();
    if (this.isReady && this.own.catalog.activeVersion >= ACTIVE_VERSION_MIN) this.#brokerEntry.tick(nowMs);
    if (this.#kept?.nodes.some(({ nodeId, start }) => start !== this.#options.peers.startOf(nodeId)) === true) this.#keep(this.#kept.index, this.#kept.nodes);
  }

  /** Resolves when the node may stop: its replicas are elsewhere, or the log says why they cannot be. */
  async leave(): Promise<void> {
    const { context: { logEvent }, self } = this.#options;
    if (this.standing.isRetired) return;
    this.#leaves = true;
    logEvent('info', 'leaving the cluster');
    const reason = await leave(this.#parts, this.#readiness, self());
    if (reason === '') logEvent('info', 'left the cluster');
    else logEvent('warn', 'cannot leave the cluster', { reason, effect: 'it stays a member: start it again, or see sidelog cluster remove' });
  }

  /** Call this when the catalog or the role of a local replica has changed. */
  advanceFoundings(): void {
    if (!this.standing.isRetired) this.#keeper.advanceFoundings();
  }

  stop(): void {
    this.#keeper.stop();
    this.directory.activeVersion.stop();
  }

  /**
   * Others say that this node belongs to the cluster. The catalog here may be too old to name its
   * leader, who alone can bring the rest.
   */
  meet({ nodeId, name, address }: PeerNode): void {
    if (this.own.catalog.nodes.has(this.own.leaderNode)) return;
    this.#met.set(nodeId, { nodeId, name, address });
    this.#nodesVersion = -1;
    this.#setNodes();
  }

  #keep(index: number, known: readonly PeerNode[]): void {
    const { peers, context: { disk, raft: { clusterId } } } = this.#options;
    const former = this.#kept?.nodes;
    const startOf = (nodeId: Id): string | undefined => peers.startOf(nodeId) ?? former?.find((node) => node.nodeId === nodeId)?.start;
    const nodes = known.map(({ nodeId, name, address }) => ({ nodeId, name, address, start: startOf(nodeId) }));
    if (JSON.stringify(nodes) === JSON.stringify(former)) return;
    const kept = (this.#kept = { clusterId, index, nodes });
    // If it fails, it is written again when the nodes change, or at the next start.
    this.#keeping = this.#keeping.then(() => keepNodes(disk, kept)).catch(ignoreError(DiskError));
  }

  /** A catalog that was just opened may be older than what this node knew before, and lack the nodes that could tell it more. */
  #setNodes(): void {
    const { peers, context: { raft: { nodeId } }, joined } = this.#options;
    const { catalog, version, replica, leaderNode } = this.own;
    if (version === this.#nodesVersion) return;
    this.#nodesVersion = version;
    const isOther = (node: PeerNode): boolean => node.nodeId !== nodeId;
    const index = replica?.state.appliedIndex ?? 0;
    // A damaged catalog may have skipped the entries that name the others.
    if (replica?.group.core.serving !== 'stopped' && replica?.condition.stateReads !== ErrorCode.LOG_STOPPED && isCurrent(catalog, index, nodeId, this.#kept)) {
      const known = [...catalog.nodes.values()].filter((node) => node.standing !== 'removed' && isOther(node));
      this.#keep(index, known);
    }
    if (catalog.nodes.has(leaderNode)) this.#met.clear();
    peers.setNodes([...(this.#kept?.nodes ?? joined?.nodes.filter(isOther) ?? []), ...this.#met.values()]);
  }

  /** The verdict on the whole cluster; resolves within about a second. */
  async status(): Promise<ClusterStatus> {
    const found = await survey(this.#parts, this.#inspector);
    const doubt = this.standing.writeRefusal || this.#parts.peers.doubt || (this.own.isLost && !this.isReady ? CATALOG_LOST : '');
    return clusterStatus(this.#parts, this.#facts, found, doubt, this.directory.activeVersion.waitReason);
  }

  /** Answers another node, or one that wants to join. Rejects with an error whose message the asker gets. */
  answer(from: Pick<PeerNode, 'nodeId' | 'name'>, topic: number, question: Buffer): Promise<Buffer> {
    if (topic === Topic.CATALOG) return this.own.answer(question);
    if (topic === Topic.LOG) return Promise.resolve(this.#keeper.answerProof(question));
    if (topic === Topic.KEEP_LEAD) return Promise.resolve(this.leads.keep(question));
    if (topic === Topic.SETTINGS) return this.directory.awaitSettings(question.toString()).then(() => Buffer.alloc(0));
    if (topic === Topic.USED) {
      this.#options.replicas.get(question.toString())?.replica?.countRead(0);
      return Promise.resolve(Buffer.alloc(0));
    }
    if (topic === Topic.STATUS) return Promise.resolve(encodeReport(this.#inspector.report()));
    if (topic === Topic.CHECK_SOURCE) {
      return Promise.resolve(asJson(this.#facts.recovery.checks.poll(question.toString())));
    }
    if (topic === Topic.PAUSE_WRITES) {
      this.#facts.recovery.pauses.begin(question.toString());
      return Promise.resolve(Buffer.alloc(0));
    }
    if (topic === Topic.JOIN) return this.#admit(from, JSON.parse(question.toString()) as JoinQuestion);
    return Promise.reject(new Error('this node does not know that kind of question'));
  }

  async #admit({ nodeId, name }: Pick<PeerNode, 'nodeId' | 'name'>, asked: JoinQuestion): Promise<Buffer> {
    const { context, self } = this.#options;
    const { clusterId } = context.raft;
    if (this.standing.isRetired || this.isYielding) return asJson({ kind: 'waiting', nodeId: context.raft.nodeId, expect: 0, own: null });
    if (asked.kind === 'call') return asJson(this.standing.answer({ nodeId, name }, asked));
    if (!this.isReady) throw new Error('this node does not know its cluster yet');
    if (asked.kind !== 'join') return asJson({ kind: 'member', clusterId, hasLeader: this.own.leaderNode !== '', mayYield: this.mayYield });
    // With a second voter it could not give way any more.
    if (this.standing.isListening) throw new Error(this.standing.refusal);
    // It is in no cluster, so its version may be any: what nobody here can read would stop the catalog on every node.
    const node = readNodeFacts(new Fields(asked.node));
    if (node.nodeId !== nodeId || node.name !== name) throw new Error('a node can join only as the one that it has proved to be');
    const fault = faultOfAddress(node.address);
    if (fault !== '') {
      const reason = `its address cannot be used, as ${fault}: check its --advertise`;
      return asJson({ kind: 'refused', reason } satisfies JoinAnswer);
    }
    if (asked.hasPolicy === false && this.#settingsWatch.requiresPolicy) {
      const reason = 'the members have a --policy, and this node has none: start it with the same policy';
      return asJson({ kind: 'refused', reason } satisfies JoinAnswer);
    }
    try {
      const { log } = await this.own.ask({ ask: 'join', node }, context.clock.monotonicMs() + ADMIT_MS);
      const member = log?.members.find((one) => one.nodeId === nodeId);
      if (member === undefined) return asJson({ kind: 'refused', reason: 'the cluster gave it no place' } satisfies JoinAnswer);
      const nodes = [...this.own.catalog.nodes.values(), self()].map(({ nodeId, name, address }) => ({ nodeId, name, address }));
      const index = this.own.catalog.nodes.get(nodeId)?.generation;
      const { replicaId } = member;
      const { activeVersion } = this.own.catalog;
      return asJson({ kind: 'joined', clusterId, replicaId, nodes, index, activeVersion } satisfies JoinAnswer);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      if (error.detail.field === 'version') this.#sayTooOld(error.message);
      return asJson({ kind: 'refused', reason: error.message } satisfies JoinAnswer);
    }
  }

  /** Such a node asks several times a second, and a founder waits for it. */
  #sayTooOld(reason: string): void {
    const { clock, logEvent } = this.#options.context;
    if (clock.monotonicMs() < this.#nextTooOldMs) return;
    this.#nextTooOldMs = clock.monotonicMs() + SAY_TOO_OLD_EVERY_MS;
    const effect = 'it stays outside; a cluster that is being founded takes no writes until it has three nodes';
    logEvent('warn', 'node not admitted', { reason, effect, remedy: 'install this release on that node' });
  }
}

function asJson(answer: object): Buffer {
  return Buffer.from(JSON.stringify(answer));
}
