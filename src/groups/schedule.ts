// What the leader knows of one group beyond its replicated rows: when leases and delays end, who holds what,
// and which rows can be claimed now. It judges claims, settlements and expiries, and stages their changes.
// It reads no record and no clock. A new leader builds it from the rows, and starts each lease and delay anew.
//
// Invariant: a row can be claimed only while it is not held and, by key, while it is the lowest row of its
// key and no row of that key is held.
import type { GroupChange } from '../replica/modules/group-changes.ts';
import { GroupChangeType } from '../replica/modules/group-changes.ts';
import type { GroupRows, Row } from '../replica/modules/group-rows.ts';
import { NO_KEY } from '../replica/modules/group-rows.ts';
import type { GroupTable } from '../replica/modules/groups.ts';
import type { TokenParts } from '../wire/groups.ts';
import { ERROR_SIZE_MAX, LEASE_MS_AFTER_DISCONNECT, Outcome, RowState, Settle } from '../wire/groups.ts';
import { NONE } from '../wire/limits.ts';
import type { HeapItem } from './heap.ts';
import { Heap } from './heap.ts';

/** Stands for every worker that has no connection of its own, and for those of an earlier leader. */
export const UNKNOWN_WORKER = 0;

/** Expiries in one step, so that a tick stays short and its changes fit a few entries. */
const EXPIRIES_MAX = 1_000;
/** The worker that lost one lease may have died of anything. After two the record itself is in doubt. */
const ATTEMPTS_BEFORE_ISOLATION = 2;

export interface SettleRequest {
  /** Null = the token is not of this log. */
  readonly token: TokenParts | null;
  readonly action: Settle;
  /** NONE = the group's. */
  readonly delayMs: number;
  readonly error: string;
}

class Slot implements HeapItem {
  readonly row: Row;
  /** In `timers` when its time ends; else its offset. */
  rank = 0;
  place = 0;
  heap: Heap<Slot> | null = null;
  key: KeyQueue | null = null;
  /** It waits for nothing but its key and a worker. */
  isDue = false;
  /** Who holds it; NONE = nobody. */
  worker = NONE;
  /** It is held as a suspect; as one that no other may be beside. */
  heldAs: 'plain' | 'suspect' | 'isolated' = 'plain';

  constructor(row: Row) {
    this.row = row;
  }
}

interface KeyQueue {
  /** By offset. */
  readonly slots: Slot[];
  /** Not always the first: a record that comes back from the dead letters goes before it. */
  held: Slot | null;
}

export class Schedule {
  readonly group: GroupRows;
  readonly #table: GroupTable;
  readonly #stage: (change: GroupChange) => void;
  readonly #slots = new Map<number, Slot>();
  readonly #keys = new Map<number, KeyQueue>();
  readonly #timers = new Heap<Slot>();
  readonly #ready = new Heap<Slot>();
  /** Ready, too, but their last lease has expired. */
  readonly #suspects = new Heap<Slot>();
  /** By worker. An isolated one is the only member of its set. */
  readonly #heldSuspects = new Map<number, Set<Slot>>();
  #trims: number;

  /** `stage` must apply the change to `table` before it returns. */
  constructor(table: GroupTable, group: GroupRows, stage: (change: GroupChange) => void, nowMs: number) {
    this.#table = table;
    this.group = group;
    this.#stage = stage;
    this.#trims = group.trims;
    for (const row of group.rows()) this.#adopt(row, nowMs);
  }

  get hasSuspects(): boolean {
    return this.#suspects.size > 0;
  }

  /** Forgets the rows that a trim has removed. Call it before anything else in a turn. */
  noticeTrims(): void {
    if (this.#trims === this.group.trims) return;
    this.#trims = this.group.trims;
    for (const slot of this.#slots.values()) {
      if (this.group.get(slot.row.offset) !== slot.row) this.#drop(slot);
    }
  }

  // Claims

  /** Makes rows for the next records, whose key hashes are given. */
  open(keys: number[]): void {
    const { id: groupId, next, settings } = this.group;
    const count = keys.length;
    this.#stage({ type: GroupChangeType.OPEN, groupId, count, keys: settings.byKey ? keys : [] });
    for (let i = 0; i < count; i++) this.#adopt(this.group.get(next + i)!, 0);
  }

  /** Makes rows that point at dead letters. */
  revive(change: Extract<GroupChange, { type: typeof GroupChangeType.RETRY }>): void {
    this.#stage(change);
    for (const { offset } of change.rows) this.#adopt(this.group.get(offset)!, 0);
  }

  /** Whether a new record with this key would have to wait for an open one. */
  isKeyOpen(key: number): boolean {
    return this.#keys.has(key);
  }

  /** The lowest row that can be claimed together with others. */
  get nextReady(): Row | undefined {
    return this.#ready.first?.row;
  }

  /**
   * The lowest row that must be claimed alone, if this worker may have it. Suspects that run in one process
   * die together, so before they run out of attempts they are kept apart.
   */
  nextSuspect(worker: number): Row | undefined {
    const slot = this.#suspects.first;
    const held = this.#heldSuspects.get(worker);
    if (slot === undefined || held === undefined) return slot?.row;
    const [other] = held;
    return this.#needsIsolation(slot.row) || other!.heldAs === 'isolated' ? undefined : slot.row;
  }

  /** Takes a row that `nextReady` or `nextSuspect` gave out of the choice. `claim` must follow at once. */
  pick(row: Row, worker: number): void {
    const slot = this.#slots.get(row.offset)!;
    this.#leaveHeap(slot);
    this.#hold(slot, worker, this.#needsIsolation(row));
  }

  /** The leases do not run until `startLeases`: the time of the commit is not the worker's. */
  claim(rows: readonly Row[], leaseMs: number): void {
    const offsets = rows.map(({ offset }) => offset);
    this.#stage({ type: GroupChangeType.CLAIM, groupId: this.group.id, leaseMs, offsets });
  }

  startLeases(tokens: readonly TokenParts[], nowMs: number): void {
    for (const { offset, claim } of tokens) {
      const slot = this.#slots.get(offset);
      if (slot?.row.claim !== claim || slot.worker === NONE) continue;
      this.#startTimer(slot, nowMs + slot.row.ms);
    }
  }

  /** Leaves a row that can be claimed aside for a while, because its record cannot be read now. */
  postpone(row: Row, untilMs: number): void {
    const slot = this.#slots.get(row.offset);
    if (slot?.row !== row || !slot.isDue) return;
    slot.isDue = false;
    this.#startTimer(slot, untilMs);
  }

  /** Gives up a row whose record will never be read. */
  abandon(row: Row, error: string): void {
    this.#die(this.#slots.get(row.offset)!, false, error);
  }

  // Settlements

  settle(requests: readonly SettleRequest[], nowMs: number): Outcome[] {
    const done: number[] = [];
    const outcomes = requests.map((request) => {
      const slot = this.#slotOf(request.token);
      if (typeof slot === 'number') return slot;
      if (request.action !== Settle.DONE) return this.#giveBack(slot, request, nowMs);
      done.push(slot.row.offset);
      this.#drop(slot);
      return Outcome.OK;
    });
    if (done.length > 0) this.#stage({ type: GroupChangeType.DONE, groupId: this.group.id, offsets: done });
    return outcomes;
  }

  /** Writes nothing: a new leader starts each lease anew anyway. */
  extend(token: TokenParts | null, worker: number, nowMs: number): Outcome {
    const slot = this.#slotOf(token);
    if (typeof slot === 'number') return slot;
    if (slot.worker === NONE) return slot.row.isGivenBack ? Outcome.ALREADY_SETTLED : Outcome.EXPIRED;
    const isIsolated = slot.heldAs === 'isolated';
    this.#unhold(slot);
    this.#hold(slot, worker, isIsolated);
    this.#startTimer(slot, nowMs + slot.row.ms);
    return Outcome.OK;
  }

  /** Cuts the leases of a worker whose connection has ended. */
  workerGone(worker: number, nowMs: number): void {
    const endMs = nowMs + LEASE_MS_AFTER_DISCONNECT;
    for (const slot of this.#slots.values()) {
      if (slot.worker === worker && slot.heap !== null && slot.rank > endMs) this.#startTimer(slot, endMs);
    }
  }

  /** Ends the leases and delays whose time is over. */
  expire(nowMs: number): void {
    for (let left = EXPIRIES_MAX; left > 0; left--) {
      const slot = this.#timers.first;
      if (slot === undefined || slot.rank > nowMs) return;
      this.#leaveHeap(slot);
      if (slot.worker === NONE) this.#becomeDue(slot);
      else this.#fail(slot, true, 'the lease expired', NONE, nowMs);
    }
  }

  /** Removes the first `count` dying rows, whose letters are written. */
  lettersWritten(count: number, lost: number): void {
    for (const offset of this.group.deaths.slice(0, count)) this.#drop(this.#slots.get(offset)!);
    this.#stage({ type: GroupChangeType.BURY, groupId: this.group.id, count, lost });
  }

  /** For people: when the lease or delay of a row ends, and how many rows of its key wait for it. */
  standingOf(row: Row, nowMs: number): { leftMs: number; blocks: number } {
    const slot = this.#slots.get(row.offset)!;
    const leftMs = slot.heap === this.#timers ? Math.max(0, Math.ceil(slot.rank - nowMs)) : 0;
    return { leftMs, blocks: slot.key?.slots[0] === slot ? slot.key.slots.length - 1 : 0 };
  }

  /** For people: the row that most others wait for, if any do. */
  worstBlocker(): { offset: number; blocks: number } | null {
    let longest: readonly Slot[] = [];
    for (const { slots } of this.#keys.values()) if (slots.length > longest.length) longest = slots;
    return longest.length < 2 ? null : { offset: longest[0]!.row.offset, blocks: longest.length - 1 };
  }

  /** The row of a token that is its latest, or why there is none. */
  #slotOf(token: TokenParts | null): Slot | Outcome {
    if (token === null || token.groupId !== this.group.id) return Outcome.UNKNOWN_TOKEN;
    const { claim, offset } = token;
    if (claim < 1 || claim > this.#table.lastClaim || offset >= this.group.next) return Outcome.UNKNOWN_TOKEN;
    const slot = this.#slots.get(offset);
    if (slot === undefined || slot.row.claim === 0) return Outcome.ALREADY_SETTLED;
    if (claim !== slot.row.claim) return claim < slot.row.claim ? Outcome.TAKEN_OVER : Outcome.UNKNOWN_TOKEN;
    return slot.row.state === RowState.DYING ? Outcome.ALREADY_SETTLED : slot;
  }

  #giveBack(slot: Slot, { action, delayMs, error }: SettleRequest, nowMs: number): Outcome {
    if (action === Settle.DEAD) {
      this.#die(slot, false, cut(error));
    } else if (slot.row.isGivenBack) {
      return Outcome.ALREADY_SETTLED;
    } else if (action === Settle.AGAIN) {
      this.#fail(slot, false, cut(error), delayMs, nowMs);
    } else {
      this.#stage({ type: GroupChangeType.RELEASE, groupId: this.group.id, offsets: [slot.row.offset] });
      this.#setAside(slot);
      this.#becomeDue(slot);
    }
    return Outcome.OK;
  }

  #fail(slot: Slot, isExpiry: boolean, error: string, askedMs: number, nowMs: number): void {
    const { id: groupId, settings } = this.group;
    const { offset, attempts } = slot.row;
    if (attempts >= settings.maxAttempts) {
      this.#die(slot, isExpiry, error);
      return;
    }
    const doubledMs = settings.delayMs * (1 << Math.min(attempts - 1, 30));
    const delayMs = askedMs === NONE ? Math.min(doubledMs, settings.maxDelayMs) : askedMs;
    this.#stage({ type: GroupChangeType.DELAY, groupId, offset, isExpiry, error, delayMs });
    this.#setAside(slot);
    if (delayMs === 0) this.#becomeDue(slot);
    else this.#startTimer(slot, nowMs + delayMs);
  }

  #die(slot: Slot, isExpiry: boolean, error: string): void {
    const { offset } = slot.row;
    this.#stage({ type: GroupChangeType.DIE, groupId: this.group.id, offset, isExpiry, error });
    this.#setAside(slot);
  }

  #needsIsolation({ attempts }: Row): boolean {
    return attempts >= Math.min(ATTEMPTS_BEFORE_ISOLATION, this.group.settings.maxAttempts - 1);
  }

  // The place of a slot

  #adopt(row: Row, nowMs: number): void {
    const slot = new Slot(row);
    this.#slots.set(row.offset, slot);
    if (row.key !== NO_KEY) this.#enqueue(slot);
    if (row.state === RowState.HELD) this.#hold(slot, UNKNOWN_WORKER, false);
    const isDue = row.state === RowState.WAITING || (row.state === RowState.DELAYED && row.ms === 0);
    if (isDue) this.#becomeDue(slot);
    else if (row.state !== RowState.DYING) this.#startTimer(slot, nowMs + row.ms);
  }

  #enqueue(slot: Slot): void {
    const { key, offset } = slot.row;
    const queue = this.#keys.get(key) ?? { slots: [], held: null };
    this.#keys.set(key, queue);
    slot.key = queue;
    const { slots } = queue;
    const place = slots.findLastIndex(({ row }) => row.offset < offset) + 1;
    if (place === 0 && slots[0]?.isDue === true) this.#leaveHeap(slots[0]);
    if (place === slots.length) slots.push(slot);
    else slots.splice(place, 0, slot);
  }

  #drop(slot: Slot): void {
    const { key: queue, row } = slot;
    this.#slots.delete(row.offset);
    this.#leaveHeap(slot);
    this.#unhold(slot);
    if (queue === null) return;
    if (queue.slots[0] === slot) queue.slots.shift();
    else queue.slots.splice(queue.slots.indexOf(slot), 1);
    if (queue.slots.length === 0) this.#keys.delete(row.key);
    else this.#offer(queue.slots[0]!);
  }

  /** It is neither held nor to be claimed any more. */
  #setAside(slot: Slot): void {
    this.#leaveHeap(slot);
    this.#unhold(slot);
    slot.isDue = false;
    if (slot.key !== null) this.#offer(slot.key.slots[0]!);
  }

  #becomeDue(slot: Slot): void {
    slot.isDue = true;
    this.#offer(slot);
  }

  #offer(slot: Slot): void {
    const { key: queue, row } = slot;
    if (!slot.isDue || slot.heap !== null) return;
    if (queue !== null && (queue.slots[0] !== slot || queue.held !== null)) return;
    this.#enterHeap(slot, row.isSuspect ? this.#suspects : this.#ready, row.offset);
  }

  #hold(slot: Slot, worker: number, needsIsolation: boolean): void {
    slot.isDue = false;
    slot.worker = worker;
    if (slot.key !== null) {
      // A lower row of its key may have been adopted before it.
      if (slot.key.slots[0]!.isDue) this.#leaveHeap(slot.key.slots[0]!);
      slot.key.held = slot;
    }
    if (!slot.row.isSuspect) return;
    slot.heldAs = needsIsolation ? 'isolated' : 'suspect';
    this.#heldSuspects.set(worker, (this.#heldSuspects.get(worker) ?? new Set()).add(slot));
  }

  #unhold(slot: Slot): void {
    if (slot.heldAs !== 'plain') {
      const held = this.#heldSuspects.get(slot.worker)!;
      held.delete(slot);
      if (held.size === 0) this.#heldSuspects.delete(slot.worker);
    }
    slot.heldAs = 'plain';
    slot.worker = NONE;
    if (slot.key?.held === slot) slot.key.held = null;
  }

  #startTimer(slot: Slot, endMs: number): void {
    this.#leaveHeap(slot);
    this.#enterHeap(slot, this.#timers, endMs);
  }

  #enterHeap(slot: Slot, heap: Heap<Slot>, rank: number): void {
    slot.rank = rank;
    slot.heap = heap;
    heap.add(slot);
  }

  #leaveHeap(slot: Slot): void {
    slot.heap?.remove(slot);
    slot.heap = null;
  }
}

/** At most ERROR_SIZE_MAX bytes, and whole characters. */
function cut(error: string): string {
  if (Buffer.byteLength(error) <= ERROR_SIZE_MAX) return error;
  const bytes = Buffer.from(error);
  let end = ERROR_SIZE_MAX;
  while ((bytes[end]! & 0xc0) === 0x80) end--;
  return bytes.toString('utf8', 0, end);
}
