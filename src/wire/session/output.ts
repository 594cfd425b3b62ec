// The outgoing half of a session: answers of the service become frames in the output queue, and the host
// is told once per turn that there is something to do. It holds the connection's state, because an answer
// may be written in some states only; life.ts and session.ts change the state and handle what comes in.
// Invariant: a frame is queued only for an open request, and none at all from CLOSING on.
import { assert } from '../assert.ts';
import type { Writer } from '../bytes.ts';
import { CLASS_FATAL, errorClass, ErrorCode } from '../errors.ts';
import type { ErrorOptions } from '../errors.ts';
import { greaseAtRandom } from '../layout.ts';
import { FRAME_SIZE_BEFORE_READY_MAX } from '../limits.ts';
import { Op } from '../ops.ts';
import { writeError, writeOk, writeProduceAck } from './answers.ts';
import { KEY_WAITS_MAX, OpenRequests } from './open-requests.ts';
import type { ConnectedSession, Identity, SessionConfig, SessionHost, SessionMemory } from './ports.ts';

/** With more bytes of unsent output than this, nothing more is read. */
export const OUTPUT_HIGH_SIZE = 1024 * 1024;
/**
 * With more than this, data ops add nothing. The largest DELIVER (512 KiB) on top still leaves room for acks
 * below OUTPUT_HIGH_SIZE, so a subscription that nobody reads does not stop the writes of its connection.
 */
export const DATA_HIGH_SIZE = 448 * 1024;
/** Below this, data ops that had stopped go on. It is half, so that the connection reads in between. */
export const DATA_LOW_SIZE = DATA_HIGH_SIZE / 2;
/** What a postponed answer counts as: a connection has at most 128 of them. */
const POSTPONED_SIZE = 8 * 1024;
/** About one of so many answers carries a TLV without meaning, so that clients learn to ignore it (SL-TYPE-26). */
const GREASE_EVERY = 8;
/** Unsent session frames beyond which nothing more is read. */
const SESSION_FRAMES_WAITING_MAX = 1_000;

/** In the order of a connection's life; comparisons with < and >= rely on it. */
export const State = { PREFACE: 0, HELLO: 1, AUTH: 2, READY: 3, DRAINING: 4, CLOSING: 5, CLOSED: 6 } as const;
export type State = (typeof State)[keyof typeof State];

/** The service knows only the limit of a connection, and would name that. */
function tooManyReads(limit: number): ErrorOptions {
  const message = `this node serves ${limit} subscriptions and waiting fetches; see --max-waiting-reads`;
  return { limit, message };
}

export abstract class SessionOutput implements ConnectedSession {
  attachment: unknown = undefined;
  identity: Identity;
  readonly isForwarded = false;
  peerMaxFrame = FRAME_SIZE_BEFORE_READY_MAX;
  readonly memory: SessionMemory | undefined;

  protected readonly config: SessionConfig;
  protected readonly host: SessionHost;
  protected readonly out = new OutputQueue();
  protected readonly requests: OpenRequests;
  protected state: State = State.PREFACE;
  /** Back-pressure keeps received bytes from being parsed. */
  protected blocked = false;
  /** Data ops were stopped by the high-water mark. */
  protected hungry = false;
  #postponedRequests = 0;
  /** The host was told to call turnEnd(). */
  protected signalled = false;
  /** The service was told that the connection, or the peer's half of it, has ended. */
  protected closedTold = false;

  constructor(config: SessionConfig, host: SessionHost, identity: Identity) {
    this.config = config;
    this.requests = new OpenRequests(config.waitingReads);
    this.host = host;
    this.identity = identity;
    this.memory = config.openMemory?.(() => {
      this.hungry = true;
      this.signal();
    });
  }

  abstract goAway(code: ErrorCode, message: string): void;
  abstract receive(chunk: Buffer, nowMs: number): void;
  abstract peerEnded(nowMs: number): void;
  abstract peerClosed(): void;
  abstract readonly dueMs: number;
  abstract readonly summary: ConnectedSession['summary'];
  abstract tick(nowMs: number, hostReads?: boolean): void;
  abstract turnEnd(): void;
  abstract written(bytes: number): void;
  /** Ends the connection with a GOAWAY. */
  protected abstract fail(code: ErrorCode, options?: ErrorOptions): void;

  get draining(): boolean {
    return this.state >= State.DRAINING;
  }

  get dead(): boolean {
    return this.state >= State.CLOSING;
  }

  get outputBytes(): number {
    return this.out.size;
  }

  get wantsData(): boolean {
    return this.out.size < DATA_HIGH_SIZE && this.state < State.CLOSING && this.memory?.wantsData !== false;
  }

  postponed(requests: number): void {
    this.#postponedRequests = requests;
    if (this.blocked) this.signal();
  }

  isOpen(id: number): boolean {
    return this.requests.has(id);
  }

  produceAck(
    id: number, baseOffset: number, nextOffset: number, appendTime: number, term: number,
    durability: number, copies: number, flags: number, logUid: Uint8Array | null,
  ): void {
    if (!this.#takesAnswer(id, Op.PRODUCE, false)) return;
    writeProduceAck(this.out, id, baseOffset, nextOffset, appendTime, term, durability, copies, flags, logUid);
    this.queued();
  }

  reply(id: number, op: Op, write: ((w: Writer) => void) | null, more = false): void {
    if (!this.#takesAnswer(id, op, more)) return;
    const grease = greaseAtRandom(this.config.random(), GREASE_EVERY);
    const length = writeOk(this.out, op, id, write, more, 0, grease, this.peerMaxFrame);
    if (length > this.peerMaxFrame) this.#refuseLength(id, op, more, length);
    this.queued();
  }

  replyWithData(id: number, op: Op, head: (w: Writer) => void, data: readonly Buffer[], more: boolean): boolean {
    if (!this.#takesAnswer(id, op, more)) return true;
    let size = 0;
    for (const buffer of data) size += buffer.length;
    const length = writeOk(this.out, op, id, head, more, size, 0, this.peerMaxFrame);
    const fits = length <= this.peerMaxFrame;
    if (fits) for (const buffer of data) this.out.appendForeign(buffer);
    else this.#refuseLength(id, op, more, length);
    this.queued();
    return fits;
  }

  error(id: number, op: Op, code: ErrorCode, options: ErrorOptions = {}): void {
    if (!this.#takesAnswer(id, op, false)) return;
    if (((options.class ?? errorClass(code)) & CLASS_FATAL) !== 0) return this.fail(code, options);
    const sharedLimit = code === ErrorCode.TOO_MANY_INFLIGHT ? this.requests.sharedLimitReached : null;
    writeError(this.out, op, id, code, sharedLimit === null ? options : tooManyReads(sharedLimit));
    this.queued();
  }

  toWaiting(id: number, kind: 'fetch' | 'subscription' | 'key'): boolean {
    if (this.dead) return true;
    if (this.closedTold) {
      // The peer's stream has ended: a wait that would begin now is cancelled like the others.
      this.requests.close(id);
      this.signal();
      return true;
    }
    const max = kind === 'fetch' ? this.config.maxWaits : this.config.maxSubscriptions;
    const isWaiting = this.requests.toWaiting(id, kind, kind === 'key' ? KEY_WAITS_MAX : max);
    if (isWaiting && this.blocked) this.signal();
    return isWaiting;
  }

  takeOutput(maxBytes: number): Buffer[] {
    return this.out.take(maxBytes);
  }

  protected isOverfull(): boolean {
    const size = this.out.size + this.#postponedRequests * POSTPONED_SIZE;
    return size > OUTPUT_HIGH_SIZE || this.out.sessionFrames > SESSION_FRAMES_WAITING_MAX;
  }

  /** True when the request is open and the connection can still carry its answer. */
  #takesAnswer(id: number, op: number, more: boolean): boolean {
    if (this.state >= State.CLOSING) return false;
    if (this.requests.answer(id, op, more)) return true;
    assert(this.closedTold, 'only an open request is answered, and once');
    return false;
  }

  /** Ends a request whose answer is too long. HELLO cannot rule that out: a batch may stem from a higher max_batch. */
  #refuseLength(id: number, op: Op, more: boolean, length: number): void {
    if (more) this.requests.answer(id, op, false);
    const message = `the answer does not fit a frame: connect with a max_frame of at least ${length}`;
    writeError(this.out, op, id, ErrorCode.BATCH_TOO_LARGE, { message, limit: this.peerMaxFrame });
  }

  protected queued(): void {
    this.memory?.setOutput(this.out.size);
    if (this.out.size >= DATA_HIGH_SIZE) this.hungry = true;
    if (!this.signalled) this.signal();
  }

  protected signal(): void {
    if (this.signalled) return;
    this.signalled = true;
    this.host.outputReady(this);
  }
}

// The bytes that a connection still has to send, in order: pooled chunks for small frames, and
// foreign buffers (record batches) queued behind their frame head without copying.
//
//   written ≤ taken ≤ queued     (running byte counts; all three go back to 0 when all is written)
//   ├──────────┤ the socket has them   ├────────┤ taken by the host   ├─────────┤ still here
//
// A chunk is filled up behind bytes that were already taken, and given back to the pool when its
// last byte was counted by `written`; an empty queue holds no chunk.

const NO_CHUNK = Buffer.alloc(0);
/** Used entries that may stand at the front of a list before it is cut. */
const CONSUMED_MAX = 64;

export class OutputQueue {
  /** The chunk being filled; where `reserve` points into. */
  chunk: Buffer = NO_CHUNK;
  /** Session frames (PING answers) that may be unwritten; the count may be a little too high. */
  sessionFrames = 0;

  readonly #pool: ChunkPool;
  /** chunk[runStart, used) is queued but not yet in `ready`. */
  #used = 0;
  #runStart = 0;
  #ready: Buffer[] = [];
  #readyHead = 0;
  /** Full chunks, each with the count at which its last byte is written. */
  #retired: Buffer[] = [];
  #retiredEnds: number[] = [];
  #retiredHead = 0;
  #queued = 0;
  #taken = 0;
  #writtenCount = 0;
  #sizeClass = 0;
  /** Session frames up to `markAt` bytes, and since. Two generations instead of a list. */
  #markAt = 0;
  #marked = 0;

  constructor(pool: ChunkPool = sharedChunkPool) {
    this.#pool = pool;
  }

  /** Bytes not yet accepted by the socket. */
  get size(): number {
    return this.#queued - this.#writtenCount;
  }

  /** Queues `size` contiguous bytes, at most the smallest chunk. Returns where they begin in `chunk`; write them at once. */
  reserve(size: number): number {
    if (this.#used + size > this.chunk.length) this.#nextChunk();
    const at = this.#used;
    this.#used = at + size;
    this.#queued += size;
    return at;
  }

  /** Queues a copy of source[start, end). */
  append(source: Buffer, start: number, end: number): void {
    for (let from = start; from < end; ) {
      if (this.#used === this.chunk.length) this.#nextChunk();
      const size = Math.min(end - from, this.chunk.length - this.#used);
      source.copy(this.chunk, this.#used, from, from + size);
      this.#used += size;
      this.#queued += size;
      from += size;
    }
  }

  /** Queues `buffer` itself; its bytes must not change until they are written. */
  appendForeign(buffer: Buffer): void {
    if (buffer.length === 0) return;
    this.#closeRun();
    this.#ready.push(buffer);
    this.#queued += buffer.length;
  }

  /** Notes that the bytes queued last are a session frame. */
  countSessionFrame(): void {
    this.sessionFrames++;
  }

  /** Hands out up to `maxBytes` in order. They stay as they are until `written` has counted them. */
  take(maxBytes: number): Buffer[] {
    this.#closeRun();
    const out: Buffer[] = [];
    let room = maxBytes;
    while (room > 0 && this.#readyHead < this.#ready.length) {
      let buffer = this.#ready[this.#readyHead]!;
      if (buffer.length > room) {
        this.#ready[this.#readyHead] = buffer.subarray(room);
        buffer = buffer.subarray(0, room);
      } else {
        this.#ready[this.#readyHead++] = NO_CHUNK;
      }
      out.push(buffer);
      room -= buffer.length;
      this.#taken += buffer.length;
    }
    this.#trimReady();
    return out;
  }

  /** The socket is done with `bytes` more of what was taken: their memory may be used again. */
  written(bytes: number): void {
    assert(bytes >= 0, 'written bytes are counted up');
    assert(this.#writtenCount + bytes <= this.#taken, 'only what was taken can be written');
    this.#writtenCount += bytes;
    while (this.#retiredHead < this.#retired.length && this.#retiredEnds[this.#retiredHead]! <= this.#writtenCount) {
      this.#pool.give(this.#retired[this.#retiredHead]!);
      this.#retired[this.#retiredHead++] = NO_CHUNK;
    }
    this.#trimRetired();
    if (this.sessionFrames > 0 && this.#markAt <= this.#writtenCount) {
      this.sessionFrames -= this.#marked;
      this.#startMark();
    }
    if (this.#writtenCount === this.#queued) this.#reset();
  }

  /** Forgets everything, also bytes that the host has taken: their chunks are left to the garbage collector. */
  discard(): void {
    this.chunk = NO_CHUNK;
    this.#used = this.#runStart = 0;
    this.#ready = [];
    this.#retired = [];
    this.#retiredEnds = [];
    this.#readyHead = this.#retiredHead = 0;
    this.#queued = this.#taken = this.#writtenCount = 0;
    this.sessionFrames = this.#marked = this.#markAt = 0;
  }

  /** All is written: the chunk goes back, and the next one is smaller if this one was hardly used. */
  #reset(): void {
    if (this.chunk !== NO_CHUNK) this.#pool.give(this.chunk);
    if (this.#queued * 8 < CHUNK_SIZES[this.#sizeClass]! && this.#sizeClass > 0) this.#sizeClass--;
    this.chunk = NO_CHUNK;
    this.#used = this.#runStart = 0;
    this.#queued = this.#taken = this.#writtenCount = 0;
    this.sessionFrames = this.#marked = this.#markAt = 0;
  }

  #nextChunk(): void {
    if (this.chunk !== NO_CHUNK) {
      this.#closeRun();
      this.#retired.push(this.chunk);
      this.#retiredEnds.push(this.#queued);
      if (this.#sizeClass < CHUNK_SIZES.length - 1) this.#sizeClass++;
    }
    this.chunk = this.#pool.take(this.#sizeClass);
    this.#used = this.#runStart = 0;
  }

  #closeRun(): void {
    if (this.#runStart === this.#used) return;
    this.#ready.push(this.chunk.subarray(this.#runStart, this.#used));
    this.#runStart = this.#used;
  }

  #startMark(): void {
    this.#marked = this.sessionFrames;
    this.#markAt = this.#queued;
  }

  #trimReady(): void {
    if (this.#readyHead === this.#ready.length) {
      this.#ready.length = 0;
      this.#readyHead = 0;
    } else if (this.#readyHead > CONSUMED_MAX && this.#readyHead * 2 > this.#ready.length) {
      this.#ready.splice(0, this.#readyHead);
      this.#readyHead = 0;
    }
  }

  #trimRetired(): void {
    if (this.#retiredHead === 0) return;
    if (this.#retiredHead === this.#retired.length || this.#retiredHead > CONSUMED_MAX) {
      this.#retired.splice(0, this.#retiredHead);
      this.#retiredEnds.splice(0, this.#retiredHead);
      this.#retiredHead = 0;
    }
  }
}

/** Bytes per chunk, smallest first. */
export const CHUNK_SIZES = [4 * 1024, 16 * 1024, 64 * 1024] as const;
/** Free bytes kept per size: what one turn of a loaded node uses, and little beside the heap. */
const FREE_BYTES_MAX = 2 * 1024 * 1024;

/**
 * Output chunks in three sizes, used again and again. A busy connection writes thousands of small answers per
 * turn into one large chunk; one with a single answer holds 4 KiB, so that ten thousand slow readers do not
 * hold ten thousand large chunks. Beyond a bound, free chunks are left to the garbage collector.
 */
export class ChunkPool {
  readonly #free: Buffer[][] = CHUNK_SIZES.map(() => []);

  /** A chunk of CHUNK_SIZES[sizeClass] bytes; it holds garbage. */
  take(sizeClass: number): Buffer {
    return this.#free[sizeClass]!.pop() ?? Buffer.allocUnsafeSlow(CHUNK_SIZES[sizeClass]!);
  }

  /** Takes back a chunk that nobody reads any more. */
  give(chunk: Buffer): void {
    const sizeClass = CHUNK_SIZES.indexOf(chunk.length as 4096);
    assert(sizeClass >= 0, 'only chunks of this pool come back');
    const free = this.#free[sizeClass]!;
    if ((free.length + 1) * chunk.length <= FREE_BYTES_MAX) free.push(chunk);
  }
}

/** The process-wide pool. */
const sharedChunkPool = new ChunkPool();
