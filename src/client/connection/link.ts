// The client's connection over time: Link connects, goes on through another address of the same cluster after a loss, with
// growing random pauses when none answers, and tells its listeners. What the bytes mean is decided in machine.ts.
// Invariant: at most one connection takes new requests; one that drains keeps its open requests to their end.
import { unpooled } from '../../wire/bytes.ts';
import { ErrorCode as Status, ProtocolError } from '../../wire/errors.ts';
import { addressOf, isLocal, parseAddress } from './address.ts';
import type { Target } from './address.ts';
import { Connection } from './connection.ts';
import type { ConnectionEvents } from './connection.ts';
import { Deadlines } from '../deadlines.ts';
import { callBack, ErrorCode, LocalCode, LocalError } from '../errors.ts';
import { Failover } from './failover.ts';
import { type ListenerEntry, Listeners } from './listeners.ts';
import type { ClientMachine, MachineConfig } from './machine.ts';
import { SendQueue } from './send-queue.ts';
import { Backoff } from '../retry.ts';
import type { TlsSource } from './tls-files.ts';
import type { ConnectionState, ServerInfo } from '../types.ts';
import { clearInterval, clearTimeout, performance, setInterval, setTimeout } from '../timers.ts';

const TICK_MS = 1_000;
/** With other addresses to try, a host that does not answer is given up after so long; twice as long in the next round. */
const ATTEMPT_MS = 1_000;
/** With other addresses to go on with, a connection is given up after so long without a byte, PINGs included. */
const SILENCE_MS = 10_000;

/** Errors that the next attempt will meet too, so that waiting requests fail at once. */
const LASTING: ReadonlySet<string> = new Set<ErrorCode>([
  ErrorCode.UNSUPPORTED_VERSION,
  ErrorCode.OP_NOT_ALLOWED,
  ErrorCode.TLS_REQUIRED,
  ErrorCode.WRONG_CLUSTER,
  ErrorCode.AUTH_REQUIRED,
  ErrorCode.AUTH_FAILED,
  ErrorCode.FORBIDDEN,
  ErrorCode.INVALID_ARGUMENT,
  ErrorCode.PROTOCOL_VIOLATION,
]);
/** The same for errors of TLS: a certificate does not get better by waiting. */
const LASTING_CAUSE = /^(CERT_|ERR_TLS_|ERR_SSL_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_)/;

export interface LinkOptions {
  /** Where to connect: the first that answers, after a loss the next. At least one. */
  readonly targets: readonly Target[];
  /** Its users have another link to go on with. */
  readonly isSpare?: true;
  readonly tls: TlsSource | undefined;
  readonly machine: MachineConfig;
  readonly connectTimeoutMs: number;
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
  readonly random: () => number;
  readonly onState: ((state: ConnectionState) => void) | undefined;
}

/** Hears about the link. Its methods must not throw. */
export interface LinkListener {
  /** A connection takes requests. */
  linkReady(machine: ClientMachine): void;
  /** The connection takes no more requests; its open ones are answered or lost. */
  linkLost?(): void;
  /** A better connection is there, and the old one may stay open: who has a request without end there should cancel it. */
  linkMoved?(): void;
  /** The link is about to leave its node, which responds but cannot serve. */
  linkUnserved?(): void;
  /** An attempt has failed, and at every address the last one was refused: no server listens there. */
  linkRefused?(): void;
  /** An attempt has failed, and another cluster has taken the place of the link's own. See `toNewCluster`. */
  linkReplaced?(): void;
  /** Connecting cannot succeed, or the client was closed. */
  linkFailed(error: ProtocolError): void;
  /** For writers: resolves when all their records are answered, with the error of a loss that was not reported, or null. */
  settled?(): Promise<ProtocolError | null>;
}

/** Where a producer or subscription sends: over the client's link, or by a route of its own (routes.ts). */
export type Way = Readonly<Pick<Link, 'machine' | 'sendQueue' | 'add' | 'remove' | 'leave'>>;

export class Link {
  /** The connection that takes requests, when there is one. */
  machine: ClientMachine | null = null;
  /** What the last server said. */
  server: ServerInfo | null = null;
  readonly random: () => number;
  readonly deadlines = new Deadlines();
  readonly sendQueue = new SendQueue();
  /** close() was called: nothing new may begin, what has begun goes on. */
  isClosing = false;
  isClosed = false;
  /** Accept a new cluster once every address belongs to another cluster than the last connection did. */
  followsNewCluster = false;
  /** Whether a read may outlast its timeout on a slow link. A timeout that the application has set is final. */
  extendsReads = true;

  readonly #options: LinkOptions;
  readonly #listeners = new Listeners<LinkListener>();
  readonly #backoff: Backoff;
  /** Null if the client has no other node to try. */
  readonly #failover: Failover | null;
  #current: Connection | null = null;
  readonly #living = new Set<Connection>();
  /** The cluster of the last HELLO: the servers at all other addresses must be of it. Zeros before. */
  #clusterId: Buffer;
  /** Place in `targets` of the present connection, or of the next attempt. */
  #at = 0;
  /** Attempts and losses since a connection was ready. */
  #failures = 0;
  /** The last failure of each address since a connection was ready. */
  readonly #lastErrors = new Map<Target, ProtocolError>();
  /** The addresses at which a connection has been ready. */
  readonly #usedTargets = new Set<Target>();
  /** Like `followsNewCluster`, but only until a connection is ready. */
  #acceptsNewCluster = false;
  #retryTimer: NodeJS.Timeout | null = null;
  #attemptTimer: NodeJS.Timeout | null = null;
  #attemptStartMs = 0;
  #isUnref = false;
  readonly #ticker: NodeJS.Timeout;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.random = options.random;
    this.#clusterId = options.machine.clusterId;
    this.#backoff = new Backoff(options.backoffMinMs, options.backoffMaxMs, options.random);
    const { targets, isSpare } = options;
    this.#failover = targets.length > 1 || isSpare ? new Failover(targets.length, options.random) : null;
    this.#ticker = setInterval(() => {
      for (const connection of this.#living) connection.tick();
    }, TICK_MS);
    this.#ticker.unref();
    this.#connect();
  }

  get hasOtherNodes(): boolean {
    return this.#failover !== null;
  }

  /** From now on, the link's sockets and timers do not keep the process alive. */
  unref(): void {
    this.#isUnref = true;
    this.#current?.unref();
    this.#attemptTimer?.unref();
    this.#retryTimer?.unref();
  }

  add(listener: LinkListener): void {
    this.#listeners.add(listener);
  }

  remove(listener: LinkListener): void {
    this.#listeners.delete(listener);
  }

  /** A cheaper `add` for a single request, which must call `removeRequest` exactly once. */
  addRequest(listener: LinkListener): ListenerEntry<LinkListener> {
    return this.#listeners.addEntry(listener);
  }

  removeRequest(entry: ListenerEntry<LinkListener>): void {
    this.#listeners.deleteEntry(entry);
  }

  /** One promise per writer; see LinkListener.settled. */
  unfinished(): Promise<ProtocolError | null>[] {
    return [...this.#listeners].flatMap((listener) => listener.settled?.() ?? []);
  }

  /** Why there is no connection: the failure of the last attempt or the end of the last connection, for each address. */
  whyDown(): ProtocolError {
    const reasons = [...this.#lastErrors];
    const [, last] = reasons.at(-1) ?? [];
    if (last === undefined) return new LocalError(LocalCode.CONNECT_FAILED, 'no connection yet', 'none');
    if (this.#options.targets.length === 1) return last;
    const message = reasons.map(([target, error]) => `${addressOf(target)}: ${error.message}`).join('; ');
    return new LocalError(LocalCode.CONNECT_FAILED, message, 'none', last);
  }

  /** Resolves when a connection is ready; rejects after connectTimeoutMs or at a lasting error. */
  opened(): Promise<void> {
    if (this.machine !== null) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const done = (error: ProtocolError | null): void => {
        clearTimeout(timer);
        this.remove(listener);
        if (error === null) resolve();
        else reject(error);
      };
      const listener: LinkListener = { linkReady: () => done(null), linkFailed: (error) => done(error) };
      const timer = setTimeout(() => {
        const why = this.whyDown();
        done(new LocalError(LocalCode.CONNECT_FAILED, why.message, 'none', why.cause ?? why));
      }, this.#options.connectTimeoutMs);
      this.add(listener);
    });
  }

  /** @throws CLIENT_CLOSED */
  demandOpen(): void {
    if (this.isClosing) throw closed();
  }

  /** Sends GOAWAY, lets open requests be answered, and ends after two seconds at the latest. Requests not sent yet fail with `why`. */
  async close(why: ProtocolError = closed()): Promise<void> {
    if (this.isClosed) return;
    this.isClosing = true;
    this.isClosed = true;
    clearInterval(this.#ticker);
    if (this.#retryTimer !== null) clearTimeout(this.#retryTimer);
    this.machine = null;
    this.sendQueue.disconnected();
    this.#tellFailed(why);
    await Promise.all([...this.#living].map((connection) => connection.leave()));
    this.#clearAttempt();
  }

  /** Writes now what would be written at the end of the turn. */
  flush(): void {
    this.#current?.flush();
  }

  /** `machine` is at a node that cannot serve this client: another one is tried, if an address is left. */
  leave(machine: ClientMachine, why: ProtocolError): void {
    if (this.machine !== machine) return;
    if (this.#failover?.tryMove(performance.now())) this.#moveOn(machine, why);
    else this.#tellState({ event: 'unserved', address: addressOf(this.#target), error: why });
  }

  /** Like `leave`, but reports nothing if the client stays. For failures that the caller sees anyway. */
  suspect(machine: ClientMachine, why: () => ProtocolError): void {
    if (this.machine === machine && this.#failover?.tryMove(performance.now())) this.#moveOn(machine, why());
  }

  #moveOn(machine: ClientMachine, why: ProtocolError): void {
    this.#tellState({ event: 'unserved', address: addressOf(this.#target), error: why });
    for (const listener of [...this.#listeners]) listener.linkUnserved?.();
    this.#release();
    machine.retire(performance.now());
    this.#retry(why);
  }

  /** A new link to another node of this cluster, with the same credentials; null where others could read the token. @throws TypeError */
  beside(address: string): Link | null {
    const options = this.#options, target = parseAddress(address);
    if (options.machine.token !== undefined && options.tls === undefined && !isLocal(target)) return null;
    const link = new Link({ ...options, targets: [target], isSpare: true, machine: { ...options.machine, clusterId: this.#clusterId } });
    if (this.#isUnref) link.unref();
    return link;
  }

  /** A new link with the same addresses and credentials, which first tries those that belong to another cluster now. */
  toNewCluster(): Link {
    const targets = [...new Set([...this.#replacedTargets(), ...this.#options.targets])];
    const link = new Link({ ...this.#options, targets });
    if (this.#isUnref) link.unref();
    return link;
  }

  /** If there is no connection, the next one may go to a new cluster, provided that every address belongs to it. */
  acceptNewCluster(): void {
    this.#acceptsNewCluster = this.machine === null;
  }

  get #target(): Target {
    return this.#options.targets[this.#at]!;
  }

  #connect(): void {
    this.#retryTimer = null;
    if (this.isClosed || this.#current !== null) return;
    const { targets, tls, machine, connectTimeoutMs } = this.#options;
    const hasOthers = targets.length > 1 || this.#options.isSpare;
    // A sidecar that restarts with an empty data directory is a new cluster. Log uids protect what the client knew of the old one.
    const clusterId = targets.length === 1 ? machine.clusterId : this.#clusterId;
    const config = { ...machine, clusterId, silenceMs: hasOthers ? SILENCE_MS : Number.POSITIVE_INFINITY };
    const connection = new Connection(this.#target, tls?.(), config, this.#events);
    this.#current = connection;
    this.#attemptStartMs = performance.now();
    this.#living.add(connection);
    const timeoutMs = hasOthers ? Math.min(connectTimeoutMs, ATTEMPT_MS * 2 ** Math.min(10, this.#backoff.attempt)) : connectTimeoutMs;
    this.#attemptTimer = setTimeout(() => {
      connection.destroy(new LocalError(LocalCode.CONNECT_FAILED, `not ready after ${timeoutMs} ms`, 'none'));
    }, timeoutMs);
    if (this.#isUnref) this.unref();
  }

  readonly #events: ConnectionEvents = {
    ready: (connection, server) => {
      if (this.#current !== connection) return;
      this.#clearAttempt();
      this.#backoff.reset();
      this.#failover?.connected();
      this.#failures = 0;
      this.#lastErrors.clear();
      this.#usedTargets.add(this.#target);
      this.#acceptsNewCluster = false;
      this.server = server;
      this.#clusterId = unpooled(Buffer.from(server.clusterId, 'hex'));
      if (this.isClosed) return;
      this.machine = connection.machine;
      this.sendQueue.connected(connection.machine, performance.now() - this.#attemptStartMs);
      this.#tellState({ event: 'ready', address: addressOf(this.#target), server });
      for (const listener of [...this.#listeners]) {
        // A listener may have ended the connection.
        if (this.machine === connection.machine) listener.linkReady(connection.machine);
      }
    },
    draining: (connection, reason) => {
      if (this.#current !== connection) return;
      // The old connection answers its open requests; new requests need a new one.
      this.#release();
      this.#retry(new ProtocolError(reason.code, { ...reason.detail, class: reason.class, message: reason.message }));
    },
    // This also sees responses to requests that are not retried, or whose callers have given up.
    refused: (connection, status, error) => {
      if (this.#current !== connection) return;
      if (this.#failover?.suspectsNode(status, performance.now())) this.suspect(connection.machine, error);
    },
    ended: (connection, error, wasReady) => {
      this.#living.delete(connection);
      if (this.#current !== connection) return;
      this.#release();
      this.#clearAttempt();
      if (wasReady && !this.isClosed) this.#tellState({ event: 'lost', address: addressOf(this.#target), error });
      this.#retry(error);
    },
  };

  #release(): void {
    this.#current = null;
    if (this.machine === null) return;
    this.machine = null;
    this.sendQueue.disconnected();
    for (const listener of [...this.#listeners]) listener.linkLost?.();
  }

  /** Goes on to the next address: at once, or after a pause when none is left that has not failed in this round. */
  #retry(why: ProtocolError): void {
    if (this.isClosed) return;
    const { targets } = this.#options;
    const failed = this.#target;
    const error = why.status === Status.WRONG_CLUSTER ? strangerAt(failed, why) : why;
    // Anew, so that the last one is the last in the map.
    this.#lastErrors.delete(failed);
    this.#lastErrors.set(failed, error);
    this.#failures += 1;
    this.#at = (this.#at + 1) % targets.length;
    const isRoundOver = this.#failures % targets.length === 0;
    const retryInMs = isRoundOver ? this.#backoff.nextMs(error.retryAfterMs) : 0;
    this.#tellState({ event: 'failed', address: addressOf(failed), error, attempt: this.#failures, retryInMs });
    this.#retryTimer = setTimeout(() => this.#connect(), retryInMs);
    if (this.#isUnref) this.unref();
    if (error.status === Status.WRONG_CLUSTER && targets.length > 1) warnOnce(error.message);
    if ((this.followsNewCluster || this.#acceptsNewCluster) && targets.length > 1) this.#forgetReplacedCluster();
    if (this.#isClusterReplaced()) for (const listener of [...this.#listeners]) listener.linkReplaced?.();
    const isHopeless = this.#lastErrors.size === targets.length && [...this.#lastErrors.values()].every(isLasting);
    if (isHopeless) this.#tellFailed(error);
    const isRefused = this.#lastErrors.size === targets.length && [...this.#lastErrors.values()].every(isRefusal);
    if (isRefused) for (const listener of [...this.#listeners]) listener.linkRefused?.();
  }

  /** The addresses that this link has used, and that belong to another cluster now. */
  #replacedTargets(): Target[] {
    return [...this.#usedTargets].filter((target) => this.#lastErrors.get(target)?.status === Status.WRONG_CLUSTER);
  }

  /** A restored cluster begins with one node, so the other addresses need not respond. A configured cluster is never replaced. */
  #isClusterReplaced(): boolean {
    const { targets, machine } = this.#options;
    // The first failure is the loss of the connection, and not an attempt.
    const hasTriedAll = this.#failures > targets.length;
    return hasTriedAll && !this.#clusterId.equals(machine.clusterId) && this.#replacedTargets().length > 0;
  }

  /** A cluster id that the application has configured is never forgotten. */
  #forgetReplacedCluster(): void {
    const { targets, machine } = this.#options;
    const isReplaced = targets.every((target) => this.#lastErrors.get(target)?.status === Status.WRONG_CLUSTER);
    if (!isReplaced || this.#clusterId.equals(machine.clusterId)) return;
    this.#clusterId = machine.clusterId;
    this.#lastErrors.clear();
  }

  #tellState(state: ConnectionState): void {
    const { onState } = this.#options;
    if (onState !== undefined) callBack(() => onState(state));
  }

  #tellFailed(error: ProtocolError): void {
    for (const listener of [...this.#listeners]) listener.linkFailed(error);
  }

  #clearAttempt(): void {
    if (this.#attemptTimer !== null) clearTimeout(this.#attemptTimer);
    this.#attemptTimer = null;
  }
}

function closed(): ProtocolError {
  return new LocalError(LocalCode.CLIENT_CLOSED, 'the client was closed', 'none');
}

function isLasting(error: ProtocolError): boolean {
  if (LASTING.has(error.code)) return true;
  const cause = error.cause as { code?: unknown } | undefined;
  return typeof cause?.code === 'string' && LASTING_CAUSE.test(cause.code);
}

/** ENOENT: a server that stops removes its Unix socket. */
function isRefusal(error: ProtocolError): boolean {
  const cause = error.cause as { code?: unknown } | undefined;
  return cause?.code === 'ECONNREFUSED' || cause?.code === 'ENOENT';
}

function strangerAt(target: Target, cause: ProtocolError): ProtocolError {
  const message = `the server at ${addressOf(target)} belongs to another cluster than the one that this client wants or began with`;
  return new ProtocolError(cause.status, { message, class: cause.class });
}

const warnings = new Set<string>();

/** Once in a process. For mistakes that no request may ever tell of, because the other addresses serve the client. */
function warnOnce(message: string): void {
  if (warnings.has(message)) return;
  warnings.add(message);
  process.emitWarning(message, 'SidelogWarning');
}
