// The stamps of the latest commits to one log, in the memory of its leader and for one term. The coordinator gives a
// partition's next reader higher stamps. Once that reader has read or stored the position, a commit that was delayed
// across the rebalance is refused. So is a member's commit that its next one has overtaken through another node.
//
// Invariant: a commit is accepted only if its sender knew this table's id before it got the stamp. Every commit with
// a higher stamp was therefore judged by this table too.
import { POSITIONS_MAX, TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';

/** A node sends a commit for at most this long after it has asked for the stamp. */
export const STAMP_USE_MS = 20_000;
/** A stamp is remembered until no commit with a lower one can arrive. */
const REMEMBER_MS = 2 * TIMEOUT_MS_DEFAULT;

/** When a member's commit was stamped: the coordinator's term, and the time on its monotonic clock. */
export interface StampTime {
  readonly term: number;
  readonly ms: number;
}

interface Latest {
  readonly stamp: number;
  readonly stampedAt: StampTime | undefined;
  readonly untilMs: number;
}

function isBefore(a: StampTime | undefined, b: StampTime | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  return a.term === b.term ? a.ms < b.ms : a.term < b.term;
}

export class StampTable {
  readonly id: number;
  /** By group, with the oldest entry first. */
  readonly #latest = new Map<string, Latest>();

  constructor(id: number) {
    this.id = id;
  }

  /** Returns whether the commit may be stored now. */
  accept(group: string, tableId: number, stamp: number, nowMs: number, stampedAt?: StampTime): boolean {
    return tableId === this.id && this.advance(group, stamp, nowMs, stampedAt);
  }

  /** Refuses the group's lower stamps from now on. Returns false if this one is too low, or the table is full. */
  advance(group: string, stamp: number, nowMs: number, stampedAt?: StampTime): boolean {
    for (const [name, { untilMs }] of this.#latest) {
      if (nowMs < untilMs) break;
      this.#latest.delete(name);
    }
    const latest = this.#latest.get(group);
    if (stamp < (latest?.stamp ?? 0)) return false;
    const previous = latest?.stamp === stamp ? latest.stampedAt : undefined;
    if (isBefore(stampedAt, previous)) return false;
    if (latest === undefined && this.#latest.size >= 2 * POSITIONS_MAX) return false;
    this.#latest.delete(group);
    this.#latest.set(group, { stamp, stampedAt: stampedAt ?? previous, untilMs: nowMs + REMEMBER_MS });
    return true;
  }
}
