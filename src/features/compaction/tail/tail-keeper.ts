// The part of a leader's task that concerns the records that have not expired.
import { compactionOf } from '../../../replica/modules/compaction/compaction.ts';
import { acceptedGapsEnd } from '../../../replica/records/accepted-gaps.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { hasRoomForCopies } from '../early-copies.ts';
import type { CompactionLimits } from '../limits.ts';
import type { ScanRange } from '../live-key-scan.ts';
import type { InheritedAges } from './inherited-ages.ts';
import { awaitsExpiry, isTableLong, preferredStart } from './policy.ts';
import { TailScan } from './tail-scan.ts';

export class TailKeeper {
  readonly scan: TailScan;
  readonly ages: InheritedAges;
  readonly #replica: LogReplica;
  readonly #limits: CompactionLimits;

  constructor(replica: LogReplica, ages: InheritedAges, limits: CompactionLimits) {
    this.scan = new TailScan(replica);
    this.ages = ages;
    this.#replica = replica;
    this.#limits = limits;
    ages.observe(replica);
  }

  get isMoveDue(): boolean {
    const { tail } = this.scan;
    const limits = this.#limits;
    return isTableLong(tail, limits) && hasRoomForCopies(this.#replica, tail.liveBytes + limits.windowBytes);
  }

  /** Whether the table start must move, because a new reader would fail at an accepted loss. */
  get isMovePastGapsDue(): boolean {
    const { tableStart, liveBytes } = this.scan.tail;
    if (tableStart >= acceptedGapsEnd(this.#replica.state)) return false;
    return hasRoomForCopies(this.#replica, liveBytes + 2 * this.#limits.windowBytes);
  }

  /** The records that must be counted before the table start can move. */
  get tableRange(): ScanRange {
    const { tail } = this.scan;
    return {
      start: tail.tableStart,
      expiredEnd: preferredStart(tail),
      markedEnd: this.#replica.committedEnd,
    };
  }

  /** Stores the scan's findings, and the ages while an erasure waits for them. The replica must accept writes. */
  storeIfDue(): void {
    const replica = this.#replica;
    const state = compactionOf(replica.overlay.modules)!;
    const storesAges = awaitsExpiry(this.scan.tail, state) && this.ages.isStoreDue(state.retainMs);
    if (storesAges) this.ages.store(replica, state.expiredEnd);
    if (storesAges || this.scan.isStoreDue) this.scan.store();
  }
}
