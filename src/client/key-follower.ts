// Follows one key with repeated waiting FETCH_KEY requests (docs/protocol/keys.md).
//
// Invariant: each request starts where the previous response ended and names the same log uid, so a record is
// never skipped or repeated.
import { unpooled } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { defaultKeyStart, type FetchKeyRequest } from '../wire/keys.ts';
import { fetchRequest, fetchResponse } from '../wire/messages.ts';
import { FETCH_KEY } from '../wire/operations/keys.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../wire/ops.ts';
import { type BytesInput, checkNumber, refused } from '../wire/record.ts';
import { type ClientContext, uidFor } from './call.ts';
import { whenAborted } from './groups/shared-signal.ts';
import { invoke } from './invoke.ts';
import { checkKey, decodePage, type KeyPage } from './keys.ts';
import { type Checks, checkName, checkOptions, LOG_UID } from './options.ts';
import { setTimeout } from './timers.ts';
import type { LogRecord } from './types.ts';

const FETCH = { op: Op.FETCH, request: fetchRequest, response: fetchResponse, retry: 'always' } as const;
const WAIT_MS = 10_000;
/** The pause after a request has used up its retries, and between polls of a server that cannot wait. */
const PAUSE_MS = 500;

/** The options of `client.followKey`. */
export interface FollowKeyOptions {
  /**
   * The offset to start at, `earliest` for the earliest record that the log still has, or `next` for the log's end
   * when the iteration starts. By default the key's whole history is read, which fails if the log was trimmed.
   * On a compacted log, the default is `earliest`.
   */
  from?: number | 'earliest' | 'next' | undefined;
  /** The uid (hex) of the log. The default is the log that this client first saw under the name. */
  logUid?: string | undefined;
  /** Ends the iteration without an error, like `close()`. */
  signal?: AbortSignal | undefined;
}

const OPTIONS: Checks<FollowKeyOptions> = {
  from(field, value) {
    if (typeof value === 'number') checkNumber(field, value);
    else if (value !== 'earliest' && value !== 'next')
      throw refused(field, value, "an offset, 'earliest' or 'next'");
  },
  signal(field, value) {
    if (!(value instanceof AbortSignal)) throw refused(field, value, 'an AbortSignal');
  },
  ...LOG_UID,
};

/**
 * The records of one key, oldest first, including future ones. The iteration continues across lost connections,
 * restarts and failovers. It throws a SidelogError if it cannot continue without a possible gap:
 * OFFSET_OUT_OF_RANGE, LOG_CHANGED, LOG_NOT_FOUND or NO_KEY_INDEX.
 */
export class KeyFollower implements AsyncIterableIterator<LogRecord> {
  readonly #context: ClientContext;
  readonly #request: FetchKeyRequest;
  readonly #stop = new AbortController();
  readonly #records: AsyncGenerator<LogRecord, undefined>;
  /** Null once the start is an offset. */
  #start: 'earliest' | 'next' | null;

  /** Use `client.followKey`. */
  constructor(context: ClientContext, log: string, key: BytesInput, options?: FollowKeyOptions) {
    const { from = defaultKeyStart(false), logUid, signal } = checkOptions('options', options, OPTIONS);
    this.#context = context;
    this.#start = typeof from === 'number' ? null : from;
    this.#request = {
      log: checkName('log', log),
      key: unpooled(checkKey('key', key)),
      flags: 0,
      from: typeof from === 'number' ? from : 0,
      maxRecords: 0,
      maxBytes: 0,
      logUid: uidFor(context, log, logUid),
    };
    context.link.demandOpen();
    this.#records = this.#follow(signal);
  }

  /** Pass this as `from`, together with `logUid`, to resume after the last record returned. Null until known. */
  get nextOffset(): number | null {
    return this.#start === null ? this.#request.from : null;
  }

  /** The uid (hex) of the log. Null until known. */
  get logUid(): string | null {
    return this.#request.logUid?.toString('hex') ?? null;
  }

  /** Ends the iteration without an error. */
  close(): void {
    // An explicit reason saves the cost of creating a DOMException.
    this.#stop.abort(null);
  }

  /** Waits for the key's next record. */
  next(): Promise<IteratorResult<LogRecord, undefined>> {
    return this.#records.next();
  }

  /** Closes the follower. Leaving a `for await` loop calls this method. */
  return(): Promise<IteratorResult<LogRecord, undefined>> {
    this.close();
    return this.#records.return(undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async *#follow(given: AbortSignal | undefined): AsyncGenerator<LogRecord, undefined> {
    const { signal } = this.#stop;
    const removeListener = given && whenAborted(given, () => this.close());
    try {
      while (!signal.aborted) {
        const page = await this.#nextPage();
        for (const record of page?.records ?? []) {
          if (signal.aborted) return;
          this.#request.from = record.offset + 1;
          yield record;
        }
        if (page !== null) this.#request.from = page.nextOffset;
        const mustPause =
          page === null || (page.records.length === 0 && !this.#context.link.server?.features.followKey);
        if (mustPause && !signal.aborted) await new Promise((resume) => setTimeout(resume, PAUSE_MS));
      }
    } finally {
      removeListener?.();
    }
  }

  /** Returns null after a transient failure, or if the follower was closed. */
  async #nextPage(): Promise<KeyPage | null> {
    const context = this.#context;
    const request = this.#request;
    const { signal } = this.#stop;
    try {
      if (this.#start === 'next') await this.#findEnd();
      // The first response comes promptly, because it fixes the log and the offset for all later requests.
      request.maxWaitMs = request.logUid === undefined || this.#start !== null ? 1 : WAIT_MS;
      const timeoutMs = context.requestTimeoutMs + WAIT_MS;
      const page = await invoke(context, FETCH_KEY, request, {
        map: decodePage,
        timeoutMs,
        signal,
        fallBack: this.#skipTrimmed,
      });
      context.pins.learn(request.log, page.logUid);
      request.logUid ??= page.logUid;
      this.#start = null;
      return page;
    } catch (error) {
      if (error instanceof ProtocolError && (error.retriable || signal.aborted)) return null;
      throw error;
    }
  }

  async #findEnd(): Promise<void> {
    const request = this.#request;
    const start = { from: From.NEXT, value: 0, positionName: '', flags: FETCH_LINEARIZABLE };
    const fields = {
      log: request.log,
      logUid: request.logUid,
      ...start,
      minBytes: 1,
      maxBytes: 1,
      maxWaitMs: 0,
    };
    const { startOffset, logUid } = await invoke(this.#context, FETCH, fields, { signal: this.#stop.signal });
    this.#context.pins.learn(request.log, logUid);
    request.logUid ??= logUid;
    request.from = startOffset;
    this.#start = null;
  }

  readonly #skipTrimmed = ({ status, detail }: ProtocolError): boolean => {
    const logStart = status === ErrorCode.OFFSET_OUT_OF_RANGE ? (detail.range?.logStart ?? 0) : 0;
    if (this.#start !== 'earliest' || logStart <= this.#request.from) return false;
    this.#request.from = logStart;
    return true;
  };
}
