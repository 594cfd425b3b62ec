// The named positions of one log: where each consumer will go on reading.
//
// `PositionTable` has them as committed. `OverlayPositions` has them as of the last entry, for a leader's judgments.
// Neither judges anything (judge.ts). Invariant: a stored position is never changed, only replaced, so a list of them
// is a snapshot.
import { assert } from '../wire/assert.ts';
import { NONE } from '../wire/limits.ts';
import { type CommitDetails, detailsSizeOf, metadataSizeOf } from './commit-details.ts';
import type { PositionUpdate } from './control.ts';
import type { ReplicaState } from './state.ts';

export interface Position {
  readonly name: string;
  /** The next offset to read. */
  readonly offset: number;
  /** Unix milliseconds: append_time of the entry that set it, or the time of the commit in `details`. */
  readonly updatedMs: number;
  readonly details?: CommitDetails;
}

export class PositionTable {
  /** Positions kept at most. */
  readonly limit: number;
  /** Sums over the table, for the size of a snapshot. */
  nameBytes = 0;
  metadataBytes = 0;
  detailsCount = 0;
  /** The encoded details, without `has_details`. */
  detailsBytes = 0;
  readonly #byName = new Map<string, Position>();

  constructor(limit: number) {
    this.limit = limit;
  }

  get size(): number {
    return this.#byName.size;
  }

  get(name: string): Position | undefined {
    return this.#byName.get(name);
  }

  /** All positions, in any order. */
  values(): IterableIterator<Position> {
    return this.#byName.values();
  }

  /** All positions, by name (bytewise: names are ASCII). */
  list(): Position[] {
    return [...this.#byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** How many positions there would be after `updates`, in which each name occurs once. */
  sizeAfter(updates: readonly PositionUpdate[]): number {
    let size = this.size;
    for (const update of updates) {
      const exists = this.#byName.has(update.name);
      if (update.offset === NONE && exists) size -= 1;
      if (update.offset !== NONE && !exists) size += 1;
    }
    return size;
  }

  /** Sets or deletes; the caller has checked the limit. */
  apply(updates: readonly PositionUpdate[], updatedMs: number): void {
    for (const { name, offset, details } of updates) {
      if (offset === NONE) this.#delete(name);
      else if (details !== undefined) this.set({ name, offset, updatedMs: details.committedMs, details });
      else this.set({ name, offset, updatedMs });
    }
    assert(this.size <= this.limit, 'positions stay within their limit');
  }

  set(position: Position): void {
    if (!this.#byName.has(position.name)) this.nameBytes += Buffer.byteLength(position.name);
    this.#countDetails(position.name, position.details);
    this.#byName.set(position.name, position);
  }

  #countDetails(name: string, details: CommitDetails | undefined): void {
    const former = this.#byName.get(name)?.details;
    this.metadataBytes += metadataSizeOf(details) - metadataSizeOf(former);
    this.detailsBytes += detailsSizeOf(details) - detailsSizeOf(former);
    this.detailsCount += Number(details !== undefined) - Number(former !== undefined);
  }

  #delete(name: string): void {
    this.#countDetails(name, undefined);
    if (this.#byName.delete(name)) this.nameBytes -= Buffer.byteLength(name);
  }
}

interface TailPosition {
  /** NONE = deleted. */
  readonly offset: number;
  readonly details: CommitDetails | undefined;
  /** The entry that says so. */
  readonly index: number;
}

/**
 * The positions as of the last entry, committed or not, and the staged ones: judged in this turn, but not yet in an
 * entry. The updates of one turn go into one entry, and the last one for each name wins. Part of the overlay
 * (overlay.ts).
 */
export class OverlayPositions {
  readonly #state: ReplicaState;
  readonly #tail = new Map<string, TailPosition>();
  readonly #staged = new Map<string, PositionUpdate>();
  /** Positions as of the last entry, and how many more the staged updates make. */
  #tailSize = 0;
  #stagedDelta = 0;
  /** The same for the bytes of metadata. */
  #tailMetadataBytes = 0;
  #stagedMetadataDelta = 0;
  #bytes = 0;

  constructor(state: ReplicaState) {
    this.#state = state;
  }

  reset(): void {
    this.#tail.clear();
    this.#tailSize = this.#state.positions.size;
    this.#tailMetadataBytes = this.#state.positions.metadataBytes;
    this.dropStaged();
  }

  /** Positions once the staged updates are in the log. */
  get size(): number {
    return this.#tailSize + this.#stagedDelta;
  }

  /** Bytes of all metadata once the staged updates are in the log. */
  get metadataBytes(): number {
    return this.#tailMetadataBytes + this.#stagedMetadataDelta;
  }

  /** Positions that the tail has touched. */
  get touched(): number {
    return this.#tail.size;
  }

  get stagedCount(): number {
    return this.#staged.size;
  }

  /** Bytes of the staged updates in an entry, at most. */
  get stagedBytes(): number {
    return this.#bytes;
  }

  /** The offset that all positions have reached, whether the updates under way commit or not; Infinity without any. */
  get lowest(): number {
    const { positions } = this.#state;
    const offsets = [...positions.values(), ...this.#tail.values(), ...this.#staged.values()].map(({ offset }) => offset);
    return offsets.reduce((lowest, offset) => (offset === NONE ? lowest : Math.min(lowest, offset)), Infinity);
  }

  /** The offset of a position, NONE when there is none of that name. */
  get(name: string): number {
    return this.#staged.get(name)?.offset ?? this.#noted(name);
  }

  detailsOf(name: string): CommitDetails | undefined {
    const staged = this.#staged.get(name);
    return staged === undefined ? this.#notedDetails(name) : staged.details;
  }

  /** Takes an update that was judged; it goes into the next entry that `takeStaged` makes. */
  stage(name: string, offset: number, details?: CommitDetails): void {
    assert(offset !== NONE || details === undefined, 'a deleted position has no details');
    this.#stagedMetadataDelta += metadataSizeOf(details) - metadataSizeOf(this.detailsOf(name));
    this.#stagedDelta += change(this.get(name), offset);
    const former = this.#staged.get(name);
    if (former === undefined) this.#bytes += 2 + Buffer.byteLength(name) + 8 + detailsSizeOf(details);
    else this.#bytes += detailsSizeOf(details) - detailsSizeOf(former.details);
    this.#staged.set(name, details === undefined ? { name, offset } : { name, offset, details });
  }

  /** Returns the staged updates and forgets them. The caller proposes them before the next judgment. */
  takeStaged(): PositionUpdate[] {
    const updates = [...this.#staged.values()];
    this.dropStaged();
    return updates;
  }

  /** Notes a POSITIONS entry of the tail. */
  note(updates: readonly PositionUpdate[], index: number): void {
    for (const { name, offset, details } of updates) {
      this.#tailSize += change(this.#noted(name), offset);
      this.#tailMetadataBytes += metadataSizeOf(details) - metadataSizeOf(this.#notedDetails(name));
      this.#tail.set(name, { offset, details, index });
    }
  }

  /** The POSITIONS entry `index` is applied. */
  settle(updates: readonly PositionUpdate[], index: number): void {
    for (const { name } of updates) {
      if (this.#tail.get(name)?.index === index) this.#tail.delete(name);
    }
  }

  #noted(name: string): number {
    return this.#tail.get(name)?.offset ?? this.#state.positions.get(name)?.offset ?? NONE;
  }

  #notedDetails(name: string): CommitDetails | undefined {
    return (this.#tail.get(name) ?? this.#state.positions.get(name))?.details;
  }

  dropStaged(): void {
    this.#staged.clear();
    this.#stagedDelta = 0;
    this.#stagedMetadataDelta = 0;
    this.#bytes = 0;
  }
}

/** By how many positions a table grows when `before` becomes `after`. */
function change(before: number, after: number): number {
  return Number(after !== NONE) - Number(before !== NONE);
}
