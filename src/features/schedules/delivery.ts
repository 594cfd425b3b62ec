// Releases the records that are due, and appends them to the target.
//
// Invariants: a record is sent only after its release is committed, so every leader sends the same record
// under the same number. Each append states the cursor that it expects, so neither a retry nor a deposed
// leader creates duplicates. A cursor that does not match these releases predates a restore, and then every
// record in doubt is sent again. The target drops those that its history lists.
import type { ScheduleCursor } from '../../replica/modules/schedules/schedule.ts';
import type { IdRun } from '../../replica/modules/schedules/schedule-history.ts';
import type { StoredRecord } from '../../replica/records/chunk.ts';
import { recordEnd } from '../../replica/records/unpack.ts';
import { assert } from '../../wire/assert.ts';
import { BatchBuilder } from '../../wire/batch.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { BATCH_RECORDS_MAX, BATCH_SIZE_DEFAULT } from '../../wire/limits.ts';
import { seriesOf } from '../../wire/schedules/schedule-log.ts';
import { NO_SLOT } from './core/slots.ts';
import { addToRuns, CHANGE_RUNS_MAX } from './history.ts';
import type { ScheduleJournal } from './journal.ts';
import type { EnterRequest, EnterResponse } from './messages.ts';
import { exponentialDelayMs } from '../../wire/backoff.ts';

/** The limit on released but undelivered records. Further records stay pending and can still be canceled. */
const ON_THEIR_WAY_MAX = 16_384;
const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 1_000;
/** Failures are logged only after this time, so that a leader change causes no warning. */
const WARN_AFTER_MS = 5_000;
const NO_BYTES = Buffer.alloc(0);

interface DeliveryPorts {
  /** Sends ENTER_SCHEDULED to the target's leader. */
  enter(request: EnterRequest): Promise<EnterResponse>;
  /** Called when the target has been deleted. */
  orphaned(): Promise<void>;
  /**
   * Called when the target log has lost the delivered records from sequence number `next` on, and the
   * in-memory index no longer has them. Returns false if rebuilding the index cannot recover more of them.
   */
  wentBack(next: number): boolean;
}

export class Delivery {
  /** Why the last attempt failed, or '' if it succeeded. */
  failure = '';
  readonly #journal: ScheduleJournal;
  readonly #ports: DeliveryPorts;
  /** The target's cursor as of the last response, or null if it must be queried. */
  #cursor: ScheduleCursor | null = null;
  #batchBytesMax = BATCH_SIZE_DEFAULT;
  /** The releases of all records numbered below this are committed. */
  #committedNumber = 0;
  #isRunning = false;
  #retries = 0;
  #resumeAtMs = 0;
  #warnAtMs = Infinity;

  constructor(journal: ScheduleJournal, ports: DeliveryPorts) {
    this.#journal = journal;
    this.#ports = ports;
  }

  /** True if the index and the target agree on which records have been delivered. */
  get isInStep(): boolean {
    return this.#cursor !== null;
  }

  get isIdle(): boolean {
    return this.isInStep && this.#journal.book.outbox.ids.length === 0;
  }

  /** Whether `count` more records may be released. */
  hasRoomFor(count: number): boolean {
    return this.#journal.book.outbox.ids.length + count <= 2 * ON_THEIR_WAY_MAX;
  }

  /**
   * Forgets the cursor because the target was replaced or deleted. Returns false, and does nothing, while a
   * request is in flight.
   */
  doubtTarget(): boolean {
    if (!this.#isRunning) this.#cursor = null;
    return !this.#isRunning;
  }

  /** Releases the due records and starts delivering them. */
  pump(): void {
    const { service, mayWrite } = this.#journal;
    if (!mayWrite) return;
    this.#release();
    if (this.#isRunning || this.isIdle || service.clockMs < this.#resumeAtMs) return;
    this.#isRunning = true;
    this.#run()
      .catch((error: unknown) =>
        hasCode(error, ErrorCode.LOG_NOT_FOUND) ? this.#giveUp(error) : this.#failed(error),
      )
      .finally(() => {
        this.#isRunning = false;
      });
  }

  #release(): void {
    const journal = this.#journal;
    const { book, context } = journal;
    const nowMs = context.dueClock.nowMs();
    if (nowMs === null || !this.isInStep || this.failure !== '') return;
    const monotonicMs = context.clock.monotonicMs();
    if (nowMs < book.nextRelease && monotonicMs < book.nextDelayEnd) return;
    for (;;) {
      const ids = book.takeDue(nowMs, ON_THEIR_WAY_MAX - book.outbox.ids.length, monotonicMs);
      if (ids.length === 0) break;
      journal.append([book.releaseOf(ids)]);
      // Any caller that needs the commit waits for it again and sees the failure then.
      this.#commit().catch(() => {});
    }
  }

  async #commit(): Promise<void> {
    const { next } = this.#journal.book.outbox.end;
    await this.#journal.committed();
    this.#committedNumber = Math.max(this.#committedNumber, next);
  }

  async #run(): Promise<void> {
    const journal = this.#journal;
    const { outbox } = journal.book;
    while (!this.isIdle) {
      if (this.#cursor === null) {
        await this.#enter({ isQuestion: true, expected: outbox.start, next: outbox.start, batch: NO_BYTES });
      } else {
        if (this.#committedNumber <= outbox.start.next) await this.#commit();
        const { batch, count, runs, due } = await this.#nextBatch();
        assert(outbox.start.next + count <= this.#committedNumber, 'only committed releases are delivered');
        await this.#enter({
          isQuestion: false,
          expected: this.#cursor,
          next: outbox.cursorAfter(count),
          batch,
          due,
          uncertainBelow: runs.some(({ firstId }) => firstId < journal.uncertainBelow)
            ? journal.uncertainBelow
            : undefined,
          runs,
        });
      }
      this.#succeeded();
      this.#release();
    }
  }

  async #enter(request: Omit<EnterRequest, 'log' | 'series'>): Promise<void> {
    const journal = this.#journal;
    const { book, target: log, replica } = journal;
    journal.checkLead();
    const { cursor, batchBytesMax } = await this.#ports.enter({
      log,
      series: seriesOf(replica.name),
      ...request,
    });
    this.#batchBytesMax = Math.min(BATCH_SIZE_DEFAULT, batchBytesMax);
    const isOurs = book.outbox.leadsTo(cursor);
    // An unexpected delivery cursor may come from a newer leader, so confirm leadership. If a newer leader
    // moves the cursor after that, the target log rejects this node's next append.
    if (!isOurs) await journal.confirmed();
    journal.checkWrites();
    if (isOurs) book.entered(cursor.next);
    else this.#meetStrangeCursor(cursor);
    for (let entry = book.releaseOfStranded(); entry !== null; entry = book.releaseOfStranded()) {
      journal.expectRepeats();
      journal.append([entry]);
    }
    this.#cursor = cursor;
  }

  #meetStrangeCursor({ next }: ScheduleCursor): void {
    const { book, context, target } = this.#journal;
    const { start, ids } = book.outbox;
    if (next < start.next && this.#ports.wentBack(next)) throw new ProtocolError(ErrorCode.NO_LEADER);
    this.#journal.expectRepeats();
    context.logEvent('warn', 'a log and its scheduled records are of different moments', {
      log: target,
      sentAgain: ids.length,
      effect: 'records that were due around the backup or the recovery may be appended twice',
      remedy: 'none is needed after a restore or a recovery',
    });
  }

  /** Builds the next batch from the first `count` ids of the outbox. `count` is at least 1. */
  async #nextBatch(): Promise<{ batch: Buffer; count: number; runs: IdRun[]; due: number }> {
    const journal = this.#journal;
    const { table, outbox } = journal.book;
    const countMax = Math.min(this.#committedNumber - outbox.start.next, BATCH_RECORDS_MAX);
    const builder = new BatchBuilder();
    let stored: StoredRecord | null = null;
    let storedOffset = -1;
    const runs: IdRun[] = [];
    let count = 0;
    let due = 0;
    for (; count < countMax && runs.length < CHANGE_RUNS_MAX; count++) {
      const slot = table.find(outbox.ids[count]!);
      if (slot === NO_SLOT) continue;
      if (table.offsets[slot] !== storedOffset) {
        for (stored = journal.peek(slot); stored === null; stored = journal.peek(slot))
          await journal.fetch(slot);
        storedOffset = table.offsets[slot]!;
      }
      if (stored!.fault !== '') continue;
      const start = journal.startOf(slot, stored!);
      const end = recordEnd(stored!.body, start);
      if (builder.count > 0 && builder.size + end - start > this.#batchBytesMax) break;
      builder.addEncoded(stored!.body, start, end);
      due = Math.max(due, table.dues[slot]!);
      addToRuns(runs, outbox.ids[count]!);
    }
    if (builder.count < count) this.#sayLost(count - builder.count);
    // A record that is released on request is not due yet.
    due = Math.min(due, journal.context.dueClock.nowMs() ?? 0);
    return { batch: builder.count === 0 ? NO_BYTES : builder.finish(), count, runs, due };
  }

  async #giveUp(error: ProtocolError): Promise<void> {
    this.#cursor = null;
    this.#failed(error);
    await this.#ports.orphaned();
  }

  #succeeded(): void {
    this.failure = '';
    this.#retries = 0;
    this.#warnAtMs = Infinity;
  }

  #failed(error: unknown): void {
    if (!(error instanceof ProtocolError)) throw error;
    const { service, context, target, book, leads } = this.#journal;
    const nowMs = service.clockMs;
    if (this.failure === '') this.#warnAtMs = nowMs + WARN_AFTER_MS;
    this.failure = error.message;
    this.#resumeAtMs = nowMs + exponentialDelayMs(PAUSE_MS_MIN, PAUSE_MS_MAX, this.#retries++);
    if (!leads || nowMs < this.#warnAtMs || book.nextDue > (context.dueClock.nowMs() ?? 0)) return;
    this.#warnAtMs = Infinity;
    context.logEvent('warn', 'scheduled records cannot enter their log', {
      log: target,
      reason: error.message,
      effect: 'they stay pending, and will be appended late',
      remedy: `make the log ${target} writable; it is tried again every second`,
    });
  }

  #sayLost(records: number): void {
    this.#journal.context.logEvent('error', 'scheduled records are lost', {
      log: this.#journal.target,
      records,
      effect: 'they are damaged on disk, or were trimmed before a recovery; the others are appended',
      remedy: 'check the disk, and schedule them again',
    });
  }
}
