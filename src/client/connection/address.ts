// Where to connect: parses an address and opens a socket to it (TCP, TLS, Unix socket).
import { connect as connectTcp, isIP } from 'node:net';
import type { Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { withErrorLabel } from '../../wire/errors.ts';
import { serverAddress } from './server-address.ts';
import type { TlsOptions } from '../types.ts';
import { queueMicrotask } from '../timers.ts';

const ALPN_NAME = 'sidelog/1';

export type Target =
  | { readonly kind: 'unix'; readonly path: string }
  | { readonly kind: 'tcp'; readonly host: string; readonly port: number }
  /** A server in this process. `path` names it in messages. */
  | { readonly kind: 'memory'; readonly path: string; open(): Socket };

/** Where a server listens by default. */
const ADDRESS_DEFAULT = '127.0.0.1:8400';

/** A client that ignored the variable would send its records to the default address. */
export const FROM_VARIABLE_REMOVED = 'SIDELOG_FROM is no longer supported; rename it to SIDELOG_TO';

const ADDRESS_FORMS = 'HOST:PORT, [IPV6]:PORT, unix:PATH or /PATH';
const SERVER_FORMS =
  'HOST:PORT, HOST, PORT, [IPV6]:PORT, unix:PATH, /PATH or a URL such as https://HOST:PORT';

/**
 * The servers of a client that was given none: those of SIDELOG_TO, in every form that the command line
 * takes, else 127.0.0.1:8400. @throws TypeError
 */
export function defaultServers(): { targets: Target[]; isTls: boolean } {
  if (process.env['SIDELOG_FROM']) throw new TypeError(FROM_VARIABLE_REMOVED);
  return withErrorLabel(TypeError, 'SIDELOG_TO', () => parseServers(process.env['SIDELOG_TO'] || ADDRESS_DEFAULT));
}

/** Servers as people name them, with commas between. `isTls`: one is an https URL. @throws TypeError */
export function parseServers(text: string): { targets: Target[]; isTls: boolean } {
  const servers = text.split(',').map((one) => serverAddress(one.trim()));
  const addresses = servers.map(({ address }) => address);
  return { targets: parseAddresses(addresses, SERVER_FORMS), isTls: servers.some(({ isTls }) => isTls) };
}

/** Each address once, in their order: of a list, or of a text with commas between them. @throws TypeError */
export function parseAddresses(
  given: string | readonly string[] | undefined,
  forms = ADDRESS_FORMS,
): Target[] {
  if (given === undefined) return defaultServers().targets;
  // A path may have a comma in it, so the elements of a list are taken as they are.
  const texts = typeof given === 'string' ? given.split(',').map((text) => text.trim()) : given;
  const all = texts.map((text) => parseAddress(text, forms));
  const targets = new Map(all.map((target) => [addressOf(target), target]));
  return [...targets.values()];
}

/** @throws TypeError for any other form. */
export function parseAddress(address: string, forms = ADDRESS_FORMS): Target {
  if (address.startsWith('unix:') && address.length > 5) return { kind: 'unix', path: address.slice(5) };
  if (address.startsWith('/')) return { kind: 'unix', path: address };
  const match = /^(?:\[([0-9A-Fa-f:.]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(address);
  const port = Number(match?.[3]);
  if (match === null || port < 1 || port > 65_535) {
    throw new TypeError(`address "${address}" is not accepted; expected ${forms}`);
  }
  return { kind: 'tcp', host: match[1] ?? match[2]!, port };
}

/** The address as parseAddress takes it. */
export function addressOf(target: Target): string {
  if (target.kind === 'memory') return target.path;
  if (target.kind === 'unix') return `unix:${target.path}`;
  return `${target.host.includes(':') ? `[${target.host}]` : target.host}:${target.port}`;
}

/** True where plaintext cannot be read by others: a token may be sent there without TLS. */
export function isLocal(target: Target): boolean {
  if (target.kind !== 'tcp') return true;
  const host = target.host.toLowerCase().replace(/^::ffff:/, '');
  return host === 'localhost' || host === '::1' || (isIP(host) === 4 && host.startsWith('127.'));
}

/** Opens a socket. `connected` is called when it can be written to: after the TLS handshake, if there is one. */
export function openSocket(target: Target, tls: TlsOptions | undefined, connected: () => void): Socket {
  if (target.kind === 'memory') {
    queueMicrotask(connected);
    return target.open();
  }
  if (tls === undefined) {
    const socket =
      target.kind === 'unix'
        ? connectTcp({ path: target.path })
        : connectTcp({ host: target.host, port: target.port, noDelay: true });
    socket.once('connect', connected);
    return socket;
  }
  const where = target.kind === 'unix' ? { path: target.path } : { host: target.host, port: target.port };
  // The certificate is checked against an IP address too, but it must not be sent as a server name (RFC 6066 §3).
  const name = tls.servername ?? (target.kind === 'tcp' && isIP(target.host) === 0 ? target.host : undefined);
  const socket = connectTls({
    ...where,
    ca: tls.ca,
    // An intermediate is trusted without its root, as cert-manager may write it.
    allowPartialTrustChain: tls.ca !== undefined,
    cert: tls.cert,
    key: tls.key,
    ...(name === undefined ? {} : { servername: name }),
    ALPNProtocols: [ALPN_NAME],
    minVersion: 'TLSv1.2',
    rejectUnauthorized: true,
  });
  socket.setNoDelay(true);
  socket.once('secureConnect', connected);
  return socket;
}
