// Reads the logs of one Fetch until their pages together reach a limit.
//
// Invariant: a page that was read ahead takes its room in the order of the reads. Otherwise it could always be
// faster than the other logs, and starve them.
import { endOfAcceptedGap } from '../../replica/records/accepted-gaps.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import type { LogRef, ReadResult } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import type { ConvertedPage } from '../connection/read-ahead.ts';
import { KAFKA_READ, Seek } from '../../wire/operations/kafka-offsets.ts';
import { KafkaCode, KafkaError } from '../../kafka-wire/errors.ts';
import { NO_BYTES } from '../../kafka-wire/schema.ts';
import { BatchSelector, offsetAfter, type Selection } from '../records/selection.ts';
import { isCompactedTopic } from '../topics/compacted.ts';

export interface Wanted {
  readonly log: string;
  /** Why the partition has no log, or null. */
  readonly refusal: unknown;
  readonly index: number;
  readonly offset: number;
  readonly maxBytes: number;
}

interface OrderedPage {
  readonly records: Buffer;
  /** The end of the log, which includes the copies after Kafka's end. */
  readonly logEnd: number;
  /** Whether compaction has removed every record from the page's offset up to Kafka's end. */
  readonly isGap?: boolean;
}

export interface Page extends Selection {
  readonly logUid: Buffer;
  readonly logStart: number;
  readonly end: number;
  /** The offset of the first record to send, and the offset after the last one. */
  readonly offset: number;
  readonly nextOffset: number;
  /** Set instead of `batches` if the page was read ahead. */
  readonly converted: ConvertedPage | null;
  /** Set instead of `batches` for an ordered log. */
  readonly ordered?: OrderedPage | undefined;
}

export type Reading = { readonly wanted: Wanted } & (
  | { readonly page: Page }
  | { readonly page: null; readonly error: unknown }
);

type Turn = Promise<unknown> | null;

export class PageReader {
  readonly #caller: KafkaCaller;
  readonly #selector: BatchSelector;
  /** The reads that have begun since the latest one of a page that was read ahead, including that one. */
  readonly #recent: Promise<unknown>[] = [];
  /** The latest read for which all later ones wait. */
  #latestAwaited: Turn = null;

  constructor(caller: KafkaCaller, sizeMax: number) {
    this.#caller = caller;
    this.#selector = new BatchSelector(sizeMax);
  }

  get size(): number {
    return this.#selector.size;
  }

  /** With `hasPriority`, no later read takes room before this one, even if this log is on a slower node or disk. */
  read(wanted: Wanted, hasPriority: boolean): Promise<Reading> {
    const isPrepared = this.#caller.readAhead.has(wanted);
    const turn = isPrepared ? Promise.all(this.#recent.splice(0)) : this.#latestAwaited;
    const reading = this.#readPage(wanted, isPrepared, turn).then(
      (page) => ({ wanted, page }),
      (error: unknown) => ({ wanted, page: null, error }),
    );
    this.#recent.push(reading);
    if (isPrepared || hasPriority) this.#latestAwaited = reading;
    return reading;
  }

  /** The page takes no room before `turn` has resolved. */
  async #readPage(wanted: Wanted, isPrepared: boolean, turn: Turn): Promise<Page> {
    const { log, refusal, offset } = wanted;
    const { logs, places } = this.#caller;
    if (isPrepared) await turn;
    if (refusal !== null) throw refusal;
    if (!Number.isSafeInteger(offset) || offset < 0) {
      // This read fails for a missing log or permission, so only a log's consumers can cause a report about it.
      await logs.read({ log }, { from: From.NEXT, value: 0 }, { maxBytes: 1, waitMs: 0 });
      throw new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE);
    }
    const logUid = places.uidAt(log, offset) ?? (await logs.state({ log })).logUid;
    const prepared = isPrepared ? await this.#takePrepared(wanted, logUid) : null;
    const page = prepared ?? (await this.#readAt(wanted, logUid, turn));
    places.set(log, { logUid, offset, nextOffset: page.nextOffset, isOrdered: page.ordered !== undefined });
    return page;
  }

  async #takePrepared(wanted: Wanted, logUid: Buffer): Promise<Page | null> {
    const page = this.#selector.isFull ? null : await this.#caller.readAhead.get(wanted, logUid);
    return page !== null && this.#selector.addWhole(page.size) ? page : null;
  }

  async #readAt({ log, offset, maxBytes }: Wanted, logUid: Buffer, turn: Turn): Promise<Page> {
    const { logs, places } = this.#caller;
    const selector = this.#selector;
    if (selector.isFull) {
      const state = await logs.state({ log, logUid });
      const { logStart, nextOffset: end } = state.kafkaRange ?? state;
      const ordered = state.kafkaRange && { records: NO_BYTES, logEnd: state.nextOffset };
      return {
        logUid,
        logStart,
        end,
        offset,
        nextOffset: offset,
        batches: [],
        size: 0,
        converted: null,
        ordered,
      };
    }
    const sizeMax = Math.max(1, Math.min(maxBytes, selector.sizeMax - selector.size));
    const result = places.isOrdered(log, logUid)
      ? null
      : await this.#readFrom({ log, logUid }, offset, sizeMax);
    // The replica that has returned the batches reports this, so an outdated catalog cannot expose copies.
    if (result === null || result.kafkaRange !== undefined)
      return this.#readInOrder(log, logUid, offset, sizeMax, turn);
    const { logStart, committedEnd: end, startOffset } = result;
    if (turn !== null) await turn;
    const selection = selector.select(result.batches, sizeMax);
    const nextOffset = offsetAfter(selection, offset);
    return { logUid, logStart, end, offset: startOffset, nextOffset, ...selection, converted: null };
  }

  async #readInOrder(
    log: string,
    logUid: Buffer,
    offset: number,
    maxBytes: number,
    turn: Turn,
  ): Promise<Page> {
    const { logs, front } = this.#caller;
    const found = await logs.invoke(KAFKA_READ, { log, logUid, seek: Seek.OFFSET, value: offset, maxBytes });
    const { logStart, end, logEnd } = found;
    if (offset > 0 && offset < logStart) front.notices.behindCompaction(log, offset, this.#caller);
    if (turn !== null) await turn;
    const fits = this.#selector.addWhole(found.records.length, this.size === 0);
    const { records, nextOffset } = fits ? found : { records: NO_BYTES, nextOffset: offset };
    const ordered = { records, logEnd, isGap: found.records.length === 0 && offset < end };
    const content = { batches: [], size: records.length, converted: null, ordered };
    return { logUid, logStart, end, offset, nextOffset, ...content };
  }

  /** In a compacted topic, a consumer that is behind the start continues there. Returns null for an ordered topic. */
  async #readFrom(ref: LogRef, offset: number, maxBytes: number): Promise<ReadResult | null> {
    const { logs, front } = this.#caller;
    const limits = { maxBytes, waitMs: 0 };
    try {
      return await logs.read(ref, { from: From.OFFSET, value: offset }, limits);
    } catch (error) {
      const isBehind = hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE) && offset < error.detail.range!.logStart;
      const needsOrder = isBehind || hasCode(error, ErrorCode.DATA_LOSS);
      if (needsOrder && (await logs.state(ref)).kafkaRange !== undefined) return null;
      if (!needsOrder) throw error;
      if (!(await isCompactedTopic(logs, ref))) return this.#readPastLoss(ref, offset, maxBytes, error);
      // An ordered read skips an accepted loss, also before the first ordered pass.
      if (!isBehind) return null;
      const result = await logs.read(ref, { from: From.EARLIEST }, limits);
      if (result.kafkaRange !== undefined) return null;
      // In an empty log, only the error can move the consumer, and no reset skips anything.
      if (result.logStart === result.committedEnd) throw error;
      if (offset > 0) front.notices.behindCompaction(ref.log, offset, this.#caller);
      return result;
    }
  }

  /** Kafka cannot report a range to skip, so an error at an accepted loss would stop every group permanently. */
  #readPastLoss(ref: LogRef, offset: number, maxBytes: number, error: unknown): Promise<ReadResult | null> {
    const nextOffset = endOfAcceptedGap(error);
    if (nextOffset === null || nextOffset <= offset) throw error;
    this.#caller.front.notices.skippedLoss(ref.log, offset, nextOffset, this.#caller);
    return this.#readFrom(ref, nextOffset, maxBytes);
  }
}
