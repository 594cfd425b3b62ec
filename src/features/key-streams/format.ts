// The batches that store a stream under a key. docs/internals/keys.md describes the format.
//
// Invariant: state is read only from batches with the producer id and epoch of STREAM_BATCH. PRODUCE refuses that
// id, and the other append ops overwrite the epoch, so no client can store such a batch.
import { tagOf } from '../../replica/modules/stream-cutoffs.ts';
import { recordEnd } from '../../replica/records/unpack.ts';
import * as batches from '../../wire/batch.ts';
import { Reader, readU16, Writer } from '../../wire/bytes.ts';
import { BATCH_HEADER_SIZE, BATCH_RECORDS_MAX, NONE } from '../../wire/limits.ts';
import { type RecordBytes, RecordReader } from '../../wire/record.ts';
import { type StreamProducer, streamProducer } from '../../wire/streams/stream.ts';
import { RESERVED_KEY_PREFIX, STREAM_HEADER } from '../../wire/streams/stream-records.ts';
import { type Expiry, expiryTimeMs } from './expiry.ts';
import { STREAM_ID_END } from './operations.ts';
import type { Change, FormerExpiry, Head, StreamState } from './state.ts';

/** One record of a batch is reserved for a displaced producer. */
export const DATA_RECORDS_MAX: number = BATCH_RECORDS_MAX - 1;

const STREAM_BATCH = { producerId: batches.CONDITIONAL_PRODUCER, epoch: 1 };

const FLAG_DELETED = 1;
const FLAG_CLOSED = 2;
const FLAG_DISPLACED = 4;
const FLAG_EXPIRES = 8;

interface StoredExpiry extends Expiry {
  readonly logTag: number;
  readonly usedAtMs: number;
  readonly jumpMs: number;
}

const NO_EXPIRY = { ttlSeconds: NONE, expiresAtMs: NONE, usedAtMs: 0 };

const WITHOUT_STATE: RecordBytes['headers'] = [[STREAM_HEADER, Buffer.alloc(0)]];

/** Batches are built and parsed synchronously, so all requests share these objects. */
const builder = new batches.BatchBuilder();
const stateWriter = new Writer();
const records = new RecordReader();

/** Returns a data record as a request carries it. The leader adds the state to the last one. */
export function dataRecord(key: Buffer, value: RecordBytes['value']): RecordBytes {
  return { key, value, headers: WITHOUT_STATE };
}

export function isStreamBatch(batch: Buffer): boolean {
  const { producerId, epoch } = STREAM_BATCH;
  return batches.producerId(batch, 0) === producerId && batches.producerEpoch(batch, 0) === epoch;
}

export function endOffsetOf(batch: Buffer): number {
  return batches.baseOffset(batch, 0) + batches.batchCount(batch, 0);
}

/** The key of a displaced producer. A stream's start is unique in its log, and a restore does not change it. */
export function producerKey({ start }: StreamState, producerId: string): Buffer {
  return Buffer.concat([RESERVED_KEY_PREFIX, Buffer.from(`producer/${start}/${producerId}`)]);
}

/**
 * Builds the batch of a change. `data` is empty, or is a batch of `dataRecord`s. `jumpMs` is the length of a forward
 * jump of the leader's wall clock that is not confirmed yet.
 */
export function encodeChange(key: Buffer, change: Change, data: Buffer, logUid: Buffer, jumpMs = 0): Buffer {
  const { stream, displaced } = change;
  if (displaced !== null) {
    const w = new Writer();
    streamProducer.write(w, displaced);
    addMarker(producerKey(stream, displaced.id), w.view());
  }
  const state = encodeState(change, logUid, jumpMs);
  if (data.length === 0) addMarker(key, state);
  else addData(key, data, state);
  return builder.finish(STREAM_BATCH);
}

export function encodeDeletion(key: Buffer): Buffer {
  addMarker(key, Buffer.of(FLAG_DELETED));
  return builder.finish(STREAM_BATCH);
}

function addMarker(key: Buffer, header: Buffer): void {
  builder.addBytes({ key, value: null, headers: [[STREAM_HEADER, header]] });
}

function addData(key: Buffer, data: Buffer, state: Buffer): void {
  let at = BATCH_HEADER_SIZE;
  for (let end = recordEnd(data, at); end < data.length; end = recordEnd(data, at)) {
    builder.addEncoded(data, at, end);
    at = end;
  }
  records.reset(data, at, data.length).next();
  const headers = records.headersCount === 1 ? [] : records.headers();
  headers[0] = [STREAM_HEADER, state];
  builder.addBytes({ key, value: records.value(), headers });
}

/** The result is valid until the next call. */
function encodeState({ stream, previousEnd }: Change, logUid: Buffer, jumpMs: number): Buffer {
  const { contentType, ttlSeconds, expiresAtMs } = stream.properties;
  const expires = ttlSeconds !== NONE || expiresAtMs !== NONE;
  const w = stateWriter;
  w.length = 0;
  w.u8(
    (stream.closed ? FLAG_CLOSED : 0) |
      (stream.hasDisplaced ? FLAG_DISPLACED : 0) |
      (expires ? FLAG_EXPIRES : 0),
  );
  w.u64((stream.id + STREAM_ID_END - tagOf(logUid)) % STREAM_ID_END);
  w.u64(stream.start);
  w.u64(previousEnd);
  w.str(contentType);
  w.str(stream.streamSeq);
  w.u8(stream.producers.length);
  for (const producer of stream.producers) streamProducer.write(w, producer);
  if (expires) {
    w.u64(tagOf(logUid));
    w.u64(ttlSeconds);
    w.u64(expiresAtMs);
    w.u64(stream.usedAtMs);
    if (jumpMs > 0) w.u64(jumpMs);
  }
  return w.view();
}

/** Decodes a batch for which `isStreamBatch` is true. Returns null for a deletion. */
export function decodeChange(batch: Buffer, logUid: Buffer): Omit<Change, 'displaced'> | null {
  let at = BATCH_HEADER_SIZE;
  while (recordEnd(batch, at) < batch.length) at = recordEnd(batch, at);
  const { header: r, hasValue } = openRecord(batch, at);
  const flags = r.u8('flags');
  if ((flags & FLAG_DELETED) !== 0) return null;
  const id = (r.u64('id') + tagOf(logUid)) % STREAM_ID_END;
  const start = r.u64('start');
  const previousEnd = r.u64('previous_end');
  const contentType = r.str('content_type');
  const streamSeq = r.str('stream_seq');
  const producers: StreamProducer[] = [];
  for (let left = r.u8('producers'); left > 0; left--) producers.push(streamProducer.read(r));
  const stored = (flags & FLAG_EXPIRES) === 0 ? null : readExpiry(r);
  const isFormer = stored !== null && stored.logTag !== tagOf(logUid);
  const { ttlSeconds, expiresAtMs, usedAtMs } = stored === null || isFormer ? NO_EXPIRY : stored;
  const stream = {
    id,
    start,
    end: hasValue ? endOffsetOf(batch) : previousEnd,
    closed: (flags & FLAG_CLOSED) !== 0,
    properties: { contentType, ttlSeconds, expiresAtMs },
    streamSeq,
    usedAtMs,
    producers,
    hasDisplaced: (flags & FLAG_DISPLACED) !== 0,
  };
  return { stream: isFormer ? { ...stream, formerExpiry: asFormer(stored, batch) } : stream, previousEnd };
}

function readExpiry(r: Reader): StoredExpiry {
  return {
    logTag: r.u64('log_tag'),
    ttlSeconds: r.u64OrNone('ttl_seconds'),
    expiresAtMs: r.u64OrNone('expires_at_ms'),
    usedAtMs: r.u64('used_at_ms'),
    jumpMs: r.remaining > 0 ? r.u64('jump_ms') : 0,
  };
}

/** A cutoff is an append time, and clocks may disagree, so the TTL counts from the latest time that the write had. */
function asFormer(stored: StoredExpiry, batch: Buffer): FormerExpiry {
  const usedAtMs = Math.max(stored.usedAtMs + stored.jumpMs, batches.appendTime(batch, 0));
  const { logTag, ttlSeconds, expiresAtMs } = stored;
  return { logTag, atMs: expiryTimeMs(stored, usedAtMs), ttlSeconds, expiresAtMs };
}

/** Decodes the batch that holds the newest record of a stream's key. */
export function decodeHead(batch: Buffer, logUid: Buffer): Head {
  return isStreamBatch(batch) ? (decodeChange(batch, logUid)?.stream ?? null) : 'plain';
}

/** Decodes the displaced producer of a stream's batch that was found under a `producerKey`. */
export function decodeDisplaced(batch: Buffer): StreamProducer {
  return streamProducer.read(openRecord(batch, BATCH_HEADER_SIZE).header);
}

function openRecord(batch: Buffer, at: number): { header: Reader; hasValue: boolean } {
  records.reset(batch, at, batch.length).next();
  const sizeAt = records.headersStart + 2 + STREAM_HEADER.length;
  const header = new Reader(batch, sizeAt + 2, sizeAt + 2 + readU16(batch, sizeAt));
  return { header, hasValue: records.valueStart >= 0 };
}
