// A FETCH of a log without a replica here. It waits on this node, so that it counts, is canceled and is answered
// at GOAWAY like any other. The other node is asked what there is now, and again when the log has grown or the wait is over.
//
// Invariant: all that wait at the same end of a log cost the other node one open question. Those are few, and PRODUCEs need them.
import { baseOffset, batchCount, batchSize } from '../../wire/batch.ts';
import { Reader, unpooled } from '../../wire/bytes.ts';
import { ErrorCode, optionsOf } from '../../wire/errors.ts';
import type { ErrorOptions, ProtocolError } from '../../wire/errors.ts';
import { TIMEOUT_MS_MAX } from '../../wire/limits.ts';
import { fetchRequest, fetchResponse } from '../../wire/messages.ts';
import type { FetchRequest, FetchResponse } from '../../wire/messages.ts';
import { From, Op } from '../../wire/ops.ts';
import { fetchStreamResponse } from '../../wire/streams/stream.ts';
import { Errand } from '../client.ts';
import type { Client, Fetching } from '../client.ts';
import type { NodeService } from '../service.ts';
import { NOT_QUEUED } from '../tasks.ts';
import type { Waiting } from '../tasks.ts';
import { termFor } from '../reads/fetch.ts';

/** How long the other node waits for records, also when nobody wants them any more. */
export const POLL_MS = 5_000;
const SMALL_SIZE = 32 * 1024;

type Found = FetchResponse & { readonly closed?: number };

/**
 * The requests of the FETCHes that one append has woken. Equal FETCHes of one identity share a request, so the
 * records cross the network once. A later FETCH must not join them, because it could miss a later append.
 */
type SharedRequests = Map<string, Promise<Found>>;

const layoutOf = (op: Op) => (op === Op.FETCH ? fetchResponse : fetchStreamResponse);

/** `op` is FETCH or FETCH_STREAM. Rejects with ProtocolError. */
export async function fetchBy(errand: Errand, op: Op, request: FetchRequest): Promise<Found> {
  const { payload, data } = await errand.ask(op, (w) => fetchRequest.write(w, request));
  return layoutOf(op).read(new Reader(Buffer.concat([payload.rest(), ...data])));
}

/** The offset that follows what was found. */
export function endOf({ startOffset, batches }: Found): number {
  let end = startOffset;
  for (let at = 0; at < batches.length; at += batchSize(batches, at)) end = baseOffset(batches, at) + batchCount(batches, at);
  return end;
}

/** Waits at another node for a log to grow. */
export class Watch extends Errand {
  readonly fetches = new Set<FarFetch>();

  /** Resolves when something has happened at this end of the log, or nobody waits any more. */
  async run(op: Op, { log, logUid }: FetchRequest, value: number): Promise<void> {
    const request = { log, logUid, from: From.OFFSET, value, flags: 0, positionName: '', minBytes: 1, maxBytes: 1, maxWaitMs: POLL_MS };
    while (this.fetches.size > 0) {
      // Each FETCH finds out by itself what an error means for it.
      const found = await fetchBy(this, op, request).catch(() => null);
      if (found?.committedEnd !== value || found.closed === 1) break;
    }
    this.end();
  }
}

export class FarFetch implements Fetching, Waiting {
  readonly deadlineMs: number;
  bucket = NOT_QUEUED;
  readonly #service: NodeService;
  readonly #client: Client;
  readonly #op: Op;
  readonly #id: number;
  readonly #hasUid: boolean;
  /** Once it has waited, it names the log_uid, and the offset that `next` meant. */
  #request: FetchRequest;
  #uid: Buffer;
  #watch: Watch | null = null;
  #isFinal = false;

  constructor(service: NodeService, client: Client, op: Op, id: number, uid: string, request: FetchRequest) {
    this.deadlineMs = service.clockMs + Math.min(request.maxWaitMs, TIMEOUT_MS_MAX);
    this.#service = service;
    this.#client = client;
    this.#op = op;
    this.#id = id;
    this.#hasUid = request.logUid !== undefined;
    this.#request = { ...request, maxWaitMs: 0 };
    this.#uid = unpooled(Buffer.from(uid, 'hex'));
  }

  begin(): void {
    this.#client.fetches.set(this.#id, this);
    // From `next` it is certain to wait.
    if (this.#request.from === From.NEXT && this.#mayWait) this.#countWait();
    this.advance();
  }

  #countWait(): void {
    const { session, waitsMax } = this.#client;
    if (!session.toWaiting(this.#id, 'fetch')) this.fail(ErrorCode.TOO_MANY_INFLIGHT, { limit: waitsMax });
  }

  get waiting(): boolean {
    return this.#watch !== null;
  }

  get #isDone(): boolean {
    return this.#client.fetches.get(this.#id) !== this;
  }

  get #mayWait(): boolean {
    return !this.#isFinal && !this.#client.session.draining && this.#service.clockMs < this.deadlineMs;
  }

  /** They take turns like reads from disk, 8 large ones or 128 small ones at once: their answers share a connection with acks. */
  advance(shared?: SharedRequests): void {
    this.#stopWaiting();
    if (this.#isDone) return;
    if (this.#client.mayRead) this.#client.whileBusy(this.#ask(shared), () => {}, this.#request.maxBytes > SMALL_SIZE ? 1 / 4 : 1 / 64);
    else this.#client.postpone(this);
  }

  #ask(shared?: SharedRequests): Promise<void> {
    const key = shared === undefined ? '' : JSON.stringify([this.#client.session.identity, this.#request]);
    const fetching = shared?.get(key) ?? this.#fetch();
    shared?.set(key, fetching);
    return fetching.then((found) => this.#take(found), (error: ProtocolError) => this.#refused(error));
  }

  #fetch(): Promise<Found> {
    const errand = new Errand(this.#service, this.#client.session.identity);
    return fetchBy(errand, this.#op, this.#request).finally(() => errand.end());
  }

  #take(found: Found): void {
    if (this.#isDone) return;
    const { batches, closed = 0, committedEnd, startOffset, logUid = this.#uid } = found;
    const { from, minBytes, maxBytes } = this.#request;
    this.#uid = unpooled(logUid);
    if (from === From.NEXT) this.#request = { ...this.#request, from: From.OFFSET, value: startOffset };
    // The other node may restart and roll back while this FETCH waits.
    if (this.#request.from === From.OFFSET && found.prevTerm)
      this.#request = { ...this.#request, prevTerm: found.prevTerm };
    const isShort = batches.length === 0 || (batches.length < Math.min(minBytes, maxBytes) && endOf(found) >= committedEnd);
    if (isShort && closed === 0 && this.#mayWait) return this.#wait(committedEnd);
    this.drop();
    const head = { ...found, closed, logUid: this.#hasUid ? undefined : logUid, batches: Buffer.alloc(0) };
    head.prevTerm = termFor(this.#client, head.prevTerm);
    this.#client.session.replyWithData(this.#id, this.#op, (w) => layoutOf(this.#op).write(w, head), [batches], false);
  }

  #refused(error: ProtocolError): void {
    if (this.#isDone) return;
    if (error.status === ErrorCode.BEHIND && this.#mayWait) return this.#wait(error.detail.range!.committedEnd);
    // The log that it has waited for was deleted, and another one has the name.
    if (error.status === ErrorCode.LOG_CHANGED && error.detail.logUid !== undefined && !this.#hasUid) return this.fail(ErrorCode.LOG_NOT_FOUND);
    this.fail(error.status as ErrorCode, optionsOf(error));
  }

  #wait(end: number): void {
    this.#countWait();
    if (this.#isDone) return;
    this.#client.deadlines.add(this);
    this.#request = { ...this.#request, logUid: this.#uid };
    const { watches } = this.#service.forwarder;
    const key = `${this.#op} ${this.#uid.toString('hex')} ${end}`;
    const watch = (this.#watch = watches.get(key) ?? new Watch(this.#service, this.#client.session.identity));
    watch.fetches.add(this);
    if (watches.has(key)) return;
    watches.set(key, watch);
    void watch.run(this.#op, this.#request, end).then(() => {
      watches.delete(key);
      const shared: SharedRequests = new Map();
      for (const fetch of watch.fetches) fetch.advance(shared);
    });
  }

  #stopWaiting(): void {
    this.#watch?.fetches.delete(this);
    this.#watch = null;
    this.#client.deadlines.remove(this);
  }

  hurry(): void {
    this.#isFinal = true;
  }

  expire(): void {
    this.hurry();
    this.advance();
  }

  fail(code: ErrorCode, options: ErrorOptions = {}): void {
    this.drop();
    this.#client.fail(this.#id, this.#op, code, options);
  }

  drop(): void {
    this.#stopWaiting();
    this.#client.fetches.delete(this.#id);
  }
}
