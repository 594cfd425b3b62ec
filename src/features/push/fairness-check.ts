// Finds out whether a push's group is fair. The setting can change at any time, and claims do not report it, so the
// push asks when a job with a key has an overload.
import type { GroupAdmin } from '../../client/groups/admin.ts';

const CACHED_MS = 5_000;
const UNSUPPORTED_MS = 60_000;

export class FairnessCheck {
  readonly #groups: GroupAdmin;
  readonly #log: string;
  readonly #group: string;
  #isFair = Promise.resolve(false);
  #expiresMs = 0;

  constructor(groups: GroupAdmin, log: string, group: string) {
    this.#groups = groups;
    this.#log = log;
    this.#group = group;
  }

  /** Never rejects. If the group cannot be described, the last result stays. */
  isFair(nowMs: number): Promise<boolean> {
    if (nowMs < this.#expiresMs) return this.#isFair;
    const previous = this.#isFair;
    this.#expiresMs = nowMs + CACHED_MS;
    this.#isFair = this.#groups.describe(this.#log, this.#group).then(
      ({ fair }) => fair,
      () => previous,
    );
    return this.#isFair;
  }

  /** Call this if the leader has ignored the key limits of a claim. The group then counts as not fair for a while. */
  limitsWereIgnored(nowMs: number): void {
    this.#isFair = Promise.resolve(false);
    this.#expiresMs = nowMs + UNSUPPORTED_MS;
  }
}
