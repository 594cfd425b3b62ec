// Tracks each open record of a group on the leader: which queue it is in, which records with the same key are
// ahead of it, and which worker holds it. The JobQueue makes the decisions and moves the slots.
//
// Invariant: a slot is in a claimable queue only while it is not held. With ordering by key, it must also be
// the lowest slot of its key, and no slot of that key may be held. Only one SQS receive holds several of a key.
import type { GroupRows, Row } from '../../replica/modules/groups/group-rows.ts';
import { NO_KEY } from '../../replica/modules/groups/group-rows.ts';
import { OffsetList } from '../../replica/modules/groups/offset-list.ts';
import { assert } from '../../wire/assert.ts';
import { NONE } from '../../wire/limits.ts';
import type { HeapItem, PriorityQueue } from './heap.ts';
import { Heap } from './heap.ts';
import { Holdings, mayCrashWorker, needsIsolation } from './isolation.ts';
import type { Lanes } from './lanes/lanes.ts';

/** In an SQS queue, a message that has been received this often lets other messages go first. */
const REPEATED_FROM_ATTEMPT = 3;

export class Slot implements HeapItem {
  readonly row: Row;
  /** The end time in `leases`, `exhausted` and `delays`, the last claim in `repeated`, otherwise the offset. */
  rank = 0;
  place = 0;
  heap: PriorityQueue<Slot> | null = null;
  /** Null if the row has no key, or has been the only row with its key so far. */
  key: KeyQueue | null = null;
  /** True if the slot is waiting only for its key and for a worker. */
  isDue = false;
  /** The worker that holds the slot, or NONE. */
  worker = NONE;
  /** True if the slot is held in isolation, so its worker may receive no other record. */
  isIsolated = false;
  /** When the attempt began or, for an inherited claim, when this leader took over. */
  heldSinceMs = 0;

  constructor(row: Row) {
    this.row = row;
  }

  get offset(): number {
    return this.row.offset;
  }
}

interface KeyQueue {
  /** The slots with this key, sorted by offset. */
  readonly slots: Slot[];
  /** The number of held slots. They need not be first, because a retried dead letter can precede them. */
  held: number;
}

export class Slots {
  readonly leases = new Heap<Slot>();
  /** Held slots of an SQS queue whose last lease has ended. They can be deleted until they are marked as dying. */
  readonly exhausted = new Heap<Slot>();
  readonly delays = new Heap<Slot>();
  /** Claimable slots that may share a claim with others. */
  ready: PriorityQueue<Slot> = new Heap();
  /** Claimable slots of an SQS queue that have had several attempts, least recently claimed first. */
  repeated: PriorityQueue<Slot> = new Heap();
  /** Claimable slots that each need their own claim, because they may crash their worker. */
  suspects: PriorityQueue<Slot> = new Heap();
  /** Claimable slots that may go only to a worker that holds nothing else. */
  isolated: PriorityQueue<Slot> = new Heap();
  readonly holdings = new Holdings();
  /** See `GroupTable.hasQueueRules`. */
  hasQueueRules = false;
  /** Null while the group opens its jobs in log order. */
  lanes: Lanes | null = null;
  readonly #group: GroupRows;
  readonly #byOffset = new OffsetList<Slot>();
  /** The slots of retried dead letters, which are not added in offset order. */
  readonly #retried = new Map<number, Slot>();
  /** A key gets a queue only with its second slot, because a queue takes more memory than a slot. */
  readonly #keys = new Map<number, KeyQueue | Slot>();

  constructor(group: GroupRows) {
    this.#group = group;
  }

  get(offset: number): Slot | undefined {
    return this.#retried.get(offset) ?? this.#byOffset.get(offset);
  }

  *all(): IterableIterator<Slot> {
    yield* this.#retried.values();
    yield* this.#byOffset.values();
  }

  /** Moves the slots to new, empty lanes, or back to plain queues. */
  setLanes(lanes: Lanes | null): void {
    this.lanes = lanes;
    this.ready = lanes?.ready ?? new Heap();
    this.repeated = lanes?.repeated ?? new Heap();
    this.suspects = lanes?.suspects ?? new Heap();
    this.isolated = lanes?.isolated ?? new Heap();
    for (const slot of this.all()) {
      lanes?.count(slot.row.key, 1, slot.worker === NONE ? 0 : 1);
      if (!slot.isDue) continue;
      slot.heap = null;
      this.#offer(slot);
    }
  }

  /** The number of keys that `jobsByKey` yields. */
  get keyCount(): number {
    return (this.lanes ?? this.#keys).size;
  }

  /** Yields the hash of each key, with the number of its jobs that have a row or are in a lane. */
  *jobsByKey(): IterableIterator<[number, number]> {
    if (this.lanes !== null) for (const { key, size } of this.lanes.all()) yield [key, size];
    else for (const [key, queue] of this.#keys) yield [key, queue instanceof Slot ? 1 : queue.slots.length];
  }

  /** Counts the known jobs that wait for this slot because of the order by key. */
  blockedBy(slot: Slot): number {
    const { key: queue, row } = slot;
    if ((queue?.slots[0] ?? this.#keys.get(row.key)) !== slot) return 0;
    return (this.lanes?.get(row.key)?.size ?? queue?.slots.length ?? 1) - 1;
  }

  /** Whether the concurrency limit of the slot's key lets another job start. */
  isUnderKeyLimit({ row }: Slot): boolean {
    return this.lanes?.admits(row.key) ?? true;
  }

  isKeyOpen(key: number): boolean {
    return this.#keys.has(key);
  }

  /** Returns the next slot with the same key, if it is waiting only for that key. */
  follower(slot: Slot): Slot | undefined {
    const next = slot.key?.slots[slot.key.slots.indexOf(slot) + 1];
    return next?.isDue === true && this.isUnderKeyLimit(next) ? next : undefined;
  }

  /** Whether all slots ahead of this one in its key are held, and none was claimed after it. */
  isNextInReceive({ key, row }: Slot): boolean {
    const first = key?.slots.find((other) => other.worker === NONE || other.row.claim > row.claim);
    return key === null || first?.row === row;
  }

  /** Returns the row that blocks the most other rows, or null if no row is blocked. */
  worstBlocker(): { offset: number; blocks: number } | null {
    let longest: readonly Slot[] = [];
    for (const queue of this.#keys.values()) {
      if (!(queue instanceof Slot) && queue.slots.length > longest.length) longest = queue.slots;
    }
    return longest.length < 2 ? null : { offset: longest[0]!.row.offset, blocks: longest.length - 1 };
  }

  /** The new slot is in no queue. */
  add(row: Row): Slot {
    this.lanes?.count(row.key, 1, 0);
    return this.#add(row);
  }

  /** Adds and holds the row of a job that `Lanes.take` has already counted. */
  addPicked(row: Row, worker: number): void {
    this.#hold(this.#add(row), worker, false);
  }

  #add(row: Row): Slot {
    const slot = new Slot(row);
    if (row.letterOffset === NONE) this.#byOffset.add(slot);
    else this.#retried.set(row.offset, slot);
    if (row.key === NO_KEY || !this.#group.settings.byKey) return slot;
    const known = this.#keys.get(row.key);
    if (known === undefined) {
      this.#keys.set(row.key, slot);
      return slot;
    }
    const queue = known instanceof Slot ? this.#startQueue(known) : known;
    slot.key = queue;
    const { slots } = queue;
    const place = slots.findLastIndex((other) => other.row.offset < row.offset) + 1;
    if (place === 0 && slots[0]?.isDue === true) this.leaveHeap(slots[0]);
    if (place === slots.length) slots.push(slot);
    else slots.splice(place, 0, slot);
    return slot;
  }

  drop(slot: Slot): void {
    const { key: queue, row } = slot;
    (row.letterOffset === NONE ? this.#byOffset : this.#retried).delete(row.offset);
    this.leaveHeap(slot);
    this.lanes?.count(row.key, -1, slot.worker === NONE ? 0 : -1);
    this.#unhold(slot);
    if (queue === null) {
      this.#keys.delete(row.key);
      return;
    }
    if (queue.slots[0] === slot) queue.slots.shift();
    else queue.slots.splice(queue.slots.indexOf(slot), 1);
    if (queue.slots.length === 0) this.#keys.delete(row.key);
    else this.#offer(queue.slots[0]!);
  }

  /** Makes the slot neither held nor claimable. */
  setAside(slot: Slot): void {
    this.leaveHeap(slot);
    this.unhold(slot);
    slot.isDue = false;
    if (slot.key !== null) this.#offer(slot.key.slots[0]!);
  }

  /**
   * Marks the slot as due. Also accepts a slot that is already due and may now belong in a different queue.
   */
  makeDue(slot: Slot): void {
    assert(slot.worker === NONE, 'a running job is not offered to another worker');
    this.leaveHeap(slot);
    slot.isDue = true;
    this.#offer(slot);
  }

  delay(slot: Slot, endMs: number): void {
    slot.isDue = false;
    this.#move(slot, this.delays, endMs);
  }

  /** Assigns the slot to a worker without starting its lease. */
  hold(slot: Slot, worker: number, isIsolated: boolean): void {
    this.lanes?.count(slot.row.key, 0, 1);
    this.#hold(slot, worker, isIsolated);
  }

  #hold(slot: Slot, worker: number, isIsolated: boolean): void {
    assert(slot.worker === NONE, 'a job has at most one worker');
    this.leaveHeap(slot);
    slot.isDue = false;
    slot.worker = worker;
    slot.isIsolated = isIsolated;
    this.holdings.add(worker, isIsolated);
    if (slot.key === null) return;
    // A lower row with the same key may have been inserted ahead of this slot.
    if (slot.key.slots[0]!.isDue) this.leaveHeap(slot.key.slots[0]!);
    slot.key.held++;
  }

  unhold(slot: Slot): void {
    if (slot.worker !== NONE) this.lanes?.count(slot.row.key, 0, -1);
    this.#unhold(slot);
  }

  #unhold(slot: Slot): void {
    if (slot.worker === NONE) return;
    this.holdings.remove(slot.worker, slot.isIsolated);
    slot.worker = NONE;
    if (slot.key !== null) slot.key.held--;
  }

  startLease(slot: Slot, endMs: number): void {
    this.#move(slot, this.leases, endMs);
  }

  exhaust(slot: Slot, endMs: number): void {
    this.#move(slot, this.exhausted, endMs);
  }

  leaveHeap(slot: Slot): void {
    slot.heap?.remove(slot);
    slot.heap = null;
  }

  #startQueue(slot: Slot): KeyQueue {
    slot.key = { slots: [slot], held: slot.worker === NONE ? 0 : 1 };
    this.#keys.set(slot.row.key, slot.key);
    return slot.key;
  }

  #offer(slot: Slot): void {
    const { key: queue, row } = slot;
    if (!slot.isDue || slot.heap !== null) return;
    if (queue !== null && (queue.slots[0] !== slot || queue.held > 0)) return;
    const heap = this.#queueFor(row);
    this.#move(slot, heap, heap === this.repeated ? row.claim : row.offset);
  }

  #queueFor(row: Row): PriorityQueue<Slot> {
    const { attempts } = row;
    const { config } = this.#group;
    if (!mayCrashWorker(row) || !config.controls.isolation) {
      return this.hasQueueRules && attempts >= REPEATED_FROM_ATTEMPT ? this.repeated : this.ready;
    }
    return needsIsolation(config, attempts + 1) ? this.isolated : this.suspects;
  }

  #move(slot: Slot, heap: PriorityQueue<Slot>, rank: number): void {
    this.leaveHeap(slot);
    slot.rank = rank;
    slot.heap = heap;
    heap.add(slot);
  }
}
