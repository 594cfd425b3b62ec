// One client connection on the server as a state machine (docs/protocol.md §4, §5): bytes in, calls of the
// service out; answers in, bytes out. No I/O, no clock, no promise. It knows ids, not logs: what a request
// does is the service's business. This file handles what comes in.
//
//   PREFACE → HELLO → (AUTH) → READY → DRAINING → CLOSING → CLOSED
//
// `produce`, `request`, `credit` and `cancel` are called while bytes are parsed, the service's other
// methods only from `turnEnd`, `tick` and `peerClosed`: never from inside one of its own answers.
// Invariants: I10, nothing is interpreted after the first invalid frame; every request gets one closing
// answer unless the connection ends first; `closed` is called exactly once.
import { Reader } from '../bytes.ts';
import { goAway } from '../error-body.ts';
import { ErrorCode, ProtocolError, tryOr } from '../errors.ts';
import { FrameReader } from '../frame.ts';
import { cancelRequest, creditRequest, encodePrefaceResponse } from '../messages.ts';
import { FLAG_RESPONSE, MAJOR_VERSION, Op, opKind, OpKind, PLANE_CLIENT, traitsOf } from '../ops.ts';
import { writeError } from './answers.ts';
import { CLIENT_NAME_LENGTH_MAX, type ClientSummary, truncatedCopy } from './client-summary.ts';
import { answerAuth, answerHello, answerPing, AuthVerdict, judgePreface, PrefaceReader } from './handshake.ts';
import { AUTH_DEADLINE_MS, FloodCounter, HELLO_DEADLINE_MS, NOT_ENDED, SessionLife } from './life.ts';
import { State } from './output.ts';
import type { ConnectedSession } from './ports.ts';

/** Requests other than PRODUCE that a connection may make in one turn: a few milliseconds of work. Then others get their turn. */
const REQUESTS_PER_TURN = 256;

/** Shared by all sessions: a payload is read only while its frame is handled. */
const payload = new Reader();

export class Session extends SessionLife implements ConnectedSession {
  /** The feature bits that HELLO has made active. */
  #features = 0;
  /** AUTH attempts refused so far. */
  authFailures = 0;
  /** Holds what has come of a frame that is not whole yet. */
  readonly reader = new FrameReader();
  #authDone = false;
  /** Null until a HELLO has been accepted. */
  #clientName: string | null = null;
  readonly #flood = new FloodCounter();
  /** Null once the preface was read. */
  #preface: PrefaceReader | null = new PrefaceReader();
  /** Requests of this turn, other than PRODUCE. */
  #requestsInTurn = 0;
  /** The host was told to stop reading. */
  #paused = false;

  get summary(): ClientSummary {
    const isAuthenticated = this.#clientName !== null && (this.#authDone || !this.config.authRequired);
    return { protocol: 'native', identity: isAuthenticated ? this.identity.name : null, name: this.#clientName ?? '' };
  }

  receive(chunk: Buffer, nowMs: number): void {
    this.nowMs = nowMs;
    if (this.inputOver) return this.discard(chunk.length);
    this.idle.touch(nowMs);
    let frames = chunk;
    if (this.#preface !== null) {
      const used = this.#preface.push(chunk);
      if (used < 0) return this.destroy();
      if (!this.#preface.complete) return;
      frames = chunk.subarray(used);
      if (!this.#answerPreface(this.#preface, frames)) return;
    }
    this.reader.push(frames);
    this.#parse();
    this.#pauseIfNeeded();
  }

  /** Charges the received bytes, and stops or resumes reading. */
  #pauseIfNeeded(): void {
    const { memory, reader } = this;
    if (this.inputOver) memory?.setInput(0, 0);
    else memory?.setInput(reader.buffered, reader.carriedSize);
    const isPaused = this.blocked || memory?.mayReceive === false;
    if (isPaused === this.#paused) return;
    this.#paused = isPaused;
    if (isPaused) this.host.pauseReading();
    else this.host.resumeReading();
  }

  peerEnded(nowMs: number): void {
    this.nowMs = nowMs;
    this.endedMs = nowMs;
    this.signal();
  }

  turnEnd(): void {
    if (this.state === State.CLOSED) return;
    this.#requestsInTurn = 0;
    // `signalled` is still true here, so answers given below do not ask for a second turn.
    if (this.blocked) this.#parse();
    if (this.endedMs !== NOT_ENDED && !this.inputOver && !this.blocked) this.endInput();
    this.settle();
    if (this.#paused || this.memory !== undefined) this.#pauseIfNeeded();
    this.signalled = false;
    // If nothing was queued, no `written` would call for the next turn.
    if (this.mayGoOn) this.signal();
  }

  protected shrink(): void {
    this.reader.shrink();
    this.requests.shrink();
  }

  #parse(): void {
    const reader = this.reader;
    this.blocked = false;
    while (!this.inputOver) {
      if (this.isOverfull()) {
        this.blocked = reader.buffered > 0;
        return;
      }
      if (!reader.next()) {
        if (reader.failure !== null) this.#failFrame(reader);
        return;
      }
      const isTurnOver = this.#requestsInTurn >= REQUESTS_PER_TURN;
      if ((isTurnOver || this.requests.inFlight >= this.config.maxInflight) && this.#isRequest(reader)) {
        reader.unread();
        this.blocked = true;
        if (isTurnOver) this.signal();
        return;
      }
      this.#dispatch(reader);
    }
  }

  #isRequest(frame: FrameReader): boolean {
    return (frame.flags & FLAG_RESPONSE) === 0 && this.#kindOf(frame.op) === OpKind.REQUEST;
  }

  #kindOf(op: number): OpKind {
    const { feature, kind } = traitsOf(op);
    return this.lacksFeature(feature) ? OpKind.UNKNOWN : kind;
  }

  lacksFeature(feature: number): boolean {
    return (feature & ~this.#features) !== 0;
  }

  #dispatch(frame: FrameReader): void {
    const { op, id } = frame;
    if ((frame.flags & FLAG_RESPONSE) !== 0) return this.#onResponse(op, id);
    if (this.state === State.READY && op === Op.PRODUCE) {
      if (!this.requests.open(id, op)) return this.fail(ErrorCode.DUPLICATE_ID);
      return this.service.produce(this, id, frame.buffer, frame.start, frame.end);
    }
    payload.reset(frame.buffer, frame.start, frame.end);
    if (this.state < State.READY) return this.#onHandshake(op, id);
    switch (this.#kindOf(op)) {
      case OpKind.REQUEST:
        return this.#onRequest(op as Op, id);
      case OpKind.SESSION:
        return this.#onSessionOp(op, id);
      case OpKind.ABOUT:
        return this.#onAbout(op, id);
      case OpKind.FORBIDDEN:
        return this.fail(ErrorCode.OP_NOT_ALLOWED);
      default:
        return this.#refuse(op, id, this.state === State.DRAINING ? ErrorCode.SHUTTING_DOWN : ErrorCode.UNKNOWN_OP);
    }
  }

  #onHandshake(op: number, id: number): void {
    if (this.state === State.HELLO) {
      if (op !== Op.HELLO) return this.fail(ErrorCode.OP_NOT_ALLOWED, { message: 'HELLO comes first' });
      return this.#onHello(id);
    }
    if (opKind(op) !== OpKind.SESSION) return this.fail(ErrorCode.AUTH_REQUIRED);
    this.#onSessionOp(op, id);
  }

  #onHello(id: number): void {
    const agreement = answerHello(this.out, id, payload, this.config);
    this.queued();
    if (agreement === null) return this.close();
    this.peerMaxFrame = agreement.peerMaxFrame;
    this.#features = agreement.features;
    this.#clientName = truncatedCopy(agreement.client, CLIENT_NAME_LENGTH_MAX);
    this.idle.start(agreement.idleMs);
    if (this.config.authRequired) this.enter(State.AUTH, AUTH_DEADLINE_MS, this.nowMs);
    else this.#becomeReady();
  }

  #onSessionOp(op: number, id: number): void {
    if (op === Op.GOAWAY) return this.#onGoAway();
    if (op === Op.HELLO) return this.fail(ErrorCode.OP_NOT_ALLOWED, { message: 'a second HELLO' });
    if (this.requests.has(id)) return this.fail(ErrorCode.DUPLICATE_ID);
    if (op === Op.AUTH) return this.#onAuth(id);
    answerPing(this.out, id, payload);
    this.out.countSessionFrame();
    this.queued();
  }

  #onAuth(id: number): void {
    if (this.config.authRequired && this.#authDone) return this.fail(ErrorCode.OP_NOT_ALLOWED, { message: 'AUTH is done already' });
    const verdict = answerAuth(this.out, id, payload, this.config, this);
    this.out.countSessionFrame();
    this.queued();
    if (verdict === AuthVerdict.OVER) this.close();
    if (verdict !== AuthVerdict.DONE) return;
    this.#authDone = true;
    if (this.state === State.AUTH) this.#becomeReady();
  }

  #becomeReady(): void {
    this.state = State.READY;
    this.reader.maxFrame = this.config.maxFrame;
  }

  /** A GOAWAY with a broken payload counts too. */
  #onGoAway(): void {
    const graceMs = tryOr(() => goAway.read(payload).graceMs, 0, ProtocolError);
    this.onPeerGoAway(graceMs);
  }

  #onRequest(op: Op, id: number): void {
    if (this.state === State.DRAINING) return this.#refuse(op, id, ErrorCode.SHUTTING_DOWN);
    if (!this.requests.open(id, op)) return this.fail(ErrorCode.DUPLICATE_ID);
    this.#requestsInTurn++;
    try {
      this.service.request(this, op, id, payload);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const { status, message, retryAfterMs, detail } = error;
      this.error(id, op, status as ErrorCode, { ...detail, message, retryAfterMs, class: error.class });
    }
  }

  /** CREDIT and CANCEL: about an open request, without an answer of their own. */
  #onAbout(op: number, id: number): void {
    const isMeant = op === Op.CREDIT ? this.requests.isSubscription(id) : this.requests.has(id);
    if (!isMeant) return this.#noEffect();
    try {
      if (op === Op.CREDIT) return this.service.credit(this, id, creditRequest.read(payload).addBytes);
      cancelRequest.read(payload);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return this.service.cancel(this, id, error.status as ErrorCode, error.detail.field ?? null);
    }
    this.service.cancel(this, id, ErrorCode.CANCELED, null);
  }

  #onResponse(op: number, id: number): void {
    if (op !== Op.PING || id !== this.pingId || id === 0) return this.#noEffect();
    this.pingId = 0;
  }

  #noEffect(): void {
    if (this.#flood.add(this.nowMs)) this.fail(ErrorCode.CONTROL_FLOOD);
  }

  /** Answers a request that was never opened. */
  #refuse(op: number, id: number, code: ErrorCode): void {
    if (this.requests.has(id)) return this.fail(ErrorCode.DUPLICATE_ID);
    writeError(this.out, op, id, code, {});
    this.queued();
  }

  /** False: another node is there, and somebody else goes on with the connection. `rest` is what follows the preface. */
  #answerPreface(preface: PrefaceReader, rest: Buffer): boolean {
    this.#preface = null;
    const { refuse = 0, takePeer } = this.config;
    const { plane } = preface;
    const status = judgePreface(preface, refuse, takePeer !== undefined);
    if (status === 0 && plane !== PLANE_CLIENT && takePeer !== undefined) {
      this.peerClosed();
      takePeer(plane, rest);
      return false;
    }
    const answer = encodePrefaceResponse({ plane, major: status === 0 ? MAJOR_VERSION : 0, status });
    this.out.append(answer, 0, answer.length);
    this.queued();
    if (status === 0) this.enter(State.HELLO, HELLO_DEADLINE_MS, this.nowMs);
    else this.close();
    return true;
  }

  #failFrame(reader: FrameReader): void {
    const isTooLarge = reader.failure === ErrorCode.FRAME_TOO_LARGE;
    this.fail(reader.failure!, isTooLarge ? { limit: reader.maxFrame } : {});
  }
}
