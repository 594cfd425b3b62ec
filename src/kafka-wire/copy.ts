// Copies the many short ranges of which records and compressed blocks consist.

/** Up to this size a loop is faster than the views that a native copy needs. */
const LOOP_SIZE_MAX = 128;
/** A copy moves 8 bytes per step, so a target needs this much room beyond its last byte. */
const COPY_SLACK = 8;

/** A buffer with the objects that copying needs. Reading them from the buffer costs more than a short copy. */
export class Bytes {
  readonly buffer: Buffer;
  readonly view: DataView;
  readonly length: number;
  readonly #memory: ArrayBufferLike;
  readonly #start: number;

  constructor(buffer: Buffer) {
    this.buffer = buffer;
    this.length = buffer.length;
    this.#memory = buffer.buffer;
    this.#start = buffer.byteOffset;
    this.view = new DataView(this.#memory, this.#start, this.length);
  }

  /** Returns room for `size` bytes and the slack, which begins with the first `keptSize` bytes of `old`. */
  static allocate(size: number, old?: Bytes, keptSize = 0): Bytes {
    const buffer = Buffer.allocUnsafe(size + COPY_SLACK);
    old?.buffer.copy(buffer, 0, 0, keptSize);
    return new Bytes(buffer);
  }

  /** The size that `allocate` was asked for. */
  get capacity(): number {
    return this.length - COPY_SLACK;
  }

  /**
   * Copies `size` bytes, and may overwrite up to COPY_SLACK bytes after them. The caller must have checked both
   * ranges, which must not overlap.
   */
  copyTo(from: number, size: number, target: Bytes, to: number): void {
    if (size > LOOP_SIZE_MAX || from + size + COPY_SLACK > this.length) {
      target.buffer.set(new Uint8Array(this.#memory, this.#start + from, size), to);
      return;
    }
    const source = this.view;
    const { view } = target;
    for (let i = 0; i < size; i += 8) {
      view.setInt32(to + i, source.getInt32(from + i, true), true);
      view.setInt32(to + i + 4, source.getInt32(from + i + 4, true), true);
    }
  }
}
