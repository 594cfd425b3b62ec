// `--private-network NAMES` changes the defaults of several settings, so that other hosts can reach the
// server under these names. It never changes a setting that the operator gave, and it never weakens TLS,
// tokens or a policy. Because the host may also have a public address, only private source addresses are accepted.
import { BlockList, isIP } from 'node:net';
import type { Logger } from '../text/logger.ts';
import type { Address } from '../text/units.ts';
import type { Settings } from './config.ts';

/** This address accepts IPv4 and IPv6, and the listener falls back to IPv4 on a kernel without IPv6. */
const ALL_INTERFACES = '::';
const HOST_NAME = /^[a-z0-9_]([a-z0-9_.-]{0,251}[a-z0-9_.])?$/i;
/** These values show that the operator took the setting for a switch. `false` must not open the port. */
const SWITCH_VALUE = /^(true|false|yes|no|on|off|\d+)$/i;

/** Ranges that the internet does not route, and that hosts and container platforms use for their networks. */
const PRIVATE_RANGES = [
  ['127.0.0.0', 8], // loopback
  ['10.0.0.0', 8], // RFC 1918
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
  ['169.254.0.0', 16], // link-local
  ['100.64.0.0', 10], // shared address space (RFC 6598), used for VPNs and pods
  ['198.18.0.0', 15], // benchmarking (RFC 2544), used for containers and pods
  ['240.0.0.0', 4], // reserved, used for pods
  ['::1', 128], // loopback
  ['fc00::', 7], // unique local (RFC 4193)
  ['fe80::', 10], // link-local
] as const;

let privateRanges: BlockList | null = null;

const familyOf = (address: string): 'ipv4' | 'ipv6' => (address.includes(':') ? 'ipv6' : 'ipv4');

/** An IPv4 address that is mapped into IPv6 counts as that IPv4 address. */
export function isPrivateAddress(address: string): boolean {
  if (privateRanges === null) {
    privateRanges = new BlockList();
    for (const [first, bits] of PRIVATE_RANGES) privateRanges.addSubnet(first, bits, familyOf(first));
  }
  const withoutZone = address.split('%', 1)[0]!;
  return isIP(withoutZone) !== 0 && privateRanges.check(withoutZone, familyOf(withoutZone));
}

/**
 * Returns a function that tells whether a connection or datagram from an IP address is accepted, and logs a refusal.
 * It keeps no state per address, and the logger limits the rate of repeated events.
 */
export function sourceFilter(
  { privateNetwork }: Pick<Settings, 'privateNetwork'>,
  logger: Logger,
): (address: string) => boolean {
  if (privateNetwork.length === 0) return () => true;
  return (address) => {
    if (isPrivateAddress(address)) return true;
    // A connection that was reset before it was accepted has no address.
    if (address !== '')
      logger.log('warn', 'public address refused', { from: address.replace(/^::ffff:/, '') });
    return false;
  };
}

/** Returns the first of `names` that is neither a host name nor an IP address, or null. */
export function invalidServiceName(names: readonly string[]): string | null {
  const isValid = (name: string): boolean =>
    isIP(name) !== 0 || (HOST_NAME.test(name) && !SWITCH_VALUE.test(name));
  return names.find((name) => !isValid(name)) ?? null;
}

/** Returns `settings` with the defaults of a private network. `isGiven` tells what the operator has set. */
export function withPrivateNetwork(settings: Settings, isGiven: (key: keyof Settings) => boolean): Settings {
  const [name] = settings.privateNetwork;
  if (name === undefined) return settings;
  const orDefault = <Key extends keyof Settings>(key: Key, value: Settings[Key]): Settings[Key] =>
    isGiven(key) ? settings[key] : value;
  const { tlsCert, tlsDir, clientCa, tokens, policy, noLocalIdentity, join, noReplicas } = settings;
  const authenticates = tlsDir !== null || clientCa !== null || tokens !== null || noLocalIdentity;
  const listen: Address = orDefault('listen', { host: ALL_INTERFACES, port: settings.listen.port });
  const allowPlaintext = orDefault('allowPlaintext', tlsCert === null && tlsDir === null);
  const allowAnonymous = orDefault('allowAnonymous', !authenticates);
  const isUnrestricted = allowPlaintext && allowAnonymous && !authenticates && policy === null;
  return {
    ...settings,
    listen,
    allowPlaintext,
    allowAnonymous,
    httpOpen: orDefault('httpOpen', isUnrestricted),
    httpHost: [...settings.httpHost, ...settings.privateNetwork],
    advertise: orDefault('advertise', listen.port === 0 ? null : { host: name, port: listen.port }),
    // A node with --join must wait for its cluster. If it bootstrapped, there would be two clusters.
    bootstrapExpect: orDefault('bootstrapExpect', join.length > 0 || noReplicas ? null : 1),
  };
}
