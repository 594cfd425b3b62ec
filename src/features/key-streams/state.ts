// The state of a stream under a key, and the rules for changing it. Everything here is pure.
import { judgeStream } from '../../replica/streams.ts';
import { NONE } from '../../wire/limits.ts';
import { mediaTypeOf, NO_NOTE, Outcome } from '../../wire/streams/stream.ts';
import type { StreamNote, StreamProducer, StreamProperties } from '../../wire/streams/stream.ts';
import { Action, type ChangeRequest, KeyOutcome, type StreamDescription } from './operations.ts';

/** The number of producers in a stream's state. Each other producer has a record under its own key. */
const PRODUCERS_IN_STATE = 4;

/** An expiry that was set under an earlier log_uid. Only that log_uid's cutoff can apply it (cutoffs.ts). */
export interface FormerExpiry {
  readonly logTag: number;
  readonly atMs: number;
  readonly ttlSeconds: number;
  readonly expiresAtMs: number;
}

export interface StreamState extends StreamDescription {
  /** The last Stream-Seq, or ''. */
  readonly streamSeq: string;
  /** The leader's time of the last write or renewal, or of the creation if the stream expires at a fixed date. */
  readonly usedAtMs: number;
  /** Least recently used first. */
  readonly producers: readonly StreamProducer[];
  /** True once a producer has been moved out of `producers`. */
  readonly hasDisplaced: boolean;
  /** The next write removes it, or stores it as the stream's own expiry. */
  readonly formerExpiry?: FormerExpiry;
}

/** The meaning of a key's newest record. It is null if there is no record, or if the stream was deleted. */
export type Head = StreamState | 'plain' | null;

export function streamOf(head: Head): StreamState | null {
  return head === 'plain' ? null : head;
}

export function newStream(id: number, start: number, properties: StreamProperties): StreamState {
  return {
    id,
    start,
    end: start,
    closed: false,
    properties,
    streamSeq: '',
    usedAtMs: 0,
    producers: [],
    hasDisplaced: false,
  };
}

export function findProducer(stream: StreamState, id: string): StreamProducer | null {
  return stream.producers.find((producer) => producer.id === id) ?? null;
}

/** Returns the outcome of a request. `last` is the stored state of the request's producer. */
export function judgeChange(head: Head, request: ChangeRequest, last: StreamProducer | null): number {
  const { action, note, expectedId } = request;
  if (head === 'plain') return action === Action.DELETE ? KeyOutcome.OK : KeyOutcome.PLAIN_RECORD;
  if (note.made !== null) return head === null ? KeyOutcome.OK : Outcome.EXISTS;
  if (head === null) return KeyOutcome.NOT_FOUND;
  if (expectedId !== NONE && expectedId !== head.id) return KeyOutcome.REPLACED;
  const { properties, closed, streamSeq, end } = head;
  if (action !== Action.WRITE) {
    return request.expectedEnd === NONE || request.expectedEnd === end
      ? KeyOutcome.OK
      : Outcome.OFFSET_MISMATCH;
  }
  if (request.batch.length > 0 && !closed && !isSameType(request.contentType, properties.contentType)) {
    return KeyOutcome.WRONG_TYPE;
  }
  const view = { properties, closed, streamSeq, find: (): StreamProducer | null => last };
  return judgeStream(view, note, { nextOffset: end, fence: 0 }, request.expectedEnd);
}

function isSameType(first: string, second: string): boolean {
  return first === second || mediaTypeOf(first) === mediaTypeOf(second);
}

/** An accepted write, which is stored as one batch. */
export interface Change {
  readonly stream: StreamState;
  /** The stream's end before the write. */
  readonly previousEnd: number;
  /** The producer that the write has moved out of the state. Its record precedes the data. */
  readonly displaced: StreamProducer | null;
}

export interface Placement {
  readonly baseOffset: number;
  readonly dataCount: number;
  /** From `TrustedClock.stampMs`. A TTL counts from this time. */
  readonly stampMs: number;
}

export function applyNote(
  old: StreamState,
  note: StreamNote,
  { baseOffset, dataCount, stampMs }: Placement,
): Change {
  const { producer } = note;
  let { producers } = old;
  if (producer !== null) producers = [...producers.filter(({ id }) => id !== producer.id), producer];
  const displaced = producers.length > PRODUCERS_IN_STATE ? producers[0]! : null;
  const stream = {
    id: old.id,
    start: old.start,
    end: dataCount === 0 ? old.end : baseOffset + (displaced === null ? 0 : 1) + dataCount,
    closed: old.closed || note.closes,
    properties: old.properties,
    streamSeq: note.streamSeq || old.streamSeq,
    usedAtMs: old.properties.expiresAtMs !== NONE && old.usedAtMs > 0 ? old.usedAtMs : stampMs,
    producers: displaced === null ? producers : producers.slice(1),
    hasDisplaced: old.hasDisplaced || displaced !== null,
  };
  return { stream, previousEnd: old.end, displaced };
}

const NO_BATCH = Buffer.alloc(0);

/** Returns a request that has no records and no conditions. */
export function emptyRequest(log: string, key: Buffer, action: Action): ChangeRequest {
  return {
    log,
    key,
    action,
    note: NO_NOTE,
    contentType: '',
    expectedId: NONE,
    expectedEnd: NONE,
    batch: NO_BATCH,
  };
}
