// Applies the garbage policy to V8 and to the C allocator, for a server that runs in its own process. The state
// is global because the heap is. An embedded server leaves the heap to its application.
//
// Invariant: the timer runs only under a memory limit, and only while buffers are being allocated, so an idle
// node still sleeps.
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { MemoryPlan } from '../node/memory-budget.ts';
import { fixMmapThreshold, trimAllocator } from '../segment/disk/node-disk-map.ts';
import { GarbagePolicy, type Runtime } from './garbage-policy.ts';
import { trySetFlag } from './v8-flags.ts';

/** A fast client sends about a mebibyte in this time. */
const LIMIT_EVERY_MS = 2;
/** The timer stops after this many checks without a change. */
const UNCHANGED_CHECKS_MAX = 10;
const IDLE_CHECK_EVERY_MS = 1_000;
/** The share of the buffer budget up to which the young generation may grow. It can double once more. */
const YOUNG_SHARE = 1 / 6;

/** Below this budget, the server gives up some throughput to save memory. */
const SMALL_BUDGET_BYTES = 192 * 1024 * 1024;
const SMALL_MMAP_THRESHOLD_BYTES = 128 * 1024;
/**
 * Of the three compilers, only the middle one remains enabled. The baseline compiler's code takes 3 MiB, and the pool
 * would keep freed heap pages for 8 s.
 */
const SMALL_FLAGS_OF_NODE_26 = ['--no-turbofan', '--no-sparkplug', '--no-memory-pool'];

type Collect = (options?: { type: 'minor' }) => void;

class V8Runtime implements Runtime {
  readonly #youngBytesMax: number;
  #mayYoungGrow = true;
  #collect: Collect | null = null;

  constructor(plan: MemoryPlan) {
    this.#youngBytesMax = plan.bufferBytes * YOUNG_SHARE;
  }

  bufferBytes(): number {
    return getHeapStatistics().external_memory;
  }

  oldHeapBytes(): number {
    let bytes = 0;
    for (const space of getHeapSpaceStatistics()) {
      if (space.space_name === 'new_space') this.#limitYoung(space.space_size);
      else if (space.space_name !== 'new_large_object_space') bytes += space.space_used_size;
    }
    return bytes;
  }

  residentBytes(): number {
    return process.memoryUsage.rss();
  }

  collectYoung(): void {
    this.#tryCollect({ type: 'minor' });
  }

  collectAll(): void {
    this.#tryCollect();
  }

  trim(): void {
    trimAllocator();
  }

  /** V8 reads the maximum size of the young generation only at startup, but the growth factor at every use. */
  #limitYoung(sizeBytes: number): void {
    const mayGrow = sizeBytes < this.#youngBytesMax;
    if (mayGrow === this.#mayYoungGrow) return;
    this.#mayYoungGrow = mayGrow;
    trySetFlag(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`);
  }

  /** After the first failure, V8 alone schedules the collections. */
  #tryCollect(...options: Parameters<Collect>): void {
    try {
      this.#collect ??= exposeCollector();
      this.#collect(...options);
    } catch (error) {
      this.#collect = () => {};
      const effect = 'so it may use more memory than its budget';
      process.emitWarning(`sidelog cannot request garbage collections on this Node.js, ${effect}: ${error}`);
    }
  }
}

/** Called at first use, because V8 exposes the function only in a new context, which takes memory. */
function exposeCollector(): Collect {
  trySetFlag('--expose-gc');
  return runInNewContext('gc') as Collect;
}

class GarbageControl {
  readonly #policy: GarbagePolicy;
  readonly #isLimited: boolean;
  #timer: NodeJS.Timeout | null = null;
  #unchangedChecks = 0;
  #limitedAtMs = 0;
  #idleCheckedAtMs = 0;

  constructor(plan: MemoryPlan) {
    this.#policy = new GarbagePolicy(plan, new V8Runtime(plan));
    this.#isLimited = plan.processBytes !== null;
    // Make V8 free buffers synchronously, because GarbagePolicy measures memory right after a collection.
    if (this.#isLimited) trySetFlag('--no-concurrent-array-buffer-sweeping');
  }

  noteActivity(): void {
    const nowMs = performance.now();
    if (nowMs - this.#idleCheckedAtMs >= IDLE_CHECK_EVERY_MS) {
      this.#idleCheckedAtMs = nowMs;
      this.#policy.releaseIfIdle(nowMs);
    }
    if (nowMs - this.#limitedAtMs >= LIMIT_EVERY_MS) this.#limit(nowMs);
  }

  #limit(nowMs: number): void {
    this.#limitedAtMs = nowMs;
    if (this.#policy.limit(nowMs) && this.#isLimited) {
      this.#unchangedChecks = 0;
      this.#timer ??= setInterval(() => this.noteActivity(), 2 * LIMIT_EVERY_MS).unref();
    } else if (this.#timer !== null && ++this.#unchangedChecks >= UNCHANGED_CHECKS_MAX) {
      clearInterval(this.#timer);
      this.#timer = null;
    }
  }
}

let control: GarbageControl | null = null;

/** Call this after `tuneEngine`, which it may override. */
export function controlGarbage(plan: MemoryPlan): void {
  if ((plan.processBytes ?? Infinity) < SMALL_BUDGET_BYTES) {
    fixMmapThreshold(SMALL_MMAP_THRESHOLD_BYTES);
    // The optimizing compiler's memory grows with the size of what it inlines.
    trySetFlag('--max-inlined-bytecode-size-cumulative=400');
    if (process.versions.node.startsWith('26.')) for (const flag of SMALL_FLAGS_OF_NODE_26) trySetFlag(flag);
  }
  control = new GarbageControl(plan);
}

/** Call this whenever work begins, and at least once a second. It does nothing without `controlGarbage`. */
export function noteActivity(): void {
  control?.noteActivity();
}
