// Detects --listen and --advertise addresses that look valid, but at which no other host can reach the node.
import { isIP } from 'node:net';
import { type Address, formatAddress, isLoopback } from '../text/units.ts';
import { fixedAddresses } from './hosts-file.ts';

interface OwnAddresses {
  readonly listen: Address;
  readonly advertise: Address | null;
}

/** Returns a human-readable warning about the addresses, or '' if no problem is detected. */
export function addressWarning({ listen, advertise }: OwnAddresses): string {
  if (advertise?.host === '0.0.0.0' || advertise?.host === '::') {
    return `--advertise ${formatAddress(advertise)} leads each host to itself: give this host's name`;
  }
  const { host, port } = listen;
  if (isIP(host) !== 0 || isLoopback(host)) return '';
  // Debian and Ubuntu map a host's own name to 127.0.1.1. The server binds only to the first address.
  const [first] = fixedAddresses(host);
  if (first === undefined || !isLoopback(first)) return '';
  return (
    `/etc/hosts gives ${host} the loopback address ${first}, so no other host reaches this node: ` +
    `use --listen 0.0.0.0:${port} --advertise ${formatAddress(advertise ?? listen)}`
  );
}
