// Opens and keeps one connection to each broker that a forward uses.
//
// Invariants: the rules for plaintext and certificates apply to advertised addresses as to configured ones. A request
// starts only on a connection that has the current secrets, and is younger than its maximum age and its SASL session.
import type { Socket } from 'node:net';
import type { SecureContext } from 'node:tls';
import type { TlsOptions } from '../../../../client/types.ts';
import { connectToAny, lookUp, rotated } from '../../../../outbound/dial.ts';
import { CONNECTION_AGE_MS_MAX, secureContextOf, secured } from '../../../../outbound/http-connections.ts';
import { explain } from '../../../../outbound/http-exchange.ts';
import { type Address, exactDuration, formatAddress, isLoopback } from '../../../../text/units.ts';
import { BrokerConnection } from './connection.ts';
import { authenticate, type SaslLogin } from './sasl.ts';

/** The first limit for opening a connection. It doubles each time it is exceeded, up to the forward's timeout. */
const CONNECT_MS = 5_000;
/** A connection is replaced after this share of its SASL session. */
const SESSION_SHARE = 0.7;
const IS_RUNNING = '; check the address, and that the broker is running';
const NEEDS_SASL = "; if it requires SASL, set the forward's saslMechanism, saslUser and saslPasswordFile";
const NEEDS_TLS =
  "; if it requires TLS or a client certificate, check the forward's tlsCa, tlsCert and tlsKey";
const HAS_NO_TLS = "; if the broker has no TLS, set the forward's allowPlaintext, and no TLS settings";

export interface BrokerRoute {
  readonly timeoutMs: number;
  readonly allowsPlaintext: boolean;
  /** Null without TLS. Returns the same object while the files are unchanged, and throws while they are invalid. */
  readonly tls: (() => TlsOptions) | null;
  /** Like `tls`, for SASL. */
  readonly login: (() => SaslLogin) | null;
}

interface Secrets {
  readonly tls: TlsOptions | undefined;
  readonly login: SaslLogin | undefined;
}

interface OpenConnection extends Secrets {
  readonly connection: BrokerConnection;
  readonly untilMs: number;
}

export class Brokers {
  readonly #route: BrokerRoute;
  readonly #open = new Map<string, OpenConnection>();
  readonly #opening = new Map<string, Promise<BrokerConnection>>();
  /** Ends the connections that are being opened. */
  readonly #attempts = new Set<AbortController>();
  #trust: { readonly tls: TlsOptions; readonly context: SecureContext } | null = null;
  #connectMs = CONNECT_MS;
  #turn = 0;
  #isClosed = false;

  constructor(route: BrokerRoute) {
    this.#route = route;
  }

  /** Resolves with an authenticated connection. */
  async connect(address: Address): Promise<BrokerConnection> {
    if (this.#isClosed) throw stopping();
    const secrets = { tls: this.#route.tls?.(), login: this.#route.login?.() };
    this.#closeOutdated(secrets);
    const key = formatAddress(address);
    const known = this.#open.get(key)?.connection ?? this.#opening.get(key);
    if (known !== undefined) return known;
    const opening = this.#dial(address, secrets).finally(() => this.#opening.delete(key));
    this.#opening.set(key, opening);
    return opening;
  }

  close(): void {
    this.#isClosed = true;
    for (const attempt of this.#attempts) attempt.abort(stopping());
    for (const { connection } of this.#open.values()) connection.close(stopping());
  }

  #closeOutdated({ tls, login }: Secrets): void {
    for (const [key, open] of this.#open) {
      const { connection } = open;
      const isOutdated = open.tls !== tls || open.login !== login || performance.now() >= open.untilMs;
      if (isOutdated && connection.isIdle) connection.close(new Error('the connection was renewed'));
      if (connection.failure !== null) this.#open.delete(key);
    }
  }

  async #dial(address: Address, secrets: Secrets): Promise<BrokerConnection> {
    const { timeoutMs, allowsPlaintext } = this.#route;
    if (secrets.tls === undefined && !allowsPlaintext && !isLoopback(address.host))
      throw new Error(
        "records would go to another host unencrypted; set the forward's tlsCa, or allowPlaintext",
      );
    const limitMs = Math.min(timeoutMs, this.#connectMs);
    const attempt = new AbortController();
    const timer = setTimeout(() => {
      this.#connectMs = Math.min(timeoutMs, 2 * limitMs);
      attempt.abort(new Error(`no connection within ${exactDuration(limitMs)}${IS_RUNNING}`));
    }, limitMs);
    this.#attempts.add(attempt);
    try {
      const connection = new BrokerConnection(
        await this.#socketTo(address, secrets.tls, attempt.signal),
        timeoutMs,
      );
      const lifetimeMs = await handshake(connection, secrets);
      const untilMs = performance.now() + Math.min(CONNECTION_AGE_MS_MAX, SESSION_SHARE * lifetimeMs);
      this.#open.set(formatAddress(address), { ...secrets, connection, untilMs });
      return connection;
    } catch (error) {
      attempt.abort(error);
      throw new Error(explain(attempt.signal.reason));
    } finally {
      clearTimeout(timer);
      this.#attempts.delete(attempt);
    }
  }

  async #socketTo(
    { host, port }: Address,
    tls: TlsOptions | undefined,
    signal: AbortSignal,
  ): Promise<Socket> {
    const socket = await lookUp(host)
      .then((addresses) => connectToAny(rotated(addresses, this.#turn++), port, signal))
      .catch((error: Error) => Promise.reject(new Error(`${explain(error)}${IS_RUNNING}`)));
    signal.addEventListener('abort', () => socket.destroy());
    if (tls === undefined) return socket;
    if (tls !== this.#trust?.tls) this.#trust = { tls, context: secureContextOf(tls) };
    return secured(socket, host, tls, this.#trust.context).catch((error: NodeJS.ErrnoException) => {
      const wasClosed = error.code === undefined || error.code === 'ECONNRESET';
      throw wasClosed ? new Error(`the connection was closed during the TLS handshake${HAS_NO_TLS}`) : error;
    });
  }
}

/** Resolves with the lifetime of the session in ms. */
async function handshake(connection: BrokerConnection, { login }: Secrets): Promise<number> {
  connection.closeAdvice = NEEDS_TLS;
  await connection.negotiate();
  connection.closeAdvice = login === undefined ? NEEDS_SASL : '';
  return login === undefined ? Infinity : authenticate(connection, login);
}

function stopping(): Error {
  return new Error('this node is stopping');
}
