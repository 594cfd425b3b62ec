// Decides from a connection's addresses how its client can reach this node, and whether it can reach the others.
import { type Address, isLoopback, parseAddress } from '../../text/units.ts';
import type { KafkaEntry } from './caller.ts';

export interface NodeAddresses {
  readonly listen: Address;
  readonly kafkaAdvertise: Address | null;
  /** The host that a cluster node with `--kafka-brokers cluster` registers, and otherwise null. */
  readonly brokerHost: string | null;
}

export interface ConnectionAddresses {
  /** On a Unix socket, these are '' and null. */
  readonly peer: string;
  readonly dialedAddress: Address | null;
}

export function addressingOf(
  { listen, kafkaAdvertise, brokerHost }: NodeAddresses,
  { peer, dialedAddress }: ConnectionAddresses,
): Pick<KafkaEntry, 'broker' | 'mayReachCluster'> {
  const broker = kafkaAdvertise ?? dialedAddress ?? listen;
  if (brokerHost === null || dialedAddress === null) return { broker, mayReachCluster: false };
  // The ports are not compared, because a proxy may have changed them.
  if (isRemote(peer) || canonicalHost(dialedAddress.host) === canonicalHost(brokerHost))
    return { broker, mayReachCluster: true };
  // A sidecar's client may have neither a route nor credentials for any advertised address.
  return { broker: dialedAddress, mayReachCluster: false };
}

export function isRemote(peer: string): boolean {
  return peer !== '' && !isLoopback(parseAddress(peer).host);
}

function canonicalHost(host: string): string {
  return host === '127.0.0.1' || host === '::1' ? 'localhost' : host.toLowerCase();
}
