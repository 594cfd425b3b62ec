// Keeps a schedule log small. Trims the log below the first entry that is still needed and, when most of the
// remainder is finished, copies the pending records to the end.
//
// Invariant: in the log, a trim always follows the copies and the checkpoint that replace the trimmed
// entries.
import { isAtBudget, needsSpace } from '../../replica/budget.ts';
import { RoomFor } from '../../replica/context.ts';
import type { Handoff } from '../../replica/modules/handoffs.ts';
import { type Checkpoint, SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import { indexToRead } from '../../replica/read.ts';
import { missingRanges } from '../../replica/records/missing.ts';
import { DiskError } from '../../index/disk.ts';
import { SEGMENT_BREAK } from '../../replica/segment-break.ts';
import { DamageError } from '../../segment/damage.ts';
import { describeHandoff, stageHandoff } from '../../serve/handoffs.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { seriesOf } from '../../wire/schedules/schedule-log.ts';
import { SMALL_GAIN_EVERY_MS, urgencyOfCompaction } from './core/compaction.ts';
import type { ScheduledEntry } from './core/entries.ts';
import { EntryKind } from './core/entries.ts';
import { ScheduleErasure } from './erasure.ts';
import type { ScheduleJournal } from './journal.ts';

const LOOK_EVERY_MS = 5_000;
const AT_BUDGET_EVERY_MS = 500;
/**
 * Pending records up to this total size may be copied even into the disk reserve, because compaction frees
 * space.
 */
const SMALL_COPY_SIZE = 1024 * 1024;

export class ScheduleCompactor {
  readonly erasure: ScheduleErasure;
  readonly #journal: ScheduleJournal;
  readonly #markForErasure: () => Promise<void>;
  #isRunning = false;
  #lookedMs = -Infinity;
  #compactedMs: number;
  /** The index's `finishedBytes` at the last compaction, and at the last check that left nothing to do. */
  #compactedBytes = 0;
  #tidyBytes = 0;

  constructor(journal: ScheduleJournal, markForErasure: () => Promise<void>) {
    this.erasure = new ScheduleErasure(journal);
    this.#journal = journal;
    this.#markForErasure = markForErasure;
    this.#compactedMs = journal.service.clockMs;
  }

  get isIdle(): boolean {
    return !this.#isRunning && this.#tidyBytes === this.#journal.book.finishedBytes && !this.erasure.hasWork;
  }

  tick(nowMs: number): void {
    const { replica, mayWrite, context, target } = this.#journal;
    if (this.#isRunning || this.isIdle || !mayWrite) return;
    if (nowMs - this.#lookedMs < (isAtBudget(replica) ? AT_BUDGET_EVERY_MS : LOOK_EVERY_MS)) return;
    this.#lookedMs = nowMs;
    if (this.#awaitsMissingFile()) return;
    this.#isRunning = true;
    this.#look(nowMs)
      .catch((error: unknown) => {
        if (![ProtocolError, DiskError, DamageError].some((kind) => error instanceof kind)) throw error;
        context.logEvent('debug', 'schedule log not tidied', {
          log: target,
          reason: (error as Error).message,
        });
      })
      .finally(() => {
        this.#isRunning = false;
      });
  }

  /** A trim would discard the pending records of a missing file, and a copy would revive those that it cancels. */
  #awaitsMissingFile(): boolean {
    const { replica } = this.#journal;
    return missingRanges(replica).length > 0 && !needsSpace(replica);
  }

  async #look(nowMs: number): Promise<void> {
    const { book, replica } = this.#journal;
    const { finishedBytes, liveBytes } = book;
    const { erasure } = this;
    const lowest = book.lowestOffset();
    const keptFrom = erasure.isActive ? replica.logStart : lowest;
    const kept = replica.log.segmentSummaries().filter(({ nextOffset }) => nextOffset > keptFrom);
    const urgency = urgencyOfCompaction({
      keptBytes: liveBytes === 0 ? 0 : kept.reduce((sum, { bytes }) => sum + bytes, 0),
      liveBytes,
      finishedBytes: finishedBytes - this.#compactedBytes,
      isAtBudget: isAtBudget(replica),
    });
    const reclaims =
      urgency === 'high' || (urgency === 'low' && nowMs - this.#compactedMs >= SMALL_GAIN_EVERY_MS);
    const awaitsTrim = erasure.isActive && erasure.trimEnd !== null;
    const compacts = !awaitsTrim && (reclaims || erasure.isCompactionDue(nowMs));
    if (compacts) {
      erasure.compacted(await this.#compact(lowest), finishedBytes, nowMs);
      this.#compactedMs = nowMs;
      this.#compactedBytes = finishedBytes;
    }
    if (erasure.isActive) await this.#erase(finishedBytes !== this.#tidyBytes);
    else await this.#trim(compacts);
    if (compacts || urgency === 'none') this.#tidyBytes = finishedBytes;
  }

  /** Resolves with the first offset of the new segment. */
  async #compact(lowest: number): Promise<number> {
    const journal = this.#journal;
    const { book, replica, context } = journal;
    const end = replica.overlay.nextOffset;
    const room = book.liveBytes <= SMALL_COPY_SIZE ? RoomFor.MAINTENANCE : RoomFor.RECORDS;
    if (!context.space.admits(room, book.liveBytes)) throw new ProtocolError(ErrorCode.STORAGE_FULL);
    journal.checkWrites();
    // Start a new segment on all replicas before copying, because a trim deletes only whole segments.
    replica.log.completeSegment();
    replica.propose(SEGMENT_BREAK);
    await journal.committed();
    let seen: [ScheduledEntry, number][] = [];
    const copy = async (): Promise<void> => {
      journal.checkWrites();
      journal.append(seen.flatMap(([entry, offset]) => book.copiesOf(entry, offset)));
      seen = [];
      await Promise.all([journal.committed(), context.yieldTurn()]);
    };
    await journal.scan(
      lowest,
      end,
      (entry, offset) => entry.kind === EntryKind.SCHEDULED && seen.push([entry, offset]),
      copy,
    );
    return end;
  }

  /** Trims the log at the last compaction, once the records that were on their way have been delivered. */
  async #erase(needsCheckpoint: boolean): Promise<void> {
    const { erasure } = this;
    const { book, replica } = this.#journal;
    const { trimEnd } = erasure;
    if (trimEnd !== null && book.lowestOffset() >= trimEnd) {
      await this.#checkpoint();
      this.#journal.checkWrites();
      replica.writes.trimByRetention(trimEnd);
      await this.#journal.committed();
      await this.#markForErasure();
      return erasure.trimmed();
    }
    if (replica.logStart === 0) await this.#markForErasure();
    if (needsCheckpoint) await this.#checkpoint();
  }

  /** Stages a checkpoint, and resolves with the offset up to which it allows a trim. */
  async #checkpoint(): Promise<number> {
    const journal = this.#journal;
    const { book, replica } = journal;
    // The checkpoint and the trim must not include records that are delivered after the target was described.
    const { checkpoint } = book;
    const lowest = Math.min(book.lowestOffset(), replica.committedEnd);
    const handoff = await this.#describeTarget(checkpoint);
    journal.checkWrites();
    stageHandoff(replica, handoff);
    // Checkpoint even without a trim. Otherwise the next leader would rediscover the delivered records, and
    // would restart the expiry of their idempotency keys.
    replica.modules.stage(SCHEDULE, { series: seriesOf(replica.name), ...checkpoint });
    return lowest;
  }

  /** Stages a checkpoint and trims. A trim that frees no file is skipped, unless it follows a compaction. */
  async #trim(hasCompacted: boolean): Promise<void> {
    const journal = this.#journal;
    const { replica } = journal;
    const { log } = replica;
    const lowest = await this.#checkpoint();
    const sealed = log.segmentSummaries().slice(0, -1);
    const freesFile = sealed.some(({ nextOffset }) => nextOffset > replica.logStart && nextOffset <= lowest);
    if (!freesFile && !hasCompacted) return;
    const border =
      lowest === replica.committedEnd
        ? lowest
        : await log.ask(() => log.offsetAtIndex(indexToRead(log, lowest)));
    journal.checkWrites();
    replica.writes.trimByRetention(border);
  }

  /** Resolves with null if nothing was delivered since the last checkpoint. */
  async #describeTarget({ entered }: Checkpoint): Promise<Handoff | null> {
    const { service, replica, target } = this.#journal;
    if (entered.next === replica.modules.view(SCHEDULE).entered.next) return null;
    return service.asServer((logs) => describeHandoff(service, logs, { log: target }));
  }
}
