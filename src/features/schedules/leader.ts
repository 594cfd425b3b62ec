// The leader task of a schedule log. It reads the log, and then serves requests, delivers records and
// compacts. While the log is a mirror's copy, the task only waits for that to end.
import { DiskError } from '../../index/disk.ts';
import type { LeaderTask } from '../../node/leader-work.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import type { Writer } from '../../wire/bytes.ts';
import { Reader } from '../../wire/bytes.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { Op } from '../../wire/ops.ts';
import * as wire from '../../wire/schedules/schedules.ts';
import { CopyRelease, endCopy, isCopy } from './copy/release.ts';
import { Delivery } from './delivery.ts';
import { ScheduleJournal } from './journal.ts';
import type { AskRequest, EnterRequest, EnterResponse } from './messages.ts';
import * as requests from './requests.ts';
import type { IdleSummary } from './idle-summary.ts';
import { DUE_SOON_MS, statsOf, targetUidOf } from './idle-summary.ts';
import { ScheduleCompactor } from './compactor.ts';

/** The node ticks about this often. A record that is due sooner gets an alarm. */
const TICK_MS = 50;
const LOAD_AGAIN_MS = 1_000;
/** A log may be closed while it has few records, and none of them is due soon. */
const CLOSED_RECORDS_MAX = 1_000;
/** A table with a larger capacity than this is rebuilt when it is mostly empty. */
const CAPACITY_KEPT = 65_536;

export interface LeaderPorts {
  readonly service: NodeService;
  /** Runs a task after `ms` milliseconds. Null if there are no timers and ticks must suffice. */
  readonly alarm: ((ms: number, task: () => void) => void) | null;
  enter(request: EnterRequest): Promise<EnterResponse>;
  /** Rejects with ProtocolError or DiskError. */
  deleteOrphan(replica: LogReplica): Promise<void>;
  /** Sets the log's flag `feedsCompacted`. Rejects with ProtocolError or DiskError. */
  markForErasure(): Promise<void>;
  /** Called with an IdleSummary when the log may be closed, and with null when it must stay open again. */
  rests(rest: IdleSummary | null): void;
}

/** The components that depend on one load of the log. They are replaced together. */
interface Parts {
  readonly journal: ScheduleJournal;
  readonly delivery: Delivery;
  readonly compactor: ScheduleCompactor;
  /** The log's start offset when it was loaded. */
  readonly logStart: number;
  readonly loaded: Promise<void>;
  isLoaded: boolean;
}

export class ScheduleLeader implements LeaderTask {
  /** As of the last tick. */
  isIdle = false;
  readonly #ports: LeaderPorts;
  readonly #replica: LogReplica;
  readonly #release: CopyRelease;
  #parts: Parts;
  #loadAtMs = 0;
  /** When the schedule log is reloaded, records from this delivery number on are kept even if delivered. */
  #keepsFrom = Infinity;
  /** The uid of the log that had the target's name when its cursor was queried, or '' if there was none. */
  #targetUid: string;
  #openRequests = 0;
  #isPinned = false;
  #isStopped = false;
  #alarmAt = NONE;

  constructor(ports: LeaderPorts, replica: LogReplica) {
    this.#ports = ports;
    this.#replica = replica;
    this.#targetUid = targetUidOf(ports.service, replica.name);
    this.#release = new CopyRelease(ports.service, replica, ports.enter);
    this.#parts = this.#begin();
    this.#setPinned(true);
  }

  /** Null while the log is being loaded, or is a copy. */
  get stats(): wire.ScheduleStats | null {
    const { journal, delivery, isLoaded } = this.#parts;
    if (!isLoaded || isCopy(this.#replica)) return null;
    const stats = statsOf(this.#ports.service, {
      pending: journal.book.table.size,
      nextDue: journal.book.nextDue,
    });
    return stats.lateMs > 0 ? { ...stats, blocked: delivery.failure } : stats;
  }

  get isErasureLate(): boolean {
    return this.#parts.compactor.erasure.isLate(this.#ports.service.clockMs);
  }

  tick(nowMs: number): void {
    this.isIdle = isCopy(this.#replica);
    if (this.isIdle) {
      this.#setPinned(true);
      this.#release.tick(nowMs);
      return;
    }
    this.#renewIfEnded();
    const { journal, delivery, compactor, logStart, isLoaded } = this.#parts;
    if (!isLoaded) return;
    const targetUid = targetUidOf(this.#ports.service, this.#replica.name);
    if (targetUid !== this.#targetUid && delivery.doubtTarget()) this.#targetUid = targetUid;
    this.#pump();
    compactor.erasure.tick(nowMs);
    if (delivery.isInStep) compactor.tick(nowMs);
    const { size, capacity } = journal.book.table;
    const isIdle = delivery.isIdle && compactor.isIdle && this.#openRequests === 0;
    const isOversized = capacity > CAPACITY_KEPT && size * 16 < capacity;
    // Do not rebuild the index or close the log while delays run on the monotonic clock: they would restart.
    const hasDelays = journal.book.delays.size > 0;
    // Rebuild only after a trim, because reading the same entries again would produce the same table.
    if (isIdle && isOversized && !hasDelays && this.#replica.logStart > logStart) journal.isStopped = true;
    const isDueSoon = journal.book.nextDue - (journal.context.dueClock.nowMs() ?? 0) < 2 * DUE_SOON_MS;
    const endsSoon = journal.book.nextDelayEnd - journal.context.clock.monotonicMs() < 2 * DUE_SOON_MS;
    this.isIdle = isIdle && !isDueSoon && !endsSoon;
    this.#setPinned(!isIdle || isDueSoon || hasDelays || size > CLOSED_RECORDS_MAX);
  }

  stop(): void {
    this.#parts.journal.isStopped = true;
    if (this.#isPinned) this.#replica.unpin();
    this.#isStopped = true;
  }

  /** Handles a request and resolves with a function that writes the response. Rejects with ProtocolError. */
  async answer(ask: AskRequest): Promise<(w: Writer) => void> {
    if (isCopy(this.#replica) && ask.isMirror) return () => {};
    if (isCopy(this.#replica)) endCopy(this.#replica);
    this.#setPinned(true);
    this.#renewIfEnded();
    const parts = this.#parts;
    this.#openRequests++;
    try {
      await parts.loaded;
      const answering = this.#carryOut(parts, ask);
      // Records that are already due are released in the same write.
      this.#pump();
      return await answering;
    } finally {
      this.#openRequests--;
      this.#pump();
    }
  }

  async #carryOut({ journal, delivery }: Parts, ask: AskRequest): Promise<(w: Writer) => void> {
    const payload = new Reader(ask.payload);
    const logUid = ask.targetUid;
    if (ask.op === Op.SCHEDULE) {
      const stored = await requests.add(journal, ask, wire.scheduleRequest.read(payload));
      return (w) => wire.scheduleResponse.write(w, { ...stored, logUid });
    }
    if (ask.op === Op.LIST_SCHEDULED) {
      const page = await requests.list(journal, wire.listScheduledRequest.read(payload));
      journal.checkLead();
      const stats = this.stats!;
      await journal.confirmed();
      return (w) => wire.listScheduledResponse.write(w, { ...page, ...stats, logUid });
    }
    if (ask.op === Op.DESCRIBE_SCHEDULED) {
      const state = await requests.stateOf(journal, wire.describeScheduledRequest.read(payload).id);
      return (w) => wire.describeScheduledResponse.write(w, { state, offset: NONE });
    }
    let outcomes: wire.ScheduledOutcomes;
    if (ask.op === Op.RUN_SCHEDULED) {
      outcomes = await requests.run(journal, delivery, ask, wire.runScheduledRequest.read(payload).ids);
    } else if (ask.op === Op.CANCEL_SCHEDULED_KEY) {
      const { idempotencyKey } = wire.cancelScheduledKeyRequest.read(payload);
      outcomes = await requests.cancelByKey(journal, ask, idempotencyKey);
    } else {
      const { flags, ids } = wire.cancelScheduledRequest.read(payload);
      outcomes = await (flags === wire.CANCEL_ALL
        ? requests.cancelAll(journal)
        : requests.cancel(journal, ask, ids));
    }
    return (w) => wire.scheduledOutcomesResponse.write(w, outcomes);
  }

  readonly #pump = (): void => {
    const { journal, delivery, isLoaded } = this.#parts;
    if (!isLoaded || !journal.leads) return;
    delivery.pump();
    const { nextRelease } = journal.book;
    const waitMs = nextRelease - (journal.context.dueClock.nowMs() ?? 0);
    if (waitMs <= 0 || waitMs > TICK_MS || (this.#alarmAt !== NONE && this.#alarmAt <= nextRelease)) return;
    this.#alarmAt = nextRelease;
    this.#ports.alarm?.(waitMs, () => {
      if (this.#alarmAt === nextRelease) this.#alarmAt = NONE;
      this.#pump();
    });
  };

  #renewIfEnded(): void {
    const { journal } = this.#parts;
    if (journal.leads || this.#isStopped || this.#replica.condition.writes !== 0) return;
    if (journal.service.clockMs < this.#loadAtMs || isCopy(this.#replica)) return;
    journal.isStopped = true;
    this.#setPinned(true);
    this.#parts = this.#begin();
  }

  #begin(): Parts {
    const { service, enter } = this.#ports;
    const journal = new ScheduleJournal(service, this.#replica, this.#keepsFrom);
    const wentBack = (next: number): boolean => {
      if (next >= this.#keepsFrom) return false;
      this.#keepsFrom = next;
      journal.isStopped = true;
      return true;
    };
    const delivery = new Delivery(journal, { enter, wentBack, orphaned: () => this.#deleteLog() });
    const loaded = journal.load().then(() => {
      // A target whose cursor went back may have lost only the cursor, and not the records.
      if (this.#keepsFrom < Infinity) journal.expectRepeats();
      parts.isLoaded = true;
      this.#pump();
    });
    loaded.catch((error: unknown) => {
      if (!(error instanceof ProtocolError)) throw error;
      journal.isStopped = true;
      if (!isCopy(this.#replica)) this.#loadAtMs = service.clockMs + LOAD_AGAIN_MS;
    });
    const { logStart } = this.#replica;
    const parts: Parts = {
      journal,
      delivery,
      compactor: new ScheduleCompactor(journal, this.#ports.markForErasure),
      logStart,
      loaded,
      isLoaded: false,
    };
    return parts;
  }

  async #deleteLog(): Promise<void> {
    // After a failure, the next delivery attempt finds the target missing again and retries the deletion.
    if (!this.#isStopped)
      await this.#ports.deleteOrphan(this.#replica).catch(ignoreError([ProtocolError, DiskError]));
  }

  #setPinned(isPinned: boolean): void {
    if (isPinned === this.#isPinned || this.#isStopped) return;
    this.#isPinned = isPinned;
    if (isPinned) this.#replica.pin();
    else this.#replica.unpin();
    const { table, nextDue } = this.#parts.journal.book;
    this.#ports.rests(isPinned ? null : { pending: table.size, nextDue, targetUid: this.#targetUid });
  }
}
