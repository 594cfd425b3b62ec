// A connection that the clients of all three systems share, so that none of them has an advantage in it.
import { connect } from 'node:net';

export const VALUE = 'v'.repeat(100);

/**
 * `parse(buffer, at)` handles the message at `at` and returns its end, or -1 if it is incomplete.
 * What is sent in one tick leaves in one write.
 */
export function openLine(port, parse) {
  return lineOn(dial(port), parse);
}

export function dial(port) {
  return connect({ port, host: '127.0.0.1', noDelay: true });
}

/** The same as `openLine`, on a socket that the caller has opened. */
export function lineOn(socket, parse) {
  let rest = null;
  socket.on('data', (chunk) => {
    const buffer = rest === null ? chunk : Buffer.concat([rest, chunk]);
    let at = 0;
    while (at < buffer.length) {
      const end = parse(buffer, at);
      if (end < 0) break;
      at = end;
    }
    rest = at === buffer.length ? null : buffer.subarray(at);
  });
  return (bytes) => {
    if (socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    socket.write(bytes);
  };
}
