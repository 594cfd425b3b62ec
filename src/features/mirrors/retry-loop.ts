// Repeats one job of a mirror until it is stopped, backs off after a failure, and remembers that failure for status.
import type { NodeService } from '../../serve/service.ts';
import { EXPECTED_ERRORS } from '../compaction/compactor.ts';
import { InterruptedError } from '../compaction/run.ts';
import { Alarm } from '../forwards/alarm.ts';
import { ForwardError, oneLine, pauseMs } from '../forwards/retries.ts';

export class RetryLoop {
  failure: { readonly state: 'retrying' | 'held'; readonly lastError: string } | null = null;
  isStopped = false;
  readonly #service: NodeService;
  readonly #log: string;
  readonly #alarm: Alarm;
  #failures = 0;

  constructor(service: NodeService, log: string) {
    this.#service = service;
    this.#log = log;
    this.#alarm = new Alarm(service.parts.deadlines);
  }

  async run(attempt: () => Promise<void>): Promise<void> {
    while (!this.isStopped) await attempt().catch((error: Error) => this.#backOff(error));
  }

  succeeded(): void {
    if (this.failure !== null)
      this.#service.parts.context.logEvent('info', 'mirror resumed', { log: this.#log });
    this.failure = null;
    this.#failures = 0;
  }

  sleep(ms: number): Promise<void> {
    return this.#alarm.sleep(this.#service.clockMs + ms);
  }

  stop(): void {
    this.isStopped = true;
    this.#alarm.ring();
  }

  async #backOff(error: Error): Promise<void> {
    if (![ForwardError, InterruptedError, ...EXPECTED_ERRORS].some((kind) => error instanceof kind))
      throw error;
    if (this.isStopped) return;
    const { context } = this.#service.parts;
    const state = error instanceof ForwardError && error.kind === 'held' ? 'held' : 'retrying';
    const reason = oneLine(error.message || error.name);
    if (reason !== this.failure?.lastError)
      context.logEvent('warn', 'mirror interrupted', { log: this.#log, reason });
    this.failure = { state, lastError: reason };
    await this.sleep(pauseMs(++this.#failures, () => context.randomBytes(1)[0]! / 256));
  }
}
