// The listening TCP and Unix sockets of a Listener. A node that restarts inside its process keeps them open, so
// that health checks and clients wait for the next Listener instead of being refused.
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import type { Address } from '../text/units.ts';
import { listenOn } from './any-address.ts';
import { listenUnix } from './unix-socket.ts';

/** Connections that wait to be accepted; the kernel may allow fewer. */
const BACKLOG = 4096;
/** Accepted connections that wait for the next Listener. Further ones are closed. */
const WAITING_MAX = 128;

interface Acceptor {
  accept(socket: Socket, isUnix: boolean): void;
  acceptFailed(error: Error): void;
}

export class MainPort {
  readonly #tcp = this.#createServer(false);
  #unix: Server | null = null;
  readonly #waiting: { readonly socket: Socket; readonly isUnix: boolean }[] = [];
  readonly #keepOpenUntil: AbortSignal | null;
  #acceptor: Acceptor | null = null;
  #bound: Address | null = null;

  /** @param keepOpenUntil the port stays open without an acceptor until this signal is aborted */
  constructor(keepOpenUntil: AbortSignal | null = null) {
    this.#keepOpenUntil = keepOpenUntil;
    keepOpenUntil?.addEventListener('abort', () => this.#closeIfUnused());
  }

  /** Opens the sockets unless they are still open, and resolves with the bound TCP address. */
  async attach(address: Address, unixSocket: string | null, acceptor: Acceptor): Promise<Address> {
    const bound = this.#bound ?? (await this.#open(address, unixSocket));
    this.#bound = bound;
    this.#acceptor = acceptor;
    for (const { socket, isUnix } of this.#waiting.splice(0)) {
      if (!socket.destroyed) acceptor.accept(socket, isUnix);
    }
    return bound;
  }

  /** Stops passing connections to the acceptor, and closes the port unless it is kept open. */
  detach(): void {
    this.#acceptor = null;
    this.#closeIfUnused();
  }

  async #open({ host, port }: Address, unixSocket: string | null): Promise<Address> {
    const boundHost = await listenOn(host, (one) => this.#listen(one, port));
    if (unixSocket !== null) {
      this.#unix = this.#createServer(true);
      await listenUnix(this.#unix, unixSocket).catch((error: unknown) => {
        this.#close();
        throw error;
      });
    }
    return { host: boundHost, port: (this.#tcp.address() as AddressInfo).port };
  }

  #closeIfUnused(): void {
    const isKeptOpen = this.#keepOpenUntil?.aborted === false;
    if (this.#bound !== null && this.#acceptor === null && !isKeptOpen) this.#close();
  }

  #close(): void {
    this.#bound = null;
    this.#tcp.close();
    this.#unix?.close();
    for (const { socket } of this.#waiting.splice(0)) socket.destroy();
  }

  #createServer(isUnix: boolean): Server {
    const server = createServer({ allowHalfOpen: true, noDelay: !isUnix }, (socket) => {
      if (this.#acceptor !== null) this.#acceptor.accept(socket, isUnix);
      else if (this.#waiting.length >= WAITING_MAX) socket.destroy();
      else this.#waiting.push({ socket: socket.on('error', () => {}), isUnix });
    });
    return server.on('error', (error) => this.#acceptor?.acceptFailed(error));
  }

  #listen(host: string, port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#tcp.once('error', reject);
      this.#tcp.listen({ host, port, backlog: BACKLOG }, () => {
        this.#tcp.removeListener('error', reject);
        resolve();
      });
    });
  }
}
