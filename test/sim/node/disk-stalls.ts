// Lets single disk operations take seconds while all others continue, in every kind of simulation. Such a stall shows
// code that uses an index, a segment or a role after an `await` during which it has changed.
//
// Operations are grouped by their call and file type, and each group has its own timer. So a rare operation, such
// as the read of one header, stalls as often as the sync of a segment does. Segments are also completed early, so that
// trims and retention delete files during a stall.
import type { Node } from '../../../src/node/node.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { Prng } from '../../support/prng.ts';
import type { DiskOperation } from '../../support/sim-disk.ts';
import type { Scheduler } from '../core/scheduler.ts';

const SECOND_US = 1_000_000;
const STALL_MIN_US = 200_000;
const STALL_MAX_US = 4 * SECOND_US;
/** The stalls of a run take at most this long in total, so that its deadlines still hold. */
const TOTAL_US = 30 * SECOND_US;
/** They also take at most this share of the time that has passed, so that a run gets past its setup. */
const TIME_SHARE = 0.75;
const ROLL_PAUSE_US = SECOND_US;

const stalls = new WeakMap<Scheduler, DiskStalls>();

export class DiskStalls {
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  /** The share of the groups that stall in this run. */
  readonly #share: number;
  readonly #meanPauseUs: number;
  /** The time from which the next operation of each group stalls. */
  readonly #dueUs = new Map<string, number>();
  readonly #isSelected: (group: string) => boolean;
  /** The time from which the next sync of each node completes its segments. */
  readonly #rollUs = new WeakMap<Node, number>();
  #leftUs = TOTAL_US;
  #lastEndUs = -Infinity;

  /** From now on, the disks of the nodes that run on `scheduler` stall. The groups that match `only` stall without a pause. */
  constructor(scheduler: Scheduler, seed: number, only?: RegExp) {
    this.#scheduler = scheduler;
    this.#prng = new Prng(seed ^ 0x57a1);
    this.#share = this.#prng.pick([0.05, 0.15, 0.4]);
    this.#meanPauseUs = only === undefined ? this.#prng.pick([1, 4, 15]) * SECOND_US : 0;
    this.#isSelected = (group) => only?.test(group) ?? this.#prng.chance(this.#share);
    stalls.set(scheduler, this);
  }

  static of(scheduler: Scheduler): DiskStalls | undefined {
    return stalls.get(scheduler);
  }

  /** No further operation stalls. */
  end(): void {
    this.#leftUs = 0;
  }

  /** Whether an operation stalls now, or has stalled in the last `us` microseconds. */
  hasStalledWithin(us: number): boolean {
    return this.#scheduler.nowUs < this.#lastEndUs + us;
  }

  /** Occasionally makes the next entries of a node's logs begin new segments. */
  perhapsRoll(node: Node | null, { call }: DiskOperation): void {
    const { nowUs } = this.#scheduler;
    if (node === null || call !== 'sync' || this.#leftUs < SECOND_US) return;
    const rollUs = this.#rollUs.get(node);
    if (nowUs < (rollUs ?? 0)) return;
    this.#rollUs.set(node, nowUs + this.#prng.next(ROLL_PAUSE_US));
    if (rollUs === undefined) return;
    for (const { replica } of node.replicas.slots()) {
      if (replica?.log.acceptsAppends && this.#prng.chance(0.5)) replica.log.completeSegment();
    }
  }

  /** Returns the additional microseconds that an operation takes, usually 0. */
  delayOf(operation: DiskOperation): number {
    const { nowUs } = this.#scheduler;
    const allowedUs = Math.min(this.#leftUs, Math.floor(nowUs * TIME_SHARE) - (TOTAL_US - this.#leftUs));
    if (allowedUs < SECOND_US) return 0;
    const group = groupOf(operation);
    if (!this.#dueUs.has(group)) this.#dueUs.set(group, this.#isSelected(group) ? this.#pauseUs() : Infinity);
    if (nowUs < this.#dueUs.get(group)!) return 0;
    const delayUs = Math.min(allowedUs, this.#prng.between(STALL_MIN_US, STALL_MAX_US));
    this.#dueUs.set(group, nowUs + delayUs + this.#pauseUs());
    this.#leftUs -= delayUs;
    this.#lastEndUs = Math.max(this.#lastEndUs, nowUs + delayUs);
    return delayUs;
  }

  #pauseUs(): number {
    return this.#prng.between(0, 2 * this.#meanPauseUs);
  }
}

/** For example `read seg header`, `rename json` or `syncDirectory -`. */
function groupOf({ call, path, length }: DiskOperation): string {
  const type = /\.([a-z]+)$/.exec(path)?.[1] ?? /\b(raft-state|CURRENT)\b/.exec(path)?.[1] ?? '-';
  return call === 'read' && length === BATCH_HEADER_SIZE ? `${call} ${type} header` : `${call} ${type}`;
}
