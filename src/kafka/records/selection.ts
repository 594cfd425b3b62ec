// Chooses the stored batches of one Fetch response, within the limits of the response and of each partition.
import { unpackedSize } from '../../replica/records/unpack.ts';
import { baseOffset, batchCount, batchSize } from '../../wire/batch.ts';
import type { StoredBatch } from './encode.ts';

export interface Selection {
  readonly batches: readonly StoredBatch[];
  /** The size of the batches once they are decompressed. */
  readonly size: number;
}

/** Returns the offset after the last record, or `start` if there is none. */
export function offsetAfter({ batches }: Selection, start: number): number {
  const last = batches.at(-1);
  return last === undefined ? start : baseOffset(last.buffer, last.at) + batchCount(last.buffer, last.at);
}

export class BatchSelector {
  size = 0;
  readonly sizeMax: number;
  #hasRefused = false;

  constructor(sizeMax: number) {
    this.sizeMax = Math.max(1, sizeMax);
  }

  /** Also true once a batch did not fit. The remaining logs are then not read, because theirs rarely would. */
  get isFull(): boolean {
    return this.#hasRefused || this.size >= this.sizeMax;
  }

  /** As in Kafka, the first batch of the response may exceed every limit, so that a consumer always progresses. */
  select(runs: readonly Buffer[], partitionSizeMax: number): Selection {
    const batches: StoredBatch[] = [];
    let size = 0;
    for (const buffer of runs) {
      for (let at = 0; at < buffer.length; at += batchSize(buffer, at)) {
        const next = Math.max(1, unpackedSize(buffer, at));
        const fitsResponse = this.size + next <= this.sizeMax;
        const fits = fitsResponse && (size === 0 || size + next <= partitionSizeMax);
        if (!fitsResponse) this.#hasRefused = true;
        if (!fits && this.size > 0) return { batches, size };
        batches.push({ buffer, at });
        size += next;
        this.size += next;
      }
    }
    return { batches, size };
  }

  /** Adds a page that cannot be divided, or returns false if it does not fit. */
  addWhole(size: number, mayExceed = false): boolean {
    const fits = mayExceed || this.size + size <= this.sizeMax;
    if (fits) this.size += size;
    else if (this.size > 0) this.#hasRefused = true;
    return fits;
  }
}
