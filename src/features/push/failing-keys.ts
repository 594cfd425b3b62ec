// The keys of a fair push whose jobs have had overloads recently, each with its own limit and pauses. Pure; times
// are monotonic.
import { Backoff } from './backoff.ts';

/** The key hash of a job that has no key, or whose group is not fair. */
export const NO_KEY = 0;

/** Each claim lists these keys. If more keys fail, the push backs off as a whole. */
const KEYS_MAX = 64;
/** Overloads of different keys within this time of each other may have one cause. */
const RELATED_MS = 30_000;
/** A key is forgotten after this time without a request. */
const IDLE_MS_MAX = 120_000;

export interface FailingKey {
  readonly backoff: Backoff;
  /** When the key's current series of overloads began. Null once the application has handled one of its jobs. */
  failingSinceMs: number | null;
  failedMs: number;
  /** When a job of the key last started or had an overload. */
  activeMs: number;
}

export class FailingKeys {
  /** By key hash. The key that failed last comes last. */
  readonly byHash = new Map<number, FailingKey>();
  readonly #ceiling: number;

  constructor(ceiling: number) {
    this.#ceiling = ceiling;
  }

  get isBackingOff(): boolean {
    return this.byHash.size > 0 && [...this.byHash.values()].some(({ backoff }) => backoff.isActive);
  }

  /**
   * Whether an overload may have a cause beyond its key, because another key has just failed too. A key is left
   * out once it is backing off and the application has handled other jobs meanwhile, last at `respondedMs`.
   */
  isWidespread(hash: number, startedMs: number, respondedMs: number): boolean {
    let hasOtherFailed = false;
    for (const [other, { backoff, failingSinceMs, failedMs }] of this.byHash) {
      const failsAlone = backoff.isActive && respondedMs > (failingSinceMs ?? Infinity);
      if (other === hash && failsAlone) return false;
      hasOtherFailed ||= other !== hash && !failsAlone && failedMs >= startedMs - RELATED_MS;
    }
    return hasOtherFailed;
  }

  /**
   * Notes an overload, and returns the key's backoff. If the job may have crashed the application, earlier
   * responses no longer show that only this key fails.
   */
  failed(hash: number, mayHaveCrashed: boolean, nowMs: number): Backoff {
    const known = this.byHash.get(hash);
    const backoff = known?.backoff ?? new Backoff(this.#ceiling);
    const failingSinceMs = mayHaveCrashed ? nowMs : (known?.failingSinceMs ?? nowMs);
    this.byHash.delete(hash);
    this.byHash.set(hash, { backoff, failingSinceMs, failedMs: nowMs, activeMs: nowMs });
    if (this.byHash.size > KEYS_MAX) this.byHash.delete(this.byHash.keys().next().value!);
    return backoff;
  }

  handled(hash: number, isSuccess: boolean, isFast: boolean): void {
    const key = this.byHash.get(hash);
    if (key === undefined) return;
    key.failingSinceMs = null;
    key.backoff.end();
    if (isSuccess) key.backoff.succeeded(isFast);
    if (key.backoff.limit === this.#ceiling) this.byHash.delete(hash);
  }

  /** The key must have no running job. Returns true if it was forgotten. */
  forgetIfIdle(hash: number, nowMs: number): boolean {
    return nowMs - this.byHash.get(hash)!.activeMs > IDLE_MS_MAX && this.byHash.delete(hash);
  }
}
