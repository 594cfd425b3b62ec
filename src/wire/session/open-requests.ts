// The open requests of one connection: which id belongs to which op, how many are in flight, how many
// wait. In flight are unanswered requests other than waiting FETCHes and subscriptions, which have limits
// of their own (docs/protocol.md §5.8). The limit of requests in flight is not enforced here: the session
// stops reading instead.
// Invariant: inFlight + waits + subscriptions + keyWaits = ids.size.
import { assert } from '../assert.ts';
import { Op } from '../ops.ts';

/** Low seven bits of a value are the op (client-plane ops are below 0x80), then the kind, then `answered`. */
const OP_MASK = 0x7f;
const KIND_WAIT = 0x80;
const KIND_SUBSCRIPTION = 0x100;
const KIND_MASK = KIND_WAIT | KIND_SUBSCRIPTION;
const KIND_KEY = KIND_MASK;
const KINDS = {
  fetch: { bit: KIND_WAIT, counter: 'waits' },
  subscription: { bit: KIND_SUBSCRIPTION, counter: 'subscriptions' },
  key: { bit: KIND_KEY, counter: 'keyWaits' },
} as const;
/** An answer with MORE was sent. */
const ANSWERED = 0x200;

/** Waiting reads by key per connection. They have their own limit, so they cannot crowd out other waits. */
export const KEY_WAITS_MAX = 16_384;

/** Subscriptions and waiting FETCHes of all connections of a node. */
export interface WaitingReads {
  count: number;
  readonly max: number;
}

export class OpenRequests {
  inFlight = 0;
  waits = 0;
  subscriptions = 0;
  keyWaits = 0;
  readonly #ids = new IdSet();
  readonly #shared: WaitingReads;

  constructor(shared: WaitingReads = { count: 0, max: Infinity }) {
    this.#shared = shared;
  }

  /** The limit of all connections together, if it is reached; else null. */
  get sharedLimitReached(): number | null {
    return this.#shared.count >= this.#shared.max ? this.#shared.max : null;
  }

  get size(): number {
    return this.#ids.size;
  }

  /** False when the id is open already. */
  open(id: number, op: number): boolean {
    if (!this.#ids.add(id, op)) return false;
    this.inFlight++;
    return true;
  }

  has(id: number): boolean {
    return this.#ids.get(id) !== 0;
  }

  isSubscription(id: number): boolean {
    return (this.#ids.get(id) & OP_MASK) === Op.SUBSCRIBE;
  }

  /** Ends a request. False when it is not open. */
  close(id: number): boolean {
    const value = this.#ids.remove(id);
    if (value === 0) return false;
    this.#uncount(value);
    return true;
  }

  /** Notes an answer with op `op`; false when the id is not open. */
  answer(id: number, op: number, more: boolean): boolean {
    const value = more ? this.#ids.get(id) : this.#ids.remove(id);
    if (value === 0) return false;
    const asked = value & OP_MASK;
    const isDelivery = asked === Op.SUBSCRIBE && (value & ANSWERED) !== 0;
    assert(op === (isDelivery ? Op.DELIVER : asked), 'an answer repeats the op of its request');
    if (!more) this.#uncount(value);
    else if ((value & ANSWERED) === 0) this.#ids.set(id, value | ANSWERED);
    return true;
  }

  /** False when `max` of that kind wait already, or the id is not open. */
  toWaiting(id: number, kind: 'fetch' | 'subscription' | 'key', max: number): boolean {
    const value = this.#ids.get(id);
    if (value === 0) return false;
    const { bit, counter } = KINDS[kind];
    if ((value & KIND_MASK) !== 0) {
      assert((value & KIND_MASK) === bit, 'a waiting request keeps its kind');
      return true;
    }
    if (this[counter] >= max) return false;
    if (this.sharedLimitReached !== null) return false;
    this.#shared.count++;
    this.#ids.set(id, value | bit);
    this.inFlight--;
    this[counter]++;
    return true;
  }

  /** Ends all that waits, without an answer. */
  dropWaiting(): void {
    this.#ids.removeWhere((value) => (value & KIND_MASK) !== 0);
    this.#shared.count -= this.waits + this.subscriptions + this.keyWaits;
    this.keyWaits = 0;
    this.waits = 0;
    this.subscriptions = 0;
  }

  shrink(): void {
    this.#ids.shrink();
  }

  #uncount(value: number): void {
    if ((value & KIND_MASK) !== 0) this.#shared.count--;
    if ((value & KIND_MASK) === 0) this.inFlight--;
    else if ((value & KIND_MASK) === KIND_KEY) this.keyWaits--;
    else if ((value & KIND_WAIT) !== 0) this.waits--;
    else this.subscriptions--;
  }
}

/** Slots of an idle connection's table: 128 bytes. */
const CAPACITY_MIN = 16;
/** 2^32 / golden ratio: spreads ids that count up, and those that do not. */
const MULTIPLIER = 0x9e37_79b1;

/**
 * A map from ids to small numbers: an open-addressing table in one Uint32Array, because it is touched twice
 * per request and a Map would allocate. It uses linear probing. Removal shifts later entries back, so there
 * are no tombstones and a table that was full once is as fast as a new one. Key 0 means empty: no request
 * has id 0. Ids chosen to collide cost at most one probe per open id, whose number the session bounds.
 * Invariant: size ≤ half of the capacity, so every probe meets an empty slot.
 */
export class IdSet {
  size = 0;
  /** id, value, id, value, … */
  #slots = new Uint32Array(CAPACITY_MIN * 2);
  #mask = CAPACITY_MIN - 1;
  #shift = Math.clz32(CAPACITY_MIN - 1);

  get capacity(): number {
    return this.#mask + 1;
  }

  /** False when `id` is there already. `value` is a u32 above 0. */
  add(id: number, value: number): boolean {
    const slots = this.#slots;
    const mask = this.#mask;
    let at = Math.imul(id, MULTIPLIER) >>> this.#shift;
    for (let found = slots[at * 2]!; found !== 0; found = slots[at * 2]!) {
      if (found === id) return false;
      at = (at + 1) & mask;
    }
    slots[at * 2] = id;
    slots[at * 2 + 1] = value;
    this.size++;
    if (this.size * 2 > mask) this.#resize(this.capacity * 2);
    return true;
  }

  /** The value of `id`; 0 when it is not there. */
  get(id: number): number {
    const at = this.#find(id);
    return at < 0 ? 0 : this.#slots[at * 2 + 1]!;
  }

  /** Replaces the value of an id that is there. */
  set(id: number, value: number): void {
    const at = this.#find(id);
    assert(at >= 0, 'only the value of an open id is changed');
    this.#slots[at * 2 + 1] = value;
  }

  /** The value that `id` had; 0 when it was not there. */
  remove(id: number): number {
    const hole = this.#find(id);
    if (hole < 0) return 0;
    const value = this.#slots[hole * 2 + 1]!;
    this.size--;
    this.#shiftBack(hole);
    return value;
  }

  /** Removes every id whose value is `unwanted`; returns how many. */
  removeWhere(unwanted: (value: number) => boolean): number {
    const ids: number[] = [];
    for (let at = 0; at <= this.#mask; at++) {
      if (this.#slots[at * 2] !== 0 && unwanted(this.#slots[at * 2 + 1]!)) ids.push(this.#slots[at * 2]!);
    }
    for (const id of ids) this.remove(id);
    return ids.length;
  }

  /** Frees memory after a burst, if the set is empty. */
  shrink(): void {
    if (this.size === 0 && this.capacity > CAPACITY_MIN) this.#resize(CAPACITY_MIN);
  }

  #find(id: number): number {
    const slots = this.#slots;
    let at = Math.imul(id, MULTIPLIER) >>> this.#shift;
    for (let found = slots[at * 2]!; found !== id; found = slots[at * 2]!) {
      if (found === 0) return -1;
      at = (at + 1) & this.#mask;
    }
    return at;
  }

  /** Closes the hole: a later entry of the same run moves into it if its home is not after it. */
  #shiftBack(hole: number): void {
    const slots = this.#slots;
    const mask = this.#mask;
    let at = hole;
    for (;;) {
      at = (at + 1) & mask;
      const id = slots[at * 2]!;
      if (id === 0) break;
      const home = Math.imul(id, MULTIPLIER) >>> this.#shift;
      if (((at - home) & mask) < ((at - hole) & mask)) continue;
      slots[hole * 2] = id;
      slots[hole * 2 + 1] = slots[at * 2 + 1]!;
      hole = at;
    }
    slots[hole * 2] = 0;
    slots[hole * 2 + 1] = 0;
  }

  #resize(capacity: number): void {
    const old = this.#slots;
    this.#slots = new Uint32Array(capacity * 2);
    this.#mask = capacity - 1;
    this.#shift = Math.clz32(capacity - 1);
    for (let i = 0; i < old.length; i += 2) {
      if (old[i] !== 0) this.#insertNew(old[i]!, old[i + 1]!);
    }
  }

  #insertNew(id: number, value: number): void {
    let at = Math.imul(id, MULTIPLIER) >>> this.#shift;
    while (this.#slots[at * 2] !== 0) at = (at + 1) & this.#mask;
    this.#slots[at * 2] = id;
    this.#slots[at * 2 + 1] = value;
  }
}
