// Erases the finished records of a schedule log whose target is compacted, or feeds a compacted log. A tombstone must
// erase every copy of its key's values, so such a log is compacted whenever records have finished, however few.
//
// Invariant: the log is then trimmed only where a compaction has begun a segment on every replica. So no file has
// records below the log's start, and a new leader finds all finished records when it loads the log.
import { erasureEveryMs } from './core/compaction.ts';
import { erasureRetainMs } from './erasure-target.ts';
import type { ScheduleJournal } from './journal.ts';

/** The time for a compaction, and for the deletion of files. */
const COMPACTION_MS = 60_000;

export class ScheduleErasure {
  /** The offset at which the last compaction began its segment, until the log is trimmed there. Otherwise null. */
  trimEnd: number | null = null;
  readonly #journal: ScheduleJournal;
  /** The index's `finishedBytes` at the last compaction. */
  #erasedBytes = 0;
  /** A new leader does not know how old the finished records are, so it erases them immediately. */
  #compactedMs = -Infinity;
  #unerasedSinceMs = Infinity;

  constructor(journal: ScheduleJournal) {
    this.#journal = journal;
  }

  get isActive(): boolean {
    return this.#retainMs > 0;
  }

  get hasWork(): boolean {
    return this.isActive && (this.#hasFinished || this.trimEnd !== null || !this.isMarked);
  }

  /** The flag makes the bucket erase trimmed entries. It also says that the invariant holds for this replica. */
  get isMarked(): boolean {
    return this.#journal.replica.descriptor.feedsCompacted === true;
  }

  /** Called at each tick. A due record that the target refuses counts too, because it cannot be canceled. */
  tick(nowMs: number): void {
    const keepsValues = this.hasWork || (this.#journal.book.outbox.ids.length > 0 && this.isActive);
    this.#unerasedSinceMs = keepsValues ? Math.min(this.#unerasedSinceMs, nowMs) : Infinity;
  }

  isLate(nowMs: number): boolean {
    return nowMs - this.#unerasedSinceMs > this.#retainMs + COMPACTION_MS;
  }

  isCompactionDue(nowMs: number): boolean {
    const { replica, book } = this.#journal;
    const hasEarlierTrims = !this.isMarked && replica.logStart > 0;
    if (!this.isActive || !(this.#hasFinished || hasEarlierTrims)) return false;
    return nowMs - this.#compactedMs >= erasureEveryMs(this.#retainMs, book.liveBytes);
  }

  compacted(segmentStart: number, finishedBytes: number, nowMs: number): void {
    if (!this.isActive) return;
    this.trimEnd = segmentStart;
    this.#erasedBytes = finishedBytes;
    this.#compactedMs = nowMs;
  }

  trimmed(): void {
    this.trimEnd = null;
    this.#unerasedSinceMs = this.#compactedMs;
  }

  get #retainMs(): number {
    return erasureRetainMs(this.#journal.service, this.#journal.replica);
  }

  get #hasFinished(): boolean {
    return this.#journal.book.finishedBytes > this.#erasedBytes;
  }
}
