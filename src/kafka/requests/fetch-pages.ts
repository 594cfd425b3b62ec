// Reads the logs of one Fetch until their pages together reach a limit.
import { unpackedSize } from '../../replica/records/unpack.ts';
import { baseOffset, batchCount, batchSize } from '../../wire/batch.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import type { LogRef, ReadResult } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';
import type { StoredBatch } from '../records/encode.ts';
import { isCompactedTopic } from '../topics/compacted.ts';

export interface Wanted {
  readonly log: string;
  /** Why the partition has no log, or null. */
  readonly refusal: unknown;
  readonly index: number;
  readonly offset: number;
  readonly maxBytes: number;
}

export interface Page {
  readonly logUid: Buffer;
  readonly logStart: number;
  readonly end: number;
  /** The offset of the first record to send, and the offset after the last one. */
  readonly offset: number;
  readonly nextOffset: number;
  readonly batches: readonly StoredBatch[];
  /** The size of the batches once they are decompressed. */
  readonly size: number;
}

export type Reading = { readonly wanted: Wanted } & (
  | { readonly page: Page }
  | { readonly page: null; readonly error: unknown }
);

export class PageReader {
  size = 0;
  readonly #caller: KafkaCaller;
  readonly #sizeMax: number;
  /** Set when a batch did not fit the response. The remaining logs are not read, because theirs rarely would. */
  #isFull = false;

  constructor(caller: KafkaCaller, sizeMax: number) {
    this.#caller = caller;
    this.#sizeMax = Math.max(1, sizeMax);
  }

  async read(wanted: Wanted): Promise<Reading> {
    try {
      return { wanted, page: await this.#readPage(wanted) };
    } catch (error) {
      return { wanted, page: null, error };
    }
  }

  async #readPage({ log, refusal, offset, maxBytes }: Wanted): Promise<Page> {
    const { logs, places } = this.#caller;
    if (refusal !== null) throw refusal;
    if (!Number.isSafeInteger(offset) || offset < 0) {
      // This read fails for a missing log or permission, so only a log's consumers can cause a report about it.
      await logs.read({ log }, { from: From.NEXT, value: 0 }, { maxBytes: 1, waitMs: 0 });
      throw new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE);
    }
    const logUid = places.uidAt(log, offset) ?? (await logs.state({ log })).logUid;
    const page = await this.#readAt(log, logUid, offset, maxBytes);
    places.set(log, { logUid, offset, nextOffset: page.nextOffset });
    return page;
  }

  async #readAt(log: string, logUid: Buffer, offset: number, maxBytes: number): Promise<Page> {
    const { logs } = this.#caller;
    if (this.#isFull || this.size >= this.#sizeMax) {
      const { logStart, nextOffset: end } = await logs.state({ log, logUid });
      return { logUid, logStart, end, offset, nextOffset: offset, batches: [], size: 0 };
    }
    const sizeMax = Math.max(1, Math.min(maxBytes, this.#sizeMax - this.size));
    const result = await this.#readFrom({ log, logUid }, offset, sizeMax);
    const { logStart, committedEnd: end, startOffset } = result;
    const { batches, size } = this.#select(result, sizeMax);
    const last = batches.at(-1);
    const nextOffset =
      last === undefined ? offset : baseOffset(last.buffer, last.at) + batchCount(last.buffer, last.at);
    return { logUid, logStart, end, offset: startOffset, nextOffset, batches, size };
  }

  /** In a compacted topic, a consumer that is behind the start continues there. */
  async #readFrom(ref: LogRef, offset: number, maxBytes: number): Promise<ReadResult> {
    const { logs, front } = this.#caller;
    const limits = { maxBytes, waitMs: 0 };
    try {
      return await logs.read(ref, { from: From.OFFSET, value: offset }, limits);
    } catch (error) {
      const isBehind = hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE) && offset < error.detail.range!.logStart;
      if (!isBehind || !(await isCompactedTopic(logs, ref))) throw error;
      const result = await logs.read(ref, { from: From.EARLIEST }, limits);
      // In an empty log, only the error can move the consumer, and no reset skips anything.
      if (result.logStart === result.committedEnd) throw error;
      if (offset > 0) front.notices.behindCompaction(ref.log, offset, this.#caller);
      return result;
    }
  }

  /** As in Kafka, the first batch of the response may exceed every limit, so that a consumer always progresses. */
  #select({ batches: runs }: ReadResult, sizeMax: number): Pick<Page, 'batches' | 'size'> {
    const batches: StoredBatch[] = [];
    let size = 0;
    for (const buffer of runs) {
      for (let at = 0; at < buffer.length; at += batchSize(buffer, at)) {
        const next = Math.max(1, unpackedSize(buffer, at));
        const fitsResponse = this.size + next <= this.#sizeMax;
        const fits = fitsResponse && (size === 0 || size + next <= sizeMax);
        if (!fitsResponse) this.#isFull = true;
        if (!fits && this.size > 0) return { batches, size };
        batches.push({ buffer, at });
        size += next;
        this.size += next;
      }
    }
    return { batches, size };
  }
}
