// The leader's decision logic for one group: claims, settlements, expiries and operator actions. The JobQueue
// stages the resulting changes and tracks when leases and delays end. It reads neither records nor the clock.
// A new leader rebuilds it from the rows, restarting each lease and each delay unless its end time is stored.
// The branches for `slots.hasQueueRules` implement the rules of SQS queues (docs/internals/sqs.md).
//
// Invariant: a granted lease is shortened only when the worker's connection ends, the worker requests it,
// or its stored end time has come.
import type { Fairness, GroupChange } from '../../replica/modules/groups/group-changes.ts';
import { GroupChangeType } from '../../replica/modules/groups/group-changes.ts';
import type { GroupRows, Row } from '../../replica/modules/groups/group-rows.ts';
import { NO_KEY, Ending, usesFairness } from '../../replica/modules/groups/group-rows.ts';
import type { GroupTable } from '../../replica/modules/groups/groups.ts';
import { pageOf } from '../../replica/modules/groups/skipped-jobs.ts';
import { assert } from '../../wire/assert.ts';
import type { GroupConfig } from '../../wire/groups/group-settings.ts';
import type { TokenParts } from '../../wire/groups/tokens.ts';
import { LEASE_MS_AFTER_DISCONNECT, Outcome, RowState, Settle } from '../../wire/groups/groups.ts';
import { OUT_OF_TURN_MAX } from '../../wire/groups/jobs.ts';
import { NONE } from '../../wire/limits.ts';
import { mayCrashWorker, needsIsolation } from './isolation.ts';
import type { JobLane } from './lanes/lane.ts';
import { Lanes, offsetOf, SKIPPED_PAGES_MAX } from './lanes/lanes.ts';
import type { Slot } from './slots.ts';
import { Slots } from './slots.ts';
import { type Delay, type SettleRequest, UnfinishedAttempts } from './unfinished-attempts.ts';
import { isNamedWorker, UNKNOWN_WORKER } from './workers.ts';

/** The maximum expiries per step, so that a tick stays short and its changes fit in a few entries. */
const EXPIRIES_MAX = 1_000;
/**
 * How far the wall clock must jump ahead of the monotonic clock, as after a suspend, before delays are
 * adjusted.
 */
const CLOCK_STEP_MS = 1_000;
/** How long an SQS message can still be deleted after its last visibility timeout, unless a receive comes first. */
const EXHAUSTED_MS = 5_000;
/** While other messages are waiting, repeatedly received messages get one delivery after this many others. */
const PICKS_BEFORE_REPEATED = 9;
/** How long a reservation postpones the end of a lease or delay. It gives a worker time to retry its request. */
const RESERVED_MS = 5_000;

export type { SettleRequest };

/** The status of a row, for display. */
interface RowStatus {
  /** A delayed row whose delay has ended is reported as waiting. */
  readonly state: RowState;
  readonly leftMs: number;
  /** The number of jobs with the same key that wait for this row. */
  readonly blocks: number;
  /** The worker that holds the row, or NONE. */
  readonly worker: number;
  /** How long the row has been held. Null if it is not held, or was claimed under an earlier leader. */
  readonly heldMs: number | null;
}

type Reviving = Extract<GroupChange, { rows: unknown }>;

export class JobQueue {
  readonly group: GroupRows;
  readonly slots: Slots;
  /** False while the dead-letter queue of an SQS queue is missing. Its exhausted messages then stay in the queue. */
  canDeadLetter: () => boolean = () => true;
  /** Claims up to this number were made by earlier leaders. */
  readonly #inheritedClaim: number;
  readonly #table: GroupTable;
  readonly #stage: (change: GroupChange) => void;
  readonly #unfinished: UnfinishedAttempts;
  /** For each reserved claim, the number of its settlements that are waiting. See `reserve`. */
  readonly #reserved = new Map<number, number>();
  #sweeps: number;
  /** How far the wall clock used for due times is ahead of `nowMs`, or null if that clock is not set. */
  #wallAheadMs: number | null = null;
  /** The size of a forward jump that this clock has not accepted yet. */
  #jumpAheadMs = 0;
  /** The value of `#wallAheadMs` when the delays were last checked against the wall clock. */
  #checkedAheadMs = -Infinity;
  /** How many jobs were picked ahead of repeatedly received SQS messages since one of those was picked. */
  #picksPastRepeated = 0;

  /** `stage` must apply the change to `table` before it returns. */
  constructor(table: GroupTable, group: GroupRows, stage: (change: GroupChange) => void, nowMs: number) {
    this.#table = table;
    this.group = group;
    this.slots = new Slots(group);
    this.slots.hasQueueRules = table.hasQueueRules(group);
    this.#inheritedClaim = table.lastClaim;
    this.#stage = stage;
    this.#unfinished = new UnfinishedAttempts(this, table, stage, (ms, atMs) => this.#delayOf(ms, atMs));
    this.#sweeps = group.sweeps;
    for (const row of group.rows()) this.#adopt(row, nowMs);
    this.updateLanes();
  }

  /** Creates, replaces or removes the lanes, as the group's settings and skipped jobs require. */
  updateLanes(): void {
    const { group, slots } = this;
    const { lanes } = slots;
    // A by-key group keeps the lanes of `startLanes` until no job waits, so that it does not switch back and forth.
    const isOverflowing =
      lanes !== null && group.settings.byKey && lanes.waitingJobs + group.counts[RowState.WAITING]! > 0;
    if (usesFairness(group.fairness) || group.skipped.size > 0 || isOverflowing) {
      if (lanes?.fairness !== group.fairness) this.startLanes();
    } else if (lanes !== null) {
      slots.setLanes(null);
    }
  }

  /** Lets the group skip jobs. The table must have UPGRADE_V5. */
  startLanes(): void {
    this.slots.setLanes(new Lanes(this.group));
  }

  /** Forgets the rows that a trim has removed. Call this first in each event-loop turn. */
  noticeTrims(): void {
    this.slots.lanes?.noticeTrims();
    if (this.#sweeps === this.group.sweeps) return;
    this.#sweeps = this.group.sweeps;
    for (const slot of this.slots.all()) {
      if (this.group.get(slot.row.offset) !== slot.row) this.slots.drop(slot);
    }
  }

  /**
   * Adjusts delays and stored leases to the wall clock. Each ends at its due time, but never lasts longer than
   * its original length, because the clock may have been wrong.
   */
  noticeClock(aheadMs: number | null, nowMs: number, unconfirmedJumpMs = 0): void {
    this.#wallAheadMs = aheadMs;
    this.#jumpAheadMs = Math.max(0, unconfirmedJumpMs);
    if (aheadMs === null) return;
    this.#checkedAheadMs = Math.min(this.#checkedAheadMs, aheadMs);
    if (aheadMs - this.#checkedAheadMs < CLOCK_STEP_MS) return;
    this.#checkedAheadMs = aheadMs;
    const { slots } = this;
    for (const slot of slots.all()) {
      const endMs = slot.row.dueAt - aheadMs;
      if (slot.row.dueAt === 0 || endMs >= slot.rank) continue;
      if (slot.heap === slots.leases) slots.startLease(slot, endMs);
      if (slot.heap !== slots.delays) continue;
      if (endMs <= nowMs) this.#endDelay(slot, nowMs);
      else slots.delay(slot, endMs);
    }
  }

  /** Applies the queue rules to the existing rows once the log is upgraded. This may stage changes. */
  noticeUpgrade(nowMs: number): void {
    const { slots } = this;
    if (slots.hasQueueRules || !this.#table.hasQueueRules(this.group)) return;
    slots.hasQueueRules = true;
    for (const slot of slots.all()) {
      if (slot.isDue) slots.makeDue(slot);
      if (slot.heap !== slots.leases) continue;
      this.#storeLease([slot.row.offset], slot.row.ms, Math.max(nowMs, slot.rank));
    }
  }

  // Claims

  /** Creates rows for the next records, given their key hashes. */
  open(keys: number[]): void {
    const { id: groupId, next, settings } = this.group;
    const count = keys.length;
    this.#stage({ type: GroupChangeType.OPEN, groupId, count, keys: settings.byKey ? keys : [] });
    for (let i = 0; i < count; i++) {
      const row = this.group.get(next + i);
      if (row !== undefined) this.#adopt(row, 0);
    }
  }

  /** Advances the group past the canceled jobs that directly follow its position. */
  skipCanceled(): void {
    const { next, canceledAhead } = this.group;
    let count = 0;
    while (canceledAhead.has(next + count)) count++;
    if (count > 0) this.#stage({ type: GroupChangeType.OPEN, groupId: this.group.id, count, keys: [] });
  }

  /** Creates rows that point at dead letters. */
  revive(change: Reviving): void {
    this.#stage(change);
    for (const { offset } of change.rows) this.#adopt(this.group.get(offset)!, 0);
  }

  /** The first claimable job, excluding jobs that must run alone and repeatedly received SQS messages. */
  get nextReady(): Row | undefined {
    return this.slots.ready.first?.row;
  }

  /**
   * True if a repeatedly received SQS message is now served before `nextReady`. Otherwise such a message is
   * served only if no other is available.
   */
  get isTurnOfRepeated(): boolean {
    return this.#picksPastRepeated >= PICKS_BEFORE_REPEATED;
  }

  /** Returns the next repeatedly received SQS message that has an offset below `below`. */
  nextRepeated(below: number): Row | undefined {
    return this.slots.repeated.find(({ row }) => row.offset < below)?.row;
  }

  /** Returns the row that one SQS receive may take after `row`, which it has picked, from the same FIFO group. */
  nextOfKey(row: Row): Row | undefined {
    const { slots } = this;
    return slots.hasQueueRules ? slots.follower(slots.get(row.offset)!)?.row : undefined;
  }

  /** Returns the next row that must be claimed alone and that this worker may receive. */
  nextSuspect(worker: number): Row | undefined {
    const { isolated, suspects, holdings } = this.slots;
    return ((holdings.isIdle(worker) ? isolated.first : undefined) ?? suspects.first)?.row;
  }

  /** Reserves a row that one of the `next` methods has returned. `claim` must follow immediately. */
  pick(row: Row, worker: number): void {
    const slot = this.slots.get(row.offset)!;
    // Only the further jobs of a FIFO receive start while their key has a running job.
    const isInOrder = slot.key === null || slot.key.slots[0] === slot || slot.key.held > 0;
    assert(isInOrder, 'a job does not overtake an earlier job of its key');
    this.#countPick(slot.heap === this.slots.repeated);
    this.slots.hold(slot, worker, slot.heap === this.slots.isolated);
    this.slots.lanes?.endTurn(row.key);
  }

  /** Reserves the first unopened job of a lane. `openPicked` must follow before `claim`. */
  pickUnopened(lane: JobLane): void {
    this.#countPick(false);
    this.slots.lanes!.take(lane);
  }

  /** Creates the rows for the jobs of `pickUnopened`. Sorts `jobs`, so that none of them is skipped first. */
  openPicked(jobs: { offset: number; key: number }[], worker: number): void {
    jobs.sort((a, b) => a.offset - b.offset);
    this.#stage({ type: GroupChangeType.OPEN_AT, groupId: this.group.id, jobs });
    for (const { offset } of jobs) this.slots.addPicked(this.group.get(offset)!, worker);
  }

  #countPick(isRepeated: boolean): void {
    this.#picksPastRepeated = this.slots.repeated.size === 0 || isRepeated ? 0 : this.#picksPastRepeated + 1;
  }

  /**
   * Stages a claim. The leases start only with `startLeases`, so commit latency does not count against the
   * worker.
   */
  claim(rows: readonly Row[], leaseMs: number, nowMs = 0): void {
    const offsets = rows.map(({ offset }) => offset);
    this.#stage({ type: GroupChangeType.CLAIM, groupId: this.group.id, leaseMs, offsets });
    if (this.slots.hasQueueRules) this.#storeLease(offsets, leaseMs, nowMs + leaseMs);
  }

  startLeases(tokens: readonly TokenParts[], nowMs: number): void {
    for (const { offset, claim } of tokens) {
      const slot = this.slots.get(offset);
      if (slot?.row.claim !== claim || slot.worker === NONE) continue;
      slot.heldSinceMs = nowMs;
      this.slots.startLease(slot, nowMs + slot.row.ms);
    }
  }

  /** Delays a claimable row because its record cannot be read now. */
  postpone(row: Row, untilMs: number): void {
    const slot = this.slots.get(row.offset);
    if (slot?.row === row && slot.isDue) this.slots.delay(slot, untilMs);
  }

  /** Marks a row as dying because its record is permanently unreadable. */
  abandon(row: Row, error: string): void {
    this.#unfinished.die(this.slots.get(row.offset)!, false, error);
  }

  /** Like `abandon`, for the first unopened job of a lane. */
  abandonUnopened(lane: JobLane, error: string): void {
    const offset = offsetOf(lane);
    this.pickUnopened(lane);
    this.openPicked([{ offset, key: lane.key }], UNKNOWN_WORKER);
    this.abandon(this.group.get(offset)!, error);
  }

  // Settlements

  /** Returns the row if the token is its latest claim and can still settle it. */
  rowOf(token: TokenParts): Row | null {
    const slot = this.#slotOf(token);
    return typeof slot === 'number' ? null : slot.row;
  }

  /**
   * Keeps jobs from expiring or being claimed while their settlement waits for the results log. Returns the
   * function that ends the reservation.
   */
  reserve(tokens: readonly (TokenParts | null)[], nowMs: number): (nowMs: number) => void {
    const valid = tokens.flatMap((token) => (token !== null && this.rowOf(token) !== null ? token : []));
    const count = (change: number, atMs: number): void => {
      for (const token of valid) {
        const waiting = (this.#reserved.get(token.claim) ?? 0) + change;
        if (waiting > 0) this.#reserved.set(token.claim, waiting);
        else this.#reserved.delete(token.claim);
        const slot = this.#slotOf(token);
        if (typeof slot !== 'number') this.#prolong(slot, atMs);
      }
    };
    count(1, nowMs);
    return (endMs) => count(-1, endMs);
  }

  /** `storedClaims` are the claims whose results are in the results log. */
  settle(requests: readonly SettleRequest[], nowMs: number, storedClaims?: ReadonlySet<number>): Outcome[] {
    const done: number[] = [];
    const withResult: number[] = [];
    const outcomes = requests.map((request) => {
      const slot =
        request.action === Settle.DONE ? this.#slotToFinish(request.token) : this.#slotOf(request.token);
      if (typeof slot === 'number') return slot;
      if (request.action !== Settle.DONE) return this.#unfinished.giveBack(slot, request, nowMs);
      (storedClaims?.has(slot.row.claim) && this.#table.isV5 ? withResult : done).push(slot.row.offset);
      this.slots.drop(slot);
      return Outcome.OK;
    });
    if (done.length > 0) this.#stage({ type: GroupChangeType.DONE, groupId: this.group.id, offsets: done });
    if (withResult.length > 0) {
      this.#stage({ type: GroupChangeType.DONE_WITH_RESULT, groupId: this.group.id, offsets: withResult });
    }
    return outcomes;
  }

  /**
   * Extends a lease. Without `leaseMs`, the extension is not written, because a new leader restarts the
   * lease. In an SQS queue it is always written, because a new leader keeps the stored end time.
   */
  extend(token: TokenParts | null, worker: number, nowMs: number, leaseMs?: number): Outcome {
    const slot = this.#slotOf(token);
    if (typeof slot === 'number') return slot;
    if (leaseMs !== undefined && this.#mayResume(slot, nowMs)) {
      if (leaseMs === 0) return Outcome.OK;
      this.#stage({ type: GroupChangeType.RESUME, groupId: this.group.id, offset: slot.row.offset });
      this.slots.hold(slot, worker, false);
    }
    const { row, isIsolated } = slot;
    if (slot.worker === NONE) return row.isGivenBack ? Outcome.ALREADY_SETTLED : Outcome.EXPIRED;
    if (leaseMs === 0) {
      if (this.#isOnLastAttempt(row)) this.#storeLease([row.offset], 0, nowMs);
      this.#endLease(slot, nowMs, true);
      return Outcome.OK;
    }
    if (row.ending === Ending.CANCELED) return Outcome.ALREADY_SETTLED;
    if (this.#isTimedOut(slot, nowMs)) return Outcome.EXPIRED;
    if (this.slots.hasQueueRules) {
      this.#storeLease([row.offset], leaseMs ?? row.ms, nowMs + (leaseMs ?? row.ms));
    } else if (leaseMs !== undefined) {
      this.#stage({ type: GroupChangeType.LEASE, groupId: this.group.id, offset: row.offset, leaseMs });
    }
    if (worker !== slot.worker && (worker !== UNKNOWN_WORKER || !isNamedWorker(slot.worker))) {
      this.slots.unhold(slot);
      this.slots.hold(slot, worker, isIsolated);
    }
    this.slots.startLease(slot, nowMs + row.ms);
    return Outcome.OK;
  }

  /** Shortens the leases of a worker that has closed its connection. */
  workerGone(worker: number, nowMs: number): void {
    const { slots } = this;
    if (slots.holdings.countOf(worker) === 0) return;
    const endMs = nowMs + LEASE_MS_AFTER_DISCONNECT;
    for (const slot of slots.all()) {
      if (slot.worker === worker && slot.heap === slots.leases && slot.rank > endMs)
        slots.startLease(slot, endMs);
    }
  }

  /** Ends the leases and delays that have expired. */
  expire(nowMs: number): void {
    const { slots } = this;
    const { leases, delays } = slots;
    for (let left = EXPIRIES_MAX; left > 0 && (leases.first?.rank ?? Infinity) <= nowMs; left--) {
      const slot = leases.first!;
      if (this.#reserved.has(slot.row.claim)) this.#prolong(slot, nowMs);
      else this.#endLease(slot, nowMs, slot.row.ms === 0);
    }
    this.failExhausted(nowMs, nowMs);
    while ((delays.first?.rank ?? Infinity) <= nowMs) this.#endDelay(delays.first!, nowMs);
    slots.holdings.tick(slots.isolated.size > 0, nowMs);
    if (slots.holdings.isOverdue) slots.lanes?.reserveForIsolated();
  }

  /**
   * Fails the SQS messages that have used their last attempt and whose grace period for deletion ends by
   * `untilMs`. A claim passes Infinity, which ends all grace periods.
   */
  failExhausted(untilMs: number, nowMs: number): void {
    const { exhausted } = this.slots;
    const due: Slot[] = [];
    while (due.length < EXPIRIES_MAX && exhausted.size > 0 && exhausted.first!.rank <= untilMs) {
      due.push(exhausted.first!);
      this.slots.leaveHeap(exhausted.first!);
    }
    // The messages of a FIFO group must reach the dead-letter queue in their order.
    due.sort((a, b) => a.row.offset - b.row.offset);
    for (const slot of due) this.#failLease(slot, nowMs, slot.row.ms === 0);
  }

  /** Removes the first `count` dying rows after their dead letters have been written. */
  lettersWritten(count: number, lost: number): void {
    for (const offset of this.group.deaths.slice(0, count)) this.slots.drop(this.slots.get(offset)!);
    this.#stage({ type: GroupChangeType.LETTERS_WRITTEN, groupId: this.group.id, count, lost });
  }

  // Operator actions

  alter(config: GroupConfig): void {
    this.#stage({ type: GroupChangeType.ALTER, groupId: this.group.id, config });
    for (const slot of this.slots.all()) if (slot.isDue && mayCrashWorker(slot.row)) this.slots.makeDue(slot);
  }

  setFairness(fairness: Fairness): void {
    this.#stage({ type: GroupChangeType.SET_FAIRNESS, groupId: this.group.id, fairness, isFirst: false });
    this.updateLanes();
  }

  /** Ends the delay of a row, if it has one. */
  wake({ offset, state }: Row): void {
    if (state !== RowState.DELAYED) return;
    this.#stage({ type: GroupChangeType.WAKE, groupId: this.group.id, offset });
    this.slots.makeDue(this.slots.get(offset)!);
  }

  /** Cancels a job. The record must either have no row yet or have a row that is not dying. */
  cancel(offset: number): void {
    if (this.group.isUnopened(offset)) this.slots.lanes?.cancel(offset);
    if (this.#skipsToCancel(offset)) {
      this.#stage({ type: GroupChangeType.OPEN_AT, groupId: this.group.id, jobs: [{ offset, key: NO_KEY }] });
    }
    this.#stage({ type: GroupChangeType.CANCEL, groupId: this.group.id, offset });
    const slot = this.slots.get(offset);
    if (slot !== undefined && this.group.get(offset) === undefined) this.slots.drop(slot);
  }

  /** Whether the group skips ahead to a job that is being canceled, so that `canceledAhead` stays under its limit. */
  #skipsToCancel(offset: number): boolean {
    const { next, canceledAhead, skipped } = this.group;
    if (!this.#table.isV5 || offset < next || canceledAhead.size < OUT_OF_TURN_MAX - 1) return false;
    return skipped.pageCount + pageOf(offset - next) < SKIPPED_PAGES_MAX;
  }

  purge(next: number): void {
    this.#stage({ type: GroupChangeType.PURGE, groupId: this.group.id, next });
    this.noticeTrims();
  }

  statusOf(row: Row, nowMs: number): RowStatus {
    const slot = this.slots.get(row.offset)!;
    const { worker, heap } = slot;
    const isDelayed = heap === this.slots.delays;
    const isAtRest = row.state === RowState.WAITING || row.state === RowState.DELAYED;
    const isTimed = worker !== NONE && heap !== null && row.claim > this.#inheritedClaim;
    return {
      state: isAtRest ? (isDelayed ? RowState.DELAYED : RowState.WAITING) : row.state,
      leftMs: isDelayed || heap === this.slots.leases ? Math.max(0, Math.ceil(slot.rank - nowMs)) : 0,
      blocks: this.slots.blockedBy(slot),
      worker,
      heldMs: isTimed ? nowMs - slot.heldSinceMs : null,
    };
  }

  /** Returns the slot if the token is the row's latest claim. Otherwise returns the outcome to report. */
  #slotOf(token: TokenParts | null): Slot | Outcome {
    if (token === null || token.groupId !== this.group.id) return Outcome.UNKNOWN_TOKEN;
    const { claim, offset } = token;
    if (claim < 1 || claim > this.#table.lastClaim || offset >= this.group.next) return Outcome.UNKNOWN_TOKEN;
    const slot = this.slots.get(offset);
    if (slot === undefined && this.group.isUnopened(offset)) return Outcome.UNKNOWN_TOKEN;
    if (slot === undefined || slot.row.claim === 0) return Outcome.ALREADY_SETTLED;
    if (claim !== slot.row.claim) return claim < slot.row.claim ? Outcome.TAKEN_OVER : Outcome.UNKNOWN_TOKEN;
    return slot.row.state === RowState.DYING ? Outcome.ALREADY_SETTLED : slot;
  }

  /** Like `#slotOf`, but any token of a message deletes it from a standard queue. */
  #slotToFinish(token: TokenParts | null): Slot | Outcome {
    const found = this.#slotOf(token);
    if (found !== Outcome.TAKEN_OVER || !this.slots.hasQueueRules) return found;
    if (this.group.settings.byKey) return Outcome.EXPIRED;
    const slot = this.slots.get(token!.offset)!;
    return slot.row.state === RowState.DYING ? Outcome.ALREADY_SETTLED : slot;
  }

  /** Keeps a slot from expiring or being claimed for at least RESERVED_MS. */
  #prolong(slot: Slot, nowMs: number): void {
    const { slots } = this;
    const untilMs = nowMs + RESERVED_MS;
    if ((slot.heap === slots.leases || slot.heap === slots.delays) && slot.rank >= untilMs) return;
    if (slot.worker === NONE) slots.delay(slot, untilMs);
    else slots.startLease(slot, untilMs);
  }

  #endDelay(slot: Slot, nowMs: number): void {
    if (this.#reserved.has(slot.row.claim)) this.#prolong(slot, nowMs);
    else this.slots.makeDue(slot);
  }

  #storeLease(offsets: number[], leaseMs: number, endMs: number): void {
    const { dueAt } = this.#delayOf(0, endMs);
    this.#stage({ type: GroupChangeType.LEASE_UNTIL, groupId: this.group.id, leaseMs, dueAt, offsets });
  }

  /** Whether the latest receiver of an SQS message that is visible again may still change its visibility. */
  #mayResume(slot: Slot, nowMs: number): boolean {
    const { state, attempts } = slot.row;
    if (!this.slots.hasQueueRules || !this.#table.isV5 || state !== RowState.DELAYED) return false;
    if (!this.slots.isUnderKeyLimit(slot)) return false;
    return attempts > 0 && !this.#isTimedOut(slot, nowMs) && this.slots.isNextInReceive(slot);
  }

  #isOnLastAttempt({ attempts, ending }: Row): boolean {
    return this.slots.hasQueueRules && ending === Ending.NONE && attempts >= this.group.settings.maxAttempts;
  }

  #endLease(slot: Slot, nowMs: number, isByWorker: boolean): void {
    if (this.#isOnLastAttempt(slot.row)) this.slots.exhaust(slot, nowMs + EXHAUSTED_MS);
    else this.#failLease(slot, nowMs, isByWorker);
  }

  #failLease(slot: Slot, nowMs: number, isByWorker: boolean): void {
    const expiry = this.#isTimedOut(slot, nowMs) ? 'the attempt timed out' : 'the lease expired';
    this.slots.holdings.leaseExpired(slot.worker);
    this.#unfinished.fail(slot, !isByWorker, isByWorker ? 'its worker ended the lease' : expiry, NONE, nowMs);
  }

  /** During an unconfirmed clock jump, the due time follows the later clock, so that the delay cannot end early. */
  #delayOf(delayMs: number, nowMs: number): Delay {
    const aheadMs = this.#wallAheadMs;
    return {
      delayMs,
      dueAt: aheadMs === null ? 0 : Math.round(nowMs + aheadMs + this.#jumpAheadMs + delayMs),
    };
  }

  #isTimedOut({ heldSinceMs }: Slot, nowMs: number): boolean {
    const { timeoutMs } = this.group.config.controls;
    return timeoutMs > 0 && nowMs >= heldSinceMs + timeoutMs;
  }

  #adopt(row: Row, nowMs: number): void {
    const { slots } = this;
    const slot = slots.add(row);
    if (row.state === RowState.HELD) {
      slots.hold(
        slot,
        UNKNOWN_WORKER,
        mayCrashWorker(row) && needsIsolation(this.group.config, row.attempts),
      );
      slot.heldSinceMs = nowMs;
      slots.startLease(slot, nowMs + row.ms);
    } else if (row.state === RowState.DELAYED && row.ms > 0) {
      slots.delay(slot, nowMs + row.ms);
    } else if (row.state !== RowState.DYING) {
      slots.makeDue(slot);
    }
  }
}
