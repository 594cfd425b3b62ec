// What HTTP clients set in a log besides records (wire/streams/stream.ts): how it was made, the producers that name themselves,
// whether it is closed, and its rules as a buffer. `StreamState` has it as committed, `StreamTail` as of the last entry,
// for a leader's judgments.
//
// A full table forgets the producer that was used least recently. Invariant: applying a note gives the same state on
// every replica, whatever a leader judged before.
import { keepsExpiry } from './settings.ts';
import { assert } from '../wire/assert.ts';
import type { Reader, Writer } from '../wire/bytes.ts';
import { NONE } from '../wire/limits.ts';
import { bufferRules, NO_RULES, Outcome, streamProducer, streamProperties } from '../wire/streams/stream.ts';
import type { StreamNote, StreamProducer, StreamProperties } from '../wire/streams/stream.ts';
import type { LogReplica } from './replica.ts';

/** What both views of a log tell. */
interface StreamView {
  readonly properties: StreamProperties | null;
  readonly closed: boolean;
  readonly streamSeq: string;
  find(producerId: string): StreamProducer | null;
}

const FIXED_SIZE = 1 + 2 + 4;
const PROPERTIES_FIXED_SIZE = 2 + 2 * 8;
const RULES_SIZE = 8 + 1;
const PRODUCER_FIXED_SIZE = 2 + 2 * 8;

export class StreamState implements StreamView {
  /** Null for a log that was not made over HTTP. */
  properties: StreamProperties | null = null;
  /** It takes no more records under this log_uid. */
  closed = false;
  /** The last Stream-Seq; '' = none. */
  streamSeq = '';
  rules = NO_RULES;
  readonly #limit: number;
  /** Least recently used first. */
  readonly #producers = new Map<string, StreamProducer>();
  #producerBytes = 0;

  /** `limit`: producers that are kept. */
  constructor(limit: number) {
    this.#limit = limit;
  }

  find(producerId: string): StreamProducer | null {
    return this.#producers.get(producerId) ?? null;
  }

  apply({ made, producer, streamSeq, closes }: StreamNote): void {
    if (made !== null) this.properties = made;
    if (streamSeq !== '') this.streamSeq = streamSeq;
    // No note follows a closing one, except that of an undelete (reopen.ts).
    this.closed = closes;
    if (producer !== null) this.#use(producer);
  }

  #use(producer: StreamProducer): void {
    const producers = this.#producers;
    if (!producers.delete(producer.id)) {
      if (producers.size === this.#limit) this.#forget(producers.keys().next().value!);
      this.#producerBytes += PRODUCER_FIXED_SIZE + Buffer.byteLength(producer.id);
    }
    producers.set(producer.id, producer);
  }

  #forget(id: string): void {
    this.#producers.delete(id);
    this.#producerBytes -= PRODUCER_FIXED_SIZE + Buffer.byteLength(id);
  }

  // In a snapshot

  /** Nothing was set, so a snapshot needs no place for it. */
  get isEmpty(): boolean {
    return this.properties === null && !this.closed && this.streamSeq === '' && this.#producers.size === 0 && !this.#hasRules;
  }

  get #hasRules(): boolean {
    return this.rules.budgetBytes > 0 || this.rules.dropRead;
  }

  /** Bytes that `write` appends. */
  get size(): number {
    const { properties } = this;
    const propertyBytes = properties === null ? 0 : PROPERTIES_FIXED_SIZE + Buffer.byteLength(properties.contentType);
    return FIXED_SIZE + Buffer.byteLength(this.streamSeq) + propertyBytes + (this.#hasRules ? RULES_SIZE : 0) + this.#producerBytes;
  }

  write(w: Writer): void {
    w.u8((this.properties === null ? 0 : 1) | (this.closed ? 2 : 0) | (this.#hasRules ? 4 : 0));
    w.str(this.streamSeq);
    if (this.properties !== null) streamProperties.write(w, this.properties);
    if (this.#hasRules) bufferRules.write(w, this.rules);
    w.u32(this.#producers.size);
    for (const producer of this.#producers.values()) streamProducer.write(w, producer);
  }

  read(r: Reader): void {
    const flags = r.u8('stream_flags');
    this.streamSeq = r.str('stream_seq');
    if ((flags & 1) !== 0) this.properties = streamProperties.read(r);
    this.closed = (flags & 2) !== 0;
    if ((flags & 4) !== 0) this.rules = bufferRules.read(r);
    for (let left = r.u32('stream_producers'); left > 0; left--) this.#use(streamProducer.read(r));
  }
}

/** Part of the overlay (overlay.ts). */
export class StreamTail implements StreamView {
  properties: StreamProperties | null = null;
  closed = false;
  streamSeq = '';
  rules = NO_RULES;
  readonly #state: StreamState;
  /** Producers that the tail has touched, with the last entry that did. */
  readonly #producers = new Map<string, { readonly producer: StreamProducer; readonly index: number }>();

  constructor(state: StreamState) {
    this.#state = state;
  }

  reset(): void {
    const { properties, closed, streamSeq, rules } = this.#state;
    this.rules = rules;
    this.properties = properties;
    this.closed = closed;
    this.streamSeq = streamSeq;
    this.#producers.clear();
  }

  get touched(): number {
    return this.#producers.size;
  }

  find(producerId: string): StreamProducer | null {
    return this.#producers.get(producerId)?.producer ?? this.#state.find(producerId);
  }

  /** Notes what entry `index`, the log's last, changes. */
  note({ made, producer, streamSeq, closes }: StreamNote, index: number): void {
    if (made !== null) this.properties = made;
    if (streamSeq !== '') this.streamSeq = streamSeq;
    this.closed = closes;
    if (producer !== null) this.#producers.set(producer.id, { producer, index });
  }

  /** Entry `index` is applied. */
  settle({ producer }: StreamNote, index: number): void {
    if (producer !== null && this.#producers.get(producer.id)?.index === index) this.#producers.delete(producer.id);
  }
}

/**
 * How a log was made over HTTP; null = it was not. One that was brought back from the trash does not end by itself any
 * more: it may be there because it had ended.
 */
export function propertiesOf({ state, descriptor }: Pick<LogReplica, 'state' | 'descriptor'>): StreamProperties | null {
  const { properties } = state.stream;
  if (properties === null || keepsExpiry(descriptor)) return properties;
  return { ...properties, ttlSeconds: NONE, expiresAtMs: NONE };
}

/** The log as of its last entry. */
interface LogEnd {
  readonly nextOffset: number;
  readonly fence: number;
  readonly isMirror?: boolean;
}

/**
 * What becomes of an append, judged against the log with its uncommitted tail. A producer's own request comes first, so
 * that a retry is known even when the log has been closed since.
 */
export function judgeStream(view: StreamView, { made, producer, streamSeq }: StreamNote, { nextOffset, fence, isMirror }: LogEnd, expectedOffset: number): Outcome {
  const last = producer === null ? null : view.find(producer.id);
  if (producer !== null && last !== null) {
    if (producer.epoch < last.epoch) return Outcome.STALE_EPOCH;
    if (producer.epoch === last.epoch && producer.seq <= last.seq) return Outcome.DUPLICATE;
  }
  if (isMirror) return Outcome.MIRROR;
  if (view.closed) return Outcome.CLOSED;
  if (fence !== 0) return Outcome.FENCED;
  if (made !== null && (view.properties !== null || nextOffset > 0)) return Outcome.EXISTS;
  if (producer !== null) {
    const isNewEpoch = last !== null && producer.epoch > last.epoch;
    if (isNewEpoch && producer.seq !== 0) return Outcome.EPOCH_START;
    if (producer.seq !== expectedSeq(last, producer)) return Outcome.SEQ_GAP;
  }
  if (streamSeq !== '' && view.streamSeq !== '' && Buffer.compare(Buffer.from(streamSeq), Buffer.from(view.streamSeq)) <= 0) return Outcome.STREAM_SEQ;
  if (expectedOffset !== NONE && expectedOffset !== nextOffset) return Outcome.OFFSET_MISMATCH;
  return Outcome.APPENDED;
}

function expectedSeq(last: StreamProducer | null, { epoch }: StreamProducer): number {
  if (last === null || last.epoch < epoch) return 0;
  assert(last.epoch === epoch, 'a stale epoch was refused before');
  return last.seq + 1;
}
