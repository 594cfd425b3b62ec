// Collects the copies of write groups into frames. One frame is in flight, and the next one fills meanwhile. A frame is
// written at the end of a turn. A small one may first wait for the writers that the last frame has acknowledged.
//
// Invariant: a frame is written only after the one before it was synced, so only the last frame can be torn.
import { assert } from '../../wire/assert.ts';
import { copyBytes } from '../../wire/bytes.ts';
import type { WriteGroup } from '../flusher.ts';
import type { GatheringPort } from '../log-options.ts';
import { COPY_HEAD_SIZE, encodeCopyHead, FRAME_HEAD_SIZE } from './format.ts';

/**
 * Writes and syncs the first `size` bytes of `frame`, and uses the buffer only until it returns. Resolves with false if
 * the frame may not be durable.
 */
export type StoreFrame = (frame: Buffer, size: number, groupCount: number) => Promise<boolean>;

/** The writers of a larger frame gain more from working during its sync. */
const GATHER_SIZE_MAX = 32 * 1024;

export class FrameQueue {
  /** Whether a frame is being written or synced. */
  isInFlight = false;
  readonly #buffer: Buffer;
  readonly #store: StoreFrame;
  readonly #defer: (task: () => void) => void;
  readonly #gathering: GatheringPort | undefined;
  /** Whether `#store` is using the buffer. It can wake a log, whose copy would then miss the frame. */
  #isStoring = false;
  #size = FRAME_HEAD_SIZE;
  #groupCount = 0;
  #lastGroupCount = 0;
  /** The result of the frame that is filling, which all of its groups share. */
  #result: Promise<boolean> | null = null;
  #resolve: (isDurable: boolean) => void = () => {};

  constructor(
    frameBytes: number,
    store: StoreFrame,
    defer: (task: () => void) => void,
    gathering?: GatheringPort,
  ) {
    this.#buffer = Buffer.allocUnsafeSlow(frameBytes);
    this.#store = store;
    this.#defer = defer;
    this.#gathering = gathering;
  }

  get bufferBytes(): number {
    return this.#buffer.length;
  }

  /** Whether another group would probably share its sync. */
  get isBusy(): boolean {
    return this.isInFlight || this.#groupCount > 0 || this.#lastGroupCount > 1;
  }

  hasRoomFor(group: WriteGroup): boolean {
    return !this.#isStoring && this.#size + COPY_HEAD_SIZE + group.bytes <= this.#buffer.length;
  }

  /** Copies a group for which there is room. Resolves with whether the copy is durable. */
  add(member: number, group: WriteGroup, commitIndex: number): Promise<boolean> {
    assert(this.hasRoomFor(group), 'the copy fits into the frame');
    encodeCopyHead(
      this.#buffer,
      this.#size,
      member,
      commitIndex,
      group.end.position - group.bytes,
      group.bytes,
    );
    this.#size += COPY_HEAD_SIZE;
    for (const { slab, from, to } of group.parts) {
      copyBytes(slab.buffer, from, to, this.#buffer, this.#size);
      this.#size += to - from;
    }
    this.#groupCount++;
    if (this.#result !== null) return this.#result;
    this.#result = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    if (!this.isInFlight) this.#defer(this.#writeTask);
    return this.#result;
  }

  readonly #writeTask = (): void => {
    const gathered = this.#size <= GATHER_SIZE_MAX ? this.#gathering?.wait() : null;
    if (gathered) void gathered.then(() => this.#write());
    else void this.#write();
  };

  async #write(): Promise<void> {
    assert(!this.isInFlight, 'one frame is in flight at a time');
    const resolve = this.#resolve;
    const size = this.#size;
    const gathering = size <= GATHER_SIZE_MAX ? this.#gathering : undefined;
    const beganMs = gathering?.nowMs() ?? 0;
    this.#isStoring = true;
    const stored = this.#store(this.#buffer, size, this.#groupCount);
    this.#isStoring = false;
    assert(this.#size === size, 'the frame has every copy that waits for it');
    this.#lastGroupCount = this.#groupCount;
    this.#size = FRAME_HEAD_SIZE;
    this.#groupCount = 0;
    this.#result = null;
    this.isInFlight = true;
    resolve(await stored);
    gathering?.noteSync(beganMs);
    this.isInFlight = false;
    // The logs that were just served can add their next groups until the end of this turn.
    if (this.#groupCount > 0) this.#defer(this.#writeTask);
  }
}
