// Follows one stream under a key on behalf of a client, through the typed service.
//
// The records always come from READ_KEY_STREAM, which checks the permission, the stream's id and the continuity of
// its records each time. On a node without a replica, a waiting FETCH_KEY signals when to read again.
import { isDroppedByReplica, READ_TRIES_MAX } from '../../serve/caller.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { FETCH_KEY } from '../../wire/operations/keys.ts';
import type { Logs } from '../../wire/session/logs.ts';
import {
  KeyOutcome,
  READ_KEY_STREAM,
  ReadFrom,
  type ReadHead,
  type ReadRequest,
  type ReadResponse,
} from './operations.ts';

interface ReaderOptions {
  readonly logs: Pick<Logs, 'invoke' | 'invokeWithBatches' | 'draining'>;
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
  #last: ReadHead | null = null;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /** Performs the first read, which is linearizable and does not wait. */
  open(position: StreamPosition): Promise<ReadResponse> {
    return this.#read(position, 0);
  }

  /** Reads from `offset`. At the end of an open stream, it waits up to `waitMs` for data or for the close. */
  async next(offset: number, waitMs: number): Promise<ReadResponse> {
    const { logs, monotonicMs } = this.#options;
    const untilMs = monotonicMs() + waitMs;
    const position = { from: ReadFrom.OFFSET, id: this.#last!.stream!.id, offset };
    for (;;) {
      const { recheckMs, isForwarded } = this.#last!;
      const leftMs = this.#isAtOpenEnd(offset) ? Math.max(0, Math.ceil(untilMs - monotonicMs())) : 0;
      const stepMs = recheckMs === NONE ? leftMs : Math.min(leftMs, recheckMs);
      if (isForwarded && stepMs > 0) await this.#waitForKey(stepMs);
      const response = await this.#read(position, isForwarded ? 0 : stepMs);
      if (!this.#isAtOpenEnd(offset) || logs.draining || monotonicMs() >= untilMs) return response;
    }
  }

  #isAtOpenEnd(offset: number): boolean {
    const { outcome, stream } = this.#last!;
    return outcome === KeyOutcome.OK && stream!.end === offset && !stream!.closed;
  }

  async #read({ from, id, offset }: StreamPosition, waitMs: number, tries = 1): Promise<ReadResponse> {
    const { logs, log, key, renews } = this.#options;
    const searchFrom = this.#last?.nextOffset === offset ? this.#last.searchedTo : 0;
    const request = {
      log,
      logUid: this.#last?.logUid,
      key,
      from,
      id,
      offset,
      searchFrom,
      after: this.#last?.logEnd ?? NONE,
      renews,
      waitMs,
    };
    let head: ReadHead;
    let batches: readonly Buffer[];
    try {
      [head, batches] = await logs.invokeWithBatches(READ_KEY_STREAM, request);
    } catch (error) {
      if (!isDroppedByReplica(error) || tries === READ_TRIES_MAX) throw error;
      return this.#read({ from, id, offset }, 0, tries + 1);
    }
    this.#last = head;
    const { outcome, stream, nextOffset } = head;
    const hasOnlyMarkers =
      outcome === KeyOutcome.OK && nextOffset === head.offset && nextOffset < stream!.end;
    if (hasOnlyMarkers) return this.#read({ from: ReadFrom.OFFSET, id: stream!.id, offset: nextOffset }, 0);
    return { batches: nextOffset > head.offset ? batches : [], ...head };
  }

  async #waitForKey(maxWaitMs: number): Promise<void> {
    const { logs, log, key } = this.#options;
    const { logUid, logEnd: from } = this.#last!;
    try {
      await logs.invoke(FETCH_KEY, {
        log,
        logUid,
        key,
        flags: 0,
        from,
        maxRecords: 1,
        maxBytes: 0,
        maxWaitMs,
      });
    } catch (error) {
      // The next read finds out whether a trim has affected this stream.
      if (!hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE) && !isDroppedByReplica(error)) throw error;
    }
  }
}
