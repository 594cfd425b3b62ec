// How this process reaches other nodes over real sockets: the composition of peers/ with tls/, for a running sidecar
// (sidecar.ts) and for one that still waits for its cluster (joining.ts).
import type { TlsFiles } from '../access/certificate.ts';
import type { Channel, LinkHost, PeerLink } from '../peers/link.ts';
import type { Connection } from '../tls/connection.ts';
import type { Turn } from '../tls/turn.ts';
import { parseAddress } from '../text/units.ts';
import type { Watched } from '../start/watched.ts';

/** What tells nodes of the cluster from others. */
export interface PeerTrust {
  /** Empty when there is none. */
  readonly secret: Buffer;
  /** Certificates and whose are believed; null = plaintext. They are renewed while the process runs. */
  readonly tls: Watched<TlsFiles> | null;
}

export function needsCertificate({ tls }: PeerTrust): boolean {
  return (tls?.value.trust.nodes.length ?? 0) > 0;
}

type Connected = (host: LinkHost, channel: Channel) => PeerLink;

export function dialer({ tls }: PeerTrust, turn: Turn, channelOf: (connection: Connection) => Channel) {
  return (address: string, attempt: number, connected: Connected, failed: (why: string) => void): void => {
    const files = tls?.value ?? null;
    const authorities = files?.trust.nodeAuthorities ?? [];
    const options = { address: parseAddress(address), attempt, tls: files, authorities };
    const ports = { turn, monotonicMs: () => performance.now(), closed: () => {} };
    const begin = (connection: Connection): PeerLink => connected(connection, channelOf(connection));
    void import('../tls/dial.ts').then(({ dial }) => dial(options, ports, begin, failed));
  };
}

/** What another node has proved by TLS. */
export function channelOf({ tls }: PeerTrust, connection: Connection): Channel {
  const certificate = tls?.value.trust.nodeUri(connection.shown) ?? '';
  const serial = connection.shown?.certificate.serialNumber;
  return { binding: connection.binding, certificate, serial, ownCluster: tls?.value.nodeCluster };
}
