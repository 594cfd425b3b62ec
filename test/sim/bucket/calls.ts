// What apps ask of the node in their process. Every batch has one record. Each call rejects with ProtocolError.
import { baseOffset, batchSize, buildBatch } from '../../../src/wire/batch.ts';
import { BATCH_HEADER_SIZE, NONE, RECORD_FIXED_SIZE } from '../../../src/wire/limits.ts';
import { From } from '../../../src/wire/ops.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/session/keyed-logs.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import type { Life } from './host.ts';

/** In a batch of one record without a key: after the value's length. */
const AT_VALUE = BATCH_HEADER_SIZE + RECORD_FIXED_SIZE + 4;
const LIMITS = { maxBytes: 1 << 20, waitMs: 0 };

export interface Placed {
  readonly log: string;
  readonly uid: string;
  readonly offset: number;
  readonly value: string;
}

export interface Contents {
  readonly uid: string;
  readonly logStart: number;
  readonly end: number;
  readonly records: ReadonlyMap<number, Placed>;
}

export async function append({ logs }: Life, log: string, value: string): Promise<Placed> {
  const batch = buildBatch([{ value }]);
  const { nextOffset, logUid } = await logs.append({ log }, { batch, note: NO_NOTE, expectedOffset: NONE });
  return { log, uid: logUid.toString('hex'), offset: nextOffset - 1, value };
}

/** Creates a compacted log. */
export async function createTable({ logs }: Life, log: string, retainMs: number): Promise<void> {
  await logs.create(log, { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY });
  await logs.alter({ log }, { compact: true, retainMs });
}

/** A value of null is a tombstone. */
export async function put({ logs }: Life, log: string, key: string, value: string | null): Promise<void> {
  await logs.append({ log }, { batch: buildBatch([{ key, value }]), note: NO_NOTE, expectedOffset: NONE });
}

/** The last `count` records, or all. */
export async function read({ logs }: Life, log: string, count = Infinity): Promise<Contents> {
  const { logUid, nextOffset, logStart: first } = await logs.state({ log });
  const start =
    nextOffset - count > first ? { from: From.OFFSET, value: nextOffset - count } : { from: From.EARLIEST };
  const uid = logUid.toString('hex');
  const records = new Map<number, Placed>();
  let result = await logs.read({ log, logUid }, start, LIMITS);
  const { logStart } = result;
  for (let end = result.startOffset; ;) {
    for (const bytes of result.batches) {
      for (let at = 0; at < bytes.length; at += batchSize(bytes, at)) {
        const offset = baseOffset(bytes, at);
        const value = bytes.toString('latin1', at + AT_VALUE, at + batchSize(bytes, at));
        records.set(offset, { log, uid, offset, value });
        end = offset + 1;
      }
    }
    if (end >= result.committedEnd) return { uid, logStart, end, records };
    result = await logs.read({ log, logUid }, { from: From.OFFSET, value: end }, LIMITS);
  }
}

export async function valuesOf(life: Life, log: string): Promise<string[]> {
  return [...(await read(life, log)).records.values()].map(({ value }) => value);
}

/** Lets the next entry begin a new segment, as if the newest were full. */
export function roll({ node }: Life, log: string): void {
  const replica = node.directory.find(log)?.here?.replica;
  if (replica?.condition.writes === 0) replica.log.completeSegment();
}

/** Proposes a trim that keeps the last `count` records, as retention does. Returns its offset; 0 = none. */
export function trim({ node }: Life, log: string, count: number): number {
  const replica = node.directory.find(log)?.here?.replica;
  if (replica?.condition.writes !== 0) return 0;
  const offset = Math.max(0, replica.committedEnd - count);
  replica.writes.trimByRetention(offset);
  return offset;
}
