// The composition root: the real clock, randomness, disk and sockets, and the order in which a sidecar starts
// and stops. It decides nothing about records.
//
// Start: checks → lock → identity → node (logs) → listener → ready. Stop: GOAWAY, requests that were read are
// finished, the rest is cut off at the end of the grace, then logs are synced and closed.
import { randomBytes } from 'node:crypto';
import type { Server as HttpServer } from 'node:http';
import { Access, openAccessFiles } from './access/access.ts';
import { Audit } from './access/audit.ts';
import { ACTIVE_VERSION_MAX } from './catalog/catalog.ts';
import { ExpiryWatch, tlsPaths, tlsSource } from './access/certificate.ts';
import { ForwardCertificates } from './access/forward-certificates.ts';
import type { TlsFiles } from './access/certificate.ts';
import { readClusterSecret } from './access/secret.ts';
import { hostNodeName, SettingError } from './start/config.ts';
import type { Settings } from './start/config.ts';
import { httpPorts, nodeConfig, POOL_RESERVED, quotasOf, sessionConfig, transportOf } from './wiring/from-settings.ts';
import type { Forwards } from './forward/forwards.ts';
import type { Forward } from './forward/upstream.ts';
import { attachFeatures } from './start/features.ts';
import type { Features } from './start/features.ts';
import { attachForwards } from './start/forwarding.ts';
import { Api } from './http/api.ts';
import type { ApiPorts } from './http/call.ts';
import { HttpDeadlines } from './http/deadlines.ts';
import { createHttpHandler } from './http/handler.ts';
import type { HttpPorts } from './http/handler.ts';
import { Live } from './http/live.ts';
import { ProbePort } from './http/probe-port.ts';
import { nodeStatus } from './http/status.ts';
import type { SidecarFacts, Status } from './http/status.ts';
import { createHttpServer } from './http/server.ts';
import { checkAddresses } from './start/addresses.ts';
import type { SidecarBucket } from './wiring/bucket.ts';
import { within } from './wiring/within.ts';
import type { PoolStatus } from './pool/status.ts';
import type { Handlers } from './serve/service.ts';
import { refuseWithoutBucket } from './node/bucket-note.ts';
import type { Gossiping } from './start/gossiping.ts';
import type { LogFields, Logger, LogLevel } from './text/logger.ts';
import { isMember } from './node/cluster/belonging.ts';
import { openIdentity, settleIdentity } from './node/identity.ts';
import type { NodeIdentity } from './node/identity.ts';
import { factsOf, Node } from './node/node.ts';
import { channelOf, dialer, needsCertificate } from './wiring/peering.ts';
import type { PeerTrust } from './wiring/peering.ts';
import { TICK_MS, Ticker } from './wiring/ticker.ts';
import { checkPlatform } from './start/platform.ts';
import type { Channel } from './peers/link.ts';
import type { PeerNode, Peers } from './peers/peers.ts';
import { Topic } from './peers/topics.ts';
import { RAFT_DEFAULTS } from './raft/settings.ts';
import { lockDirectory } from './segment/lock.ts';
import { NodeDisk } from './segment/node-disk.ts';
import { Descriptors } from './segment/node-disk-descriptors.ts';
import { LockWatch, OwnedDisk } from './segment/ownership.ts';
import { SERVER_IDENTITY } from './serve/policy.ts';
import { RequestLog } from './serve/request-log.ts';
import { NodeService } from './serve/service.ts';
import { checkCluster, checkReach, checkReserve, listenError, makeDataDirectory, StartError, threadPoolSize } from './start/start-checks.ts';
import { shareDescriptors } from './start/descriptor-shares.ts';
import type { DescriptorShares } from './start/descriptor-shares.ts';
import type { Connection } from './tls/connection.ts';
import { Listener } from './tls/listener.ts';
import { addressWarning } from './tls/own-address.ts';
import { Turn } from './tls/turn.ts';
import { formatAddress, isLoopback } from './text/units.ts';
import type { Address } from './text/units.ts';
import { ErrorCode } from './wire/errors.ts';
import type { SessionConfig } from './wire/session/ports.ts';
import { Watched } from './start/watched.ts';

declare const __SIDELOG_VERSION__: string;

/** A node of a cluster logs a pause of this length, because it may explain an election. */
const STALL_MS = 300;
/** Part of the grace in which clients can take their answers; the rest is for the disk. */
const DRAIN_SHARE = 0.75;
const HAND_OVER_STEP_MS = 5;
/** Time to sync and close the logs, however short the grace is. */
const CLOSE_MS_MIN = 500;
/** How long the start waits for the logs of forwards. A cluster without a majority must not hold it up. */
const FORWARDS_BEGIN_MS = 5_000;
/** Part of the grace in which forwards may get their last answers, which saves repeating those requests. */
const FORWARDS_SHARE = 0.2;
/** How long /status waits for the figures of closed logs. It must answer when the disk does not. */
const CLOSED_LOGS_MS = 1_000;

/** The ready line. */
export interface ReadyInfo {
  readonly event: 'ready';
  readonly address: string;
  readonly unixSocket: string | null;
  readonly node: string;
  readonly version: string;
  readonly dataDir: string;
  readonly indexBackend: 'mmap' | 'mirror';
  readonly threadPool: number;
  readonly tls: boolean;
  readonly firstStart: boolean;
}

export interface Sidecar {
  readonly ready: ReadyInfo;
  readonly node: Node;
  readonly forwards: Forwards;
  /** Null without `--bucket` and `--bucket-pool`. */
  readonly bucket: Pick<SidecarBucket, 'isComplete' | 'onGiveUp'> | null;
  /** What it leaves unsent is delivered by another instance. */
  readonly isPooled?: boolean;
  /** The other nodes of the cluster; null when this one takes no peers. */
  readonly peers: Peers | null;
  /** Clients that are connected now; probes and scrapes are none. */
  readonly clientCount: number;
  /**
   * Drains and closes everything within the shutdown grace, which begins after a leave; resolves when the process may end. False when the disk did
   * not answer in time: the directory then stays locked until the process ends.
   */
  stop(): Promise<boolean>;
  /** Reads certificates, tokens and policy again; resolves when the result is logged. */
  reload(): Promise<void>;
}

/** What pooled.ts adds to a sidecar that is an instance of a pool. */
export interface PoolSeat {
  /** They replace those of the features. */
  readonly handlers: Handlers;
  status(): PoolStatus;
  /** Awaited after the fence, and before anything is served. */
  join(bucket: SidecarBucket): Promise<void>;
}

type Lock = Awaited<ReturnType<typeof lockDirectory>>;

/** Starts a sidecar. Rejects with an error whose message is for the operator. */
export async function startSidecar(given: Settings, logger: Logger, seat?: PoolSeat): Promise<Sidecar> {
  checkPlatform();
  const paths = tlsPaths(given);
  const tls = paths === null ? null : await Watched.open(tlsSource(paths), logger);
  const settings = withNodeName(given, tls?.value.nodeName ?? '');
  const files = await openAccessFiles(settings, logger);
  const { clients = [], nodes = [] } = tls?.value.trust ?? {};
  const reach = { hasTls: tls !== null, knowsClients: files.tokens !== null || clients.length > 0, knowsNodes: nodes.length > 0, certified: tls?.value.nodeName ?? '' };
  checkReach(settings, reach);
  checkCluster(settings, reach);
  const trust = { tls, secret: await readClusterSecret(settings.clusterSecretFile, logger) };
  checkAddresses(settings, takesPeers(settings, trust), logger);
  const forwards = settings.forward.length === 0 ? [] : (await import('./start/forwards/build.ts')).forwardsOf(settings);
  const bucket = await prepareBucket(settings, logger);
  const access = new Access(settings, tls, files, new Audit(logger, settings.auditLog));
  makeDataDirectory(settings.dataDir);
  checkReserve(settings);
  const lock = await lockDirectory(settings.dataDir);
  const watch = new LockWatch(lock, (reason) => {
    const effect = 'no record is taken any more, and the node is not ready: see to the directory, then start it again';
    logger.log('error', 'data directory lost', { dataDir: settings.dataDir, reason, effect });
  });
  const probes = new ProbePort();
  try {
    await openProbes(probes, settings);
    return await bringUp(settings, logger, trust, access, probes, lock, watch, forwards, bucket, seat);
  } catch (error) {
    bucket.opened?.close();
    probes.close();
    await watch.close();
    await lock.release();
    throw error;
  }
}

/** How the node gets its bucket, once the data directory is locked. */
interface BucketStart {
  opened: SidecarBucket | null;
  open(disk: OwnedDisk): Promise<void>;
}

async function prepareBucket(settings: Settings, logger: Logger): Promise<BucketStart> {
  if (settings.bucket === null) return { opened: null, open: refuseWithoutBucket };
  const { insecurePeers, clusterSecretFile, clusterCa, join, bootstrapExpect } = settings;
  if (insecurePeers || clusterSecretFile !== null || clusterCa !== null || join.length > 0 || (bootstrapExpect ?? 1) > 1) {
    throw new SettingError('--bucket is for a single node: leave out --join, --cluster-secret-file, --cluster-ca and --insecure-peers');
  }
  const { SidecarBucket, storeAt } = await import('./wiring/bucket.ts');
  const store = storeAt(settings.bucket);
  const start: BucketStart = {
    opened: null,
    open: async (disk) => void (start.opened = await SidecarBucket.open(store, settings, disk, logger)),
  };
  return start;
}

async function bringUp(
  settings: Settings,
  logger: Logger,
  trust: PeerTrust,
  access: Access,
  probes: ProbePort,
  lock: Lock,
  watch: LockWatch,
  configuredForwards: readonly Forward[],
  bucketStart: BucketStart,
  seat: PoolSeat | undefined,
): Promise<Sidecar> {
  let running: RunningSidecar | null = null;
  const room = shareDescriptors(settings, logger);
  const nodeDisk = openDisk(settings, lock, () => room.filesMax(running?.listener.connectionCount ?? 0));
  const disk = new OwnedDisk(nodeDisk, watch);
  await bucketStart.open(disk);
  const bucket = bucketStart.opened;
  await seat?.join(bucket!);
  const { opened, isCounted } = await countStart(settings, logger, disk);
  const turn = new Turn();
  const { identity, listen } = await belong(settings, logger, trust, disk, opened, turn, room.openLogs);
  const threadPool = threadPoolSize(process.env['UV_THREADPOOL_SIZE']);
  if (threadPool <= POOL_RESERVED) logger.log('warn', 'small thread pool', { threadPool, effect: 'syncs and reads wait for each other; unset UV_THREADPOOL_SIZE' });
  const config = nodeConfig({ ...settings, listen }, identity, threadPool, room.openLogs);
  const gossip = await beginGossip({ ...settings, listen }, logger, identity, trust, disk, () => running);
  const peers = gossip && await createPeers(settings, logger, isCounted ? identity : withoutLastStart(identity), trust, turn, gossip, () => running);
  const node = await Node.start(
    {
      disk,
      clock: { wallMs: Date.now, monotonicMs },
      defer: turn.defer,
      yieldTurn: () => new Promise((resolve) => setImmediate(resolve)),
      randomBytes,
      logEvent: (level: LogLevel, event: string, fields?: LogFields) => logger.log(level, event, fields),
      onMemoryPause: (paused) => running?.listener.setPaused(paused),
      ...(peers === null ? {} : { peers }),
      offsite: bucket?.owner.offsite,
    },
    config,
  );
  bucket?.owner.attach(node);
  const service = new NodeService(node, { cluster: config, policy: access.policy, judged: access.audit.judged, quotas: quotasOf(settings) });
  const features = attachFeatures(node, service);
  features.schedules.alarm = (ms, task) => void setTimeout(task, ms).unref();
  if (seat !== undefined) service.addHandlers(seat.handlers);
  const forwards = await attachForwards(node, service, configuredForwards);
  running = new RunningSidecar({
    settings: { ...settings, listen }, logger, trust, access, probes, peers, gossip, lock, watch,
    disk: nodeDisk, identity, turn, threadPool, config, node, service, room, features, forwards, bucket, seat,
    forwardCertificates: new ForwardCertificates(configuredForwards),
  });
  await running.listen();
  await node.settleIn(config);
  if (identity.fresh) await settleIdentity(disk, identity);
  await within(FORWARDS_BEGIN_MS, forwards.begin());
  return running;
}

async function countStart(settings: Settings, logger: Logger, disk: OwnedDisk): Promise<{ opened: NodeIdentity; isCounted: boolean }> {
  const mayBootstrap = isLoopback(settings.listen.host) || settings.bootstrapExpect !== null || settings.join.length > 0;
  let isCounted = true;
  const opened = await openIdentity(disk, randomBytes, mayBootstrap, () => {
    isCounted = false;
    logger.log('warn', 'disk full at start', { effect: 'this start was not counted; free some space' });
  });
  if (opened.recoveredAfterStart === opened.startCount - 1) logger.log('warn', 'recovered with loss', { effect: 'this is a new cluster; what only the other nodes had is lost' });
  return { opened, isCounted };
}

/** Before all that takes time, so that probes are answered meanwhile. */
async function openProbes(probes: ProbePort, { metricsListen }: Settings): Promise<void> {
  if (metricsListen === null) return;
  try {
    await probes.listen(metricsListen.host, metricsListen.port);
  } catch (error) {
    throw new StartError(`--metrics-listen ${formatAddress(metricsListen)}: ${(error as Error).message}`, { cause: error });
  }
}

/** Waits until the node belongs to a cluster, if it was told to join one and is in none yet. */
async function belong(
  settings: Settings, logger: Logger, trust: PeerTrust, disk: OwnedDisk, identity: NodeIdentity, turn: Turn, openLogs: number,
): Promise<{ identity: NodeIdentity; listen: Address }> {
  const belongs = await isMember(disk, identity);
  if (belongs && !takesPeers(settings, trust)) {
    throw new SettingError(`--data-dir ${settings.dataDir} belongs to a cluster: give what its nodes know each other by, --cluster-secret-file or --tls-dir`);
  }
  // The first node of a cluster that grew has no --join. If it has lost its disk, the others are dialing its address.
  const mayBeSought = identity.fresh && takesPeers(settings, trust) && settings.listen.port !== 0;
  if (belongs || (settings.join.length === 0 && !mayBeSought)) return { identity, listen: settings.listen };
  let notReady = 'it is in no cluster yet';
  const warning = addressWarning(settings);
  const isMissing = (what: string): void => {
    notReady = `it is in no cluster yet: ${what}${warning && `; ${warning}`}`;
  };
  const http = createHttp(httpPorts(settings, { notReady: () => notReady, metrics: () => '', status: () => null, cluster: null, gossip: null, streams: null, may: () => true }, trust.tls));
  const config = nodeConfig(settings, identity, 0, openLogs);
  const session = (refuse: ErrorCode): SessionConfig => sessionConfig(settings, config, { encrypted: true, local: true }, refuse);
  const { joinCluster } = await import('./wiring/joining.ts');
  const joined = await joinCluster({ settings, logger, trust, disk, identity, turn, http, node: factsOf(config), session, monotonicMs, isMissing });
  return { identity: joined.identity, listen: joined.address };
}

function openDisk({ dataDir, indexBackend }: Settings, lock: Lock, filesMax: () => number): NodeDisk {
  try {
    return new NodeDisk(dataDir, indexBackend, lock.stablePath, new Descriptors(filesMax));
  } catch (error) {
    throw new SettingError((error as Error).message, { cause: error });
  }
}

interface Parts {
  readonly settings: Settings;
  readonly logger: Logger;
  readonly trust: PeerTrust;
  readonly access: Access;
  readonly probes: ProbePort;
  readonly peers: Peers | null;
  readonly gossip: Gossiping | null;
  readonly lock: Lock;
  readonly watch: LockWatch;
  readonly disk: NodeDisk;
  readonly identity: NodeIdentity;
  readonly turn: Turn;
  readonly threadPool: number;
  /** Shared with the node; `address` is set when the port is known. */
  readonly config: ReturnType<typeof nodeConfig>;
  readonly room: DescriptorShares;
  readonly node: Node;
  readonly service: NodeService;
  readonly features: Features;
  readonly bucket: SidecarBucket | null;
  readonly seat: PoolSeat | undefined;
  readonly forwardCertificates: ForwardCertificates;
  readonly forwards: Forwards;
}

class RunningSidecar implements Sidecar {
  readonly listener: Listener;
  readonly #parts: Parts;
  readonly #http: HttpServer;
  readonly #httpDeadlines: HttpDeadlines;
  readonly #streams: Api;
  readonly #startedMs = monotonicMs();
  readonly #expiry = new ExpiryWatch();
  /** Other nodes, in both directions. */
  #peerConnections: readonly Connection[] = [];
  /** Where it listens. */
  #address = '';
  #ticker: Ticker | null = null;
  #stopping = false;
  #wasRetired = false;

  constructor(parts: Parts) {
    this.#parts = parts;
    const { settings, logger, trust, access, turn, config, service } = parts;
    const { tls } = trust;
    const streamPorts: ApiPorts = {
      service, logger,
      forwards: parts.forwards,
      loadSqs: async () => (await import('./sqs/front.ts')).front,
      isAdmin: (request) => access.mayUsePages(request, transportOf(request.socket), 'admin'),
      identify: (request) => access.identify(request, transportOf(request.socket)),
      whenWithdrawn: (request, response, end) => access.whenWithdrawn(request, transportOf(request.socket), response, end),
      nowMs: Date.now,
      random: Math.random,
      allow: (socket, ms) => this.#httpDeadlines.allow(socket, ms),
      maxBatch: settings.maxBatch,
    };
    this.#streams = new Api(streamPorts);
    const metrics = async (): Promise<string> => (await import('./http/node-metrics.ts')).renderMetrics(this.#facts());
    const probes = { notReady: () => this.#notReady, metrics };
    parts.probes.ports = probes;
    this.#http = createHttp(httpPorts(settings, {
      ...probes,
      status: () => this.#status(),
      timeMs: () => parts.node.context.clock.nowMs(),
      may: (request, action) => access.mayUsePages(request, transportOf(request.socket), action),
      judge: (request, action) => access.judgePage(request, transportOf(request.socket), action),
      cluster: parts.node.cluster,
      gossip: parts.gossip,
      streams: this.#streams,
      live: new Live(streamPorts, () => this.#facts()),
    }, tls));
    this.#httpDeadlines = new HttpDeadlines(this.#http, monotonicMs);
    const requestLog = new RequestLog(logger);
    const waitingReads = { count: 0, max: settings.maxWaitingReads };
    this.listener = new Listener(
      { address: settings.listen, unixSocket: settings.unixSocket, tls: tls?.value ?? null, connectionsMax: parts.room.connections, spareSocketsMax: parts.room.spareSockets },
      {
        turn,
        monotonicMs,
        http: this.#http,
        createSession: (host, transport, refuse, sinceMs) => {
          const { identity, ...rules } = access.enter(host, transport);
          const limits: SessionConfig = { ...sessionConfig(settings, config, transport, refuse || this.#refusal), ...rules, waitingReads };
          const { peers } = parts;
          if (peers !== null) limits.takePeer = (plane, rest) => host.handOver(peers.accept(plane, host, this.channelOf(host)), rest);
          return requestLog.session(limits, service, host, identity, sinceMs, host.peer);
        },
        acceptFailed: (error) => logger.log('warn', 'connection not accepted', { reason: error.message }),
      },
    );
    access.countRefusal = (code) => parts.node.counters.error(code);
    access.endSessions = (reasonFor) => this.listener.endSessions(reasonFor);
    if (tls !== null) tls.onChange = (renewed) => this.#tlsRenewed(renewed);
  }

  /** Opens the port and begins to tick. If that fails, stops the node. */
  async listen(): Promise<void> {
    const { settings, config, node, lock } = this.#parts;
    try {
      const bound = await this.listener.start();
      this.#address = formatAddress(bound);
      config.address = formatAddress(settings.advertise ?? bound);
      await this.#parts.gossip?.listen(bound, config.address);
    } catch (error) {
      await node.stop();
      throw listenError(settings, error as NodeJS.ErrnoException);
    }
    lock.describe(settings.nodeName, this.#address);
    this.#ticker = new Ticker({
      turn: this.#parts.turn,
      monotonicMs,
      after,
      afterInput: setImmediate,
      tick: (lateMs) => this.#tick(lateMs),
      dueMs: (nowMs) => this.#dueMs(nowMs),
    });
  }

  get ready(): ReadyInfo {
    const { settings, disk, identity, threadPool } = this.#parts;
    return {
      event: 'ready', address: this.#address, unixSocket: settings.unixSocket, node: settings.nodeName,
      version: __SIDELOG_VERSION__, dataDir: disk.root, indexBackend: disk.mapBackend, threadPool,
      tls: this.tls !== null, firstStart: identity.fresh,
    };
  }

  get node(): Node {
    return this.#parts.node;
  }

  get forwards(): Forwards {
    return this.#parts.forwards;
  }

  get bucket(): SidecarBucket | null {
    return this.#parts.bucket;
  }

  get peers(): Peers | null {
    return this.#parts.peers;
  }

  get clientCount(): number {
    return this.listener.sessionCount + this.#streams.size;
  }

  /** Answers another node. */
  answer(from: Pick<PeerNode, 'nodeId' | 'name'>, topic: number, question: Buffer): Promise<Buffer> | undefined {
    return topic === Topic.FORWARD ? this.#parts.service.guests.answer(from.nodeId, question) : this.node.cluster?.answer(from, topic, question);
  }

  /** The certificate that is shown now, and whose are believed. */
  get tls(): TlsFiles | null {
    return this.#parts.trust.tls?.value ?? null;
  }

  /** What another node has proved by TLS. */
  channelOf(connection: Connection): Channel {
    // Connections that have ended meanwhile make room.
    this.#peerConnections = [...this.#peerConnections.filter((known) => !known.ended), connection];
    return channelOf(this.#parts.trust, connection);
  }

  #tlsRenewed(files: TlsFiles): void {
    this.listener.renewTls(files);
    this.#parts.access.endWithdrawn();
    for (const connection of this.#peerConnections) {
      if (files.trust.hasRevoked(connection.shown)) connection.destroy();
    }
    this.peers?.renew();
  }

  async stop(): Promise<boolean> {
    this.#stopping = true;
    this.#ticker?.wake();
    const { settings, node, lock, watch, bucket } = this.#parts;
    bucket?.owner.hurry();
    if (settings.leaveOnTerm) await node.cluster?.leave();
    const startedMs = monotonicMs();
    await within(settings.shutdownGrace * FORWARDS_SHARE, this.forwards.finish());
    while (node.cluster?.leads.handOver(settings.shutdownGrace / 2) === false && monotonicMs() - startedMs < settings.shutdownGrace / 2) await new Promise((resolve) => setTimeout(resolve, HAND_OVER_STEP_MS));
    const drained = Promise.all([this.listener.drain('the node is shutting down'), this.#streams.drain()]);
    await within(settings.shutdownGrace * DRAIN_SHARE - (monotonicMs() - startedMs), drained);
    this.listener.close();
    this.forwards.stop();
    const leftMs = settings.shutdownGrace - (monotonicMs() - startedMs);
    const closeMs = Math.max(leftMs, CLOSE_MS_MIN);
    const stopNode = (): Promise<void> => node.stop(closeMs);
    const stopped = await (bucket === null ? within(closeMs, stopNode()) : within(closeMs + CLOSE_MS_MIN, bucket.stop(closeMs, stopNode)));
    this.#ticker?.stop();
    this.#parts.gossip?.close();
    this.peers?.close();
    this.#parts.probes.close();
    await within(CLOSE_MS_MIN, this.#parts.access.audit.close());
    if (!stopped) return false;
    await watch.close();
    await lock.release();
    return true;
  }

  async reload(): Promise<void> {
    const { trust: { tls }, access, logger } = this.#parts;
    if (tls === null && !access.hasFiles) {
      logger.log('info', 'nothing to reload', { reason: 'only certificates, tokens and policy are read again; other settings need a restart' });
    }
    await Promise.all([tls?.reload(), access.reload()]);
  }

  /** See TickerPorts. Certificates, tokens and policy are looked at once a second. */
  #dueMs(nowMs: number): number {
    if (this.#stopping || this.node.isBusy || this.#httpDeadlines.isBusy) return nowMs;
    return Math.min(this.#parts.service.parts.deadlines.dueMs, this.listener.dueMs(nowMs));
  }

  #tick(lateMs: number): void {
    const nowMs = monotonicMs();
    this.node.counters.loopDelay.observe(lateMs, 1);
    if (TICK_MS + lateMs > STALL_MS && this.peers !== null) {
      this.node.context.logEvent('info', 'process stood still', { ms: Math.round(TICK_MS + lateMs) });
    }
    this.listener.tick(nowMs);
    this.#httpDeadlines.tick(nowMs);
    this.#parts.trust.tls?.tick(nowMs);
    this.#parts.access.tick(nowMs);
    if (this.tls !== null) this.#expiry.tick(this.tls, this.#parts.logger);
    this.#parts.forwardCertificates.tick(nowMs, this.#parts.logger);
    this.peers?.tick(nowMs);
    const isRetired = this.node.cluster?.standing.isRetired === true || Boolean(this.bucket?.owner.fenced);
    if (isRetired && !this.#wasRetired) this.#retire();
    if (!isRetired) this.#parts.gossip?.tick(nowMs);
    this.#parts.node.tick();
  }

  /** Clients that know further addresses move on only when they are not accepted. */
  get #refusal(): ErrorCode | 0 {
    return this.node.cluster?.standing.refusal || this.bucket?.owner.fenced ? ErrorCode.OVERLOADED : 0;
  }

  #retire(): void {
    this.#wasRetired = true;
    const message = this.bucket?.notReady ?? this.node.cluster!.standing.refusal;
    if (message !== '') this.listener.endSessions(() => ({ code: ErrorCode.SHUTTING_DOWN, message }));
  }

  get #notReady(): string | null {
    const { lost } = this.#parts.watch;
    if (this.#stopping) return 'shutting down';
    return lost === '' ? (this.node.cluster?.notReady ?? this.bucket?.notReady ?? null) : `the data directory is lost: ${lost}`;
  }

  /** A log that nobody has used since the start may hold a backlog, such as a removed forward's. */
  async #status(): Promise<Status> {
    const { replicas } = this.node;
    const reading = replicas.opener.makeKnown(replicas.slots());
    if (reading !== null) await within(CLOSED_LOGS_MS, reading);
    return nodeStatus(this.#facts());
  }

  #facts(): SidecarFacts {
    const { settings, node, threadPool, disk, config } = this.#parts;
    return {
      settings, node, threadPool, listener: this.listener, peers: this.peers, gossip: this.#parts.gossip, indexBackend: disk.mapBackend, version: __SIDELOG_VERSION__,
      certificateExpiresMs: this.tls?.expiresMs ?? null,
      forwardCertificates: this.#parts.forwardCertificates.expiries(),
      work: { ...this.#parts.features, forwards: this.forwards, identity: SERVER_IDENTITY },
      spool: this.#streams.spool,
      bucket: this.bucket?.owner.status ?? null,
      pool: this.#parts.seat?.status() ?? null,
      address: config.address, uptimeSeconds: (monotonicMs() - this.#startedMs) / 1000, notReady: this.#notReady,
    };
  }
}

function takesPeers({ insecurePeers, bucket }: Settings, trust: PeerTrust): boolean {
  // Its --tls-dir is only for clients.
  if (bucket !== null) return false;
  return insecurePeers || trust.secret.length > 0 || needsCertificate(trust);
}

/** Null for a node that takes no peers. */
async function beginGossip(
  settings: Settings, logger: Logger, identity: NodeIdentity, trust: PeerTrust, disk: OwnedDisk,
  running: () => RunningSidecar | null,
): Promise<Gossiping | null> {
  if (!takesPeers(settings, trust)) return null;
  const { Gossiping } = await import('./start/gossiping.ts');
  return Gossiping.begin({
    settings, identity, secret: trust.secret, disk, logger,
    peers: () => running()!.peers!, meet: (member) => running()?.node.cluster?.meet(member),
  });
}

/** The way to other nodes. */
async function createPeers(
  settings: Settings, logger: Logger, identity: NodeIdentity, trust: PeerTrust, turn: Turn, { gossip }: Gossiping, running: () => RunningSidecar | null,
): Promise<Peers> {
  const { Peers } = await import('./peers/peers.ts');
  if (settings.insecurePeers) logger.log('warn', 'peers are taken without proof', { effect: 'whoever reaches the port can read and change every log: for trials only' });
  const { clusterId, nodeId, starts } = identity;
  const { heartbeatMs } = RAFT_DEFAULTS;
  return new Peers(
    { clusterId, nodeId, introduction: { name: settings.nodeName, starts, activeVersionMax: ACTIVE_VERSION_MAX }, secret: trust.secret, needsCertificate: needsCertificate(trust), heartbeatMs },
    {
      liveness: gossip,
      activeVersion: () => running()?.node.cluster?.own.catalog.activeVersion,
      random: Math.random,
      randomBytes,
      dial: dialer(trust, turn, (connection) => running()!.channelOf(connection)),
      receive: (message) => running()?.node.receive(message),
      reset: (id) => running()?.node.peerReset(id),
      wallMs: Date.now,
      load: () => running()!.node.load,
      overfull: () => running()!.node.followedBytes > settings.memoryLimit,
      answer: (from, topic, question) => {
        if (topic === Topic.GOSSIP) return Promise.resolve(gossip.answer(question));
        return running()?.answer(from, topic, question) ?? Promise.reject(new Error('this node is not ready'));
      },
      logEvent: (level, event, fields) => logger.log(level, event, fields),
    },
  );
}

/** A node is called as its certificate says, unless it was given a name. */
function withNodeName(settings: Settings, certified: string): Settings {
  return certified === '' || settings.nodeName !== hostNodeName() ? settings : { ...settings, nodeName: certified };
}

/** Its id is not on disk: the next start will not know it, and other nodes must not expect that. */
function withoutLastStart(identity: NodeIdentity): NodeIdentity {
  return { ...identity, starts: identity.starts.slice(0, Math.max(1, identity.starts.length - 1)) };
}

function monotonicMs(): number {
  return performance.now();
}

function after(ms: number, task: () => void): () => void {
  const timer = setTimeout(task, ms);
  return () => clearTimeout(timer);
}

function createHttp(ports: HttpPorts): HttpServer {
  return createHttpServer(createHttpHandler(ports));
}
