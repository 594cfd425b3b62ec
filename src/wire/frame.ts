// Frames (docs/protocol.md §4) without I/O: FrameReader finds them in a stream of chunks, beginFrame and
// endFrame write their headers. It checks what makes a frame MALFORMED or FRAME_TOO_LARGE, nothing else.
//
// A frame that lies whole in one chunk is used where it lies. One that spans chunks is put together in
// `carry`, which grows with the bytes received, never by the length that a peer claims.
// Invariants: I10, nothing after the first broken header is interpreted; `buffered` counts all bytes
// that are held and not yet handed out (executed by `check`).
import { assert } from './assert.ts';
import { readU16, readU32, writeU16, writeU32 } from './bytes.ts';
import type { Writer } from './bytes.ts';
import { ErrorCode } from './errors.ts';
import { FRAME_HEADER_SIZE, FRAME_LENGTH_MIN, FRAME_SIZE_BEFORE_READY_MAX } from './limits.ts';
import { FLAG_RESPONSE, FLAGS_RESERVED } from './ops.ts';

/** A carry up to this size is kept for the next frame; a larger one is freed. */
const CARRY_KEEP_SIZE = 64 * 1024;
const CARRY_FIRST_SIZE = 512;
const EMPTY = Buffer.alloc(0);

export type FrameFailure = typeof ErrorCode.MALFORMED | typeof ErrorCode.FRAME_TOO_LARGE;

export class FrameReader {
  /** Largest length accepted, in bytes; applies to headers read after it was set. */
  maxFrame: number;
  failure: FrameFailure | null = null;
  /** Bytes held and not yet handed out. */
  buffered = 0;

  // The frame that next() found; valid until the next call of next() or push().
  buffer: Buffer = EMPTY;
  op = 0;
  flags = 0;
  status = 0;
  id = 0;
  /** Range of the payload in `buffer`. */
  start = 0;
  end = 0;

  /** What has come of a frame that lies in several chunks. */
  carry: Buffer = EMPTY;
  #chunk: Buffer = EMPTY;
  #position = 0;
  readonly #queue: Buffer[] = [];
  #carryLength = 0;
  /** Bytes of the carried frame, header included; 0 until its header is there and was checked. */
  #carryFrameSize = 0;

  constructor(maxFrame: number = FRAME_SIZE_BEFORE_READY_MAX) {
    this.maxFrame = maxFrame;
  }

  /** The size of the frame that is being collected from several chunks, or 0. */
  get carriedSize(): number {
    return this.#carryFrameSize;
  }

  /** Adds received bytes. The chunk is kept, not copied, until its frames were read. */
  push(chunk: Buffer): void {
    if (this.failure !== null || chunk.length === 0) return;
    this.buffered += chunk.length;
    if (this.#position === this.#chunk.length && this.#queue.length === 0) {
      this.#chunk = chunk;
      this.#position = 0;
    } else {
      this.#queue.push(chunk);
    }
    this.#check();
  }

  /** Moves to the next whole frame; false when there is none yet, and always after a failure. */
  next(): boolean {
    if (this.failure !== null) return false;
    while (this.#carryLength === 0) {
      const at = this.#position;
      const available = this.#chunk.length - at;
      if (available === 0) {
        if (!this.#nextChunk()) return this.#nothing();
        continue;
      }
      if (available < FRAME_HEADER_SIZE || !this.#headerFits(this.#chunk, at, available)) break;
      const size = 4 + readU32(this.#chunk, at);
      this.#position = at + size;
      this.buffered -= size;
      this.#show(this.#chunk, at, size);
      return true;
    }
    if (this.failure !== null) return this.#fail();
    return this.#nextCarried();
  }

  /** Puts the frame that next() has just found back: the next call finds it again, also after a push(). */
  unread(): void {
    const size = this.end - this.start + FRAME_HEADER_SIZE;
    assert(this.end >= FRAME_HEADER_SIZE, 'frame reader: only a frame that was found is put back');
    this.buffered += size;
    if (this.buffer === this.#chunk) {
      this.#position -= size;
    } else {
      this.carry = this.buffer;
      this.#carryLength = size;
      this.#carryFrameSize = size;
    }
    this.#nothing();
  }

  /** Frees memory that is only kept for the next frame; for a connection that has gone quiet. */
  shrink(): void {
    if (this.#carryLength === 0) this.carry = EMPTY;
  }

  /**
   * The reader will not overwrite the bytes of the present frame. Whoever keeps a view of the payload
   * calls this before the next next().
   */
  keep(): void {
    if (this.buffer === this.carry) this.carry = EMPTY;
  }

  /** True when the header at `at` is sound and the whole frame lies in `available` bytes. */
  #headerFits(buffer: Buffer, at: number, available: number): boolean {
    this.#judgeHeader(buffer, at);
    return this.failure === null && 4 + readU32(buffer, at) <= available;
  }

  /** Continues a frame that spans chunks. */
  #nextCarried(): boolean {
    for (;;) {
      const wanted = this.#carryFrameSize === 0 ? headerStep(this.#carryLength) : this.#carryFrameSize;
      if (this.#carryLength === wanted && this.#carryFrameSize !== 0) break;
      if (this.#carryLength < wanted) {
        if (this.#position === this.#chunk.length && !this.#nextChunk()) return this.#nothing();
        this.#take(wanted);
        if (this.#carryLength < wanted) continue;
      }
      if (this.#carryLength === 4) {
        // The length is checked as soon as it is there, so a frame that is too large is refused before it comes.
        this.#judgeLength(readU32(this.carry, 0));
      } else if (this.#carryLength === FRAME_HEADER_SIZE && this.#carryFrameSize === 0) {
        this.#judgeHeader(this.carry, 0);
        this.#carryFrameSize = 4 + readU32(this.carry, 0);
      }
      if (this.failure !== null) return this.#fail();
    }
    const size = this.#carryFrameSize;
    const frame = this.carry;
    this.#carryLength = 0;
    this.#carryFrameSize = 0;
    if (frame.length > CARRY_KEEP_SIZE) this.carry = EMPTY;
    this.buffered -= size;
    this.#show(frame, 0, size);
    return true;
  }

  /** Copies bytes of the chunk to the carry, until it holds `wanted` or the chunk is used up. */
  #take(wanted: number): void {
    const size = Math.min(wanted - this.#carryLength, this.#chunk.length - this.#position);
    const needed = this.#carryLength + size;
    if (needed > this.carry.length) {
      const grown = Math.max(needed, Math.min(wanted, this.carry.length * 2), CARRY_FIRST_SIZE);
      const larger = Buffer.allocUnsafeSlow(grown);
      this.carry.copy(larger, 0, 0, this.#carryLength);
      this.carry = larger;
    }
    this.#chunk.copy(this.carry, this.#carryLength, this.#position, this.#position + size);
    this.#carryLength = needed;
    this.#position += size;
  }

  /** Drops the used chunk and goes to the next one; false when there is none. */
  #nextChunk(): boolean {
    this.#chunk = this.#queue.shift() ?? EMPTY;
    this.#position = 0;
    return this.#chunk.length > 0;
  }

  #judgeLength(length: number): void {
    if (length < FRAME_LENGTH_MIN) this.failure = ErrorCode.MALFORMED;
    else if (length > this.maxFrame) this.failure = ErrorCode.FRAME_TOO_LARGE;
  }

  #judgeHeader(buffer: Buffer, at: number): void {
    this.#judgeLength(readU32(buffer, at));
    if (this.failure !== null) return;
    const flags = buffer[at + 5]!;
    if ((flags & FLAGS_RESERVED) !== 0) {
      this.failure = ErrorCode.MALFORMED;
    } else if ((flags & FLAG_RESPONSE) === 0) {
      const isGoAway = buffer[at + 4] === 0x04;
      if (readU16(buffer, at + 6) !== 0 || (readU32(buffer, at + 8) === 0 && !isGoAway)) {
        this.failure = ErrorCode.MALFORMED;
      }
    }
  }

  #show(buffer: Buffer, at: number, size: number): void {
    this.buffer = buffer;
    this.op = buffer[at + 4]!;
    this.flags = buffer[at + 5]!;
    this.status = readU16(buffer, at + 6);
    this.id = readU32(buffer, at + 8);
    this.start = at + FRAME_HEADER_SIZE;
    this.end = at + size;
    this.#check();
  }

  /** No whole frame: drops the buffer of the last one, so that an idle connection keeps no chunk alive. */
  #nothing(): false {
    this.buffer = EMPTY;
    this.start = 0;
    this.end = 0;
    this.#check();
    return false;
  }

  #fail(): false {
    this.#chunk = EMPTY;
    this.#position = 0;
    this.#queue.length = 0;
    this.carry = EMPTY;
    this.#carryLength = 0;
    this.#carryFrameSize = 0;
    this.buffered = 0;
    return this.#nothing();
  }

  #check(): void {
    assert(this.#position <= this.#chunk.length, 'frame reader: position lies in the chunk');
    assert(this.#carryLength <= this.carry.length, 'frame reader: carry holds what it says');
    assert(
      this.#queue.length > 0 || this.buffered === this.#chunk.length - this.#position + this.#carryLength,
      'frame reader: buffered counts every byte held',
    );
  }
}

/** Bytes of the header that are needed next: first the length, then the rest. */
function headerStep(have: number): number {
  return have < 4 ? 4 : FRAME_HEADER_SIZE;
}

/** Writes a frame header with the length left open; returns its position for endFrame. */
export function beginFrame(w: Writer, op: number, flags: number, status: number, id: number): number {
  const at = w.reserve(FRAME_HEADER_SIZE);
  const buffer = w.buffer;
  buffer[at + 4] = op;
  buffer[at + 5] = flags;
  writeU16(buffer, at + 6, status);
  writeU32(buffer, at + 8, id);
  return at;
}

/** Fills in the length of the frame begun at `at`; `extra` counts payload bytes sent from elsewhere. */
export function endFrame(w: Writer, at: number, extra = 0): void {
  writeU32(w.buffer, at, w.length - at - 4 + extra);
}
