// Produces the events of a table reader, one or more batches at a time, from a series of subscriptions.
//
// Invariant: the records after a reset begin at the start of a TableRange, and have no gap.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { type ClientContext, LogPins } from '../call.ts';
import { LocalCode } from '../errors.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import type { Way } from '../connection/link.ts';
import { sleep } from '../groups/timeout.ts';
import { Backoff } from '../retry.ts';
import { Subscription } from '../subscription.ts';
import type { LogRecord } from '../types.ts';
import { type Checkpoint, formatCheckpoint } from './checkpoint.ts';
import type { TableChunk, TableRecord } from './table-events.ts';
import { TableLink } from './table-link.ts';
import { findTableRange, type TableRange } from './table-range.ts';

const PAUSE_MS_MIN = 25;
const PAUSE_MS_MAX = 1_000;
/** Small batches are joined into an event of about this many records. */
const CHUNK_RECORDS = 256;
/** After these errors of a subscription, the app's state may not match the log that has the name now. */
const NEEDS_RESET: ReadonlySet<number> = new Set([
  ErrorCode.OFFSET_OUT_OF_RANGE,
  ErrorCode.LOG_CHANGED,
  ErrorCode.LOG_NOT_FOUND,
]);

export class TableSource {
  /** The uid (hex) of the log that the last event came from. */
  logUid = '';
  isClosed = false;
  /** Whether each range waits until a mirror has loaded its table. */
  waitsForLoad = false;
  /** Whether one event may have the records of several batches, which saves promises. */
  joinsBatches = false;
  readonly #context: ClientContext;
  readonly #log: string;
  readonly #route: () => Way | undefined;
  readonly #link: TableLink;
  readonly #pauses: Backoff;
  /** Aborted when the reader is closed, or moves to another link. */
  #attempt = new AbortController();
  #subscription: Subscription | null = null;
  #removeListener: (() => void) | undefined;

  /** `route` returns the connection for a new subscription, or undefined for the client's main one. */
  constructor(context: ClientContext, log: string, route: () => Way | undefined) {
    this.#context = context;
    this.#log = log;
    this.#route = route;
    this.#link = new TableLink(context.link, () => this.#endAttempt());
    this.#pauses = new Backoff(PAUSE_MS_MIN, PAUSE_MS_MAX, context.link.random);
  }

  close(): void {
    this.isClosed = true;
    this.#endAttempt();
    this.#link.close();
    this.#removeListener?.();
  }

  async *chunks(given: Checkpoint | null, signal?: AbortSignal): AsyncGenerator<TableChunk, undefined> {
    this.#link.open();
    this.#removeListener = signal && whenAborted(signal, () => this.close());
    try {
      for (let checkpoint = given; !this.isClosed; checkpoint = null) {
        const range = await this.#findRange(checkpoint);
        if (range === null || this.isClosed) return;
        try {
          yield* this.#follow(range);
        } catch (error) {
          if (!(error instanceof ProtocolError && NEEDS_RESET.has(error.status))) throw error;
          await this.#pause();
        }
      }
    } finally {
      this.close();
    }
  }

  #endAttempt(): void {
    // An explicit reason saves the cost of creating a DOMException.
    this.#attempt.abort(null);
    this.#subscription?.close();
  }

  async *#follow(range: TableRange): AsyncGenerator<TableChunk, undefined> {
    const { logUid, start: offset, end, resumes, prevTerm } = range;
    // The client's own pins would refuse a log that was restored or recreated.
    const options = { from: { offset }, logUid, prevTerm, isTolerant: true };
    const link = this.#link.current;
    const way = link === this.#context.link ? this.#route() : undefined;
    const subscription = new Subscription(link, new LogPins(), this.#log, options, way);
    this.#subscription = subscription;
    this.logUid = logUid;
    if (!resumes) yield { type: 'reset', checkpoint: formatCheckpoint(logUid, offset) };
    const caughtUp = { type: 'caughtUp', ...(range.isLoading && { loading: true }) } as const;
    let isBehind = offset < end;
    if (!isBehind && !this.isClosed)
      yield { ...caughtUp, checkpoint: formatCheckpoint(logUid, offset, prevTerm) };
    for await (const batch of subscription.chunks()) {
      this.#pauses.reset();
      if (this.joinsBatches) addReadyRecords(batch, subscription, isBehind ? end : Infinity);
      const records = batch.every(hasKey) ? batch : batch.filter(hasKey);
      const checkpoint = formatCheckpoint(logUid, subscription.nextOffset, subscription.lastTerm);
      if (records.length > 0 && !this.isClosed) yield { type: 'records', records, checkpoint };
      if (!isBehind || subscription.nextOffset < end || this.isClosed) continue;
      isBehind = false;
      yield { ...caughtUp, checkpoint };
    }
  }

  /** Waits as long as the log is unavailable. Resolves with null if the reader was closed. */
  async #findRange(checkpoint: Checkpoint | null): Promise<TableRange | null> {
    while (!this.isClosed) {
      this.#attempt = new AbortController();
      const { signal } = this.#attempt;
      const context = { ...this.#context, link: this.#link.current };
      try {
        const range = await findTableRange(context, this.#log, checkpoint, signal);
        if (!range.isLoading || !this.waitsForLoad) return range;
      } catch (error) {
        if (!signal.aborted && !isTransient(error)) throw error;
      }
      await this.#pause();
    }
    return null;
  }

  /** Ends early if the reader is closed, or moves to another link. */
  #pause(): Promise<void> {
    return sleep(this.#pauses.nextMs(), this.#attempt.signal);
  }
}

/** Appends the records that have already arrived, but none from a batch that begins at or after `end`. */
function addReadyRecords(records: LogRecord[], subscription: Subscription, end: number): void {
  while (records.length < CHUNK_RECORDS && subscription.nextOffset < end) {
    const ready = subscription.takeReadyChunk();
    if (ready === null) return;
    for (const record of ready) records.push(record);
  }
}

function hasKey(record: LogRecord): record is TableRecord {
  return record.key !== null;
}

/**
 * LOG_CHANGED means that the log was replaced between two requests. A request fails with CONNECT_FAILED only if no
 * address can ever work, for example because of an untrusted certificate.
 */
function isTransient(error: unknown): boolean {
  if (!(error instanceof ProtocolError)) return false;
  return (
    error.status === ErrorCode.LOG_CHANGED || (error.retriable && error.code !== LocalCode.CONNECT_FAILED)
  );
}
