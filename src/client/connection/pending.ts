// The open requests of one connection: id → who gets the answer. Every PRODUCE goes through this table, so
// it consists of slots, not of a Map: opening and closing a request allocates nothing.
// Invariant: an id is in at most one slot, and its slot is id modulo the capacity.
import { assert } from '../../wire/assert.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import type { FrameReader } from '../../wire/frame.ts';
import { U32_MAX } from '../../wire/limits.ts';

/** Gets the answers of requests; `tag` is the sender's own number for the request. */
export interface AnswerSink {
  /**
   * One answer frame, valid during the call. `more` false = the last one.
   * A FieldError thrown here means that the payload is broken, which ends the connection.
   */
  answer(tag: number, frame: FrameReader, more: boolean): void;
  /** The connection ended before the last answer. Must not throw. */
  lost(tag: number, error: ProtocolError): void;
  /** True if the sink resends a lost request. When the client leaves a node, it waits only for other requests. */
  readonly resends?: boolean;
}

const CAPACITY_FIRST = 64;

export class PendingTable {
  /** Open requests. */
  count = 0;
  #capacity = CAPACITY_FIRST;
  #ids = new Uint32Array(CAPACITY_FIRST);
  #ops = new Uint8Array(CAPACITY_FIRST);
  #tags = new Float64Array(CAPACITY_FIRST);
  #sinks: (AnswerSink | null)[] = new Array<AnswerSink | null>(CAPACITY_FIRST).fill(null);
  #lastId = 0;

  /** Opens a request and returns its id. */
  open(op: number, sink: AnswerSink, tag: number): number {
    if ((this.count + 1) * 2 > this.#capacity) this.#grow();
    let id = this.#lastId;
    let slot: number;
    // At most half of the slots are taken, so this ends soon.
    do {
      id = id === U32_MAX ? 1 : id + 1;
      slot = id & (this.#capacity - 1);
    } while (this.#sinks[slot] !== null);
    this.#lastId = id;
    this.#put(slot, id, op, sink, tag);
    this.count += 1;
    return id;
  }

  /** The slot of an open id, or −1. */
  find(id: number): number {
    const slot = id & (this.#capacity - 1);
    return this.#sinks[slot] !== null && this.#ids[slot] === id ? slot : -1;
  }

  op(slot: number): number {
    return this.#ops[slot]!;
  }

  tag(slot: number): number {
    return this.#tags[slot]!;
  }

  sink(slot: number): AnswerSink {
    const sink = this.#sinks[slot];
    assert(sink != null, 'the slot of an open request has a sink');
    return sink;
  }

  close(slot: number): void {
    assert(this.#sinks[slot] !== null, 'only an open request is closed');
    this.#sinks[slot] = null;
    this.count -= 1;
  }

  /** The ids of all open requests, oldest first. */
  openIds(): number[] {
    const ids = [...this.#ids].filter((_, slot) => this.#sinks[slot] !== null);
    const age = (id: number): number => (this.#lastId - id) >>> 0;
    return ids.sort((a, b) => age(b) - age(a));
  }

  /** Gives the remaining responses of an open request to another sink. */
  redirect(slot: number, sink: AnswerSink): void {
    this.#sinks[slot] = sink;
  }

  /** Closes all, in the order of their ids, and tells each sink. */
  loseAll(error: ProtocolError): void {
    const slots = this.openIds().map((id) => this.find(id));
    const open = slots.map((slot) => ({ sink: this.sink(slot), tag: this.tag(slot) }));
    for (const slot of slots) this.close(slot);
    for (const { sink, tag } of open) sink.lost(tag, error);
  }

  #put(slot: number, id: number, op: number, sink: AnswerSink, tag: number): void {
    this.#ids[slot] = id;
    this.#ops[slot] = op;
    this.#tags[slot] = tag;
    this.#sinks[slot] = sink;
  }

  /** Ids that differ modulo the old capacity differ modulo the new one, so nothing collides. */
  #grow(): void {
    const ids = this.#ids, ops = this.#ops, tags = this.#tags, sinks = this.#sinks;
    this.#capacity *= 2;
    this.#ids = new Uint32Array(this.#capacity);
    this.#ops = new Uint8Array(this.#capacity);
    this.#tags = new Float64Array(this.#capacity);
    this.#sinks = new Array<AnswerSink | null>(this.#capacity).fill(null);
    sinks.forEach((sink, slot) => {
      if (sink !== null) this.#put(ids[slot]! & (this.#capacity - 1), ids[slot]!, ops[slot]!, sink, tags[slot]!);
    });
  }
}
