// The network of the test build of our server: connections to other nodes can be cut, as by a cable: nobody is told,
// nothing comes through, and what was under way arrives once the cut is healed. Each node dials every other one, so a
// connection is held where it was dialed. Connections without TLS only.
import { Socket } from 'node:net';

const LOOK_MS = 20;

interface Handle {
  readStart?(): number;
  readStop(): number;
}

/** Sockets that this process has dialed → the port that they went to. */
const dialed = new Map<Socket, number>();
const held = new Set<Socket>();
let cut: readonly number[] = [];

/** `ports`: those of the nodes that are cut off now. */
export function watchCuts(ports: () => readonly number[]): void {
  const connect = Socket.prototype.connect as (this: Socket, ...args: unknown[]) => Socket;
  let timer: NodeJS.Timeout | undefined;
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
    // A single node dials nobody, and so needs no polling.
    timer ??= setInterval(look, LOOK_MS).unref();
    cut = ports();
    const { port = 0 } = [args[0]].flat()[0] as { port?: number };
    dialed.set(this, port);
    this.once('close', () => dialed.delete(this));
    // Nobody answers: the caller gives up when it likes.
    return cut.includes(port) ? this : connect.apply(this, args);
  } as typeof Socket.prototype.connect;
  const look = (): void => {
    cut = ports();
    for (const [socket, port] of dialed) {
      if (cut.includes(port) !== held.has(socket)) (held.has(socket) ? release : hold)(socket);
    }
  };
}

function handleOf(socket: Socket): Handle | null {
  return (socket as unknown as { _handle: Handle | null })._handle;
}

function hold(socket: Socket): void {
  const handle = handleOf(socket);
  if (socket.connecting || handle === null) return;
  held.add(socket);
  socket.once('close', () => held.delete(socket));
  socket.cork();
  handle.readStop();
  handle.readStart = () => 0;
  socket.end = () => socket.destroy();
}

function release(socket: Socket): void {
  held.delete(socket);
  const handle = handleOf(socket);
  if (handle === null) return;
  delete handle.readStart;
  delete (socket as Partial<Socket>).end;
  socket.uncork();
  handle.readStart!();
}
