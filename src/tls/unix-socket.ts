// The Unix socket beside the port. Its clients have the identity `local`, so only its owner may connect: the
// socket has mode 0600 from its first moment, and a folder made for it has 0700. It locks nothing: whether
// another server uses the path is found out by connecting to it.
import { chmodSync, lstatSync, mkdirSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import type { Server } from 'node:net';
import { dirname } from 'node:path';

/** sun_path has 108 bytes on Linux, 104 on macOS. Node 20 silently cuts a longer path. */
const PATH_BYTES_MAX = 103;
/** Only the owner may connect: the socket is made without any other permission. */
const OWNER_ONLY_UMASK = 0o177;

/** The socket cannot be made; `message` says why, for the operator. */
export class UnixSocketError extends Error {
  override name = 'UnixSocketError';
}

/** Changes nothing. Throws UnixSocketError, or an error of the file system. */
export function checkSocketPath(path: string): void {
  if (Buffer.byteLength(path) > PATH_BYTES_MAX) {
    throw new UnixSocketError(`the path has ${Buffer.byteLength(path)} bytes; a Unix socket's has at most ${PATH_BYTES_MAX}`);
  }
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() === false) {
    throw new UnixSocketError('there is something at this path that is not a socket; it is left alone');
  }
}

/** Lets `server` listen at `path`. Rejects with UnixSocketError. `server.close()` removes the socket. */
export async function listenUnix(server: Server, path: string): Promise<void> {
  try {
    checkSocketPath(path);
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    await removeStale(path);
    await listen(server, path);
    chmodSync(path, 0o600);
  } catch (error) {
    if (error instanceof UnixSocketError) throw error;
    throw new UnixSocketError((error as Error).message, { cause: error });
  }
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    // The socket is made within this call. After a later chmod, others could have connected before it.
    const umask = process.umask(OWNER_ONLY_UMASK);
    try {
      server.listen({ path, backlog: 1024 }, () => {
        server.removeListener('error', reject);
        resolve();
      });
    } finally {
      process.umask(umask);
    }
  });
}

/** Removes a socket that nobody listens on any more. */
async function removeStale(path: string): Promise<void> {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found?.isSocket() !== true) return;
  const code = await knock(path);
  if (code === 'ECONNREFUSED') rmSync(path, { force: true });
  else if (code !== 'ENOENT') throw new UnixSocketError('another process listens there');
}

/** '' when a server answers, else the error code. EAGAIN (a full queue) and EACCES mean that there is one, too. */
function knock(path: string): Promise<string> {
  return new Promise((resolve) => {
    const probe = connect(path, () => {
      probe.destroy();
      resolve('');
    });
    probe.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? ''));
  });
}
