// The stamps of the latest commits to one log, in the memory of its leader and for one term. The coordinator gives a
// partition's next reader higher stamps. Once that reader has read or stored the position, a commit that was delayed
// across the rebalance is refused.
//
// Invariant: a commit is accepted only if its sender knew this table's id before it got the stamp. Every commit with
// a higher stamp was therefore judged by this table too.
import { POSITIONS_MAX, TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';

/** A node sends a commit for at most this long after it has asked for the stamp. */
export const STAMP_USE_MS = 20_000;
/** A stamp is remembered until no commit with a lower one can arrive. */
const REMEMBER_MS = 2 * TIMEOUT_MS_DEFAULT;

export class StampTable {
  readonly id: number;
  /** By group, with the oldest entry first. */
  readonly #latest = new Map<string, { readonly stamp: number; readonly untilMs: number }>();

  constructor(id: number) {
    this.id = id;
  }

  /** Returns whether the commit may be stored now. */
  accept(group: string, tableId: number, stamp: number, nowMs: number): boolean {
    return tableId === this.id && this.advance(group, stamp, nowMs);
  }

  /** Refuses the group's lower stamps from now on. Returns false if this one is too low, or the table is full. */
  advance(group: string, stamp: number, nowMs: number): boolean {
    for (const [name, { untilMs }] of this.#latest) {
      if (nowMs < untilMs) break;
      this.#latest.delete(name);
    }
    const latest = this.#latest.get(group);
    if (stamp < (latest?.stamp ?? 0)) return false;
    if (latest === undefined && this.#latest.size >= 2 * POSITIONS_MAX) return false;
    this.#latest.delete(group);
    this.#latest.set(group, { stamp, untilMs: nowMs + REMEMBER_MS });
    return true;
  }
}
