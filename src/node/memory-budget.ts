// The node's memory budget. Caches and in-flight data draw on one amount. In-flight data has priority: caches
// are evicted to make room for it, and clients get backpressure only when in-flight data alone reaches its limit.
//
// Invariant: eviction runs at the end of a turn or in a tick, never inside the call that used the memory, so
// no caller loses a buffer that it has borrowed from a cache.
import { IDEMPOTENCY_KEYS_DEFAULT } from '../wire/idempotency.ts';

const MIB = 1024 * 1024;

/** What Node.js, the compiled program and a small heap need, whatever the load. */
const RUNTIME_BYTES = 106 * MIB;
/** The share of the remaining memory for buffers. The rest is for heap growth, garbage and fragmentation. */
const BUFFER_SHARE = 0.4;
const BUFFER_BYTES_MIN = 8 * MIB;
/** The total size of the caches on a node without a memory limit. */
const CACHE_BYTES_DEFAULT = 64 * MIB;
/** Caches keep this much under any pressure, so that a reader can finish with what it has just loaded. */
const CACHE_BYTES_MIN = 2 * MIB;
/** A cache entry is evicted after it has been unused for one to two of these intervals. */
const SWEEP_EVERY_MS = 5_000;
/** The upper limit of concurrent disk reads leaves room for syncs in the thread pool. */
const CONCURRENT_READS = { min: 2, max: 6 };
/** One disk read takes up to 4 MiB before anything counts it, and leaves as much garbage. */
const BUFFER_BYTES_PER_READ = 24 * MIB;

/** A receiver reports its progress once per mebibyte, so a smaller window would stall. */
const PEER_WINDOW_BYTES = { min: 2 * MIB, max: 16 * MIB };

/** The resident memory of an idle connection: 8 KiB for Kafka, 12 KiB for the binary protocol and 18 KiB for HTTP. */
const IDLE_CONNECTION_BYTES = 12 * 1024;
const CONNECTIONS_DEFAULT = 10_000;

/** A row of 60 bytes, and two links in the index. */
const IDEMPOTENCY_KEY_BYTES = 68;
/** So many keys fit into the headroom of the smallest budget. */
const IDEMPOTENCY_KEYS_OF_ANY_BUDGET = 200_000;

export interface MemoryPlan {
  /** The memory that the whole process may use, or null if there is no limit. */
  readonly processBytes: number | null;
  /** The limit for caches and in-flight data together. Infinity if the process has no limit. */
  readonly bufferBytes: number;
  /** The limit for caches while no data is in flight. */
  readonly cacheBytes: number;
  /** Replaces `bufferBytes` for limits that refuse clients, if other processes share the memory limit. */
  readonly admissionBytes?: number;
}

export function planMemory(processBytes: number | null): MemoryPlan {
  if (processBytes === null) return { processBytes, bufferBytes: Infinity, cacheBytes: CACHE_BYTES_DEFAULT };
  const bufferBytes = Math.max(BUFFER_BYTES_MIN, Math.floor((processBytes - RUNTIME_BYTES) * BUFFER_SHARE));
  return { processBytes, bufferBytes, cacheBytes: bufferBytes };
}

/** How many disk reads may run at once, over all connections. */
export function concurrentReadsMax({ bufferBytes }: MemoryPlan): number {
  const affordable = Math.floor(bufferBytes / BUFFER_BYTES_PER_READ);
  return Math.max(CONCURRENT_READS.min, Math.min(CONCURRENT_READS.max, affordable));
}

/** The default of `--max-connections`. Idle connections may take as much of the headroom as the buffers get. */
export function defaultConnectionsMax({ bufferBytes, admissionBytes = bufferBytes }: MemoryPlan): number {
  return Math.min(CONNECTIONS_DEFAULT, Math.floor(admissionBytes / IDLE_CONNECTION_BYTES));
}

/** The default of `--max-idempotency-keys`. One log's keys may take as much of the headroom as the buffers get. */
export function defaultIdempotencyKeysMax({ bufferBytes, admissionBytes = bufferBytes }: MemoryPlan): number {
  const affordable = Math.floor(admissionBytes / IDEMPOTENCY_KEY_BYTES);
  return Math.max(IDEMPOTENCY_KEYS_OF_ANY_BUDGET, Math.min(IDEMPOTENCY_KEYS_DEFAULT, affordable));
}

/** How many bytes may be in transit to one other node. Both nodes may have to keep them in memory. */
export function peerWindowBytes({ bufferBytes }: MemoryPlan): number {
  return Math.max(PEER_WINDOW_BYTES.min, Math.min(PEER_WINDOW_BYTES.max, Math.floor(bufferBytes / 4)));
}

/** The uses of memory that status and metrics report. */
const MEMORY_USES = [
  'tails',
  'indexes',
  'records',
  'keys',
  'unwritten',
  'http',
  'bucket',
  'pushes',
  'lanes',
  'kafka',
  'journal',
  'mirrors',
  'connections',
] as const;
export type MemoryUse = (typeof MEMORY_USES)[number];

/** Memory that cannot be evicted. Its owner applies backpressure. */
export interface MemoryHolder {
  readonly bytes: number;
}

export interface Cache extends MemoryHolder {
  /** The limit for this cache, even if the others leave room. */
  readonly bytesMax?: number;
  /** Evicts one entry. Returns false if no entry can be evicted now. */
  evictOne(): boolean;
  /** Evicts the entries that have not been used since the previous sweep. */
  sweep?(): void;
}

export class MemoryBudget {
  readonly plan: MemoryPlan;
  /** Bytes evicted to stay within the budget. Entries that expire because they are unused do not count. */
  evictedBytes = 0;
  readonly #defer: (task: () => void) => void;
  readonly #caches: Cache[] = [];
  readonly #holders: MemoryHolder[] = [];
  readonly #uses = new Map<MemoryHolder, MemoryUse>();
  #isEvictionScheduled = false;
  #sweepAtMs = 0;

  /** `defer` runs a task at the end of the current turn. */
  constructor(plan: MemoryPlan, defer: (task: () => void) => void) {
    this.plan = plan;
    this.#defer = defer;
  }

  /** The cache must call `check` whenever it has grown. */
  addCache(use: MemoryUse, cache: Cache): void {
    this.#caches.push(cache);
    this.#uses.set(cache, use);
  }

  addHolder(use: MemoryUse, holder: MemoryHolder): void {
    this.#holders.push(holder);
    this.#uses.set(holder, use);
  }

  get cachedBytes(): number {
    return totalBytes(this.#caches);
  }

  /** The bytes that in-flight data may still take if the caches are evicted. Negative when overdrawn. */
  get availableBytes(): number {
    return this.plan.bufferBytes - totalBytes(this.#holders);
  }

  usage(): Record<MemoryUse, number> {
    const usage = Object.fromEntries(MEMORY_USES.map((use) => [use, 0])) as Record<MemoryUse, number>;
    for (const [holder, use] of this.#uses) usage[use] += holder.bytes;
    return usage;
  }

  /** Schedules an eviction if the caches exceed their current limit. */
  readonly check = (): void => {
    if (this.#isEvictionScheduled || !(this.#isExceeded || this.#caches.some(exceedsOwnLimit))) return;
    this.#isEvictionScheduled = true;
    this.#defer(this.#evict);
  };

  /** Call about once a second. */
  tick(nowMs: number): void {
    this.#evict();
    if (nowMs < this.#sweepAtMs) return;
    this.#sweepAtMs = nowMs + SWEEP_EVERY_MS;
    for (const cache of this.#caches) cache.sweep?.();
  }

  get #isExceeded(): boolean {
    return this.cachedBytes > Math.min(this.plan.cacheBytes, Math.max(CACHE_BYTES_MIN, this.availableBytes));
  }

  /** Evicts from the largest cache first, so that one kind of load cannot empty the other caches. */
  readonly #evict = (): void => {
    this.#isEvictionScheduled = false;
    const bytesBefore = this.cachedBytes;
    for (const cache of this.#caches) {
      while (exceedsOwnLimit(cache)) if (!cache.evictOne()) break;
    }
    const candidates = [...this.#caches];
    while (candidates.length > 0 && this.#isExceeded) {
      const largest = candidates.reduce((a, b) => (b.bytes > a.bytes ? b : a));
      if (!largest.evictOne()) candidates.splice(candidates.indexOf(largest), 1);
    }
    this.evictedBytes += bytesBefore - this.cachedBytes;
  };
}

function exceedsOwnLimit({ bytes, bytesMax = Infinity }: Cache): boolean {
  return bytes > bytesMax;
}

function totalBytes(holders: readonly MemoryHolder[]): number {
  let bytes = 0;
  for (const holder of holders) bytes += holder.bytes;
  return bytes;
}
