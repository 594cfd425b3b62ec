// A bucket on simulated time, and the processes that reach it. A process can be paused or killed; what it has
// sent is carried out all the same.
import { type ObjectStore, StoreError } from '../../../src/features/bucket/store.ts';
import type { Prng } from '../../support/prng.ts';
import { Scheduler } from '../core/scheduler.ts';

const TIMEOUT_MS = 10_000;
/** The store's clock has nothing to do with anybody's monotonic one. */
const EPOCH_MS = 1_800_000_000_000;

export class Site {
  readonly scheduler = new Scheduler();
  readonly objects = new Map<string, { bytes: Buffer; modifiedMs: number }>();
  readonly prng: Prng;
  isUnreachable = false;
  /** The share of calls that end without an answer. */
  failureRate = 0;
  /** How long after its timeout a call may still be carried out. */
  lateMsMax = 0;
  onChange: (key: string) => void = () => {};

  constructor(prng: Prng) {
    this.prng = prng;
  }

  get nowMs(): number {
    return this.scheduler.nowUs / 1000;
  }

  after(ms: number, task: () => void): void {
    this.scheduler.after(ms * 1000, task);
  }

  pass(ms: number, isOver = () => false): Promise<void> {
    return this.scheduler.run(this.scheduler.nowUs + ms * 1000, isOver);
  }

  keysUnder(prefix: string): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }
}

export class Host {
  readonly site: Site;
  readonly store: ObjectStore;
  isDead = false;
  /** Asked at each call to the store, so that faults meet the narrowest moments. */
  onCall: () => void = () => {};
  #pausedUntilMs = 0;

  constructor(site: Site) {
    this.site = site;
    const { objects } = site;
    this.store = {
      url: 's3://sim/pool',
      create: (key, bytes) =>
        this.#call(() => {
          if (objects.has(key)) return 'exists';
          objects.set(key, { bytes: Buffer.from(bytes), modifiedMs: EPOCH_MS + site.nowMs });
          site.onChange(key);
          return 'created';
        }),
      get: (key) => this.#call(() => objects.get(key)?.bytes ?? null),
      list: (prefix) =>
        this.#call(() =>
          site.keysUnder(prefix).map((key) => {
            const { bytes, modifiedMs } = objects.get(key)!;
            return { key, size: bytes.length, modifiedMs };
          }),
        ),
      delete: (key) =>
        this.#call(() => {
          if (objects.delete(key)) site.onChange(key);
        }),
      findExpiry: async () => null,
      isConsistentOnlyPerRegion: async () => false,
      listOldVersions: async () => [],
      deleteVersion: async () => {},
      dateMs: () => EPOCH_MS + site.nowMs,
    };
  }

  pause(ms: number): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.site.nowMs + ms);
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        signal?.removeEventListener('abort', end);
        resolve();
      };
      if (signal?.aborted) return resolve();
      signal?.addEventListener('abort', end);
      this.#after(ms, end);
    });
  }

  #after(ms: number, task: () => void): void {
    this.site.after(ms, () => {
      const leftMs = this.#pausedUntilMs - this.site.nowMs;
      if (leftMs > 0) this.#after(leftMs + 1, task);
      else if (!this.isDead) task();
    });
  }

  #call<Result>(carryOut: () => Result): Promise<Result> {
    const { site } = this;
    const { prng } = site;
    this.onCall();
    return new Promise((resolve, reject) => {
      if (site.isUnreachable || prng.chance(site.failureRate)) {
        if (!site.isUnreachable && prng.chance(0.7)) site.after(prng.between(0, site.lateMsMax), carryOut);
        this.#after(prng.pick([50, TIMEOUT_MS]), () => reject(new StoreError('unknown', 'no answer')));
        return;
      }
      site.after(prng.between(5, 100), () => {
        const result = carryOut();
        this.#after(prng.between(5, 100), () => resolve(result));
      });
    });
  }
}
