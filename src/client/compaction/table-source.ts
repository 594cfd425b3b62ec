// Produces the events of a table reader, one batch at a time, from a series of subscriptions.
//
// Invariant: the records after a reset begin at an offset that was the log's start, and have no gap. A pass commits
// its copies before it trims, so the records up to the committed end of the same moment contain every key.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { fetchRequest, fetchResponse } from '../../wire/messages.ts';
import { DESCRIBE_BUDGET } from '../../wire/operations/budget.ts';
import { FETCH_LINEARIZABLE, Op } from '../../wire/ops.ts';
import { type ClientContext, LogPins } from '../call.ts';
import { LocalCode } from '../errors.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import { invoke } from '../invoke.ts';
import type { Way } from '../link.ts';
import { readStart } from '../options.ts';
import { Backoff } from '../retry.ts';
import { Subscription } from '../subscription.ts';
import { clearTimeout, setTimeout } from '../timers.ts';
import type { LogRecord } from '../types.ts';
import { type Checkpoint, formatCheckpoint } from './checkpoint.ts';
import type { TableChunk, TableRecord } from './table-events.ts';
import { TableLink } from './table-link.ts';

const FETCH = { op: Op.FETCH, request: fetchRequest, response: fetchResponse, retry: 'always' } as const;
const READ_END = { ...readStart('next'), flags: FETCH_LINEARIZABLE, minBytes: 1, maxBytes: 1, maxWaitMs: 0 };
const PAUSE_MS_MIN = 25;
const PAUSE_MS_MAX = 1_000;
/** After these errors of a subscription, the app's state may not match the log that has the name now. */
const NEEDS_RESET: ReadonlySet<number> = new Set([
  ErrorCode.OFFSET_OUT_OF_RANGE,
  ErrorCode.LOG_CHANGED,
  ErrorCode.LOG_NOT_FOUND,
]);

interface LogRange {
  readonly logUid: string;
  readonly logStart: number;
  readonly committedEnd: number;
}

export class TableSource {
  /** The uid (hex) of the log that the last event came from. */
  logUid = '';
  isClosed = false;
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
        const range = await this.#findRange();
        if (range === null || this.isClosed) return;
        try {
          yield* this.#follow(range, checkpoint);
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

  async *#follow(range: LogRange, checkpoint: Checkpoint | null): AsyncGenerator<TableChunk, undefined> {
    const { logUid, logStart, committedEnd } = range;
    const resumes = checkpoint !== null && canResume(checkpoint, range);
    const offset = resumes ? checkpoint.nextOffset : logStart;
    // The client's own pins would refuse a log that was restored or recreated.
    const options = { from: { offset }, logUid, isTolerant: true };
    const link = this.#link.current;
    const way = link === this.#context.link ? this.#route() : undefined;
    const subscription = new Subscription(link, new LogPins(), this.#log, options, way);
    this.#subscription = subscription;
    this.logUid = logUid;
    if (!resumes) yield { type: 'reset', checkpoint: formatCheckpoint(logUid, offset) };
    let isBehind = offset < committedEnd;
    if (!isBehind && !this.isClosed) yield { type: 'caughtUp', checkpoint: formatCheckpoint(logUid, offset) };
    for await (const batch of subscription.chunks()) {
      this.#pauses.reset();
      const records = batch.every(hasKey) ? batch : batch.filter(hasKey);
      const checkpoint = formatCheckpoint(logUid, subscription.nextOffset);
      if (records.length > 0 && !this.isClosed) yield { type: 'records', records, checkpoint };
      if (!isBehind || subscription.nextOffset < committedEnd || this.isClosed) continue;
      isBehind = false;
      yield { type: 'caughtUp', checkpoint };
    }
  }

  /** Waits as long as the log is unavailable. Resolves with null if the reader was closed. */
  async #findRange(): Promise<LogRange | null> {
    while (!this.isClosed) {
      this.#attempt = new AbortController();
      const { signal } = this.#attempt;
      try {
        return await this.#readRange(signal);
      } catch (error) {
        if (!signal.aborted && !isTransient(error)) throw error;
        await this.#pause();
      }
    }
    return null;
  }

  async #readRange(signal: AbortSignal): Promise<LogRange> {
    const context = { ...this.#context, link: this.#link.current };
    const log = this.#log;
    const options = { signal };
    const { logUid, logStart, committedEnd } = await invoke(context, FETCH, { log, ...READ_END }, options);
    const hasEveryKey =
      logStart === 0 ||
      (context.link.server?.features.compaction === true &&
        (await invoke(context, DESCRIBE_BUDGET, { log, logUid }, options)).compact === true);
    if (hasEveryKey) return { logUid: logUid!.toString('hex'), logStart, committedEnd };
    const message =
      `the log ${log} is not compacted, and its records before offset ${logStart} were deleted, so a table ` +
      'could lack keys: read a compacted log, or use subscribe';
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
  }

  /** Ends early if the reader is closed, or moves to another link. */
  async #pause(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    let removeListener: (() => void) | undefined;
    await new Promise<void>((resume) => {
      timer = setTimeout(resume, this.#pauses.nextMs());
      removeListener = whenAborted(this.#attempt.signal, resume);
    });
    clearTimeout(timer);
    removeListener?.();
  }
}

function canResume({ logUid, nextOffset }: Checkpoint, range: LogRange): boolean {
  return logUid === range.logUid && nextOffset >= range.logStart && nextOffset <= range.committedEnd;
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
