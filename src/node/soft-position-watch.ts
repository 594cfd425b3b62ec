// Tracks the soft positions of the logs that have a replica on this node, for status and metrics. It also opens a closed
// log now and then, because only an open log lets its soft positions yield.
import { SOFT_POSITIONS, type SoftPositionTable } from '../replica/modules/soft-positions.ts';
import type { LogReplica } from '../replica/replica.ts';
import { deleteUnusedSoftPositions, SOFT_POSITIONS_MAX } from '../replica/soft-positions/changes.ts';
import { servedNameOf } from '../wire/partitions.ts';
import type { LeaderService } from './leader-work.ts';
import type { LogSlot } from './logs/opener.ts';
import type { Node } from './node.ts';

/** How long a log with soft positions may stay closed, normally and while the disk is nearly full. */
const CLOSED_MS_MAX = 3_600_000;
const LOW_SPACE_CLOSED_MS_MAX = 60_000;

export interface SoftPositionStatus {
  readonly log: string;
  readonly position: string;
  readonly offset: number;
  readonly lag: number;
  /** The records that were deleted before the reader passed them, since the reader last moved this position. */
  readonly yielded: number;
}

export interface SoftLogStatus {
  readonly log: string;
  readonly count: number;
  readonly isAtLimit: boolean;
  /** The records that the log has ever deleted before all of its soft positions had passed them. */
  readonly yieldedTotal: number;
}

interface Seen {
  readonly table: SoftPositionTable;
  readonly committedEnd: number;
  /** The monotonic time at which the log was last open. */
  readonly atMs: number;
}

export class SoftPositionWatch implements LeaderService {
  readonly #node: Node;
  /** Has each log that has been open since startup. The value is null if the log has no such state. */
  readonly #seen = new WeakMap<LogSlot, Seen | null>();

  constructor(node: Node) {
    this.#node = node;
    node.leaderWork.add(this);
  }

  start(): null {
    return null;
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    this.#note(replica, slot);
    deleteUnusedSoftPositions(replica);
  }

  needsOpen(slot: LogSlot): boolean {
    const { ages, clock, space } = this.#node.context;
    const seen = this.#seen.get(slot);
    if (seen === undefined) return ages.mayHaveWork(slot.uid);
    if (seen === null || seen.table.size === 0) return false;
    return clock.monotonicMs() - seen.atMs >= (space.isLow ? LOW_SPACE_CLOSED_MS_MAX : CLOSED_MS_MAX);
  }

  /** Returns the logs that have soft positions, or have ever deleted a record in spite of one. */
  logs(): SoftLogStatus[] {
    return this.#all().map(([log, { table }]) => ({
      log,
      count: table.size,
      isAtLimit: table.size >= SOFT_POSITIONS_MAX,
      yieldedTotal: table.yieldedTotal,
    }));
  }

  /** Returns at most `most` soft positions: first those that have yielded the most, then those furthest behind. */
  positions(most: number): SoftPositionStatus[] {
    const rows = this.#all().flatMap(([log, { table, committedEnd }]) =>
      Array.from(table.values(), ({ name: position, offset, yielded }) => {
        return { log, position, offset, lag: Math.max(0, committedEnd - offset), yielded };
      }),
    );
    return rows.sort((a, b) => b.yielded - a.yielded || b.lag - a.lag).slice(0, most);
  }

  #all(): [log: string, seen: Seen][] {
    return [...this.#node.replicas.slots()].flatMap((slot): [string, Seen][] => {
      if (slot.replica !== null) this.#note(slot.replica, slot);
      const seen = this.#seen.get(slot);
      return seen ? [[servedNameOf(slot.descriptor), seen]] : [];
    });
  }

  #note({ state: { modules }, committedEnd }: LogReplica, slot: LogSlot): void {
    const { ages, clock } = this.#node.context;
    const table = modules.has(SOFT_POSITIONS) ? modules.of(SOFT_POSITIONS) : null;
    this.#seen.set(slot, table && { table, committedEnd, atMs: clock.monotonicMs() });
    // Such a note would replace the expiry rule of a stream.
    if (table !== null && ages.expiryOf(slot.uid) === null) ages.noteWork(slot.uid, clock.passedMsMax());
  }
}
