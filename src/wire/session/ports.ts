// The contract of one client connection on the server, types only: what the session needs of the service
// that executes requests and of the transport that carries bytes, and what it offers to both. All calls
// are synchronous and come from one event loop. Times are milliseconds of a monotonic clock, given by the
// host, because the session reads no clock.
import type { Reader, Writer } from '../bytes.ts';
import type { ErrorCode, ErrorOptions, ErrorReason } from '../errors.ts';
import type { Op } from '../ops.ts';
import type { AppendStreamResponse } from '../streams/stream.ts';
import type { WaitingReads } from './open-requests.ts';
import type { ClientSummary } from './client-summary.ts';

/** Who is at the other end, as far as it was proved. */
export interface Identity {
  readonly name: string;
  readonly mechanism: 'local' | 'token' | 'certificate' | 'anonymous';
  readonly admin: boolean;
  /** The address that it came from, if that says anything. */
  readonly from?: string;
  /** The server itself, for its forwards and dead letters. No client can have it. */
  readonly isServer?: true;
}

/** Why a client is not served. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
  readonly reason?: ErrorReason;
}

/** How a client begins. */
export interface Admission {
  readonly identity: Identity;
  readonly refusal?: Refusal;
}

/**
 * Executes requests; called synchronously while bytes are parsed. Payload bytes are valid only
 * during the call: copy what is kept. Every request gets exactly one closing answer through the
 * session, during the call or later; answers for a connection that is gone are dropped.
 *
 * `request` may throw a ProtocolError (a FieldError of a decoder, say) before it has answered: the
 * session answers the request with it. `produce` must not throw.
 */
export interface Service {
  /** PRODUCE: the hot path; the payload is buffer[start, end). */
  produce(session: Session, id: number, buffer: Buffer, start: number, end: number): void;
  /** Every other client-plane request that is not about the connection itself. */
  request(session: Session, op: Op, id: number, payload: Reader): void;
  /** `id` is open and is a SUBSCRIBE, answered or not. `addBytes` is a u32. */
  credit(session: Session, id: number, addBytes: number): void;
  /**
   * `id` is open. CANCELED: the client no longer wants it. Another code: a CREDIT or CANCEL about it was
   * broken, and `field` says where. Either way end it with that code, if it certainly has no effect; else
   * go on as if nothing came.
   */
  cancel(session: Session, id: number, code: ErrorCode, field: string | null): void;
  /** Output fell under the low-water mark after it had been above the high one: data ops go on. */
  drained(session: Session): void;
  /** GOAWAY was sent or received: answer waiting FETCHes with what there is, end subscriptions with SHUTTING_DOWN. */
  goingAway(session: Session): void;
  /**
   * Called exactly once per session, when it or the peer's stream ends. Forget its waits and
   * subscriptions; later answers to them are dropped. Answer its other open requests: the peer may
   * have closed its sending side only.
   */
  closed(session: Session): void;
}

/** The transport under one session. */
export interface SessionHost {
  /**
   * There is something to do at the end of this turn: call `session.turnEnd()`, then take output.
   * Called at most once between two calls of `turnEnd()`.
   */
  outputReady(session: ConnectedSession): void;
  pauseReading(): void;
  resumeReading(): void;
  /**
   * No more output will come: write what is left, then FIN, go on handing received bytes to
   * `receive` (which counts and discards them) until the peer closes or `destroy` is called.
   */
  finish(): void;
  /** Close at once; nothing more is written. `peerClosed()` may follow, and may not. */
  destroy(): void;
}

/** The part of a connection's memory that a read must consult. */
export interface ReadMemory {
  /** How many bytes of batches the next read should ask for. */
  readSizeMax(): number;
  /**
   * Whether `size` bytes of batches may be queued now. Otherwise the read must drop them. `wantsData` is then false
   * until `Service.drained` is called.
   */
  admitData(size: number): boolean;
  /** Releases memory that was granted after a wait. Call it when no read is in progress. */
  releaseUnused(): void;
}

/** Charges one connection's buffers to the node's memory budget. */
export interface SessionMemory extends ReadMemory {
  /** False while the request that is being received waits for memory. */
  readonly mayReceive: boolean;
  readonly wantsData: boolean;
  /** Reports the received bytes that are not handled yet, and the size of the frame that they begin, or 0. */
  setInput(bytes: number, frameSize: number): void;
  /** Reports the unsent bytes. */
  setOutput(bytes: number): void;
  close(): void;
}

export interface SessionConfig {
  nodeName: string;
  /** 16 bytes. */
  clusterId: Buffer;
  serverVersion: string;
  /** Largest frame length taken from the client, in bytes. */
  maxFrame: number;
  /** Largest batch in bytes; told to the client. */
  maxBatch: number;
  maxInflight: number;
  maxWaits: number;
  maxSubscriptions: number;
  /** Shared by all sessions of a node, which count in it. Missing: no limit over all connections. */
  waitingReads?: WaitingReads;
  /** Missing on a node without a memory budget. `onRoom` is called when `mayReceive` or `wantsData` may have become true. */
  openMemory?(onRoom: () => void): SessionMemory;
  /** Used when the client wishes 0. */
  idleMs: number;
  authRequired: boolean;
  authMechs: readonly string[];
  /** One-step authentication; null = AUTH_FAILED. `data` is valid only during the call. */
  authenticate(mech: string, data: Buffer): Identity | null;
  /** Loopback or Unix socket: idle_ms 0xFFFFFFFF ("never") is granted. */
  loopback: boolean;
  /** A number in [0, 1), which decides about GREASE in answers; 1 = none. */
  random(): number;
  /** How long a GOAWAY leaves for what is unanswered, in milliseconds. */
  graceMs: number;
  /**
   * Set: every preface is refused with this status (TLS_REQUIRED on plaintext from afar, OVERLOADED, …). Of these only
   * TLS_REQUIRED concerns other nodes.
   */
  refuse?: ErrorCode;
  /** Set: HELLO is answered with this, because of who the client is. */
  refusal?: Refusal;
  /** Takes over a connection of another node, with what followed its preface, which is not answered yet. Missing: no peers are taken. */
  takePeer?(plane: number, rest: Buffer): void;
}

/** One client, as the service sees it: a connection of this node (session.ts), or whoever else asks. */
export interface Session {
  /** The service's per-connection state; undefined at first. */
  attachment: unknown;
  readonly identity: Identity;
  /** Another node has passed its requests on; they go no further. */
  readonly isForwarded: boolean;
  /** Only a connection of the binary protocol, or a forwarded request, can lack a feature bit. */
  lacksFeature?(feature: number): boolean;
  /** Largest frame length that the client takes, in bytes. */
  readonly peerMaxFrame: number;
  /** GOAWAY was exchanged or the peer's stream ended: begin no new waits. */
  readonly draining: boolean;
  /** Nothing is written any more; answers are dropped. */
  readonly dead: boolean;
  /** The client has closed or reset the connection, before the server gave it up. */
  readonly isEndedByPeer?: boolean;
  /** Bytes queued and not yet accepted by the socket, with those that the host has taken. */
  readonly outputBytes: number;
  /** outputBytes is below the high-water mark of data (448 KiB): data ops may produce more. */
  readonly wantsData: boolean;
  /** Only a connection of the binary protocol has it, and only on a node with a memory budget. */
  readonly memory?: ReadMemory | undefined;
  /**
   * So many requests wait until the client takes what is queued now, or for slow work. They count as output
   * already, so that reading stops before there are many of them.
   */
  postponed(requests: number): void;
  /** Whether `id` still waits for its last answer. */
  isOpen(id: number): boolean;

  // Answers, for the service. Each ends the request `id` unless `more` is said. An id that is not
  // open is an InvariantError, unless the connection is dead or `closed` was called.

  /**
   * OK to a PRODUCE. `logUid` (16 bytes) is sent when not null. Numbers may be NONE (−1) where the field allows
   * it. They are arguments, not an object, because this runs for every write.
   */
  produceAck(
    id: number, baseOffset: number, nextOffset: number, appendTime: number, term: number,
    durability: number, copies: number, flags: number, logUid: Uint8Array | null,
  ): void;
  /** OK to an APPEND_STREAM, for a session that takes it without encoding. */
  streamAck?(id: number, answer: AppendStreamResponse): void;
  /** OK with the payload that `write` appends; null = an empty ext. */
  reply(id: number, op: Op, write: ((w: Writer) => void) | null, more?: boolean): void;
  /** An error answer; one whose class says fatal becomes a GOAWAY and ends the connection. */
  error(id: number, op: Op, code: ErrorCode, options?: ErrorOptions): void;
  /**
   * OK whose payload is what `head` appends, then `data`. It is not copied, so the buffers must not change any more.
   * False when that is above `peerMaxFrame`: then the request has ended with BATCH_TOO_LARGE.
   */
  replyWithData(id: number, op: Op, head: (w: Writer) => void, data: readonly Buffer[], more: boolean): boolean;
  /** From now on `id` does not count as in flight. False when too many of its kind wait: answer TOO_MANY_INFLIGHT. */
  toWaiting(id: number, kind: 'fetch' | 'subscription' | 'key'): boolean;
}

/** One connection, as its host sees it. The class in session.ts satisfies it. */
export interface ConnectedSession extends Session {
  readonly summary: ClientSummary;
  /** Ends the connection: SHUTTING_DOWN lets it finish what was read, a fatal code ends it now. */
  goAway(code: ErrorCode, message: string): void;

  // Events.

  /** Bytes from the peer, from the first byte of the preface on. The chunk may be kept for a while: it must not change. */
  receive(chunk: Buffer, nowMs: number): void;
  /** The peer's FIN. */
  peerEnded(nowMs: number): void;
  /** The socket is gone; nothing can be written. */
  peerClosed(): void;
  /** When a tick has something to do next. */
  readonly dueMs: number;
  /** Deadlines. Call it about every 50 ms to 1 s, after the poll phase; `hostReads` is false while the host itself does not read. */
  tick(nowMs: number, hostReads?: boolean): void;
  /** End of the turn in which `outputReady` was called. */
  turnEnd(): void;
  /** Up to maxBytes of output in order; the last buffer may be cut. The bytes stay untouched until `written` has counted them. */
  takeOutput(maxBytes: number): Buffer[];
  /** The socket is done with `bytes` more of what was taken. */
  written(bytes: number): void;
}
