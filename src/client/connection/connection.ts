// A socket and its machine: moves bytes both ways, with one vectored write per turn. What becomes of a client when a
// connection ends is decided in link.ts.
import type { Socket } from 'node:net';
import type { GoAway } from '../../wire/error-body.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import { openSocket } from './address.ts';
import type { Target } from './address.ts';
import { LocalCode, LocalError } from '../errors.ts';
import { ClientMachine } from './machine.ts';
import type { MachineConfig } from './machine.ts';
import type { ServerInfo, TlsOptions } from '../types.ts';
import { clearTimeout, performance, setImmediate, setTimeout } from '../timers.ts';

/** Time for a socket to finish after a GOAWAY or an error. */
const LINGER_MS = 2_000;

export interface ConnectionEvents {
  ready(connection: Connection, server: ServerInfo): void;
  draining(connection: Connection, reason: GoAway): void;
  refused(connection: Connection, status: number, error: () => ProtocolError): void;
  /** Called once; `wasReady` tells a lost connection from a failed attempt. */
  ended(connection: Connection, error: ProtocolError, wasReady: boolean): void;
}

export class Connection {
  readonly machine: ClientMachine;
  readonly #socket: Socket;
  readonly #events: ConnectionEvents;
  #wasReady = false;
  #isConnected = false;
  #isFlushScheduled = false;
  #closing: NodeJS.Timeout | null = null;
  #onClosed: (() => void) | null = null;

  constructor(target: Target, tls: TlsOptions | undefined, config: MachineConfig, events: ConnectionEvents) {
    this.#events = events;
    this.machine = new ClientMachine(
      config,
      {
        outputReady: () => this.#scheduleFlush(),
        ready: (server) => {
          this.#wasReady = true;
          events.ready(this, server);
        },
        draining: (reason) => events.draining(this, reason),
        refused: (status, error) => events.refused(this, status, error),
        ended: (error) => this.#machineEnded(error),
      },
      performance.now(),
    );
    this.#socket = openSocket(target, tls, () => {
      this.#isConnected = true;
      this.#flush();
    });
    this.#listen();
  }

  unref(): void {
    this.#socket.unref();
  }

  /** To be called about once a second. */
  tick(): void {
    this.machine.tick(performance.now());
  }

  /** Writes now what would be written at the end of the turn. */
  flush(): void {
    if (this.#isConnected) this.#flush();
  }

  /** Sends GOAWAY and resolves when the connection has ended, after two seconds at the latest. */
  leave(): Promise<void> {
    if (this.#socket.destroyed) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onClosed = resolve;
      if (!this.#isConnected || this.machine.phase === 'preface') {
        this.#socket.destroy();
        return;
      }
      this.machine.leave();
      this.#closing ??= setTimeout(() => this.#socket.destroy(), LINGER_MS);
    });
  }

  /** Ends at once; the outcome of unanswered requests is unknown. */
  destroy(error: ProtocolError): void {
    this.machine.end(error);
    this.#socket.destroy();
  }

  #listen(): void {
    const { machine } = this, socket = this.#socket;
    let cause: Error | null = null;
    socket.on('data', (chunk: Buffer) => machine.receive(chunk, performance.now()));
    socket.on('error', (error) => (cause = error));
    socket.on('close', () => {
      if (this.#closing !== null) clearTimeout(this.#closing);
      const code = this.#isConnected ? LocalCode.CONNECTION_LOST : LocalCode.CONNECT_FAILED;
      const closed = 'the server closed the connection';
      const message = messageOf(cause) || (this.#wasReady ? closed : `${closed} before it was ready`);
      machine.end(new LocalError(code, message, this.#isConnected ? 'unknown' : 'none', cause === null ? undefined : brief(cause, message)));
      this.#onClosed?.();
    });
  }

  #machineEnded(error: ProtocolError): void {
    this.#socket.end();
    this.#closing ??= setTimeout(() => this.#socket.destroy(), LINGER_MS);
    this.#closing.unref();
    this.#events.ended(this, error, this.#wasReady);
  }

  /** Once per turn, so that all requests of a turn share one write. */
  #scheduleFlush(): void {
    if (this.#isFlushScheduled || !this.#isConnected) return;
    this.#isFlushScheduled = true;
    setImmediate(() => {
      this.#isFlushScheduled = false;
      this.#flush();
    });
  }

  #flush(): void {
    const { machine } = this, socket = this.#socket;
    if (machine.output.size === 0 || socket.destroyed || machine.phase === 'ended') return;
    const chunks = machine.output.take();
    if (chunks.length > 1) socket.cork();
    for (const chunk of chunks) socket.write(chunk);
    if (chunks.length > 1) socket.uncork();
  }
}

/** A host name with several addresses fails with one error per address and an empty message of its own. */
function messageOf(cause: Error | null): string {
  if (cause === null || cause.message !== '') return cause?.message ?? '';
  const { errors } = cause as Partial<AggregateError>;
  return Array.isArray(errors) ? errors.map((error: Error) => error.message).join(', ') : '';
}

/** A short copy of a socket's error, because an uncaught error is printed with all its causes. */
function brief(cause: NodeJS.ErrnoException, message: string): Error {
  const error: NodeJS.ErrnoException = new Error(message);
  error.stack = `${cause.name}: ${message}`;
  if (cause.code !== undefined) error.code = cause.code;
  return error;
}
