// Addresses that a node is given and that look right, but at which no other host can reach it.
import { isIP } from 'node:net';
import { type Address, formatAddress, isLoopback } from '../text/units.ts';
import { fixedAddresses } from './hosts-file.ts';

export interface OwnAddresses {
  readonly listen: Address;
  readonly advertise: Address | null;
}

/** What is wrong with them, for people; '' = nothing is known. */
export function addressWarning({ listen, advertise }: OwnAddresses): string {
  if (advertise?.host === '0.0.0.0' || advertise?.host === '::') {
    return `--advertise ${formatAddress(advertise)} leads each host to itself: give this host's name`;
  }
  const { host, port } = listen;
  if (isIP(host) !== 0 || isLoopback(host)) return '';
  // Debian and Ubuntu enter a host's own name as 127.0.1.1. The port is opened at the first address only.
  const [first] = fixedAddresses(host);
  if (first === undefined || !isLoopback(first)) return '';
  return (
    `/etc/hosts gives ${host} the loopback address ${first}, so no other host reaches this node: ` +
    `use --listen 0.0.0.0:${port} --advertise ${formatAddress(advertise ?? listen)}`
  );
}
