// Assigns the records of one group to waiting claims, first come, first served. The dispatcher reads the
// records, leaves the decisions to the JobQueue, and responds to a claim once its entry is committed.
//
// Invariant: every picked row either gets a running lease or is released.
import { GroupChangeType } from '../../replica/modules/groups/group-changes.ts';
import type { GroupRows, Row } from '../../replica/modules/groups/group-rows.ts';
import { NO_KEY } from '../../replica/modules/groups/group-rows.ts';
import { ProtocolError } from '../../wire/errors.ts';
import type { ClaimedRecord, ClaimResponse, KeyLimit } from '../../wire/groups/groups.ts';
import type { TokenParts } from '../../wire/groups/tokens.ts';
import {
  CLAIM_BYTES_MAX,
  CLAIM_RECORDS_MAX,
  CLAIMED_ALONE,
  CLAIMED_INTERRUPTED,
  CLAIMED_RETRIED,
  RowState,
} from '../../wire/groups/groups.ts';
import { makeToken } from '../../wire/groups/tokens.ts';
import { RESULT_SIZE_MAX } from '../../wire/groups/job-outcomes.ts';
import { ReadAheadPause } from '../../wire/groups/lanes.ts';
import { NONE } from '../../wire/limits.ts';
import { DeadLetters } from './dead-letters/dead-letters.ts';
import { mayCrashWorker } from './isolation.ts';
import { LanePicker } from './lanes/lane-picker.ts';
import { OutcomeExpiry } from './lanes/outcome-expiry.ts';
import { type Leader, roomUnder } from './leader.ts';
import { READ_AHEAD_SIZE } from '../../replica/records/log-records.ts';
import { bytesOf } from '../../replica/records/chunk.ts';
import { READ_AGAIN_MS, ReadFailures } from './read-failures.ts';
import { claimedSizeOf, keyHashOf, type Picked, type RecordLookup } from './records.ts';
import { JobQueue } from './job-queue.ts';
import { Throttle } from './throttle.ts';
import { UnseenClaims } from './unseen-claims.ts';
import { WaitingLetters } from './dead-letters/waiting-letters.ts';
import type { WorkerRef } from './workers.ts';
import { Roster } from './workers.ts';

/** After this time, a slow read from the dead-letter log stops blocking other records. */
const LETTER_READ_TIMEOUT_MS = 1_000;

/** A claim, as the dispatcher sees it. */
export interface Claimant {
  readonly worker: WorkerRef;
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** The requested lease. 0 selects the group's default. */
  readonly leaseMs: number;
  /** If set, the claim gets only records below this offset. */
  readonly below?: number;
  /** If set, a group with lanes gives the claim at most this many jobs of these keys. */
  readonly keyLimits?: readonly KeyLimit[] | undefined;
  /** True for a ReceiveMessage of SQS. */
  readonly isReceive: boolean;
  /** False while the claim's connection has too much unsent data. */
  readonly mayTake: boolean;
  /**
   * Called when the claim leaves the queue; `deliver` or `refuse` follows. `bytes` is the size of its
   * records.
   */
  taken(bytes: number): void;
  /** Returns false if the claimant no longer wants the records. */
  deliver(answer: ClaimResponse): boolean;
  refuse(error: ProtocolError): void;
  /**
   * Called when the claim leaves the queue empty and must be resubmitted, because the group or its leader is
   * gone.
   */
  askAgain(): void;
}

export class Dispatcher {
  readonly group: GroupRows;
  readonly schedule: JobQueue;
  readonly letters: DeadLetters;
  readonly waitingLetters: WaitingLetters;
  readonly roster: Roster;
  readonly readFailures: ReadFailures;
  readonly #leader: Leader;
  readonly #dispatchSoon: () => void;
  readonly #claims = new Set<Claimant>();
  /** The claims in `#claims` whose wait time has ended. They wait only for a read in progress. */
  readonly #overdue = new Set<Claimant>();
  readonly #throttle = new Throttle();
  readonly #unseen: UnseenClaims;
  readonly #outcomeExpiry: OutcomeExpiry;
  /** Null while the group has no lanes. */
  #picker: LanePicker | null = null;
  #reading: { readonly sinceMs: number; readonly isLetter: boolean } | null = null;
  #scanAtMs = 0;
  #readLettersAtMs = 0;

  constructor(leader: Leader, group: GroupRows, dispatchSoon: () => void) {
    this.#leader = leader;
    this.group = group;
    this.#dispatchSoon = dispatchSoon;
    this.schedule = new JobQueue(leader.table, group, leader.stage, leader.nowMs);
    this.letters = new DeadLetters(leader, this.schedule, dispatchSoon);
    this.schedule.canDeadLetter = () => !this.letters.lacksQueue;
    this.waitingLetters = new WaitingLetters(leader, this.schedule, this.letters, dispatchSoon);
    this.roster = new Roster(leader.nowMs);
    this.readFailures = new ReadFailures(leader, group.name);
    this.#unseen = new UnseenClaims(leader, this.schedule);
    this.#outcomeExpiry = new OutcomeExpiry(group);
    this.#updatePicker();
    this.catchUp();
  }

  /** True if the dispatcher needs ticks and would lose state if its log were closed. */
  get isBusy(): boolean {
    return this.#claims.size > 0 || this.group.size > 0 || this.#needsTicks;
  }

  /**
   * True if no lease, delay or rate window is running. A waiting claim needs no ticks: an append wakes it,
   * and it has its own deadline.
   */
  get isIdle(): boolean {
    const isServed = this.#claims.size === 0 || this.group.lowestOffset >= this.#leader.replica.committedEnd;
    return this.group.size === 0 && !this.#needsTicks && this.#reading === null && isServed;
  }

  /** True while the rate limit is counting attempts, dead letters are protected from deletion, or lanes fill. */
  get #needsTicks(): boolean {
    const picker = this.#picker;
    const readsAhead = picker?.isEager === true && picker.readAhead.isBehind;
    if (readsAhead && this.readAheadPause === ReadAheadPause.NONE) return true;
    return this.#throttle.isCounting || this.letters.hold.isPlaced;
  }

  get readAheadPause(): ReadAheadPause {
    const readAhead = this.#picker?.readAhead;
    return readAhead?.isBehind === true ? readAhead.pause : ReadAheadPause.NONE;
  }

  /** Brings the lanes up to date with the group and the log, as far as one slice of reading ahead can. */
  refreshLanes(): void {
    this.schedule.noticeTrims();
    this.schedule.updateLanes();
    this.#updatePicker();
    this.#picker?.prepare();
  }

  #updatePicker(): void {
    const { schedule, readFailures } = this;
    const { lanes } = schedule.slots;
    if (lanes === (this.#picker?.lanes ?? null)) return;
    this.#picker?.end();
    this.#picker = null;
    if (lanes === null) return;
    this.#picker = new LanePicker(this.#leader, lanes, {
      schedule,
      readFailures,
      dispatch: () => this.dispatch(),
      recordOf: (row) => this.#recordOf(row),
      read: (offset, load, failed) => this.#read(offset, false, load, failed),
    });
  }

  /** The leader must be able to stage changes. */
  forgetOldOutcomes(): void {
    const pages = this.#outcomeExpiry.takeExpired(this.#leader.nowMs);
    if (pages.length === 0) return;
    this.#leader.stage({ type: GroupChangeType.FORGET_OUTCOMES, groupId: this.group.id, pages });
  }

  get waitingClaims(): number {
    return this.#claims.size;
  }

  /** Counts the waiting claims of each worker. */
  claimsByWorker(): Map<number, number> {
    const counts = new Map<number, number>();
    for (const { worker } of this.#claims) counts.set(worker.id, (counts.get(worker.id) ?? 0) + 1);
    return counts;
  }

  /** Returns the workers that hold a record, wait for one, or have sent a request recently. */
  workerIds(): Set<number> {
    return new Set([...this.#busyWorkers(), ...this.roster.present(this.#leader.nowMs)]);
  }

  forgetSilentWorkers(): void {
    this.roster.forgetSilent(this.#busyWorkers(), this.#leader.nowMs);
  }

  #busyWorkers(): Set<number> {
    return new Set([...this.schedule.slots.holdings.workers(), ...this.claimsByWorker().keys()]);
  }

  /** Informs the JobQueue of trims and of the current time. Call this first in each event-loop turn. */
  catchUp(): void {
    const { context, nowMs } = this.#leader;
    this.schedule.noticeTrims();
    this.schedule.noticeClock(context.dueClock.aheadMs(), nowMs, context.dueClock.unconfirmedJumpMs());
  }

  releaseUnseen(term: number, tokens: readonly TokenParts[]): void {
    this.#unseen.inherit(term, tokens);
    this.#dispatchSoon();
  }

  add(claim: Claimant): void {
    this.roster.see(claim.worker, this.#leader.nowMs);
    this.#claims.add(claim);
  }

  /** Makes the next `dispatch` respond to the claim, with or without records. */
  hurry(claim: Claimant): void {
    if (!this.#claims.has(claim)) return;
    this.#overdue.add(claim);
    this.#dispatchSoon();
  }

  /** Removes a claim from the queue. Returns false if it was not queued. */
  remove(claim: Claimant): boolean {
    this.#overdue.delete(claim);
    return this.#claims.delete(claim);
  }

  /** Called when the group is deleted or this node loses leadership. */
  end(): void {
    this.letters.end();
    this.#picker?.end();
    this.#unseen.passOn();
    const claims = [...this.#claims];
    this.#claims.clear();
    this.#overdue.clear();
    for (const claim of claims) claim.askAgain();
  }

  tick(nowMs: number): void {
    if (this.#reading?.isLetter === true && nowMs - this.#reading.sinceMs > LETTER_READ_TIMEOUT_MS) {
      this.#reading = null;
      this.#readLettersAtMs = nowMs + READ_AGAIN_MS;
    }
    if (this.#leader.mayStage) {
      this.catchUp();
      this.upgrade();
      this.schedule.expire(nowMs);
    }
    this.dispatch();
  }

  /** Switches to the rules of the active version. The leader must be able to stage changes. */
  upgrade(): void {
    this.#leader.upgrade();
    this.schedule.noticeUpgrade(this.#leader.nowMs);
  }

  /** Serves waiting claims, starts writing dead letters, and responds to overdue claims. */
  dispatch(): void {
    const { mayStage } = this.#leader;
    if (mayStage) {
      this.catchUp();
      this.#unseen.release();
      this.refreshLanes();
      if (this.#claims.size > 0) this.#serveClaims();
      this.letters.write();
      if (this.#reading !== null || this.#picker?.isSearching === true) return;
    }
    for (const claim of this.#overdue) {
      if (!claim.mayTake) continue;
      this.remove(claim);
      const refusal = mayStage ? this.readFailures.refusal : this.#leader.refusal;
      if (refusal === null) this.#answer(claim, []);
      else claim.refuse(refusal);
    }
  }

  /**
   * Divides the available records among the claims, so that no worker is idle while another takes a whole
   * burst.
   */
  #serveClaims(): void {
    const { group } = this;
    const { slots } = this.schedule;
    const { replica, nowMs } = this.#leader;
    this.upgrade();
    this.schedule.failExhausted(Infinity, nowMs);
    let room = this.#throttle.room(group.config.controls, group.counts[RowState.HELD]!, nowMs);
    let claimsLeft = this.#claims.size;
    for (const claim of this.#claims) {
      if (room === 0) return;
      const available = Math.min(
        room,
        slots.ready.size + slots.repeated.size + group.unopenedCount(replica.overlay.nextOffset),
      );
      const share = Math.max(1, Math.ceil(available / claimsLeft--));
      const worker = claim.worker.id;
      if (!claim.mayTake || !slots.holdings.admits(worker)) continue;
      const picked = this.#pickSuspect(claim) ?? this.#pick(claim, Math.min(claim.maxRecords, room), share);
      if (picked.length > 0) {
        room -= picked.length;
        this.remove(claim);
        this.#answer(claim, picked);
      } else if (this.#reading !== null || (slots.isolated.size === 0 && !isRestricted(claim))) {
        // Later claims would get nothing either: only an isolated record can depend on which worker asks.
        return;
      }
    }
  }

  /** Picks a suspect job that goes before all other jobs. Returns null if there is none. */
  #pickSuspect(claim: Claimant): Picked[] | null {
    const worker = claim.worker.id;
    for (let row = this.schedule.nextSuspect(worker); row !== undefined && !this.#waitsInLane(row, claim);) {
      const record = this.#recordOf(row);
      if (record === 'later') return [];
      if (record !== 'never') {
        this.schedule.pick(row, worker);
        return [{ row, record }];
      }
      row = this.schedule.nextSuspect(worker);
    }
    return null;
  }

  /**
   * In a fair group, a suspect job waits for its key's turn, unless it has waited too long for an idle worker. The
   * lanes do not take turns while the group can open no more rows.
   */
  #waitsInLane(row: Row, { worker, below }: Claimant): boolean {
    const { group } = this;
    const { slots } = this.schedule;
    if (!group.fairness.fair || below !== undefined) return false;
    if (roomUnder(this.#leader.inFlightLimit(group)) === 0) return false;
    return !(row.offset === slots.isolated.first?.offset && slots.holdings.prefersIsolated(worker.id));
  }

  #pick(claim: Claimant, maxRecords: number, share: number): Picked[] {
    if (this.#picker === null) {
      const picked = this.#pickReady(claim, maxRecords, share);
      if (!this.#mustSkip) return picked;
      this.schedule.startLanes();
      this.#updatePicker();
      if (picked.length > 0) return picked;
    }
    return this.#picker!.pick(claim, maxRecords, share);
  }

  /** True if jobs that wait for their keys have used up the waiting rows, so later jobs need lanes to start. */
  get #mustSkip(): boolean {
    if (!this.group.settings.byKey || !this.#leader.table.isV5) return false;
    const limit = this.#leader.tightestLimit(this.group);
    return !limit.isOfInFlight && roomUnder(limit) === 0;
  }

  /**
   * Picks jobs for one claim, up to its fair `share`. Further jobs with the key of a picked job do not count
   * against the share, because no other claim could get them.
   */
  #pickReady(
    { worker, maxBytes, isReceive, below = Infinity }: Claimant,
    maxRecords: number,
    share: number,
  ): Picked[] {
    const { schedule } = this;
    const picked: Picked[] = [];
    const ifWanted = (row: Row | undefined): Row | undefined => (row && row.offset < below ? row : undefined);
    let bytes = 0;
    let shareLeft = share;
    while (picked.length < maxRecords) {
      const last = isReceive && this.group.settings.byKey ? picked.at(-1) : undefined;
      const follower = last === undefined ? undefined : ifWanted(schedule.nextOfKey(last.row));
      if (follower === undefined && shareLeft === 0) break;
      let row = follower ?? (schedule.isTurnOfRepeated ? schedule.nextRepeated(below) : undefined);
      row ??= ifWanted(schedule.nextReady);
      if (row === undefined && this.group.next < below && this.#scan(maxRecords - picked.length, picked))
        continue;
      if (this.#reading === null) row ??= schedule.nextRepeated(below);
      if (row === undefined) break;
      const record = this.#recordOf(row);
      if (record === 'later') break;
      if (record === 'never') continue;
      bytes += claimedSizeOf(record);
      if (bytes > maxBytes && picked.length > 0) break;
      if (follower === undefined) shareLeft--;
      schedule.pick(row, worker.id);
      picked.push({ row, record });
    }
    return picked;
  }

  #recordOf(row: Row): RecordLookup {
    const record = this.letters.peek(row);
    if (record !== null) this.readFailures.succeeded(row.offset);
    if (record?.fault === '') return record;
    const isLetter = row.letterOffset !== NONE;
    if (record !== null) {
      this.schedule.abandon(row, record.fault);
    } else if (isLetter && this.#leader.nowMs < this.#readLettersAtMs) {
      this.schedule.postpone(row, this.#readLettersAtMs);
    } else {
      this.#read(
        row.offset,
        isLetter,
        () => this.letters.load(row),
        (againMs) => {
          if (isLetter) this.#readLettersAtMs = againMs;
          this.schedule.postpone(row, againMs);
        },
      );
      return 'later';
    }
    return 'never';
  }

  /**
   * Creates rows for further records until `wanted` of them are claimable. Returns false if it created none.
   */
  #scan(wanted: number, picked: readonly Picked[]): boolean {
    const { group, schedule } = this;
    const { records, replica } = this.#leader;
    const unseen = replica.overlay.nextOffset - group.next;
    if (unseen <= 0 || this.#leader.nowMs < this.#scanAtMs) return false;
    const leaving = picked.filter(({ row }) => row.state === RowState.WAITING).length;
    const count = Math.min(unseen, CLAIM_RECORDS_MAX, this.#leader.roomFor(group, leaving));
    const keys: number[] = [];
    const newKeys = new Set<number>();
    for (let free = 0, bytes = 0; keys.length < count && free < wanted && bytes < CLAIM_BYTES_MAX;) {
      const offset = group.next + keys.length;
      const record = records.peek(offset, READ_AHEAD_SIZE);
      if (record === null) {
        this.#read(
          offset,
          false,
          () => records.load(offset, READ_AHEAD_SIZE),
          (againMs) => {
            this.#scanAtMs = againMs;
          },
        );
        break;
      }
      const key = group.settings.byKey ? keyHashOf(record) : NO_KEY;
      if (key === NO_KEY || !(newKeys.has(key) || schedule.slots.isKeyOpen(key))) free++;
      if (key !== NO_KEY) newKeys.add(key);
      keys.push(key);
      bytes += claimedSizeOf(record);
    }
    if (keys.length > 0) schedule.open(keys);
    return keys.length > 0;
  }

  /**
   * Runs one read at a time. Dispatches as soon as the read ends, before another group's read can evict its
   * records from the cache.
   */
  #read(
    offset: number,
    isLetter: boolean,
    load: () => Promise<unknown>,
    failed: (againMs: number) => void,
  ): void {
    if (this.#reading !== null) return;
    const reading = { sinceMs: this.#leader.nowMs, isLetter };
    this.#reading = reading;
    const ended = (failure: string): void => {
      if (this.#reading === reading) this.#reading = null;
      if (failure === '') this.readFailures.succeeded(offset);
      else this.readFailures.failed(offset, failure);
      if (this.#leader.has(this.group)) this.dispatch();
    };
    load().then(
      () => ended(''),
      (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        failed(this.#leader.nowMs + READ_AGAIN_MS);
        ended(error.message);
      },
    );
  }

  /** Responds to a claim. An empty response states that no work exists, so it needs confirmed leadership. */
  #answer(claim: Claimant, picked: readonly Picked[]): void {
    const { group, schedule } = this;
    const { replica, service, nowMs } = this.#leader;
    const { maxAttempts } = group.settings;
    const { controls } = group.config;
    const timeoutMs = controls.timeoutMs || undefined;
    const leaseMs = Math.min(claim.leaseMs || group.settings.leaseMs, timeoutMs ?? Infinity);
    const rows = picked.map(({ row }) => row);
    if (rows.length > 0) {
      schedule.claim(rows, leaseMs, nowMs);
      this.#throttle.began(controls, rows.length, nowMs);
    }
    this.roster.see(claim.worker, nowMs);
    const tokens = rows.map(({ offset, claim }) => ({ groupId: group.id, claim, offset }));
    const records = picked.map((one, at) => {
      return claimedRecord(one, makeToken(replica.uid, tokens[at]!), controls.isolation);
    });
    const backlog = group.backlog(replica.overlay.nextOffset);
    const isAtLimit = (claim.isReceive && rows.length === 0 && this.#isAtInFlightLimit) || undefined;
    const resultSizeMax = group.resultsMs > 0 ? RESULT_SIZE_MAX : undefined;
    const idSalt = this.#leader.table.idSalt ?? undefined;
    const answer = { leaseMs, maxAttempts, backlog, records, timeoutMs, resultSizeMax, isAtLimit, idSalt };
    claim.taken(picked.reduce((bytes, { record }) => bytes + claimedSizeOf(record), 0));
    const { modules } = replica;
    (rows.length > 0 ? modules.committed(service.deadline()) : modules.confirmed(service.deadline())).then(
      () => this.#delivered(tokens, claim.deliver(answer)),
      (error: ProtocolError) => {
        claim.refuse(error);
        this.#delivered(tokens, false);
      },
    );
  }

  get #isAtInFlightLimit(): boolean {
    const limit = this.#leader.tightestLimit(this.group);
    return limit.isOfInFlight && roomUnder(limit) === 0;
  }

  #delivered(tokens: readonly TokenParts[], isTaken: boolean): void {
    if (isTaken) this.schedule.startLeases(tokens, this.#leader.nowMs);
    else this.#unseen.add(tokens);
    // Other claims on the same connection may have been waiting for this one.
    if (!isTaken || this.#claims.size > 0) this.#dispatchSoon();
  }
}

function isRestricted({ below, keyLimits }: Claimant): boolean {
  return below !== undefined || keyLimits !== undefined;
}

function claimedRecord({ row, record }: Picked, token: Buffer, isolation: boolean): ClaimedRecord {
  const isAlone = mayCrashWorker(row) && isolation;
  const flags =
    (isAlone ? CLAIMED_ALONE : 0) |
    (row.letterOffset === NONE ? 0 : CLAIMED_RETRIED) |
    (row.wasInterrupted ? CLAIMED_INTERRUPTED : 0);
  const { appendTime, term } = record;
  return {
    token,
    offset: row.offset,
    appendTime,
    term,
    attempt: row.attempts,
    flags,
    record: bytesOf(record),
  };
}
