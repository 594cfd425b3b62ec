// Sets up the listener of a sidecar's main port, and everything that serves its connections: client sessions, HTTP,
// Kafka and other nodes. running.ts opens, ticks and drains these parts.
import type { Server as HttpServer, IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TlsFiles } from '../access/certificate.ts';
import { API_PATH, refuse as refuseRequest } from '../http/answer.ts';
import { Api } from '../http/api.ts';
import type { ApiPorts } from '../http/call.ts';
import type { NodeConnections } from '../http/connections/list.ts';
import { HttpDeadlines } from '../http/deadlines.ts';
import { createHttpHandler, type HttpPorts } from '../http/handler.ts';
import { notNow } from '../http/http-error.ts';
import type { Live } from '../http/live.ts';
import { createHttpServer } from '../http/server.ts';
import { isSqsRequest } from '../http/sqs/port.ts';
import { type ChargedConnection, SessionGates } from '../memory-gate/session-memory.ts';
import type { SidecarFacts, Status } from '../monitor/status.ts';
import type { Channel } from '../peers/link.ts';
import { RequestLog } from '../serve/request-log.ts';
import { noteActivity } from '../start/garbage.ts';
import { sourceFilter } from '../start/private-network.ts';
import type { Connection } from '../tls/connection.ts';
import { Listener } from '../tls/listener.ts';
import { SocketOutput } from '../tls/stall-timer.ts';
import { transportOf } from '../tls/transport.ts';
import type { ErrorCode } from '../wire/errors.ts';
import type { SessionConfig } from '../wire/session/ports.ts';
import { listAllUnreadRecords, listUnreadRecords } from '../kafka/service.ts';
import type { UnreadRecords } from '../wire/operations/consumers.ts';
import { httpPorts, sessionConfig } from './from-settings.ts';
import type { KafkaPort } from './kafka.ts';
import { monotonicMs } from './monotonic.ts';
import { gatherHttpWriters } from './gathering.ts';
import type { Parts } from './parts.ts';
import { channelOf } from './peering.ts';

/** How long a scrape waits for Kafka's coordinator, and for the disk. */
const SCRAPE_WAIT_MS = 1_000;

const scrapeTimeout = (): Promise<void> => sleep(SCRAPE_WAIT_MS, undefined, { ref: false });

/** What the port asks the running sidecar. */
export interface SidecarState {
  /** Why the node is not ready, or null. */
  notReady(): string | null;
  /** The error code for rejecting new sessions, or 0 to accept them. */
  refusal(): ErrorCode | 0;
  status(): Promise<Status>;
  facts(): SidecarFacts;
}

export class MainPort {
  readonly listener: Listener;
  readonly api: Api;
  readonly apiPorts: ApiPorts;
  readonly httpDeadlines: HttpDeadlines;
  /** Null without a memory budget. */
  readonly sessionGates: SessionGates | null;
  readonly #parts: Parts;
  readonly #sidecar: SidecarState;
  readonly #http: HttpServer;
  /** Inbound and outbound connections to other nodes. */
  #peerConnections: readonly Connection[] = [];
  #kafka: KafkaPort | null = null;
  #hasSeenKafka = false;
  #live: Promise<Live> | null = null;

  constructor(parts: Parts, sidecar: SidecarState) {
    this.#parts = parts;
    this.#sidecar = sidecar;
    const { settings, logger, trust, access, service } = parts;
    const { tls } = trust;
    const apiPorts: ApiPorts = {
      service,
      logger,
      forwards: parts.forwards,
      loadSqs: async () => (await import('../http/sqs/front.ts')).front,
      isAdmin: (request) => access.mayUsePages(request, transportOf(request.socket), 'admin'),
      connections: () => this.#connections(),
      identify: (request) => access.identify(request, transportOf(request.socket)),
      whenWithdrawn: (request, response, end) =>
        access.whenWithdrawn(request, transportOf(request.socket), response, end),
      nowMs: Date.now,
      random: Math.random,
      allow: (socket, ms) => this.httpDeadlines.allow(socket, ms),
      maxBatch: settings.maxBatch,
      memoryBudget: parts.node.context.memoryBudget,
    };
    this.apiPorts = apiPorts;
    this.api = new Api(apiPorts);
    const findUnread = (): Promise<UnreadRecords[]> => listUnreadRecords(service, scrapeTimeout);
    const metrics = async (): Promise<string> =>
      (await import('../monitor/metrics/scrape.ts')).renderMetrics(
        this.#sidecar.facts(),
        findUnread,
        scrapeTimeout,
      );
    const probes = { notReady: sidecar.notReady, metrics };
    parts.probes.ports = probes;
    this.#http = createHttp(
      httpPorts(
        settings,
        {
          ...probes,
          status: async (request?: IncomingMessage) => this.#statusFor(request, await sidecar.status()),
          isStandby: () => parts.bucket?.standbyState?.isStandby === true,
          timeMs: () => parts.node.context.clock.appendTimeMs(),
          may: (request, action) => access.mayUsePages(request, transportOf(request.socket), action),
          judge: (request, action) => access.judgePage(request, transportOf(request.socket), action),
          cluster: parts.node.cluster,
          gossip: parts.gossip,
          streams: this.api,
          live: () => (this.#live ??= this.#loadLive(apiPorts)),
        },
        tls,
      ),
    );
    this.sessionGates = sessionGatesOf(parts);
    this.#watchInput();
    this.httpDeadlines = new HttpDeadlines(this.#http, monotonicMs);
    this.listener = this.#createListener();
    access.countRefusal = (code) => parts.node.counters.error(code);
    access.endSessions = (reasonFor) => this.listener.endSessions(reasonFor);
    if (tls !== null) tls.onChange = (renewed) => this.#tlsRenewed(renewed);
    access.revocations.onChange = () => this.#endRevoked();
  }

  /** Null without `--kafka`. */
  get kafka(): KafkaPort | null {
    return this.#kafka;
  }

  #watchInput(): void {
    const parts = this.#parts;
    const { clock, dueClock } = parts.node.context;
    parts.turn.onInput = () => {
      clock.invalidate();
      dueClock.invalidate();
      // One turn can read mebibytes from each socket, so garbage must also be limited within it.
      if (this.sessionGates !== null) noteActivity();
    };
    this.#http.prependListener('request', parts.turn.onInput);
    if (parts.turn.gathering !== null) gatherHttpWriters(this.#http, parts.turn.gathering);
    if (this.sessionGates !== null) this.#http.prependListener('request', limitGarbageOfBody);
  }

  async #loadLive(ports: ApiPorts): Promise<Live> {
    const { Live } = await import('../http/live.ts');
    return new Live(
      ports,
      () => this.#sidecar.facts(),
      (request, status) => this.#statusFor(request, status),
      (startTimeout) => listAllUnreadRecords(this.#parts.service, startTimeout),
    );
  }

  async #connections(): Promise<NodeConnections> {
    const { openConnections } = await import('./connections.ts');
    const { settings, access, links } = this.#parts;
    const sessions = [...this.listener.sessions, ...this.#peerConnections];
    const open = openConnections({
      access,
      sessions,
      http: this.httpDeadlines,
      links: links?.deadlines ?? null,
    });
    return { node: settings.nodeName, open };
  }

  #createListener(): Listener {
    const parts = this.#parts;
    const { settings, logger, access, turn, config } = parts;
    const gates = this.sessionGates;
    const requestLog = new RequestLog(logger);
    const waitingReads = { count: 0, max: settings.maxWaitingReads };
    const interfaces = {
      http: this.#http,
      isClientRequest,
      service: parts.service,
      waitingReads,
      links: parts.links,
    };
    const service = parts.bucket?.watchClients(interfaces) ?? parts.service;
    const onRequest = (): void => parts.bucket?.owner.noteClient();
    const kafkaParts = { settings, access, service: parts.service, waitingReads, onRequest };
    this.#kafka = parts.kafkaModule && new parts.kafkaModule.KafkaPort(kafkaParts);
    return new Listener(
      {
        address: settings.listen,
        unixSocket: settings.unixSocket,
        tls: parts.trust.tls?.value ?? null,
        connectionsMax: parts.room.connections,
        spareSocketsMax: parts.room.spareSockets,
        savesMemory: gates !== null,
        mainPort: parts.bucket?.standbyState?.mainPort,
      },
      {
        turn,
        monotonicMs,
        http: this.#http,
        reservedHttp: this.#createReservedHttp(),
        createSession: (host, transport, refuse, sinceMs) => {
          const { identity, ...rules } = access.enter(host, transport);
          const limits: SessionConfig = {
            ...sessionConfig(settings, config, transport, refuse || this.#sidecar.refusal()),
            ...rules,
            waitingReads,
          };
          if (gates !== null) limits.openMemory = (onRoom) => gates.open(this.#charged(host), onRoom);
          const { peers } = parts;
          if (peers !== null)
            limits.takePeer = (plane, rest) =>
              host.handOver(peers.accept(plane, host, this.channelOf(host)), rest);
          return requestLog.session(limits, service, host, identity, sinceMs, host.peer);
        },
        createKafkaSession: (host, transport, refuse) =>
          this.#kafka?.createSession(host, transport, refuse || this.#sidecar.refusal()) ??
          this.#refuseKafka(host),
        acceptsSource: sourceFilter(settings, logger),
        acceptFailed: (error) => logger.log('warn', 'connection not accepted', { reason: error.message }),
      },
    );
  }

  /** Serves one probe or scrape on each reserved socket, and refuses the requests of clients. */
  #createReservedHttp(): HttpServer {
    return createHttpServer((request, response) => {
      response.setHeader('Connection', 'close');
      if (isClientRequest(request)) {
        this.listener.refusedCount++;
        refuseRequest(request, response, notNow('the server has too many connections: try again'));
      } else {
        this.#http.emit('request', request, response);
      }
    });
  }

  #charged(host: Connection): ChargedConnection {
    return {
      output: new SocketOutput(host),
      get isReadable(): boolean {
        return !host.isNodePaused;
      },
      evict: (): void => {
        this.#parts.logger.log('warn', 'stalled connection closed', { peer: host.peer });
        host.destroy();
      },
    };
  }

  #refuseKafka({ peer }: Connection): null {
    if (!this.#hasSeenKafka) this.#parts.logger.log('info', 'kafka is off', { peer });
    this.#hasSeenKafka = true;
    return null;
  }

  /** Returns what the peer on this connection has proved through TLS. */
  channelOf(connection: Connection): Channel {
    // Drop the connections that have closed since the last call.
    this.#peerConnections = [...this.#peerConnections.filter((known) => !known.ended), connection];
    return channelOf(this.#parts.trust, connection);
  }

  #tlsRenewed(files: TlsFiles): void {
    this.listener.renewTls(files);
    this.#endRevoked();
    this.#parts.peers?.renew();
  }

  /** Closes the connections of clients and nodes whose credentials are revoked. */
  #endRevoked(): void {
    const { access, trust } = this.#parts;
    access.endWithdrawn();
    for (const connection of this.#peerConnections) {
      if (trust.tls?.value.trust.hasRevoked(connection.shown)) connection.destroy();
    }
  }

  /** Adds the text that only some clients may see. `request` is undefined if its transport is not trusted. */
  #statusFor(request: IncomingMessage | undefined, status: Status): Status {
    const { access, pushes, service } = this.#parts;
    if (request === undefined || pushes === null) return status;
    const identity = access.identityIfKnown(request, transportOf(request.socket));
    if (identity === null) return status;
    return { ...status, pushes: pushes.withFullErrors(status.pushes, identity, service) };
  }
}

/** Each chunk of a body is a new buffer, also if the request was refused and its body is discarded. */
function limitGarbageOfBody(request: IncomingMessage): void {
  // An earlier listener would start the flow before the request's handler is ready.
  if (request.method !== 'GET') request.once('resume', () => request.on('data', noteActivity));
}

function sessionGatesOf({ node, settings }: Parts): SessionGates | null {
  const { memoryBudget } = node.context;
  return memoryBudget.plan.processBytes === null ? null : new SessionGates(memoryBudget, settings.maxBatch);
}

/** Whether an app has sent the request, and not a health check, a scrape or `sidelog status`. */
export function isClientRequest(request: IncomingMessage): boolean {
  return request.url!.startsWith(API_PATH) || isSqsRequest(request);
}

export function createHttp(ports: HttpPorts): HttpServer {
  return createHttpServer(createHttpHandler(ports));
}
