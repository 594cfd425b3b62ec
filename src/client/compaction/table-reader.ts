// `client.readTable`: hands the events of a TableSource to the app, by record or by batch.
import { refused } from '../../wire/record.ts';
import type { ClientContext } from '../call.ts';
import type { Way } from '../connection/link.ts';
import { type Checks, checkName, checkOptions } from '../options.ts';
import { formatCheckpoint, parseCheckpoint } from './checkpoint.ts';
import type { ReadTableOptions, TableChunk, TableEvent, TableRecord } from './table-events.ts';
import { TableSource } from './table-source.ts';

const OPTIONS: Checks<ReadTableOptions> = {
  // The constructor parses it.
  checkpoint: () => undefined,
  signal(field, value) {
    if (!(value instanceof AbortSignal)) throw refused(field, value, 'an AbortSignal');
  },
  waitForLoad(field, value) {
    if (typeof value !== 'boolean') throw refused(field, value, 'true or false');
  },
};

/**
 * The keys of a compacted log and their changes, as events that an app applies to its own state. Iterate it once, by
 * events or by `chunks()`; leaving the loop closes it. It continues across lost connections, restarts and failovers.
 * It throws a SidelogError if it cannot deliver every key: LOG_NOT_FOUND, FORBIDDEN, DATA_LOSS, or INVALID_ARGUMENT
 * for a log that has been trimmed and is not compacted.
 */
export class TableReader implements AsyncIterable<TableEvent> {
  readonly #source: TableSource;
  readonly #chunks: AsyncGenerator<TableChunk, undefined>;
  #isClaimed = false;
  /** The batch whose records are being handed out one at a time. */
  #records: TableRecord[] = [];
  #index = 0;
  /** The calls of `next` that have not finished. Each waits for the previous one. */
  #waitingCalls = 0;
  #lastCall: Promise<unknown> = Promise.resolve();

  /** Use `client.readTable`. */
  constructor(context: ClientContext, log: string, route: () => Way | undefined, options?: ReadTableOptions) {
    const { checkpoint = null, signal, waitForLoad = false } = checkOptions('options', options, OPTIONS);
    this.#source = new TableSource(context, checkName('log', log), route);
    this.#source.waitsForLoad = waitForLoad;
    this.#chunks = this.#source.chunks(checkpoint === null ? null : parseCheckpoint(checkpoint), signal);
    context.link.demandOpen();
  }

  [Symbol.asyncIterator](): AsyncIterator<TableEvent, undefined> {
    this.#claim();
    this.#source.joinsBatches = true;
    return { next: () => this.#next(), return: () => this.#leave() };
  }

  /** Yields one `records` event for each batch, which is faster, and suits an app that commits in transactions. */
  chunks(): AsyncIterable<TableChunk> {
    this.#claim();
    return {
      [Symbol.asyncIterator]: () => ({ next: () => this.#chunks.next(), return: () => this.#leave() }),
    };
  }

  /** Ends the iteration without an error. */
  close(): void {
    this.#source.close();
  }

  #claim(): void {
    if (this.#isClaimed) throw new TypeError('a table reader can be iterated once: call readTable again');
    this.#isClaimed = true;
  }

  #leave(): Promise<IteratorReturnResult<undefined>> {
    this.close();
    return Promise.resolve({ done: true, value: undefined });
  }

  #next(): Promise<IteratorResult<TableEvent, undefined>> {
    if (this.#waitingCalls === 0 && this.#hasRecord) return Promise.resolve(this.#takeRecord());
    const step = (): Promise<IteratorResult<TableEvent, undefined>> => this.#nextEvent();
    const result = this.#waitingCalls++ === 0 ? step() : this.#lastCall.then(step, step);
    this.#lastCall = result;
    return result;
  }

  async #nextEvent(): Promise<IteratorResult<TableEvent, undefined>> {
    try {
      if (this.#hasRecord) return this.#takeRecord();
      const { done, value } = await this.#chunks.next();
      if (done) return { done, value };
      if (value.type !== 'records') return { done: false, value };
      this.#records = value.records;
      this.#index = 0;
      return this.#takeRecord();
    } finally {
      this.#waitingCalls--;
    }
  }

  get #hasRecord(): boolean {
    return this.#index < this.#records.length && !this.#source.isClosed;
  }

  #takeRecord(): IteratorYieldResult<TableEvent> {
    const record = this.#records[this.#index++]!;
    const checkpoint = formatCheckpoint(this.#source.logUid, record.offset + 1, record.term);
    return { done: false, value: { type: 'record', record, checkpoint } };
  }
}
