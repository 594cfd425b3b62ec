// Builds the list of a node's connections from its open sockets.
import type { Socket } from 'node:net';
import { printable } from '../../text/printable.ts';
import { peerOf } from '../../tls/connection.ts';
import { isTls } from '../../tls/node-tls.ts';
import {
  CLIENT_NAME_LENGTH_MAX,
  type ClientSummary,
  type ConnectionProtocol,
} from '../../wire/session/client-summary.ts';

export interface OpenConnection {
  readonly socket: Socket;
  readonly ageMs: number;
  readonly protocol: ConnectionProtocol;
  /** Called only for the listed connections, because it may verify a token or a certificate. */
  client(): Omit<ClientSummary, 'protocol'>;
}

export interface NodeConnections {
  readonly node: string;
  readonly open: readonly OpenConnection[];
}

export interface ConnectionRow {
  readonly address: string | null;
  readonly identity: string | null;
  readonly client: string | null;
  readonly protocol: ConnectionProtocol;
  readonly tls: boolean;
  readonly ageMs: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

export interface ConnectionList {
  readonly node: string;
  /** The number of matching connections, including those beyond the limit. */
  readonly total: number;
  readonly connections: readonly ConnectionRow[];
}

/** Lists the `limit` connections with the most traffic. */
export function listConnections(
  { node, open }: NodeConnections,
  protocol: ConnectionProtocol | undefined,
  limit: number,
): ConnectionList {
  const matching = open
    .filter((one) => !one.socket.destroyed && (protocol === undefined || one.protocol === protocol))
    .map((one) => ({ one, bytes: one.socket.bytesRead + one.socket.bytesWritten }))
    .sort((a, b) => b.bytes - a.bytes);
  return { node, total: matching.length, connections: matching.slice(0, limit).map(({ one }) => rowOf(one)) };
}

function rowOf({ socket, ageMs, protocol, client }: OpenConnection): ConnectionRow {
  const { identity, name } = client();
  return {
    address: peerOf(socket) || null,
    identity,
    // JSON escapes only some of the characters that a terminal interprets.
    client: printable(name.slice(0, CLIENT_NAME_LENGTH_MAX)).toWellFormed() || null,
    protocol,
    tls: isTls(socket),
    ageMs: Math.round(ageMs),
    receivedBytes: socket.bytesRead,
    sentBytes: socket.bytesWritten,
  };
}
