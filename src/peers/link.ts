// One connection between two nodes, for one plane: first both prove who they are (proof.ts), then they exchange frames.
// The dialer sends messages, beats and questions. The acceptor answers questions and reports how many bytes it has
// taken. So the bytes under way to a node are limited over all logs, and a slow disk delays only what is for it.
//
// It is a state machine under tls/connection.ts, like a client's session, and has no socket and no clock.
//
// Invariants: no message is read before both sides have proved who they are; frames arrive in order; what waits for a
// connection is dropped with it, because its sender finds out and sends again.
import type { NodeId } from '../raft/types.ts';
import { readU32, writeU32 } from '../wire/bytes.ts';
import { sentenceFor } from '../wire/error-sentences.ts';
import { errorName, ErrorCode } from '../wire/errors.ts';
import { FRAME_SIZE_MAX, PREFACE_SIZE } from '../wire/limits.ts';
import { decodePrefaceResponse, encodePrefaceRequest, encodePrefaceResponse } from '../wire/messages.ts';
import { MAJOR_VERSION } from '../wire/ops.ts';
import type { ClientSummary } from '../wire/session/client-summary.ts';
import { OutputQueue } from '../wire/session/output.ts';
import { CallError, Calls } from './calls.ts';
import {
  CHALLENGE_SIZE, decodeChallenge, decodeIntroduction, decodeOpen, encodeChallenge, encodeIntroduction, encodeOpen, explainVerdict,
  INTRODUCTION_SIZE_MAX, isSameProof, NOBODY, OPEN_SIZE, PEER_VERSION, PROOF_SIZE, proofOf, Verdict, WELCOME_SIZE,
} from './proof.ts';
import type { Exchange, Introduction, Side } from './proof.ts';

/** The proof takes two round trips. After this time the connection is closed. */
const PROOF_MS = 5_000;
/** A connection that was silent for this time is closed. TCP itself needs minutes for that after a long partition. */
const SILENT_MS = 3_000;
export const SILENT = 'the other node is silent';
/** A refused side has this time to read the reason. */
const LAST_WORDS_MS = 1_000;
/** Taken bytes are reported when there are this many, or after this time. */
const TAKEN_STEP = 1024 * 1024;
const TAKEN_EVERY_MS = 500;
/** From here on a buffer is sent as it is; smaller ones are copied together. */
const FOREIGN_SIZE_MIN = 16 * 1024;

/** u32 size of what follows, u8 type. */
const HEAD_SIZE = 5;
const EMPTY = Buffer.alloc(0);

/** From the side that dialed: MESSAGE, BEAT, QUESTION. Back to it: TAKEN, ANSWER, FAILURE. */
const FrameType = { MESSAGE: 1, BEAT: 2, QUESTION: 3, TAKEN: 4, ANSWER: 5, FAILURE: 6 } as const;
type FrameType = (typeof FrameType)[keyof typeof FrameType];

/** What the TLS connection below proves. */
export interface Channel {
  /** Ties a proof to this very TLS connection; empty in plaintext. */
  readonly binding: Buffer;
  /** The URI in a certificate of the cluster's authority; '' = there is none. */
  readonly certificate: string;
  /** The serial number of the other side's certificate, if it has shown one. */
  readonly serial?: string | undefined;
  /** The cluster that this node's own certificate is bound to, if any. */
  readonly ownCluster?: string | undefined;
}

export interface LinkHost {
  /** Where the other side is, for people. */
  readonly peer: string;
  /** Call `turnEnd` at the end of the turn, then take output. */
  outputReady(): void;
  /** Write what is left, then end. */
  finish(): void;
  destroy(): void;
}

export interface LinkEvents {
  /** Decides whether the other side, which has proved that it is a node, is let in. */
  judge(link: PeerLink, introduction: Introduction): Verdict;
  /** Both sides have proved who they are. */
  opened(link: PeerLink): void;
  /** The buffer may be kept. */
  message(link: PeerLink, message: Buffer): void;
  beat(link: PeerLink, bytes: Buffer): void;
  /** Answers a question. If it rejects, the other node gets the message of the error. The question may be kept. */
  answer(link: PeerLink, topic: number, question: Buffer): Promise<Buffer>;
  /** The other side has taken bytes: there may be room again. */
  taken(link: PeerLink): void;
  /** Called once. `why` is for people. */
  ended(link: PeerLink, why: string): void;
}

export interface LinkOptions {
  readonly role: 'dialer' | 'acceptor';
  /** 'R' or 'B' as its byte. */
  readonly plane: number;
  readonly self: Side;
  readonly introduction: Introduction;
  /** Whom the dialer expects; the acceptor's own id. */
  readonly wanted: NodeId;
  /** Of the cluster; empty where certificates alone prove who is there, or nothing does. */
  readonly secret: Buffer;
  readonly channel: Channel;
}

export class PeerLink {
  readonly options: LinkOptions;
  readonly host: LinkHost;
  /** The other side; null until it has proved who it is. */
  peer: Side | null = null;
  /** How the other side calls itself. */
  peerName = '';
  /** Both sides have proved who they are, and the connection stands. */
  open = false;
  /** Why this side has refused the other one, if it has. */
  verdict: Verdict = Verdict.OK;
  /** Of the dialer: why the other side has refused this node, if it has. */
  refusal: number = Verdict.OK;
  /** One of the two sides has refused the handshake, so the reason says what to do. */
  wasRefused = false;
  /** The socket is gone. */
  gone = false;
  /** Of the dialer: bytes that the other side has not taken yet. */
  pendingBytes = 0;
  readonly #events: LinkEvents;
  readonly #out = new OutputQueue();
  readonly #calls = new Calls();
  /** What was received and not read yet, from `#at` in the first piece on. */
  #input: Buffer[] = [];
  #at = 0;
  #inputBytes = 0;
  /** Of what comes next, where that begins with its size; −1 = not known yet. */
  #size = -1;
  /** Reads what comes next; false when there is not enough of it. Null = nothing is read any more. */
  #next: (() => boolean) | null;
  #exchange: Exchange | null = null;
  #nowMs: number;
  /** The last sign of life; before the proof is done, when the connection began; after the end, when that was. */
  #sinceMs: number;
  #signalled = false;
  /** Of the dialer: the bytes of the beats since its last other frame. */
  #beatBytes = 0;
  /** Of the acceptor: taken, and not told yet. */
  #takenBytes = 0;
  #toldMs = -Infinity;
  #held = false;

  constructor(options: LinkOptions, host: LinkHost, events: LinkEvents, nowMs: number) {
    this.options = options;
    this.host = host;
    this.#events = events;
    this.#nowMs = this.#sinceMs = nowMs;
    const { role, plane, self, wanted } = options;
    if (role === 'dialer') {
      this.#next = this.#readPreface;
      this.#write(encodePrefaceRequest({ plane, maxMajor: MAJOR_VERSION, minMajor: MAJOR_VERSION }));
      this.#write(encodeOpen(self, wanted));
    } else {
      // Its preface was read by whoever made this link.
      this.#next = this.#readOpen;
      this.#write(encodePrefaceResponse({ plane, major: MAJOR_VERSION, status: 0 }));
    }
  }

  get summary(): ClientSummary {
    return { protocol: 'peer', identity: (this.open && this.peerName) || null, name: '' };
  }

  /** One of the two is in no cluster yet: only questions about joining are taken. */
  get isStranger(): boolean {
    return this.options.self.clusterId === NOBODY || this.peer?.clusterId === NOBODY;
  }

  /** Of the dialer: what it has sent was taken, and what it has asked was answered. Beats do not count: one may always be under way. */
  get isDone(): boolean {
    return this.isTaken && this.#calls.none;
  }

  /** Like `isDone`, but responses may be outstanding. */
  get isTaken(): boolean {
    return this.pendingBytes <= this.#beatBytes;
  }

  // What the dialer sends; only while `open`

  /** One message of raft/codec.ts; the bytes must not change. */
  send(message: Buffer): void {
    this.#sendFrame(FrameType.MESSAGE, message);
  }

  beat(bytes: Buffer): void {
    this.#sendFrame(FrameType.BEAT, bytes);
  }

  /** Rejects with CallError. */
  ask(topic: number, question: Buffer, timeoutMs: number): Promise<Buffer> {
    if (this.#calls.full) return Promise.reject(new CallError('too many questions to the other node are unanswered', false));
    return this.#calls.ask(this.#nowMs + timeoutMs, (id) => this.#sendFrame(FrameType.QUESTION, question, [id, topic]));
  }

  #sendFrame(type: FrameType, bytes: Buffer, numbers: readonly number[] = []): void {
    if (this.pendingBytes === 0) this.#sinceMs = this.#nowMs;
    const size = this.#frame(type, bytes, numbers);
    this.pendingBytes += size;
    this.#beatBytes = type === FrameType.BEAT ? this.#beatBytes + size : 0;
  }

  // What the acceptor does

  /** While the disk has too much to write, taken bytes are not reported, so the other side soon stops sending. */
  hold(held: boolean): void {
    this.#held = held;
  }

  /** Ends the connection at once. */
  close(why: string): void {
    if (this.#next === null) return;
    this.#end(why);
    this.host.destroy();
  }

  #end(why: string): void {
    this.#next = null;
    this.#sinceMs = this.#nowMs;
    this.#input = [];
    this.#events.ended(this, why);
    this.open = false;
    this.#calls.end();
  }

  // What tls/connection.ts calls

  receive(chunk: Buffer): void {
    if (this.#next === null) return;
    this.#input.push(chunk);
    this.#inputBytes += chunk.length;
    while (this.#next !== null && this.#next());
  }

  peerEnded(): void {
    this.close('the other node has ended the connection');
  }

  peerClosed(): void {
    this.gone = true;
    if (this.#next !== null) this.#end('the connection was lost');
  }

  turnEnd(): void {
    this.#signalled = false;
  }

  get outputBytes(): number {
    return this.#out.size;
  }

  takeOutput(bytesMax: number): Buffer[] {
    return this.#out.take(bytesMax);
  }

  written(bytes: number): void {
    this.#out.written(bytes);
  }

  /** To be called at each tick, with a time that does not count stalls of this process. */
  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    const silentMs = nowMs - this.#sinceMs;
    if (this.#next === null) {
      if (!this.gone && silentMs >= LAST_WORDS_MS) this.host.destroy();
    } else if (!this.open) {
      if (silentMs >= PROOF_MS) this.close('the other side did not prove in time that it is a node');
    } else if (silentMs >= SILENT_MS && (this.options.role === 'acceptor' || this.pendingBytes > 0)) {
      this.close(SILENT);
    } else {
      this.#calls.tick(nowMs);
      if (this.#takenBytes >= (nowMs - this.#toldMs < TAKEN_EVERY_MS ? TAKEN_STEP : 1)) this.#tellTaken();
    }
  }

  // The proof

  readonly #readPreface = (): boolean => {
    const bytes = this.#take(PREFACE_SIZE);
    if (bytes === null) return false;
    const answer = decodePrefaceResponse(bytes);
    if (answer === null) return this.#stop('no sidelog server answers at this address');
    if (answer.status === ErrorCode.FORBIDDEN) return this.#stop('the other node takes no peers: start it with --cluster-secret-file or --cluster-ca');
    if (answer.status !== 0) {
      const code = errorName(answer.status);
      return this.#stop(`the other node refuses the connection: ${code}: ${sentenceFor(code)}`);
    }
    return this.#goOn(this.#readChallenge);
  };

  readonly #readOpen = (): boolean => {
    const bytes = this.#take(OPEN_SIZE);
    if (bytes === null) return false;
    const { plane, self, channel } = this.options;
    const dialer = decodeOpen(bytes);
    const verdict = judge(dialer, self, dialer.wanted === self.nodeId || dialer.wanted === NOBODY);
    this.#write(encodeChallenge(verdict, self));
    if (verdict !== Verdict.OK) return this.#refuse(verdict);
    this.#exchange = { plane, dialer, acceptor: self, binding: channel.binding };
    return this.#goOn(this.#readProof);
  };

  readonly #readChallenge = (): boolean => {
    const bytes = this.#take(CHALLENGE_SIZE);
    if (bytes === null) return false;
    const { plane, self, channel, secret, wanted, introduction } = this.options;
    const acceptor = decodeChallenge(bytes);
    if (acceptor.verdict !== Verdict.OK) return this.#stop(this.#explain(acceptor.verdict));
    const verdict = judge(acceptor, self, acceptor.nodeId === wanted || wanted === NOBODY);
    if (verdict !== Verdict.OK) return this.#stop(this.#explain(verdict));
    this.#exchange = { plane, dialer: self, acceptor, binding: channel.binding };
    this.#write(proofOf(secret, 'dialer', this.#exchange));
    this.#writeSized(encodeIntroduction(introduction));
    return this.#goOn(this.#readWelcome);
  };

  readonly #readProof = (): boolean => {
    const proof = this.#take(PROOF_SIZE);
    if (proof === null) return false;
    if (!isSameProof(proof, proofOf(this.options.secret, 'dialer', this.#exchange!))) {
      this.#writeWelcome(Verdict.WRONG_SECRET);
      return this.#refuse(Verdict.WRONG_SECRET);
    }
    this.peer = this.#exchange!.dialer;
    return this.#goOn(this.#readIntroduction);
  };

  readonly #readWelcome = (): boolean => {
    const bytes = this.#take(WELCOME_SIZE);
    if (bytes === null) return false;
    this.refusal = bytes[0]!;
    if (this.refusal !== Verdict.OK) return this.#stop(this.#explain(this.refusal));
    const isProved = isSameProof(bytes.subarray(1), proofOf(this.options.secret, 'acceptor', this.#exchange!));
    if (!isProved) return this.#stop(this.#explain(Verdict.WRONG_SECRET));
    this.peer = this.#exchange!.acceptor;
    return this.#goOn(this.#readIntroduction);
  };

  readonly #readIntroduction = (): boolean => {
    const bytes = this.#takeSized(INTRODUCTION_SIZE_MAX);
    if (bytes === null) return false;
    const introduction = decodeIntroduction(bytes);
    this.peerName = introduction?.name ?? '';
    const verdict = introduction === null ? Verdict.VERSION : this.#events.judge(this, introduction);
    const isAcceptor = this.options.role === 'acceptor';
    if (isAcceptor) this.#writeWelcome(verdict);
    if (verdict !== Verdict.OK) return this.#refuse(verdict);
    if (isAcceptor) this.#writeSized(encodeIntroduction(this.options.introduction));
    this.#exchange = null;
    this.#sinceMs = this.#nowMs;
    this.open = true;
    this.#goOn(isAcceptor ? this.#readFrame : this.#readAnswer);
    this.#events.opened(this);
    return true;
  };

  /** A refused side gets no proof, because that is made with the secret. */
  #writeWelcome(verdict: Verdict): void {
    const proof = verdict === Verdict.OK ? proofOf(this.options.secret, 'acceptor', this.#exchange!) : Buffer.alloc(PROOF_SIZE);
    this.#write(Buffer.concat([Buffer.from([verdict]), proof]));
  }

  #goOn(next: () => boolean): true {
    this.#next = next;
    return true;
  }

  #stop(why: string): false {
    this.close(why);
    return false;
  }

  /** The end, after what was written is read. */
  #refuse(verdict: Verdict): false {
    this.verdict = verdict;
    this.#end(this.#explain(verdict));
    this.host.finish();
    return false;
  }

  #explain(verdict: number): string {
    this.wasRefused = true;
    return explainVerdict(verdict);
  }

  // Frames

  readonly #readFrame = (): boolean => {
    const frame = this.#takeSized(FRAME_SIZE_MAX);
    if (frame === null) return false;
    this.#sinceMs = this.#nowMs;
    this.#takenBytes += 4 + frame.length;
    const bytes = frame.subarray(1);
    if (frame[0] === FrameType.MESSAGE && !this.isStranger) this.#events.message(this, bytes);
    else if (frame[0] === FrameType.BEAT && !this.isStranger) this.#events.beat(this, bytes);
    else if (frame[0] === FrameType.QUESTION && bytes.length >= 8) this.#answer(readU32(bytes, 0), readU32(bytes, 4), bytes.subarray(8));
    // An empty beat is answered at once: a connection that is being replaced waits for that.
    const isAsked = frame[0] === FrameType.BEAT && bytes.length === 0;
    if ((isAsked || this.#takenBytes >= TAKEN_STEP) && !this.#held) this.#tellTaken();
    return true;
  };

  /** An async function would keep its parameters, and so the question's memory, until the answer. */
  #answer(id: number, topic: number, question: Buffer): void {
    let answering: Promise<Buffer>;
    try {
      answering = this.#events.answer(this, topic, question);
    } catch (error) {
      answering = Promise.reject(error);
    }
    void this.#reply(id, answering);
  }

  async #reply(id: number, answering: Promise<Buffer>): Promise<void> {
    let type: FrameType = FrameType.ANSWER;
    let bytes: Buffer;
    try {
      bytes = await answering;
    } catch (error) {
      type = FrameType.FAILURE;
      bytes = Buffer.from((error as Error).message);
    }
    if (this.open) this.#frame(type, bytes, [id]);
  }

  /** While reports are held back, a 0 shows that this node is alive. */
  #tellTaken(): void {
    this.#toldMs = this.#nowMs;
    this.#frame(FrameType.TAKEN, EMPTY, [this.#held ? 0 : this.#takenBytes]);
    if (!this.#held) this.#takenBytes = 0;
  }

  readonly #readAnswer = (): boolean => {
    const frame = this.#takeSized(FRAME_SIZE_MAX);
    if (frame === null) return false;
    this.#sinceMs = this.#nowMs;
    // A number follows each type that this version knows.
    if (frame.length < 5) return true;
    const number = readU32(frame, 1);
    if (frame[0] === FrameType.ANSWER) this.#calls.answered(number, frame.subarray(5), null);
    else if (frame[0] === FrameType.FAILURE) this.#calls.answered(number, EMPTY, frame.toString('utf8', 5));
    else if (frame[0] === FrameType.TAKEN) {
      this.pendingBytes -= number;
      if (this.pendingBytes < 0) return this.#stop('the other node has taken more than it was sent');
      this.#events.taken(this);
    }
    return true;
  };

  // Bytes

  /** The next `size` bytes in one piece, or null while they are not all there. */
  #take(size: number): Buffer | null {
    if (size === 0) return EMPTY;
    if (this.#inputBytes < size) return null;
    if (this.#input[0]!.length - this.#at < size) {
      // Without what was read of the first piece, which is often a whole large frame.
      this.#input = [Buffer.concat(this.#input.with(0, this.#input[0]!.subarray(this.#at)))];
      this.#at = 0;
    }
    const first = this.#input[0]!;
    const taken = first.subarray(this.#at, this.#at + size);
    this.#at += size;
    this.#inputBytes -= size;
    if (this.#at === first.length) {
      this.#input.shift();
      this.#at = 0;
    }
    return taken;
  }

  /** What its u32 size stands before. */
  #takeSized(sizeMax: number): Buffer | null {
    if (this.#size < 0) {
      const head = this.#take(4);
      if (head === null) return null;
      const size = readU32(head, 0);
      if (size > sizeMax) {
        this.close('the other node sends more at once than any node does');
        return null;
      }
      this.#size = size;
    }
    const bytes = this.#take(this.#size);
    if (bytes !== null) this.#size = -1;
    return bytes;
  }

  #write(bytes: Buffer): void {
    this.#out.append(bytes, 0, bytes.length);
    this.#signal();
  }

  #writeSized(bytes: Buffer): void {
    const size = Buffer.alloc(4);
    writeU32(size, 0, bytes.length);
    this.#write(Buffer.concat([size, bytes]));
  }

  /** Returns the bytes that it takes. */
  #frame(type: FrameType, bytes: Buffer, numbers: readonly number[]): number {
    const headSize = HEAD_SIZE + 4 * numbers.length;
    const at = this.#out.reserve(headSize);
    const { chunk } = this.#out;
    writeU32(chunk, at, headSize - 4 + bytes.length);
    chunk[at + 4] = type;
    for (let i = 0; i < numbers.length; i++) writeU32(chunk, at + HEAD_SIZE + 4 * i, numbers[i]!);
    if (bytes.length >= FOREIGN_SIZE_MIN) this.#out.appendForeign(bytes);
    else this.#out.append(bytes, 0, bytes.length);
    this.#signal();
    return headSize + bytes.length;
  }

  #signal(): void {
    if (this.#signalled) return;
    this.#signalled = true;
    this.host.outputReady();
  }
}

/** What can be said of the other side before any proof, in the order in which a person would look for the fault. */
function judge({ version, clusterId }: Side & { readonly version: number }, self: Side, isRightNode: boolean): Verdict {
  if (version !== PEER_VERSION) return Verdict.VERSION;
  const areStrangers = clusterId === NOBODY || self.clusterId === NOBODY;
  if (clusterId !== self.clusterId && !areStrangers) return Verdict.OTHER_CLUSTER;
  return isRightNode ? Verdict.OK : Verdict.OTHER_NODE;
}
