// HTTP proxies: which one the environment names for a target, and a tunnel through one.
//
// Invariant: no message repeats a proxy's URL, which may hold a password.
import { request } from 'node:http';
import { BlockList, isIP, type Socket } from 'node:net';
import { type Address, formatAddress, isLoopback } from '../text/units.ts';
import { percentDecoded } from './redact.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

interface ProxyVariable {
  readonly name: string;
  readonly value: string;
}

/** Parses an HTTP proxy's URL, or returns undefined. As in other tools, HOST:PORT implies `http://`. */
export function parseProxy(text: string): URL | undefined {
  const whole = text.includes('://') ? text : `http://${/:\d+\/?$/.test(text) ? text : ''}`;
  const url = URL.canParse(whole) ? new URL(whole) : undefined;
  const isProxy =
    url?.protocol === 'http:' && url.port !== '0' && url.pathname + url.search + url.hash === '/';
  return isProxy ? url : undefined;
}

/**
 * Returns the environment variable that would make other programs use a proxy for this address, or null if
 * there is none.
 */
export function proxyVariableFor(
  scheme: 'http' | 'https',
  address: Address,
  environment: Environment,
): ProxyVariable | null {
  const name = [`${scheme}_proxy`, `${scheme.toUpperCase()}_PROXY`].find((each) => environment[each]);
  if (name === undefined || isLoopback(address.host)) return null;
  const exceptions = (environment['no_proxy'] || environment['NO_PROXY'] || '').toLowerCase().split(/[\s,]+/);
  return exceptions.some((entry) => covers(entry, address)) ? null : { name, value: environment[name]! };
}

/** An entry of NO_PROXY is `*`, a domain, an address or a range, and may have a port. */
function covers(entry: string, { host, port }: Address): boolean {
  if (entry === '*') return true;
  const [, network, bits] = /^(.+)\/(\d+)$/.exec(entry) ?? [];
  if (network !== undefined) return isInRange(host, network, Number(bits));
  const withPort = isIP(entry) === 0 ? /^(.+):(\d+)$/.exec(entry) : null;
  if (withPort !== null && Number(withPort[2]) !== port) return false;
  const domain = (withPort?.[1] ?? entry).replace(/^\*?\.|^\[|[\].]$/g, '');
  const name = host.toLowerCase().replace(/\.$/, '');
  return name === domain || (isIP(name) === 0 && name.endsWith(`.${domain}`));
}

function isInRange(host: string, network: string, bits: number): boolean {
  const version = isIP(network);
  if (version === 0 || version !== isIP(host) || bits > (version === 4 ? 32 : 128)) return false;
  const family = version === 4 ? 'ipv4' : 'ipv6';
  const range = new BlockList();
  range.addSubnet(network, bits, family);
  return range.check(host, family);
}

/** The user and password of a URL as a header's value; undefined if it has neither. */
export function basicLoginOf({ username, password }: URL): string | undefined {
  const login = [username, password].map(percentDecoded).join(':');
  return login === ':' ? undefined : `Basic ${Buffer.from(login).toString('base64')}`;
}

export function proxyHeadersOf(proxy: URL): Record<string, string> {
  const login = basicLoginOf(proxy);
  return login === undefined ? {} : { 'proxy-authorization': login };
}

/** Turns a connection to `proxy` into a CONNECT tunnel to `target`. The proxy resolves the target's name. */
export function tunnel(socket: Socket, proxy: URL, target: Address): Promise<void> {
  const host = formatAddress(target);
  const headers = { host, connection: 'keep-alive', ...proxyHeadersOf(proxy) };
  return new Promise((resolve, reject) => {
    const asking = request({ createConnection: () => socket, method: 'CONNECT', path: host, headers });
    asking.on('error', reject);
    asking.on('close', () => reject(new Error('the proxy closed the connection')));
    asking.on('connect', ({ statusCode = 0 }) => {
      if (statusCode >= 200 && statusCode < 300) return resolve();
      const advice = statusCode === 407 ? ": check the user and password in the proxy's URL" : '';
      reject(new Error(`the proxy answered ${statusCode}${advice}`));
    });
    asking.end();
  });
}
