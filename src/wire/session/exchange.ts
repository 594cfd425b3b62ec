// A client without a connection: an HTTP request, or the client of another node, as a session of the service. What they ask
// for are ops of the protocol that take the way of every client, so rights, duplicates, durability and back-pressure are the
// same.
//
// Invariant: each call is settled once, unless the exchange was ended; then its answers are dropped.
import { Reader, Writer } from '../bytes.ts';
import type { ErrorOptions } from '../errors.ts';
import { ErrorCode, ProtocolError } from '../errors.ts';
import { FRAME_SIZE_MAX } from '../limits.ts';
import type { Operation } from '../operation.ts';
import type { Op } from '../ops.ts';
import type { Identity, Service, Session } from './ports.ts';

/** An OK answer: the payload's fields, and batches that came with them, uncopied. */
export interface Answer {
  readonly payload: Reader;
  readonly data: readonly Buffer[];
  /** The pages of a list before the last one. */
  readonly earlier: readonly Reader[];
}

interface Call {
  resolve(result: unknown): void;
  reject(error: ProtocolError): void;
  earlier: readonly Reader[];
}

const NO_DATA: readonly Buffer[] = [];
const NO_PAGES: readonly Reader[] = [];

export class Exchange implements Session {
  attachment: unknown = undefined;
  readonly identity: Identity;
  readonly isForwarded: boolean;
  readonly peerMaxFrame = FRAME_SIZE_MAX;
  /** What waits is answered with what there is, because the node stops. */
  draining = false;
  dead = false;
  /** An answer is taken before the next request is made, so nothing is ever queued here. */
  readonly outputBytes = 0;
  readonly wantsData = true;
  readonly #service: Service;
  readonly #calls = new Map<number, Call>();
  readonly #missingFeatures: number;
  #lastId = 0;

  constructor(service: Service, identity: Identity, isForwarded = false, missingFeatures = 0) {
    this.#missingFeatures = missingFeatures;
    this.#service = service;
    this.identity = identity;
    this.isForwarded = isForwarded;
  }

  lacksFeature(feature: number): boolean {
    return (feature & this.#missingFeatures) !== 0;
  }

  /** Makes a request whose payload `write` appends. Rejects with the ProtocolError that was answered. */
  ask(op: Op, write: (w: Writer) => void): Promise<Answer> {
    return this.call((id) => {
      const w = new Writer();
      write(w);
      this.#service.request(this, op, id, new Reader(w.buffer, 0, w.length));
    });
  }

  /** Sends a declared op and decodes its response. Rejects with ProtocolError, and with CANCELED after `end`. */
  async invoke<Fields, Response>(
    { op, request, response }: Operation<Fields, Response>,
    fields: NoInfer<Fields>,
  ): Promise<Response> {
    if (this.dead) throw new ProtocolError(ErrorCode.CANCELED);
    const { payload } = await this.ask(op, (w) => request.write(w, fields));
    return response.read(payload);
  }

  /** Like `invoke`, for an op whose response is followed by batches. They are not copied. */
  async invokeWithBatches<Fields, Response>(
    { op, request, response }: Operation<Fields, Response>,
    fields: NoInfer<Fields>,
  ): Promise<[Response, readonly Buffer[]]> {
    if (this.dead) throw new ProtocolError(ErrorCode.CANCELED);
    const { payload, data } = await this.ask(op, (w) => request.write(w, fields));
    return [response.read(payload), data];
  }

  /** Opens a call, which `begin` hands to the service. It ends with an answer, an error or `settle`. */
  protected call<T>(begin: (id: number) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId;
      this.#calls.set(id, { resolve: resolve as Call['resolve'], reject, earlier: NO_PAGES });
      try {
        begin(id);
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        this.#take(id)?.reject(error);
      }
    });
  }

  protected settle(id: number, result: unknown): void {
    this.#take(id)?.resolve(result);
  }

  /** Rejects the open calls with CANCELED. */
  protected cancelAll(): void {
    if (this.#calls.size === 0) return;
    for (const id of this.#calls.keys()) this.#take(id)!.reject(new ProtocolError(ErrorCode.CANCELED));
  }

  /** The node stops: waiting reads are answered with what there is. */
  goAway(): void {
    if (this.draining) return;
    this.draining = true;
    this.#service.goingAway(this);
  }

  /** Ends it: what waits is dropped. Call once, when the HTTP request is answered or its client is gone. */
  end(): void {
    this.dead = true;
    if (this.#calls.size > 0) this.#calls.clear();
    this.#service.closed(this);
  }

  // Answers, from the service

  produceAck(..._: Parameters<Session['produceAck']>): void {
    // HTTP appends with an op of its own.
  }

  reply(id: number, op: Op, write: ((w: Writer) => void) | null, more = false): void {
    this.replyWithData(id, op, write ?? ((w) => w.u16(0)), NO_DATA, more);
  }

  replyWithData(id: number, _op: Op, head: (w: Writer) => void, data: readonly Buffer[], more = false): boolean {
    const call = this.#calls.get(id);
    if (call === undefined) return true;
    const w = new Writer();
    head(w);
    const payload = new Reader(w.buffer, 0, w.length);
    if (more) call.earlier = [...call.earlier, payload];
    else this.settle(id, { payload, data, earlier: call.earlier } satisfies Answer);
    return true;
  }

  error(id: number, _op: Op, code: ErrorCode, options: ErrorOptions = {}): void {
    this.#take(id)?.reject(new ProtocolError(code, options));
  }

  #take(id: number): Call | undefined {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    return call;
  }

  isOpen(id: number): boolean {
    return this.#calls.has(id);
  }

  toWaiting(): boolean {
    return true;
  }

  postponed(): void {
    // Nothing is read from a connection here, so there is nothing to hold back.
  }
}
