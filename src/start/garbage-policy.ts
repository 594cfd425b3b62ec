// Decides when the server collects garbage itself. V8 lets tens of mebibytes of dead buffers pile up before it
// collects them, which is too much for a small container, and it does not collect them on an idle node.
//
// Invariant: a full collection under load runs only after memory has grown by a minimum since the last one, so
// a live set that exceeds the budget cannot cause back-to-back collections.
import type { MemoryPlan } from '../node/memory-budget.ts';

const MIB = 1024 * 1024;
/** The long-lived objects of a server that has handled every kind of request. */
const BASE_HEAP_BYTES = 14 * MIB;
/** Short-lived buffers, such as those of socket reads, are collected at least this often. */
const YOUNG_BYTES_MAX = 6 * MIB;
/** An idle node allocates a few small buffers in each tick. They do not count as a change. */
const CHANGE_BYTES_MIN = 32 * 1024;
const FULL_GROWTH_BYTES_MIN = 4 * MIB;
/** The node counts as idle while its memory grows by less than this between two samples. */
const IDLE_GROWTH_BYTES_MAX = MIB;
/**
 * A node that calls `limit` more often than this between two samples is busy, even if its memory is steady. A
 * full collection would pause its requests and discard optimized code. Ticks and heartbeats stay below this.
 */
const IDLE_CALLS_MAX = 150;
/** Longer than the time for which the caches keep unused entries. */
const IDLE_MS = 13_000;
/** An idle node releases memory only if its resident size has grown by this much since it last did. */
const RELEASE_BYTES_MIN = 16 * MIB;

/** Above this share of the budget, the allocator's free memory is returned to the kernel under load too. */
const TRIM_SHARE = 0.8;
const TRIM_EVERY_MS = 100;

export interface Runtime {
  /** The bytes of buffers outside the heap, including dead ones. */
  bufferBytes(): number;
  /** The bytes of the old generation, including dead objects. */
  oldHeapBytes(): number;
  residentBytes(): number;
  collectYoung(): void;
  collectAll(): void;
  /** Returns the allocator's free memory to the operating system, where that is possible. */
  trim(): void;
}

export class GarbagePolicy {
  readonly #runtime: Runtime;
  /** Buffers may grow by this much between collections of the young generation. */
  readonly #youngBytesMax: number;
  /** Above this total of buffers and old heap, a full collection runs. */
  readonly #totalBytesMax: number;
  readonly #residentBytesMax: number;
  #trimCheckedAtMs = 0;
  #bufferBytesLow = 0;
  #liveBytes = 0;
  #previousBufferBytes = 0;
  #previousBytes = 0;
  #activeAtMs = 0;
  #callsSinceSample = 0;
  #releasedResidentBytes: number;
  #isTrimDue = false;

  constructor({ bufferBytes, processBytes }: MemoryPlan, runtime: Runtime) {
    this.#runtime = runtime;
    this.#youngBytesMax = Math.min(YOUNG_BYTES_MAX, bufferBytes / 4);
    this.#totalBytesMax = BASE_HEAP_BYTES + bufferBytes;
    this.#residentBytesMax = TRIM_SHARE * (processBytes ?? Infinity);
    this.#releasedResidentBytes = runtime.residentBytes();
  }

  /** Collects garbage if there is too much. Returns true if buffers were allocated or freed since the last call. */
  limit(nowMs: number): boolean {
    const runtime = this.#runtime;
    this.#callsSinceSample++;
    let bytes = runtime.bufferBytes();
    const hasChanged = Math.abs(bytes - this.#previousBufferBytes) >= CHANGE_BYTES_MIN;
    if (bytes > this.#bufferBytesLow + this.#youngBytesMax) {
      runtime.collectYoung();
      bytes = this.#bufferBytesLow = runtime.bufferBytes();
    }
    this.#bufferBytesLow = Math.min(this.#bufferBytesLow, bytes);
    this.#previousBufferBytes = bytes;
    // Without a limit, V8 schedules full collections. Its own are incremental, so their pauses are shorter.
    if (this.#totalBytesMax === Infinity) return hasChanged;
    this.#limitOld();
    if (hasChanged && nowMs - this.#trimCheckedAtMs >= TRIM_EVERY_MS) {
      this.#trimCheckedAtMs = nowMs;
      if (runtime.residentBytes() > this.#residentBytesMax) runtime.trim();
    }
    return hasChanged;
  }

  #limitOld(): void {
    const runtime = this.#runtime;
    const oldBytes = this.#bufferBytesLow + runtime.oldHeapBytes();
    this.#liveBytes = Math.min(this.#liveBytes, oldBytes);
    const growthMin = Math.max(FULL_GROWTH_BYTES_MIN, this.#liveBytes / 12);
    if (oldBytes <= Math.max(this.#totalBytesMax, this.#liveBytes + growthMin)) return;
    runtime.collectAll();
    this.#bufferBytesLow = runtime.bufferBytes();
    this.#liveBytes = this.#bufferBytesLow + runtime.oldHeapBytes();
  }

  /** Releases memory once after a busy period has ended. Call about once a second. */
  releaseIfIdle(nowMs: number): void {
    const runtime = this.#runtime;
    if (this.#isTrimDue) {
      // V8 frees the memory of dead buffers in the background, so the trim waits for the next call.
      this.#isTrimDue = false;
      runtime.trim();
      this.#releasedResidentBytes = runtime.residentBytes();
    }
    const bytes = runtime.bufferBytes() + runtime.oldHeapBytes();
    if (bytes - this.#previousBytes > IDLE_GROWTH_BYTES_MAX) this.#activeAtMs = nowMs;
    if (this.#callsSinceSample > IDLE_CALLS_MAX) this.#activeAtMs = nowMs;
    this.#callsSinceSample = 0;
    this.#previousBytes = bytes;
    if (nowMs - this.#activeAtMs < IDLE_MS) return;
    this.#activeAtMs = nowMs;
    const residentBytes = runtime.residentBytes();
    this.#releasedResidentBytes = Math.min(this.#releasedResidentBytes, residentBytes);
    if (residentBytes < this.#releasedResidentBytes + RELEASE_BYTES_MIN) return;
    runtime.collectAll();
    this.#isTrimDue = true;
  }
}
