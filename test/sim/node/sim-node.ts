// One simulated machine with a sidelog on it: the Node, Session and Connection that ship, over a
// simulated disk, clock and sockets; started, stopped, killed, frozen and cut off from power by the
// nemesis. It stands in for sidecar.ts and tls/listener.ts, and decides nothing about logs.
//
// Invariant: `node` is set exactly while clients can be served; the disk outlives every process.
import type { Socket } from 'node:net';
import { DiskError } from '../../../src/index/disk.ts';
import type { Gossip } from '../../../src/membership/gossip.ts';
import { BUILD_VERSIONS, type VersionRange } from '../../../src/node/active-version.ts';
import { factsOf, Node } from '../../../src/node/node.ts';
import type { NodeConfig } from '../../../src/node/node.ts';
import { isMember } from '../../../src/node/cluster/belonging.ts';
import { Joining } from '../../../src/node/cluster/joining.ts';
import type { ClusterPeers } from '../../../src/node/cluster/ports.ts';
import { openIdentity, settleIdentity } from '../../../src/node/identity.ts';
import type { NodeIdentity } from '../../../src/node/identity.ts';
import { findKeptLog, forgetEmptyDefault } from '../../../src/node/kept-logs.ts';
import { Peers } from '../../../src/peers/peers.ts';
import type { Load } from '../../../src/peers/peers.ts';
import { Topic } from '../../../src/peers/topics.ts';
import { type ClientSession, Connection, setAllPaused } from '../../../src/tls/connection.ts';
import { Turn } from '../../../src/tls/turn.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { NodeService } from '../../../src/serve/service.ts';
import { attachFeatures, type Features } from '../../../src/wiring/features.ts';
import { Session } from '../../../src/wire/session/session.ts';
import type { SessionConfig } from '../../../src/wire/session/ports.ts';
import { isOn } from '../mutants.ts';
import type { Prng } from '../../support/prng.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import type { CrashOptions, DiskOperation } from '../../support/sim-disk.ts';
import type { SimMedia } from '../../support/sim-media.ts';
import type { Scheduler } from '../core/scheduler.ts';
import { TraceKind } from '../core/trace.ts';
import type { Trace } from '../core/trace.ts';
import { JournalUse } from '../journal/use.ts';
import { ask } from '../net/calls.ts';
import type { Asker } from '../net/calls.ts';
import type { MessageNet } from '../net/messages.ts';
import type { SimSocket } from '../net/stream.ts';
import { DiskStalls } from './disk-stalls.ts';
import { DiskPace } from './disk-pace.ts';
import type { DiskPaceOptions } from './disk-pace.ts';
import { startGathering } from './gathering.ts';
import { MessagePeers } from './message-peers.ts';
import { SimProcess } from './process.ts';
import { addressOf, NO_CHANNEL, nodeAt, peersOf } from './sim-peers.ts';
import type { PeerWorld } from './sim-peers.ts';
import { gossipOf } from './sim-gossip.ts';
import { SimClock } from './sim-clock.ts';

const TICK_US = 50_000;
const GRACE_MS = 2_000;

export interface SimNodeOptions {
  readonly pace: DiskPaceOptions;
  readonly mapBackend: 'mmap' | 'heap';
  readonly diskBytes: number;
  /** Microseconds between the first event of a turn and its end, at most. */
  readonly turnMaxUs: number;
  readonly idleMs: number;
  readonly config: Omit<NodeConfig, 'nodeName' | 'nodeId' | 'clusterId' | 'incarnation' | 'address' | 'zone' | 'version' | 'createDefault'>;
}

/** The cluster that a node is to belong to, and the way there. */
export interface NodePeers extends PeerWorld {
  /** How messages travel one by one; null = over the connections that ship. */
  readonly messages: MessageNet<Buffer> | null;
  /** So many nodes found a cluster (`--bootstrap-expect`); 0 = the node only joins. */
  expectOf(node: SimNode): number;
  /** It is started without a secret, and takes no peers. */
  isSingle?(node: SimNode): boolean;
  /** The nodes of its `--join`; by default all. */
  joinOf?(node: SimNode): readonly SimNode[];
  /** The nodes run the gossip that ships, so they also know of nodes that only others can reach. */
  readonly hasGossip?: boolean;
  /** A node sends a message. */
  sent(from: SimNode, message: Buffer): void;
}

/** What the world learns from a node. */
export interface SimNodeEvents {
  /** Clients are served from now on. */
  up(node: SimNode): void;
  /** It knows its cluster, if it has one. */
  settled?(node: SimNode): void;
  /** The process has gone; `why` is said in the trace. */
  down(node: SimNode, why: string): void;
  /** Its clients are gone, and its logs are about to be closed. */
  closing?(node: SimNode): void;
  /** The program threw: a bug. */
  crashed(node: SimNode, error: unknown): void;
  logged(node: SimNode, level: string, event: string, fields: Record<string, unknown>): void;
  operation(node: SimNode, operation: DiskOperation): void;
}

export class SimNode {
  /** Of its last process. */
  features: Features | null = null;
  readonly name: string;
  readonly clock: SimClock;
  readonly pace: DiskPace;
  disk: SimDisk;
  process: SimProcess | null = null;
  node: Node | null = null;
  /** Counts the processes it had. */
  incarnation = 0;
  stopping = false;
  /** It is to stay down. */
  held = false;
  /** Of its last process, if the world has gossip. */
  gossip: Gossip | null = null;
  /** May delay a disk operation: it returns true, and calls `proceed` later. */
  delayDisk: ((operation: DiskOperation, proceed: () => void) => boolean) | null = null;
  /** Where bits have rotted: of what has two copies only one may. */
  readonly rotted = new Set<string>();
  readonly #scheduler: Scheduler;
  readonly #trace: Trace;
  readonly #prng: Prng;
  /** Stands for `--kafka-brokers cluster`, from the next startup on. */
  kafkaBroker: { readonly address: string | null } | null = null;
  /** The active versions of the release that it runs, from the next startup on. */
  versions: VersionRange = BUILD_VERSIONS;
  readonly #options: SimNodeOptions;
  readonly #events: SimNodeEvents;
  readonly #world: NodePeers | null;
  #joining: Joining | null = null;
  #others: Peers | MessagePeers | null = null;
  readonly #sockets = new Set<SimSocket>();
  readonly #connections = new Set<Connection>();
  #turn: Turn | null = null;
  #service: NodeService | null = null;
  #identity: NodeIdentity = { nodeId: '', clusterId: '', startCount: 0, fresh: true, starts: [] };
  /** False when a full disk did not take the number of the last start. */
  #counted = true;
  #memoryPaused = false;
  #freezing = false;
  #stall = { folder: '', untilUs: 0 };
  #drained: (() => void) | null = null;

  constructor(name: string, scheduler: Scheduler, trace: Trace, prng: Prng, options: SimNodeOptions, events: SimNodeEvents, peers: NodePeers | null) {
    this.name = name;
    this.#scheduler = scheduler;
    this.#trace = trace;
    this.#prng = prng;
    this.#options = options;
    this.#events = events;
    this.#world = peers;
    this.clock = new SimClock(scheduler);
    this.pace = new DiskPace(options.pace, prng.fork());
    this.disk = this.#emptyDisk();
  }

  get #peers(): NodePeers | null {
    return this.#world?.isSingle?.(this) === true ? null : this.#world;
  }

  /** Null while clients cannot be served. */
  get service(): NodeService | null {
    return this.node === null ? null : this.#service;
  }

  /** Whether clients can connect. */
  get listening(): boolean {
    return this.node !== null && !this.stopping;
  }

  /** 32 hex digits; '' before its first start. */
  get nodeId(): string {
    return this.#identity.nodeId;
  }

  /** What it says of itself to other nodes. */
  get load(): Load {
    return this.node?.load ?? { freeBytes: 0, leads: 0 };
  }

  /** Another node has a question. */
  answer(from: Asker, topic: number, question: Buffer): Promise<Buffer> {
    if (this.#joining !== null && topic === Topic.JOIN) return this.#joining.answer(question);
    if (topic === Topic.GOSSIP && this.gossip !== null) return Promise.resolve(this.gossip.answer(question));
    if (topic === Topic.FORWARD && this.#service !== null) return this.#service.guests.answer(from.nodeId, question);
    return this.node?.cluster?.answer(from, topic, question) ?? Promise.reject(new Error('this node is not ready'));
  }

  /** A beat of another node came in. */
  heard(nodeId: string, said: Load): void {
    if (this.#others instanceof MessagePeers) this.#others.heard(nodeId, said);
  }

  // Life

  /** Starts a process on what is on the disk. */
  start(): void {
    if (this.process !== null) return;
    this.incarnation++;
    const process = new SimProcess(this.name, this.#scheduler, (error) => this.#events.crashed(this, error));
    this.process = process;
    this.clock.restart();
    this.#trace.say(TraceKind.NODE, `${this.name} starts, life ${this.incarnation}`);
    this.#turn = new Turn((task) => process.later(1 + this.#prng.next(this.#options.turnMaxUs), task));
    this.#start(process).then(
      (node) => this.#started(process, node),
      (error: unknown) => this.#startFailed(process, error),
    );
  }

  async #start(process: SimProcess): Promise<Node> {
    const { disk } = this;
    const randomBytes = (size: number): Buffer => this.#prng.bytes(size);
    let counted = true;
    const logEvent = (level: string, event: string, fields: Record<string, unknown> = {}): void => this.#logged(process, level, event, fields);
    const journal = JournalUse.of(this.#scheduler);
    const writeJournal = journal && (await journal.replay(disk, logEvent));
    const opened = await openIdentity(disk, randomBytes, true, () => (counted = false));
    this.#checkStart(opened);
    this.#identity = opened;
    this.#counted = counted;
    this.#identity = await this.#belong(process, opened, logEvent);
    const peers = this.#connect(process, counted);
    const node = await Node.start(
      {
        disk,
        clock: this.clock,
        defer: this.#turn!.defer,
        yieldTurn: () => new Promise((resolve) => process.later(5, resolve)),
        randomBytes,
        logEvent,
        onMemoryPause: (paused) => this.#pauseAll(paused),
        ...(peers === null ? { gathering: startGathering(this.#scheduler, process, this.#turn!, this.clock) } : { peers }),
      },
      { ...this.#nodeConfig(this.#identity), writeJournal },
    );
    if (peers === null && this.#identity.fresh) await settleIdentity(disk, this.#identity);
    return node;
  }

  /** Waits until it belongs to a cluster, if it is to be in one. */
  async #belong(process: SimProcess, identity: NodeIdentity, logEvent: (level: string, event: string) => void): Promise<NodeIdentity> {
    const world = this.#peers;
    if (world === null || (await isMember(this.disk, identity))) return identity;
    const { name, disk, clock } = this;
    const hasLogs = (await findKeptLog(disk, () => new Promise((resolve) => process.later(5, resolve)))) !== '';
    this.#joining = new Joining({
      isMissing: () => {},
      hasLogs,
      disk, identity, logEvent, expect: world.expectOf(this), addresses: async () => (world.joinOf?.(this) ?? world.nodes).filter((node) => node !== this).map(addressOf),
      self: () => factsOf(this.#nodeConfig(identity)),
      forgetLogs: () => (hasLogs ? Promise.reject(new Error(`${name} has logs, and was to join`)) : forgetEmptyDefault(disk)),
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      newId: () => this.#prng.bytes(16).toString('hex'),
      pause: (ms) => new Promise((resolve) => process.later(ms * 1000, resolve)),
      ask: (address, question, timeoutMs) => ask(world.network, process, this, nodeAt(world, address), Topic.JOIN, question, timeoutMs),
    });
    const joined = await this.#joining.wait();
    if (process === this.process) this.#joining = null;
    this.#trace.say(TraceKind.NODE, `${name} belongs to a cluster`);
    return joined;
  }

  #connect(process: SimProcess, counted: boolean): ClusterPeers | null {
    const world = this.#peers;
    if (world === null) return null;
    world.messages?.attach(process, (frame) => this.node?.receive(frame));
    const askGossip = (nodeId: string, question: Buffer): Promise<Buffer> => others.ask(nodeId, Topic.GOSSIP, question, 2_000);
    this.gossip = world.hasGossip ? gossipOf(world, this, this.#identity, this.#prng, askGossip) : null;
    const others = world.messages !== null ? new MessagePeers(world, world.messages, this, process) : peersOf(world, {
      node: this, process, identity: this.#identity, counted, turn: this.#turn!, prng: this.#prng,
      memoryLimitBytes: this.#options.config.memoryLimitBytes, liveness: this.gossip ?? undefined,
    });
    this.#others = others;
    return {
      get doubt() {
        return others.doubt;
      },
      setNodes: (nodes) => others.setNodes(nodes),
      isAlive: (nodeId) => others.isAlive(nodeId),
      startOf: (nodeId) => others.startOf(nodeId),
      stateOf: (nodeId) => others.stateOf(nodeId),
      whyApart: (nodeId) => (others instanceof Peers ? others.whyApart(nodeId) : ''),
      impairmentsOf: (nodeId) => others.impairmentsOf(nodeId),
      list: () => others.list(),
      unheard: () => others.unheard(),
      withdraw: () => others.withdraw(),
      askAt: (address, question, timeoutMs) => ask(world.network, process, this, nodeAt(world, address), Topic.JOIN, question, timeoutMs),
      ask: (nodeId, topic, question, timeoutMs) => others.ask(nodeId, topic, question, timeoutMs),
      turn: (nodeId) => (others instanceof Peers ? others.turn(nodeId) : null),
      send: (nodeId, message) => {
        world.sent(this, message);
        others.send(nodeId, message);
      },
    };
  }

  /** Its number is higher than that of the last one, whose id it knows. */
  #checkStart({ nodeId, startCount, starts }: NodeIdentity): void {
    const last = this.#identity;
    if (nodeId !== last.nodeId || !this.#counted) return;
    if (startCount > last.startCount && starts.includes(last.starts.at(-1)!)) return;
    throw new Error(`start ${startCount} of ${this.name} does not follow start ${last.startCount}`);
  }

  #nodeConfig({ nodeId, clusterId, startCount, fresh, joined, foundedMs }: NodeIdentity): NodeConfig {
    return {
      ...this.#options.config,
      nodeName: this.name,
      nodeId: Buffer.from(nodeId, 'hex'),
      clusterId: Buffer.from(clusterId, 'hex'),
      incarnation: startCount,
      address: addressOf(this),
      kafkaBroker: this.kafkaBroker,
      zone: '',
      version: 'sim',
      versions: this.versions,
      createDefault: fresh,
      joined,
      past: this.#identity,
      foundedMs: fresh ? foundedMs : undefined,
    };
  }

  #started(process: SimProcess, node: Node): void {
    if (process !== this.process) return;
    this.node = node;
    this.#service = new NodeService(node, { cluster: this.#nodeConfig(this.#identity), waitsMax: 16 });
    this.features = attachFeatures(node, this.#service);
    this.#trace.say(TraceKind.NODE, `${this.name} is up`);
    this.#tick(process);
    this.#events.up(this);
    if (node.cluster !== null) this.#settleIn(node).catch((error: unknown) => this.#startFailed(process, error));
    else this.#events.settled?.(this);
  }

  async #settleIn(node: Node): Promise<void> {
    const identity = this.#identity;
    await node.settleIn(this.#nodeConfig(identity));
    if (identity.fresh) await settleIdentity(this.disk, identity);
    if (node === this.node) this.#events.settled?.(this);
  }

  #startFailed(process: SimProcess, error: unknown): void {
    if (process !== this.process) return;
    // The process ends with a message for the operator, and is started again by whoever watches it.
    if (!(error instanceof DiskError || error instanceof ProtocolError)) this.#events.crashed(this, error);
    for (const socket of [...this.#sockets]) socket.processGone();
    this.disk = this.disk.crash({ mode: 'process' });
    this.#gone(`could not start: ${(error as Error).message}`);
  }

  #tick(process: SimProcess): void {
    process.later(TICK_US, () => {
      const { node } = this;
      if (node === null) return;
      const nowMs = this.clock.monotonicMs();
      // Like the real ticker, an idle node of a cluster waits for its next beat.
      const beatMs = this.#others === null || this.#others instanceof MessagePeers ? nowMs : this.#others.dueMs(nowMs);
      if (beatMs - nowMs > 2 && !node.isBusy) return this.#tick(process);
      for (const connection of [...this.#connections]) connection.tick(nowMs);
      this.#others?.tick(nowMs);
      this.gossip?.tick(nowMs);
      node.tick();
      this.#tick(process);
    });
  }

  #logged(process: SimProcess, level: string, event: string, fields: Record<string, unknown>): void {
    if (process !== this.process) return;
    this.say(level, event, fields);
    this.#events.logged(this, level, event, fields);
  }

  /** Asks it to end: drains its connections, writes snapshots, closes its files. */
  stop(): void {
    const { node, process } = this;
    if (node === null || process === null || this.stopping) return;
    this.stopping = true;
    this.#trace.say(TraceKind.NODE, `${this.name} is asked to stop`);
    let cut = false;
    const close = (): void => {
      if (cut || process !== this.process) return;
      cut = true;
      this.#events.closing?.(this);
      this.#drained = null;
      for (const connection of [...this.#connections]) connection.destroy();
      node.stop(this.#prng.chance(0.3) ? 0 : Infinity).then(
        () => this.#stopped(process),
        (error: unknown) => this.#stopFailed(process, error),
      );
    };
    this.#drained = close;
    for (const connection of [...this.#connections]) connection.goAway(ErrorCode.SHUTTING_DOWN, 'the node is shutting down');
    if (this.#connections.size === 0) process.later(1, close);
    process.later(GRACE_MS * 1000, close);
  }

  #stopped(process: SimProcess): void {
    if (process !== this.process) return;
    for (const socket of [...this.#sockets]) socket.processGone();
    this.disk = this.disk.crash({ mode: 'process', keep: 'all' });
    this.#gone('stopped');
  }

  #stopFailed(process: SimProcess, error: unknown): void {
    if (process !== this.process) return;
    if (!(error instanceof DiskError)) this.#events.crashed(this, error);
    this.#stopped(process);
  }

  /** Ends the process, and with `power` the page cache. */
  crash(options: CrashOptions): void {
    if (this.process === null) return;
    const power = options.mode !== 'process';
    this.disk = this.disk.crash(options);
    for (const socket of [...this.#sockets]) {
      if (power) socket.machineGone(this.#prng.between(1_000, 4_000_000));
      else socket.processGone();
    }
    this.#gone(`${power ? 'loses power' : 'is killed'}, unsynced data kept: ${typeof options.keep === 'string' ? options.keep : 'random'}`);
  }

  /** Stands still at the disk operation of this number, as if the process died in it; then `reached`. */
  haltAt(operation: number, reached: () => void): void {
    const { process } = this;
    if (process === null) return;
    void this.disk.haltAt(operation).then(() => {
      // Nothing that the process does after its death leaves it.
      process.end();
      reached();
    });
  }

  /** Resets some of its connections; returns how many. */
  dropConnections(prng: Prng): number {
    const chosen = [...this.#sockets].filter(() => prng.chance(0.5));
    for (const socket of chosen) {
      socket.peer.resetLater();
      socket.resetLater();
    }
    return chosen.length;
  }

  /** Its data directory is empty when it starts again. It must be down. */
  wipe(): void {
    const identity = isOn('wiped-node-keeps-its-identity') ? this.disk.contents('node.json') : null;
    this.disk = this.#emptyDisk();
    if (identity !== null) this.disk.place('node.json', identity);
    this.rotted.clear();
    this.#trace.say(TraceKind.FAULT, `${this.name} is wiped`);
  }

  /** It starts on another data directory next time. It must be down. */
  mount(media: SimMedia): void {
    this.disk = this.#emptyDisk();
    this.disk.media = media.copy();
    this.#counted = false;
    this.#trace.say(TraceKind.FAULT, `${this.name} gets another directory`);
  }

  #gone(why: string): void {
    this.process?.end();
    this.process = null;
    this.node = null;
    this.#joining = this.#others = null;
    this.stopping = false;
    this.#freezing = false;
    this.#memoryPaused = false;
    this.#drained = null;
    this.#sockets.clear();
    this.#connections.clear();
    this.#trace.say(TraceKind.NODE, `${this.name} ${why}`);
    this.#events.down(this, why);
  }

  /** SIGSTOP; with `frozen` the whole machine stands still and its monotonic clock with it. */
  pause(frozen: boolean): void {
    if (this.process === null || !this.process.awake) return;
    this.#trace.say(TraceKind.FAULT, `${this.name} ${frozen ? 'is frozen' : 'is stopped'}`);
    this.process.sleep();
    if (frozen) this.clock.freeze();
    this.#freezing = frozen;
  }

  resume(): void {
    if (this.process === null || this.process.awake) return;
    this.#trace.say(TraceKind.FAULT, `${this.name} goes on`);
    if (this.#freezing) this.clock.thaw();
    this.#freezing = false;
    this.process.wake();
  }

  // Connections

  /** A client's end of a new stream came in. `createSession` selects another protocol than the native one. */
  accept(socket: SimSocket, createSession?: (host: Connection) => ClientSession): void {
    const connection = new Connection(socket as unknown as Socket, false, {
      turn: this.#turn!,
      monotonicMs: () => this.clock.monotonicMs(),
      closed: (ended) => {
        this.#connections.delete(ended);
        if (this.#connections.size === 0) this.#drained?.();
      },
    });
    connection.setNodePaused(this.#memoryPaused);
    this.track(socket);
    this.#connections.add(connection);
    if (createSession !== undefined) return connection.start(createSession(connection));
    const identity = { name: 'local', mechanism: 'local', admin: true } as const;
    const config = this.#sessionConfig();
    const links = this.#others;
    if (links instanceof Peers) config.takePeer = (plane, rest) => connection.handOver(links.accept(plane, connection, NO_CHANNEL), rest);
    connection.start(new Session(config, this.#service!, connection, identity, this.clock.monotonicMs()));
  }

  /** It ends with the process. */
  track(socket: SimSocket): void {
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
  }

  /** A line of the readable trace. */
  say(level: string, event: string, fields: Record<string, unknown>): void {
    if (this.#trace.lines !== null) this.#trace.line(`${this.name} ${level}: ${event} ${JSON.stringify(fields)}`);
  }

  #sessionConfig(): SessionConfig {
    const { config, idleMs } = this.#options;
    return {
      nodeName: this.name,
      clusterId: Buffer.from(this.#identity.clusterId, 'hex'),
      serverVersion: 'sidelog/sim',
      maxFrame: config.maxBatchBytes + 1024 * 1024,
      maxBatch: config.maxBatchBytes,
      maxInflight: 256,
      maxWaits: 16,
      maxSubscriptions: 16,
      idleMs,
      authRequired: false,
      authMechs: [],
      authenticate: () => null,
      loopback: false,
      // GREASE wherever it may be.
      random: () => 0,
      graceMs: GRACE_MS,
    };
  }

  #pauseAll(paused: boolean): void {
    this.#memoryPaused = paused;
    setAllPaused(this.#connections, paused);
  }

  // Disk

  /** Delays all writes to files in `folder` until `ms` have passed. */
  stallWrites(folder: string, ms: number): void {
    this.#stall = { folder, untilUs: this.#scheduler.nowUs + ms * 1000 };
  }

  #emptyDisk(): SimDisk {
    const { mapBackend, diskBytes } = this.#options;
    const disk = new SimDisk({
      prng: this.#prng.fork(),
      mapBackend,
      totalBytes: diskBytes,
      schedule: (end, operation) => this.#runOperation(end, operation),
    });
    return disk;
  }

  #runOperation(end: () => void, operation: DiskOperation): void {
    const { process } = this;
    if (process === null) return;
    if (this.#trace.lines !== null) this.#trace.line(`${this.name} disk ${operation.call} ${operation.path} ${operation.position}+${operation.length}`);
    this.#events.operation(this, operation);
    JournalUse.of(this.#scheduler)?.observe(this.node, operation);
    this.#trace.add(TraceKind.DISK, operation.number, operation.position, operation.length);
    const { folder, untilUs } = this.#stall;
    const isStalled = untilUs > this.#scheduler.nowUs && operation.call === 'write' && operation.path.startsWith(folder);
    const stalls = DiskStalls.of(this.#scheduler);
    stalls?.perhapsRoll(this.node, operation);
    const singleStallUs = stalls?.delayOf(operation) ?? 0;
    if (singleStallUs > 0) this.#trace.say(TraceKind.FAULT, `${this.name} stalls in ${operation.call} ${operation.path} for ${singleStallUs} us`);
    const stallUs = singleStallUs + (isStalled ? untilUs - this.#scheduler.nowUs : 0);
    const proceed = (): void => process.later(stallUs + this.pace.duration(operation.call, operation.length), end);
    if (this.delayDisk?.(operation, proceed) !== true) proceed();
  }
}
