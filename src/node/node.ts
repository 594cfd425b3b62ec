// One node: its logs, and everything that happens to them because time goes by. The composition root makes it from
// ports, calls `tick` about every 50 ms while it is busy, and `stop` at the end. So does the simulator.
//
// Invariant: it has no timer and no clock of its own. Work between ticks is started by requests or by the end of disk
// operations.
import { DiskError } from '../index/disk.ts';
import type { Disk } from '../index/disk.ts';
import { PeerWatch } from '../peers/watch.ts';
import { NO_PEERS } from '../raft/driver/ports.ts';
import type { Transport } from '../raft/driver/ports.ts';
import { ACTIVE_VERSION_MIN, BUILD_VERSIONS, EVICTED_PRODUCER_VERSION, type VersionRange } from './active-version.ts';
import type { NodeFacts, NodeRole } from '../catalog/types.ts';
import type { PlanSettings } from '../catalog/plan.ts';
import type { Load, PeerNode } from '../peers/peers.ts';
import { RAFT_DEFAULTS } from '../raft/settings.ts';
import type { RaftSettings } from '../raft/settings.ts';
import type { LogReplica } from '../replica/replica.ts';
import { CatchUpPace } from '../replica/catch-up/pace.ts';
import type { LogEvent } from '../replica/context.ts';
import { Counters } from '../replica/counters.ts';
import type { Offsite } from '../replica/offsite.ts';
import { isFault, settingsFromWish } from '../replica/settings.ts';
import { messageOf } from '../segment/damage.ts';
import { SyncGate } from '../segment/gates.ts';
import { HandleCache, handlesBeside } from '../segment/handles.ts';
import { RaftStateJournal } from '../segment/raft-state/journal.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { Durability } from '../wire/ops.ts';
import { Ages, readTime, TimeFile } from './time/ages.ts';
import { AgeHandover } from './cluster/age-handover.ts';
import { TrustedClock } from './time/clock.ts';
import type { Clock } from './time/clock.ts';
import { AFTER_MS, DiskHealth } from './disk/disk-health.ts';
import { DueClock } from './time/due-clock.ts';
import type { NodeContext } from './context.ts';
import type { Cluster } from './cluster/cluster.ts';
import type { ClusterPeers } from './cluster/ports.ts';
import type { NodePast } from './cluster/standing.ts';
import { LocalDirectory } from './directory.ts';
import type { Directory } from './directory.ts';
import { Expiry } from './logs/expiry.ts';
import { LogLimitWarnings } from './logs/log-limit.ts';
import { PeerInbox } from './inbox.ts';
import { LeaderWork } from './leader-work.ts';
import { concurrentReadsMax, defaultIdempotencyKeysMax, peerWindowBytes, planMemory } from './memory-budget.ts';
import type { MemoryPlan } from './memory-budget.ts';
import { MeteredDisk } from './disk/metered-disk.ts';
import { createNodeMemory } from './node-memory.ts';
import type { NodeMemory } from './node-memory.ts';
import type { LogSlot } from './logs/opener.ts';
import { Replicas } from './logs/replicas.ts';
import type { ReplicaOwner } from './logs/replicas.ts';
import { needsTicks, tickSlot } from './logs/ticks.ts';
import { Scrub } from './disk/scrub.ts';
import type { StoredScrub } from './disk/scrub.ts';
import { BALLAST_BYTES, copyReserve, Space } from './disk/space.ts';
import { createWriteJournal } from './write-journal/setup.ts';
import type { JournalConfig } from './write-journal/setup.ts';

export interface NodePorts {
  readonly disk: Disk;
  readonly clock: Clock;
  /** Runs a task at the end of this turn, before answers are written. */
  readonly defer: (task: () => void) => void;
  /** Resolves in a later turn. */
  readonly yieldTurn: () => Promise<void>;
  /** Unpredictable bytes. */
  readonly randomBytes: (size: number) => Buffer;
  readonly logEvent: LogEvent;
  /** Tells the server to stop reading from clients (true), because too many bytes wait for the disk, or to go on. */
  readonly onMemoryPause: (paused: boolean) => void;
  /** Sends to other nodes; without it every log has one replica. */
  readonly transport?: Transport;
  /** The other nodes of the cluster. With them the node has a catalog, which says which logs there are. */
  readonly peers?: ClusterPeers;
  /** Only without peers. */
  readonly offsite?: Offsite | undefined;
  /** Only without peers. */
  readonly gathering?: NodeContext['gathering'];
  /** Gets the node's disk health before its first disk operation. */
  readonly onDiskHealth?: (health: DiskHealth) => void;
}

export interface NodeConfig {
  readonly nodeName: string;
  /** 16 bytes each. */
  readonly nodeId: Buffer;
  readonly clusterId: Buffer;
  /** Where clients reach this node. */
  readonly address: string;
  /** Set with `--kafka-brokers cluster`. A null address stands for the one above. */
  readonly kafkaBroker?: { readonly address: string | null } | null;
  readonly zone: string;
  readonly version: string;
  /** Default: those of this build. The simulator passes those of earlier releases. */
  readonly versions?: VersionRange | undefined;
  readonly maxBatchBytes: number;
  /** Segment size of logs that do not set their own. */
  readonly segmentBytes: number;
  readonly logsMax: number;
  /** Default: what the memory plan allows. */
  readonly idempotencyKeysMax?: number | null;
  /** Bytes accepted and not yet written, over all logs, before clients are slowed down. */
  readonly memoryLimitBytes: number;
  /** Default: that of a process without a memory limit. */
  readonly memoryPlan?: MemoryPlan;
  readonly trashKeepMs: number;
  /** Free space below which records are refused; -1 = the smaller of 256 MiB and 2 %. */
  readonly reserveBytes: number;
  /** Syncs at once: threads of the pool less two. */
  readonly syncsMax: number;
  /** It founds a cluster with others who were there a moment ago, and serves no log before they have their copies. */
  readonly foundsWithOthers?: boolean;
  /** Makes the log `default` if it does not exist; set at the first start of a new data directory. */
  readonly createDefault: boolean;
  /** What the cluster told this node when it joined; missing = it founds one. */
  readonly joined?: { readonly replicaId: number; readonly nodes: readonly PeerNode[] } | undefined;
  readonly past?: NodePast;
  /** At the first start of a founder: the time that the founding nodes agreed on, in Unix milliseconds. */
  readonly foundedMs?: number | undefined;
  readonly plan?: PlanSettings;
  /** Whether the node has a `--policy`. */
  readonly hasPolicy?: boolean;
  readonly role?: NodeRole;
  readonly ballastBytes?: number;
  /** Grows with each start of this node. */
  readonly incarnation?: number;
  readonly raft?: RaftSettings;
  readonly openLogsMax?: number;
  /** Milliseconds without use after which a log may be closed. */
  readonly unusedMs?: number;
  /** Logs that may be open at once, in use or not. File descriptors limit it. */
  readonly openLogsLimit?: number;
  /** Bytes of tail cache per log. */
  readonly cacheBytes?: number;
  /** Bytes a second for replicas that catch up, over all logs; no limit by default. */
  readonly catchUpRate?: number;
  /** Stored bytes that are read again per second, to find damage early. */
  readonly scrubBytes?: number;
  /** Without it, each log syncs its own file. */
  readonly writeJournal?: JournalConfig | undefined;
}

const OPEN_LOGS_DEFAULT = 256;
/** Of the logs that may be open. The rest is for the catalog, for logs of one copy, and for replicas on their way out. */
const REPLICAS_SHARE = 0.9;
const CACHE_BYTES_DEFAULT = 4 * 1024 * 1024;

/** Openings of replicas in one start of a node. That leaves numbers for 2^21 starts. */
const OPENINGS_MAX = 2 ** 32;

/** A log whose group sleeps is ticked twice a second. This is slightly less, because a tick may be early. */
const RESTING_TICK_MS = 480;
/** The share of a shutdown's time for which a leader waits for its followers. The rest is for the disk. */
const COMMIT_SHARE = 0.1;
const SPACE_EVERY_MS = 1_000;
const BALLAST_EVERY_MS = 10_000;

/** What a node with peers needs besides. */
interface Clustering {
  readonly peers: ClusterPeers;
  readonly Cluster: typeof Cluster;
}

export class Node {
  /** Monotonic milliseconds. */
  readonly startedMs: number;
  /** Called at each tick, before the logs are ticked. */
  onTick: (monotonicMs: number) => void = () => {};
  /** Called when a log has another leader, or this node takes writes for it. */
  onLed: () => void = () => {};
  readonly replicas: Replicas;
  readonly directory: Directory;
  /** Null for a node that takes no peers. */
  readonly cluster: Cluster | null;
  readonly leaderWork: LeaderWork;
  readonly counters: Counters;
  readonly context: NodeContext;
  readonly scrub: Scrub;
  readonly #owner: ReplicaOwner;
  readonly #inbox: PeerInbox;
  readonly #timeFile: TimeFile;
  readonly #logLimit: LogLimitWarnings;
  #spaceAtMs = -Infinity;
  /** The last reported reasons why records are refused, and why the free space is not known; '' = none. */
  #saidReason = '';
  #unknownSpace = '';
  #ballastAtMs: number;
  #tending: Promise<void> | null = null;
  /** A reading of the free space that runs while `#tending` waits for one of its writes. */
  #reading: Promise<void> | null = null;
  #allTickedMs = -Infinity;
  #awake: { readonly slots: readonly LogSlot[]; readonly among: readonly LogSlot[]; readonly wakeCount: number } | null = null;
  /** Open logs that it led when all were ticked last. */
  #leads = 0;
  #stopped = false;
  /** During a shutdown, the monotonic time at which leaders stop waiting for uncommitted entries. */
  #commitsUntilMs = Infinity;

  private constructor(context: NodeContext, config: NodeConfig, clustering: Clustering | null, storedScrub: StoredScrub | undefined) {
    this.context = context;
    this.counters = context.counters;
    const nowMs = context.clock.monotonicMs();
    this.startedMs = nowMs;
    this.#ballastAtMs = nowMs + BALLAST_EVERY_MS;
    const { openLogsMax = OPEN_LOGS_DEFAULT, openLogsLimit = Infinity, trashKeepMs } = config;
    // In a cluster the catalog says when a deleted log goes for ever.
    const keptMs = clustering === null ? trashKeepMs : Infinity;
    this.replicas = new Replicas(context, { openLogsMax: Math.min(openLogsMax, openLogsLimit), openLogsLimit, unusedMs: config.unusedMs, trashKeepMs: keptMs });
    const local = clustering === null ? new LocalDirectory(context, this.replicas, config.logsMax) : null;
    this.cluster = clustering && new clustering.Cluster({
      context, replicas: this.replicas, peers: clustering.peers, self: () => factsOf(config),
      joined: config.joined ?? null, past: config.past ?? { starts: [] }, logsMax: config.logsMax, trashKeepMs,
      plan: config.plan, hasPolicy: config.hasPolicy ?? false,
      brokerAddress: () => (config.kafkaBroker ? (config.kafkaBroker.address ?? config.address) : null),
    });
    const directory = local ?? this.cluster!.directory;
    this.directory = directory;
    this.#owner = directory;
    this.#logLimit = new LogLimitWarnings(directory, context);
    this.scrub = new Scrub(context, this.replicas, storedScrub, config.scrubBytes);
    this.leaderWork = new LeaderWork(() => this.replicas.slots(), this.replicas.opener);
    this.leaderWork.add(new Expiry(context, this.directory));
    if (this.cluster !== null) this.leaderWork.add(new AgeHandover(context, this.directory.activeVersion));
    const { clock, ages, disk, logEvent } = context;
    this.#timeFile = new TimeFile(disk, () => ({ clock: clock.store(), ages: ages.store(), scrub: this.scrub.store() }), logEvent);
    clock.onSuspect = (movedMs) => {
      this.#timeFile.hurry();
      sayClock(context, movedMs, false);
    };
    this.#inbox = new PeerInbox(this.replicas, context.raft.watch, () => clock.monotonicMs());
  }

  /**
   * Starts a node on what is on disk, and makes the log `default` if the configuration says so. Rejects with DiskError.
   */
  static async start(ports: NodePorts, config: NodeConfig): Promise<Node> {
    const clustering = ports.peers ? await loadCluster(ports.peers) : null;
    const counters = new Counters();
    const diskHealth = new DiskHealth(ports.logEvent);
    ports.onDiskHealth?.(diskHealth);
    const disk = new MeteredDisk(ports.disk, ports.clock, counters, diskHealth);
    const { indexBlocks, ...buffers } = memoryOf(ports, config, counters);
    const kept = await readTime(disk, ports.logEvent);
    const clock = new TrustedClock(ports.clock, ports.defer, kept?.clock, config.foundedMs);
    const { openLogsLimit = Infinity } = config;
    const syncGate = new SyncGate(config.syncsMax);
    const space = spaceOf(disk, config, buffers);
    const monotonicMs = (): number => ports.clock.monotonicMs();
    const journalParts = { ...ports, ...buffers, disk, syncGate, space, monotonicMs };
    const context: NodeContext = {
      raft: raftContext(ports, config),
      nodeName: config.nodeName,
      maxBatchBytes: config.maxBatchBytes,
      cacheBytes: config.cacheBytes ?? CACHE_BYTES_DEFAULT,
      catchUpPace: new CatchUpPace(config.catchUpRate ?? Infinity),
      disk,
      diskHealth,
      journal: await RaftStateJournal.open(disk),
      clock,
      dueClock: new DueClock(ports.clock, ports.defer, () => clock.serverClocks()),
      logsMax: config.logsMax,
      ages: new Ages(kept?.ages),
      space,
      ...buffers,
      counters,
      handles: new HandleCache({ disk, yieldTurn: ports.yieldTurn, limit: handlesBeside(openLogsLimit), blocks: indexBlocks }),
      syncGate,
      gathering: ports.gathering,
      writeJournal: createWriteJournal(journalParts, config.writeJournal),
      ...versionGates(config, () => node.directory.activeVersion.current),
      idempotencyKeysMax: config.idempotencyKeysMax ?? defaultIdempotencyKeysMax(buffers.memoryBudget.plan),
      pausedLogs: new Set(),
      readGate: new SyncGate(concurrentReadsMax(buffers.memoryBudget.plan)),
      defer: ports.defer,
      yieldTurn: ports.yieldTurn,
      randomBytes: ports.randomBytes,
      logEvent: ports.logEvent,
      offsite: ports.offsite,
      // Logs are opened only once the node is made.
      machineOf: (descriptor) => node.cluster?.machineOf(descriptor) ?? null,
      ledAnew: () => {
        node.leaderWork.sweepSoon();
        node.cluster?.advanceFoundings();
        node.onLed();
      },
    };
    clock.onLateStep = (sinceMs, stepMs) => context.ages.shift(sinceMs, stepMs);
    clock.onSuspect = (movedMs) => sayClock(context, movedMs, true);
    clock.observe();
    const node: Node = new Node(context, config, clustering, kept?.scrub);
    await node.#begin(config);
    watchClocks(node);
    return node;
  }

  async #begin(config: NodeConfig): Promise<void> {
    await this.context.space.measure();
    this.#saySpace();
    await this.replicas.start(this.#owner);
    if (this.cluster === null) await this.#createDefault(config);
    else await this.cluster.begin();
  }

  /**
   * In a cluster, what is left of the start once the node ticks and others reach it: resolves when it knows its cluster, and
   * has made the log `default` if the configuration says so. Rejects with DiskError or ProtocolError.
   */
  async settleIn(config: NodeConfig): Promise<void> {
    if (this.cluster === null) return;
    const { directory } = this.cluster;
    directory.isGrowing = config.foundsWithOthers === true;
    await this.cluster.known();
    if (this.cluster.standing.isRetired) return;
    await this.#createClusterDefault(config, this.cluster);
    if (directory.isGrowing && !this.cluster.standing.isRetired) await directory.grown();
  }

  /** Creating a log has a deadline that is meant for clients. A slow startup must not fail because of it. */
  async #createClusterDefault(config: NodeConfig, { standing }: Cluster): Promise<void> {
    while (!standing.isRetired) {
      try {
        return await this.#createDefault(config);
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        // An earlier attempt, an earlier startup or a client has created it.
        if (error.status === ErrorCode.LOG_EXISTS) return;
        if (this.#stopped || (error.status !== ErrorCode.TIMEOUT && error.status !== ErrorCode.NO_LEADER)) throw error;
        this.context.logEvent('warn', 'default log not created yet', { reason: error.message });
      }
    }
  }

  async #createDefault(config: NodeConfig): Promise<void> {
    if (!config.createDefault || this.directory.list('default')[0]?.log.name === 'default') return;
    const wish = { replication: 0, intervalMs: 0, retainBytes: 0, retainMs: 0, segmentBytes: 0, compressions: 0 };
    const settings = settingsFromWish({ ...wish, durability: Durability.FSYNC }, config.segmentBytes);
    if (!isFault(settings)) await this.directory.create('default', settings);
  }

  /** A frame of Raft messages from another node. */
  receive(frame: Buffer): void {
    // Also while the node stops, because accepted entries may still be committed.
    this.#inbox.receive(frame);
  }

  /** The connection to another node broke, so its process has probably died. */
  peerReset(nodeId: string): void {
    this.context.raft.watch.peerReset(nodeId);
  }

  /** What its beats say. A node that refuses records has no room, whatever it is short of, so nobody gives it a lead. */
  get load(): Load {
    const { isShort, freeBytes } = this.context.space;
    const impairments = this.context.diskHealth.impairments | (this.cluster?.paths.impairments ?? 0);
    return { freeBytes: isShort ? 0 : freeBytes, leads: this.#leads, impairments };
  }

  /** Bytes that wait for the disk in the logs that this node does not lead. */
  get followedBytes(): number {
    let bytes = 0;
    for (const { replica } of this.#awakeSlots()) {
      // A failed log writes nothing more.
      if (replica?.log.acceptsAppends === true && replica.group.office !== 'leading') bytes += replica.log.unwrittenBytes;
    }
    return bytes;
  }

  /**
   * While this is false, one tick per second is enough, or in a cluster one per heartbeat interval. It becomes true only
   * in a turn that reads the clock.
   */
  get isBusy(): boolean {
    if (this.#stopped || this.context.space.stale || this.leaderWork.isBusy) return true;
    const { oldestMs, isSuspect } = this.context.diskHealth;
    return oldestMs > 0 || isSuspect || this.#awakeSlots().some(needsTicks);
  }

  /** Checks deadlines, retention and disk space. Called about every 50 ms while busy, after input was read. */
  tick(): void {
    const { clock, dueClock, space, ages } = this.context;
    clock.observe();
    dueClock.observe();
    const nowMs = clock.monotonicMs();
    this.context.diskHealth.tick(nowMs);
    this.context.memory.tick(this.context.diskHealth.nowMs);
    // Also while it stops: its last commits may need entries that wait for the pace.
    this.context.catchUpPace.tick(nowMs);
    if (this.#stopped) return this.#tickGroups(nowMs);
    this.onTick(nowMs);
    this.context.raft.watch.tick(nowMs);
    const isForAll = nowMs - this.#allTickedMs >= RESTING_TICK_MS || this.context.catchUpPace.sessionCount > 0;
    for (const slot of isForAll ? this.replicas.slots() : this.#awakeSlots()) tickSlot(slot, nowMs);
    if (isForAll) {
      this.#allTickedMs = nowMs;
      this.#awake = null;
      this.#leads = this.replicas.slots().filter(({ replica }) => replica?.group.office === 'leading').length;
    }
    this.cluster?.tick(nowMs);
    if (this.context.memory.paused && this.context.diskHealth.isStuck) this.#releaseFormerLeads();
    this.leaderWork.tick(nowMs);
    this.context.writeJournal.tick();
    this.replicas.opener.wake();
    const isDue = nowMs - this.#spaceAtMs >= SPACE_EVERY_MS;
    if (isDue || space.stale) this.#beginTending(nowMs, isDue);
    if (!isDue) return;
    this.#spaceAtMs = nowMs;
    space.copyReserveBytes = copyReserve(this.replicas.slots());
    if (!clock.suspect) ages.settle(clock.passedMsMax());
    else if (clock.vagueSinceMs >= 0) ages.renew(clock.vagueSinceMs, clock.passedMsMax());
    this.#timeFile.tick(nowMs);
    this.#logLimit.tick(nowMs);
    this.context.handles.shrink();
    this.context.recordBudget.tick(nowMs);
    this.context.memoryBudget.tick(nowMs);
    this.replicas.opener.tick(nowMs);
    this.replicas.trash.tick();
    if (this.cluster?.directory.activeVersion.isRaised !== false) this.scrub.tick(nowMs);
  }

  /** A stalled disk must not pause clients whose requests can be passed on. `followedBytes` still limits these bytes. */
  #releaseFormerLeads(): void {
    for (const { replica } of this.#awakeSlots()) if (replica?.group.office === 'none') replica.releaseUnwritten();
  }

  /** All whose group does not sleep, and some that just fell asleep. Kept, so that a tick need not look at every log. */
  #awakeSlots(): readonly LogSlot[] {
    const among = this.replicas.slots();
    const { wakeCount } = this.context.raft.watch;
    if (this.#awake?.among !== among || this.#awake.wakeCount !== wakeCount) this.#awake = { slots: among.filter(({ resting }) => resting?.asleep !== true), among, wakeCount };
    return this.#awake.slots;
  }

  /** While the node stops, a leader must still notice that it has lost its majority. */
  #tickGroups(nowMs: number): void {
    for (const { upkeep } of this.replicas.slots()) {
      if (upkeep === null) continue;
      upkeep.replica.group.tick(nowMs, false);
      // The port is closed, so no acknowledgement can arrive, and stepping down would take an election timeout.
      // The next leader decides the entries.
      if (nowMs >= this.#commitsUntilMs && awaitsFollowers(upkeep.replica)) void upkeep.replica.group.close();
    }
  }

  #beginTending(nowMs: number, tries: boolean): void {
    if (this.#tending === null) {
      this.#tending = this.#tendSpace(nowMs, tries).finally(() => {
        this.#tending = null;
      });
      return;
    }
    this.#reading ??= this.#readSpace().finally(() => {
      this.#reading = null;
    });
  }

  /** Admission depends on the readings, so they must not wait for a slow write of the ballast, a trial or a probe. */
  async #readSpace(): Promise<void> {
    try {
      await this.context.space.measure();
    } catch (error) {
      // `#tendSpace` reports a reading that keeps failing.
      if (error instanceof DiskError) return;
      throw error;
    }
    this.#saySpace();
  }

  /** An idle disk shows neither a fault nor a recovery. The fault of another node's disk may be shared. */
  get #needsProbe(): boolean {
    const { isSuspect, oldestMs } = this.context.diskHealth;
    return oldestMs < AFTER_MS.passRequestsOn && (isSuspect || this.cluster?.hasStuckPeer === true);
  }

  async #tendSpace(nowMs: number, tries: boolean): Promise<void> {
    const { space, logEvent } = this.context;
    const { trash } = this.replicas;
    const { removals } = trash;
    if (tries && this.#needsProbe) await this.context.diskHealth.probe(() => space.probe());
    try {
      await space.measure();
      // Before the trial, so that a short shortage is reported, too.
      if (this.#saidReason === '') this.#saySpace();
      if (tries) await space.tryAgain();
      this.#saySpace();
      if (tries && space.needsDeleting && trash.removals === removals) trash.makeRoom();
      if (nowMs >= this.#ballastAtMs || space.tight) {
        this.#ballastAtMs = nowMs + BALLAST_EVERY_MS;
        await space.tendBallast();
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      const reason = messageOf(error);
      if (reason !== this.#unknownSpace) logEvent('warn', 'disk space unknown', { reason });
      this.#unknownSpace = reason;
      return;
    }
    this.#unknownSpace = '';
    this.#saySpace();
  }

  /** Reports once why records are refused, and once that they are taken again. */
  #saySpace(): void {
    const { space, logEvent } = this.context;
    const { reason, freeBytes, reserveBytes } = space;
    if (reason === this.#saidReason) return;
    this.#saidReason = reason;
    if (reason === '') logEvent('info', 'disk has room again', { freeBytes, reserveBytes });
    else logEvent('error', 'records are refused', { reason, freeBytes, reserveBytes });
  }

  /** Finishes what was accepted, writes snapshots in the first half of `withinMs`, and closes all files. */
  async stop(withinMs = Infinity): Promise<void> {
    const snapshotsUntilMs = this.context.clock.monotonicMs() + withinMs / 2;
    this.#commitsUntilMs = this.context.clock.monotonicMs() + withinMs * COMMIT_SHARE;
    this.#stopped = true;
    this.leaderWork.stop();
    this.cluster?.stop();
    await this.cluster?.standing.stop();
    await this.#tending;
    if (this.#reading !== null) await this.#reading;
    await Promise.all([this.scrub.close(), this.replicas.stop(snapshotsUntilMs)]);
    await this.context.writeJournal.close();
    await Promise.all([this.#timeFile.close(), this.cluster?.syncWatch.stop()]);
    await this.context.journal.close();
  }
}

/** What a node says of itself in its cluster. */
export function factsOf({ nodeId, nodeName, address, zone, version, role = 'server', openLogsLimit = Infinity, versions = BUILD_VERSIONS }: NodeConfig): NodeFacts {
  const replicasMax = openLogsLimit === Infinity ? undefined : Math.floor(openLogsLimit * REPLICAS_SHARE);
  return { nodeId: nodeId.toString('hex'), name: nodeName, address, zone, version, activeVersionMax: versions.max, role, replicasMax };
}

async function loadCluster(peers: ClusterPeers): Promise<Clustering> {
  return { peers, Cluster: (await import('./cluster/cluster.ts')).Cluster };
}

function memoryOf(ports: NodePorts, config: NodeConfig, counters: Counters): NodeMemory {
  return createNodeMemory({
    plan: config.memoryPlan ?? planMemory(null),
    unwrittenBytesMax: config.memoryLimitBytes,
    batchBytesMax: config.maxBatchBytes,
    hasPeers: ports.peers !== undefined,
    defer: ports.defer,
    onPause: (paused) => {
      if (paused) counters.memoryPauses++;
      ports.onMemoryPause(paused);
    },
  });
}

function spaceOf(disk: Disk, config: NodeConfig, { memory }: Pick<NodeMemory, 'memory'>): Space {
  return new Space({
    disk,
    maxBatchBytes: config.maxBatchBytes,
    reserveBytes: config.reserveBytes,
    ballastBytes: config.ballastBytes ?? BALLAST_BYTES,
    unwrittenBytes: () => memory.localBytes,
  });
}

function raftContext(ports: NodePorts, config: NodeConfig): NodeContext['raft'] {
  const clusterId = config.clusterId.toString('hex');
  const nodeId = config.nodeId.toString('hex');
  // Without peers there are no heartbeats to save.
  const transport = ports.peers ?? ports.transport ?? NO_PEERS;
  const windowBytes = peerWindowBytes(config.memoryPlan ?? planMemory(null));
  const sizes = {
    inflightSizeMax: Math.min(RAFT_DEFAULTS.inflightSizeMax, windowBytes >>> 1),
    appendSizeMax: Math.min(RAFT_DEFAULTS.appendSizeMax, windowBytes >>> 3),
  };
  const settings = config.raft ?? { ...RAFT_DEFAULTS, ...sizes, sleepWhenIdle: transport !== NO_PEERS };
  const watch = new PeerWatch({ clusterId, nodeId, settings, transport });
  return { clusterId, nodeId, nextIncarnation: incarnations(config.incarnation ?? 1), settings, transport, watch };
}

/** Numbers for the openings of replicas in one start of a node. */
function incarnations(start: number): () => number {
  let openings = 0;
  return () => start * OPENINGS_MAX + ++openings;
}

function awaitsFollowers({ group, log, state }: LogReplica): boolean {
  const leads = group.office === 'leading' || group.office === 'elected';
  return leads && !group.core.isSoleVoter && state.appliedIndex < log.lastIndex;
}

/** From now on the clocks of the other servers count, too. */
function watchClocks({ cluster, context: { clock, logEvent } }: Node): void {
  if (cluster === null) return;
  clock.serverClocks = () => cluster.serverClocks();
  clock.onOutvoted = (aheadMs) => logEvent('warn', 'wall clock differs from the other nodes', { aheadMs, effect: 'their time is used here: set this clock' });
  clock.observe();
}

function sayClock(context: NodeContext, movedMs: number, starting: boolean): void {
  if (movedMs === 0) {
    context.logEvent('info', 'wall clock believed again');
    return;
  }
  // After a pause of the machine every start begins like this, so it is no warning.
  context.logEvent(starting ? 'info' : 'warn', starting ? 'wall clock not believed yet' : 'wall clock jumped', {
    movedMs,
    effect: starting
      ? 'the age of records continues from the last shutdown until this date has lasted for 10 minutes'
      : 'no record ages by a jump; append times follow it after 10 minutes',
  });
}

/** What a replica may do at the active version. */
function versionGates(
  { versions = BUILD_VERSIONS }: NodeConfig, activeVersion: () => number,
): Pick<NodeContext, 'versions' | 'flagsSuccessors' | 'namesEvictedProducers'> {
  return {
    versions,
    // The catalog also runs below the minimum, where an earlier release must still be able to open it.
    flagsSuccessors: () => activeVersion() >= ACTIVE_VERSION_MIN,
    namesEvictedProducers: () => activeVersion() >= EVICTED_PRODUCER_VERSION,
  };
}
