// Serves all paths under /v1/: routes each request, authenticates the client, limits the number of concurrent
// requests, and converts errors to responses. The user documentation is docs/guides/http.md.
//
// Invariant: a handler runs to completion even if its client disconnects, so that a multi-step change is not
// left half done. Only waits for records end early.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { withoutLink } from '../text/without-link.ts';
import { peerOf } from '../tls/connection.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { Identity } from '../wire/session/ports.ts';
import { SOURCE_HEADER } from '../wire/forwards/spooled.ts';
import { TRACE_HEADER, traceparentOf } from '../wire/trace.ts';
import { TransientSet } from '../wire/transient-set.ts';
import { answer, API_PATH, refuse, STREAM_PATH } from './answer.ts';
import { Budget, oldSpaceSize } from '../memory-gate/budget.ts';
import { Call, nameInPath } from './call.ts';
import type { ApiPorts, Methods, Shared } from './call.ts';
import { Encodings } from './encodings.ts';
import { refuseLoop } from './forwards/loop.ts';
import { SpoolWatch } from './forwards/spool-watch.ts';
import { HttpError, httpErrorOf, notNow, unauthorized } from './http-error.ts';
import { MemoryGate } from '../memory-gate/gate.ts';
import type { SqsFront } from './sqs/port.ts';

const INCOMING_SIZE_MAX = 32 * 1024 * 1024;
const OUTGOING_SIZE_MAX = 128 * 1024 * 1024;
/**
 * Heap reserved for each request in progress. A request uses 15 KiB, and the garbage collector needs
 * headroom.
 */
const REQUEST_HEAP_SIZE = 40 * 1024;
/**
 * The share of requests in progress that may be waiting reads. The rest is reserved so that readers cannot
 * starve appends.
 */
const WAITING_SHARE = 0.75;

export class Api {
  readonly spool: SpoolWatch;
  readonly #shared: Shared;
  readonly #calls = new TransientSet<Call>();
  readonly #callsMax = Math.floor(oldSpaceSize() / REQUEST_HEAP_SIZE);
  /** Loaded by the first request. */
  #routes: typeof import('./routes.ts') | null = null;
  #drained: (() => void) | null = null;
  #sqs: SqsFront | undefined;

  constructor(ports: ApiPorts) {
    this.spool = new SpoolWatch(ports.forwards?.configured ?? [], ports.logger);
    const outgoing = new Budget(4 * ports.maxBatch, OUTGOING_SIZE_MAX, ports.memoryBudget);
    this.#shared = {
      ports,
      spool: this.spool,
      incoming: new Budget(4 * ports.maxBatch, INCOMING_SIZE_MAX, ports.memoryBudget),
      gate: new MemoryGate(outgoing),
      encodings: new Encodings(outgoing),
      waiting: 0,
      waitingMax: Math.floor(this.#callsMax * WAITING_SHARE),
    };
  }

  /** The number of requests in progress. */
  get size(): number {
    return this.#calls.size;
  }

  tick(monotonicMs: number): void {
    this.#shared.gate.tick(monotonicMs);
  }

  /** Handles a request for a path under /v1/. Its transport, Host and Origin have already been checked. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url = '', method = '' } = request;
    const queryAt = url.indexOf('?');
    let call: Call | null = null;
    try {
      const path = queryAt < 0 ? url : url.slice(0, queryAt);
      this.#routes ??= await import('./routes.ts');
      const {
        methods,
        names,
        rest = '',
      } = this.#routes.ofLogs(path) ?? (await this.#routes.ofFeatures(path));
      const serve = methods[method];
      if (serve === undefined) return answerOtherMethod(response, method, methods);
      const identity = this.#admit(request, response);
      call = new Call(this.#shared, request, response, identity, queryAt < 0 ? '' : url.slice(queryAt + 1));
      this.#calls.add(call);
      for (const what in names) call.names[what] = nameInPath(what, names[what]!);
      call.rest = rest;
      if (SOURCE_HEADER in request.headers && call.log !== '') await refuseLoop(call);
      await serve(call);
    } catch (error) {
      const isRead = method === 'GET' || method === 'HEAD';
      const refusal = error instanceof ProtocolError ? httpErrorOf(error, isRead) : error;
      if (!(refusal instanceof HttpError)) throw error;
      this.spool.refused(url, refusal);
      refuse(request, response, refusal);
    } finally {
      if (call !== null) this.#end(call);
    }
  }

  /**
   * Handles an Amazon SQS request. `refusal` is the error, if any, from checking its transport, Host and
   * Origin.
   */
  async handleSqs(
    request: IncomingMessage,
    response: ServerResponse,
    refusal: HttpError | null,
  ): Promise<void> {
    this.#sqs ??= await this.#shared.ports.loadSqs?.();
    const front = this.#sqs;
    if (front === undefined) return refuse(request, response, new HttpError(404, 'SQS is not served here'));
    let call: Call | null = null;
    try {
      if (refusal !== null) throw refusal;
      front.prepare(request);
      call = new Call(this.#shared, request, response, this.#admit(request, response), '');
      this.#calls.add(call);
      await front.serve(call);
    } catch (error) {
      front.refuse(request, response, error);
    } finally {
      if (call !== null) this.#end(call);
    }
  }

  #admit(request: IncomingMessage, response: ServerResponse): Identity {
    const { ports } = this.#shared;
    const { identity, refusal } = ports.identify(request);
    if (ports.logger.level === 'debug') this.#logAtEnd(request, response, identity);
    if (refusal !== undefined) throw unauthorized(refusal.message, refusal.code);
    if (this.#drained !== null) throw notNow('the node is shutting down: try again', ErrorCode.SHUTTING_DOWN);
    if (this.#calls.size < this.#callsMax) return identity;
    response.setHeader('Connection', 'close');
    throw notNow(`${this.#callsMax} requests are in progress, which is the limit: try again`);
  }

  #end(call: Call): void {
    call.end();
    const { response } = call;
    // During shutdown, keep tracking the call until its response has been sent.
    if (this.#drained === null || response.writableFinished || response.destroyed) this.#forget(call);
    else response.once('close', () => this.#forget(call));
  }

  #forget(call: Call): void {
    this.#calls.delete(call);
    if (this.#calls.size === 0) this.#drained?.();
  }

  #logAtEnd(
    { socket, method, url = '', headers }: IncomingMessage,
    response: ServerResponse,
    { name }: Identity,
  ): void {
    const prefix = url.startsWith(STREAM_PATH) ? STREAM_PATH : API_PATH;
    const path = withoutLink(url.slice(prefix.length).split('?')[0]!);
    const about = url.startsWith(API_PATH) ? path : String(headers['x-amz-target']).slice(0, 80);
    const traceparent = traceparentOf(headers[TRACE_HEADER]);
    const fields = { peer: peerOf(socket), identity: name, op: method, about, traceparent };
    response.once('close', () => {
      const status = response.headersSent ? response.statusCode : null;
      this.#shared.ports.logger.log('debug', 'request', { ...fields, status });
    });
  }

  /** Rejects new requests, ends live reads, and resolves once all other requests have completed. */
  async drain(): Promise<void> {
    const drained = new Promise<void>((resolve) => {
      this.#drained = resolve;
    });
    this.#shared.gate.isShuttingDown = true;
    for (const call of [...this.#calls]) {
      call.ticket.watch();
      call.goAway();
    }
    if (this.#calls.size > 0) await drained;
  }
}

/**
 * Handles a method that the route lacks. OPTIONS needs no authentication, because browsers send no
 * credentials with it.
 */
function answerOtherMethod(response: ServerResponse, method: string, methods: Methods): void {
  const allowed = [...Object.keys(methods), 'OPTIONS'].join(', ');
  if (method !== 'OPTIONS') throw new HttpError(405, `this path accepts ${allowed}`, { Allow: allowed });
  answer(response, 204, { Allow: allowed });
}
