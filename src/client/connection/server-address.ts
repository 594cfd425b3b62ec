// Parses a server address as users write it: a host, a port, HOST:PORT, a socket, or a URL copied from a
// browser.
import { isIPv6 } from 'node:net';

const DEFAULT_PORT = 8400;
const LOOPBACK = '127.0.0.1';
const PORT_OF_SCHEME: ReadonlyMap<string, number> = new Map([
  ['sidelog', DEFAULT_PORT],
  ['http', 80],
  ['https', 443],
]);
const URL_PARTS = /^([a-z][a-z0-9+.-]*):\/\/([^/?#]*)([^?#]*)/i;
const HOST = /^([\w.-]+|\[[\da-f:.]+\])$/i;

export interface ServerAddress {
  /** HOST:PORT, [IPV6]:PORT or a socket. Unrecognized text is returned unchanged for the caller to reject. */
  readonly address: string;
  /** True for an https URL. */
  readonly isTls: boolean;
}

/** Throws TypeError for a URL that cannot name a server. */
export function serverAddress(text: string): ServerAddress {
  const url = URL_PARTS.exec(text);
  if (url === null) return { address: withPort(text, DEFAULT_PORT), isTls: false };
  const scheme = url[1]!.toLowerCase();
  const authority = url[2]!;
  const path = url[3]!;
  if (scheme === 'unix') return { address: `unix:${authority}${path}`, isTls: false };
  // Check this first, because the other error messages quote the URL and would expose the password.
  if (text.includes('@')) throw new TypeError('a URL with a user or password is not accepted; use --token');
  const port = PORT_OF_SCHEME.get(scheme);
  if (port === undefined) {
    throw new TypeError(`${scheme}:// is not accepted; expected sidelog://, http:// or https://`);
  }
  if (authority === '') throw new TypeError(`"${text}" names no host`);
  if (path.length > 1) {
    throw new TypeError(`"${text}" has a path; give only the server, as in ${scheme}://${authority}`);
  }
  return { address: withPort(authority, port), isTls: scheme === 'https' };
}

function withPort(text: string, port: number): string {
  if (/^:?\d+$/.test(text)) return `${LOOPBACK}:${text.replace(':', '')}`;
  if (isIPv6(text)) return `[${text}]:${port}`;
  return HOST.test(text) ? `${text}:${port}` : text;
}
