// One connection as the client sees it, without a socket: preface, HELLO, AUTH, requests and their answers,
// PING and idleness, GOAWAY. Bytes come in through receive() and go out through `output`; time is an
// argument. If the server breaks the protocol, the connection ends with PROTOCOL_VIOLATION.
// Invariant: every sink of a request gets exactly one last answer() or one lost().
import { assert } from '../../wire/assert.ts';
import { Reader, Writer } from '../../wire/bytes.ts';
import { goAway, readErrorBody, writeErrorBody } from '../../wire/error-body.ts';
import type { GoAway } from '../../wire/error-body.ts';
import { CLASS_FATAL, ErrorCode, FieldError, ProtocolError } from '../../wire/errors.ts';
import { FEATURES_KNOWN, FEATURES_MINOR } from '../../wire/features.ts';
import { beginFrame, endFrame, FrameReader } from '../../wire/frame.ts';
import { greaseType } from '../../wire/layout.ts';
import { FRAME_SIZE_BEFORE_READY_MAX, FRAME_SIZE_MAX, ID_SIZE, IDLE_NEVER, PREFACE_SIZE } from '../../wire/limits.ts';
import { authRequest, authResponse, cancelRequest, decodePrefaceResponse, encodePrefaceRequest, helloRequest, helloResponse, ping } from '../../wire/messages.ts';
import { FLAG_MORE, FLAG_RESPONSE, MAJOR_VERSION, Op, opName, PLANE_CLIENT, PREFACE_MAGIC } from '../../wire/ops.ts';
import { LocalCode, LocalError } from '../errors.ts';
import { missingTokenError } from './missing-token.ts';
import { featuresOf } from '../features.ts';
import { PendingTable } from './pending.ts';
import type { AnswerSink } from './pending.ts';
import type { ServerInfo } from '../types.ts';

/** The first of the four GREASE feature bits. */
const GREASE_FEATURE = 2 ** 48;
/** First byte of a TLS server's answer to plaintext. */
const TLS_ALERT = 0x15;
const ANY_CLUSTER = Buffer.alloc(ID_SIZE);
/** One request in so many carries a GREASE TLV. */
const GREASE_RATE = 16;
/** How long a retired connection waits for the response to a request that can be resent elsewhere. */
const RESEND_AFTER_MS = 1_000;
/** Faster frames indicate a busy connection, which does not extend timeouts. */
const SLOW_FRAME_MS = 250;

export interface MachineConfig {
  readonly name: string;
  /** 16 bytes: the cluster that must answer; zeros = any. */
  readonly clusterId: Buffer;
  /** A server that is silent for so long, PINGs included, is given up even if it wished for more. Default: its idle_ms. */
  readonly silenceMs?: number;
  readonly token: string | undefined;
  /** A number in [0, 1): decides what is greased. */
  readonly random: () => number;
}

export interface MachineEvents {
  /** There is something in `output`. */
  outputReady(): void;
  ready(server: ServerInfo): void;
  /** The server answers the open requests and accepts no new ones. */
  draining(reason: GoAway): void;
  /** A request got an error response, which its sink has already seen. `error` decodes it, during this call only. */
  refused?(status: number, error: () => ProtocolError): void;
  /** The connection is over; its open requests are told next. Called once. */
  ended(error: ProtocolError): void;
}

type Phase = 'preface' | 'hello' | 'auth' | 'ready' | 'draining' | 'ended';

export class ClientMachine {
  readonly output = new Output();
  readonly pending = new PendingTable();
  phase: Phase = 'preface';
  server: ServerInfo | null = null;
  /** Id of the request begun last. */
  lastId = 0;

  readonly #config: MachineConfig;
  readonly #events: MachineEvents;
  readonly #frames = new FrameReader(FRAME_SIZE_BEFORE_READY_MAX);
  readonly #reader = new Reader();
  #preface: Buffer = Buffer.alloc(0);
  #idleMs = IDLE_NEVER;
  #lastReceivedMs: number;
  #frameBeganMs = 0;
  #lastTickMs: number;
  /** The time of the first tick after the last frame was sent; null until that tick. */
  #lastSentMs: number | null = null;
  #requestsUntilGrease: number;
  #isPinging = false;
  #isSentAway = false;
  /** Set by retire(): when it was called, and the ids of the requests that still need a response. */
  #retired: { readonly atMs: number; readonly awaited: Set<number> } | null = null;

  /** Sends preface and HELLO together: there is one major version, so nothing depends on the preface's answer. */
  constructor(config: MachineConfig, events: MachineEvents, nowMs: number) {
    this.#config = config;
    this.#events = events;
    this.#lastReceivedMs = nowMs;
    this.#lastTickMs = nowMs;
    this.#requestsUntilGrease = this.#drawGreaseGap();
    const preface = { plane: PLANE_CLIENT, maxMajor: MAJOR_VERSION, minMajor: MAJOR_VERSION };
    this.output.append(encodePrefaceRequest(preface));
    this.#sendHello();
  }

  /** Whether an incomplete frame has been arriving for a while, and bytes of it came after `sinceMs`. */
  isReceivingSlowly(sinceMs: number): boolean {
    return this.#lastReceivedMs - this.#frameBeganMs >= SLOW_FRAME_MS && this.#lastReceivedMs > sinceMs;
  }

  /** A TLV type to add to the next request: mostly 0 = none. */
  grease(): number {
    if (this.#requestsUntilGrease-- > 0) return 0;
    this.#requestsUntilGrease = this.#drawGreaseGap();
    return greaseType(Math.floor(this.#config.random() * 8));
  }

  /** Drawing the gap saves a random number for each request. */
  #drawGreaseGap(): number {
    return Math.floor(this.#config.random() * (2 * GREASE_RATE - 1));
  }

  /** Sends a request whose payload is what `write` writes, then `tail` (see finish). Returns its id. */
  request(op: number, sink: AnswerSink, tag: number, write: (w: Writer) => void, tail?: Buffer): number {
    const at = this.begin(op, sink, tag);
    const id = this.lastId;
    try {
      write(this.output.writer);
    } catch (error) {
      // Half a frame would break the connection for all other requests.
      this.output.writer.length = at;
      this.pending.close(this.pending.find(id));
      throw error;
    }
    this.finish(at, tail);
    return id;
  }

  /** Begins a request; its payload is then written to output.writer. Returns a position for finish(). */
  begin(op: number, sink: AnswerSink, tag: number): number {
    assert(this.phase !== 'ended' && this.phase !== 'draining', 'a request begins on a living connection');
    const id = this.pending.open(op, sink, tag);
    this.lastId = id;
    return beginFrame(this.output.writer, op, 0, 0, id);
  }

  /** Ends the request begun at `at`; `tail` is the rest of its payload and must not change until sent. */
  finish(at: number, tail?: Buffer): void {
    endFrame(this.output.writer, at, tail?.length ?? 0);
    if (tail !== undefined) this.output.append(tail);
    this.#lastSentMs = null;
    this.#events.outputReady();
  }

  /** Sends CREDIT or CANCEL about the open request `id`. */
  about(op: number, id: number, write: (w: Writer) => void): void {
    if (this.phase !== 'ready' && this.phase !== 'draining') return;
    const w = this.output.writer;
    const at = beginFrame(w, op, 0, 0, id);
    write(w);
    this.finish(at);
  }

  /** Sends GOAWAY: the server answers the open requests and ends the connection. */
  leave(): void {
    if (this.phase === 'ended') return;
    const w = this.output.writer;
    const at = beginFrame(w, Op.GOAWAY, 0, 0, 0);
    goAway.write(w, { code: 0, class: 0, graceMs: 2_000, message: '', detail: {} });
    this.phase = 'draining';
    this.finish(at);
  }

  /**
   * Winds the connection down because the client continues at another node. Requests that can be resent are canceled,
   * which ends long polls and subscriptions. All other requests get their response, however long that takes. A GOAWAY
   * would not do, because the server then closes the connection after its shutdown grace period.
   */
  retire(nowMs: number): void {
    const { pending } = this;
    const awaited = new Set(pending.openIds().filter((id) => pending.sink(pending.find(id)) !== IGNORE));
    this.#retired = { atMs: nowMs, awaited };
    for (const id of awaited) {
      if (pending.sink(pending.find(id)).resends) this.about(Op.CANCEL, id, (w) => cancelRequest.write(w, {}));
    }
    this.#endWhenDrained();
  }

  /** Takes received bytes. The chunk may be kept, so it must not change. */
  receive(chunk: Buffer, nowMs: number): void {
    if (this.phase === 'ended') return;
    this.#lastReceivedMs = nowMs;
    this.#isPinging = false;
    let rest: Buffer | null = chunk;
    if (this.phase === 'preface') rest = this.#takePreface(chunk);
    if (rest === null) return;
    this.#frames.push(rest);
    while (!this.#hasEnded() && this.#frames.next()) this.#takeFrame();
    if (this.#frames.buffered <= rest.length) this.#frameBeganMs = nowMs;
    this.#endWhenDrained();
    if (this.#frames.failure !== null && !this.#hasEnded()) this.#violation('a broken frame');
  }

  /** PINGs a silent server and gives up one that stays silent. To be called about once a second. */
  tick(nowMs: number): void {
    // A late tick means that this process stood still. Bytes may wait unread in the socket, so that time
    // does not count as the server's silence.
    const lateMs = nowMs - this.#lastTickMs - 2_000;
    if (lateMs > 0) this.#lastReceivedMs += lateMs;
    this.#lastTickMs = nowMs;
    if (this.#retired !== null && nowMs - this.#retired.atMs >= RESEND_AFTER_MS) this.#giveUpResendable(this.#retired.awaited);
    if (this.phase !== 'ready' || this.#idleMs === IDLE_NEVER) return;
    const silentMs = nowMs - this.#lastReceivedMs;
    // On a slow link, the server's PING waits behind its other output, so a client that only receives must send one.
    this.#lastSentMs ??= nowMs;
    const seemsIdle = nowMs - this.#lastSentMs > this.server!.idleMs / 2;
    if (silentMs > this.#idleMs) {
      this.end(new LocalError(LocalCode.CONNECTION_LOST, `no byte from the server for ${Math.round(silentMs)} ms`, 'unknown'));
    } else if ((seemsIdle || silentMs > this.#idleMs / 2) && !this.#isPinging) {
      this.#isPinging = true;
      this.request(Op.PING, IGNORE, 0, (w) => ping.write(w, { data: Buffer.alloc(0) }));
    }
  }

  /** Ends the machine: open requests are lost. Repeated calls do nothing. */
  end(error: ProtocolError): void {
    if (this.phase === 'ended') return;
    this.phase = 'ended';
    const lost =
      error.code === LocalCode.CONNECTION_LOST
        ? error
        : new LocalError(LocalCode.CONNECTION_LOST, `the connection ended: ${error.message}`, 'unknown', error);
    // Before the requests are told, so that one that is sent again does not use this machine.
    this.#events.ended(error);
    this.pending.loseAll(lost);
  }

  #giveUpResendable(awaited: Set<number>): void {
    const { pending } = this;
    for (const id of awaited) {
      if (this.#hasEnded()) return;
      const slot = pending.find(id);
      const sink = pending.sink(slot);
      if (!sink.resends) continue;
      awaited.delete(id);
      pending.redirect(slot, IGNORE);
      sink.lost(pending.tag(slot), leftNode());
    }
    this.#endWhenDrained();
  }

  /** A method, so that the compiler does not narrow `phase` over calls that change it. */
  #hasEnded(): boolean {
    return this.phase === 'ended';
  }

  #takePreface(chunk: Buffer): Buffer | null {
    const bytes = this.#preface.length === 0 ? chunk : Buffer.concat([this.#preface, chunk]);
    // A server of another protocol may never send eight bytes, but its first byte tells.
    if (bytes.length === 0 || (bytes.length < PREFACE_SIZE && bytes[0] === PREFACE_MAGIC >>> 24)) {
      this.#preface = bytes;
      return null;
    }
    this.#preface = Buffer.alloc(0);
    const answer = decodePrefaceResponse(bytes);
    if (answer === null || answer.plane !== PLANE_CLIENT) {
      const what = bytes[0] === TLS_ALERT ? 'the server speaks nothing but TLS' : 'this is no sidelog server';
      this.end(new LocalError(LocalCode.PROTOCOL_VIOLATION, what, 'none'));
    } else if (answer.status !== 0 || answer.major !== MAJOR_VERSION) {
      this.end(new ProtocolError(answer.status || ErrorCode.UNSUPPORTED_VERSION));
    } else {
      this.phase = 'hello';
      return bytes.subarray(PREFACE_SIZE);
    }
    return null;
  }

  #sendHello(): void {
    const config = this.#config;
    this.request(Op.HELLO, this.#helloSink, 0, (w) =>
      helloRequest.write(
        w,
        {
          minor: FEATURES_MINOR,
          // Enough for the batches of any server. Memory is taken for received bytes only.
          maxFrame: FRAME_SIZE_MAX,
          idleMs: 0,
          features: Math.floor(config.random() * 16) * GREASE_FEATURE + FEATURES_KNOWN,
          clusterId: config.clusterId,
          client: config.name,
        },
        greaseType(Math.floor(config.random() * 8)),
      ),
    );
  }

  readonly #helloSink: AnswerSink = {
    answer: (_tag, frame) => {
      if (frame.status !== 0) return this.end(this.#errorOf(frame));
      const hello = helloResponse.read(this.#payloadOf(frame));
      const { clusterId, silenceMs = Number.POSITIVE_INFINITY } = this.#config;
      if (!clusterId.equals(ANY_CLUSTER) && !clusterId.equals(hello.clusterId)) return this.end(new ProtocolError(ErrorCode.WRONG_CLUSTER));
      this.server = {
        node: hello.node,
        server: hello.server,
        clusterId: hello.clusterId.toString('hex'),
        maxFrame: hello.maxFrame,
        maxBatch: hello.maxBatch,
        maxInflight: hello.maxInflight,
        idleMs: hello.idleMs,
        features: featuresOf(hello.features),
      };
      this.#idleMs = Math.min(hello.idleMs, silenceMs);
      if (hello.authRequired === 0) return this.#becomeReady();
      this.#sendAuth(hello.authMechs);
    },
    lost: () => undefined,
  };

  #sendAuth(mechs: readonly string[]): void {
    const { token } = this.#config;
    if (token === undefined) return this.end(missingTokenError());
    if (!mechs.includes('token')) {
      const message = 'the server does not accept tokens';
      return this.end(new ProtocolError(ErrorCode.AUTH_REQUIRED, { message }));
    }
    this.phase = 'auth';
    this.request(Op.AUTH, this.#authSink, 0, (w) => authRequest.write(w, { mech: 'token', data: Buffer.from(token) }));
  }

  readonly #authSink: AnswerSink = {
    answer: (_tag, frame) => {
      if (frame.status !== 0) return this.end(this.#errorOf(frame));
      if (authResponse.read(this.#payloadOf(frame)).done !== 1) return this.#violation('AUTH by token takes one step');
      this.#becomeReady();
    },
    lost: () => undefined,
  };

  #becomeReady(): void {
    this.phase = 'ready';
    this.#frames.maxFrame = FRAME_SIZE_MAX;
    this.#events.ready(this.server!);
  }

  #takeFrame(): void {
    const frames = this.#frames;
    try {
      if ((frames.flags & FLAG_RESPONSE) !== 0) this.#takeAnswer();
      else this.#takeRequest();
    } catch (error) {
      if (!(error instanceof FieldError)) throw error;
      this.#violation(`a broken ${opName(frames.op)}: ${error.message}`);
    }
  }

  #takeAnswer(): void {
    const { pending } = this, frames = this.#frames;
    const slot = pending.find(frames.id);
    if (slot < 0) return this.#violation(`an answer to a request that is not open (${opName(frames.op)} id ${frames.id})`);
    const op = pending.op(slot);
    const isItsOp = frames.op === op || (frames.op === Op.DELIVER && op === Op.SUBSCRIBE);
    if (!isItsOp) return this.#violation(`an answer ${opName(frames.op)} to a ${opName(op)}`);
    const sink = pending.sink(slot);
    const tag = pending.tag(slot);
    const more = (frames.flags & FLAG_MORE) !== 0;
    if (!more) pending.close(slot);
    if (!more && this.#retired !== null) {
      this.#retired.awaited.delete(frames.id);
      if (sink.resends && frames.status === ErrorCode.CANCELED) return sink.lost(tag, leftNode());
    }
    try {
      sink.answer(tag, frames, more);
    } catch (error) {
      // Its id is closed already, so the end of the connection would not reach this sink.
      if (error instanceof FieldError && !more) sink.lost(tag, brokenAnswer(error));
      throw error;
    }
    if (frames.status !== 0) this.#reportRefusal();
  }

  /** A separate method, so that a successful response allocates no closure. */
  #reportRefusal(): void {
    if (this.phase === 'ready') this.#events.refused?.(this.#frames.status, () => this.#errorOf(this.#frames));
  }

  #takeRequest(): void {
    const frames = this.#frames;
    if (frames.op === Op.GOAWAY) return this.#takeGoAway(goAway.read(this.#payloadOf(frames)));
    const w = this.output.writer;
    if (frames.op !== Op.PING) {
      const at = beginFrame(w, frames.op, FLAG_RESPONSE, ErrorCode.UNKNOWN_OP, frames.id);
      writeErrorBody(w, ErrorCode.UNKNOWN_OP);
      return this.finish(at);
    }
    const { data } = ping.read(this.#payloadOf(frames));
    const at = beginFrame(w, Op.PING, FLAG_RESPONSE, 0, frames.id);
    ping.write(w, { data });
    this.finish(at);
  }

  #takeGoAway(reason: GoAway): void {
    if ((reason.class & CLASS_FATAL) !== 0 || this.phase !== 'ready') {
      const { code, class: classBits, message, detail } = reason;
      return this.end(new ProtocolError(code, { ...detail, class: classBits, message }));
    }
    this.phase = 'draining';
    this.#isSentAway = true;
    this.#events.draining(reason);
  }

  /** After the server's GOAWAY and the last answer the connection has no use, and the server waits for its end. */
  #endWhenDrained(): void {
    if (this.#retired?.awaited.size === 0) return this.end(leftNode());
    if (!this.#isSentAway || this.pending.count > 0) return;
    this.end(new LocalError(LocalCode.CONNECTION_LOST, 'the server went away', 'none'));
  }

  #payloadOf(frame: FrameReader): Reader {
    return this.#reader.reset(frame.buffer, frame.start, frame.end);
  }

  #errorOf(frame: FrameReader): ProtocolError {
    return readErrorBody(this.#payloadOf(frame), frame.status);
  }

  #violation(what: string): void {
    this.end(new LocalError(LocalCode.PROTOCOL_VIOLATION, `the server sent ${what}`, 'unknown'));
  }
}

function leftNode(): ProtocolError {
  return new LocalError(LocalCode.CONNECTION_LOST, 'the client left a node that could not serve it', 'unknown');
}

function brokenAnswer(cause: FieldError): ProtocolError {
  return new LocalError(LocalCode.PROTOCOL_VIOLATION, `the server sent a broken answer: ${cause.message}`, 'unknown', cause);
}

/** For requests whose answer does not matter. */
const IGNORE: AnswerSink = { answer: () => undefined, lost: () => undefined };

/** From this size on, a second buffer in a vectored write is cheaper than a copy. */
const ATTACH_SIZE_MIN = 32 * 1024;
const BUFFER_SIZE = 64 * 1024;
const IDLE_SIZE = 4096;
/** Up to this size, a copy is cheaper than a new buffer. */
const COPY_SIZE_MAX = 2048;

/**
 * The bytes that a connection has to send. Small frames are gathered in one buffer; a large piece (a batch) is
 * passed on as it is, without a copy.
 */
export class Output {
  /** Small frames are written here; between calls it holds whole frames only. */
  readonly writer = new Writer(0);
  #chunks: Buffer[] = [];
  #chunkBytes = 0;

  constructor() {
    // A pooled buffer would keep a whole block of Node's pool alive for as long as the connection lasts.
    this.writer.buffer = Buffer.allocUnsafeSlow(IDLE_SIZE);
  }

  /** Bytes waiting. */
  get size(): number {
    return this.#chunkBytes + this.writer.length;
  }

  /** Appends bytes that will not change until they were sent. */
  append(bytes: Buffer): void {
    if (bytes.length < ATTACH_SIZE_MIN) {
      this.writer.raw(bytes);
      return;
    }
    this.#seal();
    this.#chunks.push(bytes);
    this.#chunkBytes += bytes.length;
  }

  /** All that waits, in order; the caller owns it. */
  take(): Buffer[] {
    this.#seal();
    const chunks = this.#chunks;
    this.#chunks = [];
    this.#chunkBytes = 0;
    return chunks;
  }

  #seal(): void {
    const writer = this.writer;
    if (writer.length === 0) return;
    this.#chunkBytes += writer.length;
    if (writer.length <= COPY_SIZE_MAX) {
      this.#chunks.push(Buffer.from(writer.view()));
      // An idle connection keeps 4 KiB.
      if (writer.buffer.length > IDLE_SIZE) writer.buffer = Buffer.allocUnsafeSlow(IDLE_SIZE);
    } else {
      this.#chunks.push(writer.view());
      // The next turn will probably write as much.
      writer.buffer = Buffer.allocUnsafeSlow(BUFFER_SIZE);
    }
    writer.clear();
  }
}
