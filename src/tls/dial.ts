// Connects to another node: finds its address, opens the socket, and TLS where nodes speak it. Who is there is
// proved over the connection, not by a name in a certificate: addresses change, nodes do not.
//
// Names are asked of the name servers at each attempt, without the thread pool that the disk needs (a resolver that
// hangs would stop the logs). What dns.lookup would do besides is done here: /etc/hosts, and the search list.
import { Resolver } from 'node:dns/promises';
import { connect as connectTcp, isIP } from 'node:net';
import type { Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { formatAddress, isLoopback, parseAddress } from '../text/units.ts';
import type { Address } from '../text/units.ts';
import { Connection } from './connection.ts';
import type { ConnectionPorts, Talker } from './connection.ts';
import { fixedAddresses, linesOf } from './hosts-file.ts';
import { ALPN_SIDELOG } from './listener.ts';
import type { TlsIdentity } from './listener.ts';

/** From the first packet to the end of the TLS handshake. */
const CONNECT_MS = 3_000;
const RESOLVE_MS = 1_000;

export interface DialOptions {
  readonly address: Address;
  /** Chooses among the addresses that a name has. */
  readonly attempt: number;
  /** This node's own certificate; null = plaintext. */
  readonly tls: TlsIdentity | null;
  /** Must have signed the other side's certificate; none = any will do, because more is proved over the connection. */
  readonly authorities: readonly string[];
}

/** Calls `connected` with the new connection, which then moves bytes for what that returns; or `failed`. */
export async function dial(options: DialOptions, ports: ConnectionPorts, connected: (connection: Connection) => Talker, failed: (why: string) => void): Promise<void> {
  const { host, port } = options.address;
  const addresses = await resolveHost(host);
  if (addresses.length === 0) return failed(`the name ${host} is not known yet`);
  const ip = addresses[options.attempt % addresses.length]!;
  let socket: Socket;
  try {
    socket = open(options, ip, port);
  } catch (error) {
    return failed((error as Error).message);
  }
  const timer = setTimeout(() => socket.destroy(new Error(`no answer within ${CONNECT_MS / 1000} s`)), CONNECT_MS);
  let why = 'the connection was closed at once';
  let isOpen = false;
  socket.on('error', (error) => (why = explain(error, host, ip)));
  socket.once('close', () => {
    clearTimeout(timer);
    if (!isOpen) failed(why);
  });
  socket.once(options.tls === null ? 'connect' : 'secureConnect', () => {
    clearTimeout(timer);
    isOpen = true;
    const connection = new Connection(socket, options.tls !== null, ports);
    connection.begin(connected(connection));
  });
}

/** The error of a socket that was to connect to `host` at `ip`, with its likely cause. */
function explain({ message, code = '' }: NodeJS.ErrnoException, host: string, ip: string): string {
  if (/^(SELF_SIGNED|DEPTH_ZERO|UNABLE_TO_|CERT_SIGNATURE)/.test(code)) {
    return `its certificate is from another authority (${message}): issue all from the same one`;
  }
  const isLocalByName = code === 'ECONNREFUSED' && isLoopback(ip) && !isLoopback(host);
  return isLocalByName ? `${message}; the name ${host} resolves to loopback here` : message;
}

function open({ tls, authorities }: DialOptions, host: string, port: number): Socket {
  if (tls === null) return connectTcp({ host, port, noDelay: true });
  const trust = authorities.length === 0 ? { rejectUnauthorized: false } : { ca: [...authorities], checkServerIdentity: () => undefined };
  const socket = connectTls({ host, port, cert: tls.cert, key: tls.key, ...trust, ALPNProtocols: [ALPN_SIDELOG], minVersion: 'TLSv1.3' });
  return socket.setNoDelay(true);
}

/** `HOST:PORT` for each address that the host's name has; as it was given while the name is not known. */
export async function resolveAddress(address: string): Promise<string[]> {
  const { host, port } = parseAddress(address);
  const found = await resolveHost(host);
  return found.length === 0 ? [address] : found.map((ip) => formatAddress({ host: ip, port }));
}

/** The addresses of a host; none when its name is not known. */
export async function resolveHost(
  host: string, newResolver = (): Resolver => new Resolver({ timeout: RESOLVE_MS, tries: 2 }),
): Promise<string[]> {
  if (isIP(host) !== 0) return [host];
  const fixed = fixedAddresses(host);
  if (fixed.length > 0) return fixed;
  const resolver = newResolver();
  for (const name of fullNames(host)) {
    const answers = await Promise.all([resolver.resolve4(name).catch(() => []), resolver.resolve6(name).catch(() => [])]);
    const found = answers.flat();
    if (found.length > 0) return found;
  }
  return [];
}

/** A short name may be meant in one of the domains of /etc/resolv.conf (resolv.conf(5)). */
function fullNames(host: string): string[] {
  if (host.endsWith('.')) return [host];
  const lines = linesOf('/etc/resolv.conf');
  const domains = lines.findLast(([key]) => key === 'search' || key === 'domain')?.slice(1) ?? [];
  const dots = Number(lines.flat().findLast((word) => word.startsWith('ndots:'))?.slice('ndots:'.length) ?? 1);
  const inDomains = domains.map((domain) => `${host}.${domain}`);
  return host.split('.').length > dots ? [host, ...inDomains] : [...inDomains, host];
}
