// Decides which lane goes next, among the lanes that have a job that may start. In a fair group, that is the lane
// with the fewest running jobs, and ties take turns. In any other group, it is the lane with the lowest offset.
import { Heap } from '../heap.ts';
import type { JobLane } from './lane.ts';

/** One in this many picks serves the lane that has waited longest, so that long-held jobs cannot starve their key. */
const LONGEST_WAIT_EVERY = 10;
/** One running job outweighs any difference between the turns of two lanes. */
const RANK_PER_HELD = 2 ** 32;

/** A set of lanes, sorted both by rank and by turn. */
export class LaneList {
  readonly heap = new Heap<JobLane>();
  /** The ends of a linked list of the same lanes, sorted by turn. */
  earliest: JobLane | null = null;
  latest: JobLane | null = null;
}

export class LaneOrder {
  readonly #isFair: boolean;
  /** The lanes that have a job for any worker. */
  readonly #shared = new LaneList();
  /** The lanes that have jobs only for an idle worker. They keep their turns while busy workers claim. */
  readonly #isolated = new LaneList();
  #turns = 0;
  #picks = 0;

  constructor(isFair: boolean) {
    this.#isFair = isFair;
  }

  /** True if no lane has a job that may start. */
  get isEmpty(): boolean {
    return this.#shared.heap.size + this.#isolated.heap.size === 0;
  }

  first(isWorkerIdle: boolean): JobLane | undefined {
    const isTurnOfEarliest = this.#isFair && (this.#picks + 1) % LONGEST_WAIT_EVERY === 0;
    const shared = isTurnOfEarliest ? (this.#shared.earliest ?? undefined) : this.#shared.heap.first;
    if (!isWorkerIdle) return shared;
    const isolated = isTurnOfEarliest ? (this.#isolated.earliest ?? undefined) : this.#isolated.heap.first;
    if (shared === undefined || isolated === undefined) return shared ?? isolated;
    const isAhead = isTurnOfEarliest ? isolated.turn < shared.turn : isolated.rank < shared.rank;
    return isAhead ? isolated : shared;
  }

  /** Returns any matching lane that has a job for a busy worker. */
  find(matches: (lane: JobLane) => boolean): JobLane | undefined {
    return this.#shared.heap.find(matches);
  }

  /** Adds a lane or updates its position. `offset` is the lowest of its jobs that may start. */
  list(lane: JobLane, offset: number, needsIdleWorker = false): void {
    const list = needsIdleWorker ? this.#isolated : this.#shared;
    const wasListed = lane.list === list;
    if (!wasListed) this.#link(lane, list);
    const rank = this.#isFair ? lane.held * RANK_PER_HELD + lane.turn : offset;
    if (wasListed && rank === lane.rank) return;
    if (wasListed) list.heap.remove(lane);
    lane.rank = rank;
    list.heap.add(lane);
  }

  unlist(lane: JobLane): void {
    const { list } = lane;
    if (list === null) return;
    list.heap.remove(lane);
    if (lane.earlier === null) list.earliest = lane.later;
    else lane.earlier.later = lane.later;
    if (lane.later === null) list.latest = lane.earlier;
    else lane.later.earlier = lane.earlier;
    lane.list = null;
    lane.earlier = null;
    lane.later = null;
    lane.turn = 0;
  }

  /** Counts a pick and unlists its lane, which gets the last turn when it is listed again. */
  endTurn(lane: JobLane): void {
    this.#picks++;
    this.unlist(lane);
  }

  #link(lane: JobLane, list: LaneList): void {
    if (lane.list !== null) this.unlist(lane);
    lane.list = list;
    lane.turn = ++this.#turns;
    lane.earlier = list.latest;
    if (list.latest === null) list.earliest = lane;
    else list.latest.later = lane;
    list.latest = lane;
  }
}
