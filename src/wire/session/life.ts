// What time and endings do to a session: deadlines of the handshake, idleness, GOAWAY and grace, fatal
// errors, the last bytes. Requests are handled in session.ts.
// Invariant: a session ends through `close` (write what is queued, FIN, discard input for a while) or
// `destroy` (at once), and either tells the service exactly once.
// Between ticks the session does not know the time, so a deadline set then runs from the next tick on.
import { CLASS_FATAL, errorClass, ErrorCode } from '../errors.ts';
import type { ErrorOptions } from '../errors.ts';
import { IDLE_NEVER, TIMEOUT_MS_MAX } from '../limits.ts';
import { writeGoAway, writePing } from './answers.ts';
import { DATA_LOW_SIZE, SessionOutput, State } from './output.ts';
import type { Identity, Service, SessionConfig, SessionHost } from './ports.ts';

const PREFACE_DEADLINE_MS = 5_000;
export const HELLO_DEADLINE_MS = 5_000;
export const AUTH_DEADLINE_MS = 10_000;
/** For so long after our GOAWAY, requests that crossed it are answered SHUTTING_DOWN, unless the peer closes. */
const GOAWAY_LINGER_MS = 500;
/** For so long after the FIN, input is discarded: unread input would become a reset, which can cost the peer our last answer. */
export const CLOSE_DRAIN_MS = 2_000;
/** Silence after which memory kept for the next burst is freed. */
const QUIET_MS = 1_000;
const AT_NEXT_TICK = -Infinity;
/** The peer may still send. */
export const NOT_ENDED = -1;

export abstract class SessionLife extends SessionOutput {
  isEndedByPeer = false;
  protected readonly service: Service;
  protected readonly idle: IdleWatch;
  protected nowMs: number;
  /** Nothing that comes from here on is interpreted. */
  protected inputOver = false;
  /** When the peer's FIN came; what was received before it may still wait to be parsed. */
  protected endedMs = NOT_ENDED;
  /** The id of our unanswered PING; 0 = none. */
  protected pingId = 0;
  #lastPingId = 0;
  /** The deadline of the present state: when it began to run, and how long it is. READY has none: see IdleWatch. */
  #sinceMs: number;
  #patienceMs = PREFACE_DEADLINE_MS;
  /** After our own GOAWAY: time for requests that crossed it. */
  #lingering = false;
  /** Bytes that came after the end of input. */
  #discardedBytes = 0;
  #tellGoingAway = false;
  #tellClosed = false;
  #finishTold = false;

  constructor(config: SessionConfig, service: Service, host: SessionHost, identity: Identity, nowMs: number) {
    super(config, host, identity);
    this.service = service;
    this.nowMs = nowMs;
    this.#sinceMs = nowMs;
    this.idle = new IdleWatch(nowMs);
  }

  /** Frees memory that is only kept for the next burst. */
  protected abstract shrink(): void;

  goAway(code: ErrorCode, message: string): void {
    if (this.state >= State.CLOSING) return;
    if (this.state === State.PREFACE) return this.destroy();
    if (this.state < State.READY || (errorClass(code) & CLASS_FATAL) !== 0) return this.fail(code, { message });
    const graceMs = this.config.graceMs;
    if (this.state === State.READY) {
      writeGoAway(this.out, { code, class: errorClass(code), graceMs, message, detail: {} });
      this.#lingering = true;
      this.#tellGoingAway = true;
      this.enter(State.DRAINING, graceMs);
    } else if (this.#patienceMs > graceMs) {
      this.enter(State.DRAINING, graceMs);
    }
    this.signal();
  }

  peerClosed(): void {
    this.isEndedByPeer ||= this.state < State.CLOSING;
    this.state = State.CLOSED;
    this.inputOver = true;
    this.out.discard();
    this.memory?.close();
    this.#notifyClosed();
  }

  get dueMs(): number {
    return this.state === State.READY && this.endedMs === NOT_ENDED ? this.idle.dueMs : this.nowMs;
  }

  tick(nowMs: number, hostReads = true): void {
    this.nowMs = nowMs;
    if (this.state === State.CLOSED) return;
    if (this.idle.silentMs(nowMs) >= QUIET_MS) this.shrink();
    if (this.state === State.READY) {
      // After the peer's FIN its last requests may wait behind others that are never answered: not for ever.
      if (this.endedMs !== NOT_ENDED && nowMs - this.endedMs >= TIMEOUT_MS_MAX + this.config.graceMs) return this.close();
      return this.#tickIdle(hostReads);
    }
    if (this.#sinceMs === AT_NEXT_TICK) this.#sinceMs = nowMs;
    const passedMs = nowMs - this.#sinceMs;
    if (this.#lingering && passedMs >= GOAWAY_LINGER_MS) {
      this.#lingering = false;
      this.signal();
    }
    if (passedMs >= this.#patienceMs) this.#giveUp();
  }

  /** Tells the service what happened in this turn, and ends a session that has nothing left to do. */
  protected settle(): void {
    if (this.hungry && this.out.size <= DATA_LOW_SIZE && !this.dead) {
      this.hungry = false;
      this.service.drained(this);
    }
    if (this.#tellGoingAway) {
      this.#tellGoingAway = false;
      if (!this.dead && !this.#tellClosed) this.service.goingAway(this);
    }
    if (this.#tellClosed) this.#notifyClosed();
    if (this.state === State.DRAINING && this.requests.size === 0 && !this.#lingering) this.close();
    if (this.state === State.CLOSING) this.#finish();
  }

  written(bytes: number): void {
    if (this.state === State.CLOSED) return;
    this.out.written(bytes);
    this.memory?.setOutput(this.out.size);
    const mayFeed = this.hungry && this.out.size <= DATA_LOW_SIZE;
    if (mayFeed || this.mayGoOn) this.signal();
    // The drain after the FIN begins when the last byte has left.
    if (this.state === State.CLOSING && this.out.size === 0) this.enter(State.CLOSING, CLOSE_DRAIN_MS);
  }

  /** Received bytes wait to be parsed, and nothing prevents it any more. */
  protected get mayGoOn(): boolean {
    return this.blocked && !this.isOverfull() && this.requests.inFlight < this.config.maxInflight;
  }

  #tickIdle(hostReads: boolean): void {
    const isReading = hostReads && !this.blocked && !this.isOverfull() && this.memory?.mayReceive !== false;
    const verdict = this.idle.tick(this.nowMs, isReading);
    if (verdict === IdleVerdict.OVER) return this.fail(ErrorCode.IDLE_TIMEOUT);
    if (verdict !== IdleVerdict.PING) return;
    this.pingId = ++this.#lastPingId;
    writePing(this.out, this.pingId);
    this.queued();
  }

  #giveUp(): void {
    if (this.state === State.HELLO || this.state === State.AUTH) return this.fail(ErrorCode.IDLE_TIMEOUT);
    if (this.state === State.DRAINING) return this.close();
    this.destroy();
  }

  /** A fatal error: GOAWAY with it, then the end. */
  protected fail(code: ErrorCode, options: ErrorOptions = {}): void {
    if (this.state >= State.CLOSING) return;
    const { message = '', class: classBits = errorClass(code), ...detail } = options;
    writeGoAway(this.out, { code, class: classBits | CLASS_FATAL, graceMs: 0, message, detail });
    this.close();
  }

  /** No more frames in or out; what is queued is still written. */
  protected close(): void {
    this.inputOver = true;
    this.#lingering = false;
    this.#tellClosed = true;
    // A peer that does not take what is queued must not keep the connection.
    this.enter(State.CLOSING, this.out.size === 0 ? CLOSE_DRAIN_MS : Math.max(this.config.graceMs, CLOSE_DRAIN_MS));
    this.signal();
  }

  #finish(): void {
    this.#notifyClosed();
    if (this.#finishTold) return;
    this.#finishTold = true;
    this.host.finish();
  }

  protected destroy(): void {
    if (this.state === State.CLOSED) return;
    this.state = State.CLOSED;
    this.peerClosed();
    this.host.destroy();
  }

  /** The client's GOAWAY: it still reads answers, but what it sends is ignored from now on. */
  protected onPeerGoAway(graceMs: number): void {
    if (this.state < State.READY) return this.close();
    this.isEndedByPeer ||= this.state < State.CLOSING;
    this.inputOver = true;
    this.#lingering = false;
    if (this.state === State.READY) {
      this.#tellGoingAway = true;
      this.enter(State.DRAINING, graceMs === 0 ? this.config.graceMs : Math.min(graceMs, this.config.graceMs));
    }
    this.signal();
  }

  /** The peer's stream ended: its waits are cancelled, its other requests are still answered. */
  protected endInput(): void {
    if (this.state < State.READY) return this.close();
    this.isEndedByPeer ||= this.state < State.CLOSING;
    this.inputOver = true;
    this.#lingering = false;
    this.#tellClosed = true;
    if (this.state === State.READY) this.enter(State.DRAINING, TIMEOUT_MS_MAX + this.config.graceMs);
  }

  #notifyClosed(): void {
    if (this.closedTold) return;
    this.closedTold = true;
    this.service.closed(this);
    this.requests.dropWaiting();
  }

  protected discard(size: number): void {
    if (this.state !== State.CLOSING) return;
    this.#discardedBytes += size;
    if (this.#discardedBytes > this.config.maxFrame) this.destroy();
  }

  protected enter(state: State, patienceMs: number, sinceMs: number = AT_NEXT_TICK): void {
    this.state = state;
    this.#patienceMs = patienceMs;
    this.#sinceMs = sinceMs;
  }
}

export const IdleVerdict = { NOTHING: 0, PING: 1, OVER: 2 } as const;
export type IdleVerdict = (typeof IdleVerdict)[keyof typeof IdleVerdict];

/**
 * Idleness of a connection (docs/protocol.md §5.7): a PING after half of idle_ms without a received byte, the
 * end after all of it. Time in which the server itself does not read does not count. Idleness is judged in
 * ticks, because then the bytes that waited in the socket have been read.
 */
export class IdleWatch {
  #limitMs = IDLE_NEVER;
  #sinceMs: number;
  #lastTickMs: number;
  #pinged = false;

  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
    this.#lastTickMs = nowMs;
  }

  /** Starts to judge. `limitMs` may be IDLE_NEVER. */
  start(limitMs: number): void {
    this.#limitMs = limitMs;
  }

  /** Of the next verdict, unless bytes come. */
  get dueMs(): number {
    if (this.#limitMs === IDLE_NEVER) return Infinity;
    return this.#sinceMs + (this.#pinged ? this.#limitMs : this.#limitMs / 2);
  }

  /** Bytes were received. */
  touch(nowMs: number): void {
    this.#sinceMs = nowMs;
    this.#pinged = false;
  }

  tick(nowMs: number, isReading: boolean): IdleVerdict {
    // Bytes may have come after the last tick: only the silence since then can stand still.
    if (!isReading) this.#sinceMs += nowMs - Math.max(this.#lastTickMs, this.#sinceMs);
    this.#lastTickMs = nowMs;
    if (this.#limitMs === IDLE_NEVER) return IdleVerdict.NOTHING;
    const silentMs = this.silentMs(nowMs);
    if (silentMs >= this.#limitMs) return IdleVerdict.OVER;
    if (silentMs < this.#limitMs / 2 || this.#pinged) return IdleVerdict.NOTHING;
    this.#pinged = true;
    return IdleVerdict.PING;
  }

  silentMs(nowMs: number): number {
    return nowMs - this.#sinceMs;
  }
}

/** More than this within one window is CONTROL_FLOOD. */
export const NO_EFFECT_FRAMES_MAX = 10_000;
const WINDOW_MS = 1_000;

/**
 * Counts frames without effect: CREDIT or CANCEL of ids that are not open, answers to nothing. A window
 * begins with the first such frame after the last window, so an idle connection carries no old count.
 */
export class FloodCounter {
  #startMs = -WINDOW_MS;
  #count = 0;

  /** Counts one frame; true when it is one too many. */
  add(nowMs: number): boolean {
    if (nowMs - this.#startMs >= WINDOW_MS) {
      this.#startMs = nowMs;
      this.#count = 0;
    }
    return ++this.#count > NO_EFFECT_FRAMES_MAX;
  }
}
