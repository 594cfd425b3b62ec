// The one port. It looks at a connection's first byte and hands the connection on: 0x16 is TLS (decrypted, then
// looked at again within what ALPN allows), 0xFA the sidelog preface, the first letter of an HTTP method goes
// to node:http, 0 is Kafka's protocol, anything else is closed. The session, not the listener, refuses plaintext from
// other hosts (docs/protocol.md, SL-PRE and SL-TLS).
//
// Invariant: every open socket is counted, and is either undecided (with a deadline), node:http's, or in
// `connections`. A reserved socket also keeps a deadline, unless another node is there.
import { constants } from 'node:crypto';
import type { Server as HttpServer } from 'node:http';
import type { Socket } from 'node:net';
import type { SecureContextOptions, Server as TlsServer, TLSSocket } from 'node:tls';
import { isLoopback } from '../text/units.ts';
import type { Address } from '../text/units.ts';
import { ErrorCode } from '../wire/errors.ts';
import type { ConnectedSession } from '../wire/session/ports.ts';
import { AcceptPace } from './accept-pace.ts';
import { Connection, setAllPaused } from './connection.ts';
import type { ClientSession } from './connection.ts';
import { nodeTls } from './node-tls.ts';
import { MainPort } from './main-port.ts';
import { recordTransport, type Transport } from './transport.ts';
import type { Trust } from './trust.ts';
import type { Turn } from './turn.ts';

/** From the connection's beginning to the end of its preface, TLS handshake included. */
export const UNDECIDED_MS = 5_000;

const BYTE_TLS = 0x16;
const BYTE_PREFACE = 0xfa;
/** The highest byte of the size of a Kafka client's first request. */
const BYTE_KAFKA = 0;
const HTTP_LETTERS: ReadonlySet<number> = new Set([...'GPHODTC'].map((letter) => letter.charCodeAt(0)));
export const ALPN_SIDELOG = 'sidelog/1';
const ALPN_HTTP = 'http/1.1';
const TLS_VERSION_MIN = 'TLSv1.2';
/** Sockets beyond the limit of connections, for probes, scrapes and refusals. */
const SPARE_SOCKETS = 256;
/** The share of the spare sockets that clients can never keep, so that probes and other nodes always get one. */
const RESERVED_SHARE = 1 / 8;
/** When every connection has sent everything, peers get so long to close before the process ends. */
const LAST_WORDS_MS = 200;
/**
 * The longest pause between two handshakes. One takes longer only if the process was paused, and an equal pause would
 * use up the deadlines of the others.
 */
const HANDSHAKE_PAUSE_MS_MAX = 250;

export interface ListenerPorts {
  readonly turn: Turn;
  monotonicMs(): number;
  /**
   * Makes the session of a connection that opened with a preface byte at `sinceMs`. `refuse` is the
   * code to refuse it with, or 0.
   */
  createSession(host: Connection, transport: Transport, refuse: ErrorCode | 0, sinceMs: number): ConnectedSession;
  /** Like `createSession`, for a connection that began like Kafka's protocol. Without a session it is closed. */
  createKafkaSession?(host: Connection, transport: Transport, refuse: ErrorCode | 0): ClientSession | null;
  readonly http: HttpServer;
  /** Serves HTTP on the reserved sockets. The default is `http`. */
  readonly reservedHttp?: HttpServer;
  /** Whether a TCP connection from this IP address is served. By default, all are. */
  acceptsSource?(address: string): boolean;
  /** A connection could not be accepted, for example without file descriptors. The port still listens. */
  acceptFailed(error: Error): void;
}

/** A certificate chain and its key, in PEM. */
export interface TlsIdentity {
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** What the server shows, and whose certificates it takes; it asks for one only if it knows an authority. */
export interface ServerTls extends TlsIdentity {
  readonly trust: Trust;
}

export interface ListenerOptions {
  readonly address: Address;
  readonly unixSocket: string | null;
  readonly tls: ServerTls | null;
  readonly connectionsMax: number;
  /** Fewer spare sockets than usual, where file descriptors are scarce. */
  readonly spareSocketsMax?: number;
  /** See ConnectionPorts. */
  readonly savesMemory?: boolean;
  /** A port that earlier and later listeners use too. By default the listener has its own. */
  readonly mainPort?: MainPort | undefined;
}

export class Listener {
  readonly #options: ListenerOptions;
  readonly #ports: ListenerPorts;
  readonly #connections = new Set<Connection>();
  /** node:http tracks its connections only if it listens itself, so it cannot close these. */
  readonly #httpStreams = new Set<Socket>();
  readonly #undecided = new Undecided();
  /** Sockets in a TLS handshake, by peer: tls.Server does not tell which one its secured socket belongs to. */
  readonly #handshakes = new Map<string, Socket>();
  /** TLS handshakes that have not begun, and the host of the last one that has. */
  readonly #greeted: { readonly socket: Socket; readonly tls: TlsServer }[] = [];
  #lastHost: string | undefined;
  readonly #pace = new AcceptPace({
    monotonicMs: () => this.#ports.monotonicMs(),
    afterInput: (task) => void setImmediate(task),
    socketCount: () => this.#openCount,
    suspendClients: () => this.#suspendClients(),
  });
  readonly #port: MainPort;
  readonly #tcpTls: TlsServer | null;
  readonly #unixTls: TlsServer | null;
  #paused = false;
  #draining: { readonly left: Set<Connection>; doneSinceMs: number; done(): void } | null = null;
  #openCount = 0;
  /** Connections refused because there were too many; for metrics. */
  refusedCount = 0;

  constructor(options: ListenerOptions, ports: ListenerPorts) {
    this.#options = options;
    this.#ports = ports;
    this.#port = options.mainPort ?? new MainPort();
    const { tls, unixSocket } = options;
    this.#tcpTls = tls === null ? null : this.#createTls(tls, false);
    this.#unixTls = tls === null || unixSocket === null ? null : this.#createTls(tls, true);
  }

  get usedShare(): number {
    return this.#openCount / this.#options.connectionsMax;
  }

  /** Open sockets of every kind: undecided, TLS handshakes, HTTP, sessions. */
  get connectionCount(): number {
    return this.#openCount;
  }

  /** Connections that speak the protocol, without those of other nodes. */
  get sessionCount(): number {
    return this.#connections.size;
  }

  /** The connections that `sessionCount` counts. */
  get sessions(): ReadonlySet<Connection> {
    return this.#connections;
  }

  /** Listens; resolves with the bound address, since port 0 takes a free one. Rejects with the errno error or UnixSocketError. */
  async start(): Promise<Address> {
    const { address, unixSocket } = this.#options;
    const acceptFailed = (error: Error): void => this.#ports.acceptFailed(error);
    const accept = (socket: Socket, isUnix: boolean): void => {
      if (isUnix) this.#accept(socket, true, this.#unixTls);
      else if (this.#ports.acceptsSource?.(socket.remoteAddress ?? '') === false) socket.destroy();
      else this.#accept(socket, false, this.#tcpTls);
    };
    return this.#port.attach(address, unixSocket, { accept, acceptFailed });
  }

  /** Stops or resumes reading from all clients, to bound the node's memory. HTTP is still answered. */
  setPaused(paused: boolean): void {
    this.#paused = paused;
    setAllPaused(this.#connections, paused);
  }

  /** Later handshakes go by this; open connections are not affected. */
  renewTls(tls: ServerTls): void {
    for (const server of [this.#tcpTls, this.#unixTls]) server?.setSecureContext(contextOf(tls));
  }

  /** Ends the sessions for which `reasonFor` gives a reason. */
  endSessions(reasonFor: (connection: Connection) => { readonly code: ErrorCode; readonly message: string } | null): void {
    for (const connection of this.#connections) {
      const reason = reasonFor(connection);
      if (reason !== null) connection.goAway(reason.code, reason.message);
    }
  }

  /**
   * Asks every session to end with SHUTTING_DOWN and resolves when all have. The port stays open
   * meanwhile: new sessions are refused with the same code, and probes hear that the node is not ready.
   */
  async drain(message: string): Promise<void> {
    const left = new Set(this.#connections);
    const drained = new Promise<void>((done) => (this.#draining = { left, doneSinceMs: Number.POSITIVE_INFINITY, done }));
    for (const connection of left) connection.goAway(ErrorCode.SHUTTING_DOWN, message);
    if (left.size > 0) await drained;
  }

  /** Accepts no new connections, and closes the open ones. */
  close(): void {
    this.#port.detach();
    this.#undecided.destroyAll();
    for (const connection of this.#connections) connection.destroy();
    for (const stream of this.#httpStreams) stream.destroy();
  }

  /** The next deadline of a connection, in monotonic time; `nowMs` = one is being opened or closed. */
  dueMs(nowMs: number): number {
    if (this.#undecided.size > 0) return nowMs;
    let dueMs = Number.POSITIVE_INFINITY;
    for (const connection of this.#connections) dueMs = Math.min(dueMs, connection.dueMs);
    return dueMs;
  }

  tick(nowMs: number): void {
    this.#undecided.tick(nowMs);
    for (const connection of this.#connections) connection.tick(nowMs);
    this.#tickDraining(nowMs);
  }

  get #spareSockets(): number {
    return Math.min(SPARE_SOCKETS, this.#options.spareSocketsMax ?? SPARE_SOCKETS);
  }

  /**
   * Call it when `socket` has been decided. If only reserved sockets are left, it gives the socket a new deadline, and
   * lets a later connection take its place.
   */
  #useReserve(socket: Socket): boolean {
    const spare = this.#spareSockets;
    const keptMax = this.#options.connectionsMax + spare - Math.ceil(RESERVED_SHARE * spare);
    if (this.#openCount - this.#undecided.size <= keptMax) return false;
    this.#undecided.add(socket, this.#ports.monotonicMs());
    return true;
  }

  #accept(socket: Socket, unix: boolean, tls: TlsServer | null): void {
    const local = unix || isLoopback(socket.remoteAddress ?? '');
    socket.on('error', () => socket.destroy());
    this.#pace.noteAccepted();
    const socketsMax = this.#options.connectionsMax + this.#spareSockets;
    if (this.#openCount >= socketsMax && !this.#undecided.evictOldest()) {
      this.refusedCount++;
      socket.destroy();
      return;
    }
    this.#openCount++;
    socket.once('close', () => this.#openCount--);
    this.#undecided.add(socket, this.#ports.monotonicMs());
    sniff(socket, (byte) => {
      if (byte === BYTE_TLS && tls !== null) this.#handToTls(socket, tls);
      else this.#dispatch(socket, socket, byte, { encrypted: false, local, unix });
    });
  }

  /** Stops reading from the established clients until the returned function is called. Other nodes are still read. */
  #suspendClients(): () => void {
    const connections = [...this.#connections];
    // node:http resumes the sockets that it has paused itself.
    const streams = [...this.#httpStreams].filter((stream) => !stream.isPaused());
    for (const connection of connections) connection.setSuspended(true);
    for (const stream of streams) stream.pause();
    return () => {
      for (const connection of connections) connection.setSuspended(false);
      for (const stream of streams) stream.resume();
    };
  }

  /** `stream` has the plaintext of `socket`: its decrypted stream, or the socket itself. */
  #dispatch(socket: Socket, stream: Socket, byte: number, transport: Transport): void {
    if (byte === BYTE_PREFACE || byte === BYTE_KAFKA) this.#startSession(socket, stream, transport, byte);
    else if (HTTP_LETTERS.has(byte)) this.#startHttp(socket, stream, transport);
    else stream.destroy();
  }

  #startHttp(socket: Socket, stream: Socket, transport: Transport): void {
    recordTransport(stream, transport);
    this.#undecided.decide(socket, 0);
    this.#httpStreams.add(stream);
    stream.once('close', () => this.#httpStreams.delete(stream));
    const { http, reservedHttp = http } = this.#ports;
    (this.#useReserve(socket) ? reservedHttp : http).emit('connection', stream);
  }

  #startSession(socket: Socket, stream: Socket, transport: Transport, byte: number): void {
    const nowMs = this.#ports.monotonicMs();
    const sinceMs = this.#undecided.decide(socket, nowMs);
    const connection = new Connection(stream, transport.encrypted, {
      turn: this.#ports.turn,
      monotonicMs: () => this.#ports.monotonicMs(),
      savesMemory: this.#options.savesMemory,
      closed: (ended) => {
        // Another node keeps its reserved socket.
        this.#undecided.decide(socket, 0);
        this.#forget(ended);
      },
    });
    connection.setNodePaused(this.#paused);
    const refuse = this.#refusal(this.#useReserve(socket));
    const session = byte === BYTE_KAFKA
      ? this.#ports.createKafkaSession?.(connection, transport, refuse)
      : this.#ports.createSession(connection, transport, refuse, sinceMs);
    if (session == null) return connection.destroy();
    this.#connections.add(connection);
    connection.start(session);
  }

  /** Why a new session is refused; 0 = it is not. */
  #refusal(isReserved: boolean): ErrorCode | 0 {
    if (this.#draining !== null) return ErrorCode.SHUTTING_DOWN;
    if (!isReserved && this.#connections.size < this.#options.connectionsMax) return 0;
    this.refusedCount++;
    return ErrorCode.OVERLOADED;
  }

  #handToTls(socket: Socket, tls: TlsServer): void {
    const peer = peerOf(socket);
    // The peers of a Unix socket cannot be told apart, so tls.Server's own deadline ends their handshakes.
    if (peer === '') this.#undecided.decide(socket, 0);
    else this.#handshakes.set(peer, socket);
    socket.once('close', () => {
      if (this.#handshakes.get(peer) === socket) this.#handshakes.delete(peer);
    });
    if (this.#greeted.push({ socket, tls }) === 1) setImmediate(this.#beginHandshake);
  }

  /**
   * A handshake takes up to some milliseconds. When many wait, half of the time is for the clients that are there, and two hosts
   * take turns.
   */
  readonly #beginHandshake = (): void => {
    const next = Math.max(0, this.#greeted.findIndex(({ socket }) => socket.remoteAddress !== this.#lastHost));
    const { socket, tls } = this.#greeted[next]!;
    this.#lastHost = socket.remoteAddress;
    const startMs = this.#ports.monotonicMs();
    if (!socket.destroyed) tls.emit('connection', socket);
    // TLS reads what has come in the next tick.
    process.nextTick(() => {
      this.#greeted.splice(next, 1);
      const pauseMs = Math.min(this.#ports.monotonicMs() - startMs, HANDSHAKE_PAUSE_MS_MAX);
      if (this.#greeted.length > 0) setTimeout(this.#beginHandshake, pauseMs);
    });
  };

  #createTls(tls: ServerTls, unix: boolean): TlsServer {
    // Who shows a wrong certificate, or none, is told so by the session, in words.
    const asks = { requestCert: tls.trust.authorities !== undefined, rejectUnauthorized: false };
    const server = nodeTls().createServer({
      ...contextOf(tls), ...asks, ALPNProtocols: [ALPN_SIDELOG, ALPN_HTTP], handshakeTimeout: UNDECIDED_MS,
    });
    server.on('secureConnection', (stream: TLSSocket) => {
      const peer = peerOf(stream);
      const socket = this.#handshakes.get(peer) ?? stream;
      this.#handshakes.delete(peer);
      const transport = { encrypted: true, local: unix || isLoopback(stream.remoteAddress ?? ''), unix };
      const { alpnProtocol } = stream;
      stream.on('error', () => stream.destroy());
      sniff(stream, (byte) => {
        const allowed = alpnProtocol === ALPN_SIDELOG ? byte === BYTE_PREFACE : alpnProtocol === ALPN_HTTP ? HTTP_LETTERS.has(byte) : true;
        if (allowed) this.#dispatch(socket, stream, byte, transport);
        else stream.destroy();
      });
    });
    server.on('tlsClientError', (_error, socket) => socket.destroy());
    return server;
  }

  #forget(connection: Connection): void {
    this.#connections.delete(connection);
    const draining = this.#draining;
    if (draining === null || !draining.left.delete(connection)) return;
    if (draining.left.size === 0) draining.done();
  }

  /** A peer that took everything but does not close must not delay the end. */
  #tickDraining(nowMs: number): void {
    const draining = this.#draining;
    if (draining === null) return;
    for (const connection of draining.left) connection.closeIfStalled(nowMs);
    for (const connection of draining.left) {
      if (connection.finished) continue;
      draining.doneSinceMs = Number.POSITIVE_INFINITY;
      return;
    }
    draining.doneSinceMs = Math.min(draining.doneSinceMs, nowMs);
    if (nowMs - draining.doneSinceMs >= LAST_WORDS_MS) draining.done();
  }
}

/**
 * Connections whose first byte is not known yet: just accepted, in a TLS handshake, or silent. They have one deadline for
 * all of that together (SL-PRE-14), and when sockets run out the oldest is closed to make room.
 * Invariant: insertion order is the order of age.
 */
export class Undecided {
  readonly #sinceMs = new Map<Socket, number>();

  get size(): number {
    return this.#sinceMs.size;
  }

  /** Starts the deadline of an accepted socket. */
  add(socket: Socket, nowMs: number): void {
    this.#sinceMs.set(socket, nowMs);
    socket.once('close', () => this.#sinceMs.delete(socket));
  }

  /** The first byte is known. Returns when the socket was accepted. */
  decide(socket: Socket, nowMs: number): number {
    const since = this.#sinceMs.get(socket) ?? nowMs;
    this.#sinceMs.delete(socket);
    return since;
  }

  /** Closes the oldest one to make room. False when there is none. */
  evictOldest(): boolean {
    for (const socket of this.#sinceMs.keys()) {
      this.#sinceMs.delete(socket);
      socket.destroy();
      return true;
    }
    return false;
  }

  tick(nowMs: number): void {
    for (const [socket, since] of this.#sinceMs) {
      if (nowMs - since < UNDECIDED_MS) return;
      socket.destroy();
    }
  }

  destroyAll(): void {
    for (const socket of this.#sinceMs.keys()) socket.destroy();
  }
}

/**
 * No session is resumed (RFC 8446 §2.2): each handshake proves who is there, by the files of that moment. Node also takes
 * a resumed connection without a certificate for one with a good one.
 */
function contextOf({ cert, key, trust }: ServerTls): SecureContextOptions {
  return { cert, key, ca: trust.authorities, minVersion: TLS_VERSION_MIN, secureOptions: constants.SSL_OP_NO_TICKET };
}

/** Calls `then` with the first byte, which stays in the stream. */
function sniff(stream: Socket, then: (byte: number) => void): void {
  stream.once('readable', () => {
    const first = stream.read(1) as Buffer | null;
    if (first === null) {
      stream.destroy();
      return;
    }
    stream.unshift(first);
    then(first[0]!);
  });
}

/** Identifies an open TCP connection; '' for a Unix socket. */
function peerOf(socket: Socket): string {
  const { remoteAddress, remotePort, localAddress, localPort } = socket;
  return remoteAddress === undefined ? '' : `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
