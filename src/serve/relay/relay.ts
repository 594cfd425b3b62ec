// One SUBSCRIBE to a log of which this node has no replica. It is served by one FETCH after the other, which are passed
// on like those of any client (forward.ts), so it outlives the node that it reads from.
//
// Invariant: at most one FETCH is under way, and one is made only while there is credit and the connection takes output.
import { termBeforeIn } from '../../wire/batch.ts';
import { ErrorCode, optionsOf } from '../../wire/errors.ts';
import type { ErrorOptions, ProtocolError } from '../../wire/errors.ts';
import type { Writer } from '../../wire/bytes.ts';
import { CREDIT_MAX } from '../../wire/limits.ts';
import type { FetchRequest, FetchResponse, SubscribeRequest } from '../../wire/messages.ts';
import { From, Op } from '../../wire/ops.ts';
import type { Service } from '../../wire/session/ports.ts';
import { Errand } from '../client.ts';
import type { Client, Subscribed } from '../client.ts';
import { endOf, fetchBy, POLL_MS } from './far-fetch.ts';
import { termFor, READ_OVERHEAD_SIZE, writeDeliverHead, writeReadHead } from '../reads/fetch.ts';
import { DELIVER_BYTES_MAX, SUBSCRIBE_AFTER_MS } from '../reads/subscription.ts';

export class Relay implements Subscribed {
  readonly #client: Client;
  readonly #id: number;
  readonly #exchange: Errand;
  /** Where the next FETCH begins. */
  #start: SubscribeRequest;
  /** Credit that is left, in batch bytes; below 0 when overdrawn. */
  #balance = 0;
  /** Of the next frame. */
  #op: Op = Op.SUBSCRIBE;
  #isAsking = false;

  constructor(service: Service, client: Client, id: number, request: SubscribeRequest) {
    this.#client = client;
    this.#id = id;
    this.#start = request;
    this.#exchange = new Errand(service, client.session.identity);
  }

  begin(): void {
    this.#client.subscriptions.set(this.#id, this);
    if (this.#client.session.draining) return this.fail(ErrorCode.SHUTTING_DOWN);
    this.addCredit(this.#start.creditBytes);
  }

  addCredit(bytes: number): void {
    this.#balance += bytes;
    if (this.#balance > CREDIT_MAX) return this.fail(ErrorCode.FLOW_CONTROL);
    this.pump();
  }

  pump(): void {
    const isStarted = this.#op === Op.DELIVER;
    if (this.#exchange.dead || this.#isAsking || (isStarted && this.#balance <= 0)) return;
    if (!this.#client.mayRead) return this.#client.lag(this);
    this.#isAsking = true;
    const maxBytes = Math.min(Math.max(1, this.#balance), DELIVER_BYTES_MAX, this.#client.session.peerMaxFrame - READ_OVERHEAD_SIZE);
    const request = { ...this.#start, flags: 0, minBytes: 1, maxBytes, maxWaitMs: isStarted ? POLL_MS : 0 };
    this.#fetch(request).then((found) => this.#take(found), (error: ProtocolError) => this.fail(error.status as ErrorCode, optionsOf(error)));
  }

  async #fetch(request: FetchRequest): Promise<FetchResponse> {
    const { after = 0 } = request;
    if (after > 0) {
      // This one ends as soon as `after` is reached. If it is not, or anything else is wrong, the next one says so.
      const last = { ...request, from: From.OFFSET, value: after - 1, positionName: '', maxBytes: 1, maxWaitMs: SUBSCRIBE_AFTER_MS };
      await fetchBy(this.#exchange, Op.FETCH, { ...last, prevTerm: undefined }).catch(() => {});
    }
    return fetchBy(this.#exchange, Op.FETCH, request);
  }

  #take(found: FetchResponse): void {
    const { startOffset, logStart, committedEnd, logUid, prevTerm, batches } = found;
    if (this.#exchange.dead) return;
    const { session } = this.#client;
    const writeHead = (w: Writer): void =>
      writeReadHead(w, startOffset, logStart, committedEnd, logUid ?? null, termFor(this.#client, prevTerm));
    if (this.#op === Op.SUBSCRIBE) session.reply(this.#id, this.#op, writeHead, true);
    this.#op = Op.DELIVER;
    let value = startOffset;
    if (batches.length > 0 && this.#balance > 0) {
      value = endOf(found);
      this.#balance -= batches.length;
      const fits = session.replyWithData(this.#id, this.#op, (w) => writeDeliverHead(w, committedEnd), [batches], true);
      if (!fits) return this.drop();
    }
    // The client stays connected while the other node restarts, so only this term reveals a rollback there.
    const term = termBeforeIn([batches], value) ?? (prevTerm || this.#start.prevTerm);
    const uid = this.#start.logUid ?? Buffer.from(logUid!);
    const start = { from: From.OFFSET, value, positionName: '', after: undefined, prevTerm: term, logUid: uid };
    this.#start = { ...this.#start, ...start };
    this.#isAsking = false;
    this.pump();
  }

  fail(code: ErrorCode, options: ErrorOptions = {}): void {
    if (this.#exchange.dead) return;
    this.drop();
    this.#client.fail(this.#id, this.#op, code, options);
  }

  drop(): void {
    this.#exchange.end();
    this.#client.subscriptions.delete(this.#id);
  }
}
