// Finds the objects that must be rewritten before a lifecycle rule deletes them: those that the next startup needs,
// and that have reached half their life. A new base replaces the old base and its packs, and merges the old runs.
//
// A fence cannot be rewritten. Once it has expired, a newer pack or base stops a former owner (pack-writer.ts).
import type { Base } from '../format/contents.ts';
import { BASES, baseKey, numberOf, PACKS, packKey, RUNS } from '../format/objects.ts';
import type { BucketLimits } from '../ports.ts';
import type { Requests } from '../requests.ts';
import type { StoredObject } from '../store.ts';

export class Renewal {
  readonly #requests: Requests;
  readonly #limits: BucketLimits;
  readonly #base: () => Base | null;
  /** Oldest first. */
  #aging: readonly StoredObject[] = [];
  /** The time of the last check, by the store's clock. */
  #checkedAtMs = -Infinity;
  /** The description of the rule that the last check found. */
  #rule: string | undefined;

  /** `base` returns the newest base. */
  constructor(requests: Requests, limits: BucketLimits, base: () => Base | null) {
    this.#requests = requests;
    this.#limits = limits;
    this.#base = base;
  }

  /** Whether a base must be written. */
  get isDue(): boolean {
    return this.#aging.length > 0;
  }

  /** Returns the runs that the next base must replace. Their size is limited, so a short-lived node makes progress. */
  nextRuns(): string[] {
    const keys: string[] = [];
    let bytes = 0;
    for (const { key, size } of this.#aging.filter((object) => object.key.startsWith(RUNS))) {
      if (bytes >= this.#limits.baseBytes) break;
      keys.push(key);
      bytes += size;
    }
    return keys;
  }

  /** Asks for the rule and for the objects' ages, unless it has done so recently. Rejects with StoreError. */
  async check(): Promise<void> {
    const requests = this.#requests;
    const { store, clock, logEvent } = requests.traffic.ports;
    const nowMs = store.dateMs() ?? clock.wallMs();
    if (Math.abs(nowMs - this.#checkedAtMs) < this.#limits.auditMs / 2) return;
    const expiry = await requests.findExpiry([PACKS, RUNS, BASES]);
    if (expiry !== null && expiry.description !== this.#rule)
      logEvent('warn', 'lifecycle rule found', { reason: expiry.description });
    this.#rule = expiry?.description;
    const lifetimeMs = expiry?.lifetimeMs ?? null;
    this.#aging = lifetimeMs === null ? [] : await this.#listWrittenBy(nowMs - lifetimeMs / 2);
    this.#checkedAtMs = nowMs;
    this.forgetReplaced();
    if (!this.isDue) return;
    logEvent('info', 'rewriting objects before they expire', {
      count: this.#aging.length,
      reason: expiry!.description,
    });
  }

  /** Call it after each new base. */
  forgetReplaced(): void {
    const base = this.#base();
    if (base === null) {
      this.#aging = this.#aging.filter(({ key }) => key.startsWith(PACKS));
      return;
    }
    const named = new Set([baseKey(base.number), ...base.runs.map(({ key }) => key)]);
    this.#aging = this.#aging.filter(({ key }) =>
      key.startsWith(PACKS) ? numberOf(key) > base.number : named.has(key),
    );
  }

  async #listWrittenBy(dateMs: number): Promise<StoredObject[]> {
    const number = this.#base()?.number ?? 0;
    const found: StoredObject[] = [];
    const ranges = [
      [BASES, baseKey(Math.max(0, number - 1))],
      [RUNS, undefined],
      [PACKS, packKey(number)],
    ] as const;
    for (const [prefix, after] of ranges) {
      for await (const objects of this.#requests.scan(prefix, after)) {
        for (const object of objects) if (object.modifiedMs <= dateMs) found.push(object);
      }
    }
    return found.sort((a, b) => a.modifiedMs - b.modifiedMs);
  }
}
