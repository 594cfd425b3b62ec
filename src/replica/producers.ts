// The producers of one log: who may write with which epoch, which seq is next, and the last batches of each.
//
// `ProducerTable` has them as committed. `OverlayProducers` has them as of the last entry, for a leader's judgments.
// Neither judges anything (judge.ts). A full table removes the producer that the entry names, or else the one that was
// used least recently. "Used" means a committed batch or INIT_PRODUCER, by index, so every replica removes the same one.
import { assert } from '../wire/assert.ts';
import { EPOCH_MAX } from '../wire/limits.ts';
import type { OverlayRing } from './overlay.ts';
import type { ReplicaState } from './state.ts';

/** The names that libraries generate for one process, such as `python-UUID`. No later process uses them again. */
const GENERATED_NAME = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$|^rust-[\da-f]{16}$/;
/** The most recently used tenth of a full table may still be sending, so it is never preferred for eviction. */
const IDLE_SHARE = 0.9;

/** What INIT_PRODUCER gives to a name. */
export interface Incarnation {
  readonly id: number;
  readonly epoch: number;
  readonly nextSeq: number;
}

/**
 * A known name keeps its id and gets the next epoch. After the last epoch it gets the new id at epoch 0, and its seqs
 * go on. An unknown name gets the new id at epoch 0 and seq 0.
 */
export function nextIncarnation(current: Incarnation | null, freshId: number): Incarnation {
  if (current === null) return { id: freshId, epoch: 0, nextSeq: 0 };
  if (current.epoch === EPOCH_MAX) return { id: freshId, epoch: 0, nextSeq: current.nextSeq };
  return { id: current.id, epoch: current.epoch + 1, nextSeq: current.nextSeq };
}

/** Invariant: the list from `oldest` ascends strictly in usedIndex and holds each producer once. */
export class ProducerTable {
  /** Producers kept at most. */
  readonly limit: number;
  /** Batches kept per producer. */
  readonly windowLimit: number;
  oldest: Producer | null = null;
  newest: Producer | null = null;
  /** Sums over the table, for the size of a snapshot. */
  nameBytes = 0;
  batchCount = 0;
  readonly #byId = new Map<number, Producer>();
  readonly #names = new Map<string, Producer>();
  /** The capture that is running (0 = none), how many there were, and what makes a producer's bytes for it. */
  #capture = 0;
  #captures = 0;
  #saveImage: ((producer: Producer) => Buffer) | null = null;

  constructor(limit: number, windowLimit: number) {
    assert(limit > 0, 'a producer table has room');
    assert(windowLimit > 0, 'a window has room');
    this.limit = limit;
    this.windowLimit = windowLimit;
  }

  get size(): number {
    return this.#byId.size;
  }

  get(id: number): Producer | undefined {
    return this.#byId.get(id);
  }

  byName(name: string): Producer | undefined {
    return this.#names.get(name);
  }

  /** Applies INIT_PRODUCER of `name` at `index`; the caller has checked that `freshId` is free. */
  init(name: string, freshId: number, index: number, evictedId = 0): Producer {
    const current = this.#names.get(name) ?? null;
    const next = nextIncarnation(current, freshId);
    if (current !== null && next.id === current.id) {
      this.#touch(current, index);
      current.epoch = next.epoch;
      current.firstSeq = next.nextSeq;
      return current;
    }
    // After the last epoch the name gets a new id, and the old id becomes unknown.
    if (current !== null) this.remove(current);
    else if (this.size === this.limit) this.remove(this.get(evictedId) ?? this.oldest!);
    const window = new BatchWindow(this.windowLimit, next.nextSeq);
    const producer = new Producer(next.id, name, next.epoch, next.nextSeq, index, window);
    producer.captured = this.#capture;
    this.add(producer);
    return producer;
  }

  /** Applies a batch of `producer`, whose epoch and next seq it has. */
  record(
    producer: Producer,
    bodyCrc: number,
    count: number,
    baseOffset: number,
    appendTime: number,
    index: number,
  ): void {
    this.#touch(producer, index);
    const window = producer.window;
    const before = window.size;
    window.push(producer.epoch, bodyCrc, count, baseOffset, appendTime);
    this.batchCount += window.size - before;
  }

  /** Adds a new or restored producer, which is the most recently used one. */
  add(producer: Producer): void {
    assert(!this.#byId.has(producer.id), 'a producer id is in the table once');
    assert(!this.#names.has(producer.name), 'a producer name is in the table once');
    assert(this.size < this.limit, 'the producer table has room for one more');
    this.#byId.set(producer.id, producer);
    this.#names.set(producer.name, producer);
    this.nameBytes += Buffer.byteLength(producer.name);
    this.batchCount += producer.window.size;
    this.#linkNewest(producer);
  }

  /**
   * Returns the producers as they are now, least recently used first. Until `endCapture`, `save` makes the bytes of
   * each producer that is about to change before `take` was called for it.
   */
  beginCapture(save: (producer: Producer) => Buffer): Producer[] {
    assert(this.#capture === 0, 'one snapshot of a producer table at a time');
    this.#captures += 1;
    this.#capture = this.#captures;
    this.#saveImage = save;
    const list: Producer[] = [];
    for (let producer = this.oldest; producer !== null; producer = producer.newer) list.push(producer);
    return list;
  }

  /** A snapshot is being made. */
  get isCaptured(): boolean {
    return this.#capture !== 0;
  }

  /** The saved bytes of a producer, or null when it has not changed since the capture began. */
  take(producer: Producer): Buffer | null {
    assert(this.#capture !== 0, 'a capture is running');
    const image = producer.image;
    producer.image = null;
    producer.captured = this.#capture;
    return image;
  }

  /** Ends the capture of `list` and drops bytes that were not taken. */
  endCapture(list: readonly Producer[]): void {
    for (const producer of list) producer.image = null;
    this.#capture = 0;
    this.#saveImage = null;
  }

  #touch(producer: Producer, index: number): void {
    this.#saveForCapture(producer);
    assert(index > producer.usedIndex, 'a producer is used by ascending indexes');
    producer.usedIndex = index;
    if (this.newest === producer) return;
    this.#unlink(producer);
    this.#linkNewest(producer);
  }

  remove(producer: Producer): void {
    // A removed producer changes no more, so a running capture need not save it.
    this.#byId.delete(producer.id);
    this.#names.delete(producer.name);
    this.nameBytes -= Buffer.byteLength(producer.name);
    this.batchCount -= producer.window.size;
    this.#unlink(producer);
  }

  #saveForCapture(producer: Producer): void {
    if (this.#saveImage === null || producer.captured === this.#capture) return;
    producer.image = this.#saveImage(producer);
    producer.captured = this.#capture;
  }

  #unlink(producer: Producer): void {
    if (producer.older === null) this.oldest = producer.newer;
    else producer.older.newer = producer.newer;
    if (producer.newer === null) this.newest = producer.older;
    else producer.newer.older = producer.older;
    producer.older = null;
    producer.newer = null;
  }

  #linkNewest(producer: Producer): void {
    const inOrder = this.newest === null || this.newest.usedIndex < producer.usedIndex;
    assert(inOrder, 'producers are in order of use');
    producer.older = this.newest;
    producer.newer = null;
    if (this.newest === null) this.oldest = producer;
    else this.newest.newer = producer;
    this.newest = producer;
  }
}

export class Producer {
  readonly id: number;
  readonly name: string;
  readonly hasGeneratedName: boolean;
  epoch: number;
  /** First seq of the current epoch: below it a seq belongs to an earlier one. */
  firstSeq: number;
  /** Index of the last batch or INIT_PRODUCER. */
  usedIndex: number;
  readonly window: BatchWindow;
  /** Neighbours in order of use. */
  older: Producer | null = null;
  newer: Producer | null = null;
  /** Its bytes for the snapshot that is being written, if it has changed since that began. */
  image: Buffer | null = null;
  /** Number of the last capture that has its bytes (ProducerTable.beginCapture). */
  captured = 0;

  constructor(id: number, name: string, epoch: number, firstSeq: number, usedIndex: number, window: BatchWindow) {
    this.id = id;
    this.name = name;
    this.hasGeneratedName = GENERATED_NAME.test(name);
    this.epoch = epoch;
    this.firstSeq = firstSeq;
    this.usedIndex = usedIndex;
    this.window = window;
  }

  get nextSeq(): number {
    return this.window.next;
  }
}

/** f64 fields per batch: base_offset, append_time, body_crc, epoch × 2^32 + count. */
const STRIDE = 4;
const EPOCH_UNIT = 0x1_0000_0000;
const CAPACITY_START = 4;

/**
 * The last batches of one producer, by which a batch that is sent again is recognized (docs/protocol.md §9.4). The seqs
 * of a producer have no gaps, so the batch with seq s lies in slot s mod capacity. The capacity grows with use up to
 * `limit`, because most of 10,000 producers are quiet.
 *
 * Invariant: exactly the seqs [first, next) are held; next − first ≤ limit.
 */
export class BatchWindow {
  /** Batches kept at most. */
  readonly limit: number;
  /** Seq of the oldest batch held; equal to `next` when there is none. */
  first: number;
  /** Seq that the next batch gets. */
  next: number;
  #capacity: number;
  #fields: Float64Array;

  constructor(limit: number, next: number) {
    this.limit = limit;
    this.first = next;
    this.next = next;
    this.#capacity = Math.min(limit, CAPACITY_START);
    this.#fields = new Float64Array(this.#capacity * STRIDE);
  }

  get size(): number {
    return this.next - this.first;
  }

  has(seq: number): boolean {
    return seq >= this.first && seq < this.next;
  }

  /** Adds the batch with seq `next`; a full window drops its oldest one. */
  push(epoch: number, bodyCrc: number, count: number, baseOffset: number, appendTime: number): void {
    if (this.size === this.limit) this.first += 1;
    else if (this.size === this.#capacity) this.#grow();
    const at = this.#at(this.next);
    const fields = this.#fields;
    fields[at] = baseOffset;
    fields[at + 1] = appendTime;
    fields[at + 2] = bodyCrc;
    fields[at + 3] = epoch * EPOCH_UNIT + count;
    this.next += 1;
  }

  baseOffset(seq: number): number {
    return this.#fields[this.#at(seq)]!;
  }

  appendTime(seq: number): number {
    return this.#fields[this.#at(seq) + 1]!;
  }

  bodyCrc(seq: number): number {
    return this.#fields[this.#at(seq) + 2]!;
  }

  epoch(seq: number): number {
    return Math.floor(this.#fields[this.#at(seq) + 3]! / EPOCH_UNIT);
  }

  count(seq: number): number {
    return this.#fields[this.#at(seq) + 3]! % EPOCH_UNIT;
  }

  #at(seq: number): number {
    return (seq % this.#capacity) * STRIDE;
  }

  #grow(): void {
    const from = this.#fields;
    const fromCapacity = this.#capacity;
    this.#capacity = Math.min(this.limit, fromCapacity * 2);
    assert(this.#capacity > fromCapacity, 'a window grows only below its limit');
    this.#fields = new Float64Array(this.#capacity * STRIDE);
    for (let seq = this.first; seq < this.next; seq++) {
      const source = (seq % fromCapacity) * STRIDE;
      this.#fields.set(from.subarray(source, source + STRIDE), this.#at(seq));
    }
  }
}

/** A producer as a judgment sees it; committed producers satisfy it, too. */
export interface ProducerView extends Incarnation {
  readonly name: string;
  readonly firstSeq: number;
}

/** A producer that an uncommitted entry touched. */
export class TailProducer implements ProducerView {
  readonly id: number;
  readonly name: string;
  epoch: number;
  firstSeq: number;
  nextSeq: number;
  /** The last entry that touched it: once that is applied, the committed table says the same. */
  usedIndex: number;
  /** Index of its last batch in the tail; at most the applied index if there is none. */
  latestBatch = 0;
  /** Removed from a full table, or replaced by a new id: unknown from `usedIndex` on. */
  gone = false;

  constructor(id: number, name: string, epoch: number, firstSeq: number, nextSeq: number, usedIndex: number) {
    this.id = id;
    this.name = name;
    this.epoch = epoch;
    this.firstSeq = firstSeq;
    this.nextSeq = nextSeq;
    this.usedIndex = usedIndex;
  }
}

/** What an INIT_PRODUCER in the tail did. */
export interface InitEffect {
  readonly producer: TailProducer;
  readonly removed: TailProducer | null;
}

/**
 * The producers as of the last entry, committed or not: the committed table, overlaid with the producers that the
 * uncommitted tail touched. Part of the overlay (overlay.ts).
 *
 * Invariant: `find` and `size` give what the committed table will give once the tail is applied, even which producer a
 * full table removes.
 */
export class OverlayProducers {
  /** Producers as of the last entry. */
  size = 0;
  readonly #state: ReplicaState;
  readonly #ring: OverlayRing<unknown>;
  readonly #byId = new Map<number, TailProducer>();
  readonly #names = new Map<string, TailProducer>();
  /**
   * Where the search for the least recently used producer goes on; the tail has touched all committed ones before it.
   */
  #walk: Producer | null = null;
  #walkIndex = -1;

  constructor(state: ReplicaState, ring: OverlayRing<unknown>) {
    this.#state = state;
    this.#ring = ring;
  }

  reset(): void {
    this.#byId.clear();
    this.#names.clear();
    this.size = this.#state.producers.size;
    this.#walkIndex = -1;
  }

  /** Producers that the tail has touched. */
  get touched(): number {
    return this.#byId.size;
  }

  find(id: number): ProducerView | null {
    const tail = this.#byId.get(id);
    if (tail !== undefined) return tail.gone ? null : tail;
    return this.#state.producers.get(id) ?? null;
  }

  findByName(name: string): ProducerView | null {
    const tail = this.#names.get(name);
    if (tail !== undefined) return tail.gone ? null : tail;
    return this.#state.producers.byName(name) ?? null;
  }

  /** Index of the uncommitted batch with this seq of a producer, or 0. */
  findBatch(id: number, seq: number): number {
    const tail = this.#byId.get(id);
    if (tail === undefined) return 0;
    const ring = this.#ring;
    let index = tail.latestBatch;
    while (index > ring.base && ring.seq(index) > seq) index = ring.previousBatch(index);
    return index > ring.base && ring.seq(index) === seq ? index : 0;
  }

  /** Notes the batch just added to the ring. */
  batch(id: number, epoch: number, seq: number, bodyCrc: number, count: number): TailProducer {
    const index = this.#ring.last;
    const producer = this.#touch(id);
    assert(epoch === producer.epoch, 'an admitted batch has the current epoch');
    assert(seq === producer.nextSeq, 'an admitted batch has the next seq');
    this.#ring.setBatch(count, seq, epoch, bodyCrc, producer.latestBatch);
    producer.latestBatch = index;
    producer.nextSeq = seq + 1;
    producer.usedIndex = index;
    return producer;
  }

  /**
   * If registering `name` evicts a producer, returns the id of an idle one with a generated name. Short-lived clients
   * then do not displace a producer that will resume under its name.
   */
  preferredEviction(name: string): number | undefined {
    const { limit } = this.#state.producers;
    if (this.size < limit || this.findByName(name) !== null) return undefined;
    let producer = this.#nextUntouched();
    for (let left = Math.floor(limit * IDLE_SHARE); producer !== null && left > 0; left--) {
      if (producer.hasGeneratedName && !this.#byId.has(producer.id)) return producer.id;
      producer = producer.newer;
    }
    return undefined;
  }

  /** Notes the INIT_PRODUCER just added to the ring. */
  init(name: string, freshId: number, evictedId = 0): InitEffect {
    const index = this.#ring.last;
    assert(freshId !== 0 && this.find(freshId) === null, 'a producer id is proposed only while it is free');
    const current = this.findByName(name);
    const next = nextIncarnation(current, freshId);
    if (current !== null && next.id === current.id) {
      const producer = this.#touch(current.id);
      producer.epoch = next.epoch;
      producer.firstSeq = next.nextSeq;
      producer.usedIndex = index;
      return { producer, removed: null };
    }
    let removed: TailProducer | null = null;
    if (current !== null) removed = this.#remove(current.id);
    else if (this.size === this.#state.producers.limit) removed = this.#remove(this.find(evictedId)?.id ?? this.#leastRecentlyUsed());
    const producer = new TailProducer(next.id, name, next.epoch, next.nextSeq, next.nextSeq, index);
    this.#byId.set(producer.id, producer);
    this.#names.set(name, producer);
    this.size += 1;
    return { producer, removed };
  }

  /** Entry `index`, which touched `producer`, is applied. */
  settle(producer: TailProducer, index: number): void {
    if (producer.usedIndex !== index) return;
    this.#byId.delete(producer.id);
    if (this.#names.get(producer.name) === producer) this.#names.delete(producer.name);
  }

  #touch(id: number): TailProducer {
    const known = this.#byId.get(id);
    if (known !== undefined) {
      assert(!known.gone, 'a removed producer is not used');
      return known;
    }
    const p = this.#state.producers.get(id);
    assert(p !== undefined, 'an admitted batch has a known producer');
    const tail = new TailProducer(id, p.name, p.epoch, p.firstSeq, p.nextSeq, 0);
    this.#byId.set(id, tail);
    this.#names.set(p.name, tail);
    return tail;
  }

  #remove(id: number): TailProducer {
    const producer = this.#touch(id);
    producer.gone = true;
    producer.usedIndex = this.#ring.last;
    this.size -= 1;
    return producer;
  }

  /** Committed producers that the tail has not touched were used before all that it has. */
  #leastRecentlyUsed(): number {
    const committed = this.#nextUntouched();
    if (committed !== null) return committed.id;
    let least: TailProducer | null = null;
    for (const tail of this.#byId.values()) {
      if (!tail.gone && (least === null || tail.usedIndex < least.usedIndex)) least = tail;
    }
    assert(least !== null, 'a full table has a least recently used producer');
    return least.id;
  }

  #nextUntouched(): Producer | null {
    const applied = this.#state.appliedIndex;
    let producer = this.#walkIndex === applied ? this.#walk : this.#state.producers.oldest;
    while (producer !== null && this.#byId.has(producer.id)) producer = producer.newer;
    this.#walk = producer;
    this.#walkIndex = applied;
    return producer;
  }
}
