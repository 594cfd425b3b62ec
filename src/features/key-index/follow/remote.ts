// A FETCH_KEY that waits on a node that cannot serve the log from a replica. The wait takes place on this node
// (remote-tail.ts), and the other node gets only requests that it responds to immediately.
//
// Invariant: the key has no record from the request's `from` up to `#cursor`.
import { Errand, type Fetching } from '../../../serve/client.ts';
import type { NodeService } from '../../../serve/service.ts';
import { NOT_QUEUED, type Waiting } from '../../../serve/tasks.ts';
import { ErrorCode, type ErrorOptions, optionsOf, ProtocolError } from '../../../wire/errors.ts';
import { FEATURE } from '../../../wire/features.ts';
import { FETCH_KEY_LINEARIZABLE, type FetchKeyResponse } from '../../../wire/keys.ts';
import { FETCH_KEY } from '../../../wire/operations/keys.ts';
import type { QueuedRead, RemoteQueue } from './remote-queue.ts';
import { RemoteTail, type TailWatcher } from './remote-tail.ts';
import type { KeyWait } from './wait.ts';

/** What the remote reads of one node share. */
export interface RemoteContext {
  /** By log uid. */
  readonly tails: Map<string, RemoteTail>;
  readonly queue: RemoteQueue;
}

export class RemoteFollow implements Fetching, QueuedRead, Waiting {
  bucket = NOT_QUEUED;
  waiting = false;
  readonly #service: NodeService;
  readonly #context: RemoteContext;
  readonly #wait: KeyWait;
  #cursor: number;
  #logUid: Buffer | undefined;
  /** It stays registered during a request, so that no record can slip between the response and the wait. */
  #watcher: TailWatcher | null = null;
  #isFinal = false;
  #isDone = false;

  constructor(service: NodeService, context: RemoteContext, wait: KeyWait) {
    this.#service = service;
    this.#context = context;
    this.#wait = wait;
    this.#cursor = wait.request.from;
    this.#logUid = wait.request.logUid;
  }

  get deadlineMs(): number {
    return this.#wait.deadlineMs;
  }

  advance(): void {
    const { client, request } = this.#wait;
    if (this.#isDone || !this.#wait.admit(this)) return;
    this.waiting = false;
    client.deadlines.remove(this);
    this.#context.queue.add(request.log, this);
  }

  hurry(): void {
    this.#isFinal = true;
  }

  expire(): void {
    this.hurry();
    this.advance();
  }

  fail(code: ErrorCode, options: ErrorOptions = {}): void {
    if (this.#isDone) return;
    this.drop();
    this.#wait.client.fail(this.#wait.id, FETCH_KEY.op, code, options);
  }

  drop(): void {
    const { client, id, request } = this.#wait;
    this.#isDone = true;
    this.waiting = false;
    this.#unwatch();
    this.#wait.end();
    this.#context.queue.remove(request.log, this);
    client.deadlines.remove(this);
    client.fetches.delete(id);
  }

  async send(): Promise<void> {
    if (this.#isDone) return;
    const { client, request } = this.#wait;
    if (!client.session.wantsData) return client.postpone(this);
    const watcher = this.#watcher;
    if (watcher !== null && watcher.from <= this.#cursor) {
      this.#cursor = Math.max(this.#cursor, Math.min(watcher.candidate, watcher.tail.offset));
    }
    const errand = new Errand(this.#service, client.session.identity);
    const fields = { ...request, flags: FETCH_KEY_LINEARIZABLE, from: this.#cursor, logUid: this.#logUid };
    try {
      const page = await errand.invoke(FETCH_KEY, fields);
      if (!this.#isDone) this.#finish(page);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const code = error.status as ErrorCode;
      const isUnavailable = code === ErrorCode.NO_LEADER || code === ErrorCode.TIMEOUT;
      this.fail(code, optionsOf(error));
      if (isUnavailable) this.#context.queue.failAll(request.log, code, optionsOf(error));
    } finally {
      errand.end();
    }
  }

  #finish(page: FetchKeyResponse): void {
    const { client, id, request, leftMs } = this.#wait;
    this.#logUid ??= page.logUid;
    this.#cursor = page.nextOffset;
    if (page.records.length > 0 || this.#isFinal || leftMs === 0 || this.#isOffsetBefore(page.logStart)) {
      const response = { ...page, logUid: request.logUid === undefined ? this.#logUid : undefined };
      if (client.session.lacksFeature?.(FEATURE.compaction)) response.firstIsCopy = undefined;
      this.drop();
      client.session.reply(id, FETCH_KEY.op, (w) => FETCH_KEY.response.write(w, response));
    } else {
      if (this.#watcher?.candidate !== Infinity) this.#watch(page.logStart);
      // If the tail was ahead of the response, another request must cover the records between them.
      this.waiting = this.#watcher!.from <= this.#cursor;
      if (this.waiting) client.deadlines.add(this);
      else this.advance();
    }
  }

  /** After a trim the client needs a newer offset, or it could not resume on another connection. */
  #isOffsetBefore(logStart: number): boolean {
    return Math.max(0, this.#wait.request.from) < logStart;
  }

  #watch(logStart: number): void {
    const { tails } = this.#context;
    const { log, key } = this.#wait.request;
    const uid = this.#logUid!.toString('hex');
    const tail = tails.get(uid) ?? new RemoteTail(this.#cursor, logStart);
    const from = Math.max(this.#cursor, tail.offset);
    this.#unwatch();
    this.#watcher = {
      tail,
      key: key.toString('latin1'),
      from,
      candidate: Infinity,
      wake: () => this.#wake(),
    };
    tail.add(this.#watcher);
    if (tails.has(uid)) return;
    tails.set(uid, tail);
    void tail.run(this.#service, log, this.#logUid!, () => tails.delete(uid));
  }

  #wake(): void {
    if (!this.waiting) return;
    const { candidate, tail } = this.#watcher!;
    if (candidate !== Infinity || this.#isOffsetBefore(tail.logStart)) this.advance();
  }

  #unwatch(): void {
    this.#watcher?.tail.remove(this.#watcher);
    this.#watcher = null;
  }
}
