// One connection: moves bytes between a socket and its session, which decides everything about the protocol, or
// what took the Session's place. There is one socket write per turn, and one outstanding at a time, so that a slow
// reader holds back only its own output.
import type { Socket } from 'node:net';
import { formatAddress } from '../text/units.ts';
import type { Address } from '../text/units.ts';
import type { ErrorCode } from '../wire/errors.ts';
import { PREFACE_SIZE } from '../wire/limits.ts';
import type { ClientSummary } from '../wire/session/client-summary.ts';
import type { ConnectedSession, Identity, SessionHost } from '../wire/session/ports.ts';
import { Habit } from './gather-rule.ts';
import { isTls } from './node-tls.ts';
import { shownBy } from './shown.ts';
import type { Shown } from './shown.ts';
import { type SendingSocket, SHUTDOWN_STALL_MS, SocketOutput, StallTimer } from './stall-timer.ts';
import type { Turn } from './turn.ts';

/** Bytes per write to the socket. TLS encrypts on the main thread, so it writes less per turn. */
const PLAIN_WRITE_SIZE_MAX = 1024 * 1024;
const TLS_WRITE_SIZE_MAX = 256 * 1024;

/** After a pause of the node, a client is read up to this size, and then the others get a turn. */
const RESUME_SHARE_SIZE = 256 * 1024;

/** After a chunk of this size, more input is probably waiting in the kernel. */
const LARGE_CHUNK_SIZE = 16 * 1024;

/** A paused socket continues to read until its own buffer is full. Only the private handle stops at once, as in node:http. */
type ReadingSocket = Socket & SendingSocket & { readonly _handle?: { readonly reading?: boolean; readStart(): void; readStop(): void } | null };

/** RFC 9266: what both ends of a TLS connection can derive, and nobody else. */
const BINDING_LABEL = 'EXPORTER-Channel-Binding';
const BINDING_SIZE = 32;

export interface ConnectionPorts {
  readonly turn: Turn;
  monotonicMs(): number;
  /** Whether a paused connection leaves further input in the kernel, to save memory. */
  readonly savesMemory?: boolean | undefined;
  /** The socket is gone, or the connection was handed over. */
  closed(connection: Connection): void;
}

/** What a connection moves bytes for. */
export type Talker = Pick<ConnectedSession, 'receive' | 'peerEnded' | 'peerClosed' | 'turnEnd' | 'takeOutput' | 'written' | 'outputBytes' | 'summary'>;

/** What a connection needs of a client's session, whichever protocol it speaks. */
export type ClientSession = Talker & Pick<ConnectedSession, 'identity' | 'dueMs' | 'tick' | 'goAway'>;

/** The address at the other end; '' for a Unix socket. */
export function peerOf({ remoteAddress, remotePort }: Socket): string {
  return remoteAddress === undefined || remotePort === undefined ? '' : formatAddress({ host: remoteAddress, port: remotePort });
}

/**
 * Stops or resumes reading from all clients. They resume in the order of the set, and the first few may fill the node's
 * buffer again, so a pause puts those first that have been read least since the previous one.
 */
export function setAllPaused(connections: Set<Connection>, paused: boolean): void {
  const ordered = [...connections];
  if (paused) ordered.sort((a, b) => a.bytesSinceResume - b.bytesSinceResume);
  for (const connection of ordered) {
    if (paused && connections.delete(connection)) connections.add(connection);
    if (!paused) connection.bytesSinceResume = 0;
    connection.setNodePaused(paused);
  }
}

export class Connection implements SessionHost {
  /** When the connection was established, in monotonic time. */
  readonly openedMs: number;
  /** The bytes received since the node's last pause ended. The first value is beyond the share, because there was no pause. */
  bytesSinceResume = RESUME_SHARE_SIZE;
  readonly #socket: ReadingSocket;
  readonly #ports: ConnectionPorts;
  readonly #writeSizeMax: number;
  readonly #habit = new Habit();
  #talker: Talker | null = null;
  /** The talker, while that is a client's session. */
  #session: ClientSession | null = null;
  #flushScheduled = false;
  #writing = false;
  /** The session wants no input, or the node wants none from any client. */
  #sessionPaused = false;
  #nodePaused = false;
  /** Whether the listener is accepting waiting connections first (accept-pace.ts). */
  #isSuspended = false;
  #isHandleStopped = false;
  #lastChunkSize = 0;
  #finishing = false;
  #finSent = false;
  #writingBytes = 0;
  #receivedBytes = 0;
  #stall: StallTimer | null = null;

  constructor(socket: Socket, encrypted: boolean, ports: ConnectionPorts) {
    this.openedMs = ports.monotonicMs();
    this.#socket = socket;
    this.#ports = ports;
    this.#writeSizeMax = encrypted ? TLS_WRITE_SIZE_MAX : PLAIN_WRITE_SIZE_MAX;
  }

  /** For its address and its counters. Only this class may read from it or write to it. */
  get socket(): Socket {
    return this.#socket;
  }

  /** Describes the other side. Null once the connection is closed. */
  get summary(): ClientSummary | null {
    return this.#talker?.summary ?? null;
  }

  /** The address of the client, for log lines; '' for a Unix socket. */
  get peer(): string {
    return peerOf(this.#socket);
  }

  /** The TLS server name or local address at which the client reached this node. Null for a Unix socket. */
  get dialedAddress(): Address | null {
    const socket = this.#socket;
    const { localAddress, localPort } = socket;
    if (localAddress === undefined || localPort === undefined) return null;
    const serverName = isTls(socket) ? socket.servername : null;
    return { host: serverName || localAddress.replace(/^::ffff:(?=\d+\.)/, ''), port: localPort };
  }

  /** Ties what is proved over it to this very connection; empty in plaintext. */
  get binding(): Buffer {
    const socket = this.#socket;
    return isTls(socket) ? socket.exportKeyingMaterial(BINDING_SIZE, BINDING_LABEL, Buffer.alloc(0)) : Buffer.alloc(0);
  }

  /** The certificate of the other side; null when there is none. */
  get shown(): Shown | null {
    return shownBy(this.#socket);
  }

  /** Begins to move bytes. Call once. */
  start(session: ClientSession): void {
    this.#session = session;
    this.begin(session);
  }

  /** The same for another node: no session, and no stop for want of memory. */
  begin(talker: Talker): void {
    this.#talker = talker;
    this.#socket.on('data', this.#onData);
    this.#socket.on('end', () => this.#talker?.peerEnded(this.#ports.monotonicMs()));
    this.#socket.on('close', this.#onClose);
    this.#socket.resume();
  }

  /** Another node is there: `talker` goes on from here, and with what came behind the preface. */
  handOver(talker: Talker, rest: Buffer): void {
    this.#session = null;
    this.#talker = talker;
    this.#nodePaused = false;
    this.#isSuspended = false;
    this.#ports.closed(this);
    this.resumeReading();
    if (rest.length > 0) talker.receive(rest, this.#ports.monotonicMs());
  }

  get dueMs(): number {
    return this.#session?.dueMs ?? Number.POSITIVE_INFINITY;
  }

  /** Checks deadlines. Called a few times a second, after the poll phase. */
  tick(nowMs: number): void {
    this.#session?.tick(nowMs, !this.#nodePaused);
  }

  /** Closes the connection if its client has stopped reading. Called in each tick of a shutdown. */
  closeIfStalled(nowMs: number): void {
    this.#stall ??= new StallTimer();
    const output = new SocketOutput({ socket: this.#socket });
    if (this.#stall.sample(output, nowMs) >= SHUTDOWN_STALL_MS) this.destroy();
  }

  /** The socket is gone. */
  get ended(): boolean {
    return this.#socket.destroyed;
  }

  /** Everything was sent, the FIN too: only the peer's FIN is missing. */
  get finished(): boolean {
    return this.#finSent;
  }

  outputReady(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    this.#ports.turn.flushLater(this);
  }

  pauseReading(): void {
    this.#sessionPaused = true;
    this.#pause();
  }

  #pause(): void {
    this.#socket.pause();
    // A stopped handle does not notice that its client has closed, so it is stopped only where that saves much.
    if (!this.#ports.savesMemory || this.#session === null || this.#lastChunkSize < LARGE_CHUNK_SIZE) return;
    this.#isHandleStopped = true;
    this.#socket._handle?.readStop();
  }

  /** Whether the node has stopped reading from all clients. */
  get isNodePaused(): boolean {
    return this.#nodePaused;
  }

  resumeReading(): void {
    this.#sessionPaused = false;
    this.#resumeIfAllowed();
  }

  setSuspended(isSuspended: boolean): void {
    this.#isSuspended = isSuspended;
    if (isSuspended) this.#socket.pause();
    else this.#resumeIfAllowed();
  }

  #resumeIfAllowed(): void {
    const waitsForNode = this.#nodePaused && this.#receivedBytes >= PREFACE_SIZE;
    if (waitsForNode || this.#sessionPaused || this.#isSuspended) return;
    const socket = this.#socket;
    // If the socket has stopped the handle too, it restarts the handle itself.
    if (this.#isHandleStopped && socket._handle?.reading) socket._handle.readStart();
    this.#isHandleStopped = false;
    socket.resume();
  }

  /** Stops reading while too many bytes of all connections wait for the disk. */
  setNodePaused(paused: boolean): void {
    this.#nodePaused = paused;
    if (this.#session === null) return;
    // Who is there must be known before: other nodes are always heard.
    if (paused && this.#receivedBytes >= PREFACE_SIZE) this.#pause();
    else if (!paused) this.#resumeIfAllowed();
  }

  /** Who is there; null for another node. */
  get identity(): Identity | null {
    return this.#session?.identity ?? null;
  }

  /** Ends the session politely (SHUTTING_DOWN) or at once (a fatal code). */
  goAway(code: ErrorCode, message: string): void {
    this.#session?.goAway(code, message);
  }

  finish(): void {
    this.#finishing = true;
    // The session still gets the input: it discards it, and decides when to stop.
    this.outputReady();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /** End of the turn: the session continues parsing, then its output is written. */
  flush(): void {
    this.#flushScheduled = false;
    const talker = this.#talker;
    if (talker === null || this.#socket.destroyed) return;
    talker.turnEnd();
    if (this.#writing || this.#finSent) return;
    const chunks = talker.takeOutput(this.#writeSizeMax);
    if (chunks.length === 0) {
      if (this.#finishing && !this.#finSent) {
        this.#finSent = true;
        this.#socket.end();
      }
      return;
    }
    this.#ports.turn.gathering?.noteOutput(this.#habit);
    this.#write(chunks);
  }

  #write(chunks: Buffer[]): void {
    this.#writing = true;
    let bytes = 0;
    for (const chunk of chunks) bytes += chunk.length;
    this.#writingBytes = bytes;
    if (chunks.length === 1) {
      this.#socket.write(chunks[0]!, this.#onWritten);
      return;
    }
    // Corked writes become one writev, or one sequence of TLS records.
    this.#socket.cork();
    for (let i = 0; i < chunks.length - 1; i++) this.#socket.write(chunks[i]!);
    this.#socket.write(chunks[chunks.length - 1]!, this.#onWritten);
    this.#socket.uncork();
  }

  readonly #onWritten = (error?: Error | null): void => {
    this.#writing = false;
    if (error) return;
    this.#talker?.written(this.#writingBytes);
    // There may be more output than fits one write, and a finished session still has to send its FIN.
    if (this.#finishing || this.#talker?.outputBytes !== 0) this.outputReady();
  };

  readonly #onData = (chunk: Buffer): void => {
    this.#receivedBytes += chunk.length;
    this.#lastChunkSize = chunk.length;
    this.#ports.turn.onInput();
    const hadShare = this.bytesSinceResume < RESUME_SHARE_SIZE;
    this.bytesSinceResume += chunk.length;
    const nowMs = this.#ports.monotonicMs();
    this.#ports.turn.gathering?.noteInput(this.#habit, nowMs);
    this.#talker!.receive(chunk, nowMs);
    if (this.#nodePaused) this.setNodePaused(true);
    else if (hadShare && this.bytesSinceResume >= RESUME_SHARE_SIZE && this.#session !== null) this.#yieldTurn();
  };

  /** Node reads up to 2 MiB from one socket before it looks at the next. */
  #yieldTurn(): void {
    this.#socket.pause();
    this.#ports.turn.defer(() => this.#resumeIfAllowed());
  }

  readonly #onClose = (): void => {
    this.#talker?.peerClosed();
    this.#talker = this.#session = null;
    this.#ports.closed(this);
  };
}
