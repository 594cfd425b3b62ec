// A simulated application behind the real HttpEndpoint. It responds at random, and records what it has received.
import { type Exchange, HttpEndpoint } from '../../../src/features/push/http-endpoint.ts';
import type { PushRequest } from '../../../src/features/push/request.ts';
import type { Prng } from '../../support/prng.ts';
import { clearTimeout, setTimeout } from './timers.ts';

/** `refusing`: nothing listens. `silent`: packets are dropped. */
export type AppState = 'up' | 'refusing' | 'silent';

/** Besides these, a request may be reset or get no response, and a response may be cut off. */
const RESPONSES = [
  ...[200, 200, 200, 200, 204, 302, 404, 429, 500, 502].map((status) => ({ status, headers: {} })),
  { status: 429, headers: { 'retry-after': '1' } },
  { status: 503, headers: { 'retry-after': '1' } },
  { status: 200, headers: { 'sidelog-job': 'dead' } },
];

export interface JobHistory {
  /** The attempts of which a request has arrived. */
  readonly attempts: Set<number>;
  hasSucceeded: boolean;
  wasGivenUp: boolean;
}

export class SimApp {
  state: AppState = 'refusing';
  readonly #prng: Prng;
  readonly #jobs = new Map<number, JobHistory>();
  readonly #open = new Set<Exchange>();

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  historyOf(offset: number): JobHistory {
    const job = this.#jobs.get(offset) ?? { attempts: new Set(), hasSucceeded: false, wasGivenUp: false };
    this.#jobs.set(offset, job);
    return job;
  }

  crash(state: AppState): void {
    this.state = state;
    for (const exchange of this.#open) exchange.end(new Error('connection reset'));
  }

  /** Calls `done` when the connection is open or refused, and never if the application is silent. */
  connect(done: (error: Error | null) => void): void {
    setTimeout(
      () => {
        if (this.state !== 'silent') done(this.state === 'up' ? null : new Error('connection refused'));
      },
      this.#prng.between(1, 20),
    );
  }

  /** Behaves like HttpExchange on a new connection. */
  exchange({ headers }: PushRequest, timeoutMs: number): Exchange {
    let isOver = false;
    let settle: (error: Error | null, answer?: object) => void;
    const answer = new Promise((resolve, reject) => {
      settle = (error, given) => {
        isOver = true;
        clearTimeout(timer);
        this.#open.delete(exchange);
        if (given === undefined) reject(error);
        else resolve(given);
      };
    });
    const exchange = { answer, isConnected: false, isComplete: true, end: (error: Error) => settle(error) };
    const timer = setTimeout(() => {
      exchange.isTimedOut = true;
      settle(new Error('timeout'));
    }, timeoutMs);
    const job = this.historyOf(Number(headers['sidelog-offset']));
    const respond = (): void => {
      if (isOver || this.#prng.chance(0.03)) return;
      const response = this.#prng.pick(RESPONSES);
      if (this.#prng.chance(0.05)) {
        settle(new Error('connection reset'));
        return;
      }
      exchange.isComplete = !this.#prng.chance(0.05);
      if ('sidelog-job' in response.headers) job.wasGivenUp = true;
      else job.hasSucceeded ||= response.status < 300 && exchange.isComplete;
      settle(null, { ...response, body: Buffer.alloc(0) });
    };
    this.connect((error) => {
      if (isOver) return;
      if (error !== null) return settle(error);
      exchange.isConnected = true;
      this.#open.add(exchange);
      job.attempts.add(Number(headers['sidelog-attempt']));
      setTimeout(respond, this.#prng.between(1, this.#prng.chance(0.1) ? 3000 : 100));
    });
    return exchange;
  }
}

export class SimEndpoint extends HttpEndpoint {
  readonly #app: SimApp;

  constructor(app: SimApp) {
    const credentials = () => ({ headers: {}, signingKeys: [], secrets: [] });
    super({
      url: new URL('http://app/mail'),
      tls: () => ({}),
      credentials,
      contentType: null,
      keptHeaders: [],
    });
    this.#app = app;
  }

  protected override begin(request: PushRequest, timeoutMs: number): Exchange {
    return this.#app.exchange(request, timeoutMs);
  }

  protected override connect(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      this.#app.connect((error) => (error === null ? resolve() : reject(error)));
    });
  }
}
