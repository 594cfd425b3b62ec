// Delays one connection's Produce requests while its client is over its quota.
//
// Invariant: a request waits before it is read, so a throttled client holds none of the memory that clients share.
// A request is never refused for its quota, because a producer with `acks=0` would not learn of that.
import type { KafkaCaller } from './caller.ts';

/** The server logs the reason for a wait of this length, because the client sees only a slow broker. */
const REPORT_AFTER_MS = 10_000;

export class Throttle {
  readonly #caller: KafkaCaller;
  readonly #retry: () => void;
  #waitingSinceMs: number | null = null;

  /** The node calls `retry` in each tick while a request waits. */
  constructor(caller: KafkaCaller, retry: () => void) {
    this.#caller = caller;
    this.#retry = retry;
  }

  get isWaiting(): boolean {
    return this.#waitingSinceMs !== null;
  }

  /** Charges a request of `size` bytes to the quota. Returns false, and charges nothing, if it has to wait. */
  admit(size: number): boolean {
    const caller = this.#caller;
    const { front } = caller;
    // Until the client has authenticated, its bytes are no Produce request and its identity can change.
    if (front.service.parts.quotas === null || caller.needsToken || caller.saslStep === 'bare-token')
      return true;
    const excess = caller.logs.takeQuota(size);
    if (excess === null) {
      this.cancel();
      return true;
    }
    this.#waitingSinceMs ??= front.nowMs;
    front.throttled.add(this.#retry);
    if (front.nowMs - this.#waitingSinceMs >= REPORT_AFTER_MS) front.notices.refused(excess.message, caller);
    return false;
  }

  cancel(): void {
    this.#waitingSinceMs = null;
    this.#caller.front.throttled.delete(this.#retry);
  }
}
