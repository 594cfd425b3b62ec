import type { Socket } from 'node:net';

/**
 * Resets a TCP connection, or closes it if its FIN is still being sent. In that state, Node's `resetAndDestroy` fails
 * with EINVAL and never closes the socket, and the process then loops forever when it exits.
 */
export function resetSocket(socket: Socket): void {
  if (socket.writableEnded && !socket.writableFinished) socket.destroy();
  else socket.resetAndDestroy();
}
