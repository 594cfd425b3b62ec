// Sends a push's requests with the HTTP client that forwards use.
//
// Invariant: a failure is reported as NotSent only if the application cannot have seen the request.
import type { Socket } from 'node:net';
import { hostOf } from '../../outbound/dial.ts';
import { Connections, type Dialer } from '../../outbound/http-connections.ts';
import {
  type Advice,
  explain,
  HttpExchange,
  type RawAnswer,
  retryAfterMs,
} from '../../outbound/http-exchange.ts';
import { UpstreamTimeout } from '../../outbound/timeout.ts';
import { printable } from '../../text/printable.ts';
import { exactDuration, isLoopback } from '../../text/units.ts';
import { RESULT_SIZE_MAX } from '../../wire/groups/job-outcomes.ts';
import { type HttpCredentials, type HttpRoute, requestOptions, shownBody } from '../forwards/targets/http.ts';
import { plainBodyOf } from '../forwards/targets/rejections.ts';
import { type Endpoint, NotSent, type PushedJob, type PushResponse, type RequestLimits } from './endpoint.ts';
import { type PushRequest, type RequestSettings, requestOf } from './request.ts';

const REASON_SIZE_MAX = 450;
const ERROR_BODY_SIZE_MAX = 4096;
/**
 * How long a connection is used for new requests. A Node.js server that has stopped listening still serves
 * its busy connections, so without this limit it could not exit until the queue was empty.
 */
const REUSE_MS_MAX = 2_000;
/** A request on an open connection starts to watch its job's signal after this time. Most end sooner. */
const WATCH_AFTER_MS = 50;
const ADVICE: Advice = [
  [/^(SELF_SIGNED|DEPTH_ZERO|UNABLE_TO_)/, "if the endpoint has its own CA, set the push's tlsCa or tlsDir"],
  [/^ERR_TLS_CERT_ALTNAME/, "use a name that the certificate covers, or set the push's tlsServername"],
  [/CERTIFICATE_REQUIRED/, "set the push's tlsCert and tlsKey"],
];
/** In TLS 1.3 the client finishes its handshake before the server has checked the client's certificate. */
const CERTIFICATE_REJECTED = /^ERR_SSL_.*ALERT_(.*CERTIFICATE.*|UNKNOWN_CA)$/;

export type Exchange = Pick<HttpExchange, 'answer' | 'isConnected' | 'isComplete' | 'isTimedOut' | 'end'>;

export class HttpEndpoint implements Endpoint {
  readonly #route: HttpRoute & RequestSettings;
  readonly #connections: Connections;

  constructor(route: HttpRoute & RequestSettings) {
    this.#route = route;
    this.#connections = new Connections(route, REUSE_MS_MAX);
  }

  async probe(signal: AbortSignal): Promise<void> {
    try {
      // Fail the probe if a credentials file is invalid, because no request could be sent either.
      this.#route.credentials();
      await this.connect(signal);
    } catch (error) {
      throw this.#notSent(signal.aborted ? signal.reason : error);
    }
  }

  async post(job: PushedJob, limits: RequestLimits): Promise<PushResponse> {
    let credentials: HttpCredentials;
    let exchange: Exchange;
    try {
      credentials = this.#route.credentials();
      exchange = this.begin(requestOf(job, this.#route, credentials), limits.timeoutMs, limits.keepsResults);
    } catch (error) {
      throw this.#notSent(error);
    }
    const timer = enforce(limits, exchange);
    try {
      const response = this.#responseOf(await exchange.answer, credentials);
      if (exchange.isComplete || response.status >= 300 || response.isDead) return response;
      const ending = exchange.isTimedOut
        ? `did not end within ${exactDuration(limits.timeoutMs)}`
        : 'was cut off';
      throw new Error(`the endpoint responded with ${response.status}, but the response ${ending}`);
    } catch (error) {
      throw this.#failureOf(error as NodeJS.ErrnoException, exchange);
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.#connections.close();
  }

  /** This method and `connect` are all that touches a socket. The simulator overrides them. */
  protected begin({ path, headers, body }: PushRequest, timeoutMs: number, keepsResults: boolean): Exchange {
    const agent = this.#connections.pool();
    const options = { agent, ...requestOptions(this.#route, { method: 'POST', path, headers }) };
    const answerSizeMax = keepsResults ? RESULT_SIZE_MAX + 1 : ERROR_BODY_SIZE_MAX;
    // Some frameworks stop a handler when its connection closes, so a streamed body may take its time.
    const waits = { timeoutMs, answerBodyMs: timeoutMs, answerSizeMax, drainsSuccess: true };
    const exchange = new HttpExchange(options, body, waits);
    // The other connections to a server that has failed are probably broken too. After a 5xx, some servers close
    // the connection without announcing it.
    exchange.answer.then(
      ({ status }) => {
        if (status >= 500 || !exchange.isComplete) agent.retire();
      },
      () => agent.retire(),
    );
    return exchange;
  }

  protected connect(signal: AbortSignal): Promise<void> {
    const dialer: Dialer = { dial: (open) => open(signal) };
    return new Promise((resolve, reject) => {
      this.#connections.pool().createConnection({ dialer } as object, (error, socket) => {
        if (error !== null) return reject(error);
        (socket as Socket).destroySoon();
        resolve();
      });
    });
  }

  #responseOf(answer: RawAnswer, credentials: HttpCredentials): PushResponse {
    const { status, headers, body } = answer;
    return {
      status,
      retryAfterMs: headers['retry-after'] === undefined ? null : retryAfterMs(headers),
      isDead: /^dead$/i.test(String(headers['sidelog-job'])),
      contentType: headers['content-type'],
      body,
      text: () =>
        shownBody(plainBodyOf(answer), this.#route, credentials, isLoopback(hostOf(this.#route.url))),
    };
  }

  #failureOf(error: NodeJS.ErrnoException, exchange: Exchange): Error {
    if (!exchange.isConnected) return this.#notSent(error);
    const reason = reasonOf(error);
    if (exchange.isTimedOut) return new UpstreamTimeout(reason);
    return CERTIFICATE_REJECTED.test(error.code ?? '') ? new NotSent(reason, false) : new Error(reason);
  }

  #notSent(error: unknown): NotSent {
    const { connectNote = '' } = this.#route;
    const reason = reasonOf(error as Error);
    return new NotSent(connectNote === '' ? reason : `${reason}; ${connectNote}`);
  }
}

/** Ends the exchange if its job is aborted or connecting takes too long. Clear the timer when it has ended. */
function enforce({ connectMs, job }: RequestLimits, exchange: Exchange): NodeJS.Timeout {
  const watch = (): void => {
    const { signal } = job;
    if (signal.aborted) exchange.end(signal.reason);
    else signal.addEventListener('abort', () => exchange.end(signal.reason));
  };
  if (exchange.isConnected) return setTimeout(watch, WATCH_AFTER_MS);
  watch();
  return setTimeout(() => {
    if (!exchange.isConnected) exchange.end(new Error(`no connection within ${exactDuration(connectMs)}`));
  }, connectMs);
}

function reasonOf(error: Error): string {
  return printable(explain(error, ADVICE)).slice(0, REASON_SIZE_MAX);
}
