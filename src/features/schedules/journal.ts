// The leader's read and write access to a schedule log. Each entry is applied to the index in the same turn
// as its append, so each request is checked against all earlier ones, committed or not.
//
// Invariant: a journal is used within one term, and ends as soon as an entry that it has applied may be lost.
import type { NodeContext } from '../../node/context.ts';
import { RoomFor } from '../../replica/context.ts';
import { ACCEPTED_LOSS } from '../../replica/modules/accepted-loss.ts';
import { MIRROR, type Progress } from '../../replica/modules/mirror.ts';
import type { ScheduleState } from '../../replica/modules/schedules/schedule.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import { SCHEDULE_HISTORY } from '../../replica/modules/schedules/schedule-history.ts';
import type { StoredRecord } from '../../replica/records/chunk.ts';
import { LogRecords, READ_AHEAD_SIZE } from '../../replica/records/log-records.ts';
import { recordEnd } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { writeError } from '../../replica/admission.ts';
import type { NodeService } from '../../serve/service.ts';
import { BatchBuilder } from '../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { MirrorRole } from '../../wire/operations/mirrors.ts';
import { Op } from '../../wire/ops.ts';
import { targetOf } from '../../wire/schedules/schedule-log.ts';
import type { RequestKey } from './core/keys.ts';
import { type Removal, ScheduleIndex } from './core/schedule-index.ts';
import type { Entry, ScheduledEntry } from './core/entries.ts';
import {
  BATCH_BYTES_MAX,
  decodeEntry,
  EntryKind,
  encodeEntry,
  IDS_MAX,
  VALUE_START,
} from './core/entries.ts';
import { NO_SLOT } from './core/slots.ts';
import { FinishedKeys } from './finished-keys.ts';

/** The free disk space required before releases and cancellations are appended. */
const ENTRY_SIZE = 64 * 1024;
/**
 * The size of a random read. It is small because records come due in any order, and most reads need only one.
 */
const SCATTERED_READ_SIZE = 4 * 1024;

/** A pending record as read from the log. `entry` is null if the entry is damaged on disk. */
export interface Found {
  readonly entry: ScheduledEntry | null;
  readonly record: Buffer;
}

const LOST: Found = { entry: null, record: Buffer.alloc(0) };

export class ScheduleJournal {
  readonly service: NodeService;
  readonly context: NodeContext;
  readonly replica: LogReplica;
  readonly target: string;
  readonly book: ScheduleIndex;
  readonly finishedKeys: FinishedKeys;
  isStopped = false;
  /** The target may already have pending records with lower ids, because their releases or its cursor are lost. */
  uncertainBelow = 0;
  readonly #records: LogRecords;
  /** The replica replaces this object when it drops uncommitted entries, which ends this journal. */
  readonly #view: ScheduleState;
  /** A mirror replaces this object with each write. */
  readonly #progress: Progress | null;
  #lastReadOffset = -1;
  /** The index's `nextId` after the load. */
  #loadedNextId = 0;
  #hasLostEntries = false;

  constructor(service: NodeService, replica: LogReplica, keepsFrom: number) {
    this.service = service;
    this.context = service.parts.context;
    this.replica = replica;
    this.target = targetOf(replica.name);
    this.book = new ScheduleIndex(keepsFrom);
    this.finishedKeys = new FinishedKeys(replica);
    this.#records = new LogRecords(replica, { waitForCommit: () => this.committed() });
    this.#view = replica.modules.view(SCHEDULE);
    this.#progress = replica.modules.view(MIRROR).current;
  }

  get leads(): boolean {
    const { group, modules } = this.replica;
    if (this.isStopped || group.office !== 'leading' || modules.view(SCHEDULE) !== this.#view) return false;
    return modules.view(MIRROR).current === this.#progress && this.#progress?.role !== MirrorRole.MIRROR;
  }

  /**
   * Releases and cancellations are allowed even if the log's budget is used up, and may use the disk reserve.
   * Otherwise a full log would stay full.
   */
  get mayWrite(): boolean {
    if (this.replica.condition.writes !== 0 || !this.leads) return false;
    const hasRoom = this.context.space.admits(RoomFor.MAINTENANCE, ENTRY_SIZE);
    return hasRoom && this.service.refusalOf(Op.SCHEDULE) === '';
  }

  /** @throws ProtocolError unless `mayWrite` */
  checkWrites(): void {
    if (this.mayWrite) return;
    const isFull = this.leads && !this.context.space.admits(RoomFor.MAINTENANCE, ENTRY_SIZE);
    const code = this.replica.condition.writes || (isFull ? ErrorCode.STORAGE_FULL : ErrorCode.NO_LEADER);
    throw writeError(this.replica, code);
  }

  /** @throws ProtocolError */
  checkLead(): void {
    if (!this.leads) throw new ProtocolError(ErrorCode.NO_LEADER);
  }

  /** Waits for the commit. Call this in the same event-loop turn as the append. */
  committed(): Promise<void> {
    return this.replica.modules.committed(this.service.deadline());
  }

  /** Confirms leadership, for a read-only response that is based on the index. */
  confirmed(): Promise<void> {
    this.checkLead();
    return this.replica.modules.confirmed(this.service.deadline());
  }

  /** Builds the index from the log. Rejects with ProtocolError. */
  async load(): Promise<void> {
    const { replica, book } = this;
    await this.committed();
    await this.scan(replica.logStart, replica.committedEnd, (entry, offset, size) => {
      book.apply(entry, offset, size, this.context.clock.monotonicMs());
    });
    book.restore(this.#view);
    book.onKeyLeft = (key, removal) => this.#keyLeft(key, removal);
    this.#loadedNextId = book.nextId;
    // A lost end leaves no unreadable entry.
    if (!this.#hasLostEntries && !replica.state.modules.has(ACCEPTED_LOSS)) return;
    this.expectRepeats();
    this.#repeatCancellations();
  }

  /** Makes the target check each record that was loaded against its history. */
  expectRepeats(): void {
    this.uncertainBelow = this.#loadedNextId;
  }

  /** Visits the committed entries in a range. `pause` is awaited between reads. Rejects with ProtocolError. */
  async scan(
    from: number,
    end: number,
    visit: (entry: Entry, offset: number, size: number) => void,
    pause: () => Promise<void> = this.context.yieldTurn,
  ): Promise<void> {
    const records = new LogRecords(this.replica, { chunksMax: 1 });
    for (let offset = from; offset < end; await pause()) {
      const chunk = await records.loadChunk(offset, READ_AHEAD_SIZE);
      this.checkLead();
      this.#hasLostEntries ||= chunk.fault !== '';
      if (chunk.fault !== '') this.#sayLost(offset, chunk.end, chunk.fault);
      for (const last = Math.min(end, chunk.end); offset < last; offset++) {
        const stored = chunk.at(offset);
        if (stored.fault === '') visit(entryOf(stored), offset, stored.end - stored.start - VALUE_START);
      }
    }
  }

  /** Appends entries and applies them to the index. The caller must have checked that writes are allowed. */
  append(entries: readonly Entry[]): void {
    const { replica, book } = this;
    const builder = new BatchBuilder(256);
    const flush = (): void => {
      const batch = builder.finish();
      replica.append(batch, 0, batch.length, replica.nextAppendTime, batch.length);
    };
    for (const entry of entries) {
      const value = encodeEntry(entry);
      if (builder.count > 0 && builder.size + value.length > BATCH_BYTES_MAX) flush();
      // Apply first, so that the idempotency keys that this entry moves are written before the entry.
      book.apply(
        entry,
        replica.overlay.nextOffset + builder.count,
        value.length,
        this.context.clock.monotonicMs(),
      );
      builder.addBytes({ value });
    }
    if (builder.count > 0) flush();
  }

  /** Returns the entry that holds the row's record, or null if it is not in memory. */
  peek(slot: number): StoredRecord | null {
    const offset = this.book.table.offsets[slot]!;
    return this.#records.peek(offset, this.#readSizeAt(offset));
  }

  /**
   * Loads the row's entry into memory. The row may be removed or moved meanwhile. Rejects with ProtocolError.
   */
  async fetch(slot: number): Promise<void> {
    const offset = this.book.table.offsets[slot]!;
    await this.#records.load(offset, this.#readSizeAt(offset));
    this.checkLead();
  }

  /** Returns where the row's record begins in the body of the entry that `peek` returned. */
  startOf(slot: number, stored: StoredRecord): number {
    return stored.start + VALUE_START + this.book.table.starts[slot]!;
  }

  /** Reads a record, or returns null if it is not waiting. Rejects with ProtocolError. */
  async read(id: number): Promise<Found | null> {
    for (;;) {
      const slot = this.book.table.findWaiting(id);
      if (slot === NO_SLOT) return null;
      const stored = this.peek(slot);
      if (stored === null) {
        await this.fetch(slot);
        continue;
      }
      if (stored.fault !== '') return LOST;
      const start = this.startOf(slot, stored);
      const record = stored.body.subarray(start, recordEnd(stored.body, start));
      return { entry: entryOf(stored) as ScheduledEntry, record };
    }
  }

  /** Cancels the waiting records that the history lists as canceled. The entries that canceled them are lost. */
  #repeatCancellations(): void {
    const { table } = this.book;
    const waiting = Array.from({ length: table.waiting }, (_, place) => table.idAt(table.waitingAt(place)));
    const ids = [...this.replica.modules.view(SCHEDULE_HISTORY).intersect(waiting)];
    for (let from = 0; from < ids.length; from += IDS_MAX) {
      this.checkWrites();
      this.append([{ kind: EntryKind.CANCELED, ids: ids.slice(from, from + IDS_MAX) }]);
    }
  }

  #keyLeft(key: RequestKey, removal: Removal): void {
    // The idempotency key of a replaced record is still in use, because its replacement takes it over.
    if (removal === 'replaced') return;
    const known = { ...key, isCanceled: removal !== 'appended' };
    this.finishedKeys.add(known);
    // Only requests with an absolute time use the kept keys, and a burst of calls would evict theirs.
    if (removal === 'debounced') return;
    const nowMs = this.context.dueClock.nowMs() ?? 0;
    if (key.due > nowMs) this.finishedKeys.keepUntilDue(known, nowMs);
  }

  /** Reads ahead only when access is sequential. */
  #readSizeAt(offset: number): number {
    const step = offset - this.#lastReadOffset;
    this.#lastReadOffset = offset;
    return step === 1 ? READ_AHEAD_SIZE : SCATTERED_READ_SIZE;
  }

  #sayLost(from: number, end: number, reason: string): void {
    this.context.logEvent('error', 'entries of a schedule log are lost', {
      log: this.target,
      entries: end - from,
      reason,
      effect:
        'records that they scheduled are lost; those that they released or canceled may be appended again',
      remedy:
        'put a missing segment file back, or run "sidelog verify --accept-loss"; then check "sidelog schedule list"',
    });
  }
}

function entryOf({ body, start, end }: StoredRecord): Entry {
  return decodeEntry(body, start + VALUE_START, end);
}
