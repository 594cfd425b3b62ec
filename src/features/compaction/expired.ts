// Reads the records that have expired since the last count, to decide whether they justify reading the whole log.
import { recordEnd } from '../../replica/records/unpack.ts';
import { appendTime, isCopy } from '../../wire/batch.ts';
import { keyedRecordAt } from '../key-index/records.ts';
import type { ScannedBatch } from './scan.ts';
import type { CompactionRun } from './run.ts';

export class NewlyExpired {
  readonly start: number;
  /** The records from `start` up to this offset were read. */
  end: number;
  copyBytes = 0;
  /** The size of the batches that are not copies. */
  originalBytes = 0;
  /** The append time of the first tombstone, or 0. */
  tombstoneMs = 0;

  constructor(start: number) {
    this.start = start;
    this.end = start;
  }

  /** Reads up to `end`, but stops at the first tombstone, or once `originalBytes` has reached `bytesMax`. */
  async read(run: CompactionRun, end: number, bytesMax: number): Promise<void> {
    const scan = run.scanFrom(this.end);
    while (scan.offset < end && this.tombstoneMs === 0 && this.originalBytes < bytesMax) {
      await run.step(scan, end, (batch) => this.#add(batch));
    }
  }

  #add({ bytes, at, records, nextOffset }: ScannedBatch): void {
    this.end = nextOffset;
    if (isCopy(bytes, at)) {
      this.copyBytes += records.length;
      return;
    }
    this.originalBytes += Math.max(1, records.length);
    for (let start = 0; start < records.length && this.tombstoneMs === 0; start = recordEnd(records, start)) {
      const record = keyedRecordAt(records, start);
      if (record !== null && record.valueStart < 0) this.tombstoneMs = appendTime(bytes, at);
    }
  }
}
