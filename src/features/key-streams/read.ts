// One READ_KEY_STREAM on any replica. It starts like a FETCH (serve/reads/starting-read.ts), and may then wait until its
// key changes. The response may have no records even so.
//
// Invariants: the state and the records of a response belong to one committed prefix of the log. An expiry is
// reported only after the leader has stored it, or a cutoff that implies it.
import { hasKeyIndex } from '../../replica/modules/key-index.ts';
import type { SyncGate } from '../../segment/gates.ts';
import type { Client, Fetching } from '../../serve/client.ts';
import { CONFIRM_MS } from '../../serve/reads/fetch.ts';
import { StartingRead } from '../../serve/reads/starting-read.ts';
import type { Writer } from '../../wire/bytes.ts';
import { ErrorCode, optionsOf, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { FetchRequest } from '../../wire/messages.ts';
import { From, Op } from '../../wire/ops.ts';
import { noKeyIndex } from '../key-index/errors.ts';
import type { Found } from './cache.ts';
import { isExpired, isRenewalDue, recheckMs } from './expiry.ts';
import { KeyOutcome, READ_KEY_STREAM, ReadFrom, type ReadHead, type ReadRequest } from './operations.ts';
import { emptyPage, type Page, readPage } from './page.ts';
import type { SharedWork } from './shared-work.ts';
import { type FormerExpiry, type Head, type StreamState, streamOf } from './state.ts';
import type { StreamLog } from './stream-log.ts';

export interface ReadPorts {
  /** Limits the pages that are being collected, because no budget counts them until they are complete. */
  readonly pageGate: SyncGate;
  readonly heads: SharedWork<Found<Head>>;
  readonly pages: SharedWork<Page>;
  /** Asks the leader to store the stream's expiry. Resolves with false if the leader still has the stream. */
  expire(log: StreamLog, key: Buffer, id: number): Promise<boolean>;
  /** Asks the leader to renew the stream's TTL, without waiting for the result. */
  renew(log: StreamLog, key: Buffer, id: number): void;
}

export class StreamRead extends StartingRead implements Fetching {
  protected readonly op: Op = Op.READ_KEY_STREAM;
  deadlineMs: number;
  readonly #log: StreamLog;
  readonly #request: ReadRequest;
  readonly #ports: ReadPorts;
  readonly #name: string;
  #logEnd = 0;
  #mayWait: boolean;
  #unwatch: (() => void) | null = null;

  constructor(client: Client, id: number, log: StreamLog, request: ReadRequest, ports: ReadPorts) {
    super(client, log.replica, id, asFetch(request), request.after === NONE);
    this.deadlineMs = log.replica.context.clock.monotonicMs() + CONFIRM_MS;
    this.#log = log;
    this.#request = request;
    this.#ports = ports;
    this.#name = log.nameOf(request.key);
    this.#mayWait = request.waitMs > 0 && !client.session.isForwarded;
  }

  override get waiting(): boolean {
    return this.#unwatch !== null || super.waiting;
  }

  protected writeRequest(w: Writer): void {
    READ_KEY_STREAM.request.write(w, this.#request);
  }

  protected serve(): void {
    if (this.#mayWait && this.#waitForChange()) return;
    this.reading = true;
    this.offset = this.replica.logStart;
    this.#logEnd = this.replica.committedEnd;
    void this.#run();
  }

  /** Returns false if the read must be served now. */
  #waitForChange(): boolean {
    const { client, replica } = this;
    const { key, after, waitMs } = this.#request;
    this.#mayWait = false;
    if (this.final || client.session.draining || !hasKeyIndex(replica.state.modules)) return false;
    this.#unwatch = this.#log.watch(key, after, this);
    if (this.#unwatch === null) return false;
    // The start is determined again after the wait, because the log may be trimmed meanwhile.
    this.offset = NONE;
    this.ticket = 0;
    this.deadlineMs = replica.context.clock.monotonicMs() + waitMs;
    client.deadlines.add(this);
    if (replica.group.isCutOff) this.fail(ErrorCode.NO_LEADER);
    return true;
  }

  protected override stopWaiting(): void {
    super.stopWaiting();
    if (this.#unwatch === null) return;
    this.#unwatch();
    this.#unwatch = null;
    this.client.deadlines.remove(this);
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
    const { key } = this.#request;
    const { clock } = this.replica.context;
    let found = log.cached(this.#name);
    while (!log.isCurrent(key, found, this.#logEnd)) {
      const { logStart } = this.replica;
      const name = `${logStart} ${this.#logEnd} ${this.#name}`;
      found = await this.#ports.heads.run(name, () => log.findHead(key, found, this.#logEnd));
      if (logStart === this.replica.logStart) break;
      // A trim may have removed all records below the previous end, although the stream has newer ones.
      this.#logEnd = this.replica.committedEnd;
    }
    const stored = streamOf(found.value);
    if (stored === null) return found.value;
    if (stored.formerExpiry !== undefined && (await this.#hadExpired(stored.id, stored.formerExpiry)))
      return null;
    const stream = log.cutoffs.withKeptExpiry(stored, this.replica.state.modules);
    if (isExpired(stream, clock) && (await this.#ports.expire(log, key, stream.id))) return null;
    if (this.#renews && isRenewalDue(stream, clock)) this.#ports.renew(log, key, stream.id);
    return stream;
  }

  async #hadExpired(id: number, expiry: FormerExpiry): Promise<boolean> {
    const { cutoffs } = this.#log;
    const { modules } = this.replica.state;
    await cutoffs.load(expiry, modules);
    // Until this replica has applied the cutoff, only the leader knows it.
    return cutoffs.hadExpired(expiry, modules) ?? this.#ports.expire(this.#log, this.#request.key, id);
  }

  #readPage({ id, start, end }: StreamState): Page | Promise<Page> {
    const request = this.#request;
    if (request.from === ReadFrom.OFFSET && request.id !== id) return emptyPage(KeyOutcome.REPLACED, start);
    const offset = request.from === ReadFrom.START ? start : request.offset;
    if (request.from === ReadFrom.END || offset === end) return emptyPage(KeyOutcome.OK, end);
    if (offset < start || offset > end) return emptyPage(KeyOutcome.BAD_OFFSET, start);
    return this.#ports.pages.run(`${offset} ${end} ${this.#name}`, () => this.#searchPage(offset, end));
  }

  #searchPage(offset: number, end: number): Promise<Page> {
    const { key, searchFrom: hint } = this.#request;
    const { pageGate } = this.#ports;
    return this.#log.search(key, end, async (search) => {
      await pageGate.enter();
      try {
        const searchFrom = Math.max(offset, hint, this.replica.logStart);
        return await readPage(search, this.replica.uid, { offset, searchFrom, end });
      } finally {
        pageGate.leave();
      }
    });
  }

  #respond(stream: StreamState | null, page: Page): void {
    const { replica } = this;
    if (this.done || !this.#checkPermission() || !this.checkSources()) return;
    this.drop();
    const { session } = this.client;
    const { outcome, offset, nextOffset, batches } = page;
    if (batches.length > 0) replica.countRead(batches.reduce((sum, batch) => sum + batch.length, 0));
    const response: ReadHead = {
      outcome,
      stream,
      offset,
      nextOffset,
      searchedTo:
        nextOffset === stream?.end ? this.#logEnd : Math.max(page.searchedTo, this.#request.searchFrom),
      logUid: replica.uid,
      logEnd: this.#logEnd,
      isConfirmed: this.ticket === 0 ? !replica.isUnconfirmed : replica.group.isInTouch,
      recheckMs: stream === null ? NONE : recheckMs(stream, replica.context.clock, this.#renews),
      isForwarded: session.isForwarded,
    };
    session.replyWithData(
      this.id,
      this.op,
      (w) => READ_KEY_STREAM.response.write(w, response),
      batches,
      false,
    );
  }

  /** A renewal appends a record, which the permission `read` does not allow. */
  get #renews(): boolean {
    const { policy, session } = this.client;
    const { log, renews } = this.#request;
    const allows = (action: 'consume' | 'produce'): boolean => policy.allows(session.identity, action, log);
    return renews && (allows('consume') || allows('produce'));
  }

  /** Fails the read and returns false if the client has lost its permission during a wait. */
  #checkPermission(): boolean {
    const { policy, session } = this.client;
    const { log } = this.#request;
    if (policy.allows(session.identity, 'read', log)) return true;
    const message = `"${session.identity.name}" has lost its permission to read ${log}`;
    this.fail(ErrorCode.FORBIDDEN, { field: 'log', message });
    return false;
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
