// Follows one stream under a key on behalf of a client, through the typed service.
//
// A waiting FETCH_KEY only signals that the key has changed. The records always come from READ_KEY_STREAM, which
// checks the permission, the stream's id and the continuity of its records each time.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { FETCH_KEY } from '../../wire/operations/keys.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { KeyOutcome, READ_KEY_STREAM, ReadFrom, type ReadRequest, type ReadResponse } from './operations.ts';

export interface ReaderOptions {
  readonly logs: Pick<Logs, 'invoke' | 'draining'>;
  readonly log: string;
  readonly key: Buffer;
  /** Whether reading renews the stream's TTL. */
  readonly renews: boolean;
  monotonicMs(): number;
}

export type StreamPosition = Pick<ReadRequest, 'from' | 'id' | 'offset'>;

export const STREAM_START: StreamPosition = { from: ReadFrom.START, id: 0, offset: 0 };
export const STREAM_END: StreamPosition = { from: ReadFrom.END, id: 0, offset: 0 };

/** Methods reject with ProtocolError. The reader must not be used after an outcome other than OK. */
export class StreamReader {
  readonly #options: ReaderOptions;
  /** The previous response, without its batches, so that a waiting reader holds no records. */
  #last: ReadResponse | null = null;
  /** The highest committed end of the log that this reader has seen. */
  #logEnd = NONE;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /** Performs the first read, which is linearizable and does not wait. */
  open(position: StreamPosition): Promise<ReadResponse> {
    return this.#read(position);
  }

  /** Reads from `offset`. At the end of an open stream, it waits up to `waitMs` for data or for the close. */
  async next(offset: number, waitMs: number): Promise<ReadResponse> {
    const { logs, monotonicMs } = this.#options;
    const untilMs = monotonicMs() + waitMs;
    const position = { from: ReadFrom.OFFSET, id: this.#last!.stream!.id, offset };
    for (;;) {
      if (waitMs > 0 && this.#isAtOpenEnd(offset)) await this.#waitForChange(untilMs - monotonicMs());
      const response = await this.#read(position);
      if (!this.#isAtOpenEnd(offset) || logs.draining || monotonicMs() >= untilMs) return response;
    }
  }

  #isAtOpenEnd(offset: number): boolean {
    const { outcome, stream } = this.#last!;
    return outcome === KeyOutcome.OK && stream!.end === offset && !stream!.closed;
  }

  async #read(position: StreamPosition): Promise<ReadResponse> {
    const { logs, log, key, renews } = this.#options;
    for (let { from, id, offset } = position; ; ) {
      const last = this.#last;
      const searchFrom = last?.nextOffset === offset ? last.searchedTo : 0;
      const request = {
        log,
        logUid: last?.logUid,
        key,
        from,
        id,
        offset,
        searchFrom,
        after: this.#logEnd,
        renews,
      };
      const response = await logs.invoke(READ_KEY_STREAM, request);
      this.#last = { ...response, logUid: last?.logUid ?? Buffer.from(response.logUid), batches: [] };
      this.#logEnd = response.logEnd;
      const { outcome, batches, stream } = response;
      if (outcome !== KeyOutcome.OK || batches.length > 0 || response.offset === stream!.end) return response;
      // The page had only markers.
      from = ReadFrom.OFFSET;
      id = stream!.id;
      offset = response.offset;
    }
  }

  async #waitForChange(waitMs: number): Promise<void> {
    const { logs, log, key } = this.#options;
    const { logUid, recheckMs } = this.#last!;
    const maxWaitMs = Math.max(1, Math.ceil(recheckMs === NONE ? waitMs : Math.min(waitMs, recheckMs)));
    const from = this.#logEnd;
    const request = { log, logUid, key, flags: 0, from, after: from, maxRecords: 1, maxBytes: 0, maxWaitMs };
    try {
      this.#logEnd = Math.max(from, (await logs.invoke(FETCH_KEY, request)).committedEnd);
    } catch (error) {
      // The next read finds out whether a trim has affected this stream, or uses another replica.
      if (!hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE) && !hasCode(error, ErrorCode.NOT_LEADER))
        throw error;
      this.#logEnd = NONE;
    }
  }
}
