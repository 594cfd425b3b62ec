// One connection of the scripted server: cuts the client's bytes into requests, and judges each.
import type { Socket } from 'node:net';
import { Failure } from '../../engine/failure.ts';
import { errorFrame } from '../../mock/answers.ts';
import { GOOD_PREFACE, isGoodPreface, RequestJudge } from '../../mock/judge.ts';
import { DecodeError, decodeRequest, decodeResponse, encodeRequest } from '../../wire/codec.ts';
import type { Frame } from '../../wire/frame.ts';
import { buildFrame, FLAG_RESPONSE, FrameSplitter } from '../../wire/frame.ts';
import { LAYOUTS, opName } from '../../wire/layouts.ts';
import type { ScriptedRead } from './read.ts';
import { Request } from './request.ts';
import { breachOf } from './rules.ts';
import type { ScriptedServer } from './server.ts';

const GREASE_OP = 0x7f;
const SPLIT_PAUSE_MS = 3;

export class Connection {
  readonly server: ScriptedServer;
  /** The address of the node. */
  readonly node: string;
  readonly number: number;
  readonly reads = new Map<number, ScriptedRead>();
  /** The data of the client's answers to PINGs, by id. */
  readonly pongs = new Map<number, Buffer>();
  /** The active feature bits. */
  features = 0n;
  /** The longest frame that the client takes. */
  maxFrame = 0;
  endedBy: 'client' | 'server' | null = null;
  /** Stops reading in a frame of which so many bytes have come. */
  stallsAt = Infinity;
  /** The connection stays open, but carries nothing in either direction, as after a power failure. */
  isSilent = false;
  readonly #socket: Socket;
  /** The output that waits while the connection is throttled. */
  #delayed: Buffer | null = null;
  readonly #splitter = new FrameSplitter();
  readonly #judge = new RequestJudge();
  /** Null once it is whole. */
  #preface: Buffer | null = Buffer.alloc(0);

  constructor(server: ScriptedServer, socket: Socket, node: string, number: number) {
    this.server = server;
    this.#socket = socket;
    this.node = node;
    this.number = number;
    this.note(`opened at ${node}`);
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('drain', () => this.note('the client has taken a large answer'));
    for (const event of ['end', 'error', 'close']) socket.on(event, () => this.#end('client'));
  }

  get hasPreface(): boolean {
    return this.#preface === null;
  }

  get isStalled(): boolean {
    return this.#socket.isPaused();
  }

  /** Bytes that have not left this process yet. */
  get unsentSize(): number {
    return this.#socket.writableLength;
  }

  note(text: string): void {
    this.server.journal.note(`connection ${this.number}: ${text}`);
  }

  send(frame: Buffer): void {
    if (this.endedBy !== null || this.isSilent) return;
    if ((frame[5]! & FLAG_RESPONSE) !== 0) this.#judge.answered(frame);
    if (this.#delayed === null) this.#socket.write(frame);
    else this.#delayed = Buffer.concat([this.#delayed, frame]);
  }

  /** Of the frames that `write` sends, `size` bytes leave now, and the rest after a pause unless the connection ends. */
  splitOutput(size: number, write: () => void): void {
    if (this.#delayed !== null || this.endedBy !== null) {
      write();
      return;
    }
    this.#delayed = Buffer.alloc(0);
    write();
    this.#socket.write(this.#delayed.subarray(0, size));
    setTimeout(() => {
      if (this.endedBy === null) this.#socket.write(this.#delayed!.subarray(size));
      this.#delayed = null;
    }, SPLIT_PAUSE_MS);
  }

  /**
   * Delays the frames that `write` sends after their first `size` bytes, until `pause` resolves. PING `id` precedes
   * them in the same packet, so its response shows that the client has read the first part.
   */
  async splitAfterPing(
    id: number,
    size: number,
    write: () => void,
    pause: () => Promise<unknown>,
  ): Promise<void> {
    this.#delayed = Buffer.alloc(0);
    this.ping(id, Buffer.alloc(0));
    const end = this.#delayed.length + size;
    write();
    this.#socket.write(this.#delayed.subarray(0, end));
    await pause();
    if (this.endedBy === null) this.#socket.write(this.#delayed.subarray(end));
    this.#delayed = null;
  }

  /** Sends only ten bytes per second while `steps` run, and then the rest. */
  async throttleDuring<T>(steps: () => Promise<T>): Promise<T> {
    this.#delayed = Buffer.alloc(0);
    const release = (size: number): void => {
      if (this.endedBy === null) this.#socket.write(this.#delayed!.subarray(0, size));
      this.#delayed = this.#delayed!.subarray(size);
    };
    const timer = setInterval(release, 100, 1);
    try {
      return await steps();
    } finally {
      clearInterval(timer);
      release(this.#delayed.length);
      this.#delayed = null;
    }
  }

  ping(id: number, data: Buffer): void {
    this.note(`the server sends PING ${id}`);
    this.send(buildFrame({ op: LAYOUTS.PING.op, id, payload: encodeRequest('PING', { data }) }));
  }

  resume(): void {
    this.stallsAt = Infinity;
    this.#socket.resume();
  }

  drop(): void {
    this.#end('server');
  }

  #end(by: 'client' | 'server'): void {
    if (this.endedBy !== null) return;
    this.endedBy = by;
    for (const read of this.reads.values()) read.drop();
    this.#socket.destroySoon();
    this.note(`ended by the ${by}`);
  }

  #receive(chunk: Buffer): void {
    if (this.isSilent) return;
    this.#splitter.push(this.#preface === null ? chunk : this.#takePreface(chunk));
    for (let frame = this.#nextFrame(); frame !== null; frame = this.#nextFrame()) {
      try {
        this.#take(frame);
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
        this.#breach(`${opName(frame.op)} ${frame.id} does not have its layout: ${error.message}`);
      }
    }
    if (this.#splitter.held < this.stallsAt) return;
    this.#socket.pause();
    this.note('the server stops reading');
  }

  #nextFrame(): Frame | null {
    try {
      return this.endedBy === null ? this.#splitter.next() : null;
    } catch (error) {
      this.#breach((error as Error).message);
      return null;
    }
  }

  /** Returns what comes after it. */
  #takePreface(chunk: Buffer): Buffer {
    const bytes = Buffer.concat([this.#preface!, chunk]);
    this.#preface = bytes.length < GOOD_PREFACE.length ? bytes : null;
    if (this.#preface === null) {
      if (!isGoodPreface(bytes)) this.#breach(`the preface ${bytes.toString('hex', 0, 8)}`);
      else this.#socket.write((this.number === 1 && this.server.firstPreface) || GOOD_PREFACE);
    }
    return bytes.subarray(GOOD_PREFACE.length);
  }

  #take(frame: Frame): void {
    const name = opName(frame.op);
    if ((frame.flags & FLAG_RESPONSE) !== 0) {
      if (name === 'PING') this.pongs.set(frame.id, decodeResponse('PING', frame.payload).data);
      this.note(`the client answers ${name} ${frame.id}`);
      return;
    }
    for (const fault of this.#judge.faultsOf(frame)) this.#breach(fault);
    if (frame.op === GREASE_OP) this.send(errorFrame(frame.op, frame.id, 'UNKNOWN_OP', {}));
    else if (name === undefined) this.#breach(`SL-HELLO-22: the op ${frame.op.toString(16)} is not active`);
    else {
      const request = new Request(this, name, frame.id, decodeRequest(name, frame.payload));
      this.note(`${name} ${frame.id}${request.summary}`);
      const breach = breachOf(request);
      if (breach === null) this.server.dispatch(request);
      else this.#breach(breach);
    }
  }

  #breach(text: string): void {
    this.server.journal.fail(new Failure('the client broke the protocol', 'a sound request', text));
    this.drop();
  }
}
