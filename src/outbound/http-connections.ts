// Manages the keep-alive connections to one HTTP server.
//
// Invariant: a request starts only on a connection that is younger than the maximum age, uses the
// current certificates, and was opened after the last failure. Each new connection resolves the host name
// again and starts with the next address. A forward therefore moves away from an address that was removed
// from DNS or that returns only errors.
import { Agent, type ClientRequestArgs } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import type { TlsOptions } from '../client/types.ts';
import { connectToAny, hostOf, type Lookup, lookUp, portOf, rotated, serverNameOf } from './dial.ts';
import { tunnel } from './proxy.ts';

export const CONNECTION_AGE_MS_MAX = 300_000;
/** Shorter than the 60 s after which common load balancers drop an idle connection. */
const IDLE_MS = 30_000;

export interface Route {
  readonly url: URL;
  readonly proxy?: URL | undefined;
  /**
   * Returns the same object while the files are unchanged. May throw an error, which must not contain a
   * secret.
   */
  tls(): TlsOptions;
  /** `lookUp` and `clockMs` default to this host's name servers and monotonic clock. */
  readonly lookUp?: Lookup;
  readonly clockMs?: () => number;
}

/** The request for which a connection is opened. */
export interface Dialer {
  dial(open: (signal: AbortSignal) => Promise<Socket>): Promise<Socket>;
}

/** A set of connections that are retired together. Each request must pass a `dialer` in its options. */
export class Pool extends Agent {
  readonly #open: (signal: AbortSignal) => Promise<Socket>;
  isRetired = false;

  constructor(open: (signal: AbortSignal) => Promise<Socket>) {
    super({ keepAlive: true, timeout: IDLE_MS });
    this.#open = open;
  }

  override createConnection(
    options: ClientRequestArgs,
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const { dialer } = options as { dialer: Dialer };
    dialer.dial(this.#open).then(
      (socket) => done!(null, socket),
      (error: Error) => done!(error, undefined as never),
    );
  }

  override keepSocketAlive(socket: Duplex): boolean {
    // Node's types declare no return value for this method, but its documentation says that it returns a
    // boolean.
    return !this.isRetired && (super.keepSocketAlive(socket) as unknown as boolean);
  }

  /** Closes idle connections now, and busy ones after their responses. */
  retire(): void {
    this.isRetired = true;
    for (const socket of Object.values(this.freeSockets).flat()) socket?.destroy();
  }
}

export class Connections {
  readonly #route: Route;
  readonly #ageMsMax: number;
  #pool: Pool | null = null;
  #poolSinceMs = 0;
  #trust: { readonly tls: TlsOptions; readonly context: SecureContext } | null = null;
  #turn = 0;

  constructor(route: Route, ageMsMax = CONNECTION_AGE_MS_MAX) {
    this.#route = route;
    this.#ageMsMax = ageMsMax;
  }

  /** Returns the pool to use for the next request. */
  pool(): Pool {
    const nowMs = this.#route.clockMs?.() ?? performance.now();
    if (this.#renewTrust() || nowMs - this.#poolSinceMs >= this.#ageMsMax) this.#pool?.retire();
    if (this.#pool === null || this.#pool.isRetired) {
      this.#pool = new Pool((signal) => this.#open(signal));
      this.#poolSinceMs = nowMs;
    }
    return this.#pool;
  }

  close(): void {
    this.#pool?.destroy();
  }

  /** Returns whether the certificates have changed. */
  #renewTrust(): boolean {
    if (this.#route.url.protocol !== 'https:') return false;
    const tls = this.#route.tls();
    if (tls === this.#trust?.tls) return false;
    this.#trust = { tls, context: secureContextOf(tls) };
    return true;
  }

  async #open(signal: AbortSignal): Promise<Socket> {
    const { url, proxy, lookUp: addressesOf = lookUp } = this.#route;
    const firstHop = proxy ?? url;
    const addresses = await addressesOf(hostOf(firstHop));
    const socket = await connectToAny(rotated(addresses, this.#turn++), portOf(firstHop), signal);
    if (this.#trust === null) return socket;
    signal.addEventListener('abort', () => socket.destroy());
    try {
      if (proxy !== undefined) await tunnel(socket, proxy, { host: hostOf(url), port: portOf(url) });
      return await secured(socket, hostOf(url), this.#trust.tls, this.#trust.context);
    } catch (error) {
      socket.destroy();
      throw error;
    }
  }
}

export function secureContextOf({ ca, cert, key }: TlsOptions): SecureContext {
  // As in the client library, an intermediate is trusted without its root.
  const allowPartialTrustChain = ca !== undefined;
  return createSecureContext({ ca, cert, key, allowPartialTrustChain, minVersion: 'TLSv1.2' });
}

export function secured(
  plain: Socket,
  host: string,
  tls: TlsOptions,
  secureContext: SecureContext,
): Promise<Socket> {
  const servername = serverNameOf(tls.servername ?? host);
  return new Promise((resolve, reject) => {
    // Without a server name the certificate must cover `host`, which is an IP address.
    const socket = connectTls({ socket: plain, host, servername, secureContext, rejectUnauthorized: true });
    socket.on('error', reject);
    socket.once('close', () => reject(new Error('the connection was closed during the TLS handshake')));
    socket.once('secureConnect', () => resolve(socket));
  });
}
