// The leader's lanes of one group: the rules for which job of which key may start. Lanes are not replicated. Slots
// reports the rows, and ReadAhead adds the jobs that have no row.
//
// Invariants: the lanes contain exactly the unopened jobs below `readTo`. A lane is listed in the order whenever
// it has a ready or unopened job that may start. In a fair group, suspect jobs count too.
import type { Fairness } from '../../../replica/modules/groups/group-changes.ts';
import { type GroupRows, NO_KEY, type Row } from '../../../replica/modules/groups/group-rows.ts';
import { assert } from '../../../wire/assert.ts';
import { IN_FLIGHT_PER_GROUP_MAX } from '../../../wire/groups/groups.ts';
import { ReadAheadPause } from '../../../wire/groups/lanes.ts';
import { KeyedQueue } from './keyed-queue.ts';
import { JobLane } from './lane.ts';
import { LaneOrder } from './lane-order.ts';
import { OffsetRanges } from './offset-ranges.ts';

/** The limits on the lanes that have unopened jobs, and on those jobs. */
export const WAITING_LANES_MAX = 10_000;
export const WAITING_JOBS_MAX = 10_000_000;
/** The limit on the pages of skipped jobs. A few jobs reach it if they are spread over a long log. */
export const SKIPPED_PAGES_MAX = 10_000;
/**
 * Once half of a fair group's rows are used, a key with this many delayed jobs opens no more. Jobs without a key are
 * exempt.
 */
export const DELAYED_PER_KEY_MAX = 1_000;
/** The approximate heap size of a lane that has unopened jobs. */
const LANE_OVERHEAD_SIZE = 400;
const NEARBY_JOBS = 1_024;

/** A job that may start: a row, or the first unopened job of a lane. */
export type Candidate = Row | JobLane;

export function offsetOf(candidate: Candidate): number {
  return candidate instanceof JobLane ? candidate.unopened!.first : candidate.offset;
}

export class Lanes {
  readonly fairness: Fairness;
  /** These queues replace the queues of the same names in Slots. */
  readonly ready = this.#newQueue();
  readonly repeated = this.#newQueue();
  readonly suspects = this.#newQueue();
  readonly isolated = this.#newQueue();
  readTo = 0;
  /** The number of unopened jobs in the lanes, the number of lanes that have any, and their memory. */
  waitingJobs = 0;
  waitingLanes = 0;
  bytes = 0;
  readonly #group: GroupRows;
  readonly #byKey = new Map<number, JobLane>();
  readonly #order: LaneOrder;
  /** The lanes whose first unopened job could not be read, each with the time of the next attempt. */
  readonly #postponed = new Map<JobLane, number>();
  /** The lanes that open no jobs because of DELAYED_PER_KEY_MAX. */
  readonly #throttled = new Set<JobLane>();
  /** The keys that the current claim must not get. */
  readonly #hidden = new Set<number>();
  #reservesForIsolated = false;
  #clearedBelow = 0;
  /** The keys of the unopened jobs near the last canceled one, by offset. */
  readonly #nearbyKeys = new Map<number, number>();

  constructor(group: GroupRows) {
    this.#group = group;
    this.fairness = group.fairness;
    this.#order = new LaneOrder(group.fairness.fair);
  }

  get size(): number {
    return this.#byKey.size;
  }

  /** True if the lanes have unopened jobs, but no job may start. */
  get isStalled(): boolean {
    const hasRow = (this.repeated.first ?? this.suspects.first ?? this.isolated.first) !== undefined;
    return this.waitingJobs > 0 && this.#order.isEmpty && !hasRow;
  }

  /** Counts the keys whose unopened jobs wait because of DELAYED_PER_KEY_MAX. */
  countThrottled(): number {
    if (!this.#isCrowded || this.#group.settings.byKey) return 0;
    let count = 0;
    for (const lane of this.all()) if (lane.unopened !== null && this.#isThrottled(lane)) count++;
    return count;
  }

  get(key: number): JobLane | undefined {
    return this.#byKey.get(key);
  }

  all(): IterableIterator<JobLane> {
    return this.#byKey.values();
  }

  /** Adds to the numbers of rows and of held rows of a key. */
  count(key: number, rows: number, held: number): void {
    const lane = this.#laneOf(key);
    lane.rows += rows;
    lane.held += held;
    this.#update(lane);
  }

  /** Adds the group's first unopened job from `readTo` on, or returns the limit that prevents it. */
  add(offset: number, key: number): ReadAheadPause {
    assert(offset >= this.readTo, 'the lanes receive each job once, in log order');
    const { next, skipped } = this.#group;
    const lacksPages = offset >= next && skipped.pageCount >= SKIPPED_PAGES_MAX;
    if (lacksPages || this.waitingJobs >= WAITING_JOBS_MAX) return ReadAheadPause.JOBS;
    const ranges = this.get(key)?.unopened ?? null;
    if (ranges === null) {
      if (this.waitingLanes >= WAITING_LANES_MAX) return ReadAheadPause.LANES;
      const lane = this.#laneOf(key);
      lane.unopened = new OffsetRanges(offset);
      this.#account(lane, 1);
      this.#update(lane);
    } else {
      const bytesBefore = ranges.bytes;
      if (!ranges.push(offset)) return ReadAheadPause.JOBS;
      this.bytes += ranges.bytes - bytesBefore;
      this.waitingJobs++;
    }
    this.readTo = offset + 1;
    return ReadAheadPause.NONE;
  }

  /** Removes an unopened job. */
  cancel(offset: number): void {
    if (offset >= this.readTo) return;
    const lane = this.get(this.#keyOf(offset))!;
    this.#account(lane, -1);
    lane.unopened!.delete(offset);
    this.#account(lane, 1);
    this.#update(lane);
  }

  /** Removes the unopened jobs that a trim or a purge has finished. */
  noticeTrims(): void {
    const { clearedBelow } = this.#group;
    if (clearedBelow === this.#clearedBelow) return;
    this.#clearedBelow = clearedBelow;
    for (const lane of this.all()) if (lane.unopened !== null) this.#deleteBelow(lane, clearedBelow);
  }

  /**
   * Returns the job that should start next, among the offsets under `below`. Repeatedly received SQS messages are
   * not candidates: they wait in `repeated`. Suspect jobs are candidates only in a fair group, where they go first
   * within their lane. The caller must take them from `suspects` and `isolated` before it passes a finite `below`.
   */
  next(below: number, isWorkerIdle = false): Candidate | undefined {
    const isWanted = (lane: JobLane): boolean => this.#lowestOf(lane) < below;
    for (;;) {
      let lane = this.#order.first(isWorkerIdle);
      const suspect = lane && ((isWorkerIdle ? this.#isolatedOf(lane) : undefined) ?? this.#suspectOf(lane));
      if (suspect !== undefined) return suspect;
      // A lane stays listed when the rows of other lanes make the group crowded.
      if (lane !== undefined && this.#isThrottled(lane) && this.#lowestOf(lane) === Infinity) {
        this.#update(lane);
        continue;
      }
      if (lane !== undefined && !isWanted(lane)) lane = this.#order.find(isWanted);
      if (lane === undefined) return undefined;
      const row = this.ready.firstOf(lane.key)?.row;
      return row !== undefined && row.offset < below ? row : lane;
    }
  }

  /** Returns the lane if the FIFO receive that holds all its rows may also take its first unopened job. */
  follower(key: number): JobLane | undefined {
    const lane = this.get(key)!;
    const isNext = key !== NO_KEY && lane.rows === lane.held && lane.unopened !== null;
    return isNext && this.admits(key) && !this.#postponed.has(lane) ? lane : undefined;
  }

  /** Whether the concurrency limit lets another job of this key start. The key must have a lane. */
  admits(key: number): boolean {
    return this.#roomOf(this.get(key)!) > 0;
  }

  /** Removes the lane's first unopened job, and counts it as a held row. */
  take(lane: JobLane): void {
    lane.rows++;
    lane.held++;
    this.#order.endTurn(lane);
    this.#deleteBelow(lane, offsetOf(lane) + 1);
  }

  /** Called when a row of this key is picked. */
  endTurn(key: number): void {
    const lane = this.get(key)!;
    this.#order.endTurn(lane);
    this.#update(lane);
  }

  /** Excludes a key's jobs from all queues until `showHidden` is called. The key loses its turn. */
  hide(key: number): void {
    this.#hidden.add(key);
    this.#update(this.get(key)!);
  }

  showHidden(): void {
    for (const key of this.#hidden) {
      this.#hidden.delete(key);
      this.#update(this.get(key)!);
    }
  }

  postpone(key: number, untilMs: number): void {
    const lane = this.get(key);
    if (lane === undefined) return;
    this.#postponed.set(lane, untilMs);
    this.#update(lane);
  }

  /** Lists the postponed and throttled lanes that may open jobs again. */
  resume(nowMs: number): void {
    for (const [lane, untilMs] of this.#postponed) {
      if (untilMs > nowMs) continue;
      this.#postponed.delete(lane);
      this.#update(lane);
    }
    for (const lane of this.#throttled) if (!this.#isThrottled(lane)) this.#update(lane);
  }

  /**
   * Makes each key with a job that waits for an idle worker keep one place under its limit free, until no such job
   * is left. Otherwise busy workers could keep the key at its limit forever.
   */
  reserveForIsolated(): void {
    if (this.#reservesForIsolated) return;
    this.#reservesForIsolated = true;
    for (const key of this.isolated.keys()) this.#update(this.get(key)!);
  }

  /** Finds an unopened job by searching all lanes. One search serves the next jobs of a bulk cancellation too. */
  #keyOf(offset: number): number {
    const keys = this.#nearbyKeys;
    if (keys.has(offset)) return keys.get(offset)!;
    keys.clear();
    for (const { key, unopened } of this.all()) {
      unopened?.visitFrom(offset, (other) => {
        const isNearby = other < offset + NEARBY_JOBS;
        if (isNearby) keys.set(other, key);
        return isNearby;
      });
    }
    return keys.get(offset)!;
  }

  #newQueue(): KeyedQueue {
    return new KeyedQueue((key) => this.#update(this.get(key)!));
  }

  #laneOf(key: number): JobLane {
    let lane = this.get(key);
    if (lane === undefined) {
      lane = new JobLane(key);
      this.#byKey.set(key, lane);
    }
    return lane;
  }

  #deleteBelow(lane: JobLane, below: number): void {
    this.#account(lane, -1);
    lane.unopened!.deleteBelow(below);
    this.#account(lane, 1);
    this.#update(lane);
  }

  /** Subtracts the lane's unopened jobs from the totals before they change, or adds them afterward. */
  #account(lane: JobLane, sign: 1 | -1): void {
    const { size, bytes } = lane.unopened!;
    if (size === 0) {
      lane.unopened = null;
      return;
    }
    this.waitingLanes += sign;
    this.waitingJobs += sign * size;
    this.bytes += sign * (LANE_OVERHEAD_SIZE + bytes);
  }

  #roomOf({ key, held }: JobLane): number {
    const { maxHeldPerKey } = this.fairness;
    return key === NO_KEY || maxHeldPerKey === 0 ? Infinity : maxHeldPerKey - held;
  }

  get #isCrowded(): boolean {
    return this.fairness.fair && this.#group.size >= IN_FLIGHT_PER_GROUP_MAX / 2;
  }

  #isThrottled({ key, rows, held }: JobLane): boolean {
    return rows - held >= DELAYED_PER_KEY_MAX && key !== NO_KEY && this.#isCrowded;
  }

  #suspectOf({ key }: JobLane): Row | undefined {
    return this.suspects.size > 0 && this.fairness.fair ? this.suspects.firstOf(key)?.row : undefined;
  }

  #isolatedOf({ key }: JobLane): Row | undefined {
    return this.isolated.size > 0 && this.fairness.fair ? this.isolated.firstOf(key)?.row : undefined;
  }

  #mayOpen(lane: JobLane): boolean {
    if (lane.unopened === null || this.#isThrottled(lane)) return false;
    if (this.#postponed.size > 0 && this.#postponed.has(lane)) return false;
    return lane.rows === 0 || lane.key === NO_KEY || !this.#group.settings.byKey;
  }

  /** Returns the lowest offset among the lane's ready rows and the job that it may open, or Infinity. */
  #lowestOf(lane: JobLane): number {
    const ready = this.ready.firstOf(lane.key)?.offset ?? Infinity;
    return this.#mayOpen(lane) ? Math.min(ready, offsetOf(lane)) : ready;
  }

  /** Restores the invariants after any change to a lane. */
  #update(lane: JobLane): void {
    const { key } = lane;
    if (this.isolated.size === 0) this.#reservesForIsolated = false;
    const room = this.#hidden.size > 0 && this.#hidden.has(key) ? 0 : this.#roomOf(lane);
    const isReserved = this.#reservesForIsolated && this.isolated.firstOf(key) !== undefined;
    const hasRoom = room > (isReserved ? 1 : 0);
    this.isolated.setVisible(key, room > 0);
    this.suspects.setVisible(key, hasRoom);
    this.repeated.setVisible(key, hasRoom);
    this.ready.setVisible(key, hasRoom);
    if (this.#isThrottled(lane)) this.#throttled.add(lane);
    else if (this.#throttled.size > 0) this.#throttled.delete(lane);
    const offset = hasRoom ? (this.#suspectOf(lane)?.offset ?? this.#lowestOf(lane)) : Infinity;
    if (offset !== Infinity) this.#order.list(lane, offset);
    else if (room > 0 && this.#isolatedOf(lane) !== undefined) this.#order.list(lane, offset, true);
    else this.#order.unlist(lane);
    if (lane.size > 0) return;
    this.#byKey.delete(key);
    this.#postponed.delete(lane);
  }
}
