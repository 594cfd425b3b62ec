// One READ_KEY_STREAM on any replica. It starts like a FETCH (serve/starting-read.ts), and never waits for records.
//
// Invariants: the state and the records of a response belong to one committed prefix of the log. An expiry is
// reported only after the leader has stored it.
import { hasKeyIndex } from '../../replica/modules/key-index.ts';
import type { SyncGate } from '../../segment/gates.ts';
import type { Client, Fetching } from '../../serve/client.ts';
import { CONFIRM_MS } from '../../serve/fetch.ts';
import { StartingRead } from '../../serve/starting-read.ts';
import type { Writer } from '../../wire/bytes.ts';
import { type ErrorCode, optionsOf, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { FetchRequest } from '../../wire/messages.ts';
import { From, Op } from '../../wire/ops.ts';
import { noKeyIndex } from '../key-index/errors.ts';
import { isExpired, isRenewalDue, recheckMs } from './expiry.ts';
import { KeyOutcome, READ_KEY_STREAM, ReadFrom, type ReadRequest, type ReadResponse } from './operations.ts';
import { emptyPage, type Page, readPage } from './page.ts';
import { type Head, type StreamState, streamOf } from './state.ts';
import type { StreamLog } from './stream-log.ts';

export interface ReadPorts {
  /** Limits the pages that are being collected, because no budget counts them until they are complete. */
  readonly pageGate: SyncGate;
  /** Asks the leader to store the stream's expiry. Resolves with false if the leader still has the stream. */
  expire(log: StreamLog, key: Buffer, id: number): Promise<boolean>;
  /** Asks the leader to renew the stream's TTL, without waiting for the result. */
  renew(log: StreamLog, key: Buffer, id: number): void;
}

export class StreamRead extends StartingRead implements Fetching {
  protected readonly op: Op = Op.READ_KEY_STREAM;
  readonly deadlineMs: number;
  readonly #log: StreamLog;
  readonly #request: ReadRequest;
  readonly #ports: ReadPorts;
  #logEnd = 0;

  constructor(client: Client, id: number, log: StreamLog, request: ReadRequest, ports: ReadPorts) {
    super(client, log.replica, id, asFetch(request), request.after === NONE);
    this.deadlineMs = log.replica.context.clock.monotonicMs() + CONFIRM_MS;
    this.#log = log;
    this.#request = request;
    this.#ports = ports;
  }

  hurry(): void {
    this.final = true;
  }

  drop(): void {
    this.stopWaiting();
    this.done = true;
    this.client.fetches.delete(this.id);
  }

  protected writeRequest(w: Writer): void {
    READ_KEY_STREAM.request.write(w, this.#request);
  }

  protected serve(): void {
    this.reading = true;
    this.offset = this.replica.logStart;
    this.#logEnd = this.replica.committedEnd;
    void this.#run();
  }

  async #run(): Promise<void> {
    const { replica } = this;
    replica.pin();
    try {
      if (!hasKeyIndex(replica.state.modules)) throw noKeyIndex(replica);
      const head = await this.#findHead();
      if (head === null) this.#respond(null, emptyPage(KeyOutcome.NOT_FOUND, 0));
      else if (head === 'plain') this.#respond(null, emptyPage(KeyOutcome.PLAIN_RECORD, 0));
      else this.#respond(head, await this.#readPage(head));
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.fail(error.status as ErrorCode, optionsOf(error));
    } finally {
      replica.unpin();
    }
  }

  async #findHead(): Promise<Head> {
    const log = this.#log;
    const { key, renews } = this.#request;
    const { clock } = this.replica.context;
    let found = log.cached(log.nameOf(key));
    while (!log.isCurrent(key, found, this.#logEnd)) {
      const { logStart } = this.replica;
      found = await log.findHead(key, found, this.#logEnd);
      if (logStart === this.replica.logStart) break;
      // A trim may have removed all records below the previous end, although the stream has newer ones.
      this.#logEnd = this.replica.committedEnd;
    }
    const stream = streamOf(found.value);
    if (stream === null) return found.value;
    if (isExpired(stream, clock) && (await this.#ports.expire(log, key, stream.id))) return null;
    if (renews && isRenewalDue(stream, clock)) this.#ports.renew(log, key, stream.id);
    return stream;
  }

  #readPage({ id, start, end }: StreamState): Page | Promise<Page> {
    const request = this.#request;
    if (request.from === ReadFrom.OFFSET && request.id !== id) return emptyPage(KeyOutcome.REPLACED, start);
    const offset = request.from === ReadFrom.START ? start : request.offset;
    if (request.from === ReadFrom.END || offset === end) return emptyPage(KeyOutcome.OK, end);
    if (offset < start || offset > end) return emptyPage(KeyOutcome.BAD_OFFSET, start);
    const { pageGate } = this.#ports;
    return this.#log.search(request.key, end, async (search) => {
      await pageGate.enter();
      try {
        if (this.done) return emptyPage(KeyOutcome.OK, offset);
        const searchFrom = Math.max(offset, request.searchFrom, this.replica.logStart);
        return await readPage(search, this.replica.uid, { offset, searchFrom, end });
      } finally {
        pageGate.leave();
      }
    });
  }

  #respond(stream: StreamState | null, page: Page): void {
    const { replica } = this;
    if (this.done || !this.checkSources()) return;
    this.drop();
    const { outcome, offset, nextOffset, batches } = page;
    if (batches.length > 0) replica.countRead(batches.reduce((sum, batch) => sum + batch.length, 0));
    const response: ReadResponse = {
      outcome,
      stream,
      offset,
      nextOffset,
      searchedTo: nextOffset === stream?.end ? this.#logEnd : page.searchedTo,
      logUid: replica.uid,
      logEnd: this.#logEnd,
      isConfirmed: this.ticket === 0 ? !replica.isUnconfirmed : replica.group.isInTouch,
      recheckMs: stream === null ? NONE : recheckMs(stream, replica.context.clock, this.#request.renews),
      batches,
    };
    this.client.session.reply(this.id, this.op, (w) => READ_KEY_STREAM.response.write(w, response));
  }
}

function asFetch({ log, logUid, after }: ReadRequest): FetchRequest {
  return {
    log,
    logUid,
    after: after === NONE ? undefined : after,
    from: From.NEXT,
    value: 0,
    positionName: '',
    flags: 0,
    minBytes: 0,
    maxBytes: 0,
    maxWaitMs: 0,
  };
}
