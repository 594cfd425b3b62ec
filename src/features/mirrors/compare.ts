// Compares a record of the source with the mirror's copy. Each comparison downloads a batch, and its result is null if
// either side no longer has the record.
import { bytesOf, chunkOf } from '../../replica/records/chunk.ts';
import { readBatches } from '../../replica/records/log-records.ts';
import { defaultClientTime, UnreadableError } from '../../replica/records/unpack.ts';
import * as batches from '../../wire/batch.ts';
import { ignoreError } from '../../wire/errors.ts';
import { FETCH_KEY_LAST } from '../../wire/keys.ts';
import { NONE } from '../../wire/limits.ts';
import { FETCH_KEY } from '../../wire/operations/keys.ts';
import { ForwardError } from '../forwards/retries.ts';
import { keyedRecordAt } from '../key-index/records.ts';
import type { Copy } from './copy.ts';
import type { SourceLog } from './source.ts';
import type { Mirror } from './task.ts';

/** For a plain mirror. `local` is the copy's offset. */
export async function isSameRecord(
  copy: Copy,
  local: number,
  source: SourceLog,
  offset: number,
): Promise<boolean | null> {
  await copy.committed();
  if (local >= copy.replica.committedEnd) return null;
  const runs = await readBatches(copy.replica, local, 1).catch(ignoreError(UnreadableError, null));
  const own = runs && recordIn(runs[0]!, local);
  const original = own && (await sourceRecord(source, offset));
  return original?.equals(own!) ?? null;
}

/** For a table. The last record that it has read is the latest one of its key. */
export async function isLatestOfKey(
  { logs }: Mirror,
  copy: Copy,
  source: SourceLog,
  offset: number,
): Promise<boolean | null> {
  const original = await sourceRecord(source, offset);
  const reader = original && keyedRecordAt(original, 0);
  if (!reader) return null;
  const [key, isTombstone] = [reader.key()!, reader.value() === null];
  const { name: log, uid: logUid } = copy.replica;
  await copy.committed();
  const request = { log, logUid, key, flags: FETCH_KEY_LAST, from: NONE, maxRecords: 1, maxBytes: 0 };
  const [own] = (await logs.invoke(FETCH_KEY, request)).records;
  if (own !== undefined) return own.record.equals(original!);
  // A tombstone expires, and a load may have yet to restore a key that damage has destroyed.
  return isTombstone || copy.progress.loadEnd !== NONE ? null : false;
}

async function sourceRecord(source: SourceLog, offset: number): Promise<Buffer | null> {
  if (offset < (await source.range()).logStart) return null;
  const page = await source.fetchBatch(offset).catch((error: unknown) => {
    // The record is damaged.
    if (error instanceof ForwardError && error.kind === 'held') return null;
    throw error;
  });
  if (page === null) return null;
  const run = page.batches;
  const base =
    run.length > 0 && batches.checkBatch(run, 0, run.length) === 0 ? batches.baseOffset(run, 0) : NONE;
  if (base === NONE || base > offset || base + batches.batchCount(run, 0) <= offset)
    throw new ForwardError('retrying', `the source sent no valid batch for offset ${offset}`);
  return recordIn(run, offset);
}

/** Returns the record of the run's first batch as a mirror stores it. */
function recordIn(run: Buffer, offset: number): Buffer | null {
  const stored = chunkOf([run.subarray(0, batches.batchSize(run, 0))]).at(offset);
  if (stored.fault !== '') return null;
  const record = Buffer.from(bytesOf(stored));
  defaultClientTime(record, 0, stored.appendTime);
  return record;
}
