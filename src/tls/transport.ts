// How a client is connected. The listener records this when it accepts a connection, because a socket cannot tell
// later: a TCP socket that its peer has reset has no remote address, just like a Unix socket.
import type { Socket } from 'node:net';
import { isLoopback } from '../text/units.ts';
import { isTls } from './node-tls.ts';

export interface Transport {
  readonly encrypted: boolean;
  /** Loopback address or Unix socket. */
  readonly local: boolean;
  /** The Unix socket, which only the server's user can open. */
  readonly unix?: boolean;
}

const transports = new WeakMap<Socket, Transport>();

export function recordTransport(socket: Socket, transport: Transport): void {
  transports.set(socket, transport);
}

/** A socket that the listener has not recorded counts as TCP. */
export function transportOf(socket: Socket): Transport {
  return (
    transports.get(socket) ?? {
      encrypted: isTls(socket),
      local: isLoopback(socket.remoteAddress ?? ''),
    }
  );
}
