// Decides which lane goes next, among the lanes that have a job that may start. In a fair group, that is the lane
// with the fewest running jobs, and ties take turns. In any other group, it is the lane with the lowest offset.
import { Heap } from '../heap.ts';
import type { JobLane } from './lane.ts';

/** One in this many picks serves the lane that has waited longest, so that long-held jobs cannot starve their key. */
const LONGEST_WAIT_EVERY = 10;
/** One running job outweighs any difference between the turns of two lanes. */
const RANK_PER_HELD = 2 ** 32;

export class LaneOrder {
  readonly #isFair: boolean;
  readonly #heap = new Heap<JobLane>();
  /** The ends of a linked list of the same lanes, sorted by turn. */
  #earliest: JobLane | null = null;
  #latest: JobLane | null = null;
  #turns = 0;
  #picks = 0;

  constructor(isFair: boolean) {
    this.#isFair = isFair;
  }

  get first(): JobLane | undefined {
    const isTurnOfEarliest = this.#isFair && (this.#picks + 1) % LONGEST_WAIT_EVERY === 0;
    return isTurnOfEarliest ? (this.#earliest ?? undefined) : this.#heap.first;
  }

  /** Returns any lane that matches. */
  find(matches: (lane: JobLane) => boolean): JobLane | undefined {
    return this.#heap.find(matches);
  }

  /** Adds a lane or updates its position. `offset` is the lowest of its jobs that may start. */
  list(lane: JobLane, offset: number): void {
    const wasListed = lane.turn !== 0;
    if (!wasListed) this.#link(lane);
    const rank = this.#isFair ? lane.held * RANK_PER_HELD + lane.turn : offset;
    if (wasListed && rank === lane.rank) return;
    if (wasListed) this.#heap.remove(lane);
    lane.rank = rank;
    this.#heap.add(lane);
  }

  unlist(lane: JobLane): void {
    if (lane.turn === 0) return;
    this.#heap.remove(lane);
    if (lane.earlier === null) this.#earliest = lane.later;
    else lane.earlier.later = lane.later;
    if (lane.later === null) this.#latest = lane.earlier;
    else lane.later.earlier = lane.earlier;
    lane.earlier = null;
    lane.later = null;
    lane.turn = 0;
  }

  /** Counts a pick and unlists its lane, which gets the last turn when it is listed again. */
  endTurn(lane: JobLane): void {
    this.#picks++;
    this.unlist(lane);
  }

  #link(lane: JobLane): void {
    lane.turn = ++this.#turns;
    lane.earlier = this.#latest;
    if (this.#latest === null) this.#earliest = lane;
    else this.#latest.later = lane;
    this.#latest = lane;
  }
}
