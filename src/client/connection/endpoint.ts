// Resolves the address and credentials of a client from its options, or from the SIDELOG_* variables that the
// CLI uses. A client that is given an address ignores all variables, because the credentials in the
// environment belong to the server that the environment names.
import type { Target } from './address.ts';
import { defaultServers, parseAddresses } from './address.ts';
import { CONNECT } from '../options.ts';
import type { TlsSource } from './tls-files.ts';
import { tlsSource } from './tls-files.ts';
import type { ConnectOptions } from '../types.ts';

export interface Endpoint {
  readonly targets: readonly Target[];
  readonly tls: TlsSource | undefined;
  readonly token: string | undefined;
}

/** @throws TypeError */
export function endpointOf({ address, tls, token }: ConnectOptions): Endpoint {
  const givenTls = tls === undefined ? undefined : tlsSource(tls === true ? {} : tls);
  if (address !== undefined) return { targets: parseAddresses(address), tls: givenTls, token };
  const { targets, isTls } = defaultServers();
  return { targets, tls: givenTls ?? tlsFromEnvironment(isTls), token: token ?? tokenFromEnvironment() };
}

function variable(name: string): string | undefined {
  return process.env[name] || undefined;
}

function tokenFromEnvironment(): string | undefined {
  const token = variable('SIDELOG_TOKEN');
  if (token !== undefined) CONNECT.token('SIDELOG_TOKEN', token);
  return token;
}

function tlsFromEnvironment(isHttps: boolean): TlsSource | undefined {
  const dir = variable('SIDELOG_TLS_DIR');
  const ca = variable('SIDELOG_TLS_CA');
  if (!isHttps && dir === undefined && ca === undefined && !isTlsTurnedOn()) return undefined;
  const cert = variable('SIDELOG_TLS_CERT');
  const key = variable('SIDELOG_TLS_KEY');
  // A certificate in the environment without its key is meant for another program.
  const identity = cert !== undefined && key !== undefined ? { cert, key } : {};
  return tlsSource({ dir, servername: variable('SIDELOG_TLS_SERVERNAME') }, { ca, ...identity });
}

function isTlsTurnedOn(): boolean {
  const value = variable('SIDELOG_TLS') ?? 'false';
  if (value === '1' || value === 'true') return true;
  if (value === '0' || value === 'false') return false;
  throw new TypeError(`SIDELOG_TLS: "${value}" is not accepted; expected true or false`);
}
