// Builds the requests of streams under a key as the HTTP API does, for the tests and the simulator.
import { dataRecord } from '../../../src/features/key-streams/format.ts';
import type { ChangeRequest, ReadResponse } from '../../../src/features/key-streams/operations.ts';
import { batchSize, buildBatch } from '../../../src/wire/batch.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../../src/wire/limits.ts';
import { RecordReader } from '../../../src/wire/record.ts';
import { NO_NOTE, type StreamNote, type StreamProperties } from '../../../src/wire/streams/stream.ts';

const contentType = 'text/plain';

export function creation(expiry: Partial<StreamProperties> = {}): Partial<ChangeRequest> {
  return { note: { ...NO_NOTE, made: { contentType, ttlSeconds: NONE, expiresAtMs: NONE, ...expiry } } };
}

export function appending(
  key: string,
  values: readonly string[],
  note: Partial<StreamNote> = {},
): Partial<ChangeRequest> {
  const records = values.map((value) => dataRecord(Buffer.from(key), Buffer.from(value)));
  const batch = values.length === 0 ? Buffer.alloc(0) : buildBatch(records);
  return { contentType, batch, note: { ...NO_NOTE, ...note } };
}

export function valuesOf({ batches }: ReadResponse): string[] {
  const values: string[] = [];
  const run = Buffer.concat(batches);
  for (let at = 0; at < run.length; at += batchSize(run, at)) {
    const batch = run.subarray(at, at + batchSize(run, at));
    for (const record = new RecordReader().reset(batch, BATCH_HEADER_SIZE, batch.length); record.next();) {
      if (record.value() !== null) values.push(String(record.value()));
    }
  }
  return values;
}
