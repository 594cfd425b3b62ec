// Reads a log record by record, however the server has batched and compressed it.
import { gunzipSync } from 'node:zlib';
import type { Client } from '../net/client.ts';
import { BATCH_HEADER_SIZE, type Batch, type ParsedRecord, parseRecords } from '../wire/batch.ts';
import { readAll } from './help.ts';

const GZIP = 1;
const LENGTH_SIZE = 4;

export interface StoredRecord extends ParsedRecord {
  /** The record as in an uncompressed batch, including its client time. */
  readonly encoded: Buffer;
  readonly appendTime: bigint;
}

export async function storedRecords(client: Client, log: string): Promise<StoredRecord[]> {
  return (await readAll(client, log)).flatMap(recordsOf);
}

export function headerOf({ headers }: StoredRecord, name: string): string | null {
  return headers.find(([other]) => other === name)?.[1].toString() ?? null;
}

export function recordsOf(batch: Batch): StoredRecord[] {
  const stored = batch.bytes.subarray(BATCH_HEADER_SIZE);
  const body = batch.attributes & GZIP ? gunzipSync(stored.subarray(LENGTH_SIZE)) : stored;
  const bytes = Buffer.concat([batch.bytes.subarray(0, BATCH_HEADER_SIZE), body]);
  let end = 0;
  return parseRecords({ ...batch, bytes }).map((record) => {
    const start = end;
    end += LENGTH_SIZE + body.readUInt32BE(start);
    return { ...record, encoded: body.subarray(start, end), appendTime: batch.appendTime };
  });
}
